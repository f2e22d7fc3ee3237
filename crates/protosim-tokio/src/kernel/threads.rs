//! The threads of a machine. They are real ones, but only one runs at a time.
//!
//! Thread 0 is the thread of the simulation. It runs the machine's runtime, and gives other threads
//! their turn when the runtime is idle or blocked. So their order is the same in every run.

use std::cell::Cell;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use super::descriptors::FileId;
use super::entropy::Entropy;
use super::{Kernel, with};
use crate::sys::real;

/// The thread of the simulation.
const MAIN: usize = 0;

/// How long the main thread waits for one outside the simulation before it reports a deadlock, in
/// slices of one millisecond.
const FOREIGN_SLICES: u32 = 1_000;

/// As [`FOREIGN_SLICES`], for a static variable that another run initializes or has locked.
const STATIC_SLICES: u32 = 10_000;

/// What a thread waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// A wake-up at this address.
    Futex(usize),
    /// A change of a file.
    File(FileId),
    /// The end of a thread.
    End(usize),
    /// The disk's answer to a write.
    Disk(u64),
    /// Nothing but time.
    Time,
}

/// Why a thread goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Woken {
    ByEvent,
    ByTime,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Ready(Woken),
    Waiting { reason: Reason, until: Option<u64> },
    Ended,
}

#[derive(Debug)]
struct Thread {
    state: State,
    /// Its `pthread_t`, until its stack is free.
    name: Option<libc::pthread_t>,
    /// Whether no thread will wait for its end.
    is_detached: bool,
}

impl Thread {
    const NEW: Self = Self { state: State::Ready(Woken::ByEvent), name: None, is_detached: false };
}

#[derive(Debug)]
pub(crate) struct Threads {
    list: Vec<Thread>,
    turn: Arc<Turn>,
}

impl Default for Threads {
    fn default() -> Self {
        Self { list: vec![Thread::NEW], turn: Arc::default() }
    }
}

impl Threads {
    fn wake(&mut self, most: usize, is_woken: impl Fn(Reason) -> bool) -> usize {
        let mut count = 0;
        for thread in &mut self.list {
            if count < most
                && let State::Waiting { reason, .. } = thread.state
                && is_woken(reason)
            {
                thread.state = State::Ready(Woken::ByEvent);
                count += 1;
            }
        }
        count
    }

    /// Wakes at most `most` threads that wait at an address. Returns their number.
    pub(crate) fn wake_futex(&mut self, address: usize, most: usize) -> usize {
        self.wake(most, |reason| reason == Reason::Futex(address))
    }

    pub(super) fn disk_answered(&mut self, token: u64) {
        self.wake(1, |reason| reason == Reason::Disk(token));
    }

    pub(super) fn file_changed(&mut self, id: FileId) {
        if self.list.len() > 1 {
            self.wake(usize::MAX, |reason| reason == Reason::File(id));
        }
    }

    /// Wakes the threads whose time has come.
    pub(super) fn expire(&mut self, now: u64) {
        for thread in &mut self.list {
            if let State::Waiting { until: Some(until), .. } = thread.state
                && until <= now
            {
                thread.state = State::Ready(Woken::ByTime);
            }
        }
    }

    /// Wakes all threads that wait for time or for the disk. After the end of the process, both
    /// stand still, and destructors may wait for these threads.
    fn hurry(&mut self) {
        for thread in &mut self.list {
            if let State::Waiting { reason, until } = thread.state
                && (until.is_some() || matches!(reason, Reason::Disk(_)))
            {
                thread.state = State::Ready(Woken::ByTime);
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<u64> {
        let until = |thread: &Thread| match thread.state {
            State::Waiting { until, .. } => until,
            State::Ready(_) | State::Ended => None,
        };
        self.list.iter().filter_map(until).min()
    }

    /// Whether the program has no thread besides the main one.
    pub(crate) const fn is_single(&self) -> bool {
        self.list.len() == 1
    }

    /// Whether a thread besides the main one can go on.
    pub(super) fn has_ready(&self) -> bool {
        self.list[1..].iter().any(|thread| matches!(thread.state, State::Ready(_)))
    }

    /// A thread besides the main one that can go on. If there are several, `chance` decides,
    /// because a program must not depend on their order.
    fn next(&self, chance: &mut Entropy) -> Option<usize> {
        let is_ready = |place: &usize| matches!(self.list[*place].state, State::Ready(_));
        let ready = || (1..self.list.len()).filter(is_ready);
        let place = match ready().take(2).count() {
            0 | 1 => 0,
            _ => chance.below(ready().count()),
        };
        ready().nth(place)
    }

    fn woken(&self, thread: usize) -> Option<Woken> {
        match self.list[thread].state {
            State::Ready(woken) => Some(woken),
            State::Waiting { .. } | State::Ended => None,
        }
    }

    pub(crate) fn has_ended(&self, thread: usize) -> bool {
        matches!(self.list[thread].state, State::Ended)
    }

    /// The number of the thread with this `pthread_t`, if it belongs to the machine.
    pub(crate) fn number_of(&self, name: libc::pthread_t) -> Option<usize> {
        self.list.iter().position(|thread| thread.name == Some(name))
    }

    pub(crate) fn set_name(&mut self, thread: usize, name: Option<libc::pthread_t>) {
        self.list[thread].name = name;
    }

    /// Notes that no thread will wait for the end of this one.
    pub(crate) fn detach(&mut self, thread: usize) {
        self.list[thread].is_detached = true;
    }

    /// Takes the names of ended threads: of the detached ones, or of all.
    fn take_ended(&mut self, takes_all: bool) -> Vec<libc::pthread_t> {
        let ended = self.list.iter_mut().filter(|thread| {
            matches!(thread.state, State::Ended) && (takes_all || thread.is_detached)
        });
        ended.filter_map(|thread| thread.name.take()).collect()
    }
}

/// Whose turn it is.
#[derive(Debug, Default)]
struct Turn {
    thread: AtomicU32,
    /// Whether the process has ended. Its threads end at their next turn.
    is_over: AtomicBool,
}

impl Turn {
    fn give(&self, thread: usize) {
        let thread = u32::try_from(thread).expect("a machine has few threads");
        self.thread.store(thread, Ordering::Release);
        real::futex_wake(&self.thread);
    }

    fn wait(&self, thread: usize) {
        loop {
            let turn = self.thread.load(Ordering::Acquire);
            if usize::try_from(turn) == Ok(thread) {
                break;
            }
            real::futex_wait(&self.thread, turn, None);
        }
        if thread != MAIN && self.is_over.load(Ordering::Acquire) {
            self.give(MAIN);
            real::end_thread();
        }
        with(|kernel| kernel.progress.continue_here());
    }
}

thread_local! {
    /// The number of this thread within its machine.
    static THREAD: Cell<usize> = const { Cell::new(MAIN) };
}

/// Whether this is the thread that runs the machine's runtime.
pub(crate) fn is_main() -> bool {
    THREAD.get() == MAIN
}

/// A thread of the current machine that has not started yet.
#[derive(Debug)]
pub(crate) struct Launch {
    kernel: *mut Kernel,
    pub(crate) thread: usize,
    turn: Arc<Turn>,
}

impl Launch {
    /// Prepares a thread of the current machine.
    pub(crate) fn new() -> Option<Self> {
        let kernel = super::CURRENT.get();
        free_stacks(false);
        with(|machine| {
            machine.note("pthread_create", || 0);
            machine.threads.list.push(Thread::NEW);
            let thread = machine.threads.list.len() - 1;
            Self { kernel, thread, turn: Arc::clone(&machine.threads.turn) }
        })
    }

    /// Runs the thread: waits for its first turn, and gives back its last one.
    pub(crate) fn run<R>(self, body: impl FnOnce() -> R) -> R {
        THREAD.set(self.thread);
        self.turn.wait(self.thread);
        super::CURRENT.set(self.kernel);
        with(|kernel| kernel.progress.continue_here());
        // Blocking threads of tokio choose their queue at random.
        if super::tokio_rng::find() {
            let seed = with(|kernel| kernel.schedule.chance.next());
            super::tokio_rng::seed(seed.unwrap_or_default());
        }
        let result = body();
        end_thread(self.thread);
        super::CURRENT.set(std::ptr::null_mut());
        self.turn.give(MAIN);
        result
    }
}

/// Marks a thread of the current machine as ended.
pub(crate) fn end_thread(thread: usize) {
    with(|kernel| {
        kernel.threads.list[thread].state = State::Ended;
        kernel.threads.wake(usize::MAX, |reason| reason == Reason::End(thread));
    });
}

/// Ends the other threads of the current machine where they are, as the end of a process does.
/// Their destructors do not run.
pub(crate) fn end_others() {
    let threads = with(|kernel| (Arc::clone(&kernel.threads.turn), kernel.threads.list.len()));
    let Some((turn, count)) = threads else { return };
    turn.is_over.store(true, Ordering::Release);
    for thread in 1..count {
        if with(|kernel| kernel.threads.has_ended(thread)) == Some(false) {
            turn.give(thread);
            turn.wait(MAIN);
            end_thread(thread);
        }
    }
    free_stacks(true);
}

/// Frees the stacks of ended threads.
fn free_stacks(of_all: bool) {
    for thread in with(|kernel| kernel.threads.take_ended(of_all)).unwrap_or_default() {
        real::join(thread);
    }
}

/// Runs the other threads of the current machine until none of them can go on, or until the main
/// thread can.
pub(crate) fn run_others() {
    loop {
        let next = with(|kernel| {
            let threads = &kernel.threads;
            threads.next(&mut kernel.schedule.chance).map(|next| (next, Arc::clone(&threads.turn)))
        });
        let Some((next, turn)) = next.flatten() else { return };
        turn.give(next);
        turn.wait(MAIN);
    }
}

/// One of this many calls to the system takes the turn from a thread.
const LOSES_TURN_ONE_IN: u64 = 8;

/// Lets other threads go on before this one, if the seed says so. On the main thread, other tasks
/// may go on instead.
pub(crate) fn may_lose_turn() {
    let me = THREAD.get();
    if me == MAIN {
        return super::schedule::may_interrupt_task();
    }
    let turn = with(|kernel| {
        let is_running = !kernel.is_dead && !kernel.is_ending;
        let loses = is_running && kernel.schedule.chance.next().is_multiple_of(LOSES_TURN_ONE_IN);
        loses.then(|| Arc::clone(&kernel.threads.turn))
    });
    if let Some(turn) = turn.flatten() {
        turn.give(MAIN);
        turn.wait(me);
    }
}

/// Waits at the address of a static variable in real time: another run may have locked it, such as
/// the standard output. Returns whether it has changed.
pub(crate) fn wait_for_other_runs(address: usize) -> bool {
    real::is_static(address) && (0..STATIC_SLICES).any(|_| real::futex_wait_slice(address))
}

/// Blocks this thread of the current machine until `until` at most.
pub(crate) fn block(reason: Reason, until: Option<u64>) -> Woken {
    let me = THREAD.get();
    let turn = with(|kernel| {
        kernel.threads.list[me].state = State::Waiting { reason, until };
        Arc::clone(&kernel.threads.turn)
    });
    let turn = turn.expect("only threads of a machine are blocked");
    if me != MAIN {
        turn.give(MAIN);
        turn.wait(me);
    }
    let mut slices = 0;
    loop {
        if let Some(woken) = with(|kernel| kernel.threads.woken(me)).flatten() {
            return woken;
        }
        run_others();
        let is_ready = with(|kernel| kernel.threads.woken(MAIN).is_some()).unwrap_or(true);
        if !is_ready {
            wait_for_others(reason, until, &mut slices);
        }
    }
}

/// The main thread is blocked, and no other thread can go on: only time can help, or a thread
/// outside the simulation.
fn wait_for_others(reason: Reason, until: Option<u64>, slices: &mut u32) {
    let next = with(|kernel| kernel.threads.deadline()).flatten();
    if let Reason::Futex(address) = reason
        && next.is_none()
        && *slices < FOREIGN_SLICES
    {
        *slices += 1;
        // A thread outside the simulation wakes the address itself.
        if real::futex_wait_slice(address) {
            with(|kernel| kernel.threads.wake_futex(address, usize::MAX));
        }
        return;
    }
    let (is_dead, is_ending) =
        with(|kernel| (kernel.is_dead, kernel.is_ending)).unwrap_or_default();
    if is_dead || is_ending {
        *slices += 1;
        if is_dead && until.is_none() || *slices > FOREIGN_SLICES {
            resume_unwind(Box::new("the process has ended"));
        }
        with(|kernel| kernel.threads.hurry());
        return;
    }
    match next {
        Some(time) => {
            with(|kernel| kernel.block_until(time));
        }
        None => deadlock(reason),
    }
}

fn deadlock(reason: Reason) -> ! {
    let what = match reason {
        Reason::Futex(_) => "a lock or a message of another thread, and no thread can go on",
        Reason::File(_) => "a socket, which blocks all tasks: use the functions of `tokio::net`",
        Reason::End(_) => "the end of a thread, and no thread can go on",
        Reason::Disk(_) | Reason::Time => "nothing",
    };
    panic!("deadlock: the main thread waits for {what}");
}
