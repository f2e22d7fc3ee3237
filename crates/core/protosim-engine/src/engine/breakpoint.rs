//! Breakpoints: a run stops at the nth observation of a pattern.
//!
//! A breakpoint is hit once. Without breakpoints each event costs one test of a bit.
//!
//! The fault scheduler uses breakpoints to implement triggers, such as "the third `Prepare` that is
//! sent".
//!
//! The event loop reports each observation here, and returns to its caller while a hit is waiting.
//! The *subject* of a message or an event is a number for what it is about, such as an operation or
//! a view.

use super::network::PacketName;
use super::node::{NodeIndex, NodeSet};
use super::time::Time;

/// A kind of event that breakpoints and triggers can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WorldEvent {
    /// A packet was sent. The kind is that of its message, the peer is the receiver.
    Sent,
    /// A packet was delivered. The kind is that of its message, the peer is the sender. The
    /// receiver has taken it, but none of its effects are carried out.
    Delivered,
    /// A write started. The kind is the zone.
    WriteStarted,
    /// A write is durable. The kind is the zone. The process hasn't taken the completion yet.
    WriteEnded,
    /// A process reported an event. The kind is that of the event.
    Event,
    /// A process was booted. The kind is zero. None of its effects are carried out.
    Booted,
    /// A process crashed. The kind is zero.
    Crashed,
}

const WORLD_EVENT_COUNT: usize = WorldEvent::Crashed as usize + 1;

/// The observations that a breakpoint counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pattern {
    /// The kind of event.
    pub moment: WorldEvent,
    /// The kind of message, zone or process event.
    pub kind: u8,
    /// The nodes to which a matching event may happen.
    pub nodes: NodeSet,
    /// The nodes that may be at the other end of the link, if there is one.
    pub peers: NodeSet,
    /// The subject. Any, if it is missing.
    pub identity: Option<u64>,
}

impl Pattern {
    fn matches(&self, observation: &Observation) -> bool {
        self.moment == observation.moment
            && self.kind == observation.kind
            && self.nodes.contains(observation.node)
            && observation.peer.is_none_or(|peer| self.peers.contains(peer))
            && self.identity.is_none_or(|identity| observation.identity == Some(identity))
    }
}

/// Identifies a breakpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BreakpointId(u32);

/// A breakpoint that was hit.
#[derive(Clone, Copy, Debug)]
pub struct BreakpointHit {
    /// The breakpoint.
    pub watch: BreakpointId,
    /// The observation that hit the breakpoint.
    pub observation: Observation,
    /// When the breakpoint was hit, in virtual time since the start of the run.
    pub time: Time,
}

/// An event with the details that patterns compare.
#[derive(Clone, Copy, Debug)]
pub struct Observation {
    /// The kind of event.
    pub moment: WorldEvent,
    /// The kind of message, zone or process event.
    pub kind: u8,
    /// The node to which the event happened.
    pub node: NodeIndex,
    /// The node at the other end of the link.
    pub peer: Option<NodeIndex>,
    /// The packet, if the event concerns one.
    pub packet: Option<PacketName>,
    /// The subject of the packet or process event.
    pub identity: Option<u64>,
}

impl Observation {
    /// Something that happens at one node, without a packet.
    #[inline]
    pub(super) const fn at_node(moment: WorldEvent, kind: u8, node: NodeIndex) -> Self {
        Self { moment, kind, node, peer: None, packet: None, identity: None }
    }

    #[inline]
    pub(super) const fn sent(packet: PacketName) -> Self {
        Self {
            moment: WorldEvent::Sent,
            kind: packet.kind,
            node: packet.from,
            peer: Some(packet.to),
            packet: Some(packet),
            identity: Some(packet.identity),
        }
    }

    #[inline]
    pub(super) const fn delivered(packet: PacketName) -> Self {
        Self {
            moment: WorldEvent::Delivered,
            node: packet.to,
            peer: Some(packet.from),
            ..Self::sent(packet)
        }
    }
}

#[derive(Clone, Debug)]
struct Breakpoint {
    id: BreakpointId,
    pattern: Pattern,
    /// The number of matches until the breakpoint is hit.
    left: u32,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Breakpoints {
    /// Indexed by `WorldEvent`. Bit `n` is set while some breakpoint waits for kind `n`.
    masks: [u64; WORLD_EVENT_COUNT],
    breakpoints: Vec<Breakpoint>,
    next_id: u32,
    hits: Vec<BreakpointHit>,
}

impl Breakpoints {
    /// Sets a breakpoint on the `nth` observation of `pattern`.
    pub(crate) fn add(&mut self, pattern: Pattern, nth: u32) -> BreakpointId {
        assert!(nth > 0);
        assert!(pattern.kind < 64);
        let id = BreakpointId(self.next_id);
        self.next_id += 1;
        self.masks[pattern.moment as usize] |= 1 << pattern.kind;
        self.breakpoints.push(Breakpoint { id, pattern, left: nth });
        id
    }

    pub(crate) fn remove(&mut self, id: BreakpointId) {
        self.breakpoints.retain(|breakpoint| breakpoint.id != id);
        self.hits.retain(|hit| hit.watch != id);

        // Another breakpoint may wait for the same kind, so the bit cannot just be cleared.
        self.masks = [0; WORLD_EVENT_COUNT];
        for Breakpoint { pattern, .. } in &self.breakpoints {
            self.masks[pattern.moment as usize] |= 1 << pattern.kind;
        }
    }

    pub(crate) fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        self.breakpoints.iter().map(|breakpoint| &breakpoint.pattern)
    }

    /// Whether a breakpoint waits for this kind.
    #[inline]
    pub(crate) const fn waits_for(&self, moment: WorldEvent, kind: u8) -> bool {
        self.masks[moment as usize] >> kind & 1 == 1
    }

    /// Counts an observation towards each breakpoint that matches it.
    #[inline]
    pub(crate) fn observe(&mut self, time: Time, observation: Observation) {
        if self.waits_for(observation.moment, observation.kind) {
            self.count_down(time, observation);
        }
    }

    #[cold]
    fn count_down(&mut self, time: Time, observation: Observation) {
        let mut reached = Vec::new();
        for breakpoint in &mut self.breakpoints {
            if !breakpoint.pattern.matches(&observation) {
                continue;
            }
            breakpoint.left -= 1;
            if breakpoint.left == 0 {
                reached.push(breakpoint.id);
            }
        }

        for id in reached {
            self.remove(id);
            self.hits.push(BreakpointHit { watch: id, observation, time });
        }
    }

    #[inline]
    pub(crate) const fn is_hit(&self) -> bool {
        !self.hits.is_empty()
    }

    /// Takes the oldest hit.
    pub(crate) fn take_hit(&mut self) -> Option<BreakpointHit> {
        (!self.hits.is_empty()).then(|| self.hits.remove(0))
    }
}
