//! Decides which failures of a test command get the experiments that find their causes.
//!
//! Those take a dozen runs, so one failure usually stands for all with its signature. But a margin
//! and a race can fail the same assertion. So a later failure gets its own experiments if its run
//! has lacked something that the known cause needs.

use std::collections::BTreeMap;

use protosim_engine::engine::Span;
use protosim_engine::run::{CauseClass, Outcome};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::interrupt::is_interrupted;
use super::shrinking::limit_trials;
use crate::report::summary::{Failure, Summary};
use crate::search::clock::Stopwatch;
use crate::search::sweep::SweepPlan;

/// The time for the experiments on one failure, or as long as this many of its runs if that is
/// more.
const LIMIT: Span = Span::from_secs(15);
const LIMIT_RUNS: u64 = 8;

/// No experiments begin once they have delayed the end of the search by this much. A failure
/// without a cause fails the command, so stopping on time would turn the last warnings into errors.
const OVERTIME: Span = Span::from_secs(30);

/// A failure that waits for its experiments.
struct Candidate {
    failure: Failure,
    test: Option<String>,
    wall_ns: u64,
}

#[derive(Default)]
pub(super) struct Causes {
    /// By signature. Until a test has passed once, it may simply be broken.
    waiting: BTreeMap<u64, Candidate>,
    /// For each signature, the number of failures that its cause did not explain.
    unexplained: BTreeMap<u64, u64>,
    overtime_ns: u64,
}

impl Causes {
    /// Takes a run that `summary` has counted, and adds the causes that can now be found. Returns
    /// each failure that has a new one, and a smaller scenario for it.
    pub(super) fn find(
        &mut self,
        system: &System,
        plan: &SweepPlan<'_>,
        summary: &mut Summary,
        (outcome, wall_ns): (&Outcome, u64),
    ) -> Vec<(Failure, Scenario)> {
        for finding in outcome.findings() {
            let signature = finding.signature();
            if plan.known.contains_key(&signature) || is_explained(summary, signature, outcome) {
                continue;
            }
            let count = self.unexplained.entry(signature).or_default();
            *count += 1;
            // Experiments that keep finding nothing new become rarer.
            if *count <= 4 || count.is_power_of_two() {
                let test = Summary::test_of(outcome, finding).cloned();
                let candidate = Candidate { failure: Failure::of(outcome, finding), test, wall_ns };
                self.waiting.entry(signature).or_insert(candidate);
            }
        }

        let is_ready = |signature: &u64, _: &mut Candidate| !summary.is_persistent(*signature);
        let mut found = Vec::new();
        for (signature, candidate) in Vec::from_iter(self.waiting.extract_if(.., is_ready)) {
            let Some((failure, scenario)) = self.diagnose(system, plan, candidate) else {
                continue;
            };
            if summary.cause(signature).is_none_or(|known| failure.cause.as_ref() < Some(known)) {
                summary.add_cause(failure.clone());
                found.push((failure, scenario));
            }
        }
        found
    }

    fn diagnose(
        &mut self,
        system: &System,
        plan: &SweepPlan<'_>,
        Candidate { failure, test, wall_ns }: Candidate,
    ) -> Option<(Failure, Scenario)> {
        if is_interrupted() || self.overtime_ns > OVERTIME.as_ns() {
            return None;
        }
        let stopwatch = Stopwatch::start();
        let is_overtime = (plan.is_over)();
        let scenario = system.draw(failure.seed, &plan.settings.of(failure.seed));
        let limit = LIMIT.max(Span::from_ns(wall_ns).times(LIMIT_RUNS));
        let result = limit_trials(system, limit, || {
            system.diagnose(&scenario, &failure.finding, test.as_deref())
        });
        if is_overtime {
            self.overtime_ns += stopwatch.ns();
        }
        let (cause, scenario) = result?;
        Some((Failure { cause: Some(cause), ..failure }, scenario))
    }
}

fn is_explained(summary: &Summary, signature: u64, outcome: &Outcome) -> bool {
    let (Some(cause), Some(run)) = (summary.cause(signature), &outcome.programs) else {
        return false;
    };
    // Nothing would be more serious.
    cause.class <= CauseClass::Hang || !cause.usually_passes || cause.is_present_in(run)
}
