//! The part of `run` that applies only to scenario files: is the result the one that was expected?
//!
//! A *saved failure* is a scenario in the output directory of a failed run. Beside it are a
//! *recording*, which has a hash of each event, and notes on the environment in which it failed.
//! Any other file, such as a regression, states its expected result in `expect`.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use protosim_engine::command::argument;
use protosim_engine::engine::{Seed, Time};
use protosim_engine::format::{count, counted, time};
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::{CliError, environment, find_scenario};
use crate::report::event_at::event_at;
use crate::report::json::ReplayFields;
use crate::report::summary::Unmet;
use crate::report::text::row;
use crate::search::artefacts::{ENVIRONMENT, EVENTS, PROGRAM, SCENARIO, SHRUNK, stored_signature};
use crate::search::recording::{Divergence, Recorder, Recording};
use crate::search::regressions;
use crate::search::report::Launcher as _;

/// A scenario file that is about to run.
pub(super) struct ScenarioFile {
    pub(super) path: PathBuf,
    pub(super) scenario: Scenario,
    /// The seed that has replaced the file's own.
    other_seed: Option<Seed>,
    recording: Option<Recording>,
}

impl ScenarioFile {
    /// Reads the scenario at `path`, which may also be a directory or `latest`.
    pub(super) fn open(
        system: &System,
        path: &Path,
        other_seed: Option<Seed>,
        needs_recording: bool,
    ) -> Result<Self, CliError> {
        // Only the full scenario has a recording.
        let names: &[&str] = if needs_recording { &[SCENARIO] } else { &[SHRUNK, SCENARIO] };
        let path = find_scenario(system, path, names)?;
        check_architecture(&path)?;
        let mut scenario = super::scenario::read_to_run(&path, system)?;
        scenario.seed = other_seed.unwrap_or(scenario.seed);

        // Another seed gives another run, so the recording does not apply.
        let recording = if other_seed.is_none() { recording_of(&path)? } else { None };
        if needs_recording && recording.is_none() {
            let error =
                CliError::usage(format!("{}: no recording in the same directory", path.display()));
            return Err(error.hint("--exact needs a failure directory"));
        }
        Ok(Self { path, scenario, other_seed, recording })
    }

    pub(super) const fn has_recording(&self) -> bool {
        self.recording.is_some()
    }

    pub(super) fn is_saved_failure(&self) -> bool {
        // A very long run is saved without a recording.
        [EVENTS, PROGRAM].iter().any(|name| self.path.with_file_name(name).exists())
    }

    /// Compares the file's run with its expected result and its recording. `may_stop_early` says
    /// that the run had a time limit.
    pub(super) fn compare<'a>(
        mut self,
        system: &'a System,
        outcome: &Outcome,
        recorder: Option<Recorder>,
        may_stop_early: bool,
    ) -> Replay<'a> {
        let comparison = recorder.zip(self.recording.take()).map(|(recorder, mut recorded)| {
            let mut replayed = recorder.finish(outcome.trace_hash);
            if may_stop_early && replayed.events.len() < recorded.events.len() {
                // The last event is incomplete: the driver had no chance to act after it.
                replayed.events.pop();
                recorded.events.truncate(replayed.events.len());
                recorded.trace_hash = replayed.trace_hash;
            }
            Comparison::of(&replayed, &recorded, &self.scenario, system)
        });
        let unmet = regressions::unmet(system, &self.path, &self.scenario, outcome);
        let changes = environment::changes(system, &self.path.with_file_name(ENVIRONMENT));
        let verdict = outcome.verdict.clone();
        let unfired = outcome.unfired.len() as u64;
        Replay { file: self, system, verdict, unfired, unmet, comparison, changes }
    }
}

/// The scenario that `replay PATH` runs, and the signature under which its failure was stored.
///
/// # Errors
///
/// If there is none, or it is invalid.
pub fn stored_run(system: &System, path: &Path) -> Result<(Scenario, Option<u64>), CliError> {
    let ScenarioFile { path, scenario, .. } = ScenarioFile::open(system, path, None, false)?;
    Ok((scenario, stored_signature(&path)))
}

/// Refuses a failure that was found on another CPU architecture. A pass would say nothing about it.
fn check_architecture(scenario: &Path) -> Result<(), CliError> {
    let facts = protosim_files::read_text(scenario.with_file_name(ENVIRONMENT)).unwrap_or_default();
    let recorded = facts.lines().find_map(|line| line.strip_prefix("architecture\t"));
    let Some(recorded) = recorded.filter(|recorded| *recorded != ARCH) else { return Ok(()) };
    let error = format!("this failure was found on {recorded}, so it cannot be replayed on {ARCH}");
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
    let text = protosim_files::read_text(&path).map_err(|error| refuse(format!(" {error}")))?;
    Recording::parse(&text).map(Some).map_err(|error| refuse(error.to_string()))
}

/// The result of comparing a replay with its recording.
enum Comparison {
    Equal { events: u64 },
    Different(Difference),
}

/// The first difference from a recording.
struct Difference {
    /// The number of the event, starting at 1.
    event: u64,
    /// The time of the event in the replay, if it has one.
    at: Option<Time>,
    /// The time of the event in the recording, if it has one.
    recorded_at: Option<Time>,
    /// The text of the event in the replay.
    text: String,
}

impl Comparison {
    fn of(
        replayed: &Recording,
        recorded: &Recording,
        scenario: &Scenario,
        system: &System,
    ) -> Self {
        let events = replayed.events.len() as u64;
        let event = match replayed.divergence_from(recorded) {
            None => return Self::Equal { events },
            Some(Divergence::Event(event)) => event,
            Some(Divergence::End) => events,
        };

        let time_in = |recording: &Recording| {
            let index = usize::try_from(event).ok()?.checked_sub(1)?;
            recording.events.get(index).map(|event| event.at)
        };
        let at = time_in(replayed);
        let text = match at {
            None => format!("the run ends after {} events", count(events)),
            Some(_) => event_at(system, scenario, event),
        };
        Self::Different(Difference { event, at, recorded_at: time_in(recorded), text })
    }
}

impl Difference {
    fn summary(&self) -> String {
        let event = count(self.event);
        let when = self
            .at
            .map_or_else(|| "which never happens".to_owned(), |at| format!("at {}", time(at)));
        match self.recorded_at {
            None => format!("at event {event}, {when}; the recording has no such event"),
            Some(recorded) if self.at == Some(recorded) => {
                format!("at event {event}, {when}:")
            }
            Some(recorded) => {
                format!("at event {event}, {when} (recorded at {}):", time(recorded))
            }
        }
    }
}

/// A scenario file that has run.
pub(super) struct Replay<'a> {
    file: ScenarioFile,
    system: &'a System,
    verdict: Verdict,
    /// The number of steps that did nothing.
    unfired: u64,
    /// How the run differs from what its scenario expects.
    unmet: Option<Unmet>,
    /// `None` without a recording.
    comparison: Option<Comparison>,
    /// What has changed since the failure was saved, such as an executable.
    changes: Vec<String>,
}

impl Replay<'_> {
    pub(super) fn path(&self) -> &Path {
        &self.file.path
    }

    /// Whether the result is neither saved already nor expected by the file.
    pub(super) fn is_new_result(&self) -> bool {
        !self.file.is_saved_failure() && self.unmet.is_some()
    }

    pub(super) fn exit_code(&self) -> u8 {
        if self.file.is_saved_failure() {
            return self.verdict.exit_code();
        }
        self.unmet.as_ref().map_or(0, |unmet| unmet.exit_code)
    }

    /// The command that found the failure, if the run now passes under a different command. With
    /// other environment variables or another build profile, a pass does not show a fix.
    pub(super) fn other_launcher(&self) -> Option<String> {
        if self.verdict != Verdict::Pass {
            return None;
        }
        let recorded = protosim_files::read_text(self.path().with_file_name(PROGRAM)).ok()?;
        let recorded = recorded.trim_end();
        (recorded != self.system.names().command).then(|| recorded.to_owned())
    }

    pub(super) fn differs_from_recording(&self) -> bool {
        match self.comparison {
            None => false,
            // Only failures are recorded.
            Some(Comparison::Equal { .. }) => self.verdict == Verdict::Pass,
            Some(Comparison::Different(_)) => true,
        }
    }

    /// The comparisons, for the JSON record.
    pub(super) fn fields(&self) -> ReplayFields {
        let difference = match &self.comparison {
            Some(Comparison::Different(difference)) => Some(difference),
            Some(Comparison::Equal { .. }) | None => None,
        };
        ReplayFields {
            expected: self.unmet.is_none(),
            exact: self.comparison.is_some().then(|| !self.differs_from_recording()),
            diverged_at_event: difference.map(|difference| difference.event),
            diverged_at_ns: difference.and_then(|difference| difference.at).map(Time::as_ns),
            diverged_at: difference.map(|difference| difference.text.clone()),
            failed_with: self.other_launcher(),
            changed: self.changes.clone(),
        }
    }

    /// The comparisons, as rows of the report.
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        if let Some(seed) = self.file.scenario.shrunk_from {
            text += &row("shrunk from", &format!("seed {}", seed.number()));
        }
        if let Some(seed) = self.file.other_seed {
            text += &row("run with", &format!("seed {}", seed.number()));
        }
        text += &environment::rows(&self.changes);

        if !self.file.is_saved_failure() {
            text += &self.expectation_rows();
        } else if self.verdict == Verdict::Pass {
            text += &self.vanished_failure_rows();
        }

        match &self.comparison {
            None => {}
            Some(Comparison::Equal { events }) => {
                text += &row("as recorded", &counted(*events, "event"));
            }
            Some(Comparison::Different(difference)) => {
                text += &row("differs", &difference.summary());
                text.extend(difference.text.lines().map(|line| row("", line)));
            }
        }
        text
    }

    fn expectation_rows(&self) -> String {
        if let Some(unmet) = &self.unmet {
            return row("expected", &unmet.expected) + &row("found", &unmet.found);
        }
        let mut text = row("as expected", &self.file.scenario.expect.to_string());
        if regressions::variants(&self.file.scenario, self.system).next().is_some() {
            text += &row(
                "caveat",
                "this tried only one timing. A sweep replays each regression with many",
            );
        }
        text
    }

    /// Explains what it means that a saved failure now passes.
    fn vanished_failure_rows(&self) -> String {
        let path = self.path();
        let mut text = if let Some(launcher) = self.other_launcher() {
            row(
                "differs",
                "the failure came from a different program, so this run does not prove a fix",
            ) + &row("reproduce", &format!("{launcher} replay {}", argument(path)))
        } else if matches!(self.comparison, Some(Comparison::Equal { .. })) {
            row("differs", "the same events passed: the test has changed, or is not deterministic")
        } else {
            let result = match self.unfired {
                0 => {
                    "this scenario no longer fails. A new sweep shows whether others do".to_owned()
                }
                steps => format!(
                    "this scenario no longer fails, but {} did nothing, so the bug may remain",
                    counted(steps, "step")
                ),
            };
            row("passes", &result)
                + &row("next", &format!("{} sweep --duration 1m", self.system.names().command))
        };
        if path.ends_with(SHRUNK) {
            text += &row("full run", &self.system.by_file(&path.with_file_name(SCENARIO), None));
        }
        text
    }
}
