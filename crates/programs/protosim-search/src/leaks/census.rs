//! Counts the resources that the servers hold at one moment.

use std::collections::BTreeMap;

use protosim_cluster::Branch;
use protosim_cluster::config::HealthProperty;
use protosim_engine::engine::NodeIndex;
use protosim_hangs::Goroutine;
use protosim_kernel::{FileKind, ProcessUsage};

use crate::health::servers;

/// A kind of resource. Each may own those after it: a process has threads, and a thread has a stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    Processes,
    Zombies,
    Connections {
        port: u16,
    },
    AcceptedConnections,
    Goroutines,
    Threads,
    Sockets,
    Pipes,
    Files,
    OtherDescriptors,
    /// In bytes.
    Memory,
}

impl Resource {
    const fn of_file(kind: FileKind) -> Self {
        match kind {
            FileKind::Outgoing(peer) => Self::Connections { port: peer.port() },
            FileKind::Incoming => Self::AcceptedConnections,
            FileKind::Socket => Self::Sockets,
            FileKind::Pipe => Self::Pipes,
            FileKind::File => Self::Files,
            FileKind::Other => Self::OtherDescriptors,
        }
    }

    pub(super) fn property(self) -> HealthProperty {
        if self == Self::Memory {
            HealthProperty::NoMemoryLeak
        } else {
            HealthProperty::NoResourceLeak
        }
    }

    /// Whether a healthy server needs more of it as it stores more data.
    pub(super) const fn grows_with_data(self) -> bool {
        matches!(self, Self::Memory | Self::Files)
    }
}

/// The amount of each resource on each server under test.
#[derive(Clone, Debug, Default)]
pub(super) struct Census(BTreeMap<(Resource, NodeIndex), u64>);

impl Census {
    pub(super) fn take(branch: &mut Branch) -> Self {
        let mut census = Self::default();
        for node in servers::under_test(branch.config()).iter() {
            for process in processes(branch, node) {
                census.add(Resource::Memory, node, process.memory);
                for (resource, _) in holdings(&process) {
                    census.add(resource, node, 1);
                }
            }
            census.add(Resource::Goroutines, node, goroutines(branch, node).len() as u64);
        }
        census
    }

    fn add(&mut self, resource: Resource, node: NodeIndex, amount: u64) {
        *self.0.entry((resource, node)).or_default() += amount;
    }

    pub(super) fn get(&self, resource: Resource, node: NodeIndex) -> u64 {
        self.0.get(&(resource, node)).copied().unwrap_or(0)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = (Resource, NodeIndex)> {
        self.0.keys().copied()
    }
}

pub(super) fn processes(branch: &Branch, node: NodeIndex) -> Vec<ProcessUsage> {
    branch.world().process(node).map(servers::processes).unwrap_or_default()
}

/// The process itself, its threads and its descriptors, each with the kernel's number for it.
pub(super) fn holdings(process: &ProcessUsage) -> Vec<(Resource, u64)> {
    let itself = if process.is_zombie { Resource::Zombies } else { Resource::Processes };
    let mut all = vec![(itself, u64::from(process.pid))];
    all.extend(process.threads.keys().map(|tid| (Resource::Threads, u64::from(*tid))));
    all.extend(process.files.iter().map(|(serial, kind)| (Resource::of_file(*kind), *serial)));
    all
}

pub(super) fn goroutines(branch: &mut Branch, node: NodeIndex) -> Vec<Goroutine> {
    let jobs = branch.world().process(node).map(servers::services).unwrap_or_default();
    branch.kernel(node).map(|kernel| protosim_hangs::goroutines(kernel, &jobs)).unwrap_or_default()
}
