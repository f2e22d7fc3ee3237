//! Random numbers of the system.

use std::cell::Cell;
use std::ffi::{c_int, c_uint, c_void};

use libc::ssize_t;

use super::{buffer, call_real};
use crate::kernel::with;

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
}

/// Calls `body`, for which all random numbers of the system are zero.
pub(crate) fn without_entropy(body: impl FnOnce()) {
    IS_FIXED.set(true);
    body();
    IS_FIXED.set(false);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(out: *mut c_void, count: usize, flags: c_uint) -> ssize_t {
    // SAFETY: the caller passes a buffer of this size.
    let bytes = unsafe { buffer(out, count) };
    let filled = with(|kernel| {
        kernel.note("getrandom", || count as u64);
        kernel.entropy.fill(bytes);
    });
    if filled.is_none() && IS_FIXED.try_with(Cell::get).unwrap_or(false) {
        // SAFETY: the caller passes a buffer of this size.
        unsafe { out.write_bytes(0, count) };
    } else if filled.is_none() {
        return call_real!(getrandom: fn(out => *mut c_void, count => usize, flags => c_uint) -> ssize_t);
    }
    ssize_t::try_from(count).expect("buffers are smaller than the memory")
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getentropy(out: *mut c_void, count: usize) -> c_int {
    // SAFETY: the arguments are those of the caller.
    if unsafe { getrandom(out, count, 0) } < 0 { -1 } else { 0 }
}
