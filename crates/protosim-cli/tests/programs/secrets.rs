//! Secrets stay out of all that a command saves. Each secret here contains `marker`.

use crate::support::{Output, Project, exit};

/// Asserts that the output has no secret, and that no file below `out` has one, including the
/// compressed data of its pages. Returns the text of all those files.
#[track_caller]
pub(crate) fn saved(project: &Project, output: &Output) -> String {
    output.lacks("marker");
    let files = project.shell(
        "set -e; find out -type f -exec cat {} +
        for page in $(find out -name '*.html'); do
            grep -o 'H4sI[A-Za-z0-9+/=]*' $page | base64 -d | gzip -d
        done",
    );
    let text = &files.exits(exit::OK).text;
    let leaks = Vec::from_iter(text.lines().filter(|line| line.contains("marker")));
    assert!(leaks.is_empty(), "{leaks:#?}");
    text.clone()
}

#[test]
fn sweep_of_a_compose_project_saves_no_secret_and_no_core() {
    let project = Project::compose("", "[workload.suite]\ncommand = 'sleep 5'");
    project.write(".env", "FROM_DOT=marker-dot");
    project.write("web.env", "FROM_FILE=marker-file");
    project.write("key.txt", "marker-key\n");
    project.write(
        "compose.yaml",
        r#"services:
  web:
    image: oci:image
    init: true
    env_file: web.env
    environment: {URL: "db://shop:${DB_PASSWORD}@db", A: $FROM_DOT, API_TOKEN: marker-literal}
    secrets: [key]
    command: [sh, -c, 'sleep 3; echo $$URL $$A $$FROM_FILE $$API_TOKEN $$(cat /run/secrets/key); kill -SEGV $$$$']
secrets: {key: {file: key.txt}}"#,
    );
    let output = project.shell(
        "DB_PASSWORD=marker-shell GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=out/summary.md \
         $PROTOSIM sweep --jobs 1 --seeds 0..1 --shrink-limit 20s --out out",
    );
    let line = "db://shop:${DB_PASSWORD}@db ${FROM_DOT} ${FROM_FILE} ${API_TOKEN} ${key}";
    output.has(exit::CRASH, &[line, "::error title=", "--gdb web"]);
    assert!(saved(&project, &output).contains(line));
    assert!(project.read("out/summary.md").contains(line));
    project.shell("ls out/failures/*/").has(exit::OK, &["report.html"]).lacks("core");
    let recorded = project.shell("grep key.txt out/failures/*/environment.txt");
    recorded.has(exit::OK, &["size=11"]).lacks("hash=");
}

#[test]
fn secrets_of_the_file_stay_out_of_traffic_and_captures_but_patterns_see_them() {
    let project = Project::new(
        "cluster",
        r#"parameters.token = "unset"
        forbid = ["refused mark"]
        [machines.db]
        environment.DB_PASSWORD = "marker-file"
        run = "sh -c 'echo ready $DB_PASSWORD; exec sleep 100'"
        ready.log = "ready mark"
        [workload.suite]
        command = "bash -c 'echo AUTH {token} marker-file >/dev/udp/db/9; sleep 1; echo refused {token}'""#,
    );
    let output = project.run(
        "run --seed 0 --profile calm --set token=marker-option --trace full --out out \
         --logs logs --strace calls --pcap packets",
    );
    let parts = ["AUTH ${token} ${DB_PASSWORD}", "refused ${token}", "token={secret:TOKEN}"];
    output.has(exit::SAFETY, &parts);
    project.shell("mv logs calls packets out").exits(exit::OK);
    let text = saved(&project, &output);
    assert!(
        text.contains("AUTH ************* ***********") && text.contains("ready ${DB_PASSWORD}")
    );

    let replay = "$PROTOSIM --set token={secret:TOKEN} replay out --exact";
    project.shell(replay).has(exit::BAD_INPUT, &["export TOKEN"]);
    project.shell(&format!("TOKEN=marker-option {replay}")).exits(exit::SAFETY);
}

#[test]
fn test_command_hides_an_escaped_password_and_gets_its_argument_back() {
    let project = Project::empty("project");
    project.write(
        "suite",
        r#"test "$1" = "$DB_PASSWORD" || exit 0; printf 'error: %q\n' "$1" "$(printf %q "$1")"; exit 1"#,
    );
    let export = r#"export DB_PASSWORD='ma"r\k marker!'"#;
    let options = "--jobs 1 --seeds 0..1 --shrink-limit 5s --out out";
    let output = project
        .shell(&format!(r#"{export}; $PROTOSIM test {options} -- bash suite "$DB_PASSWORD""#));
    output.has(exit::SAFETY, &["error: ${DB_PASSWORD}"]).lacks("warning: the command");
    assert!(saved(&project, &output).contains("{secret:DB_PASSWORD}"));

    project.run("replay out").has(exit::BAD_INPUT, &["export DB_PASSWORD"]);
    project.shell(&format!("{export}; $PROTOSIM replay out")).exits(exit::SAFETY);
}

#[test]
fn cache_takes_secrets_from_files_but_not_from_the_environment() {
    let project = Project::new(
        "cached",
        "faults.mix = 'application'\n\
         machines.db = { run = 'sleep inf', environment.DB_PASSWORD = 'marker-file' }",
    );
    let is_cached = |variables: &str| {
        let sweep = project.shell(&format!("{variables} $PROTOSIM sweep --jobs 1 --seeds 0..1"));
        assert!(sweep.text.contains("1 passed"), "{}", sweep.text);
        project.directory.join("target/cache/protosim/calm-runs").exists()
    };
    assert!(!is_cached("TOKEN=marker-file"));
    assert!(is_cached(""));
}

#[test]
fn saved_command_keeps_a_path_that_contains_a_password() {
    let project = Project::empty("project");
    project.write("integration.sh", "exit 1");
    let options = "--jobs 1 --seeds 0..1 --shrink-limit 0s --out out";
    let command = format!("DB_PASSWORD=integration $PROTOSIM test {options} -- sh integration.sh");
    project.shell(&command).exits(exit::SAFETY);
    project.run("replay out").exits(exit::SAFETY);
}

#[test]
fn crash_saves_no_secret_of_its_command_or_its_output() {
    let project = Project::empty("files");
    project.write("f", "old\n");
    let run = |arguments: &str| {
        project.shell(&format!("export LC_ALL=C TOKEN=marker-one; $PROTOSIM {arguments}"))
    };
    let output = run(
        r#"crash --jobs 1 --only-faults kill --out out --state "echo $TOKEN; cat f" -- sh -c "echo $TOKEN >f""#,
    );
    output.exits(exit::SAFETY);
    let replay = run("replay out --exact --logs out/logs --strace out/calls");
    replay.exits(exit::SAFETY).lacks("marker");
    let text = saved(&project, &output);
    assert!(text.contains("echo {secret:TOKEN} >f") && text.contains("${TOKEN}"), "{text}");
}

#[test]
fn facts_that_differ_only_in_a_secret_stay_different() {
    let config = "machines.db = { run = 'sh {dir}/db', environment.TOKEN = 'marker-marker-one' }";
    let project = Project::new("facts", config);
    project.write(
        "db",
        r#"sleep 3; echo "protosim: v=$TOKEN"; echo "protosim: v=${TOKEN%one}"; sleep inf"#,
    );
    let output = project.run("run --seed 0 --profile calm --trace full");
    output.exits(exit::OK).lacks("marker");
    assert_eq!(output.text.matches("db shows v=${TOKEN}").count(), 2, "{}", output.text);
}
