//! Test templates of Antithesis. Their commands check the rules of their own scheduling.

use crate::Project;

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

const COMMANDS: [(&str, &str); 9] = [
    ("first_a", "test -e ready; sleep 1; mkdir first"),
    ("first_b", "test -e ready; mkdir first"),
    ("parallel_driver_a", "test -e first; none *.serial single end; work parallel"),
    ("serial_driver_a", "test -e first; none *.serial *.parallel single end; work serial"),
    ("singleton_driver_a", "none *.serial *.parallel end; mkdir single; work singleton"),
    ("anytime_a", "test -e first; none end; work anytime"),
    ("eventually_a", "mkdir end; before=$(echo *); sleep 3; test \"$before\" = \"$(echo *)\""),
    ("finally_a", "mkdir end; none *.*"),
    ("helper_a", "false"),
];

fn project() -> Project {
    let project = Project::compose(SERVICES, "seeds_per_boot = 4\nfaults = ['pause', 'partition']");
    let start = "#!/bin/sh -e\ncd /state; none() { for name; do test ! -e $name; done; }
        work() { : >$HOSTNAME$$.$1; sleep 2; rm $HOSTNAME$$.$1; }";
    project.shell("mkdir main", "").has(0, &[]);
    for (name, script) in COMMANDS {
        project.write(&format!("main/{name}"), format!("{start}\n{script}"));
    }
    project.shell("chmod +x main/*", "").has(0, &[]);
    project
}

#[test]
fn commands_run_as_their_prefixes_say() {
    let done = project().run("sweep --seeds 0..16 --jobs 1 -v");
    for (name, _) in &COMMANDS[..8] {
        done.has(0, &[&format!("{name} succeeds")]);
    }
}

#[test]
fn command_that_fails_is_a_finding() {
    let project = project();
    project.write("main/finally_a", "#!/bin/sh\necho rows are missing; exit 1");
    project
        .run("sweep --jobs 1 --shrink-limit 0s")
        .has(10, &["test-command", "finally_a on client", "rows are missing"]);
    project
        .run("run --seed 0 --set test_template=other")
        .has(2, &["no container runs a test template"]);
}
