//! `gradle test`: builds a copy of the project on the host, and simulates one JVM for each task.

use std::fs;
use std::path::Path;

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_plugins::GRADLE_SCRIPT;
use protosim_workloads::suite::NativeRunner;

use super::jvm_build::JvmBuild;
use super::{Runner, starts};
use crate::command::build::cache_error;
use crate::command::plan::Plan;

pub(super) const RUNNER: Runner =
    Runner { recognizes: |words| starts(words, &["gradle", "gradlew"]), plan };

/// A daemon would outlive the command, and a cache would skip the tasks or record them as passed.
const OPTIONS: [&str; 4] =
    ["--quiet", "--no-daemon", "--no-build-cache", "--no-configuration-cache"];

/// The options whose value is the path of what is built.
const PROJECT_OPTIONS: [&str; 7] =
    ["-b", "--build-file", "-c", "--settings-file", "-p", "--project-dir", "--include-build"];

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let directory = Path::new(&host.directory);
    let root = directory.ancestors().find(|path| has_script(path, "settings"));
    if root.is_none() && !has_script(directory, "build") {
        return Err(
            Diagnostic::new("there is no build.gradle here").hint("change to its directory")
        );
    }
    let is_output = |path: &Path| {
        let is_project = |path: &Path| has_script(path, "build") || path.join("src").is_dir();
        path.ends_with(".gradle")
            || path.ends_with("build") && path.parent().is_some_and(is_project)
    };
    let build = JvmBuild::copy("gradle", root.unwrap_or(directory), &is_output)?;
    let script = build.directory.path.join(GRADLE_SCRIPT.name);
    fs::write(&script, GRADLE_SCRIPT.text).map_err(cache_error)?;

    let mut gradle = build.command(words, &PROJECT_OPTIONS, host)?;
    gradle.args(OPTIONS).arg("--init-script").arg(script);
    let built = build.directory.record(gradle)?;
    Ok(build.into_plan(built)?.with_native(NativeRunner::Unfiltered))
}

fn has_script(directory: &Path, stem: &str) -> bool {
    ["gradle", "gradle.kts"].iter().any(|kind| directory.join(stem).with_extension(kind).exists())
}
