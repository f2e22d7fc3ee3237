//! The syscalls that send, block, handle and wait for signals, including `signalfd(2)`.
//!
//! Arguments called `new` and `old` are addresses in the caller's memory: a setting to apply, and a
//! buffer for the previous one. Either may be null.
//!
//! Sending only makes a signal pending: the scheduler delivers it before the target runs again. A
//! call that blocks is run again from the top, and each such run is an *attempt*.

use super::delivery::{self, AlternateStack};
use super::signal::{self, Action, Effect, Info};
use super::{INIT, Pid, Signal, SignalSet};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::platform::Registers;
use crate::poll::{self, Readiness};
use crate::wait_queues::Channel;

impl Call<'_> {
    /// Replaces the signal mask until the call returns, as `ppoll` does, unless `address` is null.
    /// It may be called in each attempt.
    pub(crate) fn mask_during_call(&mut self, address: u64) -> Result<(), Errno> {
        if address != 0 && !self.attempt.is_retry {
            let mask = SignalSet::blocking(self.read_struct::<u64>(address)?);
            let thread = self.thread();
            thread.saved_mask = Some(std::mem::replace(&mut thread.mask, mask));
        }
        Ok(())
    }
}

/// Checks the argument with the size of a set of signals.
pub(crate) const fn check_size(size: u64) -> Result<(), Errno> {
    if size == u64::SIZE as u64 { Ok(()) } else { Err(Errno::EINVAL) }
}

pub(crate) fn sigreturn(call: &mut Call<'_>) -> Outcome {
    delivery::sigreturn(call)
}

pub(crate) fn sigaction(call: &mut Call<'_>, number: u64, new: u64, old: u64) -> Outcome {
    let signal = Signal::new(number).ok_or(Errno::EINVAL)?;
    let before = call.process().action(signal);
    if new != 0 {
        if matches!(signal, Signal::KILL | Signal::STOP) {
            return Err(Errno::EINVAL.into());
        }

        let SigAction { handler, flags, restorer, mask } = call.read_struct(new)?;
        let process = call.process();
        process
            .actions
            .insert(signal, Action { handler, flags, restorer, mask: SignalSet::blocking(mask) });

        // POSIX: ignoring a signal discards its pending instances, even blocked ones.
        if process.effect(signal) == Effect::Ignore {
            call.kernel.tasks.discard_signals(call.pid, |other| other == signal);
        }
    }

    let Action { handler, flags, restorer, mask } = before;
    call.write_optional(old, &SigAction { handler, flags, restorer, mask: mask.bits }.to_bytes())?;
    Ok(0)
}

pub(crate) fn sigprocmask(call: &mut Call<'_>, how: u32, new: u64, old: u64) -> Outcome {
    let before = call.thread().mask.bits;
    if new != 0 {
        let set = call.read_struct::<u64>(new)?;
        let mask = match how {
            SIG_BLOCK => before | set,
            SIG_UNBLOCK => before & !set,
            SIG_SETMASK => set,
            _ => return Err(Errno::EINVAL.into()),
        };
        call.thread().mask = SignalSet::blocking(mask);
    }
    call.write_optional(old, &before.to_le_bytes())?;
    Ok(0)
}

pub(crate) fn sigaltstack(call: &mut Call<'_>, new: u64, old: u64) -> Outcome {
    let before = call.thread().alternate_stack;
    let pointer = call.thread().registers[Registers::SP];
    if new != 0 {
        let SigStack { start, flags, size, .. } = call.read_struct(new)?;
        // `sigaltstack(2)`: the stack cannot be changed while a handler runs on it.
        if before.contains(pointer) {
            return Err(Errno::EPERM.into());
        }

        let stack = AlternateStack { start, size };
        call.thread().alternate_stack = match flags {
            SS_DISABLE => AlternateStack::default(),
            0 | SS_ONSTACK if stack.size < MINSIGSTKSZ => return Err(Errno::ENOMEM.into()),
            0 | SS_ONSTACK => stack,
            flags => return Err(call.unsupported(format_args!("{flags:#x}"), Errno::EINVAL)),
        };
    }
    call.write_optional(old, &before.describe(pointer).to_bytes())?;
    Ok(0)
}

pub(crate) fn sigpending(call: &mut Call<'_>, result: u64) -> Outcome {
    let tasks = &call.kernel.tasks;
    let pending =
        tasks.threads[&call.tid].pending.iter().chain(&tasks.processes[&call.pid].pending);
    let set = SignalSet::from_iter(pending.map(|info| info.signal)).bits & call.thread().mask.bits;
    call.write(result, &set.to_le_bytes())?;
    Ok(0)
}

/// `rt_sigsuspend`, and `pause` with a null mask.
pub(crate) fn suspend(call: &mut Call<'_>, mask: u64) -> Outcome {
    call.mask_during_call(mask)?;
    Err(call.sleep(None, OnSignal::Fail))
}

pub(crate) fn sigtimedwait(call: &mut Call<'_>, set: u64, info: u64, timeout: u64) -> Outcome {
    let set = SignalSet::blocking(call.read_struct::<u64>(set)?);
    let until = call.read_timespec(timeout)?.map(|span| call.attempt.started + span);
    if let Some(taken) = call.take_signal(set) {
        call.write_optional(info, &taken.encode())?;
        return Ok(taken.signal.number().into());
    }
    if until.is_some_and(|until| until <= call.kernel.now()) {
        return Err(Errno::EAGAIN.into());
    }

    // `Thread::awaits` reads the set from here.
    call.attempt.progress = set.bits;
    call.wait_on(&[Channel::Signals(call.pid)]);
    Err(Stop::Blocked { until, on_signal: OnSignal::Fail })
}

fn may_signal(call: &Call<'_>, pid: Pid) -> bool {
    call.kernel.tasks.credentials(pid).is_some_and(|target| call.credentials().may_signal(target))
}

/// `kill(2)`. A `target` of -1 means all other processes, 0 the caller's group, and any other
/// negative value that group. Signal 0 only tests whether the target exists.
pub(crate) fn kill(call: &mut Call<'_>, target: i32, number: u64) -> Outcome {
    let signal = Signal::optional(number)?;
    let own_group = call.process().group;
    let tasks = &call.kernel.tasks;
    let mut process = tasks.owner(target as Pid);
    // The built-in init of a container forwards each signal that it can catch.
    if tasks.is_built_in(process)
        && let Some(command) = tasks.container_command()
    {
        if matches!(signal, Some(Signal::KILL | Signal::STOP)) {
            return Ok(0);
        }
        process = command;
    }
    let is_match = |pid: Pid, group: Pid| match target {
        -1 => pid != call.pid && pid != INIT,
        0 => group == own_group,
        ..-1 => group == target.unsigned_abs(),
        1.. => pid == process,
    };

    let targets = tasks.processes.iter().filter(|(pid, process)| is_match(**pid, process.group));
    let (pids, refused): (Vec<Pid>, Vec<Pid>) =
        targets.map(|(pid, _)| *pid).partition(|pid| may_signal(call, *pid));
    if pids.is_empty() && !refused.is_empty() && target != -1 {
        return Err(Errno::EPERM.into());
    }

    // A zombie still counts as a target.
    if !tasks.unreaped().any(|(pid, process)| is_match(pid, process.group)) {
        return Err(if target == INIT as i32 { Errno::EPERM } else { Errno::ESRCH }.into());
    }

    let Some(signal) = signal else { return Ok(0) };
    for pid in pids {
        let info = Info::sent_by(call, signal);
        signal::send(call.kernel, pid, None, info);
    }
    Ok(0)
}

/// Sends a signal to one process, or to one of its threads. Without `info`, it only checks the
/// target.
fn send_to(call: &mut Call<'_>, pid: Pid, mut tid: Option<Pid>, info: Option<Info>) -> Outcome {
    let tasks = &call.kernel.tasks;
    if let Some(tid) = tid {
        if tid as i32 <= 0 || pid as i32 <= 0 {
            return Err(Errno::EINVAL.into());
        }
        if tasks.owner(tid) != pid {
            return Err(Errno::ESRCH.into());
        }
    }

    if !tasks.exists(pid) {
        return Err(Errno::ESRCH.into());
    }
    if !may_signal(call, pid) {
        return Err(Errno::EPERM.into());
    }

    let Some(info) = info else { return Ok(0) };
    // A thread ID also addresses its process, and that thread is then the first choice.
    if tid.is_none()
        && let Some(thread) = tasks.threads.get(&pid)
        && thread.pid != pid
        && !thread.mask.contains(info.signal)
    {
        tid = Some(pid);
    }

    // Signaling a zombie succeeds without any effect.
    let pid = tasks.owner(pid);
    let Some(process) = tasks.processes.get(&pid) else { return Ok(0) };
    let thread = tid.and_then(|tid| tasks.threads.get(&tid));
    let pending = thread.map_or(&process.pending, |thread| &thread.pending);
    if info.signal.is_real_time() && pending.len() >= process.limits.pending_signals() {
        return Err(Errno::EAGAIN.into());
    }
    signal::send(call.kernel, pid, tid, info);
    Ok(0)
}

/// `tgkill`, and `tkill` without a process.
pub(crate) fn kill_thread(call: &mut Call<'_>, pid: Option<Pid>, tid: Pid, number: u64) -> Outcome {
    let info = Signal::optional(number)?
        .map(|signal| Info { code: SI_TKILL, ..Info::sent_by(call, signal) });
    send_to(call, pid.unwrap_or_else(|| call.kernel.tasks.owner(tid)), Some(tid), info)
}

/// `rt_sigqueueinfo`, and `rt_tgsigqueueinfo` with a thread.
pub(crate) fn queue(
    call: &mut Call<'_>,
    pid: Pid,
    tid: Option<Pid>,
    number: u64,
    info: u64,
) -> Outcome {
    let SigInfo { code, fields, .. } = call.read_struct(info)?;
    // A program cannot pose as the kernel or as `kill`, except to itself.
    if (code >= 0 || code == SI_TKILL) && tid.unwrap_or(pid) != call.tid {
        return Err(Errno::EPERM.into());
    }
    send_to(call, pid, tid, Signal::optional(number)?.map(|signal| Info { signal, code, fields }))
}

/// Creates a signalfd if `descriptor` is -1, and otherwise replaces the set of an existing one.
pub(crate) fn signalfd(call: &mut Call<'_>, descriptor: u64, set: u64, flags: u32) -> Outcome {
    let object = Object::Signals(SignalSet::blocking(call.read_struct::<u64>(set)?));
    if flags & !(O_CLOEXEC | O_NONBLOCK) != 0 {
        return Err(Errno::EINVAL.into());
    }
    if descriptor as i32 == -1 {
        return call.open(object, flags | O_RDWR);
    }

    let file = call.file(descriptor)?;
    if !matches!(file.object, Object::Signals(_)) {
        return Err(Errno::EINVAL.into());
    }
    file.object = object;
    Ok(descriptor)
}

/// Reads a signalfd: takes as many pending signals as fit into `size` bytes.
pub(crate) fn read_signals(
    call: &mut Call<'_>,
    id: FileId,
    set: SignalSet,
    size: usize,
) -> Outcome<Vec<u8>> {
    if size < SignalfdInfo::SIZE {
        return Err(Errno::EINVAL.into());
    }

    let encode = |Info { signal, code, fields: [sender, value] }| {
        let (status, value) = if signal == Signal::CHLD { (value, 0) } else { (0, value) };
        let signal = signal.number();
        let status = status as u32;
        let int = value as u32;
        SignalfdInfo { signal, code, sender, status, int, pointer: value, ..SignalfdInfo::ZERO }
            .to_bytes()
    };

    let taken = std::iter::from_fn(|| call.take_signal(set)).take(size / SignalfdInfo::SIZE);
    let bytes: Vec<u8> = taken.flat_map(encode).collect();
    if bytes.is_empty() {
        return Err(poll::would_block(call, id));
    }
    Ok(bytes)
}

pub(crate) fn signal_readiness(kernel: &Kernel, tid: Pid, set: SignalSet) -> Readiness {
    let thread = &kernel.tasks.threads[&tid];
    let process = &kernel.tasks.processes[&thread.pid];
    let is_readable = signal::first_pending(thread, process, set).is_some();
    Readiness {
        events: poll::when(is_readable, poll::IN),
        read_edges: process.signals,
        write_edges: 0,
    }
}
