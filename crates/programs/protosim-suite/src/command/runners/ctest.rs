//! `ctest`: it lists its tests on the host, and each gets a simulated process.

use std::process::{Command, Stdio};

use protosim_cluster::suite::Overlap;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::{Harness, Reporting};
use serde::Deserialize;
use serde_json::Value;

use super::{Runner, google_test, starts};
use crate::command::build::{self, Built};
use crate::command::parallelism::has_one_worker;
use crate::command::plan::{Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| starts(words, &["ctest"]), plan };

/// With these properties, the command of a test and its exit code are not the whole story.
const NEEDS_CTEST: [&str; 8] = [
    "ENVIRONMENT_MODIFICATION",
    "FAIL_REGULAR_EXPRESSION",
    "FIXTURES_CLEANUP",
    "FIXTURES_REQUIRED",
    "PASS_REGULAR_EXPRESSION",
    "RESOURCE_GROUPS",
    "SKIP_RETURN_CODE",
    "WILL_FAIL",
];

/// With these properties, `ctest` keeps some tests from overlapping.
const ORDERING: [&str; 6] = [
    "DEPENDS",
    "FIXTURES_REQUIRED",
    "PROCESSORS",
    "RESOURCE_GROUPS",
    "RESOURCE_LOCK",
    "RUN_SERIAL",
];

#[derive(Deserialize)]
struct Listing {
    tests: Vec<Test>,
}

#[derive(Deserialize)]
struct Test {
    name: String,
    /// Empty if the test's executable does not exist.
    #[serde(default)]
    command: Vec<String>,
    #[serde(default)]
    properties: Vec<Value>,
}

impl Test {
    fn property(&self, name: &str) -> &Value {
        let property = self.properties.iter().find(|property| property["name"] == name);
        property.map_or(&Value::Null, |property| &property["value"])
    }
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let mut ctest = Command::new(&words[0]);
    ctest.args(&words[1..]).arg("--show-only=json-v1").stderr(Stdio::inherit());
    let output = build::run(ctest)?;
    // With `--test-dir`, a line about that directory may come first.
    let json = output.find('{').map_or("", |start| &output[start..]);
    let listing: Listing = serde_json::from_str(json)
        .map_err(|error| format!("cannot read the tests from `ctest --show-only`: {error}"))?;

    let mut processes = Vec::new();
    for test in listing.tests.iter().filter(|test| test.property("DISABLED") != true) {
        if test.command.is_empty() {
            let error = Diagnostic::new(format!("the test `{}` has no executable", test.name));
            return Err(error.hint("run `cmake --build` first"));
        }
        if NEEDS_CTEST.iter().all(|name| test.property(name).is_null()) {
            processes.push(direct(test, host));
        } else {
            processes.push(through_ctest(test, words, host));
        }
    }
    // The tests within an executable of GoogleTest take turns, unless CTest knows each of them.
    let has_harness = processes.iter().any(|process| process.harness.is_some());
    let overlap = if has_harness { Overlap::Files } else { Overlap::Processes };
    let is_ordered = |test: &Test| ORDERING.iter().any(|name| !test.property(name).is_null());
    let is_serial = !is_parallel(words, host) || listing.tests.iter().any(is_ordered);
    let plan = Plan::new(Built { processes, output: String::new() }.tests()?, Reporting::ExitCode);
    Ok(plan.with_overlap(overlap, is_serial))
}

/// Whether `ctest` would run several tests at a time. It does not by default.
fn is_parallel(words: &[String], host: &HostEnvironment) -> bool {
    const OPTIONS: [&str; 2] = ["-j", "--parallel"];
    if words.iter().any(|word| OPTIONS.iter().any(|option| word.starts_with(option))) {
        return !has_one_worker(words, &OPTIONS);
    }
    host.variables.get("CTEST_PARALLEL_LEVEL").is_some_and(|level| level != "1")
}

fn direct(test: &Test, host: &HostEnvironment) -> Process {
    let mut process = Process::of(&test.command, host);
    // With `gtest_discover_tests`, the executable is split up already.
    let is_filtered = test.command.iter().any(|word| word.starts_with("--gtest_filter"));
    if !is_filtered && (google_test::RUNNER.recognizes)(&test.command) {
        process.harness = Some(Harness::GoogleTest);
        process.label = Some(test.name.clone());
    } else {
        process.test = Some(test.name.clone());
    }
    if let Some(directory) = test.property("WORKING_DIRECTORY").as_str() {
        directory.clone_into(&mut process.directory);
    }
    let variables = test.property("ENVIRONMENT").as_array().into_iter().flatten();
    for (name, value) in variables.filter_map(|variable| variable.as_str()?.split_once('=')) {
        process.variables.insert(name.to_owned(), value.to_owned());
    }
    process
}

fn through_ctest(test: &Test, words: &[String], host: &HostEnvironment) -> Process {
    let mut pattern = "^".to_owned();
    for letter in test.name.chars() {
        if letter.is_ascii_punctuation() {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern.push('$');
    let mut process = Process { test: Some(test.name.clone()), ..Process::of(words, host) };
    // The last filter wins.
    let options = ["--output-on-failure", "--no-tests=error", "-R", &pattern];
    process.words.extend(options.map(str::to_owned));
    process
}
