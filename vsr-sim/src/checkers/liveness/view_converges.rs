//! The core becomes normal in one view, with a primary in the core.

use vsr_core::number::{ReplicaIndex, ViewNumber};

use super::{Phase, overdue};
use crate::checkers::checker::Judgement;
use crate::checkers::ground_truth::GroundTruth;
use crate::checkers::property::Property;
use protosim_engine::engine::Time;

const VIEW_CONVERGES: Property =
    Property::liveness("view-converges", "The replicas do not agree on a view.");

/// Whether the core is normal in one view.
pub(in super::super) fn is_converged(facts: &GroundTruth) -> bool {
    let Some(phase) = &facts.phase else { return false };
    let mut members = phase.members(facts);
    let Some(first) = members.next() else { return true };
    let Some(view) = normal_view(facts, first) else { return false };
    members.all(|member| normal_view(facts, member) == Some(view))
        && phase.core.contains(facts.configuration.primary(view))
}

/// The view in which the core is normal, and since when it is known to be.
pub(in super::super) fn stable_view(facts: &GroundTruth) -> Option<(ViewNumber, Time)> {
    let phase = facts.phase.as_ref().filter(|_| is_converged(facts))?;
    let view = normal_view(facts, phase.members(facts).next()?)?;
    Some(phase.stable.filter(|(before, _)| *before == view).unwrap_or((view, facts.now)))
}

/// The view in which `replica` is normal. It must have sent a message that shows this, and its
/// superblock must agree.
fn normal_view(facts: &GroundTruth, replica: ReplicaIndex) -> Option<ViewNumber> {
    let known = facts.replica(replica);
    let superblock = known.disk.superblock();
    if !known.is_up || superblock.view != superblock.log_view {
        return None;
    }
    // The only replica of a cluster sends no messages to others.
    let is_alone = facts.configuration.replica_count == 1;
    (is_alone || known.normal_view == Some(superblock.view)).then_some(superblock.view)
}

pub(super) fn check(facts: &GroundTruth, phase: &Phase) -> Judgement {
    let bound = phase.bounds.view_converges;
    if phase.converged_at.is_some() || facts.now <= phase.began.plus(bound) {
        return None;
    }
    let mut evidence = phase.deadline_text(facts, bound);
    for replica in phase.members(facts) {
        let superblock = facts.superblock(replica);
        let status = facts.replica(replica).normal_view.map_or_else(
            || "was not normal since then".to_owned(),
            |view| format!("was last normal in {view}"),
        );
        evidence.push_str(&format!(
            "\n{replica} {status}; its superblock names {} with log view {}",
            superblock.view, superblock.log_view
        ));
    }
    Some(overdue(facts, phase, &VIEW_CONVERGES, "view", &evidence))
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::{ENVIRONMENT, TestCluster, core};

    #[test]
    fn rejects_core_that_does_not_converge() {
        let mut cluster = TestCluster::of(5);
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1]);
        // Only r2 has left the view.
        cluster.promise(2, 1, 0);
        cluster.checkers.check_overdue(cluster.checkers.phase_ends().unwrap());
        cluster.overdue();
        assert_eq!(cluster.found(), Some("view-converges"));
        assert!(cluster.checkers.finding().unwrap().message.to_string().contains("r2 "));
    }

    #[test]
    fn accepts_core_that_has_converged_once() {
        let mut cluster = TestCluster::of(5);
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        assert!(!cluster.checkers.is_settled());
        cluster.heartbeat(0, &[0, 1, 2]);
        assert!(cluster.checkers.is_settled());
        cluster.promise(4, 7, 0);
        cluster.overdue();
        assert_eq!(cluster.found(), None);
    }

    #[test]
    fn rejects_primary_outside_the_core() {
        let mut cluster = TestCluster::of(5);
        cluster.checkers.begin_liveness(cluster.now, core(&[1, 2, 3]), &ENVIRONMENT);
        cluster.heartbeat(0, &[1, 2, 3]);
        cluster.overdue();
        assert_eq!(cluster.found(), Some("view-converges"));
    }
}
