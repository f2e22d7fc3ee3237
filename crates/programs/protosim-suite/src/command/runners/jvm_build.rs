//! What Maven and Gradle have in common: a build in a copy of the project, and its test JVMs.
//!
//! Both talk to those JVMs in private protocols, which change between versions. So we only take a
//! *description* of each JVM, and run its tests with a main class of our own. A description has two
//! properties files: `STEM.tests` with the class path and the selected tests, in the format of Maven
//! Surefire, and `STEM.system` with system properties. It is recorded as `STEM JAVA OPTION...`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::process::identity_of_text;
use protosim_plugins::{JUNIT_PLATFORM, JUNIT4};
use protosim_workloads::suite::Reporting;
use tempfile::TempDir;

use super::java;
use crate::command::build::{BuildDirectory, Built, cache_error};
use crate::command::mirror::Mirror;
use crate::command::plan::{GUEST_DIRECTORY, Plan, Process};
use crate::command::recorder::Recorder;

/// The keys of a description that `Selection.java` reads. Others differ from build to build.
const SELECTION_KEYS: [&str; 8] = [
    "commandLineIncludes=",
    "configurationParameters=",
    "excludegroups=",
    "excludes=",
    "groups=",
    "includes=",
    "requestedTest=",
    "tc.",
];

/// The name of the project's copy in the build directory.
const COPY: &str = "project";

pub(super) struct JvmBuild {
    pub(super) directory: BuildDirectory,
    mirror: Mirror,
    descriptions: TempDir,
}

impl JvmBuild {
    /// Updates the copy of the project at `root`, and keeps the output of earlier builds.
    pub(super) fn copy(
        tool: &str,
        root: &Path,
        is_output: &dyn Fn(&Path) -> bool,
    ) -> Result<Self, Diagnostic> {
        let directory = BuildDirectory::open(tool, &root.to_string_lossy())?;
        let is_output = |path: &Path| is_output(path) || path.ends_with("target/protosim");
        let mirror = Mirror { original: root.to_owned(), copy: directory.path.join(COPY) };
        mirror.update(&is_output).map_err(cache_error)?;
        let descriptions = TempDir::new_in(&directory.path).map_err(cache_error)?;
        Ok(Self { directory, mirror, descriptions })
    }

    /// The user's command, moved to the copy along with the values of its `project_options`.
    pub(super) fn command(
        &self,
        words: &[String],
        project_options: &[&str],
        host: &HostEnvironment,
    ) -> Result<Command, Diagnostic> {
        let publishes =
            |word: &&String| *word == "install" || *word == "deploy" || word.starts_with("publish");
        if let Some(goal) = words.iter().find(publishes) {
            let message = format!("`{goal}` would publish artifacts before any test has run");
            return Err(Diagnostic::new(message).hint("use `test`"));
        }
        let mut tool = Command::new(self.mirror.moved(&host.find(&words[0])?));
        for (previous, word) in words.iter().zip(&words[1..]) {
            match project_options.iter().find_map(|option| split_value(option, previous, word)) {
                Some((prefix, path)) => tool.arg(format!("{prefix}{}", self.project(path, host)?)),
                None => tool.arg(word),
            };
        }
        tool.current_dir(self.mirror.moved(host.directory.as_ref()));
        tool.env("PROTOSIM_DESCRIPTIONS", self.descriptions.path());
        tool.env("PROTOSIM_RECORDER", Recorder::command());
        Ok(tool)
    }

    /// The copy of the project or build file that the user has named.
    fn project(&self, path: &str, host: &HostEnvironment) -> Result<String, Diagnostic> {
        let real = Path::new(&host.directory).join(path).canonicalize();
        let real = real.map_err(|error| format!("cannot read {path}: {error}"))?;
        if !real.starts_with(&self.mirror.original) {
            let message = format!("{path} is outside of this project");
            return Err(Diagnostic::new(message).hint("change to its directory"));
        }
        Ok(self.mirror.moved(&real).display().to_string())
    }

    pub(super) fn into_plan(self, built: Built) -> Result<Plan, Diagnostic> {
        let mut plan = Plan::new(Vec::new(), Reporting::Plugin);
        for fork in built.tests()? {
            add_fork(&mut plan, fork)?;
        }
        plan.processes.sort();
        // Surefire may start several JVMs for one module, and gives each the list of all its tests.
        plan.processes.dedup();
        plan.files.sort();
        self.descriptions.close().map_err(cache_error)?;
        Ok(plan)
    }
}

/// Splits `word` before the value of `option`, in the forms `-f PATH`, `-f=PATH` and `-f/PATH`.
fn split_value<'a>(option: &str, previous: &str, word: &'a str) -> Option<(&'a str, &'a str)> {
    if previous == option {
        return Some(("", word));
    }
    match word.strip_prefix(option)?.chars().next()? {
        '=' => Some(word.split_at(option.len() + 1)),
        '/' | '.' => Some(word.split_at(option.len())),
        _ => None,
    }
}

/// Adds the JVM that replaces a recorded one.
fn add_fork(plan: &mut Plan, fork: Process) -> Result<(), Diagnostic> {
    let read = |kind| fs::read_to_string(format!("{}.{kind}", fork.words[0])).unwrap_or_default();
    let tests = read("tests");
    let class_path = [list(&tests, "classPathUrl."), list(&tests, "surefireClassPathUrl.")];
    let class_path = class_path.concat().join(":");
    let provider = tests.lines().find_map(|line| line.strip_prefix("providerConfiguration="));
    let main = match provider {
        Some(provider) if provider.contains("JUnitPlatform") => JUNIT_PLATFORM,
        Some(provider) if provider.contains("JUnit4") || provider.contains("JUnitCore") => JUNIT4,
        Some(_) | None => {
            let provider = provider.unwrap_or("an unknown provider");
            let error = Diagnostic::new(format!("these tests use {provider}"));
            return Err(error.hint("protosim supports JUnit 4 and the JUnit Platform"));
        }
    };

    let java = &fork.words[1];
    let mut words = vec![java.clone()];
    words.extend(java::JVM_OPTIONS.map(str::to_owned));
    if !tests.contains("enableAssertions=false") {
        words.push("-ea".to_owned());
    }
    let is_option = |word: &&String| *word != "-jar" && !word.ends_with(".ForkedBooter");
    words.extend(fork.words[2..].iter().take_while(is_option).cloned());
    words.extend(["-cp".to_owned(), java::with_plugin(java.as_ref(), &class_path, main)?]);
    words.push(format!("protosim.{}", main.name.trim_end_matches(".java")));

    let selects = |line: &&str| SELECTION_KEYS.iter().any(|key| line.starts_with(key));
    words.push(add_properties(plan, tests.lines().filter(selects).collect()));
    let system = read("system");
    // The comments have the date, and our own variables have temporary paths.
    let is_stable = |line: &&str| !line.starts_with('#') && !line.starts_with("env.PROTOSIM_");
    words.push(add_properties(plan, system.lines().filter(is_stable).collect()));
    plan.processes.push(Process { words, ..fork });
    Ok(())
}

/// Gives the machine a file with these lines, and returns its path.
fn add_properties(plan: &mut Plan, mut lines: Vec<&str>) -> String {
    lines.sort_unstable();
    let text = lines.join("\n");
    let path = format!("{GUEST_DIRECTORY}/{:016x}.properties", identity_of_text(&text));
    plan.files.push((path.clone(), text));
    path
}

/// The values of the keys `PREFIX0`, `PREFIX1` and so on in a properties file.
fn list(properties: &str, prefix: &str) -> Vec<String> {
    let mut values = BTreeMap::new();
    for line in properties.lines() {
        if let Some((index, value)) =
            line.strip_prefix(prefix).and_then(|rest| rest.split_once('='))
            && let Ok(index) = index.parse::<usize>()
        {
            // Java escapes other alphabets as JSON does, and some punctuation with a backslash.
            let decoded = serde_json::from_str(&format!("\"{value}\""));
            values.insert(index, decoded.unwrap_or_else(|_| value.replace('\\', "")));
        }
    }
    values.into_values().collect()
}
