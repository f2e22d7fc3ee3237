//! Compose services behave as they do in Docker: start order, names, restarts, signals and volumes.
//!
//! In the services below, `<<: *sh` selects a small image and makes `command` a shell script.

use insta::assert_snapshot;

use crate::support::{Project, exit};

#[test]
fn services_start_in_order_and_find_each_other() {
    let services = "
  app:
    <<: *sh
    command: ['for n in database shop-db-1 w hidden; do echo $n: $(getent hosts $n); done']
    depends_on: {migrate: {condition: service_completed_successfully}}
  db:
    <<: *sh
    command: ['sleep 3; echo up; : >/up; sleep 999']
    healthcheck: {test: test -e /up, interval: 1s}
    networks: {default: {aliases: [database]}}
    mem_limit: 1g
  hidden: {<<: *sh, command: [sleep 999], networks: [other]}
  migrate:
    <<: *sh
    command: [sleep 1; cat /proc/self/cgroup >/proc/1/fd/1]
    depends_on: {db: {condition: service_healthy}}
  unused: {image: 'oci:missing', profiles: [debug]}
  w: {<<: *sh, command: [sleep 999], deploy: {replicas: 2}}
networks: {other: }";
    Project::compose(services, "").run_calm_with_logs().has_in_order(&[
        "db up",
        "migrate 0::/",
        "database: 172.18.0.",
        "shop-db-1: 172.18.0.",
        "w: 172.18.0.",
        " w 172.18.0.",
        "hidden:\n",
        "not simulated: `mem_limit`",
    ]);
}

#[test]
fn container_sees_each_extra_host_and_the_variables_of_a_windows_file() {
    let services = "
  app:
    <<: *sh
    command: ['echo mode is ${MODE:-lax}; cat /etc/hosts']
    env_file: windows.env
    extra_hosts: [h=10.1.1.2, h=10.1.1.1, 'v6=[fd00::1]']";
    let project = Project::compose(services, "");
    let text = "\u{feff}MODE=strict\r\n".encode_utf16().flat_map(u16::to_le_bytes);
    project.write("windows.env", Vec::from_iter(text));
    project.run_calm_with_logs().has_in_order(&[
        "mode is strict",
        "10.1.1.2\th\n",
        "10.1.1.1\th\n",
        "fd00::1\tv6\n",
    ]);
}

#[test]
fn restart_keeps_the_files_but_not_the_memory() {
    let services = "
  app:
    <<: *sh
    command: ['for d in /lib /seed /run; do echo x >>$d/n; echo $d $(cat $d/n); done; exit 3']
    restart: on-failure:1
    volumes: [/seed]
    tmpfs: /run";
    let output = Project::compose(services, "").run_calm_with_logs();
    output.has(exit::CRASH, &["/lib x x\n", "/seed x x\n", "exits with code 3"]);
    assert_eq!(output.text.matches("app /run x\n").count(), 2, "{}", output.text);
}

#[test]
fn process_one_ignores_a_stop_signal_without_a_handler() {
    let services = "
  deaf: {<<: *sh, command: [exec sleep 999], stop_grace_period: 2s}
  init: {<<: *sh, command: [exec sleep 999], init: true}
  once: {<<: *sh, command: [echo migrated]}
  trap: {<<: *sh, command: ['trap \"exit 7\" USR1; sleep 999 & wait'], stop_signal: SIGUSR1}";
    let step = r#"{"at": "1s", "do": {"terminate": {"node": "all-servers"}}, "for": "1s"}"#;
    let output = Project::compose(services, "").run_steps(step, "--trace full");
    output.has(exit::OK, &["ignores the signal", "is killed by SIGTERM", "exits with code 7"]);
    output.lacks("migrated");

    // The signal comes at 1 s, and the grace period of `deaf` is 2 s.
    let killed = output.text.lines().find(|line| line.contains("after its grace period")).unwrap();
    assert!(killed.contains("3.000"), "{}", output.text);
}

#[test]
fn volumes_are_shared_and_never_change_the_host() {
    let services = "
  reader:
    <<: *sh
    command: ['sleep 3; cd /in; echo * */* $(cat d/b /bound/text) /bound/*; rm d/b || sleep 999']
    volumes: ['data:/in:ro', './host:/bound']
  writer:
    <<: *sh
    command: ['cd /seed; echo one >>a; mkdir d; sleep 2; mv a d/b; echo two >>/p/host/text;
      rm /p/host/old; : >/p/host/new; : >/out/new; mkdir /new || sleep 999']
    read_only: true
    volumes: ['data:/seed', '.:/p', './missing:/out']
volumes: {data: }";
    let project = Project::compose(services, "");
    project.shell("mkdir host; echo host >host/text; touch host/old").exits(exit::OK);
    let step = r#"{"at": "500ms", "do": {"power-loss": {"node": "reader"}}, "for": "1s"},
        {"at": "6s", "do": {"heal": {}}}"#;
    project.run_steps(step, "--logs -").has_in_order(&[
        "'/new': Read-only",
        "reader d d/b one host two /bound/new /bound/text\n",
        "'d/b': Read-only",
    ]);
    assert_eq!(
        project.shell("echo host/* missin* $(cat host/text)").text,
        "host/old host/text missin* host\n"
    );
}

#[test]
fn lock_on_a_shared_volume_excludes_other_containers() {
    let services = "
  app:
    <<: *sh
    command: ['cd /seed; exec 3<a; flock 3; n=$(cat a); sleep 0.1; echo x$n >a; cat a']
    scale: 3
    volumes: ['data:/seed']
volumes: {data: }";
    Project::compose(services, "").run_calm_with_logs().has_in_order(&[" x\n", " xx\n", " xxx\n"]);
}

#[test]
fn shared_file_stays_shared_when_its_newest_hard_link_is_removed() {
    let services = "
  reader:
    <<: *sh
    command: ['sleep 1; echo found $(cat /seed/a)']
    volumes: ['data:/seed']
  writer:
    <<: *sh
    command: ['cd /seed; ln a b && rm b && echo news >a']
    volumes: ['data:/seed']
volumes: {data: }";
    let step = r#"{"at": "3s", "do": {"heal": {}}}"#;
    Project::compose(services, "").run_steps(step, "--logs -").has_in_order(&["found news\n"]);
}

#[test]
fn init_names_the_line_and_the_remedy_of_a_mistake() {
    let mut errors = String::new();
    for line in [
        "network_mode: host",
        "pid: service:app",
        "volumes: ['/run/docker.sock:/s']",
        "volumes: ['data:/data']",
        "comand: x",
        "user: ${NO_SUCH_USER:?}",
        "env_file: missing",
        "ports: [70000]",
        "depends_on: [app]",
        "ports: ['$NO_SUCH_PORT:$NO_SUCH_PORT']",
        "ports: ['80:80']\n  other: {image: x, ports: ['80:81']}",
        "command: [!x, y]",
    ] {
        let project = Project::empty("mistake");
        project.write("compose.yaml", format!("services:\n  app:\n    image: x\n    {line}\n"));
        errors += &project.shell("$PROTOSIM init >/dev/null").error_for(line);
    }
    assert_snapshot!(errors);
}

#[test]
fn unhealthy_dependency_is_not_overlooked() {
    let run = |command: &str| {
        let services = format!(
            "
  app: {{<<: *sh, command: [sleep 999], depends_on: {{db: {{condition: service_healthy}}}}}}
  db: {{<<: *sh, command: ['{command}'], healthcheck: {{test: test -e /up, interval: 1s}}}}"
        );
        Project::compose(&services, "").run_calm_with_logs()
    };
    run("true").has(exit::CRASH, &["never became healthy"]);
    run("sleep 9; : >/up; sleep 999").has(exit::OK, &["`retries`, which db has exceeded"]);
}

#[test]
fn healthy_dependency_needs_a_health_check() {
    let services = "
  app: {<<: *sh, depends_on: {db: {condition: service_healthy}}}
  db: {<<: *sh}";
    let output = Project::compose(services, "").run_calm_with_logs();
    output.has(exit::BAD_INPUT, &["`db` has no health check"]);
}

#[test]
fn keepalive_sysctl_applies_to_new_sockets() {
    // The numbers are those of a TCP socket, and of `TCP_KEEPIDLE`.
    let services = "
  app:
    image: 'oci:image'
    command: [perl, -e, 'socket S, 2, 1, 0; print q(idle=), unpack q(i), getsockopt S, 6, 4']
    sysctls: {net.ipv4.tcp_keepalive_time: 30}";
    let project = Project::compose(services, "");
    project.build_image("programs perl; layer; commit");
    project.run_calm_with_logs().has(exit::OK, &["idle=30"]);
}
