//! The jobs workload, and the operational faults of applications: deploys and outages.
//!
//! A run numbers its jobs from 7700001. Those that it submits after the faults have IDs from
//! 7790000.

use insta::assert_snapshot;
use protosim_engine::engine::Span;
use serde_json::{Value, json};
use test_effort::quick_or_full;

use crate::support::{CALM, Project, exit, guest_command};

/// A queue in the files of the client's machine. `work` is what happens to each job `$id`.
pub(crate) fn queue(name: &str, work: &str, keys: &str) -> Project {
    // Loading a locale would take most of the system calls of each `cat`.
    let file = format!(
        "faults.mix = 'application'\nenvironment.LC_ALL = 'C'\n\
         machines.unused.run = 'sleep 100000'\n\
         [workload.jobs]\nsubmit = 'echo {{id}} >>queue'\ndone = 'sh {{dir}}/done'\n\
         clients = 1\nwithin = '1m'\nsetup = 'touch queue done failed'\n{keys}"
    );
    let project = Project::new(name, &file);
    // No worker runs. `done` does the work after it has printed, so a job shows in the next list.
    project.write("done", format!("cat done; while read id; do {work}; done <queue; : >queue"));
    project
}

#[test]
fn job_that_is_done_later_passes() {
    let output = queue("later", "echo $id >>done", "").run(CALM);
    assert_snapshot!(output.has(exit::OK, &["done exactly once"]).redacted());
}

#[test]
fn backlog_of_more_jobs_than_requests_gets_more_time() {
    let project = queue("backlog", ":", "requests = 2");
    // Each job takes 20 s, counted from the first listing.
    let done =
        "test -e began || date +%s >began; head -n $((($(date +%s) - $(cat began)) / 20)) queue";
    project.write("done", done);
    project.write("six.json", json!({"format": 1, "workload": {"requests": 6}}).to_string());
    project.run("run six.json").has(exit::OK, &["done exactly once"]);
}

#[test]
fn job_must_be_done_once_unless_it_is_listed_as_failed() {
    let lose = "[ $id = 7700002 ] || echo $id >>done";
    let state = "state = 'echo no row for {id}'";
    let parts = ["no-lost-jobs", "Job 7700002 was accepted", "no row for 7700002"];
    let lost = queue("lost", lose, state).run(CALM);
    assert_snapshot!("report_of_a_lost_job", lost.has(exit::SAFETY, &parts).redacted());
    let given_up = format!("{lose}; [ $id != 7700002 ] || echo $id >>failed");
    queue("given-up", &given_up, "failed = 'cat failed'").run(CALM).exits(exit::OK);

    let repeat = "echo $id >>done; echo row $id with key $id >>done";
    queue("twice", repeat, "")
        .run(CALM)
        .has(exit::SAFETY, &["no-duplicate-jobs", "Job 7700001 was done more"]);
}

#[test]
fn missing_job_is_announced_and_named_if_the_sweep_ends_first() {
    let project = queue("suspicion", "[ $id = 7700002 ] || echo $id >>done", "");
    // This server keeps the run from ever reaching the end of `within`.
    project.edit_config("sleep 100000", "while sleep 1; do :; done");
    project.edit_config("'1m'", "'1h'");
    let sweep = "sweep --seeds 0..1 --profile calm --jobs 1 --out target/out";
    let announcement = "grep -q 'seed 0 is still waiting for job 7700002' target/log";
    project
        .run_and_meanwhile(sweep, announcement, "kill -INT $pid")
        .has(exit::INTERRUPTED, &["unresolved     seed 0 was still waiting for job 7700002, for"]);
    project.run("merge target/out").has(exit::UNKNOWN, &[": seed 0 was still waiting for job"]);
}

#[test]
fn job_that_outlasts_the_new_job_that_woke_it_is_late_and_not_lost() {
    let project = queue("slow", ":", "");
    project.write("done", "test -e woken && cat queue; grep ^779 queue && : >woken; :");
    project
        .run(CALM)
        .has(exit::NO_PROGRESS, &["only after another job is submitted"])
        .lacks("no-lost-jobs");
}

#[test]
fn submission_without_an_answer_need_not_be_done() {
    let project = queue("unanswered", "echo $id >>done", "");
    project.edit_config("echo {id} >>", "if [ {id} = 7700002 ]; then sleep 99; fi; echo {id} >>");
    project.run(CALM).exits(exit::OK);
}

#[test]
fn at_most_once_excuses_a_loss_only_after_a_fault() {
    let pause = json!({"at": "0s", "do": {"pause": {"node": "unused"}}, "for": "1s"});
    let scenario = json!({"format": 1, "workload": {"requests": 3}, "steps": [pause]});
    let project = queue("loss", "[ $id = 7700002 ] || echo $id >>done", "expect = 'at-most-once'");
    project.run(CALM).has(exit::SAFETY, &["does not excuse this"]);
    project.write("pause.json", scenario.to_string());
    project.run("run pause.json").has(exit::OK, &["missed a job 1 time"]);
}

#[test]
fn command_that_never_succeeds_fails_with_its_error() {
    let project = queue("typo", ":", "");
    project.write("done", "echo no such table >&2; exit 1");
    project.run(CALM).has(exit::NO_PROGRESS, &["`done` fails for 60s", "no such table"]);
}

/// A worker that needs 2 s to finish its job after `SIGTERM`.
fn slow_worker(name: &str, keys: &str) -> Project {
    let file = format!(
        "forbid = ['LOST']\n[faults]\nmix = 'application'\nkinds = ['terminate']\n\
         [machines.worker]\nrun = 'sh {{dir}}/work'\n{keys}"
    );
    let project = Project::new(name, &file);
    let script = "test -e busy && echo LOST the job in progress
        trap 'touch busy; sleep 2; rm busy; exit' TERM
        sleep 100000 & wait";
    project.write("work", script);
    project
}

#[test]
fn deploy_has_a_grace_period() {
    let seeds = quick_or_full(8, 30);
    let sweep = &format!("sweep --seeds 0..{seeds} --shrink-limit 0s --max-failures 1");
    slow_worker("enough", "grace = '10s'").run(sweep).has(exit::OK, &[&format!("{seeds} passed")]);
    slow_worker("short", "grace = '1s'").run(sweep).has(exit::SAFETY, &["LOST"]);
    slow_worker("overlap", "grace = '10s'\noverlap = true").run(sweep).has(exit::SAFETY, &["LOST"]);
}

#[test_kind::slow]
fn outages_last_from_milliseconds_to_minutes() {
    let file = "faults.mix = 'application'\nmachines.db = { run = 'sleep 9999', trusted = true }";
    let project = Project::new("lengths", file);
    let mut lengths = Vec::new();
    for seed in 0..80 {
        project.run(&format!("run --seed {seed} --write-scenario drawn.json --events-max 1"));
        let scenario: Value = serde_json::from_str(&project.read("drawn.json")).unwrap();
        for step in scenario["steps"].as_array().into_iter().flatten() {
            let fault = step["do"].as_object().unwrap().keys().next().unwrap();
            assert!(!["kill", "terminate", "power-loss"].contains(&&**fault), "{step}");
            if fault == "outage"
                && let Some(length) = step["for"].as_str()
            {
                lengths.push(length.parse::<Span>().unwrap());
            }
        }
    }

    assert!(lengths.iter().any(|length| *length < Span::from_ms(50)), "{lengths:?}");
    assert!(lengths.iter().any(|length| *length > Span::from_secs(120)), "{lengths:?}");
}

#[test]
fn outage_resets_connections_unless_it_is_silent_and_keeps_the_memory() {
    let file = format!(
        "faults.mix = 'application'\nenvironment.COUNTER = 'db.internal:7000'\n\
         [machines.app]\nrun = '{}'\nafter = ['db']\n\
         [machines.db]\nrun = '{}'\nready.port = 7000\naliases = ['db.internal']\ntrusted = true",
        guest_command("jobs::listener"),
        guest_command("jobs::counter"),
    );
    let project = Project::new("outage", &file);
    let logs = |silent: bool| {
        let outage = json!({"outage": {"node": "db", "silent": silent}});
        let steps = [
            json!({"at": "1s", "do": outage, "for": "2s"}),
            json!({"at": "9s", "do": {"heal": {}}}),
        ];
        project.run_steps(&format!("{}, {}", steps[0], steps[1]), "--logs -")
    };
    let kill = r#"{"at": "1s", "do": {"kill": {"node": "db"}}}"#;
    project.run_steps(kill, "").has(exit::BAD_INPUT, &["`db` is trusted"]);
    logs(false).has(exit::OK, &["ConnectionReset", "ConnectionRefused", "connection 2"]);
    let silent = logs(true);
    silent.has(exit::OK, &["connection 1"]).lacks("Connection");

    // The first outage ends while the second one lasts, so nothing refuses the next attempt.
    let steps = r#"{"at": "1s", "do": {"outage": {"node": "db"}}, "for": "200ms"},
        {"at": "1100ms", "do": {"outage": {"node": "db", "silent": true}}, "for": "3s"},
        {"at": "9s", "do": {"heal": {}}}"#;
    let both = project.run_steps(steps, "--logs -");
    both.has(exit::OK, &["ConnectionReset", "connection 2"]).lacks("ConnectionRefused");
}

#[test]
fn job_timeline_has_no_retransmissions() {
    let machines = format!(
        "[machines.db]\nrun = '{}'\nready.port = 7000\n\
         environment.COUNTER = '1'\n[machines.app]\nrun = 'bash {{dir}}/tell'\nafter = ['db']",
        guest_command("jobs::counter")
    );
    let project = queue("retransmitted", "[ $id = 7700001 ] || echo $id >>done", &machines);
    project.write("tell", "exec 3<>/dev/tcp/db/7000; sleep 4; echo 7700001 >&3; sleep 100000");
    let steps = r#"[{"at": "2s", "do": {"pause": {"node": "db"}}, "for": "8s"}]"#;
    let scenario = format!(r#"{{"format": 1, "workload": {{"requests": 2}}, "steps": {steps}}}"#);
    project.write("pause.json", scenario);
    let report = project.run("run pause.json");
    assert_eq!(
        report.has(exit::SAFETY, &["no-lost-jobs"]).text.matches("app → db  7700001").count(),
        1,
        "{}",
        report.text
    );
}

/// Tells each connection its number, and keeps it open.
#[test_kind::program]
#[expect(clippy::disallowed_methods, reason = "an ordinary program")]
fn counter() {
    use std::io::Write as _;
    if std::env::var("COUNTER").is_err() {
        return;
    }
    let mut open = Vec::new();
    for stream in std::net::TcpListener::bind("0.0.0.0:7000").unwrap().incoming() {
        let mut stream = stream.unwrap();
        writeln!(stream, "connection {}", open.len() + 1).ok();
        open.push(stream);
    }
}

/// Prints what it receives, and connects again after an error.
#[test_kind::program]
#[expect(clippy::disallowed_methods, reason = "an ordinary program")]
fn listener() {
    use std::io::{self, Write as _};
    while let Ok(address) = std::env::var("COUNTER") {
        let stream = std::net::TcpStream::connect(address);
        let result = stream.and_then(|mut stream| io::copy(&mut stream, &mut io::stdout()));
        writeln!(io::stdout(), "{:?}", result.map_err(|error| error.kind())).unwrap();
        std::thread::sleep(std::time::Duration::from_millis(700));
    }
}

#[test]
fn check_gets_the_history() {
    let check = "[checks.few]\ncommand = 'grep 7700003 {history}'";
    queue("history", "echo $id >>done", check).run(CALM).has(exit::SAFETY, &[r#""f":"submit""#]);
}

#[test]
fn boot_ends_after_a_few_equal_exits() {
    for ready in ["", "ready.port = 80"] {
        let run = "echo start; echo ImportError: no module named celry; exit 1";
        let project = Project::new(
            "typo",
            &format!("[machines.web]\nrun = '{run}'\nrestart = true\n{ready}"),
        );
        let output = project.run("run --seed 0 --logs -");
        output.has(
            exit::NO_PROGRESS,
            &["5 starts that failed in the same way", "no module named celry"],
        );
        assert!(output.text.matches("web start\n").count() <= 6, "{}", output.text);
    }
}

#[test]
fn step_runs_once_and_others_can_wait_for_it() {
    let file = "machines.web = { run = 'sleep 9999', after = ['migrate'] }\n\
                machines.migrate.setup = 'sleep 3; echo migrated'";
    let output = Project::new("step", file).run("run --seed 0 --logs -");
    assert_eq!(output.exits(exit::OK).text.matches("migrated").count(), 1, "{}", output.text);
}

#[test]
fn path_of_the_user_wins_over_the_system() {
    let project = Project::new("path", "machines.web.run = 'sleep 9999'");
    project.write_executable("bin/sleep", "#!/bin/sh\necho my own sleep; exec /bin/sleep $1");
    let path = format!("{}/bin:/usr/bin:/bin", project.directory.display());
    project
        .run_with(&[("PATH", path.as_ref())], "run --seed 0 --logs -")
        .has(exit::OK, &["my own sleep"]);
}

#[test]
fn checks_come_before_the_test_stops_a_worker() {
    let worker = "machines.worker = { count = 2, run = 'touch up; exec sleep 9999' }\n";
    let check = "[checks.runs]\non = 'worker'\nholds = 'always'\n\
                 command = 'grep -qs sleep /proc/*/comm || echo stopped'";
    let project = queue("retired", "echo $id >>done", check);
    project.write("protosim.toml", worker.to_owned() + &project.read("protosim.toml"));
    project.run(CALM).has(exit::OK, &["each of 2 workers", "no packet or log line shows"]);
}

#[test]
fn links_to_trusted_machines_break() {
    let file = "faults = { mix = 'application', kinds = ['partition'] }\n\
                machines.db = { run = 'sleep 9999', trusted = true }\n\
                machines.web.run = 'sleep 9999'";
    let project = Project::new("links", file);
    project.run("run --seed 1 --write-scenario drawn.json");
    assert!(project.read("drawn.json").contains("a link is broken"));
}
