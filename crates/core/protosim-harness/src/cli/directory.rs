//! The output directory of one command, which holds its results and a directory for each failure.
//!
//! Without `--out`, each command gets a new one below `target`, and the link `latest` points to it.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::{fs, io};

use protosim_engine::scenario::Overrides;
use protosim_engine::system::System;

use super::print_diagnostic;
use crate::search::artefacts::{self, RUNS};
use crate::search::report::Report;

/// The directory of one command. Reports are complete without their files, so an error of the file
/// system is only a warning.
#[derive(Debug)]
pub struct Directory {
    /// The directory's path, which may not exist before the first file is written.
    pub path: PathBuf,
    has_warned: Cell<bool>,
}

/// A failure whose files have been written.
#[derive(Debug)]
pub(super) struct SavedFailure {
    /// The directory of the files.
    pub(super) path: PathBuf,
    /// Whether the second run, which is needed to write the files, was equal to the first one.
    pub(super) is_reproducible: bool,
}

impl Directory {
    pub(super) fn create(system: &System, out: Option<&Path>, command: &str) -> Self {
        Self::create_below(&artefacts::root(system), out, command)
    }

    /// The directory `out`. Without `out`, a new one below `root` that is named after the date and
    /// the `command`, and to which `latest` points.
    #[must_use]
    #[expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the date in the name")]
    pub fn create_below(root: &Path, out: Option<&Path>, command: &str) -> Self {
        // The first file that cannot be written will report an error.
        let created = tag_if_new(out.unwrap_or(root)).ok().flatten();
        if let Some(out) = out {
            return Self { path: out.to_owned(), has_warned: Cell::new(false) };
        }

        let date = humantime::format_rfc3339_seconds(std::time::SystemTime::now());
        let name = format!("{date}-{command}").replace(':', "-");
        let mut directory =
            Self { path: root.join(RUNS).join(&name), has_warned: Cell::new(false) };
        if let Some(path) = directory.warn(create_new(&root.join(RUNS), &name)) {
            // Outside a Rust project, nothing else keeps `target` out of Git.
            for ignored in [root].into_iter().chain(created.as_deref()) {
                let rules = ignored.join(".gitignore");
                if !rules.exists() {
                    directory.warn(fs::write(rules, "*\n"));
                }
            }
            #[cfg(unix)]
            directory.warn(point_latest_to(root, &path));
            directory.path = path;
        }
        directory
    }

    /// Turns the error of a file operation into a warning. Only the first one is printed.
    pub fn warn<T>(&self, result: io::Result<T>) -> Option<T> {
        if let Err(error) = &result
            && !self.has_warned.replace(true)
        {
            print_diagnostic(&format!(
                "warning: some files in {} could not be written: {error}",
                self.path.display()
            ));
        }
        result.ok()
    }

    /// Writes a file. It is complete or unchanged.
    pub fn write(&self, name: &str, text: &str) {
        self.warn(protosim_files::write(&self.path.join(name), text.as_bytes()));
    }

    /// Writes a record to a file. Returns `None` if that fails.
    pub fn write_record(&self, name: &str, record: &impl serde::Serialize) -> Option<()> {
        let text = serde_json::to_string_pretty(record).expect("a record is plain data") + "\n";
        self.warn(protosim_files::write(&self.path.join(name), text.as_bytes()))
    }

    /// Writes the files of a failed run. Returns `None` if it has not failed, or after a warning.
    pub(super) fn save_failure(
        &self,
        report: &mut Report<'_>,
        overrides: &Overrides,
    ) -> Option<SavedFailure> {
        let name = artefacts::failure_directory(
            report.scenario.seed,
            report.outcome.finding()?,
            overrides,
        );
        let path = self.path.join(name);
        let is_reproducible = self.warn(report.write_directory(&path))?;
        Some(SavedFailure { path, is_reproducible })
    }
}

/// Creates, tags and returns the outermost directory of `path` that is missing. The tag hides it from
/// simulated programs, whose runs would otherwise depend on earlier output.
fn tag_if_new(path: &Path) -> io::Result<Option<PathBuf>> {
    let path = std::path::absolute(path)?;
    let Some(new) = path.ancestors().take_while(|parent| !parent.exists()).last() else {
        return Ok(None);
    };
    fs::create_dir(new)?;
    fs::write(new.join(artefacts::OUTPUT_TAG), "")?;
    Ok(Some(new.to_owned()))
}

/// Creates a directory called `name`, or with a number after the name if that exists.
fn create_new(runs: &Path, name: &str) -> io::Result<PathBuf> {
    fs::create_dir_all(runs)?;
    let mut path = runs.join(name);
    for number in 2.. {
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                path = runs.join(format!("{name}-{number}"));
            }
            result => return result.map(|()| path),
        }
    }
    unreachable!("there are more numbers than directories")
}

#[cfg(unix)]
fn point_latest_to(root: &Path, path: &Path) -> io::Result<()> {
    let Some(name) = path.file_name() else { return Ok(()) };
    let link = root.join(artefacts::LATEST);
    if link.symlink_metadata().is_ok_and(|metadata| !metadata.is_symlink()) {
        return Err(io::Error::other(format!("{} exists and is not a link", link.display())));
    }
    // A rename replaces the link atomically, even if several commands run at once. The directory at
    // `path` is new, so no other file has this name.
    let temporary = path.join(artefacts::LATEST);
    std::os::unix::fs::symlink(Path::new(RUNS).join(name), &temporary)?;
    fs::rename(&temporary, &link)
}
