//! A thread or a goroutine and its wait, in the same terms for all languages.

use protosim_kernel::{BlockedCall, ConnectionStatus, Resource, ThreadStatus, WaitTarget};

use crate::stack::Stack;

/// Identifies a thread within its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadId {
    Kernel(u32),
    Goroutine(u64),
}

#[derive(Debug)]
pub(crate) struct Thread {
    pub(crate) id: ThreadId,
    pub(crate) name: String,
    /// Whether the thread runs the program's `main`.
    pub(crate) is_main: bool,
    pub(crate) wait: Wait,
    /// The syscall in which the thread is blocked. A goroutine has none.
    pub(crate) call: Option<BlockedCall>,
    pub(crate) stack: Stack,
}

#[derive(Clone, Debug)]
pub(crate) enum Wait {
    /// The thread is running.
    Nothing,
    Sleep,
    Lock(Lock),
    /// Another thread must notify this one. This is a phrase such as "a condition variable".
    Notification(String),
    /// The exit of another thread, whose ID may be unknown.
    Join(Option<u32>),
    /// The exit of any of these processes.
    Children(Vec<u32>),
    FileLock {
        path: String,
        holders: Vec<u32>,
    },
    File(Resource),
    /// An event loop, which watches several files.
    Events(Vec<Resource>),
}

#[derive(Clone, Debug)]
pub(crate) struct Lock {
    /// Such as "mutex".
    pub(crate) kind: String,
    pub(crate) address: Option<u64>,
    /// The global variable that contains the lock.
    pub(crate) variable: Option<String>,
    pub(crate) holder: Holder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    Unknown,
    /// The lock or its runtime names this thread.
    Recorded(ThreadId),
    /// The lock names a thread that has exited, or that a `fork` has left behind.
    Gone(u32),
    /// The lock has no owner field. `reason` tells the reader why this thread is suspected.
    Inferred {
        thread: ThreadId,
        reason: &'static str,
    },
}

impl Lock {
    pub(crate) fn new(kind: &str, address: Option<u64>) -> Self {
        Self { kind: kind.to_owned(), address, variable: None, holder: Holder::Unknown }
    }
}

impl Thread {
    /// A thread of process `pid` as the kernel sees it, which cannot tell one futex from another.
    pub(crate) fn new(pid: u32, status: &ThreadStatus) -> Self {
        let wait = match status.call.clone().map(|call| call.target) {
            None => Wait::Nothing,
            Some(WaitTarget::Other) => Wait::Sleep,
            Some(WaitTarget::Futex { .. }) => Wait::Notification("another thread".to_owned()),
            Some(WaitTarget::Thread(tid)) => Wait::Join(Some(tid)),
            Some(WaitTarget::Children(pids)) => Wait::Children(pids),
            Some(WaitTarget::FileLock { path, holders }) => Wait::FileLock { path, holders },
            Some(WaitTarget::Files(mut files)) if files.len() == 1 => Wait::File(files.remove(0)),
            Some(WaitTarget::Files(files)) => Wait::Events(files),
        };
        Self {
            id: ThreadId::Kernel(status.tid),
            name: status.name.clone(),
            is_main: status.tid == pid,
            wait,
            call: status.call.clone(),
            stack: Stack::default(),
        }
    }

    pub(crate) const fn lock(&self) -> Option<&Lock> {
        if let Wait::Lock(lock) = &self.wait { Some(lock) } else { None }
    }

    /// The connection that it waits for. In an event loop, that of the oldest unanswered request.
    pub(crate) fn connection(&self) -> Option<&ConnectionStatus> {
        if let Wait::File(Resource::Connection(connection)) = &self.wait {
            return Some(connection);
        }
        let Wait::Events(files) = &self.wait else { return None };
        connections(files)
            .filter(|connection| {
                connection.is_outgoing && connection.is_established && connection.is_unanswered
            })
            .min_by_key(|connection| connection.silent_since)
    }

    /// The machine's monotonic clock at the start of the wait, if that is known.
    pub(crate) fn since(&self) -> Option<u64> {
        // Event loops and polling libraries make a new syscall every few moments.
        let is_one_call =
            matches!(self.wait, Wait::File(_)) && self.call.is_some() && !self.has_timeout();
        if !is_one_call && let Some(connection) = self.connection() {
            return Some(connection.silent_since);
        }
        self.call.as_ref().map(|call| call.since)
    }

    pub(crate) fn has_timeout(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.has_timeout)
    }
}

/// The TCP connections among some files.
pub(crate) fn connections<'a>(
    files: impl IntoIterator<Item = &'a Resource>,
) -> impl Iterator<Item = &'a ConnectionStatus> {
    files.into_iter().filter_map(|file| {
        if let Resource::Connection(connection) = file { Some(connection) } else { None }
    })
}
