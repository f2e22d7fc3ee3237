//! `[checks.NAME]`: commands that must exit with 0 and print nothing. Each runs in a fork of the
//! run.

use insta::assert_snapshot;

use crate::support::{CALM, Project, exit};

/// A machine that has the file `dirty` from its third to its sixth second, and `late` after a
/// minute.
fn checked(name: &str, check: &str) -> Project {
    let run = "sleep 3; touch dirty; sleep 3; rm dirty; sleep 54; touch late; sleep 9999";
    Project::new(name, &format!("machines.db.run = '{run}'\n[checks.clean]\n{check}"))
}

const PRINTS_DIRTY: &str = "command = 'find . -name dirty'";

#[test]
fn check_holds_at_the_end_or_always() {
    checked("end", PRINTS_DIRTY).run(CALM).exits(exit::OK);

    let always = checked("always", &format!("{PRINTS_DIRTY}\nholds = 'always'")).run(CALM);
    assert_snapshot!(always.exits(exit::SAFETY).redacted());
}

#[test]
fn check_does_not_change_the_run() {
    let hash = |check| checked("same", check).run(&format!("{CALM} --format json")).trace_hash();
    assert_eq!(hash("command = 'rm -f dirty'\nholds = 'always'"), hash(PRINTS_DIRTY));
}

#[test]
fn check_is_retried_for_as_long_as_within_allows() {
    let late = "command = 'test -e late || echo not yet'";
    checked("soon", &format!("{late}\nwithin = '2m'")).run(CALM).exits(exit::OK);
    checked("slow", &format!("{late}\nwithin = '20s'"))
        .run(CALM)
        .has(exit::NO_PROGRESS, &["After 20s", "not yet"]);

    let always = "command = 'test ! -e dirty'\nholds = 'always'";
    checked("patient", &format!("{always}\nwithin = '5s'")).run(CALM).exits(exit::OK);
    checked("impatient", &format!("{always}\nwithin = '1s'"))
        .run(CALM)
        .has(exit::NO_PROGRESS, &["`clean`"]);
}

#[test]
fn failing_command_is_reported_with_its_stderr() {
    checked("broken", "command = 'cat nothing'")
        .run(CALM)
        .has(exit::SAFETY, &["`clean`", "cat: nothing"]);
}

/// A retry would pass once the file is gone, and so hide the violation.
#[test]
fn bad_exit_code_fails_at_once_if_all_machines_are_ready() {
    let config = "
        machines.bank.run = 'sleep 3; touch overdrawn; sleep 20; rm overdrawn; exec sleep 9999'
        workload.suite.command = 'sleep 30'

        [checks.never-overdrawn]
        command = 'test ! -e /data/overdrawn'
        holds = 'always'
        on = 'bank'";
    assert_snapshot!(Project::new("bank", config).run(CALM).exits(exit::SAFETY).redacted());
}

#[test]
fn bad_exit_code_is_retried_while_a_machine_restarts() {
    let config = "
        machines.db.run = 'rm -f up; echo starting; sleep 3; touch up; echo serving; sleep 999'
        machines.db.ready.log = 'serving'
        workload.suite = { command = 'sleep 9', warmup = '4s' }
        checks.up = { command = 'test -e up', holds = 'always', on = 'db' }";
    let project = Project::new("restart", config);
    let kill = r#"{"at": "1s", "do": {"kill": {"node": "db"}}, "for": "1s"}"#;
    project.run_steps(kill, "").exits(exit::OK);

    // The check does meet the restart: it fails if the machine claims to be ready too early.
    project.edit_config("'serving'", "'starting'");
    project.run_steps("", "").exits(exit::OK);
    project.run_steps(kill, "").has(exit::SAFETY, &["`up`"]);
}

/// The restart takes longer than `within`, and the check passes one second after it.
#[test]
fn slow_restart_does_not_use_up_the_time_for_retries() {
    let config = "
        machines.db.run = 'rm -f up; sleep 3; echo serving; sleep 1; touch up; sleep 999'
        machines.db.ready.log = 'serving'
        workload.suite = { command = 'sleep 9', warmup = '4s' }
        checks.up = { command = 'test -e up', holds = 'always', on = 'db', within = '2s' }";
    let kill = r#"{"at": "1s", "do": {"kill": {"node": "db"}}, "for": "1s"}"#;
    Project::new("slow-restart", config).run_steps(kill, "").exits(exit::OK);
}
