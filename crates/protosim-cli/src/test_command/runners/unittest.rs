//! `python -m unittest`: the plugin takes the place of that module, and calls it.

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_engine::run::RunnerVersion;
use protosim_workloads::suite::{NativeRunner, Reporting, pytest};

use super::Runner;
use crate::test_command::plan::{Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| position(words).is_some(), plan };

fn position(words: &[String]) -> Option<usize> {
    words.windows(2).position(|pair| pair == ["-m", "unittest"])
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let mut process = Process::of(words, host);
    let module = position(words).expect("it was recognized") + 1;
    "protosim_unittest".clone_into(&mut process.words[module]);
    process.runners.push(RunnerVersion::named("unittest"));
    // The plugins for Python are installed in the same directory.
    process.variables.extend(pytest::variables(&host.variables).remove_entry("PYTHONPATH"));
    let plan = Plan::new(vec![process], Reporting::Plugin).with_plugin(&protosim_plugins::UNITTEST);
    Ok(plan.with_native(NativeRunner::Unittest(words.to_vec())))
}
