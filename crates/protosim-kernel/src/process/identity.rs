//! The numbers, names and settings of a process or a thread.

use super::{Pid, Process, Signal};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::platform::{ADDRESS_END, Registers};

fn process_or_caller<'a>(call: &'a mut Call<'_>, pid: Pid) -> Result<&'a mut Process, Errno> {
    call.kernel.tasks.processes.get_mut(&if pid == 0 { call.pid } else { pid }).ok_or(Errno::ESRCH)
}

pub(crate) fn getppid(call: &mut Call<'_>) -> Outcome {
    Ok(call.process().parent.into())
}

pub(crate) fn getpgid(call: &mut Call<'_>, pid: Pid) -> Outcome {
    Ok(process_or_caller(call, pid)?.group.into())
}

pub(crate) fn getsid(call: &mut Call<'_>, pid: Pid) -> Outcome {
    Ok(process_or_caller(call, pid)?.session.into())
}

pub(crate) fn setpgid(call: &mut Call<'_>, pid: Pid, group: Pid) -> Outcome {
    let pid = if pid == 0 { call.pid } else { pid };
    let (group, session) =
        (if group == 0 { pid } else { group }, process_or_caller(call, pid)?.session);
    let mut processes = call.kernel.tasks.processes.values();
    let exists =
        group == pid || processes.any(|other| (other.group, other.session) == (group, session));
    if session == pid || !exists {
        return Err(Errno::EPERM.into());
    }
    call.kernel.tasks.process(pid).group = group;
    Ok(0)
}

pub(crate) fn setsid(call: &mut Call<'_>) -> Outcome {
    let pid = call.pid;
    if call.kernel.tasks.processes.values().any(|process| process.group == pid) {
        return Err(Errno::EPERM.into());
    }
    (call.process().group, call.process().session) = (pid, pid);
    Ok(pid.into())
}

/// `setuid` and its relatives. There is only one user and one group.
pub(crate) fn set_ids(ids: &[u64]) -> Outcome {
    let is_unchanged = ids.iter().all(|id| matches!(*id as u32, USER | u32::MAX));
    if is_unchanged { Ok(0) } else { Err(Errno::EPERM.into()) }
}

pub(crate) fn get_ids(call: &mut Call<'_>, results: [u64; 3]) -> Outcome {
    results.into_iter().try_for_each(|result| call.write(result, &USER.to_le_bytes()))?;
    Ok(0)
}

/// A process has no capabilities.
pub(crate) fn capget(call: &mut Call<'_>, header: u64, result: u64) -> Outcome {
    match call.read_struct::<u32>(header)? {
        _LINUX_CAPABILITY_VERSION_1 => call.write_optional(result, &[0; 12])?,
        _ if result == 0 => call.write(header, &_LINUX_CAPABILITY_VERSION_3.to_le_bytes())?,
        _ => call.write(result, &[0; 24])?,
    }
    Ok(0)
}

pub(crate) fn capset(call: &mut Call<'_>, sets: u64) -> Outcome {
    if call.read(sets, 12)? == [0; 12] { Ok(0) } else { Err(Errno::EPERM.into()) }
}

pub(crate) fn set_tid_address(call: &mut Call<'_>, address: u64) -> Outcome {
    call.thread().clear_tid = address;
    Ok(call.tid.into())
}

pub(super) fn segment_base(address: u64) -> Result<u64, Errno> {
    if address < ADDRESS_END { Ok(address) } else { Err(Errno::EPERM) }
}

pub(crate) fn arch_prctl(call: &mut Call<'_>, command: u32, address: u64) -> Outcome {
    let Registers(registers) = &mut call.thread().registers;
    let (fs, gs) = (registers[Registers::FS_BASE], registers[Registers::GS_BASE]);
    match command {
        ARCH_SET_GS => registers[Registers::GS_BASE] = segment_base(address)?,
        ARCH_SET_FS => registers[Registers::FS_BASE] = segment_base(address)?,
        ARCH_GET_FS => call.write(address, &fs.to_le_bytes())?,
        ARCH_GET_GS => call.write(address, &gs.to_le_bytes())?,
        // The others concern features that the simulated CPU lacks.
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(0)
}

pub(crate) fn prctl(call: &mut Call<'_>, option: u32, argument: u64) -> Outcome {
    match option {
        PR_SET_PDEATHSIG => call.process().death_signal = Signal::new(argument),
        PR_GET_DUMPABLE => return Ok(1),
        PR_SET_NAME => {
            let name = call.read_string(argument, 16).or_else(|_| call.read(argument, 15))?;
            call.thread().name = name;
        }
        PR_GET_NAME => {
            let name = Record::default().bytes(&call.thread().name).padded(16);
            call.write(argument, &name.0)?;
        }
        PR_SET_DUMPABLE | PR_CAPBSET_READ | PR_GET_SECUREBITS | PR_SET_TIMERSLACK
        | PR_SET_NO_NEW_PRIVS | PR_GET_NO_NEW_PRIVS | PR_SET_THP_DISABLE | PR_GET_THP_DISABLE
        | PR_CAP_AMBIENT | PR_SET_PTRACER => {}
        // Linux can be built without names for anonymous memory.
        PR_SET_VMA => return Err(Errno::EINVAL.into()),
        _ => return Err(call.unsupported(option, Errno::EINVAL)),
    }
    Ok(0)
}
