//! The seeds that run the tests of a suite in another order, or twice, and without any delays.
//!
//! The reverse of the suite's own order comes first, because it swaps every pair of tests. Random
//! orders also move the tests between such a pair, one of which may clean up after the first.

use protosim_cluster::config::Reordering;
use protosim_cluster::scenario::{Order, Scenario};
use protosim_cluster::search::{Draw, Search};
use protosim_cluster::suite::{CalmResult, TestProfile};
use protosim_engine::engine::Seed;
use protosim_engine::engine::process::identity_of_text;

use crate::nemesis::{Conditions, SuiteTurn, small, vary_circumstances};

/// The reverse order and the repetition recur after this many rounds, for the tests that are new.
const ROUNDS: u64 = 10;

/// GoogleTest accepts no higher seed, and takes the time for zero.
const SHUFFLE_MAX: u64 = 99_999;

/// What follows a group in the name of a test: for Node.js, pytest, JUnit and `unittest`.
const SEPARATORS: [&str; 4] = [" > ", "::", "#", "."];

#[derive(Debug)]
pub(crate) struct Orders;

impl Search for Orders {
    fn name(&self) -> &'static str {
        "orders"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let reordering = draw.config.load.reordering;
        if reordering == Reordering::Fixed || draw.study.is_single_test() {
            return None;
        }
        let mut tests = draw.study.tests();
        let total = tests.len();
        tests.retain(|(_, profile)| profile.result != CalmResult::Stopped);
        // Only an order can leave out the tests that are too costly.
        let has_all = tests.len() == total;
        let (turn, round) = SuiteTurn::of(draw);
        if tests.is_empty() || has_all && turn == SuiteTurn::Schedule {
            return None;
        }
        let mut order = order(draw.seed, turn, round, reordering, tests);
        if has_all && reordering == Reordering::Shuffled {
            order.tests.clear();
        }
        let mut scenario = Conditions::of(draw).scenario;
        // A list would miss the tests that have the date in their names.
        let is_unchanged =
            has_all && reordering == Reordering::Grouped && turn == SuiteTurn::Circumstances;
        if !is_unchanged {
            scenario.cluster.order = Some(order);
        }
        // Ruling out a circumstance takes another run of the whole suite.
        if turn == SuiteTurn::Circumstances {
            vary_circumstances(draw, &mut scenario);
        }
        Some(scenario)
    }
}

fn order(
    seed: Seed,
    turn: SuiteTurn,
    round: u64,
    reordering: Reordering,
    mut tests: Vec<(String, TestProfile)>,
) -> Order {
    let is_round = |number| turn == SuiteTurn::Order && round % ROUNDS == number;
    let twice = is_round(1) && reordering.can_repeat();
    let mut shuffle = None;
    if reordering.is_seeded() {
        // The suite's own order comes first, so that a failure in it is not blamed on a shuffle.
        let is_first = turn == SuiteTurn::Order && round == 0;
        let is_shuffled = !twice && !is_first;
        shuffle = is_shuffled.then(|| small(seed.stream("test order").within(1, SHUFFLE_MAX)));
    } else if is_round(0) {
        tests.reverse();
    } else if !twice && (turn != SuiteTurn::Circumstances || reordering == Reordering::Listed) {
        // Nested groups often build on each other, which would hide what the circumstances break.
        shuffle_tests(seed, &mut tests);
    }
    Order {
        tests: tests.into_iter().map(|(name, _)| name).collect(),
        shuffle,
        twice,
        skip_exit: false,
    }
}

/// Puts tests into the order of a seed. Those of a file, class or group stay together, so that their
/// fixtures are set up only once.
pub fn shuffle_tests(seed: Seed, tests: &mut [(String, TestProfile)]) {
    tests.sort_by_cached_key(|(name, profile)| rank(seed, name, profile));
}

fn rank(seed: Seed, name: &str, profile: &TestProfile) -> Vec<u64> {
    // The path of a file differs between computers.
    let file = profile.file.as_deref().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    let function = name.split('[').next().unwrap_or(name);
    let mut levels = vec![file];
    if let Some(separator) = SEPARATORS.iter().find(|separator| function.contains(*separator)) {
        levels.extend(function.match_indices(separator).map(|(end, _)| &function[..end]));
    }
    levels.push(name);
    levels.iter().map(|text| seed.derive("test order", identity_of_text(text)).number()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const NAMES: [&str; 4] = ["a.py::A::x", "a.py::A::y[1.5]", "a.py::z", "b.py::x"];

    fn listed(seed: u64) -> Order {
        let test = |name: &str| {
            let profile =
                TestProfile { file: Some(name[..4].to_owned()), ..TestProfile::default() };
            (name.to_owned(), profile)
        };
        order(
            Seed::new(seed),
            if seed % 3 == 1 { SuiteTurn::Order } else { SuiteTurn::Shuffle },
            seed / 3,
            Reordering::Listed,
            NAMES.map(test).into(),
        )
    }

    #[test]
    fn first_seeds_reverse_and_repeat_the_suite() {
        assert!(listed(1).tests.iter().eq(NAMES.iter().rev()));
        assert!(listed(4).twice && listed(4).tests == NAMES);
    }

    #[test]
    fn shuffles_have_each_order_that_keeps_files_and_classes_together() {
        let orders = BTreeSet::from_iter((0..100).map(|round| listed(3 * round + 2).tests));
        assert_eq!(orders.len(), 8);
    }
}
