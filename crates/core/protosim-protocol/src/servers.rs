//! What a property sees: all servers at one moment.
//!
//! The closures that a test passes to `always`, `sometimes` and `eventually` get this view. It
//! borrows the servers' real state, which no single server could see.

use std::fmt;

use protosim_engine::engine::{NodeIndex, NodeSet, Nodes, Span, Time};

use crate::{Node, Protocol};

/// All servers at one moment.
pub struct Servers<'a, P: Protocol> {
    pub(crate) nodes: Nodes<'a, Node<P>>,
    pub(crate) count: u8,
    /// The server that took the last step.
    pub(crate) latest: NodeIndex,
    pub(crate) now: Time,
    /// When the faults stopped.
    pub(crate) healed: Option<Time>,
}

impl<'a, P: Protocol> Servers<'a, P> {
    /// The server that has just taken a step, and its number. Only its state can have changed.
    ///
    /// # Panics
    ///
    /// Never: properties are checked after the first step.
    #[must_use]
    pub fn latest(&self) -> (u8, &'a P) {
        let server = self.nodes.latest(self.latest).server();
        (self.latest.number(), server.expect("properties are checked after steps of servers"))
    }

    /// The number of servers.
    #[must_use]
    pub const fn count(&self) -> u8 {
        self.count
    }

    /// Server `number`, unless it is down.
    #[must_use]
    pub fn get(&self, number: u8) -> Option<&'a P> {
        self.nodes.process(NodeIndex::new(number)).and_then(Node::server)
    }

    /// The servers that run, with their numbers. Some of them may be cut off.
    pub fn running(&self) -> impl Iterator<Item = (u8, &'a P)> + '_ {
        (0..self.count).filter_map(|number| Some((number, self.get(number)?)))
    }

    /// The servers that run and can talk with a majority of all servers.
    pub fn connected(&self) -> impl Iterator<Item = (u8, &'a P)> + '_ {
        let all = NodeSet::first(self.count);
        // Together with the server itself, these form a majority.
        let peers_needed = u32::from(self.count / 2);
        self.running().filter(move |(number, _)| {
            self.nodes.peers(NodeIndex::new(*number), all).count() >= peers_needed
        })
    }

    /// Whether both servers run, and messages pass `from` one `to` the other.
    #[must_use]
    pub fn can_reach(&self, from: u8, to: u8) -> bool {
        self.nodes.can_reach(NodeIndex::new(from), NodeIndex::new(to))
    }

    /// The time since the start of the run.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.now
    }

    /// How long ago the faults stopped. `None` before that.
    #[must_use]
    pub fn healed_for(&self) -> Option<Span> {
        self.healed.map(|healed| self.now.since(healed))
    }
}

impl<P: Protocol> fmt::Debug for Servers<'_, P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.running()).finish()
    }
}
