//! Sweeps on several machines and over several days: merging, resuming, known failures, and reports
//! for CI systems. The subject is an example with a planted bug.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use serde_json::{Value, json};
use tempfile::TempDir;
use vsr_tests::command::{self, Done};

/// Raft with stale reads of leaders, which about every tenth seed shows.
const STALE_READS: &str = "3";

/// Raft with stale reads of followers.
const FOLLOWER_READS: &str = "4";

fn raft(directory: &Path, arguments: &[&str]) -> Command {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    let mut raft = command::isolated(BUILT.get_or_init(|| command::example("raft")));
    raft.env("BUG", STALE_READS).current_dir(directory).args(arguments);
    raft
}

fn run(directory: &Path, arguments: &str) -> Done {
    Done::of(raft(directory, &arguments.split(' ').collect::<Vec<_>>()).output().unwrap())
}

fn summary(directory: &Path, name: &str) -> Value {
    let text = fs::read_to_string(directory.join(name).join("summary.json")).unwrap();
    serde_json::from_str(&text).unwrap()
}

/// The summary of a merge, without times and without commands, which name its directory.
fn merged(directory: &Path, sweeps: &str) -> Value {
    let done = run(directory, &format!("merge {sweeps} --shrink-limit 0s --format json"));
    let mut record = done.record();
    assert_eq!(record["exit_code"], done.code);
    for time in ["wall_ns", "cpu_ns"] {
        record.as_object_mut().unwrap().remove(time).unwrap();
    }
    for finding in record["findings"].as_array_mut().unwrap() {
        finding.as_object_mut().unwrap().remove("commands");
    }
    record
}

/// A directory with a sweep over 200 seeds, and its four slices.
fn swept() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let whole = run(directory.path(), "sweep --seeds 0..200 --shrink-limit 0s --out whole");
    assert_eq!(whole.code, 11, "{whole:?}");
    for slice in 1..=4 {
        let slice = format!("--partition slice:{slice}/4 --out slice{slice}");
        run(directory.path(), &format!("sweep --seeds 0..200 {slice}"));
    }
    directory
}

#[test_kind::slow]
fn slices_in_any_order_give_the_summary_of_the_whole() {
    let directory = swept();
    let whole = merged(directory.path(), "whole");
    assert_eq!((&whole["seeds"], &whole["missing"]), (&200.into(), &json!([])));
    assert!(whole["failed"].as_u64().unwrap() > 4, "{whole}");
    for slices in ["slice1 slice2 slice3 slice4", "slice3 slice1 slice3 slice4 slice2 slice1"] {
        assert_eq!(merged(directory.path(), slices), whole, "{slices}");
    }
    assert_eq!(merged(directory.path(), "slice2 whole"), whole, "a part of a sweep counts once");
    run(directory.path(), "merge slice4 slice2 --out half --shrink-limit 0s");
    assert_eq!(merged(directory.path(), "slice1 half slice3 slice4"), whole);

    fs::write(directory.path().join("slice1.log"), "output").unwrap();
    assert_eq!(merged(directory.path(), "slice1 slice1.log slice2 slice3 slice4"), whole);
    for only_files in ["merge slice1.log", "merge slice1 whole/results.json"] {
        let refused = run(directory.path(), only_files);
        assert!(refused.code == 2 && refused.said.contains("is a file"), "{refused:?}");
    }

    let half = summary(directory.path(), "half");
    assert_eq!(half["missing"], json!(["0..50", "100..150"]));
    let third = "sweep --seeds 0..200 --partition slice:2/3 --out third";
    run(directory.path(), third);
    let refused = run(directory.path(), "merge slice2 third");
    assert_eq!((refused.code, refused.printed.as_str()), (2, ""), "{}", refused.said);
    assert!(refused.said.contains("50..100 and 66..133 overlap"), "{}", refused.said);
    let again = run(directory.path(), third);
    assert_eq!(again.code, 2, "results are never overwritten");
    assert!(again.said.contains("third contains the results of another search"), "{}", again.said);
}

#[test_kind::slow]
fn a_killed_sweep_continues_and_ends_like_one_that_was_never_killed() {
    let directory = tempfile::tempdir().unwrap();
    let sweep = "sweep --seeds 0..800 --shrink-limit 0s --out";
    // One thread needs much longer than the two seconds until the first results are written.
    let arguments = format!("{sweep} killed --jobs 1");
    let mut child = raft(directory.path(), &arguments.split(' ').collect::<Vec<_>>())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let seeds = || {
        let text = fs::read_to_string(directory.path().join("killed/results.json")).ok()?;
        let results: Value = serde_json::from_str(&text).expect("the file is complete");
        results["shards"][0]["summary"]["seeds"].as_u64()
    };
    while seeds().is_none_or(|seeds| seeds == 0) {
        assert_eq!(child.try_wait().unwrap(), None, "the sweep ended too early");
        std::thread::yield_now();
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let missing = format!("{}..800", seeds().unwrap());
    assert_eq!(merged(directory.path(), "killed")["missing"], json!([missing]));

    let other = run(directory.path(), "sweep --seeds 0..300 --out killed --resume");
    assert_eq!(other.code, 2, "{other:?}");
    assert!(other.said.contains("another sweep: --seeds 0..800"), "{}", other.said);
    assert_eq!(run(directory.path(), &format!("{sweep} killed --resume")).code, 11);
    assert_eq!(run(directory.path(), &format!("{sweep} whole --resume")).code, 11);
    assert_eq!(merged(directory.path(), "killed"), merged(directory.path(), "whole"));
    let failures = |name: &str| {
        let failures = fs::read_dir(directory.path().join(name).join("failures")).unwrap();
        let mut names: Vec<_> = failures.map(|failure| failure.unwrap().file_name()).collect();
        names.sort();
        names
    };
    assert_eq!(failures("killed"), failures("whole"));
}

#[test_kind::slow]
fn one_signature_is_shrunk_once_and_reported_once_to_each_system() {
    let directory = swept();
    let merge =
        ["merge", "slice1", "slice2", "slice3", "slice4", "--out", "all", "--shrink-limit", "5s"];
    let step = directory.path().join("step.md");
    let mut command = raft(directory.path(), &merge);
    command.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", &step);
    let done = Done::of(command.output().unwrap());
    assert_eq!(done.code, 11, "{done:?}");
    let findings = summary(directory.path(), "all")["findings"].clone();
    let signatures = signatures(&findings);
    let error = "::error title=raft merge%3A linearizable ";
    assert_eq!(done.said.matches(error).count(), signatures.len());
    assert_eq!(done.said.matches(": shrinking it ").count(), signatures.len(), "{}", done.said);
    assert!(fs::read_to_string(step).unwrap().contains("\n  Shrunk from "));
    let tests = fs::read_to_string(directory.path().join("all/junit.xml")).unwrap();
    let (all, failed) = (signatures.len() + 1, signatures.len());
    let counts = format!("tests=\"{all}\" skipped=\"0\" failures=\"{failed}\"");
    assert!(tests.contains(&counts), "{tests}");

    let shrunk = directory.path().join("all").join(findings[0]["shrunk"].as_str().unwrap());
    let written = fs::metadata(&shrunk).unwrap().modified().unwrap();
    // The next day finds it again.
    run(directory.path(), "sweep --seeds 200..300 --out next --shrink-limit 0s");
    let again = run(directory.path(), "merge all next --out all");
    assert_eq!(again.code, 11, "{again:?}");
    assert_eq!(summary(directory.path(), "all")["seeds"], 300);
    assert_eq!(fs::metadata(&shrunk).unwrap().modified().unwrap(), written);
    assert!(
        again.printed.contains(&format!("replay all/{}", findings[0]["shrunk"].as_str().unwrap()))
    );
}

/// Runs a sweep over Raft with these bugs.
fn sweep_with(bugs: &str, directory: &Path, arguments: &str) -> Done {
    let arguments = format!("sweep --seeds 0..120 --shrink-limit 0s {arguments}");
    let mut command = raft(directory, &arguments.split(' ').collect::<Vec<_>>());
    Done::of(command.env("BUG", bugs).output().unwrap())
}

/// The signatures of all findings, each of which occurs once.
fn signatures(findings: &Value) -> Vec<String> {
    let findings = findings.as_array().unwrap().iter();
    let all: Vec<_> =
        findings.map(|finding| finding["signature"].as_str().unwrap().to_owned()).collect();
    let unique: BTreeSet<_> = all.iter().collect();
    assert_eq!(unique.len(), all.len());
    all
}

/// Both bugs violate the same property.
#[test_kind::slow]
fn a_known_failure_hides_no_other_one() {
    let directory = tempfile::tempdir().unwrap();
    let both = format!("{STALE_READS},{FOLLOWER_READS}");
    for (known, other) in [(STALE_READS, FOLLOWER_READS), (FOLLOWER_READS, STALE_READS)] {
        let found = sweep_with(known, directory.path(), "--format json").record();
        let signatures = signatures(&found["findings"]);
        assert!(signatures.len() <= 3, "one bug has few signatures: {signatures:?}");
        let list = signatures.iter().map(|signature| format!("{signature} read bug\n"));
        fs::write(directory.path().join("known"), format!("# open\n{}", list.collect::<String>()))
            .unwrap();
        let done = sweep_with(known, directory.path(), "--max-failures 1 --known known");
        assert_eq!(done.code, 0, "{}", done.printed);
        assert!(done.printed.starts_with("PASS  120 seeds "), "{}", done.printed);
        assert!(done.printed.contains("  known failure  linearizable "), "{}", done.printed);
        assert!(done.printed.trim_end().ends_with("(read bug)"), "{}", done.printed);

        let done = sweep_with(&both, directory.path(), "--known known");
        assert_eq!(done.code, 11, "bug {known} hides bug {other}: {}", done.printed);
        assert!(done.printed.contains("  known failure  linearizable "), "{}", done.printed);
        assert!(done.printed.contains("  failure        linearizable "), "{}", done.printed);
    }
    fs::write(directory.path().join("known"), "0123456789abcdef x\nstale reads\n").unwrap();
    let done = run(directory.path(), "sweep --seeds 0..60 --shrink-limit 0s --known known");
    assert_eq!((done.code, done.printed.as_str()), (2, ""), "{}", done.said);
    assert!(done.said.starts_with("error: known:2: expected a signature"), "{}", done.said);
}
