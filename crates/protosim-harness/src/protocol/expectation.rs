//! Expectations of a step: the state of servers, as [`Protocol::inspect`] names it, and the
//! progress of clients.

use std::collections::BTreeMap;
use std::fmt;

use protosim_engine::engine::{NodeIndex, NodeState};
use protosim_engine::faults::{Selector, TriggerContext};
use protosim_engine::names::Party;
use protosim_engine::run::Watched;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::sut::{Roles, Simple};
use super::{Fields, Protocol, Value, leads};

/// Conditions that each of the selected nodes must meet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The nodes. At least one must match the selector.
    pub nodes: Selector,
    /// Whether they run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up: Option<bool>,
    /// Whether they lead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<bool>,
    /// The inspected fields of servers, such as `{"term": 3}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, Value>,
    /// How many requests of the client are answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered: Option<u64>,
    /// The last answer of the client, as its `Debug` text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
}

impl Expectation {
    fn party(&self) -> Option<Party> {
        let is_of_server = self.leader.is_some() || !self.fields.is_empty();
        let is_of_client = self.answered.is_some() || self.answer.is_some();
        match (is_of_server, is_of_client) {
            (true, true) => None,
            (true, false) => Some(Party::Server),
            (false, true) => Some(Party::Client),
            (false, false) => self.up.map(|_| Party::Any),
        }
    }

    /// The first difference between the expectation and the world.
    pub(super) fn unmet<P: Protocol>(
        &self,
        world: &Watched<Simple<P>>,
        roles: Roles,
        context: &TriggerContext,
    ) -> Option<String> {
        let nodes = self.nodes.resolve(world, context, &mut { roles });
        if nodes.is_empty() {
            return Some(format!("`{}` matches no node", self.nodes));
        }
        nodes.iter().find_map(|node| {
            let unmet = self.unmet_by(world, roles, node)?;
            Some(format!("{} {unmet}", roles.0.name(node)))
        })
    }

    fn unmet_by<P: Protocol>(
        &self,
        world: &Watched<Simple<P>>,
        roles: Roles,
        node: NodeIndex,
    ) -> Option<String> {
        let is_up = world.state(node) == NodeState::Up;
        if self.up.is_some_and(|up| up != is_up) {
            return Some(format!("is {}", if is_up { "up" } else { "down" }));
        }
        if let Some(client) = node.number().checked_sub(roles.0.servers) {
            let (answered, answer) = world.observer().0.answers(client);
            if self.answered.is_some_and(|expected| expected != answered) {
                return Some(format!("has {answered} answers"));
            }
            let expected = self.answer.as_ref()?;
            let answer = answer.map(|answer| format!("{answer:?}"));
            return (answer.as_ref() != Some(expected))
                .then(|| format!("has the answer {}", answer.as_deref().unwrap_or("none")));
        }
        if self.leader.is_none() && self.fields.is_empty() {
            return None;
        }
        let Some(server) = world.process(node).and_then(super::Node::server) else {
            return Some("is down".to_owned());
        };
        if self.leader.is_some_and(|leader| leader != leads(server)) {
            return Some(format!("leads: {}", leads(server)));
        }
        let mut fields = Fields::default();
        server.inspect(&mut fields);
        self.fields.iter().find_map(|(name, expected)| match fields.get(name) {
            Some(value) if value == expected => None,
            Some(value) => Some(format!("has {name}={value}")),
            None => Some(format!("has no field `{name}`, only {fields}")),
        })
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:", self.nodes)?;
        if let Some(up) = self.up {
            write!(formatter, " {}", if up { "up" } else { "down" })?;
        }
        if let Some(leader) = self.leader {
            write!(formatter, " leads={leader}")?;
        }
        for (name, value) in &self.fields {
            write!(formatter, " {name}={value}")?;
        }
        if let Some(answered) = self.answered {
            write!(formatter, " answered={answered}")?;
        }
        if let Some(answer) = &self.answer {
            write!(formatter, " answer={answer}")?;
        }
        Ok(())
    }
}

impl sut::Expectation for Expectation {
    fn nodes(&self) -> Option<&Selector> {
        Some(&self.nodes)
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        match self.party() {
            Some(party) => {
                validation.must_be(&path.field("nodes"), &self.nodes, party, "has this state");
            }
            None => {
                validation.refuse(path, "expect `up`, the state of servers, or answers of clients");
            }
        }
    }

    fn rename(&mut self, rename: &mut dyn FnMut(&mut Selector) -> bool) -> bool {
        rename(&mut self.nodes)
    }
}
