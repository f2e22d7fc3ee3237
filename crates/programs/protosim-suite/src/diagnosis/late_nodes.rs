//! The causes of failures that need a late node: a late message, a paused process or a slow disk.
//!
//! Linux delivers a message on loopback before its sender goes on, and many tests rely on that. So a late
//! message shows a race only if another message has overtaken it, as it could on any real network.

use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::{LATE_MESSAGES, TestResults};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;
use protosim_kernel::platform::Activation;

use super::{Cause, CauseClass, Diagnosis};

/// The moments at which a node can be late, each with the words for a delay there.
const MOMENTS: [(Activation, &str); 3] = [
    (Activation::Message, "a message is delayed"),
    (Activation::ChildWakeup, "a child process pauses"),
    (Activation::Sync, "a sync of a file is delayed"),
];

impl Diagnosis<'_> {
    /// If the best scenario delays both nodes and threads, keeps only one of the two if that is enough.
    pub(super) fn separate_nodes_from_threads(&mut self) -> Option<()> {
        let of_nodes = self.best.steps.iter().filter(|step| moment_of(step).is_some()).count();
        if of_nodes == 0 {
            return Some(());
        }
        for keeps_nodes in [false, true] {
            let is_kept = |step: &Step<_>| moment_of(step).is_some() == keeps_nodes;
            if of_nodes < self.best.steps.len()
                && self.try_change(|scenario| scenario.steps.retain(is_kept))?
            {
                break;
            }
        }
        // The condition names only one kind of delay.
        for index in (0..self.best.steps.len()).rev() {
            if self.best.steps.len() > 1 && moment_of(&self.best.steps[index]).is_some() {
                self.try_change(|scenario| drop(scenario.steps.remove(index)))?;
            }
        }
        Some(())
    }

    /// The cause of a failure that needs nothing but a message that does not arrive at once.
    pub(super) fn reliance_on_loopback(&mut self) -> Option<Cause> {
        if only_moment(&self.best) != Some(Activation::Message) {
            return None;
        }
        let outcome = self.run(&self.best.clone())?;
        if TestResults::of(&outcome)?.timeline.has_overtaken_message {
            return None;
        }
        let condition = "unless a message on loopback arrives at once".to_owned();
        let mut cause =
            Cause::new(CauseClass::Environment, Some(condition), &self.plain_circumstances());
        cause.needs.insert(LATE_MESSAGES.to_owned());
        Some(cause)
    }
}

/// What is late in a scenario, such as "a thread pauses".
pub(super) fn delay(scenario: &Scenario) -> &'static str {
    let moment = only_moment(scenario);
    let known = MOMENTS.iter().find(|(own, _)| Some(*own) == moment);
    known.map_or("a thread pauses", |(_, words)| words)
}

/// The condition of a race in this scenario.
pub(super) fn race_condition(scenario: &Scenario) -> String {
    match only_moment(scenario) {
        Some(_) => format!("if {}", delay(scenario)),
        None => "under some thread schedules".to_owned(),
    }
}

/// The moment of all steps, if they make nodes late in only one way.
fn only_moment(scenario: &Scenario) -> Option<Activation> {
    let first = moment_of(scenario.steps.first()?)?;
    scenario.steps.iter().all(|step| moment_of(step) == Some(first)).then_some(first)
}

fn moment_of<E>(step: &Step<Action<E>>) -> Option<Activation> {
    let Fault::Stall { at: Some(place), .. } = step.action.fault()? else { return None };
    Activation::named(place).filter(|moment| MOMENTS.iter().any(|(own, _)| own == moment))
}
