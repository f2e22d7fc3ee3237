//! Refuses an output option that would replace a file which is not an earlier output.
//!
//! Commands call these checks before their first run, so that a mistake costs no time. Each file is
//! recognized by its content, because other tools use the same names.

use std::path::Path;

use protosim_engine::scenario::Scenario;

use super::CliError;
use crate::report::html;
use crate::scenario::file;
use crate::search::artefacts::{JUNIT, REPORT, SUMMARY};

/// Checks the path of an output, which the user has chosen with `option`. `is_that_kind` gets the
/// beginning of the file that is there.
///
/// # Errors
///
/// If the path has anything but a writable file of this `kind`, a pipe or a device.
pub fn check_output(
    option: &str,
    path: &Path,
    kind: &str,
    is_that_kind: impl FnOnce(&str) -> bool,
) -> Result<(), CliError> {
    protosim_files::check_output(path, kind, is_that_kind).map_err(|error| {
        CliError::usage(format!("{option}: cannot write {}: {error}", path.display()))
    })
}

pub(super) fn check_page(option: &str, path: &Path) -> Result<(), CliError> {
    check_output(option, path, "an earlier report", html::is_page)
}

/// Checks the directory of `--out`, for a command that writes only its summary and its failures.
/// The name of a failure has its signature, so it cannot be the name of another file.
pub(super) fn check_summary(out: &Path) -> Result<(), CliError> {
    if out.exists() && !out.is_dir() {
        let error = CliError::usage(format!("--out: {} is not a directory", out.display()));
        return Err(error.hint("name a directory for the results"));
    }
    let path = out.join(SUMMARY);
    check_output("--out", &path, "an earlier summary", |_| {
        file::read_json(&path).is_ok_and(|record| {
            record["format"].is_u64() && record["kind"].is_string() && record["exit_code"].is_u64()
        })
    })
}

/// Checks the directory of `--out`, for a command of `system` that also writes JUnit XML.
///
/// # Errors
///
/// If the command would replace a file of the user or of another tool.
pub fn check_results(out: &Path, system: &str) -> Result<(), CliError> {
    check_summary(out)?;
    // The suite has the name of the system and of the command.
    let suite = format!("<testsuites name=\"{system} ");
    let kind = format!("an earlier result of {system}");
    check_output("--out", &out.join(JUNIT), &kind, |head| head.contains(&suite))
}

/// As [`check_results`], for a sweep or a merge, which also write a page.
pub(super) fn check_sweep(out: &Path, system: &str) -> Result<(), CliError> {
    check_results(out, system)?;
    check_page("--out", &out.join(REPORT))
}

/// Checks the file of `--write-scenario`. It may have a drawn scenario, or an earlier copy of this
/// one, but must not be the `source` of this one.
pub(super) fn check_scenario(
    path: &Path,
    scenario: &Scenario,
    source: Option<&Path>,
) -> Result<(), CliError> {
    let is_source = source.is_some_and(|it| it.canonicalize().ok() == path.canonicalize().ok());
    check_output("--write-scenario", path, "an earlier copy of a scenario", |_| {
        // Unlike a person or `scenario format`, this option writes the fields that are empty too.
        let is_copy = |old: serde_json::Value| {
            let is_complete = old["format"].is_u64() && old["description"].is_array();
            is_complete && (old["title"] == "" || old["title"] == *scenario.title)
        };
        !is_source && file::read_json(path).is_ok_and(is_copy)
    })
}

/// Checks the file that `shrink` writes, and the page beside that file.
pub(super) fn check_shrunk(out: &Path) -> Result<(), CliError> {
    check_output("--out", out, "a shrunk scenario", |_| {
        file::read_json(out).is_ok_and(|old| !old["shrunk_from"].is_null())
    })?;
    let page = out.with_extension("html");
    if page == out {
        let error = format!("--out: the report would replace the scenario in {}", out.display());
        return Err(CliError::usage(error).hint("name a file that ends in .json"));
    }
    check_page("--out", &page)
}

/// Whether the path is a pipe, a device or a descriptor, which must get its content only once.
pub(super) fn is_stream(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| !metadata.is_file())
        || protosim_files::open_descriptor(path).is_ok_and(|stream| stream.is_some())
}
