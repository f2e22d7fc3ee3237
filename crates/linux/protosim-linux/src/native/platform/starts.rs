//! Skips the start of a program that has started in the same way before.
//!
//! Until a new process maps shared memory, it is a function of the kernel's requests to it alone.
//! So a hash of these requests names its *state*. While the replies for that state are known,
//! requests only join a *backlog*. At the first new request, or at the end of the start, the process
//! *catches up*: it is forked from the latest saved state, and executes the rest of the backlog.
//!
//! The kernel still executes every system call, and cannot tell a remembered reply from a real one.
//! So no run depends on this cache. Making starts equal is the kernel's task. The module `memo`
//! applies the same idea to whole machines.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::rc::Rc;

use protosim_kernel::Platform as _;
use protosim_kernel::platform::{Failure, Registers, Space, Trap, Turn};
use tracing::debug;

use super::Processes;
use super::saved::SavedProcesses;
use crate::native::key::Key;
use crate::native::memo::Replies;
use crate::native::memo::request::{Effects, Ending, Request, decode, encode, ending};

/// Repeating fewer turns is cheaper than keeping another process.
const TURNS_MIN: u64 = 8;

/// A start with this many new turns is saved at once. Others are saved when they first repeat.
const LONG_START: u64 = 1000;

/// The most bytes of a backlog.
const BACKLOG_MAX: usize = 64 << 20;

/// The starts of one machine.
#[derive(Debug)]
pub(super) struct Starts {
    /// A start is taken out of here while its real process is used.
    active: BTreeMap<Space, Start>,
    /// The state of an empty process. Machines cannot exchange processes, so each has its own.
    initial: Key,
    replies: Rc<RefCell<Replies>>,
    saved: Rc<RefCell<SavedProcesses>>,
}

#[derive(Debug, Default)]
struct Start {
    /// The state after the backlog.
    state: Key,
    backlog: Vec<Deferred>,
    /// An estimate in bytes.
    backlog_size: usize,
    /// The numbers of turns whose results were remembered, and of the others.
    known_turns: u64,
    new_turns: u64,
}

#[derive(Debug)]
struct Deferred {
    request: Request,
    /// The state after the request.
    state: Key,
    /// Only for a request that runs a turn.
    ending: Option<Ending>,
}

impl Starts {
    pub(super) fn new(replies: Rc<RefCell<Replies>>) -> Self {
        Self { active: BTreeMap::new(), initial: Key::unique(), replies, saved: Rc::default() }
    }

    /// The starts of a fork of the machine, which shares the cache.
    pub(super) fn fork(&self) -> Self {
        assert!(self.active.is_empty(), "a fork needs real processes");
        let saved = Rc::clone(&self.saved);
        Self { active: BTreeMap::new(), replies: Rc::clone(&self.replies), saved, ..*self }
    }

    pub(super) fn begin(&mut self, space: Space) {
        self.active.insert(space, Start { state: self.initial, ..Start::default() });
    }

    pub(super) fn contains(&self, space: Space) -> bool {
        self.active.contains_key(&space)
    }

    pub(super) fn discard(&mut self, space: Space) {
        self.active.remove(&space);
    }

    /// The key of an input in the current state. It leaves out the number of the address space.
    pub(super) fn key(&self, space: Space, input: impl Hash) -> Key {
        Key::of(&(self.active[&space].state, input))
    }

    /// Queues a request without a reply, which leads to `state`.
    pub(super) fn defer(&mut self, space: Space, state: Key, request: Request) {
        self.push(space, Deferred { request, state, ending: None });
    }

    fn push(&mut self, space: Space, deferred: Deferred) {
        let start = self.get(space);
        start.state = deferred.state;
        start.backlog_size += deferred.request.size();
        start.backlog.push(deferred);
    }

    fn get(&mut self, space: Space) -> &mut Start {
        self.active.get_mut(&space).expect("the process is starting")
    }
}

fn count_turns(backlog: &[Deferred]) -> u64 {
    backlog.iter().filter(|deferred| deferred.ending.is_some()).count() as u64
}

impl Processes {
    /// Works with the real process of an address space, without ending its start.
    pub(super) fn with_real_process<T>(
        &mut self,
        space: Space,
        work: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let Some(mut start) = self.starts.active.remove(&space) else { return work(self) };
        self.catch_up(space, &mut start);
        let result = work(self);
        self.starts.active.insert(space, start);
        result
    }

    /// Makes a starting process an ordinary one.
    pub(super) fn finish_start(&mut self, space: Space) {
        let Some(mut start) = self.starts.active.remove(&space) else { return };
        self.catch_up(space, &mut start);
        if start.new_turns >= LONG_START {
            debug!(start.known_turns, start.new_turns, "a long start differs from earlier ones");
            self.save_start(space, start.state, start.new_turns);
        }
    }

    pub(super) fn finish_starts(&mut self) {
        while let Some(space) = self.starts.active.keys().next().copied() {
            self.finish_start(space);
        }
    }

    pub(super) fn read_in_start(&mut self, space: Space, address: u64, bytes: &mut [u8]) {
        let key = self.starts.key(space, ("read", address, bytes.len()));
        if let Some(reply) = self.starts.replies.borrow_mut().get(key) {
            return bytes.copy_from_slice(&reply);
        }
        self.with_real_process(space, |processes| processes.read(space, address, bytes));
        if self.is_repeatable() {
            self.starts.replies.borrow_mut().insert(key, bytes);
        }
    }

    pub(super) fn run_in_start(
        &mut self,
        space: Space,
        registers: &mut Registers,
        turn: &mut Turn,
    ) -> Trap {
        // The search for shared memory must see the real execution.
        if turn.surveyed.is_some() || !self.is_repeatable() {
            self.finish_start(space);
            return self.run(space, registers, turn);
        }
        if self.starts.get(space).backlog_size > BACKLOG_MAX {
            self.with_real_process(space, |_| ());
        }

        let before = *registers;
        let spin_loops = self.code.borrow().spin_loops.len();
        let state = self.starts.key(space, ("run", &before, &*turn, spin_loops));
        let known = self.starts.replies.borrow_mut().get(state);
        if let Some(reply) = known {
            let request = Request::Run(space, Box::new((before, turn.clone())));
            let trap = decode::<Effects>(&reply).apply(registers, turn);
            let ending = Some(ending(registers, turn));
            self.starts.push(space, Deferred { request, state, ending });
            self.starts.get(space).known_turns += 1;
            return trap;
        }

        // If this finds a spin loop, no later key matches, because their number has changed.
        let trap = self.with_real_process(space, |processes| processes.run(space, registers, turn));
        if self.is_repeatable() {
            let effects = Effects::new(trap.clone(), [&before, registers], turn);
            self.starts.replies.borrow_mut().insert(state, &encode(&effects));
        }
        let start = self.starts.get(space);
        start.state = state;
        start.new_turns += 1;
        trap
    }

    /// Works off the backlog. If that takes long, it saves the process after the last turn, where
    /// the next start is likely to end or to diverge too.
    fn catch_up(&mut self, space: Space, start: &mut Start) {
        start.backlog_size = 0;
        let known_turns = count_turns(&start.backlog);
        if known_turns > 0 {
            self.resume_saved(space, &mut start.backlog);
        }

        let mut turns_left = count_turns(&start.backlog);
        let is_worth_saving = turns_left >= TURNS_MIN;
        for deferred in start.backlog.drain(..) {
            let Some(ending) = deferred.request.execute(self) else { continue };
            if Some(ending) != deferred.ending {
                self.fail(Failure::Diverged);
                self.starts.replies.borrow_mut().clear();
            }
            turns_left -= 1;
            if turns_left == 0 && is_worth_saving {
                self.save_start(space, deferred.state, known_turns);
            }
        }
    }

    /// Skips the backlog up to its last state that has a saved process.
    fn resume_saved(&mut self, space: Space, backlog: &mut Vec<Deferred>) {
        for (index, deferred) in backlog.iter().enumerate().rev() {
            let Some(stub) = self.starts.saved.borrow().get(deferred.state) else { continue };
            let turns = count_turns(&backlog[..=index]);
            if turns >= LONG_START {
                debug!(turns, "resuming a saved start");
            }
            self.starts.saved.borrow_mut().credit(deferred.state, turns);
            self.flush();
            self.spaces.insert(space, stub);
            backlog.drain(..=index);
            return;
        }
    }

    fn save_start(&mut self, space: Space, state: Key, turns: u64) {
        self.flush();
        if self.is_repeatable() {
            let mut saved = self.starts.saved.borrow_mut();
            saved.credit(state, turns);
            saved.offer(state, &self.spaces[&space]);
        }
    }
}
