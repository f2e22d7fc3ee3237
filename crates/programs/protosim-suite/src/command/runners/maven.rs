//! `mvn test`: builds a copy of the project on the host, and simulates one JVM for each module.
//!
//! Maven's test plugin, Surefire, gets a script in place of `java`, which records how it is called.

use std::path::{Path, PathBuf};
use std::{fs, io};

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::NativeRunner;

use super::jvm_build::JvmBuild;
use super::{Runner, starts};
use crate::command::build::{build_error, cache_error};
use crate::command::plan::Plan;

pub(super) const RUNNER: Runner =
    Runner { recognizes: |words| starts(words, &["mvn", "mvnw"]), plan };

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
        surefire_*tmp) cp "$directory/$word" "$PROTOSIM_DESCRIPTIONS/$$.system" ;;
        surefire*tmp) cp "$directory/$word" "$PROTOSIM_DESCRIPTIONS/$$.tests" ;;
    esac
done
exec $PROTOSIM_RECORDER "$PROTOSIM_DESCRIPTIONS/$$" "$PROTOSIM_JAVA" "$@"
"#;

/// The options whose value is the path of what is built.
const PROJECT_OPTIONS: [&str; 2] = ["-f", "--file"];

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let directory = Path::new(&host.directory);
    let projects = directory.ancestors().filter(|path| path.join("pom.xml").exists());
    let Some(root) = projects.last() else {
        return Err(Diagnostic::new("there is no pom.xml here").hint("change to its directory"));
    };

    let is_output =
        |path: &Path| path.ends_with("target") && path.with_file_name("pom.xml").exists();
    let build = JvmBuild::copy("maven", root, &is_output)?;
    let fake_java = install_fake_java(&build.directory.path).map_err(cache_error)?;
    let java = match host.variables.get("JAVA_HOME") {
        Some(home) => Path::new(home).join("bin/java"),
        None => host.find("java")?,
    };

    let mut maven = build.command(words, &PROJECT_OPTIONS, host)?;
    maven.args(OPTIONS).arg(format!("-Djvm={}", fake_java.display())).env("PROTOSIM_JAVA", java);
    let built = build.directory.record(maven)?;

    // Each recorded JVM fails one goal of Surefire. Any other failure leaves a module untested.
    let failures = built.output.lines().filter(|line| line.contains("Failed to execute goal"));
    let failures: Vec<_> = failures.collect();
    if failures.len() > built.processes.len()
        || failures.iter().any(|line| !line.contains("maven-surefire-plugin"))
    {
        return Err(build_error(&built.output));
    }
    Ok(build.into_plan(built)?.with_native(NativeRunner::Maven(words.to_vec())))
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
