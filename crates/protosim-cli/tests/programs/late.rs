//! A program that only waits for a timer of its kernel is late, and neither wrong nor stuck.

use serde_json::{Value, json};

use crate::jobs::queue;
use crate::support::{Project, exit};
use crate::templates::{run, store};

const PROGRAM: &str = "python3 -IS {dir}/late.py";

/// It leaves the peers of `gate` with half-open connections.
fn power_loss() -> Value {
    json!({"at": "1s", "do": {"power-loss": {"node": "gate"}}, "for": "10ms"})
}

#[test]
fn replica_that_waits_for_its_keepalive_is_late_unless_it_stays_different() {
    let replicate = |arguments: &str| {
        let machines = format!(
            "gate = {{ run = '{PROGRAM} gate', ready.port = 7000 }}\n\
             copy = {{ run = '{PROGRAM} replica {arguments}', ready.port = 7000, after = ['gate'] }}"
        );
        let project = store("late", "", &machines, "servers = ['db', 'copy']");
        project.write("late.py", include_str!("late.py"));
        run(&project, &[&["set seq000 a"]], &[power_loss()], None)
    };
    let parts = ["copy catches up, but late by", "because of a half-open connection", "`recovery`"];
    replicate("90").has(exit::NO_PROGRESS, &parts).lacks("replicas-converge");
    replicate("90 wrong").has(exit::SAFETY, &["replicas-converge"]);
}

#[test]
fn client_is_late_if_its_keepalive_is_near_and_otherwise_stuck() {
    let wait = |keepalive: u32| {
        let file = format!(
            "machines.gate = {{ run = '{PROGRAM} gate', ready.port = 7000 }}\n\
             [workload.suite]\ncommand = '{PROGRAM} client {keepalive}'\nwithin = '20s'"
        );
        let project = Project::new("late", &file);
        project.write("late.py", include_str!("late.py"));
        project.run_steps(&power_loss().to_string(), "")
    };
    wait(90).has(exit::NO_PROGRESS, &["recovers-in-time", "The clients finish, but late by"]);
    wait(7200)
        .has(exit::NO_PROGRESS, &["requests-answered", "has not waited for the TCP keepalive"]);
}

#[test]
fn jobs_are_late_if_they_only_wait_for_a_keepalive() {
    let work = |condition: &str| {
        let project = queue("late", "echo $id >>done", "");
        project.edit_config("within = '1m'", "within = '10s'");
        // `done` does the work, but only while the machine `db` serves.
        let db = format!("{PROGRAM} client 30; {condition} && exec {PROGRAM} gate; sleep inf");
        project.edit_config(
            "machines.unused.run = 'sleep 100000'",
            &format!(
                "machines.gate = {{ run = '{PROGRAM} gate', ready.port = 7000 }}\n\
                 machines.db = {{ run = '{db}', after = ['gate'] }}"
            ),
        );
        project.write("late.py", include_str!("late.py"));
        let is_down = "bash -c ': </dev/tcp/db/7000' || exec cat done";
        project.write("done", format!("{is_down}; {}", project.read("done")));
        let scenario = json!({"format": 1, "workload": {"requests": 2}, "steps": [power_loss()]});
        project.write("steps.json", scenario.to_string());
        project.run("run steps.json")
    };
    let parts = ["The workers finish their jobs, but late by", "because of a half-open connection"];
    work("true").has(exit::NO_PROGRESS, &parts).lacks("jobs-complete");
    work("false").has(exit::NO_PROGRESS, &["jobs-complete"]).lacks("late by");
}
