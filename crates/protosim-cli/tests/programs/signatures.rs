//! Different bugs have different signatures, and reports use the user's names.
//!
//! A signature is the hash by which a sweep groups failures, and by which `--known` excuses them.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use crate::store::store;
use crate::support::{CALM, Output, Project, exit};

/// A machine `db`, and one client of this model that runs `script` for each `$line`.
fn with_client(name: &str, model: &str, script: &str) -> Project {
    let project = Project::new(
        name,
        &format!(
            "forbid = ['corrupt']\n[machines.db]\nrun = 'sleep 1000'\n\
             [workload.model]\nclient = 'sh {{dir}}/client'\ntype = '{model}'\nclients = 1"
        ),
    );
    project.write("client", format!("while read line; do {script}; done"));
    project
}

/// A shell command that reports a successful operation with this value.
fn answer(value: &str) -> String {
    format!(r#"echo '{{"outcome": "ok", "value":' {value} '}}'"#)
}

fn signature(output: &Output) -> String {
    output.record()["signature"].as_str().expect(&output.text).to_owned()
}

/// The failures in the summary of a calm seed, each as `property (place)`.
fn places(project: &Project) -> Vec<String> {
    let output = project.run("sweep --seeds 0..1 --jobs 1 --profile calm --count-failures");
    let line = Regex::new(r"(\S+) [0-9a-f]{16}(.*): seed 0").unwrap();
    let found = line.captures_iter(&output.text).map(|parts| format!("{}{}", &parts[1], &parts[2]));
    found.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The failures of a suite that prints `output`, and exits with `code`.
fn places_of_suite(output: &str, code: u8) -> Vec<String> {
    let file = format!(
        "machines.idle.run = 'sleep 999'\nworkload.suite.command = 'cat output; exit {code}'"
    );
    let project = Project::new("suite", &file);
    project.write("output", output);
    places(&project)
}

#[test]
fn http_status_stays_and_a_shell_line_is_not_named_after_its_first_word() {
    assert_eq!(
        places_of_suite("curl: (22) The requested URL returned error: 404", 22),
        [
            "suite-passes (sh on client exits with code 22: curl: The requested URL returned error, HTTP 404)"
        ]
    );
}

#[test]
fn failed_test_is_named_without_junit_unless_its_runner_succeeds() {
    let failed = "--- FAIL: TestStock (0.00s)\n    shop_test.go:9: stock is 0";
    assert_eq!(places_of_suite(failed, 1), ["test (`TestStock`: stock is)"]);
    assert!(places_of_suite("--- FAIL: TestThatIsRetried (0.00s)", 0).is_empty());
}

#[test]
fn tests_that_fail_in_the_same_seeds_are_one_finding() {
    let file = "machines.idle.run = 'sleep 999'\nworkload.suite.command = 'bash test'";
    let project = Project::new("together", file);
    let script = "fail() { printf -- '--- FAIL: %s (0s)\\n' $*; exit 1; }
        ((SRANDOM % 2)) && fail TestA TestB; fail TestC";
    project.write("test", script);
    let sweep = project
        .run("sweep --seeds 0..24 --jobs 1 --profile calm --count-failures --max-failures 99");
    let lines = ["  failure  ", "  also as  "].map(|label| sweep.text.matches(label).count());
    assert_eq!(lines, [2, 1], "{}", sweep.text);
}

#[test]
fn failed_test_does_not_hide_the_crash_of_its_runner() {
    let found = places_of_suite("--- FAIL: TestA (0.00s)\nfatal error: concurrent map writes", 2);
    assert!(found[0].starts_with("suite-passes") && found[1].contains("TestA"), "{found:?}");
}

#[test]
fn warnings_at_the_start_are_not_the_reason_for_an_exit() {
    let project = Project::new("warnings", "machines.db.run = 'sh {dir}/db'");
    project
        .write("db", "printf 'slow clock' >&2; echo WARNING saves may fail; echo Bad log; exit 1");
    assert_eq!(places(&project), ["no-crash (the program on db exits with code 1: Bad log)"]);
}

#[test]
fn forbidden_line_is_named_after_its_words() {
    let file = "forbid = ['ERROR']\nmachines.db.run = 'echo ERROR no page 7; exec sleep 99'";
    assert_eq!(
        places(&Project::new("forbidden", file)),
        ["no-forbidden-log (`ERROR` on db: ERROR no page)"]
    );
}

#[test]
fn stored_failure_is_shrunk_and_replayed_under_its_own_signature() {
    let project = with_client("stored", "register", &format!("{}; echo corrupt >&2", answer("1")));
    let read = r#"{"at": "1ms", "do": {"request": {"from": "c0", "operation": "read k0"}}}"#;
    let record = project.run_steps(read, "--format json").record();
    let second = record["further"][0]["signature"].as_str().unwrap();
    project.write(&format!("{second}-seed-0/scenario.json"), project.read("steps.json"));
    for command in ["replay", "shrink --runs 3 --jobs 1"] {
        assert_eq!(
            signature(&project.run(&format!("{command} {second}-seed-0 --format json"))),
            second
        );
    }

    project.edit_config("'corrupt'", "");
    let fixed = project.run(&format!("shrink {second}-seed-0/scenario.json"));
    assert!(fixed.text.contains("no longer fails with the signature"), "{}", fixed.text);
}

#[test]
fn known_anomaly_excuses_no_other_kind() {
    let project = with_client("known", "register", &answer("null"));
    let stale = signature(&project.run("run --seed 0 --profile calm --format json"));
    project.write("known.txt", format!("{stale}  reads see no writes"));
    let sweep = "sweep --seeds 0..3 --profile calm --known known.txt --shrink-limit 0s";
    project.run(sweep).has(exit::OK, &["KNOWN", "a stale read"]);
    project.write("client", format!("while read line; do {}; done", answer("1")));
    project.run(sweep).has(exit::BAD_HISTORY, &["a value that was never written"]);
}

#[test]
fn run_reports_all_properties_that_it_violates() {
    let project = with_client("both", "register", &format!("{}; echo corrupt >&2", answer("1")));
    let read = r#"{"at": "1ms", "do": {"request": {"from": "c0", "operation": "read k0"}}}"#;
    project.run_steps(read, "").has(exit::BAD_HISTORY, &["linearizable", "no-forbidden-log"]);
}

#[test]
fn crash_is_named_after_its_fatal_line_and_its_process() {
    let project = Project::new("fatal", "machines.db.run = 'sh {dir}/start {dir}/worker'");
    project.shell("cp /bin/sh worker").exits(exit::OK);
    project.write("start", "echo FATAL: no page; seq 50; echo bye; $1 -c 'kill -ABRT $$'; :");
    let parts = ["worker on db is killed by SIGABRT", "FATAL: no page"];
    project.run("run --seed 0").has(exit::CRASH, &parts);
    assert_eq!(places(&project), ["no-crash (worker on db is killed by SIGABRT: FATAL: no page)"]);
}

#[test_kind::slow]
fn scenarios_and_reports_have_the_names_of_the_user() {
    let project = store("names");
    let report = project.run("sweep --seeds 0..60 --max-failures 1 --jobs 1");
    let mut text = report.has(exit::BAD_HISTORY, &["write k"]).text.clone();
    project.run("shrink latest --out kept.json");
    text += &project.read("kept.json");
    for seed in 0..8 {
        project.run(&format!("run --seed {seed} --write-scenario drawn.json"));
        text += &project.read("drawn.json");
    }
    for word in [r#""r0""#, "{r0}", "from r0", "leader\"", "{leader}", "replica", " put ", "absent"]
    {
        assert!(!text.contains(word), "`{word}` in:\n{text}");
    }
    project.run("replay kept.json").exits(exit::BAD_HISTORY);
}

#[test]
fn ids_must_be_unique() {
    let run = |name, id| with_client(name, "unique-ids", &answer(id)).run(CALM);
    run("fresh", "$((id += 1))").has(exit::OK, &["all IDs unique"]);
    run("wrapping", "$((id = (id + 1) % 5))").has(exit::BAD_HISTORY, &["unique", "both got"]);
}

const SYNC: &str = "os.fsync(log.fileno())";
const ANSWER: &str = r#"answer = values.get(request["key"])"#;

/// A bug to plant in the corrected server of `protosim init`, by replacing `old` with `new`.
struct Mistake {
    name: &'static str,
    old: &'static str,
    new: &'static str,
}

const MISTAKES: [Mistake; 8] = [
    Mistake { name: "a missing sync", old: SYNC, new: "pass" },
    Mistake { name: "a missing flush", old: "log.flush()", new: "pass" },
    Mistake { name: "a constant answer", old: ANSWER, new: "answer = 1" },
    Mistake {
        name: "a stale cache",
        old: ANSWER,
        new: r#"answer = values.setdefault(("cache", request["key"]), values.get(request["key"]))"#,
    },
    Mistake { name: "a wrong key", old: ANSWER, new: "answer = next(iter(values.values()), None)" },
    Mistake {
        name: "no tolerance for torn lines",
        old: "except ValueError",
        new: "except KeyError",
    },
    Mistake {
        name: "a stale lock file",
        old: "log.seek(0)",
        new: r#"log.seek(0); open("pid", "x")"#,
    },
    Mistake {
        name: "a deadlock",
        old: "log.flush()",
        new: "log.flush(); log.tell() > 200 and lock.acquire()",
    },
];

#[test_kind::slow]
fn mistakes_in_the_first_server_have_different_signatures() {
    let project = Project::empty("mistakes");
    project.run("init");
    let correct = project.read("server.py").replace(&format!("# {SYNC}"), SYNC);
    let mut found = BTreeMap::new();
    for Mistake { name, old, new } in MISTAKES {
        assert!(correct.contains(old), "{name}");
        project.write("server.py", correct.replace(old, new));
        let sweep =
            project.run("sweep --seeds 0..30 --count-failures --shrink-limit 0s --format json");
        let failures = sweep.record()["failures"].as_array().expect(&sweep.text).clone();
        let signatures: BTreeSet<_> =
            failures.iter().map(|failure| failure["signature"].to_string()).collect();
        assert!((1..=3).contains(&signatures.len()), "{name}: {}", sweep.text);
        found.insert(name, signatures);
    }
    assert!(found.values().flatten().collect::<BTreeSet<_>>().len() >= 6, "{found:?}");
}
