//! A *schedule* searches for race conditions. It gives each thread's next step a random *rank*, and
//! always runs the ready thread with the lowest one.
//!
//! Ranks are drawn at *scheduling events*: around the syscalls that other threads can notice, and
//! at *preemption points*, which are breakpoints at shared memory and locks. There are two rules:
//!
//! - *Priorities*: ranks are independent, so an unlucky step waits while other threads get far
//!   ahead. This is basic partial-order sampling (POS; Yuan, Yang and Gu, CAV 2018).
//! - *Random walk*: ranks are the arrival times of a Poisson process for each thread. If the rates
//!   match the threads' numbers of steps, all interleavings are equally likely, as in SURW (Zhao et
//!   al., ASPLOS 2025). Deviation: a server has no such numbers, so the rates are drawn.
//!
//! Most schedules are *selective*, also as in SURW: all threads run up to their next point before
//! any passes one. So they meet there, however far they had to come.
//!
//! Each draw is keyed by the thread, the point and the visit. So the shrinker can remove a point
//! without changing the draws at the others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use super::baseline::Baseline;
use super::{Pid, State};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{MILLISECOND, Nanos};
use crate::event::Event;
use crate::platform::{PlaceId, Trap, Tripwire};
use crate::random::Seed;
use crate::syscalls as table;

/// Without an event, the scheduler looks for expired timers after this many steps.
pub(super) const SLICE_STEPS: u64 = 16;

/// A ready thread goes first after it has lost this many choices in a row. Correct
/// programs may rely on a fair scheduler.
const LOSSES_MAX: u32 = 2_000;

/// A thread stops at one point at most this often in each period. So a hot loop runs at full speed,
/// and leaves the budget to the code after it.
const STOPS_PER_PERIOD: u8 = 32;
const PERIOD: Nanos = 100 * MILLISECOND;

/// A stop costs as much real time as several syscalls. A run has this many for free, and earns
/// another one with each few syscalls.
const FREE_STOPS: u64 = 2_000;
const CALLS_PER_STOP: u64 = 4;

/// The rates of a random walk are this many powers of two.
const RATES: u64 = 5;

/// One in this many schedules treats all events alike.
const UNSELECTIVE_ONE_IN: u64 = 5;

/// In one of this many schedules with priorities, threads at the same point have unrelated ones.
const INDEPENDENT_ONE_IN: u64 = 3;

/// How a schedule orders the threads that are ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strategy {
    /// Each step has a random priority.
    #[default]
    Priorities,
    /// Each thread advances at its own random rate.
    RandomWalk,
}

#[derive(Clone, Copy, Debug)]
struct Point {
    place: PlaceId,
    /// A hash of the point's name. Unlike `place`, it may influence a run.
    key: u64,
}

/// Ranks decide only within a class. Earlier classes go first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    /// The thread has lost too many choices.
    Overdue,
    /// The thread is on its way to a point.
    Approaching,
    #[default]
    Ordinary,
    /// The thread is about to end its process, and so all that the other threads could still do.
    Exiting,
}

/// The schedule's view of a thread.
#[derive(Clone, Debug, Default)]
struct Contender {
    class: Class,
    rank: u64,
    /// The choices in a row in which the thread was ready, but another thread ran.
    losses: u32,
    /// The number of the thread's events, by the key of their point or by their syscall.
    visits: BTreeMap<u64, u64>,
    /// How often the thread has stopped at each point in the [`PERIOD`] with this index.
    stops: Vec<u8>,
    period: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Schedule {
    points: Vec<Point>,
    strategy: Strategy,
    pub(crate) baseline: Baseline,
    threads: BTreeMap<Pid, Contender>,
    /// The thread that was chosen last.
    running: Pid,
    /// The rank up to which a random walk has come.
    progress: u64,
    has_preempted: bool,
    /// Whether an interpreter has points of its own.
    has_bytecodes: bool,
    stops: u64,
    calls: u64,
}

impl Schedule {
    pub(crate) fn new<'a>(
        points: impl Iterator<Item = (&'a str, PlaceId)>,
        strategy: Strategy,
    ) -> Self {
        let points = points.map(|(name, place)| Point { place, key: xxh3_64(name.as_bytes()) });
        Self { points: points.collect(), strategy, ..Self::default() }
    }

    fn contender(&mut self, tid: Pid) -> &mut Contender {
        let new = || Contender { stops: vec![0; self.points.len()], ..Contender::default() };
        self.threads.entry(tid).or_insert_with(new)
    }

    /// Picks one of the `ready` threads, of which there is at least one.
    pub(super) fn choose(&mut self, ready: &[Pid], seed: Seed, events: &mut Vec<Event>) -> Pid {
        let bids = ready.iter().map(|&tid| {
            if !self.threads.contains_key(&tid) {
                self.arrive_at_call(tid, Sysno::clone, seed);
            }
            let contender = self.contender(tid);
            contender.losses += 1;
            if contender.losses > LOSSES_MAX {
                contender.class = Class::Overdue;
                contender.rank = 0;
            }
            (contender.class, contender.rank, Reverse(contender.losses), tid)
        });
        let (class, rank, _, chosen) = bids.min().expect("a thread is ready");

        if class == Class::Ordinary {
            self.progress = self.progress.max(rank);
        }
        if !self.has_preempted && chosen != self.running && ready.contains(&self.running) {
            self.has_preempted = true;
            events.push(Event::Preempted);
        }
        self.running = chosen;
        self.contender(chosen).losses = 0;
        chosen
    }

    /// Draws the rank of a thread that has arrived at an event.
    fn arrive(&mut self, tid: Pid, key: u64, seed: Seed) {
        let Self { strategy, progress, .. } = *self;
        let thread = self.baseline.key(tid);
        let contender = self.contender(tid);
        let visit = contender.visits.entry(key).or_default();
        *visit += 1;
        let draw = seed.draw("rank", &[thread, key, *visit]);
        contender.class = Class::Ordinary;
        contender.rank = match strategy {
            // Threads in the same code often share their priorities. Otherwise, one of many would
            // nearly always get through, and finish what another one has left half done.
            Strategy::Priorities if seed.below(INDEPENDENT_ONE_IN, "shared", &[]) > 0 => {
                let tie_breaker = draw >> 32;
                seed.draw("shared rank", &[key, *visit]) ^ tie_breaker
            }
            Strategy::Priorities => draw,
            Strategy::RandomWalk => {
                let slowness = seed.below(RATES, "rate", &[thread, contender.period]);
                progress + (exponential(draw) << slowness)
            }
        };
    }

    fn arrive_at_call(&mut self, tid: Pid, number: Sysno, seed: Seed) {
        self.arrive(tid, number as u64, seed);
        let is_selective = seed.below(UNSELECTIVE_ONE_IN, "selective", &[]) > 0;
        // A thread that yields may be waiting for one at a point.
        if !is_selective || number == Sysno::sched_yield {
            return;
        }
        if number == Sysno::exit_group {
            self.contender(tid).class = Class::Exiting;
        } else if !self.points.is_empty() || self.has_bytecodes {
            self.contender(tid).class = Class::Approaching;
        }
    }
}

/// Turns a uniform draw into a roughly exponential one: a geometric integer part, and a uniform
/// fraction of eight bits.
fn exponential(draw: u64) -> u64 {
    u64::from(draw.leading_zeros()) * 256 + draw % 256
}

/// Whether the order of this call and the steps of other threads can matter.
fn is_event(number: Sysno) -> bool {
    // Each thread makes these. As events, they would only make it unlikely to get ahead.
    if matches!(
        number,
        Sysno::set_robust_list | Sysno::rseq | Sysno::prctl | Sysno::sched_getaffinity
    ) {
        return false;
    }
    number == Sysno::futex || number == Sysno::sched_yield || !table::is_local(number)
}

/// Adds the points at which the caller's next turn ends.
pub(super) fn add_tripwires(call: &mut Call<'_>, tripwires: &mut Vec<Tripwire>) {
    let period = call.kernel.scheduler.baseline.periods(call.kernel.now(), PERIOD);
    let Some(schedule) = &mut call.kernel.scheduler.holds.schedule else { return };
    if schedule.stops >= FREE_STOPS + schedule.calls / CALLS_PER_STOP {
        return;
    }
    let contender = schedule.contender(call.tid);
    if contender.period != period {
        contender.period = period;
        contender.stops.fill(0);
    }
    for (point, stops) in schedule.points.iter().zip(&schedule.threads[&call.tid].stops) {
        if *stops < STOPS_PER_PERIOD {
            tripwires.push(Tripwire { place: point.place, visits: 1 });
        }
    }
}

/// Takes back the tripwires. Returns whether the scheduler must choose again.
pub(super) fn end_turn(call: &mut Call<'_>, trap: &Trap, tripwires: &[Tripwire]) -> bool {
    let Some(schedule) = &mut call.kernel.scheduler.holds.schedule else { return false };
    if let Some(hit) = tripwires.iter().find(|tripwire| tripwire.visits == 0) {
        reach(call, hit.place);
        return true;
    }
    schedule.calls += 1;
    let number = match trap {
        Trap::Call => call.kernel.tasks.threads[&call.tid].registers.syscall(),
        Trap::Preempted | Trap::Spinning => Some(Sysno::sched_yield),
        Trap::Fault { .. } | Trap::Reached | Trap::Failed(_) => None,
    };
    let Some(number) = number.filter(|number| is_event(*number)) else { return false };
    schedule.arrive_at_call(call.tid, number, call.kernel.seed);
    true
}

/// Notes that the caller's syscall has returned. Returns whether the scheduler must choose again.
pub(super) fn end_call(call: &mut Call<'_>) -> bool {
    let Some(schedule) = &mut call.kernel.scheduler.holds.schedule else { return false };
    if !is_event(call.number) {
        return false;
    }
    schedule.arrive_at_call(call.tid, call.number, call.kernel.seed);
    true
}

/// Leaves the caller at a preemption point, ready to go on.
fn reach(call: &mut Call<'_>, place: PlaceId) {
    // A stall may hold it at the same instruction.
    let is_held = matches!(call.thread().state, State::Preempted { .. });
    if !is_held {
        call.thread().state = State::Preempted { until: 0 };
    }

    let seed = call.kernel.seed;
    let schedule = call.kernel.scheduler.holds.schedule.as_mut().expect("it has set the tripwire");
    let index =
        schedule.points.iter().position(|point| point.place == place).expect("it is a point");
    schedule.stops += 1;
    schedule.arrive(call.tid, schedule.points[index].key, seed);
    let stops = &mut schedule.contender(call.tid).stops[index];
    *stops = stops.saturating_add(1);

    let key = schedule.points[index].key;
    if !is_held {
        super::runtime::at_point(call, key);
    }
}

/// As [`reach`], for a point in an interpreter.
pub(super) fn reach_bytecode(call: &mut Call<'_>, key: u64) {
    call.thread().state = State::Preempted { until: 0 };
    let seed = call.kernel.seed;
    let Some(schedule) = &mut call.kernel.scheduler.holds.schedule else { return };
    schedule.arrive(call.tid, key, seed);
    schedule.has_bytecodes = true;
}
