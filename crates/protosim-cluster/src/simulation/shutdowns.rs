//! Finds out which trusted servers keep their data through an orderly restart.
//!
//! A restart clears what applications tend to take for granted, such as cached scripts and prepared
//! statements. But a trusted server must not lose its data, and some hold it only in memory. One
//! that syncs a file when it is asked to stop is taken to have saved it.

use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use protosim_engine::faults::Fault;

use super::run::Simulation;
use crate::config::{Config, FaultKind};
use crate::machine::Event;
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

/// The trusted servers that only this test can qualify for restarts.
fn candidates(config: &Config) -> NodeSet {
    let is_candidate = |node: &NodeIndex| {
        let server = &config.machines[node.index()];
        server.is_trusted
            && config.faults.kinds.contains(&FaultKind::Terminate)
            && !server.faults.contains(&FaultKind::Terminate)
            && !server.spared.contains(&FaultKind::Terminate)
    };
    NodeIndex::first(config.names.servers).filter(is_candidate).collect()
}

impl Simulation {
    /// Stops those servers in a fork, and returns the ones that save their data.
    pub(super) fn test_shutdowns(&mut self) -> NodeSet {
        let config = self.cluster.config.clone();
        let candidates = candidates(&config);
        let graces = candidates.iter().filter_map(|node| config.machines[node.index()].grace);
        let Some(grace) = graces.max() else { return NodeSet::EMPTY };

        let mut branch = self.branch();
        for node in NodeIndex::first(config.names.servers) {
            let name = config.names.name(node);
            // The others would spend the time on retries and restarts.
            branch.inject(&if candidates.contains(node) {
                Fault::terminate(name)
            } else {
                Fault::Pause { node: name }
            });
        }
        let Syncs(synced) = branch.record(Syncs::default(), grace).unwrap_or_default();
        synced.intersection(candidates)
    }
}
