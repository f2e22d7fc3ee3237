//! Shrinking passes for race conditions. A stall holds threads when they visit a code location.
//! These passes reduce many holds to the one that matters.
//!
//! Each hold shifts all later ones. So the passes do not try to keep the failure at its moment, but
//! give one location further chances to cause it.

use protosim_engine::engine::Span;
use protosim_engine::faults::Fault;
use protosim_engine::scenario::{Action, Scenario, UntypedStep};

use super::remove::{keeping, reseeded};
use super::search::Candidates;
use super::simplify::each_step;

/// The most visits of a location that are tried as its only hold.
const VISITS: u32 = 48;

/// How many other seeds a location gets to fail without the other locations.
const SEEDS: u64 = 3;

/// When a stall holds threads.
#[derive(Clone, Copy)]
struct Holds {
    /// The number of visits that pass before each hold.
    after: u32,
    /// The length of a hold.
    span: Span,
    /// The number of holds.
    times: u32,
}

/// The holds of a step, if it is a stall that repeats.
fn holds(step: &UntypedStep) -> Option<Holds> {
    let Fault::Stall { after, span, times, .. } = step.action.fault()? else { return None };
    (*times > 1).then_some(Holds { after: *after, span: *span, times: *times })
}

fn with_holds(step: &UntypedStep, holds: Holds) -> UntypedStep {
    let mut step = step.clone();
    if let Action::Fault(Fault::Stall { after, span, times, .. }) = &mut step.action {
        *after = holds.after;
        *span = holds.span;
        *times = holds.times;
    }
    step
}

/// Whether a scenario has stalls that repeat.
pub(super) fn repeat(scenario: &Scenario) -> bool {
    scenario.steps.iter().any(|step| holds(step).is_some())
}

/// The scenario with one of these stalls, which holds each visit for as long as any of them did.
pub(super) fn alone(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let spans: Vec<_> = scenario.steps.iter().filter_map(holds).map(|holds| holds.span).collect();
    if spans.len() < 2 {
        return Box::new(std::iter::empty());
    }

    let longest = spans.into_iter().max().unwrap_or_default();
    let stalls = scenario.steps.iter().enumerate().filter(|(_, step)| holds(step).is_some());
    let candidates = stalls.map(move |(kept, step)| {
        let mut scenario = scenario.clone();
        scenario.steps[kept] = with_holds(step, Holds { after: 0, span: longest, times: VISITS });
        keeping(&scenario, |index, step| index == kept || holds(step).is_none())
    });
    Box::new(candidates.flat_map(|candidate| reseeded(candidate, SEEDS)))
}

/// Stalls that hold one thread, at one visit after the other. Then those that hold fewer than now.
pub(super) fn fewer_holds(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        holds(step).into_iter().flat_map(move |Holds { after, span, times }| {
            // The visits that the stall holds now are the most promising ones, so they come first.
            let period = after.saturating_add(1);
            let own = (1..=times.min(VISITS)).map(move |nth| nth.saturating_mul(period) - 1);
            let single = own.chain(0..VISITS).map(move |after| Holds { after, span, times: 1 });
            let fewer = [2, times / 2, times - 1].map(|times| Holds { after, span, times });
            single.chain(fewer).map(move |holds| with_holds(step, holds))
        })
    })
}
