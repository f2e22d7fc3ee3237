//! Describes the calm run of `init`: its verdict, and which tests reach which services.

use std::collections::BTreeMap;

use protosim_cluster::calm_run::{CalmRun, Reach, Tests};
use protosim_cluster::config::Config;
use protosim_engine::engine::NodeSet;
use protosim_engine::format::{counted, seconds};
use protosim_engine::run::Verdict;

use super::draft::{DATABASE_PORTS, measured_keys};
use super::needs_docker;

/// How many tests, or files of tests, are named for one set of services.
const NAMES_MAX: usize = 4;

const AFTER_PASS: &str = "
Next:

  protosim sweep --only-faults delay      # to find flaky tests
  protosim sweep                          # with all faults
";

const AFTER_FAILURE: &str = "
The simulation has no internet access and none of your environment variables. To fix protosim.toml:

  protosim run --seed 0 --profile calm --logs -    # shows the output of all programs
  protosim init                                    # tries the file again

If it has the wrong tests, delete it, and say how you run yours: protosim init -- COMMAND
";

/// A suite that passes without its services is probably not the one that the user means.
pub(super) fn verdict(config: &Config, calm: &CalmRun) -> Verdict {
    let verdict = &calm.verdict;
    // The plugin for pytest tells the traffic of tests from that of an import or an exit.
    let has_plugin = config.load.boots_clients;
    let is_offline =
        if has_plugin { calm.network_tests().is_empty() } else { calm.window().is_none() };
    if *verdict == Verdict::Pass && is_offline && !config.servers().is_empty() {
        let reason = "no test reaches a service. Does the command run your integration tests? If \
                      they call a web application in-process, use `protosim test --web-races`";
        return Verdict::Unknown(reason.to_owned());
    }
    verdict.clone()
}

/// Whether the suite reaches servers that call no others, as a web application's databases would.
fn uses_only_databases(calm: &CalmRun) -> bool {
    let Reach { direct, all } = calm.reach();
    direct == all && DATABASE_PORTS.into_iter().any(|port| calm.has_client_on(port))
}

pub(super) fn text(config: &Config, calm: &CalmRun, verdict: &Verdict) -> String {
    let length = seconds(calm.length);
    let mut text = match verdict {
        Verdict::Pass => format!("Without faults, the suite passes in {length} of virtual time.\n"),
        Verdict::Fail(finding) => format!("Without faults, it fails:\n\n{}\n", finding.message),
        Verdict::Unknown(reason) => format!("This file could not be verified: {reason}\n"),
    };
    let Tests { passed, failed, skipped, .. } = calm.tests;
    if passed + skipped > 0 || failed > 1 {
        text += &format!("\n  {passed} passed, {failed} failed, {skipped} skipped\n");
    }
    if calm.window().is_some() {
        text += &reach_table(config, calm);
    }
    let has_races = measured_keys(calm).iter().any(|(key, _)| *key == "races");
    if *verdict == Verdict::Pass && calm.writes_over_http() && !has_races {
        text += "\nWith SQLite or a `dump`, `races = true` can also race these HTTP requests.\n";
    } else if *verdict == Verdict::Pass && !calm.writes_over_http() && uses_only_databases(calm) {
        text += "\nIf the tests call a web application in-process, `races = true` races their requests.\n";
    }
    let first = if let Verdict::Fail(finding) = &calm.verdict { Some(&**finding) } else { None };
    let mut findings = first.into_iter().chain(&calm.further);
    if findings.any(|finding| needs_docker::explains(&finding.message.to_string())) {
        text += &format!("\nThe suite needs Docker itself: {}\n", needs_docker::REMEDY);
    }
    text + if *verdict == Verdict::Pass { AFTER_PASS } else { AFTER_FAILURE }
}

fn reach_table(config: &Config, calm: &CalmRun) -> String {
    let tests = calm.network_tests();
    let mut rows = BTreeMap::<String, Vec<&str>>::new();
    for (test, reach) in &tests {
        rows.entry(services(config, *reach)).or_default().push(test);
    }

    let mut text = "\n".to_owned();
    for (services, tests) in rows {
        text += &format!("  {} -> {services}\n", counted(tests.len() as u64, "test"));
        text += &test_lines(tests);
    }
    let Tests { passed, failed, .. } = calm.tests;
    if tests.is_empty() {
        text += &format!("  the suite -> {}\n", services(config, calm.reach()));
    } else if let others @ 1.. = (passed + failed).saturating_sub(tests.len()) {
        text += &format!("  {} -> no service\n", counted(others as u64, "test"));
    }

    let mut unused = NodeSet::EMPTY;
    for node in NodeSet::first(config.names.servers).difference(calm.reach().all).iter() {
        let container = config.machines[node.index()].container.as_ref();
        if !container.is_some_and(|container| container.is_one_shot) {
            unused.insert(node);
        }
    }
    if !unused.is_empty() {
        text += &format!("  no test reaches {}\n", names(config, unused));
    }
    text
}

/// Names a few tests, or else their files.
fn test_lines(mut tests: Vec<&str>) -> String {
    if tests.len() > NAMES_MAX {
        tests = tests.iter().filter_map(|test| test.split("::").next()).collect();
        tests.dedup();
    }
    if tests.len() > NAMES_MAX {
        tests.truncate(NAMES_MAX);
        tests.push("...");
    }
    tests.iter().map(|name| format!("      {name}\n")).collect()
}

fn services(config: &Config, Reach { direct, all }: Reach) -> String {
    if direct == all {
        return names(config, direct);
    }
    format!("{} -> {}", names(config, direct), names(config, all.difference(direct)))
}

fn names(config: &Config, nodes: NodeSet) -> String {
    Vec::from_iter(nodes.iter().map(|node| config.name(node.number()))).join(", ")
}
