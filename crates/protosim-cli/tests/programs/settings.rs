//! What the seed draws apart from plain faults: settings, operators, and places to hold threads at.

use crate::Project;

#[test]
fn seed_draws_settings_and_the_shrinker_keeps_those_that_matter() {
    let project = Project::new(
        "drawn",
        "seeds_per_boot = 1\nfaults = []\n[parameters]\ncache = [100, 1]\nmode = ['a', 'b', 'c']\n\
         [machines.db]\nrun = 'sleep 1000'\ncheck = 'test {cache}{mode} = 100{mode}'",
    );
    project.run("run --seed 0").has(0, &[]);
    project.run("sweep --seeds 0..12 --jobs 1").has(10, &["Settings: cache=1, mode=a"]);
    project.run("replay latest").has(10, &["Settings: cache=1, mode=a"]);
    project.run("replay latest --set cache=100").has(30, &["PASS"]);
    let hashes = project.run("hashes --seeds 0..8");
    assert_eq!(hashes.has(0, &[]).1, project.run("hashes --seeds 0..8 --cold").1);
}

#[test]
fn seed_schedules_operators_and_the_shrinker_keeps_those_that_matter() {
    let project = Project::new(
        "operators",
        "faults = []\nforbid = ['backup of nothing']\n[machines.db]\nrun = 'sleep 1000'\n\
         [workload]\nclient = 'sh {dir}/client'\nmodel = 'watch'\noperations = ['delete']\n\
         clients = 1\nrequests = 30\ncommands = ['flush', 'compact']\n\
         scripts = { backup = 'test ! -e flushed || echo backup of nothing' }",
    );
    project.write(
        "client",
        r#"while read line; do
            case $line in *flush*) : > flushed;; esac
            echo '{"outcome": "ok"}'
        done"#,
    );
    let steps = r#"{"at": "1ms", "do": {"request": {"from": "c0", "operation": "script backup"}}}"#;
    project.run_steps(steps, "--trace grid").has(0, &["exits with code 0", "receives ok"]);
    project.run("sweep --seeds 0..40 --max-failures 1 --jobs 1").has(10, &["and 2 requests"]);
    project.run("replay latest --trace grid").has(10, &["command flush", "script backup"]);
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
    let done = project.run_steps(&steps, "--trace grid");
    let holds = done.has(0, &["before `chdir`"]).1.matches("before `umask`").count();
    assert!((4..100).contains(&holds), "{holds}");
}

/// Two kinds of machines, and a client that has this answer to the reads of the second.
fn with_second_answer(name: &str, answer: &str) -> Project {
    let project = Project::new(
        name,
        "[machines.a]\nrun = 'sleep 1000'\n[machines.b]\nrun = 'sleep 1000'\n\
         [workload]\nclient = 'sh {dir}/client'\nmodel = 'register'\nclients = 1",
    );
    let cases = format!(r#"*'"server":"b"'*) echo '{answer}';; *) echo '{{"outcome": "ok"}}';;"#);
    project.write("client", format!("while read line; do case $line in {cases} esac; done"));
    project.write("idle.json", r#"{"format": 1, "workload": {"requests": 0}, "steps": []}"#);
    project
}

#[test]
fn final_reads_ask_each_server() {
    let run = |name, answer| with_second_answer(name, answer).run("run idle.json");
    assert!(!run("equal", r#"{"outcome": "ok"}"#).has(0, &[]).1.contains("caveats"));
    run("diverged", r#"{"outcome": "ok", "value": 7}"#).has(11, &["sends read k0 to b"]);
    run("silent", r#"{"outcome": "fail"}"#).has(0, &["has answered no request"]);
}

#[test]
fn standbys_may_hold_the_final_reads() {
    let project = Project::new(
        "standbys",
        "[machines.a]\ncount = 5\nrun = 'sleep 1000'\n\
         [workload]\nclient = 'sh {dir}/client'\nmodel = 'register'\nclients = 1",
    );
    let case = r#"*'"server":"a-0"'*) echo '{"outcome": "ok"}';;"#;
    project.write("client", format!("while read line; do case $line in {case} esac; done"));
    project.write("idle.json", r#"{"format": 1, "workload": {"requests": 0}, "steps": []}"#);
    project.run("run idle.json").has(0, &[]);
}
