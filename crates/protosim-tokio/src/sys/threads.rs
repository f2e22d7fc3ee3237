//! Threads, and how they wait for each other.

use std::ffi::{c_int, c_long, c_void};

use libc::{pthread_attr_t, pthread_t, timespec};

use super::clock::from_timespec;
use super::descriptors::fcntl;
use super::real::syscall as real_syscall;
use super::{call_real, is_simulated};
use crate::kernel::threads::{Launch, Reason, Woken, block, end_thread, wait_for_other_runs};
use crate::kernel::{is_inside, with};

type Start = extern "C" fn(*mut c_void) -> *mut c_void;

/// What a new thread of a machine runs.
struct Work {
    launch: Launch,
    start: Start,
    argument: *mut c_void,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    name: *mut pthread_t,
    attributes: *const pthread_attr_t,
    start: Start,
    argument: *mut c_void,
) -> c_int {
    let create = |start: Start, argument: *mut c_void| {
        call_real!(pthread_create: fn(
            name => *mut pthread_t, attributes => *const pthread_attr_t, start => Start,
            argument => *mut c_void
        ) -> c_int)
    };
    let Some(launch) = Launch::new() else { return create(start, argument) };
    let thread = launch.thread;
    let work = Box::into_raw(Box::new(Work { launch, start, argument }));
    let result = create(run, work.cast());
    if result == 0 {
        // SAFETY: the new thread has a name now.
        let name = unsafe { name.read() };
        with(|kernel| kernel.threads.set_name(thread, Some(name)));
    } else {
        end_thread(thread);
        // SAFETY: no thread has taken it.
        drop(unsafe { Box::from_raw(work) });
    }
    result
}

extern "C" fn run(work: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` has made it for this thread.
    let Work { launch, start, argument } = *unsafe { Box::from_raw(work.cast::<Work>()) };
    launch.run(|| start(argument))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(name: pthread_t, result: *mut *mut c_void) -> c_int {
    if let Some(thread) = with(|kernel| kernel.threads.number_of(name)).flatten() {
        let has_ended = || with(|kernel| kernel.threads.has_ended(thread)).unwrap_or(true);
        while !has_ended() {
            block(Reason::End(thread), None);
        }
        with(|kernel| kernel.threads.set_name(thread, None));
    }
    call_real!(pthread_join: fn(name => pthread_t, result => *mut *mut c_void) -> c_int)
}

/// The machine frees the stack of its threads itself, so that it can end them at any time.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_detach(name: pthread_t) -> c_int {
    let is_known = with(|kernel| {
        let thread = kernel.threads.number_of(name)?;
        kernel.threads.detach(thread);
        Some(0)
    });
    is_known.flatten().unwrap_or_else(|| call_real!(pthread_detach: fn(name => pthread_t) -> c_int))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sched_yield() -> c_int {
    if !is_inside() {
        return call_real!(sched_yield: fn() -> c_int);
    }
    let now = with(|kernel| kernel.clock.now);
    block(Reason::Time, now);
    0
}

/// `syscall` has any number of arguments. On the supported machines, they arrive as six would.
#[unsafe(no_mangle)]
unsafe extern "C-unwind" fn syscall(
    number: c_long,
    first: c_long,
    second: c_long,
    third: c_long,
    fourth: c_long,
    fifth: c_long,
    sixth: c_long,
) -> c_long {
    if number == libc::SYS_futex && is_inside() {
        // SAFETY: these are the arguments of a futex.
        let answer = unsafe { futex(first, second, third, fourth, sixth) };
        if let Some(answer) = answer {
            return answer;
        }
    }
    if number == libc::SYS_fcntl && is_simulated(first as c_int) {
        // SAFETY: these are the arguments of `fcntl`.
        return unsafe { fcntl(first as c_int, second as c_int, third) }.into();
    }
    if number == libc::SYS_getrandom {
        unsafe extern "C" {
            fn getrandom(out: *mut c_void, size: usize, flags: u32) -> isize;
        }
        let out = std::ptr::with_exposed_provenance_mut(first as usize);
        // SAFETY: these are the arguments of `getrandom`.
        return unsafe { getrandom(out, second as usize, 0) } as c_long;
    }
    // SAFETY: the arguments are those of the caller.
    unsafe { real_syscall()(number, first, second, third, fourth, fifth, sixth) }
}

/// Waits or wakes within a machine. Returns `None` for what it does not know.
///
/// # Safety
///
/// As for the system call.
unsafe fn futex(
    address: c_long,
    operation: c_long,
    value: c_long,
    timeout: c_long,
    _mask: c_long,
) -> Option<c_long> {
    let address = address as usize;
    let command = operation as c_int & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    match command {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            let most = usize::try_from(value as c_int).unwrap_or_default();
            let woken = with(|kernel| kernel.threads.wake_futex(address, most))?;
            // Threads outside the simulation may wait too.
            (woken == most).then_some(woken as c_long)
        }
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
            let word = std::ptr::with_exposed_provenance_mut::<u32>(address);
            // SAFETY: by contract, the word is alive.
            let word = unsafe { std::sync::atomic::AtomicU32::from_ptr(word) };
            if word.load(std::sync::atomic::Ordering::Acquire) != value as u32 {
                // SAFETY: `errno` is a valid place.
                unsafe { *libc::__errno_location() = libc::EAGAIN };
                return Some(-1);
            }
            let timeout = std::ptr::with_exposed_provenance::<timespec>(timeout as usize);
            // SAFETY: by contract, it is a time or nothing.
            let time = (!timeout.is_null()).then(|| from_timespec(unsafe { timeout.read() }));
            let clock = with(|kernel| kernel.clock)?;
            let until = time.map(|time| match command {
                libc::FUTEX_WAIT => clock.now.saturating_add(time),
                _ if operation as c_int & libc::FUTEX_CLOCK_REALTIME != 0 => {
                    clock.now.saturating_add(time.saturating_sub(clock.wall))
                }
                _ => time,
            });
            if until.is_none() && wait_for_other_runs(address)
                || block(Reason::Futex(address), until) == Woken::ByEvent
            {
                return Some(0);
            }
            // SAFETY: `errno` is a valid place.
            unsafe { *libc::__errno_location() = libc::ETIMEDOUT };
            Some(-1)
        }
        _ => None,
    }
}
