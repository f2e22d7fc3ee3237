//! Runs the real handover of a migrating worker under `loom`. See `docs/internals/in-process.md`.
//!
//! To save context switches, a worker moves between its owner thread and the stubs. Only the winner
//! of its *resume token* may run it. A *ticket* matches a reply with its request.
//!
//! The state machine and the semaphore are the production files. Threads stand for the owner thread
//! and the stubs, condition variables for futexes, and a list of steps for the worker. Its progress
//! is in a cell that `loom` watches, so a test fails if two threads could run the worker without
//! synchronization. A lost wakeup shows as a deadlock, because only a few waits can time out.

#[path = "../src/native/arch/x86_64/migration/handover.rs"]
mod handover;
#[path = "../stub/semaphore.rs"]
mod semaphore;

use std::cell::Cell;
use std::rc::Rc;

use loom::cell::UnsafeCell;
use loom::sync::atomic::{self, AtomicU64, Ordering::Relaxed};
use loom::sync::{Condvar, Mutex};
use loom::thread;

use self::handover::{Destination, Handover, Lost, Owner};
use self::semaphore::Semaphore;

/// The ticket that ends the thread of a stub.
const EXIT: u32 = 999;

/// The next thing that the worker does.
#[derive(Clone, Copy)]
enum Step {
    /// The worker sends a request to the stub with this index.
    Request(usize),
    /// The worker faults or ends, for which it needs its owner thread.
    Return,
    /// The worker's hosting process is killed, if it has one.
    Die,
}

#[derive(Default)]
struct Futex {
    lock: Mutex<()>,
    sleepers: Condvar,
}

impl Futex {
    fn wait(&self, semaphore: &Semaphore) {
        let guard = self.lock.lock().unwrap();
        // Linux sees the latest value, as a read-modify-write operation does.
        if semaphore.futex.fetch_add(0, Relaxed) == Semaphore::WAITING {
            drop(self.sleepers.wait(guard));
        }
    }

    fn wake(&self) {
        let _guard = self.lock.lock().unwrap();
        self.sleepers.notify_one();
    }
}

/// One direction of a mailbox.
#[derive(Default)]
struct Channel {
    semaphore: Semaphore,
    futex: Futex,
}

impl Channel {
    fn send(&self, ticket: u32) {
        if self.semaphore.post(ticket) {
            self.futex.wake();
        }
    }

    fn receive(&self) -> u32 {
        loop {
            if let Some(ticket) = self.semaphore.try_wait() {
                return ticket;
            }
            self.futex.wait(&self.semaphore);
        }
    }
}

#[derive(Default)]
struct Mailbox {
    to_stub: Channel,
    to_simulator: Channel,
    resume_token: AtomicU64,
}

/// `loom` runs all its threads on one real thread. So plain cells can hold what only Linux knows,
/// without adding synchronization that would hide a race.
#[derive(Default)]
struct World {
    steps: &'static [Step],
    /// The worker's memory: the number of steps that it has begun.
    progress: UnsafeCell<usize>,
    handover: Handover,
    mailboxes: [Mailbox; 2],
    owner_futex: Futex,
    /// How many more waits of the owner time out at once.
    timeouts_left: Cell<u32>,
    /// The index of the stub that was killed while it ran the worker.
    dead_stub: Cell<Option<usize>>,
}

fn pid_of(stub: usize) -> i32 {
    100 + stub as i32
}

impl World {
    /// Runs the worker in a stub or on its owner thread, until it parks. Returns false at its end.
    fn resume(&self, hosting_stub: Option<usize>) -> bool {
        // SAFETY: `loom` panics before it gives out a pointer that another thread could use.
        let index = self.progress.with_mut(|progress| unsafe { progress.replace(*progress + 1) });
        let ticket = index as u32;
        match self.steps[..index].last() {
            Some(Step::Request(stub)) => {
                assert!(hosting_stub.is_none_or(|hosting| hosting == *stub), "in the wrong stub");
                assert_eq!(self.mailboxes[*stub].to_simulator.receive(), ticket - 1);
            }
            _ => assert_eq!(hosting_stub, None, "the worker needs its owner thread"),
        }

        match self.steps.get(index) {
            Some(Step::Request(stub)) => {
                let Mailbox { to_stub, resume_token, .. } = &self.mailboxes[*stub];
                let destination =
                    Destination { token: 2 + index as u64, pid: pid_of(*stub), ticket };
                resume_token.store(destination.token, Relaxed);
                if self.handover.release_to_stub(destination, &to_stub.semaphore).is_some() {
                    to_stub.futex.wake();
                }
            }
            Some(Step::Return) => {
                if self.handover.release_to_owner().is_some() {
                    self.owner_futex.wake();
                }
            }
            Some(Step::Die) => {
                let _guard = self.owner_futex.lock.lock().unwrap();
                self.dead_stub.set(hosting_stub);
                // This stands for the timeout of a wait that has already begun.
                self.owner_futex.sleepers.notify_one();
                return false;
            }
            None => return false,
        }
        true
    }

    /// The steps of `serve` and `reply` in the stub.
    fn run_stub(&self, stub: usize) {
        let mailbox = &self.mailboxes[stub];
        loop {
            let ticket = mailbox.to_stub.receive();
            if ticket == EXIT {
                return;
            }
            let token = mailbox.resume_token.load(Relaxed);
            mailbox.to_simulator.send(ticket);
            if self.handover.claim(token) && !self.resume(Some(stub)) {
                return;
            }
        }
    }

    /// The loop of `migrating`.
    fn run_owner(&self) -> Result<(), Lost> {
        while self.resume(None) {
            self.handover.reclaim(self)?;
        }
        Ok(())
    }
}

impl Owner for World {
    fn sleep(&self, semaphore: &Semaphore) -> bool {
        if let Some(fewer) = self.timeouts_left.get().checked_sub(1) {
            self.timeouts_left.set(fewer);
            return false;
        }
        let guard = self.owner_futex.lock.lock().unwrap();
        // Nothing is posted after the hosting process has died, so every wait times out.
        if self.dead_stub.get().is_some() {
            return false;
        }
        if semaphore.futex.fetch_add(0, Relaxed) == Semaphore::WAITING {
            drop(self.owner_futex.sleepers.wait(guard));
        }
        true
    }

    fn has_died(&self, pid: i32) -> bool {
        self.dead_stub.get().map(pid_of) == Some(pid)
    }
}

/// Explores the interleavings of these steps in which the owner's first waits time out.
fn check(steps: &'static [Step], timeouts: u32) {
    let mut model = loom::model::Builder::new();
    model.preemption_bound.get_or_insert(2);
    model.check(move || {
        let world = Rc::new(World { steps, timeouts_left: timeouts.into(), ..World::default() });
        let stubs = [0, 1].map(|stub| {
            let world = Rc::clone(&world);
            thread::spawn(move || world.run_stub(stub))
        });

        let result = world.run_owner();
        assert_eq!(result == Err(Lost), world.dead_stub.get().is_some());

        for (mailbox, stub) in world.mailboxes.iter().zip(stubs) {
            mailbox.to_stub.send(EXIT);
            stub.join().unwrap();
        }
    });
}

#[test]
fn worker_moves_between_stubs_without_any_timeout() {
    check(&[Step::Request(0), Step::Request(0), Step::Request(1), Step::Return], 0);
}

#[test]
fn late_reply_resumes_the_worker_exactly_once() {
    for timeouts in [1, 2] {
        check(&[Step::Request(0), Step::Request(1), Step::Return], timeouts);
    }
}

#[test]
fn worker_leaves_again_after_a_fault() {
    check(&[Step::Request(0), Step::Return, Step::Request(0), Step::Return], 1);
}

#[test]
fn owner_notices_the_death_of_the_hosting_process() {
    check(&[Step::Request(0), Step::Return, Step::Request(1), Step::Die], 1);
}
