//! The page of a sweep: its failures, its coverage and its speed.

use serde::Serialize;

use crate::engine::Seed;
use crate::faults::Fault;
use crate::format::signature;
use crate::report::summary::{Failure, Regressions, Summary};
use crate::report::text::SweepContext;
use crate::system::System;

/// The data of the page. Seeds are texts, because JavaScript rounds numbers above 2^53.
#[derive(Serialize)]
struct Page<'a> {
    kind: &'static str,
    verdict: &'static str,
    subject: &'static str,
    wall_ns: u64,
    jobs: usize,
    interrupted: bool,
    seeds: u64,
    passed: u64,
    failed: u64,
    /// Seed, the budget that ran out, and the command that runs the seed again.
    unknown: Vec<(String, &'a str, String)>,
    unknown_count: u64,
    events: u64,
    messages: u64,
    requests: u64,
    view_changes: u64,
    virtual_s: u64,
    regressions: Option<String>,
    /// What the sweep is worth, if no seed failed.
    confidence: Option<String>,
    /// The rarest marks, and the number of seeds that reached them.
    rarest: Vec<(&'a str, u64)>,
    groups: Vec<Group>,
    faults: Vec<(&'static str, u64)>,
    coverage: Vec<(&'static str, u64)>,
    /// Seed, wall time, and the command that runs the seed again.
    slowest: Vec<(String, u64, String)>,
    /// How many seeds took at least 2^n µs, and less than twice that.
    durations: &'a [u64],
}

/// The failures with one signature.
#[derive(Serialize)]
struct Group {
    property: &'static str,
    signature: String,
    count: u64,
    message: String,
    /// The shortest runs: seed, events, and the path of the report.
    seeds: Vec<(String, u64, String)>,
}

/// The page of a sweep. Its file belongs in the directory of the sweep.
///
/// `flags` returns the flags with which `run --seed` repeats a seed, each after a space. `link`
/// returns the relative URL of a failure's report.
#[must_use]
pub fn sweep(
    system: &System,
    summary: &Summary,
    context: &SweepContext,
    flags: &dyn Fn(Seed) -> String,
    link: fn(&Failure) -> String,
) -> String {
    let mut groups: Vec<Group> = summary
        .failures
        .iter()
        .map(|(group, kept)| group_of(system, summary.failures_by_signature[group], kept, link))
        .collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.count));
    let number = |seed: Seed| seed.number().to_string();
    let command =
        |seed| format!("{} run --seed {}{}", system.names().command, number(seed), flags(seed));
    let unknown = summary
        .unknowns
        .iter()
        .map(|(seed, budget)| (number(*seed), budget.as_str(), command(*seed)));
    let slowest = summary.slowest.iter().map(|(ns, seed)| (number(*seed), *ns, command(*seed)));
    let page = Page {
        kind: "sweep",
        verdict: context.verdict(summary),
        subject: system.names().name,
        wall_ns: context.wall_ns,
        jobs: context.jobs,
        interrupted: context.is_interrupted,
        seeds: summary.seeds,
        passed: summary.passed,
        failed: summary.failed,
        unknown: unknown.collect(),
        unknown_count: summary.unknown,
        events: summary.events,
        messages: summary.messages,
        requests: summary.requests,
        view_changes: summary.view_changes,
        virtual_s: u64::try_from(summary.virtual_ns / 1_000_000_000).unwrap_or(u64::MAX),
        regressions: context.regressions.as_ref().map(Regressions::text),
        confidence: summary.confidence(),
        rarest: summary.rarest(8),
        groups,
        faults: Fault::NAMES.into_iter().zip(summary.faults.0).collect(),
        coverage: summary.coverage.iter().collect(),
        slowest: slowest.collect(),
        durations: &summary.durations,
    };
    super::page(&format!("{} sweep", system.names().name), &page)
}

fn group_of(system: &System, count: u64, kept: &[Failure], link: fn(&Failure) -> String) -> Group {
    let Failure { finding, replicas, .. } = &kept[0];
    let seed = |failure: &Failure| {
        let number = failure.seed.number().to_string();
        (number, failure.events, link(failure))
    };
    Group {
        property: finding.property,
        signature: signature(finding.signature()),
        count,
        message: system.readable(&finding.message, *replicas),
        seeds: kept.iter().map(seed).collect(),
    }
}
