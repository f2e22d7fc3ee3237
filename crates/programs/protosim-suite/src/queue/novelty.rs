//! Tells which schedules of a test still lead to new interleavings.
//!
//! An interleaving is new if threads have switched between two places for the first time. A *place* of
//! a schedule is one at which it holds a thread.

use std::collections::{BTreeMap, BTreeSet};

/// A place is stale after this many runs in a row with a hold there, and without a new interleaving.
const FRUITLESS_HOLDS: u32 = 4;

/// What the runs of one test have shown.
#[derive(Clone, Debug, Default)]
pub(super) struct Novelty {
    switch_sites: BTreeSet<u32>,
    /// For each place, the runs with a hold there since the last one of them that was new.
    fruitless_holds: BTreeMap<String, u32>,
}

impl Novelty {
    /// Takes a run with holds at these `places`. Returns whether its interleaving is new.
    pub(super) fn add(&mut self, switch_sites: &BTreeSet<u32>, places: &[String]) -> bool {
        let is_new = !switch_sites.is_subset(&self.switch_sites);
        self.switch_sites.extend(switch_sites);
        for place in places {
            let holds = self.fruitless_holds.entry(place.clone()).or_default();
            *holds = if is_new { 0 } else { holds.saturating_add(1) };
        }
        is_new
    }

    /// Whether some places are stale and others are not, so that it matters which ones are held.
    pub(super) fn has_preference(&self) -> bool {
        let stale = self.fruitless_holds.keys().filter(|place| self.is_stale(place)).count();
        0 < stale && stale < self.fruitless_holds.len()
    }

    /// Whether a schedule has holds, and all of them are at stale places.
    pub(super) fn are_stale(&self, places: &[String]) -> bool {
        !places.is_empty() && places.iter().all(|place| self.is_stale(place))
    }

    fn is_stale(&self, place: &str) -> bool {
        self.fruitless_holds.get(place).is_some_and(|holds| *holds >= FRUITLESS_HOLDS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn place_is_stale_until_a_hold_there_shows_something_new() {
        let [lock, send] = ["lock", "send"].map(|place| [place.to_owned()]);
        let mut novelty = Novelty::default();
        assert!(novelty.add(&[1].into(), &send));
        for _ in 0..FRUITLESS_HOLDS {
            assert!(!novelty.has_preference());
            assert!(!novelty.add(&[1].into(), &lock));
        }
        assert!(novelty.has_preference());
        assert!(novelty.are_stale(&lock));
        assert!(!novelty.are_stale(&[lock.clone(), send].concat()));
        assert!(!novelty.are_stale(&[]));

        assert!(novelty.add(&[1, 2].into(), &lock));
        assert!(!novelty.are_stale(&lock));
    }
}
