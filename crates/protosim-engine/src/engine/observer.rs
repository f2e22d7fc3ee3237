//! Observers of a world. All methods have empty defaults, so unused ones cost nothing.

use super::disk::{Disk, DiskContent, DiskIncident, Resolution, Write};
use super::network::{Dropped, Packet};
use super::node::{Incarnation, NodeIndex};
use super::nodes::Nodes;
use super::process::{Input, Process};
use super::time::Time;
use super::trace::Trace;

/// Observes the events of a world in order.
///
/// An observer can't change the run. It can end it with [`Observer::stops`].
pub trait Observer<P: Process> {
    /// An event of the event loop is about to run. `number` counts from one, and `trace` covers
    /// everything before it.
    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {
        let _ = (now, number, trace);
    }

    /// A process sent a packet. A call for its outcome follows.
    fn packet_sent(&mut self, now: Time, packet: &Packet<P::Message>) {
        let _ = (now, packet);
    }

    /// The network dropped a packet, at the time of sending or arrival.
    fn packet_dropped(&mut self, now: Time, packet: &Packet<P::Message>, reason: Dropped) {
        let _ = (now, packet, reason);
    }

    /// The network delays a packet by more than the jitter of its link, until `arrives`.
    fn packet_late(&mut self, now: Time, packet: &Packet<P::Message>, arrives: Time) {
        let _ = (now, packet, arrives);
    }

    /// The network duplicated a packet. The duplicate arrives later.
    fn packet_duplicated(&mut self, now: Time, packet: &Packet<P::Message>, arrives: Time) {
        let _ = (now, packet, arrives);
    }

    /// A packet arrived, and the process is about to take it.
    fn packet_delivered(&mut self, now: Time, packet: &Packet<P::Message>) {
        let _ = (now, packet);
    }

    /// A write started. Its bytes aren't on disk yet.
    fn write_started(&mut self, now: Time, write: &Write, disk: &Disk) {
        let _ = (now, write, disk);
    }

    /// A write was reported durable. The process is about to learn it.
    fn write_completed(&mut self, now: Time, write: &Write, disk: &Disk) {
        let _ = (now, write, disk);
    }

    /// A crash or a failure ended a write. The disk shows the result.
    fn write_resolved(&mut self, now: Time, write: &Write, resolution: Resolution, disk: &Disk) {
        let _ = (now, write, resolution, disk);
    }

    /// A disk fault took effect. The disk shows the result. For a lost or misdirected write,
    /// [`Self::write_completed`] came just before.
    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, disk: &Disk) {
        let _ = (now, incident, disk);
    }

    /// A disk was replaced by a new one, or by an old copy.
    fn disk_replaced(&mut self, now: Time, node: NodeIndex, content: &DiskContent, disk: &Disk) {
        let _ = (now, node, content, disk);
    }

    /// A process crashed. Its writes under way are resolved next.
    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &P) {
        let _ = (now, node, process);
    }

    /// A process was booted and is about to take its first input.
    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        let _ = (now, node, incarnation);
    }

    /// A process reported an event.
    fn event(&mut self, now: Time, node: NodeIndex, event: &P::Event) {
        let _ = (now, node, event);
    }

    /// A process is about to take an input.
    fn before_step(&mut self, now: Time, node: NodeIndex, process: &P, input: &Input<'_, P>) {
        let _ = (now, node, process, input);
    }

    /// All effects of a step of `node` were carried out. A step that a crash interrupts has no such
    /// call.
    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, P>) {
        let _ = (now, node, nodes);
    }

    /// A process panicked. The world has stopped for good.
    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        let _ = (now, node, message);
    }

    /// Whether to end the run. The world asks after each event.
    fn stops(&self) -> bool {
        false
    }
}

/// No observer.
impl<P: Process> Observer<P> for () {}

/// Two observers. The first one is called first.
impl<P: Process, A: Observer<P>, B: Observer<P>> Observer<P> for (A, B) {
    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {
        self.0.event_begins(now, number, trace);
        self.1.event_begins(now, number, trace);
    }

    fn packet_sent(&mut self, now: Time, packet: &Packet<P::Message>) {
        self.0.packet_sent(now, packet);
        self.1.packet_sent(now, packet);
    }

    fn packet_dropped(&mut self, now: Time, packet: &Packet<P::Message>, reason: Dropped) {
        self.0.packet_dropped(now, packet, reason);
        self.1.packet_dropped(now, packet, reason);
    }

    fn packet_late(&mut self, now: Time, packet: &Packet<P::Message>, arrives: Time) {
        self.0.packet_late(now, packet, arrives);
        self.1.packet_late(now, packet, arrives);
    }

    fn packet_duplicated(&mut self, now: Time, packet: &Packet<P::Message>, arrives: Time) {
        self.0.packet_duplicated(now, packet, arrives);
        self.1.packet_duplicated(now, packet, arrives);
    }

    fn packet_delivered(&mut self, now: Time, packet: &Packet<P::Message>) {
        self.0.packet_delivered(now, packet);
        self.1.packet_delivered(now, packet);
    }

    fn write_started(&mut self, now: Time, write: &Write, disk: &Disk) {
        self.0.write_started(now, write, disk);
        self.1.write_started(now, write, disk);
    }

    fn write_completed(&mut self, now: Time, write: &Write, disk: &Disk) {
        self.0.write_completed(now, write, disk);
        self.1.write_completed(now, write, disk);
    }

    fn write_resolved(&mut self, now: Time, write: &Write, resolution: Resolution, disk: &Disk) {
        self.0.write_resolved(now, write, resolution, disk);
        self.1.write_resolved(now, write, resolution, disk);
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, disk: &Disk) {
        self.0.disk_incident(now, incident, disk);
        self.1.disk_incident(now, incident, disk);
    }

    fn disk_replaced(&mut self, now: Time, node: NodeIndex, content: &DiskContent, disk: &Disk) {
        self.0.disk_replaced(now, node, content, disk);
        self.1.disk_replaced(now, node, content, disk);
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &P) {
        self.0.node_crashed(now, node, process);
        self.1.node_crashed(now, node, process);
    }

    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        self.0.node_booted(now, node, incarnation);
        self.1.node_booted(now, node, incarnation);
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &P::Event) {
        self.0.event(now, node, event);
        self.1.event(now, node, event);
    }

    fn before_step(&mut self, now: Time, node: NodeIndex, process: &P, input: &Input<'_, P>) {
        self.0.before_step(now, node, process, input);
        self.1.before_step(now, node, process, input);
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, P>) {
        self.0.after_step(now, node, nodes);
        self.1.after_step(now, node, nodes);
    }

    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        self.0.panicked(now, node, message);
        self.1.panicked(now, node, message);
    }

    fn stops(&self) -> bool {
        self.0.stops() || self.1.stops()
    }
}
