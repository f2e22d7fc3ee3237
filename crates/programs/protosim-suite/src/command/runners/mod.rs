//! The test runners that `protosim test` knows. Each has one module, and one entry in [`RUNNERS`].

mod cargo;
mod ctest;
mod django;
mod go;
mod google_test;
mod gradle;
mod java;
mod jvm_build;
mod maven;
mod nextest;
mod node;
mod pytest;
mod tox;
mod unittest;
mod uv;

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::Reporting;

use super::plan::{Plan, Process, file_name};

struct Runner {
    /// Whether the runner is responsible for a command.
    recognizes: fn(&[String]) -> bool,
    /// Compiles the tests if the command would, and says how to run them.
    plan: fn(&[String], &HostEnvironment) -> Result<Plan, Diagnostic>,
}

/// The first one that recognizes a command gets it.
const RUNNERS: [Runner; 14] = [
    nextest::RUNNER,
    cargo::RUNNER,
    go::RUNNER,
    maven::RUNNER,
    gradle::RUNNER,
    java::RUNNER,
    ctest::RUNNER,
    uv::RUNNER,
    tox::RUNNER,
    pytest::RUNNER,
    django::RUNNER,
    unittest::RUNNER,
    node::RUNNER,
    google_test::RUNNER,
];

pub(super) fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    host.find(&words[0])?;
    match RUNNERS.iter().find(|runner| (runner.recognizes)(words)) {
        Some(runner) => (runner.plan)(words, host),
        None => Ok(plain(words, host)),
    }
}

/// The plan that runs a command without any knowledge of its tests.
pub(super) fn plain(words: &[String], host: &HostEnvironment) -> Plan {
    Plan::new(vec![Process::of(words, host)], Reporting::Unknown)
}

/// The plan for the command that a wrapper has tried to start.
fn plan_of_recorded(recorded: Process, host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let mut inside = HostEnvironment { directory: recorded.directory, ..host.clone() };
    inside.variables.extend(recorded.variables.clone());
    let mut plan = plan(&recorded.words, &inside)?;
    plan.inherited = recorded.variables.into_iter().chain(plan.inherited).collect();
    Ok(plan)
}

/// Whether a command starts one of these programs.
fn starts(words: &[String], programs: &[&str]) -> bool {
    programs.contains(&file_name(&words[0]))
}

/// Whether any word is one of these programs, which a wrapper such as `poetry run` may start.
fn mentions(words: &[String], programs: &[&str]) -> bool {
    words.iter().any(|word| programs.contains(&file_name(word)))
}
