//! Brings an application to the state in which only one more request can succeed.
//!
//! Two bookings of a course with three free seats have no race. Those of its last seat do.

use protosim_cluster::Simulation;
use protosim_cluster::experiment::Snapshot;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Span;

use super::proxy::{Call, Target, TrialProxy};
use super::trial::{Result, play, require_completion, serial};

/// Enough for a limit of eleven. A higher one is raced only if a test reaches it.
const CALLS_MAX: usize = 12;

/// A rate limit is approximate by design.
const TOO_MANY_REQUESTS: u16 = 429;

/// Repeats a request up to the last time that it succeeds, without that one. Returns the run, and the
/// number of its calls. `None` if there is no limit, or if a double click reaches it already.
pub(super) fn approach(
    base: &mut Snapshot,
    scenario: &Scenario,
    target: &Target,
) -> Result<Option<(Simulation, usize)>> {
    let mut repeat = |times: usize| {
        let steps = serial(base.config(), &vec![0; times], Span::ZERO);
        let mut run = play(base, scenario, std::slice::from_ref(target), steps.clone());
        require_completion(&mut run, &steps).map(|()| run)
    };
    let is_at_limit = |call: &Call| call.is_refused() && call.status() != Some(TOO_MANY_REQUESTS);
    let successes = repeat(CALLS_MAX)?
        .world()
        .monitor()
        .proxy::<TrialProxy>()
        .calls
        .iter()
        .position(is_at_limit);
    match successes {
        Some(successes @ 2..) => Ok(Some((repeat(successes - 1)?, successes - 1))),
        Some(_) | None => Ok(None),
    }
}
