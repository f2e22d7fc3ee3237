//! The search for flaky tests: makes the runs, and passes each one through the same steps.
//!
//! If the test runner can run its tests one by one, `single_tests` gives each test its own runs, in
//! `turns` and in `batches`, and postpones some `margins`.
//! Otherwise `whole_command` runs the command under one seed after the other, until the
//! `stop_rule` ends that. Both pass each outcome to [`Search::add`], which counts it, runs the
//! `experiments` on its failures, and saves their files.

mod batches;
mod experiments;
mod margins;
mod single_tests;
mod stop_rule;
mod turns;
mod whole_command;

use std::collections::BTreeSet;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::{Inventory, TestProfile};
use protosim_engine::run::{Outcome, Purpose, Runs};
use protosim_engine::system::System;
use protosim_harness::cli::{
    CliError, OPEN_SEEDS, Progress, Recorder, SearchClock, Setup, SweepArgs, deadline,
};
use protosim_harness::report::summary::Failure;
use protosim_harness::search::clock::Stopwatch;
use protosim_harness::search::settings::Settings;
use protosim_harness::search::sweep::SweepPlan;
use protosim_harness::search::thread_meter::ThreadMeter;

use self::experiments::Experiments;
use self::stop_rule::StopRule;
use crate::command::TestCommand;
use crate::diagnosis::{Symptom, Triage};
use crate::report::SuiteResults;
use crate::summary::{blamed_test, is_single_test};

/// Further warnings appear only in the summary.
const WARNINGS_ANNOUNCED: usize = 3;

/// Searches the tests of `command`, whose `cluster` the harness sees as `system`, and reports the
/// results. Returns the exit code.
pub(crate) fn run(
    args: &SweepArgs,
    system: &System,
    cluster: &Arc<Cluster>,
    command: &TestCommand,
    results: SuiteResults,
) -> Result<u8, CliError> {
    let lists_tests = cluster.config.load.lists_tests;
    let whole = args.seeds.clone().unwrap_or(OPEN_SEEDS);
    if lists_tests && whole.start >= TestProfile::SEEDS {
        let hint = format!("to repeat a seed, use `{} run --seed`", system.names().command);
        return Err(CliError::usage("--seeds: each test has only a million schedules").hint(hint));
    }
    let seeds = match args.partition {
        // A slice of a suite has some of its tests instead, with all their schedules.
        Some(slice) if !lists_tests => slice.of(&whole).map_err(CliError::usage)?,
        Some(_) | None => whole.clone(),
    };
    let stopwatch = Stopwatch::start();
    let start = args.start(system)?;
    let boot_ns = stopwatch.ns();

    let rule = args.seeds.is_none().then(|| StopRule::new(args.search.duration.is_none()));
    let rule = rule.as_ref();
    let clock = SearchClock::start();
    let is_over =
        || args.search.is_over(clock.ns()) || rule.is_some_and(|rule| rule.is_over(clock.ns()));
    let plan = SweepPlan {
        seeds,
        settings: Settings::default(),
        runs_up_to: 0,
        jobs: start.context.jobs,
        failures_max: args.max_failures.unwrap_or(u64::MAX),
        known: &start.context.known,
        is_over: &is_over,
        repeats_first: false,
        is_final: true,
        judge: &|outcome| outcome,
    };
    let setup = Setup {
        system,
        args,
        plan: &plan,
        clock: &clock,
        is_out_of_time: &|| is_over() && !rule.is_some_and(StopRule::is_decided),
        has_last_seed: rule.is_none(),
        runs_seed_zero: lists_tests || plan.seeds.start == 0,
        searches_first: false,
    };
    let recorder = Recorder::new(setup, &start, whole, results)?;

    // The regressions may have used up `--max-failures`.
    let (first_run, inventory) = if lists_tests && recorder.failures_left > 0 {
        let (first_run, inventory) = single_tests::take_inventory(setup, cluster);
        (Some(first_run), inventory)
    } else {
        (None, Inventory::default())
    };
    let inventory = cluster.set_inventory(inventory);

    let mut search = Search {
        recorder,
        rule,
        inventory,
        boot_ns,
        triage: Triage::default(),
        experiments: Experiments::new(setup, cluster, command, inventory),
        warnings: BTreeSet::new(),
        failing_tests: BTreeSet::new(),
        deferred: Vec::new(),
    };
    match first_run {
        Some((outcome, wall_ns)) if outcome.verdict.is_unfinished() => {
            search.end_in_inventory(&outcome, wall_ns);
        }
        Some(first_run) if !inventory.tests.is_empty() => {
            search.search_single_tests(cluster, &first_run, command.can_reorder())?;
        }
        // If a runner has listed no test, the runs of its whole command report why.
        Some(_) | None => search.search_whole_command()?,
    }
    search.recorder.conclude()
}

/// A search that has begun.
struct Search<'a> {
    recorder: Recorder<'a, SuiteResults>,
    /// `None` if the user has chosen the seeds.
    rule: Option<&'a StopRule>,
    /// The inventory of the tests. It is empty if the command is searched as one test.
    inventory: &'a Inventory,
    /// The real time that the test runner has needed to start.
    boot_ns: u64,
    triage: Triage,
    experiments: Experiments<'a>,
    /// The signatures that were a warning when their first cause was found.
    warnings: BTreeSet<u64>,
    /// The tests that have failed the command.
    failing_tests: BTreeSet<String>,
    /// Failures of the whole suite. Their files wait, because a single test may replace them.
    deferred: Vec<Outcome>,
}

impl Search<'_> {
    /// Adds a run to the results. Returns those of its signatures that fail the command.
    fn add(&mut self, outcome: &Outcome, wall_ns: u64, progress: &Progress) -> BTreeSet<u64> {
        let has_single_tests = !self.inventory.tests.is_empty();
        let mut news = if has_single_tests {
            self.announcements(outcome)
        } else {
            Vec::from_iter(self.recorder.announcement(outcome))
        };
        self.recorder.add(outcome, wall_ns);
        if let Some(rule) = self.rule {
            rule.count(self.recorder.summary(), &self.recorder.extension.summary);
        }
        // No cause excuses a crash, so its announcement need not wait for the experiments.
        let is_crash = outcome.findings().all(|finding| Symptom::of(finding) == Symptom::Crash);
        if is_crash && let Some((_, line)) = news.first() {
            progress.print(line);
        }
        self.find_causes(outcome, wall_ns, progress);

        let mut failing = outcome.signatures();
        failing.retain(|signature| !self.is_excused(*signature));
        for finding in outcome.findings().filter(|found| failing.contains(&found.signature())) {
            self.failing_tests.extend(blamed_test(outcome, finding).cloned());
        }
        if let Some(rule) = self.rule {
            let summary = &self.recorder.extension.summary;
            rule.update(self.recorder.summary(), summary, |signature| self.is_excused(signature));
        }

        let is_whole_suite = has_single_tests && !is_single_test(outcome);
        news.retain(|(signature, _)| failing.contains(signature));
        if let Some((_, line)) = news.first() {
            if !is_crash {
                progress.print(line);
            }
            if !is_whole_suite {
                self.recorder.check_later(outcome);
            }
        }
        if !is_whole_suite {
            self.save_failures(outcome);
        } else if self.is_best_example(outcome) {
            self.deferred.push(outcome.clone());
        }
        if !news.is_empty() || self.recorder.is_save_due() {
            self.recorder.save();
        }
        failing
    }

    /// The signature of each failure with one line, unless the table or an earlier line has said
    /// that its test fails. A warning has not: the same test, or error, may also have a race.
    fn announcements(&self, outcome: &Outcome) -> Vec<(u64, String)> {
        let seed = outcome.seed.number();
        let failures = &self.recorder.summary().failures;
        let lines = outcome.findings().filter_map(|finding| {
            let signature = finding.signature();
            let line = match blamed_test(outcome, finding) {
                _ if self.recorder.context.known.contains_key(&signature) => return None,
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

    fn is_excused(&self, signature: u64) -> bool {
        self.recorder.context.known.contains_key(&signature)
            || self.recorder.extension.is_warning(signature)
    }

    /// Adds the causes that experiments can find after this run, and saves their scenarios.
    fn find_causes(&mut self, outcome: &Outcome, wall_ns: u64, progress: &Progress) {
        let Setup { system, plan, .. } = self.recorder.setup;
        let _meter = ThreadMeter::start(system, Purpose::Explain);
        let summary = &self.recorder.extension.summary;
        self.triage.add(plan.known, self.recorder.summary(), summary, outcome, wall_ns);
        while let Some((failure, scenario)) = self
            .triage
            .find_next(&mut self.recorder.extension.summary, |next| self.experiments.diagnose(next))
        {
            self.recorder.rerank(failure.clone());
            let signature = failure.finding.signature();
            let is_warning = self.is_excused(signature);
            let is_early = is_warning
                && !self.recorder.extension.is_ignored(signature)
                && self.warnings.insert(signature)
                && self.warnings.len() <= WARNINGS_ANNOUNCED;
            if (is_early || self.recorder.context.is_verbose)
                && let Some(cause) = self.recorder.extension.summary.cause(signature)
            {
                let label = if is_warning { "warning" } else { "cause" };
                progress.print(&format!("{label}: {}", cause.description()));
            }
            // The files take two more runs, which may be of the whole suite.
            if !is_warning || !self.experiments.overtime.is_over() {
                self.save_reduced(&failure, scenario);
            }
        }
    }

    /// Writes the files of a failure with a cause. Its scenario is the one that the experiments
    /// have left.
    fn save_reduced(&mut self, failure: &Failure, scenario: Scenario) {
        let scenario = scenario.untyped();
        let mut runner = self.recorder.setup.system.for_purpose(Purpose::Explain).runner();
        runner.controls().defers_evidence = true;
        let outcome = runner.run(&scenario);
        if let Some(outcome) = outcome.led_by(|found| found.is_form_of(&failure.finding)) {
            self.write_in_time(|recorder| recorder.save_failure(scenario, outcome));
        }
    }

    /// Writes the files for the findings of a run, unless those of their cause say more.
    fn save_failures(&mut self, outcome: &Outcome) {
        let summary = &self.recorder.extension.summary;
        let mut findings = Vec::from_iter(outcome.findings());
        findings.retain(|finding| summary.cause(finding.signature()).is_none());
        if findings.is_empty() {
            return;
        }
        self.write_in_time(|recorder| {
            for finding in findings {
                recorder.save_finding(outcome, finding);
            }
        });
    }

    /// The files of each finding take a further run, which may be of the whole suite. After the
    /// overtime that run is stopped, so only the scenario is complete.
    fn write_in_time(&mut self, write: impl FnOnce(&mut Recorder<'_, SuiteResults>)) {
        let cancellation = &self.recorder.setup.system.cancellation;
        let overtime = &self.experiments.overtime;
        deadline::enforce(cancellation, Runs::All, &|| overtime.is_over(), || {
            write(&mut self.recorder);
        });
    }

    /// Whether no other run shows one of its findings better.
    fn is_best_example(&self, outcome: &Outcome) -> bool {
        let failures = &self.recorder.summary().failures;
        outcome.findings().any(|finding| failures[&finding.signature()][0].seed == outcome.seed)
    }
}
