//! A regular file: its bytes in the cache, its bytes on the disk, and the changes between the two.
//!
//! Programs see the page cache. Each [`Edit`] is applied to it at once, and is logged until a
//! *write-back* applies it to the disk too. A power loss replays only parts of that log. A page is
//! *dirty* while the log touches it, and *stale* if a failed write-back or bit rot has left the
//! disk with other bytes than the clean page.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::extents::Extents;
use super::image::{Image, pages, pieces, within};
use crate::abi::*;
use crate::regions::REGION_SIZE;

/// The largest size of a file.
pub(super) const SIZE_MAX: u64 = REGION_SIZE;

/// One modification of a file's contents.
#[derive(Clone, Debug)]
pub(super) enum Edit {
    /// Bytes at an offset.
    Write(u64, Arc<[u8]>),
    /// A hole.
    Zero(Range<u64>),
    /// A smaller size.
    Shrink(u64),
    /// A larger size.
    Grow(u64),
}

impl Edit {
    /// The bytes that it sets.
    pub(super) fn range(&self) -> Range<u64> {
        match self {
            Self::Write(offset, bytes) => *offset..offset + bytes.len() as u64,
            Self::Zero(range) => range.clone(),
            Self::Shrink(size) => *size..SIZE_MAX,
            Self::Grow(size) => *size..*size,
        }
    }

    pub(super) fn apply(&self, image: &mut Image) {
        match self {
            Self::Write(offset, bytes) => image.write(*offset, bytes),
            Self::Zero(_) | Self::Shrink(_) | Self::Grow(_) => image.zero(&self.range()),
        }
        image.size = self.size_after(image.size);
    }

    pub(super) fn size_after(&self, before: u64) -> u64 {
        match self {
            Self::Write(..) => before.max(self.range().end),
            Self::Zero(_) => before,
            Self::Shrink(size) | Self::Grow(size) => *size,
        }
    }

    /// About the bytes of the simulator's memory that it occupies.
    fn weight(&self) -> u64 {
        const OVERHEAD: u64 = 64;
        if let Self::Write(_, bytes) = self { OVERHEAD + bytes.len() as u64 } else { OVERHEAD }
    }
}

/// An edit that is not yet known to be on the disk.
#[derive(Clone, Debug)]
pub(super) struct Change {
    /// The edit's position among all changes of the machine's contents and names.
    pub(super) sequence: u64,
    /// The syscall that made the edit, for reports.
    pub(super) call: Sysno,
    pub(super) edit: Edit,
}

/// The copy of a mapped file in shared memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mirror {
    /// The copy's offset in the machine's shared memory.
    pub(super) region: u64,
    /// Whether programs can write to the copy. Then it may be newer than the cache.
    pub(super) is_writable: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct File {
    /// The host file that has the bytes, until it is opened for writing. The cache then has only
    /// the size.
    pub(super) host_path: Option<Arc<str>>,
    pub(super) cache: Image,
    pub(super) disk: Image,
    /// The log, oldest first.
    pub(super) changes: Vec<Change>,
    /// The sum of the weights of `changes`.
    pub(super) weight: u64,
    /// Pages that the cache takes for clean, although the disk has other bytes.
    pub(super) stale: BTreeSet<u64>,
    pub(super) mirror: Option<Mirror>,
    /// The `F_SEAL_` bits, if the file was made to be sealed.
    pub(super) seals: Option<u32>,
    /// The pages that `fallocate` has reserved.
    pub(super) reserved: Extents,
    /// The number of pages that the file occupies.
    pub(super) blocks: u64,
    /// Counts failed write-backs, like Linux's `errseq_t`.
    pub(super) errors: u64,
    /// How many of the failed write-backs a call has reported.
    pub(super) reported_errors: u64,
}

impl File {
    /// A file whose contents are on the disk.
    pub(super) fn with(contents: &[u8]) -> Self {
        let mut image = Image { size: contents.len() as u64, ..Image::default() };
        image.write(0, contents);
        Self::recovered(image)
    }

    pub(super) fn on_host(path: &Arc<str>, size: u64) -> Self {
        Self {
            host_path: Some(Arc::clone(path)),
            ..Self::recovered(Image { size, ..Image::default() })
        }
    }

    /// A file without unsynced changes, as after a reboot.
    pub(super) fn recovered(disk: Image) -> Self {
        Self { blocks: disk.pages.len() as u64, cache: disk.clone(), disk, ..Self::default() }
    }

    /// The pages of a range that occupy no space yet.
    pub(super) fn holes(&self, range: &Range<u64>) -> impl Iterator<Item = u64> {
        pages(range)
            .filter(|page| !self.reserved.contains(*page) && !self.cache.pages.contains_key(page))
    }

    /// The number of pages that the file would occupy with these reservations.
    pub(super) fn blocks_with(&self, reserved: &Extents) -> u64 {
        let others = self.cache.pages.keys().filter(|page| !reserved.contains(**page));
        reserved.count() + others.count() as u64
    }

    fn count_blocks(&mut self) {
        self.blocks = self.blocks_with(&self.reserved);
    }

    /// Changes the cache.
    pub(super) fn apply(&mut self, edit: &Edit) {
        match edit {
            Edit::Write(..) => self.blocks += self.holes(&edit.range()).count() as u64,
            Edit::Shrink(size) => self.reserved.remove(size.div_ceil(PAGE)..u64::MAX),
            Edit::Zero(_) | Edit::Grow(_) => {}
        }
        edit.apply(&mut self.cache);
        if matches!(edit, Edit::Shrink(_) | Edit::Zero(_)) {
            self.count_blocks();
        }
    }

    pub(super) fn log(&mut self, change: Change) {
        self.weight += change.edit.weight();
        self.changes.push(change);
    }

    /// Removes the changes up to a sequence number from the log.
    fn take(&mut self, sequence: u64) -> Vec<Change> {
        let count = self.changes.partition_point(|change| change.sequence <= sequence);
        let taken: Vec<_> = self.changes.drain(..count).collect();
        self.weight -= taken.iter().map(|change| change.edit.weight()).sum::<u64>();
        taken
    }

    /// Writes the changes up to a sequence number to the disk.
    pub(super) fn write_back(&mut self, sequence: u64) {
        for Change { edit, .. } in self.take(sequence) {
            // If no later change is left, the cache has the final bytes. Sharing its pages saves a
            // copy.
            if self.changes.is_empty() && matches!(edit, Edit::Write(..)) {
                for page in pages(&edit.range()) {
                    self.disk.share(&self.cache, page);
                    self.stale.remove(&page);
                }
                self.disk.size = edit.size_after(self.disk.size);
            } else {
                edit.apply(&mut self.disk);
                self.repair_stale_pages(&edit);
            }
        }
    }

    /// Linux writes whole pages back, and with them the bytes of an earlier, failed write-back. A
    /// page with later changes has to wait for those.
    fn repair_stale_pages(&mut self, written: &Edit) {
        let Edit::Write(..) = written else { return };
        for page in Vec::from_iter(self.stale.range(pages(&written.range())).copied()) {
            if !self.is_dirty(&(page * PAGE..(page + 1) * PAGE)) {
                self.disk.share(&self.cache, page);
                self.stale.remove(&page);
            }
        }
    }

    /// As [`Self::write_back`], but only the pages that `lands` accepts are written. Like Linux,
    /// this marks all pages as clean, and never tries again.
    pub(super) fn fail_write_back(&mut self, sequence: u64, lands: impl Fn(u64) -> bool) {
        self.errors += 1;
        for Change { edit, .. } in self.take(sequence) {
            let Edit::Write(offset, bytes) = &edit else {
                edit.apply(&mut self.disk);
                continue;
            };
            for piece in pieces(edit.range(), PAGE).filter(|piece| lands(piece.start / PAGE)) {
                self.disk.write(piece.start, &bytes[within(&piece, *offset)]);
            }
            self.stale.extend(pages(&edit.range()));
            self.disk.size = edit.size_after(self.disk.size);
        }
    }

    pub(super) fn is_dirty(&self, range: &Range<u64>) -> bool {
        let wanted = pages(range);
        let overlaps = |pages: Range<u64>| pages.start < wanted.end && wanted.start < pages.end;
        self.changes.iter().any(|change| overlaps(pages(&change.edit.range())))
    }

    /// Drops the clean pages from the cache, so that programs see what the disk has. The pages of a
    /// mapped file stay.
    pub(super) fn evict(&mut self) {
        if self.mirror.is_some() || self.stale.is_empty() {
            return;
        }

        for page in std::mem::take(&mut self.stale) {
            if self.is_dirty(&(page * PAGE..(page + 1) * PAGE)) {
                self.stale.insert(page);
            } else {
                self.cache.share(&self.disk, page);
            }
        }
        self.count_blocks();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(file: &mut File, sequence: u64, byte: u8, count: usize) {
        let edit = Edit::Write(file.cache.size, vec![byte; count].into());
        file.apply(&edit);
        file.log(Change { sequence, call: Sysno::write, edit });
    }

    /// Each run of equal bytes on the disk, with its length.
    fn runs_on_disk(file: &File) -> Vec<(u8, usize)> {
        let bytes = file.disk.read(0..file.disk.size);
        bytes.chunk_by(u8::eq).map(|run| (run[0], run.len())).collect()
    }

    /// ext4, xfs and btrfs leave the same bytes: see `findings/failed-fsync-last-page.sh`.
    #[test]
    fn append_after_a_failed_write_back_repairs_only_the_page_that_it_touches() {
        let cases = [(100, vec![(b'B', 100)]), (5_000, vec![(0, 1_096), (b'B', 3_904)])];
        for (failed, expected) in cases {
            let mut file = File::with(&[b'A'; 3_000]);
            append(&mut file, 1, b'B', failed);
            file.fail_write_back(1, |_| false);
            append(&mut file, 2, b'C', 100);
            append(&mut file, 3, b'D', 5_000);
            // Another thread writes during the sync.
            append(&mut file, 4, b'E', 1);
            file.write_back(3);
            let all = [vec![(b'A', 3_000)], expected, vec![(b'C', 100), (b'D', 5_000)]];
            assert_eq!(runs_on_disk(&file), all.concat());
        }
    }
}
