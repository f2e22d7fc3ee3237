//! Resolves the selectors of a scenario, such as `db1`, `db` or `leader`, when their step begins.
//!
//! The engine asks for one word at a time, in its canonical spelling: `r0` for a server, `kind:db`
//! for a group, and `replica` for any server. The *leader* is the server that has last logged that
//! it leads, or else has last answered a client.

use protosim_engine::engine::{NodeIndex, NodeSet, NodeState};
use protosim_engine::faults::selector::any_of;
use protosim_engine::faults::{Resolver, Selector, TriggerContext};
use protosim_engine::names::{NodeNames, Party};
use protosim_engine::run::{RunObserver, Watched};

use crate::config::{GROUP_PREFIX, NODES};
use crate::machine::Node;
use crate::scenario::Programs;

/// Finds a machine by its name, by its group, or by its role.
#[derive(Clone, Copy, Debug)]
pub struct Roles {
    pub(crate) names: NodeNames,
}

impl Resolver<Node, RunObserver<Programs>> for Roles {
    fn knows(&self, word: &str) -> bool {
        self.names.is_word(&Selector::new(word))
    }

    fn resolve(
        &mut self,
        world: &Watched<Programs>,
        word: &str,
        context: &TriggerContext,
    ) -> Option<NodeSet> {
        let servers = self.names.party(Party::Server);
        let monitor = world.monitor();
        let config = &monitor.cluster.config;
        let leader = monitor.notes.leader;
        let is_up = |node: &NodeIndex| world.state(*node) == NodeState::Up;
        let candidates = match (word, word.strip_prefix(GROUP_PREFIX)) {
            (_, Some(group)) => servers
                .iter()
                .filter(|server| config.machines[server.index()].group == group)
                .collect(),
            // As long as no leader is known, any server may be it.
            ("leader", _) => leader.map_or(servers, NodeSet::only),
            ("follower", _) => {
                servers.iter().filter(|server| Some(*server) != leader).filter(is_up).collect()
            }
            ("replica", _) => servers,
            ("client", _) => self.names.party(Party::Client),
            (NODES, _) => {
                return Some(
                    config.load.servers.iter().map(|server| NodeIndex::new(*server)).collect(),
                );
            }
            _ => return self.names.fixed(word),
        };
        // A group or a role selects one of its machines at random.
        Some(any_of(candidates, context.dice, 0))
    }
}
