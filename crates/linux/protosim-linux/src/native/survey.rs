//! A *survey* finds the instructions at which threads share memory, by sampling their accesses.
//! Later runs preempt threads there, to provoke race conditions.
//!
//! At first, breakpoints cover all functions. A function that runs is decoded, and keeps them only
//! at its *candidates*: its uses of memory and of locks. Each of those records one visit, and is
//! armed again a few times when another thread runs. The idea of sampling by code, which gives rare
//! instructions the same attention as hot ones, is from `DataCollider` (Erickson et al., OSDI
//! 2010).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use memchr::memmem;
use protosim_kernel::platform::{Registers, SurveyedThread};

use super::arch::{Effect, sites};
use super::code_map::CodeMap;
use super::elf::Import;
use super::mailbox::CODE_SIZE;
use super::module::{Modules, Purpose, STRIDE};
use super::program::{Function, Origin, Program};
use crate::{CodeLocation, Pattern, Sharing, Site, Survey};

/// The most visits that one candidate records.
const VISITS_MAX: u8 = 8;

/// From this visit on, a candidate that uses its thread's own stack is dropped.
const LOCAL_VISITS_MAX: u8 = 2;

/// After this many visits in all, ordinary uses of memory record only their first one.
const BUDGET: usize = 20_000;

/// A loop uses other memory in each round. So a candidate also records this many *repeats* before
/// another thread runs, up to a total that costs about a tenth of a second.
const REPEATS_MAX: u8 = 3;
const REPEATS_BUDGET: usize = 4_000;

/// Sites within this many bytes count towards each other's [`Site::crowd`].
const NEARBY: u64 = 40;

/// Uses of memory conflict within this many bytes.
const WORD: u64 = 8;

/// The name of a function that synchronizes has one of the first, and none of the second.
const SYNCHRONIZES: [&str; 13] = [
    "lock",
    "mutex",
    "atomic",
    "sem_",
    "cond_",
    "sync.",
    "runtime.chan",
    "condvar",
    "condition_variable",
    "cnd_",
    "barrier",
    "mpsc",
    "pthread_once",
];
const ONLY_RELEASES: [&str; 7] = ["unlock", "release", "guard", "drop", "clock", "block", "pool"];

/// The function behind Go's `go` statement.
const SPAWNS_GOROUTINE: &str = "runtime.newproc";

/// The prefixes of further functions by which goroutines interact.
const GO_INTERACTS: [&str; 4] =
    ["runtime.closechan", "runtime.select", "time.(*Timer).", "time.(*Ticker)."];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Access,
    Atomic,
    /// A call that synchronizes on its first argument.
    Lock,
    /// The instruction after a `go` statement, or the entry of a function that it may have started.
    GoroutineStart,
    /// The entry of a function, or any other call.
    Call,
}

/// An instruction that has run, or whose function has.
#[derive(Debug)]
struct Candidate {
    kind: Kind,
    is_go: bool,
    visits: u8,
    /// The number of switches at the instruction's last visit, and its repeats since then.
    last_visit: Option<u32>,
    repeats: u8,
    /// The threads or goroutines that have used memory there.
    threads: BTreeSet<u64>,
    /// The number of switches at which the instruction has lost its breakpoint for good.
    retired: Option<u32>,
    /// The machines that have executed the instruction, by their numbers in the survey.
    machines: Vec<u8>,
    sharing: Sharing,
    variables: Vec<usize>,
}

/// A word of a machine's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Word {
    machine: u8,
    /// `None` for memory that processes share.
    process: Option<u32>,
    /// The word's address, or its offset in shared memory, divided by `WORD`.
    index: u64,
}

#[derive(Clone, Copy, Debug)]
struct Use {
    position: u64,
    /// The thread, or the goroutine.
    thread_id: u64,
    writes: bool,
    /// Whether the word is on that thread's own stack.
    is_local: bool,
}

impl Use {
    const fn conflicts_with(&self, other: &Self) -> bool {
        // A new thread may get the stack of one that has ended.
        if self.is_local && other.is_local {
            return false;
        }
        self.thread_id != other.thread_id && (self.writes || other.writes)
    }
}

/// A module that a surveyed thread has mapped.
#[derive(Debug)]
struct SurveyedModule {
    origin: Origin,
    /// Whether the module's functions have got their initial breakpoints.
    is_covered: bool,
    slots: CallSlots,
    /// Whether the code at each offset that the module calls synchronizes.
    callees: BTreeMap<u64, bool>,
    /// The functions with a `go` statement that have run.
    spawners: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Surveyor {
    /// The code to which the user has restricted the survey. Empty for no restriction.
    focus: Vec<Pattern>,
    /// The patterns of the focus that no program has matched so far.
    unmatched: Vec<Pattern>,
    /// The modules by their first positions.
    modules: BTreeMap<u64, SurveyedModule>,
    /// By position.
    candidates: BTreeMap<u64, Candidate>,
    uses: BTreeMap<Word, Vec<Use>>,
    visits: usize,
    /// Counts the changes of the running thread.
    switches: u32,
    last_machine: u8,
    last_tid: u32,
    /// The positions that get their breakpoints back when another thread runs.
    disarmed: Vec<u64>,
    /// The position that gets its breakpoint back as soon as the thread has passed it.
    repeatable: Option<u64>,
    repeats: usize,
}

impl Surveyor {
    pub(super) fn new(focus: &[Pattern]) -> Self {
        Self { focus: focus.into(), unmatched: focus.into(), ..Self::default() }
    }

    /// Sets the breakpoints for a thread that is about to run.
    pub(super) fn arm(&mut self, thread: &SurveyedThread, map: &CodeMap, modules: &mut Modules) {
        if self.last_machine != thread.machine || self.last_tid != thread.tid {
            self.last_machine = thread.machine;
            self.last_tid = thread.tid;
            self.switches += 1;
            self.repeatable = None;
            for position in self.disarmed.drain(..) {
                modules.set(position, Purpose::Sample);
            }
        }

        // A lone thread without shared memory cannot race.
        if !thread.has_siblings && thread.shared.is_empty() && self.focus.is_empty() {
            return;
        }

        for (_, positions) in map.copies(&(0..u64::MAX)) {
            let module = modules.module_mut(positions.start);
            let surveyed =
                self.modules.entry(positions.start / STRIDE * STRIDE).or_insert_with(|| {
                    SurveyedModule {
                        origin: module.origin(),
                        is_covered: false,
                        slots: CallSlots::default(),
                        callees: BTreeMap::new(),
                        spawners: BTreeSet::new(),
                    }
                });
            let least = if thread.has_siblings { Origin::Interpreter } else { Origin::Library };
            if surveyed.origin < least || surveyed.is_covered {
                continue;
            }
            surveyed.is_covered = true;

            let program = Arc::clone(&module.program);
            surveyed.slots = CallSlots::of(&program);
            let mut functions = Vec::new();
            if self.focus.is_empty() {
                functions.extend(
                    program.functions().iter().filter(|function| !Origin::is_runtime(function)),
                );
            }
            for pattern in &self.focus {
                let found = program.find(pattern);
                if !found.is_empty() {
                    self.unmatched.retain(|other| other != pattern);
                }
                functions.extend(found.into_iter().map(|(function, _)| function));
            }
            for function in &functions {
                module.set(&function.range, Purpose::Discovery);
            }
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
        let wants_more =
            thread.is_none_or(|thread| self.sample(position, thread, registers, modules));
        let candidate = self.candidates.get_mut(&position).expect("it has had a breakpoint");
        if let Some(passed) = self.repeatable.take() {
            modules.set(passed, Purpose::Sample);
        }
        let is_repeat = candidate.last_visit.replace(self.switches) == Some(self.switches);
        candidate.repeats = if is_repeat { candidate.repeats + 1 } else { 0 };
        let may_repeat = candidate.kind == Kind::Access && candidate.repeats < REPEATS_MAX;
        let repeatable =
            (wants_more && may_repeat && self.repeats < REPEATS_BUDGET).then_some(position);
        if is_repeat {
            self.repeats += 1;
            self.repeatable = repeatable;
            return true;
        }

        candidate.visits += 1;
        self.visits += 1;
        let is_cheap = self.visits < BUDGET || candidate.sharing >= Sharing::Intended;
        if wants_more && is_cheap && candidate.visits < VISITS_MAX {
            self.disarmed.push(position);
            self.repeatable = repeatable;
        } else {
            candidate.retired = Some(self.switches);
        }
        true
    }

    /// Replaces the breakpoints that cover a function by those of its candidates.
    fn discover(&mut self, position: u64, modules: &mut Modules) {
        let (module, byte) = modules.at_mut(position);
        let program = Arc::clone(&module.program);
        let start = position - byte.start;
        let function = program.function_at(byte.start).expect("only functions are covered");
        module.clear(&function.range, Purpose::Discovery);
        let surveyed = self.modules.get_mut(&start).expect("it is covered");
        let mut found = vec![(function.entry, surveyed.kind_of_entry(function))];
        if surveyed.origin != Origin::Interpreter {
            let effects = sites::find(program.bytes(), &function.range).into_iter();
            for (offset, effect) in effects.as_slice() {
                if function.is_go && spawns(&program, effect) {
                    surveyed.spawners.insert(function.symbol.clone());
                    let next =
                        sites::next_instruction(program.bytes(), &function.range, offset + 1);
                    found.extend(next.map(|offset| (offset, Kind::GoroutineStart)));
                }
            }
            found.extend(effects.map(|(offset, effect)| (offset, surveyed.kind(&program, effect))));
            if self.focus.is_empty() {
                found.retain(|(_, kind)| *kind != Kind::Call);
            }
        }

        // Of two kinds for one instruction, the later one wins.
        found.sort_by_key(|(_, kind)| *kind == Kind::GoroutineStart);
        for (offset, kind) in found {
            let candidate = Candidate {
                kind,
                is_go: function.is_go,
                visits: 0,
                last_visit: None,
                repeats: 0,
                threads: BTreeSet::new(),
                retired: None,
                machines: Vec::new(),
                sharing: Sharing::Private,
                variables: Vec::new(),
            };
            self.candidates.insert(start + offset, candidate);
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
            Kind::Call if self.modules[&(position - offset)].origin == Origin::Interpreter => {
                candidate.sharing =
                    if thread.has_siblings { Sharing::Interpreter } else { Sharing::Private };
                return !thread.has_siblings;
            }
            Kind::Call => None,
            Kind::GoroutineStart => {
                candidate.sharing = Sharing::Intended;
                return true;
            }
            Kind::Lock => Some((sites::first_argument(registers, candidate.is_go), true)),
            Kind::Access | Kind::Atomic => {
                let mut code = [0; CODE_SIZE];
                module.read(offset, &mut code);
                super::arch::accesses(&code, registers)
                    .first()
                    .map(|access| (access.range.start, access.writes))
            }
        };

        let Some((address, writes)) = access else { return false };
        let is_ordinary = candidate.kind == Kind::Access;
        let is_local = is_ordinary && sites::is_on_stack(registers, address);
        let (process, address, sharing) = match thread.shared_offset(address) {
            Some(offset) => (None, offset, Sharing::Intended),
            // The same code may run again when the process has started its threads.
            None if !thread.has_siblings => return candidate.sharing > Sharing::Private,
            // A test often passes one of its local variables to its threads.
            None if is_local => (Some(thread.pid), address, Sharing::Private),
            None if is_ordinary => (Some(thread.pid), address, Sharing::Possible),
            None => (Some(thread.pid), address, Sharing::Intended),
        };

        candidate.sharing = candidate.sharing.max(sharing);
        let thread_id =
            if candidate.is_go { sites::goroutine(registers) } else { thread.tid.into() };
        candidate.threads.insert(thread_id);
        let word = Word { machine: thread.machine, process, index: address / WORD };
        let uses = self.uses.entry(word).or_default();
        uses.push(Use { position, thread_id, writes, is_local });
        !is_local || candidate.visits < LOCAL_VISITS_MAX
    }

    /// See [`crate::Host::survey_is_interpreted`].
    pub(super) fn is_interpreted(&self, modules: &Modules) -> bool {
        // Python itself links libraries such as Expat.
        let is_extension = |(start, module): (&u64, &SurveyedModule)| {
            let is_of_system = modules.module(*start).program.name.starts_with("/usr/lib/");
            module.origin == Origin::Own && !is_of_system
        };
        self.uses.is_empty()
            && !self.modules.iter().any(is_extension)
            && self.candidates.values().any(|candidate| candidate.sharing == Sharing::Interpreter)
    }

    /// Clears all breakpoints, and returns the sites that were visited.
    pub(super) fn finish(mut self, modules: &mut Modules) -> Survey {
        for (variable, uses) in self.uses.values().enumerate() {
            let conflicts = |one: &&Use| uses.iter().any(|other| one.conflicts_with(other));
            for Use { position, .. } in uses.iter().filter(conflicts) {
                let candidate = self.candidates.get_mut(position).expect("it has been sampled");
                candidate.sharing = Sharing::Observed;
                if candidate.variables.last() != Some(&variable) {
                    candidate.variables.push(variable);
                }
            }
        }

        // Positions depend on the order in which programs were loaded, and the result must not.
        let covered = self.modules.iter().filter(|(_, module)| module.is_covered);
        let mut starts: Vec<u64> = covered.map(|(start, _)| *start).collect();
        starts.sort_by_key(|start| modules.module(*start).program.hash);
        let mut sites = Vec::new();

        for start in starts {
            let module = modules.module_mut(start);
            let program = Arc::clone(&module.program);
            for Function { range, .. } in program.functions() {
                let is_covered = module.has(range.start, Purpose::Discovery);
                module.clear(range, if is_covered { Purpose::Discovery } else { Purpose::Sample });
            }
            sites.extend(self.sites(start, &program));
        }
        Survey { sites, unmatched: self.unmatched, ..Survey::default() }
    }

    fn sites(&self, start: u64, program: &Program) -> Vec<Site> {
        let least = if self.focus.is_empty() { Sharing::Interpreter } else { Sharing::Private };
        let all = self.candidates.range(start..start + STRIDE);
        let visited = all
            .filter(|(_, candidate)| !candidate.machines.is_empty() && candidate.sharing >= least);
        let elf = program.elf();
        let site = |(position, candidate): (&u64, &Candidate)| {
            let function = program.function_at(position - start)?;
            let origin = Origin::of_function(function);
            if origin == Origin::Runtime && self.focus.is_empty() {
                return None;
            }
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
                variables: candidate.variables.clone(),
                threads: candidate.threads.len(),
                synchronizes: matches!(candidate.kind, Kind::Lock | Kind::Atomic),
                is_own: origin == Origin::Own,
                // Extrapolate from the part of the survey in which it had a breakpoint.
                visits: u32::from(candidate.visits).saturating_mul(self.switches)
                    / candidate.retired.unwrap_or(self.switches).max(1),
            })
        };
        visited.filter_map(site).collect()
    }
}

impl SurveyedModule {
    /// Go wraps the call of a `go` statement in a closure, which is named after its parent.
    fn kind_of_entry(&self, Function { symbol, .. }: &Function) -> Kind {
        let mut parents = symbol.match_indices('.').map(|(end, _)| &symbol[..end]);
        if parents.any(|parent| self.spawners.contains(parent)) {
            Kind::GoroutineStart
        } else {
            Kind::Call
        }
    }

    fn kind(&mut self, program: &Program, effect: Effect) -> Kind {
        let is_lock = match effect {
            Effect::Access => return Kind::Access,
            Effect::Atomic => return Kind::Atomic,
            Effect::CallThrough(slot) => self.slots.is_lock(program, slot),
            Effect::Call(callee) => *self.callees.entry(callee).or_insert_with(|| {
                let slot = sites::plt_slot(program.bytes(), callee);
                slot.is_some_and(|slot| self.slots.is_lock(program, slot))
                    || program
                        .function_at(callee)
                        .is_some_and(|function| synchronizes(&function.symbol))
            }),
        };
        if is_lock { Kind::Lock } else { Kind::Call }
    }
}

fn spawns(program: &Program, effect: &Effect) -> bool {
    let Effect::Call(callee) = effect else { return false };
    program.function_at(*callee).is_some_and(|function| function.symbol == SPAWNS_GOROUTINE)
}

fn synchronizes(symbol: &str) -> bool {
    if GO_INTERACTS.iter().any(|prefix| symbol.starts_with(prefix)) {
        return true;
    }
    let symbol = symbol.to_ascii_lowercase();
    let has = |words: &[&str]| {
        words.iter().any(|word| memmem::find(symbol.as_bytes(), word.as_bytes()).is_some())
    };
    has(&SYNCHRONIZES) && !has(&ONLY_RELEASES)
}

/// The slots of a module's global offset table, through which it calls functions.
#[derive(Debug, Default)]
struct CallSlots {
    /// The offsets of the slots whose function is in another module, and synchronizes.
    foreign_locks: BTreeSet<u64>,
    /// The offset of the module's own function in each slot. A Rust program has many thousands of
    /// these and calls few, so their names are read only on demand.
    own_functions: BTreeMap<u64, u64>,
}

impl CallSlots {
    fn of(program: &Program) -> Self {
        let mut foreign_locks = BTreeSet::new();
        let mut own_functions = Vec::new();
        for (slot, import) in program.elf().map(|elf| elf.imports()).unwrap_or_default() {
            match import {
                Import::Own(offset) => own_functions.push((slot, offset)),
                Import::Symbol(symbol) if synchronizes(symbol) => {
                    foreign_locks.insert(slot);
                }
                Import::Symbol(_) => {}
            }
        }
        Self { foreign_locks, own_functions: BTreeMap::from_iter(own_functions) }
    }

    /// Whether a call through this slot synchronizes.
    fn is_lock(&self, program: &Program, slot: u64) -> bool {
        let own = self.own_functions.get(&slot).and_then(|offset| program.function_at(*offset));
        self.foreign_locks.contains(&slot)
            || own.is_some_and(|function| synchronizes(&function.symbol))
    }
}
