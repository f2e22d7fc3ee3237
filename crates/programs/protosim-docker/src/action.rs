//! The things that can be done to real containers. A fault that lasts becomes two of them.

use std::collections::BTreeSet;

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::faults::Fault;

use crate::Machines;
use crate::event::Link;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    StartSuite(NodeIndex),
    Kill(NodeSet),
    /// A kill that the network does not notice: no connection is closed.
    PowerOff(NodeSet),
    Stop(NodeSet),
    Start(NodeIndex),
    Recreate(NodeIndex),
    Pause(NodeSet),
    /// A pause during which not even the kernel answers.
    Sleep(NodeSet),
    Unpause(NodeSet),
    Disconnect(NetworkFault),
    Reconnect(NetworkFault),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NetworkFault {
    /// The packets on these links are lost.
    Cut(BTreeSet<Link>),
    /// The containers in `nodes` lose their connections. Unless the outage is silent, their peers
    /// get resets.
    Outage { nodes: NodeSet, is_silent: bool },
}

impl NetworkFault {
    fn nodes(&self) -> NodeSet {
        match self {
            Self::Cut(links) => links.iter().flat_map(|link| [link.from, link.to]).collect(),
            Self::Outage { nodes, .. } => *nodes,
        }
    }

    pub(crate) fn blocks(&self, link: Link) -> bool {
        match self {
            Self::Cut(links) => links.contains(&link),
            Self::Outage { nodes, .. } => link.touches(*nodes),
        }
    }
}

impl Action {
    pub(crate) fn targets(&self) -> NodeSet {
        match self {
            Self::StartSuite(node) | Self::Start(node) | Self::Recreate(node) => {
                NodeSet::only(*node)
            }
            Self::Kill(nodes)
            | Self::PowerOff(nodes)
            | Self::Stop(nodes)
            | Self::Pause(nodes)
            | Self::Sleep(nodes)
            | Self::Unpause(nodes) => *nodes,
            Self::Disconnect(fault) | Self::Reconnect(fault) => fault.nodes(),
        }
    }

    pub(crate) const fn begins_fault(&self) -> bool {
        matches!(
            self,
            Self::Kill(_)
                | Self::PowerOff(_)
                | Self::Stop(_)
                | Self::Pause(_)
                | Self::Sleep(_)
                | Self::Disconnect(_)
        )
    }

    pub(crate) fn describe(&self, machines: &Machines) -> String {
        let verb = match self {
            Self::StartSuite(_) => return "start the suite".to_owned(),
            Self::Kill(_) => "kill",
            Self::PowerOff(_) => "cut off and kill",
            Self::Stop(_) => "stop",
            Self::Start(_) => "start",
            Self::Recreate(_) => "recreate",
            Self::Pause(_) => "pause",
            Self::Sleep(_) => "cut off and pause",
            Self::Unpause(_) => "unpause",
            Self::Disconnect(NetworkFault::Cut(_)) => "drop packets between",
            Self::Disconnect(NetworkFault::Outage { is_silent: true, .. }) => {
                "silently drop the connections of"
            }
            Self::Disconnect(NetworkFault::Outage { is_silent: false, .. }) => {
                "reset the connections of"
            }
            Self::Reconnect(_) => "reconnect",
        };
        let names: Vec<_> = self.targets().iter().map(|node| name(machines, node)).collect();
        format!("{verb} {}", names.join(", "))
    }
}

/// What Docker can do for a fault. The caller must fill in the links of a cut.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other fault is reported as omitted")]
pub(crate) fn action_for(fault: &Fault, nodes: NodeSet) -> Option<Action> {
    Some(match fault {
        Fault::Kill { .. } => Action::Kill(nodes),
        Fault::PowerLoss { .. } | Fault::Crash { .. } => Action::PowerOff(nodes),
        Fault::Terminate { .. } => Action::Stop(nodes),
        Fault::Sleep { .. } => Action::Sleep(nodes),
        Fault::Pause { .. } => Action::Pause(nodes),
        Fault::Outage { silent, .. } => {
            Action::Disconnect(NetworkFault::Outage { nodes, is_silent: *silent })
        }
        Fault::Partition { .. } | Fault::Isolate { .. } | Fault::Cut { .. } => {
            Action::Disconnect(NetworkFault::Cut(BTreeSet::new()))
        }
        _ => return None,
    })
}

pub(crate) fn name(machines: &Machines, node: NodeIndex) -> &str {
    let machine = &machines[node.index()];
    if machine.is_client() { "the suite" } else { &machine.name }
}
