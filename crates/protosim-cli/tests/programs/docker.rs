//! What `replay --docker` says before it needs a daemon. `tests/docker/confirm` tests the rest.

use crate::support::{Project, exit};

#[test]
fn machine_without_an_image_is_refused() {
    let project = Project::new("plain", "machines.app.run = 'sleep 999'");
    project.run_steps("", "--docker").has(exit::BAD_INPUT, &["`app`, which has no image", "hint:"]);
}

#[test]
fn faults_that_docker_lacks_are_listed() {
    let project = Project::compose("\n  app: {<<: *sh, command: [sleep 999]}", "");
    let scenario = r#"{"format": 1, "steps": [
        {"at": "1s", "do": {"kill": {"node": "app"}}, "for": "1s"},
        {"at": "3s", "do": {"wall-ahead": {"node": "app", "by": "1s"}}}]}"#;
    project.write("steps.json", scenario);
    let remote = [("DOCKER_HOST", "tcp://localhost:1".as_ref())];
    let output = project.run_with(&remote, "replay steps.json --docker");
    output
        .has(exit::BAD_INPUT, &["cannot reproduce the fault `wall-ahead`", "needs Docker Engine"]);
    output.lacks("`kill`");
}
