//! A view starts only after a view-change quorum is bound to it: their superblocks name it or a
//! later view.
//!
//! None of these replicas acknowledges anything in older views, so no older view can commit another
//! operation. The checker counts disks rather than packets, because a promise that was counted
//! twice or given to another view is not on a disk.
//!
//! In the same way, a log gets its first operation only after a quorum has its root. Until then,
//! others may found the cluster with another root.

use vsr_core::header::Header;
use vsr_core::message::{Command, Message};
use vsr_core::number::{ReplicaIndex, ViewNumber};

use super::checker::{Checker, Judgement};
use super::ground_truth::GroundTruth;
use super::property::Property;
use crate::cluster::packet;

const VIEW_QUORUM: Property =
    Property::safety("view-quorum", "A view started before a quorum was bound to it.");

const ROOT_QUORUM: Property =
    Property::safety("root-quorum", "A log got an operation before a quorum had its root.");

#[derive(Debug, Default)]
pub(super) struct ViewQuorum;

impl Checker for ViewQuorum {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Message { from, view, ref command, .. } = *message;
        let head = if let Command::Prepare(prepare) = command {
            prepare.entry.header()
        } else if let Command::StartView(start) = command {
            start.headers.last().unwrap_or(&start.root)
        } else {
            return None;
        };
        if view <= facts.log.newest().0 {
            return refuse_uncertain_root(facts, from, head);
        }
        let bound = facts.those(|replica| bound_to(facts, replica) >= view);
        if facts.configuration.is_view_quorum(head, bound) {
            return None;
        }
        let views = facts
            .configuration
            .replicas()
            .map(|replica| format!("{replica} to {}", bound_to(facts, replica)));
        let kind = packet::name(command);
        let evidence = format!(
            "{from} starts {view} with a {kind}\nthe replicas are bound: {}; a quorum is {} of {}",
            views.collect::<Vec<_>>().join(", "),
            facts.quorums().view_change(),
            facts.quorums().replica_count(),
        );
        Some(facts.finding(&VIEW_QUORUM, kind, &evidence))
    }
}

/// Judges a message with `head`, which may be the first operation of the cluster.
fn refuse_uncertain_root(facts: &GroundTruth, from: ReplicaIndex, head: &Header) -> Judgement {
    if head.op.get() != 1 || facts.log.newest().1.get() > 0 {
        return None;
    }
    let holders = facts.those(|replica| {
        let disk = facts.voting_disk(replica);
        !disk.superblock().is_new && disk.root().is_none_or(|root| root.checksum == head.parent)
    });
    (!facts.quorums().is_replication_quorum(holders)).then(|| {
        let evidence = format!("{from} prepares op1, and {} disks have its root", holders.count());
        facts.finding(&ROOT_QUORUM, "Prepare", &evidence)
    })
}

/// The newest view that the superblock of `replica` names. A replica that has lost its disk takes
/// no further part, so the last view that it was bound to still counts.
fn bound_to(facts: &GroundTruth, replica: ReplicaIndex) -> ViewNumber {
    let disk = facts.voting_disk(replica);
    let is_lost = disk.superblock().sequence == 0;
    if is_lost { disk.established().view } else { disk.superblock().view }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::io::Zone;
    use vsr_core::superblock::Superblock;

    use crate::checkers::test_support::{CLIENT, TestCluster, r};
    use crate::cluster::bootstrap::FIRST_DISKS;

    #[test]
    fn rejects_first_operation_while_a_majority_has_no_root() {
        for (without_root, expected) in [(1, None), (2, Some("root-quorum"))] {
            let mut cluster = TestCluster::silent(3);
            for replica in 1..=without_root {
                let (disk, mut bytes) = (FIRST_DISKS[usize::from(replica)], Vec::new());
                Superblock::first(&cluster.configuration, r(replica), disk).encode(0, &mut bytes);
                cluster.write(replica, Zone::Superblock, 0, &bytes);
            }
            let register = cluster.request_of(CLIENT, 0, b"");
            let entry = cluster.next(0, &register);
            cluster.prepare(0, &entry, 0);
            assert_eq!(cluster.found(), expected);
        }
    }

    #[test]
    fn rejects_view_without_a_quorum() {
        for (count, enough) in [(2u8, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)] {
            for bound in 1..=count {
                let mut cluster = TestCluster::of(count);
                let first = Arc::clone(&cluster.log[0]);
                // All replicas but r0 send promises, but only some of them are bound by their
                // superblocks.
                for replica in 0..count {
                    let is_bound = (1..=bound).contains(&replica) || bound == count;
                    cluster.promise(replica, u64::from(is_bound), 0);
                    if is_bound {
                        cluster.do_view_change(replica, 1, 0, &[&first]);
                    }
                }
                cluster.promise(1, 1, 1);
                cluster.prepare(1, &first, 0);
                let expected = if bound < enough { Some("view-quorum") } else { None };
                assert_eq!(cluster.found(), expected, "{bound} of {count}");
            }
        }
    }

    /// A replica that lost its disk is bound by the promises that it gave before, and by no others.
    #[test]
    fn lost_disk_stays_bound_to_its_last_promise() {
        for (promised, expected) in [(1, None), (0, Some("view-quorum"))] {
            let mut cluster = TestCluster::of(3);
            let first = Arc::clone(&cluster.log[0]);
            cluster.promise(0, 0, 0);
            cluster.promise(1, 1, 0);
            cluster.promise(2, promised, 0);
            cluster.corrupt_superblock(2);
            cluster.restart(2);
            cluster.promise(1, 1, 1);
            cluster.prepare(1, &first, 0);
            assert_eq!(cluster.found(), expected, "{promised}");
        }
    }
}
