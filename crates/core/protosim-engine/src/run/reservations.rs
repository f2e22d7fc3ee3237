//! What qualifies the pass of one or many runs: the things that did not vary, and the events that
//! were excused.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::format::counted;

/// Something that was turned off, or that the simulator cannot vary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Unvaried {
    /// A few words, such as `parallel workers`.
    pub name: String,
    /// A sentence that says what a search may have missed.
    pub reason: String,
}

/// A kind of event that would have been a failure, but that the test allows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Excuse {
    /// The noun for one such event, such as `restart`.
    pub kind: String,
    /// What has happened, such as `worker exited by itself`.
    pub event: String,
    /// The circumstances, such as `with code 0, after a reset`.
    pub detail: String,
    /// How often the event has happened.
    pub times: u64,
}

impl Excuse {
    /// All of it in one sentence.
    #[must_use]
    pub fn sentence(&self) -> String {
        format!("{} {}, {}", self.event, counted(self.times, "time"), self.detail)
    }
}

/// What qualifies a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Reservations {
    /// The things that were turned off, or that the simulator cannot vary.
    pub not_varied: BTreeSet<Unvaried>,
    /// The events that the test allows, although they often are a sign of a bug.
    pub excused: Vec<Excuse>,
}

impl Reservations {
    /// Counts these events, if there are any.
    pub fn excuse(&mut self, excuse: Excuse) {
        if excuse.times == 0 {
            return;
        }
        let order = |old: &Excuse| (&old.event, &old.detail).cmp(&(&excuse.event, &excuse.detail));
        match self.excused.binary_search_by(order) {
            Ok(index) => self.excused[index].times += excuse.times,
            Err(index) => self.excused.insert(index, excuse),
        }
    }

    /// Adds other runs. Their order does not matter.
    pub fn merge(&mut self, other: &Self) {
        self.not_varied.extend(other.not_varied.iter().cloned());
        for excuse in &other.excused {
            self.excuse(excuse.clone());
        }
    }
}
