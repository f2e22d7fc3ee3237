//! The progress that a cluster must make after the faults have stopped.
//!
//! In the liveness phase, a core of replicas is healed, the others stay broken, and clients
//! continue. In the idle phase, clients have stopped as well. The time limits of a phase follow
//! from the configuration and from the worst delays of the network and the disks.

mod catch_up;
mod request_completes;
mod view_converges;

pub(super) use view_converges::{is_converged, stable_view};

use vsr_core::number::ReplicaIndex;

use super::Finding;
use super::checker::Judgement;
use super::ground_truth::{GroundTruth, Phase};
use super::property::Property;
use protosim_engine::engine::time::Span;
use protosim_engine::format::seconds;

/// Replaces the property of any liveness failure after all replicas were down at once.
const FULL_RESTART: Property = Property::liveness(
    "full-restart",
    "The cluster does not recover after all replicas were down at once.",
);

impl Phase {
    /// The replicas of the core, without those that were removed from the cluster since, and those
    /// that were started with a replaced disk.
    pub(super) fn members(&self, facts: &GroundTruth) -> impl Iterator<Item = ReplicaIndex> {
        let is_member = |replica: &ReplicaIndex| {
            self.core.contains(*replica)
                && (!facts.members.excludes(*replica) || facts.is_joining(*replica))
        };
        facts.configuration.replicas().filter(is_member)
    }

    /// The first lines of evidence: when the phase began, and how long it may take.
    fn deadline_text(&self, facts: &GroundTruth, bound: Span) -> String {
        let stopped = if self.is_idle { "the clients stopped" } else { "the faults stopped" };
        let waited = facts.now.since(self.began);
        format!(
            "{stopped} at {}, {} ago; at most {} are needed",
            self.began,
            seconds(waited),
            seconds(bound)
        )
    }
}

/// Whether the phase has reached its goal.
pub(super) fn is_settled(facts: &GroundTruth) -> bool {
    let Some(phase) = &facts.phase else { return false };
    is_converged(facts)
        && catch_up::is_complete(facts, phase)
        && (phase.is_idle || request_completes::is_complete(facts))
}

/// Checks all bounds of the current phase.
pub(super) fn check(facts: &GroundTruth) -> Judgement {
    let phase = facts.phase.as_ref()?;
    view_converges::check(facts, phase)
        .or_else(|| request_completes::check(facts, phase))
        .or_else(|| catch_up::check(facts, phase))
}

/// A violation of `property`, or of [`FULL_RESTART`] if the whole core has restarted since all
/// replicas were down.
fn overdue(
    facts: &GroundTruth,
    phase: &Phase,
    property: &Property,
    place: &str,
    evidence: &str,
) -> Box<Finding> {
    let is_full_restart = facts.all_down_at.is_some_and(|all_down_at| {
        phase.members(facts).all(|replica| facts.replica(replica).booted_at >= all_down_at)
    });
    let property = if is_full_restart { &FULL_RESTART } else { property };
    facts.finding(property, place, evidence)
}
