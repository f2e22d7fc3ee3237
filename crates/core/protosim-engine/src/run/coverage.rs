//! Coverage: which interesting situations runs reached, and how often.
//!
//! A fault that strikes an idle cluster proves little, so a sweep reports the marks that it reached
//! and those that it missed.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

use super::name::Interned;
use crate::engine::{Observer, Process, World};

/// The prefix of marks that name an unsupported feature that the code under test used, such as
/// a system call. Reports always show them.
pub const NOT_SIMULATED: &str = "not simulated: ";

/// The prefix of marks that count the requests which got one kind of error.
pub const ERROR: &str = "error: ";

/// A counter for each coverage mark of a system, in the system's order.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
pub struct Coverage(Vec<(&'static str, u64)>);

impl<'de> Deserialize<'de> for Coverage {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let counters = Vec::<(Interned, u64)>::deserialize(from)?;
        Ok(Self::new(counters.into_iter().map(|(Interned(name), count)| (name, count))))
    }
}

impl Coverage {
    /// Returns this coverage with each mark counted at most once. A sweep adds up the results to
    /// count seeds.
    #[must_use]
    pub fn at_most_once(&self) -> Self {
        Self::new(self.iter().map(|(mark, times)| (mark, times.min(1))))
    }

    /// Counters with these names and values.
    pub fn new(counters: impl IntoIterator<Item = (&'static str, u64)>) -> Self {
        Self(counters.into_iter().collect())
    }

    /// Adds the marks of the engine, which all systems share.
    #[must_use]
    pub fn with_engine<P: Process, O: Observer<P>>(mut self, world: &World<P, O>) -> Self {
        let counters = world.counters();
        self.0.extend([
            ("disk-hung", counters.requests_hung),
            ("process-busy", counters.inputs_queued),
            ("clock-wrapped", world.clocks_wrapped()),
        ]);
        self
    }

    /// How often the mark called `name` was reached.
    #[must_use]
    pub fn of(&self, name: &str) -> u64 {
        self.0.iter().find(|(other, _)| *other == name).map_or(0, |(_, count)| *count)
    }

    /// How many requests got an [error](ERROR).
    #[must_use]
    pub fn errors(&self) -> u64 {
        self.0.iter().filter(|(name, _)| name.starts_with(ERROR)).map(|(_, count)| count).sum()
    }

    /// Adds the counters of another run.
    pub fn merge(&mut self, other: &Self) {
        for (index, (name, count)) in other.0.iter().enumerate() {
            // Runs of one system usually have the same marks in the same order.
            let is_aligned = self.0.get(index).is_some_and(|(mine, _)| mine == name);
            let counter = if is_aligned {
                self.0.get_mut(index)
            } else {
                self.0.iter_mut().find(|(mine, _)| mine == name)
            };
            match counter {
                Some((_, total)) => *total = total.saturating_add(*count),
                None => self.0.push((name, *count)),
            }
        }
    }

    /// What was [not simulated](NOT_SIMULATED), in one line. `None` if all was.
    #[must_use]
    pub fn not_simulated(&self) -> Option<String> {
        let mut names: Vec<_> =
            self.0.iter().filter_map(|(name, _)| name.strip_prefix(NOT_SIMULATED)).collect();
        names.sort_unstable();
        (!names.is_empty()).then(|| names.join(" · "))
    }

    /// All marks with their counters, unreached marks included.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        self.0.iter().copied()
    }
}

impl fmt::Debug for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reached = self.iter().filter(|(_, count)| *count > 0);
        formatter.debug_map().entries(reached).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merging_adds_counters_by_name() {
        let mut whole = Coverage::default();
        whole.merge(&Coverage::new([("crash", 2), ("restart", 0)]));
        whole.merge(&Coverage::new([("crash", 1), ("restart", 5)]));
        whole.merge(&Coverage::new([("torn write", 1), ("crash", u64::MAX)]));
        let counters: Vec<_> = whole.iter().collect();
        assert_eq!(counters, [("crash", u64::MAX), ("restart", 5), ("torn write", 1)]);
        assert_eq!((whole.of("restart"), whole.of("unknown")), (5, 0));
    }
}
