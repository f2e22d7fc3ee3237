//! The job test that names only a service, a worker and a function, and the commands that help to
//! write it: `init jobs` and `doctor`.

use serde_json::json;

use crate::support::{CALM, Project, exit};

/// A scenario in which the second of three jobs raises an error.
const JOB_ERROR: &str = r#"{"format": 1, "workload": {"requests": 3}, "steps": [{
    "on": {"moment": "event", "kind": "JobStarted", "nth": 2},
    "do": {"fail-job": {"node": "subject", "how": "error"}}, "for": "60ms"}]}"#;

fn project(worker: &str, file: &str, keys: &str) -> Project {
    let config = format!(
        "services = ['redis']\n[workload.jobs]\nworker = '{worker} {file}'\n\
         submit = '{file}:submit'\nwithin = '10s'\nrequests = 3\n{keys}"
    );
    let project = Project::new("queue", &config);
    project.write("app.py", include_str!("short_queue.py"));
    project.write("app.cjs", include_str!("short_queue.cjs"));
    project.write("error.json", JOB_ERROR);
    project
}

#[test_kind::needs(redis)]
fn failed_job_may_be_lost_only_after_its_retries() {
    let project = project("python3", "app.py", "");
    project.run("run error.json").has(exit::OK, &["after its last attempt had failed"]);
    project.append_config("retries = 1");
    project.run("run error.json").has(exit::SAFETY, &["no-lost-jobs", "protosim makes job"]);
}

#[test_kind::needs(redis, npm)]
fn job_in_node_fails_in_the_same_way() {
    let project = project("node", "app.cjs", "retries = 1");
    project.run(CALM).exits(exit::OK);
    project.run("run error.json").has(exit::SAFETY, &["no-lost-jobs", "protosim makes job"]);
}

#[test_kind::needs(redis)]
fn error_of_the_submit_function_has_its_frames() {
    let project = project("python3", "app.py", "");
    // Only the first call succeeds, which warms the client up during the boot.
    let once = "tickets = [1]\ndef submit(job):\n    tickets.pop()";
    project.write("app.py", project.read("app.py").replace("def submit(job):", once));
    project
        .run(CALM)
        .has(exit::NO_PROGRESS, &["IndexError", "at submit (", "app.py:17)"])
        .lacks("concurrent/futures");
}

#[test_kind::needs(redis)]
fn id_that_is_declared_unique_is_submitted_again() {
    // With outages, this queue would also lose jobs.
    let project = project("python3", "app.py", "unique = true\n[faults]\nkinds = ['job']");
    project
        .run("sweep --seeds 0..8 --max-failures 1 --jobs 1 --shrink-limit 0s")
        .has(exit::SAFETY, &["no-duplicate-jobs", "`unique` says that it must run only once"]);
}

#[test_kind::needs(redis)]
fn connection_to_a_service_on_localhost_is_half_open_only_if_that_service_has_lost_it() {
    let project = project("python3", "app.py", "");
    let failover = r#"{"format": 1, "workload": {"requests": 0},
        "steps": [{"at": "1s", "do": {"outage": {"node": "redis", "silent": true}}, "for": "1s"}]}"#;
    project.write("failover.json", failover);
    project.run("run failover.json").has(exit::NO_PROGRESS, &["half-open", "for redis:6379"]);

    project.write("app.py", project.read("app.py").replace("RPUSH jobs", "RPUSH elsewhere"));
    project.run(CALM).has(exit::NO_PROGRESS, &["jobs-complete"]).lacks("half-open");
}

#[test_kind::needs(redis)]
fn test_from_a_procfile_passes_the_doctor() {
    let project = Project::empty("procfile");
    project.write("app.py", include_str!("short_queue.py"));
    project.write("requirements.txt", "redis==5.0");
    project.write("Procfile", "worker: python3 app.py");
    project.run("init").has(exit::OK, &["services = [\"redis\"]", "app.py:submit"]);
    project.append_config("[faults]\nkinds = ['job']");
    project
        .run("doctor")
        .has(exit::OK, &["Timeline of job 7700001", "(`retries = 0`)", "Not injected: kill"]);
}

#[test]
fn boot_that_fails_names_the_hidden_file_and_ends_the_sweep() {
    let outside = Project::empty("outside");
    outside.write("settings", "");
    let path = outside.shell("pwd").text.trim().to_owned() + "/settings";
    let config = "[machines.app]\nsetup = 'sh {dir}/setup'\nrun = 'sleep 1000'";
    let project = Project::new("project", config);
    project.write("setup", format!("cat {path}"));
    assert_eq!(project.run("doctor --format json").record()["hidden_files"], json!([path]));
    let sweep = project.run("sweep --seeds 0..50 --jobs 1 --format json").record();
    assert_eq!(sweep["seeds"], 1);
}

#[test]
fn mistake_in_the_file_is_a_record_too() {
    let output = Project::new("project", "servises = []").run("doctor --format json");
    assert_eq!(output.exits(exit::BAD_INPUT).record()["kind"], "error");
}
