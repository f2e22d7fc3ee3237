//! The parts of a system that the driver of a run needs: a monitor that checks the run, a way to
//! find nodes by role, and a way to give work to clients.
//!
//! A client's operations are numbered: it draws its own from the seed, except for those that steps
//! *list*.

use super::{Coverage, Finding, RunObserver};
use crate::engine::{NodeIndex, NodeSet, Observer, Time, World};
use crate::faults::{Fault, FaultId, Resolver, TriggerContext};
use crate::names::NodeNames;
use crate::sut::{Describe, Operations, SystemUnderTest};

/// The world of a run, with its monitor and its optional listener.
pub type Watched<G> = World<<G as SystemUnderTest>::Node, RunObserver<G>>;

impl<G: Driven> Watched<G> {
    /// The system's monitor, which records and checks the run.
    #[must_use]
    pub const fn monitor(&self) -> &G::Monitor {
        &self.observer().monitor
    }

    /// As [`Self::monitor`], to change it between two events.
    pub const fn monitor_mut(&mut self) -> &mut G::Monitor {
        &mut self.observer_mut().monitor
    }
}

/// A system whose runs a [`Driver`](super::Driver) can drive.
pub trait Driven: Operations + Describe {
    /// Observes each run.
    type Monitor: Monitor<Self>;

    /// Finds nodes by role.
    type Roles: Copy + Resolver<Self::Node, RunObserver<Self>>;

    /// A resolver for nodes with these names.
    fn roles(names: NodeNames) -> Self::Roles;

    /// Tells the client on `node` which operations to request.
    fn assign(world: &mut Watched<Self>, node: NodeIndex, work: Work<'_, Self::Operation>);

    /// Whether this client waits for an answer or has further operations to request.
    fn is_busy(client: &Self::Node) -> bool;

    /// The first difference between an expectation and the world.
    fn unmet(
        expectation: &Self::Expectation,
        world: &Watched<Self>,
        roles: Self::Roles,
        context: &TriggerContext,
    ) -> Option<String>;
}

/// Records the history of a run, and its first finding.
pub trait Monitor<G: SystemUnderTest>: Observer<G::Node> {
    /// Reports a finding, unless there is an earlier one.
    fn report(&mut self, finding: Finding);

    /// The number of the client's next operation.
    fn next_operation(&self, client: u8) -> u32;

    /// When a server last changed its state.
    fn changed(&self) -> Time;

    /// The counts of the run so far.
    fn totals(&self) -> Totals;

    /// A bit for each of the test's own coverage marks that holds after the last step of a server.
    fn marks(&self) -> u64 {
        0
    }

    /// Called when `fault` strikes these nodes. It has an `id` unless it is instant.
    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet, id: Option<FaultId>) {
        let _ = (now, fault, nodes, id);
    }

    /// Called when the step of a fault ends.
    fn fault_ends(&mut self, now: Time, id: FaultId) {
        let _ = (now, id);
    }
}

/// The part of an [`Outcome`](super::Outcome) that a monitor counts.
#[derive(Clone, Debug)]
pub struct Totals {
    /// The number of answered requests.
    pub requests: u64,
    /// How often leadership moved to another term or view.
    pub view_changes: u64,
    /// The coverage marks of the system.
    pub coverage: Coverage,
}

/// The operations that a client must request.
#[derive(Clone, Copy, Debug)]
pub struct Work<'a, O> {
    /// The number of the client's next operation.
    pub next: u32,
    /// The number after the client's last operation.
    pub until: u32,
    /// The operations that steps request.
    pub listed: &'a [O],
    /// The number of the first listed operation.
    pub first_listed: u32,
}
