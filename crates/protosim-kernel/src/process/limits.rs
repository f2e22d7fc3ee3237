//! Resource limits. Only those with a method here have an effect.

use super::Pid;
use crate::abi::*;
use crate::call::{Call, Outcome};

pub(super) const UNLIMITED: u64 = u64::MAX;

const STACK: usize = 3;
const CORE: usize = 4;
const NOFILE: usize = 7;

/// The soft and the hard limit of each resource.
#[derive(Clone, Debug)]
pub(crate) struct Limits(pub(super) [[u64; 2]; 16]);

impl Default for Limits {
    /// The limits that systemd gives a service, except for the hard limit of open files. Some
    /// programs raise the soft limit to it, and then allocate or close that many descriptors.
    fn default() -> Self {
        let mut limits = [[UNLIMITED; 2]; 16];
        limits[STACK][0] = 8 << 20;
        limits[CORE][0] = 0;
        limits[RLIMIT_SIGPENDING as usize] = [4096; 2];
        limits[RLIMIT_NICE as usize] = [0; 2];
        limits[RLIMIT_RTPRIO as usize] = [0; 2];
        limits[NOFILE] = [1024, 65_536];
        Self(limits)
    }
}

impl Limits {
    pub(crate) const fn open_files(&self) -> u64 {
        self.0[NOFILE][0]
    }

    pub(crate) const fn file_size(&self) -> u64 {
        self.0[RLIMIT_FSIZE as usize][0]
    }

    /// The size of the first thread's stack. It has room for the largest arguments.
    pub(super) fn stack(&self) -> u64 {
        self.0[STACK][0].clamp(8 << 20, 1 << 30).next_multiple_of(PAGE)
    }

    /// The most threads and zombies of the user.
    pub(super) const fn tasks(&self) -> usize {
        self.0[RLIMIT_NPROC as usize][0] as usize
    }

    pub(super) const fn pending_signals(&self) -> usize {
        self.0[RLIMIT_SIGPENDING as usize][0] as usize
    }
}

pub(crate) fn prlimit(call: &mut Call<'_>, pid: Pid, resource: u32, new: u64, old: u64) -> Outcome {
    let new: Option<Rlimit> = call.read_optional(new)?;
    let may_raise = call.credentials().has(CAP_SYS_RESOURCE);
    let process = call.kernel.tasks.processes.get_mut(&if pid == 0 { call.pid } else { pid });
    let limit =
        process.ok_or(Errno::ESRCH)?.limits.0.get_mut(resource as usize).ok_or(Errno::EINVAL)?;
    let before = *limit;
    *limit = match new.map_or(before, |new| [new.soft, new.hard]) {
        [soft, hard] if soft > hard => return Err(Errno::EINVAL.into()),
        [_, hard] if hard > before[1] && !may_raise => return Err(Errno::EPERM.into()),
        limit => limit,
    };
    call.write_optional(old, &before.to_bytes())?;
    Ok(0)
}
