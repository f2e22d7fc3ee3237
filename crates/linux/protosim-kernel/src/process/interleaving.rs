//! Records the order in which threads have used shared memory, for the report of a race condition.
//!
//! The record is a list of *bursts*: what one thread has done until another one ran. It has the
//! instructions at which faults have stopped threads, and those at the *traced* code locations.
//! These have breakpoints that the scheduler never sees, so they cost no simulated time.

use std::collections::{BTreeMap, VecDeque};

use super::operand::{Operand, Target};
use super::runtime::{self, Actor};
use super::{Pid, State, overtaking, python, tracing};
use crate::call::Call;
use crate::platform::{Location, PlaceId, Registers, Space, Trap, Tripwire, Turn};

/// Unwinding stacks is slow. So tracing pauses after this many steps, until the next hold.
const BUDGET: u32 = 2_000;

/// A hot loop must not use up that budget.
const TRACED_PER_TURN: u32 = 200;

/// A Python stack trace needs a copy of the process, and so takes milliseconds. After this many
/// steps with one, only a few steps from each hold on are recorded.
const SCRIPT_BUDGET: u32 = 300;
const SCRIPT_STEPS_PER_HOLD: u32 = 24;

/// Keeps the IDs of goroutines apart from those of threads.
const GOROUTINE_BIT: u32 = 1 << 31;

/// Most frames of Go functions are smaller than this.
const GO_FRAME_SIZE: u64 = 256;

/// Older bursts are dropped.
const BURSTS_MAX: usize = 4_096;

/// What a thread has done without another one running in between.
#[derive(Clone, Debug)]
pub struct Burst {
    /// Identifies the thread or the goroutine.
    pub tid: u32,
    /// Such as ``thread 101 (`worker`)``.
    pub thread: String,
    /// There is at least one.
    pub steps: Vec<ThreadStep>,
}

/// One line of an interleaving.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThreadStep {
    /// What has happened.
    pub action: ThreadAction,
    /// The global variable that the step concerns, if that has a symbol.
    pub variable: Option<String>,
    /// For [`Machine::describe`](crate::Machine::describe).
    pub stack: Vec<Location>,
    /// The Python, Ruby or Java frames, innermost first.
    pub script: Vec<String>,
}

/// What a thread does in a [`ThreadStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThreadAction {
    /// The thread reads this value, which is `None` in read-only memory.
    Reads(Option<u64>),
    /// The thread writes memory, and may also read it.
    Writes,
    /// The thread executes any other instruction, usually the call of a function that synchronizes.
    Passes,
    /// The thread could go on, but another thread runs.
    IsPreempted,
    /// A stall pauses the thread.
    IsHeld,
    /// The thread blocks in the system call with this name.
    Waits(&'static str),
}

#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    traced: Vec<PlaceId>,
    pub(crate) bursts: VecDeque<Burst>,
    budget: u32,
    pub(crate) script_budget: u32,
    /// The names of addresses, because each lookup scans a symbol table.
    variables: BTreeMap<(Space, u64), Option<String>>,
    /// The thread of the last turn, unless the record already says why it has stopped.
    running: Option<Pid>,
}

impl Recorder {
    pub(crate) const fn new(traced: Vec<PlaceId>) -> Self {
        Self {
            traced,
            bursts: VecDeque::new(),
            budget: BUDGET,
            script_budget: SCRIPT_BUDGET,
            variables: BTreeMap::new(),
            running: None,
        }
    }
}

/// Runs one turn of the caller.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> Trap {
    // A goroutine or a thread of Python may still be overtaken when the schedule has ended.
    let has_runtime = call.kernel.scheduler.recorder.is_some() && runtime::is_attached(call);
    let scheduler = &mut call.kernel.scheduler;
    let Some(recorder) = &mut scheduler.recorder else { return tracing::run(call, turn) };
    if scheduler.holds.schedule.is_none()
        && !scheduler.holds.preemption.has_stalls()
        && scheduler.holds.lateness.is_none()
        && !has_runtime
    {
        return tracing::run(call, turn);
    }
    let traced = recorder.traced.clone();
    let budget = if recorder.script_budget == 0 { 0 } else { recorder.budget };
    let mut stops_left = budget.min(TRACED_PER_TURN);
    if let Some(previous) = recorder.running.replace(call.tid)
        && previous != call.tid
    {
        note_switch(call, previous, stops_left);
    }

    let of_faults = turn.tripwires.len();
    loop {
        if turn.is_resuming {
            note_instruction(call);
        }
        if stops_left > 0 {
            stops_left -= 1;
            turn.tripwires.extend(traced.iter().map(|&place| Tripwire { place, visits: 1 }));
        }
        let trap = tracing::run(call, turn);
        turn.tripwires.truncate(of_faults);
        if trap != Trap::Reached || turn.tripwires.iter().any(|tripwire| tripwire.visits == 0) {
            return trap;
        }
        turn.is_resuming = true;
    }
}

/// Records that a stall pauses the caller.
pub(super) fn note_hold(call: &mut Call<'_>) {
    let Some(recorder) = &mut call.kernel.scheduler.recorder else { return };
    recorder.budget = BUDGET;
    if recorder.script_budget == 0 {
        // Steps are missing, so the recorded ones are not what has led to this hold.
        recorder.bursts.clear();
    }
    recorder.script_budget = recorder.script_budget.max(SCRIPT_STEPS_PER_HOLD);
    if let Some(previous) = recorder.running.take()
        && previous != call.tid
    {
        note_switch(call, previous, BUDGET);
    }
    note(call, ThreadAction::IsHeld, None);
}

/// Records that the caller's goroutine or Ruby thread lets others run.
pub(super) fn note_yield(call: &mut Call<'_>) {
    if call.kernel.scheduler.recorder.is_some() {
        note(call, ThreadAction::IsPreempted, None);
    }
}

/// Records why the thread `previous` no longer runs, unless it has ended.
fn note_switch(call: &mut Call<'_>, previous: Pid, budget: u32) {
    let Some(thread) = call.kernel.tasks.threads.get(&previous) else { return };
    let action = match &thread.state {
        State::Running { .. } | State::Entering { .. } | State::Blocked(_) if budget == 0 => return,
        State::Preempted { .. } | State::Running { .. } | State::Entering { .. } => {
            ThreadAction::IsPreempted
        }
        State::Blocked(blocked) => ThreadAction::Waits(blocked.number.name()),
    };
    note(&mut Call::idle(call.kernel, call.platform, previous), action, None);
}

/// Records the instruction that the caller is about to execute.
fn note_instruction(call: &mut Call<'_>) {
    let is_go = match runtime::actor(call) {
        Actor::Runtime => return,
        Actor::Script => return note(call, ThreadAction::Passes, None),
        Actor::Thread => false,
        Actor::Goroutine(_) => true,
    };
    let stack_pointer = call.thread().registers[Registers::SP];
    let (action, address) = match Target::of(call) {
        // The first instruction of a goroutine may save a register in its own frame.
        Target::Memory(access)
            if is_go && access.range.start.wrapping_sub(stack_pointer) < GO_FRAME_SIZE =>
        {
            (ThreadAction::Passes, access.range.start)
        }
        Target::Memory(access) if access.writes => (ThreadAction::Writes, access.range.start),
        Target::Memory(access) => {
            let value = Operand::of(call).map(|operand| operand.value);
            (ThreadAction::Reads(value), access.range.start)
        }
        Target::Argument(address) => (ThreadAction::Passes, address),
    };
    let recorder = call.kernel.scheduler.recorder.as_mut().expect("the caller has checked it");
    let cached = recorder.variables.entry((call.space, address));
    let variable = cached.or_insert_with(|| call.platform.variable(call.space, address)).clone();
    note(call, action, variable);
}

fn note(call: &mut Call<'_>, action: ThreadAction, variable: Option<String>) {
    if call.kernel.scheduler.recorder.as_ref().is_some_and(|recorder| recorder.script_budget == 0) {
        return;
    }
    let (tid, thread) = match runtime::actor(call) {
        Actor::Runtime if action != ThreadAction::IsHeld => return,
        Actor::Goroutine(id) => (GOROUTINE_BIT | id as u32, format!("goroutine {id}")),
        Actor::Thread | Actor::Script | Actor::Runtime => (call.tid, overtaking::name(call)),
    };
    if python::is_over_budget(call) {
        let recorder = call.kernel.scheduler.recorder.as_mut().expect("the caller has checked it");
        recorder.script_budget = 0;
        return;
    }
    let registers = call.thread().registers;
    let stack = call.platform.stack(call.space, &registers);
    let script = runtime::stack(call).iter().map(ToString::to_string).collect();
    let step = ThreadStep { action, variable, stack, script };

    let recorder = call.kernel.scheduler.recorder.as_mut().expect("the caller has checked it");
    recorder.budget = recorder.budget.saturating_sub(1);
    if !step.script.is_empty() {
        recorder.script_budget -= 1;
    }
    if let Some(burst) = recorder.bursts.back_mut().filter(|burst| burst.tid == tid) {
        return burst.steps.push(step);
    }
    if recorder.bursts.len() == BURSTS_MAX {
        recorder.bursts.pop_front();
    }
    recorder.bursts.push_back(Burst { tid, thread, steps: vec![step] });
}
