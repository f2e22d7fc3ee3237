//! `replay`: runs a failure, a scenario or a regression again, and compares it with its recording.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use clap::Args;
use protosim_engine::command::argument;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::format::{count, counted, time};
use protosim_engine::run::Verdict;
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::questions::Questions;
use super::run::{TraceDetail, Views};
use super::shrink::decide;
use super::{CliError, resolve, say};
use crate::explain::decision;
use crate::report::event_at::event_at;
use crate::report::json::{ReplayFields, RunRecord};
use crate::report::summary::Unmet;
use crate::report::text::row;
use crate::scenario::file;
use crate::search::artefacts::{ENVIRONMENT, EVENTS, PROGRAM, SCENARIO, SHRUNK};
use crate::search::clock::Stopwatch;
use crate::search::recording::{Divergence, Recorder, Recording};
use crate::search::regressions;
use crate::search::report::{Launcher as _, Report};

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
    #[command(flatten)]
    views: Views,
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
    /// Find the moment at which the failure became inevitable. This takes up to 480 runs.
    #[arg(long, conflicts_with = "until")]
    decision: bool,
    #[command(flatten)]
    questions: Questions,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ReplayArgs, system: &System) -> Result<u8, CliError> {
    match replay(args, system) {
        Err(error) if args.bisect => {
            error.report();
            Ok(NOT_JUDGED)
        }
        done => done,
    }
}

fn replay(args: &ReplayArgs, system: &System) -> Result<u8, CliError> {
    // Only the full scenario has a recording.
    let names: &[&str] = if args.exact { &[SCENARIO] } else { &[SHRUNK, SCENARIO] };
    let path = resolve(system, &args.path, names)?;
    check_architecture(&path)?;
    let mut scenario: Scenario = file::read(&path, system)?;
    scenario.seed = args.seed.unwrap_or(scenario.seed);
    if args.questions.answer(&scenario, system, args.views.output)? {
        return Ok(0);
    }
    let recording = recording_of(&path)?.filter(|_| args.seed.is_none());
    if args.exact && recording.is_none() {
        let error = CliError::usage(format!("{}: no recording beside it", path.display()));
        return Err(error.hint("--exact needs the directory of a failure"));
    }
    let stopwatch = Stopwatch::start();
    let mut runner = system.runner();
    runner.controls().until = args.until.map(|until| Time::ZERO.plus(until));
    let (outcome, recorder) =
        match args.views.trace.or_else(|| args.until.map(|_| TraceDetail::Grid)) {
            None => runner.run_watched(&scenario, Recorder::default),
            Some(detail) => detail.run(&mut runner, &scenario, Recorder::default),
        };
    let wall_ns = stopwatch.ns();
    let mine = recorder.finish(outcome.trace_hash);
    let replayed = Replayed {
        args,
        system,
        path: &path,
        verdict: outcome.verdict.clone(),
        unmet: regressions::unmet(system, &path, &scenario, &outcome),
        comparison: recording.map(|theirs| compare(args, &scenario, system, mine, theirs)),
    };
    let mut report = Report::new(system, system, scenario, outcome);
    report.note = replayed.judged(&report.scenario);
    if report.outcome.finding().is_some() {
        // The suggested commands would use the seed of the file.
        if args.seed.is_none() {
            report.add_file(&path);
        }
        if args.decision {
            decide(&mut report, system, decision::RUNS);
            if report.context.explanation.decision.is_none() {
                say("warning: this scenario is too long for --decision\nhint: shrink it first");
            }
        }
    }
    let record = RunRecord::of(
        &report.outcome,
        wall_ns,
        Some(path.display().to_string()),
        report.explained(),
    );
    args.views.show(
        &report,
        &record.of_replay(replayed.fields(), replayed.exit_code()),
        wall_ns,
    )?;
    Ok(replayed.exit_code())
}

/// Refuses the failure of programs for another kind of CPU. A pass would say nothing about it.
fn check_architecture(scenario: &Path) -> Result<(), CliError> {
    let facts = std::fs::read_to_string(scenario.with_file_name(ENVIRONMENT)).unwrap_or_default();
    let theirs = facts.lines().find_map(|line| line.strip_prefix("architecture\t"));
    let Some(theirs) = theirs.filter(|theirs| *theirs != ARCH) else { return Ok(()) };
    let error = format!("this failure was found on {theirs}, so it cannot be replayed on {ARCH}");
    Err(CliError::usage(error)
        .hint("to try the same faults here, replay a copy of its scenario in another directory"))
}

/// The recording beside the scenario of a failure.
fn recording_of(scenario: &Path) -> Result<Option<Recording>, CliError> {
    let path = scenario.with_file_name(EVENTS);
    if scenario.file_name().is_none_or(|name| name != SCENARIO) || !path.exists() {
        return Ok(None);
    }
    let refuse = |message: String| CliError::usage(format!("{}:{message}", path.display()));
    let bytes = std::fs::read(&path).map_err(|error| refuse(format!(" {error}")))?;
    let text = file::text_in(&bytes).map_err(|error| refuse(error.to_string()))?;
    Recording::parse(text).map(Some).map_err(|error| refuse(error.to_string()))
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
    verdict: Verdict,
    /// How the run differs from what its scenario expects.
    unmet: Option<Unmet>,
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
        (is_other && self.verdict == Verdict::Pass).then(|| theirs.to_owned())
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
        self.verdict == Verdict::Pass && self.comparison.as_ref().is_some_and(is_equal)
    }

    fn exit_code(&self) -> u8 {
        let ReplayArgs { exact, bisect, .. } = *self.args;
        if exact && self.differs() || !bisect && self.failed_with().is_some() {
            DIVERGED
        } else if bisect && matches!(self.verdict, Verdict::Unknown(_)) {
            NOT_JUDGED
        } else if bisect || self.is_artefact() {
            self.verdict.exit_code()
        } else {
            self.unmet.as_ref().map_or(0, |unmet| unmet.exit_code)
        }
    }

    fn fields(&self) -> ReplayFields {
        let difference =
            self.comparison.as_ref().and_then(|comparison| comparison.difference.as_ref());
        ReplayFields {
            expected: self.unmet.is_none(),
            exact: self.comparison.as_ref().map(|_| !self.differs()),
            diverged_at_event: difference.map(|difference| difference.event),
            diverged_at_ns: difference.and_then(|difference| difference.at).map(Time::as_ns),
            diverged_at: difference.map(|difference| difference.text.clone()),
            failed_with: self.failed_with(),
        }
    }

    /// The comparison with the expected result and with the recording.
    fn judged(&self, scenario: &Scenario) -> String {
        let mut text = String::new();
        let mut line = |label, value: &str| text += &row(label, value);
        if let Some(seed) = scenario.shrunk_from {
            line("shrunk from", &format!("seed {}", seed.number()));
        }
        if let Some(seed) = self.args.seed {
            line("run with", &format!("seed {}", seed.number()));
        }
        self.changes().iter().for_each(|change| line("changed", change));
        if self.is_artefact() {
            if let Some(program) = self.failed_with() {
                line("differs", "the failure came from another program, so this run shows no fix");
                line("reproduce", &format!("{program} replay {}", argument(self.path)));
            } else if self.is_judged_otherwise() {
                line(
                    "differs",
                    "the same events passed: the test has changed, or is not deterministic",
                );
            } else if self.verdict == Verdict::Pass {
                line(
                    "passes",
                    "this scenario no longer fails. A new sweep shows whether others do",
                );
                line("next", &format!("{} sweep --duration 1m", self.system.names().command));
            }
            if self.path.ends_with(SHRUNK) && self.verdict == Verdict::Pass {
                line("full run", &self.system.by_file(&self.path.with_file_name(SCENARIO), None));
            }
        } else if let Some(unmet) = &self.unmet {
            line("expected", &unmet.expected);
            line("found", &unmet.found);
        } else {
            line("as expected", &scenario.expect.to_string());
            if regressions::variants(scenario, self.system).next().is_some() {
                line("caveat", "this is one timing. A sweep replays a regression with many");
            }
        }
        match &self.comparison {
            None => {}
            Some(Comparison { events, difference: None }) => {
                line("as recorded", &counted(*events as u64, "event"));
            }
            Some(Comparison { difference: Some(difference), .. }) => {
                line("differs", &difference.summary());
                difference.text.lines().for_each(|text| line("", text));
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
