//! The numbers and the thread-local storage of a process or a thread.

use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::platform::{ADDRESS_END, Registers};

pub(crate) fn getppid(call: &mut Call<'_>) -> Outcome {
    Ok(call.process().parent.into())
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
