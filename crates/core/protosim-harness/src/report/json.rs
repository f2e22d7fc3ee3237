//! Records for programs: one JSON object a line, each with a format version and a kind.
//!
//! Commands print these as their JSON output. The doc comments of the fields also become the
//! descriptions in the JSON Schema of the records.

use std::collections::BTreeMap;

use protosim_engine::engine::random::Seed;
use protosim_engine::faults::Fault;
use protosim_engine::format::signature;
use protosim_engine::run::{Costs, Description, Effects, Excuse, Finding, Outcome, Verdict};
use protosim_engine::scenario::{Overrides, Scenario};
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use super::additions::Fields;
use super::costs::CostsRecord;
use super::message::MessageRecord;
use super::searched::Searched;
use super::summary::Summary;
use super::sweep_context::SweepContext;
use super::text::FailureContext;
use crate::explain::Cause;
use crate::explain::decision::Decision;
use crate::search::guided::Growth;

/// The version of the records. Fields are added within a version, never changed.
pub const FORMAT: u32 = 1;

/// The result of one run.
#[derive(Debug, Serialize, JsonSchema)]
pub struct RunRecord {
    format: u32,
    #[schemars(extend("enum" = ["run", "replay"]))]
    kind: &'static str,
    seed: u64,
    #[schemars(extend("enum" = ["pass", "fail", "unknown"]))]
    verdict: &'static str,
    exit_code: u8,
    trace_hash: String,
    events: u64,
    messages: u64,
    requests: u64,
    virtual_ns: u64,
    wall_ns: u64,
    /// Only with `--verbose`.
    #[serde(skip_serializing_if = "Option::is_none")]
    costs: Option<CostsRecord>,
    /// The properties that did not apply.
    caveats: Vec<String>,
    /// The events that the test allows, although they often are a sign of a bug.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    excused: Vec<Excuse>,
    /// How many faults were due, but not permitted.
    withheld: u64,
    /// How many other steps did nothing, for each reason.
    skipped: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    property: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(flatten)]
    description: Option<Description>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario: Option<String>,
    #[serde(flatten)]
    explained: Explained,
    #[serde(flatten)]
    replay: Option<ReplayFields>,
}

/// The explanation of a failure in a record.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct Explained {
    /// The other properties that the run violated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    further: Vec<FurtherRecord>,
    /// The events that led to a failure, oldest first, and the violation.
    causes: Vec<String>,
    /// The most similar run that passes.
    #[serde(skip_serializing_if = "Option::is_none")]
    passing: Option<PassingRecord>,
    /// When the failure became inevitable.
    #[serde(skip_serializing_if = "Option::is_none")]
    decision: Option<Decision>,
    /// The commands that help next, by their purpose.
    commands: BTreeMap<&'static str, String>,
}

/// A violated property beside the one in the verdict.
#[derive(Clone, Debug, Serialize, JsonSchema)]
struct FurtherRecord {
    property: &'static str,
    signature: String,
    #[serde(flatten)]
    message: MessageRecord,
}

/// A run that lacks one fault of the failing run, and passes.
#[derive(Clone, Debug, Serialize, JsonSchema)]
struct PassingRecord {
    /// The argument of `replay --without`.
    without: String,
    /// The fault that the passing run lacks, written as in `causes`.
    fault: String,
    /// The passing run's first events that a cluster which waits forever never reaches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    instead: Vec<String>,
}

impl Explained {
    /// What led to a failure, and the commands that help next.
    #[must_use]
    pub fn of(system: &System, outcome: &Outcome, context: &FailureContext) -> Self {
        let explanation = &context.explanation;
        let further = outcome.further.iter().map(|finding| FurtherRecord {
            property: finding.property,
            signature: signature(finding.signature()),
            message: MessageRecord::of(system, finding, outcome.replicas),
        });
        Self {
            further: further.collect(),
            causes: explanation.sentences(),
            passing: explanation.passing.as_ref().map(|passing| PassingRecord {
                without: passing.part.clone(),
                fault: passing.without.sentence(),
                instead: passing.instead.iter().map(Cause::sentence).collect(),
            }),
            decision: explanation.decision.clone(),
            commands: context.commands().collect(),
        }
    }
}

/// The further fields of a replay.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct ReplayFields {
    /// Whether the run has the expected result.
    pub expected: bool,
    /// Whether the run equals its recording, event for event. `None` without a recording.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exact: Option<bool>,
    /// The number of the first event that differs from the recorded one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged_at_event: Option<u64>,
    /// The time of that event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged_at_ns: Option<u64>,
    /// The text of that event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged_at: Option<String>,
    /// The program that failed, if this one passes but was started in another way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_with: Option<String>,
    /// The files and settings that have changed since the failure was saved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<String>,
}

/// A failing seed of a sweep.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FailureRecord {
    seed: u64,
    property: &'static str,
    signature: String,
    /// What distinguishes the failure's signature from others of that property.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    place: String,
    /// The flags with which `run --seed` repeats the failure, unless it is a branch.
    flags: String,
    /// Whether the run is a branch of the seed, which only the scenario in its directory repeats.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    branch: bool,
}

/// All failures of a sweep that have one signature.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FindingRecord {
    /// Sixteen hexadecimal digits that are equal for failures of one group.
    pub signature: String,
    /// Other signatures that probably have the same cause. `--known` needs them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also: Vec<String>,
    /// The violated property.
    pub property: &'static str,
    /// The number of failing seeds.
    pub seeds: u64,
    /// Both sides of the contradiction, in the shrunk scenario or else in the shortest run.
    #[serde(flatten)]
    pub message: MessageRecord,
    /// The text in the list of known failures, if it is there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known: Option<String>,
    /// The fields that the command adds.
    #[serde(flatten)]
    #[schemars(skip)]
    pub additions: Fields,
    /// Whether the finding is only a warning, because `--fail-on` leaves out its class.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "is_some")]
    #[schemars(with = "bool")]
    pub warning: Option<String>,
    /// The shrunk scenario, from the directory of the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<String>,
    /// The explanation of that scenario, or else of the shortest run. Known failures have none.
    #[serde(flatten)]
    pub explained: Option<Explained>,
    /// The human-readable report of the failure.
    #[serde(skip)]
    pub report: Option<String>,
    /// The run that the report shows.
    #[serde(skip)]
    pub run: Option<(Scenario, Outcome)>,
}

impl FindingRecord {
    /// Why it does not fail the command, if it does not.
    #[must_use]
    pub fn excuse(&self) -> Option<String> {
        if let Some(reason) = &self.known {
            return Some(format!("known failure: {reason}"));
        }
        self.warning.clone()
    }
}

#[expect(clippy::ref_option, reason = "the signature that serde calls")]
fn is_some<S: Serializer>(reason: &Option<String>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(reason.is_some())
}

impl FailureRecord {
    /// The record of a finding of `seed`, which was drawn with these overrides.
    #[must_use]
    pub fn new(seed: Seed, finding: &Finding, overrides: &Overrides) -> Self {
        Self {
            seed: seed.number(),
            property: finding.property,
            signature: signature(finding.signature()),
            place: finding.place.clone(),
            flags: overrides.flags().trim_start().to_owned(),
            branch: false,
        }
    }
}

/// The result of a sweep.
#[derive(Debug, Serialize, JsonSchema)]
pub struct SweepRecord {
    format: u32,
    #[schemars(extend("enum" = ["sweep", "merge"]))]
    kind: &'static str,
    /// The verdict, and what it covers.
    searched: Searched,
    /// The number of runs, including the branches.
    seeds: u64,
    /// The runs of a guided search that have branched off from earlier ones.
    branches: u64,
    /// For each guided search: the milliseconds since its start, and the number of abstract states
    /// that it had seen by then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    states: Vec<Growth>,
    passed: u64,
    /// The passed seeds in which a property did not apply.
    with_caveats: u64,
    /// How many seeds passed with each caveat.
    caveats: BTreeMap<String, u64>,
    /// How many faults of passed seeds were due, but not permitted.
    withheld: u64,
    /// How many other steps of passed seeds did nothing, for each reason.
    skipped: BTreeMap<String, u64>,
    failed: u64,
    unknown: u64,
    exit_code: u8,
    wall_ns: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_ns: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    costs: Option<CostsRecord>,
    events: u64,
    messages: u64,
    requests: u64,
    view_changes: u64,
    /// The sum of the trace hashes of all runs.
    trace_hash: String,
    /// The shortest failures of each signature.
    failures: Vec<FailureRecord>,
    /// The failures, grouped by signature.
    findings: Vec<FindingRecord>,
    regressions: u64,
    regressions_unmet: Vec<String>,
    /// The unmet regressions that fail only with a seed other than their own, each with the value
    /// for `replay --seed`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    regression_seeds: BTreeMap<String, u64>,
    /// Regressions that passed although a fault did not strike.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    regressions_stale: Vec<String>,
    interrupted: bool,
    /// The first seed that the duration or Ctrl-C has ended. It is not counted, and `--resume` starts
    /// with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unfinished: Option<u64>,
    /// The change of the host's files that has stopped the sweep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    host_change: Option<String>,
    /// Seeds that were planned and not run.
    missing: Vec<String>,
    faults: BTreeMap<&'static str, u64>,
    /// What the injected faults have hit, if real programs have run.
    #[serde(default, skip_serializing_if = "Effects::is_empty")]
    effects: Effects,
    /// The fields that the command adds.
    #[serde(flatten)]
    #[schemars(skip)]
    additions: Fields,
    coverage: BTreeMap<&'static str, u64>,
}

/// The more severe of two exit codes.
#[must_use]
pub fn worse(one: u8, other: u8) -> u8 {
    // From the most severe: a failure of the simulator, nondeterminism, safety, linearizability, a
    // panic, no progress, a missed mutation, performance, no verdict. Success ranks last.
    const ORDER: [u8; 9] = [1, 14, 10, 11, 13, 12, 15, 16, 20];
    let rank = |code| ORDER.iter().position(|other| *other == code).unwrap_or(ORDER.len());
    if rank(other) < rank(one) { other } else { one }
}

impl RunRecord {
    /// The record of `outcome`, which took `wall_ns`. `scenario` is its file, if it has one.
    #[must_use]
    pub fn of(
        system: &System,
        outcome: &Outcome,
        wall_ns: u64,
        scenario: Option<String>,
        explained: Explained,
    ) -> Self {
        let finding = outcome.finding();
        let description =
            finding.map(|finding| system.readable(&finding.message, outcome.replicas));
        let reason = match &outcome.verdict {
            Verdict::Pass => None,
            Verdict::Fail(_) => description.as_ref().map(Description::to_string),
            Verdict::Unknown(what) => Some(what.clone()),
        };
        Self {
            format: FORMAT,
            kind: "run",
            seed: outcome.seed.number(),
            verdict: outcome.verdict.name(),
            exit_code: outcome.verdict.exit_code(),
            trace_hash: format!("{:032x}", outcome.trace_hash),
            events: outcome.counters.events,
            messages: outcome.counters.sent,
            requests: outcome.requests,
            caveats: outcome.caveats().collect(),
            excused: outcome
                .programs
                .iter()
                .flat_map(|run| run.reservations.excused.clone())
                .collect(),
            withheld: outcome.withheld(),
            skipped: outcome.skipped(),
            virtual_ns: outcome.virtual_time.as_ns(),
            wall_ns,
            costs: None,
            property: finding.map(|finding| finding.property),
            signature: finding.map(|finding| signature(finding.signature())),
            message: reason,
            description,
            scenario,
            explained,
            replay: None,
        }
    }

    /// Adds the costs of the command to the record.
    #[must_use]
    pub fn with_costs(self, costs: &Costs) -> Self {
        Self { costs: CostsRecord::of(costs, &Summary::default()), ..self }
    }

    /// Turns this record into the record of a replay that exits with `exit_code`.
    #[must_use]
    pub fn of_replay(self, fields: ReplayFields, exit_code: u8) -> Self {
        Self { kind: "replay", exit_code, replay: Some(fields), ..self }
    }
}

impl SweepRecord {
    /// The record of a command that ends with a summary: `sweep` or `merge`.
    #[must_use]
    pub fn of(
        kind: &'static str,
        summary: &Summary,
        context: &SweepContext,
        findings: Vec<FindingRecord>,
    ) -> Self {
        let regressions = context.regressions.clone().unwrap_or_default();
        let unmet = regressions.unmet.iter();
        let kept = summary.failures.values().flatten();
        let failures = kept.map(|kept| FailureRecord {
            branch: kept.is_branch,
            ..FailureRecord::new(kept.seed, &kept.finding, &kept.overrides)
        });
        let record = Self {
            format: FORMAT,
            kind,
            searched: context.searched(summary),
            seeds: summary.seeds,
            branches: summary.branches,
            states: context.growth.clone(),
            passed: summary.passed,
            with_caveats: summary.with_caveats,
            caveats: summary.caveats.clone(),
            withheld: summary.withheld,
            skipped: summary.skipped.clone(),
            failed: summary.failed,
            unknown: summary.unknown,
            exit_code: context.exit_code(summary),
            wall_ns: context.wall_ns,
            cpu_ns: context.cpu_ns,
            costs: CostsRecord::of(&context.costs, summary),
            events: summary.events,
            messages: summary.messages,
            requests: summary.requests,
            view_changes: summary.view_changes,
            trace_hash: format!("{:032x}", summary.trace_hash),
            failures: Vec::new(),
            findings,
            regressions: regressions.replayed,
            regressions_unmet: unmet.clone().map(|unmet| unmet.path.clone()).collect(),
            regression_seeds: unmet
                .filter_map(|unmet| Some((unmet.path.clone(), unmet.seed?.number())))
                .collect(),
            regressions_stale: regressions.stale,
            interrupted: context.is_interrupted,
            unfinished: context.unfinished.map(|(seed, _)| seed.number()),
            host_change: context.host_change.clone(),
            missing: context.missing.clone(),
            faults: Fault::NAMES.into_iter().zip(summary.faults.0).collect(),
            effects: summary.effects.clone(),
            additions: context.additions.fields.clone(),
            coverage: summary.coverage.iter().collect(),
        };
        record.with_failures(failures)
    }

    /// Lists `failures` by seed, instead of the few of each signature that a summary keeps.
    #[must_use]
    pub fn with_failures(mut self, failures: impl IntoIterator<Item = FailureRecord>) -> Self {
        self.failures = failures.into_iter().collect();
        self.failures.sort_by_key(|failure| failure.seed);
        self
    }
}
