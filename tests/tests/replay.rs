//! The files of a failure, and replaying them.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;
use vsr_tests::command::{Done, check_in, isolated, run_in, vsr_sim};

/// A scenario that fails: it expects a view that no replica reaches.
const FAILING: &str = r#"{
  "format": 1,
  "seed": 11,
  "cluster": { "replicas": 3, "clients": 2 },
  "workload": { "requests": 20 },
  "steps": [
    { "at": "60ms", "do": { "expect": { "nodes": "r0", "view": 7 } }, "why": "a wish" }
  ]
}
"#;

/// A directory in which this scenario has failed, and the directory of the failure.
fn failed() -> (TempDir, PathBuf, Done) {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("story.json"), FAILING).unwrap();
    let done = run_in(directory.path(), &["run", "story.json"]);
    assert_eq!((done.code, done.said.as_str()), (10, ""), "{}", done.printed);
    let latest = directory.path().join("target/vsr-sim/latest");
    assert!(fs::symlink_metadata(&latest).unwrap().is_symlink());
    let failures = fs::read_dir(latest.join("failures")).unwrap();
    let failures: Vec<PathBuf> = failures.map(|failure| failure.unwrap().path()).collect();
    assert_eq!(failures.len(), 1);
    (directory, failures[0].clone(), done)
}

fn replay(directory: &Path, arguments: &[&str]) -> Done {
    run_in(directory, &[&["replay"], arguments].concat())
}

/// The command that reproduces a failure, with the option that the line `label` recommends.
fn advised(done: &Done, label: &str) -> Vec<String> {
    let line = done.printed.lines().find(|line| line.starts_with(&format!("  {label} "))).unwrap();
    let option = line.split('`').nth(1).unwrap().split(' ').map(str::to_owned);
    done.command("reproduce").into_iter().chain(option).collect()
}

#[test]
fn the_commands_that_a_failure_prints_bring_it_back() {
    let (directory, failure, done) = failed();
    let again = run_in(directory.path(), &done.command("reproduce"));
    assert_eq!((again.code, again.said.as_str()), (10, ""));
    let first = |done: &Done| done.printed.lines().next().unwrap().to_owned();
    assert_eq!(first(&again), first(&done));
    assert!(again.printed.contains("as recorded "), "{}", again.printed);
    assert_eq!(done.printed.matches("/failures/").count(), 1, "the path appears once: {done:?}");
    let look = run_in(directory.path(), &advised(&done, "look"));
    assert_eq!(look.code, 10);
    let trace = fs::read_to_string(failure.join("trace.txt")).unwrap();
    assert!(look.printed.starts_with(&trace), "the trace that was kept is the one that is shown");
    let file = &done.command("reproduce")[1];
    let record = replay(directory.path(), &[file, "--format", "json"]).record();
    assert!(
        record["commands"]["keep"].as_str().unwrap().contains(&format!("cp {file} ")),
        "{record}"
    );
    let shrunk = run_in(directory.path(), &["shrink", file, "--runs", "200"]);
    assert_eq!(shrunk.code, 10);
    let again = run_in(directory.path(), &shrunk.command("reproduce"));
    assert_eq!(again.code, 10, "{}", again.printed);
    // A command that does not reproduce the failure wastes the time of its reader.
}

#[test]
fn running_a_saved_failure_again_does_not_move_latest() {
    let (directory, ..) = failed();
    let latest = || fs::read_link(directory.path().join("target/vsr-sim/latest")).unwrap();
    let before = latest();
    assert_eq!(run_in(directory.path(), &["run", "latest"]).code, 10);
    assert_eq!(latest(), before);
    assert_eq!(replay(directory.path(), &["story.json"]).code, 10);
    assert_ne!(latest(), before);
}

#[test]
fn replay_answers_questions_about_a_run() {
    let (directory, ..) = failed();
    let record = replay(directory.path(), &["latest", "--format", "json"]).record();
    let (_, command) = record["commands"]["state"].as_str().unwrap().split_once(" -- ").unwrap();
    let state = run_in(directory.path(), &command.split(' ').collect::<Vec<_>>());
    assert_eq!(state.code, 0, "{state:?}");
    assert!(state.printed.contains("At 0.060000s") && state.printed.contains("  r0   "));
    let moment =
        replay(directory.path(), &["latest", "--at", "0.0005s", "--format", "json"]).record();
    assert_eq!((&moment["kind"], &moment["at_ns"]), (&"moment".into(), &500_000.into()));
    assert_eq!(moment["nodes"].as_array().unwrap().len(), 5);

    let each = replay(directory.path(), &["latest", "--without", "each"]);
    let parts: Vec<_> = each.printed.lines().map(|line| line.split_whitespace().next()).collect();
    assert_eq!(parts, [Some("1"), Some("c0"), Some("c1")], "{each:?}");
    assert!(each.printed.starts_with("  1     passes "), "{each:?}");
    let record =
        replay(directory.path(), &["latest", "--without", "c1", "--format", "json"]).record();
    let found = (&record["verdict"], &record["property"], &record["at_ns"]);
    assert_eq!(found, (&"fail".into(), &"expectation".into(), &60_000_000.into()));
    let refused = replay(directory.path(), &["latest", "--without", "2"]);
    let said = "error: --without: no such part\nhint: this scenario has 1, c0, c1\n";
    assert_eq!((refused.code, refused.said.as_str()), (2, said));
    // A question has no verdict to compare.
    assert_eq!(replay(directory.path(), &["latest", "--at", "1s", "--exact"]).code, 2);
}

#[test]
fn a_directory_of_a_failure_holds_all_about_it() {
    let (directory, failure, done) = failed();
    let name = failure.file_name().unwrap().to_str().unwrap();
    let record = replay(directory.path(), &["latest", "--format", "json", "--exact"]);
    assert_eq!(record.code, 10);
    let record = record.record();
    assert_eq!(record["kind"], "replay");
    assert_eq!(name, format!("{}-seed-11", record["signature"].as_str().unwrap()));
    assert_eq!((&record["expected"], &record["exact"]), (&false.into(), &true.into()));
    assert_eq!((&record["verdict"], &record["property"]), (&"fail".into(), &"expectation".into()));

    let history = failure.join("history.jsonl");
    let checked = check_in(directory.path(), &[history.to_str().unwrap()]);
    assert_eq!(checked.code, 0, "{}{}", checked.printed, checked.said);
    let readme = fs::read_to_string(failure.join("README.md")).unwrap();
    let first = done.printed.lines().next().unwrap();
    assert!(readme.contains(first) && readme.contains("  reproduce "), "{readme}");

    let latest = directory.path().join("target/vsr-sim/latest");
    let summary = fs::read_to_string(latest.join("summary.json")).unwrap();
    let summary: Value = serde_json::from_str(&summary).unwrap();
    assert_eq!((&summary["kind"], &summary["exit_code"]), (&"replay".into(), &10.into()));
}

#[test]
fn directory_of_a_failure_stands_for_its_shrunk_scenario() {
    let (directory, failure, _) = failed();
    // A bug that has been fixed since.
    fs::write(failure.join("shrunk.json"), r#"{ "format": 1, "seed": 5 }"#).unwrap();
    let shrunk = replay(directory.path(), &["latest"]);
    assert_eq!(shrunk.code, 0, "{}", shrunk.printed);
    assert!(shrunk.printed.contains("this scenario no longer fails"));
    assert_eq!(run_in(directory.path(), &shrunk.command("full run")).code, 10);
    assert_eq!(replay(directory.path(), &["latest", "--exact"]).code, 10);
    let again = run_in(directory.path(), &["shrink", "latest"]);
    assert!(again.said.contains("shrunk.json is already shrunk"), "{again:?}");

    // A fault that now misses its moment.
    let missed = r#"{ "format": 1, "steps": [{ "do": { "crash": { "node": "r0" } },
        "on": { "moment": "event", "kind": "Prepared", "nth": 9999 } }] }"#;
    fs::write(failure.join("shrunk.json"), missed).unwrap();
    let printed = replay(directory.path(), &["latest"]).printed;
    assert!(printed.contains("but 1 step did nothing"), "{printed}");
}

#[test]
fn a_program_that_was_started_in_another_way_shows_no_fix() {
    let directory = tempfile::tempdir().unwrap();
    let raft = vsr_tests::command::example("raft");
    let run = |bug: Option<&str>, arguments: &str| {
        let mut command = isolated(&raft);
        command.current_dir(directory.path()).envs(bug.map(|bug| ("BUG", bug)));
        Done::of(command.args(arguments.split(' ')).output().unwrap())
    };
    let swept =
        run(Some("4"), "sweep --seeds 0..20 --max-failures 1 --shrink-limit 0s --format json");
    let finding = &swept.record()["findings"][0];
    assert!(finding["causes"].as_array().unwrap().len() > 3, "{finding}");
    assert!(finding["commands"]["reproduce"].as_str().unwrap().starts_with("BUG=4 "), "{finding}");
    let other = run(None, "replay latest");
    assert_eq!(other.code, 30, "{other:?}");
    assert!(other.printed.contains("does not prove a fix\n  reproduce   BUG=4 "), "{other:?}");
    assert_eq!(run(None, "replay latest --bisect").code, 0);
}

#[test]
fn files_are_written_to_the_target_directory_of_cargo() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("story.json"), FAILING).unwrap();
    let mut run = isolated(vsr_sim());
    run.current_dir(directory.path()).env("CARGO_TARGET_DIR", "elsewhere");
    let run = Done::of(run.args(["run", "story.json"]).output().unwrap());
    assert_eq!(run.code, 10);
    assert!(directory.path().join("elsewhere/vsr-sim/latest/summary.json").is_file());
    assert!(!directory.path().join("target").exists());
}

#[test]
fn a_replay_that_is_not_the_recorded_run_names_the_first_event_that_differs() {
    let (directory, failure, _) = failed();
    let path = failure.join("events.hash");
    let recorded = fs::read_to_string(&path).unwrap();
    let mut lines: Vec<String> = recorded.lines().map(str::to_owned).collect();
    // The line of event 120; the first line is the header.
    let (at, hash) = lines[120].split_once(' ').unwrap();
    let last = if hash.ends_with('0') { "1" } else { "0" };
    let at_ns: u64 = at.parse().unwrap();
    lines[120] = format!("{at} {}{last}", &hash[..15]);
    fs::write(&path, lines.join("\n") + "\n").unwrap();

    let exact = replay(directory.path(), &["latest", "--exact", "--format", "json"]);
    assert_eq!(exact.code, 30, "{}", exact.said);
    let record = exact.record();
    assert_eq!((&record["exit_code"], &record["exact"]), (&30.into(), &false.into()));
    assert_eq!(record["diverged_at_event"], 120);
    assert_eq!(record["diverged_at_ns"], at_ns);
    let what = record["diverged_at"].as_str().unwrap();
    assert!(
        what.contains(&format!("{}.{:06}s", at_ns / 1_000_000_000, at_ns / 1_000 % 1_000_000)),
        "{what}"
    );

    // Otherwise a warning is printed, and the verdict counts.
    let told = replay(directory.path(), &["latest"]);
    assert_eq!(told.code, 10);
    assert!(told.printed.contains("differs     "), "{}", told.printed);
    // The first difference shows where a code change affects the run.
}

#[test]
fn an_artefact_that_is_cut_in_half_is_refused_with_its_place() {
    for (name, words) in
        [("events.hash", "the file ends"), ("scenario.json", "the file ends too early")]
    {
        let (directory, failure, _) = failed();
        let path = failure.join(name);
        let whole = fs::read_to_string(&path).unwrap();
        let half = &whole[..whole.len() / 2];
        fs::write(&path, half).unwrap();
        let done = replay(directory.path(), &["latest"]);
        assert_eq!((done.code, done.printed.as_str()), (2, ""), "{}", done.said);
        let place = format!("{name}:{}:", half.matches('\n').count() + 1);
        assert!(done.said.contains(&place) && done.said.contains(words), "{}", done.said);
        assert_eq!(done.said.lines().count(), 1, "{}", done.said);
        let bisect = replay(directory.path(), &["latest", "--bisect"]);
        assert_eq!(bisect.code, 125, "such a commit is skipped");
    }
    let (directory, failure, _) = failed();
    let path = failure.join("history.jsonl");
    let whole = fs::read_to_string(&path).unwrap();
    let half = &whole[..whole.len() / 2];
    fs::write(&path, half).unwrap();
    let done = check_in(directory.path(), &[path.to_str().unwrap()]);
    assert_eq!((done.code, done.printed.as_str()), (2, ""), "{}", done.said);
    assert!(done.said.contains(&format!("line {}", half.lines().count())), "{}", done.said);
}

#[test]
fn a_kept_scenario_is_judged_by_what_it_expects() {
    let directory = tempfile::tempdir().unwrap();
    let replay_with = |expect: &str, flags: &[&str]| {
        let story = FAILING.trim_end().strip_suffix('}').unwrap().trim_end();
        let story = format!("{story},\n  \"expect\": {expect}\n}}\n");
        fs::write(directory.path().join("kept.json"), story).unwrap();
        replay(directory.path(), &[&["kept.json"], flags].concat())
    };
    let unmet = replay_with(r#"{ "verdict": "pass" }"#, &[]);
    assert_eq!(unmet.code, 10);
    assert!(
        unmet.printed.contains("  expected    pass\n  found       fail expectation "),
        "{}",
        unmet.printed
    );
    let record = replay_with(r#"{ "verdict": "fail" }"#, &["--format", "json"]);
    let record = record.record();
    assert_eq!((&record["exit_code"], &record["expected"]), (&0.into(), &true.into()));
    let signature = record["signature"].as_str().unwrap();
    let failing = format!(
        r#"{{ "verdict": "fail", "property": "expectation", "signature": "{signature}" }}"#
    );
    let met = replay_with(&failing, &[]);
    assert_eq!(met.code, 0, "{}", met.printed);
    assert!(
        met.printed.contains(&format!("as expected fail expectation {signature}")),
        "{}",
        met.printed
    );
    // `--bisect` ignores the expectation and only asks whether the run fails.
    assert_eq!(replay_with(&failing, &["--bisect"]).code, 10);
    let other = replay_with(&failing.replace(signature, "0123456789abcdef"), &[]);
    assert_eq!(other.code, 10);
    let other = replay_with(r#"{ "verdict": "fail", "property": "agreement" }"#, &[]);
    assert_eq!(other.code, 10);
    // A failure with another signature is a new one, even if the scenario expects a failure.
}

#[test]
fn a_replay_may_be_left_before_its_end() {
    let (directory, failure, _) = failed();
    let done = replay(directory.path(), &["latest", "--until", "40ms"]);
    assert_eq!(done.code, 20, "{}", done.said);
    let (trace, verdict) = done.printed.split_once("UNKNOWN").unwrap();
    assert!(verdict.contains("stopped at 0.040000s"), "{verdict}");
    assert!(verdict.contains("as recorded "), "{verdict}");
    let whole = fs::read_to_string(failure.join("trace.txt")).unwrap();
    assert!(whole.starts_with(trace.trim_end()) && whole.len() > trace.len());
    let last = trace.trim_end().lines().last().unwrap().trim_start();
    assert!(last < "0.040001s" && last > "0.010000s", "{last}");

    // Anything that has not happened by then is unknown, never a pass.
    let record = replay(directory.path(), &["latest", "--until", "40ms", "--format", "json"]);
    assert_eq!(record.printed.parse::<Value>().unwrap()["verdict"], "unknown");
}

#[test]
fn what_cannot_be_replayed_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    for (arguments, words) in [
        (&["latest"][..], "latest: no scenario"),
        (&["nowhere.json"], "nowhere.json: no scenario"),
        (&["story.json", "--exact"], "story.json: no recording in the same directory"),
        (&["story.json", "--until", "soon"], "invalid duration"),
        (&["story.json", "--exact", "--bisect"], "cannot be used with"),
    ] {
        fs::write(directory.path().join("story.json"), FAILING).unwrap();
        let done = replay(directory.path(), arguments);
        assert_eq!((done.code, done.printed.as_str()), (2, ""), "{arguments:?}: {}", done.said);
        assert!(done.said.contains(words), "{arguments:?}: {}", done.said);
    }
}
