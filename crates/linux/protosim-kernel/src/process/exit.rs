//! Thread and process exit, and the `wait` syscalls.
//!
//! [`end_process`] serves `exit_group`, fatal signals and kills by the simulator. It leaves a
//! zombie until the parent collects its *wait status*: the integer that the macros of `wait(2)`
//! decode.
//!
//! The simulator gets an exit event only for a process that it has started itself, which *leads a
//! job*. The built-in process 1 never runs, so its children leave no zombies.

use super::signal::{self, Info, SIG_IGN};
use super::{INIT, Pid, Process, Signal, Zombie, futex, groups, memory, pidfd};
use crate::abi::*;
use crate::call::{BLOCKED, Call, Outcome};
use crate::clock::Nanos;
use crate::event::{Event, Exit};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::wait_queues::Channel;
use crate::{console, descriptors, terminal};

/// The status of `wait` for a process that has continued.
pub(super) const CONTINUED: u32 = 0xffff;

/// The bits of a wait status that hold the fatal signal. They are zero after a normal exit.
pub(super) const SIGNAL_BITS: u32 = 0x7f;
/// The value of the `SIGNAL_BITS` for a process that has only stopped.
pub(super) const STOPPED: u32 = 0x7f;

pub(super) const fn stopped_status(signal: Signal) -> u32 {
    signal.number() << 8 | STOPPED
}

impl Exit {
    /// The wait status.
    pub(super) const fn status(self) -> u32 {
        match self {
            Self::Code(code) => (code as u32) << 8,
            Self::Signal(signal) => signal.number(),
        }
    }
}

/// Removes a thread from the kernel's tables, without notifying the program.
fn forget_thread(kernel: &mut Kernel, platform: &mut dyn Platform, tid: Pid) {
    kernel.tasks.leave_futex_queue(tid);
    let thread = kernel.tasks.threads.remove(&tid).expect("the thread exists");
    let space = kernel.tasks.process(thread.pid).space;
    kernel.tasks.memory(space).vectors_of.take_if(|owner| *owner == tid);
    if let super::State::Blocked(blocked) = thread.state {
        kernel.wait_queues.remove_thread(tid, &blocked.channels);
        blocked.attempt.release_file(kernel, platform);
    }
}

pub(super) fn forget_threads(kernel: &mut Kernel, platform: &mut dyn Platform, pid: Pid) {
    for tid in kernel.tasks.tids(pid) {
        forget_thread(kernel, platform, tid);
    }
}

pub(crate) fn exit_thread(call: &mut Call<'_>, code: u8) -> Outcome {
    if call.kernel.tasks.tids(call.pid).len() == 1 {
        return exit_process(call, code);
    }

    futex::exit_robust_list(call);
    // `pthread_join` waits on this futex. See `set_tid_address(2)`.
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

/// Ends all threads of a process, frees its resources, and notifies its relatives.
pub(crate) fn end_process(kernel: &mut Kernel, platform: &mut dyn Platform, pid: Pid, exit: Exit) {
    let space = kernel.tasks.process(pid).space;
    // Only other processes can notice abandoned locks.
    let memory = kernel.tasks.memory(space);
    if memory.areas().any(|area| area.is_shared && area.protection & PROT_WRITE != 0) {
        for tid in kernel.tasks.tids(pid) {
            futex::exit_robust_list(&mut Call::idle(kernel, platform, tid));
        }
    }

    let name = kernel.tasks.threads[&kernel.tasks.tids(pid)[0]].name.clone();
    let stopped_groups = kernel.tasks.stopped_groups();
    kernel.tasks.detach_all(pid);
    terminal::end_session(kernel, pid);
    forget_threads(kernel, platform, pid);
    for number in kernel.tasks.process(pid).descriptors.by_number.clone().into_keys() {
        descriptors::close(kernel, platform, pid, number).ok();
    }

    let process = kernel.tasks.processes.remove(&pid).expect("the process exists");
    memory::release_space(kernel, platform, space);
    kernel.wait_queues.notify(Channel::ProcessState);
    if process.leads_job {
        console::flush(kernel, process.job);
        kernel.events.push(Event::Exited { job: process.job, exit });
    }

    reparent_children(kernel, pid, process.parent);
    report_end(kernel, pid, Zombie { process, name, exit });

    // `_exit(2)`: a newly orphaned group with stopped members is hung up and continued.
    for group in stopped_groups {
        if kernel.tasks.is_orphaned(group) {
            groups::signal_group(kernel, group, Signal::HUP);
            groups::signal_group(kernel, group, Signal::CONT);
        }
    }
}

/// Signals the parent, and keeps the zombie if the parent may wait for it.
fn report_end(kernel: &mut Kernel, pid: Pid, zombie: Zombie) {
    let Process { parent, exit_signal, .. } = zombie.process;
    let Some(parent_process) = kernel.tasks.processes.get(&parent) else { return };
    let action = parent_process.action(Signal::CHLD);
    if let Some(signal) = exit_signal {
        let info = Info { signal, ..Info::child(pid, zombie.exit.status()) };
        signal::send(kernel, parent, None, info);
    }

    // `wait(2)`: a parent that explicitly ignores `SIGCHLD` gets no zombies.
    let is_ignored = action.handler == SIG_IGN || action.flags & SA_NOCLDWAIT != 0;
    if !is_ignored || exit_signal != Some(Signal::CHLD) {
        kernel.tasks.zombies.insert(pid, zombie);
    }
}

/// Gives the children of a process to the nearest subreaper from `heir` upwards, or to process 1.
fn reparent_children(kernel: &mut Kernel, pid: Pid, mut heir: Pid) {
    while heir > INIT && !kernel.tasks.process(heir).settings.is_subreaper {
        heir = kernel.tasks.process(heir).parent;
    }
    // A command that has entered a container has its parent outside.
    let heir = heir.max(INIT);

    let zombies = kernel.tasks.zombies.extract_if(.., |_, zombie| zombie.process.parent == pid);
    for (child, mut zombie) in Vec::from_iter(zombies) {
        zombie.process.parent = heir;
        zombie.process.exit_signal = Some(Signal::CHLD);
        report_end(kernel, child, zombie);
    }

    for child in kernel.tasks.pids() {
        let orphan = kernel.tasks.process(child);
        if orphan.parent == pid {
            orphan.parent = heir;
            orphan.exit_signal = Some(Signal::CHLD);
            if let Some(signal) = orphan.settings.death_signal {
                signal::send(kernel, child, None, Info::user(signal, pid));
            }
        }
    }
}

/// The flags that both `wait4` and `waitid` take.
const WAIT_FLAGS: u64 = WNOHANG | WSTOPPED | WCONTINUED | __WALL | __WCLONE | __WNOTHREAD;

/// A child that has changed its state.
#[derive(Clone, Copy, Debug)]
struct Change {
    pid: Pid,
    status: u32,
    cpu_time: Nanos,
}

impl Change {
    const fn of(pid: Pid, child: &Process, status: u32) -> Self {
        Self { pid, status, cpu_time: child.cpu_time + child.children_time }
    }

    fn usage(self) -> Vec<u8> {
        Rusage { user_time: Timeval::new(self.cpu_time), ..Rusage::ZERO }.to_bytes()
    }
}

/// The children that a call waits for.
#[derive(Clone, Copy, Debug)]
enum Children {
    All,
    Process(Pid),
    Group(Pid),
}

/// Finds a child that has exited, stopped or continued, or blocks until there is one.
/// Returns `None` if no child has changed its state, and `WNOHANG` is set.
fn wait(call: &mut Call<'_>, children: Children, flags: u64) -> Outcome<Option<Change>> {
    if let Children::Process(pid) = children
        && let Some(status) = call.kernel.tasks.ptrace_status(call.pid, pid)
    {
        return Ok(Some(Change { pid, status, cpu_time: 0 }));
    }

    let is_match = |pid: Pid, child: &Process| {
        // `wait(2)` calls a child a "clone" if it does not send `SIGCHLD` when it exits.
        let is_clone = child.exit_signal != Some(Signal::CHLD);
        child.parent == call.pid
            && (flags & __WALL != 0 || is_clone == (flags & __WCLONE != 0))
            && match children {
                Children::All => true,
                Children::Process(wanted) => pid == wanted,
                Children::Group(wanted) => child.group == wanted,
            }
    };

    let tasks = &mut call.kernel.tasks;
    let zombie = tasks.zombies.iter().find(|(pid, zombie)| is_match(**pid, &zombie.process));
    if flags & WEXITED != 0
        && let Some((pid, zombie)) = zombie
    {
        let change = Change::of(*pid, &zombie.process, zombie.exit.status());
        if flags & WNOWAIT == 0 {
            tasks.zombies.remove(&change.pid);
            tasks.process(call.pid).children_time += change.cpu_time;
        }
        return Ok(Some(change));
    }

    let mut has_children = false;
    for (pid, child) in tasks.processes.iter().filter(|(pid, child)| is_match(**pid, child)) {
        has_children = true;
        let Some(status) = child.unreported_status else { continue };
        let required_flag = if status == CONTINUED { WCONTINUED } else { WSTOPPED };
        if flags & required_flag != 0 {
            let change = Change::of(*pid, child, status);
            if flags & WNOWAIT == 0 {
                tasks.process(change.pid).unreported_status = None;
            }
            return Ok(Some(change));
        }
    }

    if !has_children {
        return Err(Errno::ECHILD.into());
    }
    call.wait_on(&[Channel::ProcessState]);
    if flags & WNOHANG != 0 { Ok(None) } else { Err(BLOCKED) }
}

pub(crate) fn wait4(call: &mut Call<'_>, pid: i32, status: u64, flags: u64, usage: u64) -> Outcome {
    if flags & !WAIT_FLAGS != 0 {
        return Err(Errno::EINVAL.into());
    }

    // This value cannot be negated to give a process group.
    if pid == i32::MIN {
        return Err(Errno::ESRCH.into());
    }

    let children = match pid {
        -1 => Children::All,
        0 => Children::Group(call.process().group),
        ..-1 => Children::Group(pid.unsigned_abs()),
        1.. => Children::Process(pid as Pid),
    };
    let Some(change) = wait(call, children, flags | WEXITED)? else { return Ok(0) };
    call.write_optional(status, &change.status.to_bytes())?;
    call.write_optional(usage, &change.usage())?;
    Ok(change.pid.into())
}

pub(crate) fn waitid(
    call: &mut Call<'_>,
    id_type: u32,
    id: i32,
    info: u64,
    flags: u64,
    usage: u64,
) -> Outcome {
    let selects_a_change = flags & (WEXITED | WSTOPPED | WCONTINUED) != 0;
    if !selects_a_change || flags & !(WAIT_FLAGS | WEXITED | WNOWAIT) != 0 {
        return Err(Errno::EINVAL.into());
    }

    let children = match (id_type, id) {
        (P_ALL, _) => Children::All,
        (P_PID, pid @ 1..) => Children::Process(pid as Pid),
        (P_PGID, 0) => Children::Group(call.process().group),
        (P_PGID, group @ 1..) => Children::Group(group as Pid),
        (P_PIDFD, fd @ 0..) => Children::Process(pidfd::target(call, fd as u64)?),
        _ => return Err(Errno::EINVAL.into()),
    };

    match wait(call, children, flags) {
        Err(BLOCKED) if id_type == P_PIDFD && call.file(id as u64)?.is_nonblocking() => {
            return Err(Errno::EAGAIN.into());
        }
        Err(stop) => return Err(stop),
        Ok(None) => call.write_optional(info, &[0; SigInfo::SIZE])?,
        Ok(Some(change)) => {
            call.write_optional(info, &Info::child(change.pid, change.status).encode())?;
            call.write_optional(usage, &change.usage())?;
        }
    }
    Ok(0)
}
