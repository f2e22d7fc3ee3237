//! The checkpoints on one disk: the bytes that were written, and the sectors that faults have
//! changed.

use std::collections::BTreeSet;
use std::ops::Range;

use vsr_core::checkpoint::Checkpoint;
use vsr_core::configuration::SECTOR_SIZE;
use vsr_core::superblock::CheckpointRecord;

/// The zone of a disk with the checkpoints.
#[derive(Debug, Default)]
pub(super) struct CheckpointZone {
    /// The bytes as they were written. Bytes that were never written are zero.
    written: Vec<u8>,
    /// The offsets of corrupt sectors.
    corrupt: BTreeSet<u64>,
    /// The checkpoint that the superblock names, if its written bytes are whole.
    named: Option<Checkpoint>,
    /// The bytes of the named checkpoint.
    extents: Vec<Range<u64>>,
    /// The bytes that were written since the superblock named its checkpoint. They belong to the
    /// next checkpoint.
    next_extents: Vec<Range<u64>>,
}

impl CheckpointZone {
    /// The replica has written whole sectors.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        let place = place_of(offset);
        let end = place + bytes.len();
        if self.written.len() < end {
            self.written.resize(end, 0);
        }
        self.written[place..end].copy_from_slice(bytes);
        let range = offset..offset + bytes.len() as u64;
        while let Some(sector) = self.corrupt.range(range.clone()).next().copied() {
            self.corrupt.remove(&sector);
        }
        self.next_extents.push(range);
    }

    /// A fault has changed the sector at `offset` to these bytes.
    pub(super) fn corrupt(&mut self, offset: u64, bytes: &[u8]) {
        if self.is_as_written(offset, bytes) {
            self.corrupt.remove(&offset);
        } else {
            self.corrupt.insert(offset);
        }
    }

    /// Whether these bytes were written at `offset`. Empty `bytes` stand for an unreadable sector.
    pub(super) fn is_as_written(&self, offset: u64, bytes: &[u8]) -> bool {
        let written = self.written.get(place_of(offset)..).unwrap_or_default();
        let (known, rest) = bytes.split_at(bytes.len().min(written.len()));
        let is_unreadable = bytes.is_empty() && !written.is_empty();
        !is_unreadable && written.starts_with(known) && rest.iter().all(|byte| *byte == 0)
    }

    /// The superblock names another checkpoint.
    pub(super) fn name(&mut self, record: Option<&CheckpointRecord>) {
        let mut extents = std::mem::take(&mut self.extents);
        extents.clear();
        self.named = record.and_then(|record| {
            Checkpoint::load(record, |offset, size| {
                extents.push(offset..offset + u64::from(size));
                let written = self.written.get(place_of(offset)..).unwrap_or_default();
                written[..written.len().min(size as usize)].to_vec()
            })
        });
        self.extents = extents;
        self.next_extents.clear();
    }

    /// The checkpoint that the superblock names, as it was written.
    pub(super) const fn named(&self) -> Option<&Checkpoint> {
        self.named.as_ref()
    }

    /// Whether the disk has the whole checkpoint that the superblock names.
    pub(super) fn is_intact(&self) -> bool {
        self.named.is_some() && !self.is_any_corrupt(&self.extents)
    }

    /// Whether a fault has changed a checkpoint that the superblock may be about to name.
    pub(super) fn is_next_corrupt(&self) -> bool {
        self.is_any_corrupt(&self.next_extents)
    }

    fn is_any_corrupt(&self, extents: &[Range<u64>]) -> bool {
        let is_corrupt = |extent: &Range<u64>| {
            let first_sector = extent.start / SECTOR_SIZE * SECTOR_SIZE;
            self.corrupt.range(first_sector..extent.end).next().is_some()
        };
        !self.corrupt.is_empty() && extents.iter().any(is_corrupt)
    }

    /// Whether a write would change the intact checkpoint that the superblock names.
    pub(super) fn is_changed_by(&self, offset: u64, bytes: &[u8]) -> bool {
        let differs = |extent: &Range<u64>| {
            let (start, end) =
                (extent.start.max(offset), extent.end.min(offset + bytes.len() as u64));
            start < end
                && !self
                    .is_as_written(start, &bytes[place_of(start - offset)..place_of(end - offset)])
        };
        self.extents.iter().any(differs) && self.is_intact()
    }
}

fn place_of(offset: u64) -> usize {
    usize::try_from(offset).expect("the checkpoints of a run fit in memory")
}
