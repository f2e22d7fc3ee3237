//! The layout of the output directory, for the commands that write it and those that read it back.
//!
//! ```text
//! target/SYSTEM/latest                 a link to the newest directory in runs/
//! target/SYSTEM/runs/NAME/             the output of one command
//!     failures/SIGNATURE-seed-N/       the files of one failure
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use protosim_engine::engine::Seed;
use protosim_engine::run::Finding;
use protosim_engine::scenario::Overrides;
use protosim_engine::system::System;

use crate::report::summary::Failure;

/// The name that stands for the newest directory of a system.
pub const LATEST: &str = "latest";

/// The directory with a directory for each command.
pub const RUNS: &str = "runs";

/// The directory with a directory for each failure.
pub const FAILURES: &str = "failures";

/// The file with the scenario.
pub const SCENARIO: &str = "scenario.json";

/// The file with the shrunk scenario.
pub const SHRUNK: &str = "shrunk.json";

/// The file with a hash for each event.
pub const EVENTS: &str = "events.hash";

/// The file with the result of a command.
pub const SUMMARY: &str = "summary.json";

/// The file with the commands that reproduce a failure.
pub const README: &str = "README.md";

/// The file with the command line of the program that failed, without its arguments.
pub const PROGRAM: &str = "program.txt";

/// The file with what a run depends on apart from its scenario: one name and value on each line.
pub const ENVIRONMENT: &str = "environment.txt";

/// The empty file in a directory that a command has created for its output. Simulated programs must
/// not see such a directory, or the output of one run would change the next one.
pub const OUTPUT_TAG: &str = ".protosim-output";

/// The file that explains the failure.
pub const REPORT: &str = "report.html";

/// The file with the results as tests, for CI systems.
pub const JUNIT: &str = "junit.xml";

/// The file with the operations of the clients.
pub const HISTORY: &str = "history.jsonl";

/// The file with the events of a run.
pub const TRACE: &str = "trace.txt";

/// The core dump of a program that has crashed.
pub const CORE: &str = "core";

/// The files of a failure that is not shrunk.
const FAILURE_FILES: [&str; 9] =
    [README, SCENARIO, REPORT, HISTORY, TRACE, EVENTS, PROGRAM, ENVIRONMENT, CORE];

/// The directory of all output of a system, in the target directory of Cargo.
#[must_use]
pub fn root(system: &System) -> PathBuf {
    root_of(system.names().name)
}

/// As [`root`], for the system with this name.
#[must_use]
pub fn root_of(system: &str) -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    Path::new(&target).join(system)
}

/// The entries of a directory, sorted by name. There are none if it cannot be read.
#[must_use]
pub fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Finds the scenario at `path`: a file, the directory of a failure, the directory of a command, or
/// [`LATEST`].
///
/// In a directory, it has one of these `names`. The first name that exists wins.
/// `system` is the name of the system under test.
#[must_use]
pub fn resolve(system: &str, path: &Path, names: &[&str]) -> Option<PathBuf> {
    if path.is_file() {
        return Some(path.to_owned());
    }

    let mut directory = path.to_owned();
    if path == Path::new(LATEST) && !path.exists() {
        directory = root_of(system).join(LATEST);
        // Without symbolic links, the newest directory has the last name.
        if !directory.exists() {
            directory = entries(&root_of(system).join(RUNS)).pop()?;
        }
    }

    let directories = [entries(&directory.join(FAILURES)), vec![directory]].concat();
    let find =
        |name| directories.iter().map(|parent| parent.join(name)).find(|file| file.is_file());
    names.iter().find_map(find)
}

/// The directory of a failure, from the directory of its command. An example is
/// `failures/0123456789abcdef-seed-42-profile-calm`.
#[must_use]
pub fn failure_directory(seed: Seed, finding: &Finding, overrides: &Overrides) -> String {
    format!("{FAILURES}/{:016x}{}", finding.signature(), seed_suffix(seed, overrides))
}

/// How each [`failure_directory`] of this seed ends.
#[must_use]
pub fn seed_suffix(seed: Seed, overrides: &Overrides) -> String {
    let flags = overrides.flags().replace(" --", "-").replace(' ', "-");
    format!("-seed-{}{flags}", seed.number())
}

/// The signature under which a scenario is stored, if it is in a [`failure_directory`].
#[must_use]
pub fn stored_signature(scenario: &Path) -> Option<u64> {
    signature_in_name(fs::canonicalize(scenario).ok()?.parent()?)
}

/// The signature with which the name of a [`failure_directory`] begins.
fn signature_in_name(directory: &Path) -> Option<u64> {
    let (digits, _) = directory.file_name()?.to_str()?.split_once("-seed-")?;
    let signature = u64::from_str_radix(digits, 16).ok()?;
    (format!("{signature:016x}") == digits).then_some(signature)
}

/// Deletes a [`failure_directory`], unless it is shrunk or the user has added a file to it. Anything
/// else at this path stays too.
///
/// # Errors
///
/// When the file system refuses.
pub fn remove_failure(directory: &Path) -> io::Result<()> {
    let is_own = |path: &PathBuf| FAILURE_FILES.iter().any(|name| path.ends_with(name));
    let is_directory = directory.symlink_metadata().is_ok_and(|metadata| metadata.is_dir());
    let files = entries(directory);
    if !is_directory || signature_in_name(directory).is_none() || !files.iter().all(is_own) {
        return Ok(());
    }
    files.iter().try_for_each(fs::remove_file)?;
    fs::remove_dir(directory)
}

/// The [`failure_directory`] of a failure of a sweep.
#[must_use]
pub fn directory_of(failure: &Failure) -> String {
    failure_directory(failure.seed, &failure.finding, &failure.overrides)
}

/// The directory of a failure with this signature whose scenario is shrunk, if there is one below
/// `directory`.
#[must_use]
pub fn shrunk_failure(directory: &Path, signature: u64) -> Option<PathBuf> {
    let prefix = format!("{signature:016x}-");
    entries(&directory.join(FAILURES)).into_iter().find(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(&prefix) && path.join(SHRUNK).is_file()
    })
}
