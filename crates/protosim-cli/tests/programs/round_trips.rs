//! Faults at the requests of an application, and during its recovery.

use serde_json::{Value, json};

use crate::support::{Project, exit, guest_command};

/// An application that runs `script`. Its function `ask` sends a line to `db`, and waits up to 3 s
/// for the echo.
fn application(script: &str) -> Project {
    let file = format!(
        "faults.mix = 'application'\nenvironment.ECHO = '1'\nforbid = ['BUG']\n\
         machines.app = {{ run = 'bash {{dir}}/app', after = ['db'] }}\n\
         machines.db = {{ run = '{}', ready.port = 7000, trusted = true }}",
        guest_command("round_trips::echo"),
    );
    let project = Project::new("application", &file);
    let ask = "trap '' PIPE; ask() { { echo $* >&3 && read -t 3 -u 3; } 3<>/dev/tcp/db/7000; }";
    project.write("app", format!("{ask}\n{script}"));
    project
}

const WORK: &str = "while sleep 2; do ask get $RANDOM; ask put $RANDOM || echo put failed; done";

fn drawn_steps(project: &Project, seed: u64) -> Vec<Value> {
    project.run(&format!("run --seed {seed} --write-scenario drawn.json --events-max 1"));
    let scenario: Value = serde_json::from_str(&project.read("drawn.json")).unwrap();
    scenario["steps"].as_array().unwrap().clone()
}

fn step_at(kind: &str, text: &str, fault: &str) -> String {
    let on = json!({"moment": "event", "kind": kind, "text": text});
    json!({"on": on, "do": {fault: {"node": "peer"}}, "for": "100ms"}).to_string()
}

#[test]
fn trigger_names_a_request_without_its_values() {
    let project = application(WORK);
    let output = project.run_steps(&step_at("Request", "app -> db: put", "outage"), "--logs -");
    assert_eq!(output.exits(exit::OK).text.matches("put failed").count(), 1, "{}", output.text);

    let run = |kind, text| project.run_steps(&step_at(kind, text, "kill"), "");
    run("Reply", "app -> db: put").has(exit::OK, &["app: kill"]);
    run("Request", "app -> db: put").has(exit::BAD_INPUT, &["`db` is trusted"]);
    run("Reply", "put").has(exit::BAD_INPUT, &["must name a round trip"]);
}

#[test]
fn late_replies_outlast_the_timeout_of_the_caller() {
    let project = application(WORK);
    for (seed, why, length) in [(11, "late reply", "3.6s"), (12, "very late reply", "6.6s")] {
        let step = &drawn_steps(&project, seed)[0];
        assert_eq!([&step["why"], &step["for"]], [why, length]);
    }
}

#[test]
fn summary_lists_the_untried_faults() {
    application(WORK).run("sweep --seeds 3..4").exits(exit::OK).has_in_order(&[
        "2 distinct · 2 of 14 faults tried",
        "`app -> db: get`: all but caller killed, late reply, lost reply, outage, reset,",
        "1 of 12 runs with planned faults · the rest takes about",
    ]);
}

#[test_kind::slow]
fn any_hundred_seeds_try_each_fault_at_each_round_trip() {
    application(WORK)
        .run("sweep --seeds 1234..1334")
        .has(exit::OK, &["14 of 14 faults tried", "complete: 12 runs"]);
}

#[test]
fn request_of_a_recovery_fails() {
    let script = format!("until ask hello; do sleep 1; done; ask recover || echo BUG; {WORK}");
    application(&script).run("run --seed 13").has(exit::SAFETY, &["BUG"]);
}

#[test]
fn service_restarts_while_its_dependency_is_down() {
    let project = application(&format!("ask hello || echo BUG; {WORK}"));
    project.run("run --seed 15").has(exit::SAFETY, &["BUG"]);
}

#[test]
fn trusted_server_restarts_only_if_it_saves_its_data() {
    let restarts_with = |on_stop: &str| {
        let project = application(WORK);
        let server = guest_command("round_trips::echo");
        project.write("db", format!("trap '{on_stop}; exit' TERM; {server} & wait"));
        project.write(
            "protosim.toml",
            project.read("protosim.toml").replace(&server, "bash {dir}/db"),
        );
        // The first seed of `outages` follows a kill, four round trips and two recoveries.
        drawn_steps(&project, 9)[0]["why"] == "a dependency restarts"
    };
    assert!(restarts_with("echo >saved; sync saved"));
    assert!(!restarts_with("echo stopping >log"));
}

#[test]
fn replicas_get_different_wall_clocks_and_faults_while_they_catch_up() {
    let project = Project::new("replicas", "machines.db = { run = 'sleep 9999', count = 3 }");
    let steps: Vec<_> = (0..6).flat_map(|seed| drawn_steps(&project, seed)).collect();
    for why in ["wall clocks differ", "a second fault while it catches up"] {
        assert!(steps.iter().any(|step| step["why"] == why), "{why}: {steps:?}");
    }
}

#[test_kind::program]
#[expect(clippy::disallowed_methods, reason = "an ordinary program")]
fn echo() {
    if std::env::var("ECHO").is_err() {
        return;
    }
    for stream in std::net::TcpListener::bind("0.0.0.0:7000").unwrap().incoming().flatten() {
        std::thread::spawn(move || std::io::copy(&mut &stream, &mut &stream));
    }
}
