//! Whether a set of replicas can make progress without the others.
//!
//! After the faults stop, only a core of replicas is healed. Even a correct core can be stuck
//! forever: its newest log may contain an entry that no member has intact and that too few members
//! can prove uncommitted. So only a core that can recover or discard every entry after its newest
//! intact checkpoint must make progress. The answer follows from the disks and from the rules of a
//! view change.

use std::ops::Range;

use vsr_core::checksum::Checksum;
use vsr_core::number::{OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::quorum::ReplicaSet;

use super::ground_truth::{Disk, GroundTruth};

/// Where the log of a running replica would end in a view change now. Its disk may have more.
#[derive(Clone, Copy, Debug)]
pub struct LogEnd {
    /// The last entry that the replica would offer.
    pub head: OpNumber,
    /// The last entry for which the replica can send no nack. It is after `head` if corruption
    /// hides the end of the log.
    pub reach: OpNumber,
}

/// An entry of the log as one member of the core has it.
enum Copy {
    /// The entry is intact and part of the member's log.
    Intact(Checksum),
    /// The member can prove that it never acknowledged an entry here.
    Nack,
    /// The member may have acknowledged an entry and cannot supply it; `None` if the entry is
    /// unknown.
    Lost(Option<Checksum>),
}

/// Whether `core` can recover or discard every entry if all its members restart now.
///
/// `is_header_corrupt` states for a replica and a slot whether the redundant header is unreadable.
/// `log_end` returns `None` for a replica that is down or still reads its disk.
pub(super) fn is_recoverable(
    facts: &GroundTruth,
    core: ReplicaSet,
    log_end: impl Fn(ReplicaIndex) -> Option<LogEnd>,
    is_header_corrupt: impl Fn(ReplicaIndex, u64) -> bool,
) -> bool {
    let slots = u64::from(facts.configuration.slots);
    let members = || facts.configuration.replicas().filter(|replica| core.contains(*replica));
    let base = members().map(|member| disk(facts, member).lasting_checkpoint_op()).max();
    let base = base.unwrap_or_default();
    let named = members().map(|member| disk(facts, member).superblock().checkpoint_op()).max();
    let end = named.unwrap_or_default().max(base).get() + slots;
    let log_view = members().map(|member| disk(facts, member).superblock().log_view).max();
    let ops = (base.next().get()..=end).map(OpNumber::new);
    let hidden: Vec<Range<u64>> = members()
        .map(|member| {
            hidden_ops(disk(facts, member), slots, |op| is_header_corrupt(member, op % slots))
        })
        .collect();
    ops.filter(|op| facts.log.has_room(*op)).all(|op| {
        let copy = |(member, hidden): (ReplicaIndex, &Range<u64>)| {
            let is_corrupt = is_header_corrupt(member, op.get() % slots);
            let passed_end = log_end(member).filter(|end| end.head < op);
            let is_hidden =
                hidden.contains(&op.get()) || passed_end.is_some_and(|end| op <= end.reach);
            let copy = match copy_of(facts, member, op, is_corrupt) {
                Copy::Intact(_) | Copy::Nack if is_hidden => Copy::Lost(None),
                Copy::Intact(_) if passed_end.is_some() => Copy::Nack,
                copy @ (Copy::Intact(_) | Copy::Nack | Copy::Lost(_)) => copy,
            };
            (disk(facts, member).superblock().log_view, copy)
        };
        let copies: Vec<_> = members().zip(&hidden).map(copy).collect();
        // A view change executes nothing, so it makes no room with a new checkpoint.
        let is_in_log = |(view, copy): &(ViewNumber, Copy)| {
            Some(*view) == log_view && !matches!(copy, Copy::Nack)
        };
        let lacks_room = op > base.plus(slots)
            && copies.iter().any(is_in_log)
            && copies.iter().any(|(_, copy)| matches!(copy, Copy::Intact(_)));
        !lacks_room && is_settled(facts, op, &copies)
    })
}

/// The operations that a start can neither offer nor nack, even if their entries are intact.
///
/// A start follows the chain of checksums from the head in the superblock. A slot that is corrupt
/// in both rings breaks the chain, so the log ends there, although later entries may have been
/// acknowledged.
fn hidden_ops(disk: &Disk, slots: u64, is_header_corrupt: impl Fn(u64) -> bool) -> Range<u64> {
    let superblock = disk.superblock();
    if superblock.view > superblock.log_view {
        // The promise of the view change has recorded these operations.
        return superblock.op.next().get()..superblock.reach.next().get();
    }
    let head = superblock.op.max(superblock.checkpoint_op());
    let end = superblock.checkpoint_op().next().get() + slots;
    let continues_chain = |op: u64| match disk.intact_and_lost(OpNumber::new(op)) {
        (_, Some(_)) => !is_header_corrupt(op),
        (intact, None) => intact.is_some(),
    };
    let first = (head.next().get()..end).find(|op| !continues_chain(*op)).unwrap_or(end);
    let is_unused =
        |op: u64| disk.intact_and_lost(OpNumber::new(op)) == (None, None) && !is_header_corrupt(op);
    first..(first..end).find(|op| is_unused(*op)).unwrap_or(end)
}

fn disk(facts: &GroundTruth, replica: ReplicaIndex) -> &Disk {
    &facts.replica(replica).disk
}

fn copy_of(facts: &GroundTruth, member: ReplicaIndex, op: OpNumber, is_corrupt: bool) -> Copy {
    let disk = disk(facts, member);
    if op <= disk.superblock().checkpoint_op() {
        // The member relies on its checkpoint here and has no entry to offer.
        return Copy::Lost(None);
    }
    match disk.intact_and_lost(op) {
        (_, Some(lost)) => Copy::Lost(Some(lost.checksum)),
        (None, None) if is_corrupt => Copy::Lost(None),
        (Some(entry), None) if disk.superblock().reaches(op) && !is_after_gap(disk, op) => {
            Copy::Intact(entry.checksum)
        }
        (None, None) | (Some(_), None) => Copy::Nack,
    }
}

/// Whether the log of `disk` ends before `op`, because an earlier entry was never written. A start
/// ignores what comes after it.
fn is_after_gap(disk: &Disk, op: OpNumber) -> bool {
    let first = disk.superblock().checkpoint_op().next();
    (first.get()..op.get()).any(|op| disk.intact_and_lost(OpNumber::new(op)) == (None, None))
}

/// Whether a view change can decide which entry belongs at `op`, given each member's log view and
/// copy.
fn is_settled(facts: &GroundTruth, op: OpNumber, copies: &[(ViewNumber, Copy)]) -> bool {
    let lost = || {
        copies.iter().filter_map(|(view, copy)| match copy {
            Copy::Lost(entry) => Some((*view, *entry)),
            Copy::Intact(_) | Copy::Nack => None,
        })
    };
    if lost().next().is_none() {
        return true;
    }
    // A pruned operation was committed. Its checksum is unknown, so no copy can be verified.
    if facts.log.is_pruned(op) {
        return false;
    }
    let committed = facts.log.get(op).and_then(|known| known.committed);
    if let Some(committed) = committed {
        return copies
            .iter()
            .any(|(_, copy)| matches!(copy, Copy::Intact(entry) if *entry == committed.checksum));
    }
    // The log of the newest view wins. An intact entry of an older log does not replace a lost one.
    let replaces = |view: ViewNumber, entry: Checksum| {
        lost().all(|(lost_view, lost)| {
            view > lost_view || lost.map_or(view == lost_view, |lost| lost == entry)
        })
    };
    let is_replaced = copies
        .iter()
        .any(|(view, copy)| matches!(copy, Copy::Intact(entry) if replaces(*view, *entry)));
    let nacks = copies.iter().filter(|(_, copy)| matches!(copy, Copy::Nack)).count();
    is_replaced || nacks >= usize::from(facts.quorums().nack())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::header::Entry;
    use vsr_core::number::OpNumber;

    use super::LogEnd;
    use crate::checkers::test_support::{TestCluster, core, r};

    /// r1 has an intact entry of view 0 as op 2. r2 has lost the entry that view 2 has there.
    #[test]
    fn intact_entry_of_an_older_log_does_not_replace_a_lost_one() {
        let mut cluster = TestCluster::of(3);
        let parent = cluster.head();
        let (old, new) = (cluster.request(1, b"old"), cluster.request(2, b"new"));
        let old = cluster.entry_after(0, 2, parent, &old);
        let new = cluster.entry_after(2, 2, parent, &new);
        cluster.store(1, &old);
        cluster.promise(2, 2, 2);
        cluster.store(2, &new);
        let is_recoverable = |cluster: &TestCluster, members: &[u8]| {
            cluster.checkers.is_recoverable(core(members), |_| None, |_, _| false)
        };
        assert!(is_recoverable(&cluster, &[1, 2]));
        cluster.corrupt(2, &new);
        assert!(!is_recoverable(&cluster, &[1, 2]));
        cluster.store(0, &Arc::clone(&new));
        assert!(is_recoverable(&cluster, &[0, 2]));
    }

    /// r0 and r1 have two entries, and r0 has lost the second. r2 has none.
    fn second_entry_only_on_r1() -> (TestCluster, Arc<Entry>) {
        let mut cluster = TestCluster::of(3);
        let (one, two) = (cluster.request(1, b"one"), cluster.request(2, b"two"));
        let first = cluster.entry_after(0, 1, cluster.head(), &one);
        let second = cluster.entry_after(0, 2, first.header().checksum, &two);
        for replica in [0, 1] {
            cluster.store(replica, &first);
            cluster.store(replica, &second);
        }
        cluster.corrupt(0, &second);
        (cluster, first)
    }

    #[test]
    fn slot_that_is_corrupt_in_both_rings_hides_later_entries() {
        let (mut cluster, first) = second_entry_only_on_r1();
        cluster.corrupt(1, &first);
        assert!(cluster.checkers.is_recoverable(core(&[0, 1, 2]), |_| None, |_, _| false));
        let is_header_corrupt = |replica, slot| replica == r(1) && slot == 1;
        assert!(!cluster.checkers.is_recoverable(core(&[0, 1, 2]), |_| None, is_header_corrupt));
    }

    /// r1 has fetched the first entry again, but still does not know where its log ends.
    #[test]
    fn running_replica_sends_no_nack_for_a_hidden_entry() {
        let (cluster, _) = second_entry_only_on_r1();
        let is_recoverable = |reach| {
            let end = LogEnd { head: OpNumber::new(1), reach: OpNumber::new(reach) };
            let log_end = |replica| (replica == r(1)).then_some(end);
            cluster.checkers.is_recoverable(core(&[0, 1, 2]), log_end, |_, _| false)
        };
        assert!(is_recoverable(1));
        assert!(!is_recoverable(2));
    }
}
