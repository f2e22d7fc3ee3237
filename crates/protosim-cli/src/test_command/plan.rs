//! Recognizes the test runner of a command, and decides which processes to simulate for it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::{Launch, Reporting};
use serde::{Deserialize, Serialize};
use tempfile::{NamedTempFile, TempPath};

use super::{cargo, go, gradle, java, maven, scripts};

/// The directory on the simulated machine for the [files](Plan::files) of a plan.
pub(super) const GUEST_DIRECTORY: &str = "/run/protosim/plugins";

/// A process that runs tests.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) directory: String,
    pub(super) words: Vec<String>,
    /// The variables that it has in addition to the inherited ones.
    pub(super) variables: BTreeMap<String, String>,
    /// Its package or module, if the names of its tests lack that.
    pub(super) label: Option<String>,
}

/// What each run executes.
#[derive(Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) processes: Vec<Process>,
    pub(super) reporting: Reporting,
    /// Whether a plugin pauses the first process before its first test.
    pub(super) pauses: bool,
    /// The paths and contents of files that exist only on the simulated machine.
    pub(super) files: Vec<(String, String)>,
}

impl Plan {
    pub(super) const fn new(processes: Vec<Process>, reporting: Reporting) -> Self {
        let pauses = matches!(reporting, Reporting::Plugin);
        Self { processes, reporting, pauses, files: Vec::new() }
    }

    /// The plan for a command. Compiles its tests, if it would do so itself.
    pub(super) fn of(words: &[String], host: &HostEnvironment) -> Result<Self, Diagnostic> {
        host.find(&words[0])?;
        let has = |name| words.iter().any(|word| file_name(word) == name);
        let process = Process {
            directory: host.directory.clone(),
            words: words.to_vec(),
            ..Process::default()
        };
        match file_name(&words[0]) {
            "cargo" => cargo::plan(words, host),
            "go" => go::plan(words, host),
            "mvn" | "mvnw" => maven::plan(words, host),
            "gradle" | "gradlew" => gradle::plan(words, host),
            "java" => java::plan(process, host),
            "node" | "nodejs" if has("--test") => Ok(scripts::node(process)),
            // This includes `python -m pytest` and `poetry run pytest`.
            _ if has("pytest") || has("pytest-3") => Ok(scripts::pytest(process, host)),
            _ => Ok(Self::new(vec![process], Reporting::Unknown)),
        }
    }

    /// Writes the plan to a private file, which is deleted when the result is dropped.
    pub(super) fn save(&self) -> io::Result<TempPath> {
        let path = NamedTempFile::new()?.into_temp_path();
        fs::write(&path, serde_json::to_vec(self)?)?;
        Ok(path)
    }

    pub(super) fn load(path: &Path) -> Result<Self, Diagnostic> {
        let read = || io::Result::Ok(serde_json::from_slice(&fs::read(path)?)?);
        read().map_err(|error| format!("cannot read {}: {error}", path.display()).into())
    }

    /// All strings in which a process may name a file.
    pub(super) fn mentioned_paths(&self) -> Vec<String> {
        let mut texts = Vec::new();
        for Process { directory, words, variables, .. } in &self.processes {
            texts.extend(words.iter().chain(variables.values()).chain([directory]).cloned());
        }
        texts
    }

    pub(super) fn launches(&self, host: &HostEnvironment) -> Result<Vec<Launch>, Diagnostic> {
        let mut launches = Vec::new();
        for process in &self.processes {
            let mut host = host.clone();
            host.directory.clone_from(&process.directory);
            host.variables.extend(process.variables.clone());
            // The report of a hang would lack what Python still has in its buffer.
            host.variables.insert("PYTHONUNBUFFERED".to_owned(), "1".to_owned());

            let mut program = host.program(&process.words)?;
            let mut prefix = String::new();
            if let Some(label) = &process.label {
                program.name.clone_from(label);
                if self.processes.len() > 1 {
                    prefix = format!("{label} ");
                }
            }
            launches.push(Launch { program: Arc::new(program), prefix, reporting: self.reporting });
        }
        Ok(launches)
    }
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
