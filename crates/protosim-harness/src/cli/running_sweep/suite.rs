//! The sweep of a suite whose runner can list its tests: an inventory, and then a search of each.

use std::sync::atomic::Ordering;

use indicatif::ProgressBar;
use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{CalmResult, Omission, Outcome, TestProfile};

use super::{Progress, RunningSweep, Setup};
use crate::cli::flaky_search::{DEFAULT_DURATION, DEFAULT_SEEDS};
use crate::cli::interrupt::is_interrupted;
use crate::cli::seeds::Slice;
use crate::cli::test_history::TestHistory;
use crate::cli::test_search::{SearchState, TestSearch, Timed};
use crate::cli::{CliError, print_diagnostic};
use crate::report::summary::Summary;
use crate::report::test_table;
use crate::search::clock::Stopwatch;
use crate::search::shards::TestSlice;
use crate::search::test_queue::{Budget, Entry, FIRST_SUITE_RUNS, Priority, TestQueue};

/// However slow the inventory is, the default duration leaves this much for the search.
const MIN_SEARCH: Span = Span::from_secs(20);

/// The inventory stops a test that takes more than one in this many seconds of the whole search.
const INVENTORY_SHARE: u64 = 12;

/// What the command line has decided about a suite.
#[derive(Clone, Copy, Debug)]
pub(in crate::cli) struct SuiteSetup {
    pub(in crate::cli) slice: Slice,
    pub(in crate::cli) duration_ns: Option<u64>,
}

/// Whether a run has had only one test.
pub(super) fn is_single(outcome: &Outcome) -> bool {
    outcome.programs.as_ref().is_some_and(|details| details.test.is_some())
}

fn take_inventory(setup: Setup<'_>, suite: SuiteSetup) -> Timed {
    let Setup { system, plan, flaky_search, .. } = setup;
    print_diagnostic("running each test once, to see what it uses");
    let stopwatch = Stopwatch::start();
    let seed = Seed::new(0);
    let scenario = system.draw(seed, &plan.settings.of(seed));
    let mut runner = system.runner();
    let duration_ns = suite.duration_ns.unwrap_or(DEFAULT_DURATION.as_ns());
    let limit = Span::from_ns(duration_ns / INVENTORY_SHARE).max(Span::from_secs(1));
    runner.controls().time_limit = flaky_search.map(|_| limit);
    let inventory = setup.in_time(|| runner.run(&scenario));
    (inventory, stopwatch.ns())
}

impl RunningSweep<'_> {
    pub(in crate::cli) fn search_suite(&mut self, suite: SuiteSetup) -> Result<(), CliError> {
        let setup = self.setup;
        let Setup { system, plan, flaky_search, .. } = setup;
        if self.failures_left == 0 {
            return self.search();
        }
        let (inventory, inventory_ns) = take_inventory(setup, suite);
        if inventory.verdict.is_unfinished() {
            self.unfinished = Some((inventory.seed, inventory_ns));
            self.is_interrupted = is_interrupted();
            self.is_too_short = true;
            self.end_search();
            return Ok(());
        }
        let mut listed = Summary::default();
        listed.add(&inventory, inventory_ns);
        if !listed.lists_tests() {
            // An ordinary sweep reports why no test has run.
            return self.search();
        }
        print_diagnostic(test_table::inventory(&listed, inventory_ns).trim_end());

        // The finding of a test waits for the other tests. Any other one, such as a sanitizer's
        // report, ends the run at once.
        if inventory.findings().any(|finding| finding.test.is_none()) {
            self.missing.push("of any tests after the failure that has ended seed 0".to_owned());
        }

        let Slice { index, total } = suite.slice;
        self.shards.current.tests = Some(TestSlice { index, total });
        let budget = self.budget(suite, inventory_ns);
        self.add(&inventory, inventory_ns, &ProgressBar::hidden());
        let mut history = flaky_search.map(|_| TestHistory::load(system));
        let entries = self.entries(&listed, inventory_ns, suite.slice, &mut history);
        let mut queue = TestQueue::new(entries, budget);
        let has_default_limits = flaky_search.is_some_and(|search| search.has_default_limits);
        if has_default_limits {
            queue.max_runs = DEFAULT_SEEDS;
            queue.max_lone_runs = FIRST_SUITE_RUNS;
        }
        let search = TestSearch::new(system, plan, queue, &inventory, has_default_limits);
        search.state().failures_left = self.failures_left;

        search.state().may_pause = !setup.is_slice;
        self.run_tests(&search);
        search.state().may_pause = false;
        if !search.is_over() {
            self.report_first_flaky_test()?;
            search.state().is_cross_checked |= self.is_cross_checked;
            print_diagnostic("searching for other failures: press Ctrl-C to stop");
            self.run_tests(&search);
        }
        self.end_suite(&search.state(), history);
        Ok(())
    }

    /// The signature of each failure with one line, unless the table or an earlier line has said
    /// that its test fails. A warning has not: the same test, or error, may also have a race.
    pub(super) fn announcements_in_suite(&self, outcome: &Outcome) -> Vec<(u64, String)> {
        let seed = outcome.seed.number();
        let failures = &self.shards.current.summary.failures;
        let lines = outcome.findings().filter_map(|finding| {
            let signature = finding.signature();
            let line = match Summary::test_of(outcome, finding) {
                _ if self.setup.plan.known.contains_key(&signature) => return None,
                Some(test) if seed > 0 && !self.failing_tests.contains(test) => {
                    format!("found: {test} fails with seed {seed}")
                }
                None if !failures.contains_key(&signature) => {
                    format!("found: seed {seed}: {}", finding.message.headline)
                }
                Some(_) | None => return None,
            };
            Some((signature, line))
        });
        lines.collect()
    }

    fn end_suite(&mut self, state: &SearchState, mut history: Option<TestHistory>) {
        let entries = state.queue.entries();
        if let Some(history) = &mut history {
            self.directory.warn(history.save(&entries));
        }
        self.is_interrupted = is_interrupted();
        self.is_cross_checked |= state.is_cross_checked;
        self.note_omissions(entries);
        for outcome in std::mem::take(&mut self.deferred) {
            if self.is_shortest(&outcome) {
                self.save_failures(&outcome);
            }
        }
        self.save();
        // Any search that ends on time cuts off some run.
        let shard = &self.shards.current;
        self.unfinished =
            state.unfinished.filter(|(_, ns)| shard.summary.looks_stuck(*ns, shard.wall_ns));
        self.end_search();
    }

    fn budget(&self, suite: SuiteSetup, inventory_ns: u64) -> Budget {
        let Setup { plan, flaky_search, paused_ns, .. } = self.setup;
        if flaky_search.is_none() {
            return Budget::Schedules(plan.seeds.start..plan.seeds.end.min(TestProfile::SEEDS));
        }
        let duration_ns = suite.duration_ns.unwrap_or_else(|| {
            let extended_ns = DEFAULT_DURATION.as_ns().max(inventory_ns + MIN_SEARCH.as_ns());
            paused_ns.fetch_add(extended_ns - DEFAULT_DURATION.as_ns(), Ordering::Relaxed);
            extended_ns
        });
        Budget::Time(duration_ns.saturating_sub(inventory_ns).saturating_mul(plan.jobs as u64))
    }

    /// The tests of this slice. The first slice also has the whole suite, unless that cannot end.
    fn entries(
        &mut self,
        listed: &Summary,
        inventory_ns: u64,
        slice: Slice,
        history: &mut Option<TestHistory>,
    ) -> Vec<Entry> {
        let first = self.setup.plan.seeds.start;
        let mut entry = |name, profile, next| match history {
            Some(history) => history.entry(name, profile),
            None => Entry::new(name, profile, Priority::Normal, next),
        };
        let mut entries = Vec::new();
        for (name, test) in &mut self.shards.current.summary.tests {
            let Some(profile) = listed.tests.get(name).and_then(|test| test.profile.clone()) else {
                continue;
            };
            if profile.first_seed / TestProfile::SEEDS % slice.total == slice.index - 1 {
                entries.push(entry(Some(name.clone()), profile, first));
            } else if profile.needs_search() {
                test.omission = Some(Omission::OtherSlice);
            }
        }
        let profiles = listed.tests.values().filter_map(|test| test.profile.as_ref());
        let (stopped, others): (Vec<_>, Vec<_>) =
            profiles.partition(|profile| profile.result == CalmResult::Stopped);
        let can_end =
            stopped.is_empty() || self.setup.system.omits_costly_tests && !others.is_empty();
        if slice.index == 1 && can_end {
            let wall_ms = if stopped.is_empty() {
                inventory_ns / 1_000_000
            } else {
                others.iter().map(|profile| profile.wall_ms).sum()
            };
            let whole = TestProfile { wall_ms, ..TestProfile::default() };
            entries.push(entry(None, whole, first.max(1)));
        }
        entries
    }

    fn run_tests(&mut self, search: &TestSearch<'_>) {
        let setup = self.setup;
        let mut progress = Progress::new(self.shards.current.summary.seeds, None);
        setup.in_time(|| {
            search.run(&mut |(outcome, wall_ns)| {
                let failing = self.add(outcome, *wall_ns, &progress.bar);
                progress.advance(self.shards.current.summary.failed);
                failing
            });
        });
    }

    fn report_first_flaky_test(&mut self) -> Result<(), CliError> {
        let all = self.shards.results().summary();
        let mut flaky = all.clone();
        flaky.failures.retain(|signature, failures| {
            // Any other failure of the whole suite has no files yet.
            let is_saved =
                failures[0].seed.number() >= TestProfile::SEEDS || failures[0].cause.is_some();
            is_saved && !all.is_persistent(*signature)
        });
        // The report will refer to these files.
        self.written.clear();
        self.report_early(&flaky)
    }

    fn note_omissions(&mut self, entries: Vec<Entry>) {
        let tests = &mut self.shards.current.summary.tests;
        let mut lacks_time = false;
        for Entry { name, omission, .. } in entries {
            let Some(test) = name.and_then(|name| tests.get_mut(&name)) else { continue };
            lacks_time |= omission.as_ref().is_some_and(|why| *why != Omission::NeedsOthers);
            test.omission = omission;
        }
        self.is_too_short |= lacks_time && tests.values().all(|test| test.schedules == 0);
    }

    pub(super) fn defer(&mut self, outcome: &Outcome) {
        if self.is_shortest(outcome) {
            self.deferred.push(outcome.clone());
        }
    }

    /// Whether no other run shows one of its findings better.
    fn is_shortest(&self, outcome: &Outcome) -> bool {
        let failures = &self.shards.current.summary.failures;
        outcome.findings().any(|finding| failures[&finding.signature()][0].seed == outcome.seed)
    }
}
