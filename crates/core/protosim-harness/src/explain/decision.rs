//! The moment of decision: when did a failure become inevitable?
//!
//! A run is replayed up to a moment, and the rest is drawn again: see [`Redraw`]. The share of
//! these runs that still violate the property rises with the moment.
//!
//! The *curve* has that share for the time of each cause in the explanation. It is measured in
//! *rounds*, each with one run for every moment. Reports of shrunk failures show the result.

use protosim_engine::engine::{Seed, Time};
use protosim_engine::format;
use protosim_engine::run::{Finding, Outcome};
use protosim_engine::scenario::{Redraw, Scenario};
use protosim_engine::system::System;
use serde::Serialize;

use super::cause::Cause;

/// The runs of a whole curve.
pub const RUNS: u64 = 480;

/// The most runs for one moment, and the least that say something.
const ROUNDS_MAX: u64 = 40;
const ROUNDS_MIN: u64 = 8;

/// How many events all runs may have together. A limit of events, unlike one of time, gives the
/// same curve on every machine.
const EVENT_BUDGET: u64 = 2_000_000;

/// From this share on, the failure counts as inevitable, in percent.
const INEVITABLE_PERCENT: u64 = 90;

/// The share of failing runs as a function of the moment from which they differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
pub struct Decision {
    /// The first moment from which at least nine of ten runs fail. It is missing if other runs
    /// escape until the violation itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ns: Option<u64>,
    /// The number of runs for each moment.
    pub runs: u64,
    /// For the start and each cause: its time in nanoseconds, and how many runs fail that are equal
    /// up to then.
    pub curve: Vec<(u64, u64)>,
}

/// The most events of a run that resembles one with this many events. A run that fails ends early.
pub(super) const fn events_max(events: u64) -> u64 {
    events.saturating_mul(4).saturating_add(20_000)
}

/// The start and the times of the causes, as many as runs with this many events allow.
fn moments(causes: &[Cause], finding: &Finding, events: u64) -> Vec<Time> {
    // The last causes of a failure without progress are what it repeats until the end.
    let is_stuck = finding.kind.is_slowness();
    let end = Time::from_ns(finding.at.as_ns() / if is_stuck { 2 } else { 1 });
    let causes = causes.iter().map(|cause| cause.at);
    let mut all: Vec<_> =
        std::iter::once(Time::ZERO).chain(causes).filter(|at| *at < end).collect();
    all.dedup();

    // If the budget is too small for all moments, evenly spaced ones are kept.
    let most = EVENT_BUDGET / ROUNDS_MIN / events.max(1);
    match usize::try_from(most).unwrap_or(usize::MAX) {
        most if most >= all.len() => all,
        0..3 => {
            tracing::debug!(
                events,
                "the run is too long to find when the failure became inevitable"
            );
            Vec::new()
        }
        most => (0..most).map(|index| all[index * (all.len() - 1) / (most - 1)]).collect(),
    }
}

impl Decision {
    /// Measures the curve at each of `causes`, with at most `runs` runs. It ends early
    /// when `is_over` says so. `None` if the runs were too few.
    #[must_use]
    pub fn of(
        system: &System,
        scenario: &Scenario,
        outcome: &Outcome,
        causes: &[Cause],
        runs: u64,
        is_over: &dyn Fn() -> bool,
    ) -> Option<Self> {
        let finding = outcome.finding()?;
        let moments = moments(causes, finding, outcome.counters.events);
        let mut curve: Vec<(u64, u64)> = moments.iter().map(|at| (at.as_ns(), 0)).collect();
        let rounds_max = runs.checked_div(moments.len() as u64)?.min(ROUNDS_MAX);
        if rounds_max < ROUNDS_MIN {
            tracing::debug!(runs, "too few runs to find when the failure became inevitable");
            return None;
        }

        let mut runner = system.for_trials().runner();
        runner.controls().events_max = Some(events_max(outcome.counters.events));
        let mut other = scenario.clone();
        let mut rounds = 0;
        let mut events = 0;
        while rounds < rounds_max && (events < EVENT_BUDGET || rounds < ROUNDS_MIN) {
            // An interrupted round is discarded, so that all moments have the same number of runs.
            let mut next = curve.clone();
            for (at, failed) in &mut next {
                if is_over() {
                    return Self::new(curve, rounds);
                }
                // All moments share the seed of a round, so their shares are comparable.
                other.redraw = Some(Redraw { after: Time::from_ns(*at), seed: Seed::new(rounds) });
                let outcome = runner.run(&other);
                if outcome.verdict.is_unfinished() {
                    return Self::new(curve, rounds);
                }
                events += outcome.counters.events;
                if outcome.findings().any(|found| found.property == finding.property) {
                    *failed += 1;
                }
            }
            curve = next;
            rounds += 1;
        }
        Self::new(curve, rounds)
    }

    fn new(curve: Vec<(u64, u64)>, rounds: u64) -> Option<Self> {
        if rounds < ROUNDS_MIN {
            tracing::debug!(rounds, "stopped before finding when the failure became inevitable");
            return None;
        }
        let inevitable = curve
            .iter()
            .rev()
            .take_while(|(_, failed)| failed * 100 >= rounds * INEVITABLE_PERCENT);
        let at_ns = inevitable.last().map(|(at, _)| *at);
        Some(Self { at_ns, runs: rounds, curve })
    }

    /// The moment of decision in words.
    #[must_use]
    pub fn sentence(&self) -> String {
        let share = |(_, failed): (u64, u64)| format!("{failed} of {}", self.runs);
        let time = |(at, _): (u64, u64)| format::time(Time::from_ns(at));
        match self.curve.iter().position(|(at, _)| Some(*at) == self.at_ns) {
            Some(0) => {
                let share = share(self.curve[0]);
                format!(
                    "Inevitable from the start: {share} runs with other faults and delays fail."
                )
            }
            Some(index) => {
                let before = self.curve[index - 1];
                let after = self.curve[index];
                let (_, failed_before) = before;
                format!(
                    "Decided at {}: {} runs that branch off there fail, compared with {} at {}.",
                    time(after),
                    share(after),
                    failed_before,
                    time(before)
                )
            }
            None => {
                let last = self.curve[self.curve.len() - 1];
                let share = share(last);
                let time = time(last);
                format!(
                    "Avoidable until the end: only {share} runs that branch off at {time} fail."
                )
            }
        }
    }
}
