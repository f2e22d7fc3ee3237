//! The usual form of an `expect` step: the inspected state of servers, or the progress of clients.
//!
//! With such a step, a handwritten scenario asserts that it has reached the situation that it means
//! to test. This file has the format and its validation. Each system compares it with its own nodes
//! during the run, and a mismatch fails that run.

use std::collections::BTreeMap;
use std::fmt;

use protosim_engine::faults::Selector;
use protosim_engine::fields::Value;
use protosim_engine::names::Party;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use serde::{Deserialize, Serialize};

/// Conditions that each of the selected nodes must meet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The nodes. At least one must match the selector.
    pub nodes: Selector,
    /// Whether the selected nodes run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up: Option<bool>,
    /// Whether the selected nodes lead.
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
    /// The kind of node that can meet these conditions. `None` if there are none, or if they mix
    /// those of servers and clients.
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
