//! `shrink`: reduces a failing scenario while it fails in the same way.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::thread;

use clap::Args;
use protosim_engine::engine::Span;
use protosim_engine::format::{count, counted, signature, wall};
use protosim_engine::report::json::{Explained, FORMAT, exit_code_of_run};
use protosim_engine::report::text::{self, FailureContext};
use protosim_engine::run::Finding;
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;

use super::run::{FailureReport, context_of, decide};
use super::{CliError, Format, NONDETERMINISM, print, print_record, resolve, say, stopwatch};
use crate::scenario::file;
use crate::search::artefacts::{self, SCENARIO, SHRUNK};
use crate::search::shrink::search::Effort;
use crate::search::shrink::{Budget, End, NotShrunk, Shrunk, shrink};

/// The exit code when there is nothing to shrink.
const NOTHING_TO_RUN: u8 = 4;

/// The scenario, and the budget.
///
/// The exit code is that of the failure, or 4 if the scenario does not fail.
#[derive(Debug, Args)]
pub(super) struct ShrinkArgs {
    /// A scenario, the directory of a failure, or `latest`.
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Stop after this time, such as 60s. Usually, a limit of simulated events ends the search much
    /// earlier, so that the result is the same on every machine.
    #[arg(long, value_name = "SPAN", default_value = "600s")]
    budget: Span,
    /// The maximum number of runs.
    #[arg(long, value_name = "N")]
    runs: Option<u64>,
    /// The number of threads. Defaults to the number of cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// The output file. Defaults to `shrunk.json` next to the scenario. An HTML report is written
    /// next to it.
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Show the cost of each pass.
    #[arg(short, long)]
    verbose: bool,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ShrinkArgs, system: &System) -> Result<u8, CliError> {
    let path = resolve(system, &args.path, &[SHRUNK, SCENARIO])?;
    let scenario: Scenario = file::read(&path, system)?;
    if path.ends_with(SHRUNK) {
        say(&format!("{} is shrunk already: looking for a shorter one", text::path(&path)));
    }
    let clock = stopwatch();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let jobs = args.jobs.map_or(cores, usize::from);
    let runs_max = args.runs.unwrap_or(u64::MAX);
    let is_over = || clock() >= args.budget.as_ns();
    let budget = Budget { runs_max, is_over: &is_over, ..Budget::default() };
    match shrink(&scenario, system, jobs, budget) {
        Ok(shrunk) => report(args, system, &path, &shrunk, clock()),
        Err(NotShrunk::Passes(outcome)) => {
            let why = match exit_code_of_run(&outcome.verdict) {
                0 => "it passes",
                _ => "a budget ran out before the verdict was known",
            };
            say(&format!("nothing to shrink in {}: {why}", text::path(&path)));
            Ok(NOTHING_TO_RUN)
        }
        Err(NotShrunk::Differs) => {
            say("the same scenario gave two different runs");
            Ok(NONDETERMINISM)
        }
    }
}

/// Reports the result, then writes it.
fn report(
    args: &ShrinkArgs,
    system: &System,
    path: &Path,
    shrunk: &Shrunk,
    wall_ns: u64,
) -> Result<u8, CliError> {
    let to = args.to.clone().unwrap_or_else(|| path.with_file_name(SHRUNK));
    let finding = shrunk.outcome.finding().expect("a shrunk scenario fails");
    if args.verbose {
        say(efforts(shrunk).trim_end());
    }
    let (report, written) = write(&to, system, shrunk, None, wall_ns);
    match args.format {
        Format::Json => {
            print_record(&ShrinkRecord::of(shrunk, finding, wall_ns, text::path(&to), report))?;
        }
        Format::Human => print(&report.text)?,
    }
    written?;
    Ok(exit_code_of_run(&shrunk.outcome.verdict))
}

/// Writes a shrunk scenario to `to`, and its report beside it. The result works without the files.
pub(super) fn write(
    to: &Path,
    system: &System,
    shrunk: &Shrunk,
    by_seed: Option<String>,
    wall_ns: u64,
) -> (FailureReport, Result<(), CliError>) {
    let context = context_of(&shrunk.scenario, system, &shrunk.outcome, to);
    let mut context = FailureContext { by_seed, ..context };
    let run = (&shrunk.scenario, &shrunk.outcome);
    // Hundreds of expensive runs would take longer than the shrinking did.
    if system.run_cost() == 1 {
        decide(&mut context, system, run);
    }
    let written = file::write(to, &shrunk.scenario).map_err(CliError::from);
    let page = artefacts::write_report(&to.with_extension("html"), system, run, &context);
    let mut report = FailureReport::of(system, &shrunk.outcome, &context);
    report.text += &format!("\n{}", summary(shrunk, wall_ns));
    (report, written.and_then(|()| Ok(page?)))
}

/// The result of shrinking.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ShrinkRecord {
    format: u32,
    #[schemars(extend("const" = "shrink"))]
    kind: &'static str,
    exit_code: u8,
    property: &'static str,
    signature: String,
    faults: u64,
    requests: u64,
    replicas: u8,
    clients: u8,
    events: u64,
    events_before: u64,
    faults_before: u64,
    requests_before: u64,
    runs: u64,
    shortest: bool,
    wall_ns: u64,
    trace_hash: String,
    scenario: String,
    message: String,
    #[serde(flatten)]
    explained: Explained,
}

impl ShrinkRecord {
    /// The record of a failure that was shrunk in `wall_ns` and written to the file `scenario`.
    fn of(
        shrunk: &Shrunk,
        finding: &Finding,
        wall_ns: u64,
        scenario: String,
        report: FailureReport,
    ) -> Self {
        let (size, before) = (shrunk.size, shrunk.size_before);
        Self {
            format: FORMAT,
            kind: "shrink",
            exit_code: exit_code_of_run(&shrunk.outcome.verdict),
            property: finding.property,
            signature: signature(finding.signature()),
            faults: size.faults,
            requests: size.requests,
            replicas: shrunk.outcome.replicas,
            clients: shrunk.outcome.clients,
            events: size.events,
            events_before: before.events,
            faults_before: before.faults,
            requests_before: before.requests,
            runs: shrunk.runs,
            shortest: shrunk.end == End::Shortest,
            wall_ns,
            trace_hash: format!("{:032x}", shrunk.outcome.trace_hash),
            scenario,
            message: report.message,
            explained: report.explained,
        }
    }
}

/// The sizes before and after, the time, and other failures among the candidates.
fn summary(shrunk: &Shrunk, wall_ns: u64) -> String {
    let mut text = format!(
        "  Shrunk from {} to {} in {}, {} runs{}\n",
        shrunk.size_before,
        shrunk.size,
        wall(wall_ns),
        count(shrunk.runs),
        match shrunk.end {
            End::Shortest => "",
            End::Spent => ". Shrink it again for a shorter one",
            End::Stopped => ". It stopped early: continue with `shrink`",
        }
    );
    for (name, times) in &shrunk.others {
        // Writing to a string never fails.
        writeln!(text, "  also seen   {name}, {}", counted(*times, "time")).ok();
    }
    text
}

/// The cost of each pass.
fn efforts(shrunk: &Shrunk) -> String {
    let mut text = String::new();
    for (name, effort) in &shrunk.efforts {
        let Effort { runs, taken, cost } = effort;
        let events = count(*cost);
        // Writing to a string never fails.
        writeln!(text, "{name:<28} {runs:>7} runs {taken:>5} taken {events:>12} events").ok();
    }
    text
}
