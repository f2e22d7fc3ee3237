//! The edge between a machine and the Compose networks: a container joins and leaves them, and its
//! packets are translated between its own addresses and the fixed ones of the engine's network.

use protosim_engine::engine::NodeIndex;
use protosim_kernel::Packet;

use super::Node;
use crate::bridges::{Ends, subnet_of};
use crate::config::address;
use crate::machine::agent::Machine;
use crate::machine::event::Event;
use crate::machine::provision;

impl Node {
    /// Gives a container its addresses if it has started, and frees them if it has stopped.
    pub(super) fn update_attachment(&mut self, node: NodeIndex) {
        let Machine { kernel, supervisor, uptime, .. } = &mut self.machine;
        if supervisor.config.endpoints().is_empty() {
            return;
        }
        let zone = &mut *self.run_context.zone.borrow_mut();
        let is_attached = !zone.bridges.addresses(node).is_empty();
        if is_attached == supervisor.has_network(*uptime) {
            return;
        }
        if is_attached {
            zone.bridges.detach(node, zone.now);
            kernel.drop_closed_connections();
            return;
        }

        let addresses = zone.bridges.attach(node, kernel.hostname());
        for (old, new) in kernel.interfaces().iter().zip(&addresses) {
            if old != new && subnet_of(*old).is_some() {
                supervisor
                    .events
                    .push(Event::Noted(format!("gets the address {new} instead of {old}")));
            }
        }
        provision::describe_network(kernel, &supervisor.config, &addresses);
        kernel.set_interfaces(addresses);
    }

    /// Gives an outgoing packet the fixed addresses of both machines. Returns the original ones, or
    /// `None` if a bridge drops it.
    pub(super) fn leave_bridge(&self, sender: NodeIndex, packet: &mut Packet) -> Option<Ends> {
        let ends = Ends { from: packet.from, to: packet.to };
        let zone = self.run_context.zone.borrow();
        if zone.bridges.drops(ends, zone.now) {
            return None;
        }
        if subnet_of(ends.from).is_some() {
            packet.from = address(sender.number());
        }
        packet.to = zone.bridges.fixed_address(ends.to);
        Some(ends)
    }

    /// An incoming packet as the programs see it, unless it does not reach them.
    pub(super) fn enter_bridge(
        &mut self,
        sender: NodeIndex,
        receiver: NodeIndex,
        mut packet: Packet,
        sent: Ends,
    ) -> Option<Packet> {
        let arrival = self.run_context.zone.borrow().bridges.arrival(sender, receiver, sent);
        Ends { from: packet.from, to: packet.to } = arrival.unwrap_or(sent);
        let is_proxied = sent.to == address(receiver.number());
        if arrival.is_none() {
            // The ports of a stopped container are closed on the host.
            if is_proxied {
                self.machine.outbox.extend(packet.refusal());
            }
            return None;
        }
        if is_proxied && let Some(answer) = self.answer_of_proxy(&packet) {
            self.machine.outbox.push(answer);
            return None;
        }
        Some(packet)
    }

    /// Docker's proxy accepts a connection to a published port even if nothing listens behind it.
    /// The kernel knows nothing of that connection, so it resets it at the next packet.
    fn answer_of_proxy(&self, packet: &Packet) -> Option<Packet> {
        let container = self.supervisor().config.container.as_ref()?;
        if packet.continues_connection() || self.outages.is_on() {
            return None;
        }
        let (_, target) = packet.ports();
        let kernel = &self.machine.kernel;
        let mut published = container.ports.iter().filter(|port| port.published.is_some());
        let is_open = kernel.is_listening(target) && !kernel.is_loopback_only(target);
        if is_open || !published.any(|port| port.target == target && !port.is_udp) {
            return None;
        }
        packet.acknowledgement(None)
    }
}
