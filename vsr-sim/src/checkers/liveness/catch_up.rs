//! The whole log is committed, and every replica of the core holds and has executed all of it.

use vsr_core::number::ReplicaIndex;

use super::{Phase, overdue};
use crate::checkers::checker::Judgement;
use crate::checkers::ground_truth::{EntryId, GroundTruth};
use crate::checkers::property::Property;

const CATCH_UP: Property = Property::liveness("catch-up", "A replica does not catch up.");

const IDLE_CONVERGE: Property =
    Property::liveness("idle-converge", "A replica does not catch up while the clients are idle.");

pub(super) fn is_complete(facts: &GroundTruth, phase: &Phase) -> bool {
    is_all_committed(facts)
        && phase.members(facts).all(|replica| obstacle(facts, replica).is_none())
}

/// Whether the log of the newest view is committed up to its head.
fn is_all_committed(facts: &GroundTruth) -> bool {
    let (_, head) = facts.log.newest();
    let own = facts.replicas.first().map(|replica| replica.disk.prefix());
    // The head of a log with a single replica is visible on its disk only.
    let head = if facts.configuration.replica_count == 1 { own.unwrap_or(head) } else { head };
    facts.log.commit() >= head
}

/// Why `replica` is not up to date.
fn obstacle(facts: &GroundTruth, replica: ReplicaIndex) -> Option<&'static str> {
    let known = facts.replica(replica);
    if !known.is_up {
        return Some("is down");
    }
    if facts.is_joining(replica) {
        return Some("has a new disk, which the cluster has not accepted");
    }
    let commit = facts.log.commit();
    let last = facts.committed_header(commit);
    if known.disk.prefix() < commit
        || !last.is_none_or(|header| known.disk.is_known(&EntryId::of(header)))
    {
        return Some("lacks committed operations on its disk");
    }
    (known.applied < facts.log.applies_count()).then_some("has not executed all of them")
}

pub(super) fn check(facts: &GroundTruth, phase: &Phase) -> Judgement {
    // While the log grows, some operation is always missing somewhere.
    let since = phase.began.max(facts.log.grown_at());
    let bound = phase.exceeded(phase.bounds.catch_up, since, facts.now)?;
    if is_complete(facts, phase) {
        return None;
    }
    let (view, head) = facts.log.newest();
    let mut evidence = format!(
        "{}\nthe log of {view} ends at {head} and is committed up to {}",
        phase.deadline_text(facts, bound),
        facts.log.commit(),
    );
    let mut place = if is_all_committed(facts) { None } else { Some("uncommitted") };
    for replica in phase.members(facts) {
        if let Some(obstacle) = obstacle(facts, replica) {
            place = place.or(Some(obstacle));
            let known = facts.replica(replica);
            evidence.push_str(&format!(
                "\n{replica} {obstacle}: its log reaches {}, and it has executed {} of {} operations",
                known.disk.prefix(),
                known.applied,
                facts.log.applies_count(),
            ));
        }
    }
    let property = if phase.is_idle { &IDLE_CONVERGE } else { &CATCH_UP };
    Some(overdue(facts, phase, property, place.unwrap_or_default(), &evidence))
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::{CLIENT, ENVIRONMENT, TestCluster, core, r};
    use protosim_engine::engine::time::Span;

    /// r2 lacks the last operation.
    fn behind() -> TestCluster {
        let mut cluster = TestCluster::of(3);
        let request = cluster.request(1, b"one");
        let entry = cluster.next(0, &request);
        cluster.prepare(0, &entry, 1);
        for replica in [0, 1] {
            cluster.store(replica, &entry);
        }
        cluster.apply(0, b"one");
        cluster.apply(1, b"one");
        cluster.reply(0, 0, &entry, b"one");
        cluster
    }

    #[test]
    fn rejects_lagging_replica_in_the_core_only() {
        let mut cluster = behind();
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        cluster.overdue();
        assert_eq!(cluster.found(), Some("catch-up"));

        let mut cluster = behind();
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1]);
        cluster.overdue();
        assert_eq!(cluster.found(), None, "r2 is outside the core");
    }

    #[test]
    fn idle_cluster_has_its_own_property() {
        let mut cluster = behind();
        cluster.checkers.begin_idle(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        cluster.overdue();
        assert_eq!(cluster.found(), Some("idle-converge"));
    }

    #[test]
    fn full_restart_has_its_own_property() {
        let mut cluster = behind();
        for replica in 0..3 {
            cluster.checkers.crashed(cluster.now, r(replica));
        }
        cluster.wait(Span::from_ms(1));
        for replica in 0..3 {
            cluster.checkers.booted(cluster.now, r(replica));
        }
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        cluster.overdue();
        assert_eq!(cluster.found(), Some("full-restart"));
    }

    #[test]
    fn rejects_operation_that_stays_uncommitted() {
        let mut cluster = TestCluster::of(3);
        cluster.complete(1, b"one");
        let request = cluster.request(2, b"two");
        let entry = cluster.next(0, &request);
        cluster.prepare(0, &entry, 2);
        cluster.checkers.client_gone(cluster.now, CLIENT);
        cluster.log.pop();
        cluster.checkers.begin_idle(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        cluster.overdue();
        assert_eq!(cluster.found(), Some("idle-converge"));
    }

    #[test]
    fn accepts_replica_that_has_executed_everything() {
        let mut cluster = TestCluster::of(3);
        cluster.complete(1, b"one");
        cluster.restart(1);
        cluster.apply(1, b"one");
        cluster.checkers.begin_idle(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        assert!(cluster.checkers.is_settled());
        cluster.overdue();
        assert_eq!(cluster.found(), None);
    }
}
