//! The numbers and the privileges of a process or a thread.

use super::Pid;
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::platform::{ADDRESS_END, Registers};

pub(crate) fn getppid(call: &mut Call<'_>) -> Outcome {
    Ok(call.process().parent.into())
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

/// The process that a header names, and the size of its data. An unknown version is replaced.
fn capability_header(call: &mut Call<'_>, address: u64) -> Result<(i32, usize), Errno> {
    let CapHeader { version, pid } = call.read_struct(address)?;
    match version {
        _LINUX_CAPABILITY_VERSION_1 => Ok((pid, CapData::SIZE)),
        _LINUX_CAPABILITY_VERSION_2 | _LINUX_CAPABILITY_VERSION_3 => Ok((pid, 2 * CapData::SIZE)),
        _ => call.write(address, &_LINUX_CAPABILITY_VERSION_3.to_bytes()).and(Err(Errno::EINVAL)),
    }
}

/// A process has no capabilities.
pub(crate) fn capget(call: &mut Call<'_>, header: u64, result: u64) -> Outcome {
    match capability_header(call, header) {
        Ok(_) | Err(Errno::EINVAL) if result == 0 => Ok(0),
        Ok((..=-1, _)) => Err(Errno::EINVAL.into()),
        Ok((pid @ 1.., _)) if !call.kernel.tasks.exists(pid as Pid) => Err(Errno::ESRCH.into()),
        header => Ok(call.write(result, &vec![0; header?.1]).map(|()| 0)?),
    }
}

pub(crate) fn capset(call: &mut Call<'_>, header: u64, sets: u64) -> Outcome {
    let (pid, size) = capability_header(call, header)?;
    let is_own = pid == 0 || pid as Pid == call.tid;
    if is_own && call.read(sets, size)? == vec![0; size] { Ok(0) } else { Err(Errno::EPERM.into()) }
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
        ARCH_GET_CPUID => return Ok(1),
        ARCH_SET_CPUID => return Err(Errno::ENODEV.into()),
        // The others concern features that the simulated CPU lacks.
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(0)
}
