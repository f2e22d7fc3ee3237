//! The test runners that need no build: pytest and `node --test`.

use protosim_config::HostEnvironment;
use protosim_workloads::suite::Reporting;

use super::plan::{GUEST_DIRECTORY, Plan, Process};

const PYTEST_MODULE: &str = "protosim_pytest";
const PYTEST_PLUGIN: &str = include_str!("../../plugins/protosim_pytest.py");
const NODE_PLUGIN: &str = include_str!("../../plugins/pause.cjs");

/// Adds the plugin through variables, which also reach pytest behind a wrapper.
pub(super) fn pytest(mut process: Process, host: &HostEnvironment) -> Plan {
    for (name, separator, item) in
        [("PYTHONPATH", ':', GUEST_DIRECTORY), ("PYTEST_PLUGINS", ',', PYTEST_MODULE)]
    {
        let value = match host.variables.get(name) {
            Some(list) if !list.is_empty() => format!("{list}{separator}{item}"),
            Some(_) | None => item.to_owned(),
        };
        process.variables.insert(name.to_owned(), value);
    }
    let mut plan = Plan::new(vec![process], Reporting::Plugin);
    plan.files.push((format!("{GUEST_DIRECTORY}/{PYTEST_MODULE}.py"), PYTEST_PLUGIN.to_owned()));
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
