//! The interface between a simulation and its workloads.
//!
//! A workload gives the programs something to do, and judges the result. This crate knows none by
//! name: they are in `protosim-workloads`. A workload has up to four parts:
//!
//! | trait | lifetime | purpose |
//! |---|---|---|
//! | [`Workload`] | shared by all runs, immutable | holds the settings, and creates the other parts |
//! | [`Agent`] | one for each machine of a run | starts commands there, and reads their output |
//! | [`Coordinator`] | one for each run | takes part in the phases, with access to all machines |
//! | [`Observer`] | one for each run | observes packets, events and faults as they happen |
//!
//! The last three are cloned when a run forks, so they must hold all of the workload's state.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use dyn_clone::DynClone;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::run::{
    ExperimentCounts, Finding, Outcome, Part, PropertyResult, Reservations, Symptoms,
};
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_kernel::Packet;
use serde_json::Value;

use crate::calm_run::Tests;
use crate::cluster::Cluster;
use crate::config::{Config, FaultKind};
use crate::history::{History, Operation};
use crate::machine::{Agent, ClientSettings, Counters, NodeCommand};
use crate::observer::Observer;
use crate::oracle::Property;
use crate::scenario::Scenario;
use crate::simulation::{Run, Simulation, World};
use crate::suite::{Overlap, TestCounts, TestEffort, Timeline, UnattachedPlugin};

/// A source of load for a cluster.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Workload: Debug + Send + Sync {
    /// Identifies its client machines, and its data in a scenario.
    fn name(&self) -> &'static str;

    /// Describes what a passing run has checked, as labels and values for the report.
    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)>;

    /// Creates the coordinator, at the start of a run.
    fn coordinator(self: Arc<Self>, scenario: &Scenario) -> Box<dyn Coordinator>;

    /// Creates the observer, at the start of a run. The coordinator reads it through
    /// [`Monitor::observer`](crate::Monitor::observer).
    fn observer(self: Arc<Self>) -> Option<Box<dyn Observer>> {
        None
    }

    /// Creates the agent of one of its client machines, at the start of a run. With
    /// [`boots_clients`](crate::config::Load::boots_clients), that happens before the boot instead.
    fn client(self: Arc<Self>, index: u8, settings: ClientSettings) -> Option<Box<dyn Agent>> {
        None
    }

    /// Creates the agent of a server, before the cluster boots.
    fn sidecar(self: Arc<Self>, node: NodeIndex) -> Option<Box<dyn Agent>> {
        None
    }

    /// Is called repeatedly at the end of the boot, until it returns `None`. Otherwise it returns
    /// what it still waits for, which fails the boot after a timeout.
    fn prepare(&self, world: &mut World) -> Option<Finding> {
        None
    }

    /// Is called when the boot has ended, even with a failure. If it returns a command, the boot
    /// starts once more from scratch, and each client first gets that command.
    fn second_boot(&self, world: &World) -> Option<NodeCommand> {
        None
    }

    /// Where its suite waits during a boot. `None` while it is on its way.
    fn gate(&self, world: &World) -> Option<Gate> {
        None
    }

    /// Lets that suite go on to its next gate. It skips the test there unless that `is_selected`.
    fn open_gate(&self, world: &mut World, is_selected: bool) {}

    /// Gets a second test ready, once the selected one is. The suite is at no gate until then.
    fn add_neighbor(&self, world: &mut World, test: &str) {}

    /// Selects the part of its load that a drawn scenario runs, and times the faults to meet that
    /// part. It adds and removes no fault, and the result must stay a function of the seed.
    fn select_load(&self, cluster: &Arc<Cluster>, scenario: &mut Scenario) {}

    /// How many consecutive seeds should share their parameters, if the test does not say.
    fn seeds_per_boot(&self, cluster: &Arc<Cluster>) -> Option<u32> {
        None
    }

    /// The tests that it has run in this world, if it runs any.
    fn tests(&self, world: &World) -> Option<Tests> {
        None
    }

    /// Whether the workload can judge a run with this kind of fault.
    ///
    /// # Errors
    ///
    /// The reason why it cannot, with a remedy.
    fn check_kind(&self, kind: FaultKind) -> Result<(), Diagnostic> {
        Ok(())
    }

    /// Whether an exploration may inject this kind of fault into `node`, or into its links.
    fn may_explore(&self, config: &Config, kind: FaultKind, node: NodeIndex) -> bool {
        config.allows_on(kind, node)
    }

    /// Whether the workload's runs can have the number of requests that `--requests` asks for.
    /// `None` leaves that to the clients that take their requests from the scenario.
    fn check_requests(&self, requests: u32) -> Option<Result<(), String>> {
        None
    }

    /// The marks that some run of a sweep must reach, because otherwise nothing was checked.
    fn required_marks(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Whether the workload's coordinator calls [`Simulation::twin`]. That costs one more fork in
    /// each run.
    fn needs_twins(&self) -> bool {
        false
    }

    /// Parses the operation of a `request` step in a scenario.
    ///
    /// # Errors
    ///
    /// The reason why no client can send it.
    fn parse(&self, text: &str) -> Result<Operation, String> {
        Err(format!("the workload `{}` takes no requests", self.name()))
    }

    /// Validates its entry in `cluster.workloads` of a scenario, which is at `path`.
    fn validate(&self, data: &Value, validation: &mut Validation<'_>, path: &Path) {
        validation.refuse(path, "this workload takes no data from a scenario");
    }

    /// Returns simpler variants of that entry for the shrinker, the smallest first.
    fn simplify(&self, data: &Value) -> Box<dyn Iterator<Item = Value> + '_> {
        Box::new(std::iter::empty())
    }

    /// Whether this scenario cannot violate `property`, whatever the programs do. The shrinker then
    /// saves the run.
    fn rules_out(&self, scenario: &Scenario, property: &str) -> bool {
        false
    }

    /// The property that can still be violated after all work is done, so that a run must
    /// [linger](crate::scenario::Section::linger) to be sure of it.
    fn late_property(&self) -> Option<&'static str> {
        None
    }

    /// Describes a packet between its agents, for traces.
    fn describe(&self, packet: &Packet) -> Option<String> {
        None
    }

    /// What the report of a failure should say if a server has restarted without a power loss.
    fn restart_advice(&self) -> Option<&'static str> {
        None
    }

    /// Follows one piece of work through a run that has ended, for a user who checks the test.
    fn example(&self, world: &World) -> Vec<Part> {
        Vec::new()
    }

    /// What its settings allow that would otherwise be a failure, as sentences.
    fn allowances(&self) -> Vec<String> {
        Vec::new()
    }

    /// Collects statistics about a run that has passed. `counters` has the sums of all agents.
    fn record(&self, outcome: &Outcome, history: &History, counters: &Counters) {}
}

/// A point at which a suite waits while a boot looks for one of its tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The order of the next tests is still open.
    Start,
    /// The test with this name is next.
    Before(String),
    /// The selected test has the fixtures that it shares with others.
    Ready,
    /// All programs have exited.
    End,
}

/// The answer of a coordinator in a phase: the time by which it must be called again, `None` if it
/// is done with the phase, or a violation that ends the run.
pub type Due = Result<Option<Time>, Box<Finding>>;

/// A workload's part in the phases of one run.
///
/// A phase lasts until all coordinators are done with it. So a method may be called earlier than it
/// has asked for, and again after it is done.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Coordinator: Any + Debug + DynClone {
    /// Generates load while the scenario injects faults.
    fn during_faults(&mut self, run: &mut Run<'_>) -> Due {
        Ok(None)
    }

    /// Finishes outstanding work. The faults have stopped, and all machines are ready.
    fn drain(&mut self, run: &mut Run<'_>) -> Due {
        Ok(None)
    }

    /// Tests the idle cluster, for example by reading all data back.
    fn verify(&mut self, run: &mut Run<'_>) -> Due {
        Ok(None)
    }

    /// Injects and ends faults of the workload's own, in any phase. While one is active, it returns
    /// when it must be called again, and the simulation does not heal the cluster.
    fn inject_faults(&mut self, run: &mut Run<'_>) -> Option<Time> {
        None
    }

    /// Whether [`Self::verify`] is about to stop a machine for good. The user's final checks then
    /// run first.
    fn will_disrupt(&self, world: &World) -> bool {
        false
    }

    /// Whether the system has stopped doing its work, so that [`Self::judge`] will report that.
    fn has_stalled(&self, world: &World) -> bool {
        false
    }

    /// Names what it is doing, if `sweep -v` should list that cost apart from the current phase.
    fn activity(&self) -> Option<&'static str> {
        None
    }

    /// The times from which its twins are likely to differ from the run. A wrong guess only costs
    /// time.
    fn likely_divergences(&self, scenario: &Scenario) -> Vec<Time> {
        Vec::new()
    }

    /// Judges a run that has booted, however it has ended.
    fn judge(&self, simulation: &mut Simulation) -> Judgement {
        Judgement::default()
    }
}

dyn_clone::clone_trait_object!(Coordinator);

/// A workload's share of the verdict.
#[derive(Debug, Default)]
pub struct Judgement {
    /// The violations that the workload has found at the end.
    pub findings: Vec<Finding>,
    /// Why the workload could not judge the run. Without a finding, the verdict is then unknown.
    pub unknown: Option<String>,
    /// The properties that the workload checks. Their results follow from the findings of the run.
    pub properties: Vec<Property>,
    /// Further properties whose results the workload knows itself.
    pub results: Vec<PropertyResult>,
    /// The names of the tests that the workload has skipped.
    pub skipped_tests: Vec<String>,
    /// The results of the other tests, if only the timing of the run can make them fail.
    pub tests: BTreeMap<String, TestCounts>,
    /// What the tests with a schedule of their own have cost and have yielded.
    pub efforts: BTreeMap<String, TestEffort>,
    /// The tests that the user's runner would start at the same time.
    pub overlap: Option<Overlap>,
    /// The test during which a test command has crashed or hung.
    pub culprit: Option<String>,
    /// How a test command has spent its time.
    pub timeline: Option<Timeline>,
    /// The plugins that have failed to attach to their test runner or web framework.
    pub unattached_plugins: Vec<UnattachedPlugin>,
    /// The places that were wrong along with each finding. A sweep groups signatures by them.
    pub symptoms: Symptoms,
    /// What the workload has turned off, and what it has excused.
    pub reservations: Reservations,
    /// What the workload's experiment has tried.
    pub experiments: ExperimentCounts,
}
