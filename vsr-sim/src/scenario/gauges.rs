//! What a replica says about itself must be true: a server decides by it whether it is ready, and
//! an operator whether the next one may stop.

use protosim_engine::engine::Span;
use protosim_engine::run::{Ended, FindingKind};
use vsr_core::Replica;
use vsr_core::checkpoint::Checkpoint;
use vsr_core::client_table::ClientTable;
use vsr_core::io::Status;
use vsr_core::number::{ClusterId, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;

use super::phases::Run;
use super::verdict::state_of;
use crate::cluster::bootstrap;
use crate::cluster::node::node_of;
use crate::cluster::recorded::Recorded;
use crate::cluster::service::{AnyService, Machine};

/// Takes a backup. Its snapshot costs the replica no time, so that the run goes on unchanged.
fn backup_of(replica: &Replica<Recorded<Machine>>) -> Option<Checkpoint> {
    let backup = replica.copy_state();
    replica.state_machine().take_snapshot_size();
    backup
}

impl Run<'_> {
    /// Checks all replicas, in whatever state the faults have left them.
    pub(super) fn check_gauges(&mut self, service: &AnyService) -> Result<(), Ended> {
        let cluster = &self.driver.scenario.cluster;
        let own = cluster.configuration().replicas().filter(|it| cluster.foreign != Some(it.get()));
        self.refuse_untrue(own, |run, me| run.untrue_at_any_time(service, me))
    }

    /// Checks the core, which is idle and has executed all operations.
    pub(super) fn check_idle_gauges(&mut self) -> Result<(), Ended> {
        self.refuse_untrue(self.core_replicas().iter(), Self::untrue_while_idle)
    }

    fn refuse_untrue(
        &mut self,
        mut replicas: impl Iterator<Item = ReplicaIndex>,
        untrue: impl Fn(&Self, ReplicaIndex) -> Option<&'static str>,
    ) -> Result<(), Ended> {
        let Some((me, what)) = replicas.find_map(|me| Some((me, untrue(self, me)?))) else {
            return Ok(());
        };
        let message = format!("A replica says something untrue about itself.\n\n{me}: {what}");
        self.driver.fail(FindingKind::Safety, "gauges", what.to_owned(), message)
    }

    fn untrue_at_any_time(&self, service: &AnyService, me: ReplicaIndex) -> Option<&'static str> {
        let replica = self.replica(node_of(me))?.replica();
        let is_starting = replica.status() == Status::Recovering;
        let has_no_vote = is_starting
            || replica.halted().is_some()
            || !self.monitor().checkers().has_named_disk(me);
        if has_no_vote && replica.votes() {
            return Some("it votes");
        }
        let backup = backup_of(replica)?;
        let mut restored = service.machine();
        backup.restore(&mut ClientTable::default(), &mut restored);
        let is_same = backup.op() == replica.commit()
            && state_of(&restored) == state_of(replica.state_machine().service());
        (is_starting || !is_same).then_some("its backup: `restore` does not return to its state")
    }

    fn untrue_while_idle(&self, me: ReplicaIndex) -> Option<&'static str> {
        let (cluster, checkers) = (&self.driver.scenario.cluster, self.monitor().checkers());
        let replica = self.replica(node_of(me))?.replica();
        if replica.commit() != checkers.committed() || self.is_joining(node_of(me)) {
            return None;
        }
        let members = ReplicaSet::of(|it| it.get() < cluster.replicas && !checkers.is_removed(it));
        let ancestor = cluster.restored.map_or(ClusterId::NONE, |_| bootstrap::root().cluster);
        let is_damaged = self.monitor().disk_health().is_damaged(node_of(me));
        [
            (replica.votes() || replica.halted().is_some(), "it has no vote"),
            (replica.sessions() == checkers.sessions(), "the number of its sessions"),
            (replica.members() == members || is_damaged, "its members"),
            (replica.ancestor() == ancestor, "the cluster that its own has replaced"),
            (backup_of(replica).is_some() || is_damaged, "it has no state for a backup"),
        ]
        .into_iter()
        .find_map(|(is_true, what)| (!is_true).then_some(what))
        .or_else(|| self.untrue_clock(me))
    }

    /// An idle backup hears its primary all the time, so it knows that clock.
    fn untrue_clock(&self, me: ReplicaIndex) -> Option<&'static str> {
        let (scenario, world) = (self.driver.scenario, &self.driver.world);
        let replica = self.replica(node_of(me))?.replica();
        let primary = scenario.cluster.configuration().primary(replica.view());
        let has_steady_clocks = scenario.clock.skew_ppm == 0 && scenario.steps.is_empty();
        if !has_steady_clocks {
            return None;
        }
        if primary == me {
            // No entry is later than the fastest clock.
            let most = scenario.clock.wall_offset.times(2).plus(Span::from_ms(1_000));
            let is_true = replica.log_time_ahead().as_ns() <= most.as_ns();
            return (!is_true).then_some("the distance of its log from the clocks");
        }
        let wall = |replica| i128::from(world.wall_time(node_of(replica)).as_ns());
        let (real, network) = (wall(primary) - wall(me), &scenario.network);
        let delay = i128::from(network.latency.plus(network.jitter).plus(network.tail).as_ns());
        let is_true = |offset| (real - 2 * delay - 1_000_000..=real + 1_000_000).contains(&offset);
        (!replica.clock_offset(primary).is_some_and(is_true)).then_some("the clock of its primary")
    }
}
