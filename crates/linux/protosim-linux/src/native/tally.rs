//! Counts the work of one host, and the CPU time of its real processes.
//!
//! Linux sums the time of children only for the whole simulator, and only once they are reaped. But
//! several hosts run at once, and the processes of a snapshot live until the end. So each host
//! reads the clocks of its own processes, and keeps the time of those that it reaps.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use nix::libc;
use nix::sys::wait::WaitPidFlag;
use nix::time::ClockId;
use nix::unistd::Pid;

use super::migration;
use crate::Usage;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The usage so far. Its CPU time is only that of the reaped processes.
    usage: RefCell<Usage>,
    unreaped: RefCell<BTreeSet<Pid>>,
}

impl Tally {
    pub(super) fn count(&self, update: impl FnOnce(&mut Usage)) {
        update(&mut self.usage.borrow_mut());
    }

    pub(super) fn add_process(&self, pid: Pid) {
        self.unreaped.borrow_mut().insert(pid);
    }

    /// Like `waitpid`. Returns whether it has reaped a process.
    pub(super) fn reap(&self, pid: Pid, flags: Option<WaitPidFlag>) -> nix::Result<bool> {
        let flags = flags.map_or(0, |flags| flags.bits());
        // SAFETY: the structure consists of integers.
        let mut used: libc::rusage = unsafe { std::mem::zeroed() };
        // SAFETY: the status is optional, and the other pointer is to a local of the right type.
        let reaped =
            unsafe { libc::wait4(pid.as_raw(), std::ptr::null_mut(), flags, &raw mut used) };
        if nix::Error::result(reaped)? == 0 {
            return Ok(false);
        }

        self.unreaped.borrow_mut().remove(&Pid::from_raw(reaped));
        for time in [used.ru_utime, used.ru_stime] {
            let time = Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1_000);
            self.count(|usage| usage.cpu_time += time);
        }
        Ok(true)
    }

    /// See [`crate::Host::usage`].
    pub(super) fn usage(&self) -> Usage {
        let mut usage = *self.usage.borrow();
        // Any call of libc returns a migrating worker to its own thread.
        let own = ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from);
        usage.cpu_time += own.unwrap_or_default();
        usage.cpu_time += self.unreaped.borrow().iter().copied().map(cpu_time).sum::<Duration>();
        usage.allocated_bytes = migration::allocated_bytes();
        usage
    }
}

/// The CPU time of a process, which may be a zombie.
pub(super) fn cpu_time(pid: Pid) -> Duration {
    ClockId::pid_cpu_clock_id(pid).and_then(ClockId::now).map(Into::into).unwrap_or_default()
}
