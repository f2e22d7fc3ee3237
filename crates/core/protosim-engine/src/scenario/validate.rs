//! Collects the invalid values of a scenario, each with its path in the file.
//!
//! The shared checks and each system's sections report to one [`Validation`], which also has the
//! checks that several of them need.

use super::source_location::{Part, Path};
use crate::engine::{NodeSet, Span};
use crate::faults::Selector;
use crate::names::{CLIENT_COUNT_MAX, NodeNames, Party, SERVER_COUNT_MAX};

/// The longest wait in a scenario.
const WAIT_MAX: Span = Span::from_secs(3_600);

/// The longest run: long enough for millions of requests.
pub const DURATION_MAX: Span = Span::from_secs(10_000_000);

/// One invalid value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The field or item that has the value.
    pub path: Path,
    /// Whether the name of the field or its value is wrong.
    pub part: Part,
    /// What is wrong.
    pub message: String,
}

/// Collects the invalid values of a scenario.
#[derive(Debug)]
pub struct Validation<'a> {
    pub(super) names: NodeNames,
    /// Whether the test has clients.
    pub(super) has_clients: bool,
    pub(super) problems: &'a mut Vec<Problem>,
}

impl Validation<'_> {
    /// Reports the value at `path`.
    pub fn refuse(&mut self, path: &Path, message: impl Into<String>) {
        self.push(path, Part::Value, message.into());
    }

    /// Reports a superfluous field, at its name.
    pub fn refuse_field(&mut self, path: &Path, message: impl Into<String>) {
        self.push(path, Part::Name, message.into());
    }

    fn push(&mut self, path: &Path, part: Part, message: String) {
        self.problems.push(Problem { path: path.clone(), part, message });
    }

    /// Reports a wait that is longer than an hour.
    pub fn wait(&mut self, path: &Path, span: Span) {
        self.wait_up_to(path, span, WAIT_MAX);
    }

    pub(super) fn wait_up_to(&mut self, path: &Path, span: Span, maximum: Span) {
        if span > maximum {
            self.refuse(path, format!("{span} exceeds the maximum of {maximum}"));
        }
    }

    /// Reports a number of servers or clients that no run can have. Returns whether the run can
    /// have both.
    pub fn counts(&mut self, path: &Path, servers: u8, clients: u8) -> bool {
        let mut is_possible = true;
        let clients_allowed = if self.has_clients { 1..=CLIENT_COUNT_MAX } else { 0..=0 };
        for (field, count, allowed) in
            [("replicas", servers, 1..=SERVER_COUNT_MAX), ("clients", clients, clients_allowed)]
        {
            if !allowed.contains(&count) {
                let why = match allowed.end() {
                    0 => "this test has none".to_owned(),
                    maximum => format!("expected 1 to {maximum}"),
                };
                self.refuse(&path.field(field), format!("{count} {field}: {why}"));
                is_possible = false;
            }
        }
        is_possible
    }

    /// The nodes that `selector` can name. Reports a word that names none.
    pub fn nodes(&mut self, path: &Path, selector: &Selector) -> Option<NodeSet> {
        let NodeNames { servers, clients, aliases, .. } = self.names;
        let servers = crate::format::counted(servers.into(), "replica");
        let clients = crate::format::counted(clients.into(), "client");
        match self.names.possible(selector) {
            None if !aliases.is_empty() => {
                let own: Vec<&str> = aliases.iter().map(|(_, alias)| *alias).collect();
                self.refuse(
                    path,
                    format!("`{selector}` does not match any nodes: use {}", own.join(", ")),
                );
            }
            None => self.refuse(path, format!("`{selector}` does not match any nodes")),
            Some(nodes) if nodes.is_empty() => {
                self.refuse(path, format!("the cluster has no `{selector}`: {servers}, {clients}"));
            }
            Some(nodes) => return Some(nodes),
        }
        None
    }

    /// Reports a selector that can never name a node of `party`. Only such nodes perform
    /// `activity`, such as "sends a request".
    pub fn must_be(&mut self, path: &Path, selector: &Selector, party: Party, activity: &str) {
        let Some(nodes) = self.nodes(path, selector) else { return };
        if nodes.intersection(self.names.party(party)).is_empty() {
            let only = Selector::new(if party == Party::Client { "clients" } else { "replicas" });
            let selector = self.names.spell(selector);
            let only = self.names.spell(&only);
            self.refuse(path, format!("`{selector}` never {activity}: only {only} do"));
        }
    }

    /// Like [`Self::must_be`], for a selector that is the name of a field.
    pub fn key_must_be(&mut self, path: &Path, selector: &Selector, party: Party, activity: &str) {
        let before = self.problems.len();
        self.must_be(path, selector, party, activity);
        for problem in &mut self.problems[before..] {
            problem.part = Part::Name;
        }
    }
}
