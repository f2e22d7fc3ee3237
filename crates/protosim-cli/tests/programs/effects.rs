//! A pass says which faults hit work, and a search in which none did has no verdict.

use insta::assert_snapshot;

use crate::support::{Output, Project, exit};

const SWEEP: &str = "sweep --seeds 0..6 --jobs 1";

/// Sends a datagram to `db` every 200 ms, for about this many seconds.
fn sender(seconds: u32) -> String {
    let count = 5 * seconds + 1;
    format!("bash -c 'for ((i = {count}; i--;)); do echo >/dev/udp/db/9; sleep 0.2; done'")
}

/// An idle server `db`, further keys, and a suite.
fn project(keys: &str, suite: &str) -> Project {
    let file = format!(
        "workload.suite.duration = '2s'\nmachines.db.run = 'sleep inf'\n{keys}\n\
         workload.suite.command = \"{suite}\""
    );
    Project::new("cluster", &file)
}

/// The rows of a summary that say what was tested.
fn tested(output: &Output) -> String {
    let rows = output.text.lines().skip_while(|line| !line.starts_with("  faults"));
    rows.take_while(|line| !line.starts_with("  slowest")).collect::<Vec<_>>().join("\n")
}

#[test]
fn suite_without_traffic_has_no_verdict() {
    let project = project("faults.delay_percent = 50", "cp results junit.xml");
    let tests = r#"<testcase name="unit"/><testcase name="integration"><skipped/></testcase>"#;
    project.write("results", format!("<testsuite>{tests}</testsuite>"));
    let sweep = project.run(&format!("{SWEEP} --out first"));
    assert_snapshot!(tested(sweep.has(exit::UNKNOWN, &["UNKNOWN", "no fault had an effect"])));
    assert!(project.read("first/junit.xml").contains("no fault had an effect"));

    project.run("merge first").has(exit::UNKNOWN, &["never contacted a server"]);
    project.run("explore --seeds 0..1").has(exit::UNKNOWN, &["never contacted"]).lacks("PASS");
    project.run(&format!("{SWEEP} --profile calm")).exits(exit::OK);
}

#[test]
fn summary_separates_the_used_machine_from_the_unused_one() {
    let project = project("machines.unused.run = 'sleep inf'", &sender(2));
    let sweep = project.run("sweep --seeds 0..12 --jobs 1 --only-faults kill,disk,partition");
    let rows = [
        ", but not tested with disk\n",
        "db: tested with kill · not with disk\n",
        "unused: not tested with disk, kill\n",
        "db <-> clients: tested with partition\n",
    ];
    sweep.has(exit::OK, &rows).lacks("injected");
}

#[test]
fn background_traffic_counts_only_while_the_workload_looks() {
    let background = format!("machines.web.run = \"{}\"", sender(999));
    let cut = r#"{"at": "1s", "do": {"isolate": {"node": "web"}}, "for": "500ms"}"#;
    let run = |suite: &str| project(&background, suite).run_steps(cut, "");
    run(&sender(2)).has(exit::OK, &["db <-> web: partition"]);
    run(&sender(0)).has(exit::OK, &["no fault hit any work"]);
    run("sleep 2").has(exit::OK, &["no fault hit any work"]);
}

#[test]
fn slow_disk_hits_only_a_concurrent_sync() {
    let file = "machines.db.run = 'sleep 3; echo >f; sync f; exec sleep inf'";
    let project = Project::new("disk", file);
    let hang = |span| {
        let step =
            format!(r#"{{"at": "0s", "do": {{"hang-disk": {{"node": "db"}}}}, "for": "{span}"}}"#);
        project.run_steps(&step, "")
    };
    hang("1s").has(exit::OK, &["no fault hit any work"]);
    hang("3s").has(exit::OK, &["db: disk"]);
}

#[test]
fn search_of_schedules_needs_no_server() {
    let sweep = |suite| project("", suite).run(&format!("{SWEEP} --only-faults delay"));
    sweep("ls & ls; wait")
        .has(exit::OK, &["schedules      changed in", "clients: tested with delay"]);
    sweep("ls").has(exit::OK, &["schedules      only one"]);
}

#[test]
fn hints_lead_to_a_test_of_one_command() {
    project("", "echo new >f").run(SWEEP).has(exit::UNKNOWN, &["To crash one command"]);

    let file = "machines.m = { setup = 'echo old >f', run = 'echo new >f; exec sleep inf' }";
    let project = Project::new("server", file);
    let explore = "explore --durability --seeds 0..1 --max-failures 1 --jobs 1";
    project.run(explore).has(exit::BAD_INPUT, &["protosim crash -- COMMAND"]);
    project.edit_config("echo new", "test -s f || exit 1; sleep 2; echo new");
    project.run(explore).has(exit::CRASH, &["power loss", "exits with code 1"]);
}
