//! Wait queues: which blocked calls and epoll interests a change concerns.
//!
//! As in BSD, a *channel* names something to wait for. A wakeup only makes a call try again, so a
//! spurious one is harmless. A missed one would be a false hang, and three things prevent it:
//!
//! - Sockets, pipes and open files live in [`Tracked`](crate::tracked::Tracked) maps, so every
//!   mutable access notifies their channels.
//! - A handler that blocks without naming a channel waits for [`Channel::Anything`].
//! - The tests of the kernel run [`Machine::audit`](crate::Machine::audit) after every step.

use std::collections::BTreeSet;

use crate::call::Call;
use crate::descriptors::{FileId, Object};
use crate::event::Job;
use crate::kernel::Kernel;
use crate::net::SocketId;
use crate::poll::{Notifier, epoll};
use crate::process::Pid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Channel {
    /// Any progress of a syscall that is not local, any input, and any timer.
    Anything,
    Socket(SocketId),
    Pipe(u64),
    /// An open file that holds its own state, such as an eventfd.
    File(FileId),
    /// The standard streams of a job.
    Input(Job),
    /// The signals that are pending for a process or for one of its threads.
    Signals(Pid),
    /// A process has exited, stopped or continued.
    ProcessState,
}

impl Channel {
    /// The channel that is notified whenever the readiness of a file changes. It stays the same
    /// while the file is open.
    pub(crate) fn of(kernel: &Kernel, id: FileId) -> Self {
        match &kernel.files[id].object {
            Object::Socket(socket) => kernel.net.channel(*socket),
            Object::Pipe(end) => end.channel(),
            Object::Console(console) => Self::Input(console.job()),
            Object::Notifier(Notifier::Epoll(_) | Notifier::Counter(_) | Notifier::Timer(_))
            | Object::Signals(_)
            | Object::Node(_) => Self::File(id),
            Object::Notifier(Notifier::Process(_)) | Object::Inotify | Object::Terminal(_) => {
                Self::Anything
            }
        }
    }
}

/// Whether the readiness of a file also depends on the signals of the thread that asks. That is so
/// for a signalfd, and for an epoll instance, which may contain one.
pub(crate) fn depends_on_signals(kernel: &Kernel, id: FileId) -> bool {
    matches!(kernel.files[id].object, Object::Signals(_) | Object::Notifier(Notifier::Epoll(_)))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Waiter {
    /// A thread, which stays in its queues until the next attempt at its call.
    Thread(Pid),
    /// An epoll interest, which stays in its queue for as long as it is in the interest list.
    Interest { instance: FileId, key: epoll::Key },
}

#[derive(Clone, Debug, Default)]
pub(crate) struct WaitQueues {
    entries: BTreeSet<(Channel, Waiter)>,
    /// The channels that wait for [`deliver`], apart from those that tracked maps have recorded.
    notified: Vec<Channel>,
}

impl WaitQueues {
    pub(crate) fn add(&mut self, channel: Channel, waiter: Waiter) {
        self.entries.insert((channel, waiter));
    }

    pub(crate) fn remove(&mut self, channel: Channel, waiter: Waiter) {
        self.entries.remove(&(channel, waiter));
    }

    pub(crate) fn remove_thread(&mut self, tid: Pid, channels: &[Channel]) {
        for channel in channels {
            self.remove(*channel, Waiter::Thread(tid));
        }
    }

    pub(crate) fn waiters(&self, channel: Channel) -> Vec<Waiter> {
        let rest = self.entries.range((channel, Waiter::Thread(0))..);
        rest.take_while(|(other, _)| *other == channel).map(|(_, waiter)| *waiter).collect()
    }

    /// Wakes the waiters of a channel, and those of [`Channel::Anything`], before the next step.
    pub(crate) fn notify(&mut self, channel: Channel) {
        if self.notified.is_empty() {
            self.notified.push(Channel::Anything);
        }
        if channel != Channel::Anything {
            self.notified.push(channel);
        }
    }

    pub(crate) const fn has_notifications(&self) -> bool {
        !self.notified.is_empty()
    }
}

impl Call<'_> {
    /// If this attempt blocks, only the channels that it has named will wake it, apart from its
    /// timeout and signals.
    pub(crate) fn wait_on(&mut self, channels: &[Channel]) {
        self.attempt.channels.get_or_insert_default().extend_from_slice(channels);
    }

    pub(crate) fn wait_on_file(&mut self, id: FileId) {
        self.wait_on(&[Channel::of(self.kernel, id)]);
        if depends_on_signals(self.kernel, id) {
            self.wait_on(&[Channel::Signals(self.pid)]);
        }
    }
}

fn pop_dirty(kernel: &mut Kernel) -> Option<Channel> {
    kernel.net.pop_dirty().or_else(|| kernel.files.pop_dirty().map(Channel::File))
}

/// Wakes the waiters of everything that has changed since the last call.
pub(crate) fn deliver(kernel: &mut Kernel) {
    while let Some(channel) = kernel.wait_queues.notified.pop().or_else(|| pop_dirty(kernel)) {
        for waiter in kernel.wait_queues.waiters(channel) {
            match waiter {
                Waiter::Thread(tid) => kernel.tasks.thread(tid).wake(),
                // This makes the instance dirty, so its own waiters follow. Instances cannot form
                // a cycle.
                Waiter::Interest { instance, key } => epoll::activate(kernel, instance, key),
            }
        }
    }
}

/// Forgets the mutable accesses of a retry that has achieved nothing. Two threads that wait for the
/// same object would otherwise wake each other forever.
pub(crate) fn discard_accesses(kernel: &mut Kernel) {
    while pop_dirty(kernel).is_some() {}
}
