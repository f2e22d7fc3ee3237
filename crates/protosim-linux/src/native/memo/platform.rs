//! A platform that executes only what its host does not remember.

use std::cell::RefCell;
use std::hash::Hash;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use protosim_kernel::Platform;
use protosim_kernel::platform::{
    Access, Backing, Change, Failure, HostFile, Location, PlaceId, Probe, Registers, Space, Trap,
    Turn,
};

use super::request::{Effects, Ending, Frame, Request, decode, encode, ending};
use super::{Archive, Key, Memo};
use crate::native::platform::Processes;
use crate::{SpinLoop, coarse_time};

/// Catching up leaves a checkpoint after this much work. It doubles with each one.
const CHECKPOINT_WORK: Duration = Duration::from_millis(24);

/// The same for its last turn, where other runs are likely to part too.
const LAST_CHECKPOINT_WORK: Duration = Duration::from_millis(8);

#[derive(Debug)]
pub(in crate::native) struct Memoized {
    memo: Rc<RefCell<Memo>>,
    processes: Processes,
    /// What the processes have not done yet. A turn has the state that follows it.
    backlog: Vec<(Request, Option<Box<(Key, Ending)>>)>,
    /// Their state after the backlog.
    state: Key,
    last_space: Space,
}

impl Memoized {
    pub(in crate::native) fn new(memo: &Rc<RefCell<Memo>>, processes: Processes) -> Self {
        let state = memo.borrow_mut().archive.as_mut().map(Archive::new_machine);
        let state = state.unwrap_or_else(|| memo.borrow_mut().new_state());
        Self { memo: Rc::clone(memo), processes, backlog: Vec::new(), state, last_space: Space(0) }
    }

    fn remembers(&self) -> bool {
        let memo = self.memo.borrow();
        (memo.is_on || memo.archive.is_some()) && self.processes.is_repeatable()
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
            self.backlog.push((request, None));
        } else {
            request.execute(self.directly());
        }
    }

    fn add_space(&mut self, request: Request) -> Space {
        self.send(request);
        self.last_space.0 += 1;
        self.last_space
    }

    /// Answers a question that changes nothing.
    fn ask(
        &mut self,
        question: impl Hash,
        answer: impl FnOnce(&mut Processes) -> Vec<u8>,
    ) -> Vec<u8> {
        let key = self.remembers().then(|| Key::of(&(self.state, "question", question)));
        key.and_then(|key| self.memo.borrow_mut().get(key)).unwrap_or_else(|| {
            self.catch_up();
            let reply = answer(&mut self.processes);
            if let Some(key) = key.filter(|_| self.remembers()) {
                self.memo.borrow_mut().insert(key, &reply);
            }
            reply
        })
    }

    /// As [`Self::ask`], for the contents of memory.
    fn fill(
        &mut self,
        place: impl Hash,
        bytes: &mut [u8],
        read: impl Fn(&mut Processes, &mut [u8]),
    ) {
        if !self.remembers() {
            self.catch_up();
            return read(&mut self.processes, bytes);
        }
        let reply = self.ask((place, bytes.len()), |processes| {
            read(processes, bytes);
            bytes.to_vec()
        });
        bytes.copy_from_slice(&reply);
    }

    /// Works off the backlog.
    fn catch_up(&mut self) {
        if self.backlog.is_empty() {
            return;
        }
        let (memo, processes) = (&mut *self.memo.borrow_mut(), &mut self.processes);
        let mut latest_first = self.backlog.iter().enumerate().rev();
        if let Some((done, checkpoint)) = latest_first
            .find_map(|(index, (_, turn))| Some((index, memo.checkpoint(turn.as_ref()?.0)?)))
        {
            *processes = checkpoint;
            self.backlog.drain(..=done);
        }
        let last = self.backlog.iter().rposition(|(_, turn)| turn.is_some());
        let (mut since, mut work) = (coarse_time(), CHECKPOINT_WORK);
        for (index, (request, turn)) in std::mem::take(&mut self.backlog).into_iter().enumerate() {
            let Some((ending, turn)) = request.execute(processes).zip(turn) else { continue };
            let (state, expected) = *turn;
            let enough = if last == Some(index) { LAST_CHECKPOINT_WORK } else { work };
            if ending != expected || processes.has_failed() {
                processes.fail(Failure::Diverged);
                memo.archive.iter_mut().for_each(Archive::discard);
                memo.clear();
            } else if coarse_time() - since >= enough {
                memo.add_checkpoint(state, processes);
                (since, work) = (coarse_time(), 2 * work);
            }
        }
    }

    /// Takes the processes from the archive, or else puts them there.
    fn use_archive(&mut self) -> Option<()> {
        let (key, memo) = (Key::of(&(self.state, "image")), Rc::clone(&self.memo));
        let image = memo.borrow_mut().archive.as_mut()?.get(key).map(decode);
        if image.is_none() {
            self.catch_up();
        }
        let Memo { archive: Some(archive), files, .. } = &mut *memo.borrow_mut() else {
            return None;
        };
        match image {
            Some(image) => {
                self.backlog = Vec::new();
                self.processes.restore(image, archive);
            }
            None if archive.is_worth_keeping() => {
                match self.processes.save(archive, files.keys()) {
                    Some(image) => archive.insert(key, &encode(&image)),
                    None => archive.discard(),
                }
            }
            None => archive.discard(),
        }
        self.processes.has_failed().then(|| archive.discard())
    }
}

impl Platform for Memoized {
    fn create(&mut self) -> Space {
        self.add_space(Request::Create)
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
        self.fill(("read", space, address), bytes, |it, bytes| it.read(space, address, bytes));
    }

    fn write(&mut self, space: Space, address: u64, bytes: &[u8]) {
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
        if !self.remembers() || turn.surveyed.is_some() {
            return self.directly().run(space, registers, turn);
        }
        // Each host has its own numbers for places.
        let host = (!turn.tripwires.is_empty()).then(|| self.memo.borrow().host);
        let (before, spin_loops) = (*registers, self.processes.code.borrow().spin_loops.len());
        let request = Request::Run(space, Box::new((before, turn.clone())));
        self.state = Key::of(&(self.state, &request, host, spin_loops));
        if let Some(reply) = self.memo.borrow_mut().get(self.state) {
            let mut effects: Effects = decode(&reply);
            if let Some((path, offset)) = effects.spin_loop.take() {
                self.processes.code.borrow_mut().add_spin_loop(SpinLoop { path, offset });
            }
            let trap = effects.apply(registers, turn);
            self.backlog.push((request, Some(Box::new((self.state, ending(registers, turn))))));
            return trap;
        }
        self.catch_up();
        let trap = self.processes.run(space, registers, turn);
        if self.remembers() {
            let mut effects = Effects::new(trap.clone(), [&before, registers], turn);
            let found = self.processes.code.borrow().spin_loops.get(spin_loops).cloned();
            effects.spin_loop = found.map(|found| (found.path, found.offset));
            self.memo.borrow_mut().insert(self.state, &encode(&effects));
        }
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
        let reply = self.ask(("accesses", space, registers), |processes| {
            let all = processes.accesses(space, registers).into_iter();
            encode(&Vec::from_iter(all.map(|it| (it.range, it.reads, it.writes))))
        });
        let all = decode::<Vec<_>>(&reply).into_iter();
        all.map(|(range, reads, writes)| Access { range, reads, writes }).collect()
    }

    fn stack(&mut self, space: Space, registers: &Registers) -> Vec<Location> {
        let host = self.memo.borrow().host;
        let reply = self.ask(("stack", space, registers, host), |processes| {
            encode(&Vec::from_iter(processes.stack(space, registers).into_iter().map(Frame)))
        });
        decode::<Vec<Frame>>(&reply).into_iter().map(|frame| frame.0).collect()
    }

    fn describe(&self, stack: &[Location]) -> Vec<String> {
        self.processes.describe(stack)
    }

    fn export(&mut self, space: Space, name: &str) -> Option<u64> {
        decode(&self.ask(("export", space, name), |it| encode(&it.export(space, name))))
    }

    fn place(&mut self, name: &str) -> PlaceId {
        self.processes.place(name)
    }

    fn read_shared(&mut self, offset: u64, bytes: &mut [u8]) {
        self.fill(("shared", offset), bytes, |it, bytes| it.read_shared(offset, bytes));
    }

    fn write_shared(&mut self, offset: u64, bytes: &[u8]) {
        self.send(Request::WriteShared(offset, bytes.into()));
    }

    fn clear_shared(&mut self, range: Range<u64>) {
        self.send(Request::ClearShared(range));
    }

    fn used_shared(&mut self, range: Range<u64>) -> Vec<Range<u64>> {
        decode(&self.ask(("used", range.clone()), |it| encode(&it.used_shared(range))))
    }

    fn host_file(&mut self, path: &str) -> Option<HostFile> {
        self.processes.host_file(path)
    }

    fn host_directory(&mut self, path: &str) -> Vec<String> {
        self.processes.host_directory(path)
    }

    fn read_host(&mut self, path: &str, offset: u64, bytes: &mut [u8]) -> Option<usize> {
        self.processes.read_host(path, offset, bytes)
    }

    fn duplicate(&mut self) -> Box<dyn Platform> {
        self.use_archive();
        self.catch_up();
        let (memo, processes) = (Rc::clone(&self.memo), self.processes.copy());
        Box::new(Self { memo, processes, backlog: Vec::new(), ..*self })
    }
}
