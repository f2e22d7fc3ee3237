//! Processes and threads: their state, and the table of all of them.
//!
//! This file has the data, and the submodules have the syscalls and the scheduler. A thread is only
//! a set of registers here. The memory of a process lives in the platform, and is identified by a
//! [`Space`].
//!
//! The submodules, by purpose:
//!
//! - Running: `scheduler` is the main loop, and picks from the `run_queue`, which `audit` checks.
//!   `futex` and `time` put threads to sleep.
//! - Life cycle: `fork`, `exec` with the loader `elf`, `exit`, `ids`, `groups` and `pidfd`.
//!   `linking` makes the starts of a program equal, so that the platform can skip them.
//! - Memory: `memory` has the syscalls, `address_space` the table of mappings, and `segments`
//!   System V shared memory.
//! - Signals: `signal` queues them, `delivery` acts on them, and `signal_calls` has the syscalls.
//! - Attributes: `credentials`, `capabilities`, `identity`, `limits`, `prctl` and `priority`.
//!   `procfs` shows them, and `system` describes the machine.
//! - Faults that pause a thread: `holds` at syscalls, `preemption` at code locations, and `lateness`
//!   while another thread sleeps. `operand`, `overtaking` and `python` observe such a pause.
//! - `runtime` extends the search for race conditions to Go, Python, Ruby, Java and .NET.
//! - Debugging: `tracing` hooks into the scheduler, `tracee` copies a process, and `core_dump`
//!   saves one. `ptrace` serves the leak checker of the sanitizers.
//! - `baseline`, `shared_resources` and `statics` serve the tests of a suite.
//! - Leaks: `usage` lists what each process holds, and `call_stacks` shows where it comes from.

pub(crate) mod address_space;
pub(crate) mod audit;
pub(crate) mod baseline;
pub(crate) mod call_stacks;
pub(crate) mod capabilities;
mod core_dump;
pub(crate) mod credentials;
mod delivery;
mod elf;
pub(crate) mod exec;
pub(crate) mod exit;
pub(crate) mod exit_gate;
pub(crate) mod fork;
pub(crate) mod futex;
mod goroutine_holds;
pub(crate) mod groups;
pub(crate) mod holds;
pub(crate) mod identity;
mod ids;
pub(crate) mod inspection;
pub(crate) mod interleaving;
pub(crate) mod lateness;
pub(crate) mod limits;
mod linking;
pub(crate) mod members;
pub(crate) mod memory;
mod operand;
mod overtaking;
pub(crate) mod pidfd;
pub(crate) mod prctl;
pub(crate) mod preemption;
pub(crate) mod priority;
pub(crate) mod procfs;
pub(crate) mod ptrace;
mod python;
mod quick_switches;
mod run_queue;
mod runtime;
pub(crate) mod schedule;
pub(crate) mod scheduler;
pub(crate) mod segments;
pub(crate) mod shared_resources;
mod signal;
pub(crate) mod signal_calls;
mod statics;
pub(crate) mod system;
pub(crate) mod time;
mod tracee;
mod tracing;
pub(crate) mod usage;
pub(crate) mod waits;

use std::collections::BTreeMap;
use std::ops::Range;

pub(crate) use self::address_space::AddressSpace;
pub use self::core_dump::Core;
use self::delivery::AlternateStack;
use self::futex::{Retries, Waiter};
use self::limits::Limits;
pub use self::overtaking::{HeldThread, Overtaker};
use self::prctl::Settings;
use self::priority::Priority;
use self::segments::Segments;
pub use self::signal::Signal;
use self::signal::{Action, Info};
pub(crate) use self::signal::{SignalSet, send_from_outside};
pub(crate) use self::signal_calls::{read_signals, signal_readiness};
use self::time::Timer;
pub use self::tracee::{TracedThread, Tracee};
pub use self::tracing::{Tracer, TurnRecord};
use crate::abi::*;
use crate::call::{Attempt, OnSignal};
use crate::clock::Nanos;
use crate::descriptors::{Descriptors, FileId};
use crate::event::{Exit, Job};
use crate::fs::Directory;
use crate::platform::{Activation, Registers, Space};
use crate::tracked::Tracked;
use crate::wait_queues::Channel;

/// A process or thread ID. The main thread has the ID of its process.
pub(crate) type Pid = u32;

/// The parent of orphans. Unless it is a container's command, it belongs to root and never runs.
pub(crate) const INIT: Pid = 1;

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Process {
    pub(crate) job: Job,
    pub(crate) credentials: credentials::Credentials,
    pub(crate) descriptors: Descriptors,
    /// The working directory.
    pub(crate) directory: Directory,
    pub(crate) umask: u32,
    pub(crate) limits: Limits,
    /// The absolute path of the executable.
    pub(crate) program: String,
    /// The addresses of the strings of the process's arguments and of its environment.
    arguments: Range<u64>,
    environment: Range<u64>,
    /// The auxiliary vector that the process's program has started with.
    auxiliary: Vec<u8>,
    /// Present while the process's dynamic linker runs with placeholders.
    linking: Option<Box<linking::Linking>>,
    /// Whether the process has called `execve` since it was forked.
    has_executed: bool,
    /// The executable that the process's parent ran when it forked. Empty for the first process of
    /// a job.
    forked_from: String,
    space: Space,
    parent: Pid,
    pub(crate) group: Pid,
    pub(crate) session: Pid,
    /// Whether the process is the first of its job, whose exit is reported to the simulator.
    leads_job: bool,
    /// Whether this is process 1, which ignores the signals that it does not handle.
    is_init: bool,
    /// The thread that waits in `vfork` until this process calls `execve` or ends.
    vfork_parent: Option<Pid>,
    /// The signal that the parent gets when this process ends.
    exit_signal: Option<Signal>,
    settings: Settings,
    /// The dispositions from `sigaction`. All other signals have their default action.
    actions: BTreeMap<Signal, Action>,
    /// The pending signals that any of the process's threads may take.
    pending: Vec<Info>,
    /// Counts the signals that have become pending, for edge-triggered epoll on a signalfd.
    signals: u64,
    is_stopped: bool,
    /// A stop or a continuation that `wait` has not reported yet, as its status.
    unreported_status: Option<u32>,
    /// The POSIX timers by their IDs, and that of `alarm` under -1.
    timers: BTreeMap<i32, Timer>,
    started: Nanos,
    cpu_time: Nanos,
    /// The CPU time of the descendants that have been waited for.
    children_time: Nanos,
    /// Counts requests for random bytes.
    draws: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Thread {
    pid: Pid,
    name: Vec<u8>,
    priority: Priority,
    pub(crate) registers: Registers,
    /// The index of the thread's slot in [`VECTOR_AREAS`](crate::platform::VECTOR_AREAS).
    vector_area: u64,
    state: State,
    /// The process that has attached to the thread with `ptrace`.
    stopped_by: Option<Pid>,
    /// The signals that the thread blocks.
    mask: SignalSet,
    /// The mask to restore when the current call has ended.
    saved_mask: Option<SignalSet>,
    pending: Vec<Info>,
    alternate_stack: AlternateStack,
    /// The address that is cleared when the thread ends.
    clear_tid: u64,
    /// The address from `set_robust_list(2)`.
    robust_list: u64,
    /// The thread's entry in the queue of a futex.
    waiter: Option<Waiter>,
    futex_retries: Option<Retries>,
    /// The end of the last hold during which the thread has asked early for an interpreter's lock.
    asked_until: Nanos,
    /// How often in a row the thread has polled without progress.
    polls: u32,
    repeats: Repeats,
    /// The platform's hint that the thread may be in a spin loop, kept from one turn to the next.
    may_spin: bool,
    /// Faults that pause threads repeatedly leave this one alone until this time.
    spared_until: Nanos,
    /// How far the thread has come with giving up a held goroutine.
    yielding: goroutine_holds::Yielding,
    /// Why the thread's next turn follows a pause, if it does.
    activation: Option<Activation>,
    /// What else the thread has just done that a stall can name, such as reading the wall clock.
    pub(crate) last_act: Option<Activation>,
    /// When `clone` has created the thread. Zero for the first thread of a program.
    started: Nanos,
    cpu_time: Nanos,
}

/// A thread's last syscall, and how often in a row it has repeated that call without blocking.
#[derive(Clone, Copy, Debug)]
struct Repeats {
    syscall: Sysno,
    count: u32,
}

/// The scheduling state of a thread.
#[derive(Clone, Debug)]
enum State {
    /// The thread executes instructions, from this time on.
    Running {
        from: Nanos,
    },
    /// The thread has made a call, which the kernel serves from this time on.
    Entering {
        from: Nanos,
    },
    /// A fault has paused the thread at a code location. Signals wait for the end of its next turn.
    Preempted {
        until: Nanos,
    },
    Blocked(Box<Blocked>),
}

/// A syscall that waits for its next attempt.
#[derive(Clone, Debug)]
struct Blocked {
    number: Sysno,
    attempt: Attempt,
    /// When the syscall is tried again even if nothing has changed, on the monotonic clock.
    until: Option<Nanos>,
    on_signal: OnSignal,
    /// The wait queues that the syscall is in.
    channels: Vec<Channel>,
    is_woken: bool,
}

impl Thread {
    fn new(pid: Pid, name: Vec<u8>, vector_area: u64) -> Self {
        Self {
            pid,
            name,
            priority: Priority::default(),
            registers: Registers([0; _]),
            vector_area,
            state: State::Running { from: 0 },
            stopped_by: None,
            mask: SignalSet::EMPTY,
            saved_mask: None,
            pending: Vec::new(),
            alternate_stack: AlternateStack::default(),
            clear_tid: 0,
            robust_list: 0,
            waiter: None,
            futex_retries: None,
            asked_until: 0,
            last_act: None,
            yielding: goroutine_holds::Yielding::No,
            polls: 0,
            repeats: Repeats { syscall: Sysno::execve, count: 0 },
            may_spin: false,
            spared_until: 0,
            activation: Some(Activation::Start),
            started: 0,
            cpu_time: 0,
        }
    }
}

/// A process that has ended, and whose parent has not asked for its status yet.
#[derive(Clone, Debug)]
struct Zombie {
    /// The ended process. It has no descriptors, and its address space is gone.
    process: Process,
    name: Vec<u8>,
    exit: Exit,
}

/// All processes of a machine. A power loss forgets them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tasks {
    processes: Tracked<Pid, Process>,
    threads: Tracked<Pid, Thread>,
    run_queue: run_queue::RunQueue,
    zombies: BTreeMap<Pid, Zombie>,
    spaces: BTreeMap<Space, AddressSpace>,
    /// System V shared memory.
    segments: Segments,
    /// The number of threads and processes that were created in this PID namespace.
    created: u32,
    /// The job that has created the current PID namespace.
    container: Option<Job>,
    /// The threads that wait on futexes.
    futex_queues: BTreeMap<Waiter, Pid>,
    /// Counts futex waits, so that waiters can be woken in FIFO order.
    waits: u64,
    /// The threads that futex wakeups have reached. Only the analysis of a hang records them.
    woken: Option<Vec<Pid>>,
}

impl Tasks {
    /// All live processes, by ascending ID.
    pub(crate) fn live(&self) -> impl Iterator<Item = (Pid, &Process)> {
        self.processes.iter().map(|(pid, process)| (*pid, process))
    }

    pub(crate) fn skip_ids(&mut self, count: u32) {
        self.created = self.created.max(count);
    }

    pub(crate) fn process(&mut self, pid: Pid) -> &mut Process {
        self.processes.get_mut(&pid).expect("the process exists")
    }

    pub(crate) fn thread(&mut self, tid: Pid) -> &mut Thread {
        self.threads.get_mut(&tid).expect("the thread exists")
    }

    pub(crate) fn memory(&mut self, space: Space) -> &mut AddressSpace {
        self.spaces.get_mut(&space).expect("the address space exists")
    }

    /// All processes that have not been waited for: first those that run, and then the zombies.
    fn unreaped(&self) -> impl Iterator<Item = (Pid, &Process)> {
        let zombies = self.zombies.iter().map(|(pid, zombie)| (pid, &zombie.process));
        self.processes.iter().chain(zombies).map(|(pid, process)| (*pid, process))
    }

    /// Looks up a process or a zombie by its own ID or by the ID of one of its threads.
    fn find(&self, id: Pid) -> Option<&Process> {
        let zombie = || self.zombies.get(&id).map(|zombie| &zombie.process);
        self.processes.get(&self.owner(id)).or_else(zombie)
    }

    /// The ID of a thread's process. Any other ID is returned unchanged.
    pub(crate) fn owner(&self, id: Pid) -> Pid {
        self.threads.get(&id).map_or(id, |thread| thread.pid)
    }

    /// Whether a process, a thread or a zombie has this number.
    pub(crate) fn exists(&self, id: Pid) -> bool {
        id == INIT || self.find(id).is_some()
    }

    pub(crate) fn is_alive(&self, pid: Pid) -> bool {
        self.processes.contains_key(&pid)
    }

    /// The processes that run, in order.
    pub(crate) fn pids(&self) -> Vec<Pid> {
        self.processes.keys().copied().collect()
    }

    /// The threads of a process. It is empty if there is no such process.
    pub(crate) fn tids(&self, pid: Pid) -> Vec<Pid> {
        self.threads.iter().filter(|(_, thread)| thread.pid == pid).map(|(tid, _)| *tid).collect()
    }

    /// The other threads in the process of a thread.
    pub(crate) fn siblings(&self, tid: Pid) -> Vec<Pid> {
        let mut all = self.threads.get(&tid).map(|own| self.tids(own.pid)).unwrap_or_default();
        all.retain(|other| *other != tid);
        all
    }

    /// The live processes of a job.
    pub(crate) fn of_job(&self, job: Job) -> Vec<Pid> {
        let members = self.processes.iter().filter(|(_, process)| process.job == job);
        members.map(|(pid, _)| *pid).collect()
    }

    /// The processes that have a descriptor for a matching file.
    pub(crate) fn users(&self, is_match: impl Fn(FileId) -> bool) -> Vec<Pid> {
        let users = self.processes.iter().filter(|(_, process)| {
            process.descriptors.by_number.values().any(|descriptor| is_match(descriptor.file))
        });
        users.map(|(pid, _)| *pid).collect()
    }

    /// The first process of a job, unless it has ended.
    pub(crate) fn job_leader(&self, job: Job) -> Option<Pid> {
        let (pid, _) =
            self.processes.iter().find(|(_, process)| process.job == job && process.leads_job)?;
        Some(*pid)
    }

    /// When a thread made the call in which it is blocked.
    pub(crate) fn blocked_since(&self, tid: Pid) -> Option<Nanos> {
        let State::Blocked(blocked) = &self.threads.get(&tid)?.state else { return None };
        Some(blocked.attempt.started)
    }

    pub(crate) fn spaces(&self) -> impl Iterator<Item = Space> {
        self.spaces.keys().copied()
    }
}
