//! Lists the resources that each process holds, for the search for leaks.
//!
//! All figures come from the kernel's own tables, so they do not depend on the host.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::{AddressSpace, Pid, Process};
use crate::abi::*;
use crate::descriptors::{FileId, Object};
use crate::event::Job;
use crate::kernel::Kernel;
use crate::net::resource::{self, Resource};

/// The resources of one process.
#[derive(Clone, Debug)]
pub struct ProcessUsage {
    /// The process ID.
    pub pid: u32,
    /// The job that the process belongs to.
    pub job: Job,
    /// Whether the process has exited, but its parent has not waited for it. It then holds nothing
    /// else.
    pub is_zombie: bool,
    /// The serial number and the kind of the open file behind each descriptor.
    pub files: Vec<(u64, FileKind)>,
    /// The IDs of the process's threads, each with the monotonic clock at its start.
    pub threads: BTreeMap<u32, u64>,
    /// The size in bytes of the process's private, writable mappings. Resident sizes would depend
    /// on the host.
    pub memory: u64,
}

/// What a file descriptor refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A TCP connection that the process has opened to this address. It may have ended.
    Outgoing(SocketAddr),
    /// A TCP connection that the process has accepted. It may have ended.
    Incoming,
    /// Any other socket.
    Socket,
    /// One end of a pipe.
    Pipe,
    /// A regular file, a directory or a device.
    File,
    /// Anything else, such as an epoll instance or a timer.
    Other,
}

pub(crate) fn of_all(kernel: &Kernel) -> Vec<ProcessUsage> {
    kernel.tasks.unreaped().map(|(pid, process)| of(kernel, pid, process)).collect()
}

fn of(kernel: &Kernel, pid: Pid, process: &Process) -> ProcessUsage {
    let tasks = &kernel.tasks;
    let is_zombie = !tasks.is_alive(pid);
    let files = process.descriptors.by_number.values().map(|descriptor| descriptor.file);
    let started = |tid| tasks.threads[&tid].started.max(process.started);
    ProcessUsage {
        pid,
        job: process.job,
        is_zombie,
        files: files.map(|file| (file.0, kind_of(kernel, file))).collect(),
        threads: tasks.tids(pid).into_iter().map(|tid| (tid, started(tid))).collect(),
        memory: if is_zombie { 0 } else { tasks.spaces[&process.space].data_size() },
    }
}

fn kind_of(kernel: &Kernel, file: FileId) -> FileKind {
    match kernel.files[file].object {
        Object::Socket(_) => match resource::describe(kernel, file) {
            Resource::Connection(status) if status.is_outgoing => FileKind::Outgoing(status.peer),
            Resource::Connection(_) => FileKind::Incoming,
            Resource::Listener { .. } | Resource::Pipe { .. } | Resource::Other(_) => {
                FileKind::Socket
            }
        },
        Object::Pipe(_) => FileKind::Pipe,
        Object::Node(_) => FileKind::File,
        Object::Notifier(_)
        | Object::Signals(_)
        | Object::Inotify
        | Object::Console(_)
        | Object::Terminal(_) => FileKind::Other,
    }
}

impl AddressSpace {
    /// The size of all private, writable mappings: `VmData` plus `VmStk` in `proc(5)`.
    pub(super) fn data_size(&self) -> u64 {
        let data = self.areas().filter(|area| area.protection & PROT_WRITE != 0 && !area.is_shared);
        data.map(|area| area.range.end - area.range.start).sum()
    }
}
