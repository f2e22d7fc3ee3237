//! CONTRACT, to be replaced: processes, threads, signals, memory.

use syscalls::Errno;

use crate::call::{Call, Outcome};
use crate::descriptors::{Descriptors, FileId};
use crate::event::Job;
use crate::kernel::Kernel;
use crate::platform::Space;
use crate::poll::Readiness;

pub(crate) type Pid = u32;

/// The number of a signal. `Display` gives its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Signal(pub u8);

impl Signal {
    /// `SIGKILL`.
    pub const KILL: Self = Self(9);
    /// `SIGPIPE`.
    pub const PIPE: Self = Self(13);
    /// `SIGTERM`.
    pub const TERM: Self = Self(15);
}

impl std::fmt::Display for Signal {
    fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SignalSet(pub(crate) u64);

#[derive(Clone, Debug)]
pub(crate) struct Limits;

impl Limits {
    pub(crate) fn open_files(&self) -> u64 {
        1024
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Process {
    pub(crate) job: Job,
    pub(crate) descriptors: Descriptors,
    pub(crate) directory: crate::fs::Directory,
    pub(crate) umask: u32,
    pub(crate) limits: Limits,
    /// The absolute path of the executable.
    pub(crate) program: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Thread;

#[derive(Clone, Debug)]
pub(crate) struct Memory;

impl Memory {
    pub(crate) fn check(&self, _address: u64, _length: u64, _write: bool) -> Result<(), Errno> {
        Ok(())
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Tasks;

impl Tasks {
    pub(crate) fn process(&mut self, _: Pid) -> &mut Process {
        unreachable!()
    }
    pub(crate) fn thread(&mut self, _: Pid) -> &mut Thread {
        unreachable!()
    }
    pub(crate) fn memory(&mut self, _: Space) -> &mut Memory {
        unreachable!()
    }
    /// The processes that run, in order.
    pub(crate) fn pids(&self) -> Vec<Pid> {
        Vec::new()
    }
    /// The threads of a process. It is empty if there is no such process.
    pub(crate) fn tids(&self, _: Pid) -> Vec<Pid> {
        Vec::new()
    }
}

/// The names of the regular files in `/proc/PID` and `/proc/PID/task/TID`.
pub(crate) const PROC_FILES: &[&str] =
    &["cmdline", "comm", "environ", "limits", "maps", "stat", "statm", "status"];

/// The contents of one of [`PROC_FILES`] for a thread. The first thread has the number of its process.
pub(crate) fn proc_file(_: &Kernel, _tid: Pid, _name: &str) -> Option<Vec<u8>> {
    None
}

impl Call<'_> {
    /// Sends a signal to the calling thread, such as `SIGPIPE`.
    pub(crate) fn raise(&mut self, _: Signal) {}
    /// Replaces the signal mask until the call returns, as `ppoll` does, unless `address` is null.
    /// It may be called in each attempt.
    pub(crate) fn mask_during_call(&mut self, _address: u64) -> Result<(), Errno> {
        Ok(())
    }
    /// Bytes as `getrandom` gives them.
    pub(crate) fn entropy(&mut self, _count: usize) -> Vec<u8> {
        Vec::new()
    }
}

pub(crate) fn read_signals(
    _: &mut Call<'_>,
    _: FileId,
    _: SignalSet,
    _: usize,
) -> Outcome<Vec<u8>> {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn signal_readiness(_: &Kernel, _: Pid, _: SignalSet) -> Readiness {
    Readiness::default()
}
