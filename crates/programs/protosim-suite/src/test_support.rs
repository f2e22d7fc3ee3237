//! Builds the outcomes of runs for unit tests, without a simulation.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::property_names::TEST;
use protosim_cluster::suite::{TestCounts, TestProfile, TestResults, Variation};
use protosim_engine::engine::world::Counters;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::run::{
    Coverage, Effects, FaultCounts, Finding, FindingKind, Outcome, ProgramDetails, RequestCounts,
    Reservations, Symptoms, Verdict,
};
use protosim_harness::report::summary::{Failure, Summary};

use crate::diagnosis::{Cause, CauseClass};
use crate::summary::{TestSummary, rank_of_run};

/// The failed assertion of a test.
pub(crate) fn finding(test: &str) -> Finding {
    Finding {
        kind: FindingKind::Safety,
        property: TEST,
        test: Some(test.to_owned()),
        place: format!("`{test}`: AssertionError"),
        message: format!("The test `{test}` fails.").into(),
        at: Time::ZERO,
    }
}

/// The signature of [`finding`].
pub(crate) fn signature(test: &str) -> u64 {
    finding(test).signature()
}

/// The profile of a test that has passed in the inventory.
pub(crate) fn profile(uses: &[Variation]) -> TestProfile {
    TestProfile { uses: uses.iter().copied().collect(), ..TestProfile::default() }
}

/// A cause of this class that needs these things to be varied.
pub(crate) fn cause(class: CauseClass, needs: &[&str]) -> Cause {
    let cause = Cause::new(class, Some("sometimes".to_owned()), &[]);
    Cause { needs: needs.iter().map(|name| (*name).to_owned()).collect(), ..cause }
}

/// The description of one run.
#[derive(Clone, Default)]
pub(crate) struct Run {
    pub(crate) seed: u64,
    pub(crate) findings: Vec<Finding>,
    pub(crate) results: TestResults,
}

impl Run {
    /// A run of the whole suite, still without any test.
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed, ..Self::default() }
    }

    fn counts(&mut self, test: &str) -> &mut TestCounts {
        self.results.tests.entry(test.to_owned()).or_default()
    }

    pub(crate) fn passes(mut self, test: &str) -> Self {
        self.counts(test).passed = 1;
        self
    }

    pub(crate) fn fails(mut self, test: &str) -> Self {
        self.counts(test).failed = 1;
        self.findings.push(finding(test));
        self
    }

    /// A test ends the process. That finding names no test.
    pub(crate) fn crashes(mut self, test: &str) -> Self {
        self.counts(test).failed = 1;
        let place = "the program is killed by SIGSEGV".to_owned();
        let crash = Finding { kind: FindingKind::Panic, test: None, place, ..finding(test) };
        self.findings.push(crash);
        self
    }

    /// The run is an inventory, and has this profile of a test.
    pub(crate) fn lists(mut self, test: &str, profile: TestProfile) -> Self {
        self.counts(test).profile = Some(profile);
        self
    }

    /// The run has only this test.
    pub(crate) fn selects(mut self, test: &str) -> Self {
        self.counts(test).schedules = 1;
        self.results.selected = Some(test.to_owned());
        self
    }

    pub(crate) fn varies(mut self, name: &str) -> Self {
        self.results.varied.insert(name.to_owned());
        self
    }

    pub(crate) fn outcome(self) -> Outcome {
        let mut findings = self.findings.into_iter();
        let verdict = findings.next().map_or(Verdict::Pass, |first| Verdict::Fail(Box::new(first)));
        let details = ProgramDetails {
            fails_for_all_seeds: false,
            booted_at: None,
            boot: Span::ZERO,
            search: "delays".to_owned(),
            found_by: BTreeMap::new(),
            effects: Effects::default(),
            reservations: Reservations::default(),
            requests: RequestCounts::default(),
            extension: Arc::new(self.results),
            symptoms: Symptoms::default(),
            properties: Vec::new(),
            suspects: Vec::new(),
            lost_writes: Vec::new(),
        };
        Outcome {
            seed: Seed::new(self.seed),
            verdict,
            further: findings.collect(),
            is_cut_short: false,
            is_branch: false,
            trace_hash: self.seed.into(),
            counters: Counters::default(),
            requests: 0,
            view_changes: 0,
            virtual_time: Span::ZERO,
            faults: FaultCounts::default(),
            unfired: Vec::new(),
            waived: Vec::new(),
            coverage: Coverage::default(),
            replicas: 0,
            clients: 1,
            programs: Some(Box::new(details)),
        }
    }
}

/// Both summaries of a search.
#[derive(Clone, Default)]
pub(crate) struct Searched {
    pub(crate) runs: Summary,
    pub(crate) summary: TestSummary,
}

impl Searched {
    pub(crate) fn add(&mut self, run: Run) -> Outcome {
        let outcome = run.outcome();
        self.runs.add_ranked(&outcome, 1, &rank_of_run(&outcome));
        self.summary.add(&outcome);
        outcome
    }

    /// Adds a run whose first finding has this cause.
    pub(crate) fn add_with_cause(&mut self, run: Run, cause: Cause) {
        let outcome = self.add(run);
        let finding = outcome.finding().unwrap();
        let cause = Cause { test: finding.test.clone(), ..cause };
        if let Some(failure) = self.summary.add_cause(Failure::of(&outcome, finding), cause) {
            self.runs.rerank(failure);
        }
    }
}
