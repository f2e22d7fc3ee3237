//! Several workloads in one test. Each has its own clients, and each can fail the run.

use insta::assert_snapshot;

use crate::jobs::queue;
use crate::support::{CALM, Project, exit};

/// Shell commands that handle the job `$id`.
const DOES_EACH_JOB: &str = "echo $id >>done";
const LOSES_A_JOB: &str = "[ $id = 7700002 ] || echo $id >>done";

fn jobs_and_suite(work: &str, suite: &str) -> Project {
    queue("both", work, &format!("[workload.suite]\ncommand = '{suite}'"))
}

#[test]
fn suite_and_jobs_pass_together() {
    let project = jobs_and_suite(DOES_EACH_JOB, "sleep 2");
    assert_snapshot!(project.run(CALM).exits(exit::OK).redacted());
    // These clients contact no server, so no fault can reach them.
    project.run("sweep --seeds 0..4 --jobs 1").has(exit::UNKNOWN, &["4 passed"]);
}

#[test]
fn lost_job_beside_a_suite_is_found_and_shrunk() {
    let project = jobs_and_suite(LOSES_A_JOB, "sleep 2");
    let sweep = project.run("sweep --jobs 1 --profile calm --requests 4");
    sweep.has(exit::SAFETY, &["no-lost-jobs", "Job 7700002", "Shrunk from"]);
    project.run("replay latest --exact").has(exit::SAFETY, &["no-lost-jobs", "as recorded"]);
}

/// The suite fails long after the last job is done, so the run must wait for it.
#[test]
fn failing_suite_beside_jobs_is_found_and_shrunk() {
    let project = jobs_and_suite(DOES_EACH_JOB, "sleep 100; exit 4");
    let parts = ["suite-passes", "on c1 exits with code 4", "0 faults in "];
    project.run("sweep --jobs 1 --requests 4").has(exit::SAFETY, &parts);
    project.run("replay latest --exact").has(exit::SAFETY, &["suite-passes", "as recorded"]);
}

#[test]
fn suite_runs_beside_a_model() {
    let config = r#"
        machines.db.run = 'sleep 9999'
        parameters = { step = 1, code = 0 }
        workload.suite.command = 'sleep 1; exit {code}'

        [workload.model]
        type = 'unique-ids'
        clients = 1
        client = """while read line; do echo '{"outcome": "ok", "value":' $((n += {step})) }; done"""
    "#;
    let project = Project::new("both", config);
    assert_snapshot!(project.run(CALM).exits(exit::OK).redacted());
    project.run(&format!("{CALM} --set step=0")).has(exit::BAD_HISTORY, &["both got"]);
    project.run(&format!("{CALM} --set code=4")).has(exit::SAFETY, &["on c1 exits with code 4"]);
}

#[test]
fn impossible_combinations_are_refused() {
    let model = "workload.model = { type = 'set', client = 'sh' }";
    let jobs = "workload.jobs = { submit = 'true {id}', done = 'true' }";
    let store = "workload.store = { templates.all = 'true {id}', dump.all = 'true' }";
    let mistakes: &[&str] = &[
        &format!("{model}\n{jobs}"),
        &format!("{store}\n{model}"),
        &format!("{store}\n{jobs}"),
        &format!("{store}\nworkload.suite.command = 'true'"),
        &format!("{store}\nfaults.mix = 'application'"),
        "[workload.antithesis]",
        "[workload.suite]",
    ];
    let prefix = "machines.db.run = 'sleep 9999'";
    assert_snapshot!(Project::empty("mistakes").config_errors(prefix, mistakes));
}
