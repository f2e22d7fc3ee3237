//! The phases of a run. Safety: faults happen. Liveness: the faults have stopped. Idle: the clients
//! have stopped too. Joining: replicas with another disk are healed as well.

use crate::Vsr;
use vsr_core::io::Status;
use vsr_core::number::ViewNumber;
use vsr_core::quorum::ReplicaSet;

use super::cost::comparison::{Comparison, Cost};
use super::livelock::LastResult;
use super::progress::Obstacle;
use super::{Scenario, Watched};
use crate::checkers::Environment;
use crate::cluster::monitor::Monitor;
use crate::cluster::node::{Node, node_of};
use crate::cluster::replica::ReplicaNode;
use crate::cluster::service::AnyService;
use protosim_engine::engine::node::{NodeIndex, NodeSet};
use protosim_engine::engine::time::Time;
use protosim_engine::run::{CoreDraw, Driver, Ended, FindingKind, Healing, Notice, QUIET_TIMEOUTS};

/// Operations that each client requests after the faults have stopped.
pub const LATE_REQUESTS: u32 = 2;

/// A run in progress.
pub(super) struct Run<'a> {
    pub(super) driver: Driver<'a, Vsr>,
    /// The replicas that must make progress once the faults have stopped.
    pub(super) core: NodeSet,
    /// Whether the faults have stopped.
    pub(super) is_healed: bool,
    /// Whether the faults have left enough for a correct cluster to make progress.
    pub(super) must_progress: bool,
    /// The replicas that halted because of their disks, and the times of their restarts.
    pub(super) pending_restarts: Vec<(Time, NodeIndex)>,
    pub(super) comparison: Comparison,
    pub(super) last_result: LastResult,
    /// The measured cost of a run without faults.
    pub(super) cost: Option<Cost>,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        service: &'a AnyService,
        world: &'a mut Watched,
        until: Option<Time>,
        comparison: Comparison,
    ) -> Self {
        // No crash is withheld. A cluster without a quorum stops, and continues afterwards.
        let driver = Driver::new(scenario, service, world, scenario.cluster.replicas.into(), until);
        let core = NodeSet::first(scenario.cluster.replicas);
        Self {
            driver,
            core,
            is_healed: false,
            must_progress: true,
            pending_restarts: Vec::new(),
            comparison,
            last_result: LastResult::default(),
            cost: None,
        }
    }

    /// Runs all phases.
    pub(super) fn phases(&mut self, service: &AnyService) -> Result<(), Ended> {
        self.safety()?;
        self.salvage(service, "salvage after faults")?;
        self.check_gauges(service)?;
        self.vouch_for_disks();
        let healing = self.heal()?;
        if let Some(obstacle) = self.excuse() {
            return self.run_without_progress(obstacle);
        }
        self.load()?;
        self.liveness(&healing)?;
        self.idle()?;
        self.compare_cost()?;
        self.salvage(service, "salvage")?;
        self.check_idle_gauges()?;
        self.joining()?;
        self.wrong_state()?;
        self.prepare_epilogue()
    }

    pub(super) const fn monitor(&self) -> &Monitor {
        self.driver.world.monitor()
    }

    pub(super) const fn monitor_mut(&mut self) -> &mut Monitor {
        self.driver.world.monitor_mut()
    }

    pub(super) fn replica(&self, node: NodeIndex) -> Option<&ReplicaNode> {
        self.driver.world.process(node).and_then(Node::replica)
    }

    pub(super) fn begin_phase(&mut self, name: &str) {
        self.driver.notify(Notice::PhaseBegins(name));
    }

    /// Runs the workload and the steps of the scenario until they are done or the time is up.
    fn safety(&mut self) -> Result<(), Ended> {
        self.driver.boot()?;
        while self.driver.has_faults_left() {
            self.driver.run_faults()?;
            self.handle_halted()?;
        }
        self.driver.refuse_unfired()?;
        self.refuse_needless_view_changes()
    }

    /// Stops the faults and heals a random quorum of replicas. All other replicas stay broken:
    /// isolated, unable to receive, or unable to send.
    fn heal(&mut self) -> Result<Healing, Ended> {
        let replicas = self.driver.scenario.cluster.replicas;
        self.is_healed = true;
        self.core = self.draw_core();
        loop {
            let healing = Healing::new(replicas, self.core).with_one_way_cuts(self.driver.seed());
            self.driver.heal(&healing);
            if self.may_cause(Obstacle::TooFewVotes) {
                self.wait_for_starting_replicas()?;
            }
            if self.excuse().is_none() {
                return Ok(healing);
            }
            // A start may recover less than the disk seemed to have, and then needs other replicas.
            let larger = self.core.union(self.draw_core());
            if larger == self.core {
                return Ok(healing);
            }
            self.core = larger;
        }
    }

    fn draw_core(&self) -> NodeSet {
        let cluster = &self.driver.scenario.cluster;
        let quorums = cluster.configuration().quorums();
        let quorum = usize::from(quorums.view_change().max(quorums.replication()));
        let mut draw = CoreDraw::new(self.driver.seed(), cluster.replicas, quorum + self.spares());
        let heals_learners = draw.stream.chance_ppm(500_000);
        self.core_of(&draw.order, draw.size, heals_learners)
    }

    /// The replicas of the core.
    pub(super) fn core_replicas(&self) -> ReplicaSet {
        ReplicaSet::of(|replica| self.core.contains(node_of(replica)))
    }

    /// The worst delays after the faults have stopped.
    pub(super) fn environment(&self) -> Environment {
        let Scenario { network, disk, cluster, clock, .. } = self.driver.scenario;
        let sectors = cluster.configuration().prepare_slot_size().div_ceil(4_096) + 1;
        let disk_delay = disk.jitter.plus(disk.sector_latency.times(sectors)).plus(disk.tail);
        let write_latency = disk.write_latency.plus(disk_delay);
        Environment {
            packet_delay: network.latency.plus(network.jitter),
            write_latency: write_latency.max(self.requests_end().since(self.driver.world.now())),
            read_latency: disk.read_latency.plus(disk_delay),
            clock_slow_ppm: clock.skew_ppm.into(),
            clients: cluster.clients.into(),
            // A full log, and the pieces of a checkpoint.
            operations: u64::from(cluster.slots) + 64 + self.state_size() / 2_048,
        }
    }

    /// When the last read or write under way in the core completes. It may have started on a slow
    /// disk.
    pub(super) fn requests_end(&self) -> Time {
        let (disk, now) = (self.driver.world.disk(), self.driver.world.now());
        self.core.iter().map(|node| disk.requests_end(now, node)).max().unwrap_or(now)
    }

    /// The core must answer all outstanding requests and some new ones, and agree on a view.
    fn liveness(&mut self, healing: &Healing) -> Result<(), Ended> {
        self.begin_phase(&healing.describe("faults have stopped", self.driver.scenario.names()));
        let (now, core, environment) =
            (self.driver.world.now(), self.core_replicas(), self.environment());
        self.monitor_mut().checkers_mut().begin_liveness(now, core, &environment);
        let late = if self.driver.scenario.workload.is_some() { LATE_REQUESTS } else { 0 };
        let answered = self.monitor().requests();
        self.driver.assign_late(late);
        loop {
            self.driver.assign();
            self.look_on()?;
            if self.driver.clients_are_done() && self.monitor().checkers().is_settled() {
                if late > 0 && self.monitor().requests() == answered {
                    // A client that has given up all its requests is done too.
                    let message =
                        "no client has received a reply since the faults stopped".to_owned();
                    return self.broken(FindingKind::NoProgress, "clients-answered", message);
                }
                return Ok(());
            }
            self.refuse_overdue("clients-finish", "a client has not finished its script")?;
        }
    }

    /// The idle phase: without client traffic, the core must agree on one log, execute all of it,
    /// and stay in its view.
    pub(super) fn idle(&mut self) -> Result<(), Ended> {
        self.begin_phase("clients have stopped");
        let (now, core, environment) =
            (self.driver.world.now(), self.core_replicas(), self.environment());
        self.monitor_mut().checkers_mut().begin_idle(now, core, &environment);
        let quiet = self.driver.scenario.cluster.timeouts.suspect_primary.times(QUIET_TIMEOUTS);
        let mut views_before = self.monitor().view_changes();
        let mut since = now;
        // When the core was first seen at rest, and the packets and retries until then.
        let mut at_rest = None;
        let mut churns = 0;
        loop {
            let core = self.core;
            self.look_on()?;
            let now = self.driver.world.now();
            if core != self.core
                || !self.monitor().checkers().is_settled()
                || self.core_view().is_none()
            {
                since = now;
                at_rest = None;
                self.refuse_overdue("idle-settles", "the core is not normal in one view")?;
            } else {
                at_rest.get_or_insert_with(|| {
                    (now, self.monitor().sent_by(self.core), self.retries_of_unhealed())
                });
            }
            let views = self.monitor().view_changes();
            if views != views_before {
                (views_before, since) = (views, now);
                churns += 1;
            }
            if churns > u32::from(self.driver.scenario.cluster.replicas) + 2 {
                let message = format!("the idle cluster changed its view {churns} times");
                return self.broken(FindingKind::NoProgress, "no-churn", message);
            }
            if now.since(since) >= quiet
                && let Some((rests_since, sent_before, retries_before)) = at_rest
            {
                let sent = self.monitor().sent_by(self.core) - sent_before;
                let retries = self.retries_of_unhealed() - retries_before;
                return self.refuse_idle_chatter(rests_since, sent, retries);
            }
        }
    }

    /// The cluster must accept the disk of each replica that does not vote yet.
    fn joining(&mut self) -> Result<(), Ended> {
        let configuration = self.driver.scenario.cluster.configuration();
        let is_joining = |run: &Self, node: NodeIndex| {
            let has_halted = |it: &ReplicaNode| it.replica().halted().is_some();
            run.is_joining(node) && !run.replica(node).is_some_and(has_halted)
        };
        let nodes = NodeIndex::first(configuration.replica_count);
        let joining: NodeSet = nodes.filter(|node| is_joining(self, *node)).collect();
        if joining.is_empty() {
            return Ok(());
        }
        self.heal_too(joining, "joining replicas are healed");
        while joining.iter().any(|node| is_joining(self, node)) {
            self.look_on()?;
            self.refuse_overdue("disk-accepted", "the cluster does not accept a new disk")?;
        }
        Ok(())
    }

    /// A replica whose checkpoint differs from that of the core must halt, or get a correct one.
    fn wrong_state(&mut self) -> Result<(), Ended> {
        let Some(wrong) = self.driver.scenario.cluster.wrong_state else { return Ok(()) };
        let node = NodeIndex::new(wrong.replica);
        let goes_on = |run: &Self| {
            run.has_wrong_checkpoint(node)
                && run.replica(node).is_some_and(|it| it.replica().halted().is_none())
        };
        if goes_on(self) {
            self.heal_too([node].into_iter().collect(), "the replica with a wrong state is healed");
        }
        while goes_on(self) {
            self.look_on()?;
            let message = format!(
                "r{} goes on, although its checkpoint differs from that of a majority",
                wrong.replica
            );
            self.refuse_overdue("wrong-state-noticed", &message)?;
        }
        Ok(())
    }

    /// Begins another idle phase, in which the core reaches `others`.
    pub(super) fn heal_too(&mut self, others: NodeSet, phase: &str) {
        let replicas = self.driver.scenario.cluster.replicas;
        self.driver.heal(&Healing::new(replicas, self.core.union(others)));
        self.begin_phase(phase);
        let (now, core, environment) =
            (self.driver.world.now(), self.core_replicas(), self.environment());
        self.monitor_mut().checkers_mut().begin_idle(now, core, &environment);
    }

    /// Runs a little longer, then checks what is overdue.
    pub(super) fn look_on(&mut self) -> Result<(), Ended> {
        self.driver.run_on()?;
        self.handle_halted()?;
        self.refuse_livelock()?;
        let now = self.driver.world.now();
        let monitor = self.monitor_mut();
        monitor.checkers_mut().check_overdue(now);
        if monitor.finding().is_some() { Err(Ended::Violation) } else { Ok(()) }
    }

    /// Fails the run if a phase has taken twice as long as its longest time limit. This catches a
    /// phase that no checker ends.
    pub(super) fn refuse_overdue(
        &mut self,
        property: &'static str,
        message: &str,
    ) -> Result<(), Ended> {
        let now = self.driver.world.now();
        match self.monitor().checkers().phase_ends() {
            Some(ends) if now > ends.plus(ends.since(Time::ZERO)) => {
                self.broken(FindingKind::NoProgress, property, message.to_owned())
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn broken(
        &mut self,
        kind: FindingKind,
        property: &'static str,
        message: String,
    ) -> Result<(), Ended> {
        self.driver.fail(kind, property, String::new(), message)
    }

    /// The view in which all replicas of the core are normal, if there is one.
    fn core_view(&self) -> Option<ViewNumber> {
        let mut views = self.core.iter().map(|node| {
            let replica = self.replica(node)?.replica();
            (replica.status() == Status::Normal).then(|| replica.view())
        });
        let first = views.next()??;
        views.all(|view| view == Some(first)).then_some(first)
    }
}
