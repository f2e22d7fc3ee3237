//! Shrinking passes that reduce a random thread schedule to the preemptions that a failure needs.
//!
//! A *schedule* is a fault that may preempt threads at each of its *points*, which are code
//! locations. A *stall* holds a thread at one visit of one location, and is easier to understand.

use std::ops::Range;

use protosim_engine::engine::Span;
use protosim_engine::faults::{Fault, Selector, Step};
use protosim_engine::format::CPU_CONTENTION;
use protosim_engine::scenario::{Action, Scenario, UntypedStep};
use protosim_engine::system::System;

use super::remove::modified;
use super::search::Candidates;
use super::simplify::{each_step, round_up};

/// A schedule with more points is unlikely to need only one preemption.
const FEW_POINTS: usize = 6;

/// The number of visits of each point at which a stall is tried.
const VISITS: u32 = 6;

/// The most moments of contention at which a stall is tried.
const CONTENTIONS: u32 = 256;

const BRIEF: Span = Span::from_ms(1);

/// Holds up to this length happen on any busy computer, so their exact length is of no interest.
const ORDINARY: Span = Span::from_ms(50);

fn points(step: &UntypedStep) -> Option<&[String]> {
    let Fault::Schedule { points, .. } = step.action.fault()? else { return None };
    Some(points)
}

/// Whether a scenario has a schedule.
pub(super) fn exist(scenario: &Scenario) -> bool {
    scenario.steps.iter().any(|step| points(step).is_some())
}

/// The number of points in all schedules.
pub(super) fn point_count(scenario: &Scenario) -> usize {
    scenario.steps.iter().filter_map(points).map(<[String]>::len).sum()
}

/// The scenario without a range of those points.
pub(super) fn without_points(scenario: &Scenario, part: Range<usize>) -> Scenario {
    modified(scenario, |fewer| {
        let mut index = 0;
        for step in &mut fewer.steps {
            let Action::Fault(Fault::Schedule { points, .. }) = &mut step.action else { continue };
            points.retain(|_| {
                index += 1;
                !part.contains(&(index - 1))
            });
        }
    })
}

/// Replaces a schedule by one stall at one of its points.
pub(super) fn single_preemption(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        let mut steps = Vec::new();
        let Some(Fault::Schedule { node, points, .. }) = step.action.fault() else { return steps };
        if points.len() > FEW_POINTS {
            return steps;
        }
        for after in 0..VISITS {
            steps.extend(points.iter().map(|point| with_brief_stall(step, node, point, after)));
        }
        steps
    })
}

/// Replaces a fixed order of all threads by one brief stall. That order has no code location, while
/// the report of a stall shows where a thread was overtaken.
pub(super) fn single_overtaking<'a>(
    system: &System,
    scenario: &'a Scenario,
) -> Candidates<'a, Scenario> {
    let orders = scenario.steps.iter().enumerate().find_map(|(index, step)| {
        let Fault::Stall { node, span, at: Some(place), .. } = step.action.fault()? else {
            return None;
        };
        // With a longer span, such a stall also holds threads, and the report shows those.
        (place.ends_with("-thread-waits") && *span <= BRIEF).then_some((index, step, node))
    });
    let Some((index, step, node)) = orders else { return Box::new(std::iter::empty()) };
    let at_visit = move |after| {
        let stall = with_brief_stall(step, node, CPU_CONTENTION, after);
        modified(scenario, |changed| changed.steps[index] = stall)
    };

    // A stall that strikes adds an event. Visits beyond the last one of the run need no trial.
    let mut runner = system.for_trials().runner();
    let mut events = |after| runner.run(&at_visit(after)).counters.events;
    let without_stall = events(u32::MAX);
    let mut visits = Vec::from_iter(0..CONTENTIONS);
    visits.truncate(visits.partition_point(|after| events(*after) != without_stall));
    // An early stall may fail the run only because it changes the later random choices.
    Box::new(visits.into_iter().rev().map(at_visit))
}

/// The scenario with other lengths for its stall at a moment of contention. If that stall is the
/// cause of the failure, and has not merely changed the later random choices, these fail too.
pub(super) fn other_lengths(scenario: &Scenario) -> Vec<Scenario> {
    let with_length = |percent| {
        modified(scenario, |changed| {
            for step in &mut changed.steps {
                if let Some(Fault::Stall { span, at: Some(place), .. }) = step.action.fault_mut()
                    && place == CPU_CONTENTION
                {
                    *span = span.percent(percent);
                }
            }
        })
    };
    [60, 80, 130].map(with_length).into()
}

/// A step like `step` that holds one thread briefly, once `after` visits of `place` have passed.
fn with_brief_stall(step: &UntypedStep, node: &Selector, place: &str, after: u32) -> UntypedStep {
    let mut stall = Fault::stall(node.clone(), after, BRIEF, None);
    if let Fault::Stall { at, .. } = &mut stall {
        *at = Some(place.to_owned());
    }
    Step { action: Action::Fault(stall), ..step.clone() }
}

/// Stalls that hold only one thread, or for a shorter time. A report says how long a starvation the
/// failure needs, so that is narrowed down to about a tenth.
pub(super) fn milder_stalls(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        let Some(&Fault::Stall { span, all_threads, at: Some(_), .. }) = step.action.fault() else {
            return Vec::new();
        };
        let with = |new_span: Span, holds_all: bool| {
            let mut step = step.clone();
            if let Action::Fault(Fault::Stall { span, all_threads, .. }) = &mut step.action {
                *span = new_span;
                *all_threads = holds_all;
            }
            step
        };
        let mut spans = vec![BRIEF, ORDINARY];
        if span > ORDINARY {
            spans.extend([25, 50, 75, 90].map(|percent| round_up(span.percent(percent))));
        }
        spans.retain(|shorter| *shorter < span);
        let mut steps: Vec<_> = spans.into_iter().map(|span| with(span, all_threads)).collect();
        if all_threads {
            steps.push(with(span, false));
        }
        steps
    })
}
