//! Records the moments of a run at which a fault can make a difference.
//!
//! Explorations inject a fault at each of these moments, and the shrinker uses them to pin the
//! steps of a scenario. Both attach the listeners in this file to an ordinary run.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, NodeSet, PacketName, Time};
use protosim_engine::faults::plan::CRASH_POINT;
use protosim_engine::faults::{Selector, Trigger, WorldEventName};
use protosim_engine::run::{Listener, NodeView, Notice};
use protosim_engine::scenario::Scenario;

/// Where faults may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Granularity {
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

/// The end of a server's step, after which a fault can strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FaultPoint {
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
    /// The crash point's description, such as ``after `rename` of /data/log``.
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

/// A moment at which an exploration of durability cuts the power: a step of a server that has ended
/// at a crash point, or has replied to a client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PowerCut {
    pub(super) at: Time,
    pub(super) node: NodeIndex,
    /// `None` after a reply.
    pub(super) point: Option<CrashPoint>,
    /// The number of outcomes to try.
    pub(super) states: usize,
    /// The number of power losses that the node has had.
    pub(super) earlier: usize,
}

/// When a step of a scenario began, and which nodes it affected.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepStart {
    pub(super) at: Time,
    pub(super) nodes: NodeSet,
}

/// When each step of a scenario began and ended, by its index. Steps that never fired are absent.
#[derive(Debug, Default)]
pub(super) struct StepTimes {
    pub(super) begun: BTreeMap<usize, StepStart>,
    pub(super) ended: BTreeMap<usize, Time>,
}

impl Listener for StepTimes {
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        if let Notice::StepBegins(step, nodes) = notice {
            self.begun.insert(step, StepStart { at: now, nodes });
        } else if let Notice::StepEnds(step) = notice {
            self.ended.insert(step, now);
        }
    }
}

/// A server during the run.
#[derive(Debug, Default)]
struct Server {
    /// The number of writes in flight.
    writes: u32,
    boots: usize,
    state: Option<String>,
    inputs: Vec<Time>,
    /// How often each description of a crash point has occurred.
    crash_points: BTreeMap<Arc<str>, u32>,
}

/// Records the packets and the inputs until the faults stop.
#[derive(Debug, Default)]
pub(super) struct Moments {
    granularity: Granularity,
    servers: Vec<Server>,
    pub(super) packets: Vec<SentPacket>,
    /// The indexes of `packets`.
    by_name: BTreeMap<PacketName, usize>,
    fault_points: Vec<FaultPoint>,
    pub(super) crash_points: Vec<CrashPoint>,
    /// Power cuts are recorded only if this is `Some`, because counting their states is costly.
    pub(super) power_cuts: Option<Vec<PowerCut>>,
    have_faults_stopped: bool,
}

impl Moments {
    pub(super) fn new(scenario: &Scenario, granularity: Granularity) -> Self {
        let servers = (0..scenario.cluster.servers()).map(|_| Server::default()).collect();
        Self { granularity, servers, ..Self::default() }
    }

    /// The times of the inputs of a server that follow `time`.
    pub(super) fn inputs_after(&self, node: NodeIndex, time: Time) -> impl Iterator<Item = Time> {
        let inputs = self.servers.get(node.index()).map_or(&[][..], |server| &server.inputs);
        inputs[inputs.partition_point(|at| *at <= time)..].iter().copied()
    }

    pub(super) fn fault_points(&self) -> Vec<FaultPoint> {
        let mut fault_points = Vec::new();
        for point in &self.fault_points {
            fault_points.push(*point);
            if self.granularity == Granularity::Everywhere {
                let others = (0..).map(NodeIndex::new).take(self.servers.len());
                let others = others.filter(|node| *node != point.node);
                // Another server may write as well.
                fault_points.extend(others.map(|node| FaultPoint {
                    node,
                    is_writing: true,
                    ..*point
                }));
            }
        }
        fault_points
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        let server = &mut self.servers[node.index()];
        server.inputs.push(now);
        if let Some(cuts) = &mut self.power_cuts
            && let states @ 1.. = process.crash_states()
        {
            let earlier = server.boots.saturating_sub(1);
            let last = self.crash_points.last();
            let point = last.filter(|point| point.at == now && point.node == node).cloned();
            cuts.push(PowerCut { at: now, node, point, states, earlier });
        }
        if self.granularity == Granularity::Changes {
            let state = process.state_text();
            if state == server.state {
                return;
            }
            server.state = state;
        }

        let point = FaultPoint { node, at: now, is_writing: server.writes > 0 };
        if self.fault_points.last() != Some(&point) {
            self.fault_points.push(point);
        }
    }
}

impl Listener for Moments {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others mark no moment")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        let is_server = |node: NodeIndex| node.index() < self.servers.len();
        match notice {
            // A packet may still arrive after the faults have stopped.
            Notice::PacketDelivered(packet) if is_server(packet.name.to) => {
                if let Some(index) = self.by_name.get(&packet.name) {
                    self.packets[*index].arrives.get_or_insert(now);
                }
            }
            _ if self.have_faults_stopped => {}
            Notice::PacketSent(packet) => {
                self.by_name.insert(packet.name, self.packets.len());
                self.packets.push(SentPacket { name: packet.name, sent: now, arrives: None });
            }
            Notice::WriteStarted(write, _) if is_server(write.node) => {
                self.servers[write.node.index()].writes += 1;
            }
            Notice::WriteCompleted(write, _) | Notice::WriteResolved(write, ..)
                if is_server(write.node) =>
            {
                let server = &mut self.servers[write.node.index()];
                server.writes = server.writes.saturating_sub(1);
            }
            Notice::NodeBooted(node, _) if is_server(node) => {
                self.servers[node.index()].writes = 0;
                self.servers[node.index()].boots += 1;
            }
            Notice::Event(node, event) if is_server(node) => {
                let Some(words) = event.crash_point().map(Arc::<str>::from) else { return };
                let nth = self.servers[node.index()].crash_points.entry(words.clone()).or_default();
                *nth += 1;
                self.crash_points.push(CrashPoint { at: now, node, words, nth: *nth });
            }
            // A node has handled one event. This is not a step of the scenario.
            Notice::AfterStep(node, process) if is_server(node) => {
                self.after_step(now, node, process);
            }
            Notice::PhaseBegins(_) => self.have_faults_stopped = true,
            _ => {}
        }
    }
}
