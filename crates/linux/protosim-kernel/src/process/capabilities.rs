//! The syscalls that read and change capabilities: `capget(2)`, `capset(2)` and parts of
//! `prctl(2)`.
//!
//! A capability set has 64 bits, which programs pass as two 32-bit halves. Version 1 of the
//! interface has only the low half. `capabilities(7)` explains the five sets.

use super::Pid;
use super::credentials::Capabilities;
use crate::abi::*;
use crate::call::{Call, Outcome};

/// Returns the process that a header names, and the size of its data in bytes.
fn capability_header(call: &mut Call<'_>, address: u64) -> Result<(i32, usize), Errno> {
    let CapHeader { version, pid } = call.read_struct(address)?;
    match version {
        _LINUX_CAPABILITY_VERSION_1 => Ok((pid, CapData::SIZE)),
        _LINUX_CAPABILITY_VERSION_2 | _LINUX_CAPABILITY_VERSION_3 => Ok((pid, 2 * CapData::SIZE)),
        _ => {
            // Programs discover the kernel's preferred version by passing an unknown one.
            call.write(address, &_LINUX_CAPABILITY_VERSION_3.to_bytes())?;
            Err(Errno::EINVAL)
        }
    }
}

pub(crate) fn capget(call: &mut Call<'_>, header: u64, result: u64) -> Outcome {
    let header = capability_header(call, header);
    // Without a buffer, the call only probes the version.
    if result == 0 && matches!(header, Ok(_) | Err(Errno::EINVAL)) {
        return Ok(0);
    }

    let (pid, size) = header?;
    if pid < 0 {
        return Err(Errno::EINVAL.into());
    }
    if pid > 0 && !call.kernel.tasks.exists(pid as Pid) {
        return Err(Errno::ESRCH.into());
    }

    let credentials = call.kernel.tasks.credentials(if pid == 0 { call.pid } else { pid as Pid });
    let sets = credentials.map(|credentials| credentials.capabilities).unwrap_or_default();
    let halves = [0, u32::BITS].map(|shift| CapData {
        effective: (sets.effective >> shift) as u32,
        permitted: (sets.permitted >> shift) as u32,
        inheritable: (sets.inheritable >> shift) as u32,
    });
    call.write(result, &halves.to_bytes()[..size])?;
    Ok(0)
}

pub(crate) fn capset(call: &mut Call<'_>, header: u64, sets: u64) -> Outcome {
    let (pid, size) = capability_header(call, header)?;
    // A thread can change only its own capabilities.
    if pid != 0 && pid as Pid != call.tid {
        return Err(Errno::EPERM.into());
    }

    let mut bytes = call.read(sets, size)?;
    bytes.resize(2 * CapData::SIZE, 0);
    let [low, high] = <[CapData; 2]>::from_bytes(&bytes);
    let join = |low: u32, high: u32| u64::from(high) << u32::BITS | u64::from(low);
    let effective = join(low.effective, high.effective);
    let permitted = join(low.permitted, high.permitted);
    let inheritable = join(low.inheritable, high.inheritable);

    // The rules are in `capabilities(7)`, under "Programmatically adjusting capability sets".
    let credentials = &mut call.process().credentials;
    let old = credentials.capabilities;
    let addable =
        old.bounding & if credentials.has(CAP_SETPCAP) { u64::MAX } else { old.permitted };
    let is_subset = |set: u64, superset: u64| set & !superset == 0;
    let is_allowed = is_subset(permitted, old.permitted)
        && is_subset(effective, permitted)
        && is_subset(inheritable, old.inheritable | addable);
    if !is_allowed {
        return Err(Errno::EPERM.into());
    }

    // An ambient capability must be both permitted and inheritable.
    let ambient = old.ambient & permitted & inheritable;
    credentials.capabilities = Capabilities { inheritable, permitted, effective, ambient, ..old };
    Ok(0)
}

/// The options of `prctl` for the bounding set and the ambient set.
pub(super) fn prctl(call: &mut Call<'_>, option: u32, value: u64) -> Outcome {
    let number = if option == PR_CAP_AMBIENT { call.args[2] } else { value };
    // The error is deferred, because not all operations take a capability.
    let bit = if number <= CAP_LAST_CAP.into() { Ok(1_u64 << number) } else { Err(Errno::EINVAL) };
    let has_extra_arguments = call.args[2..5] != [0; 3];
    let may_drop = call.credentials().has(CAP_SETPCAP);
    let sets = &mut call.process().credentials.capabilities;
    match (option, value as u32) {
        (PR_CAPBSET_READ, _) => return Ok((sets.bounding & bit? != 0).into()),
        (PR_CAPBSET_DROP, _) if may_drop => sets.bounding &= !bit?,
        (PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL) if !has_extra_arguments => sets.ambient = 0,
        (PR_CAP_AMBIENT, PR_CAP_AMBIENT_IS_SET) => return Ok((sets.ambient & bit? != 0).into()),
        (PR_CAP_AMBIENT, PR_CAP_AMBIENT_LOWER) => sets.ambient &= !bit?,
        (PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE) if sets.permitted & sets.inheritable & bit? != 0 => {
            sets.ambient |= bit?;
        }
        (PR_CAPBSET_DROP, _) | (PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE) => {
            return Err(Errno::EPERM.into());
        }
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(0)
}

/// Fails a privileged call that is not simulated. If the caller has the capability, Linux would
/// have allowed the call, so it is also reported as unsupported.
pub(crate) fn deny(call: &mut Call<'_>, capability: u32) -> Outcome {
    if call.credentials().has(capability) {
        return Err(call.unsupported("with privileges", Errno::EPERM));
    }
    Err(Errno::EPERM.into())
}
