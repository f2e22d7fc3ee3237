//! A user waits no longer than necessary, and can see what takes the time.

use std::path::Path;

use crate::jobs::queue;
use crate::support::{Output, Project, exit};

/// A server that crashes when it starts for the second time.
const FRAGILE: &str = "[machines.db]\nrun = 'test -e ran && kill -ABRT $$; : >ran; exec sleep inf'";

fn debug(project: &Project, arguments: &str) -> Output {
    project.run_with(&[("PROTOSIM_LOG", Path::new("debug"))], arguments)
}

#[test]
fn endless_sweep_announces_a_failure_and_keeps_it_after_a_kill() {
    let project = Project::new("found", FRAGILE);
    let sweep = "sweep --seeds 0.. --only-faults kill --jobs 1 --out target/out";
    let is_saved = "grep -Eqs 'failed.: [1-9]' target/out/results.json";
    project
        .run_and_meanwhile(sweep, is_saved, "kill -KILL $pid")
        .has(exit::KILLED, &["found: seed ", "SIGABRT", "run --seed "]);
    project.shell("cat target/out/failures/*/README.md").exits(exit::OK).lacks("What led here");
    project.run("replay target/out").has(exit::CRASH, &["What led here"]);
}

/// Sweeps a server that differs in a second process, because only the first one sees its link's
/// target. With `crashes`, the first seed passes and a later one fails.
fn sweep_that_differs(crashes: bool) -> Output {
    let services = format!(
        "\n  db: {{<<: *sh, volumes: ['./link:/file'], command: \
         ['test -e ran && {crashes} && echo BAD; : >ran; while sleep 1; do cat /file >copy || :; done']}}"
    );
    let project = Project::compose(&services, "forbid = ['^BAD']");
    let hashes = project.shell("ln -s protosim.toml link; $PROTOSIM hashes --seeds 0..12").text;
    let passes = Vec::from_iter(hashes.lines().map(|line| line.ends_with("pass")));
    let first = passes.windows(2).position(|pair| pair == [true, !crashes]).expect(&hashes);
    project.shell(&format!(
        "ln -sf /proc/self/task/$$/cwd/protosim.toml link
        exec $PROTOSIM sweep --seeds {first}..{} --max-failures 1 --shrink-limit 0s --jobs 1",
        first + 2
    ))
}

#[test_kind::slow]
fn short_sweep_repeats_its_first_seed_after_the_report() {
    let Output { text, .. } = sweep_that_differs(true);
    let (report, rest) = text.split_once("Another process ran").expect(&text);
    assert!(report.contains("BAD") && rest.contains("0 passed · 2 failed"), "{text}");

    let Output { code, text, .. } = sweep_that_differs(false);
    assert!(code != exit::OK && text.contains("1 passed · 1 failed"), "{text}");
}

/// Shrinks three submissions, after which the job 7700002 is lost.
fn shrink_three_jobs(project: &Project) -> Output {
    let steps = [1, 2, 3].map(|job| {
        let request = format!(r#"{{"from": "c0", "operation": "submit 770000{job}"}}"#);
        format!(r#"{{"at": "{job}00ms", "do": {{"request": {request}}}}}"#)
    });
    let steps = steps.join(",");
    project.write("jobs.json", format!(r#"{{"format": 1, "duration": "1s", "steps": [{steps}]}}"#));
    let output = debug(project, "shrink jobs.json --jobs 1");
    output.has(exit::SAFETY, &["shrinking with short waits", "is not done after 60s"]);
    output
}

#[test]
fn lost_job_shrinks_with_short_waits_and_is_reported_with_the_real_ones() {
    let project = queue("lost", "[ $id = 7700002 ] || echo $id >>done", "");
    shrink_three_jobs(&project).lacks("do not confirm");
    assert_eq!(project.read("shrunk.json").matches("\"request\"").count(), 1);
}

#[test]
fn short_waits_do_not_turn_a_lost_job_into_a_slow_one() {
    // The second job is lost only after the first one. Otherwise it takes half a minute.
    let project = queue("slow", ":", "");
    project.write(
        "done",
        "IFS=. read uptime _ </proc/uptime
        while read id; do
            [ $id = 7700001 ] && uptime=0
            [ $id = 7700002 -a $uptime -lt 30 ] || echo $id
        done <queue",
    );
    shrink_three_jobs(&project).has(exit::SAFETY, &["do not confirm"]);
    assert_eq!(project.read("shrunk.json").matches("\"request\"").count(), 2);
}

#[test]
fn verbose_sweep_names_the_program_and_the_phase_that_take_time() {
    let config = "machines.db.run = 'sleep inf'\n\
                  checks.digest = { on = 'db', command = 'head -c 8M /dev/zero | sha512sum >sum' }";
    let output = Project::new("costs", config).run("sweep --seeds 0..1 --profile calm -v");
    // The two programs take turns, so a sample may go to either one.
    let is_check = |line: &&str| line.contains("sha512sum on db") || line.contains("head on db");
    let mut lines = output.text.lines().filter(is_check);
    assert!(lines.any(|line| line.contains("audit")), "{}", output.text);
}

#[test_kind::slow]
fn second_process_of_a_sweep_caches_a_boot_of_its_own() {
    let config = "[machines.db]\nrun = 'sleep 1000'\n\
                  setup = 'for n in $(seq 200); do sh {dir}/count; done'";
    let project = Project::new("cached", config);
    project.write("count", "n=0; while [ $n -lt 10000 ]; do n=$((n + 1)); done");
    let sweep_and_list = || {
        project.run("sweep --seeds 0..1 --profile calm").exits(exit::OK).lacks("could not check");
        project.shell("ls -i target/cache/protosim/boots").text
    };
    let boots = sweep_and_list();
    assert_eq!(boots.lines().count(), 2, "{boots}");
    // A real boot would have replaced its file.
    assert_eq!(sweep_and_list(), boots);
}
