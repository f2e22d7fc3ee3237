//! The limit on the host's memory for the files and the output of a run.

use std::path::Path;

use crate::support::{Output, Project, exit};

/// Runs seed 0 without faults, with a limit of this many MiB.
fn run(project: &Project, limit: &str) -> Output {
    let variables = [("PROTOSIM_FILES_MIB", Path::new(limit))];
    project.run_with(&variables, "run --seed 0 --profile calm --format json")
}

fn suite(name: &str, command: &str) -> Project {
    Project::new(name, &format!("workload.suite.command = '{command}'"))
}

#[test]
fn a_run_beyond_the_limit_has_no_verdict_and_names_the_largest_part() {
    let cases = [
        ("cat /dev/zero >/tmp/big", "/tmp/big takes"),
        ("cat /dev/zero >/dev/shm/big", "/dev/shm/big takes"),
        ("split -b 4096 -a 9 /dev/zero /tmp/part", "the directory /tmp takes"),
        ("yes $(seq 1000)", "the output of the programs takes"),
        ("while :; do head -c 1M /dev/zero >/tmp/f; rm /tmp/f; done", "/tmp"),
    ];
    for (command, part) in cases {
        run(&suite("endless", command), "4")
            .has(exit::UNKNOWN, &["need more than 4 MiB of memory", part, "PROTOSIM_FILES_MIB"])
            .lacks("No space left");
    }
}

#[test]
fn the_limit_does_not_change_a_run_below_it() {
    let project = suite("below", "head -c 1M /dev/zero >/tmp/f && truncate -s 8G /tmp/sparse");
    let [tight, default] = ["4", ""].map(|limit| run(&project, limit).exits(exit::OK).trace_hash());
    assert_eq!(tight, default);
    run(&project, "4G").has(exit::BAD_INPUT, &["PROTOSIM_FILES_MIB has the invalid value `4G`"]);
}

#[test]
fn all_machines_of_a_run_share_the_limit() {
    let cluster = |count| {
        let run = "head -c 1M /dev/zero >f; exec sleep inf";
        Project::new("shared", &format!("machines.m = {{ count = {count}, run = '{run}' }}"))
    };
    run(&cluster(1), "4").exits(exit::OK);
    run(&cluster(5), "4").has(exit::UNKNOWN, &["the other machines take"]);
}

#[test]
fn a_check_beyond_the_limit_names_the_limit() {
    let config = "machines.app.run = 'sleep inf'\nchecks.big.command = 'cat /dev/zero >/tmp/big'";
    run(&Project::new("check", config), "4")
        .has(exit::UNKNOWN, &["in the check `big`", "/tmp/big takes", "PROTOSIM_FILES_MIB"]);
}
