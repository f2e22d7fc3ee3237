//! A sweep that looks for flaky tests, and decides by itself when to stop.
//!
//! It cannot stop at the first failure: that does not show whether the test ever passes, and other
//! tests may be flaky too.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::builder::PossibleValue;
use clap::{Arg, ArgMatches, Args as _, Command, ValueEnum};
use protosim_engine::engine::Span;
use protosim_engine::run::CauseClass;

use super::{Class, FailOn, arguments};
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

/// A class of causes as a value of `--fail-on`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FlakyClass(CauseClass);

impl ValueEnum for FlakyClass {
    fn value_variants<'a>() -> &'a [Self] {
        static ALL: LazyLock<Vec<FlakyClass>> =
            LazyLock::new(|| CauseClass::ALL.map(FlakyClass).into());
        &ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.0.name()))
    }
}

impl Class for FlakyClass {
    const FAILING: &'static str = "race,hang";
}

impl FailOn<FlakyClass> {
    /// The classes that are only warnings.
    pub(super) fn tolerated(&self) -> Vec<CauseClass> {
        CauseClass::ALL.into_iter().filter(|class| !self.includes(FlakyClass(*class))).collect()
    }
}

/// The same for a sweep. `None` for an ordinary one, which does not look for causes.
pub(super) fn tolerated(matches: &ArgMatches) -> Option<Vec<CauseClass>> {
    is_requested(matches).then(|| arguments::<FailOn<FlakyClass>>(matches).tolerated())
}

/// Turns the definition of `sweep` into that of a search for flaky tests.
#[must_use]
pub fn flaky_search(sweep: Command) -> Command {
    let duration = format!(
        "Search for up to this long, such as 10m [default: {DEFAULT_DURATION}, or \
         {DEFAULT_SEEDS} schedules of each test]"
    );
    FailOn::<FlakyClass>::augment_args(sweep)
        .arg(Arg::new(MARKER).long(MARKER).hide(true).default_value("true"))
        .mut_arg("seeds", |option| {
            option.help("Give each test exactly these schedules, such as 0..100")
        })
        .mut_arg("max_failures", |option| option.help("Stop after this many failed runs"))
        .mut_arg("duration", |option| option.help(duration))
}

/// Makes a [`flaky_search`] an ordinary sweep if the flag with this ID is given.
#[must_use]
pub fn flaky_search_unless(search: Command, flag: &'static str) -> Command {
    search.mut_arg(MARKER, |marker| marker.default_value_if(flag, "true", None))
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

    /// Takes the results after each seed, and the signatures that do not fail the command.
    pub(super) fn update(&self, summary: &Summary, excused: &Known) {
        self.has_minimum.store(summary.seeds >= MIN_SEEDS, Ordering::Relaxed);
        // The queue of single tests has its own limits.
        if summary.lists_tests() {
            self.has_minimum.store(true, Ordering::Relaxed);
            return;
        }
        // Neither a known failure nor a warning must end the search for others.
        let has_excused = summary.failures.keys().any(|signature| excused.contains_key(signature));
        let limit = if !self.has_default_limits {
            u64::MAX
        } else if has_flaky_test(summary, excused) || summary.effects.has_one_schedule() {
            FEW_SEEDS
        } else {
            DEFAULT_SEEDS
        };
        if summary.seeds >= limit || !has_excused && is_decided(summary) {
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

/// Whether a flaky test fails the command.
fn has_flaky_test(summary: &Summary, excused: &Known) -> bool {
    summary.tests.iter().any(|(name, test)| {
        is_flaky(test, summary)
            && summary.signatures_of(name).any(|signature| !excused.contains_key(&signature))
    })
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
