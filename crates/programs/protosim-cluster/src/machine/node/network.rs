//! Connects a machine's kernel to the engine's network.
//!
//! Some packets never enter that network: queries to the name server, requests to the machine's own
//! agents, and those that an outage drops.
//!
//! An agent may take an incoming packet before the kernel sees it.

use std::net::Ipv4Addr;

use protosim_engine::engine::process::Context;
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::Packet;
use protosim_traffic::{Annotation, Segment};

use super::{Node, RunContext};
use crate::bridges::{Ends, is_broadcast};
use crate::config::{FaultKind, address};
use crate::dns::NAME_SERVER;
use crate::machine::event::Event;
use crate::machine::provision;

/// A packet, named after the input that caused it. So it keeps its name, and with that its delay
/// or loss, when the shrinker removes unrelated requests.
#[derive(Clone, Debug)]
pub struct Message {
    /// The packet itself.
    pub packet: Packet,
    /// The machine that has sent the packet.
    pub sender: NodeIndex,
    /// A hash of the sender and that input. The network derives its random decisions from it.
    pub(super) identity: u64,
    /// The addresses that the sender has used. The packet has the fixed ones of both machines.
    ends: Ends,
    /// The packet's meaning within its connection.
    pub annotation: Annotation,
}

impl Node {
    pub(super) fn receive(&mut self, own: NodeIndex, message: Message) {
        let Message { sender, packet, identity, ends, .. } = message;
        self.machine.cause = identity;
        let Some(packet) = self.enter_bridge(sender, own, packet, ends) else { return };
        if self.drops_incoming(&packet) {
            return;
        }
        if self.outages.is_on() {
            self.machine.outbox.extend(self.outages.refuse(&packet, self.machine.uptime));
        } else if !self.agents.iter_mut().any(|agent| agent.on_packet(&mut self.machine, &packet)) {
            let message = Message { packet, ..message };
            if let Some(tracker) = &mut *self.run_context.round_trips.borrow_mut() {
                tracker.on_receive(&self.run_context, own, &message, &self.machine.kernel);
            }
            if message.packet.is_reset() {
                self.machine.supervisor.last_reset = Some(self.machine.uptime);
            }
            self.machine.kernel.receive(message.packet);
        }
    }

    /// Passes the events so far to the engine, and then these packets.
    pub(super) fn flush(
        &mut self,
        packets: impl IntoIterator<Item = Packet>,
        context: &mut Context<'_, Self>,
    ) {
        for sign in self.machine.warning_signs.drain(..) {
            self.run_context.warn(sign);
        }
        for event in self.machine.supervisor.events.drain(..) {
            context.event(event.redacted(&self.run_context.config.secrets));
        }
        for mut packet in packets {
            self.send(&mut packet, context);
        }
    }

    fn send(&mut self, packet: &mut Packet, context: &mut Context<'_, Self>) {
        if packet.to == NAME_SERVER {
            return self.ask_name_server(packet, context);
        }
        if packet.to == provision::AGENT_ADDRESS && self.supervisor().config.agent_host.is_some() {
            if let Some(answer) = self.agents.iter_mut().find_map(|agent| agent.serve(packet)) {
                self.local_replies.push_front((self.machine.uptime + 1, answer));
            }
            return;
        }
        let annotation = self.annotate(packet);
        if self.outages.swallow(packet) {
            return;
        }

        let unanswered = packet.unanswered();
        let Some(ends) = self.leave_bridge(context.node(), packet) else { return };
        let to = self.route(packet, context);
        let sender = context.node();
        let RunContext { nodes, splits_segments, off, .. } = &*self.run_context;
        let identity = self.packet_identities.name(sender.number().into(), self.machine.cause);
        let is_broadcast = is_broadcast(packet.to);
        let mut has_receiver = is_broadcast;
        for node in NodeIndex::first(*nodes) {
            if is_broadcast && node != sender || address(node.number()) == to {
                let annotation = annotation.clone();
                let message =
                    Message { sender, packet: packet.clone(), identity, ends, annotation };
                self.announce_round_trip(node, &message, context);
                if *splits_segments && let Some(parts) = packet.split(identity) {
                    for (packet, annotation) in parts.into_iter().zip(message.annotation.split()) {
                        context.send(node, Message { sender, packet, identity, ends, annotation });
                    }
                } else {
                    context.send(node, message);
                }
                has_receiver |= !off.get().contains(node);
            }
        }

        // On Linux, `connect` fails once no host has answered the ARP requests.
        if !has_receiver && let Some(error) = unanswered {
            self.local_replies.push_back((self.machine.uptime + Packet::UNANSWERED_AFTER, error));
        }
    }

    fn annotate(&self, packet: &Packet) -> Annotation {
        let Some(segment) = Segment::of(packet) else { return Annotation::default() };
        let RunContext { config, traffic, zone, age, .. } = &*self.run_context;
        // Connections outlive the boot, so their clock must not start again with the run.
        let now = zone.borrow().now.plus(*age);
        traffic.borrow_mut().observe(now, &segment, &|mut text| {
            config.redact(&mut text);
            text
        })
    }

    /// Reports a request or a reply before it leaves, so that a fault can still catch it.
    fn announce_round_trip(
        &self,
        to: NodeIndex,
        message: &Message,
        context: &mut Context<'_, Self>,
    ) {
        let RunContext { config, round_trips, .. } = &*self.run_context;
        let now = Time::from_ns(self.machine.now);
        if let Some(tracker) = &mut *round_trips.borrow_mut()
            && let Some(event) = tracker.on_send(config, now, to, message)
            && context.is_awaited(&event)
        {
            context.event(event);
        }
    }

    /// The main address of the machine that gets a packet. A DNS name that can move has an
    /// address of its own, which leads nowhere once it has expired.
    fn route(&self, packet: &Packet, context: &mut Context<'_, Self>) -> Ipv4Addr {
        let zone = self.run_context.zone.borrow();
        let Some(lease) = zone.lease(packet.to) else { return packet.to };
        if !zone.has_expired(lease) || packet.continues_connection() {
            return address(lease.machine.number());
        }
        context.event(Event::Noted(format!(
            "uses {}, an expired address of {}",
            packet.to, lease.name
        )));
        packet.to
    }

    fn ask_name_server(&mut self, packet: &Packet, context: &mut Context<'_, Self>) {
        let zone = self.run_context.zone.borrow();
        let now = self.machine.uptime;
        // Only a SYN has such an error.
        if let Some(error) = packet.unanswered() {
            let name = format!("{NOT_SIMULATED}DNS over TCP");
            context.event(Event::Mark { name, is_reached: true });
            self.local_replies.push_back((now + Packet::UNANSWERED_AFTER, error));
        } else if let Some(text) = self.queries.ask(&zone, context.node(), packet, now) {
            self.machine.supervisor.encountered.push(FaultKind::Dns);
            context.event(Event::Noted(text));
        }
    }
}
