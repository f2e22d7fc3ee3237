//! When images are pulled and built, and how long the cache keeps them.
//!
//! A script stands in for Docker here. `sources.sh` uses real tools and a real registry.

use crate::support::{CALM, Output, Project, exit};

/// A script that stands in for Docker, and logs its calls. The files in `target` are its state, and
/// the first pull fails if `busy` exists.
const DOCKER: &str = r#"#!/bin/sh
PATH=/usr/bin:/bin
cd target; echo "$@" >>calls
test ! -e down || { echo no daemon >&2; exit 1; }
case $1 in
  inspect) cat id;;
  save) tar -cf "$3" -C ../image .;;
  pull|build) if rm busy; then echo status: 503 Unavailable; exit 1; fi; cksum ../image/*.json >id;;
esac"#;

fn project(service: &str) -> Project {
    let project = Project::new("pulls", "compose = 'compose.yaml'");
    project.write("compose.yaml", format!("services: {{app: {service}}}"));
    project.write_executable("target/bin/docker", DOCKER);
    project.build_image(r#"programs false; layer; commit '"Cmd": ["false"]'"#);
    project
}

/// Also returns the calls of Docker.
fn run(project: &Project, arguments: &str) -> (Output, String) {
    project.write("target/calls", "");
    let output = project.run_with(&[("PATH", &project.directory.join("target/bin"))], arguments);
    (output, project.read("target/calls"))
}

#[test]
fn pull_is_announced_and_retried_but_never_replaces_a_daemon_that_is_down() {
    let project = project("{image: shop}");
    project.write("target/down", "");
    let (output, _) = run(&project, CALM);
    output.has(exit::BAD_INPUT, &["docker does not answer: no daemon"]).lacks("pulling");

    project.shell("mv target/down target/busy");
    let (output, calls) = run(&project, CALM);
    output.has(exit::CRASH, &["pulling docker.io/library/shop with docker"]);
    assert_eq!(calls.matches("pull ").count(), 2, "{calls}");
}

#[test]
fn pull_policy_never_is_obeyed() {
    let (output, _) = run(&project("{image: shop, pull_policy: never}"), CALM);
    output.has(exit::BAD_INPUT, &["must not be pulled"]);
}

#[test]
fn sweep_checks_determinism_without_building_again() {
    let (output, calls) = run(&project("{build: .}"), "sweep --seeds 0..1 --shrink-limit 0s");
    output.has(exit::CRASH, &["building pulls-app"]).lacks("could not check");
    assert_eq!(calls.matches("build ").count(), 1, "{calls}");
}

#[test]
fn replay_uses_the_recorded_image_until_it_is_pruned() {
    let project = project("{build: .}");
    run(&project, CALM).0.exits(exit::CRASH);
    assert_eq!(project.shell("stat -c %a target/cache/protosim").text, "700\n");
    project.build_image(r#"programs true; layer; commit '"Cmd": ["true"]'"#);

    project.run("prune").has(exit::OK, &["removed 0 MB"]);
    let (output, calls) = run(&project, "replay latest");
    output.has(exit::CRASH, &["using the recorded images"]);
    assert_eq!(calls, "");
    run(&project, "replay latest --rebuild").0.has(exit::OK, &["building pulls-app"]);

    let beside_a_run = project.shell("flock -s target/cache/protosim/in-use $PROTOSIM prune --all");
    beside_a_run.has(exit::BAD_INPUT, &["is using the cache"]);
    project.shell("rm target/id; $PROTOSIM prune --all").has(exit::OK, &["kept 0 MB"]);
    run(&project, "replay latest").0.has(exit::BAD_INPUT, &["`--rebuild`"]).lacks("building");
}
