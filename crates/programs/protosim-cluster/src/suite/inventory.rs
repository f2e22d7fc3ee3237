//! The list of a suite's tests, from which a cluster draws the seeds of that suite.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{Seed, Span};

use super::{Neighbor, TestCounts, TestProfile, TestResults, neighbors};
use crate::cluster::Cluster;
use crate::pool::lock;

/// The numbers of tests have six digits, like those of their schedules.
pub(super) const TEST_NUMBERS: std::ops::Range<u64> = 100_000..1_000_000;

/// The real time for each test of an inventory that only needs their names.
const LOOKUP_LIMIT: Span = Span::from_secs(1);

/// The real time for each test if it matters which ones are too costly. A default search has this
/// limit too.
const SEARCH_LIMIT: Span = Span::from_secs(5);

/// Runs seed 0 of a cluster, and stops each test that needs more than the given real time.
pub type TakeInventory = fn(&Arc<Cluster>, Span) -> Inventory;

/// The tests of a suite, as seed 0 has found them. It never changes afterwards.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// The tests that can run on their own, in the suite's own order.
    pub tests: Vec<(String, TestProfile)>,
    /// The tests that their runner has skipped.
    pub skipped: BTreeSet<String>,
    /// The tests that exceeded their time limit. Seed 0 leaves them out when it runs again.
    pub costly: BTreeSet<String>,
    /// The tests that may disturb each test, if they run at the same time.
    pub neighbors: BTreeMap<String, Vec<Neighbor>>,
}

impl Inventory {
    /// The inventory with the `results` of seed 0, in which the `costly` tests were stopped.
    #[must_use]
    pub fn new(results: &TestResults, costly: BTreeSet<String>) -> Self {
        let mut tests = Vec::new();
        for (name, test) in &results.tests {
            if let Some(profile) = &test.profile {
                tests.push((name.clone(), profile.clone()));
            }
        }
        tests.sort_by_key(|(_, profile)| (profile.position, profile.first_seed));
        let neighbors = neighbors::find(&tests, &results.efforts, results.overlap);
        Self { tests, skipped: results.skipped.clone(), costly, neighbors }
    }

    /// The test with this name. A subtest runs only along with its parent, so it yields the parent.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<&(String, TestProfile)> {
        self.tests.iter().find(|(test, _)| is_part_of(name, test))
    }
}

/// Whether `name` is the name of `test` or of one of its subtests, such as `TestQueue/empty`.
#[must_use]
pub fn is_part_of(name: &str, test: &str) -> bool {
    name.strip_prefix(test).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Cluster {
    /// Fixes the inventory from which seeds are drawn, unless there is one already. Returns the one
    /// that applies.
    pub fn set_inventory(&self, inventory: Inventory) -> &Inventory {
        self.inventory.get_or_init(|| inventory)
    }

    /// The tests of the suite. `None` if its runner cannot list them. A command that has not
    /// [set](Self::set_inventory) the inventory runs seed 0 now.
    pub fn inventory(self: &Arc<Self>) -> Option<&Inventory> {
        self.inventory_within(SEARCH_LIMIT)
    }

    /// The only test that a seed runs. `None` if the seed runs the whole suite.
    pub(crate) fn test_of(self: &Arc<Self>, seed: Seed) -> Option<(String, TestProfile)> {
        let first_seed = seed.number() - seed.number() % TestProfile::SEEDS;
        if first_seed == 0 {
            return None;
        }
        // A test that is stopped has no neighbors, and is none.
        let has_neighbor = Neighbor::index_in(seed.number() % TestProfile::SEEDS).is_some();
        let limit = if has_neighbor { SEARCH_LIMIT } else { LOOKUP_LIMIT };
        let tests = &self.inventory_within(limit)?.tests;
        tests.iter().find(|(_, profile)| profile.first_seed == first_seed).cloned()
    }

    /// The test that runs beside the `test` of a seed, if there is one.
    pub(crate) fn neighbor_of(&self, test: &str, seed: Seed) -> Option<String> {
        let index = Neighbor::index_in(seed.number() % TestProfile::SEEDS)?;
        Some(self.inventory.get()?.neighbors.get(test)?.get(index)?.test.clone())
    }

    fn inventory_within(self: &Arc<Self>, limit: Span) -> Option<&Inventory> {
        let take_inventory = self.take_inventory?;
        Some(self.inventory.get_or_init(|| {
            // The debugging tools are meant for the seed itself.
            let tap = lock(&self.learned).tap.take();
            let inventory = take_inventory(self, limit);
            lock(&self.learned).tap = tap;
            inventory
        }))
    }
}

/// Gives each test with a profile its seeds. They follow from its name, so they survive changes of
/// the other tests.
pub fn assign_seeds(tests: &mut BTreeMap<String, TestCounts>) {
    let mut taken = BTreeSet::new();
    for (name, test) in tests {
        let Some(profile) = &mut test.profile else { continue };
        let offset = identity_of_text(name) % (TEST_NUMBERS.end - TEST_NUMBERS.start);
        let mut number = TEST_NUMBERS.start + offset;
        while !taken.insert(number) {
            number += 1;
        }
        profile.first_seed = number * TestProfile::SEEDS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subtest_belongs_to_its_parent_but_a_longer_name_does_not() {
        assert!(is_part_of("TestQueue", "TestQueue"));
        assert!(is_part_of("TestQueue/empty", "TestQueue"));
        assert!(!is_part_of("TestQueueEmpty", "TestQueue"));
    }

    #[test]
    fn tests_share_no_seeds_and_keep_theirs_when_others_are_added() {
        let suite = |size| {
            let test =
                TestCounts { profile: Some(TestProfile::default()), ..TestCounts::default() };
            let mut tests =
                (0..size).map(|index| (format!("test_{index}"), test.clone())).collect();
            assign_seeds(&mut tests);
            tests
        };
        let large = suite(5_000);
        let seeds = BTreeSet::from_iter(large.values().map(|test| &test.profile));
        assert_eq!(seeds.len(), large.len());
        assert_eq!(suite(10)["test_7"], large["test_7"]);
    }
}
