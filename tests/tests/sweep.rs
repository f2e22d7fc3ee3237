//! Sweeps: replaying regressions first, the files of failures, and ending properly on a signal.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use vsr_tests::command::{Done, run_in, vsr_sim};

/// A scenario that passes or fails, depending on `view`.
fn story(view: u64, expect: &str) -> String {
    let step = format!(r#"{{"at":"60ms","do":{{"expect":{{"nodes":"r0","view":{view}}}}}}}"#);
    format!("{{\"format\":1,\n\"steps\":[{step}],\n\"expect\":{{\"verdict\":\"{expect}\"}}}}\n")
}

fn sweep(directory: &Path, arguments: &[&str]) -> Done {
    run_in(directory, &[&["sweep", "--seeds", "0..8", "--jobs", "1"], arguments].concat())
}

#[test]
fn regressions_are_replayed_first_and_must_come_out_as_they_say() {
    let directory = tempfile::tempdir().unwrap();
    let kept = directory.path().join("scenarios/regressions");
    fs::create_dir_all(kept.join("deep")).unwrap();
    fs::write(kept.join("good.json"), story(0, "pass")).unwrap();
    fs::write(kept.join("deep/bad-as-expected.json"), story(7, "fail")).unwrap();
    let done = sweep(directory.path(), &[]);
    assert_eq!((done.code, done.said.as_str()), (0, ""), "{}", done.printed);
    assert!(done.printed.starts_with("PASS  8 seeds"), "{}", done.printed);
    assert!(
        done.printed.contains("regressions    2 replayed, all as expected"),
        "{}",
        done.printed
    );

    fs::write(kept.join("came-back.json"), story(7, "pass")).unwrap();
    fs::write(kept.join("gone.json"), story(0, "fail")).unwrap();
    let done = sweep(directory.path(), &[]);
    assert_eq!(done.code, 10);
    let unmet = "FAIL  regression scenarios/regressions/came-back.json\n\n  step 1: r0: view 7; ";
    assert!(done.printed.starts_with(unmet), "{}", done.printed);
    let unmet = "\n\n  expected    pass\n  found       fail expectation ";
    assert!(done.printed.contains(unmet), "{}", done.printed);
    assert!(done.printed.contains("FAIL  8 seeds"), "{}", done.printed);
    let again = run_in(directory.path(), &done.command("reproduce"));
    assert_eq!(again.code, 10);
    let done = sweep(directory.path(), &["--format", "json"]);
    let record = done.record();
    assert_eq!((&record["regressions"], &record["exit_code"]), (&4.into(), &10.into()));
    let unmet = ["came-back", "gone"].map(|name| format!("scenarios/regressions/{name}.json"));
    assert_eq!(record["regressions_unmet"], serde_json::json!(unmet));
    assert_eq!((&record["failed"], &record["passed"]), (&0.into(), &8.into()));

    let done = sweep(directory.path(), &["--max-failures", "2"]);
    assert!(done.printed.contains("FAIL  0 seeds"), "{}", done.printed);
    assert!(done.said.ends_with("stopped after the regressions\n"), "{}", done.said);

    assert_eq!(sweep(directory.path(), &["--no-regressions"]).code, 0);
    assert_eq!(sweep(directory.path(), &["--regressions", "scenarios/regressions/deep"]).code, 0);
    // A known bug must show at once, not after a million seeds.
}

#[test]
fn a_regression_that_cannot_be_read_stops_a_sweep_before_it_begins() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("kept")).unwrap();
    let bad = story(0, "pass").replace("expect\":{\"nodes", "expect\":{\"knodes");
    fs::write(directory.path().join("kept/bad.json"), bad).unwrap();
    let done = sweep(directory.path(), &["--regressions", "kept"]);
    assert_eq!((done.code, done.printed.as_str()), (2, ""), "{}", done.said);
    assert!(
        done.said.starts_with("error: kept/bad.json:2:39: unknown field `knodes`"),
        "{}",
        done.said
    );
    assert!(!directory.path().join("target").exists(), "nothing was begun");
    let done = sweep(directory.path(), &["--regressions", "nowhere"]);
    assert_eq!((done.code, done.printed.as_str()), (2, ""), "{}", done.said);
}

#[test]
fn each_sweep_leaves_a_directory_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        assert_eq!(sweep(directory.path(), &[]).code, 0);
    }
    let root = directory.path().join("target/vsr-sim");
    let mut runs: Vec<_> =
        fs::read_dir(root.join("runs")).unwrap().map(|run| run.unwrap().path()).collect();
    runs.sort();
    assert_eq!(runs.len(), 2, "{runs:?}");
    assert_eq!(fs::canonicalize(root.join("latest")).unwrap(), fs::canonicalize(&runs[1]).unwrap());
    let read = |name: &str| fs::read_to_string(runs[1].join(name)).unwrap();
    let summary: Value = serde_json::from_str(&read("summary.json")).unwrap();
    assert_eq!((&summary["kind"], &summary["seeds"]), (&"sweep".into(), &8.into()));
    let out = sweep(directory.path(), &["--out", "here"]);
    assert_eq!(out.code, 0);
    assert!(directory.path().join("here/summary.json").exists());
    assert_eq!(fs::read_dir(root.join("runs")).unwrap().count(), 2);
}

#[test]
fn counting_failures_runs_the_same_seeds_and_writes_no_files() {
    let directory = tempfile::tempdir().unwrap();
    let counted = sweep(directory.path(), &["--count-failures", "--format", "json"]);
    assert_eq!(counted.code, 0, "{}", counted.said);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    let (counted, kept) =
        (counted.record(), sweep(directory.path(), &["--format", "json"]).record());
    for field in ["seeds", "passed", "events", "messages", "failures", "faults"] {
        assert_eq!(counted[field], kept[field], "{field}");
    }
    assert!(counted["cpu_ns"].as_u64().unwrap() > 0);
}

/// A sweep that would take hours.
#[cfg(unix)]
fn endless(directory: &Path, arguments: &[&str]) -> Child {
    Command::new(vsr_sim())
        .current_dir(directory)
        .args(["sweep", "--seeds", "0..100000000", "--jobs", "2", "--out", "out"])
        .args(arguments)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Waits until the sweep has written its first results.
#[cfg(unix)]
fn wait_for_results(directory: &Path) -> Value {
    loop {
        if let Ok(written) = fs::read_to_string(directory.join("out/results.json")) {
            return serde_json::from_str(&written).unwrap();
        }
        std::thread::yield_now();
    }
}

/// A killed process gets no chance to write.
#[cfg(unix)]
#[test]
fn what_a_sweep_has_found_survives_its_being_killed() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("kept")).unwrap();
    fs::write(directory.path().join("kept/came-back.json"), story(7, "pass")).unwrap();
    let mut child = endless(directory.path(), &["--regressions", "kept"]);
    wait_for_results(directory.path());
    child.kill().unwrap();
    assert_eq!(child.wait().unwrap().code(), None, "it was killed");
    let unmet = &wait_for_results(directory.path())["shards"][0]["regressions"]["unmet"][0];
    assert_eq!([&unmet["path"], &unmet["property"]], ["kept/came-back.json", "expectation"]);
    // Failures on disk must survive the end of the process.
}

/// Ctrl-C right after the start.
#[cfg(unix)]
#[test]
fn a_sweep_that_is_interrupted_finishes_what_is_under_way_and_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let child = endless(directory.path(), &[]);
    wait_for_results(directory.path());
    let pid = child.id().to_string();
    assert!(Command::new("sh").args(["-c", "kill -INT $0", &pid]).status().unwrap().success());
    let done = Done::of(child.wait_with_output().unwrap());
    assert_eq!(done.code, 130, "{}", done.said);
    assert!(done.printed.starts_with("INTERRUPTED  "), "{}", done.printed);
    let summary = fs::read_to_string(directory.path().join("out/summary.json")).unwrap();
    let summary: Value = serde_json::from_str(&summary).unwrap();
    assert_eq!((&summary["interrupted"], &summary["exit_code"]), (&true.into(), &130.into()));
    let seeds = summary["seeds"].as_u64().unwrap();
    assert!((1..100_000_000).contains(&seeds), "{seeds}");
    assert_eq!(summary["passed"], seeds, "what is counted is finished");
    // An interrupted sweep must keep its results.
}

#[test]
fn sweep_with_only_a_duration_is_guided_and_merge_joins_the_corpora_of_its_slices() {
    let directory = tempfile::tempdir().unwrap();
    let files = |corpus: &str| {
        let corpus = directory.path().join(corpus).join("profile-mixed");
        fs::read_dir(corpus).map_or(0, Iterator::count)
    };
    for (slice, out) in [("slice:1/2", "one"), ("slice:2/2", "two")] {
        let options = ["--duration", "1s", "--jobs", "1", "--partition", slice, "--out", out];
        let done = run_in(directory.path(), &[&["sweep"], &options[..]].concat());
        assert_eq!(done.code, 0, "{}{}", done.printed, done.said);
        assert!(done.printed.contains("of them new in the last quarter"), "{}", done.printed);
    }
    let done = run_in(directory.path(), &["merge", "one", "two", "--corpus", "kept"]);
    assert_eq!(done.code, 0, "{}{}", done.printed, done.said);
    assert!(files("one/corpus") > 0 && files("two/corpus") > 0);
    assert_eq!(files("kept"), files("one/corpus") + files("two/corpus"));

    let done = sweep(directory.path(), &["--corpus", "kept"]);
    assert_eq!(done.code, 2);
    assert!(done.said.contains("`--duration` without `--seeds`"), "{}", done.said);
}
