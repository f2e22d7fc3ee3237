//! Ties stops to the changes of files at which they strike.
//!
//! The window between two system calls is a few microseconds wide, and any edit of a program moves
//! it. A stop that waits for ``after `rename` of /data/log`` still finds it, and says what matters.

use protosim_engine::engine::{Seed, Span};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use crate::search::moments::{Moments, Places};

/// How long before a stop its crash point may be.
const DISTANCE_MAX: Span = Span::from_ms(1);

/// The most stops that are tried, the last one first. Each costs up to two runs.
const STOPS_MAX: usize = 3;

/// Lets stops at a time wait for their crash point instead, if the scenario then still `fails`.
pub(super) fn anchor(system: &System, scenario: &mut Scenario, fails: impl Fn(&Scenario) -> bool) {
    let moments = Moments::new(scenario, Places::default());
    let (names, moments) = (scenario.names(), system.runner().run_watched(scenario, moments).1);
    let triggers = scenario.steps.iter().enumerate().rev().filter_map(|(place, step)| {
        let (Gate::At(at), None, Some(Fault::Crash { node } | Fault::Kill { node })) =
            (step.gate, &step.on, step.action.fault())
        else {
            return None;
        };
        let mut points = moments.crash_points().iter();
        let point = points.rfind(|it| it.at <= at && names.name(it.node) == *node)?;
        (at.since(point.at) <= DISTANCE_MAX).then(|| (place, point.trigger(node.clone())))
    });
    let triggers: Vec<_> = triggers.take(STOPS_MAX).collect();
    for (place, trigger) in triggers {
        let mut anchored = scenario.clone();
        (anchored.steps[place].gate, anchored.steps[place].on) = (Gate::Start, Some(trigger));
        // A file with a random name is no anchor, which another seed reveals.
        let seed = Seed::new(scenario.seed.number().wrapping_add(1));
        if fails(&anchored) && fails(&Scenario { seed, ..anchored.clone() }) {
            *scenario = anchored;
        }
    }
}
