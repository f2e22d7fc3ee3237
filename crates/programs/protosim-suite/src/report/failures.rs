//! Chooses the failures that get a full report, and keeps those of single tests quick.

use protosim_cluster::suite::TestProfile;
use protosim_engine::engine::Span;
use protosim_harness::cli::{CliError, Conclusion, DEFAULT_SHRINK_LIMIT, REPORTS_MAX};
use protosim_harness::report::json::FindingRecord;
use protosim_harness::report::summary::Summary;
use protosim_harness::report::sweep_context::SweepContext;
use protosim_harness::search::clock::Stopwatch;

use super::shown::Shown;
use super::{SuiteResults, causes, record, verdicts};
use crate::summary::TestSummary;

/// The time for shrinking the first flaky test, and each further one. A single test shrinks fast.
const FIRST_TEST_LIMIT: Span = Span::from_secs(8);
const FURTHER_TEST_LIMIT: Span = Span::from_secs(3);

/// After this many reports, or this much time for them, further failures are only listed.
const QUICK_REPORTS_MAX: usize = 3;
const QUICK_REPORTS_LIMIT: Span = Span::from_secs(8);

/// Shrinking needs three runs even if its time is up, and those that record the threads are much slower.
const SLOW_SUITE: Span = Span::from_secs(1);

/// Prints the reports of the worst few failures, and returns a record for each group of signatures.
/// The `earlier` records have their reports already.
pub(super) fn report(
    conclusion: &Conclusion<'_>,
    results: &SuiteResults,
    runs: &Summary,
    context: &SweepContext,
    earlier: Vec<FindingRecord>,
) -> Result<Vec<FindingRecord>, CliError> {
    let summary = &results.summary;
    let stopwatch = Stopwatch::start();
    let is_quick = summary.lists_tests() && conclusion.args.shrink_limit.is_none();
    let mut shown = Shown::of(summary, runs, &earlier);
    let mut reports = earlier.len();
    let mut records = Vec::new();
    let mut entries = conclusion.entries(runs, context, earlier);
    // Other kinds of runs have their own order of importance.
    if !summary.tests.is_empty() {
        entries.sort_by_key(|entry| verdicts::severity(results, runs, entry.signature));
    }
    let mut unreported = entries.iter().flat_map(|entry| entry.unreported).count();
    for mut entry in entries {
        let due = unreported.min(REPORTS_MAX.saturating_sub(reports));
        unreported -= usize::from(entry.unreported.is_some());
        let has_room = if is_quick {
            reports < QUICK_REPORTS_MAX && stopwatch.ns() <= QUICK_REPORTS_LIMIT.as_ns()
        } else {
            reports < REPORTS_MAX
        };
        if has_room
            && !shown.has_tests_of(entry.signature)
            && let Some(failure) = entry.unreported
        {
            let limit = if !is_quick {
                DEFAULT_SHRINK_LIMIT
            } else if reports == 0 {
                FIRST_TEST_LIMIT
            } else {
                FURTHER_TEST_LIMIT
            };
            reports += 1;
            let cause = summary.cause_of_failure(failure).map(causes::rows).unwrap_or_default();
            let is_of_suite = failure.seed.number() < TestProfile::SEEDS;
            let report = if !results.has_command {
                conclusion.report_in_turn(failure, due, &cause, &mut entry.record)
            } else if is_quick && is_of_suite && is_slow(summary) {
                conclusion.report_within(failure, limit, &cause, &mut entry.record)
            } else {
                if !is_quick {
                    conclusion.announce(failure);
                }
                conclusion.report(failure, limit, &cause, &mut entry.record)
            };
            let text = shown.add(entry.signature, &entry.record.message.description);
            conclusion.args.output.print_text(&format!("{}\n", text.unwrap_or(report)))?;
        }
        entry.record.additions = record::of_finding(summary.cause(entry.signature));
        records.push(entry.record);
    }
    Ok(records)
}

fn is_slow(summary: &TestSummary) -> bool {
    let profiles = summary.tests.values().filter_map(|test| test.profile.as_ref());
    Span::from_ms(profiles.map(|profile| profile.wall_ms).sum()) >= SLOW_SUITE
}
