//! A [`Cluster`]: the machines, workloads and oracles of a test, which all its runs share.
//!
//! It also collects what runs on different threads learn about the programs.

#![expect(clippy::disallowed_types, reason = "the workers of a cluster share what they learn")]

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use protosim_diagnostic::Diagnostic;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{Cancellation, Costs, Finding, HostChanges};
use protosim_kernel::Packet;
use protosim_linux::{DeterminismWarning, HostView, SpinLoop, Survey, ViewChanges};

use crate::calm_run::CalmRun;
use crate::config::{Config, FaultKind, HealthProperty};
use crate::experiment::Experiments;
use crate::history::History;
use crate::machine::{Agent, ClientSettings};
use crate::observer::{HealthChecks, Observer};
use crate::oracle::{Oracle, Servers};
use crate::pool::{Pool, lock};
use crate::round_trips::RoundTrip;
use crate::scenario::{self, Scenario, Settings};
use crate::search::Searches;
use crate::suite::{Inventory, Selection, TakeInventory};
use crate::suspicion::Experience;
use crate::tap::Tap;
use crate::workload::Workload;

/// Whether the servers are in a situation that some run must reach.
pub type Mark = Box<dyn Fn(Servers<'_>) -> bool + Send + Sync>;

/// Machines, their workload, and the oracles that judge their runs.
pub struct Cluster {
    /// The machines with the first value of each parameter.
    pub config: Arc<Config>,
    /// The sources of load. Only the first one may take requests from a scenario.
    pub workloads: Vec<Arc<dyn Workload>>,
    /// Draws the scenario of each seed.
    pub searches: Searches,
    /// What must hold, besides that no program crashes or logs a forbidden line.
    pub oracles: Vec<Arc<dyn Oracle>>,
    /// Creates the auditors of each run.
    pub health_checks: HealthChecks,
    /// Coverage marks with their names.
    pub marks: Vec<(&'static str, Mark)>,
    /// The settings that vary between seeds.
    pub parameters: Option<Parameters>,
    /// The host's files, as all workers see them.
    pub host_view: Arc<HostView>,
    /// Set if the cluster runs a suite whose runner can list its tests.
    pub take_inventory: Option<TakeInventory>,
    /// The tests of the cluster's suite, once they are known.
    pub(crate) inventory: OnceLock<Inventory>,
    pub(crate) pool: Pool,
    pub(crate) cancellation: Cancellation,
    pub(crate) learned: Mutex<Learned>,
    /// What all finished boots and runs have cost.
    pub(crate) costs: Mutex<Costs>,
    /// The code locations at which faults can aim. They are searched for on first use.
    pub(crate) survey: OnceLock<Survey>,
    /// The cluster's run without faults, which takes place on first use.
    pub(crate) calm_run: OnceLock<CalmRun>,
    /// The round trips of a calm run without requests, which also takes place on first use.
    pub(crate) idle_round_trips: OnceLock<Vec<RoundTrip>>,
    /// The events of a boot with the default settings, which are counted on first use.
    pub(crate) boot_events: OnceLock<u64>,
}

/// Parameters, of which each seed draws one value.
///
/// A setting changes commands and files, so the cluster must boot again. Consecutive seeds share
/// their settings, and with them a snapshot.
pub struct Parameters {
    /// The possible values of each parameter. The first one is its default.
    pub values: BTreeMap<String, Vec<String>>,
    /// How many consecutive seeds share their values, if the test says so.
    pub seeds_per_boot: Option<u32>,
    /// Builds the machines for one choice of values.
    pub resolve: Box<Resolve>,
}

impl fmt::Debug for Parameters {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Parameters").field("values", &self.values).finish_non_exhaustive()
    }
}

type Resolve = dyn Fn(&Settings) -> Result<Config, Diagnostic> + Send + Sync;

/// What the runs of a cluster have found out, and what the next one must record.
#[derive(Debug, Default)]
pub(crate) struct Learned {
    /// The features of the CPU, and the hash of each program that any run has loaded.
    pub(crate) environment: BTreeMap<String, String>,
    /// The loops that spin without a system call. A run that finds a new one may not repeat.
    pub(crate) spin_loops: Vec<SpinLoop>,
    /// How many of the spin loops the cache has. `None` outside a sweep, where only a scenario adds
    /// loops.
    pub(crate) cached_spin_loops: Option<usize>,
    /// The reasons why runs might not repeat. The user has been warned of each.
    pub(crate) warnings: Vec<DeterminismWarning>,
    /// The real time of the slowest run that the user has been told about.
    pub(crate) slowest_reported: Duration,
    /// What auditors have found, by the seed and the trace hash of the run, and by their property.
    pub(crate) audits: BTreeMap<(u64, u128, HealthProperty), Vec<Finding>>,
    /// Decides which warning signs of a run are suspicious.
    pub(crate) experience: Experience,
    pub(crate) test_surveys: BTreeMap<Selection, Arc<Survey>>,
    /// The batches that have failed, by their seeds.
    pub(crate) failed_batches: BTreeMap<u64, Scenario>,
    /// The debugging tools for the next run.
    pub(crate) tap: Option<Box<dyn Tap>>,
    pub(crate) inspection_error: Option<Diagnostic>,
    /// The configuration for each combination of parameters so far.
    configs: BTreeMap<Settings, Arc<Config>>,
}

impl Learned {
    pub(crate) fn add_spin_loops(&mut self, loops: Vec<SpinLoop>) {
        for known in loops {
            if !self.spin_loops.contains(&known) {
                self.spin_loops.push(known);
            }
        }
    }

    /// The spin loops in the programs that have run, with the hashes of those.
    pub(crate) fn hashed_spin_loops(&self) -> Vec<scenario::SpinLoop> {
        let mut loops = Vec::new();
        for SpinLoop { path, offset } in self.spin_loops.iter().cloned() {
            if let Some(hash) = self.environment.get(&path).cloned() {
                loops.push(scenario::SpinLoop { path, hash, offset });
            }
        }
        loops.sort();
        loops
    }
}

impl Cluster {
    /// A cluster without workloads, oracles and marks.
    #[must_use]
    pub fn new(config: Arc<Config>, searches: Searches) -> Self {
        let cache = protosim_containers::cache::directory();
        Self {
            host_view: Arc::new(HostView::new(config.host.clone(), Some(cache))),
            config,
            searches,
            workloads: Vec::new(),
            oracles: Vec::new(),
            health_checks: |_, _| Vec::new(),
            marks: Vec::new(),
            parameters: None,
            take_inventory: None,
            inventory: OnceLock::new(),
            pool: Pool::default(),
            cancellation: Cancellation::default(),
            learned: Mutex::default(),
            costs: Mutex::default(),
            survey: OnceLock::new(),
            calm_run: OnceLock::new(),
            idle_round_trips: OnceLock::new(),
            boot_events: OnceLock::new(),
        }
    }

    pub(crate) fn host_changes(&self) -> HostChanges {
        let ViewChanges { exposed, hidden, count, has_newer_file } = self.host_view.changes();
        HostChanges { exposed, hidden, count, has_newer_file }
    }

    /// The workload with this name.
    pub(crate) fn workload(&self, name: &str) -> Option<&Arc<dyn Workload>> {
        self.workloads.iter().find(|workload| workload.name() == name)
    }

    /// Creates the agent of the machine at this position, if that is a client.
    pub(crate) fn client(&self, position: u8, settings: ClientSettings) -> Option<Box<dyn Agent>> {
        let workload = self.workload(self.config.machines[usize::from(position)].workload?)?;
        Arc::clone(workload).client(position - self.config.names.servers, settings)
    }

    /// Describes a packet between the agents of a workload.
    pub(crate) fn describe(&self, packet: &Packet) -> Option<String> {
        self.workloads.iter().find_map(|workload| workload.describe(packet))
    }

    /// The observers that judge the programs in the run of a scenario.
    pub(crate) fn auditors(&self, scenario: &Scenario) -> Vec<Box<dyn Observer>> {
        let mut all = (self.health_checks)(&self.config, scenario);
        all.extend(
            self.searches.iter().filter_map(|search| search.observer(&self.config, scenario)),
        );
        all
    }

    /// The experiments of this test, if it has any.
    pub(crate) fn experiments(&self) -> Option<&dyn Experiments> {
        self.searches.iter().find_map(|search| search.experiments(&self.config))
    }

    /// Whether seeds can draw this kind of fault.
    ///
    /// # Errors
    ///
    /// The reason why they cannot, with a remedy.
    pub fn check_kind(&self, kind: FaultKind) -> Result<(), Diagnostic> {
        for workload in &self.workloads {
            workload.check_kind(kind)?;
        }
        self.config.check_allowed(kind)
    }

    /// Lets the next run of a sweep or a command fill `tap`. Later runs only explain that one.
    ///
    /// # Errors
    ///
    /// If it asks for a command on a machine that the cluster does not have.
    pub fn record_next_run(&self, mut tap: Box<dyn Tap>) -> Result<(), Diagnostic> {
        let names: Vec<&str> = self.config.machines.iter().map(|machine| &*machine.name).collect();
        if let Some(inspector) = tap.inspector()
            && !names.contains(&inspector.machine())
        {
            let error = Diagnostic::new(format!("there is no machine `{}`", inspector.machine()));
            return Err(error.hint(format!("use one of: {}", names.join(", "))));
        }
        tap.hide(Arc::clone(&self.config.secrets));
        lock(&self.learned).tap = Some(tap);
        Ok(())
    }

    /// Why the run that has filled the tap could not offer its command, shell or debugger.
    pub fn inspection_error(&self) -> Option<Diagnostic> {
        lock(&self.learned).inspection_error.take()
    }

    /// The verdicts of all oracles. Those that need the whole history are skipped unless
    /// `is_whole`.
    pub(crate) fn judge(
        &self,
        history: &History,
        is_whole: bool,
        steps: u64,
    ) -> Vec<HistoryVerdict> {
        let oracles =
            self.oracles.iter().filter(|oracle| is_whole || !oracle.needs_whole_history());
        oracles.flat_map(|oracle| oracle.judge(history, steps)).collect()
    }

    /// The parameters that have several values.
    pub fn choices(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
        let all = self.parameters.iter().flat_map(|parameters| &parameters.values);
        all.filter(|(_, values)| values.len() > 1)
    }

    /// The value of each parameter that has several. One that `--set` has fixed is not among them.
    pub(crate) fn complete(&self, settings: &Settings) -> Settings {
        let value = |name, values: &Vec<String>| settings.get(name).unwrap_or(&values[0]).clone();
        self.choices().map(|(name, values)| (name.clone(), value(name, values))).collect()
    }

    /// The configuration with these settings. Only its machines count.
    pub(crate) fn config_with(&self, settings: &Settings) -> Result<Arc<Config>, Diagnostic> {
        let is_known = |name: &String| {
            self.parameters.as_ref().is_some_and(|parameters| parameters.values.contains_key(name))
        };
        if let Some(name) = settings.keys().find(|name| !is_known(name)) {
            return Err(format!("the cluster has no parameter `{name}`").into());
        }
        let settings = self.complete(settings);
        let parameters = match &self.parameters {
            Some(parameters) if !settings.is_empty() => parameters,
            _ => return Ok(Arc::clone(&self.config)),
        };

        let configs = &mut lock(&self.learned).configs;
        if !configs.contains_key(&settings) {
            configs.insert(settings.clone(), Arc::new((parameters.resolve)(&settings)?));
        }
        Ok(Arc::clone(&configs[&settings]))
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Cluster").field("config", &self.config).finish_non_exhaustive()
    }
}
