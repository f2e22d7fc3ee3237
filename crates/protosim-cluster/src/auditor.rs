//! The interface of checks that judge the programs themselves, whatever the workload is.
//!
//! An oracle only sees what clients have seen. An auditor also sees packets and kernels, and can test
//! a suspicion in a [`Branch`](crate::Branch) of the run. It never changes the run, except that a
//! finding ends it. `protosim-health` implements this trait.

use std::fmt::Debug;

use dyn_clone::DynClone;
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::run::{Ended, Finding};
use protosim_kernel::Packet;

use crate::config::{Config, HealthProperty};
use crate::machine::{Event, Node};
use crate::scenario::Scenario;
use crate::simulation::Simulation;

/// Creates the auditors that apply to a scenario.
pub type Auditors = fn(&Config, &Scenario) -> Vec<Box<dyn Auditor>>;

/// The violations that an auditor has found, or the reason why its branch could not go on.
pub type Audit = Result<Vec<Finding>, Ended>;

/// Watches one run. It is cloned when the run forks.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Auditor: Debug + DynClone {
    /// The properties that it checks.
    fn properties(&self) -> &[HealthProperty];

    /// A machine has sent a packet, which may still be lost.
    fn packet_sent(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {}

    /// A packet has arrived.
    fn packet_delivered(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {}

    /// A machine has reported an event.
    fn event(&mut self, now: Time, index: NodeIndex, event: &Event) {}

    /// A machine has made a step.
    fn after_step(&mut self, now: Time, index: NodeIndex, node: &Node) -> Option<Alert> {
        None
    }

    /// When the run must pause for [`Self::inspect`].
    fn next_inspection(&self) -> Option<Time> {
        None
    }

    /// Examines the run at that time.
    fn inspect(&mut self, simulation: &mut Simulation) -> Audit {
        Ok(Vec::new())
    }

    /// Examines a run that has recovered from its faults, and finished its work.
    fn conclude(&mut self, simulation: &mut Simulation) -> Audit {
        Ok(Vec::new())
    }

    /// Adds details to a violation of one of its properties, after the run has ended.
    fn explain(&self, simulation: &mut Simulation, finding: &mut Finding) {}
}

dyn_clone::clone_trait_object!(Auditor);

/// What an auditor has noticed during a step.
#[derive(Debug)]
pub enum Alert {
    /// A property is violated.
    Violation(Box<Finding>),
    /// The behavior is tolerated, but the simulator slows it down. This phrase tells the user what
    /// is not simulated.
    Throttled(String),
}
