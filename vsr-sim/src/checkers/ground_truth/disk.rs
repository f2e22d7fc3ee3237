//! The disk of one replica, decoded: the entries of its log, its superblock, and its checkpoints.
//!
//! Three views of a disk can differ: the bytes that are there, the entries that were written
//! durably, and the entries that the replica knows. A fault changes the first one only. The replica
//! notices when it reads the disk at its next start.

#[cfg(test)]
mod tests;

use super::checkpoint_zone::CheckpointZone;
use vsr_core::checkpoint::Checkpoint;
use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::header::{HEADER_SIZE, Header};
use vsr_core::number::{DiskId, OpNumber, ViewNumber};
use vsr_core::superblock::{CheckpointRecord, Superblock};

/// An entry, by its place in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct EntryId {
    pub(in super::super) op: OpNumber,
    pub(in super::super) checksum: Checksum,
    pub(in super::super) parent: Checksum,
}

impl EntryId {
    pub(in super::super) const fn of(header: &Header) -> Self {
        Self { op: header.op, checksum: header.checksum, parent: header.parent }
    }
}

/// A version of the superblock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct SuperblockState {
    /// 0 if there is no superblock.
    pub(in super::super) sequence: u64,
    /// The checksum of this version.
    pub(in super::super) version: Checksum,
    /// The checksum of the version before.
    pub(in super::super) parent: Checksum,
    pub(in super::super) view: ViewNumber,
    pub(in super::super) log_view: ViewNumber,
    /// The head of the log when the version was written.
    pub(in super::super) op: OpNumber,
    /// The last entry that the replica may have acknowledged by then.
    pub(in super::super) reach: OpNumber,
    pub(in super::super) checkpoint: Option<CheckpointRecord>,
    /// The identity of the disk.
    pub(in super::super) disk: DiskId,
    /// Whether the disk has never had the log of a view.
    pub(in super::super) is_new: bool,
    /// Whether the replica does not know yet that the cluster has accepted the disk.
    pub(in super::super) is_joining: bool,
}

impl SuperblockState {
    /// Whether a start would include the entry at `op` in the log. During a view change the log
    /// ends where the superblock states.
    pub(in super::super) fn reaches(&self, op: OpNumber) -> bool {
        self.view == self.log_view && !self.is_new || op <= self.op
    }

    /// The operation of the checkpoint; 0 if there is none.
    pub(in super::super) fn checkpoint_op(&self) -> OpNumber {
        self.checkpoint.map_or(OpNumber::ZERO, |checkpoint| checkpoint.header.op)
    }
}

/// One slot of the ring of prepares.
#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// The intact entry in the slot.
    on_disk: Option<EntryId>,
    /// The entry that was written durably and that a fault has destroyed. The replica may have
    /// acknowledged it and must not send a nack for it.
    lost: Option<EntryId>,
    /// The entry that the replica knows to be here, because its write completed or its last start
    /// read it.
    known: Option<EntryId>,
    /// The number of the start in which the replica last wrote the slot. The replica requested all
    /// reads of that start earlier.
    written_in: Option<u32>,
}

const UNWRITTEN: Slot = Slot { on_disk: None, lost: None, known: None, written_in: None };

/// A copy of the superblock.
#[derive(Clone, Copy, Debug, Default)]
struct Copy {
    on_disk: Option<SuperblockState>,
    known: Option<SuperblockState>,
}

/// One disk.
#[derive(Debug, Default)]
pub(in super::super) struct Disk {
    /// The root of the log, in the newest decoded version of the superblock that has one.
    root: Option<Header>,
    slot_count: u32,
    /// The ring of prepares, as far as it was ever written.
    slots: Vec<Slot>,
    /// The replica knows all operations after the checkpoint up to this one, and they form a chain
    /// with it.
    prefix: u64,
    copies: Vec<Copy>,
    /// The last decoded version with its bytes. Usually the next three copies are equal.
    decoded: (Vec<u8>, SuperblockState),
    superblock: SuperblockState,
    /// The newest version that all copies have held. No start can find an older one.
    established: SuperblockState,
    /// Whether the replica may know something that differs from the disk.
    is_inconsistent: bool,
    /// How often the replica has restarted.
    starts: u32,
    checkpoints: CheckpointZone,
    /// The newest checkpoint that was ever intact here.
    checkpoint_max: OpNumber,
}

impl Disk {
    /// A blank disk.
    pub(super) fn new(configuration: &Configuration) -> Self {
        Self { slot_count: configuration.slots, ..Self::default() }
    }

    /// Records bytes of a checkpoint that the replica wrote.
    pub(in super::super) fn write_checkpoint(&mut self, offset: u64, bytes: &[u8]) {
        self.checkpoints.write(offset, bytes);
    }

    /// Whether a write would change the intact checkpoint that the superblock names.
    pub(in super::super) fn changes_checkpoint(&self, offset: u64, bytes: &[u8]) -> bool {
        self.checkpoints.is_changed_by(offset, bytes)
    }

    /// Records that a fault changed a sector of a checkpoint to these bytes.
    pub(in super::super) fn corrupt_checkpoint(&mut self, offset: u64, bytes: &[u8]) {
        self.checkpoints.corrupt(offset, bytes);
    }

    /// The checkpoint that the superblock names, if the replica has written all of it.
    pub(in super::super) const fn checkpoint(&self) -> Option<&Checkpoint> {
        self.checkpoints.named()
    }

    /// The operation of the checkpoint that the superblock names, if all its bytes are intact;
    /// otherwise 0.
    pub(in super::super) fn intact_checkpoint_op(&self) -> OpNumber {
        if self.checkpoints.is_intact() { self.superblock.checkpoint_op() } else { OpNumber::ZERO }
    }

    /// As [`Self::intact_checkpoint_op`], but 0 if a corrupt checkpoint may be about to replace it.
    pub(in super::super) fn lasting_checkpoint_op(&self) -> OpNumber {
        if self.checkpoints.is_next_corrupt() {
            OpNumber::ZERO
        } else {
            self.intact_checkpoint_op()
        }
    }

    /// The root of the log, if the disk has ever had one.
    pub(in super::super) const fn root(&self) -> Option<&Header> {
        self.root.as_ref()
    }

    /// The newest checkpoint that was ever intact here.
    pub(in super::super) const fn checkpoint_max(&self) -> OpNumber {
        self.checkpoint_max
    }

    /// Records that the checkpoint of `op` is intact.
    pub(in super::super) fn record_checkpoint(&mut self, op: OpNumber) {
        self.checkpoint_max = self.checkpoint_max.max(op);
    }

    fn slot(&self, op: OpNumber) -> &Slot {
        // The number of slots is a power of two.
        let index = usize::try_from(op.get() & u64::from(self.slot_count - 1));
        self.slots.get(index.expect("a log fits in memory")).unwrap_or(&UNWRITTEN)
    }

    /// The entry that the replica knows to be in the slot of `op`. It may have another operation
    /// number.
    pub(in super::super) fn known_entry(&self, op: OpNumber) -> Option<EntryId> {
        self.slot(op).known
    }

    /// Whether the replica knows the entry to be in its log or in its checkpoint.
    pub(in super::super) fn is_known(&self, entry: &EntryId) -> bool {
        self.is_in_checkpoint(entry) || is_same(self.known_entry(entry.op), entry)
    }

    /// Whether the checkpoint covers the entry. If so, the entry was committed.
    fn is_in_checkpoint(&self, entry: &EntryId) -> bool {
        entry.op <= self.superblock.checkpoint_op()
    }

    /// Whether a checkpoint on the disk covers the entry. If the last start could not read the
    /// superblock, the replica has halted, and a later start may find the checkpoint again.
    fn is_covered(&self, entry: &EntryId) -> bool {
        let is_unread =
            self.superblock.sequence == 0 && self.copies.iter().any(|copy| copy.on_disk.is_some());
        let superblock = if is_unread { &self.established } else { &self.superblock };
        entry.op <= superblock.checkpoint_op()
    }

    /// Whether the disk holds the entry intact, or in its checkpoint.
    pub(in super::super) fn is_intact(&self, entry: &EntryId) -> bool {
        self.is_covered(entry) || is_same(self.slot(entry.op).on_disk, entry)
    }

    /// Whether the disk holds the entry, or held it until a fault destroyed it. The replica must
    /// not send a nack for such an entry.
    pub(in super::super) fn is_bound_to(&self, entry: &EntryId) -> bool {
        let slot = self.slot(entry.op);
        // A fault that destroys the superblock also hides the checkpoint that it has named.
        let was_covered =
            self.superblock.sequence == 0 && entry.op <= self.established.checkpoint_op();
        self.is_covered(entry)
            || was_covered
            || is_same(slot.on_disk, entry)
            || is_same(slot.lost, entry)
    }

    /// The entry of `op` that is intact in its slot, and the one that a fault destroyed there.
    pub(in super::super) fn intact_and_lost(
        &self,
        op: OpNumber,
    ) -> (Option<EntryId>, Option<EntryId>) {
        let slot = self.slot(op);
        let is_of_op = |entry: &EntryId| entry.op == op;
        (slot.on_disk.filter(is_of_op), slot.lost.filter(is_of_op))
    }

    /// How many entries after the checkpoint faults have destroyed.
    pub(in super::super) fn lost_count(&self) -> usize {
        if !self.is_inconsistent {
            return 0;
        }
        let checkpoint = self.superblock.checkpoint_op();
        let is_lost = |slot: &&Slot| slot.lost.is_some_and(|lost| lost.op > checkpoint);
        self.slots.iter().filter(is_lost).count()
    }

    /// The last operation of the prefix: the replica knows all operations up to it, from its
    /// checkpoint or as a chain in its log.
    pub(in super::super) const fn prefix(&self) -> OpNumber {
        OpNumber::new(self.prefix)
    }

    /// The newest version of the superblock that the replica knows.
    pub(in super::super) const fn superblock(&self) -> &SuperblockState {
        &self.superblock
    }

    /// The newest version that all copies have held. A start may miss a newer version, so a newer
    /// version does not bind the replica yet.
    pub(in super::super) const fn established(&self) -> SuperblockState {
        self.established
    }

    /// The operations of the checkpoints that a start may find, newest first.
    pub(in super::super) fn restart_checkpoints(&self) -> [OpNumber; 2] {
        [self.superblock.checkpoint_op(), self.established.checkpoint_op()]
    }

    fn slot_mut(&mut self, index: usize) -> &mut Slot {
        if index >= self.slots.len() {
            self.slots.resize(index + 1, Slot::default());
        }
        &mut self.slots[index]
    }

    /// Records a write to a slot. Returns the entry that the slot held or should have held.
    pub(in super::super) fn write_slot(
        &mut self,
        index: usize,
        entry: Option<EntryId>,
    ) -> Option<EntryId> {
        let slot = self.slot_mut(index);
        let now = Slot { on_disk: entry, lost: None, known: entry, ..*slot };
        let before = std::mem::replace(slot, now);
        self.known_changed(before.known, entry);
        before.lost.or(before.on_disk)
    }

    /// Records that a fault changed a slot, which now holds `entry`. Returns the entry that it
    /// held.
    pub(in super::super) fn corrupt_slot(
        &mut self,
        index: usize,
        entry: Option<EntryId>,
    ) -> Option<EntryId> {
        self.is_inconsistent = true;
        let slot = self.slot_mut(index);
        let written = slot.lost.or(slot.on_disk);
        slot.lost = written.filter(|written| entry != Some(*written));
        std::mem::replace(&mut slot.on_disk, entry)
    }

    /// Updates the knowledge of a replica that restarts and reads its disk. Failed and misdirected
    /// reads are reported separately.
    pub(in super::super) fn restart(&mut self) {
        self.starts += 1;
        if !self.is_inconsistent {
            return;
        }
        for slot in &mut self.slots {
            slot.known = slot.on_disk;
        }
        for copy in &mut self.copies {
            copy.known = copy.on_disk;
        }
        self.superblock = self.newest_superblock();
        self.checkpoints.name(self.superblock.checkpoint.as_ref());
        self.prefix = self.superblock.checkpoint_op().get();
        self.extend_prefix();
        self.is_inconsistent = self.slots.iter().any(|slot| slot.lost.is_some());
    }

    /// Records that the replica itself has written a slot.
    pub(in super::super) fn record_own_write(&mut self, index: usize) {
        let starts = self.starts;
        self.slot_mut(index).written_in = Some(starts);
    }

    /// Whether the disk may hold something else than the replica knows.
    pub(in super::super) const fn is_inconsistent(&self) -> bool {
        self.is_inconsistent
    }

    /// Records that a read returned `entry` for a slot, which may hold something else. The replica
    /// relies on the result, unless it has written the slot since it requested the read.
    pub(in super::super) fn read_slot(&mut self, index: usize, entry: Option<EntryId>) {
        let starts = self.starts;
        let slot = self.slot_mut(index);
        if slot.written_in == Some(starts) {
            return;
        }
        let before = std::mem::replace(&mut slot.known, entry);
        self.is_inconsistent |= entry != slot.on_disk;
        self.known_changed(before, entry);
    }

    /// Records that a read returned this version for a copy of the superblock. Returns the
    /// superblock that the replica knew before.
    pub(in super::super) fn read_copy(
        &mut self,
        index: usize,
        version: Option<&SuperblockState>,
    ) -> SuperblockState {
        let version = version.copied();
        let copy = self.copy_mut(index);
        copy.known = version;
        self.is_inconsistent |= version != copy.on_disk;
        self.copies_changed()
    }

    /// Returns the superblock that the replica knew before.
    fn copies_changed(&mut self) -> SuperblockState {
        let newest = self.newest_superblock();
        let before = std::mem::replace(&mut self.superblock, newest);
        if newest.checkpoint != before.checkpoint {
            self.checkpoints.name(newest.checkpoint.as_ref());
            self.prefix = newest.checkpoint_op().get();
            self.extend_prefix();
        }
        before
    }

    /// Updates the prefix after the known entry of a slot has changed.
    fn known_changed(&mut self, before: Option<EntryId>, now: Option<EntryId>) {
        if before == now {
            return;
        }
        // Entries that the checkpoint covers are not part of the chain. Without this test, each
        // reused slot would cost a walk over the whole chain.
        let checkpoint = self.superblock.checkpoint_op();
        for changed in [before, now].into_iter().flatten().filter(|entry| entry.op > checkpoint) {
            self.prefix = self.prefix.min(changed.op.get() - 1);
        }
        self.prefix = self.prefix.max(checkpoint.get());
        self.extend_prefix();
    }

    fn extend_prefix(&mut self) {
        let checkpoint = self.superblock.checkpoint.as_ref().map(|checkpoint| &checkpoint.header);
        let mut last = match self.prefix {
            // A new replica writes entries before its superblock has their root.
            0 => self.known_entry(OpNumber::new(1)).map_or(Checksum::ZERO, |first| first.parent),
            prefix if let Some(base) = checkpoint.filter(|it| it.op.get() == prefix) => {
                base.checksum
            }
            prefix => match self.known_entry(OpNumber::new(prefix)) {
                Some(entry) => entry.checksum,
                None => unreachable!("the replica knows all entries of the prefix"),
            },
        };
        while let Some(next) = self.known_entry(OpNumber::new(self.prefix + 1)) {
            if next.op.get() != self.prefix + 1 || next.parent != last {
                break;
            }
            self.prefix += 1;
            last = next.checksum;
        }
    }

    fn copy_mut(&mut self, index: usize) -> &mut Copy {
        if index >= self.copies.len() {
            self.copies.resize(index + 1, Copy::default());
        }
        &mut self.copies[index]
    }

    /// Records a write to a copy of the superblock. Returns the superblock that the replica knew
    /// before.
    pub(in super::super) fn write_copy(
        &mut self,
        index: usize,
        version: Option<&SuperblockState>,
    ) -> SuperblockState {
        let version = version.copied();
        *self.copy_mut(index) = Copy { on_disk: version, known: version };
        let all = self.copies.iter().map(|copy| copy.known.as_ref());
        let oldest = all.reduce(|one, other| {
            let (one, other) = (one?, other?);
            Some(if other.sequence < one.sequence { other } else { one })
        });
        if let Some(oldest) = oldest.flatten()
            && oldest.sequence > self.established.sequence
        {
            self.established = *oldest;
        }
        self.copies_changed()
    }

    /// Decodes a copy of the superblock. Returns `None` if it is not intact or belongs to another
    /// copy's place.
    pub(in super::super) fn decode_copy(
        &mut self,
        index: usize,
        bytes: &[u8],
    ) -> Option<SuperblockState> {
        let (version, found) = Superblock::split(bytes)?;
        if !self.decoded.0.is_empty() && version == self.decoded.0 {
            return (found == index as u64).then_some(self.decoded.1);
        }
        let superblock = Superblock::decode(u32::try_from(index).ok()?, bytes)?;
        let Superblock { sequence, parent, view, log_view, op, reach, checkpoint, .. } = superblock;
        let Superblock { disk, is_new, is_joining, root, .. } = superblock;
        // A lost write leaves an older version in its copy, which may have another root.
        if !root.cluster.is_none() && sequence >= self.superblock.sequence {
            self.root = Some(root);
        }
        // The bytes of a version begin with its checksum.
        let name = Checksum::new(u128::from_le_bytes(*version.first_chunk()?));
        let state = SuperblockState {
            sequence,
            version: name,
            parent,
            view,
            log_view,
            op,
            reach,
            checkpoint,
            disk,
            is_new,
            is_joining,
        };
        self.decoded.0.clear();
        self.decoded.0.extend_from_slice(version);
        self.decoded.1 = state;
        Some(state)
    }

    /// Records that a fault changed a copy of the superblock, which now holds this version.
    pub(in super::super) fn corrupt_copy(
        &mut self,
        index: usize,
        version: Option<&SuperblockState>,
    ) {
        self.is_inconsistent = true;
        self.copy_mut(index).on_disk = version.copied();
    }

    /// The version that a start selects, by the rule in `FORMAT.md`.
    ///
    /// Two versions can have the same sequence number if a start missed one of them. The other
    /// copies have then been overwritten by a newer version.
    fn newest_superblock(&self) -> SuperblockState {
        let known = || self.copies.iter().filter_map(|copy| copy.known.as_ref());
        let Some(last) = known().max_by_key(|it| it.sequence) else {
            return SuperblockState::default();
        };
        // The usual case: the copies hold one version, or one and its parent.
        let is_latest = |other: &SuperblockState| {
            other.version == last.version
                || other.version == last.parent && other.sequence < last.sequence
        };
        if known().all(is_latest) {
            return *last;
        }
        let copies =
            |one: &SuperblockState| known().filter(|other| other.version == one.version).count();
        let is_unconnected = |one: &SuperblockState| {
            let is_before =
                |other: &&SuperblockState| other.sequence.checked_add(1) == Some(one.sequence);
            let mut before = known().filter(is_before);
            let has_parent = known().filter(is_before).any(|other| other.version == one.parent);
            copies(one) < 2 && before.next().is_some() && !has_parent
        };
        let rank =
            |one: &&SuperblockState| (!is_unconnected(one), one.sequence, copies(one), one.version);
        known().max_by_key(rank).copied().unwrap_or_default()
    }
}

fn is_same(one: Option<EntryId>, other: &EntryId) -> bool {
    one.is_some_and(|one| one.checksum == other.checksum)
}

/// The body of an intact entry.
pub(in super::super) fn body_in<'a>(header: &Header, bytes: &'a [u8]) -> &'a [u8] {
    let size = usize::try_from(header.size).expect("the size of a body in memory");
    &bytes[HEADER_SIZE..HEADER_SIZE + size]
}

/// The header at the beginning of `bytes`, if an intact entry is there.
pub(in super::super) fn entry_in(bytes: &[u8]) -> Option<Header> {
    let header = Header::decode(bytes)?;
    let size = usize::try_from(header.size).ok()?;
    let body = bytes.get(HEADER_SIZE..)?.get(..size)?;
    (header.checksum_body == Checksum::of(body)).then_some(header)
}
