//! Clocks and pauses.

use std::cell::Cell;
use std::ffi::{c_int, c_uint};

use libc::{clockid_t, timespec};

use super::call_real;
use crate::kernel::threads::{Reason, block};
use crate::kernel::{is_inside, with};

const SECOND: u64 = 1_000_000_000;

/// A time that no run reaches.
const FAR_FUTURE: u64 = 1 << 62;

thread_local! {
    static IS_IN_FAR_FUTURE: Cell<bool> = const { Cell::new(false) };
}

/// Calls `body`, for which all clocks show a time in the far future.
pub(crate) fn in_far_future(body: impl FnOnce()) {
    IS_IN_FAR_FUTURE.set(true);
    body();
    IS_IN_FAR_FUTURE.set(false);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let shown = with(|kernel| {
        kernel.note("clock_gettime", || 0);
        if kernel.clock.read() {
            kernel.block_until(kernel.clock.next_read());
        }
        match clock {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
                kernel.clock.wall
            }
            _ => kernel.clock.now,
        }
    });
    let is_in_far_future = || IS_IN_FAR_FUTURE.try_with(Cell::get).unwrap_or(false);
    let Some(ns) = shown.or_else(|| is_in_far_future().then_some(FAR_FUTURE)) else {
        return call_real!(clock_gettime: fn(clock => clockid_t, time => *mut timespec) -> c_int);
    };
    // SAFETY: the caller passes a place for the time.
    unsafe { time.write(to_timespec(ns)) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: clockid_t,
    flags: c_int,
    time: *const timespec,
    rest: *mut timespec,
) -> c_int {
    if !is_inside() {
        return call_real!(clock_nanosleep: fn(
            clock => clockid_t, flags => c_int, time => *const timespec, rest => *mut timespec
        ) -> c_int);
    }
    // SAFETY: the caller passes a time.
    let span = from_timespec(unsafe { time.read() });
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    let now = with(|kernel| kernel.clock.now).unwrap_or_default();
    block(Reason::Time, Some(if is_absolute { span } else { now.saturating_add(span) }));
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(time: *const timespec, rest: *mut timespec) -> c_int {
    if !is_inside() {
        return call_real!(nanosleep: fn(time => *const timespec, rest => *mut timespec) -> c_int);
    }
    // SAFETY: the arguments are those of the caller.
    unsafe { clock_nanosleep(libc::CLOCK_MONOTONIC, 0, time, rest) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn usleep(microseconds: c_uint) -> c_int {
    let time = to_timespec(u64::from(microseconds) * 1_000);
    // SAFETY: the time lives until the call returns, and the rest is not wanted.
    unsafe { nanosleep(&raw const time, std::ptr::null_mut()) }
}

#[expect(clippy::cast_possible_wrap, reason = "times are less than 2^63 nanoseconds")]
const fn to_timespec(ns: u64) -> timespec {
    timespec { tv_sec: (ns / SECOND) as i64, tv_nsec: (ns % SECOND) as i64 }
}

/// The time in nanoseconds. Negative ones are 0.
pub(crate) fn from_timespec(time: timespec) -> u64 {
    let positive = |number: i64| u64::try_from(number).unwrap_or(0);
    positive(time.tv_sec).saturating_mul(SECOND).saturating_add(positive(time.tv_nsec))
}
