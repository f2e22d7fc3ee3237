//! Process groups and sessions.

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
        self.unreaped().find(|(_, it)| it.group == group).map(|(_, member)| member.session)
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

fn query(call: &Call<'_>, pid: Pid, field: fn(&Process) -> Pid) -> Outcome {
    let process = call.kernel.tasks.find(if pid == 0 { call.pid } else { pid });
    Ok(if pid == INIT { INIT } else { field(process.ok_or(Errno::ESRCH)?) }.into())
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
    let process = tasks.processes.get_mut(&pid).or(zombie);
    let process =
        process.filter(|it| pid == call.pid || it.parent == call.pid).ok_or(Errno::ESRCH)?;
    if process.session == session && pid != call.pid && process.has_executed {
        return Err(Errno::EACCES.into());
    }
    if process.session != session || session == pid || !may_join {
        return Err(Errno::EPERM.into());
    }
    process.group = group;
    Ok(0)
}

pub(crate) fn setsid(call: &mut Call<'_>) -> Outcome {
    let pid = call.pid;
    if call.kernel.tasks.session_of(pid).is_some() {
        return Err(Errno::EPERM.into());
    }
    call.process().group = pid;
    call.process().session = pid;
    Ok(pid.into())
}
