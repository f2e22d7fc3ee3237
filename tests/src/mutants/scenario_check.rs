//! Scenario checks: each scenario must fail with the planted bugs that break its rule.

use std::{fmt, fs};

use serde_json::Value;

use super::simulator::text;
use super::{Mutants, Patch, Simulator, workspace};

/// The scenarios, by directory and name, with the planted bugs that must make them fail.
///
/// Lists only bugs that break the rule of the scenario. Other bugs may make it fail as well.
/// Regressions name their bugs themselves, in the field `catches`.
const SCENARIO_MUTANTS: &[(&str, &[&str])] = &[
    ("checkpoint/reports-only-durable-checkpoints", &["T-15"]),
    ("checkpoint/interrupted-checkpoint-keeps-the-previous-one", &["K-11"]),
    ("checkpoint/fetched-checkpoint-replaces-the-state", &["K-03"]),
    ("checkpoint/full-restart-executes-nothing-twice", &["K-06"]),
    ("checkpoint/corrupt-checkpoint-is-fetched", &["K-10"]),
    ("checkpoint/checkpoint-is-read-again-after-an-error", &["S-35"]),
    ("checkpoint/log-waits-for-a-quorum-of-checkpoints", &["K-01"]),
    ("checkpoint/two-corrupt-checkpoints-complete-each-other", &["K-19"]),
    ("membership/accepted-disk-is-learned-from-another-replica", &["G-13"]),
    ("membership/acknowledgement-of-a-lost-disk-is-ignored", &["G-15"]),
    ("membership/new-disk-does-not-vote-yet", &["G-09"]),
    ("membership/new-disk-joins-through-the-log", &["G-14"]),
    ("membership/promise-of-a-lost-disk-is-dropped", &["G-05"]),
    ("membership/removal-needs-a-majority-of-the-old-members", &["G-16", "G-18"]),
    ("membership/removal-waits-for-earlier-operations", &["G-22"]),
    ("membership/removal-names-a-disk", &["G-23"]),
    ("membership/joining-replica-waits-for-the-view-to-start", &["G-24"]),
    ("membership/leaving-replica-does-not-take-over", &["H-05"]),
    ("membership/removed-replicas-are-not-needed", &["G-20", "G-21"]),
    ("membership/accepted-disk-survives-a-power-loss", &["G-25"]),
    ("membership/joining-replica-asks-the-only-member", &["G-26"]),
    ("membership/leaving-replica-still-supplies-data", &["G-26"]),
    ("membership/later-member-supplies-an-old-checkpoint", &["G-27"]),
    ("membership/new-member-has-time-to-reply", &["G-28"]),
    ("membership/removal-needs-members-that-can-store", &["G-29"]),
    ("membership/old-copy-does-not-catch-up-unnoticed", &["G-31"]),
    ("membership/old-copy-of-a-joining-disk-joins-again", &["G-33"]),
    ("membership/first-operation-waits-for-a-quorum", &["G-43"]),
    ("membership/removed-replica-gets-no-turn", &["V-49"]),
    ("normal/commits-in-log-order", &["N-02"]),
    ("normal/primary-without-replies-steps-down", &["P-10"]),
    ("normal/primary-without-acknowledgements-steps-down", &["P-35"]),
    ("normal/primary-with-a-hung-disk-does-not-count-itself", &["P-36"]),
    ("normal/slow-disks-do-not-keep-out-a-new-primary", &["P-37"]),
    ("normal/equally-slow-disks-do-not-change-the-view", &["P-30"]),
    ("normal/hung-disk-is-noticed-without-a-new-request", &["P-33"]),
    ("normal/full-pipeline-queues-requests", &["P-26", "B-01", "B-03"]),
    ("normal/gap-is-repaired-before-execution", &["T-10", "N-11"]),
    ("normal/idle-cluster-keeps-its-view", &["P-24", "P-25"]),
    ("normal/heartbeat-reveals-a-missed-operation", &["P-17", "T-10"]),
    ("normal/lost-acknowledgement-is-repeated", &["N-03"]),
    ("normal/lost-prepare-is-resent", &["P-04", "P-05"]),
    ("normal/executes-only-durable-operations", &["N-13"]),
    ("normal/commits-only-with-quorum", &["N-01", "N-15", "Q-01"]),
    ("normal/primary-with-a-hung-disk-steps-down", &["P-29"]),
    ("recovery/replied-write-survives-power-loss", &["S-01"]),
    ("recovery/reply-to-an-earlier-start-is-ignored", &["R-01", "R-10"]),
    ("recovery/interrupted-superblock-write-is-atomic", &["R-14"]),
    ("recovery/truncation-is-durable-before-overwriting", &["V-47"]),
    ("recovery/truncated-entries-stay-truncated", &["V-28"]),
    ("recovery/restart-continues-after-the-checkpoint", &["K-06"]),
    ("recovery/promise-is-durable-before-it-is-sent", &["S-02"]),
    ("recovery/promise-survives-a-restart", &["N-07", "R-14", "S-23"]),
    ("recovery/restarted-primary-gives-up-its-view", &["R-13"]),
    ("recovery/truncated-log-keeps-the-header-of-its-head", &["T-19"]),
    ("recovery/view-change-continues-after-power-loss", &["P-20", "R-14"]),
    ("sessions/backup-answers-a-client-that-cannot-reach-the-primary", &["C-40"]),
    ("sessions/backup-tells-a-client-that-its-session-is-evicted", &["C-40"]),
    ("sessions/client-finds-the-new-primary", &["P-27", "P-28"]),
    ("sessions/restarted-client-has-a-new-session", &["C-35"]),
    ("sessions/late-reply-is-ignored", &["C-30"]),
    ("sessions/old-primary-does-not-evict-newer-sessions", &["C-37"]),
    ("sessions/old-request-is-not-repeated", &["C-36"]),
    ("sessions/overloaded-primary-refuses-requests", &["O-02"]),
    ("sessions/read-needs-a-later-heartbeat", &["L-13"]),
    ("sessions/reads-need-no-queue", &["L-15"]),
    ("sessions/expired-lease-stays-expired", &["X-31", "X-32"]),
    ("sessions/late-read-does-not-replace-a-newer-one", &["L-16"]),
    ("sessions/client-that-reads-keeps-its-session", &["C-45"]),
    ("sessions/read-without-the-log-needs-a-quorum", &["L-01"]),
    ("sessions/idle-session-is-evicted", &["C-05"]),
    ("sessions/retry-in-the-pipeline-is-not-prepared-twice", &["N-16"]),
    ("sessions/truncated-request-can-be-retried", &["C-02", "C-12"]),
    ("sessions/checkpoint-contains-the-client-table", &["C-06"]),
    ("sessions/retry-gets-the-stored-reply", &["C-01", "C-07", "C-33"]),
    ("sessions/next-request-waits-for-the-execution", &["B-05"]),
    ("sessions/refused-client-finds-another-primary", &["C-48"]),
    ("sessions/waiting-read-survives-a-handover", &["L-17"]),
    ("state-transfer/repair-uses-any-peer", &["P-23"]),
    ("state-transfer/checkpoint-transfer-changes-the-peer", &["T-16"]),
    ("state-transfer/repair-requests-entries-by-checksum", &["T-12"]),
    ("state-transfer/full-log-waits-for-a-checkpoint", &["S-17", "T-15"]),
    ("state-transfer/half-fetched-checkpoint-is-given-up", &["T-25"]),
    ("state-transfer/later-view-does-not-truncate-the-log", &["T-01"]),
    ("state-transfer/long-absent-replica-fetches-a-checkpoint", &["K-03"]),
    ("state-transfer/new-state-belongs-to-one-view", &["T-03"]),
    ("state-transfer/distant-operations-are-fetched-later", &["T-16", "T-10"]),
    ("storage/truncation-survives-power-loss", &["V-28"]),
    ("storage/misdirected-read-is-detected", &["S-26"]),
    ("storage/failed-flush-halts", &["S-15"]),
    ("storage/full-disk-halts", &["S-15"]),
    ("storage/greater-view-is-not-always-newer", &["S-14"]),
    ("storage/header-is-written-after-its-entry", &["S-11"]),
    ("storage/header-reveals-a-lost-write", &["S-18"]),
    ("storage/repeated-power-loss", &["S-11"]),
    ("storage/promise-survives-corrupt-superblock-copies", &["S-25"]),
    ("storage/corrupt-headers-are-rewritten", &["S-24"]),
    ("storage/unused-headers-are-cleared", &["S-31"]),
    ("storage/learned-end-clears-unused-headers", &["S-32"]),
    ("storage/failed-reads-lose-no-entries", &["S-33"]),
    ("storage/unused-sector-may-be-unreadable", &["S-34"]),
    ("storage/corrupt-entry-is-not-truncated", &["S-07"]),
    ("storage/corrupt-entry-gets-no-nack", &["S-09"]),
    ("storage/torn-entry-is-truncated", &["S-08"]),
    ("storage/truncated-corrupt-entry-is-forgotten", &["S-50"]),
    ("storage/unreadable-entries-are-fetched", &["S-07"]),
    ("storage/empty-disk-does-not-vote", &["R-15"]),
    ("storage/failed-write-is-not-acknowledged", &["S-15"]),
    ("storage/misdirected-write-damages-two-entries", &["S-26"]),
    ("view-change/later-view-needs-its-log", &["N-08", "N-17"]),
    ("view-change/log-is-cut-only-at-a-known-header", &["T-19"]),
    ("view-change/log-view-decides", &["V-02"]),
    ("view-change/longer-log-of-an-older-view-loses", &["V-01"]),
    ("view-change/lost-promise-is-resent", &["P-22"]),
    ("view-change/lost-start-view-is-requested", &["P-03"]),
    ("view-change/new-primary-repairs-its-log", &["V-03", "V-10", "V-14", "V-24"]),
    ("view-change/planned-restart-hands-over-the-view", &["H-02"]),
    ("view-change/repaired-entry-counts-again", &["V-48"]),
    ("view-change/view-change-skips-a-crashed-primary", &["P-01", "P-18"]),
    ("view-change/replayed-heartbeat-is-ignored", &["P-13"]),
    ("view-change/single-vote-does-not-change-the-view", &["P-09"]),
    ("view-change/primary-without-replies-votes", &["P-11"]),
    ("view-change/promise-for-an-older-view-is-ignored", &["V-19"]),
    ("view-change/promise-contains-only-durable-entries", &["V-25"]),
    ("view-change/surviving-entry-is-committed-in-the-new-view", &["N-09", "V-16", "V-23"]),
    ("view-change/single-copy-is-not-committed", &["V-13"]),
    ("view-change/planned-restart-skips-a-dead-replica", &["H-06"]),
    ("view-change/fetched-entries-are-compared", &["V-50"]),
];

/// Each scenario, by directory and name, with the ids of the planted bugs that must make it fail.
///
/// # Errors
///
/// When a regression cannot be read.
pub fn scenario_mutants() -> Result<Vec<(String, Vec<String>)>, String> {
    let owned = |(scenario, ids): &(&str, &[&str])| {
        ((*scenario).to_owned(), ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>())
    };
    let mut all: Vec<_> = SCENARIO_MUTANTS.iter().map(owned).collect();
    let regressions = fs::read_dir(workspace().join("scenarios/regressions"));
    for entry in regressions.map_err(|error| error.to_string())? {
        let path = entry.map_err(|error| error.to_string())?.path();
        if path.extension().is_none_or(|extension| extension != "json") {
            continue;
        }
        let file = fs::read(&path).map_err(|error| error.to_string())?;
        let file: Value = serde_json::from_slice(&file).map_err(|error| error.to_string())?;
        let catches = file["catches"].as_array().into_iter().flatten().filter_map(Value::as_str);
        // A planted bug is named as in `N-23 old-acknowledgement-counts`.
        let ids = catches.filter_map(|bug| bug.split(' ').next());
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        all.push((format!("regressions/{name}"), ids.map(str::to_owned).collect()));
    }
    all.retain(|(_, ids)| !ids.is_empty());
    all.sort();
    Ok(all)
}

/// The result of one scenario with one bug.
#[derive(Debug)]
pub struct ScenarioCheck {
    /// The scenario, by directory and name.
    pub scenario: String,
    /// The bug.
    pub patch: Patch,
    /// The violated property; `None` if the scenario passes in spite of the bug.
    pub property: Result<Option<String>, String>,
}

impl ScenarioCheck {
    /// Whether the scenario fails with the bug.
    #[must_use]
    pub const fn is_good(&self) -> bool {
        matches!(self.property, Ok(Some(_)))
    }
}

impl fmt::Display for ScenarioCheck {
    /// A row of a table.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Patch { id, name, .. } = &self.patch;
        write!(formatter, "| {} | {id} {name} | ", self.scenario)?;
        match &self.property {
            Ok(Some(property)) => write!(formatter, "{property} |"),
            Ok(None) => write!(formatter, "PASSES |"),
            Err(error) => write!(formatter, "ERROR: {} |", error.replace('\n', " ")),
        }
    }
}

/// Runs the scenarios that [`scenario_mutants`] lists for `patch`, with its bug and without.
///
/// # Errors
///
/// When a scenario fails without the bug.
pub fn check_scenarios(mutants: &Mutants, patch: &Patch) -> Result<Vec<ScenarioCheck>, String> {
    let mut checks = Vec::new();
    for (scenario, _) in scenario_mutants()?.into_iter().filter(|(_, ids)| ids.contains(&patch.id))
    {
        if let Some(property) = violated(&mutants.clean, &scenario)? {
            return Err(format!("{scenario} violates {property} without any bug"));
        }
        let property = violated(&mutants.with(patch), &scenario);
        checks.push(ScenarioCheck { scenario, patch: patch.clone(), property });
    }
    Ok(checks)
}

/// The property that a scenario violates, if it fails.
fn violated(simulator: &Simulator, scenario: &str) -> Result<Option<String>, String> {
    let file = workspace().join("scenarios").join(scenario).with_extension("json");
    let record = simulator.record(&["replay", &file.display().to_string()])?;
    match record["verdict"].as_str() {
        Some("pass") => Ok(None),
        Some("fail") => Ok(Some(text(&record, "property"))),
        verdict => Err(format!("{scenario} has the verdict {verdict:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passing_scenario_never_looks_like_a_failing_one() {
        let patch = Patch { id: "N-02".into(), name: "arrival".into(), path: workspace() };
        let check = |property| ScenarioCheck {
            scenario: "normal/order".into(),
            patch: patch.clone(),
            property,
        };
        let good = check(Ok(Some("execution-order".into())));
        assert!(good.is_good());
        assert_eq!(good.to_string(), "| normal/order | N-02 arrival | execution-order |");
        for (property, words) in [(Ok(None), "PASSES"), (Err("no\nway".into()), "ERROR: no way")] {
            let bad = check(property);
            assert!(!bad.is_good() && bad.to_string().contains(words), "{bad}");
        }
    }
}
