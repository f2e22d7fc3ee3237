//! What a program must expect on a busy machine, and never sees on an idle one with one thread.
//!
//! The fault `slow-process` makes a machine busy. So the shrinker finds out whether a failure needs
//! a schedule of this kind.

use std::task::{Context, Poll, Waker};

use tokio::task::coop::{has_budget_remaining, poll_proceed};

use super::entropy::Entropy;
use super::threads::is_main;
use super::tokio_queue::Queue;
use super::with;

/// A way in which a machine is busy. The seed chooses one for each start of a machine, so that a
/// failure names its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stress {
    /// Ready tasks run in any order, and give way to each other within a request.
    Tasks,
    /// Nonblocking sockets take and give fewer bytes than they could.
    Streams,
}

impl Stress {
    pub(crate) const fn of_seed(seed: u64) -> Self {
        if seed.is_multiple_of(3) { Self::Streams } else { Self::Tasks }
    }

    /// What a failure says about the machine.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Tasks => "is busy: its tasks run in any order, and may yield at any `await`",
            Self::Streams => "is busy: a read or write of a socket may move only some of its bytes",
        }
    }
}

/// A task that is interrupted may still use this many resources of tokio before it yields.
const BUDGET_MAX: u64 = 5;

/// The budget with which tokio starts a task.
const BUDGET_FULL: usize = 128;

#[derive(Debug)]
pub(crate) struct Schedule {
    /// Decides what the program cannot choose: the order of tasks and threads, and short delays.
    pub(crate) chance: Entropy,
    /// `None` while the machine is not busy.
    pub(crate) stress: Option<Stress>,
    /// The ready tasks, while the process runs.
    queue: Option<Queue>,
    /// Whether the task that chooses the next one is among them.
    has_chooser: bool,
}

impl Schedule {
    pub(super) const fn new(seed: u64) -> Self {
        Self { chance: Entropy::new(seed), stress: None, queue: None, has_chooser: false }
    }

    /// A process starts or ends.
    pub(crate) const fn set_queue(&mut self, queue: Option<Queue>) {
        (self.queue, self.has_chooser) = (queue, false);
    }

    /// How many of `count` bytes a socket moves.
    pub(super) fn part_of(&mut self, count: usize) -> usize {
        if self.stress != Some(Stress::Streams) || count < 2 || self.chance.below(2) == 0 {
            return count;
        }
        1 + self.chance.below(count - 1)
    }
}

/// Lets the seed choose each of the next tasks, if the machine is busy.
///
/// tokio calls no code of ours between two tasks. So a task of our own runs before each of them.
/// Only the runtime's root future and `epoll_wait` may call this.
pub(crate) fn choose_tasks() {
    let begins = with(|kernel| {
        let schedule = &mut kernel.schedule;
        schedule.stress == Some(Stress::Tasks)
            && schedule.queue.is_some()
            && is_main()
            && !std::mem::replace(&mut schedule.has_chooser, true)
    });
    if begins == Some(true) {
        spawn_chooser(0);
    }
}

/// Puts a new chooser at this place of the queue.
fn spawn_chooser(place: usize) {
    tokio::spawn(async { choose_next() });
    let Some(queue) = with(|kernel| kernel.schedule.queue).flatten() else { return };
    // SAFETY: the callers run in the runtime, and a swap keeps all tasks.
    unsafe { queue.reorder(|tasks| tasks.swap(place, tasks.len() - 1)) };
}

fn choose_next() {
    let has_chosen = with(|kernel| {
        let Schedule { chance, queue, has_chooser, .. } = &mut kernel.schedule;
        // SAFETY: this is a task of the runtime, and a swap keeps all tasks.
        *has_chooser = queue.is_some_and(|queue| unsafe {
            queue.reorder(|tasks| {
                (!tasks.is_empty()).then(|| tasks.swap(0, chance.below(tasks.len()))).is_some()
            })
        });
        *has_chooser
    });
    if has_chosen == Some(true) {
        spawn_chooser(1);
    }
}

/// Makes the running task yield at one of its next `await`s, if the seed says so.
///
/// A task yields when its budget is used up, so a program must expect that at each lock, channel
/// and socket of tokio. With several threads, other tasks run at these places anyway.
pub(crate) fn may_interrupt_task() {
    let left = with(|kernel| {
        let Schedule { chance, stress, .. } = &mut kernel.schedule;
        let interrupts = *stress == Some(Stress::Tasks) && chance.below(2) == 0;
        interrupts.then(|| chance.next() % (BUDGET_MAX + 1))
    });
    let Some(left) = left.flatten() else { return };
    let mut context = Context::from_waker(Waker::noop());
    let mut units = Vec::new();
    while units.len() < BUDGET_FULL
        && has_budget_remaining()
        && let Poll::Ready(unit) = poll_proceed(&mut context)
    {
        units.push(unit);
    }
    // A unit that is dropped without progress returns to the budget.
    for (unit, place) in units.into_iter().rev().zip(0..) {
        if place >= left {
            unit.made_progress();
        }
    }
}
