//! An existing test suite as the workload.

use insta::assert_snapshot;

use crate::support::{CALM, Project, exit};

const IDLE: &str = "\n  app: {<<: *sh, command: [sleep 999]}";

/// The configuration of a suite with these keys, and with the faults that `init` chooses for one.
fn suite(keys: &str) -> String {
    format!("[faults]\nmix = 'application'\ndelay_percent = 15\n[workload.suite]\n{keys}")
}

/// A project without containers, whose suite is this command.
fn beside_idle_machine(command: &str) -> Project {
    let suite = suite(&format!("command = '{command}'"));
    Project::new("idle", &format!("machines.idle.run = 'sleep 999'\n{suite}"))
}

#[test]
fn each_test_has_its_own_result() {
    let project = Project::compose(IDLE, &suite("command = 'cp results junit.xml'"));
    let passing = r#"<testcase name="a"/><testcase name="b"><skipped/></testcase>"#;
    // Only the files that the suite writes count.
    project.write("stale.xml", r#"<testcase name="old"><failure/></testcase>"#);
    project.write("results", format!("<testsuite>{passing}</testsuite>"));
    assert_snapshot!("report_of_passing_tests", project.run(CALM).exits(exit::OK).redacted());

    let failing = r#"<testcase classname="k" name="c"><failure>1 &lt; 0</failure></testcase>
        <testcase name="d"><error message="broken"/></testcase>"#;
    project.write("results", format!("<testsuite>{passing}{failing}</testsuite>"));
    assert_snapshot!("report_of_failing_tests", project.run(CALM).exits(exit::SAFETY).redacted());
    let record = project.run(&format!("{CALM} --format json")).record();
    assert!(record["further"].to_string().contains("broken"), "{record}");

    // The suite runs in a copy of the directory.
    assert!(!project.directory.join("junit.xml").exists());
}

#[test]
fn failure_behind_a_successful_exit_has_no_verdict_unless_the_test_passes_later() {
    let project = beside_idle_machine("cat output");
    project.write("output", "--- FAIL: TestPool (0.00s)\n");
    project.run(CALM).has(exit::UNKNOWN, &["`TestPool` failed, but the command exited with 0"]);

    project.write("output", "--- FAIL: TestPool (0.00s)\n--- PASS: TestPool (0.00s)\n");
    project.run(CALM).exits(exit::OK);
}

#[test]
fn regressions_beside_the_configuration_are_replayed_from_another_directory() {
    let project = Project::empty("parent");
    project.write(
        "a/protosim.toml",
        "machines.idle.run = 'sleep 999'\nworkload.suite.command = 'true'",
    );
    project.write("a/regressions/one.json", r#"{"format": 1, "steps": []}"#);
    project
        .run("sweep --config a/protosim.toml --seeds 0..1 --profile calm --jobs 1")
        .has(exit::OK, &["1 replayed"]);
}

#[test]
fn service_can_be_the_suite_and_its_failure_records_the_image() {
    let services =
        format!("{IDLE}\n  tests: {{<<: *sh, command: [echo /seed/*; exit 4], profiles: [t]}}");
    let project = Project::compose(&services, &suite("service = 'tests'"));
    project
        .run("sweep --shrink-limit 0s --jobs 1")
        .has(exit::SAFETY, &["on c0 exits with code 4", "/seed/a"]);
    project
        .shell("grep -r $(ls target/cache/*/images | cut -d. -f1) target/protosim")
        .has(exit::OK, &["the image of app"]);
}

#[test]
fn suite_that_outlasts_its_faults_has_a_caveat() {
    let project = beside_idle_machine("sleep 200");
    project.run("run --seed 0 --only-faults kill").has(exit::OK, &["set `duration`"]);
    project.run("run --seed 0 --only-faults delay").exits(exit::OK).lacks("set `duration`");
}

#[test]
fn suite_without_machines_is_searched_for_flaky_tests() {
    let project = Project::new("alone", "workload.suite.command = 'sh test'");
    project.write("test", "cp test copy & sleep 0.005; cmp test copy");
    project.run("sweep --seeds 0..10 --profile calm --jobs 1").exits(exit::OK);
    project.run("sweep --shrink-limit 0s --jobs 1").has(exit::SAFETY, &["cmp: "]);
    project.run("replay latest").has(exit::SAFETY, &["as recorded"]);
}

#[test_kind::needs(redis)]
fn suite_reaches_published_ports_and_injects_faults() {
    let services = "
  db: {<<: *sh, command: [sleep 2; exec redis-server --protected-mode no], ports: ['7000:6379']}";
    let project = Project::compose(services, &suite("command = 'sh test'"));
    project.build_image("programs sh sleep redis-server; layer; commit");
    project.write(
        "test",
        "count() { echo $1: $(timeout 1 redis-cli -h ${2-localhost} -p 7000 incr n 2>&1); }
        order() { curl -sS -d '' $PROTOSIM_URL/$1; }
        count first; count second ::1
        order terminate/db; count stopped; order heal; count saved
        order kill/db; sleep 30; count killed; order heal; count lost
        order isolate/db?for=5s; count isolated; sleep 5; count back
        order kill/web; order explode/db",
    );
    project.run_calm_with_logs().has_in_order(&[
        "first: 1",
        "second: 2",
        "stopped: Could not connect",
        "saved: 3",
        "killed: Could not connect",
        "lost: 3",
        "isolated:\n",
        "back: 4",
        "no machine `web`",
        "expected /heal",
    ]);
}

#[test]
fn suite_is_never_swallowed_by_an_entrypoint() {
    let services = format!("{IDLE}\n  deaf: {{<<: *sh, entrypoint: [sh, -c, 'true']}}");
    let run = |service: &str, command: &str| {
        let settings = suite(&format!("service = '{service}'\ncommand = '{command}'"));
        Project::compose(&services, &settings).run_calm_with_logs()
    };
    run("app", "true; exit 4").has(exit::SAFETY, &["exits with code 4"]);
    run("app", "exit 5").has(exit::SAFETY, &["exits with code 5"]);
    run("deaf", "false").has(exit::BAD_INPUT, &["would ignore this command"]);
}

#[test]
fn suite_that_tests_nothing_is_no_plain_pass() {
    Project::compose(IDLE, "").run_calm_with_logs().has(exit::OK, &["there is no workload"]);
    let project = Project::compose(IDLE, &suite("command = 'sh test'"));
    let run = |tests: &str, then: &str| {
        project.write("test", format!("echo '<testsuite>{tests}</testsuite>' >junit.xml; {then}"));
        project.run_calm_with_logs()
    };
    run("", "").has(exit::UNKNOWN, &["no test ran"]);
    run("<testcase><skipped/></testcase>", "").has(exit::UNKNOWN, &["no test ran"]);
    run("<testcase><skipped/></testcase><error/>", "").has(exit::SAFETY, &["outside all tests"]);
    run("<testcase><failure/></testcase>", "missing-runner").has(exit::SAFETY, &["code 127"]);
}
