//! The fault `kill-process`, which takes one process and leaves the others.

use crate::support::{Project, exit};

const KILL_THIRD: &str =
    r#"{"at": "1s", "do": {"kill-process": {"node": "app", "nth": 3}}, "for": "2s"}"#;

fn logs(script: &str) -> String {
    let project = Project::new("process", "machines.app.run = 'bash {dir}/app'");
    project.write("app", script);
    project.run_steps(KILL_THIRD, "--logs -").exits(exit::OK).text.clone()
}

#[test]
fn supervised_sidecar_restarts_alone() {
    let text =
        logs("echo main-$((1+1)); while :; do sleep 999; echo side-$?; done & exec sleep 999");
    assert_eq!(
        [text.matches("main-2").count(), text.matches("side-137").count()],
        [1, 1],
        "{text}"
    );
}

#[test]
fn machine_restarts_if_a_shell_leaves_its_process_dead() {
    let text = logs("echo main-$((1+1)); sleep 999 & sleep 999 & exec sleep 999");
    assert_eq!(text.matches("main-2").count(), 2, "{text}");
}

#[test]
fn only_a_program_that_has_logged_its_readiness_must_log_it_again() {
    let logs_once = r#"sh -c "test -e old || echo serving; : >old; exec sleep 999""#;
    let logs_always = r#"sh -c "echo serving; exec sleep 999""#;
    for (name, second) in [("sidecar", "sleep 999"), ("two-servers", logs_always)] {
        let config = format!(
            "machines.app.run = ['{logs_once}', '{second}']\nmachines.app.ready.log = 'serving'"
        );
        let project = Project::new(name, &config);
        let kill = |nth| project.run_steps(&KILL_THIRD.replace('3', nth), "");
        kill("2").exits(exit::OK);
        kill("1").has(exit::NO_PROGRESS, &["no line matches `serving`"]);
    }
}

#[test]
fn an_upgrade_with_fewer_programs_must_log_its_readiness_too() {
    let config = "
        machines.app.run = ['sleep 999', 'sh -c \"echo serving; exec sleep 999\"']
        machines.app.upgrade = 'sleep 999'
        machines.app.ready.log = 'serving'";
    let upgrade = r#"{"at": "1s", "do": {"upgrade": {"node": "app"}}, "for": "2s"}"#;
    let run = Project::new("shorter-upgrade", config).run_steps(upgrade, "");
    run.has(exit::NO_PROGRESS, &["no line matches `serving`"]);
}
