//! What Maven and Gradle have in common: a build in a copy of the project, and its test JVMs.
//!
//! Both talk to those JVMs in private protocols, which change between versions. So we only take a
//! *description* of each JVM, and run its tests with a main class of our own. A description has two
//! properties files: `STEM.tests` with the class path and the selected tests, in the format of Maven
//! Surefire, and `STEM.system` with system properties. It is recorded as `STEM JAVA OPTION...`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::process::identity_of_text;
use protosim_workloads::suite::Reporting;
use tempfile::TempDir;

use super::build::{BuildDirectory, Built, cache_error};
use super::java::{self, JUNIT4, PLATFORM};
use super::mirror::mirror;
use super::plan::{GUEST_DIRECTORY, Plan, Process};
use super::recorder::Recorder;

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
    /// The original project.
    root: PathBuf,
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
        mirror(root, &directory.path.join(COPY), &is_output).map_err(cache_error)?;
        let descriptions = TempDir::new_in(&directory.path).map_err(cache_error)?;
        Ok(Self { directory, root: root.to_owned(), descriptions })
    }

    /// The user's command, moved to the copy.
    pub(super) fn command(
        &self,
        words: &[String],
        host: &HostEnvironment,
    ) -> Result<Command, Diagnostic> {
        let publishes =
            |word: &&String| *word == "install" || *word == "deploy" || word.starts_with("publish");
        if let Some(goal) = words.iter().find(publishes) {
            let message = format!("`{goal}` would publish artifacts before any test has run");
            return Err(Diagnostic::new(message).hint("use `test`"));
        }
        let moved = |path: &Path| match path.strip_prefix(&self.root) {
            Ok(inner) => self.directory.path.join(COPY).join(inner),
            Err(_) => path.to_owned(),
        };
        let mut tool = Command::new(moved(&host.find(&words[0])?));
        tool.args(&words[1..]).current_dir(moved(host.directory.as_ref()));
        tool.env("PROTOSIM_DESCRIPTIONS", self.descriptions.path());
        tool.env("PROTOSIM_RECORDER", Recorder::command());
        Ok(tool)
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

/// Adds the JVM that replaces a recorded one.
fn add_fork(plan: &mut Plan, fork: Process) -> Result<(), Diagnostic> {
    let read = |kind| fs::read_to_string(format!("{}.{kind}", fork.words[0])).unwrap_or_default();
    let tests = read("tests");
    let class_path = [list(&tests, "classPathUrl."), list(&tests, "surefireClassPathUrl.")];
    let class_path = class_path.concat().join(":");
    let provider = tests.lines().find_map(|line| line.strip_prefix("providerConfiguration="));
    let main = match provider {
        Some(provider) if provider.contains("JUnitPlatform") => PLATFORM,
        Some(provider) if provider.contains("JUnit4") || provider.contains("JUnitCore") => JUNIT4,
        Some(_) | None => {
            let provider = provider.unwrap_or("an unknown provider");
            let error = Diagnostic::new(format!("these tests use {provider}"));
            return Err(error.hint("protosim supports JUnit 4 and the JUnit Platform"));
        }
    };

    let java = &fork.words[1];
    let mut words = vec![java.clone()];
    if !tests.contains("enableAssertions=false") {
        words.push("-ea".to_owned());
    }
    let is_option = |word: &&String| *word != "-jar" && !word.ends_with(".ForkedBooter");
    words.extend(fork.words[2..].iter().take_while(is_option).cloned());
    words.extend(["-cp".to_owned(), java::with_plugin(java.as_ref(), &class_path, main)?]);
    words.push(format!("protosim.{}", main.name));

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
