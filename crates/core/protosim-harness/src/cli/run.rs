//! `run`, alias `replay`: runs one scenario, and reports its verdict.
//!
//! The scenario is drawn from a seed, or read from a file. A file is also compared with the result
//! that it expects and with its recording, if it has one. A new failure gets an output directory,
//! which later commands can name as `latest`.

use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::run::{Listener, Outcome, Unfired, Verdict};
use protosim_engine::scenario::{Overrides, Scenario};
use protosim_engine::system::{Runner, System};

use super::directory::Directory;
use super::questions::Questions;
use super::replay::{Replay, ScenarioFile};
use super::shrinking::limit_trials;
use super::{
    ADVANCED, CliError, Output, OverrideArgs, ProfileName, environment, own_files, print_diagnostic,
};
use crate::report::color::Palette;
use crate::report::grid::{Detail, Grid};
use crate::report::json::RunRecord;
use crate::report::transcript::Transcript;
use crate::scenario::file;
use crate::search::artefacts::stored_signature;
use crate::search::artefacts::{SCENARIO, SUMMARY};
use crate::search::clock::Stopwatch;
use crate::search::recording::Recorder;
use crate::search::regressions::{SKIPPED_HINT, skipped_steps};
use crate::search::report::{Launcher as _, Report};

/// The exit code when a replay differs from its recording.
pub const DIVERGED: u8 = 30;

/// The exit code that makes `git bisect run` skip a commit.
const BISECT_SKIP: u8 = 125;

/// A failure whose run has taken this long is announced before it is explained.
const SLOW_RUN: Span = Span::from_secs(2);

/// The real time for the variants of a failing run with which its explanation compares it.
const TRIALS_LIMIT: Span = Span::from_secs(15);

/// Run one seed, a scenario file or a saved failure (the default command).
///
/// A seed or a saved failure exits with the code of its verdict. A scenario file exits with 0 if it
/// has the result that it expects.
#[derive(Debug, Args)]
#[command(visible_alias = "replay")]
pub(super) struct RunArgs {
    /// A scenario file, a failure directory, or `latest`. A directory stands for its shrunk
    /// scenario if it has one.
    #[arg(value_name = "PATH", conflicts_with_all = ["replicas", "clients", "requests", "profile"])]
    path: Option<PathBuf>,
    /// The seed of the run: a number such as 42 or 0x2a. With a PATH, the steps stay the same, but
    /// delays and the order of threads change.
    #[arg(long, value_name = "N")]
    seed: Option<Seed>,
    /// Print the run as it happens, with a column for each server.
    #[arg(long, value_name = "DETAIL")]
    trace: Option<TraceDetail>,
    /// Write a report of the run as a self-contained HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    questions: Questions,
    #[command(flatten)]
    output: Output,
    /// The output directory if the run fails. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also count the drawn faults that found no target, and add costs to JSON.
    #[arg(short, long)]
    verbose: bool,
    /// Stop at this virtual time, such as 1.5s, and print the trace up to it.
    #[arg(long, value_name = "TIME", help_heading = ADVANCED)]
    until: Option<Span>,
    #[command(flatten)]
    exit: ExitArgs,
    /// Write the scenario to a file before the run.
    #[arg(long, value_name = "FILE", help_heading = ADVANCED)]
    write_scenario: Option<PathBuf>,
    /// End the run without a verdict after this many events.
    #[arg(long, hide = true, value_parser = clap::value_parser!(u64).range(1..))]
    events_max: Option<u64>,
}

/// The options that change what the exit code means.
#[derive(Debug, Args)]
struct ExitArgs {
    /// Exit with 30 unless the run equals its recording, event for event, and fails again.
    #[arg(long, conflicts_with_all = ["seed", "bisect"], help_heading = ADVANCED)]
    exact: bool,
    /// For `git bisect run`: exit with 125 if this commit cannot be tested. Otherwise the exit code
    /// depends only on the verdict.
    #[arg(long, help_heading = ADVANCED)]
    bisect: bool,
}

impl ExitArgs {
    /// The exit code of a run. `replay` is `None` if the scenario was drawn from a seed.
    fn code(&self, verdict: &Verdict, replay: Option<&Replay<'_>>) -> u8 {
        if self.bisect {
            let is_unknown = matches!(verdict, Verdict::Unknown(_));
            return if is_unknown { BISECT_SKIP } else { verdict.exit_code() };
        }
        let Some(replay) = replay else { return verdict.exit_code() };
        if (self.exact && replay.differs_from_recording()) || replay.other_launcher().is_some() {
            return DIVERGED;
        }
        replay.exit_code()
    }
}

/// How much a trace shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TraceDetail {
    /// The events of nodes.
    Grid,
    /// Every packet and write too.
    Full,
    /// The steps of a scenario and their effects.
    Steps,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &RunArgs,
    overrides: OverrideArgs,
    system: &System,
) -> Result<u8, CliError> {
    match run_and_report(args, overrides, system) {
        Err(error) if args.exit.bisect => {
            error.report();
            Ok(BISECT_SKIP)
        }
        result => result,
    }
}

fn run_and_report(
    args: &RunArgs,
    overrides: OverrideArgs,
    system: &System,
) -> Result<u8, CliError> {
    let settings = overrides.settings(ProfileName::Swarm);
    let open = |path| ScenarioFile::open(system, path, args.seed, args.exit.exact);
    let source = args.path.as_deref().map(open).transpose()?;
    let scenario = match (&source, args.seed) {
        (Some(source), _) => source.scenario.clone(),
        (None, Some(seed)) => system.draw(seed, &settings.of(seed)),
        (None, None) => {
            let hint = "pass a seed (--seed 42), a scenario file, or `latest`";
            return Err(CliError::usage("nothing to run").hint(hint));
        }
    };
    if let Some(path) = &args.report {
        own_files::check_page("--report", path)?;
    }
    if let Some(out) = &args.out {
        own_files::check_summary(out)?;
    }
    if let Some(path) = &args.write_scenario {
        own_files::check_scenario(path, &scenario, source.as_ref().map(|source| &*source.path))?;
        file::write(path, &scenario)?;
    }
    if args.questions.are_asked() {
        args.questions.answer(&scenario, system, args.output)?;
        return Ok(0);
    }

    let stopwatch = Stopwatch::start();
    let has_recording = source.as_ref().is_some_and(ScenarioFile::has_recording);
    let (outcome, recorder) = args.simulate(&scenario, system, has_recording);
    let wall_ns = stopwatch.ns();

    // A handwritten scenario that passes without some of its steps has not tested what it was meant to.
    if let Some(source) = &source
        && !source.is_saved_failure()
        && !args.exit.bisect
        && let Some(steps) = skipped_steps(&scenario, &outcome)
    {
        let error = CliError::usage(format!("{}: {steps}", source.path.display()));
        return Err(error.hint(SKIPPED_HINT));
    }

    // A run with several findings is stored once for each. Its directory says which one is meant.
    let stored = source.as_ref().and_then(|source| stored_signature(&source.path));
    let outcome = outcome.led_by(|finding| Some(finding.signature()) == stored).unwrap_or(outcome);
    let replay =
        source.map(|source| source.compare(system, &outcome, recorder, args.until.is_some()));
    let overrides = settings.of(scenario.seed);
    let mut report = explain(system, scenario, outcome, wall_ns);
    if let Some(replay) = &replay {
        report.note = replay.text();
    } else {
        report.add_seed(&overrides);
        if report.outcome.verdict == Verdict::Pass {
            let seed = report.scenario.seed;
            report.note =
                environment::since_failure_of(system, seed, &overrides).unwrap_or_default();
            report.note += &next_commands(system, &system.by_seed(seed, &overrides));
        }
    }
    args.publish(report, replay.as_ref(), &overrides, system, wall_ns)
}

/// Makes the report of a run that has taken `wall_ns`.
fn explain(system: &System, scenario: Scenario, outcome: Outcome, wall_ns: u64) -> Report<'_> {
    if let Some(finding) = outcome.finding()
        && wall_ns >= SLOW_RUN.as_ns()
    {
        let property = finding.property;
        print_diagnostic(&format!("note: the run violates {property}; looking for the cause"));
    }
    let stopwatch = Stopwatch::start();
    let report =
        limit_trials(system, TRIALS_LIMIT, || Report::new(system, system, scenario, outcome));
    if stopwatch.ns() >= TRIALS_LIMIT.as_ns() && system.has_costly_runs() {
        print_diagnostic("note: this run is too slow to explain fully; shrink it first");
    }
    report
}

impl RunArgs {
    /// Runs the scenario, and prints its trace if the user has asked for one.
    fn simulate(
        &self,
        scenario: &Scenario,
        system: &System,
        records_events: bool,
    ) -> (Outcome, Option<Recorder>) {
        let mut runner = system.runner();
        runner.controls().events_max = self.events_max;
        runner.controls().until = self.until.map(|until| Time::ZERO.plus(until));
        let implies_trace = self.until.is_some() && self.output.is_for_people();
        let default_trace = implies_trace.then_some(TraceDetail::Grid);
        let trace = self.trace.or(default_trace);

        if records_events {
            let (outcome, recorder) = match trace {
                None => runner.run_watched(scenario, Recorder::default),
                Some(detail) => detail.run(&mut runner, scenario, Recorder::default),
            };
            return (outcome, Some(recorder));
        }
        let Some(detail) = trace else { return (runner.run(scenario), None) };
        let (outcome, ()) = detail.run(&mut runner, scenario, || ());
        (outcome, None)
    }

    /// Saves a new failure, prints the report, and returns the exit code.
    fn publish(
        &self,
        mut report: Report<'_>,
        replay: Option<&Replay<'_>>,
        overrides: &Overrides,
        system: &System,
        wall_ns: u64,
    ) -> Result<u8, CliError> {
        // Looking at a saved failure again must not change what `latest` means.
        let is_new = !self.exit.bisect && replay.is_none_or(Replay::is_new_result);
        let has_failed = report.outcome.finding().is_some();
        let saves = has_failed && (is_new || self.out.is_some());
        let directory = saves.then(|| Directory::create(system, self.out.as_deref(), "run"));
        let saved =
            directory.as_ref().and_then(|directory| directory.save_failure(&mut report, overrides));

        let path = match &saved {
            Some(saved) => Some(saved.path.join(SCENARIO)),
            None => replay.map(|replay| replay.path().to_owned()),
        };
        // Saving has added these commands already. With `--seed`, they would give a different run.
        if has_failed
            && !saves
            && self.seed.is_none()
            && let Some(path) = &path
        {
            report.add_file(path);
        }

        let exit_code = self.exit.code(&report.outcome.verdict, replay);
        let path = path.map(|path| path.display().to_string());
        let mut record = RunRecord::of(system, &report.outcome, wall_ns, path, report.explained());
        if let Some(replay) = replay {
            record = record.of_replay(replay.fields(), exit_code);
        } else {
            // The first recommended command is the one that the user has just typed.
            report.context.next_steps.rotate_left(1);
            if !self.verbose {
                report.outcome.unfired.retain(Unfired::is_withheld);
            }
        }

        if self.verbose {
            record = record.with_costs(&super::accounting::spent(system));
        }
        if let Some(directory) = directory {
            directory.write_record(SUMMARY, &record);
        }
        self.output.print(&record, &report.text(wall_ns, Palette::Ansi))?;
        if let Some(path) = &self.report {
            let written = report.write_page(path);
            written.map_err(|error| CliError::internal(format!("{}: {error}", path.display())))?;
        }
        if saved.is_some_and(|saved| !saved.is_reproducible) {
            return Err(CliError::nondeterminism("the same scenario gave two different runs"));
        }
        Ok(exit_code)
    }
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
    fn run<L: Listener>(
        self,
        runner: &mut Runner,
        scenario: &Scenario,
        listener: fn() -> L,
    ) -> (Outcome, L) {
        let detail = match self {
            Self::Grid => Detail::Grid,
            Self::Full => Detail::Full,
            Self::Steps => {
                let listeners = || (listener(), Transcript::of(scenario).colored());
                let (outcome, (listener, transcript)) = runner.run_watched(scenario, listeners);
                // The reader may have closed the other end.
                writeln!(anstream::stdout(), "{}", transcript.lines().join("\n")).ok();
                return (outcome, listener);
            }
        };
        let out = || Box::new(io::BufWriter::new(anstream::stdout()));
        let grid = || Grid::new(out(), detail, scenario.names()).colored();
        let (outcome, (listener, mut grid)) = runner.run_watched(scenario, || (listener(), grid()));
        grid.finish();
        (outcome, listener)
    }
}
