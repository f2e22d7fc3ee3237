//! Drives a run: injects the faults of a scenario, sends its requests and checks its expectations.
//!
//! The runner of a system decides on the phases, and calls a [`Driver`] for each. A *step* here is
//! an entry of the scenario, identified by its index. The driver runs the world in short slices,
//! and polls between them: it gives work to restarted clients, and checks whether the phase is
//! over. Slices scale with the *suspicion timeout*, after which the system suspects a silent
//! server.

use std::fmt;

use super::driven::{Driven, Monitor as _, Totals, Watched, Work};
use super::{
    Controls, Description, FaultCounts, Finding, FindingKind, Healing, Notice, Outage, Outcome,
    Part, Unfired, Verdict, Watch, flood, panics,
};
use crate::engine::{
    Incarnation, NodeIndex, NodeSet, NodeState, Panicked, Seed, Span, Stop, Stream, Time,
};
use crate::faults::{
    Fault, FaultId, Gate, Injector, Limits, Plan, Scheduler, SchedulerEvent, Settled, Skipped,
    TriggerContext,
};
use crate::scenario::untyped::HasSelectors as _;
use crate::scenario::{Action, Branch, Redraw, Request, Scenario};
use crate::sut::{Cluster as _, Expectation as _, Workload as _};

/// How often clients get new work and the driver checks whether a phase is over, in hundredths of
/// the system's suspicion timeout.
const POLL_PERCENT: u64 = 20;

/// How often the driver checks the fault phase while a step waits for a settled cluster, in
/// hundredths of the system's suspicion timeout.
const SETTLING_POLL_PERCENT: u64 = 1;

/// How long a quiet cluster must stay unchanged, in suspicion timeouts.
pub const QUIET_TIMEOUTS: u64 = 3;

/// The reason for ending a run early.
#[derive(Clone, Debug)]
pub enum Ended {
    /// There is a finding, or a process panicked.
    Violation,
    /// A budget was used up.
    Budget(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StepState {
    /// The step's trigger has not happened yet.
    Waiting,
    Done,
    /// The step's trigger has happened, but the fault had no effect.
    Skipped(Skipped),
}

/// The work of a client.
#[derive(Clone, Debug)]
struct Assignment<O> {
    /// The number after the client's last operation.
    until: u32,
    /// The operations that steps request. They follow the client's share of the workload.
    listed: Vec<O>,
    /// The last assignment that was sent to the client.
    sent: Option<SentWork>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SentWork {
    until: u32,
    /// The receiver. A client that restarts has forgotten its work.
    incarnation: Incarnation,
}

/// A run in progress.
pub struct Driver<'a, G: Driven> {
    /// The scenario of the run.
    pub scenario: &'a Scenario<G>,
    /// The nodes, the network and the disks.
    pub world: &'a mut Watched<G>,
    /// Finds nodes by role.
    pub roles: G::Roles,
    /// How far the scenario has come.
    pub progress: Progress<G::Operation>,
    service: &'a G::Service,
}

/// All that a [`Driver`] remembers. With a copy of this and of its world, a run can be resumed.
#[derive(Clone, Debug)]
pub struct Progress<O> {
    /// The active faults.
    pub injector: Injector,
    scheduler: Scheduler,
    /// The active fault of each step.
    active: Vec<Option<FaultId>>,
    steps: Vec<StepState>,
    faults: FaultCounts,
    /// The properties that do not apply to this run.
    waived: Vec<&'static str>,
    assignments: Vec<Assignment<O>>,
    suspicion: Span,
    /// The time at which the run is interrupted.
    until: Option<Time>,
    /// The branches that are still to come, the next one last.
    branches: Vec<Branch>,
    /// Whether a branch has replaced the rest of the workload.
    is_workload_replaced: bool,
    /// The change of the seed that is still to come.
    redraw: Option<Redraw>,
    /// After that change: decides which faults are left out.
    omissions: Option<Stream>,
}

impl<O> Progress<O> {
    /// Whether a fault with this name has begun, as a step or not.
    #[must_use]
    pub fn has_injected(&self, name: &str) -> bool {
        Fault::NAMES.iter().zip(&*self.faults).any(|(other, count)| *other == name && *count > 0)
    }
}

impl<G: Driven> fmt::Debug for Driver<'_, G> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Driver").field("progress", &self.progress).finish_non_exhaustive()
    }
}

impl<'a, G: Driven> Driver<'a, G> {
    /// Prepares a run of `scenario` in a new world. Crashes alone keep at most `down_max` servers
    /// down at a time. The run is interrupted at `until`.
    ///
    /// # Panics
    ///
    /// When the scenario was not validated.
    #[must_use]
    pub fn new(
        scenario: &'a Scenario<G>,
        service: &'a G::Service,
        world: &'a mut Watched<G>,
        down_max: u32,
        until: Option<Time>,
    ) -> Self {
        let plan = Plan { steps: scenario.steps.clone() };
        let scheduler = Scheduler::new::<G::Node, Action<G::Expectation>>(&plan, scenario.seed)
            .expect("scenarios are validated when they are drawn or read");
        let servers = NodeSet::first(scenario.cluster.servers());
        let assignment = |client| {
            let until = share(scenario, client);
            Assignment { until, listed: Vec::new(), sent: None }
        };

        let progress = Progress {
            injector: Injector::new(Limits { servers, down_max }),
            scheduler,
            active: vec![None; scenario.steps.len()],
            steps: vec![StepState::Waiting; scenario.steps.len()],
            faults: FaultCounts::default(),
            waived: Vec::new(),
            assignments: (0..scenario.cluster.clients()).map(assignment).collect(),
            suspicion: G::suspicion(&scenario.cluster),
            until,
            branches: scenario.branches.iter().rev().copied().collect(),
            is_workload_replaced: false,
            redraw: scenario.redraw,
            omissions: None,
        };
        Self::resume(scenario, service, world, progress)
    }

    /// Continues a run from the [`Self::progress`] of an earlier driver.
    #[must_use]
    pub fn resume(
        scenario: &'a Scenario<G>,
        service: &'a G::Service,
        world: &'a mut Watched<G>,
        progress: Progress<G::Operation>,
    ) -> Self {
        Self { scenario, world, roles: G::roles(scenario.names()), progress, service }
    }

    /// The clients and their nodes.
    pub fn clients(&self) -> impl Iterator<Item = (u8, NodeIndex)> + use<G> {
        let servers = self.scenario.cluster.servers();
        (0..self.scenario.cluster.clients())
            .map(move |client| (client, NodeIndex::new(servers + client)))
    }

    /// The source of the randomness that is drawn now: see [`Branch`] and [`Redraw`].
    #[must_use]
    pub const fn seed(&self) -> Seed {
        self.world.seed()
    }

    /// Boots all nodes. Clients get work after that.
    ///
    /// # Errors
    ///
    /// When the run ends.
    pub fn boot(&mut self) -> Result<(), Ended> {
        self.advance(Time::ZERO)
    }

    /// Whether the fault phase continues: there is time left, and work or steps to wait for. A run
    /// with a [`Branch`] uses all its time, because a search has chosen the moment of its recovery.
    #[must_use]
    pub fn has_faults_left(&self) -> bool {
        if self.world.now() >= Time::ZERO.plus(self.scenario.duration) {
            return false;
        }
        !self.scenario.branches.is_empty() || !self.clients_are_done() || !self.steps_are_done()
    }

    /// Whether a fault has begun that will end after some time.
    #[must_use]
    pub fn awaits_end_of_fault(&self) -> bool {
        let mut steps = self.scenario.steps.iter().zip(&self.progress.active);
        steps.any(|(step, active)| active.is_some() && step.lasts.span().is_some())
    }

    /// Runs the fault phase until the driver has to check it again.
    ///
    /// # Errors
    ///
    /// When the run ends.
    pub fn run_faults(&mut self) -> Result<(), Ended> {
        self.assign();
        self.advance(self.next_check())?;
        self.settle();
        Ok(())
    }

    /// When the driver has to check the fault phase again.
    #[must_use]
    pub fn next_check(&self) -> Time {
        let percent = if self.progress.scheduler.settling().is_empty() {
            POLL_PERCENT
        } else {
            SETTLING_POLL_PERCENT
        };
        let end = Time::ZERO.plus(self.scenario.duration);
        self.world.now().plus(self.progress.suspicion.percent(percent)).min(end)
    }

    /// Stops scheduled steps, heals `healed`, and leaves the other nodes broken and cut off.
    pub fn stop_faults(&mut self, healed: NodeSet) {
        self.progress.scheduler.disarm(self.world);
        self.progress.active.fill(None);
        self.progress.injector.heal(self.world, healed);
        self.notify(Notice::FaultsStop(healed));
    }

    /// Stops the faults, and leaves each server as `healing` says. This works at any moment of a
    /// run, and a later call replaces the cuts of an earlier one.
    pub fn heal(&mut self, healing: &Healing) {
        let all = NodeSet::first(self.world.setup().nodes);
        // Deaf and mute servers lose their other faults, because they must run to disturb the core.
        self.stop_faults(all.difference(healing.servers_with(Outage::Isolated)));
        let network = self.world.network_mut();
        for server in healing.servers_with(Outage::Deaf).iter() {
            network.cut(all.iter().map(|other| (other, server)));
        }
        for server in healing.servers_with(Outage::Mute).iter() {
            network.cut(all.iter().map(|other| (server, other)));
        }
    }

    /// Frees a fork from the remaining steps and the limits of its run. It may have `events` more.
    pub fn leave_scenario(&mut self, events: u64) {
        self.progress.scheduler.disarm(self.world);
        self.progress.until = None;
        self.progress.branches.clear();
        self.progress.redraw = None;
        self.world.allow_events(events);
    }

    /// Passes a notice to the listener, such as the start of a phase.
    pub fn notify(&mut self, notice: Notice<'_>) {
        let now = self.world.now();
        self.world.observer_mut().watch.notify(now, notice);
    }

    /// Runs until the next check after the faults have stopped.
    ///
    /// # Errors
    ///
    /// When the run ends.
    pub fn run_on(&mut self) -> Result<(), Ended> {
        self.advance(self.world.now().plus(self.progress.suspicion.percent(POLL_PERCENT)))
    }

    /// Runs until `time`, unless that time has passed.
    ///
    /// # Errors
    ///
    /// When the run ends.
    pub fn run_until(&mut self, time: Time) -> Result<(), Ended> {
        if self.world.now() < time { self.advance(time) } else { Ok(()) }
    }

    /// Gives each client `late` operations after those that it has requested. Requests of steps
    /// must be answered, however long they take. The rest of the workload is dropped.
    pub fn assign_late(&mut self, late: u32) {
        for (client, _) in self.clients() {
            let next = self.next_operation(client);
            let assignment = &mut self.progress.assignments[usize::from(client)];
            let listed_end = match u32::try_from(assignment.listed.len()) {
                Ok(0) | Err(_) => 0,
                Ok(count) => share(self.scenario, client) + count,
            };
            assignment.until = next.max(listed_end) + late;
        }
        self.assign();
    }

    /// Lets `client` continue until its operation number `until`, from the next
    /// [`Self::assign`] on.
    pub fn set_until(&mut self, client: u8, until: u32) {
        self.progress.assignments[usize::from(client)].until = until;
    }

    /// Makes the next [`Self::assign`] send each running client its assignment again.
    pub fn forget_sent_work(&mut self) {
        for assignment in &mut self.progress.assignments {
            assignment.sent = None;
        }
    }

    /// Sends each running client its assignment, unless it has the current one.
    pub fn assign(&mut self) {
        for (client, node) in self.clients() {
            if self.world.state(node) != NodeState::Up {
                continue;
            }
            let next = self.next_operation(client);
            let incarnation = self.world.incarnation(node);
            let assignment = &mut self.progress.assignments[usize::from(client)];
            let until = assignment.until;
            if assignment.sent != Some(SentWork { until, incarnation }) {
                assignment.sent = Some(SentWork { until, incarnation });
                let first_listed = share(self.scenario, client);
                G::assign(
                    self.world,
                    node,
                    Work { next, until, first_listed, listed: &assignment.listed },
                );
            }
        }
    }

    /// Whether every client is up and has an answer to its last operation.
    #[must_use]
    pub fn clients_are_done(&self) -> bool {
        let has_assignment = |(client, node): (u8, NodeIndex)| {
            let sent = self.progress.assignments[usize::from(client)].sent;
            self.world.state(node) == NodeState::Up
                && sent.is_some_and(|sent| sent.incarnation == self.world.incarnation(node))
        };
        self.clients().all(has_assignment) && self.all_is_answered()
    }

    /// Whether clients have sent all their requests and wait for none.
    fn all_is_answered(&self) -> bool {
        self.clients().all(|(client, node)| {
            self.next_operation(client) >= self.progress.assignments[usize::from(client)].until
                && !self.world.process(node).is_some_and(G::is_busy)
        })
    }

    fn next_operation(&self, client: u8) -> u32 {
        self.world.monitor().next_operation(client)
    }

    /// Runs the world until `limit`, with the steps of the scenario.
    ///
    /// # Errors
    ///
    /// When the run ends.
    pub fn advance(&mut self, limit: Time) -> Result<(), Ended> {
        while let Some(branch) = self.progress.branches.pop_if(|branch| branch.at <= limit) {
            self.advance_in_branch(branch.at)?;
            self.begin_branch(branch);
        }
        self.advance_in_branch(limit)
    }

    #[cold]
    fn begin_branch(&mut self, branch: Branch) {
        self.world.reseed(self.seed().derive("branch", branch.seed.number()));
        if let Some(requests) = branch.requests {
            self.progress.is_workload_replaced = true;
            self.assign_late(requests);
        }
    }

    /// As [`Self::advance`], if no branch begins before `limit`.
    fn advance_in_branch(&mut self, limit: Time) -> Result<(), Ended> {
        // If the seed changes within this slice, run up to that moment first.
        if let Some(redraw) = self.progress.redraw.take_if(|redraw| redraw.after < limit) {
            self.advance_in_branch(redraw.after)?;
            self.apply_redraw(redraw);
        }

        // The user may have asked to stop before the end of the slice.
        let until = self.progress.until.filter(|until| *until < limit);
        loop {
            let limit = until.unwrap_or(limit);
            match self.progress.scheduler.run_until(self.world, limit, &mut self.roles) {
                SchedulerEvent::Begin(step, context) => self.begin_step(step, &context)?,
                SchedulerEvent::End(step) => self.end_step(step),
                SchedulerEvent::BreakpointHit(_) => unreachable!("only the scheduler waits"),
                SchedulerEvent::Stopped(Stop::Reached | Stop::Idle | Stop::BreakpointHit) => {
                    if let Some(until) = until {
                        return Err(Ended::Budget(format!("stopped at {until}")));
                    }
                    return Ok(());
                }
                SchedulerEvent::Stopped(Stop::Observer | Stop::Panicked(_)) => {
                    return Err(Ended::Violation);
                }
                SchedulerEvent::Stopped(Stop::Flood) => {
                    let message = flood::describe(self.world, self.scenario.names());
                    return self.fail(FindingKind::NoProgress, "no-flood", String::new(), message);
                }
                SchedulerEvent::Stopped(Stop::Budget) => {
                    let events_max = self.world.setup().events_max;
                    return Err(Ended::Budget(format!("{events_max} events")));
                }
            }
        }
    }

    /// Switches all later random draws to another seed.
    #[cold]
    fn apply_redraw(&mut self, Redraw { after, seed }: Redraw) {
        let seed = self.scenario.seed.derive("redraw", seed.number());
        self.world.reseed(seed);
        self.world.network_mut().omit_packet_faults(seed);
        let is_fault = |step: usize| matches!(self.scenario.steps[step].action, Action::Fault(_));
        self.progress.scheduler.reseed(after, seed, &is_fault);
        self.progress.omissions = Some(seed.stream("omitted faults"));
    }

    fn begin_step(&mut self, step: usize, context: &TriggerContext) -> Result<(), Ended> {
        let scenario = self.scenario;
        match &scenario.steps[step].action {
            Action::Fault(fault) => {
                self.begin_fault(step, fault, context);
                Ok(())
            }
            Action::Request(request) => self.request(step, request, context),
            Action::Expect(expectation) => self.expect(step, expectation, context),
        }
    }

    fn begin_fault(&mut self, step: usize, fault: &Fault, context: &TriggerContext) {
        let is_omitted =
            self.progress.omissions.as_mut().is_some_and(|stream| stream.below(2) == 0);
        // A wait is neither counted nor reported as a fault.
        if is_omitted || matches!(fault, Fault::Wait {}) {
            self.progress.steps[step] = StepState::Done;
            return self.progress.scheduler.give_up(self.world, step);
        }
        match self.inject(fault, context, Some(step)) {
            Ok(id) => {
                self.progress.steps[step] = StepState::Done;
                self.progress.active[step] = id;
            }
            Err(skipped) => {
                self.progress.steps[step] = StepState::Skipped(skipped);
                self.progress.scheduler.give_up(self.world, step);
            }
        }
    }

    /// Begins a fault, which may belong to a step. Returns its id unless it is instant.
    ///
    /// # Errors
    ///
    /// When the fault has no effect.
    pub fn inject(
        &mut self,
        fault: &Fault,
        context: &TriggerContext,
        step: Option<usize>,
    ) -> Result<Option<FaultId>, Skipped> {
        let (id, nodes) =
            self.progress.injector.inject(self.world, fault, context, &mut self.roles)?;
        self.progress.faults.0[fault.index()] += 1;
        if let Some(step) = step {
            self.notify(Notice::StepBegins(step, nodes));
        }
        self.notify(Notice::FaultBegins(fault, nodes));
        let now = self.world.now();
        self.world.monitor_mut().fault_begins(now, fault, nodes, id);
        Ok(id)
    }

    fn end_step(&mut self, step: usize) {
        let Some(id) = self.progress.active[step].take() else { return };
        self.progress.injector.end(self.world, id);
        let now = self.world.now();
        self.world.monitor_mut().fault_ends(now, id);
        self.notify(Notice::StepEnds(step));
        if let Action::Fault(fault) = &self.scenario.steps[step].action {
            self.notify(Notice::FaultEnds(fault));
        }
    }

    /// Gives each selected client one more operation.
    fn request(
        &mut self,
        step: usize,
        request: &Request,
        context: &TriggerContext,
    ) -> Result<(), Ended> {
        let servers = NodeSet::first(self.scenario.cluster.servers());
        let selected = request.from.resolve(self.world, context, &mut self.roles);
        let end = self.scenario.cluster.servers() + self.scenario.cluster.requesting_clients();
        let selected = selected.intersection(NodeSet::first(end)).difference(servers);
        if selected.is_empty() {
            let message =
                format!("{request}, but `{}` is not a client at this moment", request.from);
            return self.fail_step(step, "unfired-step", &message);
        }

        if self.progress.is_workload_replaced {
            // In a branch with another timing, a step that came before the branch may come later.
            if self.scenario.expect.may_skip_requests {
                return Ok(());
            }
            let message = format!("{request}, but the `requests` of a branch have come before");
            return self.fail_step(step, "unfired-step", &message);
        }

        let service = self.service;
        let cluster = &self.scenario.cluster;
        let operation = match G::parse_operation(service, cluster, &request.operation) {
            Ok(operation) => operation,
            Err(error) => return self.fail_step(step, "unfired-step", &error),
        };

        for (client, _) in self.clients().filter(|(_, node)| selected.contains(*node)) {
            let assignment = &mut self.progress.assignments[usize::from(client)];
            assignment.listed.push(operation.clone());
            assignment.until += 1;
        }
        self.assign();

        let names = self.scenario.names();
        let mut spelled = request.clone();
        spelled.rename(&|word| Some(names.spell(word)));
        self.report_step(step, selected, &spelled.to_string());
        Ok(())
    }

    /// Checks an expectation now.
    fn expect(
        &mut self,
        step: usize,
        expectation: &G::Expectation,
        context: &TriggerContext,
    ) -> Result<(), Ended> {
        let spelled = self.spelled(expectation);
        if let Some(unmet) = G::unmet(expectation, self.world, self.roles, context) {
            return self.fail_step(step, "expectation", &format!("{spelled}; but {unmet}"));
        }

        let nodes = expectation
            .nodes()
            .map_or(NodeSet::EMPTY, |nodes| nodes.resolve(self.world, context, &mut self.roles));
        self.report_step(step, nodes, &format!("as expected: {spelled}"));
        Ok(())
    }

    /// An expectation in the user's names.
    fn spelled(&self, expectation: &G::Expectation) -> G::Expectation {
        let names = self.scenario.names();
        let mut spelled = expectation.clone();
        spelled.rename_nodes(&|word| Some(names.spell(word)));
        spelled
    }

    /// A request or an expectation is done.
    fn report_step(&mut self, step: usize, nodes: NodeSet, description: &str) {
        self.progress.steps[step] = StepState::Done;
        self.notify(Notice::StepBegins(step, nodes));
        self.notify(Notice::StepDone(description));
    }

    /// Ends the run: the outcome of this step differs from the scenario.
    fn fail_step(&mut self, step: usize, property: &'static str, unmet: &str) -> Result<(), Ended> {
        let expected = &self.scenario.spelled().steps[step];
        // This enters the signature, so it leaves out the index, which shrinking changes.
        let place = match &expected.action {
            Action::Fault(fault) => fault.name().to_owned(),
            Action::Request(request) => request.to_string(),
            Action::Expect(expectation) => expectation.to_string(),
        };
        let why = match &*expected.why {
            "" => String::new(),
            why => format!(" ({why})"),
        };
        let message = format!("step {}{why}: {unmet}", step + 1);
        self.fail(FindingKind::Safety, property, place, message)
    }

    /// Records that a property does not apply to this run, such as "progress: all disks are lost".
    /// Reports show it, and sweeps count it.
    pub fn waive(&mut self, what: &'static str) {
        if !self.progress.waived.contains(&what) {
            self.progress.waived.push(what);
        }
    }

    /// Ends the run with a finding.
    ///
    /// # Errors
    ///
    /// Always, so that a caller can return the result.
    pub fn fail(
        &mut self,
        kind: FindingKind,
        property: &'static str,
        place: String,
        message: String,
    ) -> Result<(), Ended> {
        let at = self.world.now();
        let monitor = self.world.monitor_mut();
        monitor.report(Finding { kind, property, test: None, place, message: message.into(), at });
        Err(Ended::Violation)
    }

    /// Ends the run if a request or an expectation has not happened by the end of the fault phase.
    ///
    /// # Errors
    ///
    /// When there is such a step.
    pub fn refuse_unfired(&mut self) -> Result<(), Ended> {
        let is_missing = |step: &usize| {
            let action = &self.scenario.steps[*step].action;
            let may_skip =
                self.scenario.expect.may_skip_requests && matches!(action, Action::Request(_));
            self.progress.steps[*step] == StepState::Waiting && action.must_happen() && !may_skip
        };
        let Some(step) = (0..self.progress.steps.len()).find(is_missing) else { return Ok(()) };
        let expected = &self.scenario.spelled().steps[step];

        let reason = match expected.gate {
            Gate::Settled(Settled::Answered) => "not all requests were answered",
            Gate::Settled(Settled::Quiet) => "the cluster did not settle",
            Gate::Start | Gate::At(_) | Gate::After(_) => "its trigger never fired",
        };
        let mut message = format!("{reason} within {}", self.scenario.duration);
        if let Some(trigger) = &expected.on {
            message.push_str(&format!(": {trigger}"));
        }
        self.fail_step(step, "unfired-step", &message)
    }

    /// Ends the run with this verdict, and takes the listener out of the world. If the run was
    /// recorded, `controls` get the record.
    pub fn finish(self, verdict: Verdict, controls: &mut Controls) -> (Outcome, Watch<G>) {
        if let Some(recorded) = &mut controls.recorded {
            *recorded = self.world.network_mut().take_recorded();
        }

        let Totals { requests, view_changes, coverage } = self.world.monitor().totals();
        let outcome = Outcome {
            seed: self.scenario.reported_seed(),
            verdict,
            further: Vec::new(),
            programs: None,
            is_cut_short: false,
            is_branch: !self.scenario.branches.is_empty(),
            trace_hash: self.world.trace_hash(),
            counters: *self.world.counters(),
            requests,
            view_changes,
            virtual_time: self.world.now().since(Time::ZERO),
            faults: self.progress.faults,
            unfired: self.unfired(),
            waived: self.progress.waived,
            coverage: coverage.with_engine(self.world),
            replicas: self.scenario.cluster.servers(),
            clients: self.scenario.cluster.clients(),
        };
        (outcome, std::mem::take(&mut self.world.observer_mut().watch))
    }

    /// The steps that have had no effect so far, with the reasons.
    #[must_use]
    pub fn unfired(&self) -> Vec<Unfired> {
        let unfired = |(step, state): (usize, &StepState)| match state {
            StepState::Waiting => Some(Unfired { step, skipped: None }),
            StepState::Skipped(skipped) => Some(Unfired { step, skipped: Some(*skipped) }),
            StepState::Done => None,
        };
        self.progress.steps.iter().enumerate().filter_map(unfired).collect()
    }

    /// Whether the fault phase need not wait for any step.
    ///
    /// With a workload, the phase waits for the workload, for requests and expectations, and for
    /// steps that need a settled cluster. Without one, it waits for all steps.
    fn steps_are_done(&self) -> bool {
        if self.scenario.workload.is_none() {
            return self.progress.scheduler.is_finished();
        }
        self.scenario.steps.iter().zip(&self.progress.steps).all(|(step, state)| {
            let is_awaited = step.action.must_happen() || matches!(step.gate, Gate::Settled(_));
            !is_awaited || *state != StepState::Waiting
        })
    }

    /// Triggers the steps that wait for a settled cluster, if it has settled.
    pub fn settle(&mut self) {
        let now = self.world.now();
        // In reverse, because a step that settles leaves the list.
        for index in (0..self.progress.scheduler.settling().len()).rev() {
            let wait = self.progress.scheduler.settling()[index];
            let has_settled = match wait.settled {
                Settled::Answered => self.all_is_answered(),
                Settled::Quiet => {
                    let since = self.world.monitor().changed().max(wait.since);
                    now.since(since) >= self.progress.suspicion.times(QUIET_TIMEOUTS)
                }
            };
            if has_settled {
                self.progress.scheduler.settle(wait.step, now);
            }
        }
    }

    /// The panic that ended the run, if one did.
    #[must_use]
    pub fn panic_finding(&mut self) -> Option<Finding> {
        // A world that has panicked panics again with the same message, without doing anything
        // else. Any other world is already at its end.
        let at = self.world.now();
        let Stop::Panicked(Panicked { node, message }) = self.world.run_events(at, 0) else {
            return None;
        };

        let name = self.scenario.names().label(node);
        let place = panics::take();
        let at_place = place.as_ref().map_or_else(String::new, |place| format!(" at {place}"));
        Some(Finding {
            kind: FindingKind::Panic,
            property: "no-panic",
            test: None,
            place: place.unwrap_or_else(|| constant_part(&message)),
            message: Description::new(format!("{name} panicked{at_place}:"))
                .with(Part::preformatted(message)),
            at,
        })
    }

    /// The first state that the scenario expects at the end of the run, but does not find.
    #[must_use]
    pub fn unmet_end_state(&self) -> Option<Finding> {
        let at = self.world.now();
        self.scenario.expect.states.iter().find_map(|expectation| {
            let context = TriggerContext::at(at);
            let unmet = G::unmet(expectation, self.world, self.roles, &context)?;
            let expectation = self.spelled(expectation);
            Some(Finding {
                kind: FindingKind::Safety,
                property: "expectation",
                test: None,
                place: expectation.to_string(),
                message: format!("at the end, {expectation}; but {unmet}").into(),
                at,
            })
        })
    }
}

/// How many operations of the workload a client requests.
fn share<G: Driven>(scenario: &Scenario<G>, client: u8) -> u32 {
    let clients = scenario.cluster.requesting_clients();
    if client >= clients {
        return 0;
    }
    scenario.workload.as_ref().map_or(0, |workload| workload.share(client, clients))
}

/// The part of a panic message that does not depend on the seed: everything before the first digit.
fn constant_part(message: &str) -> String {
    message
        .chars()
        .take_while(|character| !character.is_ascii_digit() && *character != '\n')
        .collect()
}
