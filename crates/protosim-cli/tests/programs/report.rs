//! Reports in the terminal and in a browser.

#[path = "../../../../tests/src/browser.rs"]
#[expect(unreachable_pub, reason = "another crate exports it")]
mod browser;

use serde_json::{Value, json};

use self::browser::Browser;
use crate::support::{Project, exit};

const READER: &str = include_str!("../../../../tests/tests/report/reader.js");

#[test]
fn fault_and_fatal_line_come_first_without_harmless_losses() {
    let file = r#"
        [machines.db]
        setup = "touch a b c d e f"
        run = """if test -e used; then echo 'fatal: bad log'; echo bye; exit 1; fi; \
          touch used; sync; sleep 3; for name in a b c d e f; do seq 5000 > $name; done; sleep 99"""
    "#;
    let crash = r#"{"at": "4s", "do": {"power-loss": {"node": "db"}}, "for": "1s"}"#;
    let output = Project::new("cause", file).run_steps(crash, "");
    let first = output.exits(exit::CRASH).text.split("\n\n").nth(1).unwrap();
    for part in ["Likely cause", "db crashes", "db logs fatal: bad log"] {
        assert!(first.contains(part), "no `{part}` at the start of:\n{}", output.text);
    }
    assert!(!first.contains("was never synced"), "{first}");
}

#[test]
fn likely_cause_has_the_work_that_a_fault_has_interrupted() {
    let file = r#"
        faults.mix = "application"
        checks.done = { command = "test -e done", on = "worker" }
        machines.queue = { run = "/usr/bin/python3 {dir}/server.py", ready.port = 7000 }
        machines.worker = { run = "bash -e {dir}/worker", after = ["queue"], restart = true }
    "#;
    let project = Project::new("interrupted", file);
    let queue = [
        "import socket, time",
        "worker = (server := socket.create_server(('', 7000))).accept()[0]",
        r"for line in b'job 17\n', b'go\n': time.sleep(2); worker.send(line)",
        "time.sleep(999)",
    ];
    project.write("server.py", queue.join("\n"));
    project.write(
        "worker",
        "test -e ran || { : >ran; exec </dev/tcp/queue/7000; read; read -t 3; : >done; }; sleep 999",
    );
    for (fault, cause) in [
        (r#""kill": {"node": "worker"}"#, "kill {worker}"),
        (r#""pause": {"node": "queue"}"#, "{queue} for 4.000 s"),
    ] {
        let output =
            project.run_steps(&format!(r#"{{"at": "2s", "do": {{{fault}}}, "for": "4s"}}"#), "");
        output.has(exit::SAFETY, &["`job 17`: its latest message", cause]);
    }
}

#[test]
fn likely_cause_has_the_lost_writes_that_the_failure_needs() {
    let blamed = |name, recovery: &str| {
        let file = "[machines.db]\nsetup = 'touch a b c d e'\nrun = 'sh {dir}/db'";
        let project = Project::new(name, file);
        let work = ": >used; sync; sleep 3; for name in a b c d e new; do echo x >$name; done";
        project.write(
            "db",
            format!("if test -e used; then {recovery} || exit 1; fi; {work}; sleep 99"),
        );
        let crash = json!({"at": "4s", "do": {"power-loss": {"node": "db"}}, "for": "1s"});
        let scenario = json!({"format": 1, "cluster": {"keeps": "nothing"}, "steps": [crash]});
        project.write("crash.json", scenario.to_string());
        let output = project.run("run crash.json");
        let cause = output.exits(exit::CRASH).text.split("\n\n").nth(1).unwrap();
        let mut files = vec!["a", "b", "c", "d", "e", "new"];
        files.retain(|file| cause.contains(&format!("/data/{file} ")));
        files
    };
    assert_eq!(blamed("one", "test -s d"), ["d"]);
    assert_eq!(blamed("both", "test -s b -a -s e"), ["b", "e"]);
    assert_eq!(blamed("name", "test -s new"), ["new"]);
}

const COLORED_LOG: &str = r#"
    machines.web.run = '''sleep 2; printf '\033[31mERROR\033[0m: no such table\n'; sleep 999'''
    workload.suite.command = "sleep 2; false"
"#;

#[test]
fn log_line_is_data_in_json_and_has_no_colors_in_xml() {
    let project = Project::new("colors-xml", COLORED_LOG);
    let output = project.run("sweep --seeds 0..1 --profile calm --shrink-limit 0s --format json");
    let finding = &output.exits(exit::SAFETY).record()["findings"][0];
    let parts = finding["parts"].as_array().unwrap();
    let timeline = parts.iter().find(|part| part["kind"] == "timeline").unwrap();
    let mut events = timeline["events"].as_array().unwrap().iter();
    let logged = events.find(|event| event["source"] == "web").unwrap();
    assert_eq!(logged["text"], "\x1b[31mERROR\x1b[0m: no such table");

    let xml = project.read("target/protosim/latest/junit.xml");
    assert!(xml.contains(&format!("<failure message={}>", finding["headline"])), "{xml}");
    assert!(xml.contains("web  ERROR: no such table") && !xml.contains("[31m"), "{xml}");
}

#[test_kind::needs(chromium)]
fn page_shows_each_kind_of_part_and_no_color_codes() {
    let project = Project::new("colors-page", COLORED_LOG);
    project.run("run --seed 0 --profile calm --report run.html").exits(exit::SAFETY);
    let mut browser = Browser::start(&project.directory.join("target"));
    browser.open(&project.directory.join("run.html"));
    let sample = include_str!("../../../core/protosim-engine/src/run/description/sample.json");
    let script = include_str!("report_parts.js");
    let found = browser.run(&format!("{READER}\nconst SAMPLE = {sample};\n{script}"));
    assert!(browser.problems().is_empty(), "{:?}", browser.problems());
    shows(&found, "cells", "ERROR: no such table");
    shows(&found, "logs", "ERROR: no such table");
    assert!(!found["page"].as_str().unwrap().contains("[31m"), "{found}");
    insta::assert_snapshot!("html_of_each_kind_of_part", found["sample"].as_str().unwrap());
}

#[test_kind::needs(chromium)]
fn page_of_a_test_command_has_no_cluster() {
    let project = Project::empty("test-page");
    project.write("test.sh", "echo 'no seat'; exit 1");
    project.run("test --jobs 1 --seeds 0..1 -- sh test.sh").exits(exit::SAFETY);
    project.run("replay latest --report run.html").exits(exit::SAFETY);
    let mut browser = Browser::start(&project.directory.join("target"));
    browser.open(&project.directory.join("run.html"));
    let found = browser.run(&format!(
        "{READER}\nreturn {{ header: texts('header'), summary: texts('.summary'), \
         others: all('.diagram, .properties').length }};"
    ));
    assert!(browser.problems().is_empty(), "{:?}", browser.problems());
    shows(&found, "header", "sh test.sh");
    shows(&found, "summary", "no seat");
    assert!(!found["header"].to_string().contains("client"), "{found}");
    assert_eq!(found["others"], 0, "{found}");
}

#[test_kind::needs(chromium)]
fn page_of_a_flaky_test_has_its_cause_and_its_remedy() {
    let project = Project::empty("flaky-page");
    project.write("test.sh", "test $(od -An -N1 -tu1 /dev/urandom) -lt 128");
    let output = project.run("test --jobs 1 --seeds 0..16 --fail-on randomness -- sh test.sh");
    let mut lines = output.exits(exit::SAFETY).text.lines();
    let page = lines.find_map(|line| line.strip_prefix("  report ")).expect(&output.text);
    let mut browser = Browser::start(&project.directory.join("target"));
    browser.open(&project.directory.join(page.trim()));
    let found = browser.run(&format!("{READER}\nreturn {{ rows: texts('.diagnosis') }};"));
    assert!(browser.problems().is_empty(), "{:?}", browser.problems());
    shows(&found, "rows", "randomness: with some random numbers");
    shows(&found, "rows", "Seed the generator");
}

/// Finds a failure, and reads its page with `report.js`, which filters the logs by `filter`.
///
/// The likely cause is a guess, and seeds depend on the installed servers. So this takes the first
/// of a few failures for which the terminal shows `cause`.
#[expect(clippy::float_arithmetic, reason = "the page has times in seconds")]
fn read_failure(project: &Project, options: &str, cause: &str, filter: &str) -> Value {
    let sweep = format!("{options}sweep --jobs 1 --shrink-limit 0s --max-failures 1 --seeds");
    let mut texts = (0..4).map(|n| project.run(&format!("{sweep} {}..{n}99", 100 * n)).text);
    let has_cause = |part: &str| part.contains("Likely cause") && part.contains(cause);
    assert!(texts.any(|text| text.split("\n\n").any(has_cause)), "no cause has `{cause}`");

    let mut failures =
        project.directory.join("target/protosim/latest/failures").read_dir().unwrap();
    let mut browser = Browser::start(&project.directory.join("target"));
    browser.open(&failures.next().unwrap().unwrap().path().join("report.html"));
    let script = include_str!("report.js");
    let found = browser.run(&format!("{READER}\nconst FILTER = {filter:?};\n{script}"));
    assert!(browser.problems().is_empty(), "{:?}", browser.problems());
    assert_eq!(found["empty"], 0, "{found}");
    assert!(found["folded"].as_u64() < found["unfolded"].as_u64(), "{found}");
    shows(&found, "suspects", cause);
    shows(&found, "held", "no-crash");
    shows(&found, "requests", "median");

    // The command on the page must stop at the selected moment.
    let (_, time) = found["command"].as_str().unwrap().split_once("scenario.json --at ").unwrap();
    let (seconds, _) = time.split_once("s --exec ").unwrap();
    let time: f64 = seconds.parse().unwrap();
    assert!((time - found["moment"].as_f64().unwrap()).abs() < 1e-6, "{found}");
    found
}

/// As [`read_failure`], for a copy of a directory in `examples/`.
fn read_example(name: &str, options: &str, cause: &str, filter: &str) -> Value {
    let project = Project::empty(name);
    let directory = format!("{}/../../examples/{name}", env!("CARGO_MANIFEST_DIR"));
    for entry in std::fs::read_dir(directory).unwrap().map(Result::unwrap) {
        if entry.path().is_file() {
            std::fs::copy(entry.path(), project.directory.join(entry.file_name())).unwrap();
        }
    }
    read_failure(&project, options, cause, filter)
}

#[track_caller]
fn shows(found: &Value, part: &str, text: &str) {
    assert!(found[part].to_string().contains(text), "no `{text}` in `{part}` of {found}");
}

#[test_kind::needs(chromium)]
fn page_of_a_store_names_the_unsynced_write() {
    let project = Project::empty("store");
    project.run("init store").exits(exit::OK);
    let found = read_failure(&project, "", "finds that", "");
    shows(&found, "suspects", "/data/log");
    shows(&found, "violated", "linearizable");
    shows(&found, "painted", "server.py");
}

#[test_kind::needs(chromium)]
fn page_of_jobs_names_the_repeated_call_and_a_command_that_works() {
    let project = Project::empty("jobs");
    project.run("init jobs").exits(exit::OK);
    let found = read_failure(&project, "", "the same as at", "paid");
    assert_eq!(found["violated"], json!(["no-duplicate-jobs"]));
    shows(&found, "suspects", "order=77");
    shows(&found, "held", "no-lost-jobs");
    shows(&found, "painted", "worker.py");
    let command = found["command"].as_str().unwrap().strip_prefix("protosim ").unwrap();
    let output = project.run(&format!("{command} expr 123456 + 1"));
    assert!(output.text.contains("123457"), "{}", output.text);
}

#[test_kind::needs(chromium, redis)]
fn page_of_sentinel_has_commands_and_the_clock_of_the_logs() {
    let found = read_example("sentinel", "", "redis-", "+switch-master");
    assert_eq!(found["lanes"], json!(["redis-0", "redis-1", "redis-2"]));
    shows(&found, "painted", "--sentinel");
    shows(&found, "painted", "SMEMBERS set");
    shows(&found, "logs", "+switch-master");
    for line in found["logs"].as_array().unwrap() {
        let utc = line[0].as_str().unwrap();
        let text = line[1].as_str().unwrap();
        let second = utc.split(['T', '.']).nth(1).unwrap();
        assert!(text.contains(second) && text.contains("+switch-master"), "{line}");
    }
}

#[test_kind::needs(chromium, etcd)]
fn page_of_etcd_shows_which_member_has_answered() {
    let found = read_example("etcd", "--set reads=serializable ", "etcd-", "");
    shows(&found, "violated", "linearizable");
    shows(&found, "painted", "POST /v3/kv/");
}

#[test_kind::needs(chromium, postgres)]
fn page_of_orders_names_the_repeated_statement() {
    let found = read_example("orders", "", "the same as at", "");
    shows(&found, "painted", "INSERT INTO payments");
    shows(&found, "held", "no-forbidden-log");
}
