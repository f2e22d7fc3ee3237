//! The test runners that need no build: pytest and `node --test`.

use protosim_config::HostEnvironment;
use protosim_workloads::suite::{Reporting, pytest};

use super::plan::{GUEST_DIRECTORY, Plan, Process};

const NODE_PLUGIN: &str = include_str!("../../plugins/pause.cjs");

/// Adds the plugin.
pub(super) fn pytest(mut process: Process, host: &HostEnvironment) -> Plan {
    process.variables.extend(pytest::variables(&host.variables));
    let mut plan = Plan::new(vec![process], Reporting::Plugin);
    plan.files.push(pytest::file());
    plan
}

/// Replaces the reporters by that for the Test Anything Protocol, and adds the plugin.
pub(super) fn node(mut process: Process) -> Plan {
    let words = &mut process.words;
    while let Some(index) = words.iter().position(|word| word.starts_with("--test-reporter")) {
        let has_value = words.remove(index).contains('=');
        if !has_value && index < words.len() {
            words.remove(index);
        }
    }
    words.insert(1, "--test-reporter=tap".to_owned());
    // The plugin needs a process for each file, and access to the simulator's files.
    if words.iter().any(|word| word.contains("test-isolation") || word.ends_with("-permission")) {
        return Plan::new(vec![process], Reporting::Output);
    }

    let plugin = format!("{GUEST_DIRECTORY}/pause.cjs");
    words.insert(1, format!("--require={plugin}"));
    let files = vec![(plugin, NODE_PLUGIN.to_owned())];
    Plan { files, pauses: true, ..Plan::new(vec![process], Reporting::Output) }
}
