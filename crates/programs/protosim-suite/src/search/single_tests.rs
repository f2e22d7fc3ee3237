//! The search of a suite whose runner can list its tests: an inventory, and then a search of each.

use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::property_names::TEST;
use protosim_cluster::suite::{CalmResult, Inventory, Omission, TestProfile, is_seed_of_batch};
use protosim_engine::engine::Span;
use protosim_engine::run::{Outcome, Purpose, Runs};
use protosim_harness::cli::interrupt::is_interrupted;
use protosim_harness::cli::{CliError, Progress, Setup, Slice, deadline, print_diagnostic};
use protosim_harness::search::clock::Stopwatch;

use super::Search;
use super::stop_rule::{DEFAULT_DURATION, DEFAULT_SEEDS};
use super::turns::{SearchState, TestSearch, Timed};
use crate::changes::Changes;
use crate::history::TestHistory;
use crate::queue::{Budget, Entry, FIRST_SUITE_RUNS, Priority, TestQueue};
use crate::{inventory, report};

/// However slow the inventory is, the default duration leaves this much for the search.
const MIN_SEARCH: Span = Span::from_secs(20);

/// The inventory stops a test that takes more than one in this many seconds of the whole search.
const INVENTORY_SHARE: u64 = 12;

/// Runs seed 0. Returns its outcome, and the tests that it has found.
pub(super) fn take_inventory(setup: Setup<'_>, cluster: &Arc<Cluster>) -> (Timed, Inventory) {
    print_diagnostic("running each test once, to see what it uses");
    let stopwatch = Stopwatch::start();
    let duration_ns = setup.args.search.duration.unwrap_or(DEFAULT_DURATION.as_ns());
    let limit = Span::from_ns(duration_ns / INVENTORY_SHARE).max(Span::from_secs(1));
    // With `--seeds`, each test gets its schedules whatever they cost.
    let limit = setup.args.seeds.is_none().then_some(limit);
    let (outcome, inventory) = setup.in_time(|| inventory::take(cluster, limit, Purpose::Search));
    ((outcome, stopwatch.ns()), inventory)
}

impl Search<'_> {
    /// Ends a search whose time has run out during the inventory.
    pub(super) fn end_in_inventory(&mut self, outcome: &Outcome, wall_ns: u64) {
        let context = &mut self.recorder.context;
        context.unfinished = Some((outcome.seed, wall_ns));
        context.is_interrupted = is_interrupted();
        context.is_too_short = true;
        self.recorder.end_search();
    }

    /// Searches the tests that the `first_run` has listed. If their runner `can_reorder` them, it
    /// can also run the whole suite without its costly tests.
    pub(super) fn search_single_tests(
        &mut self,
        cluster: &Arc<Cluster>,
        first_run: &Timed,
        can_reorder: bool,
    ) -> Result<(), CliError> {
        let Setup { system, plan, args, .. } = self.recorder.setup;
        let (ref outcome, inventory_ns) = *first_run;
        print_diagnostic(report::inventory_table(self.inventory, inventory_ns).trim_end());
        // The finding of a test waits for the other tests. Any other one, such as a sanitizer's
        // report, ends the run at once.
        if outcome.findings().any(|finding| finding.property != TEST) {
            let missing = "of any tests after the failure that has ended seed 0";
            self.recorder.context.missing.push(missing.to_owned());
        }

        let slice = args.partition.unwrap_or(Slice { index: 1, total: 1 });
        self.recorder.set_share(slice);
        let budget = self.budget(inventory_ns);
        self.add(outcome, inventory_ns, &Progress::hidden());

        let mut history =
            self.rule.map(|_| TestHistory::load(system, Changes::of_current_directory()));
        let mut entries = self.entries_of_tests(slice, &mut history);
        for entry in &mut entries {
            entry.fits_batch &= !cluster.config.is_hostile_to(&entry.profile);
        }
        if slice.index == 1
            && let Some(whole) = whole_suite(self.inventory, inventory_ns, can_reorder)
        {
            entries.push(self.entry(None, whole, &mut history));
        }
        let mut queue =
            TestQueue::new(entries, budget, can_reorder && cluster.config.load.boots_runner);
        queue.threads = plan.jobs as u64;
        queue.boot_ns = self.boot_ns;
        let has_default_limits = self.rule.is_some_and(|rule| rule.has_default_limits);
        if has_default_limits {
            queue.max_runs = DEFAULT_SEEDS;
            queue.max_lone_runs = FIRST_SUITE_RUNS;
        }
        let search = TestSearch::new(system, cluster, plan, queue, outcome, has_default_limits);
        search.state().postpones_margins =
            args.seeds.is_none() && self.recorder.extension.tolerates_margins();
        search.state().failures_left = self.recorder.failures_left;

        search.state().may_pause = args.partition.is_none();
        self.run_tests(&search);
        search.state().may_pause = false;
        if !search.is_over() {
            self.report_first_flaky_test()?;
            search.state().is_cross_checked |= self.recorder.is_cross_checked;
            print_diagnostic("searching for other failures: press Ctrl-C to stop");
            self.run_tests(&search);
        }
        self.follow_last_leads(&search);
        search.state().leave_margins_to_next_search();
        self.end_suite(&search.state(), history);
        Ok(())
    }

    fn budget(&self, inventory_ns: u64) -> Budget {
        let Setup { plan, args, clock, .. } = self.recorder.setup;
        if let Some(seeds) = &args.seeds {
            return Budget::Schedules(seeds.start..seeds.end.min(TestProfile::SEEDS));
        }
        let duration_ns = args.search.duration.unwrap_or_else(|| {
            let extended_ns = DEFAULT_DURATION.as_ns().max(inventory_ns + MIN_SEARCH.as_ns());
            clock.exclude(extended_ns - DEFAULT_DURATION.as_ns());
            extended_ns
        });
        Budget::Time(duration_ns.saturating_sub(inventory_ns).saturating_mul(plan.jobs as u64))
    }

    /// The entries for the tests of this slice, by their names. The summary learns of the others.
    fn entries_of_tests(&mut self, slice: Slice, history: &mut Option<TestHistory>) -> Vec<Entry> {
        let mut tests = self.inventory.tests.clone();
        tests.sort();
        let mut entries = Vec::new();
        let mut pairs = Vec::new();
        for (name, profile) in tests {
            if profile.first_seed / TestProfile::SEEDS % slice.total == slice.index - 1 {
                let neighbors = self.inventory.neighbors.get(&name).map_or(0, Vec::len);
                let skipped = self.recorder.setup.plan.seeds.start.saturating_sub(1);
                let pair = |index| Entry::of_pair(name.clone(), profile.clone(), index, skipped);
                pairs.extend((0..neighbors).map(pair));
                entries.push(self.entry(Some(name), profile, history));
            } else if profile.needs_search() {
                let test = self.recorder.extension.summary.tests.entry(name).or_default();
                test.omission = Some(Omission::OtherSlice);
            }
        }
        entries.append(&mut pairs);
        entries
    }

    /// The entry for a test, or without a `name` for the whole suite.
    fn entry(
        &self,
        name: Option<String>,
        profile: TestProfile,
        history: &mut Option<TestHistory>,
    ) -> Entry {
        if let Some(history) = history {
            return history.entry(name, profile);
        }
        let first = self.recorder.setup.plan.seeds.start;
        // Seed 0 of the whole suite was the inventory.
        let next = if name.is_some() { first } else { first.max(1) };
        Entry::new(name, profile, Priority::Normal, next)
    }

    fn run_tests(&mut self, search: &TestSearch<'_>) {
        let setup = self.recorder.setup;
        setup.in_time(|| self.run_until(search, setup.plan.is_over, &|| true));
    }

    /// Repeats the failures of the last batches. That shares the overtime of the experiments.
    fn follow_last_leads(&mut self, search: &TestSearch<'_>) {
        let cancellation = &self.recorder.setup.system.cancellation;
        let overtime = Arc::clone(&self.experiments.overtime);
        let is_too_late = || overtime.is_over() || is_interrupted();
        deadline::enforce(cancellation, Runs::Search, &is_too_late, || {
            self.run_until(search, &is_too_late, &|| overtime.has_time_to_begin());
        });
        for lead in &search.state().leads {
            cancellation.add_suspicion(lead.suspicion());
        }
    }

    fn run_until(
        &mut self,
        search: &TestSearch<'_>,
        is_too_late: &(dyn Fn() -> bool + Sync),
        has_time_for_margin: &(dyn Fn() -> bool + Sync),
    ) {
        let mut progress = self.recorder.progress();
        search.run(is_too_late, has_time_for_margin, &mut |(outcome, wall_ns)| {
            let failing = self.add(outcome, *wall_ns, &progress);
            progress.advance(self.recorder.summary().failed);
            failing
        });
    }

    fn report_first_flaky_test(&mut self) -> Result<(), CliError> {
        let mut flaky = self.recorder.summary_for_report();
        let summary = &self.recorder.extension.summary;
        flaky.failures.retain(|signature, failures| {
            // Any other failure of the whole suite has no files yet.
            let seed = failures[0].seed;
            let is_saved = seed.number() >= TestProfile::SEEDS && !is_seed_of_batch(seed)
                || summary.cause(*signature).is_some();
            is_saved && !summary.is_persistent(self.recorder.summary(), *signature)
        });
        self.recorder.report_early(&flaky)
    }

    fn end_suite(&mut self, state: &SearchState, mut history: Option<TestHistory>) {
        let entries = state.queue.entries();
        if let Some(history) = &mut history {
            self.recorder.directory.warn(history.save(&entries));
        }
        self.recorder.context.is_interrupted = is_interrupted();
        self.recorder.is_cross_checked |= state.is_cross_checked;
        self.note_omissions(entries);
        let summary = &mut self.recorder.extension.summary;
        summary.unrepeated.extend(state.unrepeated.iter().cloned());
        for margin in state.margins.waiting() {
            let is_same = |reported| margin.signature.is_none_or(|own| own == reported);
            if !summary.signatures_of(&margin.test).any(is_same) {
                summary.probable_margins.insert(margin.test.clone());
            }
        }
        let (searched, total) = state.queue.pairs();
        summary.pairs.searched += searched as u64;
        summary.pairs.total += total as u64;
        for outcome in std::mem::take(&mut self.deferred) {
            if self.is_best_example(&outcome) {
                self.save_failures(&outcome);
            }
        }
        self.recorder.save();
        // Any search that ends on time cuts off some run.
        self.recorder.context.unfinished =
            state.unfinished.filter(|(_, run_ns)| self.recorder.looks_stuck(*run_ns));
        self.recorder.end_search();
    }

    fn note_omissions(&mut self, entries: Vec<Entry>) {
        let tests = &mut self.recorder.extension.summary.tests;
        let mut lacks_time = false;
        for Entry { name, omission, .. } in entries {
            let Some(test) = name.and_then(|name| tests.get_mut(&name)) else { continue };
            lacks_time |= omission.as_ref().is_some_and(|why| *why != Omission::NeedsOthers);
            test.omission = omission;
        }
        self.recorder.context.is_too_short |=
            lacks_time && tests.values().all(|test| test.schedules == 0);
    }
}

/// The profile for the runs of the whole suite. `None` if they cannot end, because of a costly
/// test.
fn whole_suite(inventory: &Inventory, inventory_ns: u64, can_reorder: bool) -> Option<TestProfile> {
    let profiles = inventory.tests.iter().map(|(_, profile)| profile);
    let (stopped, others): (Vec<_>, Vec<_>) =
        profiles.partition(|profile| profile.result == CalmResult::Stopped);
    let wall_ms = if stopped.is_empty() {
        inventory_ns / 1_000_000
    } else if can_reorder && !others.is_empty() {
        others.iter().map(|profile| profile.wall_ms).sum()
    } else {
        return None;
    };
    Some(TestProfile { wall_ms, ..TestProfile::default() })
}
