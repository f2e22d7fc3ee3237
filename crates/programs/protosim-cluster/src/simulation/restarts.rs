//! Finds out which trusted servers keep their data through an orderly restart.
//!
//! A restart clears what applications tend to take for granted, such as cached scripts and prepared
//! statements. But a trusted server must not lose its data, and some hold it only in memory. So a
//! fork of the calm run restarts it. It qualifies if it syncs a file and exits when it is asked to
//! stop, and then starts again and reads a file that it has changed since the boot.

use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use protosim_engine::faults::Fault;
use protosim_engine::run::Ended;

use super::branch::Branch;
use super::run::Simulation;
use crate::config::Config;
use crate::machine::{Event, Node};
use crate::observer::{Alert, Observer, RunEvent};

/// The machines that have synced a file.
#[derive(Clone, Debug, Default)]
struct Syncs(NodeSet);

impl Observer for Syncs {
    fn observe(&mut self, _: Time, event: &RunEvent<'_>) -> Option<Alert> {
        if let RunEvent::Machine { node, event: Event::Syncing(_), .. } = *event {
            self.0.insert(node);
        }
        None
    }
}

impl Simulation {
    /// Returns those of the [candidates](Config::restart_candidates) that qualify.
    pub(super) fn test_restarts(&mut self) -> NodeSet {
        let candidates = self.config().restart_candidates();
        if candidates.is_empty() {
            return NodeSet::EMPTY;
        }
        let mut branch = self.branch();
        let result = stop(&mut branch, candidates).and_then(|saved| start(&mut branch, saved));
        result.unwrap_or_else(|reason| {
            tracing::debug!(
                ?reason,
                "the test of restarts has no result: no trusted server restarts"
            );
            NodeSet::EMPTY
        })
    }
}

/// Asks these servers to stop. Returns those that sync a file, and exit within their grace period.
fn stop(branch: &mut Branch, servers: NodeSet) -> Result<NodeSet, Ended> {
    let Config { names, machines, .. } = branch.config();
    let names = *names;
    let grace = servers.iter().filter_map(|node| machines[node.index()].grace).min();
    for node in NodeIndex::first(names.servers) {
        if servers.contains(node) {
            branch.inject(&Fault::terminate(names.name(node)));
        } else {
            // It would spend the time on retries and restarts.
            branch.inject(&Fault::Pause { node: names.name(node) });
        }
    }

    let Syncs(synced) = branch.record(Syncs::default(), grace.unwrap_or_default().percent(90))?;
    let has_exited = |node: &NodeIndex| !machine(branch, *node).supervisor().is_stopping();
    Ok(synced.intersection(servers).iter().filter(has_exited).collect())
}

/// Starts these servers again. Returns those that become ready, and have read their data.
fn start(branch: &mut Branch, servers: NodeSet) -> Result<NodeSet, Ended> {
    let timeout = branch.config().timeout;
    let age = branch.world().now().since(Time::ZERO);
    let mut ends_of_boot = Vec::new();
    for node in servers.iter() {
        branch.kernel(node).expect("it has power").begin_footprint();
        branch.start(node);
        // A kernel's clocks stand still between its steps, and it has just made one.
        let realtime = branch.kernel(node).expect("it has power").clocks().realtime;
        ends_of_boot.push((node, realtime - age.as_ns()));
    }

    let deadline = branch.world().now().plus(branch.config().recovery_timeout());
    let is_ready = |branch: &Branch, node| machine(branch, node).supervisor().is_ready();
    loop {
        // A server may open its port before it loads its data.
        branch.run_for(timeout)?;
        if servers.iter().all(|node| is_ready(branch, node)) || branch.world().now() >= deadline {
            break;
        }
    }

    let mut loaded = NodeSet::EMPTY;
    for (node, end_of_boot) in ends_of_boot {
        let (footprint, _) = branch.kernel(node).expect("it has power").end_footprint();
        if footprint.has_read_file_changed_since(end_of_boot) && is_ready(branch, node) {
            loaded.insert(node);
        }
    }
    Ok(loaded)
}

fn machine(branch: &Branch, node: NodeIndex) -> &Node {
    branch.world().view().latest(node)
}
