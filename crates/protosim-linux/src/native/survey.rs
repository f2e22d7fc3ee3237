//! Finds the places at which threads meet, by sampling the memory that they use.
//!
//! At first, breakpoints cover all functions. A function that runs is decoded, and keeps them only
//! at its uses of memory and of locks. Each of those records one visit, and returns a few times when
//! another thread runs. The idea of sampling by code, which gives rare places the same attention as
//! hot ones, is from `DataCollider` (Erickson et al., OSDI 2010).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_kernel::platform::{Registers, SurveyedThread};

use super::arch::{Effect, sites};
use super::code_map::CodeMap;
use super::elf::Import;
use super::mailbox::CODE_SIZE;
use super::module::{Modules, Purpose, STRIDE};
use super::program::{Function, Origin, Program};
use crate::{CodeLocation, Pattern, Sharing, Site, Survey};

/// The most visits that one place records.
const VISITS_MAX: u8 = 8;

/// After this many visits in all, ordinary uses of memory record only their first one.
const BUDGET: usize = 20_000;

/// The most bytes between two places of one crowd.
const NEARBY: u64 = 40;

/// Uses of memory conflict within this many bytes.
const WORD: u64 = 8;

/// The name of a function that synchronizes has one of the first, and none of the second.
const SYNCHRONIZES: [&str; 7] =
    ["lock", "mutex", "atomic", "sem_", "cond_", "sync.", "runtime.chan"];
const ONLY_RELEASES: [&str; 7] = ["unlock", "release", "guard", "drop", "clock", "block", "pool"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Access,
    Atomic,
    /// A call that synchronizes on its first argument.
    Lock,
    /// The entry of a function, or any other call.
    Passage,
}

/// An instruction that has run, or whose function has.
#[derive(Debug)]
struct Candidate {
    kind: Kind,
    is_go: bool,
    visits: u8,
    /// The number of switches at which it has lost its breakpoint for good.
    retired: Option<u32>,
    machines: Vec<u8>,
    sharing: Sharing,
}

/// A word of a machine: in a process, or else in its shared memory.
type Word = (u8, Option<u32>, u64);

#[derive(Clone, Copy, Debug)]
struct Use {
    position: u64,
    /// The thread, or the goroutine.
    user: u64,
    writes: bool,
}

/// A module that a surveyed thread has mapped.
#[derive(Debug)]
struct Known {
    origin: Origin,
    is_covered: bool,
    /// The offsets of the table entries through which it calls functions that synchronize.
    lock_slots: BTreeSet<u64>,
    /// Whether the code at each offset that it calls synchronizes.
    callees: BTreeMap<u64, bool>,
}

#[derive(Debug, Default)]
pub(super) struct Surveyor {
    focus: Vec<Pattern>,
    unmatched: Vec<Pattern>,
    /// By their first positions.
    modules: BTreeMap<u64, Known>,
    candidates: BTreeMap<u64, Candidate>,
    uses: BTreeMap<Word, Vec<Use>>,
    visits: usize,
    /// Counts the changes of the running thread.
    switches: u32,
    /// The last thread, and the positions that get their breakpoints back when another one runs.
    last: (u8, u32),
    waiting: Vec<u64>,
}

impl Surveyor {
    pub(super) fn new(focus: &[Pattern]) -> Self {
        Self { focus: focus.into(), unmatched: focus.into(), ..Self::default() }
    }

    pub(super) fn arm(&mut self, thread: &SurveyedThread, map: &CodeMap, modules: &mut Modules) {
        if std::mem::replace(&mut self.last, (thread.machine, thread.tid)) != self.last {
            self.switches += 1;
            self.waiting.drain(..).for_each(|position| modules.set(position, Purpose::Sample));
        }
        if !thread.has_siblings && thread.shared.is_empty() && self.focus.is_empty() {
            return;
        }
        for (_, positions) in map.copies(&(0..u64::MAX)) {
            let (module, _) = modules.at_mut(positions.start);
            let known =
                self.modules.entry(positions.start / STRIDE * STRIDE).or_insert_with(|| {
                    let (lock_slots, callees) = Default::default();
                    Known { origin: module.origin(), is_covered: false, lock_slots, callees }
                });
            let least = if thread.has_siblings { Origin::Interpreter } else { Origin::Library };
            if known.origin < least || std::mem::replace(&mut known.is_covered, true) {
                continue;
            }
            let program = Arc::clone(&module.program);
            known.lock_slots = lock_slots(&program);
            let all = program.functions().iter().filter(|_| self.focus.is_empty());
            let mut functions: Vec<_> = all.filter(|it| !Origin::is_runtime(it)).collect();
            for pattern in &self.focus {
                let found = program.find(pattern);
                self.unmatched.retain(|other| found.is_empty() || other != pattern);
                functions.extend(found.into_iter().map(|(function, _)| function));
            }
            functions.iter().for_each(|function| module.set(&function.range, Purpose::Discovery));
        }
    }

    /// Serves and clears the breakpoints at a position. Returns whether there were any.
    pub(super) fn visit(
        &mut self,
        position: u64,
        thread: Option<&SurveyedThread>,
        registers: &Registers,
        modules: &mut Modules,
    ) -> bool {
        let is_new = modules.has(position, Purpose::Discovery);
        if is_new {
            self.discover(position, modules);
        }
        if !modules.take(position, Purpose::Sample) {
            return is_new;
        }
        let wants_more = thread.is_none_or(|it| self.sample(position, it, registers, modules));
        let candidate = self.candidates.get_mut(&position).expect("it has had a breakpoint");
        (candidate.visits, self.visits) = (candidate.visits + 1, self.visits + 1);
        let is_cheap = self.visits < BUDGET || candidate.sharing >= Sharing::Intended;
        if wants_more && is_cheap && candidate.visits < VISITS_MAX {
            self.waiting.push(position);
        } else {
            candidate.retired = Some(self.switches);
        }
        true
    }

    /// Replaces the breakpoints that cover a function by those of its candidates.
    fn discover(&mut self, position: u64, modules: &mut Modules) {
        let (module, byte) = modules.at_mut(position);
        let (program, start) = (Arc::clone(&module.program), position - byte.start);
        let function = program.function_at(byte.start).expect("only functions are covered");
        module.clear(&function.range, Purpose::Discovery);
        let known = self.modules.get_mut(&start).expect("it is covered");
        let mut found = vec![(function.entry, Kind::Passage)];
        if known.origin != Origin::Interpreter {
            let effects = sites::find(program.bytes(), &function.range).into_iter();
            found.extend(effects.map(|(offset, effect)| (offset, known.kind(&program, effect))));
            found.retain(|(_, kind)| *kind != Kind::Passage || !self.focus.is_empty());
        }
        for (offset, kind) in found {
            let (is_go, machines, sharing) = (function.is_go, Vec::new(), Sharing::Private);
            self.candidates.insert(
                start + offset,
                Candidate { kind, is_go, visits: 0, retired: None, machines, sharing },
            );
            modules.set(start + offset, Purpose::Sample);
        }
    }

    /// Records a visit. Returns whether another one could tell more.
    fn sample(
        &mut self,
        position: u64,
        thread: &SurveyedThread,
        registers: &Registers,
        modules: &Modules,
    ) -> bool {
        let candidate = self.candidates.get_mut(&position).expect("it has had a breakpoint");
        if !candidate.machines.contains(&thread.machine) {
            candidate.machines.push(thread.machine);
        }
        let (module, offset) = modules.at(position);
        let access = match candidate.kind {
            Kind::Passage if self.modules[&(position - offset)].origin == Origin::Interpreter => {
                candidate.sharing =
                    if thread.has_siblings { Sharing::Interpreter } else { Sharing::Private };
                return !thread.has_siblings;
            }
            Kind::Passage => None,
            Kind::Lock => Some((sites::first_argument(registers, candidate.is_go), true)),
            Kind::Access | Kind::Atomic => {
                let mut code = [0; CODE_SIZE];
                module.read(offset, &mut code);
                super::arch::accesses(&code, registers)
                    .first()
                    .map(|it| (it.range.start, it.writes))
            }
        };
        let Some((address, writes)) = access else { return false };
        let is_ordinary = candidate.kind == Kind::Access;
        let (process, address, sharing) = match thread.shared_offset(address) {
            Some(offset) => (None, offset, Sharing::Intended),
            None if !thread.has_siblings => return false,
            None if is_ordinary && sites::is_on_stack(registers, address) => return false,
            None if is_ordinary => (Some(thread.pid), address, Sharing::Possible),
            None => (Some(thread.pid), address, Sharing::Intended),
        };
        candidate.sharing = candidate.sharing.max(sharing);
        let user = if candidate.is_go { sites::goroutine(registers) } else { thread.tid.into() };
        let uses = self.uses.entry((thread.machine, process, address / WORD)).or_default();
        uses.push(Use { position, user, writes });
        true
    }

    /// Clears all breakpoints.
    pub(super) fn finish(mut self, modules: &mut Modules) -> Survey {
        for uses in self.uses.values() {
            let conflicts =
                |one: &&Use| uses.iter().any(|it| it.user != one.user && (it.writes || one.writes));
            for Use { position, .. } in uses.iter().filter(conflicts) {
                self.candidates.entry(*position).and_modify(|it| it.sharing = Sharing::Observed);
            }
        }
        let mut starts: Vec<u64> =
            self.modules.iter().filter(|it| it.1.is_covered).map(|it| *it.0).collect();
        starts.sort_by_key(|start| modules.at(*start).0.program.hash);
        let mut sites = Vec::new();
        for start in starts {
            let (module, _) = modules.at_mut(start);
            let program = Arc::clone(&module.program);
            for Function { range, .. } in program.functions() {
                let is_covered = module.has(range.start, Purpose::Discovery);
                module.clear(range, if is_covered { Purpose::Discovery } else { Purpose::Sample });
            }
            sites.extend(self.sites(start, &program));
        }
        Survey { sites, unmatched: self.unmatched }
    }

    fn sites(&self, start: u64, program: &Program) -> Vec<Site> {
        let least = if self.focus.is_empty() { Sharing::Interpreter } else { Sharing::Private };
        let all = self.candidates.range(start..start + STRIDE);
        let visited = all.filter(|(_, it)| !it.machines.is_empty() && it.sharing >= least);
        let elf = program.elf();
        let site = |(position, candidate): (&u64, &Candidate)| {
            let function = program.function_at(position - start)?;
            let (name, offset) = match function.name() {
                "" => (None, elf.as_ref()?.address_of(position - start)?),
                name => (Some(name.to_owned()), position - start - function.range.start),
            };
            let nearby = self.candidates.range(position.saturating_sub(NEARBY)..=position + NEARBY);
            Some(Site {
                crowd: nearby.filter(|(_, other)| other.sharing >= candidate.sharing).count()
                    as u32,
                location: CodeLocation::Exact {
                    program: program.file_name().into(),
                    function: name,
                    offset,
                },
                machines: candidate.machines.clone(),
                sharing: candidate.sharing,
                is_own: Origin::of_function(function) == Origin::Own,
                visits: u32::from(candidate.visits).saturating_mul(self.switches)
                    / candidate.retired.unwrap_or(self.switches).max(1),
            })
        };
        visited.filter_map(site).collect()
    }
}

impl Known {
    fn kind(&mut self, program: &Program, effect: Effect) -> Kind {
        let is_lock = match effect {
            Effect::Access => return Kind::Access,
            Effect::Atomic => return Kind::Atomic,
            Effect::CallThrough(slot) => self.lock_slots.contains(&slot),
            Effect::Call(callee) => *self.callees.entry(callee).or_insert_with(|| {
                let slot = sites::plt_slot(program.bytes(), callee);
                slot.is_some_and(|slot| self.lock_slots.contains(&slot))
                    || program.function_at(callee).is_some_and(|it| synchronizes(&it.symbol))
            }),
        };
        if is_lock { Kind::Lock } else { Kind::Passage }
    }
}

fn synchronizes(symbol: &str) -> bool {
    let symbol = symbol.to_ascii_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| symbol.contains(word));
    has(&SYNCHRONIZES) && !has(&ONLY_RELEASES)
}

fn lock_slots(program: &Program) -> BTreeSet<u64> {
    let imports = program.elf().map(|elf| elf.imports()).unwrap_or_default();
    let is_lock = |(_, import): &(u64, Import<'_>)| match import {
        Import::Symbol(symbol) => synchronizes(symbol),
        Import::Own(offset) => {
            program.function_at(*offset).is_some_and(|it| synchronizes(&it.symbol))
        }
    };
    imports.into_iter().filter(is_lock).map(|(slot, _)| slot).collect()
}
