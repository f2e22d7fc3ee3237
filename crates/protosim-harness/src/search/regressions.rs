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

/// All scenario files in a directory and below it, sorted by name.
///
/// # Errors
///
/// When the directory cannot be read.
pub fn files_in(directory: &Path) -> Result<Vec<PathBuf>, FileError> {
    let io = |error: io::Error| FileError::Io { path: directory.to_owned(), error };
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(io)? {
        let path = entry.map_err(io)?.path();
        if path.is_dir() {
            files.extend(files_in(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "json") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// The command line that the scenario at `path` tests, if it names one.
#[must_use]
pub fn tested_command(path: &Path) -> Option<String> {
    let scenario: serde_json::Value = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
    scenario["cluster"]["command"].as_str().map(str::to_owned)
}

/// Whether `protosim crash` has saved the scenario at `path`. Those have a format of their own.
#[must_use]
pub fn is_crash_scenario(path: &Path) -> bool {
    let bytes = fs::read(path).unwrap_or_default();
    serde_json::from_slice(&bytes).is_ok_and(|file: serde_json::Value| file["crash"].is_object())
}

/// Reads all scenarios in a directory and below it.
///
/// # Errors
///
/// Returns the error for the first file that cannot be read.
pub fn read_all(directory: &Path, system: &System) -> Result<Vec<(PathBuf, Scenario)>, FileError> {
    let read = |path: PathBuf| file::read(&path, system).map(|scenario| (path, scenario));
    files_in(directory)?.into_iter().map(read).collect()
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
