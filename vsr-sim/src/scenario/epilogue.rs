//! The last phase of some runs, in which an operator makes a mistake: see [`fork`](super::fork) and
//! [`wrong_disk`](super::wrong_disk).
//!
//! The checkers assume that there is none, so they give their verdict before.

use protosim_engine::engine::{NodeIndex, NodeSet, Stream, Time};
use protosim_engine::faults::{Fault, Selector, TriggerContext};
use protosim_engine::run::{Ended, FindingKind, QUIET_TIMEOUTS, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::io::{Halt, Status};

use super::phases::Run;
use super::verdict::fail;
use super::{Cluster, Scenario};
use crate::cluster::budget::Budget;
use crate::cluster::client::{ClientNode, Work};
use crate::cluster::node::Node;
use crate::cluster::service::AnyService;

/// What a cluster does for a while, such as on one side of a fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Branch {
    /// How often the primary restarts. A request follows each time.
    pub view_changes: u8,
    /// The number of further requests.
    pub requests: u8,
}

impl Branch {
    pub(super) const ONE_REQUEST: Self = Self { view_changes: 0, requests: 1 };

    pub(super) fn draw(stream: &mut Stream) -> Self {
        let view_changes = *stream.pick(&[0, 0, 1, 2, 4]);
        let requests = u8::try_from(stream.magnitude(1, 100)).expect("a small number");
        Self { view_changes, requests }
    }
}

/// Whether a drawn run has faults, disks that lose nothing, and no epilogue yet.
pub(super) fn is_possible(scenario: &Scenario) -> bool {
    matches!(scenario.budget, Budget::ByHand | Budget::Nothing)
        && scenario.cluster.may_fork()
        && scenario.cluster.fork.is_none()
        && !scenario.steps.is_empty()
}

impl Run<'_> {
    /// Heals all replicas, which must catch up.
    pub(super) fn prepare_epilogue(&mut self) -> Result<(), Ended> {
        let Cluster { fork, wrong_disk, replicas, .. } = self.driver.scenario.cluster;
        if fork.is_none() && wrong_disk.is_none() {
            return Ok(());
        }
        self.core = NodeSet::first(replicas);
        self.heal_too(self.core, "all replicas are healed");
        self.idle()
    }

    /// Continues a run that has passed so far, if the scenario says so.
    pub(super) fn epilogue(&mut self, service: &AnyService) -> Verdict {
        let Cluster { fork, wrong_disk, .. } = self.driver.scenario.cluster;
        if !self.must_progress || fork.is_none() && wrong_disk.is_none() {
            return Verdict::Pass;
        }
        self.monitor_mut().retire();
        let forked = fork.map_or(Ok(()), |fork| self.run_fork(service, fork));
        match forked.and_then(|()| wrong_disk.map_or(Ok(()), |it| self.start_wrong_disk(it))) {
            Ok(()) => Verdict::Pass,
            Err(Ended::Budget(what)) => Verdict::Unknown(what),
            Err(Ended::Violation) => {
                let finding = self.driver.panic_finding().or_else(|| self.monitor().finding());
                fail(finding.expect("a violation has a finding or a panic"))
            }
        }
    }

    fn halt_of(&self, node: NodeIndex) -> Option<Halt> {
        self.replica(node)?.replica().halted()
    }

    pub(super) fn has_any_halted(&self) -> bool {
        self.core.iter().any(|node| self.halt_of(node).is_some())
    }

    /// What is wrong, unless only `node` has halted, and for this reason.
    pub(super) fn unexpected_halt(&self, node: NodeIndex, halt: Halt) -> Option<String> {
        let wrong =
            self.core.iter().find(|it| self.halt_of(*it) != (*it == node).then_some(halt))?;
        let (node, other, found) = (node.number(), wrong.number(), self.halt_of(wrong));
        Some(format!("r{node} must halt with {halt:?}, and the halt of r{other} is {found:?}"))
    }

    /// Lets `replicas` serve the first client, whose next operation is `next`, and come to rest.
    pub(super) fn grow(
        &mut self,
        replicas: NodeSet,
        branch: Branch,
        next: &mut u32,
    ) -> Result<(), Ended> {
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
        self.come_to_rest(replicas)
    }

    /// Waits until `replicas` have executed the same whole log, and a little longer.
    pub(super) fn come_to_rest(&mut self, replicas: NodeSet) -> Result<(), Ended> {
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

    pub(super) fn restart(&mut self, node: NodeIndex) {
        self.strike(NodeSet::only(node), |nodes| Fault::PowerLoss { nodes });
        self.strike(NodeSet::only(node), |node| Fault::Restart { node });
    }

    pub(super) fn strike(&mut self, nodes: NodeSet, fault: impl Fn(Selector) -> Fault) {
        let context = TriggerContext::at(self.driver.world.now());
        for node in nodes.iter() {
            let struck = self.driver.inject(&fault(Selector::node(node)), &context, None);
            struck.expect("no other fault disturbs this phase");
        }
    }

    /// Runs until `is_done` holds, for at most as long as all earlier phases were allowed to take.
    pub(super) fn wait_until(
        &mut self,
        failure: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), Ended> {
        let ends = self.monitor().checkers().phase_ends().expect("an idle phase came before");
        let end = self.driver.world.now().plus(ends.since(Time::ZERO));
        loop {
            let pause = self.driver.scenario.cluster.timeouts.send_commit.percent(25);
            self.driver.run_until(self.driver.world.now().plus(pause))?;
            if is_done(self) {
                return Ok(());
            }
            if self.driver.world.now() > end {
                let message =
                    format!("The cluster is stuck after a mistake of its operator.\n\n{failure}");
                let (kind, place) = (FindingKind::NoProgress, failure.to_owned());
                return self.driver.fail(kind, "mistake-progress", place, message);
            }
        }
    }
}
