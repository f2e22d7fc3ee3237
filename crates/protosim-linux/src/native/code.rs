//! Patched copies of the code of executables and libraries.
//!
//! Processes map these copies in the place of the originals. A private mapping shows later changes
//! of its file, so one write sets a breakpoint in all processes and snapshots of a host.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use memchr::memmem;
use rangemap::RangeSet;
use xxhash_rust::xxh3::xxh3_64;

use super::arch::{BREAKPOINT, sensitive};
use super::elf::Elf;
use super::memory_file;
use crate::{Doubt, SpinLoop};

/// The distance between two copies, which is beyond the size of any executable.
pub(super) const STRIDE: u64 = 1 << 40;
const SIZE: u64 = 1 << 60;

/// The FIPS builds of BoringSSL and AWS-LC have this message. They hash their code in memory, and
/// abort after a patch. It is split so that it is not in executables that contain this crate.
const CHECKS_ITSELF: [&str; 3] = ["FIPS", "integrity", "test"];

/// An executable or a library.
#[derive(Debug)]
struct Module {
    name: String,
    /// The hash of the original.
    hash: u64,
    /// The offsets of its sensitive instructions.
    patches: Vec<u64>,
}

/// The copies of one host. A *position* is an offset in their common sparse file.
#[derive(Debug)]
pub(super) struct Code {
    pub(super) file: File,
    modules: Vec<Module>,
    /// The position of each module's first byte.
    starts: BTreeMap<String, u64>,
    copied: RangeSet<u64>,
    /// The positions of breakpoints, with the bytes that they replace.
    breakpoints: BTreeMap<u64, u8>,
    /// The same for a debugger.
    temporary: Vec<(u64, u8)>,
    /// Each has a breakpoint from the next [`Self::arm`] on, once its code is copied.
    pub(super) spin_loops: Vec<SpinLoop>,
    armed: usize,
    pub(super) doubts: Vec<Doubt>,
}

impl Code {
    pub(super) fn new() -> io::Result<Self> {
        let file = memory_file("protosim-code")?;
        file.set_len(SIZE)?;
        let (modules, starts, copied, breakpoints, temporary, spin_loops, doubts) =
            Default::default();
        Ok(Self {
            file,
            modules,
            starts,
            copied,
            breakpoints,
            temporary,
            spin_loops,
            armed: 0,
            doubts,
        })
    }

    /// The position of a part of a file. `load` gives the whole file if that part is new. The
    /// part must end within [`STRIDE`].
    pub(super) fn copy<B: AsRef<[u8]>>(
        &mut self,
        name: &str,
        part: Range<u64>,
        load: impl FnOnce() -> io::Result<B>,
    ) -> io::Result<u64> {
        let next = self.modules.len() as u64 * STRIDE;
        let start = self.starts.get(name).copied().unwrap_or(next);
        let gaps: Vec<_> = self.copied.gaps(&(start + part.start..start + part.end)).collect();
        if gaps.is_empty() {
            return Ok(start + part.start);
        }
        let bytes = load()?;
        let bytes = bytes.as_ref();
        if start == next {
            let patches = self.patches(name, bytes);
            self.modules.push(Module { name: name.to_owned(), hash: xxh3_64(bytes), patches });
            self.starts.insert(name.to_owned(), start);
        }
        for gap in gaps {
            let [from, to] = [gap.start, gap.end].map(|at| bytes.len().min((at - start) as usize));
            self.file.write_all_at(&bytes[from..to], gap.start)?;
            let patches = self.module(start).patches.iter().map(|offset| start + offset);
            for position in patches.filter(|position| gap.contains(position)) {
                self.file.write_all_at(&[sensitive::PATCH], position)?;
            }
            self.copied.insert(gap);
        }
        self.armed = 0;
        Ok(start + part.start)
    }

    fn patches(&mut self, name: &str, bytes: &[u8]) -> Vec<u64> {
        let patches = Elf::parse(bytes).map(|elf| sensitive::find(&elf)).unwrap_or_default();
        if patches.is_empty() || memmem::find(bytes, CHECKS_ITSELF.join(" ").as_bytes()).is_none() {
            return patches;
        }
        self.doubt(Doubt::ChecksItself(name.to_owned()));
        Vec::new()
    }

    pub(super) fn doubt(&mut self, doubt: Doubt) {
        if !self.doubts.contains(&doubt) {
            self.doubts.push(doubt);
        }
    }

    fn module(&self, position: u64) -> &Module {
        &self.modules[(position / STRIDE) as usize]
    }

    /// The name of the file at a position, and the offset in it.
    pub(super) fn locate(&self, position: u64) -> (String, u64) {
        (self.module(position).name.clone(), position % STRIDE)
    }

    /// The names and hashes of all files.
    pub(super) fn hashes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.modules.iter().map(|module| (&*module.name, module.hash))
    }

    /// The bytes at some positions, with their patches and without their breakpoints.
    pub(super) fn read(&self, positions: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; (positions.end - positions.start) as usize];
        self.file.read_exact_at(&mut bytes, positions.start)?;
        for (position, original) in self.breakpoints.range(positions.clone()) {
            bytes[(position - positions.start) as usize] = *original;
        }
        Ok(bytes)
    }

    pub(super) fn add_spin_loop(&mut self, new: SpinLoop) {
        if !self.spin_loops.contains(&new) {
            self.spin_loops.push(new);
        }
    }

    /// Sets the breakpoints that are missing.
    pub(super) fn arm(&mut self) -> io::Result<()> {
        while let Some(known) = self.spin_loops.get(self.armed) {
            self.armed += 1;
            let start = self.starts.get(&known.path).filter(|_| known.offset < STRIDE);
            let position = start.map(|start| start + known.offset);
            if let Some(position) = position.filter(|position| self.copied.contains(position)) {
                self.breakpoints.insert(position, self.read(position..position + 1)?[0]);
                self.restore_breakpoint(position)?;
            }
        }
        Ok(())
    }

    /// Replaces the breakpoints of a debugger.
    pub(super) fn set_temporary(
        &mut self,
        positions: impl IntoIterator<Item = u64>,
    ) -> io::Result<()> {
        while let Some((position, original)) = self.temporary.pop() {
            self.file.write_all_at(&[original], position)?;
        }
        for position in positions {
            if !self.has_breakpoint(position) {
                self.temporary.push((position, self.read(position..position + 1)?[0]));
                self.restore_breakpoint(position)?;
            }
        }
        Ok(())
    }

    pub(super) fn has_breakpoint(&self, position: u64) -> bool {
        self.breakpoints.contains_key(&position)
    }

    /// Takes a breakpoint out for one step.
    pub(super) fn lift_breakpoint(&self, position: u64) -> io::Result<()> {
        self.file.write_all_at(&[self.breakpoints[&position]], position)
    }

    pub(super) fn restore_breakpoint(&self, position: u64) -> io::Result<()> {
        self.file.write_all_at(&[BREAKPOINT], position)
    }
}
