//! The end of threads and processes, and waiting for it.

use super::signal::{self, Info, SIG_IGN};
use super::{INIT, Pid, Signal, Zombie, futex, memory};
use crate::abi::*;
use crate::call::{BLOCKED, Call, Outcome};
use crate::event::{Event, Exit};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::{console, descriptors};

/// The status of `wait` for a process that has continued.
pub(super) const CONTINUED: u32 = 0xffff;

impl Exit {
    const fn status(self) -> u32 {
        match self {
            Self::Code(code) => (code as u32) << 8,
            Self::Signal(signal) => signal.0 as u32,
        }
    }
}

fn forget_thread(kernel: &mut Kernel, platform: &mut dyn Platform, tid: Pid) {
    let thread = kernel.tasks.threads.remove(&tid).expect("the thread exists");
    let space = kernel.tasks.process(thread.pid).space;
    kernel.tasks.memory(space).vectors_of.take_if(|owner| *owner == tid);
    if let super::State::Blocked(blocked) = thread.state {
        blocked.attempt.release_file(kernel, platform);
    }
}

pub(super) fn forget_threads(kernel: &mut Kernel, platform: &mut dyn Platform, pid: Pid) {
    kernel.tasks.tids(pid).into_iter().for_each(|tid| forget_thread(kernel, platform, tid));
}

pub(crate) fn exit_thread(call: &mut Call<'_>, code: u8) -> Outcome {
    if call.kernel.tasks.tids(call.pid).len() == 1 {
        return exit_process(call, code);
    }
    futex::exit_robust_list(call);
    let address = call.thread().clear_tid;
    if call.write(address, &[0; 4]).is_ok() {
        futex::wake_one(call, address);
    }
    forget_thread(call.kernel, call.platform, call.tid);
    Ok(0)
}

pub(crate) fn exit_process(call: &mut Call<'_>, code: u8) -> Outcome {
    end_process(call.kernel, call.platform, call.pid, Exit::Code(code));
    Ok(0)
}

pub(crate) fn end_process(kernel: &mut Kernel, platform: &mut dyn Platform, pid: Pid, exit: Exit) {
    let space = kernel.tasks.process(pid).space;
    // Only other processes can notice abandoned locks.
    if kernel
        .tasks
        .memory(space)
        .areas()
        .any(|area| area.is_shared && area.protection & PROT_WRITE != 0)
    {
        for tid in kernel.tasks.tids(pid) {
            futex::exit_robust_list(&mut Call::idle(kernel, platform, tid));
        }
    }
    forget_threads(kernel, platform, pid);
    for number in kernel.tasks.process(pid).descriptors.0.clone().into_keys() {
        descriptors::close(kernel, platform, pid, number).ok();
    }
    let process = kernel.tasks.processes.remove(&pid).expect("the process exists");
    memory::release_space(kernel, platform, space);
    kernel.changes += 1;
    if process.leads_job {
        console::flush(kernel, process.job);
        kernel.events.push(Event::Exited { job: process.job, exit });
    }
    if let Some(parent) = kernel.tasks.processes.get(&process.parent) {
        let action = parent.action(Signal::CHLD);
        if action.handler != SIG_IGN && action.flags & SA_NOCLDWAIT == 0 {
            let zombie = Zombie { parent: process.parent, group: process.group, exit };
            kernel.tasks.zombies.insert(pid, zombie);
        }
        signal::send(kernel, process.parent, None, Info::child(pid, exit.status()));
    }
    kernel.tasks.zombies.retain(|_, zombie| zombie.parent != pid);
    for child in kernel.tasks.pids() {
        let orphan = kernel.tasks.process(child);
        if orphan.parent == pid {
            orphan.parent = INIT;
            if let Some(signal) = orphan.death_signal {
                signal::send(kernel, child, None, Info::user(signal, pid));
            }
        }
    }
}

/// The children that a call waits for.
#[derive(Clone, Copy, Debug)]
enum Children {
    All,
    Process(Pid),
    Group(Pid),
}

/// The number and the status of a child that has changed its state. `None` if there is none and `WNOHANG` is set.
fn wait(call: &mut Call<'_>, children: Children, flags: u64) -> Outcome<Option<(Pid, u32)>> {
    let is_meant = |pid: Pid, parent: Pid, group: Pid| {
        parent == call.pid
            && match children {
                Children::All => true,
                Children::Process(wanted) => pid == wanted,
                Children::Group(wanted) => group == wanted,
            }
    };
    let tasks = &mut call.kernel.tasks;
    let mut zombies = tasks.zombies.iter().filter(|(pid, z)| is_meant(**pid, z.parent, z.group));
    let zombie = zombies.next().map(|(pid, zombie)| (*pid, zombie.exit.status()));
    if let Some((pid, _)) = zombie.filter(|_| flags & WEXITED != 0) {
        tasks.zombies.retain(|other, _| *other != pid || flags & WNOWAIT != 0);
        return Ok(zombie);
    }
    let mut has_children = false;
    for (pid, child) in
        tasks.processes.iter_mut().filter(|(pid, p)| is_meant(**pid, p.parent, p.group))
    {
        has_children = true;
        let is_wanted =
            |status: &u32| flags & if *status == CONTINUED { WCONTINUED } else { WSTOPPED } != 0;
        if let Some(status) = child.unreported_status.filter(is_wanted) {
            child.unreported_status.take_if(|_| flags & WNOWAIT == 0);
            return Ok(Some((*pid, status)));
        }
    }
    match (has_children, flags & WNOHANG) {
        (false, _) => Err(Errno::ECHILD.into()),
        (true, 0) => Err(BLOCKED),
        (true, _) => Ok(None),
    }
}

pub(crate) fn wait4(call: &mut Call<'_>, pid: i32, status: u64, flags: u64, usage: u64) -> Outcome {
    let children = match pid {
        -1 => Children::All,
        0 => Children::Group(call.process().group),
        ..-1 => Children::Group(pid.unsigned_abs()),
        1.. => Children::Process(pid as Pid),
    };
    let Some((pid, found)) =
        wait(call, children, flags & (WNOHANG | WSTOPPED | WCONTINUED) | WEXITED)?
    else {
        return Ok(0);
    };
    call.write_optional(status, &found.to_le_bytes())?;
    call.write_optional(usage, &[0; Rusage::SIZE])?;
    Ok(pid.into())
}

pub(crate) fn waitid(
    call: &mut Call<'_>,
    which: (u32, Pid),
    info: u64,
    flags: u64,
    usage: u64,
) -> Outcome {
    let children = match which {
        _ if flags & (WEXITED | WSTOPPED | WCONTINUED) == 0 => return Err(Errno::EINVAL.into()),
        (P_ALL, _) => Children::All,
        (P_PID, pid) => Children::Process(pid),
        (P_PGID, 0) => Children::Group(call.process().group),
        (P_PGID, group) => Children::Group(group),
        _ => return Err(Errno::EINVAL.into()),
    };
    let found = wait(call, children, flags)?.map(|(pid, status)| Info::child(pid, status).encode());
    call.write_optional(info, &found.unwrap_or_else(|| vec![0; SigInfo::SIZE]))?;
    call.write_optional(usage, &[0; Rusage::SIZE])?;
    Ok(0)
}
