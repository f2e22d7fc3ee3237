//! Replaces random choices by recorded ones: lost packets, the time of each step, and the requests
//! of clients.
//!
//! A step that waits for the fortieth commit would move if requests were removed. So each step gets
//! the time that it had, and waits for the first event of its kind from just before that time on.

use protosim_engine::engine::{DiskRates, NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{ClientEvent, Listener, Notice};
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

/// The same run with a list of lost, late and duplicated packets in the place of rates.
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
    let is_kept = |place, step: &_| is_expectation(step) || times.begun.contains_key(&place);
    Box::new(std::iter::once(keeping(scenario, is_kept)))
}

/// Steps at the times that they had, with the names of the nodes that they affected: all steps at
/// once, or one of them.
pub(super) fn times<'a>(system: &System, scenario: &'a Scenario) -> Candidates<'a, Scenario> {
    let times = StepTimes::of(system, scenario);
    let all = [times.all_fixed(scenario, true), times.all_fixed(scenario, false)];
    let places = 0..scenario.steps.len();
    Box::new(all.into_iter().chain(places.flat_map(move |place| {
        let (fixed, named) = (times.one_fixed(scenario, place), times.one_named(scenario, place));
        fixed.into_iter().chain(named)
    })))
}

impl StepTimes {
    fn of(system: &System, scenario: &Scenario) -> Self {
        system.runner().run_watched(scenario, Self::default).1
    }

    /// The scenario with all steps at their times, without those that never happened.
    fn all_fixed(&self, scenario: &Scenario, is_named: bool) -> Scenario {
        let mut scenario = scenario.clone();
        let steps = std::mem::take(&mut scenario.steps);
        let fixed = |(place, step): (usize, UntypedStep)| {
            if is_expectation(&step) {
                return Some(step);
            }
            let begun = *self.begun.get(&place)?;
            let step = at_its_time(&step, begun.0, self.ended.get(&place).copied());
            Some(if is_named { named(&scenario, &step, begun.1).unwrap_or(step) } else { step })
        };
        let steps = steps.into_iter().enumerate().filter_map(fixed).collect();
        scenario.steps = steps;
        scenario
    }

    fn one_fixed(&self, scenario: &Scenario, place: usize) -> Option<Scenario> {
        let (begun, _) = *self.begun.get(&place)?;
        if is_expectation(&scenario.steps[place]) {
            return None;
        }
        let mut scenario = scenario.clone();
        let ended = self.ended.get(&place).copied();
        scenario.steps[place] = at_its_time(&scenario.steps[place], begun, ended);
        Some(scenario)
    }

    fn one_named(&self, scenario: &Scenario, place: usize) -> Option<Scenario> {
        let (_, affected) = *self.begun.get(&place)?;
        let mut scenario = scenario.clone();
        scenario.steps[place] = named(&scenario, &scenario.steps[place], affected)?;
        Some(scenario)
    }
}

const fn is_expectation<E>(step: &Step<Action<E>>) -> bool {
    matches!(step.action, Action::Expect(_))
}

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
    let word = only_selector(&mut step.action)?;
    if *word == name {
        return None;
    }
    *word = name;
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
    let mut words = fault.selectors_mut();
    let word = words.pop();
    if words.is_empty() { word } else { None }
}

/// The requests of clients with their times.
#[derive(Debug, Default)]
struct Requests {
    sent: Vec<(Time, NodeIndex, String)>,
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
                Some(text) => self.sent.push((now, node, text)),
                None => self.is_lossy = true,
            }
        } else if let Notice::PhaseBegins(_) = notice {
            self.healed.get_or_insert(now);
        }
    }
}

/// The scenario with its requests as steps, in the place of the workload.
///
/// The first candidate lists all requests, the second one only those before the faults stopped.
pub(super) fn requests<'a>(system: &System, scenario: &'a Scenario) -> Candidates<'a, Scenario> {
    let Some(workload) = scenario.workload.as_ref().filter(|workload| workload.requests() > 0)
    else {
        return Box::new(std::iter::empty());
    };
    let requests = system.runner().run_watched(scenario, Requests::default).1;
    if requests.is_lossy {
        return Box::new(std::iter::empty());
    }
    let all = with_requests(scenario, &requests.sent);
    let healed = requests.healed.unwrap_or(Time::MAX);
    let before = requests.sent.partition_point(|(time, ..)| *time < healed);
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
    // Each client sends its requests in the order of the steps.
    let (operations, names) = (history.operations(), scenario.names());
    let only = |is_kept: &dyn Fn(&usize) -> bool| {
        let mut unmatched: Vec<_> = operations.iter().map(|it| Some(names.name(it.node))).collect();
        let mut fewer = scenario.clone();
        fewer.steps.retain(|step| {
            let Action::Request(Request { from, .. }) = &step.action else { return true };
            let place = unmatched.iter_mut().position(|it| it.take_if(|it| it == from).is_some());
            place.as_ref().is_some_and(is_kept)
        });
        fewer
    };
    let plain = |mut fewer: Scenario| {
        fewer.steps.iter_mut().for_each(|step| *step = unconditional(system, step));
        fewer
    };
    let (first, last) = (evidence.operations.iter().min(), evidence.operations.iter().max());
    let named = only(&|place| evidence.operations.contains(place));
    let between = only(&|place| (first..=last).contains(&Some(place)));
    let before = only(&|place| Some(place) <= last);
    Box::new(
        [named.clone(), plain(named), plain(between), plain(before.clone()), before].into_iter(),
    )
}

fn with_requests(scenario: &Scenario, requests: &[(Time, NodeIndex, String)]) -> Scenario {
    let mut scenario = scenario.clone();
    scenario.workload = None;
    for (time, node, operation) in requests {
        let (from, operation) = (scenario.names().name(*node), operation.clone());
        scenario.steps.push(Step::at(*time, Action::Request(Request { from, operation })));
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
