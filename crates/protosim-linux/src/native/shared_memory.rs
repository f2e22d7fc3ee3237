//! The memory that the processes of a machine can share: one sparse file.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};

use super::memory_file;

const SIZE: u64 = 1 << 56;

#[derive(Debug)]
pub(super) struct SharedMemory(pub(super) File);

/// The used parts of a [`SharedMemory`] with their offsets, in order.
#[derive(Debug)]
pub(super) struct Image(Vec<(u64, Vec<u8>)>);

impl SharedMemory {
    pub(super) fn new() -> io::Result<Self> {
        let file = memory_file("protosim-shared")?;
        file.set_len(SIZE)?;
        Ok(Self(file))
    }

    pub(super) fn clear(&self, range: Range<u64>) -> io::Result<()> {
        let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        if !range.is_empty() {
            fallocate(&self.0, flags, range.start as i64, (range.end - range.start) as i64)?;
        }
        Ok(())
    }

    pub(super) fn used(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let seek = |from: u64, whence| lseek(&self.0, from as i64, whence).ok().map(|to| to as u64);
        let mut next = range.start;
        let parts = std::iter::from_fn(|| {
            let start = seek(next, Whence::SeekData).filter(|start| *start < range.end)?;
            next = seek(start, Whence::SeekHole)?.min(range.end);
            Some(start..next)
        });
        parts.collect()
    }

    pub(super) fn save(&self) -> io::Result<Image> {
        let parts = self.used(0..SIZE).into_iter().map(|part| {
            let mut bytes = vec![0; (part.end - part.start) as usize];
            self.0.read_exact_at(&mut bytes, part.start).map(|()| (part.start, bytes))
        });
        parts.collect::<io::Result<_>>().map(Image)
    }

    /// Overwrites the pages of the image in place, so that Linux need not allocate them again.
    pub(super) fn restore(&self, image: &Image) -> io::Result<()> {
        let mut end = 0;
        for (offset, bytes) in &image.0 {
            self.clear(end..*offset)?;
            self.0.write_all_at(bytes, *offset)?;
            end = offset + bytes.len() as u64;
        }
        self.clear(end..SIZE)
    }
}
