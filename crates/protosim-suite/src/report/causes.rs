//! Lists the flaky tests whose causes are known, by class, and what their search has varied.

use std::collections::BTreeMap;

use protosim_cluster::suite::TEST_ORDER;
use protosim_engine::format::{count, counted, signature};
use protosim_harness::report::effects::Row;
use protosim_harness::report::summary::Summary;
use protosim_harness::report::text::{SweepContext, row};

use super::SuiteResults;
use crate::diagnosis::Cause;
use crate::summary::TestSummary;

/// How many warnings of each class are listed without `--verbose`.
const WARNINGS_SHOWN: usize = 10;

const VARIED_PER_LINE: usize = 4;

const CUT_SHORT: &str =
    "the experiments ran out of time, so some conditions may be unnecessary (see --shrink-limit)";

/// One cause of one test. It has several signatures if the text of its error varies.
struct Entry<'a> {
    cause: &'a Cause,
    is_warning: bool,
    signatures: Vec<u64>,
}

/// The causes of the failures that are not known. Within a class, the errors come first.
fn entries<'a>(results: &'a SuiteResults, context: &SweepContext) -> Vec<Entry<'a>> {
    let mut entries = BTreeMap::new();
    for (found, cause) in results.summary.causes() {
        if context.known.contains_key(&found) {
            continue;
        }
        let is_warning = results.is_warning(found);
        let new = Entry { cause, is_warning, signatures: Vec::new() };
        let key = (cause.class, is_warning, cause.sentence());
        entries.entry(key).or_insert(new).signatures.push(found);
    }
    entries.into_values().collect()
}

pub(super) fn warning_count(results: &SuiteResults, context: &SweepContext) -> u64 {
    entries(results, context).iter().filter(|entry| entry.is_warning).count() as u64
}

/// The tests of each class with their native commands, and its remedy. The most serious class is
/// last.
pub(super) fn rows(results: &SuiteResults, runs: &Summary, context: &SweepContext) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut warned = Vec::new();
    let entries = entries(results, context);
    for entries in entries.chunk_by(|one, other| one.cause.class == other.cause.class).rev() {
        let class = entries[0].cause.class;
        let warnings = entries.iter().filter(|entry| entry.is_warning).count();
        let hidden = if context.is_verbose { 0 } else { warnings.saturating_sub(WARNINGS_SHOWN) };
        for Entry { cause, signatures, .. } in &entries[..entries.len() - hidden] {
            let reason = results.summary.aggravation(signatures[0], &results.tolerated);
            let failed = signatures.iter().map(|found| runs.failures_by_signature[found]).sum();
            let signatures = Vec::from_iter(signatures.iter().copied().map(signature)).join(", ");
            let text = format!("{} ({}, {signatures})", cause.sentence(), counted(failed, "run"));
            rows.push((class.name(), text));
            if cause.is_cut_short {
                rows.push(("", format!("  {CUT_SHORT}")));
            }
            rows.extend(reason.map(|reason| ("", format!("  an error, because {reason}"))));
            rows.extend(cause.native_command.iter().map(|command| ("", format!("  $ {command}"))));
        }
        if hidden > 0 {
            rows.push(("", format!("and {hidden} more (-v lists all)")));
        }
        rows.push(("  remedy", class.remedy().to_owned()));
        if warnings > 0 {
            warned.push(class.name());
        }
    }
    if !warned.is_empty() {
        rows.push(("only warnings", format!("{} (see --fail-on)", warned.join(", "))));
    }
    rows
}

/// The lines about its cause in the report of a failure.
pub(super) fn note(cause: &Cause) -> String {
    let mut text = row("cause", &format!("{}: {}", cause.class.name(), cause.condition));
    if cause.is_cut_short {
        text += &row("", CUT_SHORT);
    }
    if let Some(command) = &cause.native_command {
        text += &row("natively", command);
    }
    text
}

/// In how many runs each thing was varied, and whether the order of the tests was not.
pub(super) fn varied(summary: &TestSummary) -> Vec<Row> {
    let each = summary.varied.iter().map(|(name, runs)| format!("{name} {}", count(*runs)));
    let mut rows = Vec::new();
    for line in Vec::from_iter(each).chunks(VARIED_PER_LINE) {
        rows.push((if rows.is_empty() { "runs varied" } else { "" }, line.join(" · ")));
    }
    if summary.whole_suite_runs > 0
        && summary.lists_tests()
        && !summary.varied.contains_key(TEST_ORDER)
    {
        rows.push(("test order", "not varied".to_owned()));
    }
    rows
}
