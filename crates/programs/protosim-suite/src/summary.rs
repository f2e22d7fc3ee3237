//! The results of each test in many runs, and the causes of their failures.
//!
//! The harness's [`Summary`] counts the runs, and groups their failures by signature. This one adds
//! what concerns the tests. Like that one, it can be merged in any order.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::suite::{CalmResult, TestCounts, TestProfile, TestResults, UnattachedPlugin};
use protosim_engine::engine::Seed;
use protosim_engine::run::{Finding, Outcome};
use protosim_harness::report::summary::{Failure, Summary};
use serde::{Deserialize, Serialize};

use crate::diagnosis::{Cause, CauseClass};

/// The first number of a [rank](Failure::rank), which decides whose files are kept and reported.
/// The run of a single test is easier to read than that of a suite, even if it has more events.
const RANK_WITH_CAUSE: u64 = 0;
const RANK_OF_SINGLE_TEST: u64 = 1;
const RANK_OF_WHOLE_SUITE: u64 = 2;

/// What the runs of a search have shown about each test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TestSummary {
    /// The results of each test, if the runs differ only in their timing.
    pub(crate) tests: BTreeMap<String, TestCounts>,
    /// The tests that their runner has skipped in any run.
    pub(crate) skipped: BTreeSet<String>,
    /// The plugins that have failed to attach in any run.
    pub(crate) unattached_plugins: BTreeSet<UnattachedPlugin>,
    /// The runs of the whole suite after seed 0.
    pub(crate) whole_suite_runs: u64,
    /// The runs of several tests, each under its own schedule.
    #[serde(default)]
    pub(crate) batches: u64,
    /// The tests whose failure in a batch has not recurred without the earlier failures there.
    #[serde(default)]
    pub(crate) unrepeated: BTreeSet<String>,
    /// The tests that have failed right after a pause, and that the search had no time for.
    #[serde(default)]
    pub(crate) probable_margins: BTreeSet<String>,
    #[serde(default)]
    pub(crate) pairs: Pairs,
    /// How many runs have varied each thing, such as the time zone.
    pub(crate) varied: BTreeMap<String, u64>,
    /// The names of the tests that have failed with each signature.
    pub(crate) tests_by_signature: BTreeMap<u64, BTreeSet<String>>,
    /// All causes that experiments have found for each signature, each with the seed of its
    /// failure.
    causes: BTreeMap<u64, BTreeSet<(Cause, Seed)>>,
    /// The signatures with a failure that none of these causes explains.
    unexplained: BTreeSet<u64>,
}

/// The pairs of tests that use the same resource, and that their runner may overlap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pairs {
    pub(crate) total: u64,
    /// The number of pairs whose tests have run together.
    pub(crate) searched: u64,
}

/// The test to blame for a finding: the one that it names, or the only one that has failed.
pub(crate) fn blamed_test<'a>(outcome: &'a Outcome, finding: &Finding) -> Option<&'a String> {
    let failed = TestResults::of(outcome)?.tests.iter().filter(|(_, test)| test.failed > 0);
    let mut failed: Vec<_> = failed.map(|(name, _)| name).collect();
    if let [only] = failed[..] {
        return Some(only);
    }
    let names = |finding: &Finding, test: &String| finding.test.as_ref() == Some(test);
    if let Some(named) = failed.iter().find(|test| names(finding, test)) {
        return Some(named);
    }
    // A crash may name no test, but the other failures of its run do.
    failed.retain(|test| !outcome.findings().any(|other| names(other, test)));
    let [only] = failed[..] else { return None };
    Some(only)
}

/// Whether a run has had only one test.
pub(crate) fn is_single_test(outcome: &Outcome) -> bool {
    TestResults::of(outcome).is_some_and(|results| results.selected.is_some())
}

/// The [rank](Failure::rank) of the failures in a run, as long as they have no cause.
pub(crate) fn rank_of_run(outcome: &Outcome) -> Vec<u64> {
    vec![if is_single_test(outcome) { RANK_OF_SINGLE_TEST } else { RANK_OF_WHOLE_SUITE }]
}

impl TestSummary {
    /// Counts a run.
    pub(crate) fn add(&mut self, outcome: &Outcome) {
        let Some(results) = TestResults::of(outcome) else { return };
        self.skipped.extend(results.skipped.iter().cloned());
        self.unattached_plugins.extend(results.unattached_plugins.iter().cloned());
        self.add_silent_passes(&results.tests);
        self.add_tests(&results.tests);
        let is_whole_suite =
            !results.tests.is_empty() && results.selected.is_none() && !results.is_batch;
        self.batches += u64::from(results.is_batch);
        self.whole_suite_runs += u64::from(is_whole_suite && outcome.seed.number() > 0);
        for name in &results.varied {
            *self.varied.entry(name.clone()).or_default() += 1;
        }

        let mut counted = BTreeSet::new();
        for finding in outcome.findings().filter(|finding| counted.insert(finding.signature())) {
            if let Some(test) = blamed_test(outcome, finding) {
                let tests = self.tests_by_signature.entry(finding.signature()).or_default();
                tests.insert(test.clone());
            }
        }
    }

    /// A runner names a group only when its hook fails. Until then, it has passed with its tests.
    fn add_silent_passes(&mut self, more: &BTreeMap<String, TestCounts>) {
        for (name, test) in more {
            let is_member = |(other, test): (&String, &TestCounts)| {
                other.starts_with(name) && test.profile.is_some() && test.passed > 0
            };
            if test.failed > 0 && !self.tests.contains_key(name) && self.tests.iter().any(is_member)
            {
                self.tests.insert(name.clone(), TestCounts { passed: 1, ..TestCounts::default() });
            }
        }
    }

    fn add_tests(&mut self, more: &BTreeMap<String, TestCounts>) {
        for (name, more) in more {
            self.tests.entry(name.clone()).or_default().merge(more);
        }
    }

    /// Adds another part of the search. The order of the parts does not matter.
    pub(crate) fn merge(&mut self, other: Self) {
        self.add_tests(&other.tests);
        self.skipped.extend(other.skipped);
        self.unattached_plugins.extend(other.unattached_plugins);
        self.whole_suite_runs += other.whole_suite_runs;
        self.batches += other.batches;
        self.unrepeated.extend(other.unrepeated);
        self.probable_margins.extend(other.probable_margins);
        self.pairs.total += other.pairs.total;
        self.pairs.searched += other.pairs.searched;
        for (name, runs) in other.varied {
            *self.varied.entry(name).or_default() += runs;
        }
        for (signature, tests) in other.tests_by_signature {
            self.tests_by_signature.entry(signature).or_default().extend(tests);
        }
        for (signature, causes) in other.causes {
            self.causes.entry(signature).or_default().extend(causes);
        }
        self.unexplained.extend(other.unexplained);
    }

    fn profiles(&self) -> impl Iterator<Item = &TestProfile> {
        self.tests.values().filter_map(|test| test.profile.as_ref())
    }

    /// The tests with a probable margin that has had no experiments.
    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &str> {
        self.probable_margins.iter().map(String::as_str)
    }

    /// The tests that have failed only after the failure of another test in their batch.
    pub(crate) fn side_effects(&self) -> impl Iterator<Item = &str> {
        let has_no_failure =
            |name: &&String| self.tests.get(*name).is_none_or(|test| test.failed == 0);
        self.unrepeated.iter().filter(has_no_failure).map(String::as_str)
    }

    /// Whether the tests can run on their own.
    pub(crate) fn lists_tests(&self) -> bool {
        self.profiles().next().is_some()
    }

    /// Whether the inventory has shown that the timing matters to none of the tests.
    pub(crate) fn is_sequential(&self) -> bool {
        self.lists_tests()
            && self
                .profiles()
                .all(|test| !test.is_concurrent() && test.result != CalmResult::Stopped)
    }

    /// The signatures with which a test has failed.
    pub(crate) fn signatures_of(&self, test: &str) -> impl Iterator<Item = u64> {
        let own = self.tests_by_signature.iter().filter(move |(_, tests)| tests.contains(test));
        own.map(|(signature, _)| *signature)
    }

    /// Whether a test has both passed and failed. Some runners name only the tests that fail, so a
    /// run that passes as a whole counts too.
    pub(crate) fn is_flaky(&self, runs: &Summary, test: &TestCounts) -> bool {
        test.failed > 0 && (test.passed > 0 || runs.passed > 0 && !self.lists_tests())
    }

    /// Whether this is the signature of a test that has failed in most runs, none of which has
    /// passed. Such a failure must not crowd out those of flaky tests.
    pub(crate) fn is_persistent(&self, runs: &Summary, signature: u64) -> bool {
        let names = self.tests_by_signature.get(&signature).into_iter().flatten();
        let tests = names.filter_map(|name| self.tests.get(name));
        if self.lists_tests() {
            return tests.map(|test| test.passed).max() == Some(0);
        }
        // A test that always fails may do so with several errors, such as two exit codes.
        let with_signature = runs.failures_by_signature.get(&signature).copied();
        let failures = tests.map(|test| test.failed).chain(with_signature).max().unwrap_or(0);
        !self.tests.is_empty() && runs.passed == 0 && 10 * failures >= 9 * runs.failed
    }

    /// The signatures that have a cause, each with its most serious one.
    pub(crate) fn causes(&self) -> impl Iterator<Item = (u64, &Cause)> {
        self.causes.keys().filter_map(|signature| Some((*signature, self.cause(*signature)?)))
    }

    /// The most serious cause that is known for a signature.
    pub(crate) fn cause(&self, signature: u64) -> Option<&Cause> {
        self.causes_of(signature).next()
    }

    /// All causes that are known for a signature, the most serious first.
    pub(crate) fn causes_of(&self, signature: u64) -> impl Iterator<Item = &Cause> {
        self.causes.get(&signature).into_iter().flatten().map(|(cause, _)| cause)
    }

    /// The cause that experiments have found for this very failure.
    pub(crate) fn cause_of_failure(&self, failure: &Failure) -> Option<&Cause> {
        let causes = self.causes.get(&failure.finding.signature())?;
        causes.iter().find(|(_, seed)| *seed == failure.seed).map(|(cause, _)| cause)
    }

    /// Adds the cause of a failure. If it is the most serious one of its signature so far, returns
    /// the failure with a [rank](Failure::rank) that precedes all others.
    pub(crate) fn add_cause(&mut self, failure: Failure, cause: Cause) -> Option<Failure> {
        let causes = self.causes.entry(failure.finding.signature()).or_default();
        let is_most_serious = causes.first().is_none_or(|(known, _)| cause < *known);
        // These follow the order of causes, so that `merge` also prefers the most serious one.
        // Among equals, the last number puts the later one first.
        let rank = vec![
            RANK_WITH_CAUSE,
            cause.class as u64,
            cause.usually_passes.into(),
            cause.pause.unwrap_or_default().as_ns(),
            u64::MAX - causes.len() as u64,
        ];
        if !causes.iter().any(|(known, _)| *known == cause) {
            causes.insert((cause, failure.seed));
        }
        is_most_serious.then_some(Failure { rank, ..failure })
    }

    /// Notes whether a signature has a failure that none of its causes explains.
    pub(crate) fn set_unexplained(&mut self, signature: u64, is_unexplained: bool) {
        if is_unexplained {
            self.unexplained.insert(signature);
        } else {
            self.unexplained.remove(&signature);
        }
    }

    /// Why the failures with this signature are an error, whatever the class of their most serious
    /// cause.
    pub(crate) fn aggravation(
        &self,
        signature: u64,
        tolerated: &[CauseClass],
    ) -> Option<&'static str> {
        if self.causes_of(signature).any(|cause| !cause.usually_passes) {
            Some("the suite fails in its own order")
        } else if !tolerated.contains(&self.cause(signature)?.class) {
            None
        } else if self.causes_of(signature).any(|cause| !tolerated.contains(&cause.class)) {
            Some("it has a second cause, whose class is in --fail-on")
        } else {
            self.unexplained.contains(&signature).then_some("it has also failed without that")
        }
    }

    /// Whether the failures with this signature are only a warning, if these classes are
    /// `tolerated`.
    pub(crate) fn is_warning(&self, signature: u64, tolerated: &[CauseClass]) -> bool {
        self.cause(signature).is_some_and(|cause| tolerated.contains(&cause.class))
            && self.aggravation(signature, tolerated).is_none()
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::suite::Variation;

    use super::*;
    use crate::test_support::{Run, Searched, cause, profile, signature};

    const TOLERATED: [CauseClass; 2] = [CauseClass::Order, CauseClass::Clock];

    #[test]
    fn finding_is_blamed_on_the_test_that_it_names() {
        // The first name is a prefix of the second, up to a backtick.
        let outcome = Run::new(1).fails("parses").fails("parses`: x").outcome();
        let blamed = outcome.findings().map(|finding| blamed_test(&outcome, finding).unwrap());
        assert_eq!(Vec::from_iter(blamed), ["parses", "parses`: x"]);
    }

    #[test]
    fn crash_is_blamed_on_the_only_failed_test_without_a_finding() {
        let outcome = Run::new(1).crashes("a").fails("b").outcome();
        assert_eq!(blamed_test(&outcome, outcome.finding().unwrap()).unwrap(), "a");
        let outcome = Run::new(1).crashes("a").crashes("b").outcome();
        assert_eq!(blamed_test(&outcome, outcome.finding().unwrap()), None);
    }

    #[test]
    fn failure_is_persistent_until_its_test_has_passed_once() {
        let mut searched = Searched::default();
        searched.add(Run::new(0).fails("a").lists("a", profile(&[Variation::Threads])));
        assert!(searched.summary.is_persistent(&searched.runs, signature("a")));
        searched.add(Run::new(1).passes("a"));
        assert!(!searched.summary.is_persistent(&searched.runs, signature("a")));
    }

    #[test]
    fn command_that_never_passes_is_persistent_whatever_its_errors() {
        let mut searched = Searched::default();
        for seed in 0..6 {
            let mut run = Run::new(seed).fails("sh");
            run.findings[0].place = format!("exit code {}", 1 + seed % 2);
            searched.add(run);
        }
        let Searched { runs, summary } = &searched;
        assert_eq!(runs.failures.len(), 2);
        assert!(runs.failures.keys().all(|signature| summary.is_persistent(runs, *signature)));
    }

    #[test]
    fn group_whose_hook_fails_has_passed_with_its_tests() {
        let mut searched = Searched::default();
        searched.add(Run::new(0).passes("pool opens").lists("pool opens", profile(&[])));
        searched.add(Run::new(1).fails("pool"));
        assert!(searched.summary.is_flaky(&searched.runs, &searched.summary.tests["pool"]));
    }

    #[test]
    fn tolerated_cause_is_a_warning_unless_something_aggravates_it() {
        let order = || cause(CauseClass::Order, &[]);
        let mut warned = Searched::default();
        warned.add_with_cause(Run::new(1).fails("a"), order());
        assert!(warned.summary.is_warning(signature("a"), &TOLERATED));
        assert!(!warned.summary.is_warning(signature("a"), &[]));

        let reason = |change: &dyn Fn(&mut Searched)| {
            let mut searched = warned.clone();
            change(&mut searched);
            assert!(!searched.summary.is_warning(signature("a"), &TOLERATED));
            searched.summary.aggravation(signature("a"), &TOLERATED).unwrap()
        };
        let add =
            |searched: &mut Searched, cause| searched.add_with_cause(Run::new(2).fails("a"), cause);
        assert_eq!(
            reason(&|searched| add(searched, Cause { usually_passes: false, ..order() })),
            "the suite fails in its own order"
        );
        assert_eq!(
            reason(&|searched| add(searched, cause(CauseClass::Randomness, &[]))),
            "it has a second cause, whose class is in --fail-on"
        );
        assert_eq!(
            reason(&|searched| searched.summary.set_unexplained(signature("a"), true)),
            "it has also failed without that"
        );
    }

    #[test]
    fn failure_with_the_most_serious_cause_comes_first_and_a_single_test_before_the_suite() {
        let mut searched = Searched::default();
        let first_seed =
            |searched: &Searched| searched.runs.failures[&signature("a")][0].seed.number();
        searched.add(Run::new(1).fails("a"));
        searched.add(Run::new(2).fails("a").selects("a"));
        assert_eq!(first_seed(&searched), 2);
        searched.add_with_cause(Run::new(3).fails("a"), cause(CauseClass::Clock, &["date"]));
        searched.add_with_cause(Run::new(4).fails("a"), cause(CauseClass::Clock, &[]));
        searched.add_with_cause(Run::new(5).fails("a"), cause(CauseClass::Randomness, &[]));
        assert_eq!(first_seed(&searched), 4);
    }

    #[test]
    fn slices_merge_in_any_order_and_keep_the_most_serious_cause() {
        let mut margin = Searched::default();
        margin
            .add_with_cause(Run::new(1).fails("a").varies("date"), cause(CauseClass::Margin, &[]));
        let mut race = Searched::default();
        race.add_with_cause(Run::new(2).fails("a").passes("b"), cause(CauseClass::Race, &[]));

        let merged = |mut first: Searched, second: Searched| {
            first.runs.merge(second.runs);
            let saved = serde_json::to_value(second.summary).unwrap();
            first.summary.merge(serde_json::from_value(saved).unwrap());
            first
        };
        let Searched { runs, summary } = merged(margin.clone(), race.clone());
        let reversed = merged(race, margin);
        assert_eq!((&runs, &summary), (&reversed.runs, &reversed.summary));
        assert_eq!(summary.tests["a"].failed, 2);
        let reported = &runs.failures[&signature("a")][0];
        assert_eq!(summary.cause_of_failure(reported).unwrap().class, CauseClass::Race);
    }
}
