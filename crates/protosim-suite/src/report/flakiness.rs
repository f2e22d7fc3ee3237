//! Tells flaky tests from broken ones, by comparing their results in all runs of a sweep.
//!
//! A test is *flaky* if it has both passed and failed in runs without any fault. Those with a known
//! cause are listed under its class.

use protosim_engine::format::{count, counted, signature};
use protosim_harness::report::effects::Row;
use protosim_harness::report::summary::Summary;
use protosim_harness::report::text::SweepContext;

use super::{SuiteResults, causes};

/// A test "always fails" once it has failed this often without a pass.
pub(crate) const MIN_FAILURES: u64 = 8;

/// The number of stable tests, and a row for each other one. The flaky ones come last.
pub(super) fn rows(results: &SuiteResults, runs: &Summary, context: &SweepContext) -> Vec<Row> {
    let summary = &results.summary;
    let mut rows = Vec::new();
    let stable = summary.tests.values().filter(|test| test.failed == 0).count() as u64;
    let lists_tests = summary.lists_tests();
    if stable > 0 && !lists_tests {
        rows.push(("stable", format!("{} never failed", counted(stable, "test"))));
    }

    let mut flaky = Vec::new();
    let mut is_unexplained = false;
    for (name, test) in summary.tests.iter().filter(|(_, test)| test.failed > 0) {
        let mut signatures = Vec::from_iter(summary.signatures_of(name));
        // The other rows name it already.
        let is_listed =
            |found: &u64| summary.cause(*found).is_some() || context.known.contains_key(found);
        if !signatures.is_empty()
            && signatures.iter().all(is_listed)
            && summary.is_flaky(runs, test)
        {
            continue;
        }
        signatures.retain(|found| summary.cause(*found).is_none());
        let signatures = Vec::from_iter(signatures.into_iter().map(signature));
        let total = if lists_tests { test.passed + test.failed } else { runs.seeds };
        let mut text =
            format!("{name}: failed in {} of {}", count(test.failed), counted(total, "run"));
        if lists_tests && !signatures.is_empty() {
            text += &format!(" ({})", signatures.join(", "));
        }
        if summary.is_flaky(runs, test) {
            flaky.push(("flaky", text));
        } else if test.failed < MIN_FAILURES || test.failed < runs.failed / 2 && !lists_tests {
            rows.push(("fails", format!("{text}, too few to tell whether it is flaky")));
        } else {
            rows.push(("always fails", text));
            match &test.limitation {
                Some(limit) => rows.push(("", format!("probably due to the simulator: {limit}"))),
                None => is_unexplained = true,
            }
        }
    }
    if is_unexplained {
        let evidence = match runs.coverage.not_simulated() {
            Some(calls) => format!("The simulator may be the cause: it lacks {calls}."),
            None => {
                "The simulator is an unlikely cause: it supports every system call used.".into()
            }
        };
        rows.push(("hint", evidence));
        rows.push(("", "To be sure, run the tests that always fail outside protosim.".to_owned()));
    }
    rows.extend(causes::rows(results, runs, context));
    rows.extend(flaky);
    rows
}
