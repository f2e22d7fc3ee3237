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
fn trigger_matches_a_request_with_a_secret_by_its_value_or_by_its_name() {
    let project = application("while sleep 2; do ask use $DB_PASSWORD || echo use failed; done");
    project.edit_config("environment.ECHO", "environment.DB_PASSWORD = 'marker'\nenvironment.ECHO");
    for text in ["app -> db: use marker", "app -> db: use DB_PASSWORD"] {
        let output = project.run_steps(&step_at("Request", text, "outage"), "--logs -");
        assert_eq!(output.exits(exit::OK).text.matches("use failed").count(), 1, "{}", output.text);
    }
}

#[test]
fn late_replies_outlast_the_timeout_of_the_caller() {
    let project = application(WORK);
    for (seed, why, length) in [(12, "late reply", "3.6s"), (13, "very late reply", "6.6s")] {
        let step = &drawn_steps(&project, seed)[0];
        assert_eq!([&step["why"], &step["for"]], [why, length]);
    }
}

#[test]
fn summary_lists_the_untried_faults() {
    application(WORK).run("sweep --seeds 3..4").exits(exit::OK).has_in_order(&[
        "2 distinct · 2 of 16 faults tried",
        "`app -> db: get`: only closed",
        "1 of 13 runs with planned faults · the rest takes about",
    ]);
}

#[test_kind::slow]
fn any_hundred_seeds_try_each_fault_at_each_round_trip() {
    application(WORK)
        .run("sweep --seeds 1234..1334")
        .has(exit::OK, &["16 of 16 faults tried", "complete: 13 runs"]);
}

#[test]
fn request_of_a_recovery_fails() {
    let script = format!("until ask hello; do sleep 1; done; ask recover || echo BUG; {WORK}");
    application(&script).run("run --seed 15").has(exit::SAFETY, &["BUG"]);
}

#[test]
fn service_restarts_while_its_dependency_is_down() {
    let project = application(&format!("ask hello || echo BUG; {WORK}"));
    project.run("run --seed 16").has(exit::SAFETY, &["BUG"]);
}

#[test]
fn trusted_server_restarts_only_if_it_saves_and_loads_its_data() {
    let with = |on_start: &str, on_stop: &str| {
        let project = application(WORK);
        let server = guest_command("round_trips::echo");
        project.write("db", format!("{on_start}; trap '{on_stop}; exit' TERM; {server} & wait"));
        let file = project.read("protosim.toml").replace(&server, "bash {dir}/db");
        let executable = std::env::current_exe().unwrap();
        project.write("protosim.toml", format!("visible = [{executable:?}]\n{file}"));
        project
    };
    let load = "cat data || :";
    let save = "echo saved data >data; sync data";
    // The first seed of `outages` follows a kill, four round trips and two recoveries.
    with(load, save).run("run --seed 9 --logs -").has(exit::OK, &["db saved data"]);

    let restart = r#"{"at": "1s", "do": {"terminate": {"node": "db"}}, "for": "1s"}"#;
    for project in [with(load, "echo unsynced >data"), with(":", save)] {
        project.run_steps(restart, "").has(exit::BAD_INPUT, &["`db` is trusted"]);
    }
}

#[test]
fn service_that_keeps_failing_backs_off_until_the_outage_ends() {
    let project = application("echo starting; while ask get; do sleep 1; done; exit 1");
    let file = project.read("protosim.toml").replace("after =", "restart = true, after =");
    project.write("protosim.toml", file);
    let outage = r#"{"at": "1s", "do": {"outage": {"node": "db"}}, "for": "100s"}"#;
    let scenario = format!(r#"{{"format": 1, "duration": "120s", "steps": [{outage}]}}"#);
    project.write("outage.json", scenario);
    let output = project.run("run outage.json --logs -");
    let starts = output.exits(exit::OK).text.lines().filter(|line| line.ends_with("app starting"));
    let seconds = starts.filter_map(|line| line.split('.').next()?.parse().ok());
    // After a first retry, it waits 10, 20 and 40 s. The end of the outage cuts the 80 s short.
    let tens_of_seconds: Vec<u32> = seconds.map(|second: u32| second / 10).collect();
    assert_eq!(tens_of_seconds, [0, 1, 3, 7, 10]);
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
