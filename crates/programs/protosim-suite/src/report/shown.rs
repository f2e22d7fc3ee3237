//! Keeps the reports of a suite short: each test and each cause is shown once.
//!
//! Two shrunk failures count as one cause if they hold a thread at the same line. That is only
//! evidence, so each keeps its signature and its files.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::format::signature;
use protosim_engine::run::{Description, FindingKind, Part};
use protosim_harness::report::json::FindingRecord;
use protosim_harness::report::summary::Summary;

use crate::summary::TestSummary;

/// The tests and the causes that reports have shown so far.
pub(super) struct Shown<'a> {
    summary: &'a TestSummary,
    runs: &'a Summary,
    tests: BTreeSet<&'a String>,
    /// For each line, the test whose report has it.
    causes: BTreeMap<String, &'a String>,
}

impl<'a> Shown<'a> {
    /// What the `earlier` reports have shown.
    pub(super) fn of(
        summary: &'a TestSummary,
        runs: &'a Summary,
        earlier: &[FindingRecord],
    ) -> Self {
        let mut shown = Self { summary, runs, tests: BTreeSet::new(), causes: BTreeMap::new() };
        for &group in runs.failures.keys() {
            if let Some(record) = earlier.iter().find(|old| old.signature == signature(group)) {
                shown.add(group, &record.message.description);
            }
        }
        shown
    }

    fn test_with(&self, signature: u64) -> Option<&'a String> {
        if !self.summary.lists_tests() {
            return None;
        }
        self.summary.tests_by_signature.get(&signature)?.first()
    }

    pub(super) fn has_tests_of(&self, signature: u64) -> bool {
        self.test_with(signature).is_some_and(|test| self.tests.contains(test))
    }

    /// Takes a report. Returns a line to print instead, if its cause has been shown.
    pub(super) fn add(&mut self, signature: u64, report: &Description) -> Option<String> {
        let test = self.test_with(signature)?;
        self.tests.insert(test);
        // The signature of a hang has its place already, and all its stacks begin in the same wait.
        if self.runs.failures[&signature][0].finding.kind == FindingKind::NoProgress {
            return None;
        }
        let line = report.parts.iter().find_map(|part| {
            let Part::Stack { frames, .. } = part else { return None };
            frames.first()
        })?;
        let first = *self.causes.entry(line.clone()).or_insert(test);
        (first != test).then(|| format!("{test} fails like {first}, with a thread in {line}\n"))
    }
}
