//! Each property and each fault of a machine, with shell scripts as programs.

use crate::support::{CALM, Project, exit};

/// A server that runs `script`, and then waits. `keys` follow it in the file.
fn server(name: &str, script: &str, keys: &str) -> Project {
    // An idle server makes long runs cheap. Unlike a plain `sleep`, `wait` lets traps run.
    let run = format!("{script}\nsleep 100000 & wait");
    Project::new(name, &format!("recovery = '5s'\n[machines.db]\nrun = '''{run}'''\n{keys}"))
}

/// A step that injects this fault into `db` for two seconds.
fn fault(name: &str) -> String {
    format!(r#"{{"at": "10ms", "do": {{"{name}": {{"node": "db"}}}}, "for": "2s"}}"#)
}

#[test]
fn program_that_dies_fails_with_its_last_lines_and_its_error() {
    server("dies", "echo opening; sleep 1.5; echo 'fatal: no page 17' >&2; exit 3", "")
        .run_steps(r#"{"at": "2s", "do": {"heal": {}}}"#, "")
        .has(exit::CRASH, &["on db exits with code 3", "opening", "fatal: no page 17"]);
}

#[test]
fn program_must_become_ready_at_first_and_after_a_restart() {
    let never = server("never-ready", "echo hello", "ready = { port = 80 }");
    never
        .run("run --seed 0")
        .has(exit::NO_PROGRESS, &["nothing is listening on port 80", "hello", "during boot"]);
    let script = "test -e lock && exit 1; touch lock; echo serving";
    let locked = server("locked", script, "ready = { log = 'serving' }\nrestart = true");
    locked.run_steps("", "").exits(exit::OK);
    locked
        .run_steps(&fault("kill"), "")
        .has(exit::NO_PROGRESS, &["db is not ready", "exits with code 1"]);
}

#[test]
fn machines_wait_for_setup_and_for_each_other() {
    let file = "[machines.db]\nsetup = 'echo {name} {address} > note'\n\
                run = 'cat note; sleep 2; touch up; exec sleep 1000'\n\
                ready = { command = 'test -e up' }\n\
                [machines.web]\ncount = 2\nafter = ['db']\n\
                files = { start = \"#!/bin/sh\\necho {index} $PEERS; exec sleep 1000\" }\n\
                environment = { PEERS = '{names.web}' }\nrun = '/data/start'";
    let project = Project::new("order", file);
    project.run_steps("", "--logs logs").exits(exit::OK);
    let logs = project.read("logs");
    let line = |end: &str| logs.lines().find(|line| line.ends_with(end)).expect(&logs);
    assert!(line("db db 10.0.0.1").starts_with("boot 0."), "{logs}");
    assert!(line("web-1 1 web-0,web-1").starts_with("boot 2."), "{logs}");
}

#[test]
fn only_terminate_lets_a_program_clean_up_and_only_upgrade_replaces_it() {
    let keys = "upgrade = 'echo new; exec sleep 1000'";
    let project = server("stops", "trap 'echo bye; exit' TERM; echo old", keys);
    for (name, expected) in [
        ("kill", "old old"),
        ("power-loss", "old old"),
        ("terminate", "old bye old"),
        ("upgrade", "old bye new"),
    ] {
        let steps = fault(name) + r#", {"at": "3s", "do": {"heal": {}}}"#;
        project.run_steps(&steps, "--logs logs").exits(exit::OK);
        let logs = project.read("logs");
        let words: Vec<_> = logs.lines().filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(words.join(" "), expected, "{name}");
    }
}

#[test]
fn logs_assertions_checks_and_workloads_can_fail() {
    let assertion = r#"{"antithesis_assert": {"assert_type": "always", "hit": true,
        "condition": false, "message": "balance is positive"}}"#;
    let assertion =
        format!("echo '{}' > $ANTITHESIS_SDK_LOCAL_OUTPUT", assertion.replace('\n', ""));
    let check = "[checks.data]\ncommand = 'test -e data'";
    for (script, keys, code, expected) in [
        ("echo CORRUPT 7", "forbid = ['CORRUPT [0-9]']", exit::SAFETY, "no-forbidden-log"),
        ("printf CORRUPT", "forbid = ['CORRUPT']", exit::SAFETY, "no-forbidden-log"),
        (&*assertion, "", exit::SAFETY, "balance is positive"),
        ("touch data", check, exit::OK, "PASS"),
        ("true", check, exit::SAFETY, "exits with code 1"),
        ("true", "[workload.suite]\ncommand = 'sleep 1'", exit::OK, "PASS"),
        (
            "true",
            "[workload.suite]\ncommand = 'sleep 1; false'",
            exit::SAFETY,
            "on c0 exits with code 1",
        ),
        (
            "true",
            "[workload.suite]\ncommand = 'sleep 1000'",
            exit::NO_PROGRESS,
            "sleep on c0 is still running",
        ),
    ] {
        let project = server("properties", script, keys);
        project.run(CALM).has(code, &[expected]);
    }
}

#[test]
fn client_must_keep_to_the_protocol() {
    let client = |reply: &str| {
        let script = format!("while read line; do {reply}; done");
        let keys = format!(
            "[workload.model]\ntype = 'counter'\nclient = '''{script}'''\nrequest_timeout = '1s'\n\
             clients = 1\nrequests = 10"
        );
        server("clients", "true", &keys).run(CALM)
    };
    client(r#"echo '{"outcome": "done"}'"#)
        .has(exit::CRASH, &["`outcome` must be `ok`, `fail` or"]);
    client(r#"echo '{"outcome": "ok", "value": 0}'"#)
        .has(exit::BAD_HISTORY, &["no order explains"]);
    client(r#"echo '{"outcome": "fail", "error": "full"}'"#)
        .has(exit::NO_PROGRESS, &["`read`: full"]);
    client("sleep 1000")
        .has(exit::NO_PROGRESS, &["no JSON line with an outcome was flushed within 1s"]);
}

#[test]
fn program_that_never_waits_ends_the_run_without_a_verdict() {
    // With one machine, the message is the same wherever a busy host lets the limit pass.
    let project = Project::new("busy", "machines.db.run = 'dd if=/dev/zero of=/dev/null bs=1'");
    let steps = r#"[{"at": "100s", "do": {"heal": {}}}]"#;
    project.write("long.json", format!(r#"{{"format": 1, "duration": "200s", "steps": {steps}}}"#));
    project
        .run("run long.json --run-limit 200ms")
        .has(exit::UNKNOWN, &["200ms of real time have passed"]);
}

#[test]
fn replay_shows_the_states_of_machines() {
    let project = server("states", "test -e lock && exit 1; : > lock", "");
    project.run_steps(&fault("kill"), "").exits(exit::CRASH);
    project.run("replay steps.json --at 5ms").has(exit::OK, &["ready"]);
}

#[test]
fn sweep_replays_a_shrunk_regression_under_other_seeds() {
    // One restart in four fails.
    let script = "test -e lock && test $(od -An -N1 -tu1 /dev/urandom) -lt 64 && exit 1; : > lock";
    let project = server("variants", script, "");
    std::fs::create_dir(project.directory.join("regressions")).unwrap();
    let steps = fault("kill") + r#", {"at": "3s", "do": {"heal": {}}}"#;
    let passes = |seed| {
        let file =
            format!(r#"{{"format": 1, "seed": {seed}, "shrunk_from": 0, "steps": [{steps}]}}"#);
        project.write("regressions/kept.json", file);
        project.run("replay regressions/kept.json").code == exit::OK
    };
    assert!((0..20).any(passes));
    let sweep = project.run("sweep --seeds 0..1 --profile calm");
    sweep.has(exit::CRASH, &["FAIL  regression"]);
    let record = project.run("sweep --seeds 0..1 --profile calm --format json").record();
    sweep.has(
        exit::CRASH,
        &[&format!("--seed {}", record["regression_seeds"]["regressions/kept.json"])],
    );
    let command =
        sweep.text.lines().find_map(|line| line.trim().strip_prefix("reproduce   protosim "));
    project.run(command.expect(&sweep.text)).has(exit::CRASH, &["on db exits with code 1"]);
}

#[test]
fn counter_gets_only_small_amounts() {
    let keys = r#"[workload.model]
type = 'counter'
clients = 1
client = '''total=0; while read line; do
    case $line in *add*) amount=${line##*:}; amount=${amount%?};; *) amount=0;; esac
    test $amount -le 9 || exit 1
    echo '{"outcome": "ok", "value":' $((total += amount)) '}'
done'''"#;
    server("amounts", "true", keys).run(CALM).exits(exit::OK);
}

/// A server that cannot start after a stop between its two changes of `file`.
fn fragile(name: &str, file: &str) -> Project {
    let script = format!(
        "for f in *.tmp; do test -s $f && exit 1; done; sleep 1.5; f={file}; echo x > $f; : > $f"
    );
    let project = server(name, &script, "");
    let on = r#"{"moment": "event", "kind": "CrashPoint", "nth": 2}"#;
    let kill = format!(r#"{{"on": {on}, "do": {{"kill": {{"node": "r0"}}}}, "for": "1s"}}"#);
    let steps = kill + r#", {"at": "4s", "do": {"heal": {}}}"#;
    project.run_steps(&steps, "").has(exit::CRASH, &["kill {db}: after `write` of /data/"]);
    std::fs::create_dir(project.directory.join("regressions")).unwrap();
    project.run("shrink steps.json --out regressions/kept.json");
    project
}

#[test]
fn shrunk_stop_finds_its_crash_point_after_an_edit() {
    let project = fragile("anchored", "a.tmp");
    let file = project.read("protosim.toml");
    for sleep in ["1.4", "1.9"] {
        project.write("protosim.toml", file.replace("1.5", sleep));
        project.run("replay regressions/kept.json").has(exit::CRASH, &["on db exits with code 1"]);
    }
    project.write("protosim.toml", file.replace("a.tmp", "b.tmp"));
    let sweep = project.run("sweep --seeds 0..1 --profile calm");
    sweep.has(exit::OK, &["but faults did not trigger in regressions/kept.json"]);
    let record = project.run("sweep --seeds 0..1 --profile calm --format json").record();
    assert_eq!(record["regressions_stale"][0], "regressions/kept.json");
}

#[test]
fn shrunk_stop_does_not_wait_for_a_file_with_a_random_name() {
    let project = fragile("unanchored", "$(od -An -N4 -tu4 /dev/urandom | tr -d ' ').tmp");
    assert!(!project.read("regressions/kept.json").contains(r#""text""#));
}

#[test]
fn seeds_stop_a_server_at_its_rare_rename() {
    let script = "test -e new && exit 1; sleep 1.5
        for i in $(seq 300); do echo >> old; done; mv old new; rm new";
    let project = server("renames", script, "[faults]\nmachines.db = ['kill']");
    let sweep = project.run("sweep --seeds 0..60 --max-failures 1 --shrink-limit 0s");
    sweep.has(exit::CRASH, &["kill {db}: after `rename"]);
}

#[test]
fn crash_of_a_child_fails_servers_but_not_workloads_by_default() {
    let child = "sh -c 'kill -SEGV $$'; true";
    let workload = |command: &str| format!("[workload.suite]\ncommand = \"{command}\"\n");
    for (script, keys, code) in [
        (child, workload("sleep 1"), exit::CRASH),
        (child, format!("children_may_crash = true\n{}", workload("sleep 1")), exit::OK),
        ("true", workload(child), exit::OK),
        ("true", workload(child) + "children_may_crash = false", exit::CRASH),
        ("true", workload("kill -SEGV $$"), exit::CRASH),
        ("true", workload("(sh -c 'sleep 1; kill -SEGV $$' &); sleep 2"), exit::CRASH),
    ] {
        let expected = if code == exit::OK { "PASS" } else { "is killed by SIGSEGV" };
        server("child", script, &keys).run(CALM).has(code, &[expected]);
    }
}

#[test]
fn step_can_name_a_machine_called_peer() {
    for (keys, name) in [("", "peer"), ("count = 1", "peer-0")] {
        let project = Project::new("peer", &format!("[machines.peer]\nrun = 'sleep 1000'\n{keys}"));
        let steps = fault("kill").replace("db", "peer");
        project.run_steps(&steps, "--trace full").has(exit::OK, &[&format!("kill {{{name}}}")]);
    }
}

#[test]
fn result_names_the_files_of_proc_that_only_linux_has() {
    let script = "cat /proc/self/pagemap /proc/99999/stat /proc/self/fd/99 /proc/self/cgroup \
        /proc/sys/fs/binfmt_misc/WSLInterop";
    let output = server("proc", script, "").run(CALM);
    output.has(exit::OK, &["not simulated: /proc/N/pagemap\n"]);
}

#[test]
fn restarts_are_counted_and_on_failure_does_not_excuse_a_clean_exit() {
    let sweep = |code: u8, restart: &str| {
        let file = format!(
            "[machines.worker]\nrestart = {restart}\n\
             run = 'test -e ran && exec sleep inf; sleep 3; : >ran; exit {code}'\n\
             [workload.suite]\ncommand = 'sleep 9'"
        );
        Project::new("restart", &file).run("sweep --seeds 0..2 --jobs 1 --profile calm")
    };
    sweep(0, "true")
        .has(exit::OK, &["; excused: 2 restarts", "worker exited by itself 2 times, with code 0"]);
    sweep(3, "'on-failure'").has(exit::OK, &["2 times, with code 3"]);
    sweep(0, "'on-failure'").has(exit::CRASH, &["exits with 0 stays down"]);
}
