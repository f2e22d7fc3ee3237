//! The disk: its size, its speed and its failures.

use std::ops::Range;

use syscalls::Errno;

use super::FileSystem;
use super::image::SECTOR;
use super::tree::{Ino, Volume};
use crate::abi::PAGE;
use crate::clock::{MICROSECOND, MILLISECOND, Nanos};
use crate::kernel::Kernel;

/// The size of the disk, in pages.
pub(super) const CAPACITY: u64 = (16 << 30) / PAGE;

#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    /// Whether a power loss may do all that POSIX allows.
    pub(super) is_strict: bool,
    /// The percentage of reads that fail.
    pub(super) read_errors: u8,
    /// The percentage of write-backs that fail.
    pub(super) write_errors: u8,
    /// The number of used pages at which the disk is full, if that is below its capacity.
    pub(super) limit: Option<u64>,
    /// What each sync takes in addition.
    pub(super) delay: Nanos,
    pub(super) is_hanging: bool,
    /// Counts the power losses.
    pub(super) boots: u64,
}

impl Disk {
    pub(super) fn boot_id(&self, kernel: &Kernel) -> u64 {
        self.boots << 32 | u64::from(kernel.config.address.to_bits())
    }
}

impl FileSystem {
    /// The number of free pages in the volume of a node.
    pub(super) fn room(&self, ino: Ino) -> u64 {
        let limit = self.disk.limit.filter(|_| self.tree[ino].volume == Volume::Disk);
        limit.unwrap_or(CAPACITY).saturating_sub(self.tree.used)
    }
}

/// The subject of the next draw about a node.
fn next_draw(kernel: &mut Kernel, ino: Ino) -> [u64; 2] {
    let inode = &mut kernel.fs.tree[ino];
    inode.draws += 1;
    [inode.key, inode.draws]
}

/// How long a sync of a node takes: what a solid-state disk needs for a flush, with a long tail.
pub(super) fn latency(kernel: &mut Kernel, ino: Ino) -> Nanos {
    let subject = next_draw(kernel, ino);
    let is_slow = kernel.seed.below(32, "sync is slow", &subject) == 0;
    let spread = if is_slow { 20 * MILLISECOND } else { MILLISECOND };
    100 * MICROSECOND + kernel.seed.below(spread, "sync latency", &subject) + kernel.fs.disk.delay
}

/// Only dirty and mapped pages are sure to be in the cache, so a read of any other can fail.
pub(super) fn check_read(kernel: &mut Kernel, ino: Ino, range: &Range<u64>) -> Result<(), Errno> {
    let (percent, tree) = (kernel.fs.disk.read_errors, &kernel.fs.tree);
    let file = tree.file(ino);
    if percent == 0
        || tree[ino].volume != Volume::Disk
        || file.mirror.is_some()
        || file.is_dirty(range)
    {
        return Ok(());
    }
    let subject = next_draw(kernel, ino);
    if kernel.seed.below(100, "read fails", &subject) < percent.into() {
        Err(Errno::EIO)
    } else {
        Ok(())
    }
}

/// Writes the changes of a file up to a sequence number, or fails to.
pub(super) fn write_back(kernel: &mut Kernel, ino: Ino, sequence: u64) {
    let (percent, seed) = (kernel.fs.disk.write_errors, kernel.seed);
    if kernel.fs.tree.file(ino).changes.first().is_none_or(|change| change.sequence > sequence) {
        return;
    }
    let subject = [kernel.fs.tree[ino].key, kernel.fs.tree[ino].draws];
    if seed.below(100, "write fails", &subject) >= percent.into() {
        return kernel.fs.tree.update(ino, |file| file.write_back(sequence));
    }
    let [key, draws] = next_draw(kernel, ino);
    let is_partial = seed.below(2, "failed write is partial", &subject) == 0;
    let lands = |sector: u64| {
        is_partial && seed.below(2, "page lands", &[key, draws, sector * SECTOR / PAGE]) == 0
    };
    kernel.fs.tree.update(ino, |file| file.fail_write_back(sequence, lands));
}
