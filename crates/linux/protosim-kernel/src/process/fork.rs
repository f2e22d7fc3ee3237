//! Thread and process creation: `fork`, `vfork`, `clone` and `clone3`.
//!
//! Of the many combinations in `clone(2)`, two are simulated: a thread that shares everything, and
//! a process that shares at most its memory.
//!
//! All threads of an address space take turns on one real thread. So each gets a *vector area*, a
//! slot of memory that holds its floating-point and SIMD registers while another thread runs.

use std::collections::{BTreeMap, BTreeSet};

use super::{Pid, Process, Signal, Thread, pidfd};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::platform::{Registers, VECTOR_AREAS};

/// The flags that a new thread must have.
const THREAD: u64 = CLONE_THREAD | CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND;
/// The optional flags of both threads and processes.
const FOR_ALL: u64 = CLONE_SYSVSEM
    | CLONE_SETTLS
    | CLONE_PARENT_SETTID
    | CLONE_CHILD_CLEARTID
    | CLONE_DETACHED
    | CLONE_CHILD_SETTID;
/// The optional flags of processes only.
const FOR_PROCESSES: u64 =
    CLONE_VM | CLONE_VFORK | CLONE_CLEAR_SIGHAND | CLONE_PIDFD | CLONE_PARENT;
/// The flags of the sanitizers' leak checker. It gets copies of the descriptors and of the working
/// directory, which makes no difference to it: it changes neither for its parent.
const LEAK_CHECKER: u64 = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_UNTRACED as u64;

/// The most threads and processes of a machine. They bound what a run can take from the host.
pub(crate) const THREADS_MAX: usize = 4096;
const PROCESSES_MAX: usize = 512;

/// The arguments of `clone`. The lowest byte of the flags is the signal for the parent.
#[derive(Clone, Copy, Debug, Default)]
struct Request {
    flags: u64,
    stack: u64,
    parent_tid: u64,
    child_tid: u64,
    tls: u64,
    pidfd: u64,
}

pub(crate) fn fork(call: &mut Call<'_>) -> Outcome {
    create(call, Request { flags: SIGCHLD.into(), ..Request::default() })
}

pub(crate) fn vfork(call: &mut Call<'_>) -> Outcome {
    create(
        call,
        Request { flags: CLONE_VM | CLONE_VFORK | u64::from(SIGCHLD), ..Request::default() },
    )
}

pub(crate) fn clone(
    call: &mut Call<'_>,
    flags: u32,
    stack: u64,
    parent_tid: u64,
    rest: [u64; 2],
) -> Outcome {
    let flags = flags.into();
    let [child_tid, tls] = clone_arguments(rest);
    // Unlike `clone3`, this call returns a pidfd through the `parent_tid` pointer.
    create(call, Request { flags, stack, parent_tid, child_tid, tls, pidfd: parent_tid })
}

pub(crate) fn clone3(call: &mut Call<'_>, address: u64, size: u64) -> Outcome {
    if size < CloneArgs::SIZE as u64 {
        return Err(Errno::EINVAL.into());
    }
    if size > PAGE {
        return Err(Errno::E2BIG.into());
    }

    let bytes = call.read(address, size as usize)?;
    let CloneArgs { flags, pidfd, child_tid, parent_tid, exit_signal, stack, stack_size, tls } =
        CloneArgs::from_bytes(&bytes);

    // A larger structure from a newer libc is fine, as long as the unknown fields are zero.
    if bytes.iter().skip(CLONE_ARGS_SIZE_VER2 as usize).any(|byte| *byte != 0) {
        return Err(Errno::E2BIG.into());
    }
    if flags & CSIGNAL != 0 || exit_signal > _NSIG.into() || (stack == 0) != (stack_size == 0) {
        return Err(Errno::EINVAL.into());
    }

    let flags = flags | exit_signal;
    // `clone3` takes the lowest address of the stack, and `clone` the highest.
    let stack = stack.wrapping_add(stack_size);
    create(call, Request { flags, stack, parent_tid, child_tid, tls, pidfd })
}

/// Creates the child, and blocks a `vfork` parent until the child executes a program or exits.
/// `attempt.progress` keeps the child's ID meanwhile.
fn create(call: &mut Call<'_>, request: Request) -> Outcome {
    if !call.attempt.is_retry {
        call.attempt.progress = create_once(call, request)?.into();
    }
    let child = call.kernel.tasks.processes.get(&(call.attempt.progress as Pid));
    if child.is_some_and(|child| child.vfork_parent == Some(call.tid)) {
        return Err(Stop::Blocked { until: None, on_signal: OnSignal::Wait });
    }
    Ok(call.attempt.progress)
}

fn create_once(call: &mut Call<'_>, request: Request) -> Outcome<Pid> {
    let flags = request.flags & !CSIGNAL;
    let is_thread = flags & !FOR_ALL == THREAD;
    if !is_thread && flags != LEAK_CHECKER && flags & !FOR_ALL & !FOR_PROCESSES != 0 {
        return Err(call.unsupported(format_args!("with the flags {flags:#x}"), Errno::EINVAL));
    }

    // Report the future descriptor now, while a failure leaves no child behind.
    if flags & CLONE_PIDFD != 0 {
        let descriptor = call.free_descriptor(0)?;
        call.write(request.pidfd, &descriptor.to_bytes())?;
    }

    let tasks = &mut call.kernel.tasks;
    if tasks.threads.len() + tasks.zombies.len() >= tasks.process(call.pid).limits.tasks() {
        return Err(Errno::EAGAIN.into());
    }
    if tasks.threads.len() >= THREADS_MAX || !is_thread && tasks.processes.len() >= PROCESSES_MAX {
        let limits = format_args!("beyond {THREADS_MAX} threads or {PROCESSES_MAX} processes");
        return Err(call.unsupported(limits, Errno::EAGAIN));
    }

    let tid = tasks.new_pid();
    let pid = if is_thread { call.pid } else { tid };
    let mut child = Thread::new(pid, call.thread().name.clone(), call.free_vector_area());
    child.started = call.kernel.now();

    // The child resumes from the same syscall with the same registers, but sees the result 0.
    call.activate_vectors();
    call.platform.save_vectors(call.space, call.vector_address(child.vector_area));
    child.registers = call.thread().registers;
    child.mask = call.thread().mask;
    child.priority = call.thread().priority;
    child.registers[Registers::RESULT] = 0;
    if request.stack != 0 {
        child.registers[Registers::SP] = request.stack;
    }

    if flags & CLONE_SETTLS != 0 {
        child.registers.set_thread_storage(request.tls)?;
    }
    if flags & CLONE_CHILD_CLEARTID != 0 {
        child.clear_tid = request.child_tid;
    }
    if is_thread {
        call.kernel.scheduler.totals.threads += 1;
        super::runtime::note_new_thread(call);
    } else {
        call.kernel.scheduler.totals.processes += 1;
        child.alternate_stack = call.thread().alternate_stack;
        copy_process(call, pid, request.flags);
    }

    call.kernel.tasks.threads.insert(tid, child);
    if flags & CLONE_PIDFD != 0 {
        pidfd::open(call, pid, 0)?;
    }

    // As on Linux, bad pointers for the new ID do not fail the call.
    if flags & CLONE_PARENT_SETTID != 0 {
        call.write(request.parent_tid, &tid.to_le_bytes()).ok();
    }

    let space = call.kernel.tasks.process(pid).space;
    let is_writable = call.kernel.tasks.memory(space).check_writable(request.child_tid, 4).is_ok();
    if flags & CLONE_CHILD_SETTID != 0 && is_writable {
        call.platform.write(space, request.child_tid, &tid.to_le_bytes());
    }
    Ok(tid)
}

/// Adds a copy of the caller's process, without the attributes that `fork(2)` does not inherit.
fn copy_process(call: &mut Call<'_>, pid: Pid, flags: u64) {
    let mut child = Process {
        parent: if flags & CLONE_PARENT == 0 { call.pid } else { call.process().parent },
        leads_job: false,
        is_init: false,
        vfork_parent: (flags & CLONE_VFORK != 0).then_some(call.tid),
        has_executed: false,
        forked_from: call.process().program.clone(),
        exit_signal: Signal::new(flags & CSIGNAL),
        settings: call.process().settings.for_child(),
        children_time: 0,
        pending: Vec::new(),
        unreported_status: None,
        timers: BTreeMap::new(),
        started: call.kernel.now(),
        cpu_time: 0,
        ..call.process().clone()
    };
    if flags & CLONE_CLEAR_SIGHAND != 0 {
        child.actions.retain(|_, action| action.handler == super::signal::SIG_IGN);
    }

    for descriptor in child.descriptors.by_number.values() {
        call.kernel.files.retain(descriptor.file);
    }
    if flags & CLONE_VM == 0 {
        let mut memory = call.kernel.tasks.memory(call.space).clone();
        memory.vectors_of = Some(pid);
        for file in memory.areas().filter_map(|area| area.file) {
            call.kernel.files.retain(file.id);
        }
        child.space = call.platform.fork(call.space);
        call.kernel.tasks.spaces.insert(child.space, memory);
    }
    call.kernel.tasks.processes.insert(pid, child);
}

impl Call<'_> {
    /// The lowest vector area that no thread of the caller's address space uses.
    fn free_vector_area(&self) -> u64 {
        let tasks = &self.kernel.tasks;
        let neighbors = tasks
            .threads
            .values()
            .filter(|thread| tasks.processes[&thread.pid].space == self.space);
        let used: BTreeSet<u64> = neighbors.map(|thread| thread.vector_area).collect();
        used.iter().zip(0..).take_while(|(used, next)| *used == next).count() as u64
    }

    pub(super) fn vector_address(&self, area: u64) -> u64 {
        VECTOR_AREAS.start + area * self.platform.vector_size()
    }

    /// Loads the caller's vector registers into the CPU, after saving those of the previous thread.
    pub(super) fn activate_vectors(&mut self) {
        let previous = self.kernel.tasks.memory(self.space).vectors_of.replace(self.tid);
        if previous == Some(self.tid) {
            return;
        }
        if let Some(previous) = previous {
            let area = self.kernel.tasks.thread(previous).vector_area;
            self.platform.save_vectors(self.space, self.vector_address(area));
        }
        let area = self.thread().vector_area;
        self.platform.load_vectors(self.space, Some(self.vector_address(area)));
    }
}
