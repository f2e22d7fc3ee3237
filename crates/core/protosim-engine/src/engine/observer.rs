//! Observers of a world. All methods have empty defaults, so unused ones cost nothing.
//!
//! A world owns one observer, and calls it from within the event loop. Checkers and traces are
//! built on this. A *step* is one call of a process with one input. Its *effects*, such as packets
//! and writes, are carried out afterwards.

use super::disk::{DiskContent, DiskIncident, Resolution, Write};
use super::network::{Dropped, Packet};
use super::node::{Incarnation, NodeIndex};
use super::nodes::Nodes;
use super::process::{Input, Process};
use super::time::Time;
use super::trace::Trace;

/// Observes the events of a world in order.
///
/// An observer can't change the run. It can end it with [`Observer::stops`].
#[expect(unused_variables, reason = "the defaults ignore everything")]
pub trait Observer<P: Process> {
    /// An event of the event loop is about to run. `number` counts from one, and `trace` covers
    /// everything before it.
    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {}

    /// A process sent a packet. A call for its outcome follows.
    fn packet_sent(&mut self, now: Time, packet: &Packet<P::Message>) {}

    /// The network dropped a packet, at the time of sending or arrival.
    fn packet_dropped(&mut self, now: Time, packet: &Packet<P::Message>, reason: Dropped) {}

    /// The network delays a packet by more than the jitter of its link, until `arrives`.
    fn packet_late(&mut self, now: Time, packet: &Packet<P::Message>, arrives: Time) {}

    /// The network duplicated a packet. The duplicate arrives later.
    fn packet_duplicated(&mut self, now: Time, packet: &Packet<P::Message>, arrives: Time) {}

    /// A packet arrived, and the process is about to take it.
    fn packet_delivered(&mut self, now: Time, packet: &Packet<P::Message>) {}

    /// A write started. Its bytes aren't on disk yet.
    fn write_started(&mut self, now: Time, write: &Write, disk: &P::Disks) {}

    /// A write was reported durable. The process is about to learn it.
    fn write_completed(&mut self, now: Time, write: &Write, disk: &P::Disks) {}

    /// A crash or a failure ended a write. The disk shows the result.
    fn write_resolved(
        &mut self,
        now: Time,
        write: &Write,
        resolution: Resolution,
        disk: &P::Disks,
    ) {
    }

    /// A disk fault took effect. The disk shows the result. For a lost or misdirected write,
    /// [`Self::write_completed`] came just before.
    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, disk: &P::Disks) {}

    /// A disk was replaced by a new one, or by an old copy.
    fn disk_replaced(
        &mut self,
        now: Time,
        node: NodeIndex,
        content: &DiskContent,
        disk: &P::Disks,
    ) {
    }

    /// A process crashed. Its writes under way are resolved next.
    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &P) {}

    /// A process was booted and is about to take its first input.
    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {}

    /// A process reported an event.
    fn event(&mut self, now: Time, node: NodeIndex, event: &P::Event) {}

    /// A process is about to take an input.
    fn before_step(&mut self, now: Time, node: NodeIndex, process: &P, input: &Input<'_, P>) {}

    /// All effects of a step of `node` were carried out. A step that a crash interrupts has no such
    /// call.
    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, P>) {}

    /// A process panicked. The world has stopped for good.
    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {}

    /// Whether to end the run. The world asks after each event.
    fn stops(&self) -> bool {
        false
    }
}

/// No observer.
impl<P: Process> Observer<P> for () {}
