//! `cargo test`: builds on the host, and simulates the test executables.
//!
//! No setting of the build changes, so it shares the user's target directory.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::process::{Command, Stdio};

use protosim_cluster::suite::Overlap;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_harness::cli::print_diagnostic;
use protosim_workloads::suite::{Harness, NativeRunner, Reporting};

use super::{Runner, starts};
use crate::command::build;
use crate::command::parallelism::has_one_worker;
use crate::command::plan::{Plan, file_name};
use crate::command::recorder::Recorder;

pub(super) const RUNNER: Runner = Runner { recognizes: |words| starts(words, &["cargo"]), plan };

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let subcommand = words[1..].iter().find(|word| !word.starts_with(['-', '+']));
    if !subcommand.is_some_and(|word| word == "test" || word == "t") {
        return Err(Diagnostic::new("this Cargo subcommand is not supported").hint(
            "use `cargo test` or `cargo nextest run`, or name an executable that you have built",
        ));
    }

    let mut cargo = recording(words);
    // rustdoc judges its tests itself, and deletes their executables. `echo` shows if it was called.
    cargo.env("RUSTDOC", "echo");

    let mut built = build::record(cargo)?;
    if std::mem::take(&mut built.output).contains("--test") {
        print_diagnostic("note: documentation tests are not run");
    }
    let mut processes = built.tests()?;
    let mut labels = BTreeMap::new();
    for process in &mut processes {
        // A quiet harness would not name the tests that pass.
        process.words.retain(|word| word != "--quiet" && word != "-q");
        let executable = file_name(&process.words[0]);
        let target = executable.rsplit_once('-').map_or(executable, |(target, _hash)| target);
        // A library and a binary may have the same name, and so may the tests of two packages.
        let count = labels.entry(target.to_owned()).or_insert(0);
        *count += 1;
        process.label =
            Some(if *count == 1 { target.to_owned() } else { format!("{target}#{count}") });
        process.harness = Some(Harness::Libtest);
    }
    // Cargo's configuration can set that variable too.
    let asks_for_one = |variables: &BTreeMap<String, String>| {
        variables.get("RUST_TEST_THREADS").is_some_and(|count| count == "1")
    };
    let is_serial = has_one_worker(words, &["--test-threads"])
        || asks_for_one(&host.variables)
        || processes.iter().any(|process| asks_for_one(&process.variables));
    let plan = Plan::new(processes, Reporting::Output).with_overlap(Overlap::Threads, is_serial);
    Ok(plan.with_native(NativeRunner::Cargo(words.to_vec())))
}

/// A command of Cargo that starts its executables through the [`Recorder`].
pub(super) fn recording(words: &[String]) -> Command {
    let mut cargo = Command::new(&words[0]);
    cargo.args(&words[1..]).stderr(Stdio::inherit());
    for libc in ["GNU", "MUSL"] {
        let target = format!("{}_UNKNOWN_LINUX_{libc}", ARCH.to_uppercase());
        cargo.env(format!("CARGO_TARGET_{target}_RUNNER"), Recorder::command());
    }
    cargo
}
