//! Listeners watch a run for reports. They know none of the system's types, so they are compiled
//! once for all systems.

use std::any::Any;

use super::{ClientEvent, Relevance};
use crate::engine::disk::{DiskIncident, Resolution, Write};
use crate::engine::{Dropped, Incarnation, NodeIndex, NodeSet, PacketName, Time, Token, Trace};
use crate::faults::Fault;
use crate::fields::Fields;

/// A message in the words of its system.
pub trait MessageView {
    /// A short text.
    fn text(&self) -> String;

    /// The text in the explanation of a failure, in a cluster with this many servers.
    fn evidence(&self, servers: u8) -> String;

    /// Its role in the explanation of a failure.
    fn relevance(&self) -> Relevance;
}

/// A packet and its message.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "the message has texts of its own")]
pub struct PacketView<'a> {
    /// Identifies the packet.
    pub name: PacketName,
    /// The number of the copy. The original has 0.
    pub copy: u8,
    /// The payload, which can describe itself.
    pub message: &'a dyn MessageView,
}

/// An event of a node, in the words of its system.
pub trait EventView {
    /// The text, which follows the name of the node.
    fn text(&self) -> String;

    /// The line, if the event is a line in the log of a service.
    fn log_line(&self) -> Option<&str>;

    /// See [`SystemUnderTest::crash_point`](crate::sut::SystemUnderTest::crash_point).
    fn crash_point(&self) -> Option<&str>;

    /// Whether a trace leaves the event out unless it shows everything.
    fn is_minor(&self) -> bool;

    /// See [`SystemUnderTest::repeat_key`](crate::sut::SystemUnderTest::repeat_key).
    fn repeat_key(&self) -> Option<u64>;

    /// Whether a trace joins consecutive events of this kind into one line.
    fn is_series(&self) -> bool;

    /// Its role in the explanation of a failure.
    fn relevance(&self) -> Relevance;

    /// The effect on a client's request.
    fn client_event(&self) -> Option<ClientEvent<(), ()>>;

    /// The requested operation as a scenario can request it, if there is such a text.
    fn operation_source(&self) -> Option<String>;

    /// The event itself, for a listener that knows the system.
    fn event(&self) -> &dyn Any;
}

/// The process of a node, in the words of its system.
pub trait NodeView {
    /// The state of a server in a few letters.
    fn state_text(&self) -> Option<String>;

    /// Names the interesting parts of a server's state.
    fn inspect(&self, fields: &mut Fields);

    /// Whether the node is a server that leads.
    fn is_leader(&self) -> bool;

    /// The role of a server when it crashed, such as ` (primary of v3)`.
    fn role_text(&self) -> String;
}

/// An input of a process that is no packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stimulus {
    /// The process was booted.
    Start,
    /// A client gets work.
    Command,
    /// The process will stop soon.
    Drain,
    /// A write has ended.
    Written {
        /// The token of the write.
        token: Token,
        /// Whether the disk reported success.
        is_durable: bool,
    },
    /// A read has ended.
    Read,
    /// The deadline of the process is due.
    Deadline,
}

/// Watches a run, which may happen on another thread. Every method does nothing by default.
pub trait Listener: Any + Send {
    /// Whether the listener can watch the same scenario again, from [`Self::run_begins`] on.
    ///
    /// Long runs prune their history. If that history turns out to be needed, the run is repeated
    /// without pruning. A run is never pruned if its listener is not repeatable.
    fn is_repeatable(&self) -> bool {
        false
    }

    /// A run is about to begin.
    fn run_begins(&mut self) {}

    /// An event of the event loop is about to run. `number` counts from one, and `trace` covers
    /// everything before it.
    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {
        let _ = (now, number, trace);
    }

    /// A process sent a packet. A call for its outcome follows.
    fn packet_sent(&mut self, now: Time, packet: PacketView<'_>) {
        let _ = (now, packet);
    }

    /// The network dropped a packet, at the time of sending or arrival.
    fn packet_dropped(&mut self, now: Time, packet: PacketView<'_>, reason: Dropped) {
        let _ = (now, packet, reason);
    }

    /// The network delays a packet by more than the jitter of its link, until `arrives`.
    fn packet_late(&mut self, now: Time, packet: PacketView<'_>, arrives: Time) {
        let _ = (now, packet, arrives);
    }

    /// The network duplicated a packet. The duplicate arrives later.
    fn packet_duplicated(&mut self, now: Time, packet: PacketView<'_>, arrives: Time) {
        let _ = (now, packet, arrives);
    }

    /// A packet arrived, and the process is about to take it.
    fn packet_delivered(&mut self, now: Time, packet: PacketView<'_>) {
        let _ = (now, packet);
    }

    /// A process is about to take an input that is no packet.
    fn stimulus(&mut self, now: Time, node: NodeIndex, stimulus: Stimulus) {
        let _ = (now, node, stimulus);
    }

    /// A write to `zone` started.
    fn write_started(&mut self, now: Time, write: &Write, zone: &'static str) {
        let _ = (now, write, zone);
    }

    /// A write to `zone` was reported durable.
    fn write_completed(&mut self, now: Time, write: &Write, zone: &'static str) {
        let _ = (now, write, zone);
    }

    /// A crash or a failure ended a write to `zone`.
    fn write_resolved(&mut self, now: Time, write: &Write, zone: &'static str, how: Resolution) {
        let _ = (now, write, zone, how);
    }

    /// A disk fault took effect in `zone`.
    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, zone: &'static str) {
        let _ = (now, incident, zone);
    }

    /// A process crashed. Its writes under way are resolved next.
    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        let _ = (now, node, process);
    }

    /// A process was booted and is about to take its first input.
    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        let _ = (now, node, incarnation);
    }

    /// A process reported an event.
    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let _ = (now, node, event);
    }

    /// All effects of a step were carried out. A step that a crash interrupts has no such call.
    fn after_step(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        let _ = (now, node, process);
    }

    /// A process panicked. The world has stopped for good.
    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        let _ = (now, node, message);
    }

    /// The scenario's step number `step` begins, and affects `nodes`.
    fn step_begins(&mut self, now: Time, step: usize, nodes: NodeSet) {
        let _ = (now, step, nodes);
    }

    /// The scenario's step number `step` ends.
    fn step_ends(&mut self, now: Time, step: usize) {
        let _ = (now, step);
    }

    /// `fault` begins, and affects `nodes`.
    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet) {
        let _ = (now, fault, nodes);
    }

    /// Called when a fault that lasts is lifted.
    fn fault_ends(&mut self, now: Time, fault: &Fault) {
        let _ = (now, fault);
    }

    /// All faults of the network and of the nodes `healed` end, without [`Self::fault_ends`].
    fn faults_stop(&mut self, healed: NodeSet) {
        let _ = healed;
    }

    /// A step that is no fault is done: a request is sent, or an expectation is met.
    fn step_done(&mut self, now: Time, text: &str) {
        let _ = (now, text);
    }

    /// The run enters its next phase.
    fn phase_begins(&mut self, now: Time, text: &str) {
        let _ = (now, text);
    }
}

/// No listener.
impl Listener for () {
    fn is_repeatable(&self) -> bool {
        true
    }
}

/// Both listeners, the first one first.
impl<A: Listener, B: Listener> Listener for (A, B) {
    fn is_repeatable(&self) -> bool {
        self.0.is_repeatable() && self.1.is_repeatable()
    }

    fn run_begins(&mut self) {
        self.0.run_begins();
        self.1.run_begins();
    }

    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {
        self.0.event_begins(now, number, trace);
        self.1.event_begins(now, number, trace);
    }

    fn packet_sent(&mut self, now: Time, packet: PacketView<'_>) {
        self.0.packet_sent(now, packet);
        self.1.packet_sent(now, packet);
    }

    fn packet_dropped(&mut self, now: Time, packet: PacketView<'_>, reason: Dropped) {
        self.0.packet_dropped(now, packet, reason);
        self.1.packet_dropped(now, packet, reason);
    }

    fn packet_late(&mut self, now: Time, packet: PacketView<'_>, arrives: Time) {
        self.0.packet_late(now, packet, arrives);
        self.1.packet_late(now, packet, arrives);
    }

    fn packet_duplicated(&mut self, now: Time, packet: PacketView<'_>, arrives: Time) {
        self.0.packet_duplicated(now, packet, arrives);
        self.1.packet_duplicated(now, packet, arrives);
    }

    fn packet_delivered(&mut self, now: Time, packet: PacketView<'_>) {
        self.0.packet_delivered(now, packet);
        self.1.packet_delivered(now, packet);
    }

    fn stimulus(&mut self, now: Time, node: NodeIndex, stimulus: Stimulus) {
        self.0.stimulus(now, node, stimulus);
        self.1.stimulus(now, node, stimulus);
    }

    fn write_started(&mut self, now: Time, write: &Write, zone: &'static str) {
        self.0.write_started(now, write, zone);
        self.1.write_started(now, write, zone);
    }

    fn write_completed(&mut self, now: Time, write: &Write, zone: &'static str) {
        self.0.write_completed(now, write, zone);
        self.1.write_completed(now, write, zone);
    }

    fn write_resolved(&mut self, now: Time, write: &Write, zone: &'static str, how: Resolution) {
        self.0.write_resolved(now, write, zone, how);
        self.1.write_resolved(now, write, zone, how);
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, zone: &'static str) {
        self.0.disk_incident(now, incident, zone);
        self.1.disk_incident(now, incident, zone);
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        self.0.node_crashed(now, node, process);
        self.1.node_crashed(now, node, process);
    }

    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        self.0.node_booted(now, node, incarnation);
        self.1.node_booted(now, node, incarnation);
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        self.0.event(now, node, event);
        self.1.event(now, node, event);
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        self.0.after_step(now, node, process);
        self.1.after_step(now, node, process);
    }

    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        self.0.panicked(now, node, message);
        self.1.panicked(now, node, message);
    }

    fn step_begins(&mut self, now: Time, step: usize, nodes: NodeSet) {
        self.0.step_begins(now, step, nodes);
        self.1.step_begins(now, step, nodes);
    }

    fn step_ends(&mut self, now: Time, step: usize) {
        self.0.step_ends(now, step);
        self.1.step_ends(now, step);
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet) {
        self.0.fault_begins(now, fault, nodes);
        self.1.fault_begins(now, fault, nodes);
    }

    fn fault_ends(&mut self, now: Time, fault: &Fault) {
        self.0.fault_ends(now, fault);
        self.1.fault_ends(now, fault);
    }

    fn faults_stop(&mut self, healed: NodeSet) {
        self.0.faults_stop(healed);
        self.1.faults_stop(healed);
    }

    fn step_done(&mut self, now: Time, text: &str) {
        self.0.step_done(now, text);
        self.1.step_done(now, text);
    }

    fn phase_begins(&mut self, now: Time, text: &str) {
        self.0.phase_begins(now, text);
        self.1.phase_begins(now, text);
    }
}

/// The listener that a run returns, with its type.
pub(crate) fn downcast<L: Listener>(listener: Box<dyn Listener>) -> L {
    let listener: Box<dyn Any> = listener;
    *listener.downcast().expect("a run returns its own listener")
}
