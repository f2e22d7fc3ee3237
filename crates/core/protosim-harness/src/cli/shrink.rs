//! `shrink`: minimizes a failing scenario while it fails in the same way.
//!
//! This file has the options and the output, and `search/shrink` the algorithm. The report also
//! gives the *moment of decision*: the time after which the failure was inevitable.

use std::path::PathBuf;

use clap::Args;
use protosim_engine::engine::Span;
use protosim_engine::format::signature;
use protosim_engine::run::{Finding, STEP, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;

use super::interrupt::{self, is_interrupted};
use super::known::KnownArgs;
use super::shrinking::{Shrinking, limit_trials};
use super::{ADVANCED, CliError, Jobs, Output, find_scenario, own_files, print_diagnostic};
use crate::explain::decision;
use crate::report::color::Palette;
use crate::report::json::{Explained, FORMAT};
use crate::report::message::MessageRecord;
use crate::report::sweep_context::INTERRUPTED;
use crate::search::artefacts::{SCENARIO, SHRUNK, stored_signature};
use crate::search::clock::Stopwatch;
use crate::search::report::Report;
use crate::search::shrink::{End, NotShrunk, Shrunk};

/// The time limit for finding the moment of decision, for a system with cheap runs.
const DECISION_MAX: Span = Span::from_secs(8);

/// The exit code when there is nothing to shrink.
const NOTHING_TO_SHRINK: u8 = 4;

/// Minimize a failing scenario while it fails in the same way.
///
/// The exit code is that of the failure, or 4 if the scenario does not fail.
#[derive(Debug, Args)]
pub(super) struct ShrinkArgs {
    /// A scenario, a failure directory, or `latest`.
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Stop after this time, such as 60s. Usually, a limit of simulated events ends the search much
    /// earlier, so that the result is the same on every machine.
    #[arg(long, value_name = "TIME", default_value = "600s")]
    shrink_limit: Span,
    /// The maximum number of runs.
    #[arg(long, value_name = "N", help_heading = ADVANCED)]
    runs: Option<u64>,
    #[command(flatten)]
    jobs: Jobs,
    /// The output file. Defaults to `shrunk.json` next to the scenario. An HTML report is written
    /// next to it.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    known: KnownArgs,
    #[command(flatten)]
    output: Output,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ShrinkArgs, system: &System) -> Result<u8, CliError> {
    let path = find_scenario(system, &args.path, &[SHRUNK, SCENARIO])?;
    let scenario: Scenario = super::scenario::read_to_run(&path, system)?;
    let known = args.known.read()?;
    if path.ends_with(SHRUNK) {
        print_diagnostic(&format!(
            "{} is already shrunk: looking for a shorter one",
            path.display()
        ));
    }

    let out = args.out.clone().unwrap_or_else(|| path.with_file_name(SHRUNK));
    let is_stream = own_files::is_stream(&out) && !out.is_dir();
    if !is_stream {
        own_files::check_shrunk(&out)?;
    }

    let stopwatch = Stopwatch::start();
    interrupt::listen_and_cancel(&system.cancellation)?;
    let limit = args.shrink_limit;
    let saved = if is_stream { "The result" } else { "Each improvement" };
    print_diagnostic(&format!(
        "shrinking for up to {limit}, or until Ctrl-C. {saved} is saved to {}",
        out.display()
    ));
    let runs_max = args.runs.unwrap_or(u64::MAX);
    // A run with several findings is stored once for each. Its directory says which one is meant.
    let stored = stored_signature(&path).filter(|stored| !known.contains_key(stored));
    let is_new = |finding: &Finding| {
        // Earlier shrinking may have moved the violation of an invariant to another kind of step.
        let may_have_moved = path.ends_with(SHRUNK) && finding.place.starts_with(STEP);
        let is_meant = may_have_moved || stored.is_none_or(|stored| stored == finding.signature());
        is_meant && !known.contains_key(&finding.signature())
    };
    let jobs = args.jobs.count();
    let shrinking = Shrinking { system, jobs, limit, runs_max, out: (!is_stream).then_some(&out) };
    let shrunk = match limit_trials(system, limit, || shrinking.run(&scenario, &is_new)) {
        Ok(shrunk) => shrunk,
        Err(_) if is_interrupted() => return Ok(INTERRUPTED),
        Err(NotShrunk::Passes(outcome)) => {
            let reason = why_not_shrunk(&outcome.verdict, stored.is_some());
            print_diagnostic(&format!("nothing to shrink in {}: {reason}", path.display()));
            return Ok(NOTHING_TO_SHRINK);
        }
        Err(NotShrunk::Differs) => {
            return Err(CliError::nondeterminism("the same scenario gave two different runs"));
        }
    };
    let wall_ns = stopwatch.ns();

    let mut report = report(system, &shrunk, wall_ns);
    // The report took long to compute, so it is printed even if the file cannot be written.
    let written = if is_stream { report.write_scenario(&out) } else { report.write_file(&out) };
    let record =
        ShrinkRecord::of(system, &shrunk, wall_ns, out.display().to_string(), report.explained());
    args.output.print(&record, &report.text(0, Palette::Ansi))?;
    written.map_err(|error| CliError::internal(format!("{}: {error}", out.display())))?;
    Ok(record.exit_code)
}

/// Why a run with this verdict has nothing to shrink. `has_signature` says whether the scenario is
/// stored under a signature.
fn why_not_shrunk(verdict: &Verdict, has_signature: bool) -> String {
    match verdict {
        Verdict::Pass => "it passes".to_owned(),
        Verdict::Fail(_) if has_signature => {
            "it no longer fails with the signature of its directory\n\
             hint: to shrink its new failure, copy the file to another directory"
                .to_owned()
        }
        Verdict::Fail(_) => "its failure is known".to_owned(),
        Verdict::Unknown(reason) => format!("it has no verdict: {reason}"),
    }
}

/// The report of a failure that was shrunk in `wall_ns`.
pub(super) fn report<'a>(system: &'a System, shrunk: &Shrunk, wall_ns: u64) -> Report<'a> {
    let mut report = Report::of_shrunk(system, system, shrunk, wall_ns);
    // Hundreds of expensive runs would take longer than the shrinking did.
    if !system.has_costly_runs() {
        let stopwatch = Stopwatch::start();
        let is_over = || stopwatch.ns() >= DECISION_MAX.as_ns() || is_interrupted();
        report.add_decision(decision::RUNS, &is_over);
    }
    report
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
    #[serde(flatten)]
    message: MessageRecord,
    #[serde(flatten)]
    explained: Explained,
}

impl ShrinkRecord {
    /// The record of a failure that was shrunk in `wall_ns` and written to the file `scenario`.
    fn of(
        system: &System,
        shrunk: &Shrunk,
        wall_ns: u64,
        scenario: String,
        explained: Explained,
    ) -> Self {
        let finding = shrunk.outcome.finding().expect("a shrunk scenario fails");
        let size = shrunk.size;
        let before = shrunk.size_before;
        Self {
            format: FORMAT,
            kind: "shrink",
            exit_code: if is_interrupted() { INTERRUPTED } else { finding.kind.exit_code() },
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
            message: MessageRecord::of(system, finding, shrunk.outcome.replicas),
            explained,
        }
    }
}
