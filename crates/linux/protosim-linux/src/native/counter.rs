//! Lets the simulator's thread do without the time stamp counter and `cpuid`, as its guests must.
//!
//! On x86-64, Linux writes to a register of the CPU at each switch between a thread that may use
//! `rdtsc` and one that may not, and to another one for `cpuid`. A hypervisor traps these writes,
//! which can then cost several times as much as the rest of the switch.
//!
//! Guests may never use either instruction, because it would show them the host. Within `without`,
//! the simulator's thread gives both up too, so both sides of a switch agree. If the thread
//! executes one after all, a signal handler turns both back on.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use tracing::debug;

use super::{arch, migration};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Counter {
    Needed,
    /// The counter is switched off before the next guest runs.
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
    let has_agreed = unsafe { libc::prctl(libc::PR_SET_TSC, mode as libc::c_ulong) == 0 };
    // The signal handler looks only at the counter, so `cpuid` must never be off alone.
    if has_agreed {
        arch::allow_cpuid(mode == libc::PR_TSC_ENABLE);
    }
    has_agreed
}

/// Handles `SIGSEGV` in the simulator. If the counter is off, the cause is probably `rdtsc` or
/// `cpuid`, so the instruction is retried with both on. Otherwise the previous handler gets the
/// fault.
extern "C" fn on_fault(_: i32) {
    let errno = nix::Error::last_raw();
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
    nix::Error::set_raw(errno);
}

/// See [`crate::catch_counter_reads`].
pub(crate) fn catch_reads() {
    let action =
        SigAction::new(SigHandler::Handler(on_fault), SaFlags::SA_ONSTACK, SigSet::empty());
    if !arch::HAS_COSTLY_COUNTER_TRAP {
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

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use std::arch::x86_64::__cpuid;

    use super::*;

    fn has_cpuid() -> bool {
        const ARCH_GET_CPUID: libc::c_long = 0x1011;
        // SAFETY: the call has no pointers.
        unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_GET_CPUID, 0) != 0 }
    }

    #[test]
    fn thread_gets_cpuid_and_the_clock_back_when_it_uses_them() {
        let can_trap = std::fs::read_to_string("/proc/cpuinfo").unwrap().contains("cpuid_fault");
        catch_reads();
        let vendor = __cpuid(0).ebx;
        without(|| {
            switch_off();
            assert_eq!(has_cpuid(), !can_trap);
            assert_eq!(__cpuid(0).ebx, vendor);
        });
        without(|| {
            switch_off();
            nix::time::ClockId::CLOCK_MONOTONIC.now().unwrap();
        });
        assert!(has_cpuid());
    }
}
