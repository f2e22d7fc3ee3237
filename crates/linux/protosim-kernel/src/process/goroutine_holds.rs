//! Lets a goroutine that is held at a breakpoint give its thread to other goroutines.
//!
//! Go's runtime asks a goroutine to yield when it has run for 10 ms, or when the garbage collector must stop
//! it. If a held thread ignored that, the collector would keep all other goroutines waiting until the hold
//! ends. So the thread obeys, and the goroutine stops at the same breakpoint when it is back.

use super::{Signal, Thread};
use crate::call::Call;
use crate::clock::{MICROSECOND, Nanos};
use crate::platform::Registers;

/// A held goroutine obeys a request only after this time, so that the requests cannot fill a whole run.
const DELAY: Nanos = 500 * MICROSECOND;

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Yielding {
    #[default]
    No,
    /// The thread is held, and obeys a request from this time on.
    Allowed { from: Nanos },
    /// The thread has taken the signal with this instruction pointer and this stack pointer.
    Trying { pc: u64, sp: u64 },
    /// The runtime cannot preempt the goroutine at that instruction.
    Refused,
}

/// Lets the runtime preempt the goroutine in which the caller has just been held.
pub(super) fn allow(call: &mut Call<'_>) {
    let from = call.kernel.now() + DELAY;
    if !defers_signals(call.thread()) {
        call.thread().yielding = Yielding::Allowed { from };
    }
}

/// When a thread that is held `until` some time takes its next step.
pub(super) fn next_step(thread: &Thread, until: Nanos) -> Nanos {
    match thread.yielding {
        Yielding::Allowed { from }
            if thread.pending.iter().any(|info| info.signal == Signal::URG) =>
        {
            from.min(until)
        }
        Yielding::No | Yielding::Allowed { .. } | Yielding::Trying { .. } | Yielding::Refused => {
            until
        }
    }
}

/// Begins that step. Returns whether the caller passes its breakpoint, instead of taking the signal first.
pub(super) fn passes_breakpoint(call: &mut Call<'_>, until: Nanos) -> bool {
    let may_yield = matches!(std::mem::take(&mut call.thread().yielding), Yielding::Allowed { .. });
    if !may_yield || until <= call.kernel.now() {
        return true;
    }
    let Registers(registers) = call.thread().registers;
    call.thread().yielding =
        Yielding::Trying { pc: registers[Registers::PC], sp: registers[Registers::SP] };
    false
}

/// Notes that a handler of the caller has returned.
pub(super) fn note_sigreturn(thread: &mut Thread) {
    let Yielding::Trying { pc, sp } = thread.yielding else { return };
    let is_unchanged =
        thread.registers[Registers::PC] == pc && thread.registers[Registers::SP] == sp;
    thread.yielding = if is_unchanged { Yielding::Refused } else { Yielding::No };
}

/// Whether the caller must reach its breakpoint again before it takes a signal. The runtime would otherwise
/// repeat its request forever.
pub(super) const fn defers_signals(thread: &Thread) -> bool {
    matches!(thread.yielding, Yielding::Refused)
}

/// Forgets a refusal once its turn is over, even if the hold has ended meanwhile.
pub(super) const fn end_turn(thread: &mut Thread) {
    if defers_signals(thread) {
        thread.yielding = Yielding::No;
    }
}
