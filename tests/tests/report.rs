//! Opens reports in Chromium and uses them as a reader does.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use vsr_tests::browser::Browser;
use vsr_tests::command::{self, Done};

/// Opens a report, runs `script` in it, and returns its result and the problems of the page.
fn browse(report: &Path, script: &str) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let mut browser = Browser::start(directory.path());
    browser.open(report);
    let mut found = browser.run(&format!("{}\n{script}", include_str!("report/reader.js")));
    found["problems"] = browser.problems().into();
    found
}

/// A run of `vsr-sim` that fails, because its scenario expects the wrong answer.
fn failing_run(directory: &Path) {
    let scenario = json!({
        "format": 1,
        "cluster": { "replicas": 3, "clients": 1 },
        "duration": "2s",
        "steps": [
            { "at": "100ms", "do": { "request": { "from": "c0", "operation": "put k0 7" } } },
            { "settled": "answered", "do": { "crash": { "node": "primary" } }, "for": "300ms" },
            { "settled": "answered", "do": { "request": { "from": "c0", "operation": "get k0" } } }
        ],
        "expect": { "verdict": "pass", "states": [{ "nodes": "c0", "answer": "8" }] }
    });
    fs::write(directory.join("scenario.json"), scenario.to_string()).unwrap();
    let run = ["run", "scenario.json", "--report", "report.html", "--out", "out"];
    let done = command::run_in(directory, &run);
    assert_eq!(done.code, 10, "{done:?}");
}

#[test_kind::needs(chromium)]
fn a_reader_sees_the_violation_and_travels_in_time() {
    let directory = tempfile::tempdir().unwrap();
    failing_run(directory.path());
    let found = browse(&directory.path().join("report.html"), include_str!("report/run.js"));
    assert_eq!(found["problems"], json!([]));
    assert_eq!(found["verdict"], "FAIL");
    assert!(found["title"].as_str().unwrap().contains("answer 8"), "{found}");
    assert_eq!(found["isVisible"], true, "the violation needs no scrolling: {found}");
    // Filters.
    assert!(found["withoutHeartbeats"].as_u64() < found["messages"].as_u64(), "{found}");
    assert_eq!((&found["lanes"], &found["lanesWithoutOne"]), (&json!(4), &json!(3)));
    assert_eq!(found["canSearch"], true, "{found}");
    // Time travel.
    assert_eq!(found["opensAtTheFirstCause"], true);
    assert_eq!(found["commitAtTheEnd"], "3");
    assert_eq!(found["commitAtTheStart"], "0");
    assert_eq!(found["causeMovesTheCursor"], true);
    // The directory of the failure has the same page.
    let failures = fs::read_dir(directory.path().join("out/failures")).unwrap();
    let failure = failures.map(|entry| entry.unwrap().path()).next().unwrap();
    assert!(fs::read_to_string(failure.join("report.html")).unwrap().contains("id=\"data\""));
}

/// An element for each event would make the page too slow to open.
#[test_kind::needs(chromium)]
fn a_page_of_a_hundred_thousand_events_has_few_elements() {
    let directory = tempfile::tempdir().unwrap();
    let size = ["--replicas", "5", "--clients", "8", "--requests", "6000"];
    let run = ["run", "--seed", "7", "--profile", "calm", "--report", "report.html"];
    let done = command::run_in(directory.path(), &[&run[..], &size].concat());
    assert_eq!(done.code, 0, "{done:?}");
    let report = directory.path().join("report.html");
    let script =
        "return { elements: document.querySelectorAll('*').length, facts: texts('.facts')[0] };";
    let found = browse(&report, script);
    assert_eq!(found["problems"], json!([]));
    let events = found["facts"].as_str().unwrap().rsplit_once(" event").unwrap().0;
    let events = events.rsplit_once(' ').unwrap().1.replace(',', "").parse::<u64>().unwrap();
    assert!(events >= 100_000, "{found}");
    assert!(found["elements"].as_u64().unwrap() < 10_000, "{found}");
}

#[test_kind::needs(chromium)]
fn a_checked_history_shows_the_contradiction_in_real_time() {
    let directory = tempfile::tempdir().unwrap();
    let history = r#"{"process":0,"f":"put","key":"x","value":"1","call":0,"return":10}
{"process":0,"f":"put","key":"x","value":"2","call":20,"return":30}
{"process":1,"f":"get","key":"x","call":40,"return":50,"output":"1"}
"#;
    fs::write(directory.path().join("history.jsonl"), history).unwrap();
    let done = command::check_in(directory.path(), &["history.jsonl", "--report", "page.html"]);
    assert_eq!(done.code, 11, "{done:?}");
    let found = browse(&directory.path().join("page.html"), include_str!("report/check.js"));
    assert_eq!(found["problems"], json!([]));
    assert_eq!(found["verdict"], "not linearizable: key x");
    let reason = "line 3 read 1, but line 2 had replaced it by 2 before the read began";
    assert_eq!(found["reasons"], json!([reason]));
    assert_eq!(found["conflict"], json!(["put x 1", "put x 2", "get x -> 1"]));
    assert_eq!((&found["unplaced"], &found["bars"]), (&json!("get x -> 1"), &json!(3)));
}

#[test_kind::needs(chromium)]
fn a_small_protocol_gets_the_same_report_from_its_inspect_method() {
    let directory = tempfile::tempdir().unwrap();
    let raft = command::example("raft");
    let run = |arguments: &[&str]| {
        let mut command = command::isolated(&raft);
        command.current_dir(directory.path()).env("BUG", "3").args(arguments);
        Done::of(command.output().unwrap())
    };
    assert_eq!(run(&["sweep", "--seeds", "0..50", "--max-failures", "1"]).code, 11);
    assert_eq!(run(&["shrink", "latest", "--runs", "300"]).code, 11);
    let latest = directory.path().join("target/raft/latest");
    let failures = fs::read_dir(latest.join("failures")).unwrap();
    let shrunk = failures.map(|entry| entry.unwrap().path().join("shrunk.html")).next().unwrap();
    let size = fs::metadata(&shrunk).unwrap().len();
    assert!(size < 500_000, "{size} bytes can't be attached everywhere");
    let found = browse(&shrunk, include_str!("report/raft.js"));
    assert_eq!(found["problems"], json!([]));
    assert_eq!(found["fields"], json!(["term", "log", "committed"]));
    assert!(found["lanes"].as_u64() > Some(1) && found["causes"].as_u64() > Some(1), "{found}");
    assert!(found["curve"].as_u64() > Some(1), "the moment of decision is shown: {found}");
    // The page of the sweep links to the failure.
    let found = browse(&latest.join("report.html"), include_str!("report/sweep.js"));
    assert_eq!(found["problems"], json!([]));
    assert!(latest.join(found["link"].as_str().unwrap()).is_file(), "{found}");
}
