//! `protosim test` on a suite whose tests can run on their own.

use serde_json::Value;

use crate::support::{Output, Project, exit};

/// A runner that speaks the protocol of the plugins. Its arguments are its tests.
const RUNNER: &str = r#"#!/bin/sh
# Loading a locale would take most of the system calls of `sleep` and `cp`.
export LC_ALL=C
plain() { :; }
waits() { sleep 0.001; }
naps() { waits; }
dozes() { waits; }
races() { cp pytest copy & sleep 0.005; test -s copy; }
# A directed schedule fails this test, whereas `races` takes a lucky random one.
hopes() { { sleep 0.001; : >ready; } & sleep 0.1; test -e ready; }
unlucky() { { sleep 0.002; : >late; } & sleep 0.001; test -e late; }
broken() { false; }
exits() { exit 3; }
prepares() { is_prepared=yes; }
depends() { sleep 0.001; test "$is_prepared"; }
unprepared() { test -z "$is_prepared"; }
counts() { count=$((count + 1)); test $count = 1; }
hangs() { test -z "$is_prepared" || sleep 999; }
blocks() { hopes || sleep 9999; }
blocks_too() { blocks; }
computes() { while :; do : </dev/null; done; }

exec 3<>/dev/assertions
report() { echo "{\"event\": \"$1\", \"test\": \"$test\"}" >&3; read -r answer _ <&3; }
run() {
  for test; do
    report started
    [ "$answer" = skip ] && continue
    report ready
    echo "running $test"
    if $test; then report passed; else report failed; fi
  done
}
report collected
[ "$answer" = order ] && set -- $(tr -c a-z_ ' ' </run/protosim/resume)
run ${*:-waits plain}
"#;

fn project() -> Project {
    let project = Project::empty("project");
    project.write_executable("pytest", RUNNER);
    project
}

fn search(project: &Project, options: &str, tests: &str) -> Output {
    project.run(format!("test --jobs 1 --shrink-limit 0s {options} -- ./pytest {tests}").trim_end())
}

fn summary(project: &Project) -> Value {
    serde_json::from_str(&project.read("target/protosim/latest/summary.json")).unwrap()
}

#[test]
fn each_test_gets_its_own_verdict() {
    let project = project();
    search(&project, "--seeds 0..6", "plain prepares depends broken waits hopes exits").has(
        exit::SAFETY,
        &[
            "5 tests passed · 2 failed",
            "2 tests with nothing to vary",
            "1 test: passes only with other tests\n                   depends",
            "always fails   broken: ",
            "always fails   exits: ",
            "margin         hopes fails if a thread pauses for",
            "order          depends fails unless it runs after prepares (",
        ],
    );
    let tests = &summary(&project)["tests"];
    assert_eq!([&tests["plain"]["schedules"], &tests["waits"]["schedules"]], [0, 6]);
    let junit = project.read("target/protosim/latest/junit.xml");
    assert!(junit.contains(r#"tests="8" skipped="2" failures="2""#), "{junit}");
}

#[test]
fn tests_that_hang_in_one_place_have_a_line_and_a_report_each() {
    let project = project();
    search(&project, "--seeds 0..3", "blocks blocks_too").has(
        exit::NO_PROGRESS,
        &["hang           blocks hangs", "hang           blocks_too hangs"],
    );
    let junit = project.read("target/protosim/latest/junit.xml");
    for test in ["blocks", "blocks_too"] {
        let (_, rest) = junit.split_once(&format!("<testcase name=\"{test}\"")).unwrap();
        let (entry, _) = rest.split_once("</testcase>").unwrap();
        assert!(entry.contains(&format!("The test `{test}` has not finished")), "{junit}");
    }
}

#[test]
fn failure_replays_without_the_other_tests_and_comes_first_next_time() {
    let project = project();
    let search = || search(&project, "--max-failures 1 --fail-on margin", "waits races plain");
    search().has(exit::SAFETY, &["found: races fails"]);
    let seed = summary(&project)["failures"][0]["seed"].clone();
    project
        .run("replay latest --exact --logs -")
        .has(exit::SAFETY, &["as recorded", "running races"])
        .lacks("running waits")
        .lacks("running plain");

    search().exits(exit::SAFETY);
    let again = summary(&project);
    assert_eq!(again["failures"][0]["seed"], seed);
    assert_eq!(again["tests"]["waits"]["schedules"], 0);
}

#[test]
fn tests_share_a_batch_and_its_failure_is_reported_alone() {
    let project = project();
    search(&project, "-v --max-failures 1 --fail-on margin", "waits naps races dozes")
        .has(exit::SAFETY, &["of several tests each", "margin         races fails"]);
    let tests = &summary(&project)["tests"];
    assert_ne!([&tests["naps"]["directed"], &tests["dozes"]["directed"]], [0, 0]);
    project
        .run("replay latest --logs -")
        .has(exit::SAFETY, &["running races"])
        .lacks("running naps");
}

#[test]
fn slices_share_out_the_tests_and_merge() {
    let project = project();
    for slice in 1..=2 {
        let options = format!("--seeds 0..3 --partition slice:{slice}/2 --out {slice}");
        search(&project, &options, "").exits(exit::OK);
    }
    let merge = |slices| project.run(&format!("--test ./pytest merge {slices}"));
    merge("2").has(exit::UNKNOWN, &["slice:1/2"]);
    merge("2 1 2").has(exit::OK, &["1 test, with 3 schedules"]).lacks("another slice");
}

#[test]
fn hang_after_another_test_fails_and_does_not_block_later_ones() {
    search(&project(), "--seeds 0..1 --within 1s", "prepares hangs waits")
        .has(exit::NO_PROGRESS, &["2 tests passed · 1 failed", "`hangs` does not finish"]);
}

#[test]
fn order_dependent_tests_are_warnings_that_name_the_other_test() {
    let project = project();
    search(&project, "--seeds 0..5", "unprepared plain counts prepares").has(
        exit::OK,
        &[
            "with 2 warnings",
            "order          counts fails when it runs twice (",
            "order          unprepared fails after prepares (",
        ],
    );
    // The saved scenario has only those two.
    project
        .shell("grep -l '\"prepares' target/protosim/latest/failures/*/scenario.json | xargs cat")
        .has(exit::OK, &["unprepared"])
        .lacks("\"counts\"");
}

#[test]
fn suite_that_fails_in_its_own_order_is_no_warning() {
    search(&project(), "--seeds 0..1", "plain prepares unprepared")
        .has(exit::SAFETY, &["unprepared fails after prepares", "fails in its own order"]);
}

#[test_kind::slow]
fn endless_test_does_not_block_the_others() {
    search(&project(), "--max-failures 1 --fail-on margin", "plain computes races")
        .has(exit::SAFETY, &["(stopped: too costly)", "margin         races fails"]);
}

#[test]
fn test_that_passes_only_under_some_schedules_has_a_race() {
    search(&project(), "--seeds 0..21", "unlucky plain")
        .has(exit::SAFETY, &["1 failed", "unlucky fails under some thread schedules"]);
}
