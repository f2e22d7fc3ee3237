//! A sweep that writes its results and failures while it runs, so that they survive a kill.
//!
//! Results are saved every few seconds as a *shard*, from which a killed sweep can resume. Failures
//! are grouped by their signature, and only the shortest runs of each group keep their files.
//!
//! If runs are costly, the search pauses at its first failure, so that the user can read the report
//! while it goes on.

mod suite;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::ProgressBar;
use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{
    Costs, Finding, FindingKind, HostChanges, Outcome, Purpose, Runs, Verdict,
};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

pub(super) use self::suite::SuiteSetup;
use super::causes::Causes;
use super::conclusion::{Conclusion, ConclusionArgs};
use super::cpu_time::cpu_ns;
use super::directory::Directory;
use super::flaky_search::FlakySearch;
use super::hashes::OtherProcess;
use super::interrupt::is_interrupted;
use super::options::Destination;
use super::progress::Progress;
use super::resume::Shards;
use super::seeds::seed_count;
use super::{CliError, accounting, deadline, print_diagnostic};
use crate::explain::Explanation;
use crate::report::causes;
use crate::report::json::FindingRecord;
use crate::report::summary::{Failure, Known, Summary};
use crate::report::text::SweepContext;
use crate::search::artefacts::{self, FAILURES, SHRUNK};
use crate::search::clock::Stopwatch;
use crate::search::regressions;
use crate::search::report::{Launcher as _, Report};
use crate::search::shards::{RESULTS, Shard, build_of, build_of_run};
use crate::search::sweep::{Judge, SweepPlan, is_discarded, run_again, sweep};
use crate::search::thread_meter::ThreadMeter;

/// How often to write the results. A killed sweep loses no more than this.
const SAVE_INTERVAL: Span = Span::from_secs(2);

/// Further warnings appear only in the summary.
const WARNINGS_ANNOUNCED: usize = 3;

/// What the command line has decided.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Setup<'a> {
    pub(super) system: &'a System,
    pub(super) plan: &'a SweepPlan<'a>,
    /// The time that does not count towards the duration of the plan.
    pub(super) paused_ns: &'a AtomicU64,
    pub(super) conclusion: &'a ConclusionArgs,
    /// Its known failures and its tolerated classes.
    pub(super) context: &'a SweepContext,
    pub(super) flaky_search: Option<&'a FlakySearch>,
    /// Whether failures get the experiments that find the causes of flaky tests.
    pub(super) finds_causes: bool,
    /// Whether the end of the seeds is one that the user expects to reach.
    pub(super) has_last_seed: bool,
    pub(super) is_slice: bool,
    pub(super) begins_with_inventory: bool,
}

impl Setup<'_> {
    /// Does `work`, whose runs end with the duration of the sweep.
    fn in_time<T>(&self, work: impl FnOnce() -> T) -> T {
        deadline::enforce(&self.system.cancellation, Runs::Search, self.plan.is_over, work)
    }

    /// Whether the duration or Ctrl-C has ended the sweep, rather than its results.
    fn is_out_of_time(&self) -> bool {
        (self.plan.is_over)() && !self.flaky_search.is_some_and(FlakySearch::is_decided)
    }

    /// Identifies the build, unless the first seed of this process will.
    fn build(&self, is_resumed: bool) -> String {
        let Self { system, plan, .. } = self;
        if !system.has_costly_runs() {
            return build_of(system);
        }
        if plan.seeds.start == 0 && !is_resumed || self.begins_with_inventory {
            return String::new();
        }
        self.in_time(|| {
            let seed = Seed::new(0);
            let scenario = system.draw(seed, &plan.settings.of(seed));
            build_of_run(&system.for_purpose(Purpose::Repeat).runner().run(&scenario))
        })
    }
}

pub(super) struct RunningSweep<'a> {
    setup: Setup<'a>,
    shards: Shards,
    directory: Directory,
    /// The directories of failures that the sweep removes when it has shorter ones.
    written: BTreeSet<PathBuf>,
    /// Failures of a whole suite. Their files wait, because a single test may replace them.
    deferred: Vec<Outcome>,
    causes: Causes,
    /// The signatures that were a warning when their first cause was found.
    warnings: BTreeSet<u64>,
    /// How many more seeds may fail.
    failures_left: u64,
    /// The tests that have failed the command.
    failing_tests: BTreeSet<String>,
    /// The first new failure, until another process has replayed it.
    unchecked: Option<Outcome>,
    is_cross_checked: bool,
    /// A seed whose second run differed from the first one.
    nondeterministic: Option<Seed>,
    unfinished: Option<(Seed, u64)>,
    /// The findings that were reported during the search.
    reported: Vec<FindingRecord>,
    /// Whether Ctrl-C has cost the sweep any seeds.
    is_interrupted: bool,
    is_too_short: bool,
    /// What it could not plan, in the form of [`SweepContext::missing`].
    missing: Vec<String>,
    since_save: Stopwatch,
    /// The CPU time of this process at the last save.
    saved_cpu_ns: u64,
    /// What earlier processes have spent on the current shard.
    resumed_costs: Costs,
}

impl<'a> RunningSweep<'a> {
    /// A sweep over the seeds of the plan, which are a slice of `whole`.
    pub(super) fn new(
        setup: Setup<'a>,
        destination: &Destination,
        whole: Range<u64>,
    ) -> Result<Self, CliError> {
        let resumed = destination.saved_state.as_deref().and_then(Path::parent);
        let shard = Shard {
            build: setup.build(resumed.is_some()),
            settings: setup.plan.settings,
            seeds: setup.plan.seeds.clone(),
            whole,
            ..Shard::default()
        };
        // A killed process may have written failures after its last results.
        let written = resumed.iter().flat_map(|path| artefacts::entries(&path.join(FAILURES)));
        let shards = Shards::new(shard, resumed)?;
        Ok(Self {
            setup,
            resumed_costs: shards.current.costs.clone(),
            shards,
            directory: Directory::create(setup.system, destination.directory.as_deref(), "sweep"),
            written: written.collect(),
            failures_left: setup.plan.failures_max,
            deferred: Vec::new(),
            causes: Causes::new(setup.conclusion.shrink_limit),
            warnings: BTreeSet::new(),
            failing_tests: BTreeSet::new(),
            unchecked: None,
            is_cross_checked: false,
            nondeterministic: None,
            unfinished: None,
            reported: Vec::new(),
            is_interrupted: false,
            is_too_short: false,
            missing: Vec::new(),
            since_save: Stopwatch::start(),
            saved_cpu_ns: 0,
        })
    }

    pub(super) fn replay_regressions(&mut self, scenarios: Option<&[(PathBuf, Scenario)]>) {
        let Setup { system, plan, .. } = self.setup;
        self.shards.current.regressions = None;
        let Some(scenarios) = scenarios else { return };
        let mut results =
            self.setup.in_time(|| regressions::replay(scenarios, system, plan.jobs, plan.judge));
        self.is_too_short = system.has_costly_runs() && (plan.is_over)();
        if self.is_too_short || system.host_changes().stop_reason().is_some() {
            // The regressions that have lost their verdicts have neither failed nor passed.
            results.unmet.retain(|unmet| unmet.exit_code != Verdict::UNKNOWN);
            if results.unmet.is_empty() {
                return;
            }
        }
        if !results.unmet.is_empty() {
            print_diagnostic(&format!("regressions: {}", results.text()));
            self.failures_left = self.failures_left.saturating_sub(results.unmet.len() as u64);
        }
        self.shards.current.regressions = Some(results);
    }

    /// Runs the seeds, and compares some of them with another process.
    pub(super) fn search(&mut self) -> Result<(), CliError> {
        let Setup { system, plan, is_slice, .. } = self.setup;
        self.remove_unlisted();
        // A sweep that is killed at once can be resumed too.
        self.save();

        let first_seed = self.remaining_seeds().start;
        let other = OtherProcess::for_sweep(system, plan.settings, &self.remaining_seeds());
        let judge = |outcome| other.compare(outcome);
        if let Some(first) = self.run(&judge, system.has_costly_runs() && !is_slice) {
            let was_over = self.is_over();
            self.shards.current.is_finished = was_over && !self.is_interrupted;
            self.report_early(&first)?;
            self.is_interrupted |= !was_over && is_interrupted();
            if !was_over && !self.is_over() {
                print_diagnostic("searching for other failures: press Ctrl-C to stop");
                self.run(&judge, false);
            }
        }
        self.is_cross_checked |= other.has_run();
        let has_nothing_new = self.remaining_seeds().start == first_seed
            || self.shards.current.summary.has_tested_nothing();
        // The time can also run out between two seeds, which leaves none unfinished.
        let is_cut_off = self.setup.is_out_of_time() && !self.remaining_seeds().is_empty();
        self.is_too_short |= system.has_costly_runs() && is_cut_off && has_nothing_new;
        self.end_search();
        Ok(())
    }

    const fn remaining_seeds(&self) -> Range<u64> {
        self.shards.current.done().end..self.setup.plan.seeds.end
    }

    fn is_over(&self) -> bool {
        self.failures_left == 0 || self.remaining_seeds().is_empty() || (self.setup.plan.is_over)()
    }

    /// Runs the remaining seeds. If it `may_pause`, it begins none after a failure that is worth a
    /// report. It then returns the results up to that seed, which do not depend on the threads.
    fn run(&mut self, judge: Judge<'_>, may_pause: bool) -> Option<Summary> {
        let setup = self.setup;
        let paused_at = OnceLock::new();
        // Whether a seed counts as a failure may depend on its cause, which the sweep does not
        // know.
        let counts_failures = setup.finds_causes && self.failures_left > 0;
        let failures_left = AtomicU64::new(self.failures_left);
        let has_enough = || failures_left.load(Ordering::Relaxed) == 0;
        let plan = SweepPlan {
            seeds: self.remaining_seeds(),
            failures_max: if counts_failures { u64::MAX } else { self.failures_left },
            is_over: &|| paused_at.get().is_some() || has_enough() || (setup.plan.is_over)(),
            judge,
            ..*setup.plan
        };
        let shard = &self.shards.current;
        let total = if setup.has_last_seed { seed_count(&shard.seeds) } else { None };
        let mut progress = Progress::new(shard.summary.seeds, total);
        let mut take = |outcome: Outcome, wall_ns| {
            // A resumed sweep runs this seed again.
            if is_discarded(setup.system, &outcome) {
                return;
            }
            let failing = self.add(&outcome, wall_ns, &progress.bar);
            if counts_failures && !failing.is_empty() && !has_enough() {
                failures_left.fetch_sub(1, Ordering::Relaxed);
            }
            progress.advance(self.shards.current.summary.failed);
            if may_pause && paused_at.get().is_none() && self.deserves_report() {
                paused_at.get_or_init(|| self.shards.results().summary());
                // The report will refer to these files.
                self.written.clear();
            }
        };
        let swept = setup.in_time(|| sweep(setup.system, &plan, &mut take));

        let uncounted = if counts_failures { 0 } else { swept.failures };
        self.failures_left = failures_left.load(Ordering::Relaxed).saturating_sub(uncounted);
        self.is_interrupted = is_interrupted();
        if !setup.flaky_search.is_some_and(FlakySearch::is_decided) {
            self.unfinished = swept.unfinished;
        }
        paused_at.into_inner()
    }

    /// Adds a seed to the results. Returns those of its signatures that fail the command.
    fn add(&mut self, outcome: &Outcome, wall_ns: u64, bar: &ProgressBar) -> BTreeSet<u64> {
        let mut news = if self.shards.current.tests.is_some() {
            self.announcements_in_suite(outcome)
        } else {
            Vec::from_iter(self.announcement(outcome, self.setup.plan.known))
        };
        let shard = &mut self.shards.current;
        if shard.build.is_empty() && outcome.seed.number() == 0 {
            shard.build = build_of_run(outcome);
        }
        shard.summary.add(outcome, wall_ns);
        // No cause excuses a crash, so its announcement need not wait for the experiments.
        let is_crash = outcome.findings().all(|finding| finding.kind == FindingKind::Panic);
        if is_crash && let Some((_, news)) = news.first() {
            bar.suspend(|| print_diagnostic(news));
        }
        if self.setup.finds_causes {
            self.find_causes(outcome, wall_ns, bar);
        }

        let shard = &self.shards.current;
        let mut failing = outcome.signatures();
        failing.retain(|signature| !self.is_excused(*signature));
        for finding in outcome.findings().filter(|found| failing.contains(&found.signature())) {
            self.failing_tests.extend(Summary::test_of(outcome, finding).cloned());
        }
        if let Some(search) = self.setup.flaky_search {
            search.update(&shard.summary, &self.setup.context.excused(&shard.summary));
        }
        let is_whole_suite = shard.tests.is_some() && !suite::is_single(outcome);
        news.retain(|(signature, _)| failing.contains(signature));
        if let Some((_, news)) = news.first() {
            if !is_crash {
                bar.suspend(|| print_diagnostic(news));
            }
            if self.reported.is_empty() && !is_whole_suite {
                self.unchecked.get_or_insert_with(|| outcome.clone());
            }
        }
        if is_whole_suite {
            self.defer(outcome);
        } else {
            self.save_failures(outcome);
        }
        if !news.is_empty() || self.since_save.ns() >= SAVE_INTERVAL.as_ns() {
            self.save();
        }
        failing
    }

    fn is_excused(&self, signature: u64) -> bool {
        let SweepContext { known, tolerated, .. } = self.setup.context;
        known.contains_key(&signature)
            || self.shards.current.summary.is_warning(signature, tolerated)
    }

    /// Adds the causes that experiments can find after this run, and saves their scenarios.
    fn find_causes(&mut self, outcome: &Outcome, wall_ns: u64, bar: &ProgressBar) {
        let Setup { system, plan, .. } = self.setup;
        let _meter = ThreadMeter::start(system, Purpose::Explain);
        self.causes.add(plan, &self.shards.current.summary, outcome, wall_ns);
        while let Some((failure, scenario)) =
            self.causes.find_next(system, plan, &mut self.shards.current.summary)
        {
            let signature = failure.finding.signature();
            let is_warning = self.is_excused(signature);
            let is_early = is_warning
                && self.warnings.insert(signature)
                && self.warnings.len() <= WARNINGS_ANNOUNCED;
            if is_early || self.setup.context.is_verbose {
                let label = if is_warning { "warning" } else { "cause" };
                let text = causes::description(&self.shards.current.summary, signature);
                bar.suspend(|| print_diagnostic(&format!("{label}: {text}")));
            }
            // The files take two more runs, which may be of the whole suite.
            if !is_warning || !self.causes.is_late(plan) {
                self.save_reduced(&failure, scenario);
            }
        }
    }

    /// Writes the files of a failure with a cause. Its scenario is the one that the experiments
    /// have left.
    fn save_reduced(&mut self, failure: &Failure, scenario: Scenario) {
        let mut runner = self.setup.system.for_purpose(Purpose::Explain).runner();
        runner.controls().defers_evidence = true;
        let outcome = runner.run(&scenario);
        if let Some(outcome) = outcome.led_by(|found| found.is_form_of(&failure.finding)) {
            self.save_failure(scenario, outcome);
        }
    }

    /// Whether there is a new failure, other than a test that may be broken rather than flaky.
    fn deserves_report(&self) -> bool {
        let shard = &self.shards.current;
        let mut new = shard.summary.failures.keys().filter(|found| !self.is_excused(**found));
        shard.done().end >= self.setup.plan.runs_up_to
            && new.any(|found| !shard.summary.is_persistent(*found))
    }

    fn report_early(&mut self, summary: &Summary) -> Result<(), CliError> {
        self.save();
        let reported = self.conclusion().explain_all(summary, self.setup.context, Vec::new())?;
        self.setup.paused_ns.fetch_add(self.since_save.ns(), Ordering::Relaxed);
        self.check_first_failure(&reported);
        self.reported = reported;
        // The times of a shard are those of its seeds.
        self.since_save = Stopwatch::start();
        self.saved_cpu_ns = cpu_ns().unwrap_or_default();
        Ok(())
    }

    fn end_search(&mut self) {
        let Setup { system, plan, flaky_search, .. } = self.setup;
        system.check_host();
        let changes = system.host_changes();
        if changes.exposed.is_empty()
            && let Some(sentence) = HostChanges::sentence(&changes.hidden)
        {
            print_diagnostic(&format!(
                "note: {sentence} during the sweep. All runs saw the earlier state"
            ));
        }
        self.save();
        let shard = &mut self.shards.current;
        let is_stuck =
            self.unfinished.is_some_and(|(_, ns)| shard.summary.looks_stuck(ns, shard.wall_ns));
        let is_stopped = self.is_interrupted || self.is_too_short || !changes.exposed.is_empty();
        // `merge` passes only if each shard is finished.
        shard.is_finished = !is_stopped && !is_stuck && self.missing.is_empty();
        self.write_results();
        match self.shards.current.done() {
            _ if flaky_search.is_some() || self.shards.current.tests.is_some() => {}
            done if done.end == plan.seeds.end => {}
            done if done.is_empty() && is_stopped => {}
            done if done.is_empty() => print_diagnostic("stopped after the regressions"),
            done => print_diagnostic(&format!("stopped after seeds {done:?}")),
        }
    }

    /// Describes a failure with a new signature, because its report may be minutes away.
    fn announcement(&self, outcome: &Outcome, known: &Known) -> Option<(u64, String)> {
        let Shard { summary, settings, .. } = &self.shards.current;
        let is_new = |finding: &Finding| {
            let signature = finding.signature();
            !known.contains_key(&signature) && !summary.failures.contains_key(&signature)
        };
        let outcome = outcome.led_by(is_new)?;
        let seed = outcome.seed;
        let finding = outcome.finding()?;
        let mut text = format!(
            "found: seed {} violates {}\n  {}\n  {}",
            seed.number(),
            finding.property,
            Explanation::brief(self.setup.system, &outcome).title,
            self.setup.system.by_seed(seed, &settings.of(seed)),
        );
        // The run gets only one report, so its other properties would be easy to overlook.
        let mut properties = BTreeSet::from([finding.property]);
        for other in outcome.findings().filter(|other| is_new(other)) {
            if properties.insert(other.property) {
                let message = self.setup.system.readable(&other.message, outcome.replicas);
                text += &format!("\n  It also violates {}: {}", other.property, message.headline);
            }
        }
        Some((finding.signature(), text))
    }

    /// Reports the failures, and then the whole sweep. Returns the exit code.
    pub(super) fn conclude(mut self, mut context: SweepContext) -> Result<u8, CliError> {
        let reported = std::mem::take(&mut self.reported);
        let stopwatch = Stopwatch::start();
        let found = self.conclusion().report_failures(&context, reported)?;
        self.setup.paused_ns.fetch_add(stopwatch.ns(), Ordering::Relaxed);
        self.check_first_failure(&found);
        self.write_results();
        context.is_interrupted = self.is_interrupted;
        context.nondeterministic = self.nondeterministic;
        context.unfinished = self.unfinished;
        context.is_too_short = self.is_too_short;
        context.missing.clone_from(&self.missing);
        context.lacks_cross_check = self.setup.system.has_costly_runs() && !self.is_cross_checked;
        self.conclusion().conclude(context, found)
    }

    /// Checks that `replay` will reproduce it. That takes a boot, so the user reads the report first.
    fn check_first_failure(&mut self, reports: &[FindingRecord]) {
        let setup = self.setup;
        let Setup { system, plan, .. } = setup;
        let Some(outcome) = self.unchecked.take() else { return };
        let is_reported = outcome.findings().any(|found| found.kind == FindingKind::Nondeterminism);
        let is_late = &|| setup.is_out_of_time();
        if !system.has_costly_runs() || is_reported || is_late() {
            return;
        }
        let seed = outcome.seed;
        // `replay` prefers the shrunk run. But that has observers, so it saves time only if it is
        // much shorter. The original one has already run twice in this process.
        let shrunk = reports.iter().flat_map(|report| &report.run).find(|(scenario, run)| {
            let is_same_seed = scenario.seed == seed && run.seed == seed;
            let is_shorter = 2 * run.counters.events <= outcome.counters.events;
            is_same_seed && is_shorter && !run.is_cut_short
        });
        let other = match shrunk {
            Some((scenario, _)) => OtherProcess::for_scenario(system, plan.settings, scenario),
            None => OtherProcess::for_seed(system, plan.settings, seed),
        };
        let checked = deadline::enforce(&system.cancellation, Runs::Search, is_late, || {
            if self.nondeterministic == Some(seed) {
                // It has differed within this process, which can say where.
                run_again(system, &system.draw(seed, &plan.settings.of(seed)), outcome)
            } else {
                other.compare(shrunk.map_or(outcome, |(_, run)| run.clone()))
            }
        });
        self.is_cross_checked |= other.has_run();
        if let Some(finding) = checked.finding()
            && finding.kind == FindingKind::Nondeterminism
        {
            let seed = self.nondeterministic.insert(seed).number();
            print_diagnostic(&format!("seed {seed} does not repeat. {}", finding.message));
        }
    }

    fn conclusion(&self) -> Conclusion<'_> {
        Conclusion {
            kind: "sweep",
            system: self.setup.system,
            results: self.shards.results(),
            directory: &self.directory,
            args: self.setup.conclusion,
            is_slice: self.setup.is_slice,
            jobs: self.setup.plan.jobs,
        }
    }

    /// Writes the results, from which the sweep can be resumed.
    fn save(&mut self) {
        let cpu_ns = cpu_ns().unwrap_or_default();
        self.shards.current.cpu_ns += cpu_ns - self.saved_cpu_ns;
        self.shards.current.wall_ns += self.since_save.ns();
        self.saved_cpu_ns = cpu_ns;
        self.since_save = Stopwatch::start();
        self.write_results();
    }

    /// Unlike the times of a shard, its costs also include the work after the last seed.
    fn write_results(&mut self) {
        self.shards.current.costs = accounting::spent(self.setup.system);
        self.shards.current.costs.merge(&self.resumed_costs);
        self.directory.write_record(RESULTS, &self.shards.results());
    }

    /// Writes the files for each finding of a run that is among the shortest of its signature.
    fn save_failures(&mut self, outcome: &Outcome) {
        let system = self.setup.system;
        for finding in outcome.findings() {
            let shard = &self.shards.current;
            let shortest = &shard.summary.failures[&finding.signature()];
            let has_cause = shortest[0].cause.is_some();
            if has_cause || !shortest.iter().any(|failure| failure.seed == outcome.seed) {
                continue;
            }
            // A suite may have hundreds of broken tests, and their files would all show the same run.
            let is_reported =
                outcome.finding() == Some(finding) && shortest[0].seed == outcome.seed;
            if shard.summary.is_persistent(finding.signature()) && !is_reported {
                continue;
            }

            let _meter = ThreadMeter::start(system, Purpose::Explain);
            let scenario = system.draw(outcome.seed, &shard.settings.of(outcome.seed));
            let outcome = outcome.led_by(|other| other == finding).expect("one of its findings");
            self.save_failure(scenario, outcome);
        }
    }

    fn save_failure(&mut self, scenario: Scenario, outcome: Outcome) {
        let system = self.setup.system;
        let overrides = self.shards.current.settings.of(outcome.seed);
        // The shrinker can reuse the run that writes the files, and explains its own result.
        let reusing = system.reusing();
        let mut report = if system.has_costly_runs() {
            Report::unexplained(&reusing, scenario, outcome)
        } else {
            Report::new(system, system, scenario, outcome)
        };
        report.add_seed(&overrides);
        if let Some(saved) = self.directory.save_failure(&mut report, &overrides) {
            self.written.insert(saved.path);
            if !saved.is_reproducible {
                self.nondeterministic.get_or_insert(report.outcome.seed);
            }
        }
        self.remove_unlisted();
    }

    /// Removes the failures that the results do not list. A shrunk one stays, so that each
    /// signature is shrunk once.
    fn remove_unlisted(&mut self) {
        let summary = self.shards.results().summary();
        let listed: Vec<String> =
            summary.failures.values().flatten().map(artefacts::directory_of).collect();
        let is_unlisted = |path: &PathBuf| {
            !listed.iter().any(|name| path.ends_with(name)) && !path.join(SHRUNK).exists()
        };
        for path in self.written.extract_if(.., is_unlisted) {
            self.directory.warn(std::fs::remove_dir_all(path));
        }
    }
}
