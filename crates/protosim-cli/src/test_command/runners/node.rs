//! Jest, Vitest, Mocha and `node --test`, also through `npx` or a script of `package.json`.
//!
//! Every Node.js process of the command loads the plugin, which recognizes the runner itself. All that
//! precedes the first test, such as npm or a linter, is simulated only once.

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::Reporting;
use serde_json::Value;

use super::{Runner, mentions};
use crate::test_command::plan::{GUEST_DIRECTORY, Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| runs_tests(words, 0), plan };

const PLUGIN: [(&str, &str); 8] = [
    ("jest.cjs", include_str!("../../../plugins/node/jest.cjs")),
    ("mocha.cjs", include_str!("../../../plugins/node/mocha.cjs")),
    ("node_test.cjs", include_str!("../../../plugins/node/node_test.cjs")),
    ("patch.cjs", include_str!("../../../plugins/node/patch.cjs")),
    ("register.cjs", include_str!("../../../plugins/node/register.cjs")),
    ("reporter.cjs", include_str!("../../../plugins/node/reporter.cjs")),
    ("uses.cjs", include_str!("../../../plugins/node/uses.cjs")),
    ("vitest.cjs", include_str!("../../../plugins/node/vitest.cjs")),
];

const PROGRAMS: [&str; 7] =
    ["_mocha", "jest", "jest.js", "mocha", "mocha.js", "vitest", "vitest.mjs"];

/// Scripts may call each other, even in a circle.
const MAX_DEPTH: usize = 4;

fn runs_tests(words: &[String], depth: usize) -> bool {
    let is_built_in = mentions(words, &["node", "nodejs", "tsx"]) && mentions(words, &["--test"]);
    // With its permission model, Node.js could not open the simulator's files.
    if words.iter().any(|word| word.starts_with("--") && word.ends_with("-permission")) {
        return false;
    }
    if is_built_in || mentions(words, &PROGRAMS) {
        return true;
    }
    if depth == MAX_DEPTH || !mentions(words, &["npm", "pnpm", "yarn"]) {
        return false;
    }
    let package = std::fs::read("package.json").unwrap_or_default();
    let package: Value = serde_json::from_slice(&package).unwrap_or_default();
    let scripts = words.iter().filter_map(|word| package["scripts"][word].as_str());
    scripts.filter_map(shlex::split).any(|script| runs_tests(&script, depth + 1))
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let inherited = host.variables.get("NODE_OPTIONS").map_or("", String::as_str);
    let options = format!("--require={GUEST_DIRECTORY}/register.cjs {inherited}");
    let mut process = Process::of(words, host);
    process.variables.insert("NODE_OPTIONS".to_owned(), options.trim_end().to_owned());
    // Its timers would keep npm busy beside the tests, while it waits for the network.
    process.variables.insert("npm_config_update_notifier".to_owned(), "false".to_owned());
    Ok(Plan::new(vec![process], Reporting::Plugin).with_plugin(&PLUGIN))
}
