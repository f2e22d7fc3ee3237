//! Patched copies of the code of executables and libraries.
//!
//! Processes map these copies instead of the originals. A private mapping shows later changes
//! of its file, so one write sets a breakpoint in all processes and snapshots of a host.
//!
//! A *module* is the copy of one program. All modules are in one sparse file, [`STRIDE`] bytes
//! apart, and a *position* is an offset in that file. Unlike an address, it is the same in all
//! processes.
//!
//! `Code::arm` sets its breakpoints beforehand, and `Code::visit` handles those that it must not
//! notice.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use protosim_kernel::platform::{Frame, Location, Registers, Runtime, Turn};

use super::code_map::CodeMap;
use super::locations::Locations;
use super::memory_file;
use super::module::{Module, Modules, Purpose, STRIDE};
use super::program::{Contents, Program};
use super::survey::Surveyor;
use crate::{Coverage, DeterminismWarning, SpinLoop};

/// The size of the sparse file.
pub(super) const SIZE: u64 = 1 << 60;

/// The code of one host, and all that has breakpoints in it.
#[derive(Debug)]
pub(super) struct Code {
    pub(super) file: File,
    pub(super) modules: Modules,
    /// The position of each module's first byte.
    starts: BTreeMap<String, u64>,
    /// The positions of a debugger's breakpoints.
    debugger_breakpoints: Vec<u64>,
    /// Each has a breakpoint from the next [`Self::arm`] on, once its program is loaded.
    pub(super) spin_loops: Vec<SpinLoop>,
    /// How many of the spin loops [`Self::arm`] has handled.
    armed: usize,
    /// The named code locations of tripwires.
    pub(super) locations: Locations,
    /// Present while runs are sampled for instructions at which threads share memory.
    pub(super) surveyor: Option<Surveyor>,
    coverage: Option<Arc<Coverage>>,
    /// Caches the results of `describe`, because the shrinker meets the same few stacks repeatedly.
    stacks: BTreeMap<Vec<Location>, Vec<Frame>>,
    pub(super) warnings: Vec<DeterminismWarning>,
}

impl Code {
    pub(super) fn new(coverage: Option<Arc<Coverage>>) -> io::Result<Self> {
        let file = memory_file("protosim-code")?;
        file.set_len(SIZE)?;
        Ok(Self {
            file,
            modules: Modules::default(),
            starts: BTreeMap::new(),
            debugger_breakpoints: Vec::new(),
            spin_loops: Vec::new(),
            armed: 0,
            locations: Locations::default(),
            surveyor: None,
            coverage,
            stacks: BTreeMap::new(),
            warnings: Vec::new(),
        })
    }

    /// The position of a part of a file. `load` gives the whole file if it is new. The part must
    /// end within [`STRIDE`].
    pub(super) fn copy<B: Contents>(
        &mut self,
        name: &str,
        part: Range<u64>,
        load: impl FnOnce() -> io::Result<B>,
    ) -> io::Result<u64> {
        if !self.starts.contains_key(name) {
            self.add(Program::new(name, load()?))?;
        }
        let position = self.starts[name] + part.start;
        self.modules.module_mut(position).load(part, &self.file, self.starts[name]);
        Ok(position)
    }

    fn add(&mut self, program: Program) -> io::Result<()> {
        let name = program.name.clone();
        let start = self.modules.next_start();
        let mut module = Module::new(program.shared(), &self.file, start)?;
        if module.checks_itself {
            self.warn(DeterminismWarning::ChecksItself(name.clone()));
        }

        if let Some(coverage) = &self.coverage {
            coverage.visits.watch(&mut module);
        }
        let sweeper_loop = go_sweeper_loop(&module.program);
        module.program.release();
        self.modules.all.push(module);
        if let Some(offset) = sweeper_loop {
            self.modules.set(start + offset, Purpose::SpinLoop);
        }
        self.starts.insert(name, start);

        // Known spin loops may belong to the new program.
        self.armed = 0;
        Ok(())
    }

    pub(super) fn warn(&mut self, warning: DeterminismWarning) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// The name of the file at a position, and the offset in it.
    pub(super) fn locate(&self, position: u64) -> (String, u64) {
        let (module, offset) = self.modules.at(position);
        (module.program.name.clone(), offset)
    }

    /// The names and hashes of all files.
    pub(super) fn hashes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.modules.all.iter().map(|module| (&*module.program.name, module.program.hash))
    }

    /// The bytes at some positions, with their patches and without their breakpoints.
    pub(super) fn read(&self, positions: Range<u64>) -> Vec<u8> {
        let mut bytes = vec![0; (positions.end - positions.start) as usize];
        let (module, offset) = self.modules.at(positions.start);
        module.read(offset, &mut bytes);
        bytes
    }

    /// The functions of a stack, each with its line or its address.
    pub(super) fn describe(&mut self, stack: &[Location]) -> Vec<Frame> {
        let module = |location: &Location| location.position().map(|position| position / STRIDE);
        let describe = |frames: &[Location]| match frames[0] {
            Location::Generated(address) => {
                vec![Frame { function: format!("{address:#x}"), file: String::new(), line: None }]
            }
            Location::File(first) => {
                let offsets = frames.iter().filter_map(|frame| Some(frame.position()? % STRIDE));
                self.modules.module(first).program.describe(offsets)
            }
        };

        // Reading debug information is costly, so adjacent frames of one module share it.
        let parts =
            stack.chunk_by(|one, next| module(one).is_some() && module(one) == module(next));
        self.stacks
            .entry(stack.into())
            .or_insert_with(|| parts.flat_map(describe).collect())
            .clone()
    }

    pub(super) fn add_spin_loop(&mut self, new: SpinLoop) {
        if !self.spin_loops.contains(&new) {
            self.spin_loops.push(new);
        }
    }

    /// Sets the breakpoints that a turn needs.
    pub(super) fn arm(&mut self, turn: &Turn, map: &CodeMap) {
        let armed = std::mem::replace(&mut self.armed, self.spin_loops.len());
        for known in self.spin_loops[armed..].iter().filter(|known| known.offset < STRIDE) {
            if let Some(start) = self.starts.get(&known.path) {
                self.modules.set(start + known.offset, Purpose::SpinLoop);
            }
        }
        for tripwire in &turn.tripwires {
            self.locations.arm(tripwire.place, &mut self.modules);
        }
        if let Some(surveyor) = &mut self.surveyor
            && let Some(thread) = &turn.surveyed
        {
            surveyor.arm(thread, map, &mut self.modules);
        }
    }

    /// Replaces the breakpoints of a debugger.
    pub(super) fn set_debugger_breakpoints(&mut self, positions: impl IntoIterator<Item = u64>) {
        for position in std::mem::replace(&mut self.debugger_breakpoints, Vec::from_iter(positions))
        {
            self.modules.take(position, Purpose::Debugger);
        }
        for position in &self.debugger_breakpoints {
            self.modules.set(*position, Purpose::Debugger);
        }
    }

    /// Serves and clears the breakpoints at a position that must not affect the turn. Returns
    /// whether there were any.
    pub(super) fn visit(&mut self, position: u64, turn: &Turn, registers: &Registers) -> bool {
        let Self { modules, coverage, surveyor, locations, .. } = self;
        let is_new = modules.take(position, Purpose::Coverage);
        if is_new && let Some(coverage) = coverage {
            let (module, offset) = modules.at(position);
            coverage.visits.add(&module.program, offset);
        }

        let is_sampled = match surveyor {
            Some(surveyor) => surveyor.visit(position, turn.surveyed.as_ref(), registers, modules),
            None => false,
        };

        // Another machine or fork may have left a tripwire that this turn does not want.
        let is_wanted =
            turn.tripwires.iter().any(|tripwire| locations.contains(tripwire.place, position));
        let was_left_over = !is_wanted && locations.disarm(position, modules);
        is_new || is_sampled || was_left_over
    }
}

/// An offset in the loop in which Go's background sweeper waits for another thread that is sweeping.
/// Most large Go programs get there sooner or later, and each would have to start a run again for it.
fn go_sweeper_loop(program: &Program) -> Option<u64> {
    let Runtime::Go { .. } = program.runtime()? else { return None };
    let mut functions = program.functions().iter();
    let called_in_loop = functions.find(|function| function.symbol == "runtime.freeSomeWbufs")?;
    Some(called_in_loop.entry)
}
