//! The first schedules of a test aim at the usual mistakes, and so need no luck.

use crate::support::{Output, Project, exit};

fn search(file: &str, source: &str, seeds: &str, command: &str) -> Output {
    let project = Project::empty("project");
    project.write(file, source);
    project.run(&format!("test --jobs 1 --shrink-limit 5m --seeds {seeds} -- {command}"))
}

#[test]
fn first_schedule_finds_a_hopeful_sleep_and_an_unlucky_draw() {
    let source = "import random, threading, time, unittest

class T(unittest.TestCase):
    def start_worker(self):
        is_ready = threading.Event()
        threading.Thread(target=lambda: (time.sleep(0.001), is_ready.set())).start()
        return is_ready

    def test_hopes(self):
        is_ready = self.start_worker()
        time.sleep(0.1)
        self.assertTrue(is_ready.is_set())

    def test_waits(self):
        self.assertTrue(self.start_worker().wait())

    def test_draws(self):
        self.assertGreater(random.randrange(1000), 0)

    def test_restores(self):
        state = random.getstate()
        first = random.random()
        random.setstate(state)
        self.assertEqual(random.random(), first)
";
    search("test_a.py", source, "1..2", "/usr/bin/python3 -m unittest")
        .has(
            exit::OK,
            &[
                "with 2 warnings",
                "margin         test_a.T.test_hopes fails if a thread pauses for",
                "test_a.T.test_draws fails if its random draw number 1 is at the bottom of its range",
            ],
        )
        .lacks("test_waits fails");
}

#[test]
fn wait_in_the_cleanup_after_a_failed_assertion_is_no_hang() {
    let source = "import contextlib, threading, time, unittest

class T(unittest.TestCase):
    def start_worker(self):
        self.is_ready, self.is_done = threading.Event(), threading.Event()
        threading.Thread(target=lambda: (time.sleep(0.001), self.is_ready.set())).start()
        time.sleep(0.1)

    def test_cleans_up_slowly(self):
        self.start_worker()
        self.addCleanup(self.is_done.wait, 10)
        self.assertTrue(self.is_ready.is_set())
        self.is_done.set()

    def test_waits_in_vain(self):
        self.start_worker()
        if self.is_ready.is_set():
            self.is_done.set()
        with contextlib.suppress(AssertionError):
            self.assertTrue(self.is_done.is_set())
        if not self.is_done.wait(10):
            self.fail('timeout')
";
    search("test_a.py", source, "1..2", "/usr/bin/python3 -m unittest").has(
        exit::SAFETY,
        &[
            "margin         test_a.T.test_cleans_up_slowly fails",
            "hang           test_a.T.test_waits_in_vain hangs",
        ],
    );
}

#[test]
fn nonblocking_write_finds_the_pipe_full_and_can_wait_for_room() {
    let source = "import os, select, time, unittest

class T(unittest.TestCase):
    def setUp(self):
        time.sleep(0.001)
        os.set_blocking(1, False)
        self.addCleanup(os.set_blocking, 1, True)

    def test_hopes(self):
        os.write(1, b'line')

    def test_waits(self):
        with select.epoll() as poller:
            poller.register(1, select.EPOLLOUT | select.EPOLLET)
            poller.poll()
            os.write(1, b'line')
            try:
                os.write(1, b'line')
            except BlockingIOError:
                poller.poll()
                os.write(1, b'line')
";
    search("test_a.py", source, "3..4", "/usr/bin/python3 -m unittest")
        .has(exit::OK, &["test_a.T.test_hopes fails if the pipe of its output is full"])
        .lacks("test_waits fails");
}

/// The package `net` brings C code along, which once hid the lines of Go's code.
#[test_kind::needs(go)]
fn send_is_held_until_a_deadline_has_closed_its_channel() {
    let source = r#"package a
        import (_ "net"; "sync/atomic"; "testing"; "time")
        func TestReply(t *testing.T) {
            var isOver int32
            replies, done := make(chan int, 1), make(chan bool)
            go func() {
                if atomic.LoadInt32(&isOver) == 0 {
                    replies <- 1
                }
                done <- true
            }()
            time.AfterFunc(80*time.Millisecond, func() {
                atomic.StoreInt32(&isOver, 1)
                close(replies)
                done <- true
            })
            <-done
            <-done
        }"#;
    search("a_test.go", source, "0..27", "go test a_test.go")
        .has(exit::SAFETY, &["TestReply crashes", "send on closed channel"]);
}

#[test]
fn order_of_threads_is_reduced_to_the_line_at_which_one_is_overtaken() {
    let source = r#"#include <pthread.h>
        #include <unistd.h>
        int ends[2], is_sent;
        void *receive(void *byte) {
            read(ends[0], byte, 1);
            return is_sent ? 0 : byte;
        }
        int main(void) {
            pthread_t thread;
            void *error;
            pipe(ends);
            pthread_create(&thread, 0, receive, &error);
            write(ends[1], "x", 1);
            is_sent = 1;
            pthread_join(thread, &error);
            return error != 0;
        }"#;
    let project = Project::empty("project");
    project.write("a.c", source);
    project.shell("cc -g -pthread a.c -o a").exits(exit::OK);
    project
        .run("test --jobs 1 --shrink-limit 5m --seeds 0..4 -- ./a")
        .has(exit::SAFETY, &["is held in main (a.c:13)", "read in receive (a.c:5)"])
        .lacks("prefers newer threads");
}

#[test_kind::needs(node)]
fn timers_that_are_due_together_are_staggered() {
    let source = "const test = require('node:test'), assert = require('node:assert');
        async function callsWithin(span) {
            let calls = 0;
            const timer = setInterval(() => calls++, 5);
            await new Promise((done) => setTimeout(done, span));
            clearInterval(timer);
            return calls;
        }
        test('ties', async () => assert.equal(await callsWithin(10), 1));
        test('has room', async () => assert.equal(await callsWithin(7), 1));";
    search("a.test.js", source, "1..2", "node --test")
        .has(exit::OK, &["clock: a.test.js > ties fails if", " clock ticks "])
        .lacks("has room fails");
}
