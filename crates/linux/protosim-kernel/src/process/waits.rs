//! Lists what each thread is waiting for, for the report of a hang.
//!
//! The kernel has no wait queues, so the answer is decoded from the arguments of each blocked
//! syscall. This reads only the kernel's own state, and never touches a real process.

use std::collections::BTreeMap;

use super::signal::SIG_IGN;
use super::{Blocked, Pid, Signal, State, Thread};
use crate::abi::*;
use crate::descriptors::{FileId, Object};
use crate::event::Job;
use crate::fs;
use crate::kernel::Kernel;
use crate::net::Packet;
use crate::net::resource::{self, Resource};
use crate::poll::Notifier;

/// A live process.
#[derive(Clone, Debug)]
pub struct ProcessStatus {
    /// The process's ID, which is also that of its main thread.
    pub pid: u32,
    /// The job that the process belongs to.
    pub job: Job,
    /// The path of the process's executable.
    pub program: String,
    /// The signals for which the process has a handler.
    pub handled_signals: Vec<Signal>,
    /// The process's open files, by descriptor.
    pub files: BTreeMap<u32, Resource>,
    /// The process's threads, oldest first.
    pub threads: Vec<ThreadStatus>,
}

/// A live thread.
#[derive(Clone, Debug)]
pub struct ThreadStatus {
    /// The thread's ID.
    pub tid: u32,
    /// The thread's name, as `ps` shows it.
    pub name: String,
    /// `None` if the thread can run.
    pub call: Option<BlockedCall>,
}

/// A syscall that has not returned yet.
#[derive(Clone, Debug)]
pub struct BlockedCall {
    /// Such as `recvfrom`.
    pub name: &'static str,
    /// The monotonic clock when the thread made the call.
    pub since: u64,
    /// Whether the syscall will return even if nothing happens.
    pub has_timeout: bool,
    /// What would make the syscall return.
    pub target: WaitTarget,
}

/// The thing that a blocked syscall waits for.
#[derive(Clone, Debug)]
pub enum WaitTarget {
    /// A wakeup of a futex.
    Futex {
        /// The address of the futex word.
        address: u64,
        /// The value that the word had when the thread went to sleep.
        value: u32,
        /// Whether only the thread's own process can use the futex.
        is_private: bool,
        /// If the thread renews this wait at each timeout, the start of the first one.
        retried_since: Option<u64>,
    },
    /// The exit of the thread with this ID.
    Thread(u32),
    /// The exit of any of these processes.
    Children(Vec<u32>),
    /// An advisory lock on a file.
    FileLock {
        /// The path of the file.
        path: String,
        /// The processes that share the conflicting lock, if they are known.
        holders: Vec<u32>,
    },
    /// The readiness of any of these files.
    Files(Vec<Resource>),
    /// Something else, usually a timeout or a signal.
    Other,
}

pub(crate) fn processes(kernel: &Kernel) -> Vec<ProcessStatus> {
    let mut all = Vec::new();
    for (&pid, process) in &*kernel.tasks.processes {
        let handlers = process.actions.iter().filter(|(_, action)| action.handler > SIG_IGN);
        let descriptors = process.descriptors.by_number.iter();
        let files = descriptors
            .map(|(number, descriptor)| (*number, resource::describe(kernel, descriptor.file)));
        all.push(ProcessStatus {
            pid,
            job: process.job,
            program: process.program.clone(),
            handled_signals: handlers.map(|(signal, _)| *signal).collect(),
            files: files.collect(),
            threads: kernel.tasks.tids(pid).into_iter().map(|tid| status(kernel, tid)).collect(),
        });
    }
    all
}

pub(crate) fn socket_timeout(kernel: &Kernel, segment: &Packet) -> Option<u64> {
    let is_socket =
        |file: &Resource| matches!(file, Resource::Connection(own) if own.receives(segment));
    kernel.tasks.threads.iter().find_map(|(tid, thread)| {
        let State::Blocked(blocked) = &thread.state else { return None };
        let timeout = blocked.until?.saturating_sub(blocked.attempt.started);
        let WaitTarget::Files(files) = target(kernel, *tid, blocked) else { return None };
        files.iter().any(is_socket).then_some(timeout)
    })
}

fn status(kernel: &Kernel, tid: Pid) -> ThreadStatus {
    let thread = &kernel.tasks.threads[&tid];
    let name = String::from_utf8_lossy(&thread.name).into_owned();
    let State::Blocked(blocked) = &thread.state else {
        return ThreadStatus { tid, name, call: None };
    };

    let target = target(kernel, tid, blocked);
    // A wait for another machine's file lock has a deadline only because the kernel polls.
    let has_timeout = blocked.until.is_some() && !matches!(target, WaitTarget::FileLock { .. });
    let call = BlockedCall {
        name: blocked.number.name(),
        since: blocked.attempt.started,
        has_timeout,
        target,
    };
    ThreadStatus { tid, name, call: Some(call) }
}

fn target(kernel: &Kernel, tid: Pid, blocked: &Blocked) -> WaitTarget {
    let tasks = &kernel.tasks;
    let thread = &tasks.threads[&tid];
    let [first, second, third, ..] = thread.registers.arguments();
    let children = |wanted: u64| {
        let own = tasks.processes.iter().filter(|(_, child)| child.parent == thread.pid);
        let all: Vec<_> = own.map(|(pid, _)| *pid).collect();
        let wanted = wanted as Pid;
        WaitTarget::Children(if all.contains(&wanted) { vec![wanted] } else { all })
    };

    match (blocked.number, blocked.attempt.file) {
        (Sysno::futex, _) => {
            // `pthread_join` waits on the word that the kernel clears when the other thread exits.
            let mut siblings = tasks.threads.iter().filter(|(_, other)| other.pid == thread.pid);
            if let Some((joined, _)) =
                siblings.find(|(id, other)| other.clear_tid == first && **id == third as Pid)
            {
                return WaitTarget::Thread(*joined);
            }
            let is_private = second as u32 & FUTEX_PRIVATE_FLAG != 0;
            let retried_since = thread.futex_retries.map(|retries| retries.since);
            WaitTarget::Futex { address: first, value: third as u32, is_private, retried_since }
        }
        (Sysno::wait4, _) => children(first),
        (Sysno::waitid, _) => children(second),
        (Sysno::flock | Sysno::fcntl, Some(file)) => WaitTarget::FileLock {
            path: fs::path_of(kernel, file),
            holders: fs::lock_holders(kernel, tid, blocked.number, file),
        },
        _ => {
            let mut files = awaited_files(kernel, thread, blocked);
            files.retain(|file| kernel.files.get(*file).is_some());
            files.sort_unstable();
            files.dedup();
            if files.is_empty() {
                return WaitTarget::Other;
            }
            WaitTarget::Files(files.iter().map(|file| resource::describe(kernel, *file)).collect())
        }
    }
}

fn awaited_files(kernel: &Kernel, thread: &Thread, blocked: &Blocked) -> Vec<FileId> {
    let descriptors = &kernel.tasks.processes[&thread.pid].descriptors;
    let [first, second, third, ..] = thread.registers.arguments();
    let argument = |address| blocked.attempt.bytes_read_at(address).unwrap_or_default();

    if matches!(blocked.number, Sysno::poll | Sysno::ppoll) {
        let entries = argument(first).chunks_exact(PollFd::SIZE).map(PollFd::from_bytes);
        return entries.filter_map(|entry| descriptors.get(entry.fd as u64).ok()).collect();
    }
    if matches!(blocked.number, Sysno::select | Sysno::pselect6) {
        let mut files = Vec::new();
        for bitmap in [second, third].map(argument) {
            let numbers =
                (0..bitmap.len() * 8).filter(|bit| bitmap[bit / 8] & (1 << (bit % 8)) != 0);
            files.extend(numbers.filter_map(|number| descriptors.get(number as u64).ok()));
        }
        return files;
    }

    let Some(file) = blocked.attempt.file else { return Vec::new() };
    if let Some(open) = kernel.files.get(file)
        && let Object::Notifier(Notifier::Epoll(epoll)) = &open.object
    {
        return epoll.files().collect();
    }
    vec![file]
}
