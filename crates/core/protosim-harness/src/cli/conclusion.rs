//! The end of `sweep` and `merge`: shrinks and explains the failures, and reports the results.
//!
//! Only one failure of each signature is explained. The results go to stdout, to HTML, JSON and
//! `JUnit` files, and to GitHub Actions.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use protosim_engine::engine::Span;
use protosim_engine::format::{self, counted, signature};
use protosim_engine::run::{Finding, FindingKind, Outcome, Purpose, Runs, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::directory::Directory;
use super::extension::Extension;
use super::interrupt::is_interrupted;
use super::known::KnownArgs;
use super::report_budget::ReportBudget;
use super::shrinking::{Shrinking, limit_trials};
use super::{ADVANCED, CliError, Output, deadline, github, junit, print_diagnostic};
use crate::report::additions::Fields;
use crate::report::color::Palette;
use crate::report::effects::Row;
use crate::report::groups::{self, Group};
use crate::report::html;
use crate::report::json::{FindingRecord, SweepRecord};
use crate::report::message::MessageRecord;
use crate::report::summary::{Failure, Known, Summary, Unmet};
use crate::report::sweep_context::SweepContext;
use crate::report::text;
use crate::scenario::file;
use crate::search::artefacts::{
    self, FAILURES, JUNIT, PROGRAM, README, REPORT, SCENARIO, SHRUNK, SUMMARY,
};
use crate::search::clock::Stopwatch;
use crate::search::report::{Launcher as _, Report};
use crate::search::shards::Results;
use crate::search::thread_meter::ThreadMeter;

/// How many new signatures are shrunk and get a full report. The others are listed.
pub const REPORTS_MAX: usize = 5;

/// The time limit for shrinking one failure. It is generous, because the number of events is also
/// limited.
pub const DEFAULT_SHRINK_LIMIT: Span = Span::from_secs(300);

/// How to report results.
#[derive(Debug, Args)]
pub struct ConclusionArgs {
    /// The file of known failures.
    #[command(flatten)]
    pub known: KnownArgs,
    /// Add all failures to the file of `--known`, so that only later ones fail the command.
    #[arg(long, requires = "known", help_heading = ADVANCED)]
    pub update_known: bool,
    /// The time after the search for shrinking and explaining all new failures; 0s turns shrinking off.
    /// Defaults to half of a sweep's `--duration`, from 15s to 300s, or else to 300s. With `--partition`, `merge` shrinks instead.
    #[arg(long, value_name = "TIME", help_heading = ADVANCED)]
    pub shrink_limit: Option<Span>,
    /// The output format.
    #[command(flatten)]
    pub output: Output,
    /// Show all counters, and all the evidence of each failure.
    #[arg(short, long)]
    pub verbose: bool,
}

impl ConclusionArgs {
    /// The context of a sweep that has not begun.
    pub(super) fn context(&self) -> Result<SweepContext, CliError> {
        if self.update_known {
            // A mistake in its path must show before the search.
            self.known.add(&Known::new())?;
        }
        Ok(SweepContext {
            known: self.known.read()?,
            is_verbose: self.verbose,
            ..SweepContext::default()
        })
    }
}

/// The results of a search that has ended, and how to report them.
#[expect(missing_debug_implementations, reason = "an extension need not have one")]
pub struct Conclusion<'a> {
    /// The name of the command: `sweep` or `merge`.
    pub(super) kind: &'static str,
    pub(super) system: &'a System,
    pub(super) results: Results,
    pub(super) directory: &'a Directory,
    pub(super) extension: &'a dyn Extension,
    /// The options that say how to report the results.
    pub args: &'a ConclusionArgs,
    /// Whether these are the results of one slice. `merge` shrinks its failures, and reports them
    /// to the CI system.
    pub(super) is_slice: bool,
    /// The number of threads for shrinking.
    pub(super) jobs: usize,
    /// The time for the reports of [`Self::report_in_turn`].
    pub(super) budget: ReportBudget,
}

/// A group of signatures that probably have one cause.
#[derive(Debug)]
pub struct Entry<'a> {
    /// The most frequent signature of the group.
    pub signature: u64,
    /// The record of the group.
    pub record: FindingRecord,
    /// The failure that a report would show. `None` if the group is excused or has its report, or
    /// if it is only a consequence of another finding.
    pub unreported: Option<&'a Failure>,
}

impl Conclusion<'_> {
    /// Shrinks and explains the failures, and prints each report as soon as it is ready. The
    /// `earlier` records keep their reports.
    pub(super) fn report_failures(
        &self,
        context: &SweepContext,
        earlier: Vec<FindingRecord>,
    ) -> Result<Vec<FindingRecord>, CliError> {
        let unmet = self.results.regressions().unwrap_or_default().unmet;
        for report in unmet_regressions(self.system, &unmet, Palette::Ansi) {
            self.args.output.print_text(&format!("{report}\n"))?;
        }
        self.explain_all(&self.results.summary(), context, earlier)
    }

    /// As [`Self::report_failures`], for the failures in `summary` and without the regressions.
    pub(super) fn explain_all(
        &self,
        summary: &Summary,
        context: &SweepContext,
        mut earlier: Vec<FindingRecord>,
    ) -> Result<Vec<FindingRecord>, CliError> {
        let context = SweepContext { warnings: self.extension.warnings(), ..context.clone() };
        earlier.retain(|record| record.report.is_some());
        self.extension.report_failures(self, summary, &context, earlier)
    }

    /// Prints the summary, and writes it to the directory. Returns the exit code.
    pub(super) fn conclude(
        &self,
        mut context: SweepContext,
        mut found: Vec<FindingRecord>,
    ) -> Result<u8, CliError> {
        let Self { kind, system, ref results, directory, .. } = *self;
        let summary = results.summary();
        if self.args.update_known {
            self.update_known(&summary, &mut context.known, &mut found)?;
        }
        context.wall_ns = results.shards.iter().map(|shard| shard.wall_ns).sum();
        let cpu_ns: u64 = results.shards.iter().map(|shard| shard.cpu_ns).sum();
        context.cpu_ns = (cpu_ns > 0).then_some(cpu_ns);
        for shard in &results.shards {
            context.costs.merge(&shard.costs);
            context.suspicions.extend_from_slice(&shard.suspicions);
        }
        // A build is unknown if the run that identifies it was cut short.
        let builds = results.shards.iter().map(|shard| &shard.build);
        context.builds = BTreeSet::from_iter(builds.filter(|build| !build.is_empty())).len();
        // Another slice may reach a mark, so only `merge` can miss one.
        if !self.is_slice {
            context.unreached = summary.unreached(&system.required_marks);
        }
        context.regressions = results.regressions();
        context.growth = results.shards.iter().filter_map(|shard| shard.growth.clone()).collect();
        context.host_change = system.host_changes().stop_reason();
        context.warnings = self.extension.warnings();
        self.extension.amend(&summary, &mut context);
        let is_only_listed =
            |record: &FindingRecord| record.excuse().is_none() && record.report.is_none();
        // A command with its own plan also has its own list of failures.
        if context.additions.searched.is_none() && found.iter().any(is_only_listed) {
            context.more_reports = Some(directory.path.join(FAILURES).display().to_string());
        }
        let printed = text::sweep(&summary, &context, Palette::Ansi);

        let name = format!("{} {kind}", system.names().name);
        if github::is_active() && !self.is_slice {
            let unmet = unmet_regressions(system, context.unmet(), Palette::Plain);
            let overview = text::sweep(&summary, &context, Palette::Plain);
            github::report(&name, &found, &unmet, &overview);
        }

        let flags = |seed| results.flags_of(seed);
        let link = |failure: &Failure| {
            let name = artefacts::directory_of(failure);
            let shrunk = format!("{name}/shrunk.html");
            // If runs are costly, only the shrunk run is explained.
            if system.has_costly_runs() && directory.path.join(&shrunk).exists() {
                return shrunk;
            }
            // The time after the search may not have sufficed for the page.
            let page = format!("{name}/{REPORT}");
            if directory.path.join(&page).exists() { page } else { format!("{name}/{README}") }
        };
        directory.write(REPORT, &html::sweep(system, &summary, &context, &flags, &link));
        let findings = self.extension.junit_tests(&summary, &found);
        directory.write(JUNIT, &junit::report(&name, &summary, &context, findings));

        let record = SweepRecord::of(kind, &summary, &context, found);
        directory.write_record(SUMMARY, &record);
        self.args.output.print(&record, &printed)?;
        Ok(context.exit_code(&summary))
    }

    /// Makes all failures known, in the file and for this command.
    fn update_known(
        &self,
        summary: &Summary,
        known: &mut Known,
        found: &mut [FindingRecord],
    ) -> Result<(), CliError> {
        let mut new = Known::new();
        for (signature, failures) in &summary.failures {
            // A later run must not be excused for differing from itself.
            let Finding { kind, property, place, .. } = &failures[0].finding;
            if *kind != FindingKind::Nondeterminism && !known.contains_key(signature) {
                let reason = self.extension.describe(*signature);
                new.insert(*signature, reason.unwrap_or_else(|| format!("{property} {place}")));
            }
        }
        self.args.known.add(&new)?;
        print_diagnostic(&format!("added {} to --known", counted(new.len() as u64, "failure")));
        for (number, reason) in new {
            if let Some(record) = found.iter_mut().find(|old| old.signature == signature(number)) {
                record.known = Some(reason.clone());
            }
            known.insert(number, reason);
        }
        Ok(())
    }

    /// Prints the reports of the first few groups of signatures, and returns the records of all.
    ///
    /// # Errors
    ///
    /// If stdout cannot be written.
    pub fn report_first_failures(
        &self,
        summary: &Summary,
        context: &SweepContext,
        earlier: Vec<FindingRecord>,
    ) -> Result<Vec<FindingRecord>, CliError> {
        let room = REPORTS_MAX.saturating_sub(earlier.len());
        let entries = self.entries(summary, context, earlier);
        let mut due = entries.iter().flat_map(|entry| entry.unreported).take(room).count();
        let mut records = Vec::new();
        for mut entry in entries {
            if due > 0
                && let Some(failure) = entry.unreported
            {
                let text = self.report_in_turn(failure, due, &[], &mut entry.record);
                self.args.output.print_text(&format!("{text}\n"))?;
                due -= 1;
            }
            records.push(entry.record);
        }
        Ok(records)
    }

    /// As [`Self::report`], for the first of the failures that are `due`. They share the time of
    /// `--shrink-limit`. When that is over, a report has only what the search has stored.
    pub fn report_in_turn(
        &self,
        failure: &Failure,
        due: usize,
        cause: &[Row],
        record: &mut FindingRecord,
    ) -> String {
        let Self { system, budget, .. } = *self;
        let is_over = &|| system.has_costly_runs() && budget.has_used(100);
        if !is_over() {
            self.announce(failure);
        }
        let is_left_to_merge = self.is_slice && self.args.shrink_limit.is_none();
        let limit = if is_left_to_merge {
            Span::ZERO
        } else {
            budget.shrink_limit(due as u64, system.has_costly_runs())
        };
        let report = || self.report_with_limit(failure, limit, cause, record);
        deadline::enforce(&system.cancellation, Runs::All, is_over, report)
    }

    /// The groups of signatures, the most frequent first and the persistent ones last. The
    /// `earlier` records keep their reports.
    #[must_use]
    pub fn entries<'a>(
        &self,
        summary: &'a Summary,
        context: &SweepContext,
        mut earlier: Vec<FindingRecord>,
    ) -> Vec<Entry<'a>> {
        let is_persistent = |signature| self.extension.is_persistent(summary, signature);
        let mut excused = context.known.clone();
        excused.extend(context.warnings.clone());
        let mut groups = groups::of(summary, &excused);
        groups.sort_by_key(|group| is_persistent(group.main));

        let mut entries = Vec::new();
        for Group { main, also } in groups {
            // A run with several findings is reported under the first one that is not known.
            let is_first_new = |failure: &&Failure| {
                failure.earlier.iter().all(|other| {
                    context.excuses(*other)
                        || also.contains(other)
                        || is_persistent(*other) && !is_persistent(main)
                })
            };
            let mut record = self.record_of(summary, context, main, &also);
            let mut unreported = None;
            if let Some(index) = earlier.iter().position(|old| old.signature == record.signature) {
                let FindingRecord { message, explained, report, run, .. } =
                    earlier.swap_remove(index);
                record = FindingRecord { message, explained, report, run, ..record };
            } else if !context.excuses(main) {
                let failures = &summary.failures[&main];
                // Programs go on after a failure, so a later one in the same run may be another bug.
                let is_own_bug =
                    self.system.has_costly_runs() && self.system.tested_command.is_none();
                let later = failures.first().filter(|_| is_own_bug && !is_persistent(main));
                unreported = failures.iter().find(is_first_new).or(later);
            }
            entries.push(Entry { signature: main, record, unreported });
        }
        entries
    }

    /// The record of a group of signatures, still without a report.
    fn record_of(
        &self,
        summary: &Summary,
        context: &SweepContext,
        main: u64,
        also: &[u64],
    ) -> FindingRecord {
        let shortest = &summary.failures[&main][0];
        FindingRecord {
            signature: signature(main),
            also: also.iter().copied().map(signature).collect(),
            property: shortest.finding.property,
            seeds: summary.failures_by_signature[&main],
            message: MessageRecord::of(self.system, &shortest.finding, shortest.replicas),
            known: context.known.get(&main).cloned(),
            additions: Fields::new(),
            warning: context.warnings.get(&main).cloned(),
            shrunk: self.shrunk_scenario(main),
            explained: None,
            report: None,
            run: None,
        }
    }

    /// Shrinks and explains a failure, and adds its report to `record`. Returns that report for a
    /// terminal, with the rows about its `cause`. `--shrink-limit` overrides `default_limit`.
    pub fn report(
        &self,
        failure: &Failure,
        default_limit: Span,
        cause: &[Row],
        record: &mut FindingRecord,
    ) -> String {
        let default_limit = if self.is_slice { Span::ZERO } else { default_limit };
        let limit = self.args.shrink_limit.unwrap_or(default_limit);
        self.report_with_limit(failure, limit, cause, record)
    }

    fn report_with_limit(
        &self,
        failure: &Failure,
        limit: Span,
        cause: &[Row],
        record: &mut FindingRecord,
    ) -> String {
        let _meter = ThreadMeter::start(self.system, Purpose::Explain);
        // Zero turns off only the shrinking.
        let enforced = if limit.is_zero() { DEFAULT_SHRINK_LIMIT } else { limit };
        let report = limit_trials(self.system, enforced, || self.explain(failure, limit, cause));
        let text = if self.args.verbose {
            report.text(0, Palette::Ansi)
        } else {
            report.one_screen(Palette::Ansi)
        };

        let finding = report.outcome.finding().unwrap_or(&failure.finding);
        record.message = MessageRecord::of(self.system, finding, report.outcome.replicas);
        record.explained = Some(report.explained());
        record.report = Some(report.text(0, Palette::Plain));
        record.shrunk = self.shrunk_scenario(failure.finding.signature());
        record.run = Some((report.scenario, report.outcome));
        text
    }

    /// As [`Self::report`], but without shrinking. If the run cannot be repeated within the `limit`, the
    /// report has only what the search has stored.
    pub fn report_within(
        &self,
        failure: &Failure,
        limit: Span,
        cause: &[Row],
        record: &mut FindingRecord,
    ) -> String {
        let stopwatch = Stopwatch::start();
        let is_over = || stopwatch.ns() >= limit.as_ns();
        deadline::enforce(&self.system.cancellation, Runs::All, &is_over, || {
            self.report(failure, Span::ZERO, cause, record)
        })
    }

    /// The path of the shrunk scenario with this signature, relative to the output directory.
    fn shrunk_scenario(&self, signature: u64) -> Option<String> {
        let failure = artefacts::shrunk_failure(&self.directory.path, signature)?;
        let relative = failure.strip_prefix(&self.directory.path).ok()?;
        Some(relative.join(SHRUNK).display().to_string())
    }

    /// Says what can already be read, if the full report may take minutes.
    pub fn announce(&self, failure: &Failure) {
        let directory = self.directory.path.join(artefacts::directory_of(failure));
        if self.system.has_costly_runs() && !is_interrupted() && directory.exists() {
            print_diagnostic(&format!(
                "rerunning seed {} to find the cause. A first report is in {}",
                failure.seed.number(),
                directory.display()
            ));
        }
    }

    /// The report of a failure. Shrinks it, unless the directory has a shrunk scenario of its
    /// signature.
    fn explain(&self, failure: &Failure, limit: Span, cause: &[Row]) -> Report<'_> {
        let Self { system, directory, .. } = *self;
        let failure_directory = directory.path.join(artefacts::directory_of(failure));
        let shrunk = artefacts::shrunk_failure(&directory.path, failure.finding.signature());
        let path = shrunk
            .as_ref()
            .map_or_else(|| failure_directory.join(SCENARIO), |shrunk| shrunk.join(SHRUNK));
        let scenario = file::read(&path, system);
        // The file is missing if the output directory could not be written.
        let scenario = scenario.unwrap_or_else(|_| system.draw(failure.seed, &failure.overrides));
        let is_same = |finding: &Finding| finding.is_form_of(&failure.finding);

        let is_minimal =
            shrunk.is_some() || system.is_experiment(&scenario, failure.finding.property);
        if !is_minimal && limit > Span::ZERO && !is_interrupted() {
            let run = format::run(failure.seed, failure.is_branch);
            let property = failure.finding.property;
            let work = if system.tested_command.is_some() {
                let test = failure.finding.test.as_deref().unwrap_or("the command");
                format!("looking for a simpler way to fail {test}")
            } else {
                format!("{run} violates {property}: shrinking it")
            };
            print_diagnostic(&format!("{work} for up to {limit}, or until Ctrl-C"));
            let stopwatch = Stopwatch::start();
            let out = &failure_directory.join(SHRUNK);
            let shrinking =
                Shrinking { system, jobs: self.jobs, limit, runs_max: u64::MAX, out: Some(out) };
            if let Ok(shrunk) = shrinking.run(&scenario, &is_same) {
                let mut report = super::shrink::report(system, &shrunk, stopwatch.ns());
                report.context.cause = cause.to_vec();
                report.context.next_steps.extend(self.by_seed(failure));
                directory.warn(report.write_file(out));
                report.mention_page(&out.with_extension("html"));
                return report;
            }
            let is_stopped = is_interrupted() || system.cancellation.covers(Runs::All);
            if system.host_changes().stop_reason().is_none() && !is_stopped {
                // The best scenario does not fail reliably, so `replay` must not prefer it.
                std::fs::remove_file(out).ok();
            }
        }

        let outcome = system.for_purpose(Purpose::Explain).runner().run(&scenario);
        let repeated = outcome.led_by(is_same);
        // An explanation takes up to a dozen more runs, which can mean minutes.
        let is_hurried = system.has_costly_runs() && is_interrupted();
        // The sweep has written its page without an explanation.
        let needs_page =
            repeated.is_some() && shrunk.is_none() && system.has_costly_runs() && !is_hurried;
        let mut report = if let Some(outcome) = repeated {
            if is_hurried {
                Report::unexplained(system, scenario, outcome)
            } else {
                Report::new(system, system, scenario, outcome)
            }
        } else {
            self.unconfirmed(failure, scenario, outcome)
        };
        report.context.cause = cause.to_vec();
        report.context.next_steps.extend(self.by_seed(failure));
        if path.exists() {
            report.add_file(&path);
            if needs_page {
                let page = failure_directory.join(REPORT);
                directory.warn(report.write_page(&page));
                report.mention_page(&page);
            }
        }
        report
    }

    /// Reports what the sweep has stored, because the `rerun` of a failure has ended otherwise.
    fn unconfirmed(&self, failure: &Failure, scenario: Scenario, rerun: Outcome) -> Report<'_> {
        let is_unfinished = rerun.verdict.is_unfinished();
        let verdict = Verdict::Fail(Box::new(failure.finding.clone()));
        let mut outcome = Outcome { verdict, further: Vec::new(), seed: failure.seed, ..rerun };
        outcome.counters.events = failure.events;
        let mut report = Report::unexplained(self.system, scenario, outcome);
        if let Some(reason) = self.system.host_changes().stop_reason() {
            report.note = format!("  This failure was found before {reason}.\n");
        } else if !is_unfinished {
            // Another build, or a nondeterministic system, runs it differently.
            "  This scenario no longer fails in the same way.\n".clone_into(&mut report.note);
        }
        report
    }

    /// The command that reproduces a failure from its seed. A branch has none.
    fn by_seed(&self, failure: &Failure) -> Option<text::NextStep> {
        if failure.is_branch {
            return None;
        }
        let mut command = self.system.by_seed(failure.seed, &failure.overrides);
        // Options such as `--focus` change what a seed draws, and `merge` is not given them. The
        // directory of the failure records how its sweep was started.
        let directory = self.directory.path.join(artefacts::directory_of(failure));
        if let Ok(launcher) = protosim_files::read_text(directory.join(PROGRAM)) {
            command = command.replacen(self.system.names().command, launcher.trim_end(), 1);
        }
        Some(text::NextStep::new("by seed", command))
    }
}

/// One report for each property that regressions violate, however many violate it.
fn unmet_regressions(system: &System, all: &[Unmet], palette: Palette) -> Vec<String> {
    let mut groups: BTreeMap<&str, Vec<&Unmet>> = BTreeMap::new();
    for unmet in all {
        groups.entry(unmet.property.as_ref().unwrap_or(&unmet.found)).or_default().push(unmet);
    }
    let report = |group: &Vec<&Unmet>| {
        let report =
            text::unmet(group[0], &system.by_file(group[0].path.as_ref(), group[0].seed), palette);
        match group.len() as u64 - 1 {
            0 => report,
            others => {
                format!("{report}\n{} with this result.\n", counted(others, "more regression"))
            }
        }
    };
    groups.values().map(report).collect()
}
