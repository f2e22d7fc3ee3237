//! A check for tests: compares the run queue and the wait queues with a scan of everything.

use super::time::TIMER_SLACK;
use super::{Pid, State};
use crate::call::{Call, Stop};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::poll::epoll;
use crate::{syscalls as table, wait_queues};

/// Panics if a thread or an epoll instance has missed a wakeup. Otherwise it changes nothing.
pub(crate) fn audit(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let now = kernel.now();
    let tasks = &mut kernel.tasks;
    let (ready, waiting): (Vec<Pid>, Vec<Pid>) =
        tasks.threads.keys().partition(|tid| tasks.is_ready(**tid, now));
    assert_eq!(tasks.ready(now), ready, "the ready list is wrong");
    if ready.is_empty() {
        assert_eq!(tasks.deadline(), tasks.deadline_by_scan(), "the next deadline is wrong");
    }

    epoll::audit(kernel);
    for tid in waiting {
        assert_still_blocks(&mut Call::idle(kernel, platform, tid));
    }
}

/// Retries the call of a thread that nothing has woken.
fn assert_still_blocks(call: &mut Call<'_>) {
    let tid = call.tid;
    let thread = &call.kernel.tasks.threads[&tid];
    let State::Blocked(blocked) = &thread.state else { return };
    // These would succeed, and wait only for their slack or to be resumed.
    let is_due = blocked.until.is_some_and(|until| until <= call.kernel.now() + TIMER_SLACK);
    if is_due || thread.stopped_by.is_some() || call.kernel.tasks.processes[&call.pid].is_stopped {
        return;
    }

    let progress = blocked.attempt.progress;
    call.args = thread.registers.arguments();
    call.number = blocked.number;
    call.attempt = blocked.attempt.clone();
    let outcome = table::dispatch(call);
    assert!(
        matches!(outcome, Err(Stop::Blocked { .. })) && call.attempt.progress == progress,
        "thread {tid} has missed a wakeup in `{}`: {outcome:?}",
        call.number
    );
    wait_queues::discard_accesses(call.kernel);
}
