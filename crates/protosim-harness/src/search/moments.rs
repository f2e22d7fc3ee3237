//! Records the moments of a run at which a fault can make a difference.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::{
    Incarnation, NodeIndex, NodeSet, PacketName, Resolution, Time, Write,
};
use protosim_engine::faults::plan::CRASH_POINT;
use protosim_engine::faults::{Selector, Trigger, WorldEventName};
use protosim_engine::run::{EventView, Listener, NodeView, PacketView};
use protosim_engine::scenario::Scenario;

/// Where faults may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Places {
    /// After every input of any server.
    Everywhere,
    /// After each input of the server that fails. Between two inputs, its state and its writes are
    /// the same.
    #[default]
    Inputs,
    /// After each input that changes the visible state of the server that fails.
    Changes,
}

/// A packet of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentPacket {
    pub(super) name: PacketName,
    pub(super) sent: Time,
    /// The time of arrival, if a server received it.
    pub(super) arrives: Option<Time>,
}

/// The end of a server's step.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) node: NodeIndex,
    pub(super) at: Time,
    /// Whether the server has writes under way.
    pub(super) is_writing: bool,
}

/// A moment at which a power loss can leave other files than before.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CrashPoint {
    pub(super) at: Time,
    pub(super) node: NodeIndex,
    pub(super) words: Arc<str>,
    /// The number of the node's crash points with these words, up to this one.
    pub(super) nth: u32,
}

impl CrashPoint {
    /// The trigger that waits for it from the start of a run. `node` is the name of its node.
    pub(super) fn trigger(&self, node: Selector) -> Trigger {
        Trigger {
            text: Some(self.words.to_string()),
            node: Some(node),
            nth: self.nth,
            ..Trigger::first(WorldEventName::Event, CRASH_POINT)
        }
    }
}

/// When each step of a scenario happened, and which nodes it affected.
#[derive(Debug, Default)]
pub(super) struct StepTimes {
    pub(super) begun: BTreeMap<usize, (Time, NodeSet)>,
    pub(super) ended: BTreeMap<usize, Time>,
}

impl Listener for StepTimes {
    fn step_begins(&mut self, now: Time, step: usize, nodes: NodeSet) {
        self.begun.insert(step, (now, nodes));
    }

    fn step_ends(&mut self, now: Time, step: usize) {
        self.ended.insert(step, now);
    }
}

/// A server during the run.
#[derive(Debug, Default)]
struct Server {
    writes: u32,
    state: Option<String>,
    inputs: Vec<Time>,
    crash_points: BTreeMap<Arc<str>, u32>,
}

/// Records the packets and the inputs until the faults stop.
#[derive(Debug, Default)]
pub(super) struct Moments {
    which: Places,
    servers: Vec<Server>,
    packets: Vec<SentPacket>,
    /// The indexes of `packets`.
    by_name: BTreeMap<PacketName, usize>,
    places: Vec<Place>,
    crash_points: Vec<CrashPoint>,
    is_over: bool,
}

impl Moments {
    pub(super) fn new(scenario: &Scenario, which: Places) -> Self {
        let servers = (0..scenario.cluster.servers()).map(|_| Server::default()).collect();
        Self { which, servers, ..Self::default() }
    }

    pub(super) fn packets(&self) -> &[SentPacket] {
        &self.packets
    }

    pub(super) fn crash_points(&self) -> &[CrashPoint] {
        &self.crash_points
    }

    /// The times of the inputs of a server that follow `time`.
    pub(super) fn inputs_after(&self, node: NodeIndex, time: Time) -> impl Iterator<Item = Time> {
        let inputs = self.servers.get(node.index()).map_or(&[][..], |server| &server.inputs);
        inputs[inputs.partition_point(|at| *at <= time)..].iter().copied()
    }

    pub(super) fn places(&self) -> impl Iterator<Item = Place> {
        let is_everywhere = self.which == Places::Everywhere;
        let servers = (0..self.servers.len()).filter_map(|index| u8::try_from(index).ok());
        let nodes: Vec<NodeIndex> = servers.map(NodeIndex::new).collect();
        self.places.iter().flat_map(move |place| {
            let others = if is_everywhere { &nodes[..] } else { &[] };
            let others: Vec<Place> = others
                .iter()
                .filter(|node| **node != place.node)
                // Another server may write as well.
                .map(|node| Place { node: *node, is_writing: true, ..*place })
                .collect();
            std::iter::once(*place).chain(others)
        })
    }

    fn server(&mut self, node: NodeIndex) -> Option<&mut Server> {
        self.servers.get_mut(node.index())
    }
}

impl Listener for Moments {
    fn packet_sent(&mut self, now: Time, packet: PacketView<'_>) {
        if !self.is_over {
            self.by_name.insert(packet.name, self.packets.len());
            self.packets.push(SentPacket { name: packet.name, sent: now, arrives: None });
        }
    }

    fn packet_delivered(&mut self, now: Time, packet: PacketView<'_>) {
        let is_server = packet.name.to.index() < self.servers.len();
        if let Some(place) = self.by_name.get(&packet.name).filter(|_| is_server) {
            self.packets[*place].arrives.get_or_insert(now);
        }
    }

    fn write_started(&mut self, _: Time, write: &Write, _: &'static str) {
        self.server(write.node).into_iter().for_each(|server| server.writes += 1);
    }

    fn write_completed(&mut self, _: Time, write: &Write, _: &'static str) {
        if let Some(server) = self.server(write.node) {
            server.writes = server.writes.saturating_sub(1);
        }
    }

    fn write_resolved(&mut self, now: Time, write: &Write, zone: &'static str, _: Resolution) {
        self.write_completed(now, write, zone);
    }

    fn node_booted(&mut self, _: Time, node: NodeIndex, _: Incarnation) {
        self.server(node).into_iter().for_each(|server| server.writes = 0);
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let words = event.crash_point().filter(|_| !self.is_over).map(Arc::<str>::from);
        if let (Some(words), Some(server)) = (words, self.server(node)) {
            let nth = server.crash_points.entry(Arc::clone(&words)).or_default();
            *nth += 1;
            let point = CrashPoint { at: now, node, words, nth: *nth };
            self.crash_points.push(point);
        }
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        let (is_over, which) = (self.is_over, self.which);
        let Some(server) = self.server(node).filter(|_| !is_over) else { return };
        server.inputs.push(now);
        let is_writing = server.writes > 0;
        if which == Places::Changes {
            let state = process.state_text();
            if state == server.state {
                return;
            }
            server.state = state;
        }
        let is_same =
            |last: &Place| (last.node, last.at, last.is_writing) == (node, now, is_writing);
        if !self.places.last().is_some_and(is_same) {
            self.places.push(Place { node, at: now, is_writing });
        }
    }

    fn phase_begins(&mut self, _: Time, _: &str) {
        self.is_over = true;
    }
}
