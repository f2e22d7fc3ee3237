//! The five phases of a run. Each workload takes part in them through its [`Coordinator`].
//!
//! | phase | the simulation | the workloads |
//! |---|---|---|
//! | faults | runs the steps of the scenario | generate load |
//! | recover | heals everything, and waits until all machines are ready | |
//! | converge | checks the properties that hold eventually | |
//! | drain | waits until all clients are idle, and all containers healthy | finish their work |
//! | verify | first lets the cluster settle | test the result |
//!
//! The phases are a state machine that acts only at times of its own choice. So a run is the same
//! wherever it is paused or forked.

use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, NodeSet, RateChange, Span, Time};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{Ended, Finding, Monitor as _, Notice};

use super::monitor::{Run, World};
use super::wait::{Wait, has_corrupt_file, unfinished_clients};
use super::{boot, caveats};
use crate::cluster::Cluster;
use crate::config::{Config, FaultMix};
use crate::machine::{CRASH_LOOP, Goal, Node, NodeCommand};
use crate::round_trips::awaited_by;
use crate::workload::{Coordinator, Due};

/// How many steps the checker may take for each key while the run goes on.
const EARLY_STEPS: u64 = 20_000;

#[derive(Clone, Copy, Debug)]
enum Phase {
    Faults { has_begun: bool },
    Recover(Wait),
    Converge { checked: usize },
    Drain(Wait),
    CheckHealth(Wait),
    Verify,
    Done,
}

/// Why [`Phases::run_until`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pause {
    /// The time limit is reached.
    Limit,
    /// The user's final checks must run now. This happens at most once.
    FinalChecks,
    /// All phases are over.
    Done,
}

/// How far a run has come.
#[derive(Clone, Debug)]
pub(super) struct Phases {
    phase: Phase,
    /// The world runs until this time before the next step. `None` if that follows at once.
    due: Option<Time>,
    /// When the faults have stopped.
    healed_at: Time,
    /// When the history was last judged, and its length then.
    judged_at: Time,
    judged_length: usize,
    has_run_final_checks: bool,
    /// Whether this run only serves a comparison. It has no checks, and ends after draining.
    pub(super) is_twin: bool,
    /// One for each workload.
    pub(super) coordinators: Vec<Box<dyn Coordinator>>,
}

impl Phases {
    pub(super) fn begin(run: &mut Run<'_>, cluster: &Cluster) -> Self {
        set_client_latency(run, &cluster.config);
        let workloads = cluster.workloads.iter().cloned();
        Self {
            phase: Phase::Faults { has_begun: false },
            due: Some(Time::ZERO),
            healed_at: Time::ZERO,
            judged_at: Time::ZERO,
            judged_length: 0,
            has_run_final_checks: false,
            is_twin: false,
            coordinators: workloads.map(|workload| workload.coordinator(run.scenario)).collect(),
        }
    }

    pub(super) const fn has_faults(&self) -> bool {
        matches!(self.phase, Phase::Faults { .. })
    }

    pub(super) fn has_stalled(&self, world: &World) -> bool {
        self.coordinators.iter().any(|coordinator| coordinator.has_stalled(world))
    }

    pub(super) fn begin_draining(&mut self, run: &Run<'_>, config: &Config) {
        self.phase = Phase::Drain(Wait::at_most(run, config.drain_timeout()));
        self.due = Some(run.world.now());
    }

    /// Runs until `limit`, or until the caller has something to do.
    pub(super) fn run_until(&mut self, run: &mut Run<'_>, limit: Time) -> Result<Pause, Ended> {
        let cluster = Arc::clone(&run.world.monitor().cluster);
        loop {
            if let Some(due) = self.due.take() {
                run.world.monitor_mut().meter.phase = self.activity();
                protosim_linux::without_counter(|| run.advance(due.min(limit)))?;
                if limit < due {
                    self.due = Some(due);
                    return Ok(Pause::Limit);
                }
            }

            limit_catching_up(run, &cluster.config)?;

            let is_done = matches!(self.phase, Phase::Done);
            let is_last_chance = is_done
                || self.coordinators.iter().any(|coordinator| coordinator.will_disrupt(run.world));
            if is_last_chance && !self.has_run_final_checks {
                self.has_run_final_checks = true;
                return Ok(Pause::FinalChecks);
            }
            if is_done {
                return Ok(Pause::Done);
            }

            let injections_due =
                self.poll_all(run, |coordinator, run| Ok(coordinator.inject_faults(run)))?;
            self.step(run, &cluster, injections_due)?;
            if let (Some(due), Some(injections_due)) = (self.due, injections_due) {
                self.due = Some(due.min(injections_due));
            }
        }
    }

    /// What the run is busy with, as `sweep -v` names it.
    fn activity(&self) -> &'static str {
        let own = self.coordinators.iter().find_map(|coordinator| coordinator.activity());
        own.unwrap_or(match self.phase {
            Phase::Faults { .. } => "load",
            Phase::Recover(_) | Phase::Converge { .. } => "recovery",
            Phase::Drain(_) | Phase::CheckHealth(_) | Phase::Verify | Phase::Done => "verification",
        })
    }

    /// Calls a method of each coordinator. Returns the earliest time that any of them asks for.
    fn poll_all(
        &mut self,
        run: &mut Run<'_>,
        method: fn(&mut dyn Coordinator, &mut Run<'_>) -> Due,
    ) -> Result<Option<Time>, Ended> {
        let mut earliest = None;
        for coordinator in &mut self.coordinators {
            let due = method(&mut **coordinator, run).map_err(|finding| fail(run, *finding))?;
            earliest = due.into_iter().chain(earliest).min();
        }
        Ok(earliest)
    }

    /// Acts once, and sets the next phase or the time of the next step.
    fn step(
        &mut self,
        run: &mut Run<'_>,
        cluster: &Cluster,
        injections_due: Option<Time>,
    ) -> Result<(), Ended> {
        let config = &cluster.config;
        match self.phase {
            Phase::Faults { has_begun } => {
                if has_begun {
                    run.settle();
                    self.judge_early(run, cluster)?;
                }
                self.faults(run, config, injections_due)
            }
            Phase::Recover(wait) => self.recover(run, config, wait),
            Phase::Converge { checked } => self.converge(run, cluster, checked),
            Phase::Drain(wait) => self.drain(run, config, wait),
            Phase::CheckHealth(wait) => self.check_health(run, config, wait),
            Phase::Verify => self.verify(run, cluster),
            Phase::Done => Ok(()),
        }
    }

    fn faults(
        &mut self,
        run: &mut Run<'_>,
        config: &Config,
        injections_due: Option<Time>,
    ) -> Result<(), Ended> {
        let now = run.world.now();
        let end = Time::ZERO.plus(run.scenario.duration);
        let load_due = self.poll_all(run, |coordinator, run| coordinator.during_faults(run))?;

        let has_work = load_due.is_some() || is_worth_more_faults(run, config);
        if run.has_faults_left() || has_work && now < end {
            boot::start_machines(run.world, config, Goal::Running);
            run.assign();
            self.phase = Phase::Faults { has_begun: true };
            self.due = Some(run.next_check().min(load_due.unwrap_or(Time::MAX)));
            return Ok(());
        }
        // Healing would also end the faults that a workload has injected itself.
        if injections_due.is_some() && now < end.plus(config.drain_timeout()) {
            self.due = injections_due;
            return Ok(());
        }

        run.refuse_unfired()?;
        heal(run, config);
        self.healed_at = now;
        self.phase = Phase::Recover(Wait::at_most(run, config.recovery_timeout()));
        // The machines first take the commands that healing has given them.
        self.due = Some(now);
        Ok(())
    }

    /// Ends a run whose history is wrong already.
    fn judge_early(&mut self, run: &Run<'_>, cluster: &Cluster) -> Result<(), Ended> {
        let now = run.world.now();
        let monitor = run.world.monitor();
        let length = monitor.record.seen.len();
        // The history must grow by a part of itself, so that all checks cost no more than a few.
        let has_grown = length > self.judged_length + self.judged_length / 8;
        if !has_grown || now.since(self.judged_at) < cluster.config.timeout.percent(20) {
            return Ok(());
        }
        self.judged_at = now;
        self.judged_length = length;

        let verdicts = cluster.judge(&monitor.history(), false, EARLY_STEPS);
        if verdicts.iter().any(|verdict| matches!(verdict, HistoryVerdict::NotLinearizable(..))) {
            return Err(Ended::Violation);
        }
        Ok(())
    }

    fn recover(&mut self, run: &mut Run<'_>, config: &Config, mut wait: Wait) -> Result<(), Ended> {
        let late = boot::start_machines(run.world, config, Goal::Running);
        let when = format!("{} after the faults have stopped", config.recovery_timeout());
        let missing = late.first().map(|node| boot::not_ready(run.world, *node, &when));
        let name = late.first().map(|node| config.name(node.number()));
        wait.warn(run, "recovery", name.map(|name| format!("{name} to become ready")));
        self.due = wait.poll(run, missing).map_err(|finding| fail(run, *finding))?;
        self.phase = match self.due {
            Some(_) => Phase::Recover(wait),
            None => Phase::Converge { checked: 0 },
        };
        Ok(())
    }

    /// Checks the next of the properties that hold some time after the faults have stopped.
    fn converge(
        &mut self,
        run: &mut Run<'_>,
        cluster: &Cluster,
        checked: usize,
    ) -> Result<(), Ended> {
        let mut deadlines = Vec::new();
        for oracle in &cluster.oracles {
            if let Some(within) = oracle.converges_within() {
                deadlines.push((self.healed_at.plus(within), oracle));
            }
        }
        deadlines.sort_by_key(|(deadline, _)| *deadline);

        let now = run.world.now();
        match deadlines.get(checked) {
            None => self.begin_draining(run, &cluster.config),
            Some((deadline, _)) if now < *deadline => self.due = Some(*deadline),
            Some((_, oracle)) => {
                if let Some(finding) = oracle.converged(run.world.monitor().servers(now)) {
                    return Err(fail(run, finding));
                }
                self.phase = Phase::Converge { checked: checked + 1 };
            }
        }
        Ok(())
    }

    fn drain(&mut self, run: &mut Run<'_>, config: &Config, mut wait: Wait) -> Result<(), Ended> {
        self.due = self.poll_all(run, |coordinator, run| coordinator.drain(run))?;
        if self.due.is_some() {
            return Ok(());
        }
        if self.is_twin {
            self.phase = Phase::Done;
            return Ok(());
        }

        let missing = unfinished_clients(run);
        // A client with a pace of its own, such as a test suite, may simply have more to do.
        if !config.load.is_self_paced {
            wait.warn(
                run,
                "clients",
                missing.is_some().then(|| "its clients to finish".to_owned()),
            );
        }
        self.due = wait.poll(run, missing).map_err(|finding| fail(run, *finding))?;
        if self.due.is_some() {
            self.phase = Phase::Drain(wait);
            return Ok(());
        }

        for (node, server) in run.world.nodes().zip(config.servers()) {
            if server.container.is_some() {
                run.world.command(node, NodeCommand::CheckHealth);
                self.due = Some(run.world.now());
            }
        }
        self.phase = Phase::CheckHealth(Wait::at_most(run, health_timeout(config)));
        Ok(())
    }

    /// A container may have been ready ever since its start, and yet have broken down meanwhile.
    fn check_health(
        &mut self,
        run: &mut Run<'_>,
        config: &Config,
        mut wait: Wait,
    ) -> Result<(), Ended> {
        let is_late =
            |node: &NodeIndex| run.world.view().latest(*node).supervisor().is_in_final_check();
        let when =
            format!("{} after the faults and the workload have ended", health_timeout(config));
        let late = run.world.nodes().find(is_late);
        let missing = late.map(|node| boot::not_ready(run.world, node, &when));
        let name = late.map(|node| config.name(node.number()));
        wait.warn(run, "health", name.map(|name| format!("{name} to become healthy")));
        self.due = wait.poll(run, missing).map_err(|finding| fail(run, *finding))?;
        if self.due.is_some() {
            self.phase = Phase::CheckHealth(wait);
            return Ok(());
        }

        self.phase = Phase::Verify;
        if !config.load.settle.is_zero() {
            self.due = Some(run.world.now().plus(config.load.settle));
        }
        Ok(())
    }

    fn verify(&mut self, run: &mut Run<'_>, cluster: &Cluster) -> Result<(), Ended> {
        self.due = self.poll_all(run, |coordinator, run| coordinator.verify(run))?;
        if self.due.is_some() {
            return Ok(());
        }

        for caveat in caveats::of(run, cluster) {
            run.waive(caveat);
        }
        // A last line without a newline may still be a panic or a forbidden one.
        for node in run.world.nodes() {
            run.world.command(node, NodeCommand::FlushOutput);
        }
        self.phase = Phase::Done;
        self.due = Some(run.world.now());
        Ok(())
    }
}

/// Ends the run without a verdict if a server would take too long to catch up after a time skip.
fn limit_catching_up(run: &Run<'_>, config: &Config) -> Result<(), Ended> {
    let is_busy = |node: &NodeIndex| run.world.view().latest(*node).replays_missed_ticks();
    let Some(node) = run.world.nodes().find(is_busy) else { return Ok(()) };
    Err(Ended::Budget(format!(
        "{} stays busy after `skip-time`. If a timer replays its missed ticks, and this is no \
         retry storm, leave `idle` out of `faults.kinds`",
        config.name(node.number())
    )))
}

/// A container that has just recovered needs more time to show that it keeps running.
fn health_timeout(config: &Config) -> Span {
    config.recovery_timeout().plus(CRASH_LOOP)
}

fn fail(run: &mut Run<'_>, finding: Finding) -> Ended {
    run.world.monitor_mut().report(finding);
    Ended::Violation
}

/// Ends all faults, and drops the drawn requests that have not begun.
fn heal(run: &mut Run<'_>, config: &Config) {
    end_faults(run, config);
    run.notify(Notice::PhaseBegins("the faults stop"));
    if has_corrupt_file(run) {
        run.waive("progress, or the health of a machine: a fault has corrupted a file there");
    }
    run.assign_late(0);
}

/// Ends the faults of the engine, of the name server, and of the machines' schedulers.
pub(super) fn end_faults(run: &mut Run<'_>, config: &Config) {
    let now = run.world.now();
    run.stop_faults(NodeSet::first(run.world.setup().nodes));
    run.world.monitor_mut().faults_end(now, None);
    set_client_latency(run, config);

    let mut faults = run.scenario.steps.iter().filter_map(|step| step.action.fault());
    if faults.any(|fault| matches!(fault, Fault::Stall { .. } | Fault::Schedule { .. }))
        || run.progress.has_injected("stall")
        || run.progress.has_injected("schedule")
    {
        for node in run.world.nodes() {
            run.world.command(node, NodeCommand::EndHolds);
        }
    }
}

/// Whether further faults could show anything, although all clients may be idle.
fn is_worth_more_faults(run: &Run<'_>, config: &Config) -> bool {
    // Once such a client has exited, nothing looks at the cluster again.
    if config.load.is_self_paced && !config.load.has_requests() {
        return false;
    }
    // Without clients, only time makes the programs work.
    run.clients().next().is_none()
        || is_recovering(run, config)
        || awaits_fault(run)
        || config.faults.mix == FaultMix::Application && is_operating(run, config)
}

/// Gives the links between clients and servers their own latency, until the network is healed.
fn set_client_latency(run: &mut Run<'_>, config: &Config) {
    let latency_percent @ Some(_) = config.load.latency_percent else { return };
    let change = RateChange { latency_percent, tail_ppm: Some(0), ..RateChange::default() };
    let links = run.clients().flat_map(|(_, client)| {
        let servers = config.load.servers.iter().map(|server| NodeIndex::new(*server));
        servers.flat_map(move |server| [(client, server), (server, client)])
    });
    run.world.network_mut().change_rates(links, change);
}

/// Whether a fault waits for a time that is still to come. It then meets an idle cluster.
fn awaits_fault(run: &Run<'_>) -> bool {
    let now = run.world.now();
    let seen = &run.world.monitor().record.seen;
    let idle = now.since(seen.last().map_or(now, |seen| seen.at));
    // A chain of steps that ends with a request has been waited for already.
    let chains = run.scenario.steps.chunk_by(|_, next| next.gate.is_relative());
    let open = chains.filter(|chain| chain.last().is_some_and(|last| !last.action.must_happen()));
    open.flatten().filter(|step| step.on.is_none()).any(|step| match step.gate {
        Gate::At(time) => now < time,
        Gate::After(gap) => idle < gap,
        Gate::Start | Gate::Settled(_) => false,
    })
}

/// Whether a fault still lasts, or the work of the last request may still meet one.
fn is_operating(run: &Run<'_>, config: &Config) -> bool {
    let last = run.world.monitor().record.seen.last().map_or(Time::ZERO, |seen| seen.at);
    let idle = run.world.now().since(last);
    if run.awaits_end_of_fault() || idle < config.timeout.times(3) {
        return true;
    }
    // A round trip may come at the end of a long job, or after a restart.
    let steps = &run.scenario.steps;
    steps.iter().any(|step| awaited_by(step).is_some()) && !run.unfired().is_empty()
}

/// Whether a server is off, or not ready yet. Faults may wait for its recovery.
fn is_recovering(run: &Run<'_>, config: &Config) -> bool {
    NodeIndex::first(config.names.servers).any(|node| {
        let supervisor = run.world.process(node).map(Node::supervisor);
        supervisor.is_none_or(|server| !server.is_ready() && !server.has_given_up())
    })
}
