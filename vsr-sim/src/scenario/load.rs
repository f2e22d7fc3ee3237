//! The load phase: after the faults have stopped, clients continue, and one failure may last.
//!
//! Real clients do not pause until a replica has caught up, and a link or a disk can stay broken
//! for days. The cluster must still serve its clients, as far as [`Achievable`] states.

use super::partial_failures::Achievable;
use super::phases::Run;
use super::verdict::state_of;
use crate::checkers::{Bounds, CoverageMark};
use crate::cluster::client::ClientNode;
use crate::cluster::load::{LastingFailure, Load};
use crate::cluster::node::{Node, replica_at};
use protosim_disk::RECOVERY_MAX;
use protosim_engine::engine::disk::{HUNG, ORDINARY};
use protosim_engine::engine::{NodeIndex, NodeSet, NodeState, Process as _, Span, Time, Zone};
use protosim_engine::faults::{Fault, FaultId, Skipped, TriggerContext};
use protosim_engine::format;
use protosim_engine::run::{Ended, FindingKind, Monitor as _, Notice};
use vsr_core::number::{ClusterId, OpNumber};

/// How often the driver checks the progress, in hundredths of the suspicion timeout.
const LOOK_PERCENT: u64 = 5;

/// The other clients pause when one has waited this long, in suspicion timeouts.
const WAITING_TIMEOUTS: u64 = 20;

/// Clients count as served if one of them received a reply within this time, in suspicion timeouts.
const SERVED_TIMEOUTS: u64 = 5;

/// How long a replica may take to learn what it lacks, in suspicion timeouts.
const CATCH_UP_TIMEOUTS: u64 = 60;

/// The least number of entries or checkpoint pieces that a replica fetches in one round trip.
const FETCHED_PER_ROUND: u64 = 8;

/// The lasting failure of the phase.
#[derive(Debug)]
enum Failure {
    /// No node has the affected role yet.
    Pending(Fault),
    Active(Fault, FaultId),
    /// There is no lasting failure, or it had no effect.
    None,
}

/// The replies of one client.
#[derive(Clone, Copy, Debug)]
struct Replies {
    node: NodeIndex,
    before: u64,
    now: u64,
    /// When the last one came.
    since: Time,
}

/// Progress since the failure began.
#[derive(Debug)]
struct Progress {
    achievable: Achievable,
    bounds: Bounds,
    began: Time,
    replies: Vec<Replies>,
    /// The number of executed operations when the failure began.
    executed: u64,
    /// The replicas that have executed as many.
    caught_up: NodeSet,
    /// The number of view changes at the last check.
    views: u64,
    /// When the last answer to any client came.
    answered_at: Time,
    /// Since when clients are served in one view.
    stable_since: Time,
    /// How long a replica may need to catch up in a stable view.
    catch_up: Span,
}

impl Run<'_> {
    /// Lets clients continue until each has enough replies and the core has caught up.
    pub(super) fn load(&mut self) -> Result<(), Ended> {
        let load = self.driver.scenario.workload.and_then(|workload| workload.load);
        let Some(Load { requests, failure }) = load else { return Ok(()) };
        self.begin_phase("faults have stopped, and clients continue");
        if matches!(failure, Some(LastingFailure::SlowDisk { .. })) {
            self.await_slow_requests()?;
        }
        let mut failure =
            failure.map_or(Failure::None, |failure| Failure::Pending(failure.fault()));
        let mut progress = self.progress();
        loop {
            if let Failure::Pending(fault) = &failure
                && let Some(begun) = self.begin_failure(fault)
            {
                failure = begun;
                progress = self.progress();
            }
            self.pace(&progress, requests);
            let suspicion = self.driver.scenario.cluster.timeouts.suspect_primary;
            let limit = self.driver.world.now().plus(suspicion.percent(LOOK_PERCENT));
            self.driver.advance(limit)?;
            self.handle_halted()?;
            if self.observe(&mut progress, requests) {
                let Failure::Pending(fault) = &failure else { break };
                // Clients are served, so a primary leads. A role that is still missing stays so.
                failure = self.begin_failure(fault).unwrap_or(Failure::None);
                progress = self.progress();
            }
            self.refuse_stalled(&progress)?;
        }
        if progress.achievable.clients.count() < self.driver.scenario.cluster.clients.into() {
            self.driver.waive("replies under load: a client could reach no working quorum");
        }
        if let Failure::Active(fault, id) = &failure {
            self.end_failure(fault, *id);
        }
        Ok(())
    }

    /// Lets the reads and writes complete that a fault has made very slow. If their disk became slow
    /// again before that, they would take their whole time, which may be hours.
    fn await_slow_requests(&mut self) -> Result<(), Ended> {
        let end = self.requests_end();
        if end < self.driver.world.now().plus(RECOVERY_MAX) {
            return Ok(());
        }
        self.driver.run_until(end)?;
        self.handle_halted()
    }

    /// Gives each client one more operation. The rate is limited, so that a run stays short
    /// although it cannot end before all replicas have caught up.
    ///
    /// Clients with enough replies pause while another client has waited longer than
    /// [`WAITING_TIMEOUTS`]. That reply is overdue with or without load.
    fn pace(&mut self, progress: &Progress, requests: u32) {
        let (now, clients) = (self.driver.world.now(), &progress.replies);
        let suspicion = self.driver.scenario.cluster.timeouts.suspect_primary;
        let is_waiting =
            |replies: &Replies| now.since(replies.since) > suspicion.times(WAITING_TIMEOUTS);
        let must_pause = clients.iter().any(is_waiting);
        for ((client, _), replies) in self.driver.clients().zip(clients) {
            let next = self.monitor().next_operation(client);
            let pauses = must_pause && replies.now >= replies.before + u64::from(requests);
            self.driver.set_until(client, next + u32::from(!pauses));
        }
        self.driver.assign();
    }

    /// The number of replicas that the core needs beyond a quorum, so that it can make progress in
    /// spite of the failure.
    pub(super) fn spares(&self) -> usize {
        let load = self.driver.scenario.workload.and_then(|workload| workload.load);
        let failure = load.and_then(|load| load.failure);
        usize::from(failure.is_some_and(LastingFailure::costs_a_replica))
    }

    /// Begins the failure, unless no node has the affected role.
    fn begin_failure(&mut self, fault: &Fault) -> Option<Failure> {
        let context = TriggerContext::at(self.driver.world.now());
        match self.driver.inject(fault, &context, None) {
            Ok(id) => {
                let coverage = self.monitor_mut().checkers_mut().coverage_mut();
                coverage.count(CoverageMark::LastingFailure);
                Some(id.map_or(Failure::None, |id| Failure::Active(fault.clone(), id)))
            }
            Err(Skipped::NoNode) => None,
            Err(Skipped::TooManyDown | Skipped::NoEffect | Skipped::NotPermitted) => {
                Some(Failure::None)
            }
        }
    }

    /// Ends the failure. A replica with a hung disk restarts.
    fn end_failure(&mut self, fault: &Fault, id: FaultId) {
        let hung: NodeSet = self.core.iter().filter(|node| self.is_hung(*node)).collect();
        let driver = &mut self.driver;
        driver.progress.injector.end(driver.world, id);
        driver.notify(Notice::FaultEnds(fault));
        for node in hung.iter() {
            driver.world.crash(node);
            driver.world.restart(node);
        }
    }

    /// The size of the largest state in the core, in bytes.
    pub(super) fn state_size(&self) -> u64 {
        let size =
            |node| Some(state_of(self.replica(node)?.replica().state_machine().service()).len());
        self.core.iter().filter_map(size).max().unwrap_or_default() as u64
    }

    /// The latency of the slowest zone of a disk, in percent of the usual one.
    fn slowness(&self, node: NodeIndex) -> u64 {
        let zones = (0_u8..).take(Node::ZONES.len()).map(Zone);
        let slowness = zones.map(|zone| self.driver.world.disk().slowness(node, zone));
        slowness.max().unwrap_or(ORDINARY)
    }

    /// Whether one write takes longer than the suspicion timeout.
    fn is_hung(&self, node: NodeIndex) -> bool {
        let scenario = self.driver.scenario;
        let slowness = u128::from(self.slowness(node));
        let write = u128::from(scenario.disk.write_latency.as_ns()) * slowness / 100;
        write > u128::from(scenario.cluster.timeouts.suspect_primary.as_ns())
    }

    fn achievable(&self) -> Achievable {
        let world = &self.driver.world;
        let works = |node: &NodeIndex| {
            world.state(*node) == NodeState::Up
                && !self.is_hung(*node)
                && !self.is_joining(*node)
                && !self.is_leaving(*node)
        };
        // A slow disk may write fewer operations than clients request.
        let is_fast = |node: &NodeIndex| self.slowness(*node) <= ORDINARY;
        let network = world.network();
        let quorums = self.driver.scenario.cluster.configuration().quorums();
        let quorum = quorums.view_change().max(quorums.replication()).into();
        let is_linked = |one, other| !network.is_cut(one, other) && !network.is_cut(other, one);
        let working: NodeSet = self.core.iter().filter(works).collect();
        let may_register = |client: &NodeIndex| {
            let linked: NodeSet = working.iter().filter(|it| is_linked(*it, *client)).collect();
            self.can_find_cluster(*client, linked, working, quorum)
        };
        let achievable = Achievable::of(
            working,
            self.driver.clients().map(|(_, node)| node).filter(may_register).collect(),
            quorum,
            is_linked,
            |members| self.can_make_progress(members),
        );
        let replicas = achievable.replicas.iter().filter(is_fast).collect();
        Achievable { replicas, ..achievable }
    }

    /// Whether `client` knows the name of the cluster, or can learn it from the replicas that are
    /// `linked` to it.
    fn can_find_cluster(
        &self,
        client: NodeIndex,
        linked: NodeSet,
        working: NodeSet,
        quorum: u32,
    ) -> bool {
        let process = self.driver.world.process(client).and_then(Node::client);
        let known = process.map_or(ClusterId::NONE, ClientNode::known_cluster);
        let mut replicas = working.iter().filter_map(|node| self.replica(node));
        if !known.is_none() && replicas.any(|replica| replica.replica().cluster() == known) {
            return true;
        }
        // While the log is empty, only the primary is sure enough of its root to contradict a client
        // that remembers another cluster.
        if !known.is_none() && self.monitor().checkers().committed() == OpNumber::ZERO {
            return linked == working;
        }
        linked.count() >= quorum
    }

    fn progress(&self) -> Progress {
        let achievable = self.achievable();
        let slowest = self.core.iter().map(|node| self.slowness(node)).filter(|one| *one != HUNG);
        let slowest = slowest.max().unwrap_or(ORDINARY);
        let mut environment = self.environment();
        environment.write_latency = environment.write_latency.percent(slowest);
        environment.read_latency = environment.read_latency.percent(slowest);
        let began = self.driver.world.now();
        let replies = self.driver.clients().map(|(client, node)| {
            let before = self.monitor().answers(client).0;
            Replies { node, before, now: before, since: began }
        });
        let round = environment.packet_delay.times(2).plus(environment.write_latency.times(4));
        let rounds = environment.operations / FETCHED_PER_ROUND + 1;
        let cluster = &self.driver.scenario.cluster;
        Progress {
            achievable,
            bounds: Bounds::of(&cluster.configuration(), &environment),
            began,
            replies: replies.collect(),
            executed: self.monitor().checkers().executed(),
            caught_up: NodeSet::EMPTY,
            views: self.monitor().view_changes(),
            answered_at: began,
            stable_since: began,
            catch_up: cluster
                .timeouts
                .suspect_primary
                .times(CATCH_UP_TIMEOUTS)
                .plus(environment.read_latency.times(environment.operations))
                .plus(round.times(2 * rounds)),
        }
    }

    /// Updates the progress. Returns whether clients have enough replies and replicas have caught
    /// up.
    fn observe(&self, progress: &mut Progress, requests: u32) -> bool {
        self.observe_service(progress);
        let Progress { achievable, replies, executed, caught_up, .. } = progress;
        let configuration = self.driver.scenario.cluster.configuration();
        for node in achievable.replicas.difference(*caught_up).iter() {
            let replica = replica_at(&configuration, node).expect("the core has replicas only");
            if self.monitor().checkers().executed_by(replica) >= *executed {
                caught_up.insert(node);
            }
        }
        let is_served = |replies: &Replies| {
            replies.now >= replies.before + u64::from(requests)
                || !achievable.clients.contains(replies.node)
        };
        replies.iter().all(is_served) && achievable.replicas.difference(*caught_up).is_empty()
    }

    /// Records new replies and new views.
    fn observe_service(&self, progress: &mut Progress) {
        let now = self.driver.world.now();
        for ((client, node), replies) in self.driver.clients().zip(&mut progress.replies) {
            let count = self.monitor().answers(client).0;
            if count > replies.now {
                progress.answered_at = now;
            }
            // A client that pauses waits for nothing.
            let process = self.driver.world.process(node).and_then(Node::client);
            if count > replies.now || process.is_some_and(ClientNode::is_done) {
                (replies.now, replies.since) = (count, now);
            }
        }
        let views = self.monitor().view_changes();
        let suspicion = self.driver.scenario.cluster.timeouts.suspect_primary;
        let is_silent = now.since(progress.answered_at) > suspicion.times(SERVED_TIMEOUTS);
        if views != progress.views || is_silent {
            (progress.views, progress.stable_since) = (views, now);
        }
    }

    /// Ends the run if a client or a replica is overdue.
    fn refuse_stalled(&mut self, progress: &Progress) -> Result<(), Ended> {
        let Progress { achievable, bounds, began, replies, executed, caught_up, .. } = progress;
        let now = self.driver.world.now();
        let name = |node| format::node(node, self.driver.scenario.cluster.replicas);
        let pause = self.driver.scenario.workload.map_or(Span::ZERO, |workload| workload.think_max);
        let bound = bounds.request_completes.plus(pause);
        let is_overdue = |replies: &&Replies| {
            achievable.clients.contains(replies.node) && now.since(replies.since) > bound
        };
        if let Some(Replies { node, since, .. }) = replies.iter().find(is_overdue) {
            let client = name(*node);
            let message = format!(
                "{client} has had no answer since {since}; at most {} are needed\na quorum of \
                 replicas works, and {client} reaches it",
                format::seconds(bound)
            );
            return self.broken(FindingKind::NoProgress, "replies-under-load", message);
        }
        let Some(node) = achievable.replicas.difference(*caught_up).iter().next() else {
            return Ok(());
        };
        let is_late_in_view = now.since(progress.stable_since) > progress.catch_up;
        if !is_late_in_view && now.since(*began) <= bounds.catch_up {
            return Ok(());
        }
        let message = format!(
            "{} has not executed the {executed} operations that were executed at {began}\nit works, \
             all other replicas reach it, and clients continue",
            name(node),
        );
        self.broken(FindingKind::NoProgress, "catches-up-under-load", message)
    }
}
