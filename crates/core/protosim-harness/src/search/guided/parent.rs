//! A run from which others branch off, and its beginning as a scenario.

use std::path::PathBuf;
use std::sync::Arc;

use protosim_engine::engine::Time;
use protosim_engine::faults::Gate;
use protosim_engine::scenario::{Branch, Expect, Scenario, UntypedStep};

use super::pool::{Chain, chains, has_only_faults};

/// A run up to the last moment at which a branch may begin.
#[derive(Debug)]
pub(super) struct Parent {
    /// The run's scenario, whose faults stop at the last moment at which a branch may begin.
    pub(super) scenario: Scenario,
    /// When each step began, if it did.
    begun: Vec<Option<Time>>,
    /// The chains of faults that had not begun by that moment.
    pending: Vec<Chain>,
    /// The file from which the run was read.
    pub(super) file: Option<PathBuf>,
    _counter: Arc<()>,
}

impl Parent {
    /// Keeps a run up to `end`. `begun` has the index and the time of each step that has begun.
    pub(super) fn new(
        scenario: &Scenario,
        begun: &[(usize, Time)],
        end: Time,
        file: Option<PathBuf>,
        counter: Arc<()>,
    ) -> Self {
        let mut times = vec![None; scenario.steps.len()];
        for (step, at) in begun {
            times[*step] = Some(*at);
        }
        let pending = pending_chains(&scenario.steps, &times, end).collect();
        let (steps, begun) = steps_until(&scenario.steps, &times, end).into_iter().unzip();
        let mut kept = Scenario {
            steps,
            duration: end.since(Time::ZERO),
            expect: Expect { may_skip_requests: true, ..Expect::default() },
            ..scenario.clone()
        };
        kept.branches.retain(|branch| branch.at < end);
        Self { scenario: kept, begun, pending, file, _counter: counter }
    }

    /// The content of its file in a corpus.
    pub(super) fn text(&self) -> Vec<u8> {
        let mut scenario = self.scenario.clone();
        drop_late_steps(&mut scenario);
        serde_json::to_vec(&scenario.spelled()).expect("a scenario can be written")
    }

    /// The chains of faults that had not begun by `at`. A seed draws them for its own cluster, such
    /// as the new disk for a replica that it removes.
    pub(super) fn pending(&self, at: Time) -> Vec<Chain> {
        let later = pending_chains(&self.scenario.steps, &self.begun, at);
        later.chain(self.pending.iter().cloned()).collect()
    }

    /// The scenario that repeats this run up to `branch`, and whose faults stop at `end`.
    pub(super) fn branch(&self, branch: Branch, end: Time) -> Scenario {
        let mut scenario = self.scenario.clone();
        let kept = steps_until(&self.scenario.steps, &self.begun, branch.at);
        scenario.steps = kept.into_iter().map(|(step, _)| step).collect();
        scenario.branches.retain(|earlier| earlier.at < branch.at);
        scenario.branches.push(branch);
        scenario.duration = end.since(Time::ZERO);
        drop_late_steps(&mut scenario);
        scenario
    }
}

/// Each chain, with the index of its last step that has begun by `end`. `times` says when each of
/// the `steps` began.
fn progress<'a>(
    steps: &'a [UntypedStep],
    times: &'a [Option<Time>],
    end: Time,
) -> impl Iterator<Item = (&'a [UntypedStep], &'a [Option<Time>], Option<usize>)> {
    let mut first = 0;
    chains(steps).map(move |chain| {
        let times = &times[first..first + chain.len()];
        first += chain.len();
        // A step without an effect has no time, but a later one may have waited for it.
        let last = times.iter().rposition(|at| at.is_some_and(|at| at <= end));
        (chain, times, last)
    })
}

/// The chains of faults that have not begun by `end`.
fn pending_chains<'a>(
    steps: &'a [UntypedStep],
    times: &'a [Option<Time>],
    end: Time,
) -> impl Iterator<Item = Chain> {
    progress(steps, times, end)
        .filter(|(chain, _, last)| last.is_none() && has_only_faults(chain))
        .map(|(chain, ..)| Chain::from(chain))
}

/// The chains that have begun by `end`, with the times of their steps. A chain keeps its later
/// faults, which often complete the first one, but not its later requests.
///
/// The other steps have had no effect yet, so the run up to `end` is the same without them.
fn steps_until(
    steps: &[UntypedStep],
    times: &[Option<Time>],
    end: Time,
) -> Vec<(UntypedStep, Option<Time>)> {
    let mut kept = Vec::new();
    for (chain, times, last) in progress(steps, times, end) {
        let Some(last) = last else { continue };
        let later = chain[last + 1..].iter().take_while(|step| step.action.fault().is_some());
        let length = last + 1 + later.count();
        kept.extend(chain[..length].iter().cloned().zip(times.iter().copied()));
    }
    kept
}

/// Removes the steps whose time is after the end of the faults, and those that wait for them.
pub(super) fn drop_late_steps(scenario: &mut Scenario) {
    let duration = scenario.duration;
    let mut is_late = false;
    scenario.steps.retain(|step| {
        is_late = match step.gate {
            Gate::Start => false,
            Gate::At(time) => time.since(Time::ZERO) > duration,
            Gate::After(gap) => is_late || gap > duration,
            Gate::Settled(_) => is_late,
        };
        !is_late
    });
}

#[cfg(test)]
mod tests {
    use protosim_engine::engine::Span;
    use protosim_engine::faults::{Fault, Selector, Step};
    use protosim_engine::scenario::{Action, Request};

    use super::*;

    #[test]
    fn chain_of_faults_is_either_kept_as_a_whole_or_pending() {
        let at = |ms| Time::ZERO.plus(Span::from_ms(ms));
        let crash = |node| Action::Fault(Fault::Crash { node: Selector::new(node) });
        let request = Request { from: Selector::new("c0"), operation: "get k".to_owned() };
        let steps: [UntypedStep; 5] = [
            Step::at(at(1), crash("r0")),
            Step::after(Span::from_ms(8), crash("r1")),
            Step::at(at(6), crash("r2")),
            Step::after(Span::ZERO, crash("r0")),
            Step::at(at(7), Action::Request(request)),
        ];
        let times = [1, 9, 6, 6, 7].map(|ms| Some(at(ms)));

        let kept = steps_until(&steps, &times, at(5));
        assert_eq!(Vec::from_iter(kept.into_iter().map(|(step, _)| step)), steps[..2]);
        let pending = Vec::from_iter(pending_chains(&steps, &times, at(5)));
        assert_eq!(pending, [Chain::from(&steps[2..4])]);
    }
}
