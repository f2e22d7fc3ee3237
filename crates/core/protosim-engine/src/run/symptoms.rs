//! The evidence that two failure signatures have one cause.
//!
//! A signature names one place, such as a path in the dump of a store. But a bug often damages
//! several places of an object, and not always the same ones. The *symptoms* of a signature are
//! the places that were wrong every time that it occurred, including its own. Runs report them,
//! and a sweep lists a rare signature under a frequent one whose place is among its symptoms.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The symptoms of each signature, in one or many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Symptoms(BTreeMap<u64, BTreeSet<String>>);

impl Symptoms {
    /// Records an occurrence of `signature`, in which all these `places` were wrong.
    pub fn record(&mut self, signature: u64, places: &BTreeSet<String>) {
        let symptoms = self.0.entry(signature).or_insert_with(|| places.clone());
        symptoms.retain(|place| places.contains(place));
    }

    /// Adds other occurrences. Their order does not matter.
    pub fn merge(&mut self, other: &Self) {
        for (signature, places) in &other.0 {
            self.record(*signature, places);
        }
    }

    /// Whether `signature` has never occurred without damage at `place`.
    #[must_use]
    pub fn implies(&self, signature: u64, place: &str) -> bool {
        self.0.get(&signature).is_some_and(|places| places.contains(place))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_occurrence_without_a_place_separates_the_two() {
        let mut sweep = Symptoms::default();
        sweep.record(1, &["length".to_owned(), "items".to_owned()].into());
        assert!(sweep.implies(1, "items") && !sweep.implies(2, "items"));

        let mut run = Symptoms::default();
        run.record(1, &["length".to_owned()].into());
        sweep.merge(&run);
        assert!(sweep.implies(1, "length") && !sweep.implies(1, "items"));
    }
}
