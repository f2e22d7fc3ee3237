//! Lets the simulator's thread do without the CPU's counter, as its guests must.
//!
//! On x86-64, Linux writes to a control register at each switch between a thread that may use
//! `rdtsc` and one that may not. A hypervisor traps that write, which makes up a quarter of the
//! cost of a guest's system call.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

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
static EARLIER: OnceLock<Option<SigAction>> = OnceLock::new();

/// Returns whether Linux has agreed.
fn set_mode(mode: i32) -> bool {
    // SAFETY: the call has no pointers.
    unsafe { libc::prctl(libc::PR_SET_TSC, mode as libc::c_ulong) == 0 }
}

/// The instruction runs again afterwards: first with the counter, and then without this handler.
extern "C" fn on_fault(_: i32) {
    let mut mode = 0;
    // SAFETY: the pointer is valid. The earlier action has been installed before.
    unsafe {
        libc::prctl(libc::PR_GET_TSC, &raw mut mode);
        if mode == libc::PR_TSC_SIGSEGV {
            set_mode(libc::PR_TSC_ENABLE);
        } else if let Some(Some(earlier)) = EARLIER.get() {
            sigaction(Signal::SIGSEGV, earlier).ok();
        }
    }
}

pub(crate) fn catch_reads() {
    let action =
        SigAction::new(SigHandler::Handler(on_fault), SaFlags::SA_ONSTACK, SigSet::empty());
    // SAFETY: the handler only makes system calls.
    let install = || unsafe { sigaction(Signal::SIGSEGV, &action) }.ok();
    EARLIER.get_or_init(|| super::arch::HAS_COSTLY_COUNTER_TRAP.then(install).flatten());
}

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
    if EARLIER.get().is_some_and(Option::is_some) && COUNTER.get() == Counter::Needed {
        COUNTER.set(Counter::Unneeded);
    }
    let _restore = Restore;
    work()
}

/// Call this before a switch to a guest.
pub(super) fn switch_off() {
    if COUNTER.get() == Counter::Unneeded {
        COUNTER.set(if set_mode(libc::PR_TSC_SIGSEGV) { Counter::Off } else { Counter::Needed });
    }
}

pub(crate) fn coarse_time() -> Duration {
    migration::time().unwrap_or_else(host_time)
}

pub(super) fn host_time() -> Duration {
    nix::time::ClockId::CLOCK_MONOTONIC_COARSE.now().map(Into::into).unwrap_or_default()
}
