//! Lets CPython switch threads without the time that a switch usually takes.
//!
//! A thread asks for the global interpreter lock (GIL) only after it has waited for 5 ms. So any
//! hold that reorders Python's threads also breaks the deadlines that are shorter than that. With
//! [`has_quick_switches`](crate::Config::has_quick_switches), that wait ends as soon as a thread is
//! held, and the holds can be short. A failure that survives this needs only the order.
//!
//! A program would behave like this after a call of `sys.setswitchinterval`.

use super::State;
use crate::abi::Sysno;
use crate::call::Call;
use crate::clock::{MICROSECOND, MILLISECOND, Nanos};

/// The default of `sys.setswitchinterval`.
pub(super) const SWITCH_INTERVAL: Nanos = 5 * MILLISECOND;

/// CPython computes its deadline a little before the wait begins.
const EARLINESS_MAX: Nanos = 100 * MICROSECOND;

/// Quick switches are this many times as fast. A hold then still lasts long enough for the other
/// threads to reach their waits.
const SPEEDUP: u64 = 50;

/// The length on this machine of a delay that belongs to a switch.
pub(super) fn scaled(call: &Call<'_>, delay: Nanos) -> Nanos {
    if call.kernel.config.has_quick_switches { delay / SPEEDUP } else { delay }
}

/// Only its length tells a wait for the GIL from any other one.
pub(super) fn is_wait_for_gil(started: Nanos, until: Option<Nanos>) -> bool {
    let lengths = SWITCH_INTERVAL - EARLINESS_MAX..=SWITCH_INTERVAL;
    until.is_some_and(|until| lengths.contains(&until.saturating_sub(started)))
}

/// Makes the threads that wait for the caller's GIL retry their waits, because the caller is held.
pub(super) fn wake_rivals(call: &mut Call<'_>) {
    if !call.kernel.config.has_quick_switches {
        return;
    }
    for tid in call.kernel.tasks.tids(call.pid) {
        if let State::Blocked(blocked) = &call.kernel.tasks.threads[&tid].state
            && blocked.number == Sysno::futex
            && is_wait_for_gil(blocked.attempt.started, blocked.until)
        {
            call.kernel.tasks.thread(tid).wake();
        }
    }
}

/// Whether the caller's wait on a futex times out now, ahead of `until`. That happens once in each
/// hold, as it does in a hold of the usual length.
pub(super) fn times_out_early(call: &mut Call<'_>, until: Option<Nanos>) -> bool {
    let holds_end = call.kernel.scheduler.holds_end;
    if !call.kernel.config.has_quick_switches
        || call.kernel.now() >= holds_end
        || !is_wait_for_gil(call.attempt.started, until)
    {
        return false;
    }
    std::mem::replace(&mut call.thread().asked_until, holds_end) != holds_end
}
