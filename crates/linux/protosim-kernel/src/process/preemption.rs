//! Stops threads between syscalls, at named code locations.
//!
//! A *stall* pauses ("holds") a thread there, to expose race conditions. A *failpoint* ends the
//! machine's step there, so that the simulator can inject a fault. Both use *tripwires*:
//! breakpoints with a countdown. The scheduler gets them from [`tripwires`] before a thread runs,
//! and passes them to [`end_turn`] afterwards.
//!
//! In Go, a single hold is that of a goroutine. See [`goroutine_holds`].
//!
//! A held thread is *overtaken* when another one changes the memory that it was about to use.

use super::goroutine_holds;
use super::operand::Operand;
use super::{Pid, State, interleaving, overtaking, runtime};
use crate::abi::*;
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::{Event, HeldAt};
use crate::kernel::Kernel;
use crate::machine::Stall;
use crate::platform::{Activation, PlaceId, SurveyedThread, Tripwire};

/// Each stop at a reading of a clock is slow, and a runtime may read its monotonic clock all the time.
/// After this many, only system calls separate two readings.
const CLOCK_STOPS_MAX: u32 = 200;

/// While a goroutine is held, each other one stops at that place to show its ID. After this many of
/// those stops, the place is too hot for that.
const BYSTANDERS_MAX: u32 = 1_000;

/// A stall that has begun.
#[derive(Clone, Debug)]
struct ActiveStall {
    stall: Stall,
    tripwire: Tripwire,
    /// The number of the stall's holds so far.
    done: u32,
    /// The end of the stall's last hold.
    busy_until: Nanos,
    /// The goroutines in the stall's last hold, each with its process.
    goroutines: Vec<(Pid, u64)>,
    /// How often other goroutines have passed meanwhile.
    bystanders: u32,
}

/// A thread that is held until it is overtaken.
#[derive(Clone, Debug)]
struct Waiter {
    tid: Pid,
    /// The index of the thread's stall.
    stall: usize,
    since: Nanos,
    operand: Operand,
    /// The thread that has changed the operand.
    overtaker: Option<Pid>,
}

impl ActiveStall {
    /// Repeated stalls leave a thread alone for a while after a hold. Otherwise they would add up,
    /// and look like a hang.
    const fn is_armed(&self, now: Nanos, spared_until: Nanos) -> bool {
        if now < self.busy_until {
            let awaits_goroutine = !self.goroutines.is_empty() && self.bystanders < BYSTANDERS_MAX;
            return self.stall.all_threads || awaits_goroutine;
        }
        let times = self.stall.times;
        self.done < times && (times == 1 || spared_until <= now)
    }

    /// During a hold, the very next visit joins it.
    const fn tripwire(&self, now: Nanos) -> Tripwire {
        if now < self.busy_until { Tripwire { visits: 1, ..self.tripwire } } else { self.tripwire }
    }

    /// Takes back the count of its tripwire. Returns whether the thread must be held.
    fn strikes(&mut self, visits_left: u64, now: Nanos) -> bool {
        if now < self.busy_until {
            return visits_left == 0;
        }
        if visits_left > 0 {
            self.tripwire.visits = visits_left;
            return false;
        }
        self.tripwire.visits = u64::from(self.stall.hold.after) + 1;
        self.done += 1;
        self.busy_until = now.saturating_add(self.stall.hold.span);
        true
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Preemption {
    stalls: Vec<ActiveStall>,
    waiters: Vec<Waiter>,
    /// The name of each location, for events, and the number by which the platform knows it.
    pub(crate) failpoints: Vec<(&'static str, PlaceId)>,
    /// Whether a thread has just reached a failpoint, which ends the step of the machine.
    pub(super) is_at_failpoint: bool,
    /// How often threads have stopped only because they have read a clock.
    pub(super) stops_at_clock_reads: u32,
    /// The child process whose threads all wait, and until when.
    paused_process: Option<(Pid, Nanos)>,
}

impl Preemption {
    pub(super) const fn has_stalls(&self) -> bool {
        !self.stalls.is_empty()
    }

    /// Whether a thread must stop after each reading of a clock, so that a stall can hold it there.
    pub(super) fn awaits_clock_read(&self) -> bool {
        let mut unfinished = self.stalls.iter().filter(|active| active.done < active.stall.times);
        self.stops_at_clock_reads < CLOCK_STOPS_MAX
            && unfinished.any(|active| active.stall.place == Activation::ClockRead.name())
    }

    /// The visits that the stall at a place has counted towards its next hold.
    pub(crate) fn visits(&self, place: &str) -> Option<u64> {
        let active = self.stalls.iter().find(|active| active.stall.place == place)?;
        Some(u64::from(active.stall.hold.after) + 1 - active.tripwire.visits)
    }

    /// Counts a visit for each stall at this moment. Returns the end and the index of the longest one
    /// that strikes.
    fn visit(&mut self, at: Activation, now: Nanos, spared_until: Nanos) -> Option<(Nanos, usize)> {
        let mut longest = None;
        for (index, active) in self.stalls.iter_mut().enumerate() {
            let applies = active.stall.place == at.name() && active.is_armed(now, spared_until);
            if applies && active.strikes(active.tripwire(now).visits - 1, now) {
                longest = longest.max(Some((active.busy_until, index)));
            }
        }
        longest
    }

    pub(crate) fn add(&mut self, place: PlaceId, stall: Stall) {
        let tripwire = Tripwire { place, visits: u64::from(stall.hold.after) + 1 };
        self.stalls.push(ActiveStall {
            stall,
            tripwire,
            done: 0,
            busy_until: 0,
            goroutines: Vec::new(),
            bystanders: 0,
        });
    }
}

/// The tripwires of the caller's next turn: first all failpoints, and then the armed stalls.
pub(super) fn tripwires(call: &mut Call<'_>) -> Vec<Tripwire> {
    let now = call.kernel.now();
    let spared_until = call.thread().spared_until;
    let Preemption { stalls, failpoints, .. } = &call.kernel.scheduler.holds.preemption;
    let failpoints = failpoints.iter().map(|(_, place)| Tripwire { place: *place, visits: 1 });
    let armed = stalls.iter().filter(|stall| stall.is_armed(now, spared_until));
    failpoints.chain(armed.map(|stall| stall.tripwire(now))).collect()
}

/// Takes back the tripwires with their new counts, and holds the caller if it has hit one.
///
/// They are matched by position. So no time may pass in between, or other stalls would be armed.
pub(super) fn end_turn(call: &mut Call<'_>, tripwires: &[Tripwire]) {
    watch_operands(call);
    let now = call.kernel.now();
    let spared_until = call.thread().spared_until;
    let preemption = &mut call.kernel.scheduler.holds.preemption;
    let (of_failpoints, of_stalls) = tripwires.split_at(preemption.failpoints.len());
    for ((name, _), tripwire) in preemption.failpoints.iter().zip(of_failpoints) {
        if tripwire.visits == 0 {
            call.kernel.events.push(Event::Reached(name));
            preemption.is_at_failpoint = true;
        }
    }

    // If several stalls strike at the same instruction, the longest one holds the thread.
    let mut longest = None;
    let stalls = preemption.stalls.iter_mut().enumerate();
    let armed = stalls.filter(|(_, stall)| stall.is_armed(now, spared_until));
    for ((index, active), tripwire) in armed.zip(of_stalls) {
        if active.strikes(tripwire.visits, now) {
            longest = longest.max(Some((active.busy_until, index)));
        }
    }

    if let Some((_, index)) = longest {
        hold_at_breakpoint(call, index);
    } else if preemption.is_at_failpoint {
        call.thread().state = State::Preempted { until: now };
    }
}

/// Holds the caller for the stall with this index, unless it has only stopped to show its goroutine.
fn hold_at_breakpoint(call: &mut Call<'_>, index: usize) {
    // The repeated holds of a server are too short to freeze it.
    let Stall { times, until_overtaken, all_threads, .. } =
        call.kernel.scheduler.holds.preemption.stalls[index].stall;
    if times > 1 || until_overtaken {
        return hold(call, index);
    }

    let goroutine = runtime::goroutine(call).map(|id| (call.pid, id));
    let now = call.kernel.now();
    let active = &mut call.kernel.scheduler.holds.preemption.stalls[index];
    if goroutine.is_some_and(|own| active.goroutines.contains(&own)) {
        let until = active.busy_until;
        call.thread().state = State::Preempted { until };
    } else if all_threads || active.goroutines.is_empty() {
        active.goroutines.extend(goroutine);
        hold(call, index);
    } else {
        active.bystanders += 1;
        call.thread().state = State::Preempted { until: now };
        return;
    }
    if goroutine.is_some() {
        goroutine_holds::allow(call);
    }
}

/// Counts the activation of the caller as a visit. Returns whether a stall holds it.
pub(super) fn holds_activation(call: &mut Call<'_>) -> bool {
    let thread = call.thread();
    let activation = thread.activation.take();
    let last_act = thread.last_act.take();
    let is_waking = matches!(activation, Some(Activation::Start | Activation::Wakeup));
    let of_child = (is_waking && is_child_of_test(call)).then_some(Activation::ChildWakeup);
    let contention = (activation.is_some() && has_rival(call)).then_some(Activation::Contention);
    [activation, last_act, of_child, contention]
        .into_iter()
        .flatten()
        .any(|each| holds_at(call, each))
}

/// Whether another thread is ready to run, if any stall cares about that.
fn has_rival(call: &mut Call<'_>) -> bool {
    let stalls = &call.kernel.scheduler.holds.preemption.stalls;
    if !stalls.iter().any(|active| active.stall.place == Activation::Contention.name()) {
        return false;
    }
    let now = call.kernel.now();
    call.kernel.tasks.ready(now).iter().any(|tid| *tid != call.tid)
}

/// Whether the caller belongs to another process than the test itself.
fn is_child_of_test(call: &Call<'_>) -> bool {
    let Kernel { tasks, scheduler, .. } = &*call.kernel;
    if !scheduler.holds.preemption.has_stalls() {
        return false;
    }
    match scheduler.baseline.test_thread.and_then(|tid| tasks.threads.get(&tid)) {
        Some(test) => test.pid != call.pid,
        None => !tasks.processes[&call.pid].leads_job,
    }
}

/// Returns whether the caller must wait because its whole process is paused.
pub(super) fn pauses_process(call: &mut Call<'_>, is_at_breakpoint: bool) -> bool {
    let Some((pid, until)) = call.kernel.scheduler.holds.preemption.paused_process else {
        return false;
    };
    if pid != call.pid || until <= call.kernel.now() {
        return false;
    }
    // A signal would end the wait at once. The thread waits after its next turn instead.
    if !is_at_breakpoint && call.deliverable().is_some() {
        return false;
    }
    call.thread().state =
        if is_at_breakpoint { State::Preempted { until } } else { State::Running { from: until } };
    true
}

/// Counts a visit of a moment at which no thread is held. Returns the end of the delay if one begins.
pub(crate) fn strike_without_thread(kernel: &mut Kernel, activation: Activation) -> Option<Nanos> {
    let now = kernel.now();
    let (until, _) = kernel.scheduler.holds.preemption.visit(activation, now, 0)?;
    Some(until)
}

fn holds_at(call: &mut Call<'_>, activation: Activation) -> bool {
    if let Some(census) = &mut call.kernel.scheduler.survey {
        census.count(activation);
    }
    // A stall at these is meant for each of a few visits, which may come in quick succession.
    let holds_each = matches!(activation, Activation::ClockRead | Activation::TimerExpiry);
    let spared_until = if holds_each { 0 } else { call.thread().spared_until };

    let now = call.kernel.now();
    let preemption = &mut call.kernel.scheduler.holds.preemption;
    let Some((until, index)) = preemption.visit(activation, now, spared_until) else {
        return false;
    };
    if activation == Activation::ChildWakeup {
        preemption.paused_process = Some((call.pid, until));
    }
    hold(call, index);
    // Unlike at a breakpoint, a signal handler must run before the next instruction.
    call.thread().state = State::Running { from: until };
    true
}

/// Pauses the caller for the stall with this index.
fn hold(call: &mut Call<'_>, index: usize) {
    let ActiveStall { stall, busy_until: until, .. } =
        call.kernel.scheduler.holds.preemption.stalls[index];
    call.thread().state = State::Preempted { until };
    call.thread().spared_until = until.saturating_add(stall.hold.span);
    let span = until - call.kernel.now();
    overtaking::begin(call, HeldAt::Place(stall.place), span);
    interleaving::note_hold(call);
    if stall.until_overtaken
        && let Some(operand) = Operand::of(call)
    {
        let waiter = Waiter {
            tid: call.tid,
            stall: index,
            since: call.kernel.now(),
            operand,
            overtaker: None,
        };
        call.kernel.scheduler.holds.preemption.waiters.push(waiter);
    }
}

/// Notes whose operands the caller has changed in its last turn.
fn watch_operands(call: &mut Call<'_>) {
    let mut waiters = std::mem::take(&mut call.kernel.scheduler.holds.preemption.waiters);
    // The caller has just run, so its own hold is over.
    waiters.retain(|waiter| waiter.tid != call.tid);
    for waiter in waiters.iter_mut().filter(|waiter| waiter.overtaker.is_none()) {
        if waiter.operand.update(call).is_some() {
            waiter.overtaker = Some(call.tid);
        }
    }
    call.kernel.scheduler.holds.preemption.waiters = waiters;
}

/// Resumes the threads that the caller has overtaken, now that it blocks. A longer hold could hide
/// the race, because later changes of the same memory often repair what the first one broke.
pub(super) fn release_overtaken(call: &mut Call<'_>) {
    let now = call.kernel.now();
    let waiters = &mut call.kernel.scheduler.holds.preemption.waiters;
    let released: Vec<_> =
        waiters.extract_if(.., |waiter| waiter.overtaker == Some(call.tid)).collect();
    for Waiter { tid, stall, since, .. } in released {
        let Some(thread) = call.kernel.tasks.threads.get_mut(&tid) else { continue };
        if let State::Preempted { until } = &mut thread.state
            && now < *until
        {
            *until = now;
            thread.spared_until = now + (now - since);
            call.kernel.scheduler.holds.preemption.stalls[stall].busy_until = now;
            call.kernel.events.push(Event::Released { thread: tid, overtaker: call.tid });
            overtaking::end(call, tid);
        }
    }
}

/// Describes the caller, if the platform samples this machine's memory accesses to find shared
/// data.
pub(super) fn surveyed(call: &mut Call<'_>) -> Option<SurveyedThread> {
    let census = call.kernel.scheduler.survey.as_mut()?;
    if call.kernel.tasks.tids(call.pid).len() > 1 {
        census.multithreaded.insert(call.pid);
    }
    // A thread that has outlived its siblings in this run may meet them in another one.
    let has_siblings = census.multithreaded.contains(&call.pid);
    let machine = census.machine;
    let program = &call.kernel.tasks.processes[&call.pid].program;
    census.has_python |= program.contains("python") || program.contains("pypy");

    let areas = call.kernel.tasks.memory(call.space).areas();
    let writable = areas.filter(|area| area.protection & PROT_WRITE != 0);
    let shared = writable
        .filter_map(|area| Some((area.range.clone(), area.shared_offset(area.range.start)?)));
    let shared: Vec<_> = shared.collect();
    census.has_shared_memory |= !shared.is_empty();
    let pid = call.pid;
    let tid = call.tid;
    Some(SurveyedThread { machine, pid, tid, has_siblings, shared })
}
