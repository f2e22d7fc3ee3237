//! A deterministic model of Linux: processes, files, sockets and time.
//!
//! A [`Machine`] serves the system calls of unmodified programs. It is a function of its inputs:
//! commands, packets, clock readings and a seed. It does no I/O of its own. A [`Platform`] executes
//! the instructions of the programs and returns at each call. gVisor has the same split.
//!
//! To follow a syscall, start at `process/scheduler.rs`, which runs a thread until it traps.
//! `syscalls/table.rs` then names the handler, and `call.rs` explains how handlers block.
//!
//! This crate makes no promise of stability. Users run the command `protosim`.
//!
//! # Modules
//!
//! - The interface: `machine` takes a `config`, and returns each `event` or `error`. `platform` is
//!   what it needs of the real computer.
//! - The subsystems: `process`, `fs`, `net`, `poll`, `terminal`, and `console` for standard
//!   streams. `kernel` holds the state of all of them.
//! - What they share: `descriptors` and `io` for open files of any kind, `regions` for shared
//!   memory, `wait_queues` with `tracked` for wakeups, `clock`, and `random`.
//! - Linux's constants and structures: `abi`, and `arch` where they depend on the CPU.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "arguments of calls are 64-bit registers, of which Linux reads the declared type"
)]

mod abi;
mod arch;
mod call;
mod clock;
mod config;
mod console;
mod descriptors;
mod error;
mod event;
mod fs;
mod host_memory;
mod io;
mod kernel;
mod machine;
mod net;
pub mod platform;
mod poll;
mod process;
mod random;
mod regions;
mod syscalls;
mod terminal;
mod tracked;
mod wait_queues;

pub use clock::Clocks;
pub use config::{Command, Config, Forward, Owner, PidNamespace, Stdio, User};
pub use error::Error;
pub use event::{CrashPoint, Event, Exit, FileChange, HeldAt, Job, RunError, Stream, Written};
pub use fs::{
    Attributes, Contents, CrashState, Difference, DiskFault, Footprint, HardLinks, Image, Landed,
    LockGate, LockHold, LockKind, Lookups, Loss, LostContents, Metadata, Mount, Permissions,
    Persistence, STRICT_ONLY, SharedChange, Source, Storage,
};
pub use machine::{Census, Delays, Hold, Machine, Stall, Timeouts, Totals};
pub use net::SocketChange;
pub use net::listening::{ListenAddress, Listener};
pub use net::resource::Resource;
pub use net::{
    ConnectionStatus, Control, Fate, Header, LoggedMessage, NetworkFault, NetworkFaultKind, Packet,
    SlowTimer, SlowTimerKind, TcpClient, Transport,
};
pub use platform::Platform;
pub use process::call_stacks::CallStack;
pub use process::inspection::Inspection;
pub use process::interleaving::{Burst, ThreadAction, ThreadStep};
pub use process::members::Member;
pub use process::schedule::Strategy;
pub use process::scheduler::ContextSwitches;
pub use process::shared_resources::{ResourceUses, SharedResource};
pub use process::usage::{FileKind, ProcessUsage};
pub use process::waits::{BlockedCall, ProcessStatus, ThreadStatus, WaitTarget};
pub use process::{Core, HeldThread, Overtaker, Signal, TracedThread, Tracee, Tracer, TurnRecord};
