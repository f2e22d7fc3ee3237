//! The functions of libc that std, mio, socket2 and other crates call, defined in the program.
//!
//! Inside a simulated machine they end in its kernel. Everywhere else they call the functions of
//! libc, which `real` finds.

#![expect(clippy::missing_safety_doc, reason = "they are as unsafe as the functions of libc")]

pub(crate) mod clock;
mod descriptors;
pub(crate) mod entropy;
mod epoll;
mod exit;
mod files;
mod names;
mod paths;
pub(crate) mod real;
mod sockets;
mod threads;

use std::ffi::{c_int, c_void};
use std::slice;

use libc::{iovec, ssize_t};

use crate::kernel::descriptors::FIRST;
use crate::kernel::threads::{Reason, Woken, block, may_lose_turn};
use crate::kernel::{Errno, Kernel, with};

/// Calls the real function of this name, with the types of the given one.
macro_rules! call_real {
    ($name:ident: fn($($argument:expr => $type:ty),*) -> $result:ty) => {{
        static FUNCTION: $crate::sys::real::Function =
            $crate::sys::real::Function::new(
                match ::std::ffi::CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes()) {
                    Ok(name) => name,
                    Err(_) => panic!("a function name has no zero"),
                },
            );
        type Function = unsafe extern "C" fn($($type),*) -> $result;
        // SAFETY: this is the type of the function, and the caller of the one that is defined here
        // keeps the rules of the real one.
        unsafe {
            let function = ::std::mem::transmute::<*mut ::std::ffi::c_void, Function>(FUNCTION.get());
            function($($argument),*)
        }
    }};
}
use call_real;

/// What a function of libc returns, with errors in `errno`.
trait Answer {
    fn failed() -> Self;
}

impl Answer for c_int {
    fn failed() -> Self {
        -1
    }
}

impl Answer for ssize_t {
    fn failed() -> Self {
        -1
    }
}

fn answer<T: Answer>(result: Result<T, Errno>) -> T {
    may_lose_turn();
    result.unwrap_or_else(|Errno(error)| {
        // SAFETY: `errno` is a valid place.
        unsafe { *libc::__errno_location() = error };
        T::failed()
    })
}

fn done(result: Result<(), Errno>) -> Result<c_int, Errno> {
    result.map(|()| 0)
}

fn size(result: Result<usize, Errno>) -> Result<ssize_t, Errno> {
    result.map(|size| ssize_t::try_from(size).expect("buffers are smaller than the memory"))
}

/// Whether the descriptor belongs to a simulated machine.
const fn is_simulated(fd: c_int) -> bool {
    fd >= FIRST
}

/// Calls `body` with the machine of this thread.
fn on_machine<T>(body: impl FnOnce(&mut Kernel) -> Result<T, Errno>) -> Result<T, Errno> {
    // Without a machine, a destructor of another thread closes what it had.
    with(body).unwrap_or(Err(Errno(libc::EBADF)))
}

/// Repeats `body` until it has something, as a file needs it that is not in the nonblocking mode.
fn wait_for<T>(
    fd: c_int,
    is_nonblocking: bool,
    mut body: impl FnMut(&mut Kernel) -> Result<T, Errno>,
) -> Result<T, Errno> {
    loop {
        let result = on_machine(&mut body);
        if !matches!(result, Err(Errno(libc::EAGAIN | libc::EINPROGRESS))) || is_nonblocking {
            return result;
        }
        let (is_nonblocking, file) = on_machine(|kernel| kernel.mode(fd))?;
        if is_nonblocking {
            return result;
        }
        match block(Reason::File(file), None) {
            Woken::ByEvent | Woken::ByTime => {}
        }
    }
}

/// The buffers of a vectored read.
///
/// # Safety
///
/// As for `readv`.
unsafe fn buffers<'a>(parts: *const iovec, count: usize) -> Vec<&'a mut [u8]> {
    // SAFETY: by contract.
    let parts = unsafe { slice::from_raw_parts(parts, count) };
    let parts = parts.iter().filter(|part| part.iov_len > 0);
    // SAFETY: by contract.
    parts.map(|part| unsafe { buffer(part.iov_base, part.iov_len) }).collect()
}

/// # Safety
///
/// As for `read`.
unsafe fn buffer<'a>(start: *mut c_void, size: usize) -> &'a mut [u8] {
    if size == 0 {
        return &mut [];
    }
    // SAFETY: by contract.
    unsafe { slice::from_raw_parts_mut(start.cast(), size) }
}

/// # Safety
///
/// As for `write`.
unsafe fn bytes<'a>(start: *const c_void, size: usize) -> &'a [u8] {
    if size == 0 {
        return &[];
    }
    // SAFETY: by contract.
    unsafe { slice::from_raw_parts(start.cast(), size) }
}
