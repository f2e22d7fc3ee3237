//! A *module*: the patched copy of one executable or library, which processes map as their code.
//!
//! The copy differs from the file in three ways:
//!
//! - *Patches* make sensitive instructions such as `cpuid` fault, so that they can be emulated.
//! - *Detours* take common system calls straight to the stub, through a jump and a trampoline.
//! - *Breakpoints* come and go. A table with one byte for each offset records their purposes.
//!
//! [`Module::refresh`] rebuilds any part of the copy from the file and these three.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use memchr::memmem;
use memmap2::{MmapMut, MmapOptions};
use rangemap::RangeSet;
use tracing::debug;

use super::arch::{self, BREAKPOINT, sensitive};
use super::huge_pages::{self, HUGE_PAGE};
use super::program::{Origin, Program};

/// The FIPS builds of BoringSSL and AWS-LC have this message. They hash their code in memory, and
/// abort after a patch. It is split so that it is not in executables that contain this crate.
const CHECKS_ITSELF: [&str; 3] = ["FIPS", "integrity", "test"];

/// What a breakpoint is for. One instruction can have several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Purpose {
    /// The head of a loop that waits for another thread without a system call.
    SpinLoop = 1,
    Debugger = 2,
    /// A stall or a failpoint.
    Tripwire = 4,
    Coverage = 8,
    /// Each byte of a function has one until a survey sees that function run.
    Discovery = 16,
    /// A survey records which memory this instruction uses.
    Sample = 32,
}

/// The instruction that replaces the start of a call site.
#[derive(Debug)]
pub(super) struct Jump {
    pub(super) offset: u64,
    pub(super) code: [u8; Self::SIZE],
}

impl Jump {
    pub(super) const SIZE: usize = 5;

    const fn range(&self) -> Range<usize> {
        self.offset as usize..self.offset as usize + Self::SIZE
    }
}

/// Jumps that take system calls to the stub. Each gives way to breakpoints and single steps.
#[derive(Debug, Default)]
pub(super) struct Detours {
    /// Sorted by offset.
    pub(super) jumps: Vec<Jump>,
    /// The offset of the trampolines.
    pub(super) start: u64,
    pub(super) trampolines: Vec<u8>,
}

impl Detours {
    /// The bytes that a jump replaces or skips.
    pub(super) const SITE_SIZE: u64 = 7;

    /// The jumps whose sites overlap a range.
    fn within(&self, range: &Range<usize>) -> &[Jump] {
        let first =
            self.jumps.partition_point(|jump| jump.offset + Self::SITE_SIZE <= range.start as u64);
        let later = &self.jumps[first..];
        &later[..later.partition_point(|jump| jump.offset < range.end as u64)]
    }

    pub(super) const fn is_trampoline(&self, offset: u64) -> bool {
        offset.wrapping_sub(self.start) < self.trampolines.len() as u64
    }

    /// Puts the trampolines into the bytes from this offset on.
    fn add_trampolines(&self, offset: usize, bytes: &mut [u8]) {
        let code = self.trampolines.iter().skip(offset.saturating_sub(self.start as usize));
        let target = bytes.iter_mut().skip((self.start as usize).saturating_sub(offset));
        for (byte, new) in target.zip(code) {
            *byte = *new;
        }
    }
}

/// Offsets beyond the end of the file have no breakpoints.
#[derive(Debug)]
pub(super) struct Module {
    pub(super) program: Arc<Program>,
    /// Whether the program would notice a patch that it needs.
    pub(super) checks_itself: bool,
    /// The offsets of its sensitive instructions, in order.
    patches: Vec<u64>,
    pub(super) detours: Detours,
    copy: MmapMut,
    /// The parts of the copy that have been filled. Only those that a process maps are.
    copied: RangeSet<u64>,
    /// The bits of the purposes at each offset. Pages without any take no memory.
    purposes: MmapMut,
}

impl Module {
    /// The copy begins at `start` in `file`.
    pub(super) fn new(program: Arc<Program>, file: &File, start: u64) -> io::Result<Self> {
        let bytes = program.bytes();
        let mut patches = program.elf().map(|elf| sensitive::find(&elf)).unwrap_or_default();
        patches.sort_unstable();
        let mut detours = program.elf().and_then(|elf| arch::detours(&elf, &program.name));

        let mut checks_itself = false;
        let needs_changes = detours.is_some() || !patches.is_empty();
        if needs_changes && memmem::find(bytes, CHECKS_ITSELF.join(" ").as_bytes()).is_some() {
            debug!(program = program.name, "a FIPS build checks its own code: it is not patched");
            // Detours only save time, so losing them deserves no warning.
            checks_itself = !patches.is_empty();
            patches.clear();
            detours = None;
        }
        let detours = detours.unwrap_or_default();

        // SAFETY: no other mapping writes to this part of the file. Those of guests are private.
        let copy = unsafe { MmapOptions::new().offset(start).len(bytes.len()).map_mut(file)? };
        let purposes = MmapMut::map_anon(bytes.len())?;
        Ok(Self {
            program,
            checks_itself,
            patches,
            detours,
            copy,
            copied: RangeSet::new(),
            purposes,
        })
    }

    /// Whose code this is. A program that checks itself counts as a runtime, to spare it
    /// breakpoints.
    pub(super) fn origin(&self) -> Origin {
        if self.checks_itself { Origin::Runtime } else { self.program.origin() }
    }

    fn clip(&self, range: &Range<u64>) -> Range<usize> {
        let end = self.copy.len();
        end.min(range.start as usize)..end.min(range.end as usize)
    }

    /// Widens a range to whole breakpoints.
    fn align(&self, range: &Range<u64>) -> Range<usize> {
        let size = BREAKPOINT.len() as u64;
        self.clip(&(range.start - range.start % size..range.end.next_multiple_of(size)))
    }

    /// Fills a part of the copy, which begins at `start` in `file`.
    pub(super) fn load(&mut self, part: Range<u64>, file: &File, start: u64) {
        for gap in self.copied.gaps(&part).collect::<Vec<_>>() {
            let used = self.clip(&gap);
            if used.len() as u64 >= HUGE_PAGE / 2 {
                let positions = start + used.start as u64..start + used.end as u64;
                if let Err(error) = huge_pages::collapse(file, positions) {
                    let program = &self.program.name;
                    debug!(program, %error, "no huge pages for code: processes start more slowly");
                }
            }
            self.refresh(&gap);
            self.copied.insert(gap);
            self.program.release();
        }
    }

    /// Reads bytes with their patches, and without their breakpoints and jumps.
    pub(super) fn read(&self, offset: u64, bytes: &mut [u8]) {
        let range = self.clip(&(offset..offset + bytes.len() as u64));
        patch(&self.program, &self.patches, range.clone(), &mut bytes[..range.len()]);
        self.detours.add_trampolines(range.start, bytes);
    }

    pub(super) fn has_jump(&self, offset: u64) -> bool {
        let mut near = self.detours.within(&self.clip(&(offset..offset + 1))).iter();
        near.any(|jump| jump.offset == offset && self.copy[jump.range()] == jump.code)
    }

    fn remove_jumps(&mut self, range: &Range<usize>) {
        for jump in self.detours.within(range) {
            if self.copy[jump.range()] == jump.code {
                self.copy[jump.range()].copy_from_slice(&self.program.bytes()[jump.range()]);
            }
        }
    }

    /// Takes the breakpoints and jumps out of a range until its next refresh.
    pub(super) fn lift(&mut self, range: &Range<u64>) {
        let range = self.align(range);
        self.remove_jumps(&range);
        patch(&self.program, &self.patches, range.clone(), &mut self.copy[range.clone()]);
        self.detours.add_trampolines(range.start, &mut self.copy[range.clone()]);
        arch::publish(&self.copy[range]);
    }

    /// Rebuilds a range with all its jumps and breakpoints.
    pub(super) fn refresh(&mut self, range: &Range<u64>) {
        self.lift(range);
        let range = self.align(range);

        // A jump would hide or skip a breakpoint within its call site.
        for jump in self.detours.within(&range) {
            if is_zero(&self.purposes[jump.offset as usize..][..Detours::SITE_SIZE as usize]) {
                self.copy[jump.range()].copy_from_slice(&jump.code);
            }
        }

        // Breakpoints are rare, so most chunks can be skipped as a whole.
        let chunks = self.copy[range.clone()].chunks_mut(CHUNK);
        for (bytes, purposes) in chunks.zip(self.purposes[range].chunks(CHUNK)) {
            if is_zero(purposes) {
                continue;
            }
            for (index, byte) in bytes.iter_mut().enumerate() {
                if purposes[index] != 0 {
                    *byte = BREAKPOINT[index % BREAKPOINT.len()];
                }
            }
            arch::publish(bytes);
        }
    }

    /// Covers a range with breakpoints.
    pub(super) fn set(&mut self, range: &Range<u64>, purpose: Purpose) {
        let range = self.align(range);
        self.remove_jumps(&range);
        for bits in &mut self.purposes[range.clone()] {
            *bits |= purpose as u8;
        }
        let bytes = &mut self.copy[range];
        bytes.as_chunks_mut().0.fill(BREAKPOINT);
        arch::publish(bytes);
    }

    /// Removes one purpose from a range. Breakpoints that have another one stay.
    pub(super) fn clear(&mut self, range: &Range<u64>, purpose: Purpose) {
        let clipped = self.align(range);
        for bits in &mut self.purposes[clipped] {
            *bits &= !(purpose as u8);
        }
        self.refresh(range);
    }

    pub(super) fn has(&self, offset: u64, purpose: Purpose) -> bool {
        self.purposes.get(offset as usize).is_some_and(|bits| bits & purpose as u8 != 0)
    }
}

const CHUNK: usize = 1024;

/// Tests up to [`CHUNK`] bytes with one `memcmp`.
fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: &[u8] = &[0; CHUNK];
    ZEROS.starts_with(bytes)
}

/// Fills `bytes` with a range of the file, and applies the patches within it.
fn patch(program: &Program, patches: &[u64], range: Range<usize>, bytes: &mut [u8]) {
    bytes.copy_from_slice(&program.bytes()[range.clone()]);
    let first = patches.partition_point(|offset| *offset < range.start as u64);
    for offset in patches[first..].iter().take_while(|offset| **offset < range.end as u64) {
        bytes[*offset as usize - range.start] = sensitive::PATCH;
    }
}

/// The distance between two copies, which is beyond the size of any executable.
pub(super) const STRIDE: u64 = 1 << 40;

/// The copies of one host. A *position* is an offset in their common sparse file.
#[derive(Debug, Default)]
pub(super) struct Modules {
    pub(super) all: Vec<Module>,
}

impl Modules {
    /// The position at which the next module will begin.
    pub(super) const fn next_start(&self) -> u64 {
        self.all.len() as u64 * STRIDE
    }

    pub(super) fn module(&self, position: u64) -> &Module {
        &self.all[(position / STRIDE) as usize]
    }

    pub(super) fn module_mut(&mut self, position: u64) -> &mut Module {
        &mut self.all[(position / STRIDE) as usize]
    }

    /// The module of a position, and the offset in it.
    pub(super) fn at(&self, position: u64) -> (&Module, u64) {
        (self.module(position), position % STRIDE)
    }

    /// The module of a position, and the range of that one byte.
    pub(super) fn at_mut(&mut self, position: u64) -> (&mut Module, Range<u64>) {
        (self.module_mut(position), position % STRIDE..position % STRIDE + 1)
    }

    pub(super) fn has(&self, position: u64, purpose: Purpose) -> bool {
        let (module, offset) = self.at(position);
        module.has(offset, purpose)
    }

    pub(super) fn set(&mut self, position: u64, purpose: Purpose) {
        let (module, byte) = self.at_mut(position);
        module.set(&byte, purpose);
    }

    /// Clears a breakpoint. Returns whether it was set.
    pub(super) fn take(&mut self, position: u64, purpose: Purpose) -> bool {
        let (module, byte) = self.at_mut(position);
        let was_set = module.has(byte.start, purpose);
        if was_set {
            module.clear(&byte, purpose);
        }
        was_set
    }
}
