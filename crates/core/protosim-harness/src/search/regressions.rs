//! Regressions: scenarios of old failures. Each file holds the expected result, and every sweep
//! replays them first.
//!
//! A regression is *unmet* if its result differs from the expected one. It is *stale* if it passes,
//! but one of its faults never strikes, so that it may no longer test anything.

use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use protosim_engine::engine::Seed;
use protosim_engine::format::signature;
use protosim_engine::run::{Outcome, Purpose, Verdict};
use protosim_engine::scenario::{Action, Expect, Scenario};
use protosim_engine::system::{Runner, System};
use serde_json::Value;

use super::parallel::in_order;
use super::sweep::{Judge, run_twice};
use crate::explain::Explanation;
use crate::report::color::Palette;
use crate::report::summary::{Regressions, Unmet};
use crate::report::text;
use crate::scenario::file::{self, FileError};

/// The exit code of a run that passes but should fail.
const UNEXPECTED: u8 = 10;

/// The remedy for [`skipped_steps`].
pub const SKIPPED_HINT: &str = "every handwritten step must be executed: change or remove it";

/// The files in a directory of regressions and below it, sorted by name.
#[derive(Debug, Default)]
pub struct Listing {
    /// The files whose names end in `.json`.
    pub files: Vec<PathBuf>,
    /// A note about each other file that holds a scenario, such as `lost-write.json.txt`.
    pub notes: Vec<String>,
}

/// Lists the regressions in a directory and below it.
///
/// # Errors
///
/// When the directory cannot be read.
pub fn list(directory: &Path) -> Result<Listing, FileError> {
    let io = |error: io::Error| FileError::Io { path: directory.to_owned(), error };
    let mut listing = Listing::default();
    for entry in fs::read_dir(directory).map_err(io)? {
        let path = entry.map_err(io)?.path();
        if path.is_dir() {
            let below = list(&path)?;
            listing.files.extend(below.files);
            listing.notes.extend(below.notes);
        } else if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json")) {
            listing.files.push(path);
        } else if path.is_file() && file::read_json(&path).is_ok_and(|json| is_scenario(&json)) {
            let note = format!("skipping {}: its name does not end in .json", path.display());
            listing.notes.push(note);
        }
    }
    listing.files.sort();
    listing.notes.sort();
    Ok(listing)
}

fn is_scenario(json: &Value) -> bool {
    json["format"].is_u64() || json["crash"].is_object()
}

/// The test to which a scenario belongs. Several tests may share a directory of regressions.
#[derive(Debug, PartialEq, Eq)]
pub enum Owner {
    /// The system that is simulated, or the cluster of `protosim.toml`.
    System,
    /// `protosim test` with this command line.
    Command(String),
    /// `protosim crash`, whose scenarios have a format of their own.
    Crash,
}

impl Owner {
    /// Reads the owner of the scenario at `path`.
    ///
    /// # Errors
    ///
    /// When the file cannot be read or is not JSON.
    pub fn of(path: &Path) -> Result<Self, FileError> {
        let json = file::read_json(path)?;
        Ok(match json["cluster"]["command"].as_str() {
            _ if json["crash"].is_object() => Self::Crash,
            Some(command) => Self::Command(command.to_owned()),
            None => Self::System,
        })
    }

    /// The note with which another test skips the scenario at `path`.
    #[must_use]
    pub fn note(&self, path: &Path) -> String {
        let name = match self {
            Self::System => "protosim.toml",
            Self::Command(command) => command,
            Self::Crash => "protosim crash",
        };
        format!("skipping {}: it belongs to `{name}`", path.display())
    }
}

/// Reads the scenarios in these files.
///
/// # Errors
///
/// Returns the error for the first file that cannot be read.
pub fn read_all(
    files: Vec<PathBuf>,
    system: &System,
) -> Result<Vec<(PathBuf, Scenario)>, FileError> {
    let read = |path: PathBuf| file::read(&path, system).map(|scenario| (path, scenario));
    files.into_iter().map(read).collect()
}

/// Copies of `scenario` with other seeds, for a shrunk failure whose timing is fragile.
///
/// Any edit of a program, even a new log line, shifts its threads and packets. A fault at a fixed
/// time may then miss its window, and the regression would pass with the bug still there. A scenario
/// that expects more than a pass has no variants, because that may depend on its seed.
pub fn variants(scenario: &Scenario, system: &System) -> impl Iterator<Item = Scenario> {
    let expects_more = scenario.expect != Expect::default()
        || scenario.steps.iter().any(|step| matches!(step.action, Action::Expect(_)));
    let varies = scenario.shrunk_from.is_some() && !expects_more;
    (1..=if varies { system.regression_seeds } else { 0 }).map(|offset| {
        let seed = Seed::new(scenario.seed.number().wrapping_add(offset));
        Scenario { seed, ..scenario.clone() }
    })
}

/// Runs the scenarios and their [`variants`]. Verdict, property and signature must match. Trace
/// hashes are ignored, because every change of the code changes them.
#[must_use]
pub fn replay(
    scenarios: &[(PathBuf, Scenario)],
    system: &System,
    jobs: usize,
    judge: Judge<'_>,
) -> Regressions {
    let replay_one = |runner: &mut Runner, (path, kept): &(PathBuf, Scenario)| {
        let mut is_stale = system.regression_seeds > 0;
        for scenario in std::iter::once(kept.clone()).chain(variants(kept, system)) {
            let is_variant = scenario.seed != kept.seed;
            let outcome = if is_variant {
                runner.run(&scenario)
            } else {
                run_twice(system, runner, &scenario)
            };
            let outcome = judge(outcome);
            if let Some(unmet) = unmet(system, path, &scenario, &outcome) {
                let seed = is_variant.then_some(scenario.seed);
                let causes = text::explanation(
                    &Explanation::of(system, &scenario, &outcome),
                    Palette::Plain,
                );
                return Replayed::Unmet(Box::new(Unmet { causes, seed, ..unmet }));
            }
            is_stale &= outcome.verdict == Verdict::Pass && !outcome.unfired.is_empty();
        }
        if is_stale { Replayed::Stale(path.display().to_string()) } else { Replayed::AsExpected }
    };

    let mut regressions = Regressions::default();
    let count = |replayed| {
        regressions.replayed += 1;
        match replayed {
            Replayed::AsExpected => {}
            Replayed::Stale(path) => regressions.stale.push(path),
            Replayed::Unmet(unmet) => regressions.unmet.push(*unmet),
        }
        ControlFlow::<()>::Continue(())
    };
    let runner = || system.for_purpose(Purpose::Repeat).runner();
    let _flow = in_order(scenarios.iter(), jobs, runner, replay_one, count);
    regressions
}

/// The result of one regression.
enum Replayed {
    AsExpected,
    /// The file passed, but a fault did not strike under any seed.
    Stale(String),
    Unmet(Box<Unmet>),
}

/// The difference between the expected and the actual verdict, if there is one.
#[must_use]
pub fn unmet(
    system: &System,
    path: &Path,
    scenario: &Scenario,
    outcome: &Outcome,
) -> Option<Unmet> {
    let skipped = skipped_steps(scenario, outcome);
    if scenario.expect.is_met(outcome) && skipped.is_none() {
        return None;
    }

    let exit_code = match outcome.verdict.exit_code() {
        0 => UNEXPECTED,
        code => code,
    };
    let found = verdict_text(outcome) + if skipped.is_some() { " with skipped steps" } else { "" };
    let message = match skipped {
        Some(steps) => format!("{steps}\nhint: {SKIPPED_HINT}"),
        None => text::findings(system, outcome),
    };
    Some(Unmet {
        path: path.display().to_string(),
        property: outcome.finding().map(|finding| finding.property.to_owned()),
        seed: None,
        title: scenario.title.clone(),
        expected: scenario.expect.to_string(),
        found,
        message,
        causes: Vec::new(),
        exit_code,
    })
}

/// The steps that a written scenario has passed without, one in each line. Such a pass says nothing
/// about the situation that its author meant.
///
/// A scenario counts as written unless a seed has drawn it: then it has a workload and no title, or
/// it was shrunk. Drawn faults may miss, and are [counted](Outcome::skipped).
#[must_use]
pub fn skipped_steps(scenario: &Scenario, outcome: &Outcome) -> Option<String> {
    let is_drawn = scenario.shrunk_from.is_some()
        || (scenario.title.is_empty() && scenario.workload.is_some());
    if is_drawn || outcome.verdict != Verdict::Pass || outcome.unfired.is_empty() {
        return None;
    }

    let lines = outcome.unfired.iter().map(|unfired| {
        let why = match &*scenario.steps[unfired.step].why {
            "" => String::new(),
            why => format!(" ({why})"),
        };
        format!("step {}{why} did nothing: {}", unfired.step + 1, unfired.reason())
    });
    Some(lines.collect::<Vec<_>>().join("\n"))
}

/// A verdict in the words of [`Expect`].
fn verdict_text(outcome: &Outcome) -> String {
    if let Verdict::Unknown(reason) = &outcome.verdict {
        return format!("unknown: {reason}");
    }
    let findings = outcome.findings();
    let findings =
        findings.map(|found| format!(" {} {}", found.property, signature(found.signature())));
    outcome.verdict.name().to_owned() + &findings.collect::<Vec<_>>().join(",")
}
