//! Regressions: scenarios of old failures. Each file holds the expected result, and every sweep
//! replays them first.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use protosim_engine::engine::Seed;
use protosim_engine::explain::Explanation;
use protosim_engine::format::signature;
use protosim_engine::report::json::exit_code_of_run;
use protosim_engine::report::summary::{Regressions, Unmet};
use protosim_engine::report::text;
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::{Action, Expect, Scenario};
use protosim_engine::system::System;

use crate::scenario::file::{self, FileError};

/// The exit code of a run that passes but should fail.
const UNEXPECTED: u8 = 10;

/// The number of [`variants`]. They almost always hit a window that one seed in six hits.
const VARIANTS: u64 = 24;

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

/// Reads all scenarios in a directory.
///
/// # Errors
///
/// The first error of each file that cannot be read.
pub fn read_all(
    directory: &Path,
    system: &System,
) -> Result<Vec<(PathBuf, Scenario)>, Vec<FileError>> {
    let (mut scenarios, mut errors) = (Vec::new(), Vec::new());
    for path in files_in(directory).map_err(|error| vec![error])? {
        match file::read(&path, system) {
            Ok(scenario) => scenarios.push((path, scenario)),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() { Ok(scenarios) } else { Err(errors) }
}

/// The same steps under other seeds, for a shrunk failure of real programs.
///
/// Any edit of a program, even a new log line, shifts its threads and packets. A fault at a fixed
/// time may then miss its window, and the regression would pass with the bug still there. A scenario
/// that expects more than a pass has no variants, because that may depend on its seed.
pub fn variants(scenario: &Scenario, system: &System) -> impl Iterator<Item = Scenario> {
    let expects_more = scenario.expect != Expect::default()
        || scenario.steps.iter().any(|step| matches!(step.action, Action::Expect(_)));
    let varies = system.runs_programs() && scenario.shrunk_from.is_some() && !expects_more;
    (1..=if varies { VARIANTS } else { 0 }).map(|offset| {
        let seed = Seed::new(scenario.seed.number().wrapping_add(offset));
        Scenario { seed, ..scenario.clone() }
    })
}

/// Runs the scenarios and their [`variants`]. Verdict, property and signature must match. Trace
/// hashes are ignored, because every change of the code changes them.
#[must_use]
pub fn replay(scenarios: &[(PathBuf, Scenario)], system: &System) -> Regressions {
    let mut runner = system.runner();
    let mut regressions = Regressions::default();
    for (path, kept) in scenarios {
        regressions.replayed += 1;
        let mut is_stale = system.runs_programs();
        let mut all = std::iter::once(kept.clone()).chain(variants(kept, system));
        regressions.unmet.extend(all.find_map(|scenario| {
            let outcome = runner.run(&scenario);
            is_stale &= outcome.verdict == Verdict::Pass && !outcome.unfired.is_empty();
            let unmet = unmet(system, path, &scenario, &outcome)?;
            let causes = text::explanation(&Explanation::of(system, &scenario, &outcome));
            let seed = (scenario.seed != kept.seed).then_some(scenario.seed);
            Some(Unmet { causes, seed, ..unmet })
        }));
        regressions.stale.extend(is_stale.then(|| text::path(path)));
    }
    regressions
}

/// The difference between the expected and the actual verdict, if there is one.
#[must_use]
pub fn unmet(
    system: &System,
    path: &Path,
    scenario: &Scenario,
    outcome: &Outcome,
) -> Option<Unmet> {
    let (verdict, skipped) = (&outcome.verdict, skipped_steps(scenario, outcome));
    if scenario.expect.is_met(verdict) && skipped.is_none() {
        return None;
    }
    let exit_code = match exit_code_of_run(verdict) {
        0 => UNEXPECTED,
        code => code,
    };
    let found = verdict_text(verdict) + if skipped.is_some() { " with skipped steps" } else { "" };
    let message = match verdict {
        Verdict::Fail(finding) => system.readable(&finding.message, scenario.cluster.servers()),
        Verdict::Pass | Verdict::Unknown(_) => skipped.unwrap_or_default(),
    };
    Some(Unmet {
        path: text::path(path),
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
    let is_drawn =
        scenario.shrunk_from.is_some() || scenario.title.is_empty() && scenario.workload.is_some();
    let lines = outcome.unfired.iter().map(|unfired| {
        let why = match &*scenario.steps[unfired.step].why {
            "" => String::new(),
            why => format!(" ({why})"),
        };
        format!("step {}{why} did nothing: {}\n", unfired.step + 1, unfired.reason())
    });
    (outcome.verdict == Verdict::Pass && !is_drawn && !outcome.unfired.is_empty())
        .then(|| lines.collect::<String>() + "A written step must be executed: change or remove it")
}

/// A verdict in the words of [`Expect`].
fn verdict_text(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Pass => "pass".to_owned(),
        Verdict::Fail(finding) => {
            format!("fail {} {}", finding.property, signature(finding.signature()))
        }
        Verdict::Unknown(budget) => format!("unknown: a budget ran out ({budget})"),
    }
}
