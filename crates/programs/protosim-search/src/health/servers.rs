//! Which machines and processes are judged.

use protosim_cluster::config::{Config, HealthProperty};
use protosim_cluster::machine::{Node, Purpose};
use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_kernel::{Job, ProcessUsage};

/// The servers that are not trusted dependencies.
pub(crate) fn under_test(config: &Config) -> NodeSet {
    let mut nodes = NodeSet::EMPTY;
    for (node, server) in NodeIndex::first(config.names.servers).zip(config.servers()) {
        if !server.is_trusted {
            nodes.insert(node);
        }
    }
    nodes
}

/// The servers that must have `property`.
pub(crate) fn held_to(config: &Config, property: HealthProperty) -> NodeSet {
    if config.health.contains(&property) { under_test(config) } else { NodeSet::EMPTY }
}

/// The jobs of a machine's `run` commands. Each restart creates new ones.
pub(crate) fn services(node: &Node) -> Vec<Job> {
    let supervisor = node.supervisor();
    let count = supervisor.config.run.len().max(supervisor.config.upgrade.len());
    (0..count).filter_map(|index| supervisor.job(Purpose::Service(index))).collect()
}

/// The processes of those jobs. Health checks and the commands of workloads are not among them.
pub(crate) fn processes(node: &Node) -> Vec<ProcessUsage> {
    let jobs = services(node);
    let mut processes = node.kernel().usage();
    processes.retain(|process| jobs.contains(&process.job));
    processes
}
