//! A read-only view of all nodes at one moment.
//!
//! The world owns its observer, so it cannot pass itself to it. After each step it passes this view
//! instead, with which checkers compare the states of processes and ask who can reach whom.

use super::network::Network;
use super::node::{NodeIndex, NodeSet};
use super::process::Process;
use super::world::{Node, NodeState};

/// The processes of all nodes, and the links between them.
#[derive(Debug)]
pub struct Nodes<'a, P: Process> {
    nodes: &'a [Node<P>],
    network: &'a Network<P::Message>,
}

impl<P: Process> Clone for Nodes<'_, P> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<P: Process> Copy for Nodes<'_, P> {}

impl<'a, P: Process> Nodes<'a, P> {
    pub(super) const fn new(nodes: &'a [Node<P>], network: &'a Network<P::Message>) -> Self {
        Self { nodes, network }
    }

    /// The current process of a node, or the last one if the node is down.
    ///
    /// # Panics
    ///
    /// When the node has never booted.
    #[must_use]
    pub fn latest(&self, node: NodeIndex) -> &'a P {
        self.nodes[node.index()].process.as_ref().expect("a node that has booted has a process")
    }

    /// The process of a node, if it is up.
    #[must_use]
    pub fn process(&self, node: NodeIndex) -> Option<&'a P> {
        let node = &self.nodes[node.index()];
        if node.state != NodeState::Up {
            return None;
        }
        node.process.as_ref()
    }

    /// Whether both nodes run, and packets pass `from` one `to` the other.
    #[must_use]
    pub fn can_reach(&self, from: NodeIndex, to: NodeIndex) -> bool {
        let runs = |node: NodeIndex| {
            let node = &self.nodes[node.index()];
            node.state == NodeState::Up && node.pauses == 0
        };
        runs(from) && runs(to) && (from == to || !self.network.is_cut(from, to))
    }

    /// The nodes in `group` that can talk with `node` in both directions, excluding `node` itself.
    #[must_use]
    pub fn peers(&self, node: NodeIndex, group: NodeSet) -> NodeSet {
        let talks = |other: &NodeIndex| {
            *other != node && self.can_reach(node, *other) && self.can_reach(*other, node)
        };
        group.iter().filter(talks).collect()
    }
}
