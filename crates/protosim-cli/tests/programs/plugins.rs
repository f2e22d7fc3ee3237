//! What the summary says if a plugin does not attach, and details of the plugins.

use serde_json::{Value, json};

use crate::support::{Output, Project, exit};

const AS_ONE_TEST: &str = "did not attach, so the command was searched as one test";

fn test(project: &Project, seeds: u32, command: &str) -> Output {
    project.run(&format!("test --jobs 1 --seeds 0..{seeds} --shrink-limit 0s -- {command}"))
}

fn output_of(project: &Project, script: &str) -> String {
    project.shell(script).exits(exit::OK).text.trim().to_owned()
}

/// The first test fails after the second one.
const POOL: &str = "import unittest
from settings import POOL
class Pool(unittest.TestCase):
    def test_1_starts_empty(self): self.assertEqual(POOL, [])
    def test_2_takes_one(self): POOL.append(1)
if __name__ == '__main__':
    unittest.main()";

#[test]
fn script_that_calls_unittest_main_runs_in_other_orders() {
    let project = Project::empty("project");
    project.write("tests/test_pool.py", POOL);
    project.write("tests/settings.py", "POOL = []");
    let native =
        "/usr/bin/python3 tests/test_pool.py Pool.test_2_takes_one Pool.test_1_starts_empty";
    test(&project, 2, "/usr/bin/python3 tests/test_pool.py")
        .has(exit::OK, &["test_1_starts_empty fails after __main__.Pool.test_2_takes_one", native])
        .lacks("did not attach");
    project.shell(native).has(1, &["FAIL: test_1_starts_empty"]);
}

#[test_kind::slow]
fn module_that_calls_unittest_main_runs_in_other_orders() {
    let project = Project::empty("project");
    project.write("tests/test_pool.py", POOL);
    project.write("settings.py", "POOL = []");
    test(&project, 2, "/usr/bin/python3 -W error -m tests.test_pool -v")
        .has(exit::OK, &["-m tests.test_pool Pool.test_2_takes_one Pool.test_1_starts_empty"]);
}

#[test]
fn script_runs_as_it_would_natively_and_may_call_unittest_main_twice() {
    let project = Project::empty("project");
    project.write(
        "a.py",
        "import sys, unittest
class First(unittest.TestCase):
    def test_is_main(self): assert __builtins__.len and sys.argv == ['a.py', '--own']
class Second(unittest.TestCase):
    def test_1_is_clean(self): assert not hasattr(sys, 'is_dirty')
    def test_2_pollutes(self): sys.is_dirty = True
unittest.main(argv=['a.py', 'First'], exit=False)
unittest.main(argv=['a.py', 'Second'])",
    );
    test(&project, 2, "/usr/bin/python3 a.py --own")
        .has(exit::OK, &["3 tests passed", "test_1_is_clean fails after"])
        .lacks("did not attach")
        // No command would be right, because only the script knows what its arguments mean.
        .lacks("$ /usr/bin/python3");
}

#[test]
fn script_that_never_reaches_unittest_main_is_searched_as_one_test() {
    let project = Project::empty("project");
    project.write("a.py", "import sys, unittest\nif '--test' in sys.argv: unittest.main()");
    test(&project, 1, "/usr/bin/python3 a.py").has(exit::OK, &[AS_ONE_TEST]);
}

#[test]
fn command_is_searched_as_one_test_if_its_plugin_gives_up() {
    let project = Project::empty("project");
    project.write(
        "test_a.py",
        "import os, unittest
class A(unittest.TestCase):
    def test_draws(self): print('drew', os.urandom(8).hex())
    def test_runs_once(self): os.mkdir('once')
class Own(unittest.TextTestRunner): pass
unittest.main(testRunner=Own)",
    );
    let python = output_of(&project, "/usr/bin/python3 --version");
    let note = format!("The plugin for {} {AS_ONE_TEST}", python.replace("Python", "unittest"));
    test(&project, 2, "/usr/bin/python3 test_a.py").has(exit::OK, &[&note]).lacks("test_runs_once");

    // The tests run for each seed, and not just once during the boot that the seeds share.
    let draw = |seed: u32| {
        let run = format!("run --seed {seed} --profile calm --logs -");
        let logs =
            output_of(&project, &format!("$PROTOSIM --test '/usr/bin/python3 test_a.py' {run}"));
        let mut lines = logs.lines().filter(|line| !line.starts_with("boot"));
        lines.find_map(|line| line.split_once("drew ")).expect(&logs).1.to_owned()
    };
    assert_ne!(draw(0), draw(1));
}

#[test]
fn plugin_that_is_never_loaded_is_blamed_only_if_tests_have_run() {
    let project = Project::empty("project");
    project.write_executable("pytest", "#!/bin/sh\necho '2 passed in 0.01s'");
    test(&project, 1, "./pytest").has(exit::OK, &[&format!("plugin for pytest {AS_ONE_TEST}")]);
    let summary: Value =
        serde_json::from_str(&project.read("target/protosim/latest/summary.json")).unwrap();
    let plugin = json!({"purpose": "tests", "runner": "pytest", "version": null});
    assert_eq!(summary["unattached_plugins"], json!([plugin]));

    project.write_executable("pytest", "#!/bin/sh\necho 'bad configuration'; exit 3");
    test(&project, 1, "./pytest").has(exit::SAFETY, &["bad configuration"]).lacks("plugin for");

    project.write_executable("pytest", "#!/bin/sh\necho 'a format of its own'");
    test(&project, 1, "./pytest").has(exit::UNKNOWN, &["the plugin for pytest cannot see them"]);
}

#[test_kind::needs(pytest)]
fn blocked_plugin_for_pytest_is_named_with_the_version() {
    let project = Project::empty("project");
    project.write("test_a.py", "def test_fine(): pass");
    let pytest = output_of(&project, "/usr/bin/python3 -m pytest --version");
    test(&project, 1, "/usr/bin/python3 -m pytest -p no:protosim_pytest")
        .has(exit::OK, &[&format!("The plugin for {pytest} {AS_ONE_TEST}")]);
}

#[test_kind::needs(pytest)]
fn traceback_of_pytest_shows_the_whole_failing_statement() {
    let project = Project::empty("project");
    project.write(
        "test_a.py",
        "def test_a():\n    assert sum(\n        [1, 2]\n    ) == int('4')\n    next_statement()",
    );
    test(&project, 1, "/usr/bin/python3 -m pytest -q")
        .has(exit::SAFETY, &[") == int('4')"])
        .lacks("next_statement");
}

/// A project in which `npm test` runs this script. Its Mocha lacks the real one's classes.
fn project_with_future_mocha(script: &str) -> Project {
    let project = Project::empty("project");
    project.write("package.json", format!(r#"{{"scripts": {{"test": "{script}"}}}}"#));
    project.write("a.test.js", "require('node:test')('fine', () => {});");
    project.write("node_modules/mocha/package.json", r#"{"name": "mocha", "version": "99.0.0"}"#);
    project.write("node_modules/mocha/index.js", "");
    project.write_executable(
        "node_modules/mocha/bin/mocha.js",
        "#!/usr/bin/env node
        const option = process.argv.indexOf('--require');
        if (option > 0) require(process.argv[option + 1]);
        if (process.env.SUMMARY) console.log('  1 passing (1ms)');",
    );
    let link = "mkdir node_modules/.bin; ln -s ../mocha/bin/mocha.js node_modules/.bin/mocha";
    project.shell(link).exits(exit::OK);
    project
}

#[test_kind::needs(npm)]
fn runner_that_has_changed_its_classes_is_named_whatever_it_prints() {
    test(&project_with_future_mocha("mocha"), 1, "npm test")
        .has(exit::OK, &[&format!("The plugin for Mocha 99.0.0 {AS_ONE_TEST}")]);
}

#[test_kind::needs(npm)]
fn only_the_runner_whose_script_drops_the_plugin_is_named() {
    let project = project_with_future_mocha("node --test && SUMMARY=1 NODE_OPTIONS= mocha");
    let note =
        "The plugin for Mocha 99.0.0 did not attach, so its tests were not searched one by one";
    test(&project, 1, "npm test").has(exit::OK, &["1 test passed", note]).lacks("plugin for node");
}

#[test_kind::needs(npm)]
fn runner_that_never_starts_is_not_blamed() {
    let project = project_with_future_mocha("node --test && mocha");
    project.write("a.test.js", "require('node:test')('broken', () => { throw Error(); });");
    test(&project, 1, "npm test").has(exit::SAFETY, &["a.test.js > broken"]).lacks("plugin for");
}

#[test]
fn web_framework_that_cannot_be_patched_is_named() {
    let project = Project::empty("project");
    project.write("flask.py", "__version__ = '99.0'");
    project.write("app.py", "import flask");
    project
        .run("test --web-races -- /usr/bin/python3 app.py")
        .has(exit::UNKNOWN, &["no HTTP request", "The plugin for Flask 99.0 did not attach"]);
}

#[test_kind::needs(django)]
fn library_that_cannot_be_patched_is_named_while_the_races_go_on() {
    let project = Project::empty("project");
    project.write("flask.py", "__version__ = '99.0'");
    project.write(
        "django_site.py",
        [include_str!("in_process/django_site.py"), "import flask"].concat(),
    );
    project.write("django_views.py", include_str!("in_process/django_views.py"));
    let command = "/usr/bin/python3 -m django test --settings django_site django_views";
    project
        .run(&format!("test --web-races -- {command}"))
        .has(exit::BAD_HISTORY, &["The plugin for Flask 99.0 did not attach"])
        .lacks("plugin for Django");
}
