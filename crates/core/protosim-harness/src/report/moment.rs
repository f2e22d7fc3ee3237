//! The state of a run at one moment: what each node knows and waits for, and what is on its way.
//!
//! For `--at TIME`, a [`Moment`] listens to a run that stops at that time. Its [`MomentRecord`] is
//! then printed as text or as JSON.

use std::collections::BTreeMap;
use std::fmt;

use protosim_engine::engine::{NodeIndex, NodeSet, PacketName, Time, Write};
use protosim_engine::faults::Fault;
use protosim_engine::fields::Fields;
use protosim_engine::format;
use protosim_engine::names::NodeNames;
use protosim_engine::run::{ClientEvent, Listener, Notice, PacketView};
use schemars::JsonSchema;
use serde::Serialize;

/// Follows a run, which stops at the moment.
#[derive(Debug)]
pub struct Moment {
    names: NodeNames,
    nodes: Vec<Node>,
    /// The packets on their way, with the number of the copy.
    packets: BTreeMap<(PacketName, u8), PacketRecord>,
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
            | Fault::SlowDns { .. }
            | Fault::FailDns { .. }
            | Fault::DelayPacket {} => Some(Self::Network),
            Fault::Crash { .. } | Fault::PowerLoss { .. } => Some(Self::Down),
            Fault::Drain { .. }
            | Fault::Kill { .. }
            | Fault::KillProcess { .. }
            | Fault::Terminate { .. }
            | Fault::Upgrade { .. }
            | Fault::Outage { .. }
            | Fault::FailHttp { .. }
            | Fault::FailJob { .. }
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
            | Fault::Schedule { .. }
            | Fault::Stall { places: Some(_), .. } => Some(Self::Impaired),
            Fault::Stall { places: None, .. }
            | Fault::Heal {}
            | Fault::Wait {}
            | Fault::Restart { .. }
            | Fault::Lose { .. }
            | Fault::WallAhead { .. }
            | Fault::WallBack { .. }
            | Fault::WallSet { .. }
            | Fault::BitRot { .. }
            | Fault::MoveName { .. }
            | Fault::SkipTime { .. }
            | Fault::DropIdle { .. }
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
    /// The open request of a client.
    request: Option<Pending>,
    /// The writes under way.
    writes: Vec<Pending>,
}

/// A request or a write that has begun and not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pending {
    since: Time,
    what: String,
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
    /// What the node has begun and not ended: a request of a client, or writes.
    open: Vec<String>,
}

/// A packet on its way.
#[derive(Clone, Debug, Serialize, JsonSchema)]
struct PacketRecord {
    from: String,
    to: String,
    message: String,
    sent_ns: u64,
    /// When the packet arrives, if a fault delays it.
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
        let since = |open: &Pending| format!("{} since {}", open.what, format::time(open.since));
        let nodes = (0..).map(NodeIndex::new).zip(&self.nodes).map(|(index, node)| NodeRecord {
            name: name(index),
            up: node.is_up,
            state: node.fields.iter().map(|(name, value)| (name, value.to_string())).collect(),
            open: node.request.iter().chain(&node.writes).map(since).collect(),
        });
        let mut packets: Vec<_> = self.packets.values().cloned().collect();
        packets.sort_by_key(|packet| packet.sent_ns);
        let faults = self.faults.iter().filter(|(_, nodes)| !nodes.is_empty());
        MomentRecord {
            format: super::json::FORMAT,
            kind: "moment",
            at_ns: at.as_ns(),
            nodes: nodes.collect(),
            packets,
            faults: faults.map(|(fault, nodes)| format::fault(fault, *nodes, self.names)).collect(),
        }
    }

    /// Frees the nodes `healed` from all faults with this effect.
    fn lift(&mut self, effect: Effect, healed: NodeSet) {
        for (fault, nodes) in &mut self.faults {
            if Effect::of(fault) == Some(effect) {
                *nodes = nodes.difference(healed);
            }
        }
    }

    fn add_packet(&mut self, now: Time, packet: PacketView<'_>, arrives: Option<Time>) {
        let record = PacketRecord {
            from: self.names.label(packet.name.from),
            to: self.names.label(packet.name.to),
            message: packet.message.text() + if packet.copy > 0 { " (copy)" } else { "" },
            sent_ns: now.as_ns(),
            arrives_ns: arrives.map(Time::as_ns),
        };
        self.packets.insert((packet.name, packet.copy), record);
    }
}

/// The start and the text of a write.
fn open_write(write: &Write, zone: &str) -> Pending {
    Pending { since: write.started, what: format!("writes {} bytes to {zone}", write.bytes.len()) }
}

impl Listener for Moment {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change no state")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        match notice {
            Notice::PacketSent(packet) => self.add_packet(now, packet, None),
            Notice::PacketDuplicated(packet, arrives) => {
                self.add_packet(now, packet, Some(arrives));
            }
            Notice::PacketLate(packet, arrives) => {
                if let Some(packet) = self.packets.get_mut(&(packet.name, packet.copy)) {
                    packet.arrives_ns = Some(arrives.as_ns());
                }
            }
            Notice::PacketDropped(packet, _) | Notice::PacketDelivered(packet) => {
                self.packets.remove(&(packet.name, packet.copy));
            }
            Notice::WriteStarted(write, zone) => {
                self.nodes[write.node.index()].writes.push(open_write(write, zone));
            }
            Notice::WriteCompleted(write, zone) | Notice::WriteResolved(write, zone, _) => {
                let writes = &mut self.nodes[write.node.index()].writes;
                if let Some(index) = writes.iter().position(|open| *open == open_write(write, zone))
                {
                    writes.remove(index);
                }
            }
            Notice::NodeCrashed(node, _) => {
                // Each write in flight gets a notice of its own when the crash resolves it.
                let writes = std::mem::take(&mut self.nodes[node.index()].writes);
                self.nodes[node.index()] = Node { writes, ..Node::default() };
            }
            Notice::NodeBooted(node, _) => self.nodes[node.index()].is_up = true,
            Notice::Event(node, event) if let Some(effect) = event.client_event() => {
                let is_open = matches!(effect, ClientEvent::Invoked(()));
                self.nodes[node.index()].request =
                    is_open.then(|| Pending { since: now, what: event.text() });
            }
            // A node has handled one event. This is not a step of the scenario.
            Notice::AfterStep(node, process) => {
                self.nodes[node.index()].fields = process.fields_or_text();
            }
            Notice::FaultBegins(Fault::Heal {}, nodes) => self.lift(Effect::Network, nodes),
            Notice::FaultBegins(Fault::Restart { .. }, nodes) => self.lift(Effect::Down, nodes),
            Notice::FaultBegins(fault, nodes) if Effect::of(fault).is_some() => {
                self.faults.push((fault.clone(), nodes));
            }
            Notice::FaultsStop(healed) => {
                self.faults.retain(|(fault, _)| Effect::of(fault) != Some(Effect::Network));
                self.lift(Effect::Down, healed);
                self.lift(Effect::Impaired, healed);
            }
            Notice::FaultEnds(fault) => {
                if let Some(index) = self.faults.iter().position(|(known, _)| known == fault) {
                    self.faults.remove(index);
                }
            }
            _ => {}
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
            for part in parts {
                writeln!(formatter, "       {part}")?;
            }
        }

        if !self.packets.is_empty() {
            writeln!(formatter, "\n  In flight")?;
        }
        for PacketRecord { from, to, message, sent_ns, arrives_ns } in &self.packets {
            let late =
                arrives_ns.map_or_else(String::new, |at| format!(", arrives at {}", time(at)));
            writeln!(formatter, "    {from} → {to} {message} (sent at {}{late})", time(*sent_ns))?;
        }

        if !self.faults.is_empty() {
            writeln!(formatter, "\n  Active faults")?;
        }
        for fault in &self.faults {
            writeln!(formatter, "    {fault}")?;
        }
        Ok(())
    }
}
