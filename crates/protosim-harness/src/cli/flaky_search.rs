//! A sweep that looks for flaky tests, and decides by itself when to stop.
//!
//! It cannot stop at the first failure: that does not show whether the test ever passes, and other
//! tests may be flaky too.

use std::sync::atomic::{AtomicBool, Ordering};

use clap::{Arg, ArgMatches, Command};
use protosim_engine::engine::Span;

use crate::report::flakiness::is_flaky;
use crate::report::summary::{Known, Summary};

/// The hidden option that marks such a sweep.
const MARKER: &str = "flaky-search";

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

/// Turns the definition of `sweep` into that of a search for flaky tests.
#[must_use]
pub fn flaky_search(sweep: Command) -> Command {
    let duration = format!(
        "Search for up to this long, such as 10m [default: {DEFAULT_DURATION}, or \
         {DEFAULT_SEEDS} schedules of each test]"
    );
    sweep
        .arg(Arg::new(MARKER).long(MARKER).hide(true).default_value("true"))
        .mut_arg("seeds", |option| {
            option.help("Give each test exactly these schedules, such as 0..100")
        })
        .mut_arg("max_failures", |option| option.help("Stop after this many failed runs"))
        .mut_arg("duration", |option| option.help(duration))
}

/// Whether these are the arguments of such a search.
pub(super) fn is_requested(matches: &ArgMatches) -> bool {
    matches.try_contains_id(MARKER).unwrap_or(false)
}

#[derive(Debug)]
pub(super) struct FlakySearch {
    pub(super) has_default_limits: bool,
    is_done: AtomicBool,
    has_minimum: AtomicBool,
}

impl FlakySearch {
    /// `None` for an ordinary sweep, and if the user has chosen the seeds.
    pub(super) fn read(matches: &ArgMatches) -> Option<Self> {
        if !is_requested(matches) || matches.contains_id("seeds") {
            return None;
        }
        let has_default_limits = !matches.contains_id("duration");
        Some(Self {
            has_default_limits,
            is_done: AtomicBool::new(false),
            has_minimum: AtomicBool::new(false),
        })
    }

    /// Takes the results after each seed.
    pub(super) fn update(&self, summary: &Summary, known: &Known) {
        self.has_minimum.store(summary.seeds >= MIN_SEEDS, Ordering::Relaxed);
        // The queue of single tests has its own limits.
        if summary.lists_tests() {
            self.has_minimum.store(true, Ordering::Relaxed);
            return;
        }
        // A known failure must not end the search for new ones.
        let has_known_failure =
            summary.failures.keys().any(|signature| known.contains_key(signature));
        let has_finding = !has_known_failure && has_flaky_test(summary);
        let limit = if !self.has_default_limits {
            u64::MAX
        } else if has_finding || summary.effects.has_one_schedule() {
            FEW_SEEDS
        } else {
            DEFAULT_SEEDS
        };
        if summary.seeds >= limit || !has_known_failure && is_decided(summary) {
            self.is_done.store(true, Ordering::Relaxed);
        }
    }

    /// Whether the search must end, `wall_ns` after its start.
    pub(super) fn is_over(&self, wall_ns: u64) -> bool {
        let is_late = self.has_default_limits && wall_ns >= DEFAULT_DURATION.as_ns();
        self.is_decided() || is_late && self.has_minimum.load(Ordering::Relaxed)
    }

    /// Whether it needs no further seed.
    pub(super) fn is_decided(&self) -> bool {
        self.is_done.load(Ordering::Relaxed)
    }
}

/// Whether any test is flaky.
fn has_flaky_test(summary: &Summary) -> bool {
    summary.tests.values().any(|test| is_flaky(test, summary))
}

/// Whether further seeds are unlikely to change what is known about any test.
fn is_decided(summary: &Summary) -> bool {
    if summary.failed == 0 {
        return summary.passed == 0 && summary.unknown >= UNKNOWN_RUNS;
    }
    if summary.tests.is_empty() {
        return true;
    }
    summary.tests.values().all(|test| is_flaky(test, summary) || test.failed >= HOPELESS_RUNS)
}
