//! Removes steps that only prepare the failure: by making another server the leader, or by shifting
//! later events in time. None of them can go alone.
//!
//! So these passes change several things at once. Each returns candidates for the shrinker of real
//! programs.

use protosim_engine::engine::{LinkRates, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, StepDuration};
use protosim_engine::scenario::{Action, Clocks, Scenario, UntypedStep};

use super::SameFailure;
use super::remove::{self, fault_indexes, node_number, reseeded, without};
use super::search::Candidates;

/// The most faults that are tried as the whole cause of a failure.
const LAST_FAULTS: usize = 4;

/// Pairs are removed from scenarios with at most this many steps.
const PAIRS_AMONG: usize = 8;

/// How many other seeds to try for each step.
const SEEDS: u64 = 12;

/// The numbers of requests in a miniature.
const MINIATURE_REQUESTS: [u32; 2] = [1, 6];

/// The scenario with a perfect network and exact clocks, and without a workload that has no requests.
/// Few failures need any of that, and removing it piece by piece takes a run for each.
pub(super) fn without_noise(scenario: &Scenario) -> Scenario {
    let mut quiet = scenario.clone();
    quiet.network =
        LinkRates { jitter: Span::ZERO, tail: Span::ZERO, ..scenario.network.without_faults() };
    quiet.clock = Clocks::default();
    quiet.workload.take_if(|workload| workload.requests() == 0);
    quiet
}

/// *Miniatures*: a few requests, and one of the faults that wait for an event. The steps that follow
/// it after a delay are part of that fault.
///
/// Such a fault usually does the same harm to any request. Once it has a fixed time, it needs all
/// the steps that have led to that time. So these come first, and they are cheap if they pass.
pub(super) fn miniatures<'a>(
    subject: &SameFailure,
    scenario: &'a Scenario,
) -> Candidates<'a, Scenario> {
    let Some(workload) = &scenario.workload else { return Box::new(std::iter::empty()) };
    let total = workload.requests();
    let mut candidates = Vec::new();
    for count in MINIATURE_REQUESTS.into_iter().filter(|count| *count < total) {
        let parts = scenario.steps.chunk_by(|_, next| next.gate.is_relative() && next.on.is_none());
        for steps in parts.rev().filter_map(|part| scaled(part, total / count)).take(LAST_FAULTS) {
            let mut miniature = Scenario {
                steps,
                packet_faults: Vec::new(),
                workload: Some(workload.with_requests(count)),
                ..without_noise(scenario)
            };
            subject.system.assume_worst(subject.finding.property, &mut miniature);
            candidates.push(miniature);
        }
    }
    Box::new(candidates.into_iter())
}

/// A fault that waits for an event and the steps after it, in a run with `divisor` times fewer events.
/// `None` if `steps` begin otherwise.
fn scaled(steps: &[UntypedStep], divisor: u32) -> Option<Vec<UntypedStep>> {
    let mut steps = steps.to_vec();
    let first = steps.first_mut().filter(|step| step.action.fault().is_some())?;
    let on = first.on.as_mut()?;
    on.nth = on.nth.div_ceil(divisor);
    first.gate = Gate::Start;
    Some(steps)
}

/// The scenario whose steps wait for times instead of events: all at once, or one of them. An event
/// may no longer happen when other steps are gone.
pub(super) fn times_alone(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let all = 0..scenario.steps.len();
    let parts = std::iter::once(all.clone()).chain(all.map(|index| index..index + 1));
    Box::new(parts.map(|part| {
        let mut scenario = scenario.clone();
        for step in &mut scenario.steps[part] {
            if let (Gate::At(time), Some(_)) = (step.gate, &step.on) {
                // A recorded gate opens 1 ns before its event, so this is 1 ns after the event.
                step.gate = Gate::At(Time::from_ns(time.as_ns() + 2));
                step.on = None;
            }
        }
        scenario
    }))
}

/// The scenario without its last steps: half of them, a quarter, and so on.
pub(super) fn without_end(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let all = scenario.steps.len();
    let counts = std::iter::successors(Some(all / 2), |count| Some(count / 2));
    let counts = counts.take_while(|count| *count > 0);
    Box::new(counts.filter_map(move |count| remove::steps(scenario, all - count..all)))
}

/// The scenario with only its last faults or without one of them, in which two servers may change
/// their roles.
pub(super) fn other_servers(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let servers = scenario.cluster.servers();
    let singles = fault_indexes(scenario).into_iter().map(|index| without(scenario, &[index]));
    Box::new(last_faults(scenario).chain(singles).flat_map(move |fewer| {
        let pairs = (0..servers).flat_map(|one| (0..one).map(move |other| (one, other)));
        // Swapping a server with itself gives the candidate without a swap.
        std::iter::once((0, 0)).chain(pairs).map(move |pair| swapped(&fewer, pair))
    }))
}

/// The scenario with one of its faults, at whose end the last request begins. Other faults may only
/// keep a server in the state that it has for a moment after a restart.
pub(super) fn request_after_fault(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let all = fault_indexes(scenario);
    if all.len() + scenario.packet_faults.len() <= 1 {
        return Box::new(std::iter::empty());
    }
    Box::new(all.clone().into_iter().rev().filter_map(move |kept| {
        let step = &scenario.steps[kept];
        let (Gate::At(begin), StepDuration::For(span)) = (step.gate, &step.lasts) else {
            return None;
        };
        let others: Vec<usize> = all.iter().copied().filter(|index| *index != kept).collect();
        let mut fewer = Scenario { packet_faults: Vec::new(), ..without(scenario, &others) };
        let is_request = |step: &&mut UntypedStep| matches!(step.action, Action::Request(_));
        fewer.steps.iter_mut().rfind(is_request)?.gate = Gate::At(begin.plus(*span));
        Some(fewer)
    }))
}

/// The scenario with none of its faults or with a single one, the last one first.
pub(super) fn one_fault(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let all = fault_indexes(scenario);
    let kept = std::iter::once(None).chain(all.clone().into_iter().rev().map(Some));
    Box::new(kept.map(move |kept| {
        let others: Vec<usize> = all.iter().copied().filter(|index| Some(*index) != kept).collect();
        Scenario { packet_faults: Vec::new(), ..without(scenario, &others) }
    }))
}

/// The scenario whose power losses leave nothing to chance. Otherwise, what one of them loses
/// depends on all that came before, and little of that can go.
pub(super) fn plain_power_losses(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let is_loss = |step: &UntypedStep| {
        matches!(step.action.fault(), Some(Fault::Crash { .. } | Fault::PowerLoss { .. }))
    };
    if !scenario.steps.iter().any(is_loss) {
        return Box::new(std::iter::empty());
    }
    let clusters = scenario.cluster.plainer().into_iter();
    Box::new(clusters.map(|cluster| Scenario { cluster, ..scenario.clone() }))
}

/// The scenario without two of its steps.
pub(super) fn without_pairs(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let count = scenario.steps.len();
    if count > PAIRS_AMONG {
        return Box::new(std::iter::empty());
    }
    let pairs = (0..count).flat_map(|one| (0..one).map(move |other| [other, one]));
    Box::new(pairs.map(|pair| without(scenario, &pair)))
}

/// The scenario with only its last faults, or without one step or packet fault, under other seeds.
/// The more a run costs, the fewer seeds are tried.
pub(super) fn other_seeds(scenario: &Scenario, run_cost: u64) -> Candidates<'_, Scenario> {
    let packet_faults = (0..scenario.packet_faults.len())
        .map(|index| remove::packet_faults(scenario, index..index + 1));
    let steps = (0..scenario.steps.len()).map(|index| remove::steps(scenario, index..index + 1));
    let fewer = last_faults(scenario).chain(packet_faults.chain(steps).flatten());
    Box::new(fewer.flat_map(move |fewer| reseeded(fewer, SEEDS.div_ceil(run_cost))))
}

/// The scenario with none of its faults, with the last one, the last two, and so on.
fn last_faults(scenario: &Scenario) -> impl Iterator<Item = Scenario> {
    let all = fault_indexes(scenario);
    (0..all.len().min(LAST_FAULTS + 1)).map(move |kept| Scenario {
        packet_faults: Vec::new(),
        ..without(scenario, &all[..all.len() - kept])
    })
}

fn swapped(scenario: &Scenario, (one, other): (u8, u8)) -> Scenario {
    let mut scenario = scenario.clone();
    scenario.rename_nodes(&|selector| match node_number(selector, 'r') {
        Some(number) if number == one => Some(Selector::new(format!("r{other}"))),
        Some(number) if number == other => Some(Selector::new(format!("r{one}"))),
        Some(_) | None => Some(selector.clone()),
    });
    scenario
}
