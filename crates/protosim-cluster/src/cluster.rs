//! A [`Cluster`]: the machines, workloads and oracles of a test, which all its runs share.
//!
//! It also draws the parameters of each seed, and collects what runs on different threads learn
//! about the programs.

#![expect(clippy::disallowed_types, reason = "the workers of a cluster share what they learn")]

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Seed;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{Costs, Finding, HostChanges};
use protosim_engine::scenario::{Overrides, Profile};
use protosim_kernel::Packet;
use protosim_linux::{DeterminismWarning, HostView, SpinLoop, Survey, ViewChanges};

use crate::config::{Config, HealthProperty};
use crate::experiment::{Experiments, Planned};
use crate::history::History;
use crate::machine::{Agent, ClientSettings};
use crate::nemesis::Nemesis;
use crate::observer::Auditors;
use crate::oracle::{Oracle, Servers};
use crate::pool::{Pool, lock};
use crate::round_trips::RoundTrips;
use crate::scenario::{Drawn, Scenario, Settings};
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
    pub nemesis: Arc<dyn Nemesis>,
    /// Takes over the first seeds from the nemesis.
    pub experiments: Option<Box<dyn Experiments>>,
    /// What must hold, besides that no program crashes or logs a forbidden line.
    pub oracles: Vec<Arc<dyn Oracle>>,
    /// Creates the auditors of each run.
    pub auditors: Auditors,
    /// Coverage marks with their names.
    pub marks: Vec<(&'static str, Mark)>,
    /// The settings that vary between seeds.
    pub parameters: Option<Parameters>,
    /// The host's files, as all workers see them.
    pub host_view: Arc<HostView>,
    pub(crate) pool: Pool,
    pub(crate) learned: Mutex<Learned>,
    /// What all finished boots and runs have cost.
    pub(crate) costs: Mutex<Costs>,
    /// The code locations at which faults can aim. They are searched for on first use.
    pub(crate) survey: OnceLock<Survey>,
    /// The requests at which faults can aim. They too are searched for on first use.
    pub(crate) round_trips: OnceLock<RoundTrips>,
    /// The plan of the experiments. It is made on first use.
    pub(crate) plan: OnceLock<Vec<Planned>>,
}

/// Parameters, of which each seed draws one value.
///
/// A setting changes commands and files, so the cluster must boot again. Consecutive seeds share
/// their settings, and with them a snapshot.
pub struct Parameters {
    /// The possible values of each parameter. The first one is its default.
    pub values: BTreeMap<String, Vec<String>>,
    /// How many consecutive seeds share their values.
    pub seeds_per_boot: u32,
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
    /// The reasons why runs might not repeat. The user has been warned of each.
    pub(crate) warnings: Vec<DeterminismWarning>,
    /// The real time of the slowest run that the user has been told about.
    pub(crate) slowest_reported: Duration,
    /// What auditors have found, by the seed and the trace hash of the run, and by their property.
    pub(crate) audits: BTreeMap<(u64, u128, HealthProperty), Vec<Finding>>,
    /// The debugging tools for the next run.
    pub(crate) tap: Option<Box<dyn Tap>>,
    pub(crate) inspection_error: Option<Diagnostic>,
    /// The configuration for each combination of parameters so far.
    configs: BTreeMap<Settings, Arc<Config>>,
}

impl Cluster {
    /// A cluster without workloads, oracles and marks.
    #[must_use]
    pub fn new(config: Arc<Config>, nemesis: Arc<dyn Nemesis>) -> Self {
        let cache = protosim_containers::cache::directory();
        Self {
            host_view: Arc::new(HostView::new(config.host.clone(), Some(cache))),
            config,
            nemesis,
            workloads: Vec::new(),
            oracles: Vec::new(),
            auditors: |_, _| Vec::new(),
            marks: Vec::new(),
            parameters: None,
            pool: Pool::default(),
            learned: Mutex::default(),
            costs: Mutex::default(),
            survey: OnceLock::new(),
            round_trips: OnceLock::new(),
            experiments: None,
            plan: OnceLock::new(),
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

    /// The scenario of a seed without any fault, and with the first settings.
    pub(crate) fn calm(&self, seed: Seed) -> Scenario {
        let overrides = Overrides { profile: Profile::Calm, ..Overrides::default() };
        let mut scenario = self.nemesis.draw(&self.config, seed, &overrides);
        scenario.cluster.attach(&self.workloads);
        scenario
    }

    /// Draws the scenario of a seed. The surveys are slow, so only a seed that needs one calls it.
    pub(crate) fn draw_with<'a>(
        &self,
        seed: Seed,
        overrides: &Overrides,
        survey: impl Fn() -> &'a Survey,
        round_trips: impl Fn() -> &'a RoundTrips,
    ) -> Scenario {
        let is_given = overrides.profile != Profile::default();
        let profile = if is_given { overrides.profile } else { self.config.faults.profile };
        let overrides = &Overrides { profile, ..*overrides };
        let mut scenario = self.nemesis.draw(&self.config, seed, overrides);
        scenario.cluster.attach(&self.workloads);
        scenario.cluster.fixed.has_drawn_requests = overrides.requests.is_none();
        if profile != Profile::Calm {
            if scenario.cluster.fixed.drawn == Drawn::Nothing {
                scenario.cluster.set_drawn(Drawn::Faults);
            }
            self.nemesis.aim_at_round_trips(&self.config, &mut scenario, overrides, &round_trips);
            self.nemesis.aim_at_code(&self.config, &mut scenario, &|| &survey().sites);
        }

        // Consecutive seeds form a block with equal settings. The first block has the defaults.
        let seeds_per_boot =
            self.parameters.as_ref().map_or(1, |parameters| parameters.seeds_per_boot);
        let block = seed.number() / u64::from(seeds_per_boot);
        for (name, values) in self.choices() {
            let stream = &mut Seed::new(block).stream(&format!("setting {name}"));
            let value = if block == 0 { &values[0] } else { stream.pick(values) };
            scenario.cluster.settings.insert(name.clone(), value.clone());
        }
        scenario
    }

    /// Lets the next run of a sweep or a command fill `tap`. Later runs only explain that one.
    ///
    /// # Errors
    ///
    /// If it asks for a command on a machine that the cluster does not have.
    pub fn record_next_run(&self, tap: Box<dyn Tap>) -> Result<(), Diagnostic> {
        let names: Vec<&str> = self.config.machines.iter().map(|machine| &*machine.name).collect();
        if let Some(inspector) = tap.inspector()
            && !names.contains(&inspector.machine())
        {
            let error = Diagnostic::new(format!("there is no machine `{}`", inspector.machine()));
            return Err(error.hint(format!("use one of: {}", names.join(", "))));
        }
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
    fn choices(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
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
