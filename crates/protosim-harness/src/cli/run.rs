//! `run`: one seed or one scenario file, and its verdict.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use protosim_engine::command::argument;
use protosim_engine::engine::{Seed, Span};
use protosim_engine::explain::Explanation;
use protosim_engine::explain::decision::{self, Decision};
use protosim_engine::report::grid::{Detail, Grid};
use protosim_engine::report::json::{EventRecord, Explained, RunRecord, exit_code_of_run};
use protosim_engine::report::text::{self, FailureContext};
use protosim_engine::report::transcript::Transcript;
use protosim_engine::run::{Finding, Outcome};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::{Runner, System};

use super::color::Painted;
use super::{CliError, Format, NONDETERMINISM, OverrideArgs, ProfileName};
use super::{command_line, date, parse_seed, print, print_record, say, stopwatch};
use crate::scenario::file::{self, FileError};
use crate::search::artefacts::{self, Directory, Evidence, SCENARIO, SUMMARY};
use crate::search::regressions::skipped_steps;
use crate::search::settings::Settings;

/// After this time, the moment of decision begins no further run.
const DECISION_MAX: Span = Span::from_secs(8);

/// The scenario, and the report of its run.
#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// The seed of the run: a number such as 42 or 0x2a.
    #[arg(long, value_name = "N", value_parser = parse_seed)]
    seed: Option<u64>,
    /// Run this scenario file instead of a seed.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "replicas", "clients", "requests", "profile"])]
    scenario: Option<PathBuf>,
    #[command(flatten)]
    overrides: OverrideArgs,
    /// Print the run as it happens, with a column for each server.
    #[arg(long, value_name = "DETAIL")]
    trace: Option<TraceDetail>,
    /// End the run without a verdict after this many events.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    events_max: Option<u64>,
    /// Write the scenario to a file before the run.
    #[arg(long, value_name = "FILE")]
    write_scenario: Option<PathBuf>,
    /// Write a report of the run as a self-contained HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
    /// The output directory if the run fails. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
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

impl From<FileError> for CliError {
    fn from(error: FileError) -> Self {
        let is_usage = match &error {
            FileError::Invalid { .. } => true,
            FileError::Io { error, .. } => {
                let missing = [io::ErrorKind::NotFound, io::ErrorKind::InvalidData];
                missing.contains(&error.kind())
            }
        };
        let message = error.to_string();
        if is_usage { Self::Usage(message) } else { Self::Internal(message) }
    }
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &RunArgs, system: &System) -> Result<u8, CliError> {
    args.overrides.check(system)?;
    let settings = args.overrides.settings(ProfileName::Swarm);
    let scenario: Scenario = match (&args.scenario, args.seed) {
        (Some(path), _) => file::read(path, system)?,
        (None, Some(seed)) => {
            let seed = Seed::new(seed);
            system.draw(seed, &settings.of(seed))
        }
        (None, None) => {
            let message = "nothing to run: give a seed (--seed 42) or a scenario (--scenario FILE)";
            return Err(CliError::Usage(message.to_owned()));
        }
    };
    if let Some(path) = &args.write_scenario {
        file::write(path, &scenario)?;
    }
    let clock = stopwatch();
    let outcome = match args.trace {
        None => limited(args.events_max, system).run(&scenario),
        Some(detail) => run_traced(&scenario, system, detail, args.events_max),
    };
    let wall_ns = clock();
    if let Some((path, steps)) = args.scenario.as_ref().zip(skipped_steps(&scenario, &outcome)) {
        return Err(CliError::Usage(format!("{}: {steps}", text::path(path))));
    }
    let by_seed = args.seed.map(|seed| command_of_seed(system, Seed::new(seed), settings));
    let failure = outcome.finding().map(|finding| {
        let evidence = Evidence::collect(system, &scenario, &outcome);
        Failure {
            scenario: &scenario,
            outcome: &outcome,
            finding,
            evidence,
            by_seed: by_seed.clone(),
            flags: settings.of(scenario.seed).flags(),
        }
    });
    let Some(failure) = failure else {
        let context = FailureContext { by_seed, ..FailureContext::default() };
        report(args, system, (&outcome, wall_ns), &context, None)?;
        write_report(args.report.as_deref(), system, (&scenario, &outcome), &context)?;
        return Ok(exit_code_of_run(&outcome.verdict));
    };
    let is_same = failure.evidence.is_same(&outcome);
    let (context, path, written) = failure.write(args, system, wall_ns);
    report(args, system, (&outcome, wall_ns), &context, path)?;
    write_report(args.report.as_deref(), system, (&scenario, &outcome), &context)?;
    if let Err(error) = written {
        say(&format!("warning: the files of this failure were not written: {error}"));
    }
    if !is_same {
        say("the same scenario gave two different runs");
        return Ok(NONDETERMINISM);
    }
    Ok(exit_code_of_run(&outcome.verdict))
}

fn report(
    args: &RunArgs,
    system: &System,
    (outcome, wall_ns): (&Outcome, u64),
    context: &FailureContext,
    path: Option<String>,
) -> Result<(), CliError> {
    match args.format {
        Format::Json => print_record(
            &RunRecord::of(outcome, wall_ns, path)
                .explained(Explained::of(system, outcome, context)),
        ),
        Format::Human => print(&text::run(system, outcome, wall_ns, context)),
    }
}

/// The report of a failure, for people and for programs.
#[derive(Debug)]
pub(super) struct FailureReport {
    pub(super) text: String,
    /// Both sides of the contradiction.
    pub(super) message: String,
    pub(super) explained: Explained,
}

impl FailureReport {
    pub(super) fn of(system: &System, outcome: &Outcome, context: &FailureContext) -> Self {
        let text = text::run(system, outcome, 0, context);
        let message = outcome.finding().map(|it| system.readable(&it.message, outcome.replicas));
        let message = message.unwrap_or_default();
        Self { text, message, explained: Explained::of(system, outcome, context) }
    }
}

/// Writes the report that the user asked for, if any.
pub(super) fn write_report(
    path: Option<&Path>,
    system: &System,
    run: (&Scenario, &Outcome),
    context: &FailureContext,
) -> Result<(), CliError> {
    let Some(path) = path else { return Ok(()) };
    Ok(artefacts::write_report(path, system, run, context)?)
}

/// A failed run.
struct Failure<'a> {
    scenario: &'a Scenario,
    outcome: &'a Outcome,
    finding: &'a Finding,
    evidence: Evidence,
    by_seed: Option<String>,
    flags: String,
}

impl Failure<'_> {
    /// Writes the files of the failure. The report works without them, so an error doesn't hide the
    /// finding.
    fn write(
        self,
        args: &RunArgs,
        system: &System,
        wall_ns: u64,
    ) -> (FailureContext, Option<String>, io::Result<()>) {
        let explanation = Explanation::of(system, self.scenario, self.outcome);
        let mut context = FailureContext { explanation, by_seed: self.by_seed, kept: None };
        let mut path = None;
        let written = Directory::create(system, args.out.as_deref(), &date(), "run").and_then(
            |mut directory| {
                directory.note(&EventRecord::begun(command_line(system)))?;
                if let Some(record) = EventRecord::of(self.outcome) {
                    directory.note(&record)?;
                }
                let place = artefacts::failure_directory(
                    directory.path(),
                    self.scenario,
                    self.finding,
                    &self.flags,
                );
                let kept =
                    FailureContext { kept: Some(artefacts::kept_at(&place)), ..context.clone() };
                self.evidence.write(&place, self.scenario, &kept)?;
                let scenario = text::path(&place.join(SCENARIO));
                let record = RunRecord::of(self.outcome, wall_ns, Some(scenario.clone()));
                directory.write_record(SUMMARY, &record)?;
                (context, path) = (kept, Some(scenario));
                Ok(())
            },
        );
        (context, path, written)
    }
}

/// A runner that gives up after `events_max` events, if that is given.
fn limited(events_max: Option<u64>, system: &System) -> Runner {
    let mut runner = system.runner();
    if let Some(most) = events_max {
        runner.limit_events(most);
    }
    runner
}

fn run_traced(
    scenario: &Scenario,
    system: &System,
    detail: TraceDetail,
    events_max: Option<u64>,
) -> Outcome {
    let mut runner = limited(events_max, system);
    let Some(grid) = detail.grid(scenario.cluster.servers()) else {
        let (outcome, transcript) = runner.run_watched(scenario, Transcript::of(scenario));
        print_lines(&transcript);
        return outcome;
    };
    let (outcome, mut grid) = runner.run_watched(scenario, grid);
    grid.finish();
    outcome
}

/// Writes a trace to stdout.
pub(super) fn print_lines(transcript: &Transcript) {
    for line in transcript.lines() {
        // The reader may have closed the other end.
        writeln!(Painted::default(), "{line}").ok();
    }
}

impl TraceDetail {
    /// A trace to stdout with a column for each server. `None` for [`TraceDetail::Steps`].
    pub(super) fn grid(self, servers: u8) -> Option<Grid> {
        let detail = match self {
            Self::Grid => Detail::Grid,
            Self::Full => Detail::Full,
            Self::Steps => return None,
        };
        Some(Grid::new(Box::new(io::BufWriter::new(Painted::default())), detail, servers))
    }
}

/// The command that runs a seed, with every flag that differs from its default.
pub(super) fn command_of_seed(system: &System, seed: Seed, settings: Settings) -> String {
    let command = system.names().command;
    format!("{command} run --seed {}{}", seed.number(), settings.of(seed).flags())
}

/// The explanation of a failure whose scenario is at `path`.
pub(super) fn context_of(
    scenario: &Scenario,
    system: &System,
    outcome: &Outcome,
    path: &Path,
) -> FailureContext {
    if outcome.finding().is_none() {
        return FailureContext::default();
    }
    let explanation = Explanation::of(system, scenario, outcome);
    let path = argument(path);
    let kept = Some(text::Kept { replay: path.clone(), scenario: path });
    FailureContext { explanation, by_seed: None, kept }
}

/// Adds the moment of decision. A system with expensive runs gets more time.
pub(super) fn decide(context: &mut FailureContext, system: &System, run: (&Scenario, &Outcome)) {
    let (clock, limit) = (stopwatch(), DECISION_MAX.times(system.run_cost()));
    let is_over = || clock() >= limit.as_ns() || super::interrupt::is_interrupted();
    let explanation = &mut context.explanation;
    explanation.decision = Decision::of(system, run, &explanation.causes, decision::RUNS, &is_over);
}
