//! An expectation: the states that nodes must have at a moment of a run, by role.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::io::Status;

use super::Watched;
use crate::cluster::node::Node;
use crate::cluster::selector::Roles;
use protosim_engine::engine::{NodeIndex, NodeSet, NodeState};
use protosim_engine::faults::{Selector, TriggerContext};
use protosim_engine::format::counted;
use protosim_engine::names::Party;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;

/// Facts that must all hold for each of the named nodes. An expectation without nodes is an error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The nodes. Optional if only `commits` is given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Selector>,
    /// Whether the nodes are up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up: Option<bool>,
    /// The status of the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<StatusName>,
    /// The view of the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub view: Option<u64>,
    /// The log view of the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_view: Option<u64>,
    /// The last operation in the replicas' logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub op: Option<u64>,
    /// The last operation that the replicas have executed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<u64>,
    /// The last operation that each of these replicas has executed: `{"primary": 3, "backup1": 2}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub commits: BTreeMap<Selector, u64>,
    /// The number of answered requests since the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered: Option<u64>,
    /// The last result of the clients, as traces show it: `done`, `absent`, `swapped`, `not
    /// swapped, it is 7`, or the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
}

/// [`Status`], as it is written in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StatusName {
    /// [`Status::Recovering`].
    Recovering,
    /// [`Status::Normal`].
    Normal,
    /// [`Status::ViewChange`].
    ViewChange,
}

impl StatusName {
    const fn of(status: Status) -> Self {
        match status {
            Status::Recovering => Self::Recovering,
            Status::Normal => Self::Normal,
            Status::ViewChange => Self::ViewChange,
        }
    }
}

impl fmt::Display for StatusName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Recovering => "recovering",
            Self::Normal => "normal",
            Self::ViewChange => "view-change",
        })
    }
}

impl Expectation {
    /// Whether the expectation has facts that only replicas have.
    #[must_use]
    pub const fn is_about_replicas(&self) -> bool {
        self.status.is_some()
            || self.view.is_some()
            || self.log_view.is_some()
            || self.op.is_some()
            || self.commit.is_some()
    }

    /// Whether the expectation has facts that only clients have.
    #[must_use]
    pub const fn is_about_clients(&self) -> bool {
        self.answered.is_some() || self.answer.is_some()
    }

    /// Checks the expectation without a cluster.
    ///
    /// # Errors
    ///
    /// Returns what is wrong with the expectation.
    pub fn check(&self) -> Result<(), &'static str> {
        let has_facts_about_nodes =
            self.up.is_some() || self.is_about_replicas() || self.is_about_clients();
        match (&self.nodes, has_facts_about_nodes) {
            (None, true) => Err("the expectation has no `nodes` that its facts apply to"),
            (Some(_), false) => Err("the expectation has no facts about its nodes"),
            (None, false) if self.commits.is_empty() => Err("the expectation is empty"),
            (_, _) if self.is_about_replicas() && self.is_about_clients() => Err(
                "no node can meet the expectation: it has facts about replicas and about clients",
            ),
            (_, _) => Ok(()),
        }
    }

    /// The first difference between the expectation and the world at this moment, if there is one.
    pub(crate) fn unmet(
        &self,
        world: &Watched,
        roles: Roles,
        context: &TriggerContext,
    ) -> Option<String> {
        let meant = |selector: &Selector| selector.resolve(world, context, &mut { roles });
        let look = Look { world, roles };
        if let Some(selector) = &self.nodes {
            let nodes = meant(selector);
            if nodes.is_empty() {
                return Some(format!("`{selector}` matches no node"));
            }
            if let Some(unmet) = nodes.iter().find_map(|node| look.unmet(self, node)) {
                return Some(unmet);
            }
        }
        self.commits.iter().find_map(|(selector, commit)| {
            let nodes: NodeSet = meant(selector);
            if nodes.is_empty() {
                return Some(format!("`{selector}` matches no node"));
            }
            let expected = Self { commit: Some(*commit), ..Self::default() };
            nodes.iter().find_map(|node| look.unmet(&expected, node))
        })
    }
}

impl sut::Expectation for Expectation {
    fn nodes(&self) -> Option<&Selector> {
        self.nodes.as_ref()
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        if let Err(error) = self.check() {
            validation.refuse(path, error);
        }
        if let Some(nodes) = &self.nodes {
            let party = if self.is_about_replicas() {
                Party::Server
            } else if self.is_about_clients() {
                Party::Client
            } else {
                Party::Any
            };
            validation.must_be(&path.field("nodes"), nodes, party, "has this state");
        }
        for selector in self.commits.keys() {
            let path = path.field("commits").field(selector.word());
            validation.key_must_be(&path, selector, Party::Server, "commits operations");
        }
    }

    fn rename(&mut self, rename: &mut dyn FnMut(&mut Selector) -> bool) -> bool {
        let commits = std::mem::take(&mut self.commits);
        let renamed = commits.into_iter().map(|(mut word, commit)| {
            let is_there = rename(&mut word);
            is_there.then_some((word, commit))
        });
        let renamed: Option<_> = renamed.collect();
        let are_there = renamed.is_some();
        self.commits = renamed.unwrap_or_default();
        are_there && self.nodes.iter_mut().all(rename)
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut facts = Vec::new();
        let mut tell = |name: &str, value: Option<String>| {
            facts.extend(value.map(|value| format!("{name} {value}")));
        };
        tell("is", self.up.map(|up| if up { "up" } else { "down" }.to_owned()));
        tell("status", self.status.map(|status| status.to_string()));
        tell("view", self.view.map(|view| view.to_string()));
        tell("log_view", self.log_view.map(|view| view.to_string()));
        tell("op", self.op.map(|op| op.to_string()));
        tell("commit", self.commit.map(|commit| commit.to_string()));
        tell("answered", self.answered.map(|count| count.to_string()));
        tell("answer", self.answer.clone());
        let of_each = |(selector, commit): (&Selector, &u64)| format!("{selector}={commit}");
        let commits: Vec<String> = self.commits.iter().map(of_each).collect();
        if let Some(nodes) = &self.nodes {
            write!(formatter, "{nodes}: {}", facts.join(", "))?;
        }
        if !commits.is_empty() {
            let apart = if self.nodes.is_some() { "; " } else { "" };
            write!(formatter, "{apart}commit of {}", commits.join(", "))?;
        }
        Ok(())
    }
}

/// The world that is checked.
struct Look<'a> {
    world: &'a Watched,
    roles: Roles,
}

impl Look<'_> {
    fn unmet(&self, expected: &Expectation, node: NodeIndex) -> Option<String> {
        let name = self.roles.0.name(node);
        let is_up = self.world.state(node) == NodeState::Up;
        if expected.up.is_some_and(|up| up != is_up) {
            return Some(format!("{name} is {}", if is_up { "up" } else { "down" }));
        }
        let unmet = match node.number().checked_sub(self.roles.0.servers) {
            None => self.unmet_by_replica(expected, node),
            Some(client) => self.unmet_by_client(expected, client),
        };
        unmet.map(|unmet| format!("{name} {unmet}"))
    }

    fn unmet_by_replica(&self, expected: &Expectation, node: NodeIndex) -> Option<String> {
        if expected.is_about_clients() {
            return Some("is not a client".to_owned());
        }
        if !expected.is_about_replicas() {
            return None;
        }
        let Some(replica) = self.world.process(node).and_then(Node::replica) else {
            return Some("is down".to_owned());
        };
        let replica = replica.replica();
        let status = StatusName::of(replica.status());
        if expected.status.is_some_and(|expected| expected != status) {
            return Some(format!("has status {status}"));
        }
        let facts = [
            ("view", expected.view, replica.view().get()),
            ("log_view", expected.log_view, replica.log_view().get()),
            ("op", expected.op, replica.op().get()),
            ("commit", expected.commit, replica.commit().get()),
        ];
        let unmet = |(_, expected, is): &(&str, Option<u64>, u64)| {
            expected.is_some_and(|expected| expected != *is)
        };
        facts.into_iter().find(unmet).map(|(fact, _, is)| format!("has {fact} {is}"))
    }

    fn unmet_by_client(&self, expected: &Expectation, client: u8) -> Option<String> {
        if expected.is_about_replicas() {
            return Some("is not a replica".to_owned());
        }
        let (answered, answer) = self.world.monitor().answers(client);
        if expected.answered.is_some_and(|expected| expected != answered) {
            return Some(format!("has {}", counted(answered, "answered request")));
        }
        let expected = expected.answer.as_ref()?;
        let service = &self.world.blueprint().service;
        match answer.map(|answer| service.format_result_in_full(answer)) {
            None => Some("has no answer yet".to_owned()),
            Some(answer) if answer == *expected => None,
            Some(answer) => Some(format!("was last answered {answer}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Expectation {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn formats_expectation_as_a_sentence() {
        for (text, sentence) in [
            (
                r#"{"nodes":"backup1","up":true,"status":"view-change","view":1,"commit":3}"#,
                "backup1: is up, status view-change, view 1, commit 3",
            ),
            (r#"{"nodes":"c0","answered":2,"answer":"swapped"}"#, "c0: answered 2, answer swapped"),
            (r#"{"commits":{"primary":3,"r2":2}}"#, "commit of primary=3, r2=2"),
            (
                r#"{"nodes":"replicas","log_view":2,"op":9,"commits":{"r0":9}}"#,
                "replicas: log_view 2, op 9; commit of r0=9",
            ),
        ] {
            assert_eq!(read(text).check(), Ok(()));
            assert_eq!(read(text).to_string(), sentence);
            assert_eq!(serde_json::to_string(&read(text)).unwrap(), text);
        }
    }

    #[test]
    fn rejects_empty_and_contradictory_expectations() {
        for (text, expected) in [
            ("{}", "is empty"),
            (r#"{"nodes":"r0"}"#, "no facts about its nodes"),
            (r#"{"view":1}"#, "has no `nodes`"),
            (r#"{"nodes":"all","view":1,"answered":2}"#, "no node can meet"),
        ] {
            let error = read(text).check().unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
