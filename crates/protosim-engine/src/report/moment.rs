//! The state of a run at one moment: what each node knows and waits for, and what is on its way.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use crate::engine::disk::{Resolution, Write};
use crate::engine::{Dropped, Incarnation, NodeIndex, NodeSet, PacketName, Time};
use crate::faults::Fault;
use crate::fields::Fields;
use crate::format;
use crate::names::NodeNames;
use crate::run::{ClientEvent, EventView, Listener, NodeView, PacketView};

/// Follows a run, which stops at the moment.
#[derive(Debug)]
pub struct Moment {
    names: NodeNames,
    nodes: Vec<Node>,
    /// The packets on their way, with the number of the copy.
    packets: BTreeMap<(PacketName, u8), Packet>,
    /// The faults whose steps have not ended, and the nodes that they still affect.
    faults: Vec<(Fault, NodeSet)>,
}

/// The lasting effect of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Network,
    Down,
    Impaired,
}

impl Effect {
    /// `None` for a fault that strikes once.
    const fn of(fault: &Fault) -> Option<Self> {
        match fault {
            Fault::Partition { .. }
            | Fault::Cut { .. }
            | Fault::Isolate { .. }
            | Fault::Rates { .. }
            | Fault::Hold { .. }
            | Fault::Delay {} => Some(Self::Network),
            Fault::Crash { .. } | Fault::PowerLoss { .. } => Some(Self::Down),
            Fault::Drain { .. }
            | Fault::Kill { .. }
            | Fault::Terminate { .. }
            | Fault::Upgrade { .. }
            | Fault::Pause { .. }
            | Fault::Sleep { .. }
            | Fault::SlowProcess { .. }
            | Fault::Skew { .. }
            | Fault::SlowDisk { .. }
            | Fault::HangDisk { .. }
            | Fault::WriteError { .. }
            | Fault::ReadError { .. }
            | Fault::Misread { .. }
            | Fault::FullDisk { .. }
            | Fault::Stall { places: Some(_), .. } => Some(Self::Impaired),
            Fault::Stall { places: None, .. }
            | Fault::Heal {}
            | Fault::Restart { .. }
            | Fault::Lose { .. }
            | Fault::WallAhead { .. }
            | Fault::WallBack { .. }
            | Fault::WallSet { .. }
            | Fault::Decay { .. }
            | Fault::Rot { .. }
            | Fault::LoseWrite { .. }
            | Fault::MisdirectWrite { .. }
            | Fault::FailFlush { .. }
            | Fault::WipeDisk { .. }
            | Fault::ReplaceDisk { .. }
            | Fault::CopyDisk { .. }
            | Fault::RestoreDisk { .. } => None,
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Node {
    is_up: bool,
    fields: Fields,
    /// The open request of a client, and its time.
    request: Option<(Time, String)>,
    /// The writes under way.
    writes: Vec<(Time, String)>,
}

#[derive(Debug)]
struct Packet {
    sent: Time,
    arrives: Option<Time>,
    text: String,
}

/// The state of a cluster at one moment.
#[derive(Debug, Serialize, JsonSchema)]
pub struct MomentRecord {
    format: u32,
    #[schemars(extend("enum" = ["moment"]))]
    kind: &'static str,
    at_ns: u64,
    nodes: Vec<NodeRecord>,
    /// The packets that were sent and have not arrived, in the order of their time.
    packets: Vec<PacketRecord>,
    /// The faults that last.
    faults: Vec<String>,
}

/// A node at one moment.
#[derive(Debug, Serialize, JsonSchema)]
struct NodeRecord {
    name: String,
    up: bool,
    /// The interesting parts of a server's state.
    state: BTreeMap<&'static str, String>,
    /// What it has begun and not ended: a request of a client, or writes.
    open: Vec<String>,
}

/// A packet on its way.
#[derive(Debug, Serialize, JsonSchema)]
struct PacketRecord {
    from: String,
    to: String,
    message: String,
    sent_ns: u64,
    /// When it arrives, if a fault delays it.
    #[serde(skip_serializing_if = "Option::is_none")]
    arrives_ns: Option<u64>,
}

impl Moment {
    /// Follows a cluster with these nodes.
    #[must_use]
    pub fn new(names: NodeNames) -> Self {
        let nodes = vec![Node::default(); usize::from(names.servers + names.clients)];
        Self { names, nodes, packets: BTreeMap::new(), faults: Vec::new() }
    }

    /// What it has seen until now.
    #[must_use]
    pub fn record(&self, at: Time) -> MomentRecord {
        let name = |node| self.names.label(node);
        let since = |(time, what): &(Time, String)| format!("{what} since {}", format::time(*time));
        let nodes = (0..).map(NodeIndex::new).zip(&self.nodes).map(|(index, node)| NodeRecord {
            name: name(index),
            up: node.is_up,
            state: node.fields.iter().map(|(name, value)| (name, value.to_string())).collect(),
            open: node.request.iter().chain(&node.writes).map(since).collect(),
        });
        let packets =
            self.packets.iter().map(|((packet, _), Packet { sent, arrives, text })| PacketRecord {
                from: name(packet.from),
                to: name(packet.to),
                message: text.clone(),
                sent_ns: sent.as_ns(),
                arrives_ns: arrives.map(Time::as_ns),
            });
        let mut packets: Vec<_> = packets.collect();
        packets.sort_by_key(|packet| packet.sent_ns);
        let faults = self.faults.iter().filter(|(_, nodes)| !nodes.is_empty());
        MomentRecord {
            format: super::json::FORMAT,
            kind: "moment",
            at_ns: at.as_ns(),
            nodes: nodes.collect(),
            packets,
            faults: faults.map(|(it, nodes)| format::fault(it, *nodes, self.names)).collect(),
        }
    }

    /// Frees the nodes `healed` from all faults with this effect.
    fn lift(&mut self, effect: Effect, healed: NodeSet) {
        for (_, nodes) in self.faults.iter_mut().filter(|(it, _)| Effect::of(it) == Some(effect)) {
            *nodes = nodes.difference(healed);
        }
    }

    fn end_write(&mut self, write: &Write, zone: &str) {
        let text = write_text(write, zone);
        let writes = &mut self.nodes[write.node.index()].writes;
        if let Some(place) = writes.iter().position(|known| *known == (write.started, text.clone()))
        {
            writes.remove(place);
        }
    }
}

fn write_text(write: &Write, zone: &str) -> String {
    format!("writes {} bytes to {zone}", write.bytes.len())
}

impl Listener for Moment {
    fn packet_sent(&mut self, now: Time, packet: PacketView<'_>) {
        let text = packet.message.text();
        self.packets.insert((packet.name, packet.copy), Packet { sent: now, arrives: None, text });
    }

    fn packet_dropped(&mut self, _: Time, packet: PacketView<'_>, _: Dropped) {
        self.packets.remove(&(packet.name, packet.copy));
    }

    fn packet_late(&mut self, _: Time, packet: PacketView<'_>, arrives: Time) {
        if let Some(packet) = self.packets.get_mut(&(packet.name, packet.copy)) {
            packet.arrives = Some(arrives);
        }
    }

    fn packet_duplicated(&mut self, now: Time, packet: PacketView<'_>, arrives: Time) {
        let text = format!("{} (copy)", packet.message.text());
        let copy = Packet { sent: now, arrives: Some(arrives), text };
        self.packets.insert((packet.name, packet.copy), copy);
    }

    fn packet_delivered(&mut self, _: Time, packet: PacketView<'_>) {
        self.packets.remove(&(packet.name, packet.copy));
    }

    fn write_started(&mut self, now: Time, write: &Write, zone: &'static str) {
        self.nodes[write.node.index()].writes.push((now, write_text(write, zone)));
    }

    fn write_completed(&mut self, _: Time, write: &Write, zone: &'static str) {
        self.end_write(write, zone);
    }

    fn write_resolved(&mut self, _: Time, write: &Write, zone: &'static str, _: Resolution) {
        self.end_write(write, zone);
    }

    fn node_crashed(&mut self, _: Time, node: NodeIndex, _: &dyn NodeView) {
        let writes = std::mem::take(&mut self.nodes[node.index()].writes);
        self.nodes[node.index()] = Node { writes, ..Node::default() };
    }

    fn node_booted(&mut self, _: Time, node: NodeIndex, _: Incarnation) {
        self.nodes[node.index()].is_up = true;
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let node = &mut self.nodes[node.index()];
        match event.client_event() {
            Some(ClientEvent::Invoked(())) => node.request = Some((now, event.text())),
            Some(ClientEvent::Returned(()) | ClientEvent::Restarted) => node.request = None,
            None => {}
        }
    }

    fn after_step(&mut self, _: Time, node: NodeIndex, process: &dyn NodeView) {
        let node = &mut self.nodes[node.index()];
        node.fields = Fields::default();
        process.inspect(&mut node.fields);
        if node.fields == Fields::default()
            && let Some(state) = process.state_text().filter(|state| !state.is_empty())
        {
            node.fields.add("state", state);
        }
    }

    fn fault_begins(&mut self, _: Time, fault: &Fault, nodes: NodeSet) {
        if Effect::of(fault).is_some() {
            self.faults.push((fault.clone(), nodes));
        } else if matches!(fault, Fault::Heal {}) {
            self.lift(Effect::Network, nodes);
        } else if matches!(fault, Fault::Restart { .. }) {
            self.lift(Effect::Down, nodes);
        }
    }

    fn faults_stop(&mut self, healed: NodeSet) {
        self.faults.retain(|(fault, _)| Effect::of(fault) != Some(Effect::Network));
        self.lift(Effect::Down, healed);
        self.lift(Effect::Impaired, healed);
    }

    fn fault_ends(&mut self, _: Time, fault: &Fault) {
        if let Some(place) = self.faults.iter().position(|(known, _)| known == fault) {
            self.faults.remove(place);
        }
    }
}

impl fmt::Display for MomentRecord {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |ns| format::time(Time::from_ns(ns));
        writeln!(formatter, "At {}\n", time(self.at_ns))?;
        for NodeRecord { name, up, state, open } in &self.nodes {
            let state = state.iter().map(|(name, value)| format!("{name}={value}"));
            let state =
                if *up { state.collect::<Vec<_>>().join(" ") } else { "is down".to_owned() };
            let mut parts = std::iter::once(&state).filter(|state| !state.is_empty()).chain(open);
            let first = parts.next().map_or("", String::as_str);
            writeln!(formatter, "{}", format!("  {name:<4} {first}").trim_end())?;
            parts.try_for_each(|part| writeln!(formatter, "       {part}"))?;
        }
        if !self.packets.is_empty() {
            writeln!(formatter, "\n  On the way")?;
        }
        for PacketRecord { from, to, message, sent_ns, arrives_ns } in &self.packets {
            let late =
                arrives_ns.map_or_else(String::new, |at| format!(", arrives at {}", time(at)));
            writeln!(formatter, "    {from} → {to} {message} (sent at {}{late})", time(*sent_ns))?;
        }
        if !self.faults.is_empty() {
            writeln!(formatter, "\n  Faults that last")?;
        }
        self.faults.iter().try_for_each(|fault| writeln!(formatter, "    {fault}"))
    }
}
