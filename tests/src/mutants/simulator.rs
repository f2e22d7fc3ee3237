//! Runs a built `vsr-sim` and reads its records.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

use crate::command::isolated;

/// A built `vsr-sim`.
#[derive(Clone, Debug)]
pub struct Simulator {
    /// A build of `vsr-sim`.
    pub executable: PathBuf,
    /// The id of the planted bug that the simulator selects.
    pub bug: Option<String>,
    /// The directory in which the simulator runs, and to which it writes failures.
    pub directory: PathBuf,
}

impl Simulator {
    /// Runs a command and returns the last record that it prints.
    ///
    /// # Errors
    ///
    /// When the command does not start or prints no record.
    pub fn record(&self, arguments: &[&str]) -> Result<Value, String> {
        let output = self.output(&[arguments, &["--format", "json"]].concat())?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let last = printed.lines().last().and_then(|line| serde_json::from_str::<Value>(line).ok());
        last.filter(|record| record["kind"] == arguments[0]).ok_or_else(|| {
            let stderr = String::from_utf8_lossy(&output.stderr);
            format!("vsr-sim {} printed no record: {}", arguments.join(" "), stderr.trim())
        })
    }

    /// Sweeps `seeds` on one thread and only counts failures, so that the CPU time is that of the
    /// seeds.
    ///
    /// # Errors
    ///
    /// As [`Simulator::record`].
    pub fn count_failures(
        &self,
        seeds: &str,
        profile: &str,
        limits: &[&str],
    ) -> Result<Value, String> {
        let sweep = ["sweep", "--seeds", seeds, "--profile", profile];
        self.record(&[&sweep[..], &["--jobs", "1", "--count-failures"], limits].concat())
    }

    /// The files in `scenarios` whose results are not as expected.
    ///
    /// # Errors
    ///
    /// As [`Simulator::record`].
    pub fn failing_scenarios(&self, scenarios: &Path) -> Result<Vec<String>, String> {
        let scenarios = scenarios.display().to_string();
        let sweep = ["sweep", "--seeds", "0..1", "--jobs", "1", "--regressions", &scenarios];
        let record = self.record(&sweep)?;
        let unmet = record["regressions_unmet"].as_array().ok_or("no scenario was replayed")?;
        Ok(unmet.iter().filter_map(|path| Some(path.as_str()?.to_owned())).collect())
    }

    /// Runs one seed.
    ///
    /// # Errors
    ///
    /// As [`Simulator::record`].
    pub fn run(&self, seed: u64, profile: &str) -> Result<Value, String> {
        self.record(&["run", "--seed", &seed.to_string(), "--profile", profile])
    }

    /// Runs a command.
    ///
    /// # Errors
    ///
    /// When it does not start.
    pub fn output(&self, arguments: &[&str]) -> Result<Output, String> {
        let output = self.command().args(arguments).output();
        output.map_err(|error| format!("{}: {error}", self.executable.display()))
    }

    /// The command without arguments.
    #[must_use]
    pub fn command(&self) -> Command {
        let mut command = isolated(&self.executable);
        command.current_dir(&self.directory).env_remove("PLANTED");
        command.envs(self.bug.iter().map(|id| ("PLANTED", id)));
        command
    }
}

pub(super) fn number(record: &Value, field: &str) -> u64 {
    record[field].as_u64().unwrap_or_default()
}

pub(super) fn text(record: &Value, field: &str) -> String {
    record[field].as_str().unwrap_or_default().to_owned()
}
