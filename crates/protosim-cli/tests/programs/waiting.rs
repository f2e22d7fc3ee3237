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

#[test]
fn failure_is_announced_at_once_and_reported_after_the_search() {
    let sweep = "sweep --seeds 0..6 --only-faults kill --jobs 1 --shrink-limit 0s --out target/out";
    let project = Project::new("early", FRAGILE);
    let Output { text, .. } = project.run(sweep);
    let (report, rest) = text.split_once("What led here").expect(&text);
    assert!(report.contains("FAIL  seed ") && !rest.contains("What led here"), "{text}");
    assert!(text.contains("found: seed ") && rest.contains("FAIL  6 seeds"), "{text}");
    assert!(project.read("target/out/junit.xml").contains("What led here"));
}

#[test]
fn only_five_reports_are_printed_and_the_summary_points_to_the_others() {
    let config = "machines.db.run = 'sleep inf'
        workload.suite.command = 'sleep 1; exit $(shuf -n1 -i3-8)'";
    let sweep = "sweep --seeds 0..30 --profile calm --jobs 1 --shrink-limit 0s --out target/out";
    let output = Project::new("six-failures", config).run(sweep);
    output.has(exit::SAFETY, &["missing above are in target/out/failures"]);
    assert_eq!(output.text.matches("What led here").count(), 5, "{}", output.text);
}

#[test]
fn failure_is_replayed_in_another_process_after_its_report() {
    let services = "
  db: {<<: *sh, volumes: ['./link:/file'], command: ['sleep 3; cat /file >copy || :; echo BAD; sleep 99']}";
    // The link has a target only in the first process.
    let Output { text, .. } = Project::compose(services, "forbid = ['^BAD']").shell(
        "ln -s /proc/self/task/$$/cwd/protosim.toml link
        exec $PROTOSIM sweep --seeds 0..1 --profile calm --shrink-limit 0s 2>&1",
    );
    let (report, rest) = text.split_once("Another process ran").expect(&text);
    assert!(report.contains("FAIL  seed 0") && rest.contains("two different runs"), "{text}");
}

/// The number of runs for each purpose that has any.
fn runs(output: &Output) -> String {
    let record = output.record();
    let purposes = record["costs"]["purposes"].as_object().expect(&output.text);
    let used = purposes.iter().filter(|(_, cost)| cost["runs"] != 0);
    Vec::from_iter(used.map(|(name, cost)| format!("{name} {}", cost["runs"]))).join(", ")
}

#[test]
fn single_thread_is_surveyed_once_and_only_after_the_first_seed() {
    let project = Project::empty("hidden");
    let test =
        |seeds| project.run(&format!("test --jobs 1 --format json --seeds {seeds} -- sleep 1"));
    assert_eq!(runs(&test("0..1")), "boot 1, search 1");
    assert_eq!(runs(&test("0..3")), "boot 1, search 3, survey 1");
}

#[test]
fn survey_is_cached_until_the_program_changes() {
    let project = Project::empty("survey");
    project.write(
        "count.c",
        "#include <pthread.h>
        int total;
        void *add(void *unused) { total += STEP; return unused; }
        int main(void) { pthread_t t; pthread_create(&t, 0, add, 0); add(0); pthread_join(t, 0); }",
    );
    let build = |step| project.shell(&format!("cc -pthread -DSTEP={step} count.c -o count"));
    let test = || project.run("test --jobs 1 --format json --seeds 0..8 -- ./count");
    build(1).exits(exit::OK);
    let [first, second] = [test(), test()];
    assert!(runs(&first).contains("survey") && !runs(&second).contains("survey"));
    assert_eq!(first.trace_hash(), second.trace_hash());
    build(2).exits(exit::OK);
    assert!(runs(&test()).contains("survey"));
}

#[test]
fn calm_run_is_cached_until_a_file_changes() {
    let project =
        Project::new("calm", "faults.mix = 'application'\nmachines.db.run = 'sh {dir}/db'");
    let save = |name| project.write("db", format!("while sleep 2; do : >new; mv new {name}; done"));
    let sweep = || project.run("sweep --jobs 1 --format json --seeds 0..3");
    save("one");
    let [first, second] = [sweep(), sweep()];
    assert!(runs(&first).contains("survey") && !runs(&second).contains("survey"));
    assert_eq!(first.trace_hash(), second.trace_hash());
    save("two");
    assert!(runs(&sweep()).contains("survey"));
}

#[test]
fn calm_run_is_cached_for_any_number_of_jobs() {
    let project =
        Project::new("any-jobs", "faults.mix = 'application'\nmachines.db.run = 'sh {dir}/db'");
    project.write("db", "while sleep 2; do : >new; mv new old; done");
    let sweep = |jobs: u8| project.run(&format!("sweep --jobs {jobs} --format json --seeds 0..3"));
    assert!(runs(&sweep(1)).contains("survey"));
    assert!(!runs(&sweep(3)).contains("survey"));
}

#[test]
fn hash_seed_is_not_varied_without_python() {
    let output = Project::empty("hash-seed").run("test --jobs 1 --seeds 0..3 -- true");
    output.has(exit::OK, &["date 1"]).lacks("hash seed");
}

/// Without `linger`, other faults would stay only to keep the run going until the lease ends.
#[test_kind::slow]
fn job_that_comes_back_late_shrinks_to_one_job_and_one_fault() {
    let project = Project::empty("miniature");
    project.run("init jobs").exits(exit::OK);
    project.run("sweep --jobs 1").has(exit::SAFETY, &["no-duplicate-jobs"]);
    let shrunk = project.shell("cat target/protosim/latest/failures/*/shrunk.json").text;
    assert!(shrunk.contains("\"linger\": true"), "{shrunk}");
    assert_eq!(shrunk.matches("\"do\":").count(), 2, "{shrunk}");
}

#[test]
fn duration_ends_a_run_that_would_never_end() {
    let project = Project::empty("endless");
    project.write("computes.c", "int main(void) { for (volatile long n = 0;; n++); }");
    project.write("calls", "while true; do cd .; done");
    project.shell("cc -O1 computes.c -o computes").exits(exit::OK);
    for command in ["./computes", "sh calls"] {
        project
            .run(&format!("test --jobs 1 --duration 1s -- {command}"))
            .has(exit::UNKNOWN, &["0 seeds", "longer --duration", "seed 0 was stopped after"]);
    }
}

#[test_kind::slow]
fn merge_does_not_pass_a_sweep_with_a_stuck_seed() {
    let project = Project::new("stuck", "machines.db.run = 'sleep inf'");
    project
        .write("hangs", "[ $(od -An -N1 -tu1 /dev/urandom) -ge 16 ] || while true; do cd .; done");
    // A very busy computer may not reach such a seed, and then both commands pass.
    let sweep = project.run("test --jobs 1 --duration 5s --out target/out -- sh hangs");
    project.run("merge target/out").exits(sweep.code);
}

#[test]
fn cancelled_survey_of_several_machines_does_not_pass() {
    let config = "[machines.db]\ncount = 3\nrun = 'sleep 3; while true; do cd .; done'\n\
                  [workload.model]\ntype = 'register'\nclient = 'sleep 1000'";
    let project = Project::new("cancelled", config);
    project
        .run("sweep --duration 1s --only-faults stall --jobs 2")
        .has(exit::UNKNOWN, &["longer --duration"]);
    project.shell("test ! -e target/cache/protosim/surveys").exits(exit::OK);
}

#[test]
fn shrink_limit_ends_the_trials_of_the_shrinker_and_of_the_explanation() {
    // Without the kill, it would be busy until `--run-limit`.
    let config = "[machines.db]\n\
                  run = 'test -e ran && kill -ABRT $$; : >ran; sleep 5; while true; do cd .; done'";
    let project = Project::new("limit", config);
    let kill = r#"{"at": "1ms", "do": {"kill": {"node": "db"}}, "for": "1ms"}"#;
    project
        .write("kill.json", format!(r#"{{"format": 1, "duration": "600s", "steps": [{kill}]}}"#));
    project
        .run("shrink kill.json --jobs 1 --shrink-limit 300ms")
        .has(exit::CRASH, &["What led here", "before it found a smaller"])
        .lacks("passes without");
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
        project
            .run("sweep --seeds 0..16 --jobs 1 --profile calm")
            .exits(exit::OK)
            .lacks("could not check");
        project.shell("ls -i target/cache/protosim/boots").text
    };
    let boots = sweep_and_list();
    assert_eq!(boots.lines().count(), 2, "{boots}");
    // A real boot would have replaced its file.
    assert_eq!(sweep_and_list(), boots);
}
