//! The entries of `junit.xml` for a suite. Its tests take the place of their signatures.

use protosim_engine::format::signature;
use protosim_harness::cli::junit::Test;
use protosim_harness::report::json::FindingRecord;
use protosim_harness::report::summary::Summary;

use super::SuiteResults;
use super::test_table::{self, TestRow, TestStatus};
use super::verdicts::severity;

/// An entry for each test, and one for each finding that belongs to no test.
pub(super) fn tests(results: &SuiteResults, runs: &Summary, found: &[FindingRecord]) -> Vec<Test> {
    let rows = test_table::all(&results.summary, runs);
    let mut tests = Vec::new();
    for row in &rows {
        let name = row.name.to_owned();
        let test = match row.status {
            TestStatus::Passes => Test::passed(&name),
            TestStatus::Skipped => Test::skipped(name, row.details.clone()),
            TestStatus::NotSearched => {
                Test::skipped(name, format!("not searched: {}", row.details))
            }
            TestStatus::Flaky | TestStatus::Fails => of_failing_test(results, runs, row, found),
        };
        tests.push(test.with_output(row.details.clone()));
    }
    for record in found {
        if !rows.iter().flat_map(|row| &row.signatures).any(|own| covers(record, *own)) {
            tests.push(Test::of_finding(record));
        }
    }
    tests
}

/// Whether a signature belongs to the group of this record.
fn covers(record: &FindingRecord, own: u64) -> bool {
    let own = signature(own);
    record.signature == own || record.also.contains(&own)
}

/// The entry of a test with its worst failure.
fn of_failing_test(
    results: &SuiteResults,
    runs: &Summary,
    row: &TestRow<'_>,
    found: &[FindingRecord],
) -> Test {
    let name = row.name.to_owned();
    let failures = row
        .signatures
        .iter()
        .filter_map(|own| Some((*own, found.iter().find(|record| covers(record, *own))?)));
    // Among equals, one with a report says more.
    let worst = failures.min_by_key(|(own, record)| {
        (record.excuse().is_some(), severity(results, runs, *own), record.report.is_none())
    });
    let Some((own, record)) = worst else {
        return Test::failed(name, &row.details.clone().into(), None);
    };
    if results.is_ignored(own) {
        return Test::passed(&name);
    }
    match record.excuse() {
        Some(excuse) => Test::skipped(name, excuse),
        None if record.signature == signature(own) => {
            Test::failed(name, &record.message.description, record.report.as_deref())
        }
        // The report of its group may be about another test.
        None => Test::failed(name, &runs.failures[&own][0].finding.message, None),
    }
}
