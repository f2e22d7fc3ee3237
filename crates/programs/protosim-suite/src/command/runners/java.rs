//! JUnit: compiles the plugin that reports each test, and adds it to the console launcher.
//!
//! The plugin is compiled against the project's own JUnit, so it fits any version of it.

use std::fs;
use std::path::Path;
use std::process::Command;

use protosim_cluster::suite::RunnerVersion;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_plugins::{JUNIT_PLATFORM, JUNIT_SHARED, JUPITER_WARMUP, Source};
use protosim_workloads::suite::{NativeRunner, Reporting};

use super::{Runner, starts};
use crate::command::build::{self, BuildDirectory, cache_error};
use crate::command::plan::{Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| starts(words, &["java"]), plan };

const CONSOLE_LAUNCHER: &str = "org.junit.platform.console.ConsoleLauncher";

/// The prefix of Jupiter's settings for parallel tests.
const PARALLEL: &str = "junit.jupiter.execution.parallel.";

/// The options that precede the user's own, which may override them.
///
/// Every run of a test would repeat the work of the optimizing compiler. And the simulator
/// recognizes a spin loop only in code without profiling counters, which a thread must wait for:
/// no compiler can run while it spins.
pub(super) const JVM_OPTIONS: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:-BackgroundCompilation"];

/// The file through which the JUnit Platform finds its listeners.
const SERVICE: &str = "org.junit.platform.launcher.TestExecutionListener";

/// The file through which the JUnit Platform finds its filters.
const FILTER_SERVICE: &str = "org.junit.platform.launcher.PostDiscoveryFilter";

/// The plan for a `java` command, which is an ordinary executable unless it starts the launcher.
fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let mut process = Process::of(words, host);
    let words = &mut process.words;
    // With `-jar`, Java would ignore a class path that has the plugin.
    let is_launcher = |pair: &[String]| pair[0] == "-jar" && pair[1].contains("junit");
    if let Some(index) = words.windows(2).position(is_launcher) {
        "-cp".clone_into(&mut words[index]);
        words.insert(index + 2, CONSOLE_LAUNCHER.to_owned());
    }
    let Some(main) = words.iter().position(|word| word == CONSOLE_LAUNCHER) else {
        return Ok(Plan::new(vec![process], Reporting::Unknown));
    };

    // `--config` would override the system properties with which the plugin turns parallel tests
    // off. So the plugin gets these settings as system properties instead.
    let mut properties = Vec::new();
    for word in &mut words[main..] {
        properties.extend(word.find(PARALLEL).map(|start| format!("-D{}", &word[start..])));
        *word = word.replace(".parallel.enabled=true", ".parallel.enabled=false");
    }

    let mut class_path = host.variables.get("CLASSPATH").map_or(".", String::as_str);
    for pair in words[..=main].windows(2) {
        if ["-cp", "-classpath", "--class-path"].contains(&pair[0].as_str()) {
            class_path = &pair[1];
        } else if let Some(value) = pair[0].strip_prefix("--class-path=") {
            class_path = value;
        }
    }
    let class_path = with_plugin(&host.find(&words[0])?, class_path, JUNIT_PLATFORM)?;
    // The last class path wins.
    properties.extend(["-cp".to_owned(), class_path]);
    words.splice(main..main, properties);
    words.splice(1..1, JVM_OPTIONS.map(str::to_owned));
    process.runners.push(RunnerVersion::named("JUnit Platform"));
    process.label = Some("junit".to_owned());
    Ok(Plan::new(vec![process], Reporting::Plugin).with_native(NativeRunner::Unfiltered))
}

/// Compiles the plugin with this `main` class if necessary, and appends it to a class path.
pub(super) fn with_plugin(
    java: &Path,
    class_path: &str,
    main: Source,
) -> Result<String, Diagnostic> {
    let javac = java.canonicalize().unwrap_or_default().with_file_name("javac");
    let sources = (main, JUNIT_SHARED, JUPITER_WARMUP);
    let key = format!("{} {class_path} {sources:?}", javac.display());
    let build = BuildDirectory::open("junit", &key)?;
    let services = build.path.join("META-INF/services");
    if !services.join(SERVICE).exists() {
        let command = |classes: &[Source]| compiler(&javac, class_path, &build.path, classes);
        // The warm-up is optional, and only compiles with Jupiter 5.8 or later.
        let is_compiled = main.name == JUNIT_PLATFORM.name
            && command(&[main, JUPITER_WARMUP])?
                .output()
                .is_ok_and(|output| output.status.success());
        if !is_compiled {
            let hint =
                "protosim's JUnit plugin needs a JDK, and JUnit 4 or `junit-platform-launcher`";
            build::run(command(&[main])?).map_err(|error| error.hint(hint))?;
        }
        fs::create_dir_all(&services).map_err(cache_error)?;
        fs::write(services.join(FILTER_SERVICE), "protosim.Platform\n").map_err(cache_error)?;
        fs::write(services.join(SERVICE), "protosim.Platform\n").map_err(cache_error)?;
    }
    Ok(format!("{class_path}:{}", build.path.display()))
}

/// Writes these classes and the shared ones to `directory`, and returns the command to compile them.
fn compiler(
    javac: &Path,
    class_path: &str,
    directory: &Path,
    classes: &[Source],
) -> Result<Command, Diagnostic> {
    // The `java` of a version manager has no compiler beside it.
    let mut compiler = Command::new(if javac.exists() { javac } else { Path::new("javac") });
    compiler.args(["-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", class_path]);
    compiler.arg("-d").arg(directory);
    for Source { name, text } in JUNIT_SHARED.iter().chain(classes) {
        let file = directory.join(name);
        fs::write(&file, text).map_err(cache_error)?;
        compiler.arg(file);
    }
    Ok(compiler)
}
