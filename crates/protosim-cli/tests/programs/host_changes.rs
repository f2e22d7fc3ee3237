//! A change of the host's files is never blamed on a program, and reports name the paths.

use crate::support::{CALM, Project, exit};

const LONG_SWEEP: &str =
    "sweep --seeds 0.. --duration 60s --max-failures 1 --jobs 1 --out target/out";
const HAS_BEGUN: &str = "test -e target/out/results.json";

/// Each build is correct, but the code of one aborts with the data of another.
const SERVER: &str = "
    #include <stdlib.h>
    #include <unistd.h>
    volatile int version = VERSION;
    int main(void) { if (version != VERSION) abort(); for (;;) pause(); }
";

#[test]
fn rebuild_stops_a_sweep_without_a_failure() {
    let config = "faults.kinds = ['kill']\nmachines.server.run = '{dir}/server'";
    let project = Project::new("rebuilt", config);
    project.write("server.c", SERVER);
    project.shell("cc -DVERSION=1 server.c -o 1 && cc -DVERSION=2 server.c -o 2").exits(exit::OK);

    for rebuild in ["cp 2 new; mv new server", "cp 2 server", ": >server", "rm server"] {
        project.shell("rm -rf target; cp 1 server");
        project.run_and_meanwhile(LONG_SWEEP, HAS_BEGUN, rebuild).has(
            exit::UNKNOWN,
            &["UNKNOWN", "/server changed on the host", "0 failed · 0 unknown"],
        );
        assert!(project.read("target/out/junit.xml").contains("/server changed on the host"));
    }
}

#[test]
fn new_files_in_a_listed_directory_change_no_run() {
    // The sweep itself adds a file there, after its boot and before it starts its second process.
    let config = "[machines.db]\nsetup = 'ls {dir}/packages'\nrun = 'sleep 1000'";
    let project = Project::new("installed", config);
    project.write("packages/old", "");
    project
        .run("sweep --seeds 0..16 --jobs 2 --profile calm --out packages")
        .has(exit::OK, &["16 passed", "/packages changed on the host"]);
}

#[test]
fn edited_configuration_is_not_called_nondeterminism() {
    let services = "
  db:
    <<: *sh
    extends: {file: base.yaml, service: base}
    env_file: db.env
    command: ['echo old $A $B $C $D; sleep 1000']";
    let project = Project::compose(services, "environment.A = 'old'");
    project.write("base.yaml", "services: {base: {environment: {B: old, C: '${C}'}}}");
    project.write(".env", "C=old");
    project.write("db.env", "D=old");
    project.shell("mkfifo known").exits(exit::OK);

    for file in ["protosim.toml", "compose.yaml", "base.yaml", ".env", "db.env"] {
        // The sweep opens the pipe once it has read its configuration, and waits until it is closed.
        let script = format!(
            "(exec 3>known; sed -i s/old/newer/ {file}) >/dev/null 2>&1 &
            $PROTOSIM sweep --seeds 0..16 --jobs 1 --profile calm --known known"
        );
        project.shell(&script).has(exit::OK, &["another process could not check"]);
    }
}

#[test]
#[cfg(target_arch = "x86_64")]
fn newer_file_does_not_excuse_a_random_boot() {
    // The host answers `rdrand` in code without unwind tables.
    let source = r#"
        #include <stdio.h>
        long draw(void);
        __asm__(".text; draw: rdrand %rax; ret");
        int main(void) { printf("%ld\n", draw()); }
    "#;
    let config = "machines.db = { setup = '{dir}/draw', run = 'sleep inf' }";
    let project = Project::new("random", config);
    project.write("draw.c", source);
    let output = project.shell(
        "cc draw.c -o draw; mkfifo known
        (exec 3>known; echo >>protosim.toml) >/dev/null 2>&1 &
        $PROTOSIM sweep --seeds 0..16 --jobs 1 --profile calm --shrink-limit 0s --known known",
    );
    assert!(output.text.contains("(in another process): seed 15"), "{}", output.text);
}

#[test]
fn stopped_sweep_does_not_blame_its_workload() {
    let config = "machines.db.run = 'sleep inf'\nworkload.suite.command = 'cat input'";
    let project = Project::new("stopped", config);
    project.write("input", "old");
    let has_results = "grep -Eqs 'fault_runs.: *[1-9]' target/out/results.json";
    project
        .run_and_meanwhile(LONG_SWEEP, has_results, "echo more >>input")
        .has(exit::UNKNOWN, &[": the host changed", "/input changed on the host"])
        .lacks("never contacted");
}

#[test]
fn failure_that_no_longer_repeats_names_the_changed_paths() {
    let config = "[machines.db]\nready.log = 'yes'\n\
                  run = 'ls {dir}/lib; test -e {dir}/flag || cd; cat {dir}/answer; sleep 1000'";
    let project = Project::new("edited", config);
    project.write("answer", "no!\n");
    project.write("lib/old", "");
    project.run(CALM).exits(exit::NO_PROGRESS);

    project.write("answer", "no!\n");
    project.write("unrelated", "");
    project.run("replay latest").exits(exit::NO_PROGRESS).lacks("changed  ");

    project.write("answer", "yes\n");
    project.write("lib/new", "");
    project.write("flag", "");
    let changes = ["/answer: had `hash=", "/lib: now has `new`", "/flag: had `nothing`"];
    for command in ["replay latest", "replay latest --format json", CALM] {
        project.run(command).has(exit::OK, &changes).lacks("unrelated");
    }
}

#[test]
fn failure_from_another_checkout_names_both_directories() {
    let config = "[machines.db]\nready.log = 'laptop'\nrun = 'basename \"{dir}\"; sleep 1000'";
    Project::new("a runner", config).run(CALM).exits(exit::NO_PROGRESS);

    let laptop = Project::new("a laptop", config);
    laptop
        .shell("$PROTOSIM replay '../a runner/target/protosim/latest'")
        .has(exit::OK, &["changed     project directory: had `", "/a runner`, has `"]);
}

#[test_kind::slow]
fn boot_that_differs_from_the_cached_one_names_the_changed_path() {
    let config = "[machines.db]\nrun = 'sleep 1000'\n\
                  setup = 'cat {dir}/settings; for n in $(seq 200); do sh {dir}/count; done'";
    let project = Project::new("cached", config);
    project.write("count", "n=0; while [ $n -lt 10000 ]; do n=$((n + 1)); done");
    project.write("settings", "one");
    project.run(CALM).exits(exit::OK);
    project.write("settings", "two");
    project.run(CALM).has(exit::OK, &["the boot differs", "/settings changed on the host"]);
}
