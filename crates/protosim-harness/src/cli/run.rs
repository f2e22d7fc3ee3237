//! `run`: one seed or one scenario file, and its verdict.

use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use protosim_engine::engine::Seed;
use protosim_engine::run::{Listener, Outcome, Unfired, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::{Runner, System};

use super::color::Painted;
use super::directory::Directory;
use super::{CliError, Output, OverrideArgs, ProfileName};
use crate::report::grid::{Detail, Grid};
use crate::report::json::RunRecord;
use crate::report::transcript::Transcript;
use crate::scenario::file;
use crate::search::artefacts::{SCENARIO, SUMMARY};
use crate::search::clock::Stopwatch;
use crate::search::regressions::{SKIPPED_HINT, skipped_steps};
use crate::search::report::{Launcher as _, Report};

/// The scenario, and the report of its run.
#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// The seed of the run: a number such as 42 or 0x2a.
    #[arg(long, value_name = "N")]
    seed: Option<Seed>,
    /// Run this scenario file instead of a seed.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "replicas", "clients", "requests", "profile"])]
    scenario: Option<PathBuf>,
    #[command(flatten)]
    overrides: OverrideArgs,
    #[command(flatten)]
    views: Views,
    /// End the run without a verdict after this many events.
    #[arg(long, hide = true, value_parser = clap::value_parser!(u64).range(1..))]
    events_max: Option<u64>,
    /// Write the scenario to a file before the run.
    #[arg(long, value_name = "FILE")]
    write_scenario: Option<PathBuf>,
    /// The output directory if the run fails. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also count the drawn faults that found no target.
    #[arg(short, long)]
    verbose: bool,
}

/// The ways to look at a run.
#[derive(Debug, Args)]
pub(super) struct Views {
    /// Print the run as it happens, with a column for each server.
    #[arg(long, value_name = "DETAIL")]
    pub(super) trace: Option<TraceDetail>,
    /// Write a report of the run as a self-contained HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    pub(super) output: Output,
}

impl Views {
    /// Prints the result of a run, and writes the web page if the user has asked for it.
    pub(super) fn show(
        &self,
        report: &Report<'_>,
        record: &RunRecord,
        wall_ns: u64,
    ) -> Result<(), CliError> {
        self.output.print(record, &report.text(wall_ns))?;
        Ok(self.report.iter().try_for_each(|path| report.write_page(path))?)
    }
}

/// How much a trace shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum TraceDetail {
    /// The events of nodes.
    Grid,
    /// Every packet and write too.
    Full,
    /// The steps of a scenario and their effects.
    #[value(alias = "story")]
    Steps,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &RunArgs, system: &System) -> Result<u8, CliError> {
    args.overrides.check(system)?;
    let settings = args.overrides.settings(ProfileName::Swarm);
    let scenario: Scenario = match (&args.scenario, args.seed) {
        (Some(path), _) => file::read(path, system)?,
        (None, Some(seed)) => system.draw(seed, &settings.of(seed)),
        (None, None) => {
            let hint = "give a seed (--seed 42) or a scenario (--scenario FILE)";
            return Err(CliError::usage("nothing to run").hint(hint));
        }
    };
    if let Some(path) = &args.write_scenario {
        file::write(path, &scenario)?;
    }
    let stopwatch = Stopwatch::start();
    let mut runner = system.runner();
    runner.controls().events_max = args.events_max;
    let outcome = match args.views.trace {
        None => runner.run(&scenario),
        Some(detail) => detail.run(&mut runner, &scenario, || ()).0,
    };
    let wall_ns = stopwatch.ns();
    if let Some((path, steps)) = args.scenario.as_ref().zip(skipped_steps(&scenario, &outcome)) {
        return Err(CliError::usage(format!("{}: {steps}", path.display())).hint(SKIPPED_HINT));
    }
    let overrides = settings.of(scenario.seed);
    let mut report = Report::new(system, system, scenario, outcome);
    if let Some(seed) = args.seed {
        report.add_seed(&overrides);
        if report.outcome.verdict == Verdict::Pass {
            report.note = next_commands(system, &system.by_seed(seed, &overrides));
        }
    }
    let directory =
        report.outcome.finding().map(|_| Directory::create(system, args.out.as_deref(), "run"));
    let kept = directory.as_ref().and_then(|directory| directory.keep(&mut report, &overrides));
    let file = kept.as_ref().map(|(path, _)| path.join(SCENARIO).display().to_string());
    let record = RunRecord::of(&report.outcome, wall_ns, file, report.explained());
    if let Some(directory) = directory {
        directory.write_record(SUMMARY, &record);
    }
    if args.seed.is_some() {
        // The user has just typed the first step.
        report.context.next_steps.rotate_left(1);
    }
    if !args.verbose {
        report.outcome.unfired.retain(Unfired::is_withheld);
    }
    args.views.show(&report, &record, wall_ns)?;
    if kept.is_some_and(|(_, is_same)| !is_same) {
        return Err(CliError::nondeterminism("the same scenario gave two different runs"));
    }
    Ok(report.outcome.verdict.exit_code())
}

/// Commands to try after the command `by_seed` has passed.
fn next_commands(system: &System, by_seed: &str) -> String {
    format!(
        "Next, watch this run here or in a browser, or search many seeds for a failure:\n\n\
         \x20 {by_seed} --trace grid\n\
         \x20 {by_seed} --report run.html\n\
         \x20 {} sweep --duration 1m\n",
        system.names().command
    )
}

impl TraceDetail {
    /// Runs `scenario` with `listener`, and prints its trace.
    pub(super) fn run<L: Listener>(
        self,
        runner: &mut Runner,
        scenario: &Scenario,
        listener: fn() -> L,
    ) -> (Outcome, L) {
        let detail = match self {
            Self::Grid => Detail::Grid,
            Self::Full => Detail::Full,
            Self::Steps => {
                let listeners = || (listener(), Transcript::of(scenario));
                let (outcome, (listener, transcript)) = runner.run_watched(scenario, listeners);
                // The reader may have closed the other end.
                writeln!(Painted::default(), "{}", transcript.lines().join("\n")).ok();
                return (outcome, listener);
            }
        };
        let out = || Box::new(io::BufWriter::new(Painted::default()));
        let grid = || Grid::new(out(), detail, scenario.names());
        let (outcome, (listener, mut grid)) = runner.run_watched(scenario, || (listener(), grid()));
        grid.finish();
        (outcome, listener)
    }
}
