//! The summary of a sweep for a terminal: its verdict, and one row for each figure.

use protosim_engine::format::{self, count, counted, signature, wall};
use protosim_engine::run::{ERROR, Finding, LapProgress, NOT_SIMULATED, Purpose};

use super::{HOST_CHANGED_HINT, fault_counts, skipped, withheld};
use crate::report::additions::Additions;
use crate::report::color::Palette;
use crate::report::costs::CostsRecord;
use crate::report::effects::{self, Row};
use crate::report::searched::SearchVerdict;
use crate::report::summary::Summary;
use crate::report::sweep_context::SweepContext;
use crate::report::{groups, profile};

/// How many of the commonest errors of requests a verbose summary shows.
const ERRORS_SHOWN: usize = 10;

/// How many coverage marks share a line.
const MARKS_PER_LINE: usize = 4;

/// A sweep needs about this many seeds to try each of its strategies, if it has several.
const SHALLOW_SEEDS: u64 = 100;

/// The report of a sweep: the verdict and the figures. Each failure has its own report.
#[must_use]
pub fn sweep(summary: &Summary, context: &SweepContext, palette: Palette) -> String {
    let is_verbose = context.is_verbose;
    let mut text = String::new();
    let mut line = |label: &str, value: String| text += &format!("  {label:<14} {value}\n");
    let is_about_tests = context.additions.is_about_tests;
    let shows_simulator = is_verbose || !is_about_tests;
    if shows_simulator {
        line("simulated", simulated(summary));
    }
    let are_known = summary.failures.keys().all(|signature| context.known.contains_key(signature));
    let known = if summary.failed > 0 && are_known { ", all with known failures" } else { "" };
    let [passed, failed, unknown] = [summary.passed, summary.failed, summary.unknown].map(count);
    let label = if is_about_tests { "runs" } else { "verdicts" };
    line(label, format!("{passed} passed · {failed} failed{known} · {unknown} unknown"));
    if summary.with_caveats > 0 {
        line(
            "caveats",
            format!("{} of the passed {}s", count(summary.with_caveats), summary.unit()),
        );
    }
    for (what, seeds) in &summary.caveats {
        line("", format!("{} {what}", counted(*seeds, summary.unit())));
    }
    if summary.withheld > 0 {
        line("withheld", withheld(summary.withheld));
    }
    if is_verbose && !summary.skipped.is_empty() {
        line("skipped", skipped(&summary.skipped));
    }
    let mut searched = tested(summary, context);
    if is_verbose || context.is_pass(summary) {
        searched.extend(context.additions.details.clone());
    }
    for (label, value) in searched.into_iter().chain(reached(summary, is_verbose)) {
        line(label, value);
    }
    if let Some(regressions) = &context.regressions {
        line("regressions", regressions.text());
    }
    for (label, value) in omissions(summary, context) {
        line(label, value);
    }
    if shows_simulator && let Some((ns, seed)) = summary.slowest.last() {
        line("slowest", format!("seed {} in {}", seed.number(), wall(*ns)));
    }
    if is_verbose && let Some(costs) = CostsRecord::of(&context.costs, summary) {
        for (label, value) in costs.rows() {
            line(label, value);
        }
    }
    for (label, value) in profile::rows(&context.costs, summary.seeds, is_verbose) {
        line(label, value);
    }
    if let Some(seed) = context.nondeterministic {
        line("failure", format!("seed {} gave two different runs", seed.number()));
    }
    for (seed, reason) in &summary.unknowns {
        line("unknown", format!("seed {}: {reason}", seed.number()));
    }
    for (label, value) in
        failures(summary, context).into_iter().chain(context.additions.results.clone())
    {
        line(label, value);
    }
    if let Some(directory) = &context.more_reports {
        line("reports", format!("those that are missing above are in {directory}"));
    }
    if context.is_pass(summary) && is_shallow(summary, &context.additions) {
        line("next", format!("search longer: many bugs take {SHALLOW_SEEDS} seeds or more"));
    }

    format!("{}\n\n{text}", headline(summary, context, palette))
}

/// How a guided search has spent its runs, and whether it still finds new states.
fn guidance(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let Some(growth) = context.growth.iter().max_by_key(|growth| growth.states()) else {
        return Vec::new();
    };
    let seeds = counted(summary.seeds - summary.branches, "seed");
    let branches = count(summary.branches);
    let which = if context.growth.len() > 1 { ", in the largest search" } else { "" };
    let mut rows = vec![
        ("guided", format!("{seeds}, and {branches} branches from rare states")),
        ("states", format!("{}{which}", growth.text())),
    ];
    rows.extend(context.corpus.clone().map(|corpus| ("corpus", corpus)));
    rows
}

/// What a sweep has left undone.
fn omissions(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut line = |label, value| rows.push((label, value));
    if context.is_interrupted {
        line("interrupted", "the remaining seeds were skipped".to_owned());
    }
    if let Some((seed, ns)) = context.unfinished {
        line("unfinished", format!("seed {} was stopped after {}", seed.number(), wall(ns)));
    }
    if context.lacks_cross_check && summary.passed > 0 {
        let is_later = context.additions.searched.is_some() || summary.effects.experiments.runs > 0;
        let search = if is_later { "a longer search" } else { "a sweep of 16 seeds or more" };
        line("replay", format!("{search} would also check that its runs repeat exactly"));
    }
    if let Some(reason) = &context.host_change {
        line("stopped", format!("{reason}: {HOST_CHANGED_HINT}"));
    }
    if context.builds > 1 {
        line("builds", format!("these are the results of {} different builds", context.builds));
    }
    for seeds in &context.missing {
        line("not run", format!("seeds {seeds}"));
    }
    rows
}

fn is_shallow(summary: &Summary, additions: &Additions) -> bool {
    let has_strategies = additions.has_strategies || !summary.effects.round_trips.is_empty();
    has_strategies && summary.seeds < SHALLOW_SEEDS && !summary.effects.has_one_schedule()
}

/// The verdict of a sweep, its speed, and what it has searched.
fn headline(summary: &Summary, context: &SweepContext, palette: Palette) -> String {
    context.searched(summary).line(&effort(summary, context), palette)
}

/// The number of seeds, and their speed.
pub(crate) fn effort(summary: &Summary, context: &SweepContext) -> String {
    let SweepContext { wall_ns, jobs, .. } = *context;
    let rate = seed_rate(summary.seeds, wall_ns).replace("seed", summary.unit());
    let speed = match jobs {
        0 => "of all sweeps".to_owned(),
        _ => format!("on {} ({rate})", counted(jobs as u64, "thread")),
    };
    format!("{} in {} {speed}", counted(summary.seeds, summary.unit()), wall(wall_ns))
}

fn seed_rate(seeds: u64, wall_ns: u64) -> String {
    let per_minute = u128::from(seeds) * 60_000_000_000 / u128::from(wall_ns.max(1));
    match per_minute {
        slow @ ..300 => format!("{slow} seeds/min"),
        fast => format!("{} seeds/s", fast / 60),
    }
}

/// The time and the traffic of all runs.
fn simulated(summary: &Summary) -> String {
    let mut simulated = vec![format!("{} of virtual time", virtual_time(summary.virtual_ns))];
    // The requests of some workloads are not counted, so a zero would mislead.
    if summary.requests > 0 {
        let mut requests = counted(summary.requests, "request");
        let errors = summary.coverage.errors();
        if errors > 0 {
            requests += &format!(" ({} % errors)", 100 * errors / summary.requests);
        }
        simulated.push(requests);
    }
    if summary.requests > 0 || summary.messages > 0 {
        simulated.push(counted(summary.messages, "message"));
    }
    if summary.view_changes > 0 {
        simulated.push(counted(summary.view_changes, "view change"));
    }
    simulated.join(" · ")
}

/// The wall time of a sweep, without the share of the work that a longer one would not repeat.
#[must_use]
pub fn search_time(context: &SweepContext) -> u64 {
    let is_repeated = |purpose| matches!(purpose, Purpose::Search | Purpose::Twin | Purpose::Audit);
    let repeated = u128::from(context.costs.total_of(is_repeated).cpu_ns);
    // Most of the work on reports is no part of the wall time.
    let is_timed = |purpose| !matches!(purpose, Purpose::Shrink | Purpose::Explain);
    let total = u128::from(context.costs.total_of(is_timed).cpu_ns);
    let ns = (u128::from(context.wall_ns) * repeated).checked_div(total);
    ns.and_then(|ns| ns.try_into().ok()).unwrap_or(context.wall_ns)
}

/// What runs of real programs have tested, and what they have left out.
pub(in crate::report) fn tested(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let mut rows = match &context.additions.searched {
        Some(searched) => searched.clone(),
        None => effects::rows(&summary.effects, summary.seeds, context.is_verbose),
    };
    rows.extend(guidance(summary, context));
    rows.extend(lap(&summary.effects.lap, search_time(context)));
    rows.extend(context.additions.notes.clone());
    rows.extend(context.searched(summary).rows());
    if summary.drawn_requests.falls_short {
        rows.push(("not sent", effects::unsent(summary.drawn_requests)));
    }
    if context.is_vacuous(summary)
        && context.host_change.is_none()
        && matches!(context.verdict(summary), SearchVerdict::Unknown)
    {
        rows.extend(effects::hint(&summary.effects));
    }
    rows
}

/// What the runs have reached, as labels and values.
fn reached(summary: &Summary, is_verbose: bool) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    // The errors of requests are counted like marks, under names with a prefix.
    let is_mark = |name: &str| !name.starts_with(ERROR) && !name.starts_with(NOT_SIMULATED);
    let marks = || summary.coverage.iter().filter(|(name, _)| is_mark(name));
    if is_verbose {
        let errors = summary
            .coverage
            .iter()
            .filter_map(|(name, times)| Some((name.strip_prefix(ERROR)?, times)));
        let mut errors: Vec<_> = errors.collect();
        errors.sort_by_key(|(text, times)| (std::cmp::Reverse(*times), *text));
        for (index, (text, times)) in errors.into_iter().take(ERRORS_SHOWN).enumerate() {
            lines.push((
                if index == 0 { "errors" } else { "" },
                format!("{} × {text}", count(times)),
            ));
        }
        lines.push(("events", count(summary.events)));
        let label = if summary.effects.is_empty() { "faults" } else { "injected" };
        lines.push((label, fault_counts(&summary.faults)));

        let reached = marks().filter(|(_, times)| *times > 0);
        let reached: Vec<String> =
            reached.map(|(name, times)| format!("{name} {}", count(times))).collect();
        for (index, marks) in reached.chunks(MARKS_PER_LINE).enumerate() {
            lines.push((if index == 0 { "reached" } else { "" }, marks.join(" · ")));
        }
        let rarest = summary.rarest(MARKS_PER_LINE).into_iter();
        let rarest: Vec<String> =
            rarest.map(|(mark, seeds)| format!("{mark} {}", counted(seeds, "seed"))).collect();
        if !rarest.is_empty() {
            lines.push(("reached least", rarest.join(" · ")));
        }
    } else if summary.effects.is_empty() {
        let faults: u64 = summary.faults.iter().sum();
        let kinds = summary.faults.iter().filter(|times| **times > 0).count();
        let kinds = counted(kinds as u64, "kind");
        let text = format!("{} injected, of {kinds} (-v lists them)", count(faults));
        lines.push(("faults", if faults == 0 { "none".to_owned() } else { text }));
    }

    let unreached = marks().filter(|(_, times)| *times == 0);
    let marks = marks().count();
    let unreached: Vec<&str> = unreached.map(|(name, _)| name).collect();
    if marks > 0 {
        let rest = match unreached.len() {
            0 => String::new(),
            _ if is_verbose => format!("; not reached: {}", unreached.join(" · ")),
            rest => format!("; {rest} not reached (-v lists them)"),
        };
        let reached = marks - unreached.len();
        lines.push(("coverage", format!("{reached} of {marks} marks{rest}")));
    }
    lines.extend(summary.coverage.not_simulated().map(|all| ("not simulated", all)));
    lines
}

/// The label and the text of a line for each signature. Related ones follow each other.
fn failures(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let known = &context.known;
    let describe = |signature| match known.get(&signature) {
        None => failure(summary, signature),
        Some(why) => format!("{} ({why})", failure(summary, signature)),
    };
    let mut lines = Vec::new();
    for group in groups::of(summary, known) {
        let has_row = |signature| context.additions.listed.contains(signature);
        let is_listed = has_row(&group.main) && group.also.iter().all(has_row);
        if is_listed && !known.contains_key(&group.main) {
            continue;
        }
        let label = if known.contains_key(&group.main) { "known failure" } else { "failure" };
        lines.push((label, describe(group.main)));
        lines.extend(group.also.into_iter().map(|signature| ("  also as", describe(signature))));
    }
    lines
}

/// The failures with the signature `group`, in one line.
fn failure(summary: &Summary, group: u64) -> String {
    let kept = &summary.failures[&group];
    let seeds: Vec<String> = kept.iter().map(|failure| failure.seed.number().to_string()).collect();
    let Finding { property, place, .. } = &kept[0].finding;
    let place = if place.is_empty() { String::new() } else { format!(" ({place})") };
    let seeds = match summary.failures_by_signature[&group] {
        1 => format::run(kept[0].seed, kept[0].is_branch),
        all if summary.branches > 0 => {
            let shortest = format::run(kept[0].seed, kept[0].is_branch);
            format!("{} runs, such as {shortest}", count(all))
        }
        all => format!("{} seeds, such as {}", count(all), seeds.join(" ")),
    };
    format!("{property} {}{place}: {seeds}", signature(group))
}

/// A span of virtual time, however long.
fn virtual_time(ns: u128) -> String {
    let seconds = ns / 1_000_000_000;
    let days = seconds / 86_400;
    let hours = seconds % 86_400 / 3_600;
    let minutes = seconds % 3_600 / 60;
    let rest = seconds % 60;
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{rest}.{:03} s", ns % 1_000_000_000 / 1_000_000),
        (0, 0, _) => format!("{minutes} min {rest} s"),
        (0, ..) => format!("{hours} h {minutes} min"),
        _ => format!("{days} d {hours} h"),
    }
}

/// How much of a lap is done. `search_ns` is the wall time that all runs so far have taken.
fn lap(LapProgress { length, done }: &LapProgress, search_ns: u64) -> Option<Row> {
    let done = done.len() as u64;
    let rest = length.saturating_sub(done);
    let rest_ns = search_ns.checked_div(done)?.saturating_mul(rest);
    let text = if rest == 0 {
        format!("complete: {} with planned faults", counted(done, "run"))
    } else {
        let share = format!("{done} of {} with planned faults", counted(*length, "run"));
        format!("{share} · the rest takes about {}", wall(rest_ns))
    };
    Some(("plan", text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_of_a_lap_is_forecast_from_its_runs_so_far() {
        let progress = |length| LapProgress { length, done: [0, 1, 4].into() };
        let text = |length| lap(&progress(length), 6_000_000_000).unwrap().1;
        assert_eq!(text(3), "complete: 3 runs with planned faults");
        assert_eq!(text(10), "3 of 10 runs with planned faults · the rest takes about 14.0 s");
        assert_eq!(lap(&LapProgress::default(), 1), None);
    }
}
