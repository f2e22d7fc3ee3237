//! A run as a value: it can be started, paused, forked, and given faults.
//!
//! The engine's `World` has the machines and the network. Its `Driver` executes the steps of the
//! scenario. A driver borrows the world, so only its `Progress` is stored between calls.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Mutation, Setup, Span, Time, World};
use protosim_engine::faults::{Fault, Skipped, TriggerContext};
use protosim_engine::run::{
    self, Controls, Driver, Ended, Finding, Progress, Purpose, RunObserver, Verdict, Watch, Watched,
};
use protosim_engine::sut::ScenarioRules as _;
use protosim_kernel::{DiskFault, Machine};
use protosim_linux::Host;
use protosim_traffic::Detail;

use super::boot::{self, Booted};
use super::monitor::{Monitor, Record};
use super::phases::{Pause, Phases};
use super::{held, observer_set};
use crate::accounts::Accounts;
use crate::circumstance::{clock_offset, uptime_offset};
use crate::cluster::Cluster;
use crate::config::Secrets;
use crate::hidden_files;
use crate::history::Operation;
use crate::machine::aim_at_redacted;
use crate::machine::{Blueprint, ClientSettings, Execution, Node, RunContext};
use crate::round_trips::awaited_by;
use crate::scenario::{self, Programs, Scenario, Section};
use crate::suspicion::Watchlist;
use crate::tap::Tap;

/// A run with more events has no verdict.
pub(super) const EVENTS_MAX: u64 = 5_000_000;

/// All that watches a run for the user.
#[derive(Default)]
pub(crate) struct Observers {
    /// The engine's listeners, which write traces and reports.
    pub(crate) watch: Watch<Programs>,
    /// Records logs, system calls or packets for the debugging tools.
    pub(crate) tap: Option<Box<dyn Tap>>,
}

/// One run of a scenario on a cluster.
///
/// A simulation owns real processes, so it and its forks stay on the thread that has booted it.
/// Pausing it and forking it do not change the run.
#[derive(Debug)]
pub struct Simulation {
    pub(super) cluster: Arc<Cluster>,
    pub(super) scenario: Rc<Scenario>,
    pub(super) world: Watched<Programs>,
    /// `None` only while a driver has the run's progress.
    pub(super) progress: Option<Progress<Operation>>,
    pub(super) phases: Phases,
    /// Earlier copies of the run. *Twins* start from them: forks that repeat it up to some moment,
    /// and go on without faults.
    pub(super) origins: Vec<Rc<RefCell<Self>>>,
    /// The times at which further origins will be kept.
    pub(super) origins_due: BTreeSet<Time>,
    /// How the phases have ended, if they have.
    pub(super) ended: Option<Result<(), Ended>>,
    /// When the checks that hold always run next.
    check_due: Option<Time>,
    /// The verdict of a boot that has failed.
    pub(super) failure: Option<Verdict>,
}

/// Why a simulation cannot do what it is asked to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SimulationError {
    /// The cluster has no machine with this name.
    NoSuchMachine(String),
    /// The machine with this name has no power, or the cluster has not booted.
    Off(String),
    /// Machines cannot have the fault with this name.
    NotSimulated(&'static str),
    /// The fault does not fit the cluster, for this reason.
    Invalid(String),
    /// The faults of the run have stopped, so nothing would end another one.
    FaultsStopped,
    /// The fault would have no effect.
    Skipped(Skipped),
    /// The command has not ended within the time for a recovery. This is its output so far.
    Unfinished(Execution),
}

impl Simulation {
    /// Boots the cluster for `scenario`, which must be valid, and stops at time zero. If the boot
    /// fails, [`Self::finish`] says why.
    ///
    /// A thread that spins without a system call is found by a real timer. So a run that meets such
    /// a loop after its boot repeats exactly only if the scenario lists it, as those of failures
    /// do.
    ///
    /// # Errors
    ///
    /// If this computer cannot run programs.
    pub fn boot(cluster: &Arc<Cluster>, scenario: &Scenario) -> Result<Self, Diagnostic> {
        let host =
            Rc::new(Host::new(cluster.config.host.clone()).map_err(|error| error.to_string())?);
        for known in boot::learn_spin_loops(&host, &scenario.cluster.spin_loops) {
            host.add_spin_loop(known);
        }
        let accounts = Accounts::new(&host);
        // A boot that finds a new spin loop is not reproducible, so it starts again.
        let booted = loop {
            let known = host.spin_loop_count();
            let booted = boot::boot(cluster, &host, &accounts, &scenario.cluster, None, &mut None);
            if host.spin_loop_count() == known {
                break booted;
            }
        };
        let observers = Observers::default();
        Ok(Self::start(cluster, &host, booted, scenario, &Controls::default(), observers))
    }

    /// Begins a run on a cluster that has booted.
    pub(crate) fn start(
        cluster: &Arc<Cluster>,
        host: &Rc<Host>,
        booted: Booted,
        scenario: &Scenario,
        controls: &Controls,
        Observers { mut watch, tap }: Observers,
    ) -> Self {
        let accounts = booted.accounts(host);
        let setup = world_setup(scenario, controls);
        let failpoints = BTreeSet::from_iter(scenario.steps.iter().flat_map(scenario::failpoints));
        let has_round_trips = scenario.steps.iter().any(|step| awaited_by(step).is_some());
        let round_trips = if has_round_trips { booted.round_trips() } else { None };
        let Booted { mut nodes, age, notes, traffic, failure, .. } = booted;
        let mut traffic = Rc::unwrap_or_clone(traffic);
        traffic.detail = detail(cluster, &watch, has_round_trips);
        let date = scenario.cluster.date.unwrap_or_default();
        let time_of_day = cluster.config.load.time_of_day;
        let usual = date.shift(EPOCH).plus(time_of_day).plus(age);
        let run_context = Rc::new(RunContext {
            traffic: RefCell::new(traffic),
            round_trips: RefCell::new(round_trips),
            failpoints: failpoints.into_iter().map(run::intern).collect(),
            nodes: setup.nodes,
            age,
            date,
            clock_offset: time_of_day.plus(clock_offset(&scenario.cluster.circumstances, usual)),
            uptime_offset: uptime_offset(&scenario.cluster.circumstances),
            splits_segments: scenario.cluster.split,
            keeps: scenario.cluster.keeps.clone(),
            mutation: controls.mutation,
            wait_max: controls.wait_max,
            may_reuse: controls.may_reuse,
            looks_deeper: cluster.config.load.background.is_some(),
            sole_property: controls.sole_property,
            ..RunContext::new(host, &accounts, &cluster.config)
        });
        if let Some(node) = nodes.first() {
            run_context.zone.borrow_mut().bridges =
                node.run_context.zone.borrow().bridges.after_boot();
        }
        nodes.truncate(setup.nodes.into());
        for (position, node) in (0..).zip(&mut nodes) {
            node.run_context = Rc::clone(&run_context);
            prepare(node, position, cluster, scenario, controls);
            for file in controls.spared.iter().filter(|file| file.node.number() == position) {
                node.machine.kernel.spare(&file.path);
            }
        }

        watch.run_begins(cluster);
        let mut monitor = Monitor::new(cluster, &run_context, notes, Record::default());
        for observer in observer_set::initial(cluster, scenario, &nodes) {
            monitor.add_observer(observer);
        }
        // The fork of an inspection must be able to go on.
        let is_inspected = tap.as_ref().is_some_and(|tap| tap.inspector().is_some());
        let until = if is_inspected { None } else { controls.until };
        monitor.record.observers.tap = tap;
        let blueprint = Blueprint { nodes: RefCell::new(nodes.into_iter().map(Some).collect()) };
        let mut world = World::new(blueprint, setup, scenario.seed, RunObserver { monitor, watch });
        run::prepare(scenario, &mut world, controls);
        let aimed = with_aimed_triggers(scenario, &cluster.config.secrets);
        let mut driver = Driver::new(&aimed, cluster, &mut world, u32::MAX, until);
        let phases = Phases::begin(&mut driver, cluster);

        let mut run = Self {
            cluster: Arc::clone(cluster),
            scenario: Rc::new(scenario.clone()),
            progress: Some(driver.progress),
            world,
            phases,
            origins: Vec::new(),
            origins_due: BTreeSet::new(),
            ended: failure.as_ref().map(|_| Err(Ended::Violation)),
            check_due: None,
            failure,
        };
        run.check_due = run.next_check();
        run.keep_origin();
        run
    }

    /// Lets the run and its forks end at a new spin loop, for a caller that then starts again.
    pub(crate) fn end_at_new_spin_loop(&mut self) {
        self.world.monitor_mut().is_retried = true;
    }

    pub(crate) fn report_warning_signs_to(&self, watchlist: Option<Rc<Watchlist>>) {
        self.world.monitor().run_context.watchlist.replace(watchlist);
    }

    /// The simulated time since the end of the boot.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.world.now()
    }

    /// The scenario that it runs.
    #[must_use]
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// The machines and the network as they are now.
    #[must_use]
    pub const fn world(&self) -> &Watched<Programs> {
        &self.world
    }

    /// Adds a caveat: the run has not checked `what`.
    pub fn waive(&mut self, what: &'static str) {
        self.drive(|run| run.waive(what));
    }

    /// Whether the run has come to its end, or to a violation.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// Whether a machine or a phase has reported a violation.
    #[must_use]
    pub fn has_violation(&self) -> bool {
        self.first_violation().is_some()
    }

    /// The earliest finding so far.
    #[must_use]
    pub fn first_violation(&self) -> Option<&Finding> {
        self.world.monitor().record.findings.first()
    }

    /// Runs until `time`, unless the run ends before that.
    pub fn run_until(&mut self, time: Time) {
        self.world.monitor_mut().restart_run_limit();
        self.continue_until(time);
    }

    /// Like [`Self::run_until`], but within the same limit of real time as the previous call.
    pub fn continue_until(&mut self, time: Time) {
        self.world.monitor_mut().seed = Some(self.scenario.reported_seed());
        while let Some(&due) = self.origins_due.first()
            && due <= time
        {
            self.origins_due.remove(&due);
            self.run_phases_until(due);
            self.keep_origin();
        }
        self.run_phases_until(time);
    }

    /// Runs the phases, and the user's checks and the auditors whenever they are due.
    fn run_phases_until(&mut self, time: Time) {
        while !self.has_ended() {
            let pauses = self.check_due.into_iter().chain(self.next_inspection());
            let due = pauses.min().filter(|due| *due <= time);
            let mut phases = self.phases.clone();
            let pause = self.drive(|run| phases.run_until(run, due.unwrap_or(time)));
            self.phases = phases;
            match pause {
                Ok(Pause::Limit) if due.is_none() => return,
                Ok(Pause::Limit) if due == self.check_due => {
                    self.check_due = self.next_check();
                    self.check(false);
                }
                Ok(Pause::Limit) => self.run_due_inspections(),
                Ok(Pause::FinalChecks) => {
                    self.check_due = None;
                    self.check(true);
                    self.conclude_audits();
                }
                Ok(Pause::Done) => self.ended = Some(Ok(())),
                Err(ended) => self.ended = Some(Err(ended)),
            }
        }
    }

    /// The paths that the programs have not found so far, although the host has them.
    #[must_use]
    pub fn hidden_files(&self) -> Vec<String> {
        if self.has_booted() {
            hidden_files::of(self.world.nodes().filter_map(|node| self.world.process(node)))
        } else {
            self.world.monitor().notes.hidden_files.clone()
        }
    }

    /// A copy that runs independently. Left alone, both end with the same trace hash.
    ///
    /// Real processes are copied only when they run again, so a fork takes about a millisecond.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        self.fork_with("", &|_| {})
    }

    /// A fork that only serves this run, as a twin or for an audit. This is the one place that
    /// decides what such a fork keeps. It has no twins and no audits of its own.
    pub(super) fn fork_for(&mut self, purpose: Purpose) -> Self {
        let mut fork = self.fork();
        fork.origins.clear();
        fork.phases.is_twin = purpose == Purpose::Twin;
        let monitor = fork.world.monitor_mut();
        monitor.record.observers.remove_auditors();
        // An audit judges the fork itself, so no violation may stop it.
        monitor.is_executing = purpose == Purpose::Audit;
        monitor.meter.purpose = Some(purpose);
        fork
    }

    /// A fork in which `change` has been applied to the kernel of one machine.
    #[must_use]
    pub fn fork_with(&mut self, machine: &str, change: &dyn Fn(&mut Machine)) -> Self {
        Self {
            cluster: Arc::clone(&self.cluster),
            scenario: Rc::clone(&self.scenario),
            world: fork_world(&mut self.world, machine, change),
            progress: self.progress.clone(),
            phases: self.phases.clone(),
            origins: self.origins.clone(),
            origins_due: BTreeSet::new(),
            ended: self.ended.clone(),
            check_due: self.check_due,
            failure: self.failure.clone(),
        }
    }

    /// Begins a fault now. It names machines as a scenario file does. It lasts until `heal` or
    /// `restart` is injected, or until the faults of the scenario stop.
    ///
    /// # Errors
    ///
    /// If the fault cannot apply, or the faults have stopped.
    pub fn inject(&mut self, fault: &Fault) -> Result<(), SimulationError> {
        if !Programs::has_fault(fault) {
            return Err(SimulationError::NotSimulated(fault.name()));
        }
        let names = self.scenario.names();
        let is_known =
            |word| names.possible(&names.canonical(word)).is_some_and(|nodes| !nodes.is_empty());
        if let Some(word) = fault.selectors().into_iter().find(|word| !is_known(word)) {
            return Err(SimulationError::NoSuchMachine(word.to_string()));
        }

        // Whatever is due now happens first, including the boot of the nodes at time zero.
        self.run_until(self.now());
        if self.has_ended() || !self.phases.has_faults() {
            return Err(SimulationError::FaultsStopped);
        }
        let mut fault = fault.clone();
        fault.rename(&|word| Some(names.canonical(word)));
        if let Some(reason) = crate::dns::invalid_fault(&self.cluster.config, &fault) {
            return Err(SimulationError::Invalid(reason));
        }
        let context = TriggerContext::at(self.now());
        self.drive(|run| run.inject(&fault, &context, None)).map_err(SimulationError::Skipped)?;
        self.keep_origin();
        Ok(())
    }

    /// Whether the boot has succeeded. If not, the run has no machines.
    #[must_use]
    pub const fn has_booted(&self) -> bool {
        self.failure.is_none()
    }

    /// Lends the world and the progress of the scenario to a driver.
    pub(super) fn drive<T>(&mut self, action: impl FnOnce(&mut Driver<'_, Programs>) -> T) -> T {
        self.world.monitor().meter.resume();
        let progress = self.progress.take().expect("no driver has it");
        let mut run = Driver::resume(&self.scenario, &self.cluster, &mut self.world, progress);
        let result = action(&mut run);
        self.progress = Some(run.progress);
        result
    }
}

/// The settings of the engine for a run of programs.
fn world_setup(scenario: &Scenario, controls: &Controls) -> Setup {
    let mut setup = run::setup(scenario, controls, controls.events_max.unwrap_or(EVENTS_MAX));
    // The verdict looks at each machine, so each gets the event that creates it.
    setup.events_max = setup.events_max.max(setup.nodes.into());
    // The machines implement all other mutations themselves.
    setup.mutation.take_if(|(mutation, _)| *mutation != Mutation::NoRecovery);
    setup
}

/// A copy of a world without its listeners, in which `change` has been applied to one `machine`.
pub(super) fn fork_world(
    world: &mut Watched<Programs>,
    machine: &str,
    change: &dyn Fn(&mut Machine),
) -> Watched<Programs> {
    let monitor = world.monitor();
    let run_context = Rc::new((*monitor.run_context).clone());
    run_context.watchlist.take();
    let notes = monitor.notes.clone();
    let record = monitor.record.clone();
    let meter = monitor.meter.fork();
    let mut monitor = Monitor::new(&monitor.cluster, &run_context, notes, record);
    monitor.meter = meter;
    monitor.is_retried = world.monitor().is_retried;
    let observers = RunObserver { monitor, watch: Watch::default() };
    let fork = |node: &mut Node| {
        let mut copy = node.fork(&run_context);
        if copy.supervisor().config.name == machine {
            change(&mut copy.machine.kernel);
        }
        copy
    };
    // Before the first step, the nodes are still in the blueprint.
    let waiting = world.blueprint_mut().nodes.get_mut();
    let waiting = waiting.iter_mut().map(|node| node.as_mut().map(fork)).collect();
    world.fork(Blueprint { nodes: RefCell::new(waiting) }, observers, fork)
}

/// How much a run must know about its traffic, unless an observer asks for more.
fn detail(cluster: &Cluster, watch: &Watch<Programs>, has_round_trips: bool) -> Detail {
    if has_round_trips {
        Detail::Exchanges
    } else if watch.is_on() || cluster.experiments().is_some() {
        Detail::Statements
    } else {
        Detail::Connections
    }
}

/// Applies a scenario to a machine that has booted.
fn prepare(
    node: &mut Node,
    position: u8,
    cluster: &Cluster,
    scenario: &Scenario,
    controls: &Controls,
) {
    let section = &scenario.cluster;
    let Controls { mutation, sole_property, wait_max, .. } = *controls;
    // Services often exit during a boot, until their dependencies are up.
    node.machine.supervisor.excused_exits.clear();
    node.machine.supervisor.looks_deeper = node.run_context.looks_deeper;
    let kernel = &mut node.machine.kernel;
    kernel.set_strict(section.strict);
    kernel.reset_silence();
    if node.machine.supervisor.config.is_client() {
        for circumstance in &section.circumstances {
            circumstance.apply(kernel, scenario.seed);
        }
    }
    kernel.set_disk_fault(DiskFault::IgnoresFiles, mutation == Some(Mutation::FileSyncIgnored));
    let ignores_directories = mutation == Some(Mutation::DirectorySyncIgnored);
    kernel.set_disk_fault(DiskFault::IgnoresDirectories, ignores_directories);
    if !controls.is_trial && !controls.defers_evidence && held::are_recorded(scenario) {
        kernel.record_holds();
    }
    if !controls.is_trial && (scenario.shrunk_from.is_some() || !section.traced.is_empty()) {
        kernel.record_interleaving(&section.traced);
    }
    // A real cluster has mostly run for long enough to write its first files back.
    if !section.fresh {
        kernel.sync();
    }

    if !cluster.config.load.boots_clients {
        let round = scenario.workload.map_or(Span::ZERO, |workload| workload.think_max);
        let Section { size, maintenance, linger, .. } = *section;
        let settings = ClientSettings {
            seed: scenario.seed,
            round,
            size,
            maintenance,
            linger,
            mutation,
            sole_property,
            wait_max,
        };
        node.agents.extend(cluster.client(position, settings));
    }
}

impl fmt::Display for SimulationError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuchMachine(name) => write!(formatter, "the cluster has no machine `{name}`"),
            Self::Off(name) => write!(formatter, "{name} is not running"),
            Self::NotSimulated(fault) => write!(formatter, "`{fault}` does not apply to machines"),
            Self::Invalid(reason) => formatter.write_str(reason),
            Self::FaultsStopped => formatter.write_str("the faults of this run have stopped"),
            Self::Skipped(why) => write!(formatter, "the fault has no effect: {}", why.text()),
            Self::Unfinished(_) => formatter.write_str("the command timed out"),
        }
    }
}

impl std::error::Error for SimulationError {}

/// The scenario as the driver needs it, whose triggers wait for redacted events.
fn with_aimed_triggers(scenario: &Scenario, secrets: &Secrets) -> Scenario {
    let mut aimed = scenario.clone();
    for step in &mut aimed.steps {
        for trigger in step.on.iter_mut().chain(step.lasts.trigger_mut()) {
            aim_at_redacted(trigger, secrets);
        }
    }
    aimed
}
