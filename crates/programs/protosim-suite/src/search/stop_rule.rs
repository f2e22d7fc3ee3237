//! Decides when a search without `--seeds` has seen enough.
//!
//! It cannot stop at the first failure: that does not show whether the test ever passes, and other
//! tests may be flaky too.

use std::sync::atomic::{AtomicBool, Ordering};

use protosim_engine::engine::Span;
use protosim_harness::report::summary::Summary;

use crate::summary::TestSummary;

/// The limits of a search without `--duration`.
pub(super) const DEFAULT_DURATION: Span = Span::from_secs(60);
pub(super) const DEFAULT_SEEDS: u64 = 10_000;

/// The default duration waits for these, however slow they are: a calm run, and one schedule.
const MIN_SEEDS: u64 = 2;

/// The limit once there is a flaky test to report, or if there are no threads to reorder.
pub(super) const FEW_SEEDS: u64 = 200;

/// A search gives up after this many runs in which no test has passed.
const HOPELESS_RUNS: u64 = 32;

/// A search gives up if its first runs all lack a verdict.
const UNKNOWN_RUNS: u64 = 3;

/// The threads of a search read it, and each result updates it.
#[derive(Debug)]
pub(super) struct StopRule {
    /// Whether the user has not given a duration either.
    pub(super) has_default_limits: bool,
    is_done: AtomicBool,
    has_minimum: AtomicBool,
}

impl StopRule {
    pub(super) const fn new(has_default_limits: bool) -> Self {
        Self {
            has_default_limits,
            is_done: AtomicBool::new(false),
            has_minimum: AtomicBool::new(false),
        }
    }

    /// Takes the results after each seed, before the experiments on its failures. Those end soon after
    /// the search, so it must be able to end while they run.
    pub(super) fn count(&self, runs: &Summary, summary: &TestSummary) {
        self.has_minimum.store(summary.lists_tests() || runs.seeds >= MIN_SEEDS, Ordering::Relaxed);
    }

    /// Takes the results again after those experiments. A signature `is_excused` if it does not fail
    /// the command.
    pub(super) fn update(
        &self,
        runs: &Summary,
        summary: &TestSummary,
        is_excused: impl Fn(u64) -> bool,
    ) {
        // The queue of single tests has its own limits.
        if summary.lists_tests() {
            return;
        }

        let has_flaky_test = summary.tests.iter().any(|(name, test)| {
            summary.is_flaky(runs, test) && !summary.signatures_of(name).all(&is_excused)
        });
        let limit = if !self.has_default_limits {
            u64::MAX
        } else if has_flaky_test || runs.effects.has_one_schedule() {
            FEW_SEEDS
        } else {
            DEFAULT_SEEDS
        };
        // Neither a known failure nor a warning must end the search for others.
        let has_excused = runs.failures.keys().copied().any(is_excused);
        if runs.seeds >= limit || !has_excused && is_decided(runs, summary) {
            self.is_done.store(true, Ordering::Relaxed);
        }
    }

    /// Whether the search must end, `wall_ns` after its start.
    pub(super) fn is_over(&self, wall_ns: u64) -> bool {
        let is_late = self.has_default_limits && wall_ns >= DEFAULT_DURATION.as_ns();
        self.is_decided() || is_late && self.has_minimum.load(Ordering::Relaxed)
    }

    /// Whether the search needs no further seed.
    pub(super) fn is_decided(&self) -> bool {
        self.is_done.load(Ordering::Relaxed)
    }
}

/// Whether further seeds are unlikely to change what is known about any test.
fn is_decided(runs: &Summary, summary: &TestSummary) -> bool {
    if runs.failed == 0 {
        return runs.passed == 0 && runs.unknown >= UNKNOWN_RUNS;
    }
    summary.tests.values().all(|test| summary.is_flaky(runs, test) || test.failed >= HOPELESS_RUNS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{Run, Searched};

    /// The number of seeds after which the rule ends a search, up to one more than its default
    /// limit.
    fn length(rule: &StopRule, is_excused: bool, run: impl Fn(u64) -> Run) -> u64 {
        let mut searched = Searched::default();
        while !rule.is_decided() && searched.runs.seeds <= DEFAULT_SEEDS {
            searched.add(run(searched.runs.seeds));
            rule.update(&searched.runs, &searched.summary, |_| is_excused);
        }
        searched.runs.seeds
    }

    fn fails_once(seed: u64) -> Run {
        if seed == 3 { Run::new(seed).fails("a") } else { Run::new(seed).passes("a") }
    }

    #[test]
    fn search_ends_once_each_test_is_known_to_be_flaky_or_broken() {
        assert_eq!(length(&StopRule::new(true), false, fails_once), 4);
        let broken = |seed| Run::new(seed).fails("a");
        assert_eq!(length(&StopRule::new(true), false, broken), HOPELESS_RUNS);
    }

    #[test]
    fn flaky_test_shortens_the_search_of_the_others_unless_it_has_a_duration() {
        let run = |seed| fails_once(seed).passes("b");
        assert_eq!(length(&StopRule::new(true), false, run), FEW_SEEDS);
        assert!(length(&StopRule::new(false), false, run) > DEFAULT_SEEDS);
    }

    #[test]
    fn warning_does_not_end_the_search() {
        assert!(length(&StopRule::new(false), true, fails_once) > DEFAULT_SEEDS);
    }

    #[test]
    fn default_duration_waits_for_one_schedule() {
        let rule = StopRule::new(true);
        let mut searched = Searched::default();
        for seed in 0..MIN_SEEDS {
            assert!(!rule.is_over(u64::MAX));
            searched.add(Run::new(seed).passes("a"));
            rule.count(&searched.runs, &searched.summary);
        }
        assert!(rule.is_over(DEFAULT_DURATION.as_ns()));
        assert!(!rule.is_over(0));
    }
}
