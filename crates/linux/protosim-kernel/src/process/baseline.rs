//! The moment from which the scheduler counts time and threads.
//!
//! The scheduler's draws are keyed by the IDs of threads and by periods of time. A test that runs
//! after many others has higher IDs and later times than one that runs alone. Counting both from the
//! start of the test gives it the same draws in either case, so a failure among other tests can
//! usually be repeated without them.

use super::Pid;
use crate::clock::Nanos;
use crate::kernel::Kernel;

/// By default, this is the boot of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Baseline {
    pub(crate) time: Nanos,
    /// The ID of the first thread that starts afterwards.
    pub(crate) first_tid: Pid,
    /// The older thread that runs the test.
    pub(crate) test_thread: Option<Pid>,
}

impl Baseline {
    /// The number that stands for a thread in the key of a draw.
    pub(super) fn key(&self, tid: Pid) -> u64 {
        match tid.checked_sub(self.first_tid) {
            Some(position) => position.into(),
            None if self.test_thread == Some(tid) => u64::MAX,
            None => u64::MAX - u64::from(tid),
        }
    }

    /// The number of whole periods of this length up to `now`.
    pub(super) const fn periods(&self, now: Nanos, length: Nanos) -> u64 {
        now.saturating_sub(self.time) / length
    }

    /// Whether a thread runs the test, or has started since. The others may belong to a runtime, or
    /// to an earlier test.
    pub(super) fn includes(&self, tid: Pid) -> bool {
        tid >= self.first_tid || self.test_thread == Some(tid)
    }
}

/// Moves the baseline to this moment.
pub(crate) fn reset(kernel: &mut Kernel) {
    let baseline = Baseline {
        time: kernel.now(),
        first_tid: kernel.tasks.next_pid(),
        test_thread: kernel.consoles.answer_reader,
    };
    kernel.scheduler.start_over(baseline);
    if let Some(schedule) = &mut kernel.scheduler.holds.schedule {
        schedule.baseline = baseline;
    }
    for space in kernel.tasks.spaces.values_mut() {
        space.runtime.start_over();
    }
}
