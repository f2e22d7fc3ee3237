//! Compares a failing run with the nearest one that passes: the same scenario without its latest
//! fault that matters.
//!
//! The explanation uses this to name a fault that the failure needs, and to find the steps in which
//! the two runs differ. Steps are matched by their node and input, because their times differ.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::StepDuration;
use protosim_engine::run::Verdict;
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::causal_trace::{CausalTrace, Entry, EntryKind, Part};
use super::cause::Passing;
use super::wording::{self, reaction, shape};

/// With more steps and packet faults, a run without one of them differs almost everywhere.
const PARTS_MAX: usize = 40;

/// The most runs that look for a passing one.
const TRIES: usize = 6;

/// The most events that are shown of the passing run.
const MISSING_EVENTS_MAX: usize = 4;

/// The nearest passing run.
#[derive(Debug)]
pub(super) struct Nearest {
    /// The index of the fault that the passing run lacks, in the trace of the failing run.
    pub(super) fault: usize,
    /// How long that fault has lasted, if it has a fixed length and is not a crash.
    pub(super) duration: Option<Span>,
    /// The name of that fault for `replay --without`.
    part: String,
    /// When the runs diverge.
    since: Time,
    trace: CausalTrace,
    /// The later entries, by their input.
    by_input: BTreeMap<String, Vec<usize>>,
}

impl Nearest {
    /// Leaves out one fault after the other, from the latest one on.
    pub(super) fn find(
        system: &System,
        scenario: &Scenario,
        failing: &CausalTrace,
        events: u64,
    ) -> Option<Self> {
        if scenario.steps.len() + scenario.packet_faults.len() > PARTS_MAX {
            tracing::debug!("the scenario has too many faults to look for a similar passing run");
            return None;
        }

        let mut runner = system.runner();
        runner.controls().events_max = Some(super::decision::events_max(events));
        let faults = failing.entries.iter().enumerate().rev();
        let mut variants = faults
            .filter_map(|(index, entry)| Some((index, without(system, scenario, entry.part?)?)))
            .take(TRIES);
        let passing = variants.find(|(_, (_, rest))| runner.run(rest).verdict == Verdict::Pass);
        let Some((fault, (part, rest))) = passing else {
            tracing::debug!("removing any one of the latest faults does not make the run pass");
            return None;
        };

        let (rerun, trace) =
            runner.run_watched(&rest, || CausalTrace::new(system, &rest, 0, Time::MAX));
        if rerun.verdict.is_unfinished() {
            return None;
        }
        let since = failing.entries[fault].at;
        let mut by_input = BTreeMap::<String, Vec<usize>>::new();
        for (index, entry) in
            trace.entries.iter().enumerate().filter(|(_, entry)| entry.at >= since)
        {
            by_input.entry(entry.what.clone()).or_default().push(index);
        }
        let duration = duration(scenario, failing, fault);
        Some(Self { fault, duration, part, since, trace, by_input })
    }

    /// The steps of the passing run with the same node and input as a step of the failing one.
    fn counterparts(&self, entry: &Entry) -> impl Iterator<Item = &Entry> {
        let indexes = self.by_input.get(&entry.what).into_iter().flatten();
        indexes.map(|index| &self.trace.entries[*index])
    }

    /// Whether only the failing run has this step.
    pub(super) fn lacks(&self, entry: &Entry) -> bool {
        let mine = reaction(entry);
        entry.at >= self.since
            && self.counterparts(entry).all(|counterpart| reaction(counterpart) != mine)
    }

    /// What the node does in the passing run, if it gets the same packet there and reacts in
    /// another way.
    pub(super) fn other_reaction(&self, entry: &Entry) -> Option<String> {
        let nth = |entry: &Entry| {
            if let EntryKind::Packet { nth, .. } = entry.kind { Some(nth) } else { None }
        };
        let mine = nth(entry)?;
        if !self.lacks(entry) {
            return None;
        }
        let counterpart =
            self.counterparts(entry).find(|counterpart| nth(counterpart) == Some(mine))?;
        let effects = wording::effects(&self.trace, counterpart, &BTreeSet::new());
        Some(format!("in the passing run: {}", effects.join(", ")))
    }

    /// The result of the comparison. If the failing run waits forever, it has the first steps that
    /// this run never takes.
    pub(super) fn passing(self, failing: &CausalTrace, is_stuck: bool) -> Passing {
        let is_later = |entry: &&Entry| entry.at >= self.since;
        let key = |entry: &Entry| (entry.node, shape(entry));
        let mut known: BTreeSet<_> = failing.entries.iter().filter(is_later).map(key).collect();
        let is_missing = |(_, entry): &(usize, &Entry)| {
            let acts = entry.kind == EntryKind::Answer || !entry.changes.is_empty();
            is_later(entry) && entry.kind != EntryKind::Fault && acts && known.insert(key(entry))
        };

        let missing = self.trace.entries.iter().enumerate().filter(is_missing);
        let shown: BTreeSet<usize> = missing
            .take(if is_stuck { MISSING_EVENTS_MAX } else { 0 })
            .map(|(index, _)| index)
            .collect();
        Passing {
            without: wording::cause(failing, self.fault, &BTreeSet::new()),
            instead: shown
                .iter()
                .map(|index| wording::cause(&self.trace, *index, &shown))
                .collect(),
            part: self.part,
        }
    }
}

/// The length of a fault, which ends early if all faults stop or the run fails.
fn duration(scenario: &Scenario, trace: &CausalTrace, fault: usize) -> Option<Span> {
    let Entry { at, node: None, part: Some(Part::Step(step)), .. } = trace.entries[fault] else {
        return None;
    };
    let StepDuration::For(planned) = scenario.steps[step].lasts else { return None };
    let end = trace.healed.map_or(trace.until, |healed| trace.entries[healed].at);
    Some(planned.min(end.max(at).since(at)))
}

/// The name of a part, and the scenario without it. `None` for a packet that chance has hit.
fn without(system: &System, scenario: &Scenario, part: Part) -> Option<(String, Scenario)> {
    let mut rest = scenario.clone();
    let name = match part {
        Part::Step(step) => {
            rest.steps.remove(step);
            (step + 1).to_string()
        }
        Part::Packet(packet) => {
            let names = scenario.names();
            let kinds = system.names().kinds;
            let index = rest
                .packet_faults
                .iter()
                .position(|fault| fault.packet(names, kinds) == Some(packet))?;
            rest.packet_faults.remove(index);
            format!("p{}", index + 1)
        }
    };
    Some((name, rest))
}
