//! The workload of Antithesis test templates.
//!
//! The prefix of a command's file name says when it may run. Each command here checks those rules
//! itself, with marker files on a volume that both containers share.

use insta::assert_snapshot;
use test_effort::quick_or_full;

use crate::support::{CALM, Output, Project, exit};

const SERVICES: &str = r#"
  client:
    <<: *sh
    command:
      - |
        sleep 2; : >/state/ready
        echo '{"antithesis_setup": {"status": "complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        sleep 9999
    scale: 2
    volumes: ['./main:/opt/antithesis/test/v1/main', 'state:/state']
volumes: {state: }"#;

/// The file name and the script of each command. `none FILES` asserts that no such marker exists,
/// and `work ROLE` keeps a marker `*.ROLE` for two seconds.
const COMMANDS: [(&str, &str); 8] = [
    ("first_a", "test -e ready; sleep 1; mkdir first"),
    ("first_b", "test -e ready; mkdir first"),
    ("parallel_driver_a", "test -e first; none *.serial single end; work parallel"),
    ("serial_driver_a", "test -e first; none *.serial *.parallel single end; work serial"),
    ("singleton_driver_a", "none *.serial *.parallel end; mkdir single; work singleton"),
    ("anytime_a", "test -e first; none end; work anytime"),
    ("eventually_a", "mkdir end; before=$(echo *); sleep 3; test \"$before\" = \"$(echo *)\""),
    ("finally_a", "mkdir end; none *.*"),
];

fn project() -> Project {
    let project =
        Project::compose(SERVICES, "seeds_per_boot = 4\nfaults.kinds = ['pause', 'partition']");
    let start = "#!/bin/sh -e\ncd /state; none() { for name; do test ! -e $name; done; }
        work() { : >$HOSTNAME$$.$1; sleep 2; rm $HOSTNAME$$.$1; }";
    for (name, script) in COMMANDS {
        project.write_executable(&format!("main/{name}"), format!("{start}\n{script}"));
    }
    // A helper is not a command, so it must never run.
    project.write_executable("main/helper_a", "#!/bin/sh\nfalse");
    project
}

#[test]
fn commands_run_as_their_prefixes_say() {
    let output = project().run(&format!("sweep --seeds 0..{} --jobs 1 -v", quick_or_full(8, 16)));
    for (name, _) in COMMANDS {
        output.has(exit::OK, &[&format!("{name} succeeds")]);
    }
}

#[test]
fn command_that_fails_is_a_finding() {
    let project = project();
    project.write("main/finally_a", "#!/bin/sh\necho rows are missing; exit 1");
    project
        .run("sweep --jobs 1 --shrink-limit 0s")
        .has(exit::SAFETY, &["test-command", "finally_a on client", "rows are missing"]);
}

#[test]
fn unknown_template_is_refused() {
    let output = project().run("run --seed 0 --set test_template=other");
    assert_snapshot!(output.exits(exit::BAD_INPUT).redacted());
}

#[test]
fn choice_of_a_template_that_would_not_run_is_refused() {
    let config = "parameters.test_template = 'main'\nworkload.suite.command = 'true'";
    run_singleton("true", config).has(exit::BAD_INPUT, &["add `[workload.antithesis]`"]);
}

#[test]
fn last_command_waits_for_a_server_that_a_suite_has_stopped() {
    let config = "workload.antithesis = {}
        workload.suite.command = 'sleep 30; python3 stop.py'";
    let project = Project::compose(&SERVICES.replace("scale: 2", "scale: 1"), config);
    project.write_executable("main/singleton_driver_a", "#!/bin/sh\ntrue");
    project.write(
        "stop.py",
        "from urllib.request import urlopen\nurlopen('http://protosim/power-loss/client')",
    );
    project.write_executable("main/eventually_a", "#!/bin/sh\nfalse");
    project.run(CALM).has(exit::SAFETY, &["eventually_a on client"]);
}

/// Runs a template whose only command is this script.
fn run_singleton(script: &str, config: &str) -> Output {
    let project = Project::compose(&SERVICES.replace("scale: 2", "scale: 1"), config);
    project.write_executable("main/singleton_driver_a", format!("#!/bin/sh\n{script}"));
    project.run(CALM)
}

#[test]
fn report_of_a_pass() {
    assert_snapshot!(run_singleton("true", "").exits(exit::OK).redacted());
}

#[test]
fn report_of_a_failing_command() {
    let output = run_singleton("echo rows are missing; exit 1", "");
    assert_snapshot!(output.exits(exit::SAFETY).redacted());
}

#[test]
fn templates_run_beside_a_suite_only_if_the_file_asks_for_them() {
    let suite = "[workload.suite]\ncommand = 'sleep 1'";
    run_singleton("false", suite).exits(exit::OK);

    let both = format!("{suite}\n[workload.antithesis]");
    run_singleton("true", &both).exits(exit::OK);
    run_singleton("false", &both).has(exit::SAFETY, &["test-command"]);
    run_singleton("true", &both.replace("sleep 1", "false")).has(exit::SAFETY, &["suite-passes"]);
}
