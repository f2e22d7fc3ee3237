//! Regressions: scenarios of old failures. Each file holds the expected result, and every sweep
//! replays them first.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::explain::Explanation;
use crate::format::signature;
use crate::report::json::exit_code_of_run;
use crate::report::summary::{Regressions, Unmet};
use crate::report::text;
use crate::run::Verdict;
use crate::scenario::Scenario;
use crate::scenario::file::{self, FileError};
use crate::system::System;

/// The exit code of a run that passes but should fail.
const UNEXPECTED: u8 = 10;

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

/// Runs the scenarios. Verdict, property and signature must match. Trace hashes are ignored,
/// because every change of the code changes them.
#[must_use]
pub fn replay(scenarios: &[(PathBuf, Scenario)], system: &System) -> Regressions {
    let mut runner = system.runner();
    let mut regressions = Regressions::default();
    for (path, scenario) in scenarios {
        let outcome = runner.run(scenario);
        regressions.replayed += 1;
        let Some(mut unmet) = unmet(system, path, scenario, &outcome.verdict) else { continue };
        unmet.causes = text::explanation(&Explanation::of(system, scenario, &outcome));
        regressions.unmet.push(unmet);
    }
    regressions
}

/// The difference between the expected and the actual verdict, if there is one.
#[must_use]
pub fn unmet(
    system: &System,
    path: &Path,
    scenario: &Scenario,
    verdict: &Verdict,
) -> Option<Unmet> {
    if scenario.expect.is_met(verdict) {
        return None;
    }
    let exit_code = match exit_code_of_run(verdict) {
        0 => UNEXPECTED,
        code => code,
    };
    let message = match verdict {
        Verdict::Fail(finding) => system.readable(&finding.message, scenario.cluster.servers()),
        Verdict::Pass | Verdict::Unknown(_) => String::new(),
    };
    Some(Unmet {
        path: text::path(path),
        title: scenario.title.clone(),
        expected: scenario.expect.to_string(),
        found: verdict_text(verdict),
        message,
        causes: Vec::new(),
        exit_code,
    })
}

/// A verdict in the words of [`Expect`](crate::scenario::Expect).
fn verdict_text(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Pass => "pass".to_owned(),
        Verdict::Fail(finding) => {
            format!("fail {} {}", finding.property, signature(finding.signature()))
        }
        Verdict::Unknown(budget) => format!("unknown: a budget ran out ({budget})"),
    }
}
