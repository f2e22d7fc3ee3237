//! Holds: faults that pause one thread just before a syscall, while all others go on. The scheduler
//! asks [`span`] at each syscall.
//!
//! A race is often open for a single call on a path that is seldom taken. So a fault can choose
//! call sites instead of calls, as `BUGGIFY` does in FoundationDB, and prefers the rare ones.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use super::lateness::Lateness;
use super::preemption::Preemption;
use super::schedule::Schedule;
use super::scheduler::Scheduler;
use super::{State, overtaking, quick_switches};
use crate::abi::*;
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::{Event, HeldAt};
use crate::kernel::Kernel;
use crate::machine::Hold;
use crate::platform::Registers;
use crate::syscalls as table;

/// Call sites are hashed into this many groups, and a fault selects whole groups.
const GROUPS: u64 = 16;

/// A call site holds this many visits, and then each one with a chance that falls with their
/// number.
const RARE_VISITS: u64 = 4;

/// The depth of the stack tells the callers of a library's wrapper apart. Stacks begin at
/// multiples of this, even those of goroutines.
const STACK_ALIGNMENT: u64 = 2048;

#[derive(Clone, Debug, Default)]
pub(crate) struct Holds {
    /// The holds at code locations other than syscalls.
    pub(crate) preemption: Preemption,
    /// Replaces the random time slices of the scheduler.
    pub(crate) schedule: Option<Schedule>,
    /// The holds that outlast the timeouts of other threads. Without a schedule, it also decides
    /// which thread runs.
    pub(crate) lateness: Option<Lateness>,
    /// A single hold, which strikes after a number of calls.
    pub(crate) once: Option<Hold>,
    /// How long each group of call sites holds a thread.
    spans: BTreeMap<u64, Nanos>,
    /// The number of calls from each selected site, by the site's hash.
    visits: BTreeMap<u64, u64>,
}

impl Holds {
    pub(crate) fn add_call_sites(&mut self, group: u8, span: Nanos) {
        self.spans.insert(u64::from(group) % GROUPS, span);
    }

    /// Counts a call towards the single hold, and returns its duration if it strikes now.
    fn count_down(&mut self, number: Sysno) -> Option<Nanos> {
        // Skip the calls that other threads cannot wait for, such as `getpid` and `mmap`.
        if number != Sysno::futex && table::is_local(number) {
            return None;
        }
        let hold = self.once.as_mut()?;
        if hold.after > 0 {
            hold.after -= 1;
            return None;
        }
        self.once.take().map(|hold| hold.span)
    }
}

/// How long a fault holds the call that the thread has just made. Zero if none does.
pub(super) fn span(call: &mut Call<'_>, number: Sysno) -> Nanos {
    let span = call.kernel.scheduler.holds.count_down(number).or_else(|| visit(call, number));
    let Some(span) = span else { return 0 };
    overtaking::begin(call, HeldAt::Call(number.name()), span);
    span
}

/// A hash of the place at which a thread has stopped, and of a further number.
pub(super) fn call_site(number: u64, Registers(registers): &Registers) -> u64 {
    let words = [number, registers[Registers::PC], registers[Registers::SP] % STACK_ALIGNMENT];
    xxh3_64(words.map(u64::to_le_bytes).as_flattened())
}

/// Counts a visit of the current call site, and returns the duration of a hold if one is drawn.
fn visit(call: &mut Call<'_>, number: Sysno) -> Option<Nanos> {
    if call.kernel.scheduler.holds.spans.is_empty() {
        return None;
    }

    let site = call_site(number as u64, &call.thread().registers);

    let holds = &mut call.kernel.scheduler.holds;
    let span = *holds.spans.get(&(site % GROUPS))?;
    let visits = holds.visits.entry(site).or_default();
    *visits += 1;
    let draw = call.kernel.seed.below(*visits, "hold", &[site, *visits]);
    if draw < RARE_VISITS { Some(span) } else { None }
}

/// Reports and counts a hold of the caller that begins now.
pub(super) fn announce(call: &mut Call<'_>, at: HeldAt, span: Nanos) {
    call.kernel.events.push(Event::Held { thread: call.tid, at, span });
    let now = call.kernel.now();
    let end = now.saturating_add(span);
    if at == HeldAt::Bytecode {
        count_hold(&mut call.kernel.scheduler, now, end);
    } else {
        count_stall(&mut call.kernel.scheduler, now, end);
    }
    quick_switches::wake_rivals(call);
}

fn count_hold(scheduler: &mut Scheduler, now: Nanos, end: Nanos) {
    scheduler.time_held += end.saturating_sub(scheduler.holds_end.max(now));
    scheduler.holds_end = scheduler.holds_end.max(end);
}

/// Counts a hold that no interpreter needs, and that may therefore be a pause.
pub(crate) fn count_stall(scheduler: &mut Scheduler, now: Nanos, end: Nanos) {
    count_hold(scheduler, now, end);
    scheduler.time_paused += end.saturating_sub(scheduler.stalls_end.max(now));
    scheduler.stalls_end = scheduler.stalls_end.max(end);
}

/// Ends the holds that are in progress.
pub(crate) fn release_all(kernel: &mut Kernel) {
    let now = kernel.now();
    let scheduler = &mut kernel.scheduler;
    if scheduler.holds_end <= now {
        return;
    }
    scheduler.time_held = scheduler.time_held.saturating_sub(scheduler.holds_end - now);
    scheduler.time_paused =
        scheduler.time_paused.saturating_sub(scheduler.stalls_end.saturating_sub(now));
    scheduler.holds_end = now;
    scheduler.stalls_end = scheduler.stalls_end.min(now);

    kernel.net.transit.release_all();
    for tid in Vec::from_iter(kernel.tasks.threads.keys().copied()) {
        match &mut kernel.tasks.thread(tid).state {
            // It waits at the gate before its exit.
            State::Preempted { until: Nanos::MAX } | State::Blocked(_) => {}
            State::Running { from: time }
            | State::Entering { from: time }
            | State::Preempted { until: time } => *time = now.min(*time),
        }
    }
}
