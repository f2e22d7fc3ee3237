//! The entries of `junit.xml` for a suite. Its tests take the place of their signatures.

use protosim_engine::format::signature;
use protosim_harness::cli::junit::Test;
use protosim_harness::report::json::FindingRecord;

use super::test_table::{TestRow, TestStatus};

/// An entry for each test, and one for each finding that belongs to no test.
pub(super) fn tests(rows: &[TestRow<'_>], found: &[FindingRecord]) -> Vec<Test> {
    let mut tests = Vec::new();
    for row in rows {
        tests.push(of_row(row, found).with_output(row.details.clone()));
    }
    let others = found.iter().filter(|record| !rows.iter().any(|row| is_about(record, row)));
    tests.extend(others.map(Test::of_finding));
    tests
}

fn is_about(record: &FindingRecord, row: &TestRow<'_>) -> bool {
    let mut own = row.signatures.iter().copied().map(signature);
    own.any(|own| record.signature == own || record.also.contains(&own))
}

fn of_row(row: &TestRow<'_>, found: &[FindingRecord]) -> Test {
    let name = row.name.to_owned();
    match row.status {
        TestStatus::Passes => Test::passed(&name),
        TestStatus::Skipped => Test::skipped(name, row.details.clone()),
        TestStatus::NotSearched => Test::skipped(name, format!("not searched: {}", row.details)),
        TestStatus::Flaky | TestStatus::Fails => {
            // An error matters more than a warning, and one with a report says more.
            let records = found.iter().filter(|record| is_about(record, row));
            let worst =
                records.min_by_key(|record| (record.excuse().is_some(), record.report.is_none()));
            let Some(record) = worst else {
                return Test::failed(name, &row.details.clone().into(), None);
            };
            match record.excuse() {
                Some(excuse) => Test::skipped(name, excuse),
                None => Test::failed(name, &record.message.description, record.report.as_deref()),
            }
        }
    }
}
