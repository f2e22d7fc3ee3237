//! An existing test suite as the workload. The ignored test needs curl and Redis.

use crate::Project;

const IDLE: &str = "\n  app: {<<: *sh, command: [sleep 999]}";

#[test]
fn each_test_has_its_own_result() {
    let project = Project::compose(IDLE, "workload.suite = 'cp results junit.xml'");
    let passing = r#"<testcase name="a"/><testcase name="b"><skipped/></testcase>"#;
    project.write("stale.xml", r#"<testcase name="old"><failure/></testcase>"#);
    project.write("results", format!("<testsuite>{passing}</testsuite>"));
    project.run_calm().has(0, &["1 passed, 1 skipped"]);
    let failing = r#"<testcase classname="k" name="c"><failure>1 &lt; 0</failure></testcase>
        <testcase name="d"><error message="broken"/></testcase>"#;
    project.write("results", format!("<testsuite>{passing}{failing}</testsuite>"));
    project.run_calm().has(10, &["The test `k.c` fails", "1 < 0", "2 failed, 1 passed, 1 skipped"]);
    assert!(
        project.run("run --seed 0 --profile calm --format json").record()["further"]
            .to_string()
            .contains("broken")
    );
    assert!(!project.0.join("junit.xml").exists());
}

#[test]
fn service_can_be_the_suite_and_its_failure_records_the_image() {
    let services =
        format!("{IDLE}\n  tests: {{<<: *sh, command: [echo /seed/*; exit 4], profiles: [t]}}");
    let project = Project::compose(&services, "workload.service = 'tests'");
    project
        .run("sweep --shrink-limit 0s --jobs 1")
        .has(10, &["on c0 exits with code 4", "/seed/a"]);
    project
        .shell("grep -r $(ls target/cache/*/images) target/protosim", "")
        .has(0, &["the image of app"]);
}

#[test]
fn suite_that_outlasts_its_faults_has_a_caveat() {
    let project =
        Project::new("long", "machines.db.run = 'sleep 999'\nworkload.suite = 'sleep 200'");
    project.run("run --seed 0 --only-faults kill").has(0, &["set `duration`"]);
    assert!(
        !project.run("run --seed 0 --only-faults delay").has(0, &[]).1.contains("set `duration`")
    );
}

#[test]
fn delays_find_a_flaky_test() {
    let project =
        Project::new("flaky", "machines.idle.run = 'sleep 999'\nworkload.suite = 'sh test'");
    project.write("test", "cp test copy & sleep 0.005; cmp test copy");
    project.run("sweep --seeds 0..10 --profile calm --jobs 1").has(0, &[]);
    project.run("sweep --only-faults delay --shrink-limit 0s --jobs 1").has(10, &["cmp: "]);
    project.run("replay latest").has(10, &["as recorded"]);
}

#[test]
#[ignore = "needs curl and Redis"]
fn suite_reaches_published_ports_and_orders_faults() {
    let services = "
  db: {<<: *sh, command: [sleep 2; exec redis-server --protected-mode no], ports: ['7000:6379']}";
    let project = Project::compose(services, "workload.suite = 'sh test'");
    project.image("programs sh sleep redis-server; layer; commit");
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
    project.run_calm().has_in_order(&[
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
    let run = |service: &str, suite: &str| {
        let settings = format!("workload = {{ service = '{service}', suite = '{suite}' }}");
        Project::compose(&services, &settings).run_calm()
    };
    run("app", "true; exit 4").has(10, &["exits with code 4"]);
    run("app", "exit 5").has(10, &["exits with code 5"]);
    run("deaf", "false").has(2, &["would ignore this command"]);
}

#[test]
fn suite_that_tests_nothing_is_no_plain_pass() {
    Project::compose(IDLE, "").run_calm().has(0, &["there is no `[workload]`"]);
    let project = Project::compose(IDLE, "workload.suite = 'sh test'");
    let run = |tests: &str, then: &str| {
        project.write("test", format!("echo '<testsuite>{tests}</testsuite>' >junit.xml; {then}"));
        project.run_calm()
    };
    run("", "").has(0, &["did not check any test"]);
    run("<testcase><skipped/></testcase>", "").has(0, &["did not check any test"]);
    run("<testcase><skipped/></testcase><error/>", "").has(10, &["outside all tests"]);
    run("<testcase><failure/></testcase>", "missing-runner").has(10, &["code 127"]);
}
