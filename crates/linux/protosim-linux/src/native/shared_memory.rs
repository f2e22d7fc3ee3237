//! The memory that the processes of a machine can share.
//!
//! A real process keeps its mappings when it forks, so a machine and all its forks map the same
//! sparse file. They never run at the same time. The file holds the memory of the one that has run
//! last, and that of the others is swapped out.
//!
//! The simulated kernel assigns ranges of the file to shared mappings and to mapped files. A *fork*
//! of a machine is a copy that runs on independently, such as each run that starts from a booted
//! cluster. Callers must `swap_in` before they access the file or let a process run.
//!
//! A swap copies only the *chunks* that differ. So each write must be announced: `write_tracker`
//! does that for those of processes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::rc::{Rc, Weak};

use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};
use protosim_kernel::platform::SHARED_SIZE;
use rangemap::RangeSet;

use super::mailbox::PAGE;
use super::memory_file;

/// The unit in which writes are tracked. Copying this much costs about as much as one fault.
const CHUNK: u64 = 16 * PAGE;

/// The pages that are not zero, by their offsets. No part crosses the end of a chunk, and images
/// share the parts that have not changed.
type Image = Rc<BTreeMap<u64, Rc<[u8]>>>;

pub(super) const fn chunks_around(range: &Range<u64>) -> Range<u64> {
    range.start / CHUNK * CHUNK..range.end.next_multiple_of(CHUNK)
}

pub(super) fn intersection(first: &Range<u64>, second: &Range<u64>) -> Range<u64> {
    first.start.max(second.start)..first.end.min(second.end)
}

/// A machine's memory while it is swapped out.
type Swap = RefCell<Option<Image>>;

/// The shared memory of one machine.
#[derive(Debug)]
pub(super) struct SharedMemory {
    file: Rc<SharedFile>,
    swap: Rc<Swap>,
    /// The chunks to which processes may have written since the kernel has last read them.
    pub(super) written: RangeSet<u64>,
}

impl SharedMemory {
    pub(super) fn new() -> io::Result<Self> {
        let file = memory_file("protosim-shared")?;
        let swap = Rc::default();
        file.set_len(SHARED_SIZE)?;
        let resident = RefCell::new(Rc::downgrade(&swap));
        let file = SharedFile {
            file,
            resident,
            base: RefCell::default(),
            dirty: RefCell::default(),
            epoch: Cell::new(0),
        };
        Ok(Self { file: Rc::new(file), swap, written: RangeSet::new() })
    }

    /// Makes the file hold this machine's memory, until another machine does the same.
    pub(super) fn swap_in(&self) -> io::Result<&SharedFile> {
        if let Some(image) = self.swap.take() {
            self.file.swap_out()?;
            self.file.restore(image)?;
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
        let swap = Rc::new(Swap::clone(&self.swap));
        (Self { file: self.file(), swap, written: self.written.clone() }, result)
    }

    /// Changes whenever memory becomes clean, so that processes must protect it again.
    pub(super) fn epoch(&self) -> u64 {
        self.file.epoch.get()
    }

    /// Announces the writes of a process. The memory must be swapped in.
    pub(super) fn mark_written(&mut self, range: &Range<u64>) {
        self.written.insert(chunks_around(range));
        self.file.mark_dirty(range);
    }

    /// Whether further writes to a range need no announcement.
    pub(super) fn is_marked_written(&self, range: &Range<u64>) -> bool {
        let covers = |set: &RangeSet<u64>| set.gaps(range).next().is_none();
        covers(&self.written) && covers(&self.file.dirty.borrow())
    }

    /// Takes the chunks that lie entirely within a range out of [`Self::written`].
    pub(super) fn forget_writes(&mut self, range: &Range<u64>) {
        let chunks = range.start.next_multiple_of(CHUNK)..range.end / CHUNK * CHUNK;
        if !chunks.is_empty() && self.written.overlaps(&chunks) {
            self.written.remove(chunks);
            self.file.epoch.update(|epoch| epoch + 1);
        }
    }

    /// The parts of [`Self::written`] within a range, without holes.
    pub(super) fn written_within(&self, range: &Range<u64>) -> io::Result<Vec<Range<u64>>> {
        let file = self.swap_in()?;
        let parts = self.written.overlapping(range).map(|part| intersection(part, range));
        Ok(parts.flat_map(|part| file.used(part)).collect())
    }
}

#[derive(Debug)]
pub(super) struct SharedFile {
    pub(super) file: File,
    /// Where the contents go when another machine needs the file.
    resident: RefCell<Weak<Swap>>,
    /// The contents of the file, except for the `dirty` chunks.
    base: RefCell<Image>,
    dirty: RefCell<RangeSet<u64>>,
    epoch: Cell<u64>,
}

impl SharedFile {
    pub(super) fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.mark_dirty(&(offset..offset + bytes.len() as u64));
        self.file.write_all_at(bytes, offset)
    }

    /// Zeroes a range, and frees its pages.
    pub(super) fn clear(&self, range: Range<u64>) -> io::Result<()> {
        self.mark_dirty(&range);
        self.punch_hole(range)
    }

    fn mark_dirty(&self, range: &Range<u64>) {
        if !range.is_empty() {
            self.dirty.borrow_mut().insert(chunks_around(range));
        }
    }

    fn mark_clean(&self) {
        self.epoch.update(|epoch| epoch + 1);
        self.dirty.take();
    }

    fn punch_hole(&self, range: Range<u64>) -> io::Result<()> {
        let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        if !range.is_empty() {
            fallocate(&self.file, flags, range.start as i64, (range.end - range.start) as i64)?;
        }
        Ok(())
    }

    /// The parts of a range that may have data, one for each chunk. `SEEK_HOLE` would be more
    /// exact, but it walks through all pages up to the next hole, however far beyond the range that
    /// is.
    fn used(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let mut next = range.start;
        let mut parts = Vec::new();
        while next < range.end
            && let Ok(start) = lseek(&self.file, next as i64, Whence::SeekData)
            && (start as u64) < range.end
        {
            next = (start as u64 + 1).next_multiple_of(CHUNK).min(range.end);
            parts.push(start as u64..next);
        }
        parts
    }

    /// The current contents.
    pub(super) fn snapshot(&self) -> io::Result<Image> {
        let mut base = self.base.borrow_mut();
        for range in self.dirty.borrow().iter() {
            let parts = Rc::make_mut(&mut base);
            parts.extract_if(range.clone(), |_, _| true).for_each(drop);
            for used in self.used(range.clone()) {
                self.read_parts(used, parts)?;
            }
        }
        self.mark_clean();
        Ok(Rc::clone(&base))
    }

    /// Adds each run of pages that are not zero.
    fn read_parts(&self, range: Range<u64>, parts: &mut BTreeMap<u64, Rc<[u8]>>) -> io::Result<()> {
        const ZEROS: [u8; PAGE as usize] = [0; _];

        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.file.read_exact_at(&mut bytes, range.start)?;
        let (pages, _) = bytes.as_chunks();
        let mut offset = range.start;
        for run in pages.split(|page| *page == ZEROS) {
            if !run.is_empty() {
                parts.insert(offset, run.as_flattened().into());
            }
            offset += (run.len() as u64 + 1) * PAGE;
        }
        Ok(())
    }

    /// Saves the contents for the machine that they belong to, unless that has been dropped.
    fn swap_out(&self) -> io::Result<()> {
        let Some(swap) = self.resident.borrow().upgrade() else { return Ok(()) };
        swap.replace(Some(self.snapshot()?));
        self.resident.take();
        Ok(())
    }

    fn restore(&self, image: Image) -> io::Result<()> {
        let base = self.base.replace(Rc::clone(&image));
        if !Rc::ptr_eq(&base, &image) {
            self.mark_missing(&base, &image);
            self.mark_missing(&image, &base);
        }

        // Pages are overwritten in place, so that Linux need not allocate them again.
        for range in self.dirty.borrow().iter() {
            let mut end = range.start;
            for (offset, bytes) in image.range(range.clone()) {
                self.punch_hole(end..*offset)?;
                self.file.write_all_at(bytes, *offset)?;
                end = offset + bytes.len() as u64;
            }
            self.punch_hole(end..range.end)?;
        }
        self.mark_clean();
        Ok(())
    }

    /// Marks the parts of `image` as dirty that `other` does not share.
    fn mark_missing(&self, image: &Image, other: &Image) {
        for (offset, bytes) in image.iter() {
            if !other.get(offset).is_some_and(|other| Rc::ptr_eq(bytes, other)) {
                self.mark_dirty(&(*offset..offset + bytes.len() as u64));
            }
        }
    }
}
