//! Forwards the packets between real containers, unless a fault or a fence is in the way.
//!
//! Docker itself drops all of them, because the project's networks forbid communication between
//! containers. So faults need no firewall rule on the host, and no tool in the images. This type
//! does no I/O: the caller sends its `outbox`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use etherparse::TcpHeader;
use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_traffic::is_after;

use crate::action::NetworkFault;
use crate::event::{Conversations, Event, Flow, Link, Segment};
use crate::frame::{Frame, Route};

/// What the receiver of a flow has seen, and so expects of a forged segment.
#[derive(Clone, Copy, Debug)]
struct Position {
    route: Route,
    sequence: u32,
    acknowledged: u32,
    has_ended: bool,
}

impl Position {
    fn forge(self, flags: TcpHeader) -> Frame {
        let header = TcpHeader {
            ack: true,
            sequence_number: self.sequence,
            acknowledgment_number: self.acknowledged,
            window_size: u16::MAX,
            ..flags
        };
        self.route.segment(header, &[])
    }
}

#[derive(Debug, Default)]
pub(crate) struct Switch {
    pub(crate) outbox: Vec<Frame>,
    /// The containers whose packets vanish, as if they had no power.
    pub(crate) powerless: NodeSet,
    /// The latest container with each address.
    owners: BTreeMap<Ipv4Addr, NodeIndex>,
    /// The addresses whose containers have exited. A new one may be using them already.
    released: BTreeSet<Ipv4Addr>,
    /// The first packets of containers whose start Docker has yet to announce.
    unidentified: Vec<Frame>,
    held: Vec<(Flow, Frame)>,
    faults: Vec<NetworkFault>,
    conversations: Conversations,
    positions: BTreeMap<Flow, Position>,
    /// The flows of killed programs, whose kernels must not repeat what was held.
    dead: BTreeSet<Flow>,
}

impl Switch {
    /// A container has started. Returns the frames that must be received again.
    pub(crate) fn attach(&mut self, node: NodeIndex, addresses: &[Ipv4Addr]) -> Vec<Frame> {
        for address in addresses {
            self.owners.insert(*address, node);
            self.released.remove(address);
        }
        std::mem::take(&mut self.unidentified)
    }

    pub(crate) fn detach(&mut self, node: NodeIndex) {
        let owned = self.owners.iter().filter(|(_, owner)| **owner == node);
        self.released.extend(owned.map(|(address, _)| address));
    }

    /// Takes a frame, and returns the event that it begins. New messages from and to the containers
    /// in `fence` are held.
    pub(crate) fn receive(&mut self, at: Duration, frame: Frame, fence: NodeSet) -> Option<Event> {
        let Route { from, to, .. } = frame.route;
        let may_be_new = frame.is_syn() && self.released.contains(&from.ip);
        if may_be_new || !self.owners.contains_key(&from.ip) {
            self.unidentified.push(frame);
            return None;
        }
        let Some(receiver) = self.owners.get(&to.ip) else {
            self.outbox.push(frame);
            return None;
        };

        let link = Link { from: self.owners[&from.ip], to: *receiver };
        let flow = Flow { link, from_port: from.port, to_port: to.port };
        let segment =
            Segment { flow, is_syn: frame.is_syn(), end: frame.end(), data: frame.data() };
        let event = self.conversations.observe(at, segment);
        let must_queue = self.held.iter().any(|(held, _)| *held == flow);
        if must_queue || event.is_some() && link.touches(fence) {
            self.held.push((flow, frame));
        } else {
            self.forward(flow, frame);
        }
        event
    }

    fn forward(&mut self, flow: Flow, frame: Frame) {
        if frame.is_syn() {
            for old in [flow, flow.reversed()] {
                self.dead.remove(&old);
                self.positions.remove(&old);
            }
        }
        if flow.link.touches(self.powerless) || self.dead.contains(&flow) {
            return;
        }
        let blocking = || self.faults.iter().filter(|fault| fault.blocks(flow.link));
        if blocking().next().is_some() || self.dead.contains(&flow.reversed()) {
            let refuses = |fault: &NetworkFault| match fault {
                NetworkFault::Outage { nodes, is_silent } => {
                    !is_silent && nodes.contains(flow.link.to)
                }
                NetworkFault::Cut(_) => false,
            };
            if blocking().all(refuses) {
                self.outbox.extend(frame.refusal());
            }
            return;
        }
        self.track(flow, &frame);
        self.outbox.push(frame);
    }

    fn track(&mut self, flow: Flow, frame: &Frame) {
        let Some((tcp, sequence)) = frame.tcp.as_ref().zip(frame.end()) else { return };
        let old = self.positions.get(&flow);
        if old.is_some_and(|old| is_after(old.sequence, sequence)) {
            return;
        }
        let has_ended = tcp.fin || tcp.rst || old.is_some_and(|old| old.has_ended);
        let position = Position {
            route: frame.route,
            sequence,
            acknowledged: tcp.acknowledgment_number,
            has_ended,
        };
        self.positions.insert(flow, position);
    }

    pub(crate) const fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Lets the held frames go on, into whatever faults there are now.
    pub(crate) fn release(&mut self) {
        for (flow, frame) in std::mem::take(&mut self.held) {
            self.forward(flow, frame);
        }
    }

    /// Makes it look as if the programs of these containers had died before their held messages.
    pub(crate) fn unsend(&mut self, nodes: NodeSet) {
        for (flow, frame) in std::mem::take(&mut self.held) {
            if !nodes.contains(flow.link.from) {
                self.held.push((flow, frame));
            } else if let Some(position) = self.positions.get(&flow) {
                self.forward(flow, position.forge(TcpHeader { fin: true, ..TcpHeader::default() }));
                self.dead.insert(flow);
            }
        }
    }

    pub(crate) fn begin(&mut self, fault: NetworkFault) {
        if let NetworkFault::Outage { nodes, is_silent } = fault {
            for (flow, position) in &self.positions {
                let is_told =
                    nodes.contains(flow.link.to) || !is_silent && nodes.contains(flow.link.from);
                if is_told && !position.has_ended {
                    self.outbox
                        .push(position.forge(TcpHeader { rst: true, ..TcpHeader::default() }));
                }
            }
        }
        self.faults.push(fault);
    }

    pub(crate) fn end(&mut self, fault: &NetworkFault) {
        if let Some(index) = self.faults.iter().position(|other| other == fault) {
            self.faults.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::Address;

    const APP: u8 = 0;
    const DATABASE: u8 = 1;

    fn only(node: u8) -> NodeSet {
        NodeSet::only(NodeIndex::new(node))
    }

    fn send(switch: &mut Switch, from: u8, sequence_number: u32, text: &str, fence: NodeSet) {
        let address =
            |node: u8| Address { mac: [node; 6], ip: [node; 4].into(), port: node.into() };
        let route = Route { network: 0, from: address(from), to: address(1 - from) };
        let header = TcpHeader { sequence_number, ..TcpHeader::default() };
        switch.receive(Duration::ZERO, route.segment(header, text.as_bytes()), fence);
    }

    fn after_one_query() -> Switch {
        let mut switch = Switch::default();
        for node in [APP, DATABASE] {
            switch.attach(NodeIndex::new(node), &[[node; 4].into()]);
        }
        send(&mut switch, APP, 100, "GET", NodeSet::EMPTY);
        send(&mut switch, DATABASE, 200, "O", NodeSet::EMPTY);
        switch.outbox.clear();
        switch
    }

    fn delivered(switch: &Switch) -> Vec<String> {
        let describe = |frame: &Frame| {
            let tcp = frame.tcp.as_ref().unwrap();
            let what = match (tcp.rst, tcp.fin) {
                (true, _) => "reset",
                (_, true) => "end",
                _ => str::from_utf8(frame.data()).unwrap(),
            };
            format!("{what} at {} to {}", tcp.sequence_number, tcp.destination_port)
        };
        switch.outbox.iter().map(describe).collect()
    }

    #[test]
    fn killed_program_gets_its_whole_reply_but_never_sends_again() {
        let mut switch = after_one_query();
        send(&mut switch, DATABASE, 201, "K", only(APP));
        send(&mut switch, APP, 103, "SET", only(APP));
        switch.unsend(only(APP));
        switch.release();
        // Its kernel retransmits.
        send(&mut switch, APP, 103, "SET", NodeSet::EMPTY);
        assert_eq!(delivered(&switch), ["K at 201 to 0", "end at 103 to 1"]);
    }

    #[test]
    fn only_a_silent_outage_leaves_the_peer_half_open() {
        let during = |is_silent| {
            let mut switch = after_one_query();
            switch.begin(NetworkFault::Outage { nodes: only(DATABASE), is_silent });
            send(&mut switch, APP, 103, "SET", NodeSet::EMPTY);
            delivered(&switch)
        };
        assert_eq!(during(true), ["reset at 103 to 1"]);
        assert_eq!(during(false), ["reset at 103 to 1", "reset at 201 to 0", "reset at 0 to 0"]);
    }
}
