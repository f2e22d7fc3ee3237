//! Shrinking passes that tie a *stop* (a power loss or a kill) to a crash point.
//!
//! The window between two system calls is a few microseconds wide, and any edit of a program moves
//! it. A stop that waits for ``after `rename` of /data/log`` still finds it, and says what matters.

use std::cell::LazyCell;

use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::faults::{Fault, Gate, Trigger};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::search::Candidates;
use crate::search::moments::{Granularity, Moments};

/// A failure is narrow if its stop must come within this time after a crash point.
const WINDOW: Span = Span::from_ms(1);

/// The most stops that are tried, the last one first. Each costs up to three runs.
const STOPS_MAX: usize = 3;

/// A stop that strikes just after a crash point.
struct Stop {
    /// The stop's index among the scenario's steps.
    index: usize,
    at: Time,
    /// Waits for that crash point.
    trigger: Trigger,
}

/// Finds such stops in a scenario whose steps have fixed times, the last one first.
fn stops(system: &System, timed: &Scenario) -> Vec<Stop> {
    // This costs a run, which a scenario without stops does not need.
    let moments = LazyCell::new(|| {
        let (_, moments) =
            system.runner().run_watched(timed, || Moments::new(timed, Granularity::default()));
        moments
    });
    let stops = timed.steps.iter().enumerate().rev().filter_map(|(index, step)| {
        let (Gate::At(at), None, Some(Fault::PowerLoss { nodes: node } | Fault::Kill { node })) =
            (step.gate, &step.on, step.action.fault())
        else {
            return None;
        };
        let mut points = moments.crash_points.iter();
        let point =
            points.rfind(|point| point.at <= at && timed.names().name(point.node) == *node)?;
        if at.since(point.at) > WINDOW {
            return None;
        }
        Some(Stop { index, at, trigger: point.trigger(node.clone()) })
    });
    stops.take(STOPS_MAX).collect()
}

/// The scenario whose stops wait for their crash points from shortly before on. They still find
/// these when earlier requests are gone.
pub(super) fn loosened<'a>(system: &System, timed: &'a Scenario) -> Candidates<'a, Scenario> {
    let has_requests = super::renumber::request_count(timed) > 2;
    let stops = if has_requests { stops(system, timed) } else { Vec::new() };
    Box::new([WINDOW.times(10), WINDOW].into_iter().map(move |lead| {
        let mut scenario = timed.clone();
        for Stop { index, at, trigger } in &stops {
            let step = &mut scenario.steps[*index];
            step.gate = Gate::At(Time::from_ns(at.as_ns().saturating_sub(lead.as_ns())));
            step.on = Some(Trigger { nth: 1, ..trigger.clone() });
        }
        scenario
    }))
}

/// Replaces the times of stops with their crash points, where the failure is narrow and the scenario
/// still `fails`. It has no budget: slow programs use theirs up, and need this as much as others.
pub(super) fn anchor(system: &System, scenario: &mut Scenario, fails: impl Fn(&Scenario) -> bool) {
    let timed = scenario.clone();
    // The crash point comes later in a program that has become slower.
    let duration = timed.duration.plus(system.suspicion(&timed));
    for Stop { index, at, trigger } in stops(system, &timed) {
        let with_trigger = |gate, on| {
            let mut changed = Scenario { duration, ..scenario.clone() };
            changed.steps[index].gate = gate;
            changed.steps[index].on = on;
            changed
        };
        // If a later stop fails too, the crash point is not what matters.
        let later = with_trigger(Gate::At(at.plus(WINDOW)), None);
        let anchored = with_trigger(Gate::Start, Some(trigger));
        // A second seed rules out files with random names.
        let seed = Seed::new(timed.seed.number().wrapping_add(1));
        if !fails(&later) && fails(&anchored) && fails(&Scenario { seed, ..anchored.clone() }) {
            *scenario = anchored;
        }
    }
}
