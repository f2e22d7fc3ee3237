//! Records the stack traces of chosen syscalls, so that a report can name the code that makes them.
//!
//! A Python stack costs a copy of its process, so this is meant for a fork of a failed run.

use super::python;
use crate::abi::*;
use crate::call::Call;
use crate::platform::Frame;

/// A finished syscall, and where the program has made it.
#[derive(Clone, Debug)]
pub struct CallStack {
    /// Such as `socket`.
    pub name: &'static str,
    /// The calling process.
    pub pid: u32,
    /// The return value, unless the call has failed.
    pub result: Option<u64>,
    /// The serial number of the machine's newest open file after the call.
    pub newest_file: u64,
    /// The [memory](crate::ProcessUsage::memory) of the process after the call.
    pub memory: u64,
    /// The frames of machine code, innermost first.
    pub native: Vec<Frame>,
    /// The Python frames, innermost first. Empty for other programs.
    pub python: Vec<Frame>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CallStacks {
    /// The syscalls to record, or `None` for all.
    pub(crate) names: Option<&'static [&'static str]>,
    pub(crate) limit: usize,
    pub(crate) recorded: Vec<CallStack>,
}

pub(super) fn record(call: &mut Call<'_>, result: Result<u64, Errno>) {
    let stacks = &call.kernel.scheduler.call_stacks;
    if stacks.recorded.len() >= stacks.limit {
        return;
    }
    let name = call.number.name();
    if stacks.names.is_some_and(|names| !names.contains(&name)) {
        return;
    }
    // After these calls, and after an exit, the caller's stack is gone.
    if matches!(call.number, Sysno::execve | Sysno::execveat) {
        return;
    }
    let Some(thread) = call.kernel.tasks.threads.get(&call.tid) else { return };

    let addresses = call.platform.stack(call.space, &thread.registers);
    let stack = CallStack {
        name,
        pid: call.pid,
        result: result.ok(),
        newest_file: call.kernel.files.opened,
        memory: call.kernel.tasks.memory(call.space).data_size(),
        native: call.platform.describe(&addresses),
        python: python::stack(call),
    };
    call.kernel.scheduler.call_stacks.recorded.push(stack);
}
