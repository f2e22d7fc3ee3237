//! The report of a hang.
//!
//! The programs in `hangs/` are one shop in five languages. The modes `refund` and `audit` are two
//! different deadlocks with the main thread. `browse` adds a thread that only queues up behind them.
//! The shop in C has other hangs instead of that mode.

use crate::support::{CALM, Output, Project, exit};

fn shop(file: &str, source: &str, build: &str, command: &str) -> Project {
    let config = format!(
        "[parameters]\nmode = 'refund'\n[machines.idle]\nrun = 'sleep infinity'\n\
         [workload.suite]\ncommand = '{command} {{mode}}'\nwithin = '10s'"
    );
    let project = Project::new("shop", &config);
    project.write(file, source);
    project.shell(build).exits(exit::OK);
    project
}

fn c_shop() -> Project {
    shop("shop.c", include_str!("hangs/shop.c"), "cc -g -pthread shop.c -o shop", "{dir}/shop")
}

fn run(project: &Project, mode: &str) -> Output {
    project.run(&format!("{CALM} --set mode={mode}"))
}

/// Asserts that the run is stuck, and that the first 15 lines of its report contain each part.
#[track_caller]
fn opens_with(output: &Output, parts: &[&str]) {
    output.exits(exit::NO_PROGRESS);
    let report = output.text.lines().skip_while(|line| !line.starts_with("FAIL"));
    let opening = report.take(15).collect::<Vec<_>>().join("\n");
    for part in parts {
        assert!(opening.contains(part), "no `{part}` at the start of:\n{}", output.text);
    }
}

/// The name of a failure's directory begins with its signature.
#[track_caller]
fn signature(output: &Output) -> String {
    let (_, name) = output.text.split_once("/failures/").expect(&output.text);
    name.split('-').next().unwrap().to_owned()
}

#[track_caller]
fn has_two_deadlocks(project: &Project, parts: &[&str]) {
    let refund = run(project, "refund");
    opens_with(&refund, parts);
    assert_ne!(signature(&refund), signature(&run(project, "audit")));
    let crowded = run(project, "browse+refund");
    assert_eq!(signature(&refund), signature(&crowded), "{}", crowded.text);
}

#[test]
fn c_deadlock_names_the_holders_and_not_the_idle_threads() {
    let parts = [
        "Deadlock:",
        "refund (shop.c:18)",
        "the mutex `stock`, held by thread 100 (since 1.0",
        "main (shop.c:55)",
        "the mutex `ledger`, held by thread 109",
    ];
    opens_with(&run(&c_shop(), "refund"), &parts);
}

#[test]
fn rust_deadlock_has_probable_holders() {
    let project = shop("shop.rs", include_str!("hangs/shop.rs"), "rustc -g shop.rs", "{dir}/shop");
    let parts = [
        "Probable deadlock:",
        "shop::refund (shop.rs:13)",
        "`shop::STOCK`, probably held by thread 100",
    ];
    has_two_deadlocks(&project, &parts);
}

#[test]
fn python_deadlock_has_probable_holders() {
    let project =
        shop("shop.py", include_str!("hangs/shop.py"), "true", "/usr/bin/python3 -S shop.py");
    has_two_deadlocks(
        &project,
        &["Probable deadlock:", "refund (shop.py:14)", "probably held by thread 100"],
    );
}

#[test]
fn library_that_deadlocks_in_a_finalizer_has_its_stack_shown() {
    let file = r#"
        machines.worker.run = "/usr/bin/python3 -S {dir}/site-packages/pool.py"
        workload.jobs = { submit = "echo {id}", done = "true", within = "20s", expect = "at-least-once" }
    "#;
    let project = Project::new("finalizer", file);
    project.write("site-packages/pool.py", include_str!("hangs/pool.py"));
    project.run_calm_with_logs().has(exit::NO_PROGRESS, &["in __del__ (pool.py:", "for the lock"]);
}

#[test]
fn stuck_event_loop_shows_its_dead_and_its_waiting_tasks() {
    let source = "import asyncio; type = 'shadows a builtin'
async def produce(orders):
    raise KeyError('sold out')
async def main():
    orders = asyncio.Queue()
    producer = asyncio.create_task(produce(orders))
    await orders.get()
asyncio.run(main())";
    let project = shop("shop.py", source, "true", "python3 {dir}/shop.py");
    let parts = ["has died", "KeyError: 'sold out'", "produce (shop.py:3)", "main (shop.py:7)"];
    run(&project, "refund").has(exit::NO_PROGRESS, &parts);
}

#[test_kind::needs(go)]
fn go_hangs_name_goroutines() {
    let build = "GOCACHE=$PWD/target/go CGO_ENABLED=0 go build shop.go";
    let project = shop("shop.go", include_str!("hangs/shop.go"), build, "{dir}/shop");
    has_two_deadlocks(
        &project,
        &["main.refund (shop.go:19)", "`main.stock`, probably held by goroutine 1"],
    );
    opens_with(&run(&project, "fetch"), &["main.fetch (shop.go:36)", "waits for c0:8000"]);
}

#[test_kind::needs(java)]
fn java_deadlock_spans_a_monitor_and_a_lock() {
    let project =
        shop("Shop.java", include_str!("hangs/Shop.java"), "javac Shop.java", "java Shop");
    has_two_deadlocks(
        &project,
        &[
            "Deadlock:",
            "Shop.refund (Shop.java:11)",
            "`Object` monitor",
            "`ReentrantLock`",
            "held by thread 101 (since 0.",
        ],
    );
}

#[test]
fn lock_of_an_exited_thread_is_abandoned() {
    let parts = ["main (shop.c:55)", "`ledger`, held by thread 109, which is no longer in this"];
    opens_with(&run(&c_shop(), "forget"), &parts);
}

#[test]
fn full_pipe_deadlocks_parent_and_child() {
    let parts = ["Deadlock:", "the exit of process 101", "room in a pipe to process 100"];
    opens_with(&run(&c_shop(), "pipe"), &parts);
}

#[test]
fn deadlock_in_the_boot_is_explained() {
    let project = c_shop();
    project.write("protosim.toml", "[machines.shop]\nrun = '{dir}/shop audit'\nready.port = 80");
    opens_with(&project.run(CALM), &["shop is not ready", "Deadlock:", "audit (shop.c:25)"]);
}

#[test]
fn file_lock_names_its_holder() {
    let script = "exec 8>/tmp/a; flock 8; flock /tmp/a true 8>&-; true";
    let project = shop("shop.sh", script, "true", "sh shop.sh");
    opens_with(&project.run(CALM), &["Deadlock:", "a lock on /tmp/a, held by process 100"]);
}

#[test]
fn blocked_handler_comes_before_its_client_and_an_idle_pool() {
    let project = Project::new(
        "web",
        "[machines.web]\nrun = '/usr/bin/python3 -S {dir}/web.py'\nready.port = 8000\n\
         [workload.suite]\ncommand = 'curl -s web:8000'\nwithin = '10s'",
    );
    project.write("web.py", include_str!("hangs/web.py"));
    let output = project.run(CALM);
    opens_with(&output, &["Blocked:", "in handle (web.py:19)", "waits for a queue"]);
    output.lacks("idle_worker");
}

#[test]
fn slow_suite_is_not_called_stuck() {
    let project = shop("shop.sh", "sleep 1000", "true", "sh shop.sh");
    project.run(CALM).has(exit::NO_PROGRESS, &["raise `within`"]).lacks("waits");
}

#[test]
fn worker_without_a_timeout_is_stuck_on_a_half_open_connection() {
    let project = Project::empty("jobs");
    project.run("init jobs").exits(exit::OK);
    project.write("worker.py", project.read("worker.py").replace("timeout=10", "timeout=None"));
    project.edit_config("\"2m\"", "\"20s\"");
    // The power fails during the workers' long polls, so no reset reaches them.
    project.edit_config("trusted = true", "");
    let scenario = r#"{"format": 1, "workload": {"requests": 0}, "steps": [
        {"at": "1s", "do": {"power-loss": {"node": "web"}}, "for": "1s"}]}"#;
    project.write("outage.json", scenario);
    let parts = [
        "worker-0: thread",
        "worker-1: thread",
        "in post (worker.py:",
        "in `recvfrom` for web:8000",
        "without a timeout",
        "The peer has dropped that connection",
    ];
    opens_with(&project.run("run outage.json"), &parts);
}
