//! Tests of the command `protosim`. They need `/bin/sh`, and no server.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::unwrap_used, reason = "a helper that fails should fail its test")]

mod antithesis;
mod compose;
mod debugger;
mod dns;
mod file;
mod images;
mod jobs;
mod maelstrom;
mod places;
mod properties;
mod questions;
mod report;
mod settings;
mod signatures;
mod simulation;
mod store;
mod suites;
mod templates;
mod watching;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// A directory with a `protosim.toml`.
struct Project(PathBuf);

/// The exit code of a command, and all that it has printed.
struct Done(i32, String);

impl Project {
    /// Each test has its own directory, so `name` only tells apart the projects of one test.
    fn empty(name: &str) -> Self {
        let test = std::thread::current().name().unwrap().replace("::", "/");
        let directory =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join("programs").join(test).join(name);
        fs::remove_dir_all(&directory).ok();
        fs::create_dir_all(&directory).unwrap();
        Self(directory)
    }

    fn new(name: &str, file: &str) -> Self {
        let project = Self::empty(name);
        project.write("protosim.toml", file);
        project
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.0.join(name), contents).unwrap();
    }

    fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.0.join(name)).unwrap()).into_owned()
    }

    fn run(&self, arguments: &str) -> Done {
        self.run_with(&[], arguments)
    }

    fn run_with(&self, variables: &[(&str, &Path)], arguments: &str) -> Done {
        let mut command = Command::new(env!("CARGO_BIN_EXE_protosim"));
        command.env("XDG_CACHE_HOME", self.0.join("target/cache"));
        command.envs(variables.iter().copied());
        command.args(arguments.split(' ')).current_dir(&self.0).env_remove("CARGO_TARGET_DIR");
        command.env_remove("GITHUB_ACTIONS");
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        Done(output.status.code().unwrap(), text)
    }

    /// Runs a scenario with these steps.
    fn run_steps(&self, steps: &str, arguments: &str) -> Done {
        self.write("steps.json", format!(r#"{{"format": 1, "steps": [{steps}]}}"#));
        self.run(format!("run steps.json {arguments}").trim_end())
    }
}

impl Done {
    #[track_caller]
    fn has(&self, code: i32, parts: &[&str]) -> &Self {
        assert_eq!(self.0, code, "{}", self.1);
        for part in parts {
            assert!(self.1.contains(part), "no `{part}` in:\n{}", self.1);
        }
        self
    }

    /// The result of a command with `--format json`.
    fn record(&self) -> Value {
        serde_json::from_str(self.1.lines().last().unwrap()).unwrap()
    }
}
