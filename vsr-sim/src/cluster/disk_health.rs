//! Tracks the disk faults that justify a halt of a replica.

use vsr_core::configuration::Configuration;
use vsr_core::io::Zone;
use vsr_core::superblock::{COPIES, Superblock};

use super::replica::{zone_at, zone_of};
use protosim_disk::Disk;
use protosim_engine::engine::{DiskIncident, DiskIncidentKind, NodeIndex, NodeSet};

/// The nodes whose current process has met disk failures, by kind of failure. Failures of earlier
/// processes do not count, unless they have damaged the disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskHealth {
    /// A write has failed.
    failed_writes: NodeSet,
    /// A read has failed for another reason than a damaged sector.
    failed_reads: NodeSet,
    /// The disk was lost, and not replaced since.
    wiped: NodeSet,
    /// For each copy of the superblock: a read returned bytes of another place.
    misread: [NodeSet; COPIES as usize],
    /// A fault has changed bytes of the log, or of a read of it, at any time of the run.
    damaged_log: NodeSet,
    /// The nodes on which a fault has changed bytes of a checkpoint, or of a read of one, at any
    /// time of the run.
    damaged_checkpoint: NodeSet,
}

impl DiskHealth {
    /// Records a disk fault.
    pub fn record(&mut self, incident: &DiskIncident, configuration: &Configuration, disk: &Disk) {
        let DiskIncident { node, zone, offset, size, kind } = *incident;
        match kind {
            DiskIncidentKind::WriteFailed => self.failed_writes.insert(node),
            DiskIncidentKind::Wiped => self.wiped.insert(node),
            DiskIncidentKind::ReadFailed => {
                let size = usize::try_from(size).expect("a read fits in memory");
                if !disk.is_unreadable(node, zone, offset, size) {
                    self.failed_reads.insert(node);
                }
            }
            DiskIncidentKind::ReadMisdirected if zone == zone_of(Zone::Superblock) => {
                let copy = offset / Superblock::copy_size(configuration);
                let copy = usize::try_from(copy).expect("a place on a disk");
                if let Some(nodes) = self.misread.get_mut(copy) {
                    nodes.insert(node);
                }
            }
            DiskIncidentKind::WriteLate => {}
            DiskIncidentKind::ReadMisdirected
            | DiskIncidentKind::BitFlipped
            | DiskIncidentKind::Randomized
            | DiskIncidentKind::Unreadable
            | DiskIncidentKind::WriteLost
            | DiskIncidentKind::WriteMisdirected
            | DiskIncidentKind::Overwritten => match zone_at(zone) {
                Zone::Headers | Zone::Prepares => self.damaged_log.insert(node),
                Zone::Snapshots => self.damaged_checkpoint.insert(node),
                Zone::Superblock => {}
            },
        }
    }

    /// The nodes whose logs a fault has damaged.
    #[must_use]
    pub const fn damaged_log(&self) -> NodeSet {
        self.damaged_log
    }

    /// The nodes whose checkpoints a fault has damaged.
    #[must_use]
    pub const fn damaged_checkpoint(&self) -> NodeSet {
        self.damaged_checkpoint
    }

    /// Whether a fault has damaged the log or a checkpoint of `node`.
    #[must_use]
    pub fn is_damaged(&self, node: NodeIndex) -> bool {
        self.damaged_log.contains(node) || self.damaged_checkpoint.contains(node)
    }

    /// Records that `node` has a new disk.
    pub fn replaced(&mut self, node: NodeIndex) {
        self.wiped.remove(node);
    }

    /// Removes the failures of a process that has ended.
    pub fn process_ended(&mut self, node: NodeIndex) {
        self.failed_writes.remove(node);
        self.failed_reads.remove(node);
        self.misread.iter_mut().for_each(|nodes| nodes.remove(node));
    }

    /// Whether the process of `node` may halt and leave its disk to the next start: a write or a
    /// read has failed.
    #[must_use]
    pub fn has_failed(&self, node: NodeIndex) -> bool {
        self.failed_writes.contains(node) || self.failed_reads.contains(node)
    }

    /// Whether the process of `node` has read no copy of its superblock correctly.
    #[must_use]
    pub fn cannot_read_superblock(
        &self,
        node: NodeIndex,
        configuration: &Configuration,
        disk: &Disk,
    ) -> bool {
        self.wiped.contains(node)
            || self.misread.iter().zip(0..).all(|(nodes, copy)| {
                nodes.contains(node) || is_copy_lost(node, copy, configuration, disk)
            })
    }

    /// Whether all copies of the superblock on the disk of `node` are lost. A restart does not help
    /// then.
    #[must_use]
    pub fn is_lost(&self, node: NodeIndex, configuration: &Configuration, disk: &Disk) -> bool {
        let is_copy_lost = |copy| is_copy_lost(node, copy, configuration, disk);
        self.wiped.contains(node) || (0..COPIES).all(is_copy_lost)
    }
}

/// Whether a copy of the superblock is corrupt, or torn by a crash.
fn is_copy_lost(node: NodeIndex, copy: u32, configuration: &Configuration, disk: &Disk) -> bool {
    let size = Superblock::copy_size(configuration);
    let (zone, offset) = (zone_of(Zone::Superblock), u64::from(copy) * size);
    let mut bytes = vec![0; usize::try_from(size).expect("a few sectors")];
    disk.read(node, zone, offset, &mut bytes);
    disk.is_corrupt(node, zone, offset, bytes.len()) || Superblock::decode(copy, &bytes).is_none()
}
