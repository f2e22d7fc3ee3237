//! `protosim test -- COMMAND`.

use std::path::Path;

use crate::support::{Output, Project, exit};

/// Succeeds unless the background process is late.
const RACE: &str = "cp suite copy & sleep 0.005; test -s copy";

fn with_script(script: &str) -> Project {
    let project = Project::empty("project");
    project.write("suite", script);
    project
}

fn test(project: &Project, seeds: u32, command: &str) -> Output {
    project.run(&format!("test --jobs 1 --seeds 0..{seeds} --shrink-limit 0s -- {command}"))
}

#[test]
fn failure_replays_shrinks_and_becomes_a_regression_without_a_file() {
    let project = with_script(RACE);
    project.run("test --jobs 1 --shrink-limit 0s --fail-on margin -- sh suite").has(
        exit::SAFETY,
        &["margin         suite fails if a thread pauses", "protosim --test 'sh suite' replay"],
    );

    let other_terminal = [("OLDPWD", Path::new("/a/long/way")), ("TMUX_PANE", Path::new("%7"))];
    project.run_with(&other_terminal, "replay latest --exact").has(exit::SAFETY, &["as recorded"]);
    project.run_with(&[("NEW", Path::new("1"))], "replay latest").text.find("NEW[1]").unwrap();

    project.run("scenario show latest").exits(exit::OK);

    project.shell("mkdir regressions");
    project.run("shrink latest --jobs 1 --runs 10 --out regressions/race.json").exits(exit::SAFETY);
    test(&project, 1, "sh suite").has(exit::SAFETY, &["regression regressions/race.json"]);
    test(&project, 1, "true").has(exit::OK, &["it belongs to `sh suite`"]);
}

#[test_kind::slow]
fn thread_that_never_waits_can_miss_its_deadline() {
    let project = with_script(
        // Each round has its own deadline, which many short holds cannot add up to.
        "now=${EPOCHREALTIME/[.,]}
        for _ in {1..100}; do
            : </dev/null; before=$now; now=${EPOCHREALTIME/[.,]}
            ((now - before < 1400000)) || exit 1
        done",
    );
    project
        .run("test --jobs 1 --seeds 0..200 --max-failures 1 --fail-on margin -- bash suite")
        .has(exit::SAFETY, &["after a system call", "needs a long starvation"]);
    project.run("test --jobs 1 --seeds 0..70 --max-delay 500ms -- bash suite").exits(exit::OK);
    project.run("test --max-delay 1ms -- true").has(exit::BAD_INPUT, &["at least 50ms"]);
}

#[test]
fn broken_tests_do_not_hide_a_flaky_one() {
    let project = with_script(&format!(
        "echo 'not ok 1 - broken'
        echo 'not ok 2 - installs'; echo >/usr/file
        if {RACE}; then echo 'ok 3 - races'; else echo 'not ok 3 - races'; fi
        echo 'ok 4 - fine'; exit 1"
    ));
    project.run("test --jobs 1 --seeds 0..24 --shrink-limit 0s --fail-on margin -- sh suite").has(
        exit::SAFETY,
        &[
            "the whole command was searched as one test",
            "stable         1 test never failed",
            "always fails   broken: failed in 24 of 24 runs (",
            "always fails   installs",
            "probably due to the simulator: /usr",
            "margin         races fails if",
            // It leads a report of its own.
            "\n\n  The test `races` fails.",
        ],
    );
}

#[test]
fn command_inherits_the_environment_and_changes_nothing() {
    let project = with_script(
        "set -e; test $COLOR = red; test $(cat ~/settings) = old; test ! -e new
        echo new >~/settings; echo >new; rm suite",
    );
    let home = Project::empty("home");
    home.write("settings", "old");
    let variables = [("COLOR", Path::new("red")), ("HOME", &home.directory)];
    project.run_with(&variables, "test --seeds 0..1 -- sh suite").exits(exit::OK);
    assert_eq!(home.read("settings"), "old");
    assert_eq!(project.shell("ls").text, "suite\ntarget\n");
}

#[test]
fn stored_failures_lack_the_values_of_variables() {
    let project = with_script(
        r#"env; echo "abridged: ${TOKEN%?????}..."; echo >"$TOKEN"; password=${URL##*:}
        echo "error: ${password%@*} is refused" >&2; kill -SEGV $$"#,
    );
    let variables =
        [("TOKEN", Path::new("kqzvwxjhgfdsplmnbtr")), ("URL", Path::new("db://me:swordfish@db"))];
    project
        .run_with(&variables, "test --jobs 1 --seeds 0..1 -- sh suite")
        .has(exit::CRASH, &["abridged: ${TOKEN}...", "error: ${URL} is refused"]);
    assert_eq!(project.shell("grep -rl -e kqzvwx -e swordfish target").text, "");
}

#[test]
fn values_of_variables_do_not_hide_failures() {
    let variables = [
        ("LEVEL", "WARNING"),
        ("A", "failed"),
        ("B", "failure"),
        ("C", "violation"),
        ("TOKEN", "swordfish"),
        ("PYENV_VERSION", "3.11.7"),
    ]
    .map(|(name, value)| (name, Path::new(value)));
    for (output, file) in [
        ("WARNING: DATA RACE\nTEXT", "&2"),
        (r#"{"event": "failed", "test": "TEXT", "text": "TEXT"}"#, "/dev/assertions"),
        (r#"{"violation": "swordfish", "message": "TEXT"}"#, "&1"),
        (r#"<testcase name="TEXT"><failure>TEXT</failure></testcase>"#, "junit.xml"),
    ] {
        let output = output.replace("TEXT", "/3.11.7/swordfish");
        let project = with_script(&format!("echo '{output}' >{file}"));
        // That word makes protosim listen to its plugin.
        let runner = if file == "/dev/assertions" { " pytest" } else { "" };
        let command = format!("test --jobs 1 --seeds 3..4 --shrink-limit 0s -- sh suite{runner}");
        project.run_with(&variables, &command).has(exit::SAFETY, &["/3.11.7/${TOKEN}"]);
        assert_eq!(project.shell("grep -rl swordfish target").text, "");
    }
}

#[test]
fn options_that_write_to_the_project_are_rejected() {
    let project = with_script("");
    project.shell("ln -s /bin/true go");
    for command in ["./go test -coverprofile=c.out", "./go test . --test.cpuprofile cpu"] {
        test(&project, 1, command).has(exit::BAD_INPUT, &["write to your files"]);
    }
}

#[test]
fn build_cannot_write_through_its_copy_of_the_project() {
    let project = Project::empty("project");
    project.write("pom.xml", "old");
    project.write_executable(
        "mvnw",
        r#"#!/bin/sh
        for file in relative absolute .git/hook tree/.git/hook "$2" "${3#*=}"; do
            echo new >"$file"
        done
        git log --format=%s; git -C tree branch --show-current"#,
    );
    let setup = "ln -s pom.xml relative; ln -s $PWD/pom.xml absolute; git init -q
        git -c user.name=a -c user.email=a@b commit --allow-empty -m first-commit
        git worktree add -b other-branch tree";
    project.shell(setup).exits(exit::OK);

    let java = [("JAVA_HOME", Path::new("/usr"))];
    let pom = project.directory.join("pom.xml");
    project
        .run_with(&java, &format!("test -- ./mvnw -f {0} --file={0}", pom.display()))
        .has(exit::BAD_INPUT, &["did not run any tests", "first-commit", "other-branch"])
        .lacks("cannot create");
    assert_eq!(project.read("pom.xml"), "old");
    assert!(!project.directory.join(".git/hook").exists());
    project.run_with(&java, "test -- ./mvnw -f /usr").has(exit::BAD_INPUT, &["outside of this"]);
}

#[test]
fn one_test_that_runs_is_enough_for_a_verdict() {
    for output in [
        "Ran 2 tests\n\nOK (skipped=1)",
        "s.\nRan 1 test\n\nOK (skipped=1)",
        "1 passed, 1 skipped in 0.01s\n1 skipped in 0.01s",
        "--- PASS: TestA (0.00s)\nPASS\ntesting: warning: no tests to run",
    ] {
        let project = with_script(&format!("echo '{output}'"));
        project.run("test --jobs 1 --seeds 0..1 -- sh suite").exits(exit::OK);
    }
}

#[test]
fn run_without_a_test_has_no_verdict() {
    for line in [
        "ok 1 - a # SKIP\n# pass 0",
        "--- PASS: TestParent (0.00s)\ntesting: warning: no tests to run\nPASS",
        "--- SKIP: TestA (0.00s)\nPASS",
        "Ran 0 tests",
        "s\nRan 1 test in 0.000s\n\nOK (skipped=1)",
        "=== 2 skipped in 0.01s ===",
    ] {
        let project = with_script(&format!("echo '{line}'"));
        project.run("test --jobs 1 -- sh suite").has(exit::UNKNOWN, &["no test ran"]);
    }
}

#[test]
fn hang_is_blamed_on_the_running_test() {
    let project = with_script("echo '=== RUN   TestWaits'; exec sleep 999");
    project
        .run("test --jobs 1 --seeds 1..2 --within 1s --shrink-limit 0s -- sh suite")
        .has(exit::NO_PROGRESS, &["`TestWaits` has not finished", "TestWaits: failed in 1 of 1"]);
}

#[test]
fn mistakes_in_the_command_have_a_remedy() {
    let project = with_script("");
    project.run("test -- suite").has(exit::BAD_INPUT, &["write `./suite`"]);
    project.run("test -- A=1 true").has(exit::BAD_INPUT, &["use `sh -c"]);
    project.run("sweep --within 1s").has(exit::BAD_INPUT, &["need a test command"]);
}

#[test_kind::needs(pytest)]
fn pytest_always_runs_its_exit_handlers_and_sometimes_its_destructors() {
    let failures = |at_exit: &str| {
        let project = Project::empty("project");
        project.write("test_a.py", format!("import atexit, os\n{at_exit}\ndef test_fine(): pass"));
        let test =
            "test --seeds 0..24 --shrink-limit 0s --format json -- /usr/bin/python3 -m pytest";
        project.run(test).record()["failed"].as_u64().unwrap()
    };
    assert_eq!(failures("atexit.register(os._exit, 3)"), 24);
    let destructor = "class A:\n  def __del__(self, exit=os._exit): exit(3)\na = A()";
    assert!((1..12).contains(&failures(destructor)));
}

#[test_kind::needs(pytest)]
fn objects_from_the_import_of_a_test_are_not_frozen() {
    let project = Project::empty("project");
    project.write(
        "test_a.py",
        "import gc\na = []\ndef test_a(): assert id(a) in map(id, gc.get_objects())",
    );
    test(&project, 1, "/usr/bin/python3 -m pytest -q").exits(exit::OK);
}

#[test_kind::needs(pytest)]
fn attempt_that_pytest_reruns_is_a_failure() {
    let project = Project::empty("project");
    project.write("test_a.py", "def test_retried(): assert False");
    // This is how pytest-rerunfailures reports an attempt.
    project.write(
        "conftest.py",
        "def pytest_runtest_logreport(report):\n  if report.failed: report.outcome = 'rerun'\n\
         import pytest; pytest.hookimpl(tryfirst=True)(pytest_runtest_logreport)",
    );
    test(&project, 1, "/usr/bin/python3 -m pytest -q").has(exit::SAFETY, &["test_retried` fails"]);
}

#[test_kind::needs(pytest)]
fn report_shows_the_exception_that_has_ended_a_thread() {
    let project = Project::empty("project");
    project.write(
        "test_a.py",
        "import threading\ndef test_a():\n t = threading.Thread(target=lambda: 1 / 0)\n \
         t.start(); t.join(); assert False",
    );
    test(&project, 1, "/usr/bin/python3 -m pytest -q")
        .has(exit::SAFETY, &["a thread has died", "ZeroDivisionError"]);
}

#[test_kind::needs(npm)]
fn linters_of_npm_scripts_are_skipped_with_a_note() {
    let project = Project::empty("project");
    project.write("package.json", r#"{"scripts": {"pretest": "eslint", "test": "node --test"}}"#);
    project.write_executable("node_modules/.bin/eslint", "#!/usr/bin/env node\nprocess.exit(1)");
    project.write("a.test.js", "require('node:test')('fine', () => {});");
    test(&project, 1, "npm test").has(exit::OK, &["linters are not run: eslint", "1 test passed"]);
}

#[test_kind::needs(java, junit5)]
fn junit_tests_may_spin_and_leave_an_idle_pool_behind() {
    let project = Project::empty("project");
    project.write(
        "PoolTest.java",
        "import java.util.concurrent.*; import org.junit.jupiter.api.*;
        @TestMethodOrder(MethodOrderer.MethodName.class) class PoolTest {
            static ExecutorService pool = Executors.newSingleThreadExecutor();
            volatile boolean isDone;
            @Test void aSpins() throws Exception {
                Future<?> spinner = pool.submit(() -> { while (!isDone) {} });
                Thread.sleep(5); isDone = true; spinner.get(); Thread.sleep(5);
            }
            @Test void bUsesThePool() throws Exception { pool.submit(() -> {}).get(); }
            @Test void cDoesNot() {}
        }",
    );
    let jar = "/usr/share/java/junit-platform-console-standalone.jar";
    project.shell(&format!("javac -cp {jar} PoolTest.java")).exits(exit::OK);
    let output = test(&project, 1, &format!("java -jar {jar} -cp . -c PoolTest"));
    output
        .has(exit::OK, &["3 tests passed", "1  nothing to vary  PoolTest#cDoesNot"])
        .lacks("loop");
}
