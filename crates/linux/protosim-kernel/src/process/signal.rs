//! Signal numbers, sets and dispositions, and the queues of pending signals. See `signal(7)`.
//!
//! [`send`] only makes a signal *pending*, for a process or for one thread. The signal is
//! *deliverable* to a thread that does not block it, and takes effect when the scheduler next picks
//! that thread.

use std::fmt;

use super::exit::{CONTINUED, SIGNAL_BITS, STOPPED};
use super::{INIT, Pid, Process, State, Tasks, Thread};
use crate::abi::*;
use crate::call::Call;
use crate::kernel::Kernel;
use crate::wait_queues::Channel;

/// The number of a signal, from 1 to 64. `Display` gives its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signal(pub u8);

impl Signal {
    /// `SIGKILL`.
    pub const KILL: Self = Self(SIGKILL as u8);
    /// `SIGTERM`.
    pub const TERM: Self = Self(SIGTERM as u8);
    /// `SIGCONT`.
    pub const CONT: Self = Self(SIGCONT as u8);
    /// `SIGSTOP`.
    pub const STOP: Self = Self(SIGSTOP as u8);
    /// `SIGQUIT`.
    pub const QUIT: Self = Self(SIGQUIT as u8);
    /// `SIGABRT`.
    pub const ABRT: Self = Self(SIGABRT as u8);
    /// `SIGSTKFLT`.
    pub const STKFLT: Self = Self(SIGSTKFLT as u8);
    /// `SIGURG`.
    pub const URG: Self = Self(SIGURG as u8);
    pub(crate) const SEGV: Self = Self(SIGSEGV as u8);
    pub(crate) const XFSZ: Self = Self(SIGXFSZ as u8);
    pub(crate) const PIPE: Self = Self(SIGPIPE as u8);
    pub(crate) const HUP: Self = Self(SIGHUP as u8);
    pub(crate) const INT: Self = Self(SIGINT as u8);
    pub(crate) const TSTP: Self = Self(SIGTSTP as u8);
    pub(crate) const TTIN: Self = Self(SIGTTIN as u8);
    pub(crate) const TTOU: Self = Self(SIGTTOU as u8);
    pub(crate) const WINCH: Self = Self(SIGWINCH as u8);
    pub(super) const ALRM: Self = Self(SIGALRM as u8);
    pub(super) const CHLD: Self = Self(SIGCHLD as u8);

    pub(super) fn new(number: u64) -> Option<Self> {
        (1..=_NSIG).contains(&(number as u32)).then_some(Self(number as u8))
    }

    pub(super) const fn number(self) -> u32 {
        self.0 as u32
    }

    /// Zero stands for no signal.
    pub(super) fn optional(number: u64) -> Result<Option<Self>, Errno> {
        if number as u32 == 0 { Ok(None) } else { Self::new(number).map(Some).ok_or(Errno::EINVAL) }
    }

    /// Only real-time signals are queued. Any other one is pending at most once.
    pub(super) const fn is_real_time(self) -> bool {
        self.number() >= SIGRTMIN
    }

    /// Whether the signal's default action applies to process 1 too. On Linux, an `abort` there
    /// ends in a segmentation fault instead, which would only obscure the report.
    fn ends_init(self) -> bool {
        self == Self::KILL || self.default_effect() == Effect::Crash
    }

    pub(super) const fn default_effect(self) -> Effect {
        match self.number() {
            SIGCHLD | SIGCONT | SIGURG | SIGWINCH => Effect::Ignore,
            SIGSTOP | SIGTSTP | SIGTTIN | SIGTTOU => Effect::Stop,
            SIGILL | SIGTRAP | SIGABRT | SIGBUS | SIGFPE | SIGSEGV | SIGSYS => Effect::Crash,
            _ => Effect::Terminate,
        }
    }
}

impl fmt::Display for Signal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMES: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM \
            STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";
        match NAMES.split(' ').zip(1..).find(|(_, number)| *number == self.number()) {
            Some((name, _)) => write!(formatter, "SIG{name}"),
            None => write!(formatter, "signal {}", self.number()),
        }
    }
}

/// What a signal does to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Ignore,
    Stop,
    Terminate,
    /// The signal ends the process, and stands for a bug of the program.
    Crash,
    Handle,
}

/// Bit `n - 1` stands for the signal `n`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SignalSet {
    pub(crate) bits: u64,
}

impl SignalSet {
    pub(super) const EMPTY: Self = Self { bits: 0 };

    pub(super) const fn of(signal: Signal) -> Self {
        Self { bits: 1 << (signal.number() - 1) }
    }

    /// A signal mask. `SIGKILL` and `SIGSTOP` are removed, because they cannot be blocked.
    pub(super) const fn blocking(bits: u64) -> Self {
        Self { bits: bits & !Self::of(Signal::KILL).bits & !Self::of(Signal::STOP).bits }
    }

    pub(super) const fn contains(self, signal: Signal) -> bool {
        self.bits & Self::of(signal).bits != 0
    }
}

impl FromIterator<Signal> for SignalSet {
    fn from_iter<I: IntoIterator<Item = Signal>>(signals: I) -> Self {
        Self { bits: signals.into_iter().fold(0, |bits, signal| bits | Self::of(signal).bits) }
    }
}

pub(super) const SIG_DFL: u64 = 0;
pub(super) const SIG_IGN: u64 = 1;

/// Linux's `struct sigaction`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Action {
    pub(super) handler: u64,
    pub(super) flags: u64,
    pub(super) restorer: u64,
    pub(super) mask: SignalSet,
}

/// A signal with its `siginfo_t`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Info {
    pub(super) signal: Signal,
    pub(super) code: i32,
    /// The first two words of the union: sender and value, or the address of a fault.
    pub(super) fields: [u64; 2],
}

/// Packs `si_pid` and `si_uid` into the first word of [`Info::fields`].
const fn sender_field(pid: Pid, user: u32) -> u64 {
    pid as u64 | (user as u64) << 32
}

impl Info {
    pub(super) const fn kernel(signal: Signal) -> Self {
        Self { signal, code: SI_KERNEL as i32, fields: [0; 2] }
    }

    /// A signal as if `sender`, running as the default user, had called `kill`.
    pub(super) const fn user(signal: Signal, sender: Pid) -> Self {
        Self { signal, code: SI_USER as i32, fields: [sender_field(sender, USER), 0] }
    }

    /// A signal that the caller sends.
    pub(super) fn sent_by(call: &Call<'_>, signal: Signal) -> Self {
        let sender = sender_field(call.pid, call.credentials().user.real);
        Self { signal, code: SI_USER as i32, fields: [sender, 0] }
    }

    /// The `SIGCHLD` for a status of `wait`.
    pub(super) const fn child(pid: Pid, status: u32) -> Self {
        let (code, value) = match status & SIGNAL_BITS {
            _ if status == CONTINUED => (CLD_CONTINUED, Signal::CONT.number()),
            0 => (CLD_EXITED, status >> 8),
            STOPPED => (CLD_STOPPED, status >> 8),
            signal => (CLD_KILLED, signal),
        };
        let sender = sender_field(pid, USER);
        Self { signal: Signal::CHLD, code: code as i32, fields: [sender, value as u64] }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let Self { signal, code, fields } = self;
        SigInfo { signal: signal.number(), code, fields, ..SigInfo::ZERO }.to_bytes()
    }
}

impl Process {
    pub(super) fn action(&self, signal: Signal) -> Action {
        self.actions.get(&signal).copied().unwrap_or_default()
    }

    pub(super) fn effect(&self, signal: Signal) -> Effect {
        match self.action(signal).handler {
            SIG_DFL if self.is_init && !signal.ends_init() => Effect::Ignore,
            SIG_DFL => signal.default_effect(),
            SIG_IGN => Effect::Ignore,
            _ => Effect::Handle,
        }
    }
}

fn lowest(pending: &[Info], is_wanted: impl Fn(Signal) -> bool) -> Option<Info> {
    pending.iter().filter(|info| is_wanted(info.signal)).min_by_key(|info| info.signal).copied()
}

/// The first pending signal of a thread within `set`: its own come first, and then lower numbers.
pub(super) fn first_pending(thread: &Thread, process: &Process, set: SignalSet) -> Option<Info> {
    let first = |pending| lowest(pending, |signal| set.contains(signal));
    first(&thread.pending).or_else(|| first(&process.pending))
}

impl Thread {
    /// Whether the thread waits for a signal in `sigtimedwait`, which notes its set as its
    /// progress.
    fn awaits(&self, signal: Signal) -> bool {
        let State::Blocked(blocked) = &self.state else { return false };
        blocked.number == Sysno::rt_sigtimedwait
            && SignalSet { bits: blocked.attempt.progress }.contains(signal)
    }
}

impl Tasks {
    /// Whether a process handles, blocks or waits for a signal.
    pub(crate) fn expects(&self, pid: Pid, signal: Signal) -> bool {
        let main = self.threads.get(&pid);
        self.processes[&pid].effect(signal) == Effect::Handle
            || main.is_some_and(|main| main.mask.contains(signal) || main.awaits(signal))
    }

    /// As on Linux, the main thread handles a signal for the whole process, unless it blocks that
    /// signal.
    pub(super) fn is_for_main(&self, pid: Pid, signal: Signal) -> bool {
        let Some(main) = self.threads.get(&pid) else { return false };
        let is_handled = self.processes[&pid].effect(signal) == Effect::Handle;
        (is_handled && !main.mask.contains(signal)) || main.awaits(signal)
    }

    /// The next signal that interrupts a thread.
    pub(super) fn deliverable(&self, thread: &Thread) -> Option<Info> {
        let process = &self.processes[&thread.pid];
        let is_for_main = |signal| {
            self.is_for_main(thread.pid, signal)
                && !std::ptr::eq(&self.threads[&thread.pid], thread)
        };

        let is_unblocked = |signal| !thread.mask.contains(signal);
        lowest(&thread.pending, is_unblocked).or_else(|| {
            lowest(&process.pending, |signal| is_unblocked(signal) && !is_for_main(signal))
        })
    }

    /// Drops pending signals of a process and of all its threads.
    pub(super) fn discard_signals(&mut self, pid: Pid, is_match: impl Fn(Signal) -> bool) {
        self.process(pid).pending.retain(|info| !is_match(info.signal));
        for tid in self.tids(pid) {
            self.thread(tid).pending.retain(|info| !is_match(info.signal));
        }
    }
}

/// Makes a signal pending for a process, or for one of its threads. It takes effect when the
/// scheduler next looks at a thread to which it is deliverable.
pub(super) fn send(kernel: &mut Kernel, pid: Pid, tid: Option<Pid>, info: Info) {
    // Only an outer namespace can kill process 1.
    if pid != INIT || info.signal != Signal::KILL {
        enqueue(kernel, pid, tid, info);
    }
}

fn enqueue(kernel: &mut Kernel, pid: Pid, tid: Option<Pid>, info: Info) {
    let signal = info.signal;
    // `SIGKILL` always applies to the whole process.
    let tid = if signal == Signal::KILL { None } else { tid };
    kernel.wait_queues.notify(Channel::Signals(pid));

    // Stop and continue signals cancel each other. `SIGCONT` resumes a process even if it is
    // blocked or ignored.
    if signal.default_effect() == Effect::Stop {
        kernel.tasks.discard_signals(pid, |other| other == Signal::CONT);
    } else if signal == Signal::CONT {
        kernel.tasks.discard_signals(pid, |other| other.default_effect() == Effect::Stop);
        if std::mem::take(&mut kernel.tasks.process(pid).is_stopped) {
            notify_parent(kernel, pid, CONTINUED);
        }
    }

    let tasks = &mut kernel.tasks;
    let process = tasks.processes.get_mut(&pid).expect("the process exists");
    if signal == Signal::KILL {
        process.is_stopped = false;
    }

    // A blocked signal stays pending even if it is ignored, because its action may change before it
    // is unblocked.
    let is_blocked =
        tasks.threads.get(&tid.unwrap_or(pid)).is_some_and(|thread| thread.mask.contains(signal));
    if process.effect(signal) == Effect::Ignore && !is_blocked {
        return;
    }

    process.signals += 1;
    let pending = match tid.and_then(|tid| tasks.threads.get_mut(&tid)) {
        Some(thread) => &mut thread.pending,
        None => &mut process.pending,
    };
    let may_queue = signal.is_real_time() && pending.len() < process.limits.pending_signals();
    if may_queue || pending.iter().all(|other| other.signal != signal) {
        pending.push(info);
    }
}

/// Sends a signal that no program has caused. It appears to come from the parent of all jobs.
pub(crate) fn send_from_outside(kernel: &mut Kernel, pid: Pid, signal: Signal) {
    let sender = if kernel.tasks.is_built_in(INIT) { INIT } else { 0 };
    enqueue(kernel, pid, None, Info::user(signal, sender));
}

/// Reports that a process has stopped or continued.
pub(super) fn notify_parent(kernel: &mut Kernel, pid: Pid, status: u32) {
    kernel.wait_queues.notify(Channel::ProcessState);
    kernel.tasks.process(pid).unreported_status = Some(status);
    let parent = kernel.tasks.process(pid).parent;
    let action = kernel.tasks.processes.get(&parent).map(|parent| parent.action(Signal::CHLD));
    if action.is_some_and(|action| action.flags & SA_NOCLDSTOP == 0) {
        send(kernel, parent, None, Info::child(pid, status));
    }
}

impl Call<'_> {
    /// Sends a signal to the calling thread, such as `SIGPIPE`.
    pub(crate) fn raise(&mut self, signal: Signal) {
        send(self.kernel, self.pid, Some(self.tid), Info::user(signal, self.pid));
    }

    pub(crate) fn blocks_or_ignores(&mut self, signal: Signal) -> bool {
        self.thread().mask.contains(signal) || self.process().action(signal).handler == SIG_IGN
    }

    pub(super) fn deliverable(&self) -> Option<Info> {
        self.kernel.tasks.deliverable(&self.kernel.tasks.threads[&self.tid])
    }

    /// Removes the first pending signal of the caller within `set`.
    pub(super) fn take_signal(&mut self, set: SignalSet) -> Option<Info> {
        let tasks = &mut self.kernel.tasks;
        let thread = tasks.threads.get_mut(&self.tid)?;
        let process = tasks.processes.get_mut(&self.pid)?;
        let signal = first_pending(thread, process, set)?.signal;
        for pending in [&mut thread.pending, &mut process.pending] {
            if let Some(index) = pending.iter().position(|info| info.signal == signal) {
                return Some(pending.remove(index));
            }
        }
        None
    }
}
