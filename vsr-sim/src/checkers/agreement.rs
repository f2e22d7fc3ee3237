//! All replicas commit the same operation at the same operation number.
//!
//! An operation counts as committed when a replica acts as if it were: by a commit number in a
//! message, a reply, or an execution. The first evidence decides; all later evidence must show the
//! same entry.

use vsr_core::checksum::Checksum;
use vsr_core::number::OpNumber;

use super::Finding;
use super::ground_truth::{Claim, Committed, GroundTruth};
use super::property::Property;

pub(super) const AGREEMENT: Property = Property::safety(
    "agreement",
    "Two replicas committed different operations at one operation number.",
);

/// Reports that `claim` commits `checksum` at `op`, where another entry is already committed.
#[cold]
pub(super) fn conflict(
    facts: &GroundTruth,
    claim: &Claim,
    op: OpNumber,
    checksum: Checksum,
    committed: &Committed,
) -> Box<Finding> {
    let now = Committed { checksum, claim: *claim, at: facts.now };
    let (first, second) = (facts.committed_text(op, committed), facts.committed_text(op, &now));
    facts.finding(&AGREEMENT, claim.evidence.name(), &format!("{first}\n{second}"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::message::Command;

    use crate::checkers::test_support::{CLIENT, TestCluster};

    #[test]
    fn rejects_later_view_that_replaces_a_committed_operation() {
        let mut cluster = TestCluster::of(3);
        let request = cluster.request(1, b"one");
        let other = cluster.request_of(CLIENT, 2, b"two");
        let parent = cluster.head();
        let first = cluster.append(0, &request);
        cluster.commit(0, &first);
        assert_eq!(cluster.found(), None);
        // r1 takes an entry of a view that never started for committed.
        let second = cluster.entry_after(1, 2, parent, &other);
        cluster.join(1, &[]);
        cluster.prepare(1, &second, 1);
        assert_eq!(cluster.found(), Some("view-survival"));
    }

    #[test]
    fn rejects_second_commit_by_an_older_view() {
        let mut cluster = TestCluster::of(3);
        let (one, two) = (cluster.request(1, b"one"), cluster.request(2, b"two"));
        // View 0 prepares `one`. The log of view 1 does not contain it, and view 1 commits `two`.
        let old = cluster.entry_after(0, 2, cluster.head(), &one);
        cluster.prepare(0, &old, 1);
        for replica in [1, 2] {
            cluster.promise(replica, 1, 1);
        }
        let new = cluster.entry_after(1, 2, cluster.head(), &two);
        cluster.prepare(1, &new, 1);
        for replica in [1, 2] {
            cluster.store(replica, &new);
        }
        cluster.ack(2, 1, &new);
        cluster.commit(1, &new);
        assert_eq!(cluster.found(), None);
        // No quorum acknowledged `one`.
        cluster.send(0, 0, Command::Joined(Arc::new(*old.header())));
        assert_eq!(cluster.found(), Some("agreement"));
        let violation = cluster.checkers.finding().unwrap();
        assert!(violation.message.to_string().contains("its Joined"), "{}", violation.message);
        assert!(violation.message.to_string().contains("c1 s1 req1"), "{}", violation.message);
        assert!(violation.message.to_string().contains("c1 s1 req2"), "{}", violation.message);
    }
}
