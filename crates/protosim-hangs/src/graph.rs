//! The wait-for graph of a cluster.
//!
//! A thread has an edge only if one particular thread must act before it can continue: the holder
//! of its lock, the thread that it joins, or a single-threaded process at the other end of its pipe
//! or connection. So no thread has more than one edge, and a cycle without a timeout is a deadlock.

use protosim_engine::engine::Time;
use protosim_kernel::{ConnectionStatus, ProcessStatus, Resource};

use crate::thread::{Holder, Thread, ThreadId, Wait, connections};
use crate::{Expectation, Subject, runtime};

pub(crate) struct Graph<'a> {
    machines: &'a [Subject<'a>],
    processes: Vec<Process>,
    /// A wait that began by this time is a long one.
    cutoff: Time,
}

pub(crate) struct Process {
    /// An index in [`Graph::machines`].
    machine: usize,
    pub(crate) status: ProcessStatus,
    pub(crate) threads: Vec<Thread>,
}

/// A thread in its context.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    pub(crate) machine: &'a Subject<'a>,
    pub(crate) process: &'a Process,
    pub(crate) thread: &'a Thread,
}

impl PartialEq for Node<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.thread, other.thread)
    }
}

impl Node<'_> {
    pub(crate) fn since(self) -> Option<Time> {
        self.thread.since().map(|since| self.machine.time(since))
    }

    pub(crate) fn expectation(self) -> Option<Expectation> {
        self.machine.expectations.get(&self.process.status.job).copied()
    }

    pub(crate) fn is_sibling(self, other: Self) -> bool {
        std::ptr::eq(self.process, other.process)
    }
}

impl<'a> Graph<'a> {
    pub(crate) fn collect(machines: &'a mut [Subject<'_>], cutoff: Time) -> Self {
        let mut processes = Vec::new();
        for (index, machine) in machines.iter_mut().enumerate() {
            let mut inspection = None;
            for status in machine.kernel.processes() {
                let mut threads: Vec<_> =
                    status.threads.iter().map(|thread| Thread::new(status.pid, thread)).collect();
                // Stacks cost forks, which most processes of a healthy server are not worth.
                let needs_stacks = machine.expectations.contains_key(&status.job)
                    || runtime::hides_waits(&status)
                    || threads.iter().any(|thread| may_be_stuck(machine, thread, cutoff));
                if machine.is_suspect && needs_stacks {
                    let inspection = inspection.get_or_insert_with(|| machine.kernel.inspect());
                    threads = runtime::threads(inspection, &status);
                }
                processes.push(Process { machine: index, status, threads });
            }
        }
        Self { machines, processes, cutoff }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        self.processes.iter().flat_map(|process| {
            let machine = &self.machines[process.machine];
            process.threads.iter().map(move |thread| Node { machine, process, thread })
        })
    }

    pub(crate) fn is_long_ago(&self, time: Time) -> bool {
        time <= self.cutoff
    }

    /// The running machine at the other end of a thread's connection.
    pub(crate) fn peer(
        &self,
        node: Node<'_>,
        connection: &ConnectionStatus,
    ) -> Option<&Subject<'_>> {
        let address = connection.peer.ip().to_canonical();
        if address.is_loopback() {
            return Some(&self.machines[node.process.machine]);
        }
        self.machines.iter().find(|machine| machine.addresses.iter().any(|own| *own == address))
    }

    /// Whether a thread waits on a half-open connection: one that its peer no longer has.
    pub(crate) fn is_half_open(&self, node: Node<'_>) -> bool {
        let Some(connection) = node.thread.connection() else { return false };
        let Some(peer) = self.peer(node, connection) else { return false };
        connection.is_established
            && !peer.kernel.connections().iter().any(|other| other.is_opposite(connection))
    }

    /// The thread that must act before `node` can continue.
    pub(crate) fn blocker(&'a self, node: Node<'a>) -> Option<Node<'a>> {
        let local = || self.nodes().filter(|other| other.process.machine == node.process.machine);
        let find = |id| match id {
            ThreadId::Kernel(_) => local().find(|other| other.thread.id == id),
            ThreadId::Goroutine(_) => {
                local().find(|other| other.thread.id == id && other.is_sibling(node))
            }
        };
        match &node.thread.wait {
            Wait::Lock(lock) => match lock.holder {
                Holder::Recorded(thread) | Holder::Inferred { thread, .. } => find(thread),
                Holder::Unknown | Holder::Gone(_) => None,
            },
            Wait::Join(tid) => find(ThreadId::Kernel((*tid)?)),
            Wait::Children(pids)
            | Wait::FileLock { holders: pids, .. }
            | Wait::File(Resource::Pipe { partners: pids, .. }) => {
                sole_thread(local().filter(|other| pids.contains(&other.process.status.pid)))
            }
            Wait::File(Resource::Connection(connection)) => {
                let owners = self.processes.iter().filter(|process| {
                    connections(process.status.files.values())
                        .any(|end| end.is_established && end.is_opposite(connection))
                });
                sole_thread(owners.flat_map(|owner| {
                    self.nodes().filter(move |other| std::ptr::eq(other.process, owner))
                }))
            }
            Wait::Nothing
            | Wait::Sleep
            | Wait::Notification(_)
            | Wait::File(_)
            | Wait::Events(_) => None,
        }
    }

    /// `start`, its blocker, the blocker of that, and so on, without repeating a thread.
    pub(crate) fn chain(&'a self, start: Node<'a>) -> Vec<Node<'a>> {
        let mut chain = Vec::new();
        let mut next = Some(start);
        while let Some(node) = next
            && !chain.contains(&node)
        {
            chain.push(node);
            next = self.blocker(node);
        }
        chain
    }
}

/// Judges by the kernel's view alone.
fn may_be_stuck(machine: &Subject<'_>, thread: &Thread, cutoff: Time) -> bool {
    let awaits_clients =
        matches!(thread.wait, Wait::Events(_) | Wait::File(Resource::Listener { .. }))
            && thread.connection().is_none();
    !awaits_clients && thread.since().is_some_and(|since| machine.time(since) <= cutoff)
}

fn sole_thread<'a>(mut nodes: impl Iterator<Item = Node<'a>>) -> Option<Node<'a>> {
    let first = nodes.next()?;
    // The graph leaves out the helper threads of some runtimes, so ask the kernel too.
    let is_alone = nodes.next().is_none() && first.process.status.threads.len() == 1;
    is_alone.then_some(first)
}
