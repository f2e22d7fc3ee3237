//! An interrupted command keeps its work and never passes, and a suspended one loses no time.

use crate::support::{CALM, Project, exit};

const IDLE: &str = "[machines.db]\nrun = 'while sleep 1; do echo >>log; done'";

const HISTORY: &str = "{:process 0 :type :invoke :f :write :value 1}
{:process 0 :type :ok :f :write :value 1}
";

#[test]
fn interrupted_exploration_does_not_pass() {
    let explore = "explore --faults 8 --seeds 0..1 --jobs 1 --out target/out";
    Project::new("explore", IDLE)
        .run_and_meanwhile(explore, "test -e target/out", "kill -INT $pid")
        .has(exit::INTERRUPTED, &["INTERRUPTED"])
        .lacks("PASS");
}

#[test]
fn interrupted_sweep_is_an_error_in_junit() {
    let project = Project::new("sweep", IDLE);
    let sweep = "sweep --seeds 0.. --profile calm --jobs 1 --out target/out";
    // Like `timeout`, this sends one request as two signals.
    let stop = "kill -INT $pid; kill $pid";
    project.run_and_meanwhile(sweep, "test -e target/out", stop).exits(exit::INTERRUPTED);
    assert!(project.read("target/out/junit.xml").contains("the sweep was interrupted</error>"));
}

#[test_kind::slow]
fn announced_failure_is_reported_even_if_its_reruns_are_cancelled() {
    let project = Project::empty("announced");
    project.write("fails", "n=0; while [ $n -lt 30000 ]; do n=$((n + 1)); cd .; done; exit 3");
    let test = "test --jobs 1 --out target/out -- sh fails";
    project
        .run_and_meanwhile(test, "grep -q found: target/log", "kill -INT $pid")
        .has(exit::INTERRUPTED, &["FAIL  seed 0", "scenario.json"])
        .lacks("no longer fails")
        .lacks("two different runs");
}

#[test]
fn interrupted_check_does_not_pass_a_partial_history() {
    let project = Project::empty("check");
    project.write("start", HISTORY);
    project.shell("mkfifo pipe");
    let interrupt = "cat start >&3; kill $pid
        until grep -q stopping target/log || ! kill -0 $pid; do sleep 0.02; done; exec 3>&-";
    project
        .run_and_meanwhile("check pipe", "exec 3>pipe", interrupt)
        .exits(exit::INTERRUPTED)
        .lacks("PASS");
}

/// A server that crashes at its eighth start, and a scenario with many more restarts.
fn long_failure() -> Project {
    let config = "[machines.db]\n\
                  run = 'set -- *; : >$((1 + $#)) >0; test $# -lt 8 || kill -ABRT $$; exec sleep 99'";
    let project = Project::new("shrink", config);
    let kill =
        |at| format!(r#"{{"at": "{at}ms", "do": {{"kill": {{"node": "db"}}}}, "for": "10ms"}}"#);
    let steps: Vec<_> = (1..=40).map(|index| kill(index * 200)).collect();
    project.write("long.json", format!(r#"{{"format": 1, "steps": [{}]}}"#, steps.join(",")));
    project
}

#[test]
fn shrink_shows_progress_and_keeps_its_best_result_after_any_signal() {
    for (signal, code) in [("TERM", exit::INTERRUPTED), ("KILL", exit::KILLED)] {
        let project = long_failure();
        let kill = format!("kill -{signal} $pid");
        project
            .run_and_meanwhile(
                "shrink long.json --jobs 1",
                "test -e shrunk.json && grep -q now.at target/log",
                &kill,
            )
            .has(code, &["(from 40)"]);
        assert!(project.read("shrunk.json").matches("\"kill\"").count() < 40);
        project.run("replay shrunk.json --bisect").exits(exit::CRASH);
    }
}

#[test_kind::slow]
fn suspension_does_not_count_against_the_run_limit() {
    let config = "recovery = '1h'\n[machines.db]\nready.port = 1\n\
                  run = 'echo begun; while true; do cd .; done'";
    let run = format!("{CALM} --logs - --run-limit 4s");
    let suspend = "kill -STOP $pid; sleep 4; kill -CONT $pid";
    let began = protosim_linux::coarse_time();
    Project::new("suspended", config)
        .run_and_meanwhile(&run, "grep -q 'db begun' target/log", suspend)
        .exits(exit::UNKNOWN);
    // A busy computer can only add to this.
    assert!((protosim_linux::coarse_time() - began).as_secs() >= 7);
}
