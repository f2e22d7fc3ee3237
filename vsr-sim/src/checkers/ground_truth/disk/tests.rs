//! A disk after writes, faults, reads and restarts.

use vsr_core::client_table::ClientTable;
use vsr_core::configuration::SECTOR_SIZE;

use super::*;
use crate::checkers::test_support::{Echo, record_at};
use crate::cluster::bootstrap;

/// A version of the superblock whose parent is version 1 of view 4.
#[expect(clippy::unnecessary_wraps, reason = "a copy holds an optional version")]
fn version(sequence: u64, view: u64) -> Option<SuperblockState> {
    let version = |sequence, view| Checksum::new(u128::from(sequence * 100 + view));
    let (parent, version) = (version(1, 4), version(sequence, view));
    let view = ViewNumber::new(view);
    Some(SuperblockState { sequence, version, parent, view, ..SuperblockState::default() })
}

/// The parent of the first entry.
const ROOT: Checksum = Checksum::new(100);

/// A disk whose log has eight slots.
fn new_disk() -> Disk {
    let mut configuration = Configuration::of(3);
    configuration.slots = 8;
    let mut disk = Disk::new(&configuration);
    disk.root = Some(Header { checksum: ROOT, ..bootstrap::root() });
    disk
}

fn entry(op: u64, checksum: u128, parent: u128) -> EntryId {
    EntryId {
        op: OpNumber::new(op),
        checksum: Checksum::new(checksum),
        parent: Checksum::new(parent),
    }
}

#[test]
fn prefix_ends_at_the_first_gap() {
    let mut disk = new_disk();
    let put = |disk: &mut Disk, entry: EntryId| {
        let slot = usize::try_from(entry.op.get()).unwrap();
        disk.write_slot(slot, Some(entry));
        disk.prefix().get()
    };
    assert_eq!(put(&mut disk, entry(2, 102, 101)), 0, "op 1 is missing");
    assert_eq!(put(&mut disk, entry(1, 101, 100)), 2);
    assert_eq!(put(&mut disk, entry(3, 103, 102)), 3);
    // Another entry at 2 breaks the chain to 3 as well.
    assert_eq!(put(&mut disk, entry(2, 202, 101)), 2);
    assert_eq!(put(&mut disk, entry(3, 203, 202)), 3);
    // A torn write leaves no entry.
    disk.write_slot(1, None);
    assert_eq!(disk.prefix().get(), 0);
    assert_eq!(put(&mut disk, entry(1, 101, 100)), 3);
}

/// The replica knows a corrupt entry until its next start, and is bound to it until the slot is
/// written again.
#[test]
fn corrupt_entry_is_known_until_a_start_and_binding_until_a_write() {
    let mut disk = new_disk();
    let (one, two) = (entry(1, 101, 100), entry(2, 102, 101));
    disk.write_slot(1, Some(one));
    disk.write_slot(2, Some(two));
    disk.corrupt_slot(1, None);
    assert!(disk.is_known(&one) && !disk.is_intact(&one) && disk.is_bound_to(&one));
    assert_eq!(disk.prefix().get(), 2);
    disk.restart();
    assert!(!disk.is_known(&one) && disk.is_bound_to(&one));
    assert_eq!((disk.prefix().get(), disk.lost_count()), (0, 1));
    assert_eq!(disk.write_slot(1, Some(one)), Some(one));
    assert_eq!((disk.prefix().get(), disk.lost_count()), (2, 0));
    // A lost write: the old entry remains, and the new one is binding.
    let other = entry(2, 202, 101);
    assert_eq!(disk.write_slot(2, Some(other)), Some(two));
    disk.corrupt_slot(2, Some(two));
    assert!(disk.is_known(&other) && disk.is_bound_to(&other) && disk.is_intact(&two));
}

/// A misdirected read does not change the disk, but the replica relies on the bytes that it
/// received.
#[test]
fn misread_entry_is_known_until_the_next_start() {
    let mut disk = new_disk();
    let (one, two) = (entry(1, 101, 100), entry(2, 102, 101));
    disk.write_slot(1, Some(one));
    disk.write_slot(2, Some(two));
    disk.read_slot(1, None);
    assert!(!disk.is_known(&one) && disk.is_intact(&one));
    assert_eq!(disk.prefix().get(), 0);
    disk.restart();
    assert_eq!(disk.prefix().get(), 2);
    // A write and the read that should find it are both misdirected. The replica can't know that
    // the entry is missing.
    disk.corrupt_slot(1, None);
    disk.restart();
    disk.read_slot(1, Some(one));
    assert!(disk.is_known(&one) && !disk.is_intact(&one) && disk.is_bound_to(&one));
    assert_eq!(disk.prefix().get(), 2);
    disk.restart();
    assert_eq!(disk.prefix().get(), 0);
    // The slot is written before an earlier read completes.
    disk.write_slot(1, Some(one));
    disk.record_own_write(1);
    disk.read_slot(1, None);
    assert_eq!(disk.prefix().get(), 2);
}

/// Only one copy holds a later version, and it can't be read. The replica continues from the older
/// version.
#[test]
fn start_may_miss_the_newest_superblock() {
    let mut disk = new_disk();
    for copy in 0..4 {
        disk.write_copy(copy, version(1, 4).as_ref());
    }
    disk.write_copy(3, version(2, 5).as_ref());
    disk.read_copy(3, None);
    assert_eq!(disk.superblock().view.get(), 4);
    disk.restart();
    assert_eq!(disk.superblock().view.get(), 5, "another start may read it");
    // A late write brings it beside another version with the same number. Each is on one copy, so
    // the checksum decides.
    let mut late = new_disk();
    late.write_copy(0, version(1, 4).as_ref());
    for (copy, view) in [(1, 6), (2, 5)] {
        late.write_copy(copy, version(2, view).as_ref());
    }
    assert_eq!(late.superblock().view.get(), 6, "not the last one");
    late.write_copy(
        3,
        version(3, 9).map(|other| SuperblockState { parent: ROOT, ..other }).as_ref(),
    );
    assert_eq!(late.superblock().view.get(), 6, "the parent of the newest version is unknown");
    // Another version with the same number is on more copies and wins.
    for copy in 0..3 {
        disk.write_copy(copy, version(2, 4).as_ref());
    }
    assert_eq!(disk.superblock().view.get(), 4);
}

#[test]
fn newest_intact_copy_wins() {
    let mut disk = new_disk();
    let put = |disk: &mut Disk, copy, version: Option<SuperblockState>| {
        disk.write_copy(copy, version.as_ref())
    };
    put(&mut disk, 0, version(1, 4));
    assert_eq!(put(&mut disk, 1, version(2, 5)).view.get(), 4);
    assert_eq!(disk.superblock().view.get(), 5);
    disk.corrupt_copy(1, None);
    assert_eq!(disk.superblock().view.get(), 5, "the replica has not restarted");
    disk.restart();
    assert_eq!(disk.superblock().view.get(), 4);
    put(&mut disk, 1, None);
    assert_eq!(disk.superblock().view.get(), 4);
    put(&mut disk, 0, None);
    assert_eq!(*disk.superblock(), SuperblockState::default());
}

/// A crash interrupts the writing of a version. The next start may fail to read the only copy that
/// holds it.
#[test]
fn version_is_established_once_all_copies_held_it() {
    let mut disk = new_disk();
    let put =
        |disk: &mut Disk, copies: std::ops::Range<usize>, version: Option<SuperblockState>| {
            for copy in copies {
                disk.write_copy(copy, version.as_ref());
            }
            (disk.superblock().view.get(), disk.established().view.get())
        };
    assert_eq!(put(&mut disk, 0..4, version(1, 4)), (4, 4));
    assert_eq!(put(&mut disk, 0..1, version(2, 5)), (5, 4));
    assert_eq!(put(&mut disk, 1..2, None), (5, 4), "torn");
    assert_eq!(put(&mut disk, 1..4, version(2, 5)), (5, 5));
    // After the version was on all copies, an older one on all of them would take back a promise.
    assert_eq!(put(&mut disk, 0..4, version(1, 4)), (4, 5));
}

/// A superblock that names a checkpoint of `header` in sector 1, and the bytes of the checkpoint.
fn with_checkpoint(header: &Header) -> (SuperblockState, Vec<u8>) {
    let checkpoint = Checkpoint::take(header, &[], &ClientTable::default(), &mut Echo::default());
    let record = Some(record_at(1, &checkpoint));
    let state = SuperblockState { sequence: 1, checkpoint: record, ..SuperblockState::default() };
    (state, checkpoint.index().to_vec())
}

#[test]
fn checkpoint_is_intact_until_a_sector_is_corrupt() {
    let mut header = Header::root(vsr_core::number::ClusterId::new(1));
    header.op = OpNumber::new(4);
    header.seal();
    let mut disk = new_disk();
    assert_eq!(disk.intact_checkpoint_op(), OpNumber::ZERO);
    let (superblock, bytes) = with_checkpoint(&header);
    disk.write_checkpoint(SECTOR_SIZE, &bytes);
    disk.write_copy(0, Some(&superblock));
    assert_eq!(disk.intact_checkpoint_op(), OpNumber::new(4));
    disk.corrupt_checkpoint(0, b"nonsense");
    disk.corrupt_checkpoint(SECTOR_SIZE, &[&bytes[..], &[0; 9]].concat());
    assert_eq!(
        disk.intact_checkpoint_op(),
        OpNumber::new(4),
        "the checkpoint itself did not change"
    );
    for corrupt in [&b"stale"[..], b""] {
        disk.corrupt_checkpoint(SECTOR_SIZE, corrupt);
        assert_eq!(disk.intact_checkpoint_op(), OpNumber::ZERO);
        disk.write_checkpoint(SECTOR_SIZE, &bytes);
        assert_eq!(disk.intact_checkpoint_op(), OpNumber::new(4));
    }
}

#[test]
fn prefix_continues_after_the_checkpoint() {
    let mut disk = new_disk();
    for op in 1..=6 {
        let slot = usize::try_from(op).unwrap();
        disk.write_slot(slot, Some(entry(op, u128::from(op) + 100, u128::from(op) + 99)));
    }
    let mut header = Header::root(vsr_core::number::ClusterId::new(1));
    header.op = OpNumber::new(4);
    header.checksum = Checksum::new(104);
    let (superblock, _) = with_checkpoint(&header);
    disk.write_copy(0, Some(&superblock));
    assert_eq!(disk.prefix().get(), 6);
    disk.write_slot(1, Some(entry(9, 109, 108)));
    assert_eq!(disk.prefix().get(), 6, "the checkpoint covers op 1");
    disk.write_slot(5, Some(entry(13, 113, 112)));
    assert_eq!(disk.prefix().get(), 4, "the checkpoint does not cover op 5");
    assert!(disk.is_known(&entry(1, 101, 100)));
    assert!(!disk.is_known(&entry(5, 105, 104)));
}

/// A halted replica cannot read its superblock. A later start finds the checkpoint again, unless
/// all copies are corrupt.
#[test]
fn checkpoint_counts_while_its_superblock_is_unread() {
    let mut disk = new_disk();
    let old = entry(1, 101, 100);
    let header = Header { op: OpNumber::new(2), ..bootstrap::root() };
    let (named, _) = with_checkpoint(&header);
    for copy in 0..4 {
        disk.write_copy(copy, Some(&named));
    }
    for copy in 0..4 {
        disk.read_copy(copy, None);
    }
    assert!(disk.is_intact(&old) && disk.is_bound_to(&old) && !disk.is_known(&old));
    for copy in 0..4 {
        disk.corrupt_copy(copy, None);
    }
    // Its replica then halts for good, and so never sends a nack.
    assert!(!disk.is_intact(&old) && disk.is_bound_to(&old));
}
