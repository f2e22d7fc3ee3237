//! Resolves the node names of a scenario, such as `primary`, at the moment when a fault begins.

use vsr_core::number::{OpNumber, ReplicaIndex};

use super::node::Node;
use super::replica::ReplicaNode;
use crate::Vsr;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_engine::faults::selector::any_of;
use protosim_engine::faults::{Resolver, Selector, TriggerContext};
use protosim_engine::names::{BUSY, NodeNames, Party};
use protosim_engine::run::RunObserver;

/// A simulated cluster with its monitor.
type Watched = protosim_engine::run::Watched<Vsr>;

/// Finds the nodes that a scenario names by role.
///
/// * `primary`: the primary of the newest view.
/// * `backup`: any other replica that is up.
/// * `backup1`: the replica that would be the primary of the next view.
/// * `busy`: a replica with uncommitted operations or pending writes, shortly after a commit. If
///   there is none, any replica.
///
/// The prefix `busy-` selects only busy nodes, or none.
///
/// A replica has a role if it says so, or if its messages and its disk show it. So it cannot escape
/// a fault by denying its role.
#[derive(Clone, Copy, Debug)]
pub struct Roles(pub NodeNames);

impl Roles {
    fn each_replica(self, world: &Watched) -> impl Iterator<Item = (NodeIndex, &ReplicaNode)> {
        let up = |node| world.process(node).and_then(Node::replica).map(|replica| (node, replica));
        NodeIndex::first(self.0.servers).filter_map(up)
    }

    fn primary(self, world: &Watched) -> NodeSet {
        let checkers = world.monitor().checkers();
        let leading = self.each_replica(world).filter_map(|(node, replica)| {
            let replica = replica.replica();
            let claimed = replica.is_primary().then(|| replica.view());
            Some((node, claimed.max(checkers.led_view(ReplicaIndex::new(node.number())))?))
        });
        let newest = leading.max_by_key(|(_, view)| *view);
        newest.map_or(NodeSet::EMPTY, |(node, _)| NodeSet::only(node))
    }

    fn backups(self, world: &Watched) -> NodeSet {
        let up: NodeSet = self.each_replica(world).map(|(node, _)| node).collect();
        up.difference(self.primary(world))
    }

    /// The primary of the next view, unless it is the current primary.
    fn next_primary(self, world: &Watched) -> NodeSet {
        let Some(primary) = self.primary(world).iter().next() else { return NodeSet::EMPTY };
        let next = NodeIndex::new((primary.number() + 1) % self.0.servers);
        NodeSet::only(next).difference(NodeSet::only(primary))
    }

    /// The replicas that have uncommitted operations or pending writes, if the last commit was
    /// recent.
    fn busy(self, world: &Watched) -> NodeSet {
        let (committed, at) = world.monitor().committed();
        let timeout = world.blueprint().configuration.timeouts.suspect_primary;
        let is_soon = committed > OpNumber::ZERO
            && world.now().since(at) <= Span::from_ns(timeout.as_ns()).times(2);
        if !is_soon {
            return NodeSet::EMPTY;
        }
        let checkers = world.monitor().checkers();
        self.each_replica(world)
            .filter(|(node, replica)| {
                replica.replica().op() > committed
                    || checkers.has_entries_after(ReplicaIndex::new(node.number()), committed)
                    || world.disk().writes_under_way(*node).len() > 0
            })
            .map(|(node, _)| node)
            .collect()
    }

    /// The nodes for a name without the prefix `busy-`, or `None` for an unknown name.
    fn plain(self, world: &Watched, word: &str, context: &TriggerContext) -> Option<NodeSet> {
        let any = |set| any_of(set, context.dice, 0);
        Some(match word {
            "replicas" => self.0.party(Party::Server),
            "clients" => self.0.party(Party::Client),
            "replica" => any(self.0.party(Party::Server)),
            "client" => any(self.0.party(Party::Client)),
            "primary" => self.primary(world),
            "backup" => any(self.backups(world)),
            "backup1" => self.next_primary(world),
            "busy" => match any(self.busy(world)) {
                NodeSet::EMPTY => any(self.0.party(Party::Server)),
                busy => busy,
            },
            _ => self.0.fixed(word)?,
        })
    }
}

impl Resolver<Node, RunObserver<Vsr>> for Roles {
    fn knows(&self, word: &str) -> bool {
        self.0.is_word(&Selector::new(word))
    }

    fn resolve(
        &mut self,
        world: &Watched,
        word: &str,
        context: &TriggerContext,
    ) -> Option<NodeSet> {
        let Some(among) = word.strip_prefix(BUSY) else {
            return self.plain(world, word, context);
        };
        let busy = self.busy(world);
        Some(match among {
            "replica" => any_of(busy, context.dice, 0),
            "backup" => any_of(busy.intersection(self.backups(world)), context.dice, 0),
            "subject" => match context.observation {
                Some(sight) => busy.intersection(NodeSet::only(sight.node)),
                None => NodeSet::EMPTY,
            },
            _ => busy.intersection(self.plain(world, among, context)?),
        })
    }
}
