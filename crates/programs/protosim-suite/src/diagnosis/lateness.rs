//! Tells a narrow margin from a race, if many short delays add up.
//!
//! Each of them is too short to count as a pause, but together they may break a deadline. That is
//! most common in Python, which switches threads only after 5 ms. Such a failure is no race if both
//! of these experiments say so:
//!
//! 1. The order of the threads does not explain it. In Python, the test gets schedules with quick
//!    switches, which take next to no time.
//! 2. Without any schedule, the test fails in the same way if one thread wakes up late, by as much
//!    as those delays have added up to. That thread has no interpreter's lock, so its pause is
//!    judged alike in all languages.

use protosim_cluster::circumstance::Circumstance;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::TestResults;
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Selector, Step};
use protosim_engine::run::Outcome;
use protosim_engine::scenario::Action;
use protosim_kernel::platform::Activation;

use super::timing::{Effect, RUNTIME_NAP, SHORTEST_HOLD, change_holds};
use super::{Cause, Diagnosis};

/// Event loops round their timeouts up to this unit, so a hold may delay them by that much more.
const ROUNDING: Span = Span::from_ms(1);

/// Quick switches seldom repeat the order of a failing run exactly, so they get this many seeds.
const QUICK_SEEDS: u64 = 16;

/// The moments at which a thread is made late, and how many of each are tried.
const MOMENTS: [(Activation, u32); 2] = [(Activation::Start, 8), (Activation::Wakeup, 64)];

impl Diagnosis<'_> {
    /// The cause of a failure that looks like a race, if one late thread explains it.
    pub(super) fn lateness(&mut self) -> Option<Cause> {
        if self.pause <= RUNTIME_NAP && !self.has_interpreter() {
            return None;
        }
        let before = (self.best.clone(), self.pause, self.last_failure, self.last_pass);
        let cause = self.cause_of_late_thread();
        if cause.is_none() {
            (self.best, self.pause, self.last_failure, self.last_pass) = before;
        }
        cause
    }

    fn cause_of_late_thread(&mut self) -> Option<Cause> {
        let delay = self.needed_delay()?;
        if delay <= RUNTIME_NAP || !self.try_late_thread(delay.plus(ROUNDING))? {
            return None;
        }
        match self.effect_of_holds(self.nap().min(RUNTIME_NAP))? {
            Effect::Reordering => None,
            Effect::Other(cause) => Some(cause),
        }
    }

    /// How much the holds must delay the test in total. `None` if a missed deadline cannot explain
    /// the failure.
    fn needed_delay(&mut self) -> Option<Span> {
        let delay = total_delay(&self.run(&self.best.clone())?);
        if self.aftermath(delay).is_some() {
            return None;
        }
        if !self.has_interpreter() {
            return Some(delay);
        }

        let mut quick = self.alone().unwrap_or_else(|| self.best.clone());
        change_holds(&mut quick, |span| span.min(SHORTEST_HOLD));
        quick.cluster.circumstances.push(Circumstance::QuickSwitches);
        for number in 0..QUICK_SEEDS {
            let outcome = self.run(&quick)?;
            if self.has_finding(&outcome) {
                tracing::debug!(number, "the test also fails with quick switches");
                return Some(total_delay(&outcome));
            }
            quick.seed = self.best.seed.derive("diagnosis", number);
        }
        Some(delay)
    }

    /// Searches for one start or wake-up of a thread at which a pause fails the test on its own.
    /// Keeps that scenario, and returns whether there is one.
    fn try_late_thread(&mut self, pause: Span) -> Option<bool> {
        let mut faults = self.best.steps.iter().filter_map(|step| step.action.fault());
        let node = faults.find_map(|fault| fault.selectors().pop())?.clone();
        let mut alone = self.alone().unwrap_or_else(|| self.best.clone());
        alone.cluster.circumstances.retain(|other| *other != Circumstance::QuickSwitches);

        for (moment, count) in MOMENTS {
            for after in 0..count {
                let stall = Action::Fault(stall(node.clone(), moment, after, pause));
                let late = Scenario { steps: vec![Step::at(Time::ZERO, stall)], ..alone.clone() };
                let outcome = self.run(&late)?;
                if self.has_finding(&outcome) {
                    self.best = late;
                    return Some(true);
                }
                // The test has no further moment of this kind.
                if total_delay(&outcome).is_zero() {
                    break;
                }
            }
        }
        Some(false)
    }
}

fn total_delay(outcome: &Outcome) -> Span {
    TestResults::of(outcome).map_or(Span::ZERO, |run| run.pause.plus(run.timeline.preempted))
}

fn stall(node: Selector, moment: Activation, after: u32, span: Span) -> Fault {
    let at = Some(moment.name().to_owned());
    Fault::Stall {
        node,
        after,
        span,
        places: None,
        at,
        times: 1,
        until_overtaken: false,
        all_threads: false,
    }
}
