//! Makes threads late past the sleeps and timeouts of other threads.
//!
//! The most common flaky test starts a thread, sleeps, and assumes that the thread has done its work.
//! A random stall seldom hits that thread at the right moment. This one needs no luck: the threads
//! have a fixed order of precedence, and while one of them sleeps or waits with a timeout, all that
//! come after it are held until that time is over.
//!
//! Older threads usually come first, so that helpers are late for the test. In the opposite order,
//! the test is late for the timers of its helpers.
//!
//! The tasks of an event loop share one thread. For them, a poll with a timeout returns only when
//! that has passed, so the next timer fires ahead of any work that needs a further poll.
//!
//! The holds share one budget. A timeout that does not fit into the rest of it is left alone.

use std::collections::BTreeMap;

use super::baseline::Baseline;
use super::quick_switches::{self, SWITCH_INTERVAL};
use super::{Pid, State, Thread, interleaving, overtaking};
use crate::abi::Sysno;
use crate::call::{Call, OnSignal};
use crate::clock::{MICROSECOND, Nanos};
use crate::event::HeldAt;
use crate::platform::Activation;

/// Shorter waits are the naps of runtimes.
pub(crate) const MIN_TIMEOUT: Nanos = 500 * MICROSECOND;

/// A thread that repeats a wait more often than this is polling for the work of the others. They get
/// their turn then, which saves the budget for later sleeps.
const REPEATS_MAX: u32 = 2;

/// A thread that is chosen over others this often in a row may be busy until they stop it. Correct
/// programs can rely on a fair scheduler, so the next few choices are random.
const WINS_MAX: u32 = 2_000;
const RANDOM_CHOICES: u32 = 16;

/// After this many choices among several threads, their order is left to the seed. In a stress test,
/// a fixed order wakes the consumer for each single message, which makes a run many times as slow.
const ORDERED_CHOICES_MAX: u32 = 20_000;

/// A wait with a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimedWait {
    pub(crate) started: Nanos,
    pub(crate) until: Nanos,
}

impl TimedWait {
    /// The wait of a blocked thread. A wait for the disk has an end too, but that is no timeout.
    pub(super) fn of(thread: &Thread) -> Option<Self> {
        let State::Blocked(blocked) = &thread.state else { return None };
        let wait = Self { started: blocked.attempt.started, until: blocked.until? };
        (blocked.on_signal != OnSignal::Wait && !blocked.is_woken).then_some(wait)
    }

    pub(super) const fn length(self) -> Nanos {
        self.until.saturating_sub(self.started)
    }
}

/// The equally long waits of one thread for which others were held, one after the other.
#[derive(Clone, Copy, Debug)]
struct Streak {
    last: TimedWait,
    count: u32,
}

impl Streak {
    /// The streak with a further wait, which may begin a new one.
    fn with(self, wait: TimedWait) -> Self {
        if wait == self.last {
            return self;
        }
        let is_repeat = wait.length().abs_diff(self.last.length()) <= wait.length() / 8;
        let count = if is_repeat && !self.is_polling() { self.count + 1 } else { 1 };
        Self { last: wait, count }
    }

    const fn is_polling(self) -> bool {
        // One timeout is enough for a thread of Python to ask for the interpreter's lock.
        let repeats = if self.last.length() <= SWITCH_INTERVAL { 1 } else { REPEATS_MAX };
        self.count > repeats
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Lateness {
    /// Either of the two moments that name this stall.
    moment: Activation,
    /// For how much longer threads may be held.
    budget: Nanos,
    /// The end of the holds so far. A further thread can wait until then for free.
    held_until: Nanos,
    /// The choices in a row in which more than one thread was ready.
    contests: u32,
    /// How many more choices among several ready threads follow the order of precedence.
    ordered_choices: u32,
    streaks: BTreeMap<Pid, Streak>,
    /// The latest poll of each thread that has had a timeout.
    polls: BTreeMap<Pid, TimedWait>,
}

impl Lateness {
    /// `None` if the stall at this place is an ordinary one.
    pub(crate) fn at(place: &str, budget: Nanos) -> Option<Self> {
        let moment = Activation::named(place).filter(|moment| moment.is_wait_of_other_thread())?;
        Some(Self {
            moment,
            budget,
            held_until: 0,
            contests: 0,
            ordered_choices: ORDERED_CHOICES_MAX,
            streaks: BTreeMap::new(),
            polls: BTreeMap::new(),
        })
    }

    /// Threads with lower ranks come first. IDs grow with time.
    fn rank(&self, baseline: &Baseline, tid: Pid) -> i64 {
        let age_order = if baseline.test_thread == Some(tid) { 0 } else { i64::from(tid) };
        if self.moment == Activation::OlderWaits { age_order } else { -age_order }
    }

    /// Picks one of the `ready` threads. `None` leaves the choice to the seed.
    pub(super) fn choose(&mut self, baseline: &Baseline, ready: &[Pid]) -> Option<Pid> {
        if self.ordered_choices == 0 {
            return None;
        }
        self.ordered_choices -= u32::from(ready.len() > 1);
        self.contests =
            if ready.len() > 1 { (self.contests + 1) % (WINS_MAX + RANDOM_CHOICES) } else { 0 };
        if self.contests >= WINS_MAX {
            return None;
        }
        ready.iter().copied().min_by_key(|tid| self.rank(baseline, *tid))
    }

    /// Pays for a hold until the end of the `sleeper`'s wait. Returns whether there will be one.
    fn outlasts(&mut self, sleeper: Pid, wait: TimedWait, now: Nanos) -> bool {
        let cost = wait.until.saturating_sub(self.held_until.max(now));
        if wait.length() < MIN_TIMEOUT || wait.until <= now || cost > self.budget {
            return false;
        }
        let streak = self.streaks.entry(sleeper).or_insert(Streak { last: wait, count: 1 });
        *streak = streak.with(wait);
        if streak.is_polling() {
            return false;
        }
        self.budget -= cost;
        self.held_until = self.held_until.max(wait.until);
        true
    }
}

/// Notes that the caller polls for events, for at most this long.
pub(crate) fn note_poll(call: &mut Call<'_>, timeout: Option<Nanos>) {
    let started = call.attempt.started;
    if let Some(lateness) = &mut call.kernel.scheduler.holds.lateness
        && let Some(timeout) = timeout
        && lateness.moment == Activation::OlderWaits
    {
        lateness.polls.insert(call.tid, TimedWait { started, until: started + timeout });
    }
}

/// Notes that the blocked call of the caller is tried again, in case its time has run out.
pub(super) fn note_retry(call: &mut Call<'_>) {
    let Some(wait) = TimedWait::of(call.thread()) else { return };
    let is_wait_for_gil = call.thread().registers.syscall() == Some(Sysno::futex)
        && quick_switches::is_wait_for_gil(wait.started, Some(wait.until));
    if wait.until <= call.kernel.now()
        && wait.length() >= MIN_TIMEOUT
        && !is_wait_for_gil
        && call.kernel.scheduler.baseline.includes(call.tid)
    {
        call.thread().last_act = Some(Activation::TimerExpiry);
    }
}

/// Returns whether the caller is held, instead of executing its next instructions.
pub(super) fn holds(call: &mut Call<'_>, is_at_breakpoint: bool) -> bool {
    let now = call.kernel.now();
    let scheduler = &mut call.kernel.scheduler;
    let Some(lateness) = &mut scheduler.holds.lateness else { return false };
    let baseline = &scheduler.baseline;

    // A signal would end the hold at once. The thread is held after the next turn instead.
    let tasks = &call.kernel.tasks;
    if !is_at_breakpoint && tasks.deliverable(&tasks.threads[&call.tid]).is_some() {
        return false;
    }

    let own_rank = lateness.rank(baseline, call.tid);
    let mut waits = Vec::from_iter(lateness.polls.remove_entry(&call.tid));
    for (tid, thread) in call.kernel.tasks.threads.iter() {
        if lateness.rank(baseline, *tid) < own_rank {
            waits.extend(TimedWait::of(thread).map(|wait| (*tid, wait)));
        }
    }
    // The periodic timers of a runtime would use up the budget.
    waits.retain(|(tid, _)| baseline.includes(*tid));
    waits.sort_by_key(|(tid, _)| lateness.rank(baseline, *tid));
    let outlasted = waits.into_iter().find(|(tid, wait)| lateness.outlasts(*tid, *wait, now));
    let Some((_, TimedWait { until, .. })) = outlasted else { return false };

    let at = HeldAt::Place(lateness.moment.name());
    call.thread().state =
        if is_at_breakpoint { State::Preempted { until } } else { State::Running { from: until } };
    overtaking::begin(call, at, until - now);
    interleaving::note_hold(call);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::MILLISECOND;

    /// Whether other threads are held for each of these consecutive sleeps, in milliseconds.
    fn outlasted(budget: u64, sleeps: &[u64]) -> Vec<bool> {
        let mut lateness =
            Lateness::at(Activation::OlderWaits.name(), budget * MILLISECOND).unwrap();
        let mut now = 0;
        let mut results = Vec::new();
        for sleep in sleeps {
            let wait = TimedWait { started: now, until: now + sleep * MILLISECOND };
            let is_held = lateness.outlasts(1, wait, now);
            assert_eq!(
                lateness.outlasts(1, wait, now),
                is_held,
                "a second thread is treated alike"
            );
            results.push(is_held);
            now = wait.until;
        }
        results
    }

    #[test]
    fn long_timeout_leaves_the_budget_to_later_sleeps() {
        assert_eq!(outlasted(250, &[5_000, 100, 200, 150, 1]), [false, true, false, true, false]);
    }

    #[test]
    fn thread_that_polls_lets_the_others_catch_up() {
        assert_eq!(outlasted(250, &[10, 10, 10, 100]), [true, true, false, true]);
        assert_eq!(outlasted(250, &[5, 5, 5, 5]), [true, false, true, false]);
    }

    #[test]
    fn thread_of_the_test_counts_as_the_oldest() {
        let baseline = Baseline { time: 0, first_tid: 200, test_thread: Some(150) };
        let first = |moment: Activation| {
            Lateness::at(moment.name(), 0).unwrap().choose(&baseline, &[100, 150, 200, 201])
        };
        assert_eq!(
            [Activation::OlderWaits, Activation::YoungerWaits].map(first),
            [Some(150), Some(201)]
        );
    }
}
