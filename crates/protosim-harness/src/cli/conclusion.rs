//! The end of a sweep and of `merge`: explains each signature once, and reports the results to
//! people, programs and CI systems.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use protosim_engine::engine::Span;
use protosim_engine::explain::Explanation;
use protosim_engine::format::{counted, signature};
use protosim_engine::report::html;
use protosim_engine::report::json::{Ending, FindingRecord, SweepRecord};
use protosim_engine::report::json::{exit_code_of_sweep, worse};
use protosim_engine::report::summary::{Failure, Regressions, Summary, Unmet};
use protosim_engine::report::text::{self, FailureContext, SweepContext};
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::found::Found;
use super::known::Known;
use super::run::{FailureReport, context_of};
use super::{CliError, Format, NONDETERMINISM, github, junit, print, print_record, say};
use super::{interrupt, shrink, stopwatch};
use crate::scenario::file;
use crate::search::artefacts::{self, Directory, REPORT, SCENARIO, SHRUNK, SUMMARY};
use crate::search::shards::Results;
use crate::search::shrink::Budget;

/// How many new signatures are shrunk and get a full report. The others are listed.
const REPORTS_MAX: usize = 5;

/// The time limit for shrinking one failure. It is generous, because the number of events is also
/// limited.
const SHRINK: Span = Span::from_secs(300);

/// The name of the command that joins sweeps.
pub(super) const MERGE: &str = "merge";

/// The exit code of a sweep without a verdict for some of its seeds.
const UNKNOWN: u8 = 20;

/// How to report results.
#[derive(Debug, Args)]
pub(super) struct ConclusionArgs {
    /// A file of known failures, with a signature and a reason on each line. They are reported, but
    /// do not fail or stop the sweep.
    #[arg(long, value_name = "FILE")]
    pub(super) known: Option<PathBuf>,
    /// The time limit for shrinking each new failure; 0s turns shrinking off. A limit on simulated
    /// events usually ends it much earlier. Defaults to 300s, or to 0s with `--partition`, where
    /// `merge` does the shrinking. Confirming and explaining the result takes a few more runs.
    #[arg(long, value_name = "TIME")]
    pub(super) shrink: Option<Span>,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    pub(super) format: Format,
    /// Show all counters.
    #[arg(short, long)]
    pub(super) verbose: bool,
}

/// Results that are complete.
#[derive(Debug)]
pub(super) struct Conclusion<'a> {
    /// The command.
    pub(super) kind: &'static str,
    pub(super) system: &'a System,
    pub(super) results: &'a Results,
    pub(super) known: &'a Known,
    pub(super) args: &'a ConclusionArgs,
    /// Whether these are the results of one slice. `merge` shrinks its failures, and reports them
    /// to the CI system.
    pub(super) is_slice: bool,
    /// The number of threads.
    pub(super) jobs: usize,
    /// A seed that gave two different runs.
    pub(super) nondeterministic: Option<u64>,
}

impl Conclusion<'_> {
    /// Reports the results, and writes them to `directory`. Returns the exit code.
    pub(super) fn conclude(&self, directory: Option<&Directory>) -> Result<u8, CliError> {
        let Self { kind, results, known, args, jobs, .. } = *self;
        let summary = results.summary();
        let (wall_ns, cpu_ns) = results.times();
        let regressions = results.regressions();
        // A single sweep has no other slices, and reports an interruption.
        let missing = if kind == MERGE { results.missing() } else { Vec::new() };
        let is_interrupted = interrupt::is_interrupted();
        let exit_code = self.exit_code(&summary, regressions.as_ref(), &missing);
        if let Some(seed) = self.nondeterministic {
            say(&format!("seed {seed} gave two different runs"));
        }
        let found = self.explain_all(&summary, directory);
        let context = SweepContext {
            wall_ns,
            jobs: if kind == MERGE { 0 } else { jobs },
            regressions: regressions.as_ref(),
            is_interrupted,
            is_verbose: args.verbose,
            known: Some(known),
            missing: &missing,
        };
        let unmet =
            regressions.as_ref().map(|it| unmet_regressions(self.system, it)).unwrap_or_default();
        let whole = text::sweep(&summary, &context);
        let flags = |seed| results.flags_of(seed);
        let page = html::sweep(self.system, &summary, &context, &flags, artefacts::report_link);
        let is_incomplete = summary.unknown > 0 || !missing.is_empty();
        let name = format!("{} {kind}", self.system.names().name);
        let totals = (is_incomplete, wall_ns);
        let tests = junit::report(&name, &summary, regressions.as_ref(), &found, totals);
        if github::is_active() && !self.is_slice {
            github::report(&name, &found, &unmet, &whole);
        }
        if args.format == Format::Human {
            for report in unmet.iter().chain(found.iter().filter_map(|found| found.report.as_ref()))
            {
                print(&format!("{report}\n"))?;
            }
            print(&whole)?;
        }
        let ending = Ending {
            wall_ns,
            cpu_ns: Some(cpu_ns).filter(|cpu_ns| *cpu_ns > 0),
            exit_code,
            regressions: regressions.as_ref(),
            is_interrupted,
            missing: missing.clone(),
            findings: found.into_iter().map(|found| found.record).collect(),
        };
        let record = SweepRecord::of(kind, &summary, ending);
        if args.format == Format::Json {
            print_record(&record)?;
        }
        let written = directory.map_or(Ok(()), |directory| {
            directory.write(REPORT, &page)?;
            directory.write("junit.xml", &tests)?;
            directory.write_record(SUMMARY, &record)
        });
        warn_of(written);
        Ok(exit_code)
    }

    fn exit_code(
        &self,
        summary: &Summary,
        regressions: Option<&Regressions>,
        missing: &[String],
    ) -> u8 {
        if interrupt::is_interrupted() {
            return interrupt::INTERRUPTED;
        }
        let known: BTreeSet<u64> = self.known.keys().copied().collect();
        let unmet = regressions.iter().flat_map(|regressions| &regressions.unmet);
        let codes = unmet.map(|unmet| unmet.exit_code);
        let codes = codes.chain(self.nondeterministic.map(|_| NONDETERMINISM));
        let codes = codes.chain(missing.first().map(|_| UNKNOWN));
        codes.fold(exit_code_of_sweep(summary, &known), worse)
    }

    /// Explains the failures of each signature. The most frequent ones come first.
    fn explain_all(&self, summary: &Summary, directory: Option<&Directory>) -> Vec<Found> {
        let mut groups: Vec<(u64, &Failure)> =
            summary.failures.iter().map(|(signature, kept)| (*signature, &kept[0])).collect();
        let seeds = |signature| summary.failures_by_signature[&signature];
        groups.sort_by_key(|(signature, _)| std::cmp::Reverse(seeds(*signature)));
        let mut reports = 0;
        let found = groups.into_iter().map(|(group, failure)| {
            let known = self.known.get(&group).cloned();
            let mut record = FindingRecord {
                signature: signature(group),
                property: failure.finding.property,
                seeds: seeds(group),
                message: self.system.readable(&failure.finding.message, failure.replicas),
                known,
                shrunk: None,
                explained: None,
            };
            let is_reported = record.known.is_none() && reports < REPORTS_MAX;
            reports += usize::from(is_reported);
            let report = is_reported.then(|| {
                let FailureReport { text, message, explained } = self.explain(failure, directory);
                (record.message, record.explained) = (message, Some(explained));
                text
            });
            record.shrunk = directory.and_then(|directory| {
                let shrunk = artefacts::shrunk_failure(directory.path(), group)?.join(SHRUNK);
                Some(text::path(shrunk.strip_prefix(directory.path()).ok()?))
            });
            Found { record, report }
        });
        found.collect()
    }

    /// The report of a failure. Shrinks it, unless the directory has a shrunk scenario of its
    /// signature.
    fn explain(&self, failure: &Failure, directory: Option<&Directory>) -> FailureReport {
        let by_seed = format!(
            "{} run --seed {}{}",
            self.system.names().command,
            failure.seed.number(),
            failure.flags
        );
        let signature = failure.finding.signature();
        let shrunk =
            directory.and_then(|directory| artefacts::shrunk_failure(directory.path(), signature));
        if let Some(path) = shrunk.map(|path| path.join(SHRUNK))
            && let Ok(scenario) = file::read(&path, self.system)
        {
            return self.describe(failure, &scenario, &path, by_seed);
        }
        let kept = directory.map(|directory| artefacts::directory_in_sweep(directory, failure));
        let read = |kept: &PathBuf| file::read(&kept.join(SCENARIO), self.system).ok();
        let Some((scenario, kept)) = kept.and_then(|kept| Some((read(&kept)?, kept))) else {
            return self.undocumented(failure, by_seed);
        };
        let default = if self.is_slice { Span::ZERO } else { SHRINK };
        let budget = self.args.shrink.unwrap_or(default).as_ns();
        if budget == 0 || interrupt::is_interrupted() {
            return self.describe(failure, &scenario, &kept, by_seed);
        }
        if self.system.runs_programs() {
            let (seed, property) = (failure.seed.number(), failure.finding.property);
            let budget = Span::from_ns(budget);
            say(&format!(
                "seed {seed} violates {property}: shrinking it for up to {budget}, or until Ctrl-C"
            ));
        }
        let stopwatch = stopwatch();
        let is_over = || interrupt::is_interrupted() || stopwatch() >= budget;
        let limits = Budget { is_over: &is_over, ..Budget::default() };
        match crate::search::shrink::shrink(&scenario, self.system, self.jobs, limits) {
            Ok(shrunk)
                if shrunk.outcome.finding().is_some_and(|it| it.is_form_of(&failure.finding)) =>
            {
                let to = kept.join(SHRUNK);
                let (report, written) =
                    shrink::write(&to, self.system, &shrunk, Some(by_seed), stopwatch());
                if let Err(error) = written {
                    say(&format!("warning: {error}"));
                }
                report
            }
            // Another build may run it differently.
            Ok(_) | Err(_) => self.describe(failure, &scenario, &kept, by_seed),
        }
    }

    /// The report of a failure whose scenario is at `path`.
    fn describe(
        &self,
        failure: &Failure,
        scenario: &Scenario,
        path: &Path,
        by_seed: String,
    ) -> FailureReport {
        let outcome = self.system.runner().run(scenario);
        let is_same = outcome.finding().is_some_and(|finding| finding.is_form_of(&failure.finding));
        // Another build, or a nondeterministic protocol, may pass this time.
        let outcome = if is_same { outcome } else { failed(failure, outcome) };
        let mut context = context_of(scenario, self.system, &outcome, path);
        context.by_seed = Some(by_seed);
        if !is_same {
            context.explanation = Explanation::default();
        }
        if path.is_dir() {
            context.kept = Some(artefacts::kept_at(path));
        }
        let mut report = FailureReport::of(self.system, &outcome, &context);
        if !is_same {
            report.text += "\n  This scenario does not fail in the same way any more.\n";
        }
        report
    }

    /// The report of a failure without files.
    fn undocumented(&self, failure: &Failure, by_seed: String) -> FailureReport {
        let shard = self.results.shards.iter().find(|shard| {
            let flags = shard.settings.of(failure.seed).flags();
            shard.done().contains(&failure.seed.number()) && flags == failure.flags
        });
        let overrides = shard.map(|shard| shard.settings.of(failure.seed)).unwrap_or_default();
        let scenario = self.system.draw(failure.seed, &overrides);
        let outcome = failed(failure, self.system.runner().run(&scenario));
        let context = FailureContext { by_seed: Some(by_seed), ..FailureContext::default() };
        FailureReport::of(self.system, &outcome, &context)
    }
}

fn failed(failure: &Failure, outcome: Outcome) -> Outcome {
    let verdict = Verdict::Fail(Box::new(failure.finding.clone()));
    Outcome { verdict, seed: failure.seed, ..outcome }
}

/// Warns that files are missing. The report is complete without them.
pub(super) fn warn_of(written: io::Result<()>) {
    if let Err(error) = written {
        say(&format!("warning: some files of this command were not written: {error}"));
    }
}

/// One report for each property that regressions violate, however many violate it.
fn unmet_regressions(system: &System, regressions: &Regressions) -> Vec<String> {
    let mut groups: BTreeMap<&str, Vec<&Unmet>> = BTreeMap::new();
    for unmet in &regressions.unmet {
        // The signature differs, because each scenario has its own place of failure.
        let property = unmet.found.rsplit_once(' ').map_or(&*unmet.found, |(found, _)| found);
        groups.entry(property).or_default().push(unmet);
    }
    let report = |group: &Vec<&Unmet>| {
        let report = text::unmet(system, group[0]);
        match group.len() - 1 {
            0 => report,
            others => {
                let others = counted(others as u64, "more regression");
                format!("{report}\n{others} with this result.\n")
            }
        }
    };
    groups.values().map(report).collect()
}
