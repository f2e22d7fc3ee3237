//! The interface for seeds that each run one planned *experiment*, instead of random faults.
//!
//! An experiment does not begin at the end of the boot, but at some moment of a fault-free run. It
//! tries several continuations from a [`Snapshot`] of that moment, and compares them. The most
//! telling one is then *staged* as the run of the seed, so that traces, logs and debuggers show it.
//!
//! The first seeds of a sweep go through the plan once. Later ones repeat it with other timing.

use std::any::Any;
use std::fmt::Debug;

use dyn_clone::DynClone;
use protosim_engine::engine::{NodeIndex, Seed};
use serde_json::Value;

use crate::machine::{Machine, Message};
use crate::scenario::Scenario;
pub use crate::simulation::Snapshot;
use crate::workload::Coordinator;

/// The settings of the experiments, which all workers share.
pub trait Experiments: Debug + Send + Sync {
    /// Whether the user wants seeds with the usual faults too.
    fn mixes_with_faults(&self) -> bool;

    /// Checks `cluster.experiment` of a scenario.
    ///
    /// # Errors
    ///
    /// The reason why it describes no experiment.
    fn validate(&self, experiment: &Value) -> Result<(), String>;

    /// Studies the `calm` scenario on a cluster that has booted.
    fn open(&self, boot: Snapshot, calm: Scenario) -> Box<dyn Lab>;
}

/// Carries out experiments on one worker. Its results must not depend on their order.
pub trait Lab {
    /// What the first seeds do. It is never empty.
    fn plan(&self) -> Vec<Planned>;

    /// Carries out the experiment of a scenario. If it `may_reuse` work, an earlier result will do.
    fn stage(&mut self, scenario: &Scenario, may_reuse: bool) -> (Snapshot, Script);
}

/// An entry of the plan.
#[derive(Clone, Debug)]
pub enum Planned {
    /// The fault-free run itself, because it has a failure to report.
    CalmRun,
    /// The value of `cluster.experiment`.
    Experiment(Value),
}

/// What acts in a run from a snapshot.
#[derive(Debug)]
pub struct Script {
    /// Stands between the network and all machines.
    pub proxy: Box<dyn Proxy>,
    /// Takes the place of all workloads. Without it, they run as usual.
    pub coordinator: Option<Box<dyn Coordinator>>,
}

/// Like an [`Agent`](crate::machine::Agent), but one for all machines of a run.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Proxy: Any + Debug + DynClone {
    /// Takes a packet that arrives at a machine. Returns those that the machine gets instead.
    fn on_packet(
        &mut self,
        node: NodeIndex,
        machine: &mut Machine,
        message: Message,
    ) -> Vec<Message>;

    /// Takes a message from a coordinator to a machine. Returns packets for that machine.
    fn on_message(
        &mut self,
        node: NodeIndex,
        machine: &mut Machine,
        message: &dyn Any,
    ) -> Vec<Message> {
        Vec::new()
    }

    /// The programs of a machine have run.
    fn after_step(&mut self, node: NodeIndex, machine: &mut Machine) {}
}

dyn_clone::clone_trait_object!(Proxy);

/// Experiments and the usual faults take turns, and the latter get this many seeds each time.
pub(crate) const FAULT_SEEDS: u64 = 100;

/// The number of seeds after which a plan repeats.
pub(crate) fn round_length(experiments: &dyn Experiments, plan: &[Planned]) -> u64 {
    plan.len() as u64 + if experiments.mixes_with_faults() { FAULT_SEEDS } else { 0 }
}

/// The entry for a seed. `None` if it has the usual faults.
pub(crate) fn entry<'a>(
    experiments: &dyn Experiments,
    plan: &'a [Planned],
    seed: Seed,
) -> Option<&'a Planned> {
    plan.get(usize::try_from(seed.number() % round_length(experiments, plan)).ok()?)
}
