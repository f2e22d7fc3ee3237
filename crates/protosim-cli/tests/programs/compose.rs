//! The services of a Compose file, in an image with a shell.

use crate::Project;

impl Project {
    /// In `services`, the alias `*sh` is a container whose command is a script.
    pub(crate) fn compose(services: &str, settings: &str) -> Self {
        let project = Self::new("shop", &format!("compose = 'compose.yaml'\n{settings}"));
        let start = "x-sh: &sh {image: 'oci:image', entrypoint: [sh, -ec]}\nservices:";
        project.write("compose.yaml", [start, &services.replace('$', "$$")].concat());
        project.image(
            "programs sh sleep cat mv rm mkdir getent flock; mkdir files/seed; touch files/seed/a
            layer; commit",
        );
        project
    }
}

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
    Project::compose(services, "").run_calm().has_in_order(&[
        "db up",
        "migrate 0::/",
        "database: 10.0.0.2",
        "shop-db-1: 10.0.0.2",
        "w: 10.0.0.5 w 10.0.0.6 w",
        "hidden:\n",
        "not simulated: `mem_limit`",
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
    let done = Project::compose(services, "").run_calm();
    done.has(13, &["/lib x x\n", "/seed x x\n", "exits with code 3"]);
    assert_eq!(done.1.matches("app /run x\n").count(), 2, "{}", done.1);
}

#[test]
fn process_one_ignores_a_stop_signal_without_a_handler() {
    let services = "
  deaf: {<<: *sh, command: [exec sleep 999], stop_grace_period: 2s}
  init: {<<: *sh, command: [exec sleep 999], init: true}
  once: {<<: *sh, command: [echo migrated]}
  trap: {<<: *sh, command: ['trap \"exit 7\" USR1; sleep 999 & wait'], stop_signal: SIGUSR1}";
    let step = r#"{"at": "1s", "do": {"terminate": {"node": "all-servers"}}, "for": "1s"}"#;
    let done = Project::compose(services, "").run_steps(step, "--trace full");
    done.has(0, &["ignores the signal", "dies of SIGTERM", "exits with code 7"]);
    let killed = done.1.lines().find(|line| line.contains("after its grace period")).unwrap();
    assert!(killed.contains("3.000") && !done.1.contains("migrated"), "{}", done.1);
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
    project.shell("mkdir host; echo host >host/text; touch host/old", "").has(0, &[]);
    let step = r#"{"at": "500ms", "do": {"power-loss": {"node": "reader"}}, "for": "1s"},
        {"at": "6s", "do": {"heal": {}}}"#;
    project.run_steps(step, "--logs -").has_in_order(&[
        "'/new': Read-only",
        "reader d d/b one host two /bound/new /bound/text\n",
        "'d/b': Read-only",
    ]);
    assert_eq!(
        project.shell("echo host/* missin* $(cat host/text)", "").1,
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
    Project::compose(services, "").run_calm().has_in_order(&[" x\n", " xx\n", " xxx\n"]);
}

#[test]
fn init_names_the_line_and_the_remedy_of_a_mistake() {
    for (line, error, hint) in [
        ("network_mode: host", "`network_mode` is not simulated", "publish `ports`"),
        ("pid: host", "`pid` is not simulated", "`!reset`"),
        ("volumes: ['/run/docker.sock:/s']", "docker.sock of the host", "remove this volume"),
        ("volumes: ['data:/data']", "`data` is not defined", "top-level `volumes`"),
        ("comand: x", "unknown key `comand`", "spelling"),
        ("user: ${NO_SUCH_USER:?}", "NO_SUCH_USER needs a value", "`.env`"),
        ("env_file: missing", "cannot read", "create it"),
        ("ports: [70000]", "invalid port", "8080:80"),
        ("depends_on: [app]", "depends on itself", "cycle"),
    ] {
        let project = Project::empty("mistake");
        project.write("compose.yaml", format!("services:\n  app:\n    image: x\n    {line}\n"));
        project.run("init").has(2, &["compose.yaml:4:", line, error, hint]);
    }
}

#[test]
fn unhealthy_dependency_is_not_overlooked() {
    let run = |command: &str| {
        let services = format!(
            "
  app: {{<<: *sh, command: [sleep 999], depends_on: {{db: {{condition: service_healthy}}}}}}
  db: {{<<: *sh, command: ['{command}'], healthcheck: {{test: test -e /up, interval: 1s}}}}"
        );
        Project::compose(&services, "").run_calm()
    };
    run("true").has(13, &["which it never was"]);
    run("sleep 9; : >/up; sleep 999").has(0, &["`retries`, which db has exceeded"]);
}
