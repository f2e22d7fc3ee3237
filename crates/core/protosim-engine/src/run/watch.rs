//! Connects a world to the monitor and the listener of a run.
//!
//! The monitor belongs to the system, and sees its real types. A listener belongs to a report, and
//! sees only [`Notice`]s. Their messages and events are wrapped in a [`View`], which produces text
//! only on demand.
//!
//! A world has room for one observer, so `RunObserver` forwards each call to both. The monitor
//! checks every run. The *service* is the definition of the test, which the system `G` needs to
//! word its values.

use std::any::Any;
use std::fmt;

use super::history::History;
use super::listener::{EventView, MessageView, Notice, PacketView, Stimulus};
use super::{ClientEvent, Driven, Listener, Monitor as _, Relevance};
use crate::engine::disk::{DiskContent, DiskIncident, Resolution, Write};
use crate::engine::process::Event as _;
use crate::engine::{
    Dropped, Incarnation, Input, NodeIndex, Nodes, Observer, Packet, Process, Time, Trace, Zone,
};
use crate::sut::{Describe, EventOf, MessageOf, Operations, SystemUnderTest};

type DisksOf<G> = <<G as SystemUnderTest>::Node as Process>::Disks;

/// Holds the optional listener of a run. A run without one pays almost nothing for it.
#[derive(Default)]
pub struct Watch<G: Operations> {
    listener: Option<Box<dyn Listener>>,
    /// Whether the history is recorded.
    has_history: bool,
    /// The clients' history, which exists once a run with a listener has begun.
    history: Option<History<G>>,
}

impl<G: Operations> fmt::Debug for Watch<G> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Watch").field("is_on", &self.listener.is_some()).finish()
    }
}

impl<G: Operations> Watch<G> {
    /// Lets `listener` watch a run. Records the clients' history too if `has_history` is set.
    #[must_use]
    pub fn new(listener: Box<dyn Listener>, has_history: bool) -> Self {
        Self { listener: Some(listener), has_history, history: None }
    }

    /// Whether a listener watches the run.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        self.listener.is_some()
    }

    /// Whether the same scenario may run again: see [`Listener::is_repeatable`].
    #[must_use]
    pub fn is_repeatable(&self) -> bool {
        self.listener.as_ref().is_none_or(|listener| listener.is_repeatable() && !self.has_history)
    }

    /// A run of `service` is about to begin.
    pub fn run_begins(&mut self, service: &G::Service) {
        if let Some(listener) = &mut self.listener {
            listener.run_begins();
            self.history = Some(History::new(service));
        }
    }

    /// The listener and the history.
    ///
    /// # Panics
    ///
    /// When nothing watched the run.
    #[must_use]
    pub fn into_parts(self) -> (Box<dyn Listener>, History<G>) {
        self.listener.zip(self.history).expect("a run returns what it was given")
    }

    pub(super) fn notify(&mut self, now: Time, notice: Notice<'_>) {
        if let Some(listener) = &mut self.listener {
            listener.notify(now, notice);
        }
    }

    /// Passes on a notice about `value`, wrapped in a [`View`].
    fn notify_of<T>(
        &mut self,
        now: Time,
        value: &T,
        notice: impl for<'a> FnOnce(&'a View<'a, G, T>) -> Notice<'a>,
    ) {
        if let (Some(listener), Some(history)) = (&mut self.listener, &self.history) {
            listener.notify(now, notice(&View { service: &history.service, value }));
        }
    }

    fn notify_of_packet(
        &mut self,
        now: Time,
        &Packet { name, copy, ref message, .. }: &Packet<MessageOf<G>>,
        notice: impl FnOnce(PacketView<'_>) -> Notice<'_>,
    ) where
        G: Describe,
    {
        self.notify_of(now, message, |message| notice(PacketView { name, copy, message }));
    }

    /// The history, if it is recorded.
    fn recorded(&mut self) -> Option<&mut History<G>> {
        if self.has_history { self.history.as_mut() } else { None }
    }
}

fn zone_name<G: Operations>(zone: Zone) -> &'static str {
    G::Node::ZONES[zone.index()]
}

/// A value of the system, and the service that gives it a text.
struct View<'a, G: Operations, T> {
    service: &'a G::Service,
    value: &'a T,
}

impl<G: Operations + Describe> MessageView for View<'_, G, MessageOf<G>> {
    fn text(&self) -> String {
        G::message_text(self.service, self.value)
    }

    fn statement(&self) -> Option<String> {
        G::message_statement(self.service, self.value)
    }

    fn evidence(&self, servers: u8) -> String {
        G::message_evidence(self.service, self.value, servers)
    }

    fn relevance(&self) -> Relevance {
        G::message_relevance(self.value)
    }
}

impl<G: Operations + Describe> EventView for View<'_, G, EventOf<G>> {
    fn kind(&self) -> u8 {
        let (kind, _digest) = self.value.describe();
        kind
    }

    fn text(&self) -> String {
        G::event_text(self.service, self.value)
    }

    fn log_line(&self) -> Option<&str> {
        G::log_line(self.value)
    }

    fn crash_point(&self) -> Option<&str> {
        G::crash_point(self.value)
    }

    fn is_minor(&self) -> bool {
        G::is_minor(self.value)
    }

    fn repeat_key(&self) -> Option<u64> {
        G::repeat_key(self.value)
    }

    fn is_series(&self) -> bool {
        G::is_series(self.value)
    }

    fn relevance(&self) -> Relevance {
        G::event_relevance(self.value)
    }

    fn client_event(&self) -> Option<ClientEvent<(), ()>> {
        G::client_event(self.value).map(|event| match event {
            ClientEvent::Invoked(_) => ClientEvent::Invoked(()),
            ClientEvent::Returned(_) => ClientEvent::Returned(()),
            ClientEvent::Restarted => ClientEvent::Restarted,
        })
    }

    fn operation_source(&self) -> Option<String> {
        match G::client_event(self.value)? {
            ClientEvent::Invoked(operation) => G::operation_source(self.service, &operation),
            ClientEvent::Returned(_) | ClientEvent::Restarted => None,
        }
    }

    fn event(&self) -> &dyn Any {
        self.value
    }
}

/// The observer of a run.
pub struct RunObserver<G: Driven> {
    /// Checks the run.
    pub monitor: G::Monitor,
    /// Passes everything on to a listener, if there is one.
    pub watch: Watch<G>,
}

impl<G: Driven> fmt::Debug for RunObserver<G> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RunObserver").field("watch", &self.watch).finish_non_exhaustive()
    }
}

/// The monitor of a system observes everything first, and then the listener.
#[expect(clippy::redundant_closure, reason = "a variant is not generic over its lifetime")]
impl<G: Driven> Observer<G::Node> for RunObserver<G> {
    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {
        self.monitor.event_begins(now, number, trace);
        self.watch.notify(now, Notice::EventBegins(number, trace));
    }

    fn packet_sent(&mut self, now: Time, packet: &Packet<MessageOf<G>>) {
        self.monitor.packet_sent(now, packet);
        self.watch.notify_of_packet(now, packet, |packet| Notice::PacketSent(packet));
    }

    fn packet_dropped(&mut self, now: Time, packet: &Packet<MessageOf<G>>, reason: Dropped) {
        self.monitor.packet_dropped(now, packet, reason);
        self.watch.notify_of_packet(now, packet, |packet| Notice::PacketDropped(packet, reason));
    }

    fn packet_late(&mut self, now: Time, packet: &Packet<MessageOf<G>>, arrives: Time) {
        self.monitor.packet_late(now, packet, arrives);
        self.watch.notify_of_packet(now, packet, |packet| Notice::PacketLate(packet, arrives));
    }

    fn packet_duplicated(&mut self, now: Time, packet: &Packet<MessageOf<G>>, arrives: Time) {
        self.monitor.packet_duplicated(now, packet, arrives);
        self.watch
            .notify_of_packet(now, packet, |packet| Notice::PacketDuplicated(packet, arrives));
    }

    fn packet_delivered(&mut self, now: Time, packet: &Packet<MessageOf<G>>) {
        self.monitor.packet_delivered(now, packet);
        self.watch.notify_of_packet(now, packet, |packet| Notice::PacketDelivered(packet));
    }

    fn write_started(&mut self, now: Time, write: &Write, disk: &DisksOf<G>) {
        self.monitor.write_started(now, write, disk);
        self.watch.notify(now, Notice::WriteStarted(write, zone_name::<G>(write.zone)));
    }

    fn write_completed(&mut self, now: Time, write: &Write, disk: &DisksOf<G>) {
        self.monitor.write_completed(now, write, disk);
        self.watch.notify(now, Notice::WriteCompleted(write, zone_name::<G>(write.zone)));
    }

    fn write_resolved(&mut self, now: Time, write: &Write, how: Resolution, disk: &DisksOf<G>) {
        self.monitor.write_resolved(now, write, how, disk);
        self.watch.notify(now, Notice::WriteResolved(write, zone_name::<G>(write.zone), how));
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, disk: &DisksOf<G>) {
        self.monitor.disk_incident(now, incident, disk);
        self.watch.notify(now, Notice::DiskIncident(incident, zone_name::<G>(incident.zone)));
    }

    fn disk_replaced(
        &mut self,
        now: Time,
        node: NodeIndex,
        content: &DiskContent,
        disk: &DisksOf<G>,
    ) {
        self.monitor.disk_replaced(now, node, content, disk);
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &G::Node) {
        self.monitor.node_crashed(now, node, process);
        self.watch.notify(now, Notice::NodeCrashed(node, process));
    }

    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        self.monitor.node_booted(now, node, incarnation);
        if let Some(history) = self.watch.recorded() {
            history.node_booted(node);
        }
        self.watch.notify(now, Notice::NodeBooted(node, incarnation));
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &EventOf<G>) {
        self.monitor.event(now, node, event);
        if let Some(history) = self.watch.recorded() {
            history.event(now, node, event);
        }
        self.watch.notify_of(now, event, |event| Notice::Event(node, event));
    }

    fn before_step(
        &mut self,
        now: Time,
        node: NodeIndex,
        process: &G::Node,
        input: &Input<'_, G::Node>,
    ) {
        self.monitor.before_step(now, node, process, input);
        let stimulus = match input {
            // The listener has seen it as `PacketDelivered`.
            Input::Message { .. } => return,
            Input::Start => Stimulus::Start,
            Input::Command(_) => Stimulus::Command,
            Input::Drain => Stimulus::Drain,
            Input::Written { token, result } => {
                Stimulus::Written { token: *token, is_durable: result.is_ok() }
            }
            Input::Read { .. } => Stimulus::Read,
            Input::Deadline => Stimulus::Deadline,
        };
        self.watch.notify(now, Notice::Stimulus(node, stimulus));
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, G::Node>) {
        self.monitor.after_step(now, node, nodes);
        if self.monitor.marks() != 0 {
            self.watch.notify(now, Notice::Marks(self.monitor.marks()));
        }
        self.watch.notify(now, Notice::AfterStep(node, nodes.latest(node)));
    }

    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        self.monitor.panicked(now, node, message);
        self.watch.notify(now, Notice::Panicked(node, message));
    }

    fn stops(&self) -> bool {
        self.monitor.stops()
    }
}
