//! The types with which the kernel and a platform refer to a program's code.
//!
//! A *place* is a named code location, such as a function or a source line, at which a fault can
//! stop a thread.
//!
//! The *platform* executes programs for the kernel, and it alone knows their symbols. It runs a
//! thread for one turn at a time.

use std::fmt;
use std::ops::Range;

/// Identifies the instructions that a name stands for. The number must not influence a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PlaceId(pub usize);

/// A moment at which a thread needs a processor, and may have to wait for one. A stall can name it
/// instead of a code location, so it also works in interpreted and JIT-compiled code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activation {
    /// Before the first instruction of a thread or a process.
    Start,
    /// After a system call that has blocked.
    Wakeup,
    /// After any other system call, where Linux may preempt the thread.
    SyscallExit,
    /// When a thread starts or returns from a system call, while another one is ready to run too.
    Contention,
    /// When a sleep or a timeout has run out.
    TimerExpiry,
    /// After a reading of the wall clock.
    ClockRead,
    /// After a write to the standard output or error of a job, which blocks while that pipe is full.
    Output,
    /// After `fsync` or a similar call, as if the disk were slow.
    Sync,
    /// When a thread of a child process starts or wakes up. The hold pauses all threads of that process.
    ChildWakeup,
    /// When a socket sends a message. The hold delays that message and its connection, but no thread.
    Message,
    /// Whenever an older thread sleeps or waits with a timeout, or the thread itself polls with one.
    OlderWaits,
    /// Whenever a younger thread sleeps or waits with a timeout.
    YoungerWaits,
}

impl Activation {
    /// All kinds.
    pub const ALL: [Self; 12] = [
        Self::Start,
        Self::Wakeup,
        Self::SyscallExit,
        Self::Contention,
        Self::TimerExpiry,
        Self::ClockRead,
        Self::Output,
        Self::Sync,
        Self::ChildWakeup,
        Self::Message,
        Self::OlderWaits,
        Self::YoungerWaits,
    ];

    /// The activation's name in scenarios.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Start => "thread-start",
            Self::Wakeup => "thread-wakeup",
            Self::SyscallExit => "syscall-exit",
            Self::Contention => "cpu-contention",
            Self::TimerExpiry => "timer-expiry",
            Self::ClockRead => "clock-read",
            Self::Output => "output",
            Self::Sync => "file-sync",
            Self::ChildWakeup => "child-wakeup",
            Self::Message => "socket-message",
            Self::OlderWaits => "older-thread-waits",
            Self::YoungerWaits => "younger-thread-waits",
        }
    }

    /// Whether a stall here holds threads until the timeouts of other threads have passed. Its span
    /// is then the limit for all its holds together.
    #[must_use]
    pub const fn is_wait_of_other_thread(self) -> bool {
        matches!(self, Self::OlderWaits | Self::YoungerWaits)
    }

    /// The kind with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|activation| activation.name() == name)
    }
}

/// A breakpoint with a count, which ends a turn with [`Trap::Reached`](super::Trap::Reached).
#[derive(Clone, Copy, Debug, Hash)]
pub struct Tripwire {
    /// Where the breakpoint is.
    pub place: PlaceId,
    /// The platform counts this down at each visit. The thread stops when it reaches zero.
    pub visits: u64,
}

/// The instruction of one stack frame. The numbers must not influence a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Location {
    /// The instruction belongs to an executable or a library. Only the platform can interpret the
    /// number.
    File(u64),
    /// JIT-compiled code at this address.
    Generated(u64),
}

impl Location {
    /// The number of [`Self::File`].
    #[must_use]
    pub const fn position(self) -> Option<u64> {
        if let Self::File(position) = self { Some(position) } else { None }
    }
}

/// One call in a stack trace. `Display` gives `function (file:line)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The name of the function. It is `??` without a symbol, and an address in JIT-compiled code.
    pub function: String,
    /// The source file. Without debug information, the executable and an offset, or nothing.
    pub file: String,
    /// The line in the source file.
    pub line: Option<u32>,
}

impl fmt::Display for Frame {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { function, file, line } = self;
        match line {
            Some(line) => write!(formatter, "{function} ({file}:{line})"),
            None if file.is_empty() => formatter.write_str(function),
            None => write!(formatter, "{function} ({file})"),
        }
    }
}

/// A thread whose memory accesses the platform samples, and the memory that it shares.
#[derive(Clone, Debug, Hash)]
pub struct SurveyedThread {
    /// The number from [`Machine::join_survey`](crate::Machine::join_survey).
    pub machine: u8,
    /// The ID of the thread's process.
    pub pid: u32,
    /// The thread's own ID.
    pub tid: u32,
    /// Whether the thread's process has other threads, or has had some during the survey.
    pub has_siblings: bool,
    /// The thread's writable mappings of the machine's shared memory, each with its offset there.
    pub shared: Vec<(Range<u64>, u64)>,
}

impl SurveyedThread {
    /// The offset of an address in the machine's shared memory.
    #[must_use]
    pub fn shared_offset(&self, address: u64) -> Option<u64> {
        let (range, offset) = self.shared.iter().find(|(range, _)| range.contains(&address))?;
        Some(offset + (address - range.start))
    }
}
