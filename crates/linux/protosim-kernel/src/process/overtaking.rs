//! Records where threads were held, and what the others did meanwhile. That never changes a run.
//!
//! A thread that runs during a hold *overtakes* the held thread. Failure reports use these records
//! to explain a race condition. Recording is off unless the simulator asks for it, because
//! unwinding stacks is slow.
//!
//! The scheduler calls `note_turn` after each turn.

use super::operand::Operand;
use super::{Pid, holds, python};
use crate::abi::*;
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::HeldAt;
use crate::platform::{Activation, Location};
use crate::syscalls as table;

/// The most holds that are kept. Holds with equal stacks count once.
const KEPT: usize = 3;

/// The record of one hold.
#[derive(Clone, Debug)]
pub struct HeldThread {
    /// Such as ``thread 101 (`worker`)``.
    pub thread: String,
    /// What the thread was about to do.
    pub at: HeldAt,
    /// How long the thread was paused, in nanoseconds.
    pub span: u64,
    /// For [`Machine::describe`](crate::Machine::describe).
    pub stack: Vec<Location>,
    /// The thread's Python frames, innermost first.
    pub script: Vec<String>,
    /// The threads that ran meanwhile, in the order of their first turns.
    pub others: Vec<Overtaker>,
    tid: Pid,
    /// The end of the hold.
    pub(crate) until: Nanos,
    /// The memory that the thread's next instruction uses.
    operand: Option<Operand>,
}

/// A thread that has run while another one was held.
#[derive(Clone, Debug)]
pub struct Overtaker {
    /// As [`HeldThread::thread`].
    pub thread: String,
    /// The thread's calls on files and sockets, each with the stack of its first use.
    pub calls: Vec<(&'static str, Vec<Location>)>,
    /// The old and the new value of this thread's first change of memory that the held thread was
    /// about to use.
    pub change: Option<(u64, u64)>,
    tid: Pid,
}

pub(super) fn name(call: &mut Call<'_>) -> String {
    let tid = call.tid;
    format!("thread {tid} (`{}`)", call.thread().name.escape_ascii())
}

/// Reports that the caller is held from now on.
pub(super) fn begin(call: &mut Call<'_>, at: HeldAt, span: Nanos) {
    holds::announce(call, at, span);
    // The list is taken out for a while, because the calls below borrow the whole kernel.
    let Some(mut held) = call.kernel.scheduler.held.take() else { return };
    if python::is_over_budget(call) {
        // The earlier holds are not the ones that have led to the failure, so recording ends.
        return;
    }
    let space = call.space;
    let registers = call.thread().registers;
    let operand = match at {
        HeldAt::Place(name) if Activation::named(name).is_none() => Operand::of(call),
        HeldAt::Place(_) | HeldAt::Call(_) | HeldAt::Bytecode => None,
    };
    let script: Vec<_> = python::stack(call).iter().map(ToString::to_string).collect();
    let stack = call.platform.stack(space, &registers);

    held.retain(|earlier| earlier.stack != stack || earlier.script != script);
    held.drain(..held.len().saturating_sub(KEPT - 1));
    let thread = name(call);
    let tid = call.tid;
    let until = call.kernel.now().saturating_add(span);
    held.push(HeldThread {
        thread,
        at,
        span,
        stack,
        script,
        others: Vec::new(),
        tid,
        until,
        operand,
    });
    call.kernel.scheduler.held = Some(held);
}

/// Shortens the record of a hold that ends early.
pub(super) fn end(call: &mut Call<'_>, tid: Pid) {
    let now = call.kernel.now();
    for held in call.kernel.scheduler.held.iter_mut().flatten().filter(|held| held.tid == tid) {
        held.span -= held.until.saturating_sub(now);
        held.until = held.until.min(now);
    }
}

/// Notes a turn of the caller, and the call with which it has ended.
pub(super) fn note_turn(call: &mut Call<'_>, number: Option<Sysno>) {
    let Some(mut all) = call.kernel.scheduler.held.take() else { return };
    let now = call.kernel.now();
    let tid = call.tid;
    for held in all.iter_mut().filter(|held| now < held.until && held.tid != tid) {
        let index = held.others.iter().position(|other| other.tid == tid).unwrap_or_else(|| {
            held.others.push(Overtaker {
                thread: name(call),
                calls: Vec::new(),
                change: None,
                tid,
            });
            held.others.len() - 1
        });

        let Overtaker { calls, change, .. } = &mut held.others[index];
        if let Some(number) = number
            && !table::is_local(number)
            && calls.iter().all(|(name, _)| *name != number.name())
        {
            let registers = call.thread().registers;
            calls.push((number.name(), call.platform.stack(call.space, &registers)));
        }

        // Always update the operand, so that this change is not attributed to the next thread.
        let new = held.operand.as_mut().and_then(|operand| operand.update(call));
        *change = change.or(new);
    }
    call.kernel.scheduler.held = Some(all);
}
