//! The interface between the event loop and a model of disks.
//!
//! The engine stores no bytes. A process chooses its model through
//! [`Process::Disks`](super::Process::Disks): state machines use the sector disk of
//! `protosim-disk`, and machines, which have a file system of their own, use [`NoDisks`].
//!
//! A request takes three steps. The model starts it and schedules a [`DiskEvent`]. When that is
//! due, the engine calls [`Disks::poll`]. As soon as the process can take the result, which may be
//! later if it is paused or busy, the engine calls [`Disks::complete`].
//!
//! `request` has the data of reads and writes, `rates` their latencies and random faults, and
//! `fault` the injected ones. `host` is what a model may use of the world. A *zone* is a named
//! region of a disk, with its own addresses.

mod fault;
mod host;
mod rates;
mod request;

use std::fmt::Debug;

pub use self::fault::{
    Corruption, CorruptionTarget, DiskFailureMode, DiskFault, HUNG, ORDINARY, WriteFault,
};
pub use self::host::{DiskHost, DiskReport};
pub use self::rates::DiskRates;
pub use self::request::{DiskContent, DiskIncident, DiskIncidentKind, Read, Resolution, Write};
use super::{DiskError, NodeIndex, Seed, Token, Zone};

/// A model of the disks of all nodes. The defaults are those of nodes without a disk.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait Disks: Clone + Debug {
    /// Holds the bytes of a read while a process looks at them. The world reuses it.
    type ReadBuffer: Debug + Default;

    /// Empty disks for `node_count` nodes, with `zone_count` zones each.
    fn create(seed: Seed, node_count: u8, zone_count: usize, rates: DiskRates) -> Self;

    /// Starts a request, and schedules its event.
    fn submit(&mut self, host: &mut dyn DiskHost<Self>, request: DiskRequest);

    /// Advances a request whose event is due. Returns its node if a result is ready for a process
    /// that still runs. The engine polls again after the result has had to wait.
    fn poll(&mut self, host: &mut dyn DiskHost<Self>, event: DiskEvent) -> Option<NodeIndex> {
        None
    }

    /// Takes the result of a request that is ready. `None` if the process must not see it.
    fn complete<'a>(
        &mut self,
        host: &mut dyn DiskHost<Self>,
        event: DiskEvent,
        buffer: &'a mut Self::ReadBuffer,
    ) -> Option<Completion<'a>> {
        None
    }

    /// Drops a request whose process has crashed.
    fn discard(&mut self, event: DiskEvent) {}

    /// Decides what a crash of `node` leaves of its writes under way.
    fn node_crashed(&mut self, host: &mut dyn DiskHost<Self>, node: NodeIndex) {}

    /// Called before `node` boots again.
    fn node_restarts(&mut self, host: &mut dyn DiskHost<Self>, node: NodeIndex) {}

    /// Injects an instant fault. Returns false, without an effect, if the fault is not permitted or
    /// has nothing to act on.
    fn inject(&mut self, host: &mut dyn DiskHost<Self>, node: NodeIndex, fault: DiskFault) -> bool {
        false
    }

    /// Makes the disk of `node` take `percent` of its ordinary time, in one zone or in all.
    /// [`HUNG`] stops it. Requests under way keep their time.
    fn set_slowness(&mut self, node: NodeIndex, zone: Option<Zone>, percent: u64) {}

    /// Sets the lasting faults of a disk.
    fn set_failing(&mut self, node: NodeIndex, failing: DiskFailureMode) {}

    /// Ends random faults on the disk of `node`. Corrupt sectors stay corrupt.
    fn set_healthy(&mut self, node: NodeIndex) {}

    /// Draws the outcomes of later requests from another seed.
    fn reseed(&mut self, seed: Seed) {}

    /// The node of each request under way, with the word `read` or `write`.
    fn pending(&self) -> Vec<(NodeIndex, &'static str)> {
        Vec::new()
    }
}

/// A request of a process to its disk.
#[derive(Debug)]
pub enum DiskRequest {
    /// Stores bytes.
    Write(Write),
    /// Fetches bytes.
    Read(Read),
}

/// The entry of a request in the event queue. The number is the model's key for the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskEvent {
    /// A write may be complete.
    Written(usize),
    /// A write that has just started is reported durable, because of a mutation.
    WrittenEarly(usize),
    /// A read may be complete.
    Read(usize),
}

/// The result of a request, with the token that the process gave it.
#[derive(Debug)]
pub enum Completion<'a> {
    /// The write is durable, or has failed.
    Written(Token, Result<(), DiskError>),
    /// The bytes of a read.
    Read(Token, Result<&'a [u8], DiskError>),
}

/// The model for processes that never request a read or a write from the engine.
#[derive(Clone, Copy, Debug)]
pub struct NoDisks;

impl Disks for NoDisks {
    type ReadBuffer = ();

    fn create(_: Seed, _: u8, _: usize, _: DiskRates) -> Self {
        Self
    }

    fn submit(&mut self, _: &mut dyn DiskHost<Self>, request: DiskRequest) {
        panic!("a process without a disk requested {request:?}");
    }
}
