//! Connects a listener to the world of a system. It translates everything into the system's words.

use std::any::Any;
use std::fmt;

use super::history::History;
use super::listener::{EventView, MessageView, NodeView, PacketView, Stimulus};
use super::{ClientEvent, Listener, Relevance};
use crate::engine::disk::{Disk, DiskIncident, Resolution, Write};
use crate::engine::{
    Dropped, Incarnation, Input, NodeIndex, Nodes, Observer, Packet, Process, Time, Trace, Zone,
};
use crate::fields::Fields;
use crate::sut::SystemUnderTest;

/// The place of a listener in a run. A run without a listener pays almost nothing for it.
pub struct Watch<G: SystemUnderTest> {
    /// The listener until the run begins, and whether the history is recorded.
    waiting: Option<(Box<dyn Listener>, bool)>,
    watching: Option<Box<Watching<G>>>,
    /// Takes the place of an absent listener.
    nobody: (),
}

struct Watching<G: SystemUnderTest> {
    listener: Box<dyn Listener>,
    service: G::Service,
    history: History<G>,
    /// Whether the history is recorded.
    has_history: bool,
}

impl<G: SystemUnderTest> Default for Watch<G> {
    fn default() -> Self {
        Self { waiting: None, watching: None, nobody: () }
    }
}

impl<G: SystemUnderTest> fmt::Debug for Watch<G> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Watch").field("is_on", &self.watching.is_some()).finish()
    }
}

impl<G: SystemUnderTest> Watch<G> {
    /// Lets `listener` watch a run. Records the clients' history too if `has_history` is set.
    #[must_use]
    pub fn new(listener: Box<dyn Listener>, has_history: bool) -> Self {
        Self { waiting: Some((listener, has_history)), ..Self::default() }
    }

    /// The listener, to tell it what the world does not know.
    pub fn listener(&mut self) -> &mut dyn Listener {
        match &mut self.watching {
            Some(watching) => &mut *watching.listener,
            None => &mut self.nobody,
        }
    }

    /// Before its first run, whether the same scenario may run again: see [`Listener::is_repeatable`].
    #[must_use]
    pub fn is_repeatable(&self) -> bool {
        self.waiting.as_ref().is_none_or(|(it, has_history)| it.is_repeatable() && !has_history)
    }

    /// A run of `service` is about to begin.
    pub fn run_begins(&mut self, service: &G::Service) {
        let earlier = self.watching.take().map(|it| (it.listener, it.has_history));
        if let Some((mut listener, has_history)) = earlier.or_else(|| self.waiting.take()) {
            listener.run_begins();
            let (service, history) = (service.clone(), History::new(service));
            self.watching = Some(Box::new(Watching { listener, service, history, has_history }));
        }
    }

    /// The listener and the history.
    ///
    /// # Panics
    ///
    /// When nothing watched the run.
    #[must_use]
    pub fn into_parts(self) -> (Box<dyn Listener>, History<G>) {
        let watching = self.watching.expect("a run returns what it was given");
        (watching.listener, watching.history)
    }
}

fn zone_name<G: SystemUnderTest>(zone: Zone) -> &'static str {
    G::Node::ZONES[zone.index()]
}

/// A value of the system, and the service that gives it a text.
struct View<'a, G: SystemUnderTest, T>(&'a G::Service, &'a T);

impl<G: SystemUnderTest> Watching<G> {
    /// Passes a packet to the listener.
    fn packet(
        &mut self,
        packet: &Packet<<G::Node as Process>::Message>,
        tell: impl FnOnce(&mut dyn Listener, PacketView<'_>),
    ) {
        let message = &View::<G, _>(&self.service, &packet.message);
        tell(&mut *self.listener, PacketView { name: packet.name, copy: packet.copy, message });
    }
}

impl<G: SystemUnderTest> MessageView for View<'_, G, <G::Node as Process>::Message> {
    fn text(&self) -> String {
        G::message_text(self.0, self.1)
    }

    fn evidence(&self, servers: u8) -> String {
        G::message_evidence(self.0, self.1, servers)
    }

    fn relevance(&self) -> Relevance {
        G::message_relevance(self.1)
    }
}

impl<G: SystemUnderTest> EventView for View<'_, G, <G::Node as Process>::Event> {
    fn text(&self) -> String {
        G::event_text(self.0, self.1)
    }

    fn log_line(&self) -> Option<&str> {
        G::log_line(self.1)
    }

    fn crash_point(&self) -> Option<&str> {
        G::crash_point(self.1)
    }

    fn is_minor(&self) -> bool {
        G::is_minor(self.1)
    }

    fn repeat_key(&self) -> Option<u64> {
        G::repeat_key(self.1)
    }

    fn is_series(&self) -> bool {
        G::is_series(self.1)
    }

    fn relevance(&self) -> Relevance {
        G::event_relevance(self.1)
    }

    fn client_event(&self) -> Option<ClientEvent<(), ()>> {
        G::client_event(self.1).map(|event| match event {
            ClientEvent::Invoked(_) => ClientEvent::Invoked(()),
            ClientEvent::Returned(_) => ClientEvent::Returned(()),
            ClientEvent::Restarted => ClientEvent::Restarted,
        })
    }

    fn operation_source(&self) -> Option<String> {
        match G::client_event(self.1)? {
            ClientEvent::Invoked(operation) => G::operation_source(self.0, &operation),
            ClientEvent::Returned(_) | ClientEvent::Restarted => None,
        }
    }

    fn event(&self) -> &dyn Any {
        self.1
    }
}

impl<G: SystemUnderTest> NodeView for View<'_, G, G::Node> {
    fn state_text(&self) -> Option<String> {
        G::state_text(self.1)
    }

    fn inspect(&self, fields: &mut Fields) {
        G::inspect(self.1, fields);
    }

    fn is_leader(&self) -> bool {
        G::is_leader(self.1)
    }

    fn role_text(&self) -> String {
        G::role_text(self.1)
    }
}

impl<G: SystemUnderTest> Observer<G::Node> for Watch<G> {
    fn event_begins(&mut self, now: Time, number: u64, trace: &Trace) {
        if let Some(watching) = &mut self.watching {
            watching.listener.event_begins(now, number, trace);
        }
    }

    fn packet_sent(&mut self, now: Time, packet: &Packet<<G::Node as Process>::Message>) {
        if let Some(watching) = &mut self.watching {
            watching.packet(packet, |listener, packet| listener.packet_sent(now, packet));
        }
    }

    fn packet_dropped(
        &mut self,
        now: Time,
        packet: &Packet<<G::Node as Process>::Message>,
        reason: Dropped,
    ) {
        if let Some(watching) = &mut self.watching {
            watching.packet(packet, |listener, packet| {
                listener.packet_dropped(now, packet, reason);
            });
        }
    }

    fn packet_late(
        &mut self,
        now: Time,
        packet: &Packet<<G::Node as Process>::Message>,
        arrives: Time,
    ) {
        if let Some(watching) = &mut self.watching {
            watching.packet(packet, |listener, packet| listener.packet_late(now, packet, arrives));
        }
    }

    fn packet_duplicated(
        &mut self,
        now: Time,
        packet: &Packet<<G::Node as Process>::Message>,
        arrives: Time,
    ) {
        if let Some(watching) = &mut self.watching {
            watching.packet(packet, |listener, packet| {
                listener.packet_duplicated(now, packet, arrives);
            });
        }
    }

    fn packet_delivered(&mut self, now: Time, packet: &Packet<<G::Node as Process>::Message>) {
        if let Some(watching) = &mut self.watching {
            watching.packet(packet, |listener, packet| listener.packet_delivered(now, packet));
        }
    }

    fn write_started(&mut self, now: Time, write: &Write, _: &Disk) {
        if let Some(watching) = &mut self.watching {
            watching.listener.write_started(now, write, zone_name::<G>(write.zone));
        }
    }

    fn write_completed(&mut self, now: Time, write: &Write, _: &Disk) {
        if let Some(watching) = &mut self.watching {
            watching.listener.write_completed(now, write, zone_name::<G>(write.zone));
        }
    }

    fn write_resolved(&mut self, now: Time, write: &Write, how: Resolution, _: &Disk) {
        if let Some(watching) = &mut self.watching {
            watching.listener.write_resolved(now, write, zone_name::<G>(write.zone), how);
        }
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, _: &Disk) {
        if let Some(watching) = &mut self.watching {
            watching.listener.disk_incident(now, incident, zone_name::<G>(incident.zone));
        }
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &G::Node) {
        if let Some(watching) = &mut self.watching {
            let process = View::<G, _>(&watching.service, process);
            watching.listener.node_crashed(now, node, &process);
        }
    }

    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        if let Some(watching) = &mut self.watching {
            if watching.has_history {
                watching.history.node_booted(node);
            }
            watching.listener.node_booted(now, node, incarnation);
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &<G::Node as Process>::Event) {
        if let Some(watching) = &mut self.watching {
            if watching.has_history {
                watching.history.event(now, node, event);
            }
            watching.listener.event(now, node, &View::<G, _>(&watching.service, event));
        }
    }

    fn before_step(&mut self, now: Time, node: NodeIndex, _: &G::Node, input: &Input<'_, G::Node>) {
        let Some(watching) = &mut self.watching else { return };
        let stimulus = match input {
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
        watching.listener.stimulus(now, node, stimulus);
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, G::Node>) {
        if let Some(watching) = &mut self.watching {
            let process = View::<G, _>(&watching.service, nodes.latest(node));
            watching.listener.after_step(now, node, &process);
        }
    }

    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        if let Some(watching) = &mut self.watching {
            watching.listener.panicked(now, node, message);
        }
    }
}
