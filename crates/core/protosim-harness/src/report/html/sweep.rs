//! The page of a sweep: its failures, its coverage and its speed.
//!
//! This only collects the data as JSON. `page/sweep.js` renders it in the browser.

use std::cmp::Reverse;

use protosim_engine::engine::Seed;
use protosim_engine::faults::Fault;
use protosim_engine::format::{self, signature};
use protosim_engine::run::RequestPair;
use protosim_engine::system::System;
use serde_json::{Value, json};

use crate::report::additions::{Cell, Table};
use crate::report::color::Palette;
use crate::report::summary::{Failure, Regressions, Summary};
use crate::report::sweep_context::SweepContext;
use crate::report::text;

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
    link: &dyn Fn(&Failure) -> String,
) -> String {
    let mut groups: Vec<_> = summary
        .failures
        .iter()
        .map(|(signature, kept)| (summary.failures_by_signature[signature], kept))
        .collect();
    groups.sort_by_key(|(count, _)| Reverse(*count));
    let groups = groups.into_iter().map(|(count, kept)| group(system, count, kept, link));

    let command = |seed| {
        format!("{} run --seed {}{}", system.names().command, seed_string(seed), flags(seed))
    };
    // The reason of a branch has its command.
    let unknown = summary.unknowns.iter().map(|(seed, why)| {
        (seed_string(*seed), why, (summary.branches == 0).then(|| command(*seed)))
    });
    let slowest = summary.slowest.iter().map(|(ns, seed)| (seed_string(*seed), ns, command(*seed)));

    let table = context.additions.table.as_ref().map(|own| table(own, summary, link));
    let table = table.or_else(|| pair_table(&summary.effects.experiments.pairs));

    let searched = context.searched(summary);
    let sweep = json!({
        "kind": "sweep",
        "verdict": searched.verdict.word(),
        "verdict_line": searched.line(&text::effort(summary, context), Palette::Plain),
        "subject": system.names().name,
        "is_about_tests": context.additions.is_about_tests,
        "wall_ns": context.wall_ns,
        "jobs": context.jobs,
        "interrupted": context.is_interrupted,
        "seeds": summary.seeds,
        "unit": summary.unit(),
        // For each guided search: milliseconds, and the number of abstract states by then.
        "growth": context.growth,
        "passed": summary.passed,
        "failed": summary.failed,
        // Seed, the budget that ran out, and the command that runs the seed again.
        "unknown": unknown.collect::<Vec<_>>(),
        "unknown_count": summary.unknown,
        "events": summary.events,
        "messages": summary.messages,
        "requests": summary.requests,
        "view_changes": summary.view_changes,
        "virtual_s": u64::try_from(summary.virtual_ns / 1_000_000_000).unwrap_or(u64::MAX),
        "regressions": context.regressions.as_ref().map(Regressions::text),
        // The labels and values that say which faults have hit work.
        "tested": ([text::tested(summary, context), context.additions.details.clone()].concat()),
        "table": table,
        // The rarest marks, and the number of seeds that reached them.
        "rarest": summary.rarest(8),
        "groups": groups.collect::<Value>(),
        "faults": Fault::NAMES.into_iter().zip(summary.faults.0).collect::<Vec<_>>(),
        "coverage": summary.coverage,
        // Seed, wall time, and the command that runs the seed again.
        "slowest": slowest.collect::<Vec<_>>(),
        // How many seeds took at least 2^n µs, and less than twice that.
        "durations": summary.durations,
    });
    super::page(&format!("{} sweep", system.names().name), sweep)
}

/// The table that a command adds. Each cell is a text, and perhaps the path of a report.
fn table(table: &Table, summary: &Summary, link: &dyn Fn(&Failure) -> String) -> Value {
    let cell = |Cell { text, signature }: &Cell| {
        json!([text, signature.map(|signature| link(&summary.failures[&signature][0]))])
    };
    let rows = table.rows.iter().map(|row| row.iter().map(cell).collect::<Value>());
    json!({ "title": table.title, "columns": table.columns, "rows": rows.collect::<Value>() })
}

/// The pairs of a search for web races, in the form of [`table`].
fn pair_table(pairs: &[RequestPair]) -> Option<Value> {
    let row =
        |pair: &RequestPair| json!([[pair.title()], [pair.reason.text()], [pair.result.text()]]);
    let rows: Value = pairs.iter().map(row).collect();
    let columns = ["Requests", "Why", "Result"];
    (!pairs.is_empty()).then(|| json!({ "title": "Pairs", "columns": columns, "rows": rows }))
}

/// Seeds are strings, because JavaScript rounds numbers above 2^53.
fn seed_string(seed: Seed) -> String {
    seed.number().to_string()
}

/// The failures with one signature.
fn group(
    system: &System,
    count: u64,
    kept: &[Failure],
    link: &dyn Fn(&Failure) -> String,
) -> Value {
    let Failure { finding, replicas, .. } = &kept[0];
    let seeds = kept.iter().map(|failure| {
        (format::run(failure.seed, failure.is_branch), failure.events, link(failure))
    });
    json!({
        "property": finding.property,
        "signature": signature(finding.signature()),
        "count": count,
        "headline": system.readable(&finding.message, *replicas).headline,
        // The shortest runs: name, events, and the path of the report.
        "seeds": seeds.collect::<Vec<_>>(),
    })
}
