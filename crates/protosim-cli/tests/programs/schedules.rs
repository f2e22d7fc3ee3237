//! The search through thread schedules, on the race conditions in `schedules.c`.

use crate::support::{Project, exit};

const SWEEP: &str = "sweep --only-faults delay --seeds 0..600 --max-failures 1 --jobs 1";

fn build(file: &str) -> Project {
    let project = Project::new("schedules", file);
    project.write("test.c", include_str!("schedules.c"));
    project.shell("cc -g -pthread test.c -o test").exits(exit::OK);
    project
}

fn suite_file(arguments: &str) -> String {
    format!("machines.idle.run = 'sleep infinity'\nworkload.suite.command = './test {arguments}'\n")
}

fn suite(arguments: &str) -> Project {
    build(&suite_file(arguments))
}

#[test]
fn race_in_a_suite_is_shown_as_source_lines() {
    let project = suite("seats");
    // A search has only one screen for it.
    let found = project.run(SWEEP);
    found.has(exit::CRASH, &["was held for", "test.c:25", "a replay prints all the evidence"]);
    found.lacks("What led here").lacks("starvation");

    project.run("replay latest --exact").has(exit::CRASH, &["as recorded"]);
    let output = project.run("replay latest");
    output.has(exit::CRASH, &["The interleaving on c0", "is held in book (test.c:25)"]);
    // The second thread is never stopped, so only tracing can show its lines.
    assert_eq!(output.text.matches("book (test.c:24)").count(), 2, "{}", output.text);
}

#[test]
fn focus_may_name_code_of_the_suite() {
    let sweep = "sweep --focus book --seeds 0..200 --count-failures --max-failures 1";
    suite("seats").run(sweep).has(exit::CRASH, &["SIGABRT"]);
}

#[test]
fn race_with_several_preemptions_keeps_its_schedule() {
    suite("alternate").run(SWEEP).has(exit::CRASH, &["is preempted in observe (test.c:56)"]);
}

#[test]
fn all_writers_of_a_server_are_held_at_their_second_store() {
    let project = build(
        "machines.app.run = 'sleep 2.5; {dir}/test writers && exec sleep infinity'\n\
         workload.suite.command = 'sleep 5'",
    );
    project
        .run("sweep -v --only-faults stall --seeds 0..300 --max-failures 1 --jobs 1")
        .has(exit::CRASH, &["all that follow it", "is held in publish (test.c:33)"]);
}

#[test]
fn starvation_is_measured_and_can_be_accepted() {
    suite("sleep").run(SWEEP).has(exit::CRASH, &["a long starvation: a thread did not run for 2"]);
    let tolerant = build(&(suite_file("sleep") + "faults.max_delay = '50ms'"));
    tolerant.run("sweep --only-faults delay --seeds 0..35").exits(exit::OK);
}

#[test]
fn short_delays_that_add_up_are_pointed_out() {
    let stall = r#"{"at": "0s", "do": {"stall":
        {"node": "c0", "at": "syscall-exit", "span": "20ms", "times": 4}}}"#;
    let config = "machines.idle.run = 'sleep infinity'\n\
        workload.suite.command = 'for round in 1 2 3 4 5; do sleep 0.1; done; false'";
    Project::new("delays-add-up", config)
        .run_steps(stall, "")
        .has(exit::SAFETY, &["The delays of the test's threads add up to 80 ms"]);
}

#[test]
fn deadlock_of_a_suite_names_its_locks() {
    suite("deadlock")
        .run(SWEEP)
        .has(exit::NO_PROGRESS, &["Deadlock:", "`stock`", "`ledger`", "test.c:44"]);
}

#[test]
fn fixed_tests_pass_and_their_schedules_repeat() {
    let project = suite("seats,writers,sleep,deadlock,alternate fixed");
    project.run("sweep --only-faults delay --seeds 0..35").exits(exit::OK);
    let hashes = |more| project.run(&format!("hashes --only-faults delay --seeds {more}")).text;
    assert!(hashes("0..14").ends_with(&hashes("7..14 --cold")));
}

#[test]
fn preemption_counts_as_a_hit() {
    let step = r#"{"at": "0s", "do": {"schedule": {"node": "c0", "points": ["test.c:33"]}}}"#;
    suite("writers fixed").run_steps(step, "").has(exit::OK, &["stall"]);
}

#[test]
fn stalls_of_a_server_ignore_the_points_of_the_suite() {
    let file =
        suite_file("seats fixed") + "faults = { kinds = ['stall', 'delay'], delay_percent = 15 }";
    build(&file).run("hashes --seeds 0..20").exits(exit::OK);
}
