//! Leaks, dead threads, silenced traffic, retry storms and busy loops, and their look-alikes.

use crate::support::{Output, Project, exit};

/// The first seed that repeats one fault.
const REPETITION: &str = "run --seed 34";

fn project() -> Project {
    let config = "parameters.mode = 'healthy'\nfaults.mix = 'application'\n\
        [machines.hub]\nrun = 'python3 -S {dir}/health.py hub'\nready.port = 80\ntrusted = true\n\
        [machines.agent]\nafter = ['hub']\nrun = 'python3 -S {dir}/health.py {mode}'\n";
    let project = Project::new("agent", config);
    project.write("health.py", include_str!("health.py"));
    project
}

fn run(project: &Project, mode: &str) -> Output {
    project.run(&format!("{REPETITION} --set mode={mode}"))
}

#[test]
fn leak_is_plotted_with_the_call_that_creates_it() {
    let report = run(&project(), "socket").exits(exit::COST).redacted();
    let (opening, _) = report.split_once("`[properties]`").unwrap();
    insta::assert_snapshot!(opening);
}

#[test_kind::slow]
fn leak_is_reported_without_shrinking() {
    let sweep = project().run("sweep --seeds 34..35 --set mode=socket");
    sweep.has(exit::COST, &["leaks sockets"]).lacks("Shrunk");
}

#[test_kind::slow]
fn threads_zombies_and_memory_leak_too() {
    let project = project();
    run(&project, "thread").has(exit::COST, &["leaks threads", "on_error"]).lacks("leaks memory");
    run(&project, "zombie").has(exit::COST, &["leaks zombie processes", "on_error"]);
    run(&project, "memory").has(exit::COST, &["no-memory-leak", "`mmap`", "on_error"]);
}

#[test_kind::slow]
fn growth_is_no_leak_if_it_is_bounded_or_released_or_stored_data() {
    let project = project();
    for mode in ["pool", "idle-timeout", "data"] {
        run(&project, mode).exits(exit::OK);
    }
}

#[test_kind::slow]
fn dead_thread_is_reported_unless_it_is_replaced() {
    let project = project();
    run(&project, "dies").has(exit::CRASH, &["no-dead-thread", "ConnectionRefusedError"]);
    run(&project, "replaced").exits(exit::OK);
}

#[test_kind::slow]
fn thread_of_a_single_connection_is_not_missed() {
    let project = project();
    project.append_config(
        "[machines.proxy]\nrun = 'python3 -S {dir}/health.py proxy'\nready.port = 80",
    );
    let logs = project.run(&format!("{REPETITION} --set mode=uses-proxy --logs -"));
    logs.has(exit::OK, &["Exception in thread"]);
}

#[test]
fn server_on_an_ephemeral_port_is_not_taken_for_a_client() {
    let config = "machines.backend.run = 'sleep 1000'\n\
        machines.proxy = { run = 'python3 -S {dir}/high_port.py proxy', ready.port = 50051 }\n\
        workload.suite.command = 'python3 -S {dir}/high_port.py client'";
    let project = Project::new("proxy", config);
    project.write("high_port.py", include_str!("high_port.py"));
    project.run_calm_with_logs().has(exit::OK, &["Exception in thread"]);
}

#[test_kind::slow]
fn replies_to_another_client_do_not_replace_a_subscription() {
    let config = "parameters.mode = 'renews'\nfaults.mix = 'application'\n\
        [machines.broker]\nrun = 'python3 -S {dir}/feed.py broker'\nready.port = 80\ntrusted = true\n\
        [machines.publisher]\nafter = ['broker']\nrun = 'python3 -S {dir}/feed.py publisher'\n\
        [machines.subscriber]\nafter = ['broker']\nrun = 'python3 -S {dir}/feed.py {mode}'\n";
    let project = Project::new("feed", config);
    project.write("feed.py", include_str!("feed.py"));
    run(&project, "gives-up").has(exit::COST, &["subscriber no longer receives data from broker"]);
    run(&project, "renews").exits(exit::OK);
}

#[test_kind::slow]
fn heartbeat_must_resume_but_may_back_off_first() {
    let project = project();
    run(&project, "gives-up").has(
        exit::COST,
        &["agent no longer sends `GET /alive` to hub:80", "only 1 thread instead of 2"],
    );
    run(&project, "backs-off").exits(exit::OK);
}

#[test_kind::slow]
fn retries_need_a_backoff() {
    let project = project();
    let storm = "agent retries hub:80 without a backoff";
    run(&project, "storm").has(exit::COST, &[storm, "times per second", "`connect`, called from"]);
    run(&project, "ignores-503").has(exit::COST, &[storm, "`HTTP/1.1 503 Busy`"]);
    run(&project, "backoff").exits(exit::OK);
}

#[test]
fn polling_a_closed_connection_is_a_busy_loop() {
    run(&project(), "ignores-eof").has(exit::COST, &["agent is in a busy loop", "`recvfrom`"]);
}

#[test_kind::slow]
fn properties_are_turned_off_one_by_one() {
    let project = project();
    project.append_config(
        "[properties]\nno-retry-storm = false\nno-memory-leak = false\nno-dead-thread = false",
    );
    run(&project, "storm").has(exit::OK, &["the full rate of a retry storm from agent"]);
    run(&project, "memory").exits(exit::OK);
    run(&project, "dies").has(exit::COST, &["traffic-resumes"]);
}

#[test_kind::slow]
fn leak_that_kills_its_server_does_not_pass() {
    run(&project(), "fatal").has(exit::CRASH, &["the pool is exhausted", "a suspected leak"]);
}

#[test_kind::slow]
fn retry_storm_is_seen_through_the_tls_of_a_mock() {
    let config = "faults.mix = 'application'\n[machines.'api.example']\nmock = {}\n\
        [machines.agent]\nafter = ['api.example']\nrun = 'python3 {dir}/agent.py'";
    let project = Project::new("https", config);
    let agent = "import http.client, time\napi = http.client.HTTPSConnection('api.example')\n\
        while True: api.request('GET', '/'); reply = api.getresponse(); reply.read(); \
        time.sleep(3 if reply.status == 200 else 0)";
    project.write("agent.py", agent);
    project.run(REPETITION).has(exit::COST, &["agent retries api.example without a backoff"]);
}
