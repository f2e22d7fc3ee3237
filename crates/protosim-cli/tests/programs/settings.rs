//! The choices of a seed apart from plain faults: parameters, administrative commands, and the
//! system calls at which threads stall. Also the final reads of the model workload, and its
//! reports.

use insta::assert_snapshot;

use crate::support::{Project, exit};

#[test]
fn seed_draws_settings_and_the_shrinker_keeps_those_that_matter() {
    let project = Project::new(
        "drawn",
        "seeds_per_boot = 1\nfaults.kinds = []\n\
         [parameters]\ncache = [100, 1]\nmode = ['a', 'b', 'c']\n\
         [machines.db]\nrun = 'sleep 1000'\n\
         [checks.cache]\ncommand = 'test {cache}{mode} = 100{mode}'",
    );
    project.run("run --seed 0").exits(exit::OK);
    project.run("sweep --seeds 0..12 --jobs 1").has(exit::SAFETY, &["Settings: cache=1, mode=a"]);
    project.run("replay latest").has(exit::SAFETY, &["Settings: cache=1, mode=a"]);
    project.run("replay latest --set cache=100").has(exit::REPLAY_DIFFERS, &["PASS"]);
    let hashes = project.run("hashes --seeds 0..8");
    assert_eq!(hashes.exits(exit::OK).text, project.run("hashes --seeds 0..8 --cold").text);
}

#[test]
fn seed_schedules_operators_and_the_shrinker_keeps_those_that_matter() {
    let project = Project::new(
        "operators",
        "faults.kinds = []\nforbid = ['backup of nothing']\n[machines.db]\nrun = 'sleep 1000'\n\
         [workload.model]\nclient = 'sh {dir}/client'\ntype = 'watch'\noperations = ['delete']\n\
         clients = 1\nrequests = 30\nadmin = ['flush', 'compact',\n\
         { name = 'backup', script = 'test ! -e flushed || echo backup of nothing' }]",
    );
    project.write(
        "client",
        r#"while read line; do
            case $line in *flush*) : > flushed;; esac
            echo '{"outcome": "ok"}'
        done"#,
    );
    let steps = r#"{"at": "1ms", "do": {"request": {"from": "c0", "operation": "script backup"}}}"#;
    project.run_steps(steps, "--trace grid").has(exit::OK, &["exits with code 0", "receives ok"]);
    project
        .run("sweep --seeds 0..40 --max-failures 1 --jobs 1")
        .has(exit::SAFETY, &["and 2 requests"]);
    project
        .run("replay latest --trace grid")
        .has(exit::SAFETY, &["command flush", "script backup"]);
}

#[test]
fn stall_holds_each_visit_of_a_rare_place_and_few_of_a_common_one() {
    let script = "sleep 1.5; cd /tmp; for n in $(seq 100); do umask 22; done; exec sleep 1000";
    let project = Project::new("places", &format!("[machines.db]\nrun = '{script}'"));
    let step = |group| {
        let stall = format!(r#"{{"node": "db", "span": "1us", "places": {group}}}"#);
        format!(r#"{{"at": "1ms", "do": {{"stall": {stall}}}}}"#)
    };
    let steps = (0..16).map(step).collect::<Vec<_>>().join(", ");
    let output = project.run_steps(&steps, "--trace grid");
    let holds = output.has(exit::OK, &["before `chdir`"]).text.matches("before `umask`").count();
    assert!((4..100).contains(&holds), "{holds}");
}

/// Two machine groups, and a client that has this answer to the reads of the second.
fn with_second_answer(name: &str, answer: &str) -> Project {
    let project = Project::new(
        name,
        "[machines.a]\nrun = 'sleep 1000'\n[machines.b]\nrun = 'sleep 1000'\n\
         [workload.model]\nclient = 'sh {dir}/client'\ntype = 'register'\nclients = 1",
    );
    let cases = format!(r#"*'"server":"b"'*) echo '{answer}';; *) echo '{{"outcome": "ok"}}';;"#);
    project.write("client", format!("while read line; do case $line in {cases} esac; done"));
    project.write("idle.json", r#"{"format": 1, "workload": {"requests": 0}, "steps": []}"#);
    project
}

#[test]
fn final_reads_ask_each_server() {
    let run = |name, answer| with_second_answer(name, answer).run("run idle.json");
    let equal = run("equal", r#"{"outcome": "ok"}"#);
    assert_snapshot!(
        "report_of_a_model_that_holds",
        equal.exits(exit::OK).lacks("caveats").redacted()
    );

    let diverged = run("diverged", r#"{"outcome": "ok", "value": 7}"#);
    diverged.has(exit::BAD_HISTORY, &["sends read k0 to b"]);
    assert_snapshot!("report_of_a_violated_model", diverged.redacted());

    run("silent", r#"{"outcome": "fail"}"#).has(exit::OK, &["never answered a request"]);
}

#[test]
fn standbys_may_hold_the_final_reads() {
    let project = Project::new(
        "standbys",
        "[machines.a]\ncount = 5\nrun = 'sleep 1000'\n\
         [workload.model]\nclient = 'sh {dir}/client'\ntype = 'register'\nclients = 1",
    );
    let case = r#"*'"server":"a-0"'*) echo '{"outcome": "ok"}';;"#;
    project.write("client", format!("while read line; do case $line in {case} esac; done"));
    project.write("idle.json", r#"{"format": 1, "workload": {"requests": 0}, "steps": []}"#);
    project.run("run idle.json").exits(exit::OK);
}
