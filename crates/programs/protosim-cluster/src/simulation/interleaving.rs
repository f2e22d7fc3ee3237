//! Shows the interleaving of a shrunk race condition as source lines.
//!
//! The kernel records *bursts*: what one thread has done until another one ran. A shrunk scenario
//! stops threads at very few code locations, so it also *traces* those that use the same memory.
//! These come from the survey.

use std::sync::Arc;

use protosim_engine::faults::Fault;
use protosim_engine::run::{ListItem, Part};
use protosim_hangs::is_in_python_library;
use protosim_kernel::{Burst, Machine, ThreadAction, ThreadStep};
use protosim_linux::{Sharing, Site};

use super::held;
use crate::cluster::Cluster;
use crate::machine::Node;
use crate::scenario::{Scenario, preemption_points};
use crate::suite::is_seed_of_batch;

const MAX_TRACED: usize = 48;
const MAX_BURSTS: usize = 12;
const MAX_STEPS: usize = 8;

/// The number of bursts that are shown before a hold, and after its end.
const CONTEXT: usize = 3;

/// All contended accesses of a small program. In a large one, those that conflict with the accesses
/// at which the scenario stops threads.
pub(crate) fn locations_to_trace(cluster: &Arc<Cluster>, scenario: &Scenario) -> Vec<String> {
    let mut faults = scenario.steps.iter().filter_map(|step| step.action.fault());
    if !faults
        .any(|fault| matches!(fault, Fault::Schedule { .. } | Fault::Stall { at: Some(_), .. }))
    {
        return Vec::new();
    }
    // A batch is not worth a survey of the whole suite.
    if cluster.config.load.lists_tests && is_seed_of_batch(scenario.seed) {
        return Vec::new();
    }
    let points: Vec<_> = scenario.steps.iter().flat_map(preemption_points).collect();
    let of_test = scenario
        .cluster
        .test
        .as_ref()
        .map(|test| cluster.survey_of_test(test, scenario.cluster.neighbor.as_deref()));
    let survey = of_test.as_deref().unwrap_or_else(|| cluster.survey());
    let mut sites: Vec<&Site> = survey.sites.iter().collect();
    sites.retain(|site| site.sharing == Sharing::Observed);
    let mut stops = sites.clone();
    stops.retain(|site| points.contains(&&site.location.to_string()));

    let is_small = sites.iter().filter(|site| site.is_own).count() <= MAX_TRACED;
    sites.retain(|site| {
        is_small && site.is_own || stops.iter().any(|stop| stop.shares_memory_with(site))
    });
    sites.sort_by_key(|site| !site.is_own);
    sites.iter().take(MAX_TRACED).map(|site| site.location.to_string()).collect()
}

/// The interleaving on a machine, if it has several threads.
pub(super) fn part(node: &Node) -> Option<Part> {
    let kernel = &node.machine.kernel;
    let bursts = relevant_bursts(kernel);
    if bursts.len() < 2 {
        return None;
    }

    let is_alike = |one: &Burst, other: &Burst| one.steps == other.steps;
    let groups: Vec<_> = around_last_hold(&bursts).chunk_by(is_alike).collect();
    let mut items = Vec::new();
    if kernel.is_interleaving_truncated() && !bursts.iter().any(is_held) {
        items.push(ListItem::new(
            "(Only its start was recorded. To see the race, run fewer tests.)",
        ));
    }
    for group in abridged(&groups, MAX_BURSTS) {
        let Some([burst, others @ ..]) = group else {
            items.push(ListItem::new("..."));
            continue;
        };
        let mut text = burst.thread.clone();
        if !others.is_empty() {
            text += &format!(", and then {} more", others.len());
        }
        let steps = abridged(&burst.steps, MAX_STEPS);
        let details = lines(steps.map(|step| step.map(|step| (step, frame(kernel, step)))));
        items.push(ListItem { text, details });
    }
    let title = format!("The interleaving on {}:", node.supervisor().config.name);
    Some(Part::List { title: Some(title), items })
}

fn is_held(burst: &Burst) -> bool {
    burst.steps.iter().any(|step| step.action == ThreadAction::IsHeld)
}

const fn is_switch(step: &ThreadStep) -> bool {
    matches!(step.action, ThreadAction::IsPreempted | ThreadAction::Waits(_))
}

/// Whether a step only passes a line of Python's standard library, far from any code of the user.
fn is_in_standard_library(step: &ThreadStep) -> bool {
    step.action == ThreadAction::Passes
        && step.script.first().is_some_and(|frame| is_in_python_library(frame))
        && !held::frames(Vec::new(), &step.script).any(|frame| held::is_own(&frame))
}

/// If memory accesses were recorded, a thread that has run without one is only noise. So is one that has
/// run no goroutine.
fn relevant_bursts(kernel: &Machine) -> Vec<Burst> {
    let mut steps = kernel.interleaving().flat_map(|burst| &burst.steps);
    let has_accesses = steps.any(|step| {
        matches!(step.action, ThreadAction::Reads(_) | ThreadAction::Writes)
            || step.variable.is_some()
            || step.action == ThreadAction::Passes && !step.script.is_empty()
    });
    let mut bursts: Vec<Burst> = Vec::new();
    for burst in kernel.interleaving() {
        let is_idle = |step: &ThreadStep| held::is_in_go_runtime(&kernel.describe(&step.stack));
        if burst.steps.iter().all(is_switch) && (has_accesses || burst.steps.iter().all(is_idle)) {
            continue;
        }
        match bursts.last_mut() {
            Some(last) if last.tid == burst.tid => last.steps.extend_from_slice(&burst.steps),
            Some(_) | None => bursts.push(burst.clone()),
        }
    }
    // A switch explains something only if the next line belongs to another thread.
    for burst in &mut bursts {
        let last = burst.steps.pop();
        burst.steps.retain(|step| !is_switch(step) && !is_in_standard_library(step));
        burst.steps.extend(last);
    }
    bursts
}

/// A server may run for long after the race, so the end of its record says little.
fn around_last_hold(bursts: &[Burst]) -> &[Burst] {
    let Some(held) = bursts.iter().rposition(is_held) else { return bursts };
    let resumed = (held + 1..bursts.len()).find(|index| bursts[*index].tid == bursts[held].tid);
    let end = resumed.map_or(bursts.len(), |index| bursts.len().min(index + 1 + CONTEXT));
    &bursts[held.saturating_sub(CONTEXT)..end]
}

/// At most `limit` items, mostly from the end. `None` stands for those in between.
fn abridged<T>(items: &[T], limit: usize) -> impl Iterator<Item = Option<&T>> {
    let omitted = items.len().saturating_sub(limit);
    let (head, rest) = items.split_at(items.len().min(limit / 3));
    let gap = (omitted > 0).then_some(None);
    head.iter().map(Some).chain(gap).chain(rest[omitted..].iter().map(Some))
}

/// Describes the steps of a burst, each with its frame. `None` stands for omitted steps.
///
/// Python reports each line that it passes, so the lines of one function share an entry.
fn lines<'a>(steps: impl Iterator<Item = Option<(&'a ThreadStep, String)>>) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    // The frame of the previous step, if that step has only passed a line.
    let mut passed: Option<String> = None;
    for step in steps {
        let previous = passed.take().unwrap_or_default();
        let Some((step, frame)) = step else {
            lines.push("...".to_owned());
            continue;
        };
        let only_passes = step.action == ThreadAction::Passes && step.variable.is_none();
        if step.action == ThreadAction::IsPreempted && frame == previous {
            lines.push("is preempted there".to_owned());
        } else if only_passes && let Some(number) = line_in_same_function(&frame, &previous) {
            if frame != previous {
                let last = lines.last_mut().expect("the previous step has a line");
                *last = format!("{}, {number})", last.trim_end_matches(')'));
            }
        } else {
            lines.push(line(step, &frame));
        }
        passed = only_passes.then_some(frame);
    }
    lines.dedup();
    lines
}

/// The line number in a `frame` such as `add (shop.py:12)`, if the `other` frame differs in no more.
fn line_in_same_function<'a>(frame: &'a str, other: &str) -> Option<&'a str> {
    let (function, number) = frame.strip_suffix(')')?.rsplit_once(':')?;
    let is_number = number.parse::<u32>().is_ok();
    (is_number && other.rsplit_once(':')?.0 == function).then_some(number)
}

/// The frame that says best where a step has happened.
fn frame(kernel: &Machine, step: &ThreadStep) -> String {
    let mut frames = kernel.describe(&step.stack);
    // The user's code may be many frames away from a system call.
    if !step.script.is_empty()
        || !frames.iter().any(|frame| held::is_own(frame) || frame.contains(".go:"))
    {
        frames = held::frames(frames, &step.script).collect();
    }
    let frame =
        if held::is_in_go_runtime(&frames) { held::GO_RUNTIME } else { most_telling(&frames) };
    held::without_directory(frame)
}

fn line(step: &ThreadStep, frame: &str) -> String {
    let object =
        step.variable.as_ref().map_or_else(|| "memory".to_owned(), |name| format!("`{name}`"));
    match step.action {
        ThreadAction::Reads(Some(value)) => {
            format!("{frame} reads {} from {object}", held::number(value))
        }
        ThreadAction::Reads(None) => format!("{frame} reads {object}"),
        ThreadAction::Writes => format!("{frame} writes {object}"),
        ThreadAction::Passes if step.variable.is_some() => format!("{frame} uses {object}"),
        ThreadAction::Passes => frame.to_owned(),
        ThreadAction::IsPreempted => format!("is preempted in {frame}"),
        ThreadAction::IsHeld => format!("is held in {frame}"),
        ThreadAction::Waits(call) => format!("{frame} blocks in `{call}`"),
    }
}

/// The innermost frame of the user's code. Without one, the outermost frame of Go's library says best
/// what a goroutine is doing: `net/http.(*conn).serve`, rather than the system call at the other end.
fn most_telling(frames: &[String]) -> &str {
    let own = frames.iter().find(|frame| held::is_own(frame));
    let is_go_library = |frame: &&String| frame.contains(".go:") && !frame.starts_with("runtime.");
    let outermost = || frames.iter().rfind(is_go_library);
    own.or_else(outermost).or_else(|| frames.first()).map_or("??", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_a_thread_passes_in_one_function_share_an_entry() {
        let steps = [
            (ThreadAction::Passes, "add (a.py:12)"),
            (ThreadAction::Passes, "add (a.py:12)"),
            (ThreadAction::Passes, "add (a.py:13)"),
            (ThreadAction::Passes, "log (a.py:4)"),
            (ThreadAction::Writes, "log (a.py:5)"),
            (ThreadAction::Passes, "log (a.py:6)"),
            (ThreadAction::IsPreempted, "log (a.py:6)"),
        ];
        let steps = steps.map(|(action, frame)| {
            (ThreadStep { action, variable: None, stack: Vec::new(), script: Vec::new() }, frame)
        });
        let expected = [
            "add (a.py:12, 13)",
            "log (a.py:4)",
            "log (a.py:5) writes memory",
            "log (a.py:6)",
            "is preempted there",
        ];
        let described = steps.iter().map(|(step, frame)| Some((step, (*frame).to_owned())));
        assert_eq!(lines(described), expected);
    }
}
