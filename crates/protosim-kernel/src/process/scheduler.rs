//! Decides which thread runs, and carries it through its calls.
//!
//! One thread runs at a time. Threads change at calls, at reads of clocks, and at the places that a
//! fault names. Computing takes no time, but each call does.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::num::NonZero;
use std::rc::Rc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::delivery::SignalOutcome;
use super::holds::{self, Holds};
use super::signal::Info;
use super::{
    Blocked, Core, HeldThread, Pid, Signal, State, Thread, Tracer, overtaking, preemption, time,
    tracing,
};
use crate::abi::*;
use crate::call::{Attempt, Call, OnSignal, Stop};
use crate::clock::{MICROSECOND, MILLISECOND, Nanos};
use crate::event::{Event, RunError, TracedCall};
use crate::kernel::Kernel;
use crate::platform::{Platform, Registers, Trap, Turn};
use crate::{fs, net, poll, syscalls as table};

/// The longest time that a machine runs before other machines and faults get their turn.
const QUANTUM: Nanos = 230 * MICROSECOND;
const CALL_TIME: Nanos = MICROSECOND;

/// Choices are keyed by periods, so that a run returns to its course after a small difference.
const PERIOD: Nanos = 10 * MILLISECOND;

/// A thread that polls without progress more often than this backs off exponentially. A
/// busy loop would otherwise cost ten real seconds for each simulated one.
const POLLS_WITHOUT_BACKOFF: u32 = 16;
const BACKOFF_MAX: Nanos = 4 * MILLISECOND;

/// A thread that repeats one local call more often than this is computing, perhaps until some time
/// has passed. Each further round takes about as long as it really does.
const REPEATS_WITHOUT_DELAY: u32 = 256;
const REPEAT_TIME: Nanos = 50 * MICROSECOND;

#[derive(Clone, Debug, Default)]
pub(crate) struct Scheduler {
    /// The thread whose slice has begun, with the steps that are left. A call is two steps, so a
    /// slice can end before it or after it.
    current: Option<(Pid, u64)>,
    /// The thread that has executed instructions last, and what has stopped it.
    last: Option<(Pid, Activity)>,
    /// The candidates of the last choice.
    ready: Vec<Pid>,
    period: u64,
    choices: u64,
    pub(crate) holds: Holds,
    /// The last holds, if they are recorded.
    pub(crate) held: Option<Vec<HeldThread>>,
    /// The number of the machine in a survey.
    pub(crate) survey: Option<u8>,
    pub(crate) is_tracing: bool,
    pub(crate) hash: u64,
    /// Counts the turns of all threads.
    pub(crate) turns: u64,
    pub(crate) tracer: Option<Rc<RefCell<Tracer>>>,
    /// One for each crash since the last step began.
    pub(crate) cores: VecDeque<Core>,
    has_failed: bool,
}

#[derive(Clone, Copy, Debug)]
enum Activity {
    Call(Sysno),
    Other(&'static str),
}

/// See [`Machine::last_activity`](crate::Machine::last_activity).
pub(crate) fn last_activity(kernel: &Kernel) -> Option<(String, String)> {
    let (tid, activity) = kernel.scheduler.last?;
    let thread = kernel.tasks.threads.get(&tid)?;
    let name = thread.name.escape_ascii();
    let program = &kernel.tasks.processes[&thread.pid].program;
    let activity = match activity {
        Activity::Call(number) => format!("calling `{number}`"),
        Activity::Other(words) => words.to_owned(),
    };
    Some((format!("thread {tid} (`{name}`) of {program}"), activity))
}

impl Thread {
    /// Has the blocked call attempted again.
    pub(super) fn wake(&mut self) {
        if let State::Blocked(blocked) = &mut self.state {
            blocked.until = Some(0);
        }
    }

    /// Counts a step without progress, and returns how long the thread backs off.
    fn back_off(&mut self) -> Nanos {
        self.polls = self.polls.saturating_add(1);
        let excess = self.polls.checked_sub(POLLS_WITHOUT_BACKOFF);
        excess.map_or(0, |excess| (MICROSECOND << excess.min(20)).min(BACKOFF_MAX))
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

/// From when on a thread may be able to take a step.
fn ready_at(kernel: &Kernel, thread: &Thread) -> Option<Nanos> {
    let process = &kernel.tasks.processes[&thread.pid];
    let has_pending = !(thread.pending.is_empty() && process.pending.is_empty());
    let has_signal = || has_pending && kernel.tasks.deliverable(thread).is_some();
    match &thread.state {
        _ if process.is_stopped => None,
        _ if process.pending.iter().any(|info| info.signal == Signal::KILL) => Some(0),
        State::Running { .. } if has_signal() => Some(0),
        State::Running { from } | State::Entering { from } => Some(*from),
        State::Preempted { until } => Some(*until),
        State::Blocked(blocked) if !thread.is_asleep && blocked.changes != kernel.changes => {
            Some(0)
        }
        State::Blocked(blocked) if blocked.on_signal != OnSignal::Wait && has_signal() => Some(0),
        State::Blocked(blocked) => blocked.until,
    }
}

/// The time of the next thing that happens without an input.
pub(crate) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    let threads = kernel.tasks.threads.values().map(|thread| ready_at(kernel, thread));
    let timers =
        [time::deadline, net::deadline, poll::deadline, fs::deadline].map(|next| next(kernel));
    threads.chain(timers).flatten().min().filter(|_| !kernel.scheduler.has_failed)
}

fn fire_timers(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let now = kernel.now();
    let is_due = |deadline: Option<Nanos>| deadline.is_some_and(|deadline| deadline <= now);
    if is_due(time::deadline(kernel)) {
        time::expire(kernel);
    }
    if is_due(net::deadline(kernel)) {
        net::expire(kernel);
        kernel.changes += 1;
    }
    if is_due(poll::deadline(kernel)) {
        poll::expire(kernel);
        kernel.changes += 1;
    }
    if is_due(fs::deadline(kernel)) {
        fs::expire(kernel, platform);
        kernel.changes += 1;
    }
}

fn is_ready(kernel: &Kernel, thread: &Thread) -> bool {
    ready_at(kernel, thread).is_some_and(|time| time <= kernel.now())
}

/// Draws the next thread and the length of its slice.
fn choose(kernel: &mut Kernel) -> Option<(Pid, u64)> {
    let mut ready = std::mem::take(&mut kernel.scheduler.ready);
    ready.clear();
    ready.extend(kernel.tasks.threads.iter().filter(|it| is_ready(kernel, it.1)).map(|it| *it.0));
    let period = kernel.now() / PERIOD;
    let scheduler = &mut kernel.scheduler;
    if std::mem::replace(&mut scheduler.period, period) != period {
        scheduler.choices = 0;
    }
    scheduler.ready = ready;
    let count = NonZero::new(scheduler.ready.len() as u64)?;
    let draw = kernel.seed.draw("schedule", &[period, scheduler.choices]);
    let tid = scheduler.ready[((draw >> 32) % count) as usize];
    scheduler.choices += 1;
    Some((tid, 1 + (draw >> 8) % (1 << (draw % 256 % 10))))
}

/// Runs threads until none can go on, until the quantum is over, or until a crash point or a
/// failpoint.
pub(crate) fn run(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let end = kernel.now() + QUANTUM;
    kernel.scheduler.cores.clear();
    fire_timers(kernel, platform);
    while kernel.now() < end && !kernel.scheduler.has_failed {
        let goes_on = |(tid, steps): &(Pid, u64)| {
            *steps > 0
                && kernel.tasks.threads.get(tid).is_some_and(|thread| is_ready(kernel, thread))
        };
        let current = kernel.scheduler.current.filter(goes_on).or_else(|| {
            fire_timers(kernel, platform);
            choose(kernel)
        });
        kernel.scheduler.current = current.map(|(tid, steps)| (tid, steps - 1));
        let Some((tid, _)) = current else { return };
        step(&mut Call::idle(kernel, platform, tid));
        if std::mem::take(&mut kernel.fs.disk.is_at_crash_point)
            || std::mem::take(&mut kernel.scheduler.holds.preemption.is_at_failpoint)
        {
            return;
        }
    }
}

fn step(call: &mut Call<'_>) {
    if call.process().pending.iter().any(|info| info.signal == Signal::KILL) {
        let killed = crate::event::Exit::Signal(Signal::KILL);
        return super::exit::end_process(call.kernel, call.platform, call.pid, killed);
    }
    call.args = call.thread().registers.arguments();
    match std::mem::replace(&mut call.thread().state, State::Running { from: 0 }) {
        State::Running { .. } => execute(call, false),
        State::Preempted { .. } => execute(call, true),
        State::Entering { .. } => enter(call),
        State::Blocked(blocked) => {
            call.number = blocked.number;
            call.attempt = blocked.attempt;
            serve(call);
            call.attempt.release_file(call.kernel, call.platform);
        }
    }
}

fn charge(call: &mut Call<'_>, span: Nanos) {
    call.kernel.clocks.advance(span);
    call.process().cpu_time += span;
    call.thread().cpu_time += span;
}

/// Lets the thread execute instructions until its next trap.
fn execute(call: &mut Call<'_>, is_resuming: bool) {
    if !is_resuming && !call.deliver_signals() {
        return;
    }
    call.activate_vectors();
    let mut turn = Turn {
        may_spin: call.thread().may_spin,
        tripwires: preemption::tripwires(call),
        is_resuming,
        surveyed: preemption::surveyed(call),
        ..Turn::new(call.kernel.clocks, call.kernel.seed)
    };
    let trap = tracing::run(call, &mut turn);
    let made = call.thread().registers.syscall().filter(|_| trap == Trap::Call);
    overtaking::note_turn(call, made);
    preemption::end_turn(call, &turn.tripwires);
    let thread = call.thread();
    thread.may_spin = turn.may_spin;
    let activity = match trap {
        Trap::Call => made.map(Activity::Call),
        Trap::Reached => Some(Activity::Other("stopping at breakpoints")),
        Trap::Fault { .. } => Some(Activity::Other("handling faults")),
        Trap::Preempted => Some(Activity::Other("reading clocks")),
        Trap::Spinning => Some(Activity::Other("spinning")),
        Trap::Failed(_) => None,
    };
    call.kernel.scheduler.last = activity.map(|activity| (call.tid, activity));
    let reads = Turn::CLOCK_READS.saturating_sub(turn.clock_reads);
    charge(call, CALL_TIME + u64::from(reads) * Turn::CLOCK_READ);
    let now = call.kernel.now();
    match trap {
        Trap::Call => {
            let held = made.map_or(0, |number| holds::span(call, number));
            call.thread().state = State::Entering { from: now + held };
        }
        Trap::Fault { signal, code, address, exception } => {
            call.fault(Info { signal: Signal(signal), code, fields: [address, 0] }, exception);
        }
        Trap::Reached => {}
        Trap::Preempted => {
            call.thread().state = State::Running { from: now + call.thread().back_off() }
        }
        Trap::Spinning => {
            // Each look at a spin loop takes many single steps, so the first backoff is long already.
            let thread = call.thread();
            thread.polls = thread.polls.max(POLLS_WITHOUT_BACKOFF + 7);
            thread.state = State::Running { from: now + thread.back_off() };
        }
        Trap::Failed(failure) => {
            let program = call.process().program.clone();
            call.kernel.events.push(Event::Failed(RunError { program, thread: call.tid, failure }));
            call.kernel.scheduler.has_failed = true;
        }
    }
}

fn enter(call: &mut Call<'_>) {
    call.attempt.started = call.kernel.now();
    if let Some(number) = call.thread().registers.syscall() {
        call.number = number;
        return serve(call);
    }
    let Registers(registers) = &mut call.thread().registers;
    let number = registers[Registers::NUMBER] as i64;
    registers[Registers::RESULT] = encode(Err(Errno::ENOSYS));
    call.kernel.unsupported(format!("system call {number}"));
}

fn encode(result: Result<u64, Errno>) -> u64 {
    result.unwrap_or_else(|error| -i64::from(error.into_raw()) as u64)
}

/// Makes one attempt at a call.
fn serve(call: &mut Call<'_>) {
    let progress = call.attempt.progress;
    let Registers(caller) = call.thread().registers;
    call.thread().is_asleep = false;
    let result = match table::dispatch(call) {
        Ok(value) => Ok(value),
        Err(Stop::Failed(error)) => Err(error),
        Err(Stop::Blocked { until, on_signal }) => {
            call.kernel.changes += u64::from(call.attempt.progress != progress);
            let Some(result) = block(call, until, on_signal) else { return };
            result
        }
    };
    record(call, result, [caller[Registers::PC], caller[Registers::SP]]);
    let made_no_progress = !call.attempt.is_retry && table::made_no_progress(call.number, result);
    call.kernel.changes += u64::from(!made_no_progress && !table::is_local(call.number));
    let now = call.kernel.now();
    let Some(thread) = call.kernel.tasks.threads.get_mut(&call.tid) else { return };
    thread.registers.0[Registers::RESULT] = encode(result);
    thread.waiter = None;
    // A call that succeeds does not let a signal through that only its own mask allows.
    if let Some(mask) = thread.saved_mask.take_if(|_| result != Err(Errno::EINTR)) {
        thread.mask = mask;
    }
    if made_no_progress || !call.attempt.is_retry && table::only_looks(call.number, result) {
        thread.state = State::Running { from: now + thread.back_off() };
    } else {
        thread.polls = 0;
        let is_repeat = thread.repeats.0 == call.number && !call.attempt.is_retry;
        let repeats = if is_repeat { thread.repeats.1.saturating_add(1) } else { 0 };
        thread.repeats = (call.number, repeats);
        if repeats > REPEATS_WITHOUT_DELAY && table::is_local(call.number) {
            thread.state = State::Running { from: now + REPEAT_TIME };
        }
    }
    if call.number == Sysno::sched_yield {
        call.kernel.scheduler.current = None;
    }
}

/// Puts the thread to sleep, unless a signal ends its call with a result.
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
            thread.registers.0[Registers::PC] -= SYSCALL_SIZE;
            thread.waiter = None;
            None
        }
        (SignalOutcome::Interrupted(_), _) => Some(Err(Errno::EINTR)),
        (SignalOutcome::NoSignal | SignalOutcome::Halted, _) => {
            let mut attempt = Attempt { is_retry: true, ..std::mem::take(&mut call.attempt) };
            attempt.hold_file(call.kernel);
            let until = until.map(|until| until.max(call.kernel.clocks.monotonic + 1));
            let blocked = Blocked {
                number: call.number,
                attempt,
                until,
                on_signal,
                changes: call.kernel.changes,
            };
            call.thread().state = State::Blocked(Box::new(blocked));
            if on_signal != OnSignal::Wait {
                preemption::release_overtaken(call);
            }
            None
        }
    }
}

/// Adds a finished call to the hash and to the trace.
fn record(call: &mut Call<'_>, result: Result<u64, Errno>, [pc, sp]: [u64; 2]) {
    // The other registers hold leftovers, which may depend on the host.
    let count = table::arguments_of(call.number).len();
    let [a, b, c] = [0, 1, 2].map(|index| if index < count { call.args[index] } else { 0 });
    let words =
        [call.tid.into(), call.kernel.now(), call.number as u64, a, b, c, encode(result), pc, sp];
    let scheduler = &mut call.kernel.scheduler;
    scheduler.hash = xxh3_64_with_seed(words.map(u64::to_le_bytes).as_flattened(), scheduler.hash);
    if matches!(call.number, Sysno::write | Sysno::pwrite64 | Sysno::sendto) {
        let data =
            call.attempt.reads.iter().find(|read| read.0 == b).map_or(&[][..], |read| &read.1);
        scheduler.hash = xxh3_64_with_seed(data, scheduler.hash);
    }
    if scheduler.is_tracing {
        let line = table::trace::describe(call, result);
        let tasks = &call.kernel.tasks;
        let name = |thread: &Thread| String::from_utf8_lossy(&thread.name).into_owned();
        let traced = TracedCall {
            process: (call.pid, tasks.threads.get(&call.pid).map(name)),
            thread: (call.tid, tasks.threads.get(&call.tid).map(name)),
            name: call.number.name(),
            time: call.attempt.started.saturating_sub(CALL_TIME)..call.kernel.now(),
            line,
        };
        call.kernel.events.push(Event::Call(Box::new(traced)));
    }
}
