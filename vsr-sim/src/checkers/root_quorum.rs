//! A log gets its first operation only after a quorum has its root. Until then, others may found
//! the cluster with another root.

use vsr_core::message::{Command, Message};

use super::checker::{Checker, Judgement};
use super::ground_truth::GroundTruth;
use super::property::Property;

const ROOT_QUORUM: Property =
    Property::safety("root-quorum", "A log got an operation before a quorum had its root.");

#[derive(Debug, Default)]
pub(super) struct RootQuorum;

impl Checker for RootQuorum {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Command::Prepare(prepare) = &message.command else { return None };
        let header = prepare.entry.header();
        if header.op.get() != 1 || facts.log.newest().1.get() > 0 {
            return None;
        }
        let holders = facts.those(|replica| {
            let disk = facts.voting_disk(replica);
            !disk.superblock().is_new
                && disk.root().is_none_or(|root| root.checksum == header.parent)
        });
        (!facts.quorums().is_replication_quorum(holders)).then(|| {
            let from = message.from;
            let count = holders.count();
            let evidence = format!("{from} prepares op1, and {count} disks have its root");
            facts.finding(&ROOT_QUORUM, "Prepare", &evidence)
        })
    }
}

#[cfg(test)]
mod tests {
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
}
