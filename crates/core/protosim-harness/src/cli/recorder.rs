//! Writes the results and the failures of a search while it runs, so that they survive a kill.
//!
//! Results are saved every few seconds as a *shard*, from which a killed sweep can resume. Failures
//! are grouped by their signature, and only the first few runs of each group keep their files.
//!
//! The recorder does not choose the runs. A loop does, and passes each outcome here.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{
    Costs, Finding, FindingKind, HostChanges, Outcome, Purpose, Runs, Verdict,
};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::conclusion::Conclusion;
use super::cpu_time::cpu_ns;
use super::directory::Directory;
use super::extension::{self, Extension};
use super::hashes::OtherProcess;
use super::interrupt::is_interrupted;
use super::progress::Progress;
use super::report_budget::ReportBudget;
use super::resume::Shards;
use super::seeds::seed_count;
use super::sweep::{Start, SweepArgs};
use super::{CliError, accounting, deadline, print_diagnostic};
use crate::explain::Explanation;
use crate::report::json::FindingRecord;
use crate::report::summary::{Failure, Summary};
use crate::report::sweep_context::SweepContext;
use crate::search::artefacts::{self, FAILURES, SHRUNK};
use crate::search::clock::Stopwatch;
use crate::search::guided::Growth;
use crate::search::regressions;
use crate::search::report::{Launcher as _, Report};
use crate::search::shards::{RESULTS, Shard, Slice, build_of, build_of_run};
use crate::search::sweep::{SweepPlan, run_again};
use crate::search::thread_meter::ThreadMeter;

/// How often to write the results. A killed sweep loses no more than this.
const SAVE_INTERVAL: Span = Span::from_secs(2);

/// A run that looks wrong may outlast its search by one part in this many of the search's time.
const OVERTIME_SHARE: u64 = 4;

/// If the reports are still to come, a run that looks wrong may outlast its search by only one part
/// in this many of the search's time.
const SHORT_OVERTIME_SHARE: u64 = 10;

/// The share of the time after the search in which the files of failures may be completed.
const FILES_PERCENT: u64 = 25;

/// Measures the time that counts towards `--duration`. That includes the regressions, but neither
/// the boot nor a report.
#[derive(Debug)]
pub struct SearchClock {
    stopwatch: Stopwatch,
    excluded_ns: AtomicU64,
}

impl SearchClock {
    /// Starts at zero.
    #[must_use]
    pub fn start() -> Self {
        Self { stopwatch: Stopwatch::start(), excluded_ns: AtomicU64::new(0) }
    }

    /// The time that has counted so far, in nanoseconds.
    pub fn ns(&self) -> u64 {
        self.stopwatch.ns().saturating_sub(self.excluded_ns.load(Ordering::Relaxed))
    }

    /// Gives the search this many more nanoseconds.
    pub fn exclude(&self, ns: u64) {
        self.excluded_ns.fetch_add(ns, Ordering::Relaxed);
    }
}

/// What the command line has decided.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it has functions")]
pub struct Setup<'a> {
    /// The system under test.
    pub system: &'a System,
    /// The options of the search.
    pub args: &'a SweepArgs,
    /// The seeds, and when the search ends.
    pub plan: &'a SweepPlan<'a>,
    /// The clock that the plan reads.
    pub clock: &'a SearchClock,
    /// Whether the duration or Ctrl-C has ended the search, rather than its results.
    pub is_out_of_time: &'a (dyn Fn() -> bool + Sync),
    /// Whether the end of the seeds is one that the user expects to reach.
    pub has_last_seed: bool,
    /// Whether a new search begins with seed 0, which identifies the build.
    pub runs_seed_zero: bool,
    /// Whether no failure runs again before the search has ended, if runs are costly.
    pub searches_first: bool,
}

impl Setup<'_> {
    /// Does `work`, whose runs end with the duration of the search. A run in which something looks
    /// wrong gets some overtime to reach its verdict.
    pub fn in_time<T>(&self, work: impl FnOnce() -> T) -> T {
        let Self { system, plan, clock, .. } = *self;
        let share = if self.searches_first { SHORT_OVERTIME_SHARE } else { OVERTIME_SHARE };
        let overtime_ends = OnceLock::new();
        let is_overtime_over = || {
            let now = clock.ns();
            (plan.is_over)() && now >= *overtime_ends.get_or_init(|| now + now / share)
        };
        deadline::enforce(&system.cancellation, Runs::Search, &is_overtime_over, || {
            deadline::enforce(&system.cancellation, Runs::Unsuspected, plan.is_over, work)
        })
    }

    fn report_budget(&self) -> ReportBudget {
        let duration = self.args.search.duration.map(Span::from_ns);
        ReportBudget::start(self.args.conclusion.shrink_limit, duration)
    }

    /// Identifies the build, unless the first seed of this process will.
    fn build(&self, is_resumed: bool) -> String {
        let Self { system, plan, .. } = self;
        if !system.has_costly_runs() {
            return build_of(system);
        }
        if self.runs_seed_zero && !is_resumed {
            return String::new();
        }
        self.in_time(|| {
            let seed = Seed::new(0);
            let scenario = system.draw(seed, &plan.settings.of(seed));
            build_of_run(&system.for_purpose(Purpose::Repeat).runner().run(&scenario))
        })
    }
}

/// The results of a running search, in memory and in its directory.
#[expect(missing_debug_implementations, reason = "its setup has functions")]
pub struct Recorder<'a, E: Extension> {
    /// What the command line has decided.
    pub setup: Setup<'a>,
    /// The results that only the command understands.
    pub extension: E,
    /// The known failures. The loop also notes here how the search has ended.
    pub context: SweepContext,
    /// How many more runs may fail.
    pub failures_left: u64,
    /// Whether another process has repeated a run.
    pub is_cross_checked: bool,
    /// The output directory.
    pub directory: Directory,
    shards: Shards,
    /// The directories of failures that the recorder removes when it has better ones.
    written: BTreeSet<PathBuf>,
    /// The failures whose directories have only the essential files so far, the oldest first.
    incomplete: Vec<(PathBuf, Scenario, Outcome)>,
    /// The time budget for reports, which starts again when the search ends.
    budget: ReportBudget,
    /// The first new failure, until another process has replayed it.
    unchecked: Option<Outcome>,
    /// The findings that were reported during the search.
    reported: Vec<FindingRecord>,
    since_save: Stopwatch,
    /// The CPU time of this process at the last save.
    saved_cpu_ns: u64,
    /// What earlier processes have spent on the current shard.
    resumed_costs: Costs,
}

impl<'a, E: Extension> Recorder<'a, E> {
    /// Begins or resumes a search over the seeds of the plan, which are a slice of `whole`. It
    /// replays the regressions first.
    ///
    /// # Errors
    ///
    /// If the results to resume are unreadable, or belong to another sweep.
    pub fn new(
        setup: Setup<'a>,
        start: &Start,
        whole: Range<u64>,
        mut extension: E,
    ) -> Result<Self, CliError> {
        let destination = &start.destination;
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
        extension::load_all(&mut extension, slice::from_ref(&shards.current))?;
        let mut recorder = Self {
            setup,
            extension,
            context: start.context.clone(),
            failures_left: setup.plan.failures_max,
            is_cross_checked: false,
            directory: Directory::create(setup.system, destination.directory.as_deref(), "sweep"),
            resumed_costs: shards.current.costs.clone(),
            shards,
            written: written.collect(),
            incomplete: Vec::new(),
            budget: setup.report_budget(),
            unchecked: None,
            reported: Vec::new(),
            since_save: Stopwatch::start(),
            saved_cpu_ns: 0,
        };
        recorder.replay_regressions(start.regressions.as_deref());
        recorder.remove_unlisted();
        Ok(recorder)
    }

    fn replay_regressions(&mut self, scenarios: Option<&[(PathBuf, Scenario)]>) {
        let Setup { system, plan, .. } = self.setup;
        self.shards.current.regressions = None;
        let Some(scenarios) = scenarios else { return };
        let mut results =
            self.setup.in_time(|| regressions::replay(scenarios, system, plan.jobs, plan.judge));
        self.context.is_too_short = system.has_costly_runs() && (plan.is_over)();
        if self.context.is_too_short || system.host_changes().stop_reason().is_some() {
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

    /// The summary of the runs so far, without those of another build that a sweep has resumed.
    #[must_use]
    pub const fn summary(&self) -> &Summary {
        &self.shards.current.summary
    }

    /// Notes that the runs are not consecutive seeds, but this slice of other work.
    pub const fn set_share(&mut self, slice: Slice) {
        self.shards.current.share = Some(slice);
    }

    /// The seeds of the plan that have yet to run.
    #[must_use]
    pub const fn remaining_seeds(&self) -> Range<u64> {
        self.shards.current.done().end..self.setup.plan.seeds.end
    }

    /// A progress bar that begins after the runs so far.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let shard = &self.shards.current;
        let has_total = self.setup.has_last_seed && shard.share.is_none();
        Progress::new(shard.summary.seeds, if has_total { seed_count(&shard.seeds) } else { None })
    }

    /// Counts a run that took `wall_ns`.
    pub fn add(&mut self, outcome: &Outcome, wall_ns: u64) {
        let shard = &mut self.shards.current;
        if shard.build.is_empty() && outcome.seed.number() == 0 {
            shard.build = build_of_run(outcome);
        }
        shard.summary.add_ranked(outcome, wall_ns, &self.extension.rank(outcome));
        self.extension.add(outcome);
    }

    /// Notes that the runs are those of a guided search, which begins now.
    pub(super) fn begin_growth(&mut self) {
        self.shards.current.growth = Some(Growth::default());
    }

    /// Notes how many abstract states the search has seen after `elapsed_ns`.
    pub(super) fn add_states(&mut self, elapsed_ns: u64, states: u64) -> &Growth {
        let growth = self.shards.current.growth.get_or_insert_default();
        growth.record(elapsed_ns, states);
        growth
    }

    /// Gives a failure that has been counted another [rank](Failure::rank).
    pub fn rerank(&mut self, failure: Failure) {
        self.shards.current.summary.rerank(failure);
    }

    /// Lets another process repeat this failure after its report, if it is the first one.
    pub fn check_later(&mut self, outcome: &Outcome) {
        if self.reported.is_empty() && self.unchecked.is_none() {
            self.unchecked = Some(outcome.clone());
        }
    }

    /// Whether there is a failure that is neither excused nor persistent.
    #[must_use]
    pub fn deserves_report(&self) -> bool {
        let summary = self.summary();
        let warnings = self.extension.warnings();
        summary.failures.keys().any(|signature| {
            !self.context.known.contains_key(signature)
                && !warnings.contains_key(signature)
                && !self.extension.is_persistent(summary, *signature)
        })
    }

    /// The summary for an early report. The files of its failures stay, because that report will
    /// refer to them.
    pub fn summary_for_report(&mut self) -> Summary {
        self.keep_files();
        self.shards.results().summary()
    }

    /// Keeps the files of all failures so far, even if shorter ones are found later.
    pub(super) fn keep_files(&mut self) {
        self.written.clear();
    }

    /// Reports the failures in `summary` before the search has ended.
    ///
    /// # Errors
    ///
    /// If stdout cannot be written.
    pub fn report_early(&mut self, summary: &Summary) -> Result<(), CliError> {
        self.save();
        let reported = self.conclusion().explain_all(summary, &self.context, Vec::new())?;
        self.setup.clock.exclude(self.since_save.ns());
        self.check_first_failure(&reported);
        self.reported = reported;
        // The times of a shard are those of its seeds.
        self.since_save = Stopwatch::start();
        self.saved_cpu_ns = cpu_ns().unwrap_or_default();
        Ok(())
    }

    /// As [`Self::report_early`], in a loop over consecutive seeds. Returns whether that loop goes
    /// on.
    ///
    /// # Errors
    ///
    /// If stdout cannot be written.
    pub fn pause_seeds_for_report(&mut self, summary: &Summary) -> Result<bool, CliError> {
        let was_over = self.has_no_further_seed();
        self.shards.current.is_finished = was_over && !self.context.is_interrupted;
        self.report_early(summary)?;
        self.context.is_interrupted |= !was_over && is_interrupted();
        let goes_on = !was_over && !self.has_no_further_seed();
        if goes_on {
            print_diagnostic("searching for other failures: press Ctrl-C to stop");
        }
        Ok(goes_on)
    }

    fn has_no_further_seed(&self) -> bool {
        self.failures_left == 0 || self.remaining_seeds().is_empty() || (self.setup.plan.is_over)()
    }

    /// As [`Self::end_search`], for a loop over consecutive seeds that has begun at `first_seed`.
    pub fn end_seeds(&mut self, first_seed: u64) {
        let has_nothing_new =
            self.remaining_seeds().start == first_seed || self.summary().has_tested_nothing();
        // The time can also run out between two seeds, which leaves none unfinished.
        let is_cut_off = (self.setup.is_out_of_time)() && !self.remaining_seeds().is_empty();
        self.context.is_too_short |=
            self.setup.system.has_costly_runs() && is_cut_off && has_nothing_new;
        self.end_search();
    }

    /// Saves the results for the last time, and notes there whether the search is complete.
    pub fn end_search(&mut self) {
        let system = self.setup.system;
        system.check_host();
        let changes = system.host_changes();
        if changes.exposed.is_empty()
            && let Some(sentence) = HostChanges::sentence(&changes.hidden)
        {
            print_diagnostic(&format!(
                "note: {sentence} during the sweep. All runs saw the earlier state"
            ));
        }
        // The last failure that the user has asked for cancels the other runs on purpose.
        if self.failures_left > 0 {
            self.shards.current.suspicions = system.cancellation.suspicions();
        }
        self.save();
        let is_stuck = self.context.unfinished.is_some_and(|(_, ns)| self.looks_stuck(ns));
        // `merge` passes only if each shard is finished.
        self.shards.current.is_finished =
            !self.is_stopped() && !is_stuck && self.context.missing.is_empty();
        self.write_results();
    }

    /// Whether something other than its plan has ended the search.
    fn is_stopped(&self) -> bool {
        self.context.is_interrupted
            || self.context.is_too_short
            || !self.setup.system.host_changes().exposed.is_empty()
    }

    /// Whether a run that has not ended after `run_ns` may hang, given the time up to the last
    /// save.
    #[must_use]
    pub fn looks_stuck(&self, run_ns: u64) -> bool {
        self.summary().looks_stuck(run_ns, self.shards.current.wall_ns)
    }

    /// Says which seeds have run, unless all of the plan have.
    pub fn announce_early_end(&self) {
        match self.shards.current.done() {
            done if done.end == self.setup.plan.seeds.end => {}
            done if done.is_empty() && self.is_stopped() => {}
            done if done.is_empty() => print_diagnostic("stopped after the regressions"),
            done => print_diagnostic(&format!("stopped after seeds {done:?}")),
        }
    }

    /// The signature and a description of a new failure, because its report may be minutes away.
    /// The run must not have been added yet.
    #[must_use]
    pub fn announcement(&self, outcome: &Outcome) -> Option<(u64, String)> {
        let known = &self.context.known;
        let Shard { summary, settings, .. } = &self.shards.current;
        let is_new = |finding: &Finding| {
            let signature = finding.signature();
            !known.contains_key(&signature) && !summary.failures.contains_key(&signature)
        };
        let outcome = outcome.led_by(is_new)?;
        let seed = outcome.seed;
        let finding = outcome.finding()?;
        let system = self.setup.system;
        let command = if outcome.is_branch {
            let directory = artefacts::failure_directory(seed, finding, &settings.of(seed));
            system.by_file(&self.directory.path.join(directory), None)
        } else {
            system.by_seed(seed, &settings.of(seed))
        };
        let result = match system.tested_command {
            Some(_) => "fails".to_owned(),
            None => format!("violates {}", finding.property),
        };
        let mut text = format!(
            "found: {} {result}\n  {}\n  {command}",
            outcome.name(),
            Explanation::brief(system, &outcome).title,
        );
        // The run is announced only once, so its other properties would be easy to overlook.
        let mut properties = BTreeSet::from([finding.property]);
        for other in outcome.findings().filter(|other| is_new(other)) {
            if properties.insert(other.property) {
                let message = self.setup.system.readable(&other.message, outcome.replicas);
                text += &format!("\n  It also violates {}: {}", other.property, message.headline);
            }
        }
        Some((finding.signature(), text))
    }

    /// Reports the failures, and then the whole search. Returns the exit code.
    ///
    /// # Errors
    ///
    /// If stdout or the file of known failures cannot be written.
    pub fn conclude(mut self) -> Result<u8, CliError> {
        // The current shard has saved its own counts already.
        extension::load_all(&mut self.extension, &self.shards.earlier)?;
        let reported = std::mem::take(&mut self.reported);
        let stopwatch = Stopwatch::start();
        self.budget = self.setup.report_budget();
        self.complete_files();
        let found = self.conclusion().report_failures(&self.context, reported)?;
        self.setup.clock.exclude(stopwatch.ns());
        self.check_first_failure(&found);
        self.write_results();
        self.context.lacks_cross_check =
            self.setup.system.has_costly_runs() && !self.is_cross_checked;
        self.conclusion().conclude(self.context.clone(), found)
    }

    /// Checks that `replay` will reproduce it. That takes a boot, so the user reads the report
    /// first.
    fn check_first_failure(&mut self, reports: &[FindingRecord]) {
        let setup = self.setup;
        let Setup { system, plan, .. } = setup;
        let Some(outcome) = self.unchecked.take() else { return };
        let is_reported = outcome.findings().any(|found| found.kind == FindingKind::Nondeterminism);
        let budget = self.budget;
        let is_late =
            &|| if setup.searches_first { budget.has_used(100) } else { (setup.is_out_of_time)() };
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
            if self.context.nondeterministic == Some(seed) {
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
            let seed = self.context.nondeterministic.insert(seed).number();
            print_diagnostic(&format!("seed {seed} does not repeat. {}", finding.message));
        }
    }

    fn conclusion(&self) -> Conclusion<'_> {
        Conclusion {
            kind: "sweep",
            system: self.setup.system,
            results: self.shards.results(),
            directory: &self.directory,
            extension: &self.extension,
            args: &self.setup.args.conclusion,
            is_slice: self.setup.args.partition.is_some(),
            jobs: self.setup.plan.jobs,
            budget: self.budget,
        }
    }

    /// Whether the results on disk are a few seconds old.
    #[must_use]
    pub fn is_save_due(&self) -> bool {
        self.since_save.ns() >= SAVE_INTERVAL.as_ns()
    }

    /// Writes the results, from which a sweep can be resumed.
    pub fn save(&mut self) {
        self.shards.current.extension = self.extension.save();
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

    /// Writes the files for each finding of a run that is among the first of its signature.
    pub fn save_failures(&mut self, outcome: &Outcome) {
        for finding in outcome.findings() {
            self.save_finding(outcome, finding);
        }
    }

    /// As [`Self::save_failures`], for one of the findings.
    pub fn save_finding(&mut self, outcome: &Outcome, finding: &Finding) {
        let system = self.setup.system;
        let kept = &self.summary().failures[&finding.signature()];
        if !kept.iter().any(|failure| failure.seed == outcome.seed) {
            return;
        }
        // A run may have hundreds of persistent failures, and their files would all show that run.
        let is_reported = outcome.finding() == Some(finding) && kept[0].seed == outcome.seed;
        if self.extension.is_persistent(self.summary(), finding.signature()) && !is_reported {
            return;
        }

        let _meter = ThreadMeter::start(system, Purpose::Explain);
        let scenario = system.draw(outcome.seed, &self.shards.current.settings.of(outcome.seed));
        let outcome = outcome.led_by(|other| other == finding).expect("one of its findings");
        if self.setup.searches_first && system.has_costly_runs() {
            self.save_essentials(scenario, outcome);
        } else {
            self.save_failure(scenario, outcome);
        }
    }

    /// Like [`Self::save_failure`], but leaves the files that take another run for later.
    fn save_essentials(&mut self, scenario: Scenario, outcome: Outcome) {
        let overrides = self.shards.current.settings.of(outcome.seed);
        let finding = outcome.finding().expect("it has failed");
        let name = artefacts::failure_directory(outcome.seed, finding, &overrides);
        let path = self.directory.path.join(name);
        let mut report = Report::unexplained(self.setup.system, scenario, outcome);
        report.add_seed(&overrides);
        self.directory.warn(report.write_essentials(&path));
        self.written.insert(path.clone());
        self.incomplete.push((path, report.scenario, report.outcome));
        self.remove_unlisted();
    }

    /// Adds the traces and the pages, as far as the time allows. The failures that will be reported
    /// come first.
    fn complete_files(&mut self) {
        let system = self.setup.system;
        let _meter = ThreadMeter::start(system, Purpose::Explain);
        let firsts = self.summary().failures.values().map(|kept| artefacts::directory_of(&kept[0]));
        let firsts = Vec::from_iter(firsts);
        let mut incomplete = std::mem::take(&mut self.incomplete);
        incomplete.sort_by_key(|(path, ..)| !firsts.iter().any(|name| path.ends_with(name)));

        let budget = self.budget;
        deadline::enforce(&system.cancellation, Runs::All, &|| budget.has_used(100), || {
            for (index, (_, scenario, outcome)) in incomplete.into_iter().enumerate() {
                // Ctrl-C is the usual end of a long sweep, so it still leaves one full directory.
                if index > 0 && (budget.has_used(FILES_PERCENT) || is_interrupted()) {
                    break;
                }
                self.save_failure(scenario, outcome);
            }
        });
    }

    /// Writes the files of a scenario, whose run has had this failing `outcome`.
    pub fn save_failure(&mut self, scenario: Scenario, outcome: Outcome) {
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
                self.context.nondeterministic.get_or_insert(report.outcome.seed);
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
            self.incomplete.retain(|(other, ..)| *other != path);
            self.directory.warn(artefacts::remove_failure(&path));
        }
    }
}
