//! One test for each test runner and web framework in `crates/programs/protosim-plugins/supported.toml`.
//!
//! The tests that need `registries` download their software. `.ci/jobs/supported` runs them with
//! the oldest, the newest and the latest release.

use crate::support::{Output, Project, exit};

fn test(project: &Project, seeds: u32, command: &str) -> Output {
    project.run(&format!("test --jobs 1 --seeds 0..{seeds} --shrink-limit 0s -- {command}"))
}

/// A project for which this entry of the table is installed.
fn project_with(key: &str) -> Project {
    let mut project = Project::empty("project");
    project.install(key);
    project
}

/// Lists the files of a project, without those that builds and protosim itself may write.
const LIST_FILES: &str = "find . -type f ! -path './target/cache/*' ! -path './target/protosim/*' \
    ! -path './target/debug/*' ! -path './target/.*' ! -path './.tox/*' ! -path './.venv/*' \
    ! -name '.p*'";

/// Checks a project with a stable test, a `broken` one, and one that tosses a `coin`. With the
/// arguments `nothing`, its command selects no test. Returns the output of the search.
#[track_caller]
fn check_runner(
    project: &Project,
    command: &str,
    [broken, coin]: [&str; 2],
    nothing: &str,
) -> Output {
    let files = project.shell(LIST_FILES).text;
    let broken = format!("always fails   {broken}: ");
    let coin = format!("randomness     {coin} fails");
    let search = test(project, 12, command);
    search
        .has(exit::SAFETY, &["without delays", "searched  ", &broken, &coin])
        .lacks("another process")
        .lacks("did not attach");
    project.run("replay latest --exact").has(exit::SAFETY, &["as recorded"]);
    test(project, 1, &format!("{command} {nothing}"))
        .has(exit::UNKNOWN, &["no test ran"])
        .lacks("did not attach");
    assert_eq!(project.shell(LIST_FILES).text, files);
    search
}

const PYTHON_TESTS: &str = "import random, unittest
state = []
class A(unittest.TestCase):
    def test_broken(self): assert False
    def test_clean(self): assert not state
    def test_coin(self): assert random.random() < 0.5
    def test_dirty(self): state.append(1)";

/// Checks [`PYTHON_TESTS`] with a runner that puts `prefix` before the name of each test.
#[track_caller]
fn check_python_runner(project: &Project, command: &str, prefix: &str, nothing: &str) {
    project.write("test_a.py", PYTHON_TESTS);
    let [broken, coin] = ["test_broken", "test_coin"].map(|name| format!("{prefix}{name}"));
    check_runner(project, command, [&broken, &coin], nothing)
        .has(exit::SAFETY, &[&format!("test_clean fails after {prefix}test_dirty")]);
}

/// The gate runs this one, because it needs no download.
#[test]
fn unittest_of_the_system() {
    let project = Project::empty("project");
    check_python_runner(&project, "/usr/bin/python3 -m unittest", "test_a.A.", "-k nothing");
}

#[test_kind::needs(registries)]
fn unittest() {
    check_python_runner(&project_with("unittest"), "python -m unittest", "test_a.A.", "-k nothing");
}

#[test_kind::needs(registries)]
fn pytest() {
    let project = project_with("pytest");
    // The plugin must turn off the last three options.
    let command = "pytest -q -x -n 2 --cov";
    check_python_runner(&project, command, "test_a.py::A::", "-k nothing");
    test(&project, 1, "pytest --typo")
        .has(exit::UNKNOWN, &["no test ran", "unrecognized arguments: --typo"])
        .lacks("plugin for");
}

#[test_kind::needs(registries)]
fn tox() {
    let project = project_with("tox");
    project.write(
        "tox.ini",
        "[testenv:unit]\nskip_install = true\nsetenv = FROM_TOX = yes\n\
         commands =\n  python -c 'exit(1)'\n  python -m unittest {posargs}",
    );
    project.write("test_environment.py", "import os; os.environ['FROM_TOX']");
    check_python_runner(&project, "tox -e unit", "test_a.A.", "-- -k nothing");
}

#[test_kind::needs(registries)]
fn uv() {
    let project = project_with("uv");
    project
        .write("pyproject.toml", "[project]\nname = 'a'\nversion = '1'\nrequires-python = '>=3'");
    project.write("test_environment.py", "import sys; assert sys.prefix.endswith('.venv')");
    project.shell("uv sync").exits(exit::OK);
    check_python_runner(&project, "uv run python -m unittest", "test_a.A.", "-k nothing");
}

/// Vitest itself reads the clock during its first test.
const NODE_TESTS: &str = "let isDirty = false;
    it('first', () => { Date.now(); Date.now(); });
    it('clean', () => { if (isDirty) throw Error('dirty'); });
    it('dirty', () => { isDirty = true; });
    it('broken', () => { throw Error('always'); });
    it('coin', () => { if (Math.random() < 0.5) throw Error('tails'); });";

const NODE_NAMES: [&str; 2] = ["a.test.js > broken", "a.test.js > coin"];
const NODE_ORDER: &str = "a.test.js > clean fails after a.test.js > dirty";
const IMPORT_NODE_TEST: &str = "const { it } = require('node:test');";

#[test_kind::needs(registries)]
fn node() {
    let project = project_with("node");
    project.write("a.test.js", [IMPORT_NODE_TEST, NODE_TESTS].concat());
    check_runner(&project, "node --test", NODE_NAMES, "--test-name-pattern=nothing")
        .has(exit::SAFETY, &[NODE_ORDER]);
}

/// Starts a runner through `npm test`, on [`NODE_TESTS`] with this first line.
#[track_caller]
fn check_npm_runner(key: &str, script: &str, first_line: &str) -> Project {
    let project = project_with(key);
    project.write("package.json", format!(r#"{{"scripts": {{"test": "{script}"}}}}"#));
    project.write("a.test.js", [first_line, NODE_TESTS].concat());
    let [broken, coin] = NODE_NAMES;
    let rows = [format!("always fails   {broken}: "), format!("randomness     {coin} fails")];
    test(&project, 12, "npm test")
        .has(exit::SAFETY, &["with nothing to vary", &rows[0], &rows[1], NODE_ORDER])
        .lacks("another process")
        .lacks("did not attach");
    project
}

#[test_kind::needs(registries)]
fn borp() {
    check_npm_runner("borp", "borp", IMPORT_NODE_TEST);
}

#[test_kind::needs(registries)]
fn jest() {
    check_npm_runner("jest", "jest --env node --testRunner jest-circus/runner", "");
}

#[test_kind::needs(registries)]
fn jest_jasmine2() {
    check_npm_runner("jest_jasmine2", "jest --env node --testRunner jest-jasmine2", "");
}

#[test_kind::needs(registries)]
fn mocha() {
    let project = check_npm_runner("mocha", "mocha --bail --retries 3 a.test.js", "");

    // Tests must not see the options that load the plugin.
    project.write("a.test.js", "it('a', () => { if (process.argv.length > 6) throw Error(); });");
    test(&project, 1, "npm test").exits(exit::OK);

    // The oldest supported release has no `--parallel`.
    if !project.shell("npx mocha --version").text.starts_with("5.") {
        check_parallel_mocha(&project);
    }

    // A failed hook belongs to its test only if it runs for each test.
    project.write(
        "a.test.js",
        "const fail = () => { throw Error(); };
        describe('each', () => { afterEach(fail); it('a', () => {}); });
        describe('all', () => { after(fail); it('b', () => {}); });
        it('skips', function () { this.skip(); }); it('filtered', fail);",
    );
    // With an option for Node.js, Mocha runs the tests in a child process.
    test(&project, 1, "npm test -- --expose-gc --grep filtered --invert")
        .has(exit::SAFETY, &["1 skipped", "a.test.js > each > a", "a.test.js > all"])
        .lacks("all > b: failed")
        .lacks("a.test.js > filtered");
}

/// Two files of tests conflict if they share a file, and pass once each worker has its own.
fn check_parallel_mocha(project: &Project) {
    for name in ["x", "y"] {
        let source = format!(
            "const fs = require('fs');
            it('saves', async () => {{
                fs.writeFileSync('notes', '{name}');
                await new Promise((done) => setTimeout(done, 20));
                if (fs.readFileSync('notes', 'utf8') !== '{name}') throw Error('overwritten');
            }});"
        );
        project.write(&format!("{name}.js"), source);
    }
    test(project, 4, "npx mocha --parallel x.js y.js").has(exit::SAFETY, &["in parallel with"]);
    project.shell(r#"sed -i "s/'notes'/'notes' + process.env.MOCHA_WORKER_ID/" x.js y.js"#);
    test(project, 4, "npx mocha --parallel x.js y.js").exits(exit::OK);
}

#[test_kind::needs(registries)]
fn vitest() {
    check_npm_runner("vitest", "vitest --globals", "");
}

const JAVA_NAMES: [&str; 2] = ["ShopTest#broken", "ShopTest#coin"];

/// Writes tests that use this annotation.
fn write_java_tests(project: &Project, annotation: &str) {
    let class = "public class ShopTest {
        @Test public void fine() {}
        @Test public void broken() { assert false; }
        @Test public void coin() { assert new java.security.SecureRandom().nextBoolean(); }
    }";
    project.write("src/test/java/ShopTest.java", format!("import {annotation}; {class}"));
}

#[test_kind::needs(java, junit5)]
fn junit_platform() {
    let project = project_with("junit_platform");
    write_java_tests(&project, "org.junit.jupiter.api.Test");
    let jar = "/usr/share/java/junit-platform-console-standalone.jar";
    project.shell(&format!("javac -cp {jar} -d classes src/test/java/*")).exits(exit::OK);
    let command = format!("java -ea -jar {jar} -cp classes -c ShopTest");
    check_runner(&project, &command, JAVA_NAMES, "-t nothing");
}

/// Runs JUnit 4 through Maven, which works offline with Debian's libraries and plugins.
#[track_caller]
fn check_maven(project: &Project) {
    write_java_tests(project, "org.junit.Test");
    let plugins = project.shell(
        "cd /usr/share/maven-repo/org/apache/maven/plugins
        for name in maven-compiler-plugin maven-resources-plugin maven-surefire-plugin; do
            version=$(ls -v $name | tail -1)
            echo \"<plugin><artifactId>$name</artifactId><version>$version</version></plugin>\"
        done",
    );
    let pom = format!(
        "<project><modelVersion>4.0.0</modelVersion>
        <groupId>example</groupId><artifactId>shop</artifactId><version>1</version>
        <build><plugins>{}</plugins></build>
        <dependencies><dependency>
            <groupId>junit</groupId><artifactId>junit</artifactId><version>4.x</version>
        </dependency></dependencies></project>",
        plugins.text
    );
    project.write("pom.xml", pom);
    project.shell("mkdir -p target/cache; cp -rs /usr/share/maven-repo target/cache/m2");
    let repository = project.directory.join("target/cache/m2");
    let command = format!("mvn -o -Dmaven.repo.local={} test", repository.display());
    check_runner(project, &command, JAVA_NAMES, "-Dtest=ShopTest#nothing");
}

#[test_kind::needs(maven, junit4)]
fn junit4() {
    check_maven(&project_with("junit4"));
}

#[test_kind::needs(registries, junit4)]
fn maven() {
    check_maven(&project_with("maven"));
}

#[test_kind::needs(registries, junit5)]
fn gradle() {
    let project = project_with("gradle");
    write_java_tests(&project, "org.junit.jupiter.api.Test");
    project.write("settings.gradle", "");
    project.write(
        "build.gradle",
        "plugins { id 'java' }
        dependencies {
            testImplementation fileTree('/usr/share/java') {
                include 'junit-jupiter-api.jar', 'junit-jupiter-engine.jar', 'opentest4j.jar'
                include 'junit-platform-commons.jar', 'junit-platform-engine.jar'
                include 'junit-platform-launcher.jar', 'apiguardian-api.jar'
            }
        }
        test { useJUnitPlatform() }",
    );
    let home = project.directory.join("target/cache/gradle");
    let command = format!("gradle --offline --gradle-user-home {} test", home.display());
    check_runner(&project, &command, JAVA_NAMES, "--tests ShopTest.nothing");
}

fn write_rust_tests(project: &Project) {
    project.write("Cargo.toml", "package = { name = 'a', version = '1.0.0' }\n[workspace]");
    project.write(
        "src/lib.rs",
        r#"#![cfg(test)]
        use std::{collections::hash_map::RandomState, hash::BuildHasher};
        #[test] fn fine() { assert_eq!(std::env::var("CARGO_PKG_NAME").unwrap(), "a"); }
        #[test] fn broken() { panic!(); }
        #[test] fn coin() { assert!(RandomState::new().hash_one(0) % 2 == 0); }"#,
    );
    project.shell("cargo generate-lockfile --offline").exits(exit::OK);
}

#[test_kind::slow]
fn cargo_of_the_system() {
    let project = Project::empty("project");
    write_rust_tests(&project);
    check_runner(&project, "cargo test -q", ["broken", "coin"], "nothing");

    project.write("src/lib.rs", "no Rust");
    test(&project, 1, "cargo test").has(exit::BAD_INPUT, &["do not build"]);
}

#[test_kind::needs(registries)]
fn cargo() {
    let project = project_with("cargo");
    write_rust_tests(&project);
    check_runner(&project, "cargo test -q", ["broken", "coin"], "nothing");
}

#[test_kind::needs(registries)]
fn nextest() {
    // Cargo would prefer a subcommand in its own directory, unless that is also on the `PATH`.
    let mut project = project_with("nextest");
    project.install("cargo");
    write_rust_tests(&project);
    test(&project, 12, "cargo nextest run --no-fail-fast -j 2")
        .has(exit::SAFETY, &["always fails   broken: ", "randomness     coin fails"])
        .lacks("fine: failed");
}

#[test_kind::needs(registries)]
fn go() {
    let project = project_with("go");
    project.write("go.mod", "module example\n");
    project.write(
        "a/a_test.go",
        r#"package a; import "testing"
        func TestBroken(t *testing.T) { t.Run("sub", func(t *testing.T) { t.Fatal("no") }) }"#,
    );
    project.write(
        "b/b_test.go",
        r#"package b; import ("crypto/rand"; "os"; "testing")
        func TestFine(t *testing.T) { if _, e := os.Stat("b_test.go"); e != nil { t.Fatal(e) } }
        func TestCoin(t *testing.T) { b := []byte{0}; rand.Read(b); if b[0] < 128 { t.Fail() } }"#,
    );
    let names = ["a TestBroken/sub", "b TestCoin"];
    check_runner(&project, "go test ./...", names, "-run TestBroken/typo");
}

#[test_kind::needs(registries)]
fn ctest() {
    let project = project_with("ctest");
    project.write("coin", "test $(od -An -N1 -tu1 /dev/urandom) -lt $LIMIT");
    project.write(
        "CTestTestfile.cmake",
        "add_test(fine.1 false)\nset_tests_properties(fine.1 PROPERTIES WILL_FAIL ON)\n\
         add_test(broken false)\n\
         add_test(coin sh coin)\nset_tests_properties(coin PROPERTIES ENVIRONMENT LIMIT=128)",
    );
    test(&project, 8, "ctest")
        .has(exit::SAFETY, &["always fails   broken: ", "randomness     coin fails"])
        .lacks("fine.1: failed");

    project.write("save", "echo $1 > notes; sleep 0.02; test $(cat notes) = $1");
    project.write("CTestTestfile.cmake", "add_test(a sh save a)\nadd_test(b sh save b)");
    test(&project, 4, "ctest -j2").has(exit::SAFETY, &["in parallel with", "/notes"]);
    test(&project, 4, "ctest").exits(exit::OK).lacks("in parallel");
}

#[test_kind::needs(registries)]
fn google_test() {
    let mut project = Project::empty("project");
    let prefix = project.install("google_test");
    project.write(
        "a.cc",
        "#include <gtest/gtest.h>\n#include <sys/random.h>
        TEST(A, Fine) {} TEST(A, Broken) { FAIL(); }
        TEST(A, Coin) { char byte; getrandom(&byte, 1, 0); EXPECT_TRUE(byte & 1); }",
    );
    let paths = format!("-I{0}/include -L{0}/lib -Wl,-rpath,{0}/lib", prefix.display());
    project.shell(&format!("c++ a.cc {paths} -lgtest -lgtest_main")).exits(exit::OK);
    check_runner(&project, "./a.out", ["A.Broken", "A.Coin"], "--gtest_filter=nothing");
}

/// Checks that `--web-races` with these further arguments reports a race.
#[track_caller]
fn check_race(project: &Project, arguments: &str, finding: &str) {
    project
        .run(&format!("test --web-races --jobs 1 {arguments}"))
        .has(exit::BAD_HISTORY, &[finding])
        .lacks("did not attach");
}

#[track_caller]
fn check_django(key: &str, tests: &str, finding: &str) {
    let project = project_with(key);
    project.write("django_site.py", include_str!("in_process/django_site.py"));
    project.write("django_views.py", include_str!("in_process/django_views.py"));
    project.write("django_api.py", include_str!("in_process/django_api.py"));
    let command = format!("-- python -m django test --settings django_site {tests}");
    check_race(&project, &command, finding);
}

#[test_kind::needs(registries)]
fn django() {
    check_django("django", "django_views", "(auth_user in POST /users/*/first)");
}

#[test_kind::needs(registries)]
fn django_rest_framework() {
    check_django("django_rest_framework", "django_api", "(auth_user in POST /star)");
}

/// Runs the test in `test_likes.py` that uses this test `client`.
#[track_caller]
fn check_likes(key: &str, client: &str) {
    let project = project_with(key);
    project.write("test_likes.py", include_str!("in_process/test_likes.py"));
    let finding = format!("(posts in POST /{client}/*)");
    check_race(&project, &format!("-- pytest test_likes.py::test_{client}"), &finding);
}

#[test_kind::needs(registries)]
fn flask() {
    check_likes("flask", "flask");
}

#[test_kind::needs(registries)]
fn fastapi() {
    check_likes("fastapi", "fastapi");
}

#[test_kind::needs(registries)]
fn starlette() {
    check_likes("starlette", "starlette");
}

#[test_kind::needs(registries)]
fn httpx() {
    check_likes("httpx", "httpx");
}

#[test_kind::needs(registries)]
fn sqlalchemy() {
    check_likes("sqlalchemy", "flask");
}

#[track_caller]
fn check_express(key: &str) {
    let project = project_with(key);
    project.write("likes.test.js", include_str!("in_process/express.test.cjs"));
    let arguments = "--service redis://localhost -- npx jest --runInBand";
    check_race(&project, arguments, "two calls of POST /like");
}

#[test_kind::needs(registries, redis)]
fn express() {
    check_express("express");
}

#[test_kind::needs(registries, redis)]
fn supertest() {
    check_express("supertest");
}

#[test_kind::needs(registries)]
fn sqlite3() {
    let project = project_with("sqlite3");
    project.write("likes.test.cjs", include_str!("in_process/sqlite.test.cjs"));
    check_race(&project, "-- node likes.test.cjs", "UPDATE posts SET likes = 1");
}
