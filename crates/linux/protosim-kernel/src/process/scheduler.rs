//! The scheduler: decides which thread runs, and carries it through its syscalls.
//!
//! One thread runs at a time. Threads switch at syscalls, at clock reads, and at the code locations
//! that a fault names. Computing takes no simulated time, but each syscall does.
//!
//! [`run`] is the machine's main loop. It draws a ready thread from the seed, and gives it a
//! [`Slice`] of steps. A *step* is either a *turn*, in which the thread executes instructions until
//! it traps ([`execute`]), or one attempt at a syscall ([`serve`]).
//!
//! A *local* syscall, such as `getpid`, changes nothing that blocked calls wait for. Any other one
//! that makes progress notifies [`Channel::Anything`].

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::num::NonZero;
use std::rc::Rc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::baseline::Baseline;
use super::call_stacks::{self, CallStacks};
use super::delivery::SignalOutcome;
use super::exit_gate::{self, ExitGate};
use super::holds::{self, Holds};
use super::interleaving::Recorder;
use super::lateness::TimedWait;
use super::shared_resources::{self, ResourceRecorder};
use super::signal::Info;
use super::statics::Statics;
use super::{
    Blocked, Core, HeldThread, Pid, Repeats, Signal, State, Thread, Tracer, goroutine_holds,
    lateness, linking, overtaking, preemption, runtime, schedule, time,
};
use crate::abi::*;
use crate::call::{Attempt, Call, OnSignal, Stop};
use crate::clock::{Clocks, MICROSECOND, MILLISECOND, Nanos};
use crate::event::{Event, RunError};
use crate::kernel::Kernel;
use crate::machine::{Census, Totals};
use crate::platform::{Activation, Failure, Platform, Registers, Trap, Turn};
use crate::random::Seed;
use crate::wait_queues::{self, Channel, Waiter};
use crate::{fs, host_memory, net, poll, syscalls as table};

/// The longest time that a machine runs before other machines and faults get their turn.
const QUANTUM: Nanos = 230 * MICROSECOND;
/// The simulated time that each turn costs.
pub(crate) const CALL_TIME: Nanos = MICROSECOND;

/// Draws are keyed by the period and by their index within it. So one extra draw, as after a small
/// change to the scenario, does not shift the draws of later periods.
const PERIOD: Nanos = 10 * MILLISECOND;

/// A thread that polls without progress more often than this backs off exponentially. A
/// busy loop would otherwise cost ten real seconds for each simulated one.
const POLLS_WITHOUT_BACKOFF: u32 = 16;
const BACKOFF_MAX: Nanos = 4 * MILLISECOND;
/// The backoff doubles from 1 µs with each poll. A spin loop skips this many doublings.
const SPIN_HEAD_START: u32 = 7;

/// A thread that repeats a local call, such as `getpid`, more often than this is computing, perhaps
/// until some time has passed. Each further round takes about as long as it really does.
const REPEATS_WITHOUT_DELAY: u32 = 256;
const REPEAT_TIME: Nanos = 50 * MICROSECOND;

/// A time slice. A syscall takes two steps, so a slice can end before it or after it.
#[derive(Clone, Copy, Debug)]
struct Slice {
    tid: Pid,
    steps_left: u64,
}

/// How often a machine has switched from one live thread to another, as `getrusage(2)` counts it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContextSwitches {
    /// The previous thread was blocked.
    pub voluntary: u64,
    /// The previous thread could have continued, so the seed or a fault has decided the order.
    pub involuntary: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Scheduler {
    current: Option<Slice>,
    /// The thread that has executed instructions last, and what has stopped it.
    last: Option<(Pid, Activity)>,
    /// The index of the [`PERIOD`] of the last choice.
    period: u64,
    /// The number of choices within that period.
    choices: u64,
    /// Replaces the machine's seed in the scheduler's choices.
    pub(crate) seed: Option<Seed>,
    pub(crate) baseline: Baseline,
    /// Present if the switches between threads are recorded: see [`count_switch`].
    pub(crate) switch_sites: Option<BTreeSet<u32>>,
    /// Present while an inventory notes what tests share.
    pub(crate) resources: Option<ResourceRecorder>,
    /// What that needs to know about the static variables of the current test executable.
    pub(super) statics: Option<Statics>,
    /// The active faults that pause threads.
    pub(crate) holds: Holds,
    /// Present if a process must wait before its exit.
    pub(crate) exit_gate: Option<ExitGate>,
    /// When all holds so far will have ended.
    pub(crate) holds_end: Nanos,
    /// The time during which at least one thread was held.
    pub(crate) time_held: Nanos,
    /// When all stalls so far will have ended. These are the holds that no interpreter needs.
    pub(crate) stalls_end: Nanos,
    /// The time during which a thread was stalled, and no other one had a turn.
    pub(crate) time_paused: Nanos,
    /// The time for which a schedule has delayed threads to make CPython switch between them.
    pub(crate) time_preempted: Nanos,
    /// When a thread has last had a turn, unless that was before the run.
    pub(crate) last_turn_at: Option<Nanos>,
    /// The longest time in which no thread has had a turn, although none was held.
    pub(crate) longest_silence: Nanos,
    /// The time by which threads were delayed for repeating a local call.
    repeated: Nanos,
    /// The last holds, if they are recorded.
    pub(crate) held: Option<Vec<HeldThread>>,
    /// Present if a report needs the interleaving.
    pub(crate) recorder: Option<Recorder>,
    /// What the stacks of Python have cost so far: see [`python`](super::python).
    pub(crate) cost_of_stacks: u32,
    /// Present if the platform samples the machine's memory accesses.
    pub(crate) survey: Option<Census>,
    /// The timeouts of all waits so far.
    pub(crate) timeouts: crate::Timeouts,
    /// The runtimes that have started a thread, but whose programs have no preemption points.
    pub(crate) unpreempted_runtimes: BTreeSet<&'static str>,
    /// Whether each finished syscall is reported as an event.
    pub(crate) is_tracing: bool,
    /// The running hash of all syscalls, which reveals nondeterminism.
    pub(crate) hash: u64,
    /// Counts the turns of all threads.
    pub(crate) turns: u64,
    /// [`run`] returns once that count has reached this one.
    pub(crate) last_turn: u64,
    /// The sum of the backoffs of threads that were polling or spinning.
    throttled: Nanos,
    pub(crate) call_stacks: CallStacks,
    pub(crate) switches: ContextSwitches,
    pub(crate) totals: Totals,
    /// The attached debugger.
    pub(crate) tracer: Option<Rc<RefCell<Tracer>>>,
    /// One for each crash since the last step began.
    pub(crate) cores: VecDeque<Core>,
    /// Whether no thread may run, as in a frozen cgroup. The network and the disk go on.
    pub(crate) is_frozen: bool,
    /// Whether the platform has failed, after which nothing runs.
    has_failed: bool,
}

impl Scheduler {
    pub(crate) const fn busy_time(&self) -> Nanos {
        self.turns * CALL_TIME + self.throttled
    }

    pub(crate) const fn work_time(&self) -> Nanos {
        self.turns * CALL_TIME + self.repeated
    }

    /// Makes all further draws independent of what has happened so far.
    pub(crate) const fn start_over(&mut self, baseline: Baseline) {
        self.baseline = baseline;
        self.current = None;
        self.period = 0;
        self.choices = 0;
    }

    /// Notes that a thread takes a turn.
    fn end_silence(&mut self, now: Nanos) {
        if let Some(previous) = self.last_turn_at.replace(now) {
            let silence = now.saturating_sub(previous.max(self.holds_end));
            self.longest_silence = self.longest_silence.max(silence);
        }
    }

    /// Slows down a thread that polls or spins.
    fn throttle(&mut self, thread: &mut Thread, now: Nanos) {
        let backoff = thread.back_off();
        thread.state = State::Running { from: now + backoff };
        // A spinlock is not to blame while a fault holds its owner.
        if now >= self.holds_end {
            self.throttled += backoff;
        }
    }
}

/// The reason why a thread last trapped, for reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Call(Sysno),
    Spinning,
    Other(&'static str),
}

/// The executable of the thread that has run last, unless that has ended.
pub(crate) fn last_program(kernel: &Kernel) -> Option<&str> {
    let (tid, _) = kernel.scheduler.last?;
    let thread = kernel.tasks.threads.get(&tid)?;
    Some(&kernel.tasks.processes[&thread.pid].program)
}

/// Two phrases for a report: which thread has run last, and what it was doing. `None` if it has
/// ended.
pub(crate) fn last_activity(kernel: &Kernel) -> Option<(String, String)> {
    let (tid, activity) = kernel.scheduler.last?;
    let thread = kernel.tasks.threads.get(&tid)?;
    let name = thread.name.escape_ascii();
    let program = &kernel.tasks.processes[&thread.pid].program;
    let activity = match activity {
        Activity::Call(number) => format!("calling `{number}`"),
        Activity::Spinning => "spinning".to_owned(),
        Activity::Other(words) => words.to_owned(),
    };
    Some((format!("thread {tid} (`{name}`) of {program}"), activity))
}

impl Thread {
    /// Makes the scheduler retry the thread's blocked call.
    pub(crate) fn wake(&mut self) {
        if let State::Blocked(blocked) = &mut self.state {
            blocked.is_woken = true;
        }
    }

    /// Whether the thread's previous call has only looked for events, or has made no progress.
    pub(crate) fn has_just_polled(&self) -> bool {
        self.polls > 0 || table::only_looks(self.repeats.syscall, Ok(1))
    }

    /// Counts a step without progress, and returns how long the thread backs off.
    fn back_off(&mut self) -> Nanos {
        self.polls = self.polls.saturating_add(1);
        let Some(doublings) = self.polls.checked_sub(POLLS_WITHOUT_BACKOFF) else { return 0 };
        // The inner limit only keeps the shift from overflowing.
        (MICROSECOND << doublings.min(20)).min(BACKOFF_MAX)
    }
}

impl<'a> Call<'a> {
    /// The context of a thread outside of a call.
    pub(super) fn idle(kernel: &'a mut Kernel, platform: &'a mut dyn Platform, tid: Pid) -> Self {
        let pid = kernel.tasks.threads[&tid].pid;
        let space = kernel.tasks.processes[&pid].space;
        let attempt = Attempt::default();
        Self {
            kernel,
            platform,
            pid,
            tid,
            space,
            number: Sysno::restart_syscall,
            args: [0; 6],
            attempt,
        }
    }
}

/// The time of the next thing that happens without an input.
pub(crate) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    if kernel.scheduler.has_failed {
        return None;
    }
    if kernel.wait_queues.has_notifications() {
        return Some(0);
    }
    if kernel.scheduler.is_frozen {
        return net::deadline(kernel).into_iter().chain(fs::deadline(kernel)).min();
    }
    let timers = [net::deadline, poll::deadline, fs::deadline].map(|next| next(kernel));
    timers.into_iter().chain([kernel.tasks.deadline()]).flatten().min()
}

fn fire_timers(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let now = kernel.now();
    let is_due = |deadline: Option<Nanos>| deadline.is_some_and(|deadline| deadline <= now);
    time::expire(kernel);
    if is_due(net::deadline(kernel)) {
        net::expire(kernel);
        kernel.wait_queues.notify(Channel::Anything);
    }
    if is_due(fs::deadline(kernel)) {
        fs::expire(kernel, platform);
        kernel.wait_queues.notify(Channel::Anything);
    }
    wake_waiters(kernel);
}

fn wake_waiters(kernel: &mut Kernel) {
    // A timerfd is readable as soon as the clock says so, even within a slice.
    poll::expire(kernel);
    wait_queues::deliver(kernel);
}

/// Draws the next thread and the length of its slice.
fn choose(kernel: &mut Kernel) -> Option<Slice> {
    let period = kernel.scheduler.baseline.periods(kernel.now(), PERIOD);
    let scheduler = &mut kernel.scheduler;
    if scheduler.period != period {
        scheduler.period = period;
        scheduler.choices = 0;
    }

    let ready = kernel.tasks.ready(kernel.clocks.monotonic);
    let count = NonZero::new(ready.len() as u64)?;

    if let Some(schedule) = &mut scheduler.holds.schedule {
        let tid = schedule.choose(ready, kernel.seed, &mut kernel.events);
        return Some(Slice { tid, steps_left: schedule::SLICE_STEPS });
    }
    if let Some(lateness) = &mut scheduler.holds.lateness
        && let Some(tid) = lateness.choose(&scheduler.baseline, ready)
    {
        return Some(Slice { tid, steps_left: 1 });
    }

    // Separate bits of one draw select the thread and the length.
    let draw = scheduler.seed.unwrap_or(kernel.seed).draw("schedule", &[period, scheduler.choices]);
    let tid = ready[((draw >> 32) % count) as usize];
    scheduler.choices += 1;

    // Draw a power of two up to 512, and then a length up to that, so that short and long slices
    // are both common.
    let exponent = draw % 256 % 10;
    let steps_left = 1 + (draw >> 8) % (1 << exponent);
    Some(Slice { tid, steps_left })
}

fn can_continue(kernel: &Kernel, slice: Slice) -> bool {
    slice.steps_left > 0 && kernel.tasks.is_ready(slice.tid, kernel.now())
}

/// Runs threads until none can go on, until the quantum is over, or until a crash point or a
/// failpoint. These are a change or a sync on the disk, and a code location that the simulator has
/// chosen.
pub(crate) fn run(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let end = kernel.now() + QUANTUM;
    kernel.scheduler.cores.clear();
    fire_timers(kernel, platform);
    while kernel.now() < end && !kernel.scheduler.has_failed && !kernel.scheduler.is_frozen {
        if !kernel.scheduler.current.is_some_and(|slice| can_continue(kernel, slice)) {
            fire_timers(kernel, platform);
            kernel.scheduler.current = choose(kernel);
        }

        let Some(slice) = &mut kernel.scheduler.current else { return };
        slice.steps_left -= 1;
        let tid = slice.tid;
        let turns = kernel.scheduler.turns;
        step(&mut Call::idle(kernel, platform, tid));
        if let Err(failure) = host_memory::check(kernel) {
            fail(kernel, tid, failure);
            break;
        }
        wake_waiters(kernel);
        if kernel.fs.disk.has_extra_crash_points && kernel.scheduler.turns > turns {
            fs::mark_stores(kernel, platform, tid);
        }

        // Give the simulator the chance to inject a fault at exactly this point.
        if std::mem::take(&mut kernel.fs.disk.is_at_crash_point)
            || std::mem::take(&mut kernel.scheduler.holds.preemption.is_at_failpoint)
        {
            break;
        }
        if kernel.scheduler.turns > turns && kernel.scheduler.turns == kernel.scheduler.last_turn {
            break;
        }
        // Finding a spin loop can take seconds, which profiles charge to the thread that ran last.
        if kernel.scheduler.last == Some((tid, Activity::Spinning)) {
            break;
        }
    }
    kernel.tasks.refresh(kernel.clocks.monotonic);
}

pub(super) fn step(call: &mut Call<'_>) {
    if call.process().pending.iter().any(|info| info.signal == Signal::KILL) {
        let killed = crate::event::Exit::Signal(Signal::KILL);
        return super::exit::end_process(call.kernel, call.platform, call.pid, killed);
    }

    call.args = call.thread().registers.arguments();
    if call.kernel.scheduler.holds.preemption.has_stalls() {
        lateness::note_retry(call);
    }
    match std::mem::replace(&mut call.thread().state, State::Running { from: 0 }) {
        State::Running { .. } => execute(call, false),
        State::Preempted { until } => {
            let is_resuming = goroutine_holds::passes_breakpoint(call, until);
            execute(call, is_resuming);
        }
        State::Entering { .. } => enter(call),
        State::Blocked(blocked) => {
            call.kernel.wait_queues.remove_thread(call.tid, &blocked.channels);
            call.number = blocked.number;
            call.attempt = blocked.attempt;
            serve(call);
            // If the call has blocked again, its attempt has moved back into the thread, and this
            // does nothing.
            call.attempt.release_file(call.kernel, call.platform);
        }
    }
}

/// Advances the clocks, and accounts the time to the caller as CPU time.
fn charge(call: &mut Call<'_>, span: Nanos) {
    let now = call.kernel.now();
    call.kernel.scheduler.end_silence(now);
    call.kernel.clocks.advance(span);
    call.process().cpu_time += span;
    call.thread().cpu_time += span;
    let scheduler = &mut call.kernel.scheduler;
    if call.kernel.clocks.monotonic < scheduler.stalls_end {
        scheduler.time_paused = scheduler.time_paused.saturating_sub(span);
    }
}

/// Counts a context switch, unless `next` also had the previous turn. Its *site* is a hash of the
/// place where one thread has stopped, and the place where the other one goes on.
fn count_switch(kernel: &mut Kernel, next: Pid) {
    let Some((previous, _)) = kernel.scheduler.last else { return };
    if previous == next {
        return;
    }
    let Some(thread) = kernel.tasks.threads.get(&previous) else { return };
    if matches!(thread.state, State::Blocked(_)) {
        kernel.scheduler.switches.voluntary += 1;
    } else {
        kernel.scheduler.switches.involuntary += 1;
    }
    if let Some(sites) = &mut kernel.scheduler.switch_sites {
        let from = holds::call_site(0, &thread.registers);
        sites.insert(holds::call_site(from, &kernel.tasks.threads[&next].registers) as u32);
    }
}

/// Lets the thread execute instructions until its next trap. `is_resuming` means that its last turn
/// ended at a breakpoint.
fn execute(call: &mut Call<'_>, is_resuming: bool) {
    if preemption::holds_activation(call)
        || preemption::pauses_process(call, is_resuming)
        || lateness::holds(call, is_resuming)
    {
        return;
    }
    let takes_signals = !is_resuming && !goroutine_holds::defers_signals(call.thread());
    if takes_signals && !call.deliver_signals() {
        return;
    }

    count_switch(call.kernel, call.tid);
    call.activate_vectors();
    let mut turn = Turn {
        may_spin: call.thread().may_spin,
        tripwires: preemption::tripwires(call),
        is_resuming,
        surveyed: preemption::surveyed(call),
        ..plain_turn(call)
    };

    let stops_at_clock_read = call.kernel.scheduler.holds.preemption.awaits_clock_read();
    if stops_at_clock_read {
        turn.clock_reads = 1;
    }
    let allowed_reads = turn.clock_reads;

    let first_point = turn.tripwires.len();
    schedule::add_tripwires(call, &mut turn.tripwires);
    let gate = exit_gate::tripwire(call);
    turn.tripwires.extend(gate);
    let (trap, pause) = shared_resources::run(call, &mut turn);
    let is_at_gate = gate.and_then(|_| turn.tripwires.pop()).is_some_and(|gate| gate.visits == 0);
    let syscall = if trap == Trap::Call { call.thread().registers.syscall() } else { None };
    overtaking::note_turn(call, syscall);
    preemption::end_turn(call, &turn.tripwires);
    if schedule::end_turn(call, &trap, &turn.tripwires[first_point..]) || pause.is_some() {
        call.kernel.scheduler.current = None;
    }
    if is_at_gate {
        exit_gate::arrive(call);
    }
    goroutine_holds::end_turn(call.thread());

    let thread = call.thread();
    thread.may_spin = turn.may_spin;
    let activity = match trap {
        Trap::Call => syscall.map(Activity::Call),
        Trap::Reached => Some(Activity::Other("stopping at breakpoints")),
        Trap::Fault { .. } => Some(Activity::Other("handling faults")),
        Trap::Preempted => Some(Activity::Other("reading clocks")),
        Trap::Spinning => Some(Activity::Spinning),
        Trap::Failed(_) => None,
    };

    call.kernel.scheduler.last = activity.map(|activity| (call.tid, activity));

    let reads = allowed_reads.saturating_sub(turn.clock_reads);
    if turn.wall_clock_reads > 0 {
        note_wall_clock_reads(call.kernel, &turn, reads);
        if !matches!(trap, Trap::Reached) {
            call.thread().last_act = Some(Activation::ClockRead);
        }
    }
    charge(call, CALL_TIME + u64::from(reads) * Turn::CLOCK_READ);
    take_trap(call, trap, syscall, stops_at_clock_read);
    if let Some(pause) = pause {
        runtime::apply(call, pause);
    }
}

/// Puts the thread into the state that follows from the end of its turn.
fn take_trap(call: &mut Call<'_>, trap: Trap, syscall: Option<Sysno>, stops_at_clock_read: bool) {
    let now = call.kernel.now();
    match trap {
        Trap::Call => {
            let held = syscall.map_or(0, |number| holds::span(call, number));
            call.thread().state = State::Entering { from: now + held };
        }
        Trap::Fault { signal, code, address, exception } => {
            call.fault(Info { signal: Signal(signal), code, fields: [address, 0] }, exception);
        }
        // A stall, a failpoint or the schedule has set the thread's state already.
        Trap::Reached => {}
        // One reading is no sign of a busy loop.
        Trap::Preempted if stops_at_clock_read => {
            call.kernel.scheduler.holds.preemption.stops_at_clock_reads += 1;
        }
        Trap::Preempted => {
            call.thread().state = State::Running { from: now + call.thread().back_off() }
        }
        Trap::Spinning => {
            // Each look at a spin loop takes many single steps, so the first backoff is long
            // already.
            let thread = call.kernel.tasks.thread(call.tid);
            thread.polls = thread.polls.max(POLLS_WITHOUT_BACKOFF + SPIN_HEAD_START);
            call.kernel.scheduler.throttle(thread, now);
        }
        Trap::Failed(failure) => fail(call.kernel, call.tid, failure),
    }
}

/// Stops the machine for good, because the simulation of a thread cannot go on.
fn fail(kernel: &mut Kernel, thread: Pid, failure: Failure) {
    // The thread's last step may have been its exit.
    let process = kernel.tasks.threads.get(&thread).map(|it| &kernel.tasks.processes[&it.pid]);
    let program = process.map_or("a program", |process| &process.program).to_owned();
    kernel.events.push(Event::Failed(RunError { program, thread, failure }));
    kernel.scheduler.has_failed = true;
}

/// A turn with the clocks and the seed that the caller sees.
fn plain_turn(call: &mut Call<'_>) -> Turn {
    // The dynamic linker reads the CPU's counter only for its statistics.
    if call.process().linking.is_some() {
        return Turn::new(Clocks::default(), Seed::default());
    }
    Turn::new(call.kernel.clocks, call.kernel.seed)
}

/// Takes a turn that has made this many `reads` of any clock.
fn note_wall_clock_reads(kernel: &mut Kernel, turn: &Turn, reads: u32) {
    const RECORDED_READINGS: usize = 60;

    kernel.scheduler.totals.clock_reads += u64::from(turn.wall_clock_reads);
    let Some(census) = &mut kernel.scheduler.survey else { return };
    let readings =
        (1..=reads.into()).map(|read: u64| kernel.clocks.realtime + read * Turn::CLOCK_READ);
    census.clock_readings.extend(readings);
    census.clock_readings.truncate(RECORDED_READINGS);
}

/// Makes the first attempt at the syscall that the thread has trapped with.
fn enter(call: &mut Call<'_>) {
    call.attempt.started = call.kernel.now();
    if let Some(number) = call.thread().registers.syscall() {
        call.number = number;
        linking::before_call(call);
        shared_resources::before_call(call);
        return serve(call);
    }
    let Registers(registers) = &mut call.thread().registers;
    let number = registers[Registers::NUMBER] as i64;
    registers[Registers::RESULT] = encode(Err(Errno::ENOSYS));
    call.kernel.unsupported(format!("system call {number}"));
}

/// The value of the result register. Linux returns an error as its negated number.
fn encode(result: Result<u64, Errno>) -> u64 {
    result.unwrap_or_else(|error| -i64::from(error.into_raw()) as u64)
}

/// Makes one attempt at a call.
fn serve(call: &mut Call<'_>) {
    let progress = call.attempt.progress;
    // Copy the registers now, because `execve` and `rt_sigreturn` replace them.
    let Registers(caller) = call.thread().registers;
    let outcome = table::dispatch(call);
    fs::update_overlapping_mounts(call.kernel, call.platform);
    let result = match outcome {
        Ok(value) => Ok(value),
        Err(Stop::Failed(error)) => Err(error),
        Err(Stop::Blocked { until, on_signal }) => {
            // A partial transfer may unblock the other side.
            if call.attempt.progress != progress {
                call.kernel.wait_queues.notify(Channel::Anything);
            } else if call.attempt.is_retry && !call.kernel.wait_queues.has_notifications() {
                wait_queues::discard_accesses(call.kernel);
            }
            let Some(result) = block(call, until, on_signal) else { return };
            result
        }
    };

    record(call, result, caller[Registers::PC], caller[Registers::SP]);
    call_stacks::record(call, result);
    shared_resources::note_call(call, result);
    let made_no_progress = !call.attempt.is_retry && table::made_no_progress(call.number, result);
    if !made_no_progress && !table::is_local(call.number) {
        call.kernel.wait_queues.notify(Channel::Anything);
    }

    if call.number == Sysno::futex {
        call.kernel.tasks.leave_futex_queue(call.tid);
    }

    // The thread is gone if the call has ended it.
    let now = call.kernel.now();
    let Some(thread) = call.kernel.tasks.threads.get_mut(&call.tid) else { return };
    thread.registers[Registers::RESULT] = encode(result);
    thread.activation =
        Some(if call.attempt.is_retry { Activation::Wakeup } else { Activation::SyscallExit });

    if call.number == Sysno::rt_sigreturn {
        goroutine_holds::note_sigreturn(thread);
    }

    // A call that succeeds does not let a signal through that only its own mask allows.
    if result != Err(Errno::EINTR)
        && let Some(mask) = thread.saved_mask.take()
    {
        thread.mask = mask;
    }

    // Slow down busy loops, so that simulated time passes at a bearable real cost.
    if made_no_progress || !call.attempt.is_retry && table::only_looks(call.number, result) {
        call.kernel.scheduler.throttle(thread, now);
    } else {
        thread.polls = 0;
        let is_repeat = thread.repeats.syscall == call.number && !call.attempt.is_retry;
        let repeats = if is_repeat { thread.repeats.count.saturating_add(1) } else { 0 };
        thread.repeats = Repeats { syscall: call.number, count: repeats };
        if repeats > REPEATS_WITHOUT_DELAY && table::is_local(call.number) {
            thread.state = State::Running { from: now + REPEAT_TIME };
            call.kernel.scheduler.repeated += REPEAT_TIME;
        }
    }

    if schedule::end_call(call) || call.number == Sysno::sched_yield {
        call.kernel.scheduler.current = None;
    }
}

/// Puts the thread to sleep, unless a signal ends its call with a result. Also returns `None` if
/// the call will be restarted, or if a signal has ended the process.
fn block(
    call: &mut Call<'_>,
    until: Option<Nanos>,
    on_signal: OnSignal,
) -> Option<Result<u64, Errno>> {
    let outcome = if on_signal == OnSignal::Wait {
        SignalOutcome::NoSignal
    } else {
        call.apply_default_actions()
    };
    let thread = call.kernel.tasks.threads.get_mut(&call.tid)?;
    match (outcome, on_signal) {
        (SignalOutcome::Interrupted(_), OnSignal::Return(value)) => Some(Ok(value)),
        (SignalOutcome::Interrupted(action), OnSignal::Restart)
            if action.flags & SA_RESTART != 0 =>
        {
            // The program makes the call again when the handler has returned.
            thread.registers[Registers::PC] -= SYSCALL_SIZE;
            call.kernel.tasks.leave_futex_queue(call.tid);
            None
        }
        (SignalOutcome::Interrupted(_), _) => Some(Err(Errno::EINTR)),
        (SignalOutcome::NoSignal | SignalOutcome::Halted, _) => {
            let mut attempt = Attempt { is_retry: true, ..std::mem::take(&mut call.attempt) };
            attempt.hold_file(call.kernel);

            // The attempt's own changes must wake only other threads.
            wait_queues::deliver(call.kernel);
            let channels = attempt.channels.take().unwrap_or_else(|| vec![Channel::Anything]);
            for channel in &channels {
                call.kernel.wait_queues.add(*channel, Waiter::Thread(call.tid));
            }

            // A deadline that has passed would retry the call forever, without time advancing.
            let until = until.map(|until| until.max(call.kernel.clocks.monotonic + 1));
            let blocked = Blocked {
                number: call.number,
                attempt,
                until,
                on_signal,
                channels,
                is_woken: false,
            };

            call.thread().state = State::Blocked(Box::new(blocked));
            if let Some(wait) = TimedWait::of(&call.kernel.tasks.threads[&call.tid]) {
                let scheduler = &mut call.kernel.scheduler;
                scheduler.timeouts.note(wait.length());
                if let Some(census) = &mut scheduler.survey {
                    census.timeouts.note(wait.length());
                }
            }
            if on_signal != OnSignal::Wait {
                preemption::release_overtaken(call);
            }
            None
        }
    }
}

/// Adds a finished call to the hash and to the trace.
fn record(call: &mut Call<'_>, result: Result<u64, Errno>, pc: u64, sp: u64) {
    // The other registers hold leftovers, which may depend on the host.
    let count = table::arguments_of(call.number).len();
    let [first, second, third] =
        [0, 1, 2].map(|index| if index < count { call.args[index] } else { 0 });
    let words = [
        call.tid.into(),
        call.kernel.now(),
        call.number as u64,
        first,
        second,
        third,
        encode(result),
        pc,
        sp,
    ];
    let scheduler = &mut call.kernel.scheduler;
    scheduler.hash = xxh3_64_with_seed(words.map(u64::to_le_bytes).as_flattened(), scheduler.hash);

    // Hash the written bytes too, so that different output is noticed at once.
    if matches!(call.number, Sysno::write | Sysno::pwrite64 | Sysno::sendto) {
        let data = call.attempt.bytes_read_at(second).unwrap_or_default();
        scheduler.hash = xxh3_64_with_seed(data, scheduler.hash);
    }
    if scheduler.is_tracing {
        let line = table::trace::describe(call, result);
        let began = call.attempt.started.saturating_sub(CALL_TIME);
        call.kernel.events.push(Event::Call { began, line });
    }
}
