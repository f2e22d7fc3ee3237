//! Gives each failing test one line in the summary, with its worst failure. The worst test is
//! first.
//!
//! A test is *flaky* if it has both passed and failed in runs without any fault, and is then listed
//! under the class of its cause. A test that has never passed is *broken*.

use std::collections::BTreeSet;

use protosim_cluster::suite::TestCounts;
use protosim_engine::format::{count, counted, signature, wall};
use protosim_harness::report::effects::{self, Row};
use protosim_harness::report::summary::Summary;
use protosim_harness::report::sweep_context::SweepContext;

use super::SuiteResults;
use super::causes::CUT_SHORT;
use crate::diagnosis::{Cause, CauseClass, Symptom, error_line};

/// A test "always fails" once it has failed this often without a pass.
pub(crate) const MIN_FAILURES: u64 = 8;

/// How many warnings of each class are listed without `--verbose`.
const WARNINGS_SHOWN: usize = 10;

/// More margins than this are folded into one line. A suite of timed tests has dozens.
const MARGINS_SHOWN: usize = 3;

/// How bad a failure is, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// The failure makes the command fail.
    Error(CauseClass),
    /// The failure makes the command fail, but its test has never passed. An ordinary run would
    /// have shown it.
    Broken,
    /// The failure's class is tolerated.
    Warning(CauseClass),
    /// Any test would have failed in that run.
    Ignored,
}

/// The severity of the failures with a signature.
pub(super) fn severity(results: &SuiteResults, runs: &Summary, found: u64) -> Severity {
    match results.summary.cause(found) {
        Some(_) if results.is_ignored(found) => Severity::Ignored,
        Some(cause) if results.is_warning(found) => Severity::Warning(cause.class),
        Some(cause) => Severity::Error(cause.class),
        None if results.summary.is_persistent(runs, found) => Severity::Broken,
        None => Severity::Error(match Symptom::of(&runs.failures[&found][0].finding) {
            Symptom::Crash => CauseClass::Crash,
            Symptom::Hang => CauseClass::Hang,
            Symptom::Stuck => CauseClass::Stuck,
            Symptom::FailedCheck | Symptom::Mistake => CauseClass::Unknown,
        }),
    }
}

/// The verdict on one test.
struct Verdict<'a> {
    severity: Severity,
    /// The name and the results of the test. `None` for a failure that belongs to no test.
    test: Option<(&'a str, &'a TestCounts)>,
    /// The signatures of the test's worst failures. One with a cause is first.
    signatures: Vec<u64>,
    /// The test's other failures that deserve a mention.
    lesser: Vec<(Severity, u64)>,
}

/// The verdicts on all failures that are not known, the worst first.
fn verdicts<'a>(
    results: &'a SuiteResults,
    runs: &Summary,
    context: &SweepContext,
) -> Vec<Verdict<'a>> {
    let summary = &results.summary;
    let mut verdicts = Vec::new();
    for (name, test) in summary.tests.iter().filter(|(_, test)| test.failed > 0) {
        let is_flaky = summary.is_flaky(runs, test);
        let mut failures = Vec::new();
        let mut has_known_failure = false;
        for found in summary.signatures_of(name) {
            if context.known.contains_key(&found) {
                has_known_failure = true;
            } else if is_flaky || summary.cause(found).is_some() {
                failures.push((severity(results, runs, found), found));
            } else {
                failures.push((Severity::Broken, found));
            }
        }
        failures.sort_by_key(|(severity, found)| (*severity, summary.cause(*found).is_none()));
        let severity = match failures.first() {
            Some((worst, _)) => *worst,
            None if !is_flaky => Severity::Broken,
            None if has_known_failure => continue,
            None => Severity::Error(CauseClass::Unknown),
        };
        let worst = failures.extract_if(.., |(other, _)| *other == severity);
        let signatures = worst.map(|(_, found)| found).collect();
        failures.retain(|(other, _)| *other != Severity::Ignored);
        verdicts.push(Verdict { severity, test: Some((name, test)), signatures, lesser: failures });
    }

    for (found, _) in summary.causes() {
        if !summary.tests_by_signature.contains_key(&found) && !context.known.contains_key(&found) {
            let severity = severity(results, runs, found);
            verdicts.push(Verdict {
                severity,
                test: None,
                signatures: vec![found],
                lesser: vec![],
            });
        }
    }
    verdicts.sort_by_key(|verdict| verdict.severity);
    verdicts
}

/// The number of tests whose worst failure is a warning.
pub(super) fn warning_count(results: &SuiteResults, runs: &Summary, context: &SweepContext) -> u64 {
    let all = verdicts(results, runs, context);
    let warnings = all.iter().filter(|verdict| matches!(verdict.severity, Severity::Warning(_)));
    let summary = &results.summary;
    (warnings.count() + summary.unconfirmed().count() + summary.side_effects().count()) as u64
}

/// The number of stable tests, and then the failing ones. Each class ends with its remedy.
pub(super) fn rows(results: &SuiteResults, runs: &Summary, context: &SweepContext) -> Vec<Row> {
    let summary = &results.summary;
    let mut rows = Vec::new();
    let stable = summary.tests.values().filter(|test| test.failed == 0).count() as u64;
    if stable > 0 && !summary.lists_tests() {
        rows.push(("stable", format!("{} never failed", counted(stable, "test"))));
    }

    let mut warned = Vec::new();
    let verdicts = verdicts(results, runs, context);
    for group in verdicts.chunk_by(|one, other| one.severity == other.severity) {
        let (class, shown) = match group[0].severity {
            Severity::Warning(class @ (CauseClass::Margin | CauseClass::Unconfirmed))
                if group.len() > MARGINS_SHOWN && !context.is_verbose =>
            {
                warned.push(class.name());
                rows.push((class.name(), folded_margins(results, group)));
                continue;
            }
            Severity::Error(class) => (class, group.len()),
            Severity::Warning(class) => {
                warned.push(class.name());
                (class, if context.is_verbose { group.len() } else { WARNINGS_SHOWN })
            }
            Severity::Broken => {
                rows.extend(broken_rows(results, runs, group));
                continue;
            }
            Severity::Ignored => {
                let tests = counted(group.len() as u64, "test");
                let text = "failed only because a pause used up the runner's default timeout";
                rows.push(("ignored", format!("{tests} {text}:")));
                let names =
                    Vec::from_iter(group.iter().filter_map(|verdict| Some(verdict.test?.0)));
                rows.push(("", format!("  {}", effects::list(&names, context.is_verbose))));
                continue;
            }
        };
        for verdict in group.iter().take(shown) {
            rows.extend(flaky_rows(results, runs, class, verdict));
        }
        if group.len() > shown {
            rows.push(("", format!("and {} more (-v lists all)", group.len() - shown)));
        }
        let remedy = |verdict: &Verdict<'_>| {
            let cause = verdict.signatures.first().and_then(|first| results.summary.cause(*first));
            cause.map_or_else(|| class.remedy(), Cause::remedy)
        };
        let remedies = BTreeSet::from_iter(group.iter().map(remedy));
        rows.extend(remedies.into_iter().map(|text| ("  remedy", text.to_owned())));
    }
    if !warned.is_empty() {
        rows.push(("only warnings", format!("{} (see --fail-on)", warned.join(", "))));
    }
    rows
}

/// One line for many margins, which names the narrowest one.
fn folded_margins(results: &SuiteResults, verdicts: &[Verdict<'_>]) -> String {
    let pauses = verdicts.iter().filter_map(|verdict| {
        let cause = results.summary.cause(*verdict.signatures.first()?)?;
        Some((cause.pause?, verdict.test?.0))
    });
    let mut text = format!("{} fail after a pause", counted(verdicts.len() as u64, "test"));
    if let Some((pause, test)) = pauses.min() {
        text += &format!(", the first one after {}: {test}", wall(pause.as_ns()));
    }
    text + " (-v lists all)"
}

/// The line of a flaky test, and the notes below it.
fn flaky_rows(
    results: &SuiteResults,
    runs: &Summary,
    class: CauseClass,
    verdict: &Verdict<'_>,
) -> Vec<Row> {
    let summary = &results.summary;
    let first = verdict.signatures.first().copied();
    let Some((found, cause)) = first.and_then(|found| Some((found, summary.cause(found)?))) else {
        let remark = if class == CauseClass::Unknown { "" } else { ", for an unknown cause" };
        let text = format!("{}{remark}", verdict.frequency(results, runs));
        return vec![(class.name(), text + &verdict.details(runs, None))];
    };

    let failed = verdict.signatures.iter().map(|found| runs.failures_by_signature[found]).sum();
    let sentence = cause.sentence_about(verdict.test.map(|(name, _)| name));
    let mut rows = vec![(class.name(), sentence + &verdict.details(runs, Some(failed)))];
    if cause.is_cut_short {
        rows.push(("", format!("  {CUT_SHORT}")));
    }
    if let Some(reason) = summary.aggravation(found, &results.tolerated) {
        rows.push(("", format!("  an error, because {reason}")));
    }
    if let Some(command) = &cause.native_command {
        rows.push(("", format!("  $ {command}")));
    }
    rows
}

/// The lines of the tests that have never passed.
fn broken_rows(results: &SuiteResults, runs: &Summary, verdicts: &[Verdict<'_>]) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut is_unexplained = false;
    for verdict in verdicts {
        let Some((_, test)) = verdict.test else { continue };
        let frequency = verdict.frequency(results, runs);
        let details = verdict.details(runs, None);
        let is_rare = test.failed < runs.failed / 2 && !results.summary.lists_tests();
        if test.failed < MIN_FAILURES || is_rare {
            let text = format!("{frequency}, too few to tell whether it is flaky{details}");
            rows.push(("fails", text));
            continue;
        }
        rows.push(("always fails", frequency + &details));
        match &test.limitation {
            Some(limit) => rows.push(("", format!("probably due to the simulator: {limit}"))),
            None => is_unexplained = true,
        }
    }
    if is_unexplained {
        let text = "To see whether the simulator is the cause, run these tests outside protosim.";
        rows.push(("hint", text.to_owned()));
    }
    rows
}

impl Verdict<'_> {
    /// Such as "`TestA`: failed in 3 of 21 runs".
    fn frequency(&self, results: &SuiteResults, runs: &Summary) -> String {
        let Some((name, test)) = self.test else { return "the command fails".to_owned() };
        let lists_tests = results.summary.lists_tests();
        let total = if lists_tests { test.passed + test.failed } else { runs.seeds };
        format!("{name}: failed in {} of {}", count(test.failed), counted(total, "run"))
    }

    /// The end of its line: the number of `failed` runs, all signatures, and the worst error.
    fn details(&self, runs: &Summary, failed: Option<u64>) -> String {
        let Some(first) = self.signatures.first() else { return String::new() };
        let mut items = Vec::from_iter(failed.map(|failed| counted(failed, "run")));
        items.extend(self.signatures.iter().copied().map(signature));
        let mut text = items.join(", ");
        let mut named = BTreeSet::new();
        for (severity, found) in &self.lesser {
            let label = match severity {
                Severity::Error(class) | Severity::Warning(class) => class.name(),
                Severity::Broken | Severity::Ignored => "fails",
            };
            let separator =
                if named.insert(label) { format!("; also {label}:") } else { ",".into() };
            text += &format!("{separator} {}", signature(*found));
        }
        format!(" ({text}): {}", error_line(&runs.failures[first][0].finding))
    }
}
