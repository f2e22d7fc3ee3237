//! Waiting for events.

use std::ffi::{c_int, c_uint};

use libc::epoll_event;

use super::{answer, call_real, done, is_simulated, on_machine};
use crate::kernel::clock::MS;
use crate::kernel::schedule::choose_tasks;
use crate::kernel::threads::{Reason, Woken, block, is_main, run_others};
use crate::kernel::{Kernel, with};

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_create1(flags: c_int) -> c_int {
    let simulated = with(|kernel| kernel.epoll_create());
    simulated.unwrap_or_else(|| call_real!(epoll_create1: fn(flags => c_int) -> c_int))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn eventfd(count: c_uint, flags: c_int) -> c_int {
    let simulated = with(|kernel| kernel.eventfd(count, flags));
    simulated.unwrap_or_else(|| call_real!(eventfd: fn(count => c_uint, flags => c_int) -> c_int))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_ctl(
    epoll: c_int,
    operation: c_int,
    fd: c_int,
    event: *mut epoll_event,
) -> c_int {
    if !is_simulated(epoll) {
        return call_real!(epoll_ctl: fn(
            epoll => c_int, operation => c_int, fd => c_int, event => *mut epoll_event
        ) -> c_int);
    }
    // SAFETY: the caller passes an event or nothing.
    let event = (!event.is_null()).then(|| unsafe { event.read() });
    let event = event.map(|event| (event.events, event.u64));
    answer(on_machine(|kernel| done(kernel.epoll_ctl(epoll, operation, fd, event))))
}

#[unsafe(no_mangle)]
unsafe extern "C-unwind" fn epoll_wait(
    epoll: c_int,
    events: *mut epoll_event,
    most: c_int,
    timeout_ms: c_int,
) -> c_int {
    if !is_simulated(epoll) {
        return call_real!(epoll_wait: fn(
            epoll => c_int, events => *mut epoll_event, most => c_int, timeout_ms => c_int
        ) -> c_int);
    }
    let places = usize::try_from(most).unwrap_or_default();
    let (mut until, mut is_busy, mut is_single) = (None, false, false);
    loop {
        let polled = on_machine(|kernel| {
            is_busy = kernel.idle.is_busy();
            is_single = kernel.threads.is_single();
            let timeout = u64::try_from(timeout_ms).ok();
            until = until.or_else(|| Some(kernel.clock.now.saturating_add(timeout? * MS)));
            kernel.poll_epoll(epoll, places, |place, ready, data| {
                // SAFETY: the caller has room for `most` events.
                unsafe { events.add(place).write(epoll_event { events: ready, u64: data }) };
            })
        });
        if is_busy {
            panic!("busy loop: tasks wake each other again and again, and time stands still");
        }
        let count = match polled {
            Ok(0) if timeout_ms != 0 => 0,
            polled => {
                choose_tasks();
                return answer(polled.map(|count| c_int::try_from(count).unwrap_or(most)));
            }
        };
        if is_single {
            end_step(until);
            return count;
        }
        if is_main() {
            run_others();
            let may_continue =
                |kernel: &mut Kernel| Ok(!kernel.is_dead && kernel.has_waiting_events(epoll)?);
            if on_machine(may_continue) == Ok(true) {
                continue;
            }
            end_step(until);
            return count;
        }
        let Ok(file) = on_machine(|kernel| Ok(kernel.mode(epoll)?.1)) else { return count };
        if block(Reason::File(file), until) == Woken::ByTime {
            return count;
        }
    }
}

/// The runtime has nothing to do until this time. Its root future ends the step.
fn end_step(until: Option<u64>) {
    let waker = with(|kernel| {
        kernel.idle.is_idle = true;
        kernel.idle.until = until;
        kernel.idle.waker.take()
    });
    if let Some(waker) = waker.flatten() {
        // It also writes to the eventfd of the runtime, which is awake already.
        waker.wake();
    }
}
