//! Lets the simulator's thread do without the time stamp counter, as its guests must.
//!
//! On x86-64, Linux writes to a control register at each switch between a thread that may use
//! `rdtsc` and one that may not. A hypervisor traps that write, which makes up a quarter of the
//! cost of a guest's system call.
//!
//! Guests may never use `rdtsc`, because it would show them the real time. Within `without`, the
//! simulator's thread gives it up too, so both sides of a switch agree. If the thread reads the
//! counter after all, a signal handler turns it back on.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use tracing::debug;

use super::migration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Counter {
    Needed,
    /// It is switched off before the next guest runs.
    Unneeded,
    Off,
}

thread_local! {
    static COUNTER: Cell<Counter> = const { Cell::new(Counter::Needed) };
}

/// The handler that ours has replaced.
static PREVIOUS_HANDLER: OnceLock<Option<SigAction>> = OnceLock::new();

/// Returns whether Linux has agreed.
fn set_mode(mode: i32) -> bool {
    // SAFETY: the call has no pointers.
    unsafe { libc::prctl(libc::PR_SET_TSC, mode as libc::c_ulong) == 0 }
}

/// Handles `SIGSEGV` in the simulator. If the counter is off, the cause is probably `rdtsc`, so the
/// instruction is retried with the counter on. Otherwise the previous handler gets the fault.
extern "C" fn on_fault(_: i32) {
    let mut mode = 0;
    // SAFETY: the pointer is valid. The earlier action has been installed before.
    unsafe {
        libc::prctl(libc::PR_GET_TSC, &raw mut mode);
        if mode == libc::PR_TSC_SIGSEGV {
            set_mode(libc::PR_TSC_ENABLE);
        } else if let Some(Some(earlier)) = PREVIOUS_HANDLER.get() {
            sigaction(Signal::SIGSEGV, earlier).ok();
        }
    }
}

/// See [`crate::catch_counter_reads`].
pub(crate) fn catch_reads() {
    let action =
        SigAction::new(SigHandler::Handler(on_fault), SaFlags::SA_ONSTACK, SigSet::empty());
    if !super::arch::HAS_COSTLY_COUNTER_TRAP {
        return;
    }
    PREVIOUS_HANDLER.get_or_init(|| {
        // SAFETY: the handler only makes system calls, and reads a `OnceLock` without waiting.
        let previous = unsafe { sigaction(Signal::SIGSEGV, &action) };
        if let Err(error) = previous {
            debug!(%error, "cannot handle SIGSEGV: the time stamp counter stays on");
        }
        previous.ok()
    });
}

/// See [`crate::without_counter`].
pub(crate) fn without<T>(work: impl FnOnce() -> T) -> T {
    struct Restore;

    impl Drop for Restore {
        fn drop(&mut self) {
            if COUNTER.replace(Counter::Needed) == Counter::Off {
                set_mode(libc::PR_TSC_ENABLE);
            }
        }
    }

    // Such a worker moves from one stub to the next, and none of them has the counter.
    if migration::is_migrating() {
        return work();
    }

    if PREVIOUS_HANDLER.get().is_some_and(Option::is_some) && COUNTER.get() == Counter::Needed {
        COUNTER.set(Counter::Unneeded);
    }
    let _restore = Restore;
    work()
}

/// Call this before a switch to a guest.
pub(super) fn switch_off() {
    if COUNTER.get() != Counter::Unneeded {
        return;
    }
    if set_mode(libc::PR_TSC_SIGSEGV) {
        COUNTER.set(Counter::Off);
    } else {
        debug!("cannot turn off the time stamp counter: context switches are slower");
        COUNTER.set(Counter::Needed);
    }
}

/// The host's monotonic time, without `rdtsc`. While the simulator runs inside a guest's process,
/// this is the last reading of its own thread.
pub(crate) fn coarse_time() -> Duration {
    migration::time().unwrap_or_else(host_time)
}

pub(super) fn host_time() -> Duration {
    nix::time::ClockId::CLOCK_MONOTONIC_COARSE.now().map(Into::into).unwrap_or_default()
}
