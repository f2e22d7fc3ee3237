//! The resource limits of `getrlimit(2)`.
//!
//! Programs can set and read all of them. Only those with an accessor on [`Limits`] are enforced.

use super::Pid;
use crate::abi::*;
use crate::call::{Call, Outcome};

pub(super) const UNLIMITED: u64 = u64::MAX;

const DEFAULT_STACK_SIZE: u64 = 8 << 20;
/// The stack is mapped in full at the start, so even an unlimited one needs a size.
const STACK_SIZE_MAX: u64 = 1 << 30;

/// The soft and the hard limit of each resource.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub(super) by_resource: [Rlimit; RLIM_NLIMITS as usize],
}

impl Default for Limits {
    /// The limits that systemd gives a service, except for the hard limit of open files. Some
    /// programs raise the soft limit to it, and then allocate or close that many descriptors.
    fn default() -> Self {
        let by_resource = std::array::from_fn(|resource| match resource as u32 {
            RLIMIT_STACK => Rlimit { soft: DEFAULT_STACK_SIZE, hard: UNLIMITED },
            RLIMIT_CORE => Rlimit { soft: 0, hard: UNLIMITED },
            RLIMIT_SIGPENDING => Rlimit { soft: 4096, hard: 4096 },
            RLIMIT_NICE | RLIMIT_RTPRIO => Rlimit::ZERO,
            RLIMIT_NOFILE => Rlimit { soft: 1024, hard: 65_536 },
            _ => Rlimit { soft: UNLIMITED, hard: UNLIMITED },
        });
        Self { by_resource }
    }
}

impl Limits {
    const fn soft(&self, resource: u32) -> u64 {
        self.by_resource[resource as usize].soft
    }

    pub(crate) const fn open_files(&self) -> u64 {
        self.soft(RLIMIT_NOFILE)
    }

    pub(crate) const fn file_size(&self) -> u64 {
        self.soft(RLIMIT_FSIZE)
    }

    /// The size of the first thread's stack. It has room for the largest arguments.
    pub(super) fn stack(&self) -> u64 {
        self.soft(RLIMIT_STACK).clamp(DEFAULT_STACK_SIZE, STACK_SIZE_MAX).next_multiple_of(PAGE)
    }

    /// The most threads and zombies of the user.
    pub(super) const fn tasks(&self) -> usize {
        self.soft(RLIMIT_NPROC) as usize
    }

    pub(super) const fn pending_signals(&self) -> usize {
        self.soft(RLIMIT_SIGPENDING) as usize
    }
}

/// `prlimit(2)`, which also serves `getrlimit` and `setrlimit`. Either address may be null.
pub(crate) fn prlimit(call: &mut Call<'_>, pid: Pid, resource: u32, new: u64, old: u64) -> Outcome {
    let new: Option<Rlimit> = call.read_optional(new)?;
    let may_raise = call.credentials().has(CAP_SYS_RESOURCE);
    let pid = if pid == 0 { call.pid } else { pid };
    let process = call.kernel.tasks.processes.get_mut(&pid).ok_or(Errno::ESRCH)?;
    let limit = process.limits.by_resource.get_mut(resource as usize).ok_or(Errno::EINVAL)?;

    let before = *limit;
    let after = new.unwrap_or(before);
    if after.soft > after.hard {
        return Err(Errno::EINVAL.into());
    }
    if after.hard > before.hard && !may_raise {
        return Err(Errno::EPERM.into());
    }

    *limit = after;
    call.write_optional(old, &before.to_bytes())?;
    Ok(0)
}
