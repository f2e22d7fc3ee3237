//! The phases of a run.
//!
//! First, clients work while faults happen. Then all faults stop, and each machine must become
//! ready. One client reads all data and changes it, and the commands of the key `check` run.
//!
//! The phases are a state machine that acts only at times of its own choice. So a run is the same
//! wherever it is paused or forked.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::{Intervention, NodeIndex, NodeSet, RateChange, Span, Time};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{Driver, Ended, Finding, FindingKind, Monitor as _, Notice};

use super::boot;
use super::composer::Composer;
use super::orders::Orders;
use super::store::{Loader, Twin};
use crate::cluster::Cluster;
use crate::config::Config;
use crate::history::output;
use crate::machine::{Goal, Node, Order, Purpose};
use crate::scenario::Programs;

/// How many steps the checker may take for each key while the run goes on.
const EARLY_STEPS: u64 = 20_000;

type Run<'a> = Driver<'a, Programs>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The nodes take their first input.
    Starting,
    Faults,
    /// Each machine must become ready.
    Recovering,
    /// The properties that hold eventually are checked, this many so far.
    Converging(usize),
    /// The requests of the workload must end.
    Draining,
    /// The last commands of a store, and its dumps, must end.
    Comparing,
    /// Replicas get time to catch up.
    Settling,
    /// The final requests must succeed.
    Concluding,
    /// The workers that were stopped meanwhile must become ready again.
    Rejoining,
    /// The commands of the key `check` must end.
    Checking,
    Done,
}

/// How far a run has come.
#[derive(Clone, Debug)]
pub(super) struct Phases {
    phase: Phase,
    /// The world runs until this time before the next step. `None` if that follows at once.
    due: Option<Time>,
    /// When the faults have stopped.
    healed: Time,
    /// When the history was last judged, and its length then.
    judged: (Time, usize),
    /// When the current wait fails, and the time between its next two checks.
    deadline: Time,
    interval: Span,
    /// Whether a worker is about to be stopped for the first time, or has been. The checks of the
    /// end must come before that.
    pub(super) is_retiring: bool,
    /// What sends the commands of a store with templates.
    pub(super) loader: Option<Loader>,
    /// Whether this run only serves a comparison. It has no checks, and ends with its dump.
    pub(super) is_twin: bool,
    orders: Orders,
    composer: Option<Composer>,
}

impl Phases {
    pub(super) fn begin(run: &mut Run<'_>, config: &Arc<Config>) -> Self {
        place_clients(run, config);
        Self {
            phase: Phase::Starting,
            due: Some(Time::ZERO),
            healed: Time::ZERO,
            judged: (Time::ZERO, 0),
            deadline: Time::ZERO,
            interval: Span::ZERO,
            is_retiring: false,
            loader: Loader::new(config, &run.scenario.cluster),
            is_twin: false,
            orders: Orders::default(),
            composer: config.has_test_templates().then(|| Composer::new(run.scenario.seed)),
        }
    }

    pub(super) fn become_twin(&mut self, now: Time, twin: Twin) {
        self.loader.iter_mut().for_each(|loader| loader.become_twin(now, twin));
        (self.phase, self.due) = (Phase::Comparing, Some(now));
    }

    /// Lets the loader work. Returns when it must go on, unless it is done.
    fn load(&mut self, run: &mut Run<'_>) -> Result<Option<Time>, Ended> {
        match self.loader.as_mut().map_or(Ok(None), |loader| loader.step(run)) {
            Ok(due) => Ok(due),
            Err(finding) => fail(run, *finding).map(|()| None),
        }
    }

    pub(super) fn has_faults(&self) -> bool {
        self.phase <= Phase::Faults
    }

    /// Runs until `limit`, or until [`Self::is_retiring`] changes. Returns whether all phases are over.
    pub(super) fn run_until(&mut self, run: &mut Run<'_>, limit: Time) -> Result<bool, Ended> {
        let cluster = Arc::clone(&run.world.monitor().cluster);
        while self.phase != Phase::Done {
            if let Some(due) = self.due.take() {
                protosim_linux::without_counter(|| run.advance(due.min(limit)))?;
                if limit < due {
                    self.due = Some(due);
                    return Ok(false);
                }
            }
            if !self.is_retiring && run.world.monitor().record.served.is_some() {
                self.is_retiring = true;
                return Ok(false);
            }
            self.orders.step(run, &cluster.config);
            self.step(run, &cluster)?;
            self.due = self.due.min(self.orders.due(run.world.now()).or(self.due));
        }
        Ok(true)
    }

    fn step(&mut self, run: &mut Run<'_>, cluster: &Cluster) -> Result<(), Ended> {
        let (config, now) = (&*cluster.config, run.world.now());
        let problem = match self.phase {
            Phase::Starting | Phase::Faults => return self.inject_faults(run, cluster),
            Phase::Converging(checked) => return self.converge(run, cluster, checked),
            Phase::Comparing => {
                self.due = self.load(run)?;
                if self.due.is_some() {
                    return Ok(());
                }
                None
            }
            Phase::Recovering | Phase::Rejoining => {
                let late = boot::start_machines(run.world, config, Goal::Running);
                let when = format!("{} after the faults have stopped", config.patience());
                late.first().map(|node| boot::not_ready(run.world, *node, &when))
            }
            Phase::Draining | Phase::Concluding => {
                retire_worker(run, config);
                stuck(run, config).or_else(|| self.composer.as_mut()?.conclude(run.world, config))
            }
            Phase::Checking => unfinished_check(run, config),
            Phase::Settling | Phase::Done => None,
        };
        match problem {
            Some(_) if now < self.deadline => {
                run.assign();
                self.due = Some(now.plus(self.interval));
                self.interval = self.interval.times(2).min(config.timeout.percent(20));
            }
            // A program need not make progress with a corrupt file.
            Some(finding) if !has_decayed(run) => return fail(run, finding),
            Some(_) | None => self.next_phase(run, cluster),
        }
        Ok(())
    }

    fn next_phase(&mut self, run: &mut Run<'_>, cluster: &Cluster) {
        let (config, now) = (&*cluster.config, run.world.now());
        let has_finals =
            config.load.has_requests && run.scenario.workload.is_some() || config.load.has_jobs();
        let has_checks = config.machines.iter().any(|it| it.check.is_some());
        let retired = run.world.monitor().record.trail.retired;
        let reads_back = has_finals && cluster.workload.reads_back();
        match self.phase {
            Phase::Starting | Phase::Faults => self.wait(Phase::Recovering, now, config),
            Phase::Recovering => self.phase = Phase::Converging(0),
            Phase::Converging(_) if self.loader.is_some() => {
                self.loader.iter_mut().for_each(|loader| loader.conclude(now));
                self.phase = Phase::Comparing;
            }
            Phase::Converging(_) => {
                self.wait(Phase::Draining, now, config);
                self.deadline = now.plus(drain_limit(config));
            }
            Phase::Comparing if self.is_twin => self.phase = Phase::Done,
            Phase::Draining => {
                let is_long = now.since(self.healed) > config.load.duration.times(4);
                if is_long && config.suite().is_some() && !run.scenario.steps.is_empty() {
                    run.waive("most of the suite under faults: set `duration` to its length");
                }
                self.phase = Phase::Settling;
                self.due = Some(now.plus(config.load.settle)).filter(|due| *due > now);
            }
            Phase::Settling if has_finals => {
                let entries = run.world.monitor().history().entries;
                run.world.command(NodeIndex::new(config.names.servers), Order::Conclude(entries));
                self.wait(Phase::Concluding, now, config);
                // All servers but one may hold a read until the client gives up.
                let others = config.load.servers.len().saturating_sub(1) as u64;
                if reads_back {
                    self.deadline = self.deadline.plus(config.load.give_up.times(others));
                } else if config.load.has_jobs() {
                    // The client has deadlines of its own.
                    self.deadline = Time::MAX;
                }
            }
            Phase::Concluding if has_checks && !retired.is_empty() => {
                retired.iter().for_each(|node| _ = run.world.intervene(node, Intervention::Start));
                self.wait(Phase::Rejoining, now, config);
            }
            Phase::Comparing | Phase::Settling | Phase::Concluding | Phase::Rejoining => {
                super::caveats::of(run, config).for_each(|what| run.waive(what));
                if reads_back && has_silent_kind(run, config) {
                    run.waive(
                        "a kind of machine that has answered no request: is `servers` right?",
                    );
                }
                run.world.nodes().for_each(|node| run.world.command(node, Order::Check));
                self.wait(Phase::Checking, now, config);
            }
            Phase::Checking | Phase::Done => self.phase = Phase::Done,
        }
    }

    /// Begins a phase that must end within the time for a recovery. The nodes first take the orders
    /// that they have just got.
    fn wait(&mut self, phase: Phase, now: Time, config: &Config) {
        self.phase = phase;
        self.due = Some(now);
        self.deadline = now.plus(config.patience());
        self.interval = config.timeout.percent(1);
    }

    fn inject_faults(&mut self, run: &mut Run<'_>, cluster: &Cluster) -> Result<(), Ended> {
        let (config, now) = (&*cluster.config, run.world.now());
        if self.phase == Phase::Faults {
            run.settle();
            self.judge_early(run, cluster)?;
        }
        let end = Time::ZERO.plus(run.scenario.duration);
        let driving = self.composer.as_mut().map(|composer| composer.drive(run.world, config));
        let loading = self.load(run)?.or(driving);
        // Without clients, only time makes the programs work.
        let has_work = loading.is_some()
            || run.clients().next().is_none()
            || is_recovering(run, config)
            || awaits_fault(run)
            || config.is_application && is_operating(run, config);
        if run.has_faults_left() || has_work && config.suite().is_none() && now < end {
            boot::start_machines(run.world, config, Goal::Running);
            run.assign();
            self.phase = Phase::Faults;
            self.due = Some(run.next_check().min(loading.unwrap_or(Time::MAX)));
            return Ok(());
        }
        // The end of the faults would also end those that the suite has ordered.
        self.due = self.orders.due(now).filter(|_| now < end.plus(config.load.suite_limit));
        if self.due.is_some() {
            return Ok(());
        }
        run.refuse_unfired()?;
        run.stop_faults(NodeSet::first(run.world.setup().nodes));
        run.world.monitor_mut().faults_end(now, None);
        place_clients(run, config);
        let mut faults = run.scenario.steps.iter().filter_map(|step| step.action.fault());
        if faults.any(|fault| matches!(fault, Fault::Stall { .. }))
            || run.progress.has_injected("stall")
        {
            run.world.nodes().for_each(|node| run.world.command(node, Order::EndHolds));
        }
        run.notify(Notice::PhaseBegins("the faults stop"));
        if has_decayed(run) {
            run.waive("progress, or the health of a machine: a fault has corrupted a file there");
        }
        run.assign_late(0);
        self.healed = now;
        self.next_phase(run, cluster);
        Ok(())
    }

    /// Ends a run whose history is wrong already.
    fn judge_early(&mut self, run: &Run<'_>, cluster: &Cluster) -> Result<(), Ended> {
        let (now, monitor) = (run.world.now(), run.world.monitor());
        let ((then, before), length) = (self.judged, monitor.record.seen.len());
        // The history must grow by a part of itself, so that all checks cost no more than a few.
        if length > before + before / 8 && now.since(then) >= cluster.config.timeout.percent(20) {
            self.judged = (now, length);
            let verdicts = cluster.judge(&monitor.history(), false, EARLY_STEPS);
            if verdicts.iter().any(|verdict| matches!(verdict, HistoryVerdict::NotLinearizable(..)))
            {
                return Err(Ended::Violation);
            }
        }
        Ok(())
    }

    /// Checks the next of the properties that hold some time after the faults have stopped.
    fn converge(
        &mut self,
        run: &mut Run<'_>,
        cluster: &Cluster,
        checked: usize,
    ) -> Result<(), Ended> {
        let oracles = cluster.oracles.iter();
        let mut all: Vec<_> = oracles.filter_map(|it| Some((it.converges_within()?, it))).collect();
        all.sort_by_key(|(within, _)| *within);
        let now = run.world.now();
        match all.get(checked) {
            None => self.next_phase(run, cluster),
            Some((within, _)) if now < self.healed.plus(*within) => {
                self.due = Some(self.healed.plus(*within));
            }
            Some((_, oracle)) => {
                if let Some(finding) = oracle.converged(run.world.monitor().servers(now)) {
                    return fail(run, finding);
                }
                self.phase = Phase::Converging(checked + 1);
            }
        }
        Ok(())
    }
}

/// How long the workload may take after the faults.
fn drain_limit(config: &Config) -> Span {
    if config.load.suite_limit.is_zero() { config.patience() } else { config.load.suite_limit }
}

fn fail(run: &mut Run<'_>, finding: Finding) -> Result<(), Ended> {
    run.world.monitor_mut().report(finding);
    Err(Ended::Violation)
}

/// Gives the links between clients and servers their own latency, until the network is healed.
fn place_clients(run: &mut Run<'_>, config: &Config) {
    let latency_percent @ Some(_) = config.load.latency_percent else { return };
    let change = RateChange { latency_percent, tail_ppm: Some(0), ..RateChange::default() };
    let links = run.clients().flat_map(|(_, client)| {
        let servers = config.load.servers.iter().map(|server| NodeIndex::new(*server));
        servers.flat_map(move |server| [(client, server), (server, client)])
    });
    run.world.network_mut().change_rates(links, change);
}

/// Whether all requests to one kind of machine have failed, the final ones too.
fn has_silent_kind(run: &Run<'_>, config: &Config) -> bool {
    let mut has_answered = BTreeMap::new();
    for entry in &run.world.monitor().history().entries {
        let kind = entry.input.server.map(|server| &config.machines[usize::from(server)].kind);
        *has_answered.entry(kind).or_insert(false) |= output(entry).is_some();
    }
    has_answered.len() > 1 && has_answered.values().any(|has_answered| !has_answered)
}

/// Whether a fault waits for a time that is still to come. It then meets an idle cluster.
fn awaits_fault(run: &Run<'_>) -> bool {
    let (now, seen) = (run.world.now(), &run.world.monitor().record.seen);
    let idle = now.since(seen.last().map_or(now, |seen| seen.at));
    run.scenario.steps.iter().filter(|step| step.on.is_none()).any(|step| match step.gate {
        Gate::At(time) => now < time,
        Gate::After(gap) => idle < gap,
        Gate::Start | Gate::Settled(_) => false,
    })
}

/// Whether a fault still lasts, or the work of the last request may still meet one.
fn is_operating(run: &Run<'_>, config: &Config) -> bool {
    let last = run.world.monitor().record.seen.last().map_or(Time::ZERO, |seen| seen.at);
    run.awaits_end_of_fault() || run.world.now().since(last) < config.timeout.times(3)
}

/// Stops the worker that has done the last probe, so that another one must do the next.
fn retire_worker(run: &mut Run<'_>, config: &Config) {
    let monitor = run.world.monitor_mut();
    let Some(job) = monitor.record.served.take() else { return };
    let trail = &mut monitor.record.trail;
    let left = config.workers().difference(trail.retired);
    let taker = trail.taker(job, left);
    let Some(node) = taker.or_else(|| left.iter().next()) else { return };
    trail.retired.insert(node);
    let name = config.name(node.number());
    run.notify(Notice::PhaseBegins(&format!(
        "{name} is stopped, so that another worker is tested"
    )));
    run.world.intervene(node, Intervention::Kill);
    if taker.is_none() {
        run.waive("that each worker takes a job: no packet or log line shows which one has");
    }
}

/// Whether a server is off, or not ready yet. Faults may wait for its recovery.
fn is_recovering(run: &Run<'_>, config: &Config) -> bool {
    NodeIndex::first(config.names.servers).any(|node| {
        let supervisor = run.world.process(node).map(Node::supervisor);
        supervisor.is_none_or(|it| !it.is_ready() && !it.has_given_up())
    })
}

fn has_decayed(run: &Run<'_>) -> bool {
    run.world.nodes().any(|node| run.world.view().latest(node).supervisor().has_decayed)
}

fn running<'a>(run: &'a Run<'_>) -> impl Iterator<Item = &'a Node> {
    run.world.nodes().filter_map(|node| run.world.process(node))
}

/// The finding about a client that has work left, if there is one.
fn stuck(run: &Run<'_>, config: &Config) -> Option<Finding> {
    if run.clients_are_done() {
        return None;
    }
    let mut message =
        format!("Clients are not done after {} without faults.\n", drain_limit(config));
    if config.suite().is_some() {
        message += "If the suite needs more time, raise `within`.\n";
    }
    for problem in running(run).filter_map(|node| node.agent.as_ref()?.problem()) {
        message += &format!("\n    {problem}");
    }
    for node in running(run) {
        if !node.supervisor().config.is_client || node.is_busy() {
            message += &node.supervisor().account().1;
        }
        message.extend(node.supervisor().unreachable(&node.machine.kernel));
    }
    let (kind, message) = (FindingKind::NoProgress, message.replace("\n\n\n", "\n\n"));
    let property = "requests-answered";
    Some(Finding { kind, property, place: String::new(), message, at: run.world.now() })
}

fn unfinished_check(run: &Run<'_>, config: &Config) -> Option<Finding> {
    let mut supervisors = running(run).map(Node::supervisor);
    let (place, account) = supervisors.find(|it| it.job(Purpose::Check).is_some())?.account();
    let message = format!("A check does not end within {}.{account}", config.patience());
    let kind = FindingKind::NoProgress;
    Some(Finding { kind, property: "check", place, message, at: run.world.now() })
}
