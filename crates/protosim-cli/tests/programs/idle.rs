//! Idle periods: the faults `skip-time` and `drop-idle`, and the seeds that draw them.

use crate::support::{Project, exit};

const SHOP: &str = "parameters.variant = 'correct'\nforbid = ['FATAL']\n\
    machines.shop = { run = 'python3 -S {dir}/idle.py shop {variant}', ready.port = 80 }\n\
    workload.jobs = { submit = 'curl -fs shop/{id}', done = 'curl -fs shop', within = '2s' }";

/// The first such seed skips to the end of January.
const IDLE_SEED: &str = "run --seed 0 --only-faults idle --requests 2";

fn project(file: &str) -> Project {
    let project = Project::new("idle", file);
    project.write("idle.py", include_str!("idle.py"));
    project
}

#[test]
fn both_clocks_of_all_machines_advance_and_timers_fire() {
    let file = "machines.db.run = 'sleep 10h; date +woke-%F-%H; sleep 99h'\n\
        workload.suite.command = 'curl -fs protosim/skip-time/25h; date +now-%F-%H; cat /proc/uptime'";
    let expected = ["woke-2026-01-02-01", "now-2026-01-02-01", "90002."];
    project(file).run_calm_with_logs().has(exit::OK, &expected);
}

#[test]
fn stale_token_is_found_but_expired_records_are_not_lost_jobs() {
    let project = project(SHOP);
    project.run(IDLE_SEED).exits(exit::OK);
    let stale = project.run(&format!("{IDLE_SEED} --set variant=stale-token"));
    stale.has(exit::NO_PROGRESS, &["skip-time to 2026-01-31T23:58:57Z"]);
}

#[test]
fn watchdog_is_not_blamed_for_the_skip() {
    let output = project(SHOP).run(&format!("{IDLE_SEED} --set variant=watchdog"));
    output.has(exit::OK, &["in the minute after `skip-time`"]);
}

#[test]
fn exits_count_again_after_the_catch_up_period() {
    let project = project("machines.db.run = 'sleep 1h; sleep 61; exit 3'");
    let steps = r#"[{"at": "1s", "do": {"skip-time": {"by": "2h"}}}]"#;
    project.write("late.json", format!(r#"{{"format": 1, "duration": "70s", "steps": {steps}}}"#));
    project.run("run late.json").has(exit::CRASH, &["exits with code 3"]);
}

#[test]
fn skip_of_a_suite_excuses_nothing() {
    let file = "machines.db.run = 'sleep 1h; exit 3'\n\
        workload.suite.command = 'curl -fs protosim/skip-time/2h; sleep 1'";
    project(file).run_calm_with_logs().has(exit::CRASH, &["exits with code 3"]);
}

#[test]
fn skip_that_expires_unlisted_jobs_has_no_verdict() {
    let steps = r#"{"at": "1s", "do": {"request": {"from": "c0", "operation": "submit 7700001"}}},
        {"at": "5s", "do": {"skip-time": {"by": "2h"}}}"#;
    project(SHOP).run_steps(steps, "").has(exit::UNKNOWN, &["itself may have broken jobs"]);
}

#[test_kind::slow]
fn run_ends_early_if_a_timer_replays_a_month_of_ticks() {
    let output = project(SHOP).run(&format!("{IDLE_SEED} --set variant=fixed-rate"));
    output.has(exit::UNKNOWN, &["shop stays busy after `skip-time`"]);
}

#[test]
fn only_connections_without_keepalives_are_dropped() {
    let project = project(
        "machines.echo = { run = 'python3 -S {dir}/idle.py echo', ready.port = 80 }\n\
         workload.suite.command = 'python3 -S {dir}/idle.py pool'",
    );
    for (blackhole, error) in [(false, "plain [Errno 104]"), (true, "plain timed out")] {
        let fault = format!(r#"{{"node": "echo", "timeout": "5s", "blackhole": {blackhole}}}"#);
        let step = format!(r#"{{"at": "7s", "do": {{"drop-idle": {fault}}}}}"#);
        project.run_steps(&step, "--logs -").has(exit::OK, &[error, "keepalive ping"]);
    }
}

#[test]
fn skip_needs_one_valid_length() {
    let project = project(SHOP);
    for (fields, error) in [("", "either `by` or `to`"), (r#""to": "noon""#, "a time in UTC")] {
        let step = format!(r#"{{"at": "1s", "do": {{"skip-time": {{{fields}}}}}}}"#);
        assert!(project.run_steps(&step, "").error_for(fields).contains(error));
    }
}
