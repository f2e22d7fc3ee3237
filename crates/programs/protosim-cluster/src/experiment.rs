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
use protosim_engine::engine::NodeIndex;
use protosim_engine::run::Finding;
use protosim_engine::sut::SeedPlan;
use serde_json::Value;

use crate::machine::{Machine, Message};
use crate::scenario::Scenario;
use crate::search::Draw;
use crate::simulation::Simulation;
pub use crate::simulation::Snapshot;
use crate::workload::Coordinator;

/// The part of a [search](crate::search) whose scenarios are experiments.
pub trait Experiments {
    /// Which seeds have experiments. `None` if the command line rules them out.
    fn seed_plan(&self, draw: &Draw<'_>) -> Option<SeedPlan>;

    /// Checks `cluster.experiment` of a scenario.
    ///
    /// # Errors
    ///
    /// The reason why it describes no experiment.
    fn validate(&self, experiment: &Value) -> Result<(), String>;

    /// Opens a lab on a cluster that has booted. The `run` of the `calm` scenario has just begun,
    /// and the lab takes it to its end.
    fn open(&self, boot: Snapshot, calm: Scenario, run: &mut Simulation) -> Box<dyn Lab>;
}

/// Carries out experiments on one worker. Its results must not depend on their order.
pub trait Lab {
    /// The experiments that are worth a seed each. There is at least one.
    fn plan(&self) -> Vec<Value>;

    /// Carries out the experiment of a scenario. If it `may_reuse` work, an earlier result will do.
    /// `on_finding` learns of each violation at once, because the experiment may be cancelled.
    fn stage(
        &mut self,
        scenario: &Scenario,
        may_reuse: bool,
        on_finding: &dyn Fn(&Finding),
    ) -> (Snapshot, Script);
}

/// What acts in a run from a snapshot.
#[derive(Debug)]
pub struct Script {
    /// Stands between the network and all machines.
    pub proxy: Box<dyn Proxy>,
    /// Takes the place of all workloads.
    pub coordinator: Box<dyn Coordinator>,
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

    /// Sees a line that a program has written to `/dev/assertions`. Returns whether the programs
    /// have new work, such as an answer.
    fn on_assertion(&mut self, node: NodeIndex, machine: &mut Machine, line: &str) -> bool {
        false
    }

    /// The programs of a machine have run.
    fn after_step(&mut self, node: NodeIndex, machine: &mut Machine) {}
}

dyn_clone::clone_trait_object!(Proxy);
