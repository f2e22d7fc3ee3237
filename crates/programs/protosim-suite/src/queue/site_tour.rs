//! Spreads the long holds of all tests over the code of the whole suite.
//!
//! The tests of a distributed system share most of their hundreds of sites, and each test has time for
//! only a few of those. In their own order, all tests would begin with the same ones. So a test gets the
//! site that has had the fewest holds in any test, and of those the one that the fewest tests reach.

use std::collections::{BTreeMap, BTreeSet};

use protosim_search::SiteHold;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    holds: usize,
    /// The number of tests that are known to reach the place.
    tests: usize,
}

#[derive(Debug)]
struct Test {
    /// For each of the test's sites, the index of that place.
    places: Vec<usize>,
    passes: usize,
    done: BTreeSet<SiteHold>,
}

/// The holds that the tests of one search have had.
#[derive(Debug, Default)]
pub(crate) struct SiteTour {
    indexes: BTreeMap<String, usize>,
    places: Vec<Place>,
    /// The tests by their places in the queue.
    tests: BTreeMap<usize, Test>,
}

impl SiteTour {
    /// Notes the `names` of the sites of a test, and the number of its `passes`, unless they are known.
    pub(crate) fn add(&mut self, test: usize, names: impl Iterator<Item = String>, passes: usize) {
        if self.tests.contains_key(&test) {
            return;
        }
        let mut places = Vec::new();
        for name in names {
            let index = *self.indexes.entry(name).or_insert_with(|| {
                self.places.push(Place::default());
                self.places.len() - 1
            });
            self.places[index].tests += 1;
            places.push(index);
        }
        self.tests.insert(test, Test { places, passes, done: BTreeSet::new() });
    }

    /// The hold that a test gets instead of its `own` next one. `None` if it has had all.
    ///
    /// Of equal choices, the own one is first. So a later search, which goes on with later schedules,
    /// does not repeat this one.
    pub(crate) fn choose(&mut self, test: usize, own: SiteHold) -> Option<SiteHold> {
        let Test { places, passes, done } = self.tests.get_mut(&test)?;
        let mut sites = Vec::from_iter(0..places.len());
        sites.rotate_left(own.site);
        sites.sort_by_key(|site| self.places[places[*site]]);

        let hold = sites.into_iter().find_map(|site| {
            // The tests that come to one site take turns among the passes.
            let first = self.places[places[site]].holds.max(own.pass);
            let mut holds =
                (first..first + *passes).map(|pass| SiteHold { site, pass: pass % *passes });
            holds.find(|hold| !done.contains(hold))
        })?;
        done.insert(hold);
        self.places[places[hold.site]].holds += 1;
        Some(hold)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a site.
    fn tour(tests: &[&str]) -> SiteTour {
        let mut tour = SiteTour::default();
        for (test, sites) in tests.iter().enumerate() {
            tour.add(test, sites.chars().map(String::from), 2);
        }
        tour
    }

    #[test]
    fn only_test_keeps_its_own_order() {
        let mut tour = tour(&["abc"]);
        for index in 0..6 {
            let own = SiteHold { site: index % 3, pass: index / 3 };
            assert_eq!(tour.choose(0, own), Some(own));
        }
        assert_eq!(tour.choose(0, SiteHold { site: 0, pass: 0 }), None);
    }

    #[test]
    fn tests_begin_with_their_rare_sites_and_share_out_the_others() {
        let tests = ["abx", "aby"];
        let mut tour = tour(&tests);
        let holds = [0, 1, 0, 1].map(|test| {
            let hold = tour.choose(test, SiteHold { site: 0, pass: 0 }).unwrap();
            &tests[test][hold.site..=hold.site]
        });
        assert_eq!(holds, ["x", "y", "a", "b"]);
    }
}
