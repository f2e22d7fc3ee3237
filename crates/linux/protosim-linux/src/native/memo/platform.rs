//! A platform that executes only what its host does not remember.
//!
//! It sits between the simulated kernel and the real [`Processes`]. Their *state* is a hash of all
//! requests so far. While the [`Memo`] knows the replies, requests only join a *backlog*. At the
//! first unknown one, the processes *catch up*: they execute the backlog from their latest
//! checkpoint on. During the *playback* of a cached boot, there are neither processes nor a
//! backlog.
//!
//! A *checkpoint* is a stopped copy of the processes after a turn, and the *archive* is the file of
//! a cached boot.

use std::cell::RefCell;
use std::hash::Hash;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use protosim_kernel::Platform;
use protosim_kernel::platform::{
    self, Access, Backing, Change, Failure, HostFile, Location, PlaceId, Probe, Registers, Runtime,
    Space, Trap, Turn,
};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::debug;

use super::request::{Effects, Ending, Frame, Request, decode, encode, ending};
use super::{Archive, Key, Memo};
use crate::native::platform::Processes;
use crate::{SpinLoop, coarse_time};

/// Catching up leaves a checkpoint after this much work. It doubles with each one.
const CHECKPOINT_WORK: Duration = Duration::from_millis(24);

/// The last turn of catching up leaves a checkpoint after only this much work, because other runs
/// are likely to diverge there too.
const LAST_CHECKPOINT_WORK: Duration = Duration::from_millis(8);

/// A spin loop that takes longer to find may be a computation, so later commands judge it again.
const SURE_SPIN: Duration = Duration::from_secs(1);

/// The most bytes of a backlog.
const BACKLOG_MAX: usize = 64 << 20;

/// The remembered result of a thread's turn.
#[derive(Clone, Copy, Debug)]
struct Outcome {
    state: Key,
    ending: Ending,
}

/// An entry of the backlog.
#[derive(Debug)]
struct Deferred {
    request: Request,
    /// Only for a request that runs a thread.
    outcome: Option<Outcome>,
}

/// The kernel does not depend on `serde`.
#[derive(Serialize, serde::Deserialize)]
#[serde(remote = "Runtime")]
enum RuntimeDef {
    Go { preempt_flag: u64 },
    Python,
    Java,
    Ruby,
    Dotnet,
}

#[derive(Serialize, serde::Deserialize)]
struct StoredRuntime(#[serde(with = "RuntimeDef")] Runtime);

#[derive(Debug)]
pub(in crate::native) struct Memoized {
    memo: Rc<RefCell<Memo>>,
    processes: Processes,
    /// What the processes have not done yet.
    backlog: Vec<Deferred>,
    /// An estimate in bytes.
    backlog_size: usize,
    /// The state of the processes after the backlog.
    state: Key,
    /// The newest address space, including those that exist only in the backlog.
    last_space: Space,
}

impl Memoized {
    pub(in crate::native) fn new(memo: &Rc<RefCell<Memo>>, processes: Processes) -> Self {
        let state = memo.borrow_mut().archive.as_mut().map(Archive::new_machine);
        let state = state.unwrap_or_else(|| memo.borrow_mut().new_state());
        Self {
            memo: Rc::clone(memo),
            processes,
            backlog: Vec::new(),
            backlog_size: 0,
            state,
            last_space: Space(0),
        }
    }

    fn is_playback(&self) -> bool {
        self.memo.borrow().archive.as_ref().is_some_and(Archive::is_playback)
    }

    /// Whether requests are looked up and recorded at the moment.
    fn remembers(&self) -> bool {
        let memo = self.memo.borrow();
        (memo.is_on || memo.archive.is_some())
            && (self.is_playback() || self.processes.is_repeatable())
    }

    fn defer(&mut self, request: Request, outcome: Option<Outcome>) {
        if !self.is_playback() {
            self.backlog_size += request.size();
            self.backlog.push(Deferred { request, outcome });
        }
        if self.backlog_size > BACKLOG_MAX {
            self.catch_up();
        }
    }

    /// The processes, for a change that is not remembered.
    fn directly(&mut self) -> &mut Processes {
        self.catch_up();
        self.state = self.memo.borrow_mut().new_state();
        &mut self.processes
    }

    /// Takes a request without a reply.
    fn send(&mut self, request: Request) {
        if self.remembers() {
            self.state = Key::of(&(self.state, &request));
            self.defer(request, None);
        } else {
            request.execute(self.directly());
        }
    }

    /// Predicts the number that the processes will give to the new address space.
    fn add_space(&mut self, request: Request) -> Space {
        self.send(request);
        self.last_space.0 += 1;
        self.last_space
    }

    /// Answers a question that changes nothing. `None` if the archive is stale.
    fn ask(
        &mut self,
        question: impl Hash,
        answer: impl FnOnce(&mut Processes) -> Vec<u8>,
    ) -> Option<Vec<u8>> {
        let key = self.remembers().then(|| Key::of(&(self.state, "question", question)));
        if let Some(key) = key
            && let Some(reply) = self.memo.borrow_mut().get(key)
        {
            return Some(reply);
        }

        if self.is_playback() {
            return None;
        }

        self.catch_up();
        let reply = answer(&mut self.processes);
        // The processes may have failed meanwhile.
        if let Some(key) = key
            && self.remembers()
        {
            self.memo.borrow_mut().insert(key, &reply);
        }
        Some(reply)
    }

    /// As [`Self::ask`], for a value.
    fn query<T: Serialize + DeserializeOwned + Default>(
        &mut self,
        question: impl Hash,
        answer: impl FnOnce(&mut Processes) -> T,
    ) -> T {
        let reply = self.ask(question, |processes| encode(&answer(processes)));
        reply.map(|reply| decode(&reply)).unwrap_or_default()
    }

    /// As [`Self::ask`], for the contents of memory.
    fn fill(
        &mut self,
        source: impl Hash,
        bytes: &mut [u8],
        read: impl Fn(&mut Processes, &mut [u8]),
    ) {
        self.count_copy(bytes);
        if !self.remembers() {
            self.catch_up();
            return read(&mut self.processes, bytes);
        }

        let reply = self.ask((source, bytes.len()), |processes| {
            read(processes, bytes);
            bytes.to_vec()
        });
        if let Some(reply) = reply {
            bytes.copy_from_slice(&reply);
        }
    }

    fn count_copy(&self, bytes: &[u8]) {
        self.processes.pool.tally.count(|usage| usage.copied_bytes += bytes.len() as u64);
    }

    /// Executes a turn, unless its result is known.
    fn recall_or_run(&mut self, space: Space, registers: &mut Registers, turn: &mut Turn) -> Trap {
        // A survey must see the real execution.
        if !self.remembers() || turn.surveyed.is_some() {
            return self.directly().run(space, registers, turn);
        }

        // Each host has its own numbers for code locations.
        let host = (!turn.tripwires.is_empty()).then(|| self.memo.borrow().host);
        let before = *registers;
        let spin_loops = self.processes.code.borrow().spin_loops.len();
        let request = Request::Run(space, Box::new((before, turn.clone())));
        self.state = Key::of(&(self.state, &request, host, spin_loops));
        let known = self.memo.borrow_mut().get(self.state);
        if let Some(reply) = known {
            let mut effects: Effects = decode(&reply);
            if let Some((path, offset)) = effects.spin_loop.take() {
                self.processes.code.borrow_mut().add_spin_loop(SpinLoop { path, offset });
            }
            let trap = effects.apply(registers, turn);
            self.defer(
                request,
                Some(Outcome { state: self.state, ending: ending(registers, turn) }),
            );
            return trap;
        }

        if self.is_playback() {
            return Trap::Failed(Failure::Diverged);
        }
        self.catch_up();
        let began = coarse_time();
        let trap = self.processes.run(space, registers, turn);
        if self.remembers() {
            let mut effects = Effects::new(trap.clone(), [&before, registers], turn);
            let found = self.processes.code.borrow().spin_loops.get(spin_loops).cloned();
            if found.is_some()
                && coarse_time() - began > SURE_SPIN
                && let Some(archive) = &mut self.memo.borrow_mut().archive
            {
                archive.give_up(&"one of its spin loops may be a long computation");
            }
            effects.spin_loop = found.map(|found| (found.path, found.offset));
            self.memo.borrow_mut().insert(self.state, &encode(&effects));
        }
        trap
    }

    /// Works off the backlog.
    fn catch_up(&mut self) {
        if self.backlog.is_empty() {
            return;
        }
        self.backlog_size = 0;
        let memo = &mut *self.memo.borrow_mut();
        let processes = &mut self.processes;

        // Skip everything up to the latest turn that has a checkpoint.
        for index in (0..self.backlog.len()).rev() {
            if let Some(outcome) = self.backlog[index].outcome
                && let Some(checkpoint) = memo.checkpoint(outcome.state)
            {
                *processes = checkpoint;
                self.backlog.drain(..=index);
                break;
            }
        }

        let last_turn = self.backlog.iter().rposition(|deferred| deferred.outcome.is_some());
        let mut since = coarse_time();
        let mut work = CHECKPOINT_WORK;
        for (index, deferred) in std::mem::take(&mut self.backlog).into_iter().enumerate() {
            let Some(ending) = deferred.request.execute(processes) else { continue };
            let Some(expected) = deferred.outcome else { continue };

            let enough = if last_turn == Some(index) { LAST_CHECKPOINT_WORK } else { work };
            if ending != expected.ending || processes.has_failed() {
                if !processes.has_failed() {
                    debug!(?ending, ?expected.ending, "a turn did not repeat: clearing the memo");
                }
                processes.fail(Failure::Diverged);
                memo.clear();
            } else if coarse_time() - since >= enough {
                memo.add_checkpoint(expected.state, processes);
                since = coarse_time();
                work *= 2;
            }
        }
    }

    /// Takes the processes from the archive, or puts them there.
    fn use_archive(&mut self) {
        let Memo { archive: Some(archive), files, .. } = &mut *self.memo.borrow_mut() else {
            return;
        };
        let key = Key::of(&(self.state, "image"));
        let processes = &mut self.processes;
        if archive.is_playback() {
            if let Some(image) = archive.get(key)
                && let Err(error) = processes.restore(decode(&image), archive)
            {
                archive.give_up(&format_args!("cannot restore the processes: {error}"));
            }
        } else if archive.is_worth_keeping() {
            match processes.save(archive, files.keys()) {
                Ok(image) => archive.insert(key, &encode(&image)),
                Err(error) => archive.give_up(&format_args!("cannot save the processes: {error}")),
            }
        } else {
            archive.give_up(&Archive::TOO_FAST);
        }
    }
}

impl Platform for Memoized {
    fn create(&mut self) -> Space {
        self.add_space(Request::Create)
    }

    fn end_start(&mut self, space: Space) {
        self.send(Request::EndStart(space));
    }

    fn fork(&mut self, space: Space) -> Space {
        self.add_space(Request::Fork(space))
    }

    fn destroy(&mut self, space: Space) {
        self.send(Request::Destroy(space));
    }

    fn change(&mut self, space: Space, range: Range<u64>, change: Change) {
        // Of all that a program can see, only mapped files do not pass through the kernel.
        if let Change::Map { backing: Backing::Host(path, _), protection, .. } = &change
            && let Memo { archive: Some(_), files, .. } = &mut *self.memo.borrow_mut()
        {
            let version = files.entry(path.clone()).or_insert_with(|| Key::of_file(path));
            self.state = Key::of(&(self.state, version));
            self.processes.announce(path, *protection);
        }
        self.send(Request::Change(space, Box::new((range, change))));
    }

    fn read(&mut self, space: Space, address: u64, bytes: &mut [u8]) {
        self.fill(("read", space, address), bytes, |processes, bytes| {
            processes.read(space, address, bytes)
        });
    }

    fn write(&mut self, space: Space, address: u64, bytes: &[u8]) {
        self.count_copy(bytes);
        if !self.remembers() {
            return self.directly().write(space, address, bytes);
        }
        self.send(Request::Write(space, address, bytes.into()));
    }

    fn vector_size(&self) -> u64 {
        self.processes.vector_size()
    }

    fn save_vectors(&mut self, space: Space, address: u64) {
        self.send(Request::SaveVectors(space, address));
    }

    fn load_vectors(&mut self, space: Space, address: Option<u64>) {
        self.send(Request::LoadVectors(space, address));
    }

    fn run(&mut self, space: Space, registers: &mut Registers, turn: &mut Turn) -> Trap {
        let trap = self.recall_or_run(space, registers, turn);
        self.processes.pool.tally.count(|usage| {
            usage.turns += 1;
            usage.syscalls += u64::from(matches!(trap, Trap::Call));
        });
        trap
    }

    fn probe(
        &mut self,
        space: Space,
        registers: &mut Registers,
        turn: &mut Turn,
        probe: &mut Probe<'_>,
    ) -> Option<Trap> {
        self.directly().probe(space, registers, turn, probe)
    }

    fn accesses(&mut self, space: Space, registers: &Registers) -> Vec<Access> {
        let all = self.query(("accesses", space, registers), |processes| {
            let all = processes.accesses(space, registers).into_iter();
            Vec::from_iter(all.map(|access| (access.range, access.reads, access.writes)))
        });
        all.into_iter().map(|(range, reads, writes)| Access { range, reads, writes }).collect()
    }

    fn stack(&mut self, space: Space, registers: &Registers) -> Vec<Location> {
        let host = self.memo.borrow().host;
        let frames = self.query(("stack", space, registers, host), |processes| {
            Vec::from_iter(processes.stack(space, registers).into_iter().map(Frame))
        });
        frames.into_iter().map(|Frame(location)| location).collect()
    }

    fn describe(&self, stack: &[Location]) -> Vec<platform::Frame> {
        self.processes.describe(stack)
    }

    fn variable(&mut self, space: Space, address: u64) -> Option<String> {
        self.query(("variable", space, address), |processes| processes.variable(space, address))
    }

    fn export(&mut self, space: Space, name: &str) -> Option<u64> {
        self.query(("export", space, name), |processes| processes.export(space, name))
    }

    fn runtime(&mut self, space: Space) -> Option<Runtime> {
        let ask = |processes: &mut Processes| processes.runtime(space).map(StoredRuntime);
        self.query(("runtime", space), ask).map(|StoredRuntime(runtime)| runtime)
    }

    fn place(&mut self, name: &str) -> PlaceId {
        self.processes.place(name)
    }

    fn read_shared(&mut self, offset: u64, bytes: &mut [u8]) {
        self.fill(("shared", offset), bytes, |processes, bytes| {
            processes.read_shared(offset, bytes)
        });
    }

    fn write_shared(&mut self, offset: u64, bytes: &[u8]) {
        self.count_copy(bytes);
        self.send(Request::WriteShared(offset, bytes.into()));
    }

    fn clear_shared(&mut self, range: Range<u64>) {
        self.send(Request::ClearShared(range));
    }

    fn dirty_shared(&mut self, range: Range<u64>) -> Vec<Range<u64>> {
        self.query(("dirty", range.clone()), |processes| processes.dirty_shared(range))
    }

    fn acknowledge_dirty(&mut self, range: Range<u64>) {
        self.send(Request::AcknowledgeDirty(range));
    }

    fn host_file(&mut self, path: &str) -> Option<HostFile> {
        self.processes.host_file(path)
    }

    fn host_permissions(&mut self, path: &str) -> Option<protosim_kernel::Permissions> {
        self.processes.host_permissions(path)
    }

    fn host_directory(&mut self, path: &str) -> Vec<String> {
        self.processes.host_directory(path)
    }

    fn read_host(&mut self, path: &str, offset: u64, bytes: &mut [u8]) -> Option<usize> {
        self.processes.read_host(path, offset, bytes)
    }

    fn duplicate(&mut self) -> Box<dyn Platform> {
        self.catch_up();
        self.use_archive();
        let memo = Rc::clone(&self.memo);
        let processes = self.processes.copy();
        Box::new(Self { memo, processes, backlog: Vec::new(), ..*self })
    }
}
