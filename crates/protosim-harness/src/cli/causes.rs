//! Decides which failures of a test command get the experiments that find their causes.
//!
//! Those take a dozen runs, so one failure usually stands for all with its signature. But a margin
//! and a race can fail the same assertion. So a later failure gets its own experiments if its run
//! has lacked something that each known cause needs. Until these have found a cause for it, its
//! signature is no warning.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::OnceLock;

use protosim_engine::engine::Span;
use protosim_engine::run::{Cause, CauseClass, Exposure, Outcome, Runs};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::deadline;
use super::interrupt::is_interrupted;
use crate::report::summary::{Failure, Summary};
use crate::search::clock::Stopwatch;
use crate::search::sweep::SweepPlan;

/// The time for the experiments on one failure, unless `--shrink-limit` or this many of its runs
/// take longer.
const LIMIT: Span = Span::from_secs(15);
const LIMIT_RUNS: u64 = 12;

/// Without `--shrink-limit`, all experiments end this long after the search. A failure without a
/// cause fails the command, so stopping on time would turn the last warnings into errors.
const OVERTIME: Span = Span::from_secs(15);

/// How many failures of a signature wait for its test to pass once.
const WAITING: usize = 32;

/// A failure that waits for its experiments.
struct Candidate {
    failure: Failure,
    test: Option<String>,
    exposure: Exposure,
    wall_ns: u64,
}

/// The open questions about one signature.
#[derive(Default)]
struct Doubts {
    /// What has varied in the failing runs that no cause explains.
    unexplained: BTreeSet<Exposure>,
    /// The number of failures that might have had a new cause.
    count: u64,
    /// Whether experiments have used up their time in vain, as the next ones probably would.
    has_timed_out: bool,
}

#[derive(Default)]
pub(super) struct Causes {
    /// By signature. Until a test has passed once, it may simply be broken.
    waiting: BTreeMap<u64, Vec<Candidate>>,
    ready: VecDeque<Candidate>,
    doubts: BTreeMap<u64, Doubts>,
    overtime: Span,
    /// It starts when an experiment first notices that the search is over.
    since_end: OnceLock<Stopwatch>,
}

impl Causes {
    pub(super) fn new(shrink_limit: Option<Span>) -> Self {
        // Zero turns off shrinking, but the exit code still depends on the causes.
        let overtime = shrink_limit.filter(|limit| !limit.is_zero()).unwrap_or(OVERTIME);
        Self { overtime, ..Self::default() }
    }

    /// Takes a run that `summary` has counted.
    pub(super) fn add(
        &mut self,
        plan: &SweepPlan<'_>,
        summary: &Summary,
        outcome: &Outcome,
        wall_ns: u64,
    ) {
        for finding in outcome.findings() {
            if plan.known.contains_key(&finding.signature()) {
                continue;
            }
            let waiting = self.waiting.entry(finding.signature()).or_default();
            if waiting.len() < WAITING {
                waiting.push(Candidate {
                    failure: Failure::of(outcome, finding),
                    test: Summary::test_of(outcome, finding).cloned(),
                    exposure: outcome.programs.as_deref().map(Exposure::of).unwrap_or_default(),
                    wall_ns,
                });
            }
        }

        let is_ready = |signature: &u64, _: &mut Vec<_>| !summary.is_persistent(*signature);
        self.ready.extend(self.waiting.extract_if(.., is_ready).flat_map(|(_, ready)| ready));
    }

    /// Adds causes to the `summary` until one is the most serious of its signature. Returns its
    /// failure, and a smaller scenario.
    pub(super) fn find_next(
        &mut self,
        system: &System,
        plan: &SweepPlan<'_>,
        summary: &mut Summary,
    ) -> Option<(Failure, Scenario)> {
        let mut found = None;
        while found.is_none() {
            let candidate = self.ready.pop_front()?;
            let signature = candidate.failure.finding.signature();
            let doubts = self.doubts.entry(signature).or_default();
            let exposure = candidate.exposure.clone();
            let diagnosis = if doubts.deserves_experiments(summary, signature, &exposure) {
                self.diagnose(system, plan, candidate)
                    .filter(|(failure, _)| !repeats_known_cause(summary, failure))
            } else {
                None
            };

            let unexplained = &mut self.doubts.entry(signature).or_default().unexplained;
            match diagnosis {
                Some((failure, scenario)) => {
                    if summary.add_cause(failure.clone()) {
                        found = Some((failure, scenario));
                    }
                }
                None => drop(unexplained.insert(exposure)),
            }
            unexplained.retain(|run| !summary.causes_of(signature).any(|own| own.is_in(run)));
            if unexplained.is_empty() {
                summary.unexplained.remove(&signature);
            } else {
                summary.unexplained.insert(signature);
            }
        }
        found
    }

    /// Whether the time for all experiments is up.
    pub(super) fn is_late(&self, plan: &SweepPlan<'_>) -> bool {
        (plan.is_over)()
            && self.since_end.get_or_init(Stopwatch::start).ns() >= self.overtime.as_ns()
    }

    fn diagnose(
        &mut self,
        system: &System,
        plan: &SweepPlan<'_>,
        Candidate { failure, test, wall_ns, .. }: Candidate,
    ) -> Option<(Failure, Scenario)> {
        if is_interrupted() {
            return None;
        }
        let stopwatch = Stopwatch::start();
        let scenario = system.draw(failure.seed, &plan.settings.of(failure.seed));
        let limit = LIMIT.max(self.overtime).max(Span::from_ns(wall_ns).times(LIMIT_RUNS));
        let is_over = || stopwatch.ns() >= limit.as_ns() || self.is_late(plan);
        let result = deadline::enforce(&system.cancellation, Runs::Trials, &is_over, || {
            system.diagnose(&scenario, &failure.finding, test.as_deref())
        });
        let is_cut_short = is_over();
        if result.is_none() && is_cut_short {
            self.doubts.entry(failure.finding.signature()).or_default().has_timed_out = true;
        }
        let (cause, scenario) = result?;
        Some((Failure { cause: Some(Cause { is_cut_short, ..cause }), ..failure }, scenario))
    }
}

/// Whether the cause of a failure is probably only another way to meet a known one.
fn repeats_known_cause(summary: &Summary, failure: &Failure) -> bool {
    let Some(new) = &failure.cause else { return false };
    summary.causes_of(failure.finding.signature()).any(|known| {
        // A pause also moves the test towards a tick of the clock.
        let meets_tick = known.class == CauseClass::Clock && new.class == CauseClass::Margin;
        // Among many experiments on a random failure, some blame whatever they have changed.
        let is_luck = known.class == CauseClass::Randomness && new.class > CauseClass::Margin;
        (meets_tick || is_luck) && known.needs.is_subset(&new.needs)
    })
}

impl Doubts {
    /// Counts a failure whose run has had this exposure.
    fn deserves_experiments(&mut self, summary: &Summary, signature: u64, run: &Exposure) -> bool {
        let mut is_explained = false;
        for cause in summary.causes_of(signature) {
            // Nothing would be more serious.
            if cause.class <= CauseClass::Hang || !cause.usually_passes {
                return false;
            }
            // Most runs have what the lesser classes need, so that proves little.
            if cause.is_in(run) && cause.class <= CauseClass::Order {
                return false;
            }
            is_explained |= cause.is_in(run);
        }
        self.count += 1;
        // Experiments that keep finding nothing new become rarer.
        let is_due = !self.has_timed_out && (self.count <= 4 || self.count.is_power_of_two());
        is_due || !is_explained && self.unexplained.is_empty()
    }
}
