//! Completes the inventory of a suite, although some of its tests are too costly to wait for.
//!
//! Only a real clock can stop a test that computes, and that ends the whole run. So the inventory
//! comes in *parts*, each without the tests that earlier ones have reached.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::Span;
use protosim_engine::engine::process::identity_of_text;
use protosim_engine::run::{CalmResult, Outcome, TestCounts, TestProfile};
use protosim_harness::search::clock::Stopwatch;

use crate::cluster::Cluster;
use crate::pool::lock;
use crate::scenario::{InventoryPlan, Scenario};

/// The numbers of tests have six digits, like those of their schedules.
const TEST_NUMBERS: std::ops::Range<u64> = 100_000..1_000_000;

/// The limit of a test halves with each one that has reached it, down to this share.
const HURRIED_PERCENT: u64 = 25;

/// It drops to that share at once when the inventory has taken this many times the limit.
const PATIENCE: u64 = 3;

/// If this many parts in a row end in their first test, the cost may be that of a cold start.
const FRUITLESS_PARTS: u32 = 3;

/// Takes an inventory in which no test has more than `limit` of real time. `run` runs a scenario
/// under such a limit.
pub(crate) fn in_parts(
    cluster: &Cluster,
    scenario: &Scenario,
    limit: Span,
    mut run: impl FnMut(&Scenario, Option<Span>) -> Outcome,
) -> Outcome {
    let stopwatch = Stopwatch::start();
    let mut run_without = |without, limit| {
        let mut part = scenario.clone();
        part.cluster.inventory = Some(InventoryPlan { without });
        run(&part, limit)
    };
    let mut tests = BTreeMap::<String, TestCounts>::new();
    let mut skipped = BTreeSet::new();
    let mut fruitless = 0;
    let mut percent = 100;
    let mut outcome = loop {
        if stopwatch.ns() > limit.times(PATIENCE).as_ns() {
            percent = HURRIED_PERCENT;
        }
        let limit = limit.percent(percent).times(1 << (fruitless / FRUITLESS_PARTS));
        let reached = tests.keys().chain(&skipped).cloned().collect();
        let mut part = run_without(reached, Some(limit));
        // Of the unfinished runs, only those that this limit has stopped have details.
        let Some(details) = part.programs.take_if(|_| part.verdict.is_unfinished()) else {
            break part;
        };
        percent = HURRIED_PERCENT.max(percent / 2);
        fruitless = if details.tests.len() > 1 { 0 } else { fruitless + 1 };
        tests.extend(details.tests);
        skipped.extend(details.skipped_tests);
    };
    if tests.is_empty() || outcome.programs.is_none() {
        return outcome;
    }

    let is_stopped = |test: &TestCounts| {
        test.profile.as_ref().is_some_and(|profile| profile.result == CalmResult::Stopped)
    };
    let costly = tests.iter().filter(|(_, test)| is_stopped(test)).map(|(name, _)| name.clone());
    let costly = BTreeSet::from_iter(costly);
    lock(&cluster.learned).costly_tests.clone_from(&costly);
    if outcome.finding().is_some() || tests.values().any(|test| test.failed > 0) {
        // A failure needs one run that can be replayed.
        tests.retain(|_, test| is_stopped(test));
        outcome = run_without(costly, None);
    } else {
        outcome.is_cut_short = true;
    }
    if let Some(details) = &mut outcome.programs {
        details.tests.extend(tests);
        details.skipped_tests.extend(skipped);
    }
    outcome
}

/// The seeds of a test follow from its name, so they survive changes of the other tests.
pub(crate) fn assign_seeds(tests: &mut BTreeMap<String, TestCounts>) {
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
