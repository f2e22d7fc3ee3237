//! Explorations: they continue where they ended, and leave out only what finds nothing more. The
//! subject is a pair without a quorum, which fails in several ways.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use serde_json::{Value, json};
use vsr_tests::command::{self, Done};

fn explore(directory: &Path, more: &[&str]) -> Done {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    let mut pair = command::isolated(BUILT.get_or_init(|| command::example("pair")));
    pair.current_dir(directory).args(["explore", "--replicas", "2", "--format", "json"]);
    Done::of(pair.args(more).output().unwrap())
}

#[test]
fn resumed_exploration_has_the_result_of_a_whole_one() {
    let directory = tempfile::tempdir().unwrap();
    let whole = explore(directory.path(), &["--out", "whole"]).record();
    let part = explore(directory.path(), &["--out", "parts", "--max-failures", "1"]).record();
    assert_eq!((&whole["complete"], &part["complete"]), (&true.into(), &false.into()));
    let refused = explore(directory.path(), &["--out", "parts"]);
    assert_eq!(refused.code, 2, "it would lose the progress: {refused:?}");
    let resumed = explore(directory.path(), &["--out", "parts", "--resume"]).record();
    for field in ["complete", "runs", "exit_code", "failures"] {
        assert_eq!(resumed[field], whole[field], "{field}");
    }
}

#[test]
fn exploration_that_runs_out_of_time_is_partial() {
    let directory = tempfile::tempdir().unwrap();
    let explore =
        ["explore", "--faults", "3", "--duration", "1s", "--seeds", "1..2", "--jobs", "1"];
    let done = command::run_in(directory.path(), &explore);
    assert!(done.code == 0 && done.printed.starts_with("PARTIAL"), "{done:?}");
}

#[test_kind::slow]
fn faults_after_inputs_find_everything() {
    let directory = tempfile::tempdir().unwrap();
    let found = |more: &[&str]| {
        let record = explore(directory.path(), more).record();
        assert_eq!(record["complete"], true, "{record}");
        let runs: u64 = record["runs"].as_array().unwrap().iter().filter_map(Value::as_u64).sum();
        let failures = record["failures"].as_object().unwrap();
        (runs, failures.keys().cloned().collect::<Vec<_>>())
    };
    let (pruned, everywhere) = (found(&[]), found(&["--everywhere"]));
    assert!(pruned.0 < everywhere.0, "{} of {} runs", pruned.0, everywhere.0);
    assert!(!pruned.1.is_empty() && pruned.1 == everywhere.1, "{pruned:?} {everywhere:?}");
}

#[test]
fn known_failures_are_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let found = explore(directory.path(), &[]).record();
    let known = found["failures"].as_object().unwrap().keys().map(|it| format!("{it} open\n"));
    fs::write(directory.path().join("known"), known.collect::<String>()).unwrap();
    let record = explore(directory.path(), &["--known", "known"]).record();
    assert_eq!((&record["exit_code"], &record["failures"]), (&0.into(), &json!({})));
    assert_eq!(record["runs"], found["runs"]);
}
