//! `protosim test` varies what differs between machines and days, and names the cause of a failure.

use std::path::Path;

use crate::support::{Output, Project, exit};

fn with_file(name: &str, text: &str) -> Project {
    let project = Project::empty("project");
    project.write(name, text);
    project
}

fn with_program(source: &str) -> Project {
    let project = with_file("a.c", source);
    project.shell("cc -pthread a.c").exits(exit::OK);
    project
}

fn test(project: &Project, options: &str, command: &str) -> Output {
    project.run(&format!("test --jobs 1 --shrink-limit 0s {options} -- {command}"))
}

/// For runners that start slowly. On a busy machine, the default time would end the experiments
/// before they have singled out the guilty test.
fn test_without_hurry(project: &Project, command: &str) -> Output {
    project.run(&format!("test --jobs 1 --shrink-limit 5m --seeds 0..2 -- {command}"))
}

/// Checks that there are this many native commands, and that each fails on the host.
#[track_caller]
fn check_native_commands(project: &Project, output: &Output, count: usize) {
    let commands = output.text.lines().filter_map(|line| line.trim().strip_prefix("$ "));
    let commands = Vec::from_iter(commands);
    assert_eq!(commands.len(), count, "{}", output.text);
    for command in commands {
        project.shell(command).exits(if command.contains("cargo") { 101 } else { 1 });
    }
}

#[test]
fn each_circumstance_is_found_and_named() {
    // The experiments run the suite hundreds of times, so it is one process.
    let project = with_program(
        r#"#define _GNU_SOURCE
        #include <fcntl.h>
        #include <sched.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <string.h>
        #include <sys/random.h>
        #include <sys/stat.h>
        #include <time.h>
        int has_failed;
        void check(char *name, int is_fine) {
            printf("%sok 1 - %s\n", is_fine ? "" : "not ", name);
            has_failed |= !is_fine;
        }
        long long create(char *name) {
            struct stat file;
            fstat(creat(name, 0644), &file);
            return file.st_mtim.tv_sec * 1000000000LL + file.st_mtim.tv_nsec;
        }
        int main(void) {
            time_t now = time(0);
            struct tm *date = gmtime(&now);
            check("leap", date->tm_mon != 1 || date->tm_mday != 29);
            check("zone", strcmp(getenv("TZ") ?: "", "Pacific/Auckland"));
            check("hash", atol(getenv("PYTHONHASHSEED") ?: "0") % 2 == 0);
            cpu_set_t cpus;
            sched_getaffinity(0, sizeof cpus, &cpus);
            check("cpus", CPU_COUNT(&cpus) != 1);
            long long older = create("a");
            check("stamps", create("b") > older);
            unsigned char coin;
            getrandom(&coin, 1, 0);
            check("coin", coin >= 64);
            return has_failed;
        }"#,
    );
    // Only Python gets a hash seed, and the real one would make each run much slower.
    project.shell("mv a.out python").exits(exit::OK);
    let output = test(&project, "--seeds 0..40", "./python");
    output.has(
        exit::OK,
        &[
            "with 6 warnings",
            "clock          leap fails at 2028-02-29T",
            "clock          zone fails in the time zone Pacific/Auckland (",
            "randomness     hash fails with the hash seed ",
            "randomness     coin fails with some random numbers",
            "environment    cpus fails with one CPU (",
            "environment    stamps fails if file times are as coarse",
            "$ taskset -c 0 ./python",
            "$ TZ=Pacific/Auckland ./python",
            "$ faketime 2028-02-29T12:00:00Z ./python",
        ],
    );
}

#[test]
fn wall_clock_can_tick_early_and_ports_can_repeat() {
    let project = with_program(
        r#"#include <netinet/in.h>
        #include <stdio.h>
        #include <time.h>
        #include <unistd.h>
        int free_port(void) {
            struct sockaddr_in address = {AF_INET};
            socklen_t size = sizeof address;
            int fd = socket(AF_INET, SOCK_STREAM, 0);
            bind(fd, (void *)&address, size); getsockname(fd, (void *)&address, &size); close(fd);
            return address.sin_port;
        }
        int main(void) {
            time_t start = time(0);
            usleep(10000);
            int ticks = time(0) != start, repeats = free_port() == free_port();
            printf("%sok 1 - ticks\n%sok 2 - ports\n", ticks ? "not " : "", repeats ? "not " : "");
            return ticks || repeats;
        }"#,
    );
    test(&project, "--seeds 0..20", "./a.out").has(
        exit::OK,
        &[
            "clock          ticks fails",
            "if the wall clock ticks",
            "environment    ports fails if a",
        ],
    );
}

/// Two threads count. The same assertion fails if one is slow, and with `RACE` if an update is
/// lost.
const COUNTER: &str = "#include <pthread.h>
    #include <unistd.h>
    int count;
    void *add(void *unused) {
        if (RACE) count++; else __atomic_add_fetch(&count, 1, __ATOMIC_SEQ_CST);
        return unused;
    }
    int main(void) {
        pthread_t thread;
        pthread_create(&thread, 0, add, 0); pthread_create(&thread, 0, add, 0);
        usleep(20000);
        return count != 2;
    }";

#[test]
fn margin_is_a_warning_until_it_is_chosen_or_known() {
    let project = with_program(&COUNTER.replace("RACE", "0"));
    let test = |options: &str| test(&project, &format!("--seeds 0..6{options}"), "./a.out");
    test("").has(exit::OK, &["margin         a.out fails if a thread pauses for 20 ms ("]);
    project.run("replay latest --exact").has(exit::SAFETY, &["as recorded"]);
    test(" --fail-on race,margin").has(exit::SAFETY, &["cause       margin: if a thread"]);
    test(" --fail-on slowness").has(exit::BAD_INPUT, &["crash, hang, stuck, race, margin"]);

    test(" --fail-on margin --known list --update-known").exits(exit::OK);
    assert!(project.read("list").contains("  margin: a.out fails if"));
    test(" --fail-on margin --known list").has(exit::OK, &["known failure"]);
}

#[test]
fn margin_does_not_hide_a_race_with_the_same_signature() {
    let project = with_program(&COUNTER.replace("RACE", "1"));
    // The first of these seeds holds the workers past the sleep.
    test(&project, "--seeds 1..30", "./a.out")
        .has(exit::SAFETY, &["warning: margin: a.out", "race           a.out fails under some"]);
}

/// A worker has 20 ms for its job. `WORKER` is what a late one does, and `CHECK` how the test ends.
const DEADLINE: &str = "#include <assert.h>
    #include <pthread.h>
    #include <stdlib.h>
    #include <unistd.h>
    _Atomic int is_expired, is_done;
    void *work(void *unused) { WORKER; is_done = 1; return unused; }
    int main(void) {
        pthread_t thread;
        pthread_create(&thread, 0, work, 0);
        usleep(20000);
        is_expired = 1;
        CHECK;
    }";

#[test]
fn same_pause_is_classed_by_its_consequence() {
    let search = |worker: &str, check: &str| {
        let project = with_program(&DEADLINE.replace("WORKER", worker).replace("CHECK", check));
        // About one seed in fifteen holds the worker, and which ones depends on the environment.
        test(&project, "--seeds 0..126 --max-failures 1", "./a.out")
    };
    let gives_up = "if (is_expired) return 0";
    search("", "assert(is_done)").has(exit::OK, &["with 1 warning", "Assertion `is_done' failed"]);
    search("assert(!is_expired)", "pthread_join(thread, 0)")
        .has(exit::CRASH, &["crash          a.out crashes"]);
    search(gives_up, "if (!is_done) sleep(3); return !is_done")
        .has(exit::SAFETY, &["hang           a.out hangs if a thread pauses for"]);
    search(gives_up, "for (int n = 0; n < 50 && !is_done; n++) usleep(10000); return !is_done")
        .has(exit::SAFETY, &["race           a.out fails if a thread pauses for"]);
}

/// Python's switches between threads take long enough to break both deadlines. Only the test with
/// two workers also loses updates.
const SHORT_DEADLINES: &str = "import threading, time, unittest
def one(): return 1
class A(unittest.TestCase):
    count = 0
    def add(self):
        time.sleep(0.001)
        for _ in range(30): self.count = self.count + one()
    def check(self, workers, deadline):
        for _ in range(workers): threading.Thread(target=self.add).start()
        time.sleep(deadline)
        assert self.count == 30 * workers
    def test_late(self): self.check(1, 0.004)
    def test_racy(self): self.check(2, 0.02)";

#[test]
fn short_deadline_in_python_is_a_margin_and_hides_no_race() {
    let project = with_file("test_a.py", SHORT_DEADLINES);
    test(&project, "--seeds 0..21 --max-failures 1", "/usr/bin/python3 -m unittest").has(
        exit::SAFETY,
        &["margin         test_a.A.test_late fails", "race           test_a.A.test_racy fails"],
    );
}

#[test]
fn phase_of_the_monotonic_clock_is_neither_an_order_nor_a_race() {
    let project = with_file(
        "test_a.py",
        "import time, unittest\nclass A(unittest.TestCase):\n def test_a(self):\n  \
         start = time.monotonic_ns() // 10**6; time.sleep(0.0024)\n  \
         assert time.monotonic_ns() // 10**6 == start + 2\n test_b = test_a",
    );
    test(&project, "--seeds 0..8", "/usr/bin/python3 -m unittest").has(
        exit::OK,
        &["clock          test_a.A.test_a fails if a", "clock          test_a.A.test_b fails if a"],
    );
}

#[test]
fn attempt_to_reach_the_internet_is_named_whatever_the_error() {
    let project = with_file(
        "suite",
        "getent hosts example.org; echo 'not ok 1 - a_looks_up'; sleep 0.01
        echo 'not ok 2 - b_is_broken'; sleep 0.01
        (echo >/dev/tcp/192.0.2.1/80) 2>/dev/null; echo 'not ok 3 - c_connects'; exit 1",
    );
    let output = test(&project, "--seeds 0..8", "bash suite");
    let rows = Vec::from_iter(output.text.split("  always fails   ").skip(1));
    let are_named = Vec::from_iter(rows.iter().map(|row| row.contains("no internet access")));
    assert_eq!(are_named, [true, false, true], "{}", output.text);
}

#[test]
fn hang_and_crash_are_errors_whatever_they_need() {
    let project = with_file("hangs", "[ $(nproc) != 1 ] || sleep 9999");
    let options = "--seeds 0..20 --max-failures 1";
    test(&project, options, "sh hangs").has(exit::NO_PROGRESS, &["hangs with one CPU"]);
    project.write("crashes", "[ $(nproc) != 1 ] || kill -SEGV $$");
    test(&project, options, "sh crashes").has(exit::CRASH, &["crashes with one CPU"]);
}

#[test]
fn tolerated_cause_does_not_hide_a_chosen_one() {
    let project = with_file("a", r#"[ "$TZ" != Pacific/Auckland ] && [ $(LC_ALL=C nproc) != 1 ]"#);
    for class in ["clock", "environment"] {
        let options = format!("--seeds 0..40 --max-failures 1 --fail-on {class}");
        test(&project, &options, "sh a").has(exit::SAFETY, &[&format!("cause       {class}: ")]);
    }
}

#[test_kind::needs(pytest)]
fn native_commands_of_pytest_fail() {
    let project = with_file(
        "test_a.py",
        "import pytest\nstate = set()\n\
         def documented():\n '>>> len([state])\\n1'\n\
         def test_victim(): assert 'dirty' not in state\n\
         def test_setter(): state.add('ready')\n\
         def test_polluter(): state.add('dirty')\n\
         def test_brittle(): assert 'ready' in state\n\
         def test_once(): assert 'once' not in state; state.add('once')\n\
         @pytest.fixture\ndef fresh(): return []\n\
         class TestClean:\n def test_clean(self, fresh):\n  \
         assert not fresh and not vars(self); fresh.append(1); self.x = 1",
    );
    let command = "/usr/bin/python3 -m pytest -q --doctest-modules test_a.py";
    let output = test(&project, "--seeds 0..5", command);
    output.has(
        exit::OK,
        &[
            "with 3 warnings",
            "test_a.py::test_victim fails after test_a.py::test_polluter (",
            "test_a.py::test_brittle fails unless it runs after test_a.py::test_setter (",
            "test_a.py::test_once fails when it runs twice (",
        ],
    );
    check_native_commands(&project, &output, 2);
}

#[test_kind::slow]
fn native_commands_of_unittest_fail() {
    let project = with_file(
        "test_a.py",
        "import unittest\nstate = []\nclass A(unittest.TestCase):\n \
         def test_a(self): assert not state\n def test_b(self): state.append(1)\n \
         def test_clean(self): assert not hasattr(self, 'x'); self.x = 1\n \
         def test_hash(self): assert list({'a', 'b'}) == ['a', 'b']",
    );
    let output = test(&project, "--seeds 0..15", "/usr/bin/python3 -m unittest");
    output.has(
        exit::OK,
        &["with 2 warnings", "test_a fails after test_a.A.test_b (", "fails with the hash seed"],
    );
    check_native_commands(&project, &output, 2);
}

#[test]
fn branch_that_is_named_after_tests_does_not_rename_them() {
    let project = with_file(
        "test_connection_pool.py",
        "import unittest\npool = []\nclass A(unittest.TestCase):\n \
         def test_starts_empty(self): assert not pool\n def test_takes(self): pool.append(1)",
    );
    let branch = [("BRANCH", Path::new("fix/test_connection_pool-test_starts_empty"))];
    let command = "test --jobs 1 --shrink-limit 5m --seeds 0..2 -- /usr/bin/python3 -m unittest \
        test_connection_pool";
    let output = project.run_with(&branch, command);
    output.lacks("a variable's value");
    output.has(exit::OK, &["test_connection_pool.A.test_starts_empty fails after"]);
    check_native_commands(&project, &output, 1);
    assert_eq!(project.shell("grep -rlF '${BRANCH' target").text, "");
    project.run("replay latest").has(exit::SAFETY, &["test_starts_empty` fails"]);
}

#[test]
fn test_with_a_secret_in_its_name_is_reordered_and_the_secret_is_not_stored() {
    let project = with_file(
        "test_a.py",
        "import os, unittest\npool = []\nclass A(unittest.TestCase):\n \
         def test_takes(self): pool.append(1)\n\
         setattr(A, 'test_login_' + os.environ['TOKEN'], lambda self: self.assertFalse(pool))",
    );
    let token = [("TOKEN", Path::new("kqzvwxjhgfdsplmnbtr"))];
    let command = "test --jobs 1 --shrink-limit 5m --seeds 0..2 -- /usr/bin/python3 -m unittest";
    let output = project.run_with(&token, command);
    output
        .has(exit::OK, &["test_login_${TOKEN:0} fails after test_a.A.test_takes"])
        .lacks("kqzvwx");
    check_native_commands(&project, &output, 0);
    assert_eq!(project.shell("grep -rl kqzvwx target").text, "");

    let rotated = [("TOKEN", Path::new("another_token"))];
    project.run_with(&rotated, "replay latest").has(exit::SAFETY, &["${TOKEN:0}` fails"]);
}

#[test_kind::needs(go)]
fn native_command_of_go_fails() {
    let project = with_file(
        "a_test.go",
        r#"package a; import "testing"
        var isDirty bool
        func TestVictim(t *testing.T) { if isDirty { t.Fatal("dirty") } }
        func TestOther(t *testing.T) {}
        func TestPolluter(t *testing.T) { isDirty = true }"#,
    );
    let output = test(&project, "--seeds 0..10", "go test a_test.go");
    output.has(exit::OK, &["order          TestVictim fails after TestPolluter ("]);
    check_native_commands(&project, &output, 1);
}

#[test_kind::needs(go)]
fn panic_is_blamed_on_its_test_although_another_has_failed() {
    let project = with_file(
        "a_test.go",
        r#"package a; import ("testing"; "time")
        var isDirty bool
        func TestBroken(t *testing.T) { isDirty = true; t.Fatal("no") }
        func TestPanics(t *testing.T) { if isDirty { go panic("dirty"); time.Sleep(time.Second) } }"#,
    );
    test(&project, "--seeds 0..2", "go test a_test.go")
        .has(exit::SAFETY, &["TestPanics crashes after TestBroken ("]);
}

#[test_kind::needs(gtest)]
fn native_command_of_google_test_fails() {
    let project = with_file(
        "a.cc",
        "#include <gtest/gtest.h>
        bool dirty;
        TEST(A, Victim) { EXPECT_FALSE(dirty); } TEST(A, Other) {} TEST(B, Dirt) { dirty = true; }",
    );
    project.shell("c++ a.cc -lgtest -lgtest_main").exits(exit::OK);
    let output = test(&project, "--seeds 0..10", "./a.out");
    output.has(exit::OK, &["order          A.Victim fails after B.Dirt ("]);
    check_native_commands(&project, &output, 1);

    let source = "#include <gtest/gtest.h>
        bool dirty;
        TEST(A, Dirt) { dirty = true; } TEST(A, Victim) { EXPECT_FALSE(dirty); }";
    project.write("a.cc", source);
    project.shell("c++ a.cc -lgtest -lgtest_main").exits(exit::OK);
    test(&project, "--seeds 0..10", "./a.out").has(exit::SAFETY, &["fails in its own order"]);
}

#[test_kind::needs(gtest)]
fn wakeup_from_a_sleeping_thread_is_lost_and_announced_after_a_warning() {
    let source = "#include <gtest/gtest.h>
        #include <atomic>
        #include <semaphore.h>
        std::atomic<bool> is_closed, is_waiting, has_started;
        sem_t wakeup;
        void *receive(void *) {
            has_started = true;
            if (!is_closed) { is_waiting = true; sem_wait(&wakeup); }
            return 0;
        }
        TEST(Channel, Close) {
            pthread_t thread;
            pthread_create(&thread, 0, receive, 0);
            usleep(1000);
            ASSERT_TRUE(has_started);
            sleep(1);
            is_closed = true;
            if (is_waiting) sem_post(&wakeup);
            pthread_join(thread, 0);
        }";
    let project = with_file("a.cc", source);
    project.shell("c++ -O1 a.cc -lgtest -lgtest_main").exits(exit::OK);
    test(&project, "--seeds 0..100", "./a.out")
        .has(exit::NO_PROGRESS, &["warning: margin: Channel.Close", "found: Channel.Close fails"]);
}

#[test_kind::slow]
fn native_command_of_cargo_fails() {
    let project =
        with_file("Cargo.toml", "package = { name = 'a', edition = '2021' }\n[workspace]");
    project.write(
        "src/lib.rs",
        "pub static DIRT: std::sync::OnceLock<()> = std::sync::OnceLock::new();
        #[test] fn a_victim() { assert!(DIRT.get().is_none()); }
        #[test] fn b() {} #[test] fn c() {} #[test] fn d() {}
        #[test] fn polluter() { DIRT.set(()).unwrap(); }",
    );
    let output = test(&project, "--seeds 0..9", "cargo test --offline");
    output.has(exit::OK, &["order          a_victim fails after polluter ("]);
    check_native_commands(&project, &output, 1);
}

#[test_kind::slow]
fn panic_of_rust_is_a_margin_only_in_a_check_of_the_test() {
    let project =
        with_file("Cargo.toml", "package = { name = 'a', edition = '2021' }\n[workspace]");
    project.write(
        "src/lib.rs",
        "use std::{sync::mpsc, thread, time::Duration};
        fn receive() -> Result<(), mpsc::RecvTimeoutError> {
            let (sender, receiver) = mpsc::channel();
            thread::spawn(move || sender.send(()));
            receiver.recv_timeout(Duration::from_millis(20))
        }
        fn library() { assert!(receive().is_ok(), \"no worker\") }
        #[test] fn calls() { for _ in 0..20 { library() } }
        #[test] fn waits() { for _ in 0..20 { receive().unwrap() } }
        #[test] fn indexes() { for _ in 0..20 { Vec::from_iter(receive())[0] } }",
    );
    // Printing a backtrace takes much longer than the pause.
    let backtrace = [("RUST_BACKTRACE", Path::new("1"))];
    let command = "test --jobs 1 --shrink-limit 5m --seeds 0..42 -- cargo test --offline";
    project.run_with(&backtrace, command).has(
        exit::SAFETY,
        &[
            "crash          calls crashes",
            "crash          indexes crashes",
            "margin         waits fails if a thread pauses",
        ],
    );
}

#[test_kind::slow]
fn harness_that_only_imitates_libtest_passes() {
    let project = with_file(
        "Cargo.toml",
        "package = { name = 'a', edition = '2021' }\nlib.harness = false\n\
         dependencies.libtest-mimic = '=0.8.1'\n[workspace]",
    );
    project.write(
        "src/lib.rs",
        r#"use libtest_mimic::*;
        pub fn main() {
            let tests = ["x", "y"].map(|name| Trial::test(name, || Ok(())));
            run(&Arguments::from_args(), tests.into()).exit()
        }"#,
    );
    test(&project, "--seeds 0..6", "cargo test --lib").has(exit::OK, &["2 tests passed"]);
}

const NODE_TESTS: &str = "const state = new Set();
    const check = (isFine) => { if (!isFine) throw Error('wrong state'); };
    describe('a', () => {
        it('victim', () => check(!state.has('dirty')));
        it('setter', () => { state.add('ready'); });
    });
    describe('b', () => {
        it('polluter', () => { state.add('dirty'); });
        it('brittle (1 > 0)', () => check(state.has('ready')));
    });";

const NODE_CAUSES: [&str; 2] = [
    "a > victim fails after c.test.js > b > polluter (",
    "b > brittle (1 > 0) fails unless it runs after c.test.js > a > setter (",
];

#[test_kind::needs(npm)]
fn runners_from_npm_reorder_their_tests() {
    let runners = [
        ("jest@29.7.0", "jest"),
        ("mocha@9.2.2", "mocha *.test.js"),
        ("vitest@3.2.4", "vitest run --globals"),
    ];
    for (package, script) in runners {
        let project =
            with_file("package.json", &format!(r#"{{"scripts": {{"test": "{script}"}}}}"#));
        project.write("b.test.js", "it('unrelated', () => {});");
        project.write("c.test.js", NODE_TESTS);
        project.shell(&format!("npm install --no-audit --no-fund {package}")).exits(exit::OK);
        let output = test_without_hurry(&project, "npm test");
        output.has(exit::OK, &NODE_CAUSES);
        check_native_commands(&project, &output, 1);
    }
}

#[test_kind::needs(node)]
fn node_reorders_its_tests_and_a_hook_that_minds_is_a_warning() {
    let header = "const { before, describe, it } = require('node:test');";
    let hook = "describe('c', () => { before(() => check(state.size)); it('fine', () => {}); });";
    let project = with_file("c.test.js", &[header, NODE_TESTS, hook].concat());
    test_without_hurry(&project, "node --test")
        .has(exit::OK, &NODE_CAUSES)
        .has(exit::OK, &["c.test.js > c fails if other tests are reordered or left out"]);
}

#[test_kind::needs(java, junit5)]
fn junit_reorders_its_tests_unless_they_declare_an_order() {
    let tests = "{ static boolean dirty;
        @Test void a() { assert !dirty; } @Test void b() {} @Test void c() { dirty = true; } }";
    let source = format!(
        "import org.junit.jupiter.api.*; class Free {tests}
        @TestMethodOrder(MethodOrderer.MethodName.class) class Fixed {tests}"
    );
    let project = with_file("A.java", &source);
    let jar = "/usr/share/java/junit-platform-console-standalone.jar";
    project.shell(&format!("javac -cp {jar} A.java")).exits(exit::OK);
    test_without_hurry(&project, &format!("java -ea -jar {jar} -cp . -c Free -c Fixed"))
        .has(exit::OK, &["with 1 warning", "Free#a fails after Free#c ("]);
}

#[test_kind::needs(pytest)]
fn sequential_tests_get_the_ticks_and_numbers_that_they_observe() {
    let project = with_file(
        "test_a.py",
        "import copy, random, time\n\
         own = random.Random(); seeded = copy.deepcopy(random.Random(42))\n\
         def test_tick(): assert int(time.time()) == int(time.time())\n\
         def test_coin(): assert own.random() < 0.7\n\
         def test_seeded(): assert seeded.getstate() == random.Random(42).getstate()",
    );
    test(&project, "--seeds 0..16", "/usr/bin/python3 -m pytest").has(
        exit::OK,
        &[
            "with 2 warnings",
            "test_tick fails if the wall clock ticks",
            "test_coin fails with some random numbers",
            "1 test with nothing to vary",
        ],
    );
}

#[test_kind::slow]
fn new_certificate_is_valid_in_all_runs() {
    let project = Project::empty("project");
    project
        .shell(
            "openssl req -x509 -nodes -newkey ed25519 -subj /CN=a -days 200 -keyout k -out a.pem",
        )
        .exits(exit::OK);
    test(&project, "--seeds 0..37", "openssl verify -CAfile a.pem a.pem")
        .has(exit::OK, &["certificates limit the dates", "37 passed", "· date "]);
}
