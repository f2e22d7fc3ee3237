//! Writes, reads and faults of the replicas' disks.

use vsr_core::checksum::Checksum;
use vsr_core::configuration::SECTOR_SIZE;
use vsr_core::header::{HEADER_SIZE, Header};
use vsr_core::io::Zone;
use vsr_core::number::{OpNumber, ReplicaIndex};
use vsr_core::state_machine::StateMachine;
use vsr_core::superblock::Superblock;

use super::super::checker::{
    Checker as _, CheckpointWritten, LostEntry, NamedCheckpoint, SlotWrite, SuperblockWritten,
};
use super::super::coverage::CoverageMark;
use super::super::ground_truth::{
    Claim, EntryId, Evidence, SuperblockState, WrongIn, body_in, entry_in,
};
use super::super::{bounds, checkpoint_equal};
use super::{Checkers, DiskBytes};
use protosim_engine::engine::disk::{DiskIncidentKind, Resolution};
use protosim_engine::engine::time::Time;

/// The cause of a change that a crash has left.
const CRASH: &str = "crash";

impl<S: StateMachine> Checkers<S> {
    /// A replica starts to write at `offset` bytes into `zone`.
    pub fn write_started(&mut self, now: Time, replica: ReplicaIndex, zone: Zone, offset: u64) {
        self.facts.now = now;
        self.facts.replica_mut(replica).writes_in_flight += 1;
        if zone == Zone::Prepares {
            let slot = offset / self.facts.configuration.prepare_slot_size();
            let write = SlotWrite { replica, slot };
            self.judge(|all, facts| all.slot_write_started(facts, &write));
        }
    }

    fn write_ended(&mut self, replica: ReplicaIndex) {
        let known = self.facts.replica_mut(replica);
        known.writes_in_flight = known.writes_in_flight.saturating_sub(1);
    }

    /// A write is durable, or the disk claims so. Formatting counts as well.
    pub fn write_completed(&mut self, now: Time, written: &DiskBytes<'_>) {
        self.facts.now = now;
        self.write_ended(written.replica);
        if let DiskBytes { replica, zone: Zone::Snapshots, offset, bytes } = *written {
            let written = CheckpointWritten { replica, offset, bytes };
            self.judge(|all, facts| all.checkpoint_written(facts, &written));
        }
        self.disk_holds(written, "overwritten");
    }

    /// A crash or a failure has ended a write of the bytes `meant`. `found` is what the disk now
    /// holds at [`Self::record_at`] of the write's offset.
    pub fn write_resolved(
        &mut self,
        now: Time,
        meant: &[u8],
        found: &DiskBytes<'_>,
        resolution: Resolution,
    ) {
        self.facts.now = now;
        self.write_ended(found.replica);
        match resolution {
            Resolution::Kept => self.coverage.count(CoverageMark::WriteKept),
            Resolution::Lost | Resolution::Late => {
                return self.coverage.count(CoverageMark::WriteLost);
            }
            Resolution::Torn { .. } => {
                if found.zone == Zone::Prepares && self.is_lost(found.replica, meant) {
                    // The write was to repair a corrupt entry. The entry stays corrupt, and the
                    // other ring still names it.
                    return self.record_corrupted(now, found, DiskIncidentKind::Randomized);
                }
                self.coverage.count(CoverageMark::WriteTorn);
            }
        }
        let is_intact = self.disk_holds(found, CRASH);
        match found.zone {
            Zone::Prepares if !is_intact => self.coverage.count(CoverageMark::TornEntry),
            Zone::Superblock if !is_intact => self.coverage.count(CoverageMark::TornSuperblock),
            Zone::Snapshots => self.coverage.count(CoverageMark::CheckpointCutShort),
            Zone::Prepares | Zone::Superblock | Zone::Headers => {}
        }
    }

    /// Whether a fault has destroyed the entry in `bytes` on the replica's disk.
    fn is_lost(&self, replica: ReplicaIndex, bytes: &[u8]) -> bool {
        entry_in(bytes).is_some_and(|header| {
            let (_, lost) = self.facts.replica(replica).disk.intact_and_lost(header.op);
            lost == Some(EntryId::of(&header))
        })
    }

    /// The lost disk of a replica was replaced. The records of the new one are reported next.
    pub fn disk_replaced(&mut self, replica: ReplicaIndex) {
        self.coverage.count(CoverageMark::DiskReplaced);
        self.facts.replace_disk(replica);
    }

    /// The first content of a new disk has been reported. It may be an old copy.
    pub fn disk_filled(&mut self, replica: ReplicaIndex) {
        self.facts.disk_filled(replica);
    }

    /// A disk fault. The records that it changed are reported next, by [`Self::record_corrupted`].
    pub fn disk_fault(&mut self, now: Time, kind: DiskIncidentKind) {
        self.facts.now = now;
        self.coverage.count(match kind {
            DiskIncidentKind::BitFlipped
            | DiskIncidentKind::Randomized
            | DiskIncidentKind::Unreadable => CoverageMark::SectorSpoiled,
            DiskIncidentKind::WriteLost | DiskIncidentKind::WriteMisdirected => {
                CoverageMark::LyingWrite
            }
            DiskIncidentKind::Overwritten => return,
            DiskIncidentKind::WriteLate => CoverageMark::WriteLate,
            DiskIncidentKind::WriteFailed => CoverageMark::WriteFailed,
            DiskIncidentKind::ReadFailed => CoverageMark::ReadFailed,
            DiskIncidentKind::ReadMisdirected => CoverageMark::ReadMisdirected,
            DiskIncidentKind::Wiped => CoverageMark::DiskWiped,
        });
    }

    /// A fault has changed a record without the replica's knowledge. `found` is what the disk now
    /// holds there.
    pub fn record_corrupted(&mut self, now: Time, found: &DiskBytes<'_>, kind: DiskIncidentKind) {
        self.facts.now = now;
        let index = self.record_index(found);
        let disk = &mut self.facts.replica_mut(found.replica).disk;
        match found.zone {
            Zone::Headers => {}
            // A late write may complete while the replica reads its disk.
            Zone::Snapshots if kind == DiskIncidentKind::WriteLate => {
                disk.write_checkpoint(found.offset, found.bytes);
            }
            Zone::Snapshots => disk.corrupt_checkpoint(found.offset, found.bytes),
            Zone::Superblock => {
                let version = disk.decode_copy(index, found.bytes);
                disk.corrupt_copy(index, version.as_ref());
                if version.is_none() {
                    self.coverage.count(CoverageMark::SuperblockSpoiled);
                }
            }
            Zone::Prepares => self.slot_corrupted(found, index, kind),
        }
    }

    /// Whether the replica knows what its disk holds.
    pub fn knows_its_disk(&self, replica: ReplicaIndex) -> bool {
        !self.facts.replica(replica).disk.is_inconsistent()
    }

    /// A replica has read a record and received these bytes, which may differ from the disk. The
    /// observer reports each copy of a superblock, and each read that returned wrong bytes.
    pub fn record_read(&mut self, now: Time, given: &DiskBytes<'_>) {
        self.facts.now = now;
        let index = self.record_index(given);
        match given.zone {
            Zone::Headers | Zone::Snapshots => {}
            Zone::Superblock => {
                let disk = &mut self.facts.replica_mut(given.replica).disk;
                let version = disk.decode_copy(index, given.bytes);
                let before = disk.read_copy(index, version.as_ref());
                self.checkpoint_named(given.replica, &before);
            }
            Zone::Prepares => {
                let header = entry_in(given.bytes).filter(|header| self.belongs(header, index));
                let entry = header.as_ref().map(EntryId::of);
                self.facts.replica_mut(given.replica).disk.read_slot(index, entry);
            }
        }
    }

    pub(super) fn record_size(&self, zone: Zone) -> u64 {
        match zone {
            Zone::Superblock => Superblock::copy_size(&self.facts.configuration),
            Zone::Headers => HEADER_SIZE as u64,
            Zone::Prepares => self.facts.configuration.prepare_slot_size(),
            Zone::Snapshots => SECTOR_SIZE,
        }
    }

    /// The number of the record in its zone.
    fn record_index(&self, found: &DiskBytes<'_>) -> usize {
        let index = found.offset / self.record_size(found.zone);
        usize::try_from(index).expect("a disk's records fit in memory")
    }

    /// Whether the entry belongs in the slot.
    fn belongs(&self, header: &Header, slot: usize) -> bool {
        let slots = u64::from(self.facts.configuration.slots);
        header.op.get() % slots == slot as u64 && self.facts.log.has_room(header.op)
    }

    #[inline(never)]
    fn slot_corrupted(&mut self, found: &DiskBytes<'_>, slot: usize, kind: DiskIncidentKind) {
        let header = entry_in(found.bytes).filter(|header| self.belongs(header, slot));
        let entry = header.as_ref().map(EntryId::of);
        if let Some(header) = &header {
            self.facts.log.record_entry(header);
            // The disk may hold the only copy: no message and no completed write has shown it.
            self.facts.log.record_batch(header, body_in(header, found.bytes));
        }
        let disk = &mut self.facts.replica_mut(found.replica).disk;
        // A late write may complete before the replica reads its disk. It overwrites nothing that a
        // replica still relies on.
        let before = if kind == DiskIncidentKind::WriteLate {
            disk.write_slot(slot, entry)
        } else {
            disk.corrupt_slot(slot, entry)
        };
        let Some(lost) = before.filter(|before| entry != Some(*before)) else { return };
        if self.is_acknowledged(found.replica, &lost) {
            self.coverage.count(CoverageMark::AcknowledgedSpoiled);
        }
        self.entry_lost(found.replica, &lost, None, "corrupted");
    }

    /// Whether the replica has acknowledged the entry, or it was committed.
    fn is_acknowledged(&self, replica: ReplicaIndex, entry: &EntryId) -> bool {
        let acknowledged = self.facts.replica(replica).acknowledged;
        let committed = || self.facts.log.get(entry.op).and_then(|known| known.committed);
        acknowledged.is_some_and(|ack| ack.op >= entry.op)
            || committed().is_some_and(|committed| committed.checksum == entry.checksum)
    }

    fn entry_lost(
        &mut self,
        replica: ReplicaIndex,
        entry: &EntryId,
        replacement: Option<&EntryId>,
        cause: &'static str,
    ) {
        let lost = LostEntry { replica, entry, replacement, cause };
        self.judge(|all, facts| all.entry_lost(facts, &lost));
    }

    /// The disk now holds these bytes. Returns whether they are an intact record.
    fn disk_holds(&mut self, found: &DiskBytes<'_>, cause: &'static str) -> bool {
        let index = self.record_index(found);
        match found.zone {
            Zone::Headers => true,
            Zone::Superblock => self.superblock_holds(found, index, cause),
            Zone::Prepares => self.slot_holds(found, index, cause),
            Zone::Snapshots => {
                let disk = &mut self.facts.replica_mut(found.replica).disk;
                disk.write_checkpoint(found.offset, found.bytes);
                true
            }
        }
    }

    #[inline(never)]
    fn superblock_holds(
        &mut self,
        found: &DiskBytes<'_>,
        copy: usize,
        cause: &'static str,
    ) -> bool {
        let replica = found.replica;
        let disk = &mut self.facts.replica_mut(replica).disk;
        let version = disk.decode_copy(copy, found.bytes);
        let established = disk.established();
        let before = disk.write_copy(copy, version.as_ref());
        self.facts.record_root(replica);
        self.checkpoint_named(replica, &before);
        let written = SuperblockWritten { replica, before: &established, cause };
        self.judge(|all, facts| all.superblock_written(facts, &written));
        version.is_some()
    }

    fn slot_holds(&mut self, found: &DiskBytes<'_>, slot: usize, cause: &'static str) -> bool {
        // A torn write can uncover an entry that a misdirected write has put there.
        let header =
            entry_in(found.bytes).filter(|header| cause != CRASH || self.belongs(header, slot));
        if let Some(header) = &header {
            let finding = bounds::check_slot(&self.facts, found.replica, header.op, slot as u64);
            if finding.is_some() {
                self.report(finding);
                return true;
            }
            self.facts.log.record_entry(header);
            self.facts.log.record_batch(header, body_in(header, found.bytes));
        }
        let entry = header.as_ref().map(EntryId::of);
        let disk = &mut self.facts.replica_mut(found.replica).disk;
        let lost_before = disk.lost_count();
        let lost = disk.write_slot(slot, entry).filter(|before| entry != Some(*before));
        disk.record_own_write(slot);
        if lost.is_none() && disk.lost_count() < lost_before {
            self.coverage.count(CoverageMark::SpoiledRepaired);
        }
        if let Some(lost) = lost {
            let is_reuse = entry.is_some_and(|entry| entry.op > lost.op);
            self.coverage.count_all([
                (CoverageMark::EntryReplaced, true),
                (CoverageMark::SlotReused, is_reuse),
            ]);
            self.entry_lost(found.replica, &lost, entry.as_ref(), cause);
        }
        entry.is_some()
    }

    /// The superblock of `replica` may name another checkpoint than `before`.
    #[inline(never)]
    pub(super) fn checkpoint_named(&mut self, replica: ReplicaIndex, before: &SuperblockState) {
        let now = self.facts.superblock(replica);
        if now.checkpoint_op() <= before.checkpoint_op() {
            return;
        }
        let SuperblockState { log_view: view, checkpoint: Some(record), .. } = *now else { return };
        let op = record.header.op;
        self.coverage.count(CoverageMark::CheckpointDurable);
        let wrong = &mut self.facts.replica_mut(replica).wrong_state;
        *wrong = wrong.and(Some(WrongIn::Memory));
        if checkpoint_equal::is_verified(&self.facts, replica, &record) {
            return self.checkpoint_intact(replica, op);
        }
        let checkpoint = match checkpoint_equal::read(&self.facts, replica, &record) {
            Ok(checkpoint) => checkpoint,
            Err(finding) => return self.report(Some(finding)),
        };
        let finding = bounds::check_op(&self.facts, replica, op, "checkpoint");
        if finding.is_some() {
            return self.report(finding);
        }
        if self.facts.log.is_pruned(op) {
            return self.facts.log.miss_pruned();
        }
        self.facts.log.record_entry(&record.header);
        let checksum = record.header.checksum;
        let evidence = Evidence::Checkpoint;
        self.claimed(&Claim { op, checksum, view, by: replica, evidence });
        self.take_reference(op);
        let expected = self.facts.log.get_mut(op).checkpoint;
        let known = self.facts.replica_mut(replica);
        if known.wrong_state.is_some() && expected.state != Some(Checksum::of(checkpoint.parts().1))
        {
            known.wrong_state = Some(WrongIn::Checkpoint);
            self.coverage.count(CoverageMark::WrongCheckpoint);
            return self.checkpoint_intact(replica, op);
        }
        let named = NamedCheckpoint {
            replica,
            record: &record,
            checkpoint: &checkpoint,
            expected: &expected,
        };
        self.judge(|all, facts| all.checkpoint_named(facts, &named));
        let known = &mut self.facts.log.get_mut(op).checkpoint;
        let (first, _) = *known.first.get_or_insert((record.checksum, replica));
        known.is_verified |=
            first == record.checksum && expected.sessions.is_some() && expected.state.is_some();
        self.checkpoint_intact(replica, op);
    }

    fn checkpoint_intact(&mut self, replica: ReplicaIndex, op: OpNumber) {
        self.facts.log.record_checkpoint(op);
        self.facts.replica_mut(replica).disk.record_checkpoint(op);
        self.facts.prune();
    }
}
