//! Finds failures that depend on the moment at which a test begins, relative to the clocks' ticks.
//!
//! A test that rounds a clock to milliseconds may fail for some of those moments. Any other test
//! and any pause shifts the moment, and would get the blame without these experiments.
//!
//! They are only for tests without a second thread. For the others, another phase also means
//! another schedule, and so could excuse a race.

use protosim_cluster::circumstance::{Circumstance, SECOND};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::Variation;
use protosim_engine::engine::Span;
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;
use protosim_kernel::platform::Activation;

use super::{Cause, CauseClass, Diagnosis, OTHER_SEEDS};

/// The multiples of this time spread evenly over a second, and also over a millisecond: both shares
/// are near a golden ratio.
const STEP_NS: u64 = 381_618_034;

/// The phases at which a test runs on its own.
const PHASES: u64 = 12;

/// A failure that survives this many other phases does not depend on them.
const CONTROL_PHASES: u64 = 3;

impl Diagnosis<'_> {
    /// The cause of a failure that the test has on its own and without delays, at some phases of
    /// the monotonic clock.
    pub(super) fn phase(&mut self) -> Option<Cause> {
        if !self.may_depend_on_phase() {
            return None;
        }
        let mut alone = self.alone()?;
        alone.steps.clear();
        alone.cluster.boot = false;
        let mut failing = None;
        let mut passing = None;
        for number in 0..PHASES {
            alone.cluster.circumstances = vec![Circumstance::Uptime(offset(number))];
            let outcome = self.run(&alone)?;
            if self.has_finding(&outcome) {
                failing = Some(alone.clone());
            } else if self.has_passed(&outcome) {
                passing = Some(alone.clone());
            }
            if failing.is_some() && passing.is_some() {
                break;
            }
        }
        let failing = failing?;
        let passing = passing?;

        // Another phase may merely have changed the test's random numbers.
        for number in 0..OTHER_SEEDS {
            let seed = failing.seed.derive("diagnosis", number);
            if !self.fails(&Scenario { seed, ..failing.clone() })?
                || self.fails(&Scenario { seed, ..passing.clone() })?
            {
                return None;
            }
        }
        self.best = failing;
        Some(phase_cause())
    }

    /// The cause of a failure whose other tests or holds only move the test to an unlucky phase.
    /// This finds the phases that are too rare for [`Self::phase`].
    pub(super) fn shifted_phase(&mut self) -> Option<Cause> {
        let tests = self.selection()?.tests;
        let is_sequential = |name: &String| {
            self.inventory.find(name).is_some_and(|(_, profile)| !profile.has_rivals())
        };
        if !self.may_depend_on_phase() || tests.is_empty() || !tests.iter().all(is_sequential) {
            return None;
        }
        for number in 1..=CONTROL_PHASES {
            let shifted = self.changed(|scenario| shift_clocks(scenario, number));
            if !self.fails(&shifted)? {
                return Some(phase_cause());
            }
        }
        None
    }

    /// The cause of a failure that only needs two readings of the wall clock to differ. A directed
    /// schedule has held the test after each of its readings.
    pub(super) fn tick_between_readings(&mut self) -> Option<Cause> {
        if self.has_rivals() {
            return None;
        }
        let is_at_reading = |step: &&Step<_>| {
            let Some(Fault::Stall { at: Some(place), .. }) = Action::fault(&step.action) else {
                return false;
            };
            place == Activation::ClockRead.name()
        };
        let step = self.best.steps.iter().find(is_at_reading)?.clone();
        let Some(&Fault::Stall { times: readings, .. }) = step.action.fault() else { return None };
        for reading in 0..readings {
            let mut once = step.clone();
            if let Some(Fault::Stall { after, times, .. }) = once.action.fault_mut() {
                *after = reading;
                *times = 1;
            }
            if self.try_change(|scenario| scenario.steps = vec![once])? {
                let condition = "if the wall clock ticks between two of its readings".to_owned();
                return Some(Cause::new(
                    CauseClass::Clock,
                    Some(condition),
                    &self.plain_circumstances(),
                ));
            }
        }
        None
    }

    fn may_depend_on_phase(&self) -> bool {
        let Some((_, profile)) = &self.test else { return false };
        profile.uses.contains(&Variation::Timers) && !profile.has_rivals()
    }
}

/// Each run has some phase, so this cause needs nothing to be varied.
fn phase_cause() -> Cause {
    Cause::new(CauseClass::Clock, Some("if a clock ticks at the wrong moment".to_owned()), &[])
}

const fn offset(number: u64) -> Span {
    Span::from_ns(number * STEP_NS % SECOND)
}

/// Gives both clocks the phases with this number.
pub(super) fn shift_clocks(scenario: &mut Scenario, number: u64) {
    let circumstances = &mut scenario.cluster.circumstances;
    circumstances.retain(|each| !matches!(each, Circumstance::Phase(_) | Circumstance::Uptime(_)));
    circumstances.push(Circumstance::Phase(offset(number)));
    circumstances.push(Circumstance::Uptime(offset(number)));
}
