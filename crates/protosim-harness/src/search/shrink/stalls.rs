//! Reduces stalls that hold many threads to the one hold that matters.
//!
//! Each hold shifts all later ones. So these passes do not try to keep the failure at its moment,
//! but give one place further chances to cause it.

use protosim_engine::engine::Span;
use protosim_engine::faults::Fault;
use protosim_engine::scenario::{Action, Scenario, UntypedStep};

use super::remove::{keeping, reseeded};
use super::search::Candidates;
use super::simplify::each_step;

/// The most visits of a place that are tried as its only hold.
const VISITS: u32 = 48;

/// How many other seeds a place gets to fail without the other places.
const SEEDS: u64 = 3;

/// The keys `after`, `span` and `times` of a stall.
type Holds = (u32, Span, u32);

/// Those of a step, if it is a stall that repeats.
fn holds(step: &UntypedStep) -> Option<Holds> {
    let Fault::Stall { after, span, times, .. } = step.action.fault()? else { return None };
    (*times > 1).then_some((*after, *span, *times))
}

fn with_holds(step: &UntypedStep, holds: Holds) -> UntypedStep {
    let mut step = step.clone();
    if let Action::Fault(Fault::Stall { after, span, times, .. }) = &mut step.action {
        (*after, *span, *times) = holds;
    }
    step
}

/// Whether a scenario has stalls that repeat.
pub(super) fn repeat(scenario: &Scenario) -> bool {
    scenario.steps.iter().any(|step| holds(step).is_some())
}

/// The scenario with one of these stalls, which holds each visit for as long as any of them did.
pub(super) fn alone(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let spans: Vec<_> = scenario.steps.iter().filter_map(holds).map(|(_, span, _)| span).collect();
    let longest = spans.iter().max().copied().filter(|_| spans.len() > 1);
    let candidates = scenario.steps.iter().enumerate().filter_map(move |(kept, step)| {
        let mut scenario = holds(step).map(|_| scenario.clone())?;
        scenario.steps[kept] = with_holds(step, (0, longest?, VISITS));
        Some(keeping(&scenario, |place, step| place == kept || holds(step).is_none()))
    });
    Box::new(candidates.flat_map(|candidate| reseeded(candidate, SEEDS)))
}

/// Stalls that hold one thread, at one visit after the other. Then those that hold fewer than now.
pub(super) fn fewer_holds(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        holds(step).into_iter().flat_map(move |(after, span, times)| {
            let period = after.saturating_add(1);
            let own = (1..=times.min(VISITS)).map(move |nth| nth.saturating_mul(period) - 1);
            let single = own.chain(0..VISITS).map(move |after| (after, span, 1));
            let fewer = [2, times / 2, times - 1].map(|times| (after, span, times));
            single.chain(fewer).map(move |holds| with_holds(step, holds))
        })
    })
}
