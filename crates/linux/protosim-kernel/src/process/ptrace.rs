//! The part of `ptrace(2)` with which a program stops its own threads.
//!
//! The leak checker of the sanitizers starts a process that shares the program's memory. That
//! attaches to each thread, reads its registers, scans the heap, and detaches. Debugging another
//! program is not simulated.

use super::exit::stopped_status;
use super::{Pid, Signal, Tasks};
use crate::abi::*;
use crate::call::{Call, Outcome};

const PTRACE_GETREGS: u64 = 12;
const PTRACE_ATTACH: u64 = 16;
const PTRACE_DETACH: u64 = 17;
const PTRACE_GETREGSET: u64 = 0x4204;
const NT_PRSTATUS: u64 = 1;

pub(crate) fn ptrace(call: &mut Call<'_>, request: u64, tid: Pid, set: u64, data: u64) -> Outcome {
    if !matches!(request, PTRACE_ATTACH | PTRACE_DETACH | PTRACE_GETREGS | PTRACE_GETREGSET) {
        return Err(call.unsupported(format_args!("request {request}"), Errno::ENOSYS));
    }
    let tasks = &mut call.kernel.tasks;
    let thread = tasks.threads.get(&tid).ok_or(Errno::ESRCH)?;
    if tasks.processes[&thread.pid].space != call.space {
        return Err(call.unsupported("of another program", Errno::ENOSYS));
    }

    let registers = thread.registers.for_ptrace().to_bytes();
    match request {
        PTRACE_ATTACH if thread.pid == call.pid || thread.stopped_by.is_some() => {
            return Err(Errno::EPERM.into());
        }
        PTRACE_ATTACH => tasks.thread(tid).stopped_by = Some(call.pid),
        _ if thread.stopped_by != Some(call.pid) => return Err(Errno::ESRCH.into()),
        PTRACE_DETACH => tasks.thread(tid).stopped_by = None,
        PTRACE_GETREGS => call.write(data, &registers)?,
        PTRACE_GETREGSET if set == NT_PRSTATUS => {
            let buffer: Iovec = call.read_struct(data)?;
            let length = buffer.length.min(registers.len() as u64);
            call.write(buffer.base, &registers[..length as usize])?;
            call.write(data, &Iovec { length, ..buffer }.to_bytes())?;
        }
        // Callers probe for the other register sets, which depend on the CPU.
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(0)
}

impl Tasks {
    /// The wait status of a thread, if `tracer` has attached to it.
    pub(super) fn ptrace_status(&self, tracer: Pid, tid: Pid) -> Option<u32> {
        let is_attached = self.threads.get(&tid)?.stopped_by == Some(tracer);
        is_attached.then_some(stopped_status(Signal::STOP))
    }

    /// Resumes the threads that an exiting process has stopped.
    pub(super) fn detach_all(&mut self, tracer: Pid) {
        let stopped = self.threads.iter().filter(|(_, thread)| thread.stopped_by == Some(tracer));
        for tid in Vec::from_iter(stopped.map(|(tid, _)| *tid)) {
            self.thread(tid).stopped_by = None;
        }
    }
}
