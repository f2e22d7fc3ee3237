//! The environment variables for troubleshooting the simulator.

use std::path::Path;

use insta::assert_snapshot;

use crate::support::{CALM, Project, exit};

const CONFIG: &str = "[machines.db]\nrun = 'sleep 1000'\n[checks.up]\ncommand = 'true'";

#[test]
fn in_process_switch_is_logged_and_changes_no_run() {
    const WORKER_STAYS: &str = "a worker stays on its thread";
    let project = Project::new("switch", CONFIG);
    let arguments = format!("{CALM} --format json");
    let variables = [("PROTOSIM_LOG", Path::new("debug")), ("PROTOSIM_IN_PROCESS", Path::new("0"))];

    let usual = project.run_with(&[("PROTOSIM_IN_PROCESS", Path::new("1"))], &arguments);
    let switched = project.run_with(&variables, &arguments);

    usual.exits(exit::OK).lacks("DEBUG");
    switched.has(exit::OK, &["disabled by PROTOSIM_IN_PROCESS=0", WORKER_STAYS, "boot cache"]);
    assert_eq!(usual.trace_hash(), switched.trace_hash());
}

#[test]
fn invalid_value_names_the_valid_ones() {
    let project = Project::new("invalid", CONFIG);
    let error = |name| {
        project.run_with(&[(name, Path::new("yes"))], CALM).exits(exit::BAD_INPUT).text.clone()
    };

    assert_snapshot!(error("PROTOSIM_LOG"), @r"
    error: PROTOSIM_LOG has the invalid value `yes`
    hint: use `debug`, or select a module, as in `protosim_linux=debug`
    ");
    assert_snapshot!(error("PROTOSIM_IN_PROCESS"), @r"
    error: PROTOSIM_IN_PROCESS has the invalid value `yes`
    hint: use `0` to turn in-process system calls off, or `1`
    ");
}
