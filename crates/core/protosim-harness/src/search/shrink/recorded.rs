//! Replaces random choices by recorded ones: lost packets, the time of each step, and the requests
//! of clients.
//!
//! A step that waits for the fortieth commit would move if requests were removed. So each step gets
//! the time that it had, and waits for the first event of its kind from just before that time on.
//!
//! Each pass runs the scenario once to record these. It returns candidates for the shrinker.

use protosim_engine::engine::{DiskRates, NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{ClientEvent, Listener, Notice};
use protosim_engine::scenario::untyped::{AnyWorkload, Opaque};
use protosim_engine::scenario::{Action, Request, Scenario, UntypedStep};
use protosim_engine::system::System;

use super::remove::keeping;
use super::search::Candidates;
use super::simplify::{last_time, round_up, unconditional};
use crate::search::moments::StepTimes;

/// The steps that the checker may take for each key, to find the evidence again.
const EVIDENCE_STEPS: u64 = 200_000;

/// Whether some reads or writes are slow or fail by chance.
pub(super) const fn fails_by_chance(disk: &DiskRates) -> bool {
    let DiskRates { tail_ppm, error_ppm, rot_ppm, lost_ppm, misdirected_ppm, misread_ppm, .. } =
        *disk;
    tail_ppm | error_ppm | rot_ppm | lost_ppm | misdirected_ppm | misread_ppm > 0
}

/// Proposes `scenario` with a list of its lost, late and duplicated packets instead of rates.
pub(super) fn packet_faults<'a>(
    system: &System,
    scenario: &'a Scenario,
) -> Candidates<'a, Scenario> {
    let (_, recorded) = system.runner().run_recorded(scenario);
    let mut scenario = scenario.clone();
    scenario.decide(system.names().kinds, recorded);
    Box::new(std::iter::once(scenario))
}

/// The steps that happened, and no others.
pub(super) fn fired<'a>(system: &System, scenario: &'a Scenario) -> Candidates<'a, Scenario> {
    let times = StepTimes::of(system, scenario);
    // A wait is never reported as begun, but the step that follows it needs it.
    let is_wait =
        |index: &usize| matches!(scenario.steps[*index].action.fault(), Some(Fault::Wait {}));
    let is_kept = |index, step: &_| {
        let action = (index..scenario.steps.len()).find(|index| !is_wait(index));
        is_expectation(step) || action.is_some_and(|action| times.begun.contains_key(&action))
    };
    Box::new(std::iter::once(keeping(scenario, is_kept)))
}

/// Steps at the times that they had, with the names of the nodes that they affected: all steps at
/// once, or one of them.
pub(super) fn times<'a>(system: &System, scenario: &'a Scenario) -> Candidates<'a, Scenario> {
    let times = StepTimes::of(system, scenario);
    let all = [times.all_fixed(scenario, true), times.all_fixed(scenario, false)];
    let indexes = 0..scenario.steps.len();
    Box::new(all.into_iter().chain(indexes.flat_map(move |index| {
        let fixed = times.one_fixed(scenario, index);
        let named = times.one_named(scenario, index);
        fixed.into_iter().chain(named)
    })))
}

impl StepTimes {
    fn of(system: &System, scenario: &Scenario) -> Self {
        let (_, times) = system.runner().run_watched(scenario, Self::default);
        times
    }

    /// The scenario with all steps at their times, without those that never happened. With
    /// `is_named`, roles such as `primary` are also replaced by the nodes that had them.
    fn all_fixed(&self, scenario: &Scenario, is_named: bool) -> Scenario {
        let mut scenario = scenario.clone();
        let steps = std::mem::take(&mut scenario.steps);
        let fixed = |(index, step): (usize, UntypedStep)| {
            if is_expectation(&step) {
                return Some(step);
            }
            let begun = *self.begun.get(&index)?;
            let step = at_its_time(&step, begun.at, self.ended.get(&index).copied());
            Some(if is_named { named(&scenario, &step, begun.nodes).unwrap_or(step) } else { step })
        };
        let steps = steps.into_iter().enumerate().filter_map(fixed).collect();
        scenario.steps = steps;
        scenario
    }

    fn one_fixed(&self, scenario: &Scenario, index: usize) -> Option<Scenario> {
        let begun = self.begun.get(&index)?.at;
        if is_expectation(&scenario.steps[index]) {
            return None;
        }
        let mut scenario = scenario.clone();
        let ended = self.ended.get(&index).copied();
        scenario.steps[index] = at_its_time(&scenario.steps[index], begun, ended);
        Some(scenario)
    }

    fn one_named(&self, scenario: &Scenario, index: usize) -> Option<Scenario> {
        let affected = self.begun.get(&index)?.nodes;
        let mut scenario = scenario.clone();
        scenario.steps[index] = named(&scenario, &scenario.steps[index], affected)?;
        Some(scenario)
    }
}

const fn is_expectation<E>(step: &Step<Action<E>>) -> bool {
    matches!(step.action, Action::Expect(_))
}

/// The step with its recorded times. It keeps its trigger, so that it still strikes within the same
/// event, and starts to wait for that one nanosecond earlier.
fn at_its_time<E: Clone>(
    step: &Step<Action<E>>,
    begun: Time,
    ended: Option<Time>,
) -> Step<Action<E>> {
    let mut step = step.clone();
    step.gate = match &mut step.on {
        None => Gate::At(begun),
        Some(trigger) => {
            trigger.nth = 1;
            Gate::At(Time::from_ns(begun.as_ns().saturating_sub(1)))
        }
    };
    if let (Some(_), Some(ended)) = (step.lasts.trigger(), ended) {
        step.lasts = StepDuration::For(ended.since(begun).max(Span::from_ns(1)));
    }
    step
}

/// The step with the name of the only node that it affected. `None` if it has that name already.
fn named(scenario: &Scenario, step: &UntypedStep, affected: NodeSet) -> Option<UntypedStep> {
    let mut affected = affected.iter();
    let (Some(only), None) = (affected.next(), affected.next()) else { return None };
    let name = scenario.names().name(only);
    let mut step = step.clone();
    let selector = only_selector(&mut step.action)?;
    if *selector == name {
        return None;
    }
    *selector = name;
    Some(step)
}

/// The selector of an action that affects nodes one by one.
fn only_selector<E>(action: &mut Action<E>) -> Option<&mut Selector> {
    let fault = match action {
        Action::Fault(fault) => fault,
        Action::Request(request) => return Some(&mut request.from),
        Action::Expect(_) => return None,
    };
    if matches!(fault, Fault::Partition { .. }) {
        return None;
    }
    let mut selectors = fault.selectors_mut();
    let selector = selectors.pop();
    if selectors.is_empty() { selector } else { None }
}

#[derive(Debug)]
struct SentRequest {
    at: Time,
    client: NodeIndex,
    /// The operation, as it is written in a scenario file.
    operation: String,
}

/// The requests of clients with their times.
#[derive(Debug, Default)]
struct Requests {
    sent: Vec<SentRequest>,
    /// When the faults stopped.
    healed: Option<Time>,
    /// Whether some operation has no text that can be parsed back.
    is_lossy: bool,
}

impl Listener for Requests {
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        if let Notice::Event(node, event) = notice
            && let Some(ClientEvent::Invoked(())) = event.client_event()
        {
            match event.operation_source() {
                Some(operation) => self.sent.push(SentRequest { at: now, client: node, operation }),
                None => self.is_lossy = true,
            }
        } else if let Notice::PhaseBegins(_) = notice {
            self.healed.get_or_insert(now);
        }
    }
}

/// The scenario with its requests as steps, instead of the workload.
///
/// The first candidate lists all requests, the second one only those before the faults stopped.
pub(super) fn requests<'a>(system: &System, scenario: &'a Scenario) -> Candidates<'a, Scenario> {
    let is_extended = scenario.branches.iter().any(|branch| branch.requests.is_some());
    let has_requests = |workload: &&Opaque<dyn AnyWorkload>| workload.requests() > 0 || is_extended;
    let Some(workload) = scenario.workload.as_ref().filter(has_requests) else {
        return Box::new(std::iter::empty());
    };
    let (_, requests) = system.runner().run_watched(scenario, Requests::default);
    if requests.is_lossy {
        tracing::debug!("an operation cannot be written as a step: keeping the random workload");
        return Box::new(std::iter::empty());
    }

    let all = with_requests(scenario, &requests.sent);
    let healed = requests.healed.unwrap_or(Time::MAX);
    let before = requests.sent.partition_point(|request| request.at < healed);
    let mut early = with_requests(scenario, &requests.sent[..before]);
    early.workload = Some(workload.with_requests(0));
    Box::new([all, early].into_iter())
}

/// The scenario with only those of its listed requests that the evidence of its history names. Then
/// the same without their conditions, and with the requests between them, which affect their timing.
pub(super) fn evidence<'a>(system: &System, scenario: &'a Scenario) -> Candidates<'a, Scenario> {
    let (_, _, history) = system.runner().run_with_history(scenario, Requests::default());
    let HistoryVerdict::NotLinearizable(evidence, _) = history.judge(EVIDENCE_STEPS) else {
        return Box::new(std::iter::empty());
    };

    // Each client sends its requests in the order of the steps. So a step corresponds to the first
    // operation of its client that no earlier step has matched.
    let operations = history.operations();
    let names = scenario.names();
    let only = |is_kept: &dyn Fn(&usize) -> bool| {
        let mut unmatched: Vec<usize> = (0..operations.len()).collect();
        let mut fewer = scenario.clone();
        fewer.steps.retain(|step| {
            let Action::Request(Request { from, .. }) = &step.action else { return true };
            let is_from_client = |index: &usize| names.name(operations[*index].node) == *from;
            let Some(first) = unmatched.iter().position(is_from_client) else { return false };
            is_kept(&unmatched.remove(first))
        });
        fewer
    };
    let plain = |mut fewer: Scenario| {
        for step in &mut fewer.steps {
            *step = unconditional(system, step);
        }
        fewer
    };

    let first = evidence.operations.iter().min();
    let last = evidence.operations.iter().max();
    let named = only(&|index| evidence.operations.contains(index));
    let between = only(&|index| (first..=last).contains(&Some(index)));
    let before = only(&|index| Some(index) <= last);
    Box::new(
        [named.clone(), plain(named), plain(between), plain(before.clone()), before].into_iter(),
    )
}

fn with_requests(scenario: &Scenario, requests: &[SentRequest]) -> Scenario {
    let mut scenario = scenario.clone();
    scenario.workload = None;
    // The list includes the requests of the branches.
    scenario.branches.iter_mut().for_each(|branch| branch.requests = None);
    for request in requests {
        let from = scenario.names().name(request.client);
        let operation = request.operation.clone();
        scenario.steps.push(Step::at(request.at, Action::Request(Request { from, operation })));
    }
    sort_steps(&mut scenario);
    let last = last_time(&scenario).plus(Span::from_ms(1));
    scenario.duration = scenario.duration.max(round_up(last));
    scenario
}

/// Sorts the steps by time, unless one of them depends on the step before it.
fn sort_steps(scenario: &mut Scenario) {
    let time = |step: &UntypedStep| match step.gate {
        Gate::At(time) => Some(time),
        Gate::Start => Some(Time::ZERO),
        Gate::After(_) | Gate::Settled(_) => None,
    };
    if scenario.steps.iter().all(|step| time(step).is_some()) {
        scenario.steps.sort_by_key(time);
    }
}
