//! Functions for any kind of descriptor.

use std::ffi::{c_char, c_int, c_long, c_ulong, c_void};

use libc::{iovec, ssize_t};

use crate::kernel::with;

use super::{
    Errno, answer, buffer, buffers, bytes, call_real, done, is_simulated, on_machine, size,
    wait_for,
};

#[unsafe(no_mangle)]
unsafe extern "C" fn close(fd: c_int) -> c_int {
    if !is_simulated(fd) {
        return call_real!(close: fn(fd => c_int) -> c_int);
    }
    // A destructor may run when its machine is gone.
    on_machine(|kernel| kernel.close(fd)).ok();
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dup(fd: c_int) -> c_int {
    if !is_simulated(fd) {
        return call_real!(dup: fn(fd => c_int) -> c_int);
    }
    answer(on_machine(|kernel| kernel.duplicate(fd)))
}

#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn fcntl(fd: c_int, command: c_int, argument: c_long) -> c_int {
    if !is_simulated(fd) {
        return call_real!(fcntl: fn(fd => c_int, command => c_int, argument => c_long) -> c_int);
    }
    if command == libc::F_GETFD {
        // std asks before it closes a file, also when its machine is gone.
        return libc::FD_CLOEXEC;
    }
    answer(on_machine(|kernel| match command {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => kernel.duplicate(fd),
        libc::F_GETFL => {
            let mode = if kernel.file(fd)?.is_nonblocking { libc::O_NONBLOCK } else { 0 };
            Ok(libc::O_RDWR | mode)
        }
        libc::F_SETFL => {
            let flags = c_int::try_from(argument).map_err(|_| Errno(libc::EINVAL))?;
            kernel.file(fd)?.is_nonblocking = flags & libc::O_NONBLOCK != 0;
            Ok(0)
        }
        // A machine has a single process, so no other one has a lock.
        libc::F_GETLK | libc::F_OFD_GETLK => {
            let lock = std::ptr::with_exposed_provenance_mut::<libc::flock>(argument as usize);
            // SAFETY: the caller passes a lock.
            unsafe { (*lock).l_type = libc::F_UNLCK as _ };
            Ok(0)
        }
        libc::F_SETFD | libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_SETLK | libc::F_OFD_SETLKW => {
            Ok(0)
        }
        _ => Err(Errno(libc::EINVAL)),
    }))
}

/// The name of `fcntl` in C programs.
#[unsafe(no_mangle)]
unsafe extern "C" fn fcntl64(fd: c_int, command: c_int, argument: c_long) -> c_int {
    // SAFETY: the arguments are those of the caller.
    unsafe { fcntl(fd, command, argument) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn ioctl(fd: c_int, request: c_ulong, argument: *mut c_char) -> c_int {
    if !is_simulated(fd) {
        return call_real!(ioctl: fn(fd => c_int, request => c_ulong, argument => *mut c_char) -> c_int);
    }
    let number = argument.cast::<c_int>();
    answer(on_machine(|kernel| {
        match request {
            libc::FIONBIO => {
                // SAFETY: the caller passes a number.
                let is_on = unsafe { number.read_unaligned() } != 0;
                kernel.file(fd)?.is_nonblocking = is_on;
            }
            libc::FIONREAD => {
                let count = c_int::try_from(kernel.count_unread(fd)?).unwrap_or(c_int::MAX);
                // SAFETY: the caller passes a place for a number.
                unsafe { number.write_unaligned(count) };
            }
            _ => return Err(Errno(libc::ENOTTY)),
        }
        Ok(0)
    }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn read(fd: c_int, out: *mut c_void, count: usize) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(read: fn(fd => c_int, out => *mut c_void, count => usize) -> ssize_t);
    }
    // SAFETY: the caller passes a buffer of this size.
    let out = unsafe { buffer(out, count) };
    answer(size(wait_for(fd, false, |kernel| {
        if !kernel.is_event(fd) {
            return kernel.receive(fd, &mut [out], false);
        }
        let place = out.first_chunk_mut::<8>().ok_or(Errno(libc::EINVAL))?;
        *place = kernel.read_event(fd)?.to_ne_bytes();
        Ok(place.len())
    })))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn write(fd: c_int, data: *const c_void, count: usize) -> ssize_t {
    if matches!(fd, libc::STDOUT_FILENO | libc::STDERR_FILENO) {
        // SAFETY: the caller passes a buffer of this size.
        let logged = with(|kernel| kernel.log.extend_from_slice(unsafe { bytes(data, count) }));
        if logged.is_some() {
            return answer(size(Ok(count)));
        }
    }
    if !is_simulated(fd) {
        return call_real!(write: fn(fd => c_int, data => *const c_void, count => usize) -> ssize_t);
    }
    // SAFETY: the caller passes a buffer of this size.
    let data = unsafe { bytes(data, count) };
    answer(size(wait_for(fd, false, |kernel| {
        if !kernel.is_event(fd) {
            return kernel.send(fd, &[data]);
        }
        let number = data.first_chunk::<8>().ok_or(Errno(libc::EINVAL))?;
        kernel.write_event(fd, u64::from_ne_bytes(*number))?;
        Ok(number.len())
    })))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn readv(fd: c_int, parts: *const iovec, count: c_int) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(readv: fn(fd => c_int, parts => *const iovec, count => c_int) -> ssize_t);
    }
    // SAFETY: the caller passes this many buffers.
    let mut parts = unsafe { buffers(parts, usize::try_from(count).unwrap_or_default()) };
    answer(size(wait_for(fd, false, |kernel| kernel.receive(fd, &mut parts, false))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn writev(fd: c_int, parts: *const iovec, count: c_int) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(writev: fn(fd => c_int, parts => *const iovec, count => c_int) -> ssize_t);
    }
    // SAFETY: the caller passes this many buffers.
    let parts = unsafe { buffers(parts, usize::try_from(count).unwrap_or_default()) };
    let parts: Vec<&[u8]> = parts.into_iter().map(|part| &*part).collect();
    answer(size(wait_for(fd, false, |kernel| kernel.send(fd, &parts))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn shutdown(fd: c_int, how: c_int) -> c_int {
    if !is_simulated(fd) {
        return call_real!(shutdown: fn(fd => c_int, how => c_int) -> c_int);
    }
    answer(on_machine(|kernel| done(kernel.shutdown(fd, how))))
}
