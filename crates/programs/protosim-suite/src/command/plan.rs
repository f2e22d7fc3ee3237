//! The processes to simulate for a test command.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use protosim_cluster::suite::{Overlap, RunnerVersion};
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_plugins::Source;
use protosim_workloads::suite::{Harness, Launch, NativeRunner, Reporting, Scope};
use serde::{Deserialize, Serialize};
use tempfile::{NamedTempFile, TempPath};

/// The directory on the simulated machine for the [files](Plan::files) of a plan.
pub(super) const GUEST_DIRECTORY: &str = "/run/protosim/plugins";

/// A process that runs tests.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) directory: String,
    pub(super) words: Vec<String>,
    /// The variables that the process has in addition to the inherited ones.
    pub(super) variables: BTreeMap<String, String>,
    /// The process's package or module, if the names of its tests lack that.
    pub(super) label: Option<String>,
    pub(super) harness: Option<Harness>,
    /// The test runners that the command names. The summary needs them if no plugin says hello.
    pub(super) runners: Vec<RunnerVersion>,
    /// The name of the process's test, if its runner starts a process for each.
    pub(super) test: Option<String>,
}

impl Process {
    /// The command as the user has typed it.
    pub(super) fn of(words: &[String], host: &HostEnvironment) -> Self {
        Self { directory: host.directory.clone(), words: words.to_vec(), ..Self::default() }
    }
}

/// What each run executes.
#[derive(Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) processes: Vec<Process>,
    /// Where test results come from, for the processes without a harness.
    pub(super) reporting: Reporting,
    /// Set if the runner can change the order of its tests.
    pub(super) native: Option<NativeRunner>,
    /// The tests that the runner would start at the same time.
    pub(super) overlap: Overlap,
    /// The paths and contents of files that exist only on the simulated machine.
    pub(super) files: Vec<(String, String)>,
    /// The variables from a wrapper that is not simulated itself. Like the user's, they may be secret.
    pub(super) inherited: BTreeMap<String, String>,
}

impl Plan {
    pub(super) const fn new(processes: Vec<Process>, reporting: Reporting) -> Self {
        Self {
            processes,
            reporting,
            native: None,
            overlap: Overlap::Unknown,
            files: Vec::new(),
            inherited: BTreeMap::new(),
        }
    }

    /// Installs the files of a plugin in [`GUEST_DIRECTORY`].
    pub(super) fn with_plugin(mut self, files: &[Source]) -> Self {
        self.files.extend(files.iter().map(|file| file.installed_in(GUEST_DIRECTORY)));
        self
    }

    pub(super) fn with_native(self, runner: NativeRunner) -> Self {
        Self { native: Some(runner), ..self }
    }

    /// Sets the tests that the runner would start at the same time, unless it `is_serial`.
    pub(super) fn with_overlap(self, overlap: Overlap, is_serial: bool) -> Self {
        if is_serial { self } else { Self { overlap, ..self } }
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
        let mut texts = Vec::from_iter(self.inherited.values().cloned());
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
                if self.processes.iter().any(|other| other.label != process.label) {
                    prefix = format!("{label} ");
                }
            }
            launches.push(Launch {
                program: Arc::new(program),
                prefix,
                reporting: if process.harness.is_some() {
                    Reporting::Output
                } else {
                    self.reporting
                },
                runners: process.runners.clone(),
                harness: process.harness,
                overlap: self.overlap,
                scope: process.test.clone().map_or(Scope::All, Scope::Test),
            });
        }
        Ok(launches)
    }
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
