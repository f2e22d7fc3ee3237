//! Finds out by experiment which of the writes that a power loss has taken cause a failure.
//!
//! Most lost writes are harmless, such as the end of an access log. So the run is repeated while
//! some files are *spared*: they keep their unsynced changes, and all else stays the same.

use protosim_engine::run::{MachineFile, Outcome, Runs, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::cause::Cause;
use crate::report::color::Tone;

/// A failure that needs more spared files has no single cause, and each costs several runs.
const FILES_MAX: usize = 4;

/// The latest loss of each file that must be spared to prevent the first finding of `outcome`.
pub(super) fn causes(system: &System, scenario: &Scenario, outcome: &Outcome) -> Vec<Cause> {
    let Some(programs) = &outcome.programs else { return Vec::new() };
    let Some(finding) = outcome.finding() else { return Vec::new() };
    let latest_first = || programs.lost_writes.iter().rev().filter(|lost| lost.at <= finding.at);
    let mut files = Vec::new();
    for lost in latest_first() {
        if !files.contains(&lost.file) {
            files.push(lost.file.clone());
        }
    }

    // The run's other findings may have other causes. A new one might just end the run too early.
    let mut others = outcome.signatures();
    others.remove(&finding.signature());
    let prevents = |spared: &[MachineFile]| {
        let mut runner = system.runner();
        runner.controls().events_max = Some(super::decision::events_max(outcome.counters.events));
        runner.controls().spared = spared.to_vec();
        let trial = runner.run(scenario);
        !matches!(trial.verdict, Verdict::Unknown(_)) && trial.signatures().is_subset(&others)
    };
    let needed = minimal_subset(&files, prevents);
    // A cancelled trial makes a file look needed.
    if system.cancellation.covers(Runs::Trials) {
        return Vec::new();
    }

    let result = if others.is_empty() { "the run passes" } else { "this failure disappears" };
    let remark = match &needed[..] {
        [file] => format!("{result} if {} keeps its changes", file.path),
        files => format!("{result} if these {} files keep their changes", files.len()),
    };
    let losses = needed.iter().filter_map(|file| latest_first().find(|lost| lost.file == *file));
    let causes = losses.map(|lost| Cause {
        at: lost.at,
        node: Some(lost.file.node),
        what: lost.text.clone(),
        tone: Tone::Normal,
        effects: vec![remark.clone()],
    });
    causes.collect()
}

/// A few `candidates` that suffice together, or none. The empty set must not suffice.
fn minimal_subset<T: Clone>(mut candidates: &[T], suffices: impl Fn(&[T]) -> bool) -> Vec<T> {
    let mut needed = Vec::new();
    if candidates.is_empty() || !suffices(candidates) {
        return needed;
    }
    while needed.len() < FILES_MAX {
        // Bisect for the shortest prefix that completes `needed`. Its last element is needed too.
        let mut too_few: usize = 0;
        let mut enough = candidates.len();
        while too_few + 1 < enough {
            let middle = too_few.midpoint(enough);
            if suffices(&[&needed[..], &candidates[..middle]].concat()) {
                enough = middle;
            } else {
                too_few = middle;
            }
        }
        needed.push(candidates[too_few].clone());
        candidates = &candidates[..too_few];
        if candidates.is_empty() || suffices(&needed) {
            return needed;
        }
    }
    Vec::new()
}
