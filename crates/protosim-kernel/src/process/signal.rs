//! Signals, and sending them.

use std::fmt;

use super::exit::CONTINUED;
use super::{INIT, Pid, Process, State, Tasks, Thread};
use crate::abi::*;
use crate::call::Call;
use crate::kernel::Kernel;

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
    pub(crate) const SEGV: Self = Self(SIGSEGV as u8);
    pub(crate) const XFSZ: Self = Self(SIGXFSZ as u8);
    pub(crate) const PIPE: Self = Self(SIGPIPE as u8);
    pub(crate) const HUP: Self = Self(SIGHUP as u8);
    pub(crate) const INT: Self = Self(SIGINT as u8);
    pub(crate) const QUIT: Self = Self(SIGQUIT as u8);
    pub(crate) const TSTP: Self = Self(SIGTSTP as u8);
    pub(crate) const TTIN: Self = Self(SIGTTIN as u8);
    pub(crate) const TTOU: Self = Self(SIGTTOU as u8);
    pub(crate) const WINCH: Self = Self(SIGWINCH as u8);
    pub(super) const ALRM: Self = Self(SIGALRM as u8);
    pub(super) const CHLD: Self = Self(SIGCHLD as u8);

    pub(super) fn new(number: u64) -> Option<Self> {
        (1..=64).contains(&(number as u32)).then_some(Self(number as u8))
    }

    /// Zero stands for no signal.
    pub(super) fn optional(number: u64) -> Result<Option<Self>, Errno> {
        if number as u32 == 0 { Ok(None) } else { Self::new(number).map(Some).ok_or(Errno::EINVAL) }
    }

    /// Only real-time signals are queued. Any other one is pending at most once.
    pub(super) const fn is_real_time(self) -> bool {
        self.0 as u32 >= SIGRTMIN
    }

    pub(super) const fn default_effect(self) -> Effect {
        match self.0 as u32 {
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
        match NAMES.split(' ').zip(1..).find(|(_, number)| *number == self.0) {
            Some((name, _)) => write!(formatter, "SIG{name}"),
            None => write!(formatter, "signal {}", self.0),
        }
    }
}

/// What a signal does to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Ignore,
    Stop,
    Terminate,
    /// It ends the process, and stands for a bug of the program.
    Crash,
    Handle,
}

/// Bit `n - 1` stands for the signal `n`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SignalSet(pub(crate) u64);

impl SignalSet {
    pub(super) const EMPTY: Self = Self(0);

    pub(super) const fn of(signal: Signal) -> Self {
        Self(1 << (signal.0 - 1))
    }

    /// A mask. It never has `SIGKILL` or `SIGSTOP`.
    pub(super) const fn blocking(bits: u64) -> Self {
        Self(bits & !Self::of(Signal::KILL).0 & !Self::of(Signal::STOP).0)
    }

    pub(super) const fn contains(self, signal: Signal) -> bool {
        self.0 & Self::of(signal).0 != 0
    }
}

impl FromIterator<Signal> for SignalSet {
    fn from_iter<I: IntoIterator<Item = Signal>>(signals: I) -> Self {
        Self(signals.into_iter().fold(0, |set, signal| set | Self::of(signal).0))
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

impl Info {
    pub(super) const fn kernel(signal: Signal) -> Self {
        Self { signal, code: SI_KERNEL as i32, fields: [0; 2] }
    }

    pub(super) const fn user(signal: Signal, sender: Pid) -> Self {
        Self { signal, code: 0, fields: [sender as u64 | (USER as u64) << 32, 0] }
    }

    /// A signal that the caller sends.
    pub(super) fn sent_by(call: &Call<'_>, signal: Signal) -> Self {
        let user = u64::from(call.credentials().user.real);
        Self { signal, code: 0, fields: [u64::from(call.pid) | user << 32, 0] }
    }

    /// The `SIGCHLD` for a status of `wait`.
    pub(super) const fn child(pid: Pid, status: u32) -> Self {
        let (code, value) = match status & 0x7f {
            _ if status == CONTINUED => (CLD_CONTINUED, Signal::CONT.0 as u32),
            0 => (CLD_EXITED, status >> 8),
            0x7f => (CLD_STOPPED, status >> 8),
            signal => (CLD_KILLED, signal),
        };
        let sender = Self::user(Signal::CHLD, pid).fields[0];
        Self { signal: Signal::CHLD, code: code as i32, fields: [sender, value as u64] }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let Self { signal, code, fields } = self;
        SigInfo { signal: signal.0.into(), code, fields, ..SigInfo::ZERO }.to_bytes()
    }
}

impl Process {
    pub(super) fn action(&self, signal: Signal) -> Action {
        self.actions.get(&signal).copied().unwrap_or_default()
    }

    pub(super) fn effect(&self, signal: Signal) -> Effect {
        match self.action(signal).handler {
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
    /// Whether it waits for a signal in `sigtimedwait`, which notes its set as its progress.
    fn awaits(&self, signal: Signal) -> bool {
        matches!(&self.state, State::Blocked(call) if call.number == Sysno::rt_sigtimedwait
            && SignalSet(call.attempt.progress).contains(signal))
    }
}

impl Tasks {
    /// Whether a process handles, blocks or waits for a signal.
    pub(crate) fn expects(&self, pid: Pid, signal: Signal) -> bool {
        let main = self.threads.get(&pid);
        self.processes[&pid].effect(signal) == Effect::Handle
            || main.is_some_and(|main| main.mask.contains(signal) || main.awaits(signal))
    }

    /// The next signal that interrupts a thread. As on Linux, the main thread handles a signal for
    /// the whole process, unless it blocks that signal.
    pub(super) fn deliverable(&self, thread: &Thread) -> Option<Info> {
        let process = &self.processes[&thread.pid];
        let is_for_main = |signal| {
            let main = self.threads.get(&thread.pid).filter(|main| !std::ptr::eq(*main, thread));
            let is_handled = process.effect(signal) == Effect::Handle;
            main.is_some_and(|main| {
                is_handled && !main.mask.contains(signal) || main.awaits(signal)
            })
        };
        let is_open = |signal| !thread.mask.contains(signal);
        lowest(&thread.pending, is_open)
            .or_else(|| lowest(&process.pending, |signal| is_open(signal) && !is_for_main(signal)))
    }

    /// Drops pending signals of a process and of all its threads.
    pub(super) fn discard_signals(&mut self, pid: Pid, is_meant: impl Fn(Signal) -> bool) {
        self.process(pid).pending.retain(|info| !is_meant(info.signal));
        for tid in self.tids(pid) {
            self.thread(tid).pending.retain(|info| !is_meant(info.signal));
        }
    }
}

/// Makes a signal pending for a process, or for one of its threads. It takes effect when the
/// scheduler next looks at a thread to which it is deliverable.
pub(super) fn send(kernel: &mut Kernel, pid: Pid, tid: Option<Pid>, info: Info) {
    let signal = info.signal;
    let tid = tid.filter(|_| signal != Signal::KILL);
    kernel.changes += 1;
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
    process.is_stopped &= signal != Signal::KILL;
    let is_blocked =
        tasks.threads.get(&tid.unwrap_or(pid)).is_some_and(|t| t.mask.contains(signal));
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

pub(crate) fn send_from_outside(kernel: &mut Kernel, pid: Pid, signal: Signal) {
    send(kernel, pid, None, Info::user(signal, INIT));
}

/// Reports that a process has stopped or continued.
pub(super) fn notify_parent(kernel: &mut Kernel, pid: Pid, status: u32) {
    kernel.changes += 1;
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
        [&mut thread.pending, &mut process.pending].into_iter().find_map(|pending| {
            pending.iter().position(|info| info.signal == signal).map(|index| pending.remove(index))
        })
    }
}
