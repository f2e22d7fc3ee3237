//! The phase that measures the cost of requests, and compares it with a run without faults.

use super::comparison::{Comparison, Cost};
use crate::scenario::Scenario;
use crate::scenario::phases::{LATE_REQUESTS, Run};
use protosim_engine::engine::Span;
use protosim_engine::run::{Ended, FindingKind};

/// How many times the cost without faults a recovered cluster may need. In 197 drawn runs, the core
/// sent at most 1.35 times the packets.
const FACTOR: u64 = 2;

impl Run<'_> {
    /// Clients send a few more requests to the idle cluster, which then becomes idle again.
    pub(in crate::scenario) fn compare_cost(&mut self) -> Result<(), Ended> {
        if matches!(self.comparison, Comparison::None) {
            return Ok(());
        }
        self.begin_phase("the cost of requests is measured");
        let slow_requests_end = self.requests_end();
        while self.driver.world.now() < slow_requests_end {
            self.look_on()?;
        }
        let (now, core, environment) =
            (self.driver.world.now(), self.core_replicas(), self.environment());
        self.monitor_mut().checkers_mut().begin_liveness(now, core, &environment);
        let sent = self.monitor().sent_by(self.core);
        let earlier_retries = self.retries_of_unhealed();
        self.driver.assign_late(LATE_REQUESTS);
        while !self.driver.clients_are_done() {
            self.driver.assign();
            self.look_on()?;
            self.refuse_overdue("clients-finish", "a client waits for a recovered cluster")?;
        }
        let cost = Cost {
            packets: self.monitor().sent_by(self.core) - sent,
            time: self.driver.world.now().since(now),
        };
        let retries = self.retries_of_unhealed() - earlier_retries;
        match self.comparison {
            Comparison::With(reference) => self.refuse_expensive(cost, reference, retries)?,
            Comparison::None | Comparison::Measure => self.cost = Some(cost),
        }
        self.idle()
    }

    /// The core may reply to each of the `retries`: see [`Self::retries_of_unhealed`].
    fn refuse_expensive(&mut self, cost: Cost, reference: Cost, retries: u64) -> Result<(), Ended> {
        let cluster = &self.driver.scenario.cluster;
        // The pauses of clients and the longest delays are random.
        let Scenario { workload, network, disk, .. } = self.driver.scenario;
        let pause = workload.map_or(Span::ZERO, |workload| workload.think_max);
        let pause = pause.plus(network.tail.times(2)).plus(disk.tail);
        // So is batching. Each request may need an entry of its own, which takes two writes.
        let pause = pause.plus(disk.write_latency.times(2 * u64::from(cluster.clients)));
        let time_max = reference
            .time
            .times(FACTOR)
            .plus(cluster.timeouts.suspect_primary.times(2))
            .plus(pause.times(LATE_REQUESTS.into()));
        // Heartbeats continue while a client waits, and each is answered.
        let heartbeats = cost.time.as_ns() / cluster.timeouts.send_commit.as_ns() + 1;
        let packets_max =
            reference.packets * FACTOR + 2 * heartbeats * u64::from(cluster.replicas - 1) + retries;
        if cost.packets <= packets_max && cost.time <= time_max {
            return Ok(());
        }
        let message = format!(
            "Requests cost much more than before the faults, although the cluster has recovered.\n\n\
             {} packets in {}, without faults {} packets in {}\nat most {packets_max} packets in \
             {time_max} are expected",
            cost.packets, cost.time, reference.packets, reference.time,
        );
        self.broken(FindingKind::Cost, "cost-after-faults", message)
    }
}
