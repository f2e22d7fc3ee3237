//! Process groups and sessions, which shells use for job control. See `credentials(7)`.
//!
//! They have no table of their own. Each has the ID of the process that created it, and exists as
//! long as a process or a zombie belongs to it.

use super::signal::{self, Info};
use super::{INIT, Pid, Process, Signal, Tasks};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::kernel::Kernel;

impl Tasks {
    fn members(&self, group: Pid) -> impl Iterator<Item = (&Pid, &Process)> {
        self.processes.iter().filter(move |(_, process)| process.group == group)
    }

    /// The session of a group, if the group exists.
    pub(crate) fn session_of(&self, group: Pid) -> Option<Pid> {
        self.unreaped()
            .find(|(_, process)| process.group == group)
            .map(|(_, member)| member.session)
    }

    /// Whether no member has a parent in another group of the session, which could continue it.
    pub(crate) fn is_orphaned(&self, group: Pid) -> bool {
        !self.members(group).any(|(_, member)| {
            let parent = self.processes.get(&member.parent);
            parent.is_some_and(|parent| parent.group != group && parent.session == member.session)
        })
    }

    /// The groups that have a stopped member, and are not orphaned.
    pub(super) fn stopped_groups(&self) -> Vec<Pid> {
        let stopped = self.processes.values().filter(|process| process.is_stopped);
        stopped.map(|process| process.group).filter(|group| !self.is_orphaned(*group)).collect()
    }
}

/// Sends a signal of the kernel to all members of a group.
pub(crate) fn signal_group(kernel: &mut Kernel, group: Pid, signal: Signal) {
    for pid in Vec::from_iter(kernel.tasks.members(group).map(|(pid, _)| *pid)) {
        signal::send(kernel, pid, None, Info::kernel(signal));
    }
}

/// Reads the group or session of a process. A `pid` of zero means the caller.
fn query(call: &Call<'_>, pid: Pid, field: fn(&Process) -> Pid) -> Outcome {
    if pid == INIT {
        return Ok(INIT.into());
    }
    let process = call.kernel.tasks.find(if pid == 0 { call.pid } else { pid });
    Ok(field(process.ok_or(Errno::ESRCH)?).into())
}

pub(crate) fn getpgid(call: &Call<'_>, pid: Pid) -> Outcome {
    query(call, pid, |process| process.group)
}

pub(crate) fn getsid(call: &Call<'_>, pid: Pid) -> Outcome {
    query(call, pid, |process| process.session)
}

pub(crate) fn setpgid(call: &mut Call<'_>, pid: Pid, group: Pid) -> Outcome {
    let pid = if pid == 0 { call.pid } else { pid };
    let group = if group == 0 { pid } else { group };
    let session = call.process().session;
    let tasks = &mut call.kernel.tasks;
    if (group as i32) < 0 || tasks.owner(pid) != pid {
        return Err(Errno::EINVAL.into());
    }

    let may_join = group == pid || tasks.session_of(group) == Some(session);
    let zombie = tasks.zombies.get_mut(&pid).map(|zombie| &mut zombie.process);
    let process = tasks.processes.get_mut(&pid).or(zombie).ok_or(Errno::ESRCH)?;

    // `setpgid(2)`: a process can move itself, or a child that has not called `execve` yet.
    if pid != call.pid && process.parent != call.pid {
        return Err(Errno::ESRCH.into());
    }
    if process.session == session && pid != call.pid && process.has_executed {
        return Err(Errno::EACCES.into());
    }

    // No process can change its session this way, and a session leader cannot move at all.
    if process.session != session || session == pid || !may_join {
        return Err(Errno::EPERM.into());
    }
    process.group = group;
    Ok(0)
}

pub(crate) fn setsid(call: &mut Call<'_>) -> Outcome {
    let pid = call.pid;
    // `setsid(2)` fails if a process group already has the caller's ID.
    if call.kernel.tasks.session_of(pid).is_some() {
        return Err(Errno::EPERM.into());
    }
    call.process().group = pid;
    call.process().session = pid;
    Ok(pid.into())
}
