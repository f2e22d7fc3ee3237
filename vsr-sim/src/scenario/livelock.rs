//! Replicas that keep each other busy after the faults have stopped, and serve no client.
//!
//! The time limits of a phase would notice that too, but only after millions of events.

use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::run::{Ended, FindingKind};

use super::phases::Run;

/// More packets than a replica needs for each other node between two heartbeats, and for each entry
/// or piece of a checkpoint that it has to pass on.
const PACKETS_MAX: u64 = 20;

/// The counters of a run when a client last got a result.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastResult {
    results: Option<u64>,
    at: Time,
    packets: u64,
}

impl Run<'_> {
    pub(super) fn refuse_livelock(&mut self) -> Result<(), Ended> {
        let (cluster, at) = (&self.driver.scenario.cluster, self.driver.world.now());
        let packets = self.monitor().sent_by(NodeSet::first(cluster.replicas));
        let results = Some(self.monitor().requests());
        if self.last_result.results != results {
            self.last_result = LastResult { results, at, packets };
        }
        let (since, sent) = (self.last_result.at, packets - self.last_result.packets);
        let heartbeats = at.since(since).as_ns() / cluster.timeouts.send_commit.as_ns();
        let replicas = u64::from(cluster.replicas);
        let each = PACKETS_MAX * replicas * (replicas + u64::from(cluster.clients));
        // The size of the state is expensive to know.
        if sent <= each * (heartbeats + 1)
            || sent <= each * (heartbeats + self.environment().operations)
        {
            return Ok(());
        }
        let message = format!(
            "The replicas keep each other busy.\n\nthey have sent {sent} packets since {since}, and \
             no client has got a result"
        );
        self.broken(FindingKind::NoProgress, "no-livelock", message)
    }
}
