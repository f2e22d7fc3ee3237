//! The output of a machine: packets, log lines, exits and the effects of faults.
//!
//! The kernel queues [`Event`]s while it runs, and [`Machine::run`](crate::Machine::run) returns
//! them. One call of that method is a *step*.

use std::fmt;

use crate::abi::*;
use crate::net::{NetworkFaultKind, Packet};
use crate::platform::Failure;
use crate::process::Signal;

/// A started [`Command`](crate::Command) with all processes that descend from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Job(pub u32);

/// A channel on which a job writes lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stream {
    /// Descriptor 1.
    Stdout,
    /// Descriptor 2.
    Stderr,
    /// The device `/dev/assertions`.
    Assertions,
}

/// How a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Exit {
    /// The process called `exit` with this code.
    Code(u8),
    /// A signal ended the process.
    Signal(Signal),
}

/// Something that has happened on a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A packet leaves for another machine.
    Packet(Packet),
    /// A job has written a line.
    Line {
        /// The job that owns the stream.
        job: Job,
        /// The descriptor or device that the line went to.
        stream: Stream,
        /// The line without its end. Invalid UTF-8 is replaced.
        text: String,
    },
    /// The first process of a job has ended. Its descendants may still run.
    Exited {
        /// The job, as [`Machine::start`](crate::Machine::start) returned it.
        job: Job,
        /// The cause.
        exit: Exit,
    },
    /// Any process has died of a fault or has aborted.
    Crashed {
        /// The job of the process.
        job: Job,
        /// The path of the process's executable.
        program: String,
        /// The signal that ended the process.
        signal: Signal,
        /// Whether the process has a parent in the job, which can handle the crash.
        has_parent: bool,
        /// One line for each frame, innermost first.
        backtrace: Vec<String>,
    },
    /// A thread has begun to wait until the file or directory with this path is durable.
    Syncing(String),
    /// The step has ended at a crash point.
    CrashPoint(Box<CrashPoint>),
    /// The step has ended because a thread is at the failpoint with this name.
    Reached(&'static str),
    /// A fault has stopped a thread.
    Held {
        /// The thread ID.
        thread: u32,
        /// What the thread is about to do.
        at: HeldAt,
        /// How long the thread is paused, in nanoseconds.
        span: u64,
    },
    /// A stall has made a message late.
    Late {
        /// The port of the message's receiver.
        port: u16,
        /// The delay in nanoseconds.
        span: u64,
    },
    /// A [planned](crate::Machine::plan_network_fault) fault has begun.
    Disrupted {
        /// What the fault does.
        kind: NetworkFaultKind,
        /// The port of the server that the fault affects.
        port: u16,
    },
    /// A schedule has preempted a thread for the first time.
    Preempted,
    /// A hold has ended early.
    Released {
        /// The thread that was held.
        thread: u32,
        /// The thread that has changed the memory that the held thread is about to use.
        overtaker: u32,
    },
    /// A program has asked for something that is not simulated, such as `ioctl 0x5413`, and got an
    /// error. Each is reported once.
    Unsupported(String),
    /// A finished call, if [`Machine::trace`](crate::Machine::trace) has asked for them.
    Call {
        /// When the call began, in nanoseconds of the monotonic clock.
        began: u64,
        /// The call in the notation of `strace`.
        line: String,
    },
    /// The simulation cannot go on. The machine does nothing more.
    Failed(RunError),
}

/// Where a thread is paused. `Display` gives a phrase such as ``before `fsync` ``.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeldAt {
    /// Before the system call with this name.
    Call(&'static str),
    /// At the code location with this name.
    Place(&'static str),
    /// In the interpreter of Python or Java.
    Bytecode,
}

impl fmt::Display for HeldAt {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(name) => write!(formatter, "before `{name}`"),
            Self::Place(name) => write!(formatter, "at `{name}`"),
            Self::Bytecode => formatter.write_str("between two bytecodes"),
        }
    }
}

/// A moment at which a power loss can leave other states than before. `Display` gives words such as
/// ``after `rename` of /data/log``.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    /// What the syscall does.
    pub change: FileChange,
    /// The syscall that changes or syncs the file.
    pub syscall: Sysno,
    /// The path of the file. For a rename, it is the old one.
    pub path: String,
    /// Identifies the file across renames.
    pub inode: u64,
    /// The number of changes of contents and names on this machine, including this one.
    pub sequence: u64,
    /// The calling thread. An asynchronous request has none.
    pub thread: Option<u32>,
}

/// The effect of the syscall at a [`CrashPoint`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileChange {
    /// A file, a directory or a symbolic link was created.
    Create,
    /// Bytes were written or zeroed.
    Write(Written),
    /// The file was truncated or extended to this size.
    Resize(u64),
    /// The file has got this further path.
    Link(String),
    /// The file has moved to this path.
    Rename(String),
    /// This path of the file was removed.
    Remove(String),
    /// A sync is at its last moment, when nothing is durable yet.
    Sync,
    /// No file has changed, but a job has printed a line. See
    /// [`Machine::set_extra_crash_points`](crate::Machine::set_extra_crash_points).
    Output,
}

/// The place of a write in its file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The offsets of the bytes.
    pub range: std::ops::Range<u64>,
    /// The size of the file before the write.
    pub old_size: u64,
    /// Whether the write has `O_APPEND`.
    pub is_append: bool,
    /// Whether the write needs a new block, so that a full disk would fail it.
    pub needs_space: bool,
}

impl CrashPoint {
    /// Whether a file has just been renamed.
    #[must_use]
    pub const fn is_rename(&self) -> bool {
        matches!(self.syscall, Sysno::rename | Sysno::renameat | Sysno::renameat2)
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phase = if self.change == FileChange::Sync { "during" } else { "after" };
        write!(formatter, "{phase} `{}` of {}", self.syscall, self.path)
    }
}

/// A failure of the platform, with the thread that was about to run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{program} (thread {thread}): {failure}")]
pub struct RunError {
    /// The path of the executable.
    pub program: String,
    /// The ID of the thread.
    pub thread: u32,
    /// The cause.
    pub failure: Failure,
}
