//! The checked form of the table `[faults.dns]`.
//!
//! The table makes machines find each other through the simulated name server instead of
//! `/etc/hosts`. Faults can then delay or fail lookups, or *move* a name to another machine with a
//! new address, as a failover does.

use std::collections::BTreeMap;

use protosim_engine::engine::{NodeIndex, Span};

/// The settings of a cluster whose machines find each other by DNS.
#[derive(Clone, Debug)]
pub struct Dns {
    /// How long resolvers may keep an answer, in whole seconds.
    pub ttl: Span,
    /// The names that can move, each with the machines that can serve it. It begins at the first.
    pub names: BTreeMap<String, Vec<NodeIndex>>,
}

impl Dns {
    /// The default time to live.
    pub const TTL: Span = Span::from_secs(1);

    /// How long the old address of a name takes connections. A cache that respects the time to live
    /// has dropped it by then, even if its clock is slow.
    pub const fn grace(&self) -> Span {
        self.ttl.times(2)
    }
}
