//! Says what each test of a suite uses, and how far it has been searched.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::suite::{CalmResult, Inventory, Omission, TestCounts, TestProfile};
use protosim_engine::engine::Span;
use protosim_engine::format::{count, counted, wall};
use protosim_harness::report::effects::Row;
use protosim_harness::report::searched::{Share, ShareUnit};
use protosim_harness::report::summary::Summary;

use crate::queue::BASIC_SCHEDULES;
use crate::summary::TestSummary;

const NOTHING_TO_VARY: &str = "nothing to vary";

/// How many names a list shows without `--verbose`.
const NAMES_SHOWN: usize = 3;

fn uses(profile: &TestProfile) -> String {
    if profile.result == CalmResult::Stopped {
        return "(stopped: too costly)".to_owned();
    }
    let names: Vec<_> = profile.uses.iter().map(|used| used.name()).collect();
    if names.is_empty() && profile.reads_date {
        return "the date".to_owned();
    }
    if names.is_empty() { NOTHING_TO_VARY.to_owned() } else { names.join(", ") }
}

fn profiles(summary: &TestSummary) -> impl Iterator<Item = (&str, &TestCounts, &TestProfile)> {
    summary.tests.iter().filter_map(|(name, test)| Some((&**name, test, test.profile.as_ref()?)))
}

/// The table of the first run, with a row for each group of tests that use the same things.
pub(crate) fn inventory_table(inventory: &Inventory, wall_ns: u64) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (name, profile) in &inventory.tests {
        let label = match profile.result {
            CalmResult::Passed | CalmResult::Stopped => uses(profile),
            CalmResult::Failed => "(failed)".to_owned(),
        };
        groups.entry((profile.result, !profile.needs_search(), label)).or_default().push(name);
    }
    let total =
        |result| inventory.tests.iter().filter(|(_, test)| test.result == result).count() as u64;
    let mut text = format!(
        "\n{} passed · {} failed · {} skipped, without delays, in {}\n\n",
        counted(total(CalmResult::Passed), "test"),
        count(total(CalmResult::Failed)),
        count(inventory.skipped.len() as u64),
        wall(wall_ns),
    );
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|((result, is_plain, _), names)| (*result, *is_plain, Reverse(names.len())));
    let width = groups.iter().map(|((.., label), _)| label.len()).max().unwrap_or_default();
    text += &format!("  tests  {:width$}  such as\n", "use");
    for ((.., label), names) in groups {
        let example = names.iter().min().expect("a group has a test");
        text += &format!("{:>7}  {label:width$}  {}\n", count(names.len() as u64), example);
    }
    text
}

const fn reason(omission: &Omission) -> &'static str {
    match omission {
        Omission::OtherSlice => "in another slice",
        Omission::NoTime => "the search ended first",
        Omission::TooCostly | Omission::Unfinished(_) => "too costly",
        Omission::NeedsOthers => "passes only with other tests",
    }
}

/// Why a test has had no schedule, although it should have.
fn why_not_searched(test: &TestCounts) -> Option<&'static str> {
    if test.schedules > 0 && test.omission != Some(Omission::NeedsOthers) {
        return None;
    }
    let needs_search = test.profile.as_ref().is_some_and(TestProfile::needs_search);
    test.omission.as_ref().map(reason).or_else(|| needs_search.then_some("does not run on its own"))
}

/// How many of the tests that should have had a schedule here have had one. Sequential tests would
/// flatter that share, so they count only if there are no others.
pub(super) fn share(summary: &TestSummary) -> Share {
    let mut searched = 0;
    let mut omitted = 0;
    let mut sequential = 0;
    let mut has_other_tests = false;
    for (_, test, profile) in profiles(summary) {
        if test.omission == Some(Omission::OtherSlice) {
            continue;
        }
        has_other_tests |= profile.needs_search();
        if why_not_searched(test).is_some() {
            omitted += 1;
        } else if is_sequential(test, profile) {
            sequential += 1;
        } else {
            searched += 1;
        }
    }
    let reached = if has_other_tests { searched } else { searched + sequential };
    Share { unit: ShareUnit::Tests, reached, total: reached + omitted }
}

fn is_sequential(test: &TestCounts, profile: &TestProfile) -> bool {
    test.schedules <= 1 && !profile.needs_search()
}

/// How many tests were searched with how many schedules, and which were not.
pub(super) fn rows(summary: &TestSummary, is_verbose: bool) -> Vec<Row> {
    let mut schedules = Vec::new();
    let mut omitted = BTreeMap::<_, Vec<_>>::new();
    let mut shallow = Vec::new();
    let mut stopped = Vec::new();
    let mut plain = 0;
    let mut never_alone = 0;
    for (name, test, profile) in profiles(summary) {
        if let Some(reason) = why_not_searched(test) {
            // A test whose only schedule has failed is listed as unconfirmed.
            if !summary.probable_margins.contains(name) {
                omitted.entry(reason).or_default().push(name);
            }
        } else if is_sequential(test, profile) {
            plain += 1;
            never_alone += u64::from(test.schedules == 0 && profile.follows_others);
        } else {
            schedules.push(test.schedules);
            if test.schedules < BASIC_SCHEDULES && test.failed == 0 && profile.is_concurrent() {
                shallow.push(name);
            }
        }
        if let Some(Omission::Unfinished(seed)) = test.omission {
            stopped.push(format!("{name} (seed {seed})"));
        }
    }
    schedules.sort_unstable();

    let mut rows = Vec::new();
    if let (Some(least), Some(most)) = (schedules.first(), schedules.last()) {
        let tests = counted(schedules.len() as u64, "test");
        let mut each = counted(*most, "schedule");
        if schedules.len() > 1 {
            each += " each";
        }
        if least < most {
            each = format!("{} to {each}", count(*least));
            if schedules.len() > 2 {
                each += &format!(" (median {})", count(schedules[schedules.len() / 2]));
            }
        }
        rows.push(("searched", format!("{tests}, with {each}")));
    }
    rows.extend(shared_runs(summary));
    if plain > 0 {
        let mut text = format!("{} with {NOTHING_TO_VARY}", counted(plain, "test"));
        if never_alone > 0 {
            text += &format!(", of which {} never ran alone", count(never_alone));
        }
        rows.push(("sequential", text));
    }
    let mut list = |label, what: &str, names: &[&str]| {
        if names.is_empty() {
            return;
        }
        let shown = if is_verbose { names.len() } else { names.len().min(NAMES_SHOWN) };
        let more = if shown < names.len() { " (-v lists all)" } else { "" };
        rows.push((label, format!("{}: {what}{more}", counted(names.len() as u64, "test"))));
        rows.extend(names[..shown].iter().map(|name| ("", format!("  {name}"))));
    };
    list("shallow", &format!("fewer than {BASIC_SCHEDULES} schedules"), &shallow);
    for (reason, names) in omitted {
        list("not searched", reason, &names);
    }
    let stopped = Vec::from_iter(stopped.iter().map(String::as_str));
    list("unfinished", "a run was stopped, and may be slow or stuck", &stopped);
    let what = "failed right after a pause, but the search ended before its analysis";
    list("unconfirmed", what, &Vec::from_iter(summary.unconfirmed()));
    let what = "failed only after another test had failed in the same process";
    list("side effect", what, &Vec::from_iter(summary.side_effects()));
    rows
}

/// The number of runs that several tests have shared, each under its own schedule.
pub(super) fn batches(summary: &TestSummary) -> Option<Row> {
    let runs = counted(summary.batches, "run");
    (summary.batches > 0)
        .then(|| ("batches", format!("{runs} of several tests each, in other orders")))
}

/// The runs in which tests could disturb each other.
fn shared_runs(summary: &TestSummary) -> Vec<Row> {
    let mut rows = Vec::new();
    if summary.pairs.total > 0 {
        let pairs = counted(summary.pairs.total, "pair");
        let text = format!(
            "{} of {pairs} of tests that use the same things",
            count(summary.pairs.searched)
        );
        rows.push(("in parallel", text));
    }
    rows.push(match summary.whole_suite_runs {
        0 => (
            "whole suite",
            "not searched, so tests that disturb each other may be missed".to_owned(),
        ),
        runs => ("whole suite", counted(runs, "schedule")),
    });
    rows
}

/// If the time has run out before some test had its turn: the duration for all basic schedules.
/// Only the part `search_ns` of the wall time grows with them.
pub(super) fn forecast(summary: &TestSummary, wall_ns: u64, search_ns: u64) -> Option<Row> {
    let is_waiting =
        |test: &TestCounts| test.schedules == 0 && test.omission == Some(Omission::NoTime);
    let concurrent = profiles(summary).filter(|(.., profile)| profile.is_concurrent());
    let mut tests = Vec::from_iter(concurrent.map(|(_, test, _)| test));
    tests.retain(|test| test.schedules > 0 || is_waiting(test));
    if !tests.iter().copied().any(is_waiting) {
        return None;
    }
    let done: u64 = tests.iter().map(|test| test.schedules.min(BASIC_SCHEDULES)).sum();
    let rest = BASIC_SCHEDULES * tests.len() as u64 - done;
    let needed_ns = wall_ns.saturating_add(search_ns.checked_div(done)?.saturating_mul(rest));
    let minutes = needed_ns.div_ceil(Span::from_secs(60).as_ns());
    let goal = format!("{BASIC_SCHEDULES} schedules for each concurrent test");
    Some(("hint", format!("{goal} need about `--duration {minutes}m`")))
}

/// One test, for web pages and CI systems.
#[derive(Debug)]
pub(super) struct TestRow<'a> {
    /// The test's name.
    pub(super) name: &'a str,
    /// What the search has found.
    pub(super) status: TestStatus,
    /// A longer description of what the search has found for the test.
    pub(super) details: String,
    /// What could make the test's runs differ.
    pub(super) uses: String,
    /// The runs in which the test has had a schedule of its own.
    pub(super) schedules: u64,
    /// The signatures of the test's failures.
    pub(super) signatures: BTreeSet<u64>,
}

/// The result of one test. The more important ones come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TestStatus {
    /// The test has both passed and failed.
    Flaky,
    /// The test has never passed.
    Fails,
    /// The test has had no schedule.
    NotSearched,
    /// The test has never failed.
    Passes,
    /// The test's runner has skipped it.
    Skipped,
}

impl TestStatus {
    /// The word for this result in the table of tests.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Flaky => "flaky",
            Self::Fails => "fails",
            Self::NotSearched => "not searched",
            Self::Passes => "passes",
            Self::Skipped => "skipped",
        }
    }
}

/// All tests, the most important first.
pub(super) fn all<'a>(summary: &'a TestSummary, runs: &Summary) -> Vec<TestRow<'a>> {
    let mut rows = Vec::new();
    for (name, test) in &summary.tests {
        let total = counted(test.passed + test.failed, "run");
        let (status, details) = if test.failed > 0 {
            let status =
                if summary.is_flaky(runs, test) { TestStatus::Flaky } else { TestStatus::Fails };
            let mut details = format!("failed in {} of {total}", count(test.failed));
            if let Some(cause) =
                summary.signatures_of(name).filter_map(|own| summary.cause(own)).min()
            {
                details += &format!(" ({}: {})", cause.class.name(), cause.condition);
            }
            (status, details)
        } else if summary.probable_margins.contains(name) {
            (TestStatus::NotSearched, "failed right after a pause, which is unconfirmed".to_owned())
        } else if let Some(reason) = why_not_searched(test) {
            (TestStatus::NotSearched, reason.to_owned())
        } else if test.passed > 0 {
            (TestStatus::Passes, format!("passed in {total}"))
        } else {
            // Its subtests have the failures.
            continue;
        };
        let uses = test.profile.as_ref().map(uses).unwrap_or_default();
        let signatures = summary.signatures_of(name).collect();
        rows.push(TestRow { name, status, details, uses, schedules: test.schedules, signatures });
    }
    for name in summary.skipped.iter().filter(|name| !summary.tests.contains_key(*name)) {
        rows.push(TestRow {
            name,
            status: TestStatus::Skipped,
            details: "the suite skips it".to_owned(),
            uses: String::new(),
            schedules: 0,
            signatures: BTreeSet::new(),
        });
    }
    rows.sort_by_key(|row| (row.status, row.schedules == 0));
    rows
}

#[cfg(test)]
mod tests {
    use protosim_cluster::suite::Variation;

    use super::*;

    #[test]
    fn forecast_extrapolates_to_the_tests_that_had_no_turn() {
        let profile =
            Some(TestProfile { uses: [Variation::Threads].into(), ..TestProfile::default() });
        let test = TestCounts { profile, ..TestCounts::default() };
        let minute = Span::from_secs(60).as_ns();
        let mut summary = TestSummary::default();
        summary.tests.insert("a".into(), TestCounts { schedules: 14, ..test.clone() });
        assert_eq!(forecast(&summary, minute, minute), None);
        summary.tests.insert("b".into(), TestCounts { omission: Some(Omission::NoTime), ..test });
        assert!(forecast(&summary, minute, minute / 2).unwrap().1.ends_with("`--duration 3m`"));
    }
}
