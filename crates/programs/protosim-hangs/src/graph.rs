//! The wait-for graph of a cluster.
//!
//! A thread has an edge only if one particular thread must act before it can continue: the holder
//! of its lock, the thread that it joins, or a single-threaded process at the other end of its pipe
//! or connection. So no thread has more than one edge, and a cycle without a timeout is a deadlock.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use protosim_engine::engine::Time;
use protosim_kernel::{ConnectionStatus, Job, ProcessStatus, Resource};

use crate::thread::{Holder, Thread, ThreadId, Wait, connections};
use crate::{Expectation, Subject, runtime};

pub(crate) struct Graph<'a> {
    machines: Vec<MachineStatus<'a>>,
    processes: Vec<Process>,
    /// A wait that began by this time is a long one.
    cutoff: Time,
}

/// A [`Subject`] as plain data, so that the analysis does not need a running kernel.
pub(crate) struct MachineStatus<'a> {
    pub(crate) name: &'a str,
    pub(crate) group: &'a str,
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) is_suspect: bool,
    pub(crate) expectations: BTreeMap<Job, Expectation>,
    pub(crate) clock_offset: i128,
    /// All of the machine's TCP connections, including those that no process has open.
    pub(crate) connections: Vec<ConnectionStatus>,
}

impl<'a> MachineStatus<'a> {
    fn of(subject: &Subject<'a>) -> Self {
        Self {
            name: subject.name,
            group: subject.group,
            addresses: subject.addresses.clone(),
            is_suspect: subject.is_suspect,
            expectations: subject.expectations.clone(),
            clock_offset: subject.clock_offset,
            connections: subject.kernel.connections(),
        }
    }

    /// Converts a reading of its monotonic clock. Anything before the run becomes zero.
    pub(crate) fn time(&self, monotonic: u64) -> Time {
        Time::from_ns(u64::try_from(i128::from(monotonic) - self.clock_offset).unwrap_or(0))
    }
}

pub(crate) struct Process {
    /// An index in [`Graph::machines`].
    pub(crate) machine: usize,
    pub(crate) status: ProcessStatus,
    pub(crate) threads: Vec<Thread>,
}

/// A thread in its context.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    pub(crate) machine: &'a MachineStatus<'a>,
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
    pub(crate) const fn new(
        machines: Vec<MachineStatus<'a>>,
        processes: Vec<Process>,
        cutoff: Time,
    ) -> Self {
        Self { machines, processes, cutoff }
    }

    pub(crate) fn collect(subjects: &mut [Subject<'a>], cutoff: Time) -> Self {
        let machines: Vec<_> = subjects.iter().map(MachineStatus::of).collect();
        let mut processes = Vec::new();
        for (index, subject) in subjects.iter_mut().enumerate() {
            let machine = &machines[index];
            let mut inspection = None;
            for status in subject.kernel.processes() {
                let mut threads: Vec<_> =
                    status.threads.iter().map(|thread| Thread::new(status.pid, thread)).collect();
                // Stacks cost forks, which most processes of a healthy server are not worth.
                let needs_stacks = machine.expectations.contains_key(&status.job)
                    || runtime::hides_waits(&status)
                    || threads.iter().any(|thread| may_be_stuck(machine, thread, cutoff));
                if machine.is_suspect && needs_stacks {
                    let inspection = inspection.get_or_insert_with(|| subject.kernel.inspect());
                    threads = runtime::threads(inspection, &status);
                }
                processes.push(Process { machine: index, status, threads });
            }
        }
        Self::new(machines, processes, cutoff)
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
    ) -> Option<&MachineStatus<'_>> {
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
            && !peer.connections.iter().any(|other| other.is_opposite(connection))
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
fn may_be_stuck(machine: &MachineStatus<'_>, thread: &Thread, cutoff: Time) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{graph, held_by, server, thread, tids};

    fn first_chain(processes: impl IntoIterator<Item = Process>) -> Vec<u32> {
        let graph = graph(processes);
        tids(&graph.chain(graph.nodes().next().unwrap()))
    }

    #[test]
    fn chain_follows_joins_and_locks_on_its_own_machine() {
        let waiters =
            server([thread(1, Wait::Join(Some(2)), "main"), thread(2, held_by(3), "take")]);
        let same_id = server([thread(3, held_by(4), "main"), thread(4, Wait::Sleep, "nap")]);
        let holder = server([thread(3, Wait::Sleep, "main")]);
        assert_eq!(first_chain([waiters, same_id.on_db(), holder]), [1, 2, 3]);
    }

    #[test]
    fn process_is_a_blocker_only_if_it_has_a_single_thread() {
        let parent = || server([thread(1, Wait::Children(vec![2]), "main")]);
        let child = || server([2, 3].map(|tid| thread(tid, Wait::Sleep, "nap")));
        assert_eq!(first_chain([parent(), server([thread(2, Wait::Sleep, "nap")])]), [1, 2]);
        assert_eq!(first_chain([parent(), child()]), [1]);

        let mut with_hidden_thread = child();
        with_hidden_thread.threads.pop();
        assert_eq!(first_chain([parent(), with_hidden_thread]), [1]);
    }
}
