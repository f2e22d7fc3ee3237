//! Oracles decide whether a run has violated a property.
//!
//! An oracle is a function of what the run has recorded, so a fork needs no copy of it. The
//! supervisor of each machine judges exits and log lines itself.

use std::any::Any;
use std::collections::BTreeMap;

use protosim_engine::engine::{Span, Time};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::Finding;

use crate::history::History;

/// Judges runs. Each check has a default that finds nothing.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Oracle: Send + Sync {
    /// The properties that it checks. A report lists them with their results.
    fn properties(&self) -> Vec<Property>;

    /// Judges what clients have seen, with at most `steps` steps for each key. Returns a verdict
    /// for each kind of anomaly. The list may be empty if there is none.
    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        Vec::new()
    }

    /// Whether [`Self::judge`] needs the whole history. If not, a run ends at a wrong answer.
    fn needs_whole_history(&self) -> bool {
        false
    }

    /// Checks an invariant, whenever the facts of a server have changed. A fork calls it again for
    /// all earlier changes, with an empty `memory`.
    fn watch(&self, memory: &mut Memory, servers: Servers<'_>) -> Option<Finding> {
        None
    }

    /// How long after the end of the faults [`Self::converged`] is called, if at all.
    fn converges_within(&self) -> Option<Span> {
        None
    }

    /// Checks a property that holds eventually.
    fn converged(&self, servers: Servers<'_>) -> Option<Finding> {
        None
    }
}

/// A property of a test.
#[derive(Clone, Debug)]
pub struct Property {
    pub(crate) name: String,
    /// One sentence for reports, which says what holds.
    pub(crate) meaning: String,
    pub(crate) checked: Checked,
}

/// When a property is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checked {
    /// Throughout a run.
    Always,
    /// On the history of the clients, however the run has ended.
    OnHistory,
    /// Only when a run reaches its end.
    AtEnd,
}

impl Property {
    /// A property with the name that its findings have.
    #[must_use]
    pub fn new(name: &str, meaning: &str, checked: Checked) -> Self {
        Self { name: name.to_owned(), meaning: meaning.to_owned(), checked }
    }

    /// The only property of an oracle that judges histories.
    #[must_use]
    pub fn of_history(name: &str, meaning: &str) -> Vec<Self> {
        vec![Self::new(name, meaning, Checked::OnHistory)]
    }
}

/// What an invariant remembers during a run.
pub type Memory = Option<Box<dyn Any>>;

/// The named values that a server has published, by printing `protosim: NAME=VALUE`.
pub type Facts = BTreeMap<String, String>;

/// What a property sees: the facts that all servers show at one moment. A server that is down shows
/// none.
#[derive(Clone, Copy, Debug)]
pub struct Servers<'a> {
    pub(crate) facts: &'a [Facts],
    pub(crate) now: Time,
}

impl<'a> Servers<'a> {
    /// For each server in order, the fact with this name.
    pub fn shown(self, name: &str) -> impl ExactSizeIterator<Item = Option<&'a str>> {
        self.facts.iter().map(move |facts| facts.get(name).map(String::as_str))
    }

    /// The time since the start of the run.
    #[must_use]
    pub const fn now(self) -> Time {
        self.now
    }
}
