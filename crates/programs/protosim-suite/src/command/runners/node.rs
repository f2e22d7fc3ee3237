//! Jest, Vitest, Mocha and `node --test`, also through `npx` or a script of `package.json`.
//!
//! Every Node.js process of the command loads the plugin, which recognizes the runner itself. All that
//! precedes the first test, such as npm or a compiler, is simulated only once.

use std::path::Path;

use protosim_cluster::suite::{Overlap, RunnerVersion};
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_harness::cli::print_diagnostic;
use protosim_workloads::suite::{NativeRunner, Reporting};
use serde_json::Value;

use super::{Runner, mentions};
use crate::command::parallelism::{has_one_worker, is_configured};
use crate::command::plan::{GUEST_DIRECTORY, Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes, plan };

/// A test runner from npm.
struct Package {
    /// The name with which the runner's plugin says hello.
    runner: &'static str,
    /// The programs that start the runner. The first is also the name of its package.
    programs: &'static [&'static str],
}

const PACKAGES: [Package; 4] = [
    Package { runner: "borp", programs: &["borp"] },
    Package { runner: "Jest", programs: &["jest", "jest.js"] },
    Package { runner: "Mocha", programs: &["mocha", "mocha.js", "_mocha"] },
    Package { runner: "Vitest", programs: &["vitest", "vitest.mjs"] },
];

/// Linters that scripts run beside the tests. They would often cost more than the whole search.
const LINTERS: [&str; 5] = ["eslint", "jshint", "standard", "tsd", "xo"];

/// The options that select tests by their titles. A command can have only one.
const FILTERS: [&str; 6] = ["-f", "-g", "-t", "--fgrep", "--grep", "--testNamePattern"];

/// Scripts may call each other, even in a circle.
const MAX_DEPTH: usize = 4;

fn recognizes(words: &[String]) -> bool {
    commands(words, 0).iter().any(|words| !runners(words).is_empty())
}

/// The test runners that one command or script names.
fn runners(words: &[String]) -> Vec<RunnerVersion> {
    let mut runners = Vec::new();
    // With its permission model, Node.js could not open the simulator's files.
    if words.iter().any(|word| word.starts_with("--") && word.ends_with("-permission")) {
        return runners;
    }
    if mentions(words, &["node", "nodejs", "tsx"]) && mentions(words, &["--test"]) {
        runners.push(RunnerVersion::named("node --test"));
    }
    for Package { runner, programs } in PACKAGES {
        if mentions(words, programs) {
            let version = installed_version(programs[0]);
            runners.push(RunnerVersion { runner: runner.to_owned(), version });
        }
    }
    runners
}

/// The version of the package that Node.js would load in the current directory.
fn installed_version(package: &str) -> Option<String> {
    let manifest = Path::new("node_modules").join(package).join("package.json");
    let directory = std::env::current_dir().ok()?;
    let text = directory
        .ancestors()
        .find_map(|path| protosim_files::read_text(path.join(&manifest)).ok())?;
    let manifest: Value = serde_json::from_str(&text).ok()?;
    Some(manifest["version"].as_str()?.to_owned())
}

/// A command, and all scripts of `package.json` that it starts.
fn commands(words: &[String], depth: usize) -> Vec<Vec<String>> {
    let mut all = vec![words.to_vec()];
    if depth == MAX_DEPTH || !mentions(words, &["npm", "pnpm", "yarn"]) {
        return all;
    }
    let package = protosim_files::read_text("package.json").unwrap_or_default();
    let package: Value = serde_json::from_str(&package).unwrap_or_default();
    for word in words {
        for name in [format!("pre{word}"), word.clone(), format!("post{word}")] {
            if let Some(script) = package["scripts"][name].as_str().and_then(shlex::split) {
                all.extend(commands(&script, depth + 1));
            }
        }
    }
    all
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let inherited = host.variables.get("NODE_OPTIONS").map_or("", String::as_str);
    let options = format!("--require={GUEST_DIRECTORY}/register.cjs {inherited}");
    let mut process = Process::of(words, host);
    process.variables.insert("NODE_OPTIONS".to_owned(), options.trim_end().to_owned());
    // Its timers would keep npm busy beside the tests, while it waits for the network.
    process.variables.insert("npm_config_update_notifier".to_owned(), "false".to_owned());
    let commands = commands(words, 0);
    process.runners = commands.iter().flat_map(|words| runners(words)).collect();
    let mut linters = LINTERS.to_vec();
    linters.retain(|linter| commands.iter().any(|words| mentions(words, &[linter])));
    if !linters.is_empty() {
        print_diagnostic(&format!("note: linters are not run: {}", linters.join(", ")));
        process.variables.insert("PROTOSIM_NODE_LINTERS".to_owned(), linters.join(" "));
    }
    let native = NativeRunner::Node(with_filter(&commands));
    let is_serial = is_serial(&commands, &process.runners, &host.directory);
    // Mocha sets this only in its own workers, which the plugin turns off.
    if !is_serial && process.runners[0].runner == "Mocha" {
        process.variables.insert("MOCHA_WORKER_ID".to_owned(), "0".to_owned());
    }
    let plan = Plan::new(vec![process], Reporting::Plugin).with_overlap(Overlap::Files, is_serial);
    Ok(plan.with_plugin(protosim_plugins::NODE).with_native(native))
}

/// Whether the test files of these `commands` may run one after the other.
fn is_serial(commands: &[Vec<String>], runners: &[RunnerVersion], directory: &str) -> bool {
    const WORKER_OPTIONS: [&str; 6] =
        ["--test-concurrency", "--concurrency", "-c", "--maxWorkers", "--max-workers", "-w"];
    const CONFIGURATIONS: [&str; 4] = ["package.json", "jest.config", "vite.config", "vitest."];
    // A global setup would run twice, once for each of two tests.
    const SETTINGS: [&str; 9] = [
        "runInBand",
        "maxWorkers",
        "maxThreads",
        "maxForks",
        "singleThread",
        "singleFork",
        "ileParallelism",
        "file-parallelism",
        "globalSetup",
    ];

    // The tests of two runners never overlap, and Mocha has no workers by default.
    let [only] = runners else { return true };
    let words = &commands.concat();
    // The second process would repeat the other work of a script, such as a cleanup.
    let has_other_work =
        commands.len() > 2 || words.iter().any(|word| word.contains([';', '&', '|']));
    only.runner == "Mocha" && !has_workers_of_mocha(words, directory)
        || has_other_work
        || words.iter().any(|word| word.starts_with("--config"))
        || has_one_worker(words, &WORKER_OPTIONS)
        || mentions(words, &["-c", "-i", "--detectOpenHandles", "--test-isolation=none"])
        || words.iter().any(|word| SETTINGS.iter().any(|setting| word.contains(setting)))
        || is_configured(directory, &CONFIGURATIONS, &SETTINGS)
}

/// Whether Mocha would run its files in parallel. A module that it requires may have a global setup.
fn has_workers_of_mocha(words: &[String], directory: &str) -> bool {
    mentions(words, &["--parallel", "-p"])
        && !has_one_worker(words, &["--jobs", "-j"])
        && !words.iter().any(|word| word == "-r" || word.starts_with("--require"))
        && !is_configured(directory, &[".mocharc"], &["jobs", "require"])
        && !is_configured(directory, &["package.json"], &[r#""mocha": {"#])
}

/// The first of the `commands` with the option that selects tests, if that would reach the runner.
fn with_filter(commands: &[Vec<String>]) -> Option<Vec<String>> {
    let mut words = commands[0].clone();
    let runner = match commands {
        [direct] => direct,
        [_, script] if !mentions(script, &["&&", "||", ";", "|"]) => script,
        _ => return None,
    };
    let is_filter = |word: &String| FILTERS.contains(&word.split('=').next().unwrap_or_default());
    if commands.iter().flatten().any(is_filter) {
        return None;
    }
    if mentions(&words, &["npm"]) && !mentions(&words, &["--"]) {
        words.push("--".to_owned());
    }
    if mentions(runner, &["jest", "vitest"]) {
        words.push("-t".to_owned());
    } else if mentions(runner, &["mocha", "_mocha"]) {
        words.push("--grep".to_owned());
    } else {
        return None;
    }
    Some(words)
}
