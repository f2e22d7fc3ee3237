//! A *module*: the patched copy of one executable or library, which processes map as their code.
//!
//! The copy differs from the file in three ways:
//!
//! - *Patches* make sensitive instructions such as `cpuid` fault, so that they can be emulated.
//! - *Detours* take common system calls straight to the stub, through a jump and a trampoline.
//! - *Breakpoints* come and go. A table with one byte for each offset records their purposes.
//!
//! [`Module::refresh`] rebuilds any part of the copy from the file and these three.
//!
//! A worker must leave its stub to touch the copy or the file, which costs as much as several system
//! calls. So the change of a single breakpoint stays *pending* until a guest is about to run, whose
//! stub can then write it.

mod purposes;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use memchr::memmem;
use memmap2::{MmapMut, MmapOptions};
use rangemap::RangeSet;
use tracing::debug;

pub(super) use self::purposes::Purpose;
use self::purposes::Purposes;
use super::arch::{self, BREAKPOINT, sensitive};
use super::huge_pages::{self, HUGE_PAGE};
use super::mailbox::CODE_SIZE;
use super::program::{Origin, Program};

/// The FIPS builds of BoringSSL and AWS-LC have this message. They hash their code in memory, and
/// abort after a patch. It is split so that it is not in executables that contain this crate.
const CHECKS_ITSELF: [&str; 3] = ["FIPS", "integrity", "test"];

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
    /// The offsets of the module's sensitive instructions, in order.
    patches: Vec<u64>,
    pub(super) detours: Detours,
    copy: MmapMut,
    /// The parts of the copy that have been filled. Only those that a process maps are.
    copied: RangeSet<u64>,
    purposes: Purposes,
    /// The instructions at which threads have stopped, by their offsets.
    instructions: BTreeMap<u64, [u8; CODE_SIZE]>,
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
        Ok(Self {
            program,
            checks_itself,
            patches,
            detours,
            copy,
            copied: RangeSet::new(),
            purposes: Purposes::default(),
            instructions: BTreeMap::new(),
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

    /// As [`Self::read`], but needs the file only the first time.
    pub(super) fn instruction(&mut self, offset: u64) -> [u8; CODE_SIZE] {
        if let Some(known) = self.instructions.get(&offset) {
            return *known;
        }
        let mut instruction = [0; CODE_SIZE];
        self.read(offset, &mut instruction);
        self.instructions.insert(offset, instruction);
        instruction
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
            let site = jump.offset as usize..(jump.offset + Detours::SITE_SIZE) as usize;
            if self.purposes.within(site).next().is_none() {
                self.copy[jump.range()].copy_from_slice(&jump.code);
            }
        }

        for offset in self.purposes.within(range).step_by(BREAKPOINT.len()) {
            let Some(bytes) = self.copy.get_mut(offset..offset + BREAKPOINT.len()) else { break };
            bytes.copy_from_slice(&BREAKPOINT);
            arch::publish(bytes);
        }
    }

    /// Covers a range with breakpoints.
    pub(super) fn set(&mut self, range: &Range<u64>, purpose: Purpose) {
        let range = self.align(range);
        self.remove_jumps(&range);
        self.purposes.add(range.clone(), purpose);
        let bytes = &mut self.copy[range];
        bytes.as_chunks_mut().0.fill(BREAKPOINT);
        arch::publish(bytes);
    }

    /// Removes one purpose from a range. Breakpoints that have another one stay.
    pub(super) fn clear(&mut self, range: &Range<u64>, purpose: Purpose) {
        self.purposes.remove(self.align(range), purpose);
        self.refresh(range);
    }

    pub(super) fn has(&self, offset: u64, purpose: Purpose) -> bool {
        self.purposes.at(offset as usize) & purpose as u8 != 0
    }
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
    /// The positions at which a copy may be out of date.
    pending: Vec<u64>,
    /// The breakpoint over which a thread is stepping.
    lifted: Option<u64>,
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

    pub(super) fn has_only(&self, position: u64, purpose: Purpose) -> bool {
        let (module, offset) = self.at(position);
        module.purposes.at(offset as usize) == purpose as u8
    }

    pub(super) fn set(&mut self, position: u64, purpose: Purpose) {
        let (module, byte) = self.at_mut(position);
        module.purposes.add(module.align(&byte), purpose);
        self.note_change(position);
    }

    /// Clears a breakpoint. Returns whether it was set.
    pub(super) fn take(&mut self, position: u64, purpose: Purpose) -> bool {
        let (module, byte) = self.at_mut(position);
        let was_set = module.has(byte.start, purpose);
        if was_set {
            module.purposes.remove(module.align(&byte), purpose);
            self.note_change(position);
        }
        was_set
    }

    /// Takes out a breakpoint until [`Self::restore`], so that a thread can step over it.
    pub(super) fn lift(&mut self, position: u64) {
        self.lifted = Some(position);
        self.note_change(position);
    }

    pub(super) fn restore(&mut self) {
        if let Some(position) = self.lifted.take() {
            self.note_change(position);
        }
    }

    fn note_change(&mut self, position: u64) {
        let (module, byte) = self.at_mut(position);
        let range = module.align(&byte);
        // A breakpoint in a call site also decides whether its jump is there.
        if range.is_empty() || !module.detours.within(&range).is_empty() {
            self.write(position);
        } else if self.pending.last() != Some(&position) {
            self.pending.push(position);
        }
    }

    fn write(&mut self, position: u64) {
        let is_lifted = self.lifted == Some(position);
        let (module, byte) = self.at_mut(position);
        if is_lifted {
            module.lift(&byte);
        } else {
            module.refresh(&byte);
        }
    }

    pub(super) const fn pending_count(&self) -> usize {
        self.pending.len()
    }

    /// Brings all copies up to date.
    pub(super) fn write_pending(&mut self) {
        while let Some(position) = self.pending.pop() {
            self.write(position);
        }
    }

    /// The positions and the bytes that would bring the file up to date. They stay pending until
    /// [`Self::clear_pending`], because the process that is to write them may die first.
    pub(super) fn pending_writes(&mut self) -> impl Iterator<Item = (u64, [u8; BREAKPOINT.len()])> {
        self.pending.iter().map(|&position| {
            let module = &mut self.all[(position / STRIDE) as usize];
            let offset = position % STRIDE;
            if module.purposes.at(offset as usize) != 0 && self.lifted != Some(position) {
                return (position, BREAKPOINT);
            }
            let instruction = module.instruction(offset);
            (position, std::array::from_fn(|index| instruction[index]))
        })
    }

    pub(super) fn clear_pending(&mut self) {
        self.pending.clear();
    }
}
