//! A committed operation stays on enough disks to survive every view change, and on one of them
//! intact.
//!
//! A corrupt copy counts for the first condition, because its replica must not send a nack for the
//! entry. The condition is checked whenever a disk loses an entry: by an overwrite, a torn write or
//! corruption.

use super::checker::{Checker, Judgement, LostEntry};
use super::ground_truth::GroundTruth;
use super::property::Property;

const ACKED_DURABLE: Property =
    Property::safety("acked-durable", "A committed operation is on too few disks to survive.");

#[derive(Debug, Default)]
pub(super) struct AckedDurable;

impl Checker for AckedDurable {
    fn entry_lost(&mut self, facts: &GroundTruth, lost: &LostEntry<'_>) -> Judgement {
        let LostEntry { replica, entry, cause, .. } = *lost;
        // With fewer copies, a view-change quorum could lack the entry.
        let quorums = facts.quorums();
        let needed = quorums.nack();
        let is_safe = || {
            quorums.is_nack_quorum(facts.bound_to(entry))
                && (facts.intact_copies(entry) > 0 || facts.is_beyond_budget)
        };
        if facts.log.is_pruned(entry.op) && is_safe() {
            return None;
        }
        let committed = facts.log.get(entry.op)?.committed.as_ref()?;
        if committed.checksum != entry.checksum || is_safe() {
            return None;
        }
        let evidence = format!(
            "{}\n{replica} loses it ({cause}); disks with the entry: {}; {needed} are needed, one of them intact",
            facts.committed_text(entry.op, committed),
            facts.copies_text(entry),
        );
        Some(facts.finding(&ACKED_DURABLE, cause, &evidence))
    }
}

#[cfg(test)]
mod tests {
    use crate::checkers::observer::DiskBytes;
    use crate::checkers::test_support::TestCluster;
    use crate::checkers::test_support::r;
    use protosim_engine::engine::disk::Resolution;
    use vsr_core::io::Zone;

    #[test]
    fn accepts_as_many_lost_copies_as_the_cluster_tolerates() {
        for (count, tolerated) in [(1, 0), (2, 1), (3, 1), (4, 2), (5, 2), (6, 3), (7, 3)] {
            let mut cluster = TestCluster::of(count);
            let entry = cluster.complete(1, b"one");
            let request = cluster.request(2, b"two");
            // An entry of a later view replaces it on one disk after another.
            let other = cluster.entry_after(9, 2, cluster.log[0].header().checksum, &request);
            for lost in 1..=count {
                cluster.store(lost - 1, &other);
                let expected = if lost > tolerated { Some("acked-durable") } else { None };
                assert_eq!(cluster.found(), expected, "{lost} of {count}");
            }
            assert_eq!(entry.header().op, other.header().op);
        }
    }

    #[test]
    fn torn_writes_count_as_lost_copies() {
        let mut cluster = TestCluster::of(3);
        let entry = cluster.complete(1, b"one");
        let offset = entry.header().op.get() * cluster.configuration.prepare_slot_size();
        for replica in [0, 1] {
            cluster.checkers.crashed(cluster.now, r(replica));
            let bytes = &vec![0xaa; 8192];
            let found = DiskBytes { replica: r(replica), zone: Zone::Prepares, offset, bytes };
            cluster.checkers.write_resolved(
                cluster.now,
                &[],
                &found,
                Resolution::Torn { new: 1, old: 1 },
            );
        }
        assert_eq!(cluster.found(), Some("acked-durable"));
    }

    /// Corrupt copies remain binding, so only the last intact copy matters.
    #[test]
    fn one_intact_copy_is_enough() {
        for count in 1..=7 {
            let mut cluster = TestCluster::of(count);
            let entry = cluster.complete(1, b"one");
            for lost in 1..=count {
                cluster.corrupt(lost - 1, &entry);
                let expected = if lost == count { Some("acked-durable") } else { None };
                assert_eq!(cluster.found(), expected, "{lost} of {count}");
            }
        }
    }

    /// A corrupt copy counts until another entry is written over it.
    #[test]
    fn corrupt_copy_counts_until_it_is_overwritten() {
        let mut cluster = TestCluster::of(3);
        let entry = cluster.complete(1, b"one");
        let request = cluster.request(2, b"two");
        let other = cluster.entry_after(9, 2, cluster.log[0].header().checksum, &request);
        cluster.corrupt(0, &entry);
        cluster.store(1, &other);
        assert_eq!(cluster.found(), None);
        cluster.store(0, &other);
        assert_eq!(cluster.found(), Some("acked-durable"));
    }

    #[test]
    fn accepts_loss_of_uncommitted_operation() {
        let mut cluster = TestCluster::of(3);
        let request = cluster.request(1, b"one");
        let entry = cluster.append(0, &request);
        let other = cluster.entry_after(1, 2, entry.header().parent, &request);
        for replica in 0..3 {
            cluster.store(replica, &other);
        }
        assert_eq!(cluster.found(), None);
    }
}
