//! `replay`: runs a failure, a scenario or a regression again, and compares it with its recording.

use std::path::{Path, PathBuf};

use clap::Args;
use protosim_engine::command::argument;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::format::{count, time};
use protosim_engine::report::event_at::event_at;
use protosim_engine::report::json::{Explained, ReplayFields, RunRecord, exit_code_of_run};
use protosim_engine::report::text;
use protosim_engine::report::transcript::Transcript;
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::questions::Questions;
use super::run::{TraceDetail, context_of, decide, print_lines, write_report};
use super::{CliError, Format, print, print_record, resolve, say, stopwatch};
use crate::scenario::file;
use crate::search::artefacts::{ENVIRONMENT, EVENTS, PROGRAM, SCENARIO, SHRUNK};
use crate::search::recording::{Divergence, Recorder, Recording};
use crate::search::regressions;

/// The exit code when a replay differs from its recording.
const DIVERGED: u8 = 30;

/// The exit code that makes `git bisect run` skip a commit.
const NOT_JUDGED: u8 = 125;

/// The scenario, and how to judge it.
///
/// The directory of a failure exits with the code of its run. Any other scenario exits with 0 if it
/// has the expected result.
#[derive(Debug, Args)]
pub(super) struct ReplayArgs {
    /// A scenario, the directory of a failure, or `latest`. A directory stands for its shrunk
    /// scenario if it has one.
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Run the same steps under another seed, which changes delays and the order of threads.
    #[arg(long, value_name = "N", conflicts_with = "exact")]
    seed: Option<Seed>,
    /// Print the run as it happens, with a column for each server.
    #[arg(long, value_name = "DETAIL")]
    trace: Option<TraceDetail>,
    /// Stop at this virtual time, such as 1500ms, and print the trace up to it.
    #[arg(long, value_name = "TIME")]
    until: Option<Span>,
    /// Exit with 30 unless the run equals its recording, event for event, and fails again.
    #[arg(long)]
    exact: bool,
    /// For `git bisect run`: exit with 125 if this commit cannot be tested. Otherwise the exit code
    /// depends only on the verdict.
    #[arg(long, conflicts_with = "exact")]
    bisect: bool,
    /// Write a report of the run as a self-contained HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Find the moment at which the failure became inevitable. This takes up to 480 runs, and stops
    /// after 8 seconds, or after 400 seconds for real programs.
    #[arg(long, conflicts_with = "until")]
    decision: bool,
    #[command(flatten)]
    questions: Questions,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ReplayArgs, system: &System) -> Result<u8, CliError> {
    match replay(args, system) {
        Err(error) if args.bisect => {
            say(&error.to_string());
            Ok(NOT_JUDGED)
        }
        done => done,
    }
}

fn replay(args: &ReplayArgs, system: &System) -> Result<u8, CliError> {
    // Only the full scenario has a recording.
    let names: &[&str] = if args.exact { &[SCENARIO] } else { &[SHRUNK, SCENARIO] };
    let path = resolve(system, &args.path, names)?;
    let mut scenario: Scenario = file::read(&path, system)?;
    scenario.seed = args.seed.unwrap_or(scenario.seed);
    if args.questions.answer(&scenario, system, args.format)? {
        return Ok(0);
    }
    let recording = recording_of(&path)?.filter(|_| args.seed.is_none());
    if args.exact && recording.is_none() {
        let words = format!("{}: no recording beside it", text::path(&path));
        return Err(CliError::Usage(words));
    }
    let clock = stopwatch();
    let (outcome, mine) = run_recorded(args, &scenario, system);
    let wall_ns = clock();
    let comparison = recording.map(|theirs| compare(args, &scenario, system, mine, theirs));
    let replayed = Replayed { args, system, path: &path, scenario: &scenario, outcome, comparison };
    replayed.report(wall_ns)?;
    Ok(replayed.exit_code())
}

/// The recording beside the scenario of a failure.
fn recording_of(scenario: &Path) -> Result<Option<Recording>, CliError> {
    let path = scenario.with_file_name(EVENTS);
    if scenario.file_name().is_none_or(|name| name != SCENARIO) || !path.exists() {
        return Ok(None);
    }
    let refuse = |words: String| CliError::Usage(format!("{}:{words}", text::path(&path)));
    let bytes = std::fs::read(&path).map_err(|error| refuse(format!(" {error}")))?;
    let text = file::text_in(&bytes).map_err(|error| refuse(error.to_string()))?;
    Recording::parse(text).map(Some).map_err(|error| refuse(error.to_string()))
}

fn run_recorded(args: &ReplayArgs, scenario: &Scenario, system: &System) -> (Outcome, Recording) {
    let until = args.until.map(|until| Time::from_ns(until.as_ns()));
    let trace = args.trace.or_else(|| args.until.map(|_| TraceDetail::Grid));
    let grid = trace.map(|detail| detail.grid(scenario.cluster.servers()));
    let mut runner = system.runner();
    runner.stop_at(until);
    let recorder = Recorder::default();
    let (outcome, recorder) = match grid {
        None => runner.run_watched(scenario, recorder),
        Some(Some(grid)) => {
            let (outcome, (recorder, mut grid)) = runner.run_watched(scenario, (recorder, grid));
            grid.finish();
            (outcome, recorder)
        }
        Some(None) => {
            let listeners = (recorder, Transcript::of(scenario));
            let (outcome, (recorder, transcript)) = runner.run_watched(scenario, listeners);
            print_lines(&transcript);
            (outcome, recorder)
        }
    };
    let recording = recorder.finish(outcome.trace_hash);
    (outcome, recording)
}

/// The result of comparing a replay with its recording.
struct Comparison {
    /// The number of compared events.
    events: usize,
    difference: Option<Difference>,
}

/// The first difference from a recording.
struct Difference {
    /// The number of the event.
    event: u64,
    /// The time of the event in the replay, if it has one.
    at: Option<Time>,
    /// The time of the event in the recording, if it has one.
    recorded_at: Option<Time>,
    /// The text of the event in the replay.
    text: String,
}

fn compare(
    args: &ReplayArgs,
    scenario: &Scenario,
    system: &System,
    mut mine: Recording,
    mut theirs: Recording,
) -> Comparison {
    if args.until.is_some() && mine.events.len() < theirs.events.len() {
        // The last event is incomplete: the driver had no chance to act after it.
        mine.events.pop();
        theirs.events.truncate(mine.events.len());
        theirs.trace_hash = mine.trace_hash;
    }
    let events = mine.events.len();
    let event = match mine.divergence_from(&theirs) {
        None => return Comparison { events, difference: None },
        Some(Divergence::Event(event)) => event,
        Some(Divergence::End) => events as u64,
    };
    let at = |recording: &Recording| {
        let place = usize::try_from(event).ok()?.checked_sub(1)?;
        recording.events.get(place).map(|event| event.at)
    };
    let (here, there) = (at(&mine), at(&theirs));
    let text = match (here, there) {
        (None, _) => format!("the run ends after {} events", count(events as u64)),
        (Some(_), _) => event_at(system, scenario, event),
    };
    Comparison {
        events,
        difference: Some(Difference { event, at: here, recorded_at: there, text }),
    }
}

/// A replay that has ended.
struct Replayed<'a> {
    args: &'a ReplayArgs,
    system: &'a System,
    path: &'a Path,
    scenario: &'a Scenario,
    outcome: Outcome,
    comparison: Option<Comparison>,
}

impl Replayed<'_> {
    /// Whether the scenario is in the directory of a failure.
    fn is_artefact(&self) -> bool {
        self.path.with_file_name(EVENTS).exists()
    }

    /// How the program that failed was started, if this one passes and has other variables or
    /// another build profile.
    fn failed_with(&self) -> Option<String> {
        let theirs = std::fs::read_to_string(self.path.with_file_name(PROGRAM)).ok()?;
        let theirs = theirs.trim_end();
        let is_other = theirs != self.system.names().command;
        (is_other && self.outcome.verdict == Verdict::Pass).then(|| theirs.to_owned())
    }

    /// The processor and the programs that are not those of the failure.
    fn changes(&self) -> Vec<String> {
        let theirs = std::fs::read_to_string(self.path.with_file_name(ENVIRONMENT));
        let (theirs, mine) = (theirs.unwrap_or_default(), self.system.environment());
        let change = |line: &str| {
            let (name, old) = line.split_once('\t')?;
            let (_, new) = mine.iter().find(|(other, value)| other == name && value != old)?;
            let only = |one: &str, other: &str| {
                let words = one.split(' ').filter(|word| !other.split(' ').any(|it| it == *word));
                words.collect::<Vec<_>>().join(" ")
            };
            Some(format!("{name}: had `{}`, has `{}`", only(old, new), only(new, old)))
        };
        theirs.lines().filter_map(change).collect()
    }

    fn differs(&self) -> bool {
        let has_difference = |comparison: &Comparison| comparison.difference.is_some();
        self.comparison.as_ref().is_some_and(has_difference) || self.is_judged_otherwise()
    }

    /// Whether each event is as recorded, but the run passes. Only failures are recorded.
    fn is_judged_otherwise(&self) -> bool {
        let is_equal = |comparison: &Comparison| comparison.difference.is_none();
        self.outcome.verdict == Verdict::Pass && self.comparison.as_ref().is_some_and(is_equal)
    }

    fn exit_code(&self) -> u8 {
        let verdict = &self.outcome.verdict;
        if self.args.exact && self.differs() || !self.args.bisect && self.failed_with().is_some() {
            return DIVERGED;
        }
        match verdict {
            Verdict::Unknown(_) if self.args.bisect => NOT_JUDGED,
            Verdict::Pass | Verdict::Fail(_) | Verdict::Unknown(_)
                if self.args.bisect || self.is_artefact() =>
            {
                exit_code_of_run(verdict)
            }
            Verdict::Pass | Verdict::Fail(_) | Verdict::Unknown(_) => {
                let unmet =
                    regressions::unmet(self.system, self.path, self.scenario, &self.outcome);
                unmet.map_or(0, |unmet| unmet.exit_code)
            }
        }
    }

    fn report(&self, wall_ns: u64) -> Result<(), CliError> {
        let run = (self.scenario, &self.outcome);
        let mut context = context_of(self.scenario, self.system, &self.outcome, self.path);
        if self.args.seed.is_some() {
            // The suggested commands would use the seed of the file.
            context.kept = None;
        }
        if self.args.decision {
            decide(&mut context, self.system, run);
            if context.explanation.decision.is_none() && self.outcome.finding().is_some() {
                say("--decision: this scenario is too long for enough runs. Shrink it first");
            }
        }
        write_report(self.args.report.as_deref(), self.system, run, &context)?;
        match self.args.format {
            Format::Json => {
                let path = Some(text::path(self.path));
                let record = RunRecord::of(&self.outcome, wall_ns, path);
                let record = record.explained(Explained::of(self.system, &self.outcome, &context));
                print_record(&record.of_replay(self.fields(), self.exit_code()))
            }
            Format::Human => {
                print(&text::run(self.system, &self.outcome, wall_ns, &context))?;
                print(&self.judged())
            }
        }
    }

    fn fields(&self) -> ReplayFields {
        let difference =
            self.comparison.as_ref().and_then(|comparison| comparison.difference.as_ref());
        ReplayFields {
            expected: regressions::unmet(self.system, self.path, self.scenario, &self.outcome)
                .is_none(),
            exact: self.comparison.as_ref().map(|_| !self.differs()),
            diverged_at_event: difference.map(|difference| difference.event),
            diverged_at_ns: difference.and_then(|difference| difference.at).map(Time::as_ns),
            diverged_at: difference.map(|difference| difference.text.clone()),
            failed_with: self.failed_with(),
        }
    }

    /// The comparison with the expected result and with the recording.
    fn judged(&self) -> String {
        let mut text = String::from("\n");
        let mut line = |label: &str, words: String| {
            text.push_str(format!("  {label:<11} {words}").trim_end());
            text.push('\n');
        };
        if let Some(seed) = self.scenario.shrunk_from {
            line("shrunk from", format!("seed {}", seed.number()));
        }
        if let Some(seed) = self.args.seed {
            line("run with", format!("seed {}", seed.number()));
        }
        for change in self.changes() {
            line("changed", change);
        }
        if self.is_artefact() {
            if let Some(program) = self.failed_with() {
                let words = "the failure came from another program, so this run shows no fix";
                line("differs", words.to_owned());
                line("reproduce", format!("{program} replay {}", argument(self.path)));
            } else if self.is_judged_otherwise() {
                let words = "the same events passed: the test has changed, or is not deterministic";
                line("differs", words.to_owned());
            } else if self.outcome.verdict == Verdict::Pass {
                let words = "this scenario no longer fails. A new sweep shows whether others do";
                line("passes", words.to_owned());
                line("next", format!("{} sweep --duration 1m", self.system.names().command));
            }
            if self.path.ends_with(SHRUNK) {
                let full = argument(&self.path.with_file_name(SCENARIO));
                line("full run", format!("{} replay {full}", self.system.names().command));
            }
        } else {
            match regressions::unmet(self.system, self.path, self.scenario, &self.outcome) {
                None => {
                    line("as expected", self.scenario.expect.to_string());
                    if regressions::variants(self.scenario, self.system).next().is_some() {
                        let words = "this is one timing. A sweep replays a regression with many";
                        line("caveat", words.to_owned());
                    }
                }
                Some(unmet) => {
                    line("expected", unmet.expected);
                    line("found", unmet.found);
                }
            }
        }
        if let Some(Comparison { events, difference }) = &self.comparison {
            match difference {
                None => line("as recorded", format!("{} events", count(*events as u64))),
                Some(difference) => {
                    line("differs", difference.summary());
                    for text in difference.text.lines() {
                        line("", text.to_owned());
                    }
                }
            }
        }
        text
    }
}

impl Difference {
    fn summary(&self) -> String {
        let event = count(self.event);
        let here = self
            .at
            .map_or_else(|| "which never happens".to_owned(), |at| format!("at {}", time(at)));
        match self.recorded_at {
            None => format!("at event {event}, {here}; the recording has no such event"),
            Some(there) if self.at == Some(there) => {
                format!("at event {event}, {here}:")
            }
            Some(there) => {
                format!("at event {event}, {here} (recorded at {}):", time(there))
            }
        }
    }
}
