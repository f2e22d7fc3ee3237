//! `cargo nextest run`: nextest builds and lists the tests, and each gets a simulated process.

use std::collections::BTreeMap;
use std::path::Path;

use protosim_cluster::suite::Overlap;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::{Harness, Reporting};
use serde::Deserialize;
use serde_json::Value;

use super::{Runner, cargo, mentions, starts};
use crate::command::build::{self, Built};
use crate::command::parallelism::{has_one_worker, is_configured};
use crate::command::plan::{Plan, Process};
use crate::command::recorder::ALSO_RUN;

pub(super) const RUNNER: Runner =
    Runner { recognizes: |words| starts(words, &["cargo"]) && position(words).is_some(), plan };

/// The options of `run` that `list` rejects. They say how tests run, which the simulator decides.
const RUN_FLAGS: &str = "--fail-fast --ff --no-fail-fast --nff --no-capture --nocapture \
    --hide-progress-bar --no-output-indent --no-input-handler";
const RUN_OPTIONS: &str = "-j --jobs --test-threads --retries --max-fail --no-tests \
    --failure-output --success-output --status-level --final-status-level --show-progress \
    --message-format --message-format-version";

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Listing {
    rust_suites: BTreeMap<String, Executable>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Executable {
    binary_path: String,
    testcases: BTreeMap<String, Value>,
}

/// The index of the word `nextest`, if `run` follows.
fn position(words: &[String]) -> Option<usize> {
    words.windows(2).position(|pair| pair[0] == "nextest" && matches!(&*pair[1], "run" | "r"))
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let mut cargo = cargo::recording(&list_command(words));
    cargo.env(ALSO_RUN, "1");
    let built = build::record(cargo)?;
    let listing: Listing = serde_json::from_str(&built.output)
        .map_err(|error| format!("cannot read the output of `cargo nextest list`: {error}"))?;

    let mut processes = Vec::new();
    for (id, Executable { binary_path, testcases }) in listing.rust_suites {
        for (test, details) in testcases {
            if details["filter-match"]["status"] != "matches" {
                continue;
            }
            let lister = built.processes.iter().find(|process| process.words[0] == binary_path);
            let lister = lister.ok_or("nextest has started its tests through another runner")?;
            let mut process = Process {
                words: vec![binary_path.clone()],
                label: Some(id.clone()),
                harness: Some(Harness::Libtest),
                test: Some(test),
                ..lister.clone()
            };
            if details["ignored"] == true {
                process.words.push("--ignored".to_owned());
            }
            // The ID is random, so a failure would not replay.
            process.variables.remove("NEXTEST_RUN_ID");
            process.variables.insert("NEXTEST_TEST_PHASE".to_owned(), "run".to_owned());
            processes.push(process);
        }
    }
    let plan = Plan::new(Built { processes, output: String::new() }.tests()?, Reporting::Output);
    Ok(plan.with_overlap(Overlap::Processes, is_serial(words, host)))
}

/// Whether nextest keeps at least some tests from running at the same time.
fn is_serial(words: &[String], host: &HostEnvironment) -> bool {
    const SETTINGS: [&str; 3] = ["test-group", "test-threads", "threads-required"];

    let has_settings = |directory: &Path| {
        is_configured(&directory.join(".config").to_string_lossy(), &["nextest.toml"], &SETTINGS)
    };
    has_one_worker(words, &["-j", "--jobs", "--test-threads"])
        || mentions(words, &["--no-capture", "--nocapture", "--config-file"])
        || host.variables.get("NEXTEST_TEST_THREADS").is_some_and(|count| count == "1")
        || Path::new(&host.directory).ancestors().any(has_settings)
}

fn list_command(words: &[String]) -> Vec<String> {
    let (start, rest) = words.split_at(position(words).expect("it was recognized") + 1);
    let mut command = start.to_vec();
    command.extend(["list", "--message-format=json"].map(str::to_owned));
    let is_in = |list: &str, word: &str| list.split(' ').any(|option| option == word);
    let mut rest = rest[1..].iter();
    while let Some(word) = rest.next() {
        let name = word.split('=').next().unwrap_or_default();
        if is_in(RUN_OPTIONS, word) {
            rest.next();
        } else if !is_in(RUN_OPTIONS, name) && !is_in(RUN_FLAGS, word) && !word.starts_with("-j") {
            command.push(word.clone());
        }
    }
    command
}
