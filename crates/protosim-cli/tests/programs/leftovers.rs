//! A test that passes can still leave a blocked thread behind, or a panic in the code under test.

use crate::support::{Output, Project, exit};

fn search(files: &[(&str, &str)], script: &str) -> Output {
    let project = Project::empty("project");
    for (name, source) in files {
        project.write(name, source);
    }
    project.shell(script)
}

const TEST: &str = "$PROTOSIM test --jobs 1 --shrink-limit 5m";

#[test_kind::needs(go)]
fn goroutine_that_a_timeout_has_abandoned_is_stuck() {
    let source = r#"package a
        import ("testing"; "time")
        func call(capacity int) {
            reply := make(chan int, capacity)
            go func() { time.Sleep(time.Millisecond); reply <- 1 }()
            select {
            case <-reply:
            case <-time.After(20 * time.Millisecond):
            }
        }
        func TestBuffered(t *testing.T) { call(1) }
        func TestUnbuffered(t *testing.T) { call(0) }"#;
    search(&[("a_test.go", source)], &format!("{TEST} --seeds 0..6 -- go test a_test.go"))
        .has(exit::SAFETY, &["TestUnbuffered leaves a thread blocked", "a receiver on a channel"])
        .lacks("TestBuffered leaves")
        .lacks("Syscall6");
}

#[test_kind::needs(go)]
fn goroutine_that_is_held_while_its_test_fails_may_not_panic_afterwards() {
    let library = r#"package a
        import ("sync/atomic"; "time")
        func Ask() chan int {
            var isOver int32
            replies := make(chan int, 1)
            go func() {
                if atomic.LoadInt32(&isOver) == 0 {
                    replies <- 1
                }
            }()
            time.AfterFunc(80*time.Millisecond, func() {
                atomic.StoreInt32(&isOver, 1)
                close(replies)
            })
            return replies
        }"#;
    let test = r#"package a
        import "testing"
        func TestAsk(t *testing.T) {
            if <-Ask() != 1 { t.Fatal("no reply") }
        }"#;
    let files = [("lib/ask.go", library), ("lib/ask_test.go", test)];
    search(&files, &format!("cd lib; {TEST} --seeds 0..27 -- go test ask.go ask_test.go"))
        .has(exit::SAFETY, &["TestAsk crashes", "send on closed channel"]);
}

#[test_kind::needs(go)]
fn exit_in_the_middle_of_a_test_does_not_wait_for_its_end() {
    let source = r#"package a
        import ("log"; "testing"; "time")
        func TestServe(t *testing.T) {
            go log.Fatal("cannot listen")
            time.Sleep(time.Millisecond)
        }"#;
    search(&[("a_test.go", source)], &format!("{TEST} --seeds 0..1 -- go test a_test.go"))
        .has(exit::SAFETY, &["0 tests passed", "cannot listen"]);
}

#[test_kind::needs(go)]
fn wait_after_a_failed_check_of_go_is_no_hang() {
    let source = r#"package a
        import ("testing"; "time")
        func TestReady(t *testing.T) {
            ready := make(chan bool, 1)
            go func() { time.Sleep(time.Millisecond); ready <- true }()
            time.Sleep(100 * time.Millisecond)
            if len(ready) == 0 {
                t.Error("not ready")
                time.Sleep(5 * time.Second)
            }
        }"#;
    search(&[("a_test.go", source)], &format!("{TEST} --seeds 0..6 -- go test a_test.go"))
        .has(exit::OK, &["margin         TestReady fails"]);
}

#[test]
fn threads_of_python_may_neither_stay_blocked_nor_die() {
    let library = "import queue, threading, time

def call(on_timeout):
    replies, is_read, is_late = queue.Queue(), threading.Event(), []

    def answer():
        time.sleep(0.001)
        replies.put(1)
        if is_late:
            on_timeout(is_read)

    threading.Thread(target=answer, daemon=True).start()
    try:
        replies.get(timeout=0.02)
        is_read.set()
    except queue.Empty:
        is_late.append(True)
        time.sleep(0.3)

def wait(is_read):
    is_read.wait()

def look_up(_):
    return {}['caller']
";
    let test = "import rpc, unittest

class T(unittest.TestCase):
    def test_waits(self):
        rpc.call(rpc.wait)

    def test_raises(self):
        rpc.call(rpc.look_up)

    def test_returns(self):
        rpc.call(id)
";
    let files = [("lib/rpc.py", library), ("lib/test_rpc.py", test)];
    let script = format!("cd lib; {TEST} --seeds 0..2 -- /usr/bin/python3 -m unittest");
    search(&files, &script)
        .has(exit::SAFETY, &["test_waits leaves a thread blocked", "test_raises fails", "KeyError"])
        .lacks("test_returns fails");
}

#[test]
fn worker_that_the_first_test_has_started_is_no_leftover_of_the_second() {
    let source = "import functools, queue, threading, time, unittest

@functools.cache
def jobs():
    jobs = queue.Queue()
    threading.Thread(target=lambda: [job() for job in iter(jobs.get, None)], daemon=True).start()
    return jobs

class T(unittest.TestCase):
    def test_first(self):
        is_done = threading.Event()
        jobs().put(is_done.set)
        is_done.wait()

    test_second = test_first
";
    search(
        &[("test_a.py", source)],
        &format!("{TEST} --seeds 0..2 -- /usr/bin/python3 -m unittest"),
    )
    .exits(exit::OK);
}

#[test]
fn thread_of_rust_that_a_timeout_has_abandoned_is_stuck() {
    let source = "use std::{sync::mpsc, thread, time::Duration};
        #[test]
        fn calls() {
            let (sender, replies) = mpsc::sync_channel(0);
            thread::spawn(move || {
                thread::sleep(Duration::from_millis(1));
                sender.send(1).ok();
            });
            replies.recv_timeout(Duration::from_millis(20)).ok();
            std::mem::forget(replies);
        }";
    let manifest = "[package]\nname = 'rpc'\nedition = '2021'\n[workspace]";
    let files = [("Cargo.toml", manifest), ("src/lib.rs", source)];
    search(&files, &format!("{TEST} --seeds 0..6 --max-failures 1 -- cargo test --lib"))
        .has(exit::SAFETY, &["calls leaves a thread blocked"]);
}
