//! Containers stop and return as in Docker. `tests/docker` compares many more details with a daemon.
//!
//! In the services below, `<<: *sh` selects a small image and makes `command` a shell script.

use crate::support::{Project, exit};

/// A step of a scenario. Both times are in seconds.
fn fault(kind: &str, node: &str, at: u32, lasts: u32) -> String {
    let action = match kind {
        "deploy" => format!(r#""terminate": {{"node": "{node}", "recreate": true}}"#),
        _ => format!(r#""{kind}": {{"node": "{node}"}}"#),
    };
    format!(r#"{{"at": "{at}s", "do": {{{action}}}, "for": "{lasts}s"}}"#)
}

/// The new process takes its own ID for that of the old one, and the container never stays up.
#[test]
fn stale_pid_file_causes_a_crash_loop() {
    let services = "
  app:
    <<: *sh
    command: ['if kill -0 $(cat /pid); then echo $$ is running; sleep 1; exit 1; fi;
      echo $$ >/pid; sleep 999']
    restart: always";
    let output = Project::compose(services, "").run_steps(&fault("kill", "app", 1, 1), "");
    output.has(exit::NO_PROGRESS, &["becomes-ready", "1 is running"]);
}

/// It must run for longer than `recovery` to show that.
#[test]
fn one_failed_start_is_no_crash_loop() {
    let services = "
  app: {<<: *sh, command: ['if mkdir /tried; then exit 1; fi; sleep 999'], restart: always}";
    let project = Project::compose(services, "recovery = '3s'");
    project.run_steps(&fault("deploy", "app", 1, 11), "").exits(exit::OK);
}

#[test]
fn deploy_keeps_only_the_mounts() {
    let services = "
  app:
    <<: *sh
    command: ['echo x >>/n; echo x >>/v/n; echo layer $(cat /n) volume $(cat /v/n) /seed/*;
      rm -f /seed/a; : >/v/host-$HOSTNAME; set /v/host-*; echo $# names; exec sleep 999']
    init: true
    volumes: [/v]";
    let steps = [
        fault("terminate", "app", 1, 1),
        fault("deploy", "app", 3, 1),
        fault("power-loss", "app", 5, 1),
    ];
    Project::compose(services, "").run_steps(&steps.join(","), "--logs -").has_in_order(&[
        "layer x x volume x x /seed/*\n",
        "1 names",
        "layer x volume x x x /seed/a\n",
        "2 names",
        "2 names",
    ]);
}

#[test]
fn stopped_container_gives_up_its_name_and_its_address() {
    let services = "
  a: {<<: *sh, command: [sleep 999]}
  b: {<<: *sh, command: [sleep 999], depends_on: [a]}
  watch:
    <<: *sh
    command: ['for i in 1 2 3; do echo $i: $(getent hosts a b); sleep 4; done']
    depends_on: [b]";
    let steps = [fault("kill", "a", 1, 5), fault("kill", "b", 1, 1)];
    Project::compose(services, "").run_steps(&steps.join(","), "--logs -").has_in_order(&[
        "1: 172.18.0.2 a 172.18.0.3 b\n",
        "2: 172.18.0.2 b\n",
        "3: 172.18.0.3 a 172.18.0.2 b\n",
    ]);
}

#[test]
fn depends_on_does_not_wait_for_ports_but_after_does() {
    let services = "
  db: {<<: *sh, command: ['sleep 2; : >/v/up; sleep 999'], expose: [80], volumes: ['data:/v']}
  web: {<<: *sh, command: [cat /v/up], depends_on: [db], volumes: ['data:/v']}
volumes: {data: }";
    let project = Project::compose(services, "");
    project.run_calm_with_logs().has(exit::CRASH, &["`depends_on` does not wait"]);
    project.append_config("machines.web.after = ['db']");
    project.run_calm_with_logs().exits(exit::OK);
}

#[test]
fn health_check_must_pass_again_in_the_end() {
    let run = |repair: &str| {
        let services = format!(
            "
  app:
    <<: *sh
    command: [': >/ok; sleep 2; rm /ok; sleep 40; {repair}; sleep 999']
    healthcheck: {{test: test -e /ok, interval: 1s, retries: 2}}"
        );
        Project::compose(&services, "").run_steps(&fault("pause", "app", 5, 1), "--trace full")
    };
    run(":").has(exit::NO_PROGRESS, &["becomes unhealthy", "check does not pass"]);
    run(": >/ok").has(exit::OK, &["becomes unhealthy"]);
}

/// The shell in front of the server ignores the signal, as process 1.
#[test]
fn trusted_container_restarts_in_good_order_unless_it_has_a_tmpfs() {
    let services = r#"
  cache: {<<: *sh, command: ['(trap "echo saved" TERM; sleep 999 & wait); :']}
  db: {<<: *sh, command: [sleep 999], tmpfs: /data}"#;
    let project =
        Project::compose(services, "machines.cache.trusted = true\nmachines.db.trusted = true");
    project.run("run --seed 0 --only-faults terminate --logs -").has_in_order(&["cache saved"]);
    project
        .run_steps(&fault("terminate", "db", 1, 1), "")
        .has(exit::BAD_INPUT, &["`db` is trusted"]);
    project
        .run_steps(&fault("deploy", "cache", 1, 1), "")
        .has(exit::BAD_INPUT, &["cannot be recreated"]);
}
