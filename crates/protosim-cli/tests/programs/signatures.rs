//! Different bugs have different signatures, and reports have the user's names.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::store;
use crate::{Done, Project};

/// A machine `db`, and one client of this model that runs `script` for each `$line`.
fn with_client(name: &str, model: &str, script: &str) -> Project {
    let project = Project::new(
        name,
        &format!(
            "forbid = ['corrupt']\n[machines.db]\nrun = 'sleep 1000'\n\
             [workload]\nclient = 'sh {{dir}}/client'\nmodel = '{model}'\nclients = 1"
        ),
    );
    project.write("client", format!("while read line; do {script}; done"));
    project
}

fn answer(value: &str) -> String {
    format!(r#"echo '{{"outcome": "ok", "value":' {value} '}}'"#)
}

fn signature(done: &Done) -> String {
    done.record()["signature"].as_str().expect(&done.1).to_owned()
}

#[test]
fn known_anomaly_excuses_no_other_kind() {
    let project = with_client("known", "register", &answer("null"));
    let stale = signature(&project.run("run --seed 0 --profile calm --format json"));
    project.write("known.txt", format!("{stale}  reads see no writes"));
    let sweep = "sweep --seeds 0..3 --profile calm --known known.txt --shrink-limit 0s";
    project.run(sweep).has(0, &["KNOWN", "a stale read"]);
    project.write("client", format!("while read line; do {}; done", answer("1")));
    project.run(sweep).has(11, &["a value that was never written"]);
}

#[test]
fn run_reports_all_properties_that_it_violates() {
    let project = with_client("both", "register", &format!("{}; echo corrupt >&2", answer("1")));
    let read = r#"{"at": "1ms", "do": {"request": {"from": "c0", "operation": "read k0"}}}"#;
    project.run_steps(read, "").has(11, &["linearizable", "forbidden-log"]);
}

#[test]
fn crash_is_named_after_its_fatal_line_and_its_process() {
    let child = std::env::current_exe().unwrap();
    let crash = |name, fatal: &str, last: &str| {
        let script =
            format!("echo {fatal}; seq 50; echo {last}; $1 --ignored --exact store::aborts; :");
        let file = format!("machines.db.run = 'STORE_SYNC=1 sh {{dir}}/start {}'", child.display());
        let project = Project::new(name, &file);
        project.write("start", script);
        let died = format!("{} on db dies of SIGABRT", child.file_name().unwrap().display());
        project.run("run --seed 0").has(13, &[&died, fatal]);
        signature(&project.run("run --seed 0 --format json"))
    };
    let first = crash("first", "FATAL: no page", "see the manual");
    assert_eq!(first, crash("second", "FATAL: no page", "please report this"));
    assert_ne!(first, crash("third", "FATAL: no lock", "see the manual"));
}

#[test]
fn scenarios_and_reports_have_the_names_of_the_user() {
    let project = store("names");
    let report = project.run("sweep --seeds 0..60 --max-failures 1 --jobs 1");
    let mut text = report.has(11, &["write k"]).1.clone();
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
    project.run("replay kept.json").has(11, &[]);
}

#[test]
fn ids_must_be_unique() {
    let run =
        |name, id| with_client(name, "unique-ids", &answer(id)).run("run --seed 0 --profile calm");
    run("fresh", "$((id += 1))").has(0, &["all IDs unique"]);
    run("wrapping", "$((id = (id + 1) % 5))").has(11, &["unique", "both got"]);
}

const SYNC: &str = "os.fsync(log.fileno())";
const ANSWER: &str = r#"answer = values.get(request["key"])"#;

/// Mistakes in the corrected server of `protosim init`, as a text and its replacement.
const MISTAKES: [(&str, &str, &str); 8] = [
    ("a missing sync", SYNC, "pass"),
    ("a missing flush", "log.flush()", "pass"),
    ("a constant answer", ANSWER, "answer = 1"),
    (
        "a stale cache",
        ANSWER,
        r#"answer = values.setdefault(("cache", request["key"]), values.get(request["key"]))"#,
    ),
    ("a wrong key", ANSWER, "answer = next(iter(values.values()), None)"),
    ("no tolerance for torn lines", "except ValueError", "except KeyError"),
    ("a stale lock file", "log.seek(0)", r#"log.seek(0); open("pid", "x")"#),
    ("a deadlock", "log.flush()", "log.flush(); log.tell() > 200 and lock.acquire()"),
];

#[test]
#[ignore = "slow, and it needs Python, so only .ci/run runs it"]
fn mistakes_in_the_first_server_have_different_signatures() {
    let project = Project::empty("mistakes");
    project.run("init");
    let correct = project.read("server.py").replace(&format!("# {SYNC}"), SYNC);
    let mut found = BTreeMap::new();
    for (mistake, text, replacement) in MISTAKES {
        assert!(correct.contains(text), "{mistake}");
        project.write("server.py", correct.replace(text, replacement));
        let sweep =
            project.run("sweep --seeds 0..30 --count-failures --shrink-limit 0s --format json");
        let failures = sweep.record()["failures"].as_array().expect(&sweep.1).clone();
        let signatures: BTreeSet<_> =
            failures.iter().map(|it| it["signature"].to_string()).collect();
        assert!((1..=3).contains(&signatures.len()), "{mistake}: {}", sweep.1);
        found.insert(mistake, signatures);
    }
    assert!(found.values().flatten().collect::<BTreeSet<_>>().len() >= 6, "{found:?}");
}
