//! Descriptors that refer to processes: `pidfd_open(2)`, `pidfd_send_signal(2)` and
//! `pidfd_getfd(2)`.
//!
//! Process IDs are never reused here, so a pidfd holds nothing but the ID.

use super::{INIT, Pid, signal_calls};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::Object;
use crate::fs;
use crate::kernel::Kernel;
use crate::poll::{HUP, IN, Notifier, Readiness, when};

pub(crate) fn open(call: &mut Call<'_>, pid: Pid, flags: u32) -> Outcome {
    let is_secondary_thread = call.kernel.tasks.owner(pid) != pid;
    if flags & !O_NONBLOCK != 0 || pid as i32 <= 0 || is_secondary_thread {
        return Err(Errno::EINVAL.into());
    }
    if !call.kernel.tasks.exists(pid) {
        return Err(Errno::ESRCH.into());
    }
    call.open(Object::Notifier(Notifier::Process(pid)), flags | O_RDWR | O_CLOEXEC)
}

/// The process that a pidfd refers to.
pub(super) fn target(call: &mut Call<'_>, descriptor: u64) -> Result<Pid, Errno> {
    let Object::Notifier(Notifier::Process(pid)) = call.file(descriptor)?.object else {
        return Err(Errno::EBADF);
    };
    Ok(pid)
}

/// Unlike the other calls, this one also takes the directory `/proc/PID`.
pub(crate) fn send_signal(
    call: &mut Call<'_>,
    fd: u64,
    signal: u64,
    info: u64,
    flags: u32,
) -> Outcome {
    if flags != 0 {
        return Err(Errno::EINVAL.into());
    }

    let file = call.file_id(fd)?;
    let path = fs::path_of(call.kernel, file);
    let directory = path.strip_prefix("/proc/").and_then(|name| name.parse().ok());
    let pid = match directory {
        Some(pid) => pid,
        None => target(call, fd)?,
    };

    match call.read_optional::<SigInfo>(info)? {
        None => signal_calls::kill(call, pid as i32, signal),
        Some(info) if info.signal != signal as u32 => Err(Errno::EINVAL.into()),
        Some(_) => signal_calls::queue(call, pid, None, signal, info),
    }
}

/// Duplicates the descriptor `wanted` of another process. The copy is close-on-exec.
pub(crate) fn getfd(call: &mut Call<'_>, fd: u64, wanted: u64, flags: u32) -> Outcome {
    if flags != 0 {
        return Err(Errno::EINVAL.into());
    }
    let pid = target(call, fd)?;
    let missing = if pid == INIT { Errno::EPERM } else { Errno::ESRCH };
    let file = call.kernel.tasks.processes.get(&pid).ok_or(missing)?.descriptors.get(wanted)?;
    call.kernel.files.retain(file);
    call.adopt(file, 0, true)
}

/// A pidfd is readable once its process has exited, and hangs up once that has been reaped.
pub(crate) fn readiness(kernel: &Kernel, pid: Pid) -> Readiness {
    let has_ended = pid != INIT && !kernel.tasks.is_alive(pid);
    let events = when(has_ended, IN) | when(!kernel.tasks.exists(pid), HUP);
    Readiness { events, read_edges: has_ended.into(), write_edges: 0 }
}
