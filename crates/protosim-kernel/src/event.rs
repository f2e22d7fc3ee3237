//! What a machine reports.

use crate::net::Packet;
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
    /// It called `exit` with this code.
    Code(u8),
    /// A signal ended it.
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
        /// The descriptor or device that it went to.
        stream: Stream,
        /// The line without its end. Invalid UTF-8 is replaced.
        text: String,
    },
    /// The first process of a job has ended. Its descendants may still run.
    Exited {
        /// As [`Machine::start`](crate::Machine::start) returned it.
        job: Job,
        /// The cause.
        exit: Exit,
    },
    /// Any process has died of a fault or has aborted.
    Crashed {
        /// The job of the process.
        job: Job,
        /// The path of its executable.
        program: String,
        /// The signal that ended it.
        signal: Signal,
        /// One line for each frame, innermost first.
        backtrace: Vec<String>,
    },
    /// A thread has begun to wait until the file or directory with this path is durable.
    Syncing(String),
    /// A power loss can leave other states now than before, as ``after `rename` of /data/log``.
    /// There is one right after each call that changes a file or a name on the disk, and one at the
    /// last moment of each sync, when the program may have replied too early. It ends the step.
    CrashPoint(String),
    /// A fault has stopped a thread just before a call.
    Held {
        /// The number of the thread.
        thread: u32,
        /// The name of the call.
        call: &'static str,
        /// How long the thread stands still, in nanoseconds.
        span: u64,
    },
    /// A program has asked for something that is not simulated, such as `ioctl 0x5413`, and got an
    /// error. Each is reported once.
    Unsupported(String),
    /// A finished call in the notation of `strace`, if [`Machine::trace`](crate::Machine::trace)
    /// has asked for them.
    Call(String),
    /// The simulation cannot go on, for example because a program has exceeded a limit. The string
    /// gives the reason. The machine does nothing more.
    Failed(String),
}
