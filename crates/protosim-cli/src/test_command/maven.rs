//! `mvn test`: builds a copy of the project on the host, and simulates one JVM for each module.
//!
//! Maven's test plugin, Surefire, describes the class path and the selected tests to its JVM in a
//! properties file. The protocol in which that JVM answers changes between versions. So we keep the
//! file and the JVM's options, and run the tests with a main class of our own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::Reporting;

use super::build::{BuildDirectory, build_error, cache_error};
use super::java::{self, JUNIT4, PLATFORM};
use super::mirror::mirror;
use super::plan::{GUEST_DIRECTORY, Plan, Process};
use super::recorder::Recorder;

const OPTIONS: [&str; 6] = [
    "--batch-mode",
    "--quiet",
    // Surefire takes the recorder for a JVM that has crashed. Later modules must still be built.
    "--fail-never",
    "-DforkCount=1",
    "-DreuseForks=true",
    "-Dsurefire.useModulePath=false",
];

/// Takes the place of `java`. Surefire's arguments end with a directory and the names of files in
/// it, which it soon deletes. So the script copies them first.
const FAKE_JAVA: &str = r#"#!/bin/sh
for word; do
    if [ -d "$word" ]; then directory=$word; fi
    case $word in
        surefire_*tmp) cp "$directory/$word" "$PROTOSIM_COPIES/$$.system" ;;
        surefire*tmp) cp "$directory/$word" "$PROTOSIM_COPIES/$$.tests" ;;
    esac
done
exec $PROTOSIM_RECORDER "$PROTOSIM_COPIES/$$" "$@"
"#;

/// The keys of Surefire's file that `Selection.java` reads. Others differ from build to build.
const SELECTION_KEYS: [&str; 5] =
    ["tc.", "requestedTest=", "groups=", "excludegroups=", "configurationParameters="];

pub(super) fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    if let Some(goal) = words.iter().find(|word| *word == "install" || *word == "deploy") {
        let message = format!("`{goal}` would publish artifacts before any test has run");
        return Err(Diagnostic::new(message).hint("use `mvn test`"));
    }
    let directory = Path::new(&host.directory);
    let projects = directory.ancestors().filter(|path| path.join("pom.xml").exists());
    let Some(root) = projects.last() else {
        return Err(Diagnostic::new("there is no pom.xml here").hint("change to its directory"));
    };

    let build = BuildDirectory::open("maven", &root.to_string_lossy())?;
    let project = build.path.join("project");
    let is_output =
        |path: &Path| path.ends_with("target") && path.with_file_name("pom.xml").exists();
    mirror(root, &project, &is_output).map_err(cache_error)?;
    let copies = tempfile::tempdir().map_err(cache_error)?;
    let fake_java = install_fake_java(&build.path).map_err(cache_error)?;

    let mut maven = Command::new(host.find(&words[0])?);
    maven.current_dir(project.join(directory.strip_prefix(root).expect("it is an ancestor")));
    maven.args(&words[1..]).args(OPTIONS).arg(format!("-Djvm={}", fake_java.display()));
    maven.env("PROTOSIM_COPIES", copies.path()).env("PROTOSIM_RECORDER", Recorder::command());
    let built = build.record(maven)?;
    let is_error =
        |line: &str| line.contains("Failed to execute goal") && !line.contains("surefire");
    if built.output.lines().any(is_error) {
        return Err(build_error(&built.output));
    }

    let java = match host.variables.get("JAVA_HOME") {
        Some(home) => Path::new(home).join("bin/java"),
        None => host.find("java")?,
    };
    let mut plan = Plan::new(Vec::new(), Reporting::Plugin);
    for fork in built.tests()? {
        add_fork(&mut plan, fork, &java)?;
    }
    plan.processes.sort();
    // Surefire may start several JVMs for one module, and gives each the list of all its tests.
    plan.processes.dedup();
    Ok(plan)
}

fn install_fake_java(build: &Path) -> io::Result<PathBuf> {
    // Surefire insists on this name.
    let path = build.join("bin/java");
    fs::create_dir_all(build.join("bin"))?;
    fs::write(&path, FAKE_JAVA)?;
    #[cfg(unix)]
    fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    Ok(path)
}

/// Adds the JVM that replaces one of Surefire. The first word of `fork` names its copied files.
fn add_fork(plan: &mut Plan, fork: Process, java: &Path) -> Result<(), Diagnostic> {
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
            let error = Diagnostic::new(format!("Surefire runs these tests with {provider}"));
            return Err(error.hint("protosim supports JUnit 4 and the JUnit Platform"));
        }
    };

    let mut words = vec![java.display().to_string()];
    if !tests.contains("enableAssertions=false") {
        words.push("-ea".to_owned());
    }
    let is_option = |word: &&String| *word != "-jar" && !word.ends_with(".ForkedBooter");
    words.extend(fork.words[1..].iter().take_while(is_option).cloned());
    words.extend(["-cp".to_owned(), java::with_plugin(java, &class_path, main)?]);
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
    if let Some((path, _)) = plan.files.iter().find(|(_, other)| *other == text) {
        return path.clone();
    }
    let path = format!("{GUEST_DIRECTORY}/{}.properties", plan.files.len());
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
