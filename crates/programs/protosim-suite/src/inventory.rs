//! Takes the inventory of a suite: seed 0, which runs each test once and notes what it uses.
//!
//! Some tests are too costly to wait for. Only a real clock can stop a test that computes, and that
//! ends the whole run. So the inventory comes in *parts*, each without the tests that earlier parts
//! have reached.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_cluster::scenario::InventoryPlan;
use protosim_cluster::suite::{CalmResult, Inventory, TestCounts, TestResults, assign_seeds};
use protosim_cluster::{Cluster, Runner};
use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{Outcome, Purpose};
use protosim_engine::scenario::Overrides;
use protosim_engine::sut::Runner as _;
use protosim_harness::search::clock::Stopwatch;

/// The limit of a test halves with each one that has reached it, down to this share.
const HURRIED_PERCENT: u64 = 25;

/// The limit of a test drops to the share `HURRIED_PERCENT` at once when the inventory has taken
/// this many times the full limit.
const HURRIED_AFTER: u64 = 3;

/// If this many parts in a row end in their first test, the cost may be that of a cold start.
const FRUITLESS_PARTS: u32 = 3;

/// If a command has only costly tests, and at most this many, then the user has selected them.
const SELECTED_TESTS_MAX: usize = 3;

/// Runs seed 0, and returns its outcome with the inventory. Unless the user has selected it, no test
/// gets more real time than the `limit`. The costs count under `purpose`.
pub(crate) fn take(
    cluster: &Arc<Cluster>,
    limit: Option<Span>,
    purpose: Purpose,
) -> (Outcome, Inventory) {
    let scenario = cluster.draw(Seed::new(0), &Overrides::default());
    let mut runner = Runner::new(cluster);
    runner.controls().purpose = purpose;
    let mut run_without = |without, limit| {
        let mut part = scenario.clone();
        part.cluster.inventory = Some(InventoryPlan { without });
        runner.controls().time_limit = limit;
        runner.run(&part)
    };
    let (outcome, costly) = match limit {
        Some(limit) => in_parts(limit, run_without),
        None => (run_without(BTreeSet::new(), None), BTreeSet::new()),
    };
    let inventory = TestResults::of(&outcome).map(|results| Inventory::new(results, costly));
    (outcome, inventory.unwrap_or_default())
}

/// The inventory for `run --seed`, which stops costly tests as the search of that seed has done.
pub(crate) fn take_in_time(cluster: &Arc<Cluster>, limit: Span) -> Inventory {
    let (_, inventory) = take(cluster, Some(limit), Purpose::Survey);
    inventory
}

/// The inventory for a subcommand that runs many seeds, such as `sweep`. It has no list of tests
/// that were not searched, so its seeds must leave out none.
pub(crate) fn take_in_full(cluster: &Arc<Cluster>, _: Span) -> Inventory {
    let (_, inventory) = take(cluster, None, Purpose::Survey);
    inventory
}

/// Returns one outcome with all tests, and the names of those that needed more than `limit`.
/// `run_without` runs all tests but the given ones, under such a limit.
fn in_parts(
    limit: Span,
    mut run_without: impl FnMut(BTreeSet<String>, Option<Span>) -> Outcome,
) -> (Outcome, BTreeSet<String>) {
    let stopwatch = Stopwatch::start();
    let mut tests = BTreeMap::<String, TestCounts>::new();
    let mut skipped = BTreeSet::new();
    let mut efforts = BTreeMap::new();
    let mut fruitless = 0;
    let mut percent = 100;
    let mut outcome = loop {
        if stopwatch.ns() > limit.times(HURRIED_AFTER).as_ns() {
            percent = HURRIED_PERCENT;
        }
        let limit = limit.percent(percent).times(1 << (fruitless / FRUITLESS_PARTS));
        let reached = tests.keys().chain(&skipped).cloned().collect();
        let part = run_without(reached, Some(limit));
        // Of the unfinished runs, only those that this limit has stopped have results.
        let results = match TestResults::of(&part) {
            Some(results) if part.verdict.is_unfinished() => results.clone(),
            Some(_) | None => break part,
        };
        percent = HURRIED_PERCENT.max(percent / 2);
        fruitless = if results.tests.len() > 1 { 0 } else { fruitless + 1 };
        tests.extend(results.tests);
        skipped.extend(results.skipped);
        efforts.extend(results.efforts);
    };
    if tests.is_empty() || outcome.programs.is_none() {
        return (outcome, BTreeSet::new());
    }

    let is_stopped = |test: &TestCounts| {
        test.profile.as_ref().is_some_and(|profile| profile.result == CalmResult::Stopped)
    };
    let costly = tests.iter().filter(|(_, test)| is_stopped(test)).map(|(name, _)| name.clone());
    let costly = BTreeSet::from_iter(costly);
    let has_others = TestResults::of(&outcome).is_some_and(|last| !last.tests.is_empty());
    if !has_others && costly.len() == tests.len() && costly.len() <= SELECTED_TESTS_MAX {
        // No other test is waiting for their time.
        return (run_without(BTreeSet::new(), None), BTreeSet::new());
    }
    if outcome.finding().is_some() || tests.values().any(|test| test.failed > 0) {
        // A failure needs one run that can be replayed.
        tests.retain(|_, test| is_stopped(test));
        outcome = run_without(costly.clone(), None);
    } else {
        outcome.is_cut_short = true;
    }

    let mut all = TestResults::of(&outcome).cloned().unwrap_or_default();
    all.tests.extend(tests);
    all.skipped.extend(skipped);
    all.efforts.extend(efforts);
    assign_seeds(&mut all.tests);
    if let Some(details) = &mut outcome.programs {
        details.extension = Arc::new(all);
    }
    (outcome, costly)
}

#[cfg(test)]
mod tests {
    use protosim_cluster::suite::TestProfile;
    use protosim_engine::run::Verdict;

    use super::*;
    use crate::test_support::Run;

    /// Takes the inventory of tests whose names say what they do. Also returns the number of runs.
    fn take_in_parts(suite: &[&str]) -> (Outcome, Inventory, u32) {
        let mut runs = 0;
        let (outcome, costly) = in_parts(Span::from_secs(60), |without, limit| {
            runs += 1;
            let mut run = Run::new(0);
            for (test, position) in
                suite.iter().zip(0..).filter(|(test, _)| !without.contains(**test))
            {
                let profile = |result| TestProfile { result, position, ..TestProfile::default() };
                run = match *test {
                    "computes" => {
                        assert!(limit.is_some(), "the run would never end");
                        let stopped = run.lists(test, profile(CalmResult::Stopped)).outcome();
                        return Outcome { verdict: Verdict::unfinished(), ..stopped };
                    }
                    "slow" if limit.is_some() => {
                        let stopped = run.lists(test, profile(CalmResult::Stopped)).outcome();
                        return Outcome { verdict: Verdict::unfinished(), ..stopped };
                    }
                    "fails" => run.fails(test).lists(test, profile(CalmResult::Failed)),
                    _ => run.passes(test).lists(test, profile(CalmResult::Passed)),
                };
            }
            run.outcome()
        });
        let inventory = Inventory::new(TestResults::of(&outcome).unwrap(), costly);
        (outcome, inventory, runs)
    }

    #[test]
    fn limit_halves_with_each_costly_test_and_grows_again_if_parts_list_nothing_else() {
        let mut limits = Vec::new();
        in_parts(Span::from_secs(60), |without, limit| {
            limits.push(limit.unwrap());
            if without.len() == 4 {
                return Run::new(0).outcome();
            }
            let stopped = TestProfile { result: CalmResult::Stopped, ..TestProfile::default() };
            let part = Run::new(0).lists(&format!("test_{}", without.len()), stopped);
            Outcome { verdict: Verdict::unfinished(), ..part.outcome() }
        });
        assert_eq!(limits, [60, 30, 15, 30, 30].map(Span::from_secs));
    }

    #[test]
    fn tests_after_a_costly_one_are_listed_too() {
        let (outcome, inventory, runs) = take_in_parts(&["opens", "computes", "closes"]);
        let names = Vec::from_iter(inventory.tests.iter().map(|(name, _)| name));
        assert_eq!(names, ["opens", "computes", "closes"]);
        assert_eq!(Vec::from_iter(&inventory.costly), ["computes"]);
        assert!(inventory.tests.iter().all(|(_, test)| test.first_seed >= TestProfile::SEEDS));
        assert_eq!((outcome.verdict, runs), (Verdict::Pass, 2));
        assert!(outcome.is_cut_short, "no single run has had all these tests");
    }

    #[test]
    fn selected_test_is_not_stopped() {
        let (_, inventory, _) = take_in_parts(&["slow"]);
        assert_eq!(inventory.tests[0].1.result, CalmResult::Passed);
        assert!(inventory.costly.is_empty());
    }

    #[test]
    fn failure_before_a_costly_test_gets_a_run_that_can_be_replayed() {
        let (outcome, inventory, runs) = take_in_parts(&["fails", "computes", "closes"]);
        assert_eq!(outcome.finding().unwrap().test.as_deref(), Some("fails"));
        assert_eq!((inventory.tests.len(), runs), (3, 3));
        assert!(!outcome.is_cut_short);
    }
}
