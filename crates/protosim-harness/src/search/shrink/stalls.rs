//! Reduces a stall that holds many threads to the one hold that matters.

use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::{Action, Scenario};

use super::search::Candidates;
use super::simplify::each_step;

/// The most visits of a place that are tried as its only hold.
const VISITS: u32 = 48;

/// Stalls that hold one thread, at one visit after the other. Then those that hold fewer than now.
pub(super) fn fewer_holds(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        let Some(Fault::Stall { node, span, places, at, after, times: times @ 2.. }) =
            step.action.fault()
        else {
            return Vec::new();
        };
        let own =
            (1..=*times.min(&VISITS)).map(|nth| nth.saturating_mul(after.saturating_add(1)) - 1);
        let single = own.chain(0..VISITS).map(|after| (after, 1));
        let fewer = [2, times / 2, times - 1].map(|times| (*after, times));
        let with = |(after, times)| {
            let (node, span, places, at) = (node.clone(), *span, *places, at.clone());
            let action = Action::Fault(Fault::Stall { node, after, span, places, at, times });
            Step { action, ..step.clone() }
        };
        single.chain(fewer).map(with).collect()
    })
}

/// Whether a scenario has stalls that repeat.
pub(super) fn repeat(scenario: &Scenario) -> bool {
    scenario
        .steps
        .iter()
        .any(|step| matches!(step.action.fault(), Some(Fault::Stall { times: 2.., .. })))
}
