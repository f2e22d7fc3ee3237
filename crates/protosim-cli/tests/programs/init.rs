//! `protosim init` in an existing project: what it writes, and how it proves that.

use insta::assert_snapshot;

use crate::support::{Output, Project, exit};

fn init(project: &Project, arguments: &str) -> Output {
    project.shell(&format!("rm -f protosim.toml; $PROTOSIM init {arguments}"))
}

/// No image exists, so each `init` stops before its run.
#[test]
fn file_follows_the_command_line() {
    let project = Project::empty("lines");
    let services = "services:
  api: {image: 'oci:shop', build: ., depends_on: [db]}
  db: {image: 'oci:x/postgres'}
  cache: {image: 'oci:x/redis', build: cache}
  replica: {image: 'oci:x/redis'}
  web: {image: 'oci:x/node'}";
    project.write("compose.yaml", services);
    project.write("compose.test.yaml", "services: {e2e-tests: {image: 'oci:x', depends_on: [db]}}");
    let other = "services:
  api: {command: yarn test}
  proxy: {image: traefik, volumes: ['/run/docker.sock:/s']}";
    project.write("other.yaml", other);
    project.write("ci.env", "COMPOSE_FILE=compose.yaml:compose.test.yaml");
    project.write("package.json", r#"{"scripts": {"test": "sh ci.sh -k 'a b'"}}"#);
    project.write(
        "ci.sh",
        r#"compose="docker compose -p ${NO_SUCH_NAME:-ci}"  # it's used twice
        stop() {
            $compose down
        }
        $compose up -d --scale api=2 \
            api >/dev/null 2>&1
        until $compose exec db pg_isready; do sleep 1; done
        $compose exec -T api migrate || exit 1
        $compose exec -T api pytest "$@" | tee log"#,
    );

    let mut files = String::new();
    for arguments in [
        "",
        "-- docker-compose run --rm --no-deps --entrypoint=pytest -e A=1 api /tests",
        "-- docker compose --env-file ci.env up --exit-code-from e2e-tests",
        "-- 'docker compose up db -d && PGHOST=localhost pytest -x; docker compose down; upload'",
        "-- npm test",
        "-- docker compose -f compose.yaml -f other.yaml up",
    ] {
        init(&project, arguments).has(exit::BAD_INPUT, &["cannot use the image"]);
        files += &format!("\n> {}\n", format!("init {arguments}").trim_end());
        let constant = ["[faults]", "mix", "delay_percent", "targeted", "date"];
        for line in project.read("protosim.toml").lines() {
            if !line.is_empty() && !constant.iter().any(|start| line.starts_with(start)) {
                files += &format!("{line}\n");
            }
        }
    }
    assert_snapshot!(files);
}

#[test]
fn suite_is_found_inside_a_package_and_behind_docker_exec() {
    let project = Project::empty("nested");
    let services = "services:
  api: {image: 'oci:shop', build: .}
  old-api: {image: 'oci:x'}
  tools: {image: 'oci:x', container_name: toolbox}";
    project.write("compose.yaml", services);
    project.write("shop/tests/test_orders.py", "");
    for (arguments, service) in [
        ("", "api"),
        ("-- 'docker compose up -d; docker exec -i -t ci-old-api-1 pytest'", "old-api"),
        ("-- 'docker compose up -d; docker exec -e A=1 toolbox pytest'", "tools"),
    ] {
        init(&project, arguments).has(exit::BAD_INPUT, &["cannot use the image"]);
        let file = project.read("protosim.toml");
        assert!(
            file.contains(&format!("service = {service:?}")) && file.contains("pytest"),
            "{file}"
        );
    }
}

#[test]
fn image_that_would_copy_the_results_gets_a_warning() {
    let project = Project::empty("context");
    project.write("compose.yaml", "services: {api: {image: 'oci:shop', build: .}}");
    project.write("Dockerfile", "COPY --chown=app . /app");
    init(&project, "").has(exit::BAD_INPUT, &["add `target` to"]);
    project.write(".dockerignore", "target/");
    init(&project, "").lacks("add `target` to");
}

#[test]
fn calm_run_proves_the_file() {
    let services = "
  broken: {<<: *sh, command: [exit 1]}
  test: {<<: *sh, command: ['sleep 99; test $V = ci'], environment: {V: base}}";
    let project = Project::compose(services, "");
    init(&project, "").has(exit::SAFETY, &["Without faults, it fails", "exits with code 1"]);
    init(&project, "-- docker compose run --entrypoint sleep test 1").exits(exit::OK);

    project.write("ci.yaml", "services: {test: {environment: {V: ci}}}");
    project.write(".env", "COMPOSE_FILE=compose.yaml:ci.yaml");
    init(&project, "").has(exit::OK, &["the suite passes", "within = "]);
    project.run("init").has(exit::OK, &["the suite passes"]).lacks("wrote");
}

#[test]
fn suite_that_cannot_test_the_services_is_told_so() {
    let project = Project::compose("\n  app: {<<: *sh, command: [sleep 999]}", "");
    project.write("tests/db.py", "import os\nfrom testcontainers import postgres");
    let output = init(&project, "-- ls");
    output.has(exit::UNKNOWN, &["tests/db.py:2 needs Docker itself", "no test reaches a service"]);
}

#[test]
fn pass_says_that_compose_may_start_the_suite_earlier() {
    let services = "
  app: {<<: *sh, command: [sleep 999]}
  test: {<<: *sh, command: [exit 0], depends_on: [app]}";
    let project = Project::compose(services, "workload.suite.service = 'test'");
    project.run_calm_with_logs().has(exit::OK, &["before its services listen"]);
}

#[test]
fn existing_project_gets_no_sample() {
    let project = Project::empty("existing");
    project.write("main.c", "");
    init(&project, "").has(exit::BAD_INPUT, &["no Compose file"]);
    project.write("ci/compose.1.yml", "");
    project.write("ci/compose.2.yml", "");
    project.write("ci/compose.generated.yml", "");
    project.write("ci/.gitignore", "*.generated.yml");
    project.write("ci/vendor/compose.yml", "");
    init(&project, "").has(exit::BAD_INPUT, &["ci/compose.1.yml, ci/compose.2.yml\n"]);
    assert_eq!(project.shell("ls").text, "ci\nmain.c\n");
}

#[test_kind::needs(make)]
fn recipe_is_not_executed_and_sees_no_secret() {
    let project = Project::empty("make");
    project.write("compose.yaml", "services: {api: {image: 'oci:missing'}}");
    let lines = [
        "test:",
        "\ttouch ran; $(MAKE) inner",
        "inner:",
        "\tUID=$$(id -u) docker compose run -e A=$(TOKEN) -e B=$$TOKEN api pytest",
        "\tdocker compose run api flake8; cp test-results.xml out",
    ];
    project.write("Makefile", lines.join("\n"));
    let output = project.shell("TOKEN=hunter2 $PROTOSIM init -- make test");
    output.has(exit::BAD_INPUT, &["command = \"pytest\"", "your value of TOKEN"]).lacks("hunter2");
    assert!(!project.directory.join("ran").exists());
}
