//! `cargo test`: builds on the host, and simulates the test executables.

use std::env::consts::ARCH;
use std::process::{Command, Stdio};

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_harness::cli::print_diagnostic;
use protosim_workloads::suite::Reporting;

use super::build::{BuildDirectory, output_option_error};
use super::plan::{Plan, file_name};
use super::recorder::Recorder;

pub(super) fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let subcommand = words[1..].iter().find(|word| !word.starts_with(['-', '+']));
    if !subcommand.is_some_and(|word| word == "test" || word == "t") {
        return Err(Diagnostic::new("this Cargo subcommand is not supported")
            .hint("use `cargo test`, or name an executable that you have built"));
    }
    let mut options = words.iter().take_while(|word| *word != "--");
    if let Some(option) = options.find(|word| word.starts_with("--target-dir")) {
        return Err(output_option_error(option));
    }

    let build = BuildDirectory::open("cargo", &host.directory)?;
    let mut cargo = Command::new(&words[0]);
    cargo.args(&words[1..]).stderr(Stdio::inherit());
    cargo.env("CARGO_TARGET_DIR", &build.path).env("CARGO_BUILD_BUILD_DIR", &build.path);
    for libc in ["GNU", "MUSL"] {
        let target = format!("{}_UNKNOWN_LINUX_{libc}", ARCH.to_uppercase());
        cargo.env(format!("CARGO_TARGET_{target}_RUNNER"), Recorder::command());
    }
    // rustdoc judges its tests itself, and deletes their executables. `echo` shows if it was called.
    cargo.env("RUSTDOC", "echo");

    let mut built = build.record(cargo)?;
    if std::mem::take(&mut built.output).contains("--test") {
        print_diagnostic("note: documentation tests are not run");
    }
    let mut processes = built.tests()?;
    for process in &mut processes {
        // A quiet harness would not name the tests that pass.
        process.words.retain(|word| word != "--quiet" && word != "-q");
        let executable = file_name(&process.words[0]);
        let target = executable.rsplit_once('-').map_or(executable, |(target, _hash)| target);
        process.label = Some(target.to_owned());
    }
    Ok(Plan::new(processes, Reporting::Output))
}
