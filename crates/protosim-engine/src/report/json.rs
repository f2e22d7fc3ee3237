//! Records for programs: one JSON object a line, each with a format version and a kind.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;

use super::summary::{Regressions, Summary};
use super::text::{FailureContext, commands};
use crate::engine::random::Seed;
use crate::explain::Cause;
use crate::explain::decision::Decision;
use crate::faults::Fault;
use crate::format::signature;
use crate::run::{Finding, Outcome, Verdict};
use crate::system::System;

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
    /// The properties that did not apply.
    caveats: Vec<String>,
    /// How many steps did nothing, for each reason.
    skipped: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    property: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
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

/// A run that lacks one fault of the failing run, and passes.
#[derive(Clone, Debug, Serialize, JsonSchema)]
struct PassingRecord {
    /// The argument of `replay --without`.
    without: String,
    /// That fault, as in `causes`.
    fault: String,
    /// Its first events that a cluster which waits forever never reaches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    instead: Vec<String>,
}

impl Explained {
    /// What led to a failure, and the commands that help next.
    #[must_use]
    pub fn of(system: &System, outcome: &Outcome, context: &FailureContext) -> Self {
        let explanation = &context.explanation;
        Self {
            causes: explanation.sentences(),
            passing: explanation.passing.as_ref().map(|passing| PassingRecord {
                without: passing.part.clone(),
                fault: passing.without.sentence(),
                instead: passing.instead.iter().map(Cause::sentence).collect(),
            }),
            decision: explanation.decision.clone(),
            commands: commands(system, outcome, context).into_iter().collect(),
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
}

/// A failing seed of a sweep.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FailureRecord {
    seed: u64,
    property: &'static str,
    signature: String,
    /// The flags with which `run --seed` repeats it.
    flags: String,
}

/// All failures of a sweep that have one signature.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FindingRecord {
    /// Sixteen hexadecimal digits that are equal for failures of one group.
    pub signature: String,
    /// The violated property.
    pub property: &'static str,
    /// The number of failing seeds.
    pub seeds: u64,
    /// Both sides of the contradiction, in the shrunk scenario or else in the shortest run.
    pub message: String,
    /// The text in the list of known failures, if it is there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known: Option<String>,
    /// The shrunk scenario, from the directory of the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<String>,
    /// The explanation of that scenario, or else of the shortest run. Known failures have none.
    #[serde(flatten)]
    pub explained: Option<Explained>,
}

impl FailureRecord {
    /// The record of a failed run; `None` if it did not fail.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Option<Self> {
        outcome.finding().map(|finding| Self::new(outcome.seed, finding, ""))
    }

    fn new(seed: Seed, finding: &Finding, flags: &str) -> Self {
        Self {
            seed: seed.number(),
            property: finding.property,
            signature: signature(finding.signature()),
            flags: flags.trim_start().to_owned(),
        }
    }
}

/// The result of a sweep.
#[derive(Debug, Serialize, JsonSchema)]
pub struct SweepRecord {
    format: u32,
    #[schemars(extend("enum" = ["sweep", "merge"]))]
    kind: &'static str,
    seeds: u64,
    passed: u64,
    /// The passed seeds in which a property did not apply.
    with_caveats: u64,
    /// How many seeds passed with each caveat.
    caveats: BTreeMap<String, u64>,
    /// How many steps of passed seeds did nothing, for each reason.
    skipped: BTreeMap<String, u64>,
    failed: u64,
    unknown: u64,
    exit_code: u8,
    wall_ns: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_ns: Option<u64>,
    events: u64,
    messages: u64,
    requests: u64,
    view_changes: u64,
    seeds_of_three: u64,
    /// The sum of the trace hashes of all runs.
    trace_hash: String,
    /// The shortest failures of each signature.
    failures: Vec<FailureRecord>,
    /// The failures, grouped by signature.
    findings: Vec<FindingRecord>,
    regressions: u64,
    regressions_unmet: Vec<String>,
    /// Those of them that need another seed than their own, each with the value for `replay --seed`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    regression_seeds: BTreeMap<String, u64>,
    /// Regressions of programs that passed although a fault did not strike.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    regressions_stale: Vec<String>,
    interrupted: bool,
    /// Seeds that were planned and not run.
    missing: Vec<String>,
    faults: BTreeMap<&'static str, u64>,
    coverage: BTreeMap<&'static str, u64>,
}

/// A line of `events.ndjson`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct EventRecord {
    format: u32,
    #[schemars(extend("enum" = ["begun", "progress", "unknown", "failure", "regression"]))]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    property: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    done: Option<u64>,
}

impl EventRecord {
    const fn new(kind: &'static str) -> Self {
        Self {
            format: FORMAT,
            kind,
            seed: None,
            property: None,
            signature: None,
            message: None,
            done: None,
        }
    }

    /// A command began.
    #[must_use]
    pub fn begun(words: String) -> Self {
        Self { message: Some(words), ..Self::new("begun") }
    }

    /// The number of seeds that are done.
    #[must_use]
    pub const fn progress(done: u64) -> Self {
        let mut record = Self::new("progress");
        record.done = Some(done);
        record
    }

    /// A seed failed or has no verdict. `None` if it passed.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Option<Self> {
        let seed = Some(outcome.seed.number());
        match &outcome.verdict {
            Verdict::Pass => None,
            Verdict::Unknown(what) => {
                Some(Self { seed, message: Some(what.clone()), ..Self::new("unknown") })
            }
            Verdict::Fail(finding) => Some(Self {
                seed,
                property: Some(finding.property),
                signature: Some(signature(finding.signature())),
                message: Some(finding.message.clone()),
                ..Self::new("failure")
            }),
        }
    }

    /// A regression has another result than expected.
    #[must_use]
    pub fn regression(words: String) -> Self {
        Self { message: Some(words), ..Self::new("regression") }
    }
}

/// The exit code of a run's verdict.
#[must_use]
pub const fn exit_code_of_run(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Pass => 0,
        Verdict::Fail(finding) => finding.kind.exit_code(),
        Verdict::Unknown(_) => 20,
    }
}

/// The exit code of a sweep: the most severe one of all seeds. Known signatures do not count.
#[must_use]
pub fn exit_code_of_sweep(summary: &Summary, known: &BTreeSet<u64>) -> u8 {
    match summary.worst(known) {
        Some(finding) => finding.kind.exit_code(),
        None if summary.unknown > 0 => 20,
        None => 0,
    }
}

/// The more severe of two exit codes.
#[must_use]
pub fn worse(one: u8, other: u8) -> u8 {
    const ORDER: [u8; 8] = [1, 14, 10, 11, 13, 12, 15, 20];
    let rank = |code| ORDER.iter().position(|other| *other == code).unwrap_or(ORDER.len());
    if rank(other) < rank(one) { other } else { one }
}

impl RunRecord {
    /// The record of `outcome`, which took `wall_ns` and whose scenario was written to a file of
    /// this name, if it was.
    #[must_use]
    pub fn of(outcome: &Outcome, wall_ns: u64, scenario: Option<String>) -> Self {
        let finding = outcome.finding();
        let (verdict, reason) = match &outcome.verdict {
            Verdict::Pass => ("pass", None),
            Verdict::Fail(finding) => ("fail", Some(finding.message.clone())),
            Verdict::Unknown(what) => ("unknown", Some(what.clone())),
        };
        Self {
            format: FORMAT,
            kind: "run",
            seed: outcome.seed.number(),
            verdict,
            exit_code: exit_code_of_run(&outcome.verdict),
            trace_hash: format!("{:032x}", outcome.trace_hash),
            events: outcome.counters.events,
            messages: outcome.counters.sent,
            requests: outcome.requests,
            caveats: outcome.caveats().collect(),
            skipped: outcome.skipped(),
            virtual_ns: outcome.virtual_time.as_ns(),
            wall_ns,
            property: finding.map(|finding| finding.property),
            signature: finding.map(|finding| signature(finding.signature())),
            message: reason,
            scenario,
            explained: Explained::default(),
            replay: None,
        }
    }

    /// The same, with what led to a failure, and the commands that help next.
    #[must_use]
    pub fn explained(self, explained: Explained) -> Self {
        Self { explained, ..self }
    }

    /// The same, of a replay that exits with `exit_code`.
    #[must_use]
    pub fn of_replay(self, fields: ReplayFields, exit_code: u8) -> Self {
        Self { kind: "replay", exit_code, replay: Some(fields), ..self }
    }
}

/// The fields of a sweep's record besides its summary.
#[derive(Debug, Default)]
pub struct Ending<'a> {
    /// How long it took.
    pub wall_ns: u64,
    /// CPU time of the process in nanoseconds, if the system reports it.
    pub cpu_ns: Option<u64>,
    /// The code with which the command exits: 0 if everything passed.
    pub exit_code: u8,
    /// The results of the regressions, if there are any.
    pub regressions: Option<&'a Regressions>,
    /// Whether it was ended before its time.
    pub is_interrupted: bool,
    /// The planned seeds that were not run.
    pub missing: Vec<String>,
    /// The failures, by signature.
    pub findings: Vec<FindingRecord>,
}

impl SweepRecord {
    /// The record of a command that ends with a summary: `sweep` or `merge`.
    #[must_use]
    pub fn of(kind: &'static str, summary: &Summary, ending: Ending<'_>) -> Self {
        let unmet = |regressions: &Regressions| {
            regressions.unmet.iter().map(|unmet| unmet.path.clone()).collect()
        };
        let kept = summary.failures.values().flatten();
        let failures =
            kept.map(|failure| FailureRecord::new(failure.seed, &failure.finding, &failure.flags));
        let record = Self {
            format: FORMAT,
            kind,
            seeds: summary.seeds,
            passed: summary.passed,
            with_caveats: summary.with_caveats,
            caveats: summary.caveats.clone(),
            skipped: summary.skipped.clone(),
            failed: summary.failed,
            unknown: summary.unknown,
            exit_code: ending.exit_code,
            wall_ns: ending.wall_ns,
            cpu_ns: ending.cpu_ns,
            events: summary.events,
            messages: summary.messages,
            requests: summary.requests,
            view_changes: summary.view_changes,
            seeds_of_three: summary.seeds_of_three,
            trace_hash: format!("{:032x}", summary.trace_hash),
            failures: Vec::new(),
            findings: ending.findings,
            regressions: ending.regressions.map_or(0, |regressions| regressions.replayed),
            regressions_unmet: ending.regressions.map(unmet).unwrap_or_default(),
            regression_seeds: (ending.regressions.iter().flat_map(|it| &it.unmet))
                .filter_map(|unmet| Some((unmet.path.clone(), unmet.seed?.number())))
                .collect(),
            regressions_stale: ending.regressions.map(|it| it.stale.clone()).unwrap_or_default(),
            interrupted: ending.is_interrupted,
            missing: ending.missing,
            faults: Fault::NAMES.into_iter().zip(summary.faults.0).collect(),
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
