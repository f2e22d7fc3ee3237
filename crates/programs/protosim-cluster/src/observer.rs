//! The one way to watch a run: an [`Observer`] gets each [`RunEvent`].
//!
//! An observer never changes the run, except that a finding ends it. Most only take notes, which
//! their owner reads back through [`Simulation::observer`]. One that checks properties is an
//! *auditor*. Unlike an oracle, it sees packets and kernels, and can test a suspicion in a
//! [`Branch`](crate::Branch) of the run.

use std::any::Any;
use std::fmt::Debug;

use dyn_clone::DynClone;
use protosim_engine::engine::{Dropped, NodeIndex, NodeSet, Time};
use protosim_engine::faults::{Fault, FaultId};
use protosim_engine::run::{Ended, Finding};
use protosim_kernel::Packet;
use protosim_traffic::{Annotation, Detail};

use crate::config::{Config, HealthProperty};
use crate::machine::{Event, Machine, Node};
use crate::scenario::Scenario;
use crate::simulation::Simulation;

/// Creates the auditors that watch a scenario, whatever its search is.
pub type HealthChecks = fn(&Config, &Scenario) -> Vec<Box<dyn Observer>>;

/// The violations that an observer has found, or the reason why its branch could not go on.
pub type Audit = Result<Vec<Finding>, Ended>;

/// Watches one run. It is cloned when the run forks.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Observer: Any + Debug + DynClone {
    /// Takes the next event.
    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        None
    }

    /// How much it needs to know about packets.
    fn detail(&self) -> Detail {
        Detail::Connections
    }

    /// The properties that it checks. If it has any, it stays out of forks without a verdict.
    fn properties(&self) -> &[HealthProperty] {
        &[]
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

dyn_clone::clone_trait_object!(Observer);

/// Something that has happened in a run.
#[derive(Clone, Copy, Debug)]
pub enum RunEvent<'a> {
    /// A packet has reached this stage of its way.
    Packet(PacketStage, Transit<'a>),
    /// A machine has reported an event, such as a log line.
    Machine {
        /// The machine.
        node: NodeIndex,
        /// The machine's name.
        name: &'a str,
        /// The event that the machine has reported.
        event: &'a Event,
    },
    /// A machine has made these calls. Kernels trace them only for a [tap](crate::tap).
    Syscalls(&'a Machine, &'a [String]),
    /// A machine has made a step.
    Step(NodeIndex, &'a Node),
    /// A fault begins.
    FaultBegins {
        /// The fault.
        fault: &'a Fault,
        /// The machines that the fault strikes.
        nodes: NodeSet,
        /// Set if the fault lasts.
        id: Option<FaultId>,
    },
    /// The fault with this ID has ended. Without an ID, all have.
    FaultsEnd(Option<FaultId>),
}

/// How far a packet has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketStage {
    /// The packet has left its machine, and may still be lost.
    Sent,
    /// The network delays or duplicates the packet.
    Disturbed,
    /// The packet will not arrive.
    Dropped(Dropped),
    /// The packet has arrived.
    Delivered,
}

/// A packet on its way between two machines.
#[derive(Clone, Copy, Debug)]
pub struct Transit<'a> {
    /// The sender.
    pub from: NodeIndex,
    /// The receiver.
    pub to: NodeIndex,
    /// When the packet was sent.
    pub sent: Time,
    /// The packet's headers and payload.
    pub packet: &'a Packet,
    /// The packet's place in its connection, and the request or reply that it begins.
    pub annotation: &'a Annotation,
}

/// What an observer has noticed in an event.
#[derive(Debug)]
pub enum Alert {
    /// A property is violated.
    Violation(Box<Finding>),
    /// The behavior is tolerated, but the simulator slows it down. This phrase tells the user what
    /// is not simulated.
    Throttled(String),
}
