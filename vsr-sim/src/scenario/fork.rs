//! The last phase of some runs: an operator restores all disks but one from old copies, and trusts
//! them. The log forks, and acknowledged operations are left only on that one replica, the keeper.
//!
//! The checkers assume a single log, so they give their verdict before. These promises remain:
//!
//! * The keeper keeps its operations, however far the others have gone on.
//! * It halts if they have gone on, and they do not.

use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use protosim_engine::faults::{Fault, Selector, TriggerContext};
use protosim_engine::run::{Ended, FindingKind, Monitor as _, QUIET_TIMEOUTS, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::header::Header;
use vsr_core::io::{Halt, Status};
use vsr_core::number::ReplicaIndex;

use super::Scenario;
use super::phases::Run;
use super::salvage::reader;
use super::verdict::fail;
use crate::checkers::CoverageMark;
use crate::cluster::budget::Budget;
use crate::cluster::client::{ClientNode, Work};
use crate::cluster::node::Node;
use crate::cluster::service::AnyService;

/// A fork of the log at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    /// The replica that keeps its disk.
    pub keeper: u8,
    /// What all replicas do after the copies were made.
    pub before: Branch,
    /// What the others do after their disks were restored.
    pub after: Branch,
    /// Whether the keeper restarts before it meets them again.
    #[serde(default)]
    pub restarts: bool,
}

/// One side of a fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Branch {
    /// How often the primary restarts. A request follows each time.
    pub view_changes: u8,
    /// The number of further requests.
    pub requests: u8,
}

/// The share of these runs among those whose disks lose nothing, in parts per million.
const FORK_PPM: u32 = 120_000;

/// Changes a drawn run, if the seed has such a run.
pub(super) fn draw(mut scenario: Scenario) -> Scenario {
    let stream = &mut scenario.seed.stream("fork");
    let is_possible = matches!(scenario.budget, Budget::ByHand | Budget::Nothing)
        && scenario.cluster.may_fork()
        && !scenario.steps.is_empty();
    if is_possible && stream.chance_ppm(FORK_PPM) {
        let small = |number| u8::try_from(number).expect("a small number");
        let [before, after] = [(); 2].map(|()| Branch {
            view_changes: *stream.pick(&[0, 0, 1, 2, 4]),
            requests: small(stream.magnitude(1, 100)),
        });
        let keeper = small(stream.below(scenario.cluster.replicas.into()));
        let restarts = stream.chance_ppm(400_000);
        scenario.cluster.fork = Some(Fork { keeper, before, after, restarts });
    }
    scenario
}

impl Run<'_> {
    /// Heals all replicas, which must catch up.
    pub(super) fn prepare_fork(&mut self) -> Result<(), Ended> {
        if self.driver.scenario.cluster.fork.is_none() {
            return Ok(());
        }
        self.core = NodeSet::first(self.driver.scenario.cluster.replicas);
        self.heal_too(self.core, "all replicas are healed");
        self.idle()
    }

    /// Forks the log of a run that has passed so far, if the scenario says so.
    pub(super) fn fork(&mut self, service: &AnyService) -> Verdict {
        let Some(fork) = self.driver.scenario.cluster.fork else { return Verdict::Pass };
        if !self.must_progress {
            return Verdict::Pass;
        }
        self.monitor_mut().retire();
        match self.run_fork(service, fork) {
            Ok(()) => Verdict::Pass,
            Err(Ended::Budget(what)) => Verdict::Unknown(what),
            Err(Ended::Violation) => {
                let finding = self.driver.panic_finding().or_else(|| self.monitor().finding());
                fail(finding.expect("a violation has a finding or a panic"))
            }
        }
    }

    fn run_fork(&mut self, service: &AnyService, fork: Fork) -> Result<(), Ended> {
        let (keeper, all) = (NodeIndex::new(fork.keeper), self.core);
        let others = all.difference(NodeSet::only(keeper));
        let clients = NodeSet::first(self.driver.world.setup().nodes).difference(all);
        let mut next = self.monitor().next_operation(0);
        self.begin_phase("disks are copied");
        self.strike(others, |node| Fault::CopyDisk { node });
        self.grow(all, fork.before, &mut next)?;
        // A start knows only of the entries before the last pipeline that they are committed.
        let is_known = u32::from(fork.before.requests) > self.driver.scenario.cluster.pipeline + 1;

        self.begin_phase("old copies of the disks are trusted");
        self.strike(NodeSet::only(keeper), |node| Fault::Isolate { node });
        self.strike(others.union(clients), |nodes| Fault::PowerLoss { nodes });
        // A heartbeat that is still under way would tell the copies what they lack.
        let delay = self.environment().packet_delay;
        self.driver.run_until(self.driver.world.now().plus(delay.times(2)))?;
        others.iter().for_each(|node| self.driver.world.disk_mut().permit_wiping(node));
        self.strike(others, |node| Fault::RestoreDisk { node });
        self.strike(others.union(clients), |node| Fault::Restart { node });
        self.grow(others, fork.after, &mut next)?;
        if fork.restarts && is_known {
            self.restart(keeper);
            self.wait_until("the keeper does not start", |run| {
                run.replica(keeper).is_some_and(|it| it.replica().status() != Status::Recovering)
            })?;
        }

        self.begin_phase("the keeper meets the others");
        self.monitor_mut().checkers_mut().coverage_mut().count(CoverageMark::LogForked);
        let kept = self.last_on_disk(service, fork.keeper);
        self.driver.stop_faults(all.union(clients));
        let halted = |run: &Self, node| run.replica(node).and_then(|it| it.replica().halted());
        let noticed = self.wait_until("the keeper does not notice the fork", |run| {
            all.iter().any(|node| halted(run, node).is_some())
        });
        let left = self.last_on_disk(service, fork.keeper);
        if noticed.is_ok() && (kept.is_err() || left != kept) {
            let [kept, left] = [kept, left].map(|it| it.map(|last| (last.op, last.checksum)));
            let message = format!(
                "A replica has lost operations that no other one has.\n\nits log ended with \
                 {kept:?}, and now with {left:?}"
            );
            return self.broken(FindingKind::Safety, "fork-kept", message);
        }
        noticed?;
        let expected = |node| (node == keeper).then_some(Halt::Forked);
        if let Some(node) = all.iter().find(|node| halted(self, *node) != expected(*node)) {
            let (name, halt) = (node.number(), halted(self, node));
            let message = format!(
                "After a fork, only the replica that returns must halt.\n\nr{} has returned, and \
                 the halt of r{name} is {halt:?}",
                fork.keeper
            );
            return self.broken(FindingKind::Safety, "fork-halt", message);
        }
        self.grow(others, Branch { view_changes: 0, requests: 1 }, &mut next)
    }

    /// Lets `replicas` serve the first client, whose next operation is `next`, and come to rest.
    fn grow(&mut self, replicas: NodeSet, branch: Branch, next: &mut u32) -> Result<(), Ended> {
        let client = NodeIndex::new(self.driver.scenario.cluster.replicas);
        for turn in 0..=branch.view_changes {
            let count = if turn == branch.view_changes { branch.requests.max(1) } else { 1 };
            for _ in 0..count {
                self.wait_until("a client does not start", |run| run.client(client).is_some())?;
                self.driver.world.command(client, Work::Unrecorded(*next));
                *next += 1;
                self.wait_until("a request gets no reply", |run| {
                    run.client(client).is_some_and(ClientNode::is_done)
                })?;
            }
            let leads = |node: &_| self.replica(*node).is_some_and(|it| it.replica().is_primary());
            if let Some(primary) =
                replicas.iter().find(leads).filter(|_| turn < branch.view_changes)
            {
                self.restart(primary);
            }
        }
        self.wait_until("the replicas do not come to rest", |run| run.are_at_rest(replicas))?;
        let quiet = self.driver.scenario.cluster.timeouts.suspect_primary.times(QUIET_TIMEOUTS);
        self.driver.run_until(self.driver.world.now().plus(quiet))
    }

    fn client(&self, node: NodeIndex) -> Option<&ClientNode> {
        self.driver.world.process(node).and_then(Node::client)
    }

    /// Whether all of `replicas` have executed the same whole log.
    fn are_at_rest(&self, replicas: NodeSet) -> bool {
        let mut ends = replicas.iter().map(|node| {
            let replica = self.replica(node)?.replica();
            let is_at_rest = replica.status() == Status::Normal && replica.commit() == replica.op();
            is_at_rest.then(|| (replica.view(), replica.op()))
        });
        ends.next().flatten().is_some_and(|first| ends.all(|end| end == Some(first)))
    }

    fn restart(&mut self, node: NodeIndex) {
        self.strike(NodeSet::only(node), |nodes| Fault::PowerLoss { nodes });
        self.strike(NodeSet::only(node), |node| Fault::Restart { node });
    }

    fn strike(&mut self, nodes: NodeSet, fault: impl Fn(Selector) -> Fault) {
        let context = TriggerContext::at(self.driver.world.now());
        for node in nodes.iter() {
            let struck = self.driver.inject(&fault(Selector::node(node)), &context, None);
            struck.expect("no other fault disturbs this phase");
        }
    }

    /// Runs until `is_done` holds, for at most as long as all earlier phases were allowed to take.
    fn wait_until(&mut self, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Ended> {
        let ends = self.monitor().checkers().phase_ends().expect("an idle phase came before");
        let end = self.driver.world.now().plus(ends.since(Time::ZERO));
        loop {
            let pause = self.driver.scenario.cluster.timeouts.send_commit.percent(25);
            self.driver.run_until(self.driver.world.now().plus(pause))?;
            if is_done(self) {
                return Ok(());
            }
            if self.driver.world.now() > end {
                let message = format!("A cluster with old copies of disks is stuck.\n\n{failure}");
                let (kind, place) = (FindingKind::NoProgress, failure.to_owned());
                return self.driver.fail(kind, "fork-progress", place, message);
            }
        }
    }

    /// The last entry that an operator can take from the disk of a replica.
    fn last_on_disk(&self, service: &AnyService, replica: u8) -> Result<Header, Halt> {
        let configuration = self.driver.scenario.cluster.configuration();
        let me = ReplicaIndex::new(replica);
        let read = reader(self.driver.world.disk(), me);
        vsr_core::salvage(&configuration, me, service.machine(), read).map(|it| it.last)
    }
}
