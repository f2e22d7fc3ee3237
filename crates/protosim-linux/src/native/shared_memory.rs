//! The memory that the processes of a machine can share.
//!
//! A real process keeps its mappings when it forks, so a machine and all its forks map the same
//! sparse file. They never run at the same time. The file holds the memory of the one that has run
//! last, and that of the others is swapped out.
//!
//! The simulated kernel assigns ranges of the file to shared mappings and to mapped files. A *fork*
//! of a machine is a copy that runs on independently, such as each run that starts from a booted
//! cluster. Callers must `swap_in` before they access the file or let a process run.

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::rc::{Rc, Weak};

use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};
use protosim_kernel::platform::SHARED_SIZE;

use super::memory_file;

/// The used parts of the file with their offsets, in order.
type Image = Rc<[(u64, Vec<u8>)]>;

/// A machine's memory while it is swapped out.
type Swap = RefCell<Option<Image>>;

/// The shared memory of one machine.
#[derive(Debug)]
pub(super) struct SharedMemory {
    file: Rc<SharedFile>,
    swap: Rc<Swap>,
}

impl SharedMemory {
    pub(super) fn new() -> io::Result<Self> {
        let file = memory_file("protosim-shared")?;
        let swap = Rc::default();
        file.set_len(SHARED_SIZE)?;
        let resident = RefCell::new(Rc::downgrade(&swap));
        Ok(Self { file: Rc::new(SharedFile { file, resident }), swap })
    }

    /// Makes the file hold this machine's memory, until another machine does the same.
    pub(super) fn swap_in(&self) -> io::Result<&SharedFile> {
        if let Some(image) = self.swap.take() {
            self.file.swap_out()?;
            self.file.restore(&image)?;
            self.file.resident.replace(Rc::downgrade(&self.swap));
        }
        Ok(&self.file)
    }

    /// The file. It holds this machine's memory only after [`Self::swap_in`].
    pub(super) fn file(&self) -> Rc<SharedFile> {
        Rc::clone(&self.file)
    }

    /// An independent copy. It costs nothing if this memory is swapped out, and is invalid after an
    /// error.
    pub(super) fn fork(&self) -> (Self, io::Result<()>) {
        let result = if self.swap.borrow().is_none() { self.file.swap_out() } else { Ok(()) };
        (Self { file: Rc::clone(&self.file), swap: Rc::new(Swap::clone(&self.swap)) }, result)
    }
}

#[derive(Debug)]
pub(super) struct SharedFile {
    pub(super) file: File,
    /// Where the contents go when another machine needs the file.
    resident: RefCell<Weak<Swap>>,
}

impl SharedFile {
    /// Zeroes a range, and frees its pages.
    pub(super) fn clear(&self, range: Range<u64>) -> io::Result<()> {
        let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        if !range.is_empty() {
            fallocate(&self.file, flags, range.start as i64, (range.end - range.start) as i64)?;
        }
        Ok(())
    }

    /// The parts of a range that are not holes.
    pub(super) fn used(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let seek = |from, whence| lseek(&self.file, from as i64, whence).ok().map(|to| to as u64);
        let mut next = range.start;
        let mut parts = Vec::new();
        while let Some(start) = seek(next, Whence::SeekData)
            && start < range.end
            && let Some(hole) = seek(start, Whence::SeekHole)
        {
            next = hole.min(range.end);
            parts.push(start..next);
        }
        parts
    }

    /// Saves the contents for the machine that they belong to, unless that has been dropped.
    fn swap_out(&self) -> io::Result<()> {
        let Some(swap) = self.resident.borrow().upgrade() else { return Ok(()) };
        let parts = self.used(0..SHARED_SIZE).into_iter().map(|part| {
            let mut bytes = vec![0; (part.end - part.start) as usize];
            self.file.read_exact_at(&mut bytes, part.start).map(|()| (part.start, bytes))
        });
        swap.replace(Some(parts.collect::<io::Result<_>>()?));
        self.resident.take();
        Ok(())
    }

    /// Overwrites the pages of the image in place, so that Linux need not allocate them again.
    fn restore(&self, image: &Image) -> io::Result<()> {
        let mut end = 0;
        for (offset, bytes) in image.iter() {
            self.clear(end..*offset)?;
            self.file.write_all_at(bytes, *offset)?;
            end = offset + bytes.len() as u64;
        }
        self.clear(end..SHARED_SIZE)
    }
}
