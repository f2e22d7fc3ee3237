//! pytest, also through `python -m` or a wrapper: variables make it load the plugin.

use protosim_cluster::suite::RunnerVersion;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::{NativeRunner, Reporting, pytest};

use super::{Runner, mentions};
use crate::command::plan::{Plan, Process};

pub(super) const RUNNER: Runner =
    Runner { recognizes: |words| mentions(words, &["pytest", "pytest-3", "py.test"]), plan };

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let variables = pytest::variables(&host.variables);
    let runners = vec![RunnerVersion::named("pytest")];
    let process = Process { variables, runners, ..Process::of(words, host) };
    let plan = Plan::new(vec![process], Reporting::Plugin).with_plugin(&protosim_plugins::PYTEST);
    Ok(plan.with_native(NativeRunner::Pytest(words.to_vec())))
}
