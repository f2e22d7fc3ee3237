//! Adds the results of each test to the reports of a sweep.
//!
//! `test_table` says how far each test was searched, `verdicts` which ones fail, and `causes` why.
//! `failures` prints the full reports, of which `shown` leaves out repetitions. `record` and
//! `junit` write the same results for programs. `services` suggests the servers that tests may lack.

mod causes;
mod failures;
mod junit;
mod record;
mod services;
mod shown;
mod test_table;
#[cfg(test)]
mod tests;
mod verdicts;

use std::path::Path;

use clap::ValueEnum as _;
use protosim_cluster::Cluster;
use protosim_cluster::suite::{TEST_ORDER, UnattachedPlugin};
use protosim_engine::format::count;
use protosim_engine::run::Outcome;
use protosim_harness::cli::junit::Test;
use protosim_harness::cli::{CliError, Conclusion, Extension, FailOn};
use protosim_harness::report::additions::{Cell, Table};
use protosim_harness::report::effects::{self, Row};
use protosim_harness::report::json::FindingRecord;
use protosim_harness::report::summary::{Known, Summary};
use protosim_harness::report::sweep_context::SweepContext;
use protosim_harness::report::text::search_time;
use serde::Deserialize as _;
use serde_json::Value;

pub use self::record::RECORD_FIELDS;
pub(crate) use self::test_table::inventory_table;
pub(crate) use self::verdicts::MIN_FAILURES;
use crate::diagnosis::{Cause, CauseClass};
use crate::summary::{TestSummary, rank_of_run};

/// The results of a suite's tests in a search, a sweep or a merge. A cluster without a suite has
/// none, and its reports stay as they are.
#[derive(Debug, Default)]
pub struct SuiteResults {
    pub(crate) summary: TestSummary,
    /// The classes of causes that are only warnings.
    tolerated: Vec<CauseClass>,
    /// Whether the cluster runs a test command, and does not come from a file.
    has_command: bool,
    /// Whether the cluster runs a test command whose tests cannot run on their own.
    has_unknown_runner: bool,
    /// Whether the cluster runs a test command without any `--service`.
    lacks_services: bool,
}

impl SuiteResults {
    /// No results yet. A command without `fail_on` has no warnings.
    #[must_use]
    pub fn new(cluster: &Cluster, fail_on: Option<&FailOn<CauseClass>>) -> Self {
        let mut tolerated = Vec::new();
        if let Some(failing) = fail_on {
            tolerated.extend(CauseClass::value_variants());
            tolerated.retain(|class| !failing.includes(*class) && *class != CauseClass::Crash);
            tolerated.push(CauseClass::RunnerTimeout);
            if tolerated.contains(&CauseClass::Margin) {
                tolerated.push(CauseClass::Unconfirmed);
            }
        }
        let config = &cluster.config;
        Self {
            summary: TestSummary::default(),
            tolerated,
            has_command: config.command.is_some(),
            has_unknown_runner: config.command.is_some() && !config.load.lists_tests,
            lacks_services: config.command.is_some() && config.services.is_empty(),
        }
    }

    /// Whether the failures with this signature do not fail the command, because of their cause.
    pub(crate) fn is_warning(&self, signature: u64) -> bool {
        self.summary.is_warning(signature, &self.tolerated)
    }

    /// Whether a margin is only a warning.
    pub(crate) fn tolerates_margins(&self) -> bool {
        self.tolerated.contains(&CauseClass::Margin)
    }

    /// Whether the failures with this signature are not even worth a warning.
    pub(crate) fn is_ignored(&self, signature: u64) -> bool {
        let class = self.summary.cause(signature).map(|cause| cause.class);
        class == Some(CauseClass::RunnerTimeout) && self.is_warning(signature)
    }

    /// What the search has left out.
    fn notes(&self, runs: &Summary, context: &SweepContext) -> Vec<Row> {
        let summary = &self.summary;
        let mut rows = Vec::new();
        if context.is_pass(runs) {
            rows.extend(test_table::forecast(summary, context.wall_ns, search_time(context)));
        }
        if summary.whole_suite_runs > 0
            && summary.lists_tests()
            && !summary.varied.contains_key(TEST_ORDER)
        {
            rows.push(("test order", "not varied".to_owned()));
        }
        if self.has_unknown_runner && runs.effects.experiments.runs == 0 {
            let text = "not recognized, so the whole command was searched as one test";
            rows.push(("test runner", text.to_owned()));
        }
        rows.extend(summary.unattached_plugins.iter().map(|plugin| self.plugin_row(plugin)));
        if !summary.skipped.is_empty() {
            let names: Vec<_> = summary.skipped.iter().map(String::as_str).collect();
            rows.push(("skipped tests", effects::list(&names, context.is_verbose)));
        }
        let has_broken_test =
            summary.tests.values().any(|test| test.failed > 0 && test.passed == 0);
        if self.lacks_services
            && (runs.passed == 0 || has_broken_test || !summary.skipped.is_empty())
        {
            rows.extend(services::hint(Path::new(".")));
        }
        rows
    }

    /// Names a plugin that has failed to attach, and says what the search has lost.
    fn plugin_row(&self, plugin: &UnattachedPlugin) -> Row {
        let (runner, loss) = match plugin {
            UnattachedPlugin::Tests(runner) if self.summary.lists_tests() => {
                (runner, "its tests were not searched one by one, or in other orders")
            }
            UnattachedPlugin::Tests(runner) => {
                (runner, "the command was searched as one test, without other orders")
            }
            UnattachedPlugin::Requests(runner) => {
                (runner, "races between requests may have been missed or misjudged")
            }
        };
        ("plugin", format!("The plugin for {runner} did not attach, so {loss}."))
    }

    /// A row for each test on the web page. Its name links to the report of its first failure.
    fn table(&self, runs: &Summary) -> Option<Table> {
        let plain = |text| Cell { text, signature: None };
        let mut rows = Vec::new();
        for test in test_table::all(&self.summary, runs) {
            rows.push(vec![
                plain(test.status.name().to_owned()),
                Cell { text: test.name.to_owned(), signature: test.signatures.first().copied() },
                plain(test.uses),
                plain(count(test.schedules)),
                plain(test.details),
            ]);
        }
        if rows.is_empty() {
            return None;
        }
        Some(Table { title: "Tests", columns: &["result", "test", "uses", "schedules", ""], rows })
    }
}

impl Extension for SuiteResults {
    fn add(&mut self, outcome: &Outcome) {
        self.summary.add(outcome);
    }

    fn rank(&self, outcome: &Outcome) -> Vec<u64> {
        rank_of_run(outcome)
    }

    fn save(&self) -> Value {
        serde_json::to_value(&self.summary).expect("a summary is plain data")
    }

    fn load(&mut self, saved: &Value) -> Result<(), serde_json::Error> {
        self.summary.merge(TestSummary::deserialize(saved)?);
        Ok(())
    }

    fn is_persistent(&self, runs: &Summary, signature: u64) -> bool {
        self.summary.is_persistent(runs, signature)
    }

    fn warnings(&self) -> Known {
        let mut warnings = Known::new();
        for (signature, cause) in self.summary.causes() {
            if self.is_warning(signature) {
                let reason = format!("warning ({}): fails {}", cause.class.name(), cause.condition);
                warnings.insert(signature, reason);
            }
        }
        warnings
    }

    fn describe(&self, signature: u64) -> Option<String> {
        self.summary.cause(signature).map(Cause::description)
    }

    fn report_failures(
        &self,
        conclusion: &Conclusion<'_>,
        runs: &Summary,
        context: &SweepContext,
        earlier: Vec<FindingRecord>,
    ) -> Result<Vec<FindingRecord>, CliError> {
        failures::report(conclusion, self, runs, context, earlier)
    }

    fn amend(&self, runs: &Summary, context: &mut SweepContext) {
        let summary = &self.summary;
        // The threads of a runner make even a sequential suite look concurrent. This is a part of
        // the verdict, on which the notes depend.
        context.additions.needs_no_effects = summary.is_sequential();
        context.additions.notes = self.notes(runs, context);
        context.additions.results = verdicts::rows(self, runs, context);
        context.additions.warning_count = verdicts::warning_count(self, runs, context);

        let additions = &mut context.additions;
        additions.is_about_tests = self.has_command;
        additions.details = Vec::from_iter(test_table::batches(summary));
        additions.details.extend(causes::varied(summary));
        additions.listed = summary.causes().map(|(signature, _)| signature).collect();
        if summary.lists_tests() || self.has_unknown_runner {
            additions.listed.extend(summary.tests_by_signature.keys());
        }
        if summary.lists_tests() {
            additions.searched = Some(test_table::rows(summary, context.is_verbose));
            let share = test_table::share(summary);
            additions.has_judged_nothing =
                share.total > 0 && share.reached == 0 && summary.whole_suite_runs == 0;
            additions.share = Some(share);
            additions.is_partial = summary.unconfirmed().next().is_some()
                || summary.causes().any(|(_, cause)| cause.class == CauseClass::Unconfirmed);
        } else {
            additions.has_strategies = !summary.tests.is_empty();
        }
        additions.table = self.table(runs);
        additions.fields = record::of_sweep(summary);
    }

    fn junit_tests(&self, runs: &Summary, found: &[FindingRecord]) -> Vec<Test> {
        junit::tests(self, runs, found)
    }
}
