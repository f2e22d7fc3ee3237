//! Applications: jobs, checks, and the faults of operations.

use serde_json::{Value, json};

use crate::Project;

/// A queue in the files of the client's machine. `work` is what happens to each job `$id`.
fn queue(name: &str, work: &str, keys: &str) -> Project {
    let file = format!(
        "machines.unused.run = 'sleep 100000'\n[workload]\nsubmit = 'echo {{id}} >>queue'\n\
         done = 'cat done'\nwithin = '1m'\nsetup = 'touch queue done failed'\n{keys}"
    );
    let project = Project::new(name, &file.replace("'cat done'", "'sh {dir}/done'"));
    // The work happens when it is looked for, at the earliest with the second look.
    project.write("done", format!("cat done; while read id; do {work}; done <queue; : >queue"));
    project
}

const CALM: &str = "run --seed 0 --profile calm";

#[test]
fn job_that_is_done_later_passes() {
    queue("later", "echo $id >>done", "").run(CALM).has(0, &["done exactly once"]);
}

#[test]
fn each_way_to_go_wrong_is_its_own_property() {
    let lose = "[ $id = 7700002 ] || echo $id >>done";
    let state = "state = 'echo no row for {id}'";
    let parts = ["lost", "Job 7700002 was accepted", "no row for 7700002"];
    queue("lost", lose, state).run(CALM).has(10, &parts);
    queue("may-lose", lose, "expect = 'at-most-once'").run(CALM).has(0, &[]);
    let given_up = format!("{lose}; [ $id != 7700002 ] || echo $id >>failed");
    queue("given-up", &given_up, "failed = 'cat failed'").run(CALM).has(0, &[]);

    let repeat = "echo $id >>done; echo row $id with key $id >>done";
    queue("twice", repeat, "").run(CALM).has(10, &["duplicated", "Job 7700001 was done more"]);
    queue("may-repeat", repeat, "expect = 'at-least-once'").run(CALM).has(0, &[]);
    queue("columns", "echo row $id with key $id >>done", "").run(CALM).has(0, &[]);

    let both = queue("both", ":", "failed = 'cat queue'");
    both.write("done", "cat queue");
    both.run(CALM).has(10, &["misreported"]);
    queue("never", ":", "").run(CALM).has(12, &["stuck", "`done` lists no job at all"]);
    let late = "echo $id >>held; [ $id -lt 7790000 ] || cat held >>done";
    queue("late", late, "").run(CALM).has(12, &["stuck", "only when a new job has come"]);
}

#[test]
fn submission_without_an_answer_may_or_may_not_count() {
    for (name, submit) in [("counts", "echo {id} >>queue; "), ("does-not", "")] {
        let project = queue(name, "echo $id >>done", "");
        let command = format!("if [ {{id}} = 7700002 ]; then {submit}sleep 99; fi; echo {{id}} >>");
        project.write(
            "protosim.toml",
            project.read("protosim.toml").replace("echo {id} >>", &command),
        );
        project.run(CALM).has(0, &[]);
    }
}

#[test]
fn command_that_never_succeeds_fails_with_its_error() {
    let project = queue("typo", ":", "");
    project.write("done", "echo no such table >&2; exit 1");
    project.run(CALM).has(12, &["`done` fails for 60s", "no such table"]);
}

#[test]
fn mistakes_in_the_keys_have_a_place_and_a_remedy() {
    for (keys, words) in [
        ("workload.submit = 'true {id}'", "`submit` needs `done`"),
        ("workload = { submit = 'true', done = 'true' }", "put `{id}` where"),
        ("workload = { submit = 'true {id}', done = 'true {id}' }", "unknown placeholder `{id}`"),
        ("workload = { command = 'true', within = '1h' }", "`within` has no effect"),
        ("machines.a.after = ['b']\nmachines.b = { run = 'true', after = ['a'] }", "the cycle"),
        ("machines.a.aliases = ['a']", "two machines are called `a`"),
        ("machines.b.trusted = true", "this machine runs nothing"),
    ] {
        let project = Project::new("keys", &format!("machines.a.run = 'sleep 9'\n{keys}"));
        project.run(CALM).has(2, &["protosim.toml:", words]);
    }
}

/// A worker that needs 2 s to finish its job after `SIGTERM`.
fn slow_worker(name: &str, keys: &str) -> Project {
    let file = format!(
        "faults = ['terminate']\nforbid = ['LOST']\n[machines.worker]\nrun = 'sh {{dir}}/work'\n{keys}"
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
    let sweep = "sweep --seeds 0..30 --shrink-limit 0s --max-failures 1";
    slow_worker("enough", "grace = '10s'").run(sweep).has(0, &["30 passed"]);
    slow_worker("short", "grace = '1s'").run(sweep).has(10, &["LOST"]);
    slow_worker("overlap", "grace = '10s'\noverlap = true").run(sweep).has(10, &["LOST"]);
}

#[test]
fn outages_last_from_milliseconds_to_minutes() {
    let project = Project::new("lengths", "machines.db = { run = 'sleep 9999', trusted = true }");
    let mut seconds = Vec::new();
    for seed in 0..80 {
        project.run(&format!("run --seed {seed} --write-scenario drawn.json --events-max 1"));
        let scenario: Value = serde_json::from_str(&project.read("drawn.json")).unwrap();
        for step in scenario["steps"].as_array().into_iter().flatten() {
            let fault = step["do"].as_object().unwrap().keys().next().unwrap();
            assert!(!["kill", "terminate", "power-loss"].contains(&&**fault), "{step}");
            let span = step["for"].as_str().filter(|_| fault == "outage");
            seconds.extend(span.map(|it| it.parse::<protosim_engine::engine::Span>().unwrap()));
        }
    }
    let [least, most] = [seconds.iter().min(), seconds.iter().max()].map(|it| it.unwrap().as_ns());
    assert!(least < 50_000_000 && most > 120_000_000_000, "{seconds:?}");
}

#[test]
fn outage_resets_connections_unless_it_is_silent_and_keeps_the_memory() {
    let program = std::env::current_exe().unwrap();
    let run = |test| format!("'{} --ignored --exact jobs::{test}'", program.display());
    let file = format!(
        "environment.COUNTER = 'db.internal:7000'\n\
         machines.app = {{ run = {}, after = ['db'] }}\n\
         machines.db = {{ run = {}, ready.port = 7000, aliases = ['db.internal'], trusted = true }}",
        run("listener"),
        run("counter"),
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
    project.run_steps(kill, "").has(2, &["`db` is trusted"]);
    logs(false).has(0, &["ConnectionReset", "ConnectionRefused", "connection 2"]);
    let silent = logs(true);
    assert!(!silent.has(0, &["connection 1"]).1.contains("Connection"), "{}", silent.1);

    // The first outage ends while the second one lasts, so nothing refuses the next attempt.
    let steps = r#"{"at": "1s", "do": {"outage": {"node": "db"}}, "for": "200ms"},
        {"at": "1100ms", "do": {"outage": {"node": "db", "silent": true}}, "for": "3s"},
        {"at": "9s", "do": {"heal": {}}}"#;
    let both = project.run_steps(steps, "--logs -");
    let both = &both.has(0, &["ConnectionReset", "connection 2"]).1;
    assert!(!both.contains("ConnectionRefused"), "{both}");
}

#[test]
fn way_of_a_job_has_no_retransmissions() {
    let program = std::env::current_exe().unwrap();
    let machines = format!(
        "[machines.db]\nrun = '{} --ignored --exact jobs::counter'\nready.port = 7000\n\
         environment.COUNTER = '1'\n[machines.app]\nrun = 'bash {{dir}}/tell'\nafter = ['db']",
        program.display()
    );
    let project = queue("retransmitted", "[ $id = 7700001 ] || echo $id >>done", &machines);
    project.write("tell", "exec 3<>/dev/tcp/db/7000; sleep 4; echo 7700001 >&3; sleep 100000");
    let steps = r#"[{"at": "2s", "do": {"pause": {"node": "db"}}, "for": "8s"}]"#;
    let scenario = format!(r#"{{"format": 1, "workload": {{"requests": 2}}, "steps": {steps}}}"#);
    project.write("pause.json", scenario);
    let report = project.run("run pause.json");
    assert_eq!(report.has(10, &["lost"]).1.matches("app → db  7700001").count(), 1, "{}", report.1);
}

/// Tells each connection its number, and keeps it open.
#[test]
#[ignore = "a program for the simulated machines"]
#[expect(clippy::disallowed_methods, reason = "an ordinary program")]
fn counter() {
    use std::io::Write as _;
    let Ok(_) = std::env::var("COUNTER") else { return };
    let mut open = Vec::new();
    for stream in std::net::TcpListener::bind("0.0.0.0:7000").unwrap().incoming() {
        let mut stream = stream.unwrap();
        writeln!(stream, "connection {}", open.len() + 1).ok();
        open.push(stream);
    }
}

/// Prints what it receives, and connects again after an error.
#[test]
#[ignore = "a program for the simulated machines"]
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

/// A machine that has the file `dirty` from its third to its sixth second, and `late` after a minute.
fn checked(name: &str, check: &str) -> Project {
    let run = "sleep 3; touch dirty; sleep 3; rm dirty; sleep 54; touch late; sleep 9999";
    Project::new(name, &format!("machines.db.run = '{run}'\n[checks.clean]\n{check}"))
}

#[test]
fn checks_hold_always_at_the_end_or_within_a_time() {
    let dirty = "command = 'find . -name dirty'";
    let hash = |project: Project| {
        project.run(&format!("{CALM} --format json")).record()["trace_hash"].clone()
    };
    checked("end", dirty).run(CALM).has(0, &[]);
    checked("always", &format!("{dirty}\nholds = 'always'"))
        .run(CALM)
        .has(10, &["`clean` prints", "./dirty"]);
    let meddling = hash(checked("same", "command = 'rm -f dirty'\nholds = 'always'"));
    assert!(meddling.is_string() && meddling == hash(checked("same", dirty)), "{meddling}");

    let late = "command = 'test -e late || echo not yet'";
    checked("soon", &format!("{late}\nwithin = '2m'")).run(CALM).has(0, &[]);
    checked("slow", &format!("{late}\nwithin = '20s'"))
        .run(CALM)
        .has(12, &["after 20s", "not yet"]);
    checked("broken", "command = 'cat nothing'")
        .run(CALM)
        .has(12, &["does not succeed", "nothing"]);
}

#[test]
fn check_gets_the_history() {
    let check = "[checks.few]\ncommand = 'grep 7700003 {history}'";
    queue("history", "echo $id >>done", check).run(CALM).has(10, &[r#""f":"submit""#]);
}

#[test]
fn boot_ends_after_a_few_equal_exits() {
    for ready in ["", "ready.port = 80"] {
        let run = "echo start; echo ImportError: no module named celry; exit 1";
        let project = Project::new(
            "typo",
            &format!("[machines.web]\nrun = '{run}'\nrestart = true\n{ready}"),
        );
        let done = project.run("run --seed 0 --logs -");
        done.has(12, &["5 starts that end in the same way", "no module named celry"]);
        assert!(done.1.matches("web start\n").count() <= 6, "{}", done.1);
    }
}

#[test]
fn step_runs_once_and_others_can_wait_for_it() {
    let file = "machines.web = { run = 'sleep 9999', after = ['migrate'] }\n\
                machines.migrate.setup = 'sleep 3; echo migrated'";
    let done = Project::new("step", file).run("run --seed 0 --logs -");
    assert_eq!(done.has(0, &[]).1.matches("migrated").count(), 1, "{}", done.1);
}

#[test]
fn path_of_the_user_wins_over_the_system() {
    let project = Project::new("path", "machines.web.run = 'sleep 9999'");
    std::fs::create_dir(project.0.join("bin")).unwrap();
    project.write("bin/sleep", "#!/bin/sh\necho my own sleep; exec /bin/sleep $1");
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(project.0.join("bin/sleep"), executable).unwrap();
    let path = format!("{}/bin:/usr/bin:/bin", project.0.display());
    project.run_with(&[("PATH", path.as_ref())], "run --seed 0 --logs -").has(0, &["my own sleep"]);
}

#[test]
fn checks_come_before_the_test_stops_a_worker() {
    let worker = "machines.worker = { count = 2, run = 'touch up; exec sleep 9999' }\n";
    let check = "[checks.runs]\non = 'worker'\nholds = 'always'\n\
                 command = 'grep -qs sleep /proc/*/comm || echo stopped'";
    let project = queue("retired", "echo $id >>done", check);
    project.write("protosim.toml", worker.to_owned() + &project.read("protosim.toml"));
    project.run(CALM).has(0, &["each of 2 workers", "no packet or log line shows"]);
}

#[test]
fn links_to_trusted_machines_break() {
    let file = "faults = ['partition']\nmachines.db = { run = 'sleep 9999', trusted = true }\n\
                machines.web.run = 'sleep 9999'";
    let project = Project::new("links", file);
    project.run("run --seed 1 --write-scenario drawn.json");
    assert!(project.read("drawn.json").contains("a link is broken"));
}
