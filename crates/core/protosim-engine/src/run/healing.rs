//! The start of the liveness phase: which servers are healed, and how the others stay broken.
//!
//! When the faults stop, a *core* of servers is healed and must make progress alone. A server
//! outside the core is isolated, *deaf* (it sends, but receives nothing) or *mute* (it receives,
//! but nothing that it sends arrives). The last two find protocols that wait for a server which
//! seems alive, such as a leader that still sends heartbeats but hears no acknowledgement.
//!
//! A [`Healing`] is a plain value, which [`Driver::heal`](super::Driver::heal) applies at any
//! moment of a run. Seeds draw one with [`CoreDraw`] and [`Healing::with_one_way_cuts`]. A search
//! can build any other.

use crate::engine::random::Keyed;
use crate::engine::{NodeIndex, NodeSet, Seed, Stream};
use crate::format;
use crate::names::NodeNames;

/// How a server outside the core stays broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// The server is cut off in both directions, and keeps its faults. If it is down, it stays
    /// down.
    Isolated,
    /// The server runs and sends, but receives nothing.
    Deaf,
    /// The server runs and receives, but nothing that it sends arrives.
    Mute,
}

impl Outage {
    /// The words for this outage in reports.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::Isolated => "still cut off",
            Self::Deaf => "can send but not receive",
            Self::Mute => "can receive but not send",
        }
    }
}

/// The state of each server after the faults have stopped. Clients are always healed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Healing {
    /// The outage of each server, or `None` for a server of the core.
    outages: Vec<Option<Outage>>,
}

impl Healing {
    /// Heals the `core` of a cluster with this many `servers`, and isolates the other servers.
    #[must_use]
    pub fn new(servers: u8, core: NodeSet) -> Self {
        let outage = |server| (!core.contains(server)).then_some(Outage::Isolated);
        Self { outages: NodeIndex::first(servers).map(outage).collect() }
    }

    /// Leaves `server` outside the core, with this outage.
    ///
    /// # Panics
    ///
    /// When the cluster has no such server.
    #[must_use]
    pub fn with(mut self, server: NodeIndex, outage: Outage) -> Self {
        self.outages[server.index()] = Some(outage);
        self
    }

    /// Makes each isolated server deaf or mute instead, with a chance of one in four for either.
    /// The draw for one server does not depend on the others, so it survives shrinking.
    #[must_use]
    pub fn with_one_way_cuts(mut self, seed: Seed) -> Self {
        let keyed = Keyed::new(seed, "outside");
        for server in self.servers_with(Outage::Isolated).iter() {
            let outage = match keyed.dice(u64::from(server.number()), 0).up_to(0, 3) {
                0 => Outage::Deaf,
                1 => Outage::Mute,
                _ => Outage::Isolated,
            };
            self = self.with(server, outage);
        }
        self
    }

    /// The outage of `node`, or `None` if the node is healed.
    #[must_use]
    pub fn outage(&self, node: NodeIndex) -> Option<Outage> {
        self.outages.get(node.index()).copied().flatten()
    }

    /// The servers that have this outage.
    #[must_use]
    pub fn servers_with(&self, outage: Outage) -> NodeSet {
        let servers = (0..).zip(&self.outages).filter(|(_, other)| **other == Some(outage));
        servers.map(|(number, _)| NodeIndex::new(number)).collect()
    }

    /// Whether a server is deaf or mute.
    #[must_use]
    pub fn has_one_way_cuts(&self) -> bool {
        !self.servers_with(Outage::Deaf).union(self.servers_with(Outage::Mute)).is_empty()
    }

    /// Adds the outages to the `title` of a phase, as in "the faults stop; still cut off: {r0}".
    #[must_use]
    pub fn describe(&self, title: &str, names: NodeNames) -> String {
        let mut parts = vec![title.to_owned()];
        for outage in [Outage::Isolated, Outage::Deaf, Outage::Mute] {
            let servers = self.servers_with(outage);
            if !servers.is_empty() {
                parts.push(format!("{}: {}", outage.description(), format::nodes(servers, names)));
            }
        }
        parts.join("; ")
    }
}

/// A seed's choice of the core: the first `size` servers of `order`. A system that knows more about
/// its servers may skip those that cannot take part, and add those that the others need.
#[derive(Debug)]
pub struct CoreDraw {
    /// All servers, in random order.
    pub order: Vec<NodeIndex>,
    /// The number of servers to heal.
    pub size: usize,
    /// The source of further choices about the core.
    pub stream: Stream,
}

impl CoreDraw {
    /// Draws a core of at least `quorum` servers, or all servers if there are fewer. More than half
    /// of the cores are a bare quorum, which needs every one of its servers.
    #[must_use]
    pub fn new(seed: Seed, servers: u8, quorum: usize) -> Self {
        let mut stream = seed.stream("core");
        let mut order: Vec<NodeIndex> = NodeIndex::first(servers).collect();
        stream.shuffle(&mut order);
        let mut size = quorum.min(order.len());
        if !stream.chance_ppm(500_000) {
            size += stream.place(order.len() - size + 1);
        }
        Self { order, size, stream }
    }

    /// The servers of the core.
    #[must_use]
    pub fn core(&self) -> NodeSet {
        self.order.iter().take(self.size).copied().collect()
    }
}
