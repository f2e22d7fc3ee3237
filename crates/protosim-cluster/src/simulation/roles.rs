//! The words that select machines in a scenario.

use protosim_engine::engine::{NodeIndex, NodeSet, NodeState};
use protosim_engine::faults::selector::any_of;
use protosim_engine::faults::{Resolver, Selector, TriggerContext};
use protosim_engine::names::{NodeNames, Party};
use protosim_engine::run::{RunObserver, Watched};

use crate::config::{GROUP_PREFIX, NODES};
use crate::machine::Node;
use crate::scenario::Programs;

/// Finds a machine by its name, by its kind, or by its role.
#[derive(Clone, Copy, Debug)]
pub struct Roles(pub(crate) NodeNames);

impl Resolver<Node, RunObserver<Programs>> for Roles {
    fn knows(&self, word: &str) -> bool {
        self.0.is_word(&Selector::new(word))
    }

    fn resolve(
        &mut self,
        world: &Watched<Programs>,
        word: &str,
        context: &TriggerContext,
    ) -> Option<NodeSet> {
        let (servers, monitor) = (self.0.party(Party::Server), world.monitor());
        let (config, leader) = (&monitor.cluster.config, monitor.notes.leader);
        let is_up = |node: &NodeIndex| world.state(*node) == NodeState::Up;
        let set = match (word, word.strip_prefix(GROUP_PREFIX)) {
            (_, Some(kind)) => {
                servers.iter().filter(|it| config.machines[it.index()].group == kind).collect()
            }
            // As long as no leader is known, any server may be it.
            ("leader", _) => leader.map_or(servers, NodeSet::only),
            ("follower", _) => {
                servers.iter().filter(|it| Some(*it) != leader).filter(is_up).collect()
            }
            ("replica", _) => servers,
            ("client", _) => self.0.party(Party::Client),
            (NODES, _) => {
                return Some(config.load.servers.iter().map(|it| NodeIndex::new(*it)).collect());
            }
            _ => return self.0.fixed(word),
        };
        Some(any_of(set, context.dice, 0))
    }
}
