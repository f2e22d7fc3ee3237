//! Simplifies values: rates become zero, sizes become defaults, spans and counts become smaller.
//!
//! Each pass returns candidates for the shrinker. A candidate that equals an earlier scenario costs
//! no run, so passes need not avoid those.

use protosim_engine::engine::random::MILLION;
use protosim_engine::engine::{DiskRates, LinkRates, NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger};
use protosim_engine::scenario::{Action, Clocks, Scenario, UntypedStep};
use protosim_engine::system::System;

use super::remove::{modified, node_number, reseeded};
use super::search::Candidates;

/// How many other seeds to try where a change moves all randomness.
const SEEDS: u64 = 12;

/// How many seeds to try without random disk delays, and with one slow disk instead.
const SEEDS_WITHOUT_TAIL: u64 = 24;
const SEEDS_SLOW: u64 = 4;

/// Units for rounding, in nanoseconds.
const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;

/// One candidate for each change.
fn each<'a>(scenario: &'a Scenario, changes: &'a [fn(&mut Scenario)]) -> Candidates<'a, Scenario> {
    Box::new(changes.iter().map(move |change| modified(scenario, change)))
}

/// The candidates of each step, one step after the other.
pub(super) fn each_step<'a, I: IntoIterator<Item = UntypedStep> + 'a>(
    scenario: &'a Scenario,
    simpler: impl Fn(&'a UntypedStep) -> I + 'a,
) -> Candidates<'a, Scenario> {
    Box::new(scenario.steps.iter().enumerate().flat_map(move |(index, step)| {
        simpler(step)
            .into_iter()
            .map(move |step| modified(scenario, |changed| changed.steps[index] = step))
    }))
}

/// No random loss, duplication, delay or failure, and exact clocks.
pub(super) fn calm(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let changes: &[fn(&mut Scenario)] = &[
        |scenario| {
            let links = &mut scenario.network;
            links.loss_ppm = 0;
            links.duplicate_ppm = 0;
            links.tail_ppm = 0;
        },
        |scenario| scenario.network.loss_ppm = 0,
        |scenario| scenario.network.duplicate_ppm = 0,
        |scenario| (scenario.network.tail_ppm, scenario.network.tail) = (0, Span::ZERO),
        |scenario| scenario.clock = Clocks::default(),
        |scenario| (scenario.disk.tail_ppm, scenario.disk.tail) = (0, Span::ZERO),
        |scenario| {
            let disk = &mut scenario.disk;
            disk.error_ppm = 0;
            disk.rot_ppm = 0;
            disk.lost_ppm = 0;
            disk.misdirected_ppm = 0;
            disk.misread_ppm = 0;
        },
        |scenario| scenario.disk.error_ppm = 0,
        |scenario| scenario.disk.rot_ppm = 0,
        |scenario| scenario.disk.lost_ppm = 0,
        |scenario| scenario.disk.misdirected_ppm = 0,
        |scenario| scenario.disk.misread_ppm = 0,
        |scenario| {
            scenario.disk.crash_late_ppm = 0;
            scenario.disk.crash_late = Span::ZERO;
        },
    ];
    each(scenario, changes)
}

/// Default sizes and latencies, under other seeds too.
pub(super) fn defaults(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let latencies = [
        modified(scenario, |scenario| {
            let base = LinkRates::default();
            scenario.network.latency = base.latency;
            scenario.network.jitter = base.jitter;
        }),
        modified(scenario, |scenario| {
            let base = DiskRates::default();
            let disk = &mut scenario.disk;
            disk.write_latency = base.write_latency;
            disk.read_latency = base.read_latency;
            disk.jitter = base.jitter;
            disk.sector_latency = base.sector_latency;
        }),
    ];
    let clusters = scenario.cluster.plainer().into_iter();
    let clusters =
        clusters.map(|cluster| modified(scenario, |scenario| scenario.cluster = cluster));
    let changed = clusters.chain(latencies).filter(move |changed| changed != scenario);
    Box::new(changed.flat_map(|changed| reseeded(changed, SEEDS)))
}

/// Clusters in which rare events need fewer requests.
pub(super) fn smaller_cluster(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let clusters = scenario.cluster.smaller().into_iter();
    Box::new(clusters.map(|cluster| modified(scenario, |scenario| scenario.cluster = cluster)))
}

/// Fewer or simpler commands in the section `cluster`.
pub(super) fn fewer_commands(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let clusters = scenario.cluster.with_fewer_commands();
    Box::new(clusters.map(|cluster| modified(scenario, |scenario| scenario.cluster = cluster)))
}

/// Equal latencies for all packets and writes, and crashes that keep all writes or none.
pub(super) fn even(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let changes: &[fn(&mut Scenario)] = &[
        |scenario| scenario.network.jitter = Span::ZERO,
        |scenario| scenario.disk.jitter = Span::ZERO,
        |scenario| scenario.disk.sector_latency = Span::ZERO,
        |scenario| (scenario.disk.crash_kept_ppm, scenario.disk.crash_lost_ppm) = (MILLION, 0),
        |scenario| {
            // Keeping all writes is the simpler of the two, so it is never undone.
            if scenario.disk.crash_kept_ppm != MILLION {
                scenario.disk.crash_kept_ppm = 0;
                scenario.disk.crash_lost_ppm = MILLION;
            }
        },
    ];
    each(scenario, changes)
}

/// Fewer requests, under other seeds too.
pub(super) fn fewer_requests(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let Some(workload) = &scenario.workload else { return Box::new(std::iter::empty()) };
    let requests = workload.requests();
    let parts = [requests / 4, requests / 2, requests - requests / 4, requests.saturating_sub(1)];
    let fewer = (0..4).chain(parts);
    Box::new(fewer.filter(move |fewer| *fewer < requests).flat_map(move |fewer| {
        let workload = Some(workload.with_requests(fewer));
        reseeded(modified(scenario, |scenario| scenario.workload = workload), SEEDS)
    }))
}

/// Returns a copy of `step` whose request has no condition.
pub(super) fn unconditional(system: &System, step: &UntypedStep) -> UntypedStep {
    let mut step = step.clone();
    if let Action::Request(request) = &mut step.action
        && let Some(operation) = (system.unconditional)(&request.operation)
    {
        request.operation = operation;
    }
    step
}

/// Simpler workloads.
pub(super) fn plain_workload(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let plainer = scenario.workload.iter().flat_map(|workload| workload.plainer());
    Box::new(
        plainer.map(|workload| modified(scenario, |scenario| scenario.workload = Some(workload))),
    )
}

/// No requests after the faults have stopped.
pub(super) fn without_late_requests(scenario: &Scenario) -> Candidates<'_, Scenario> {
    // A workload with zero requests still sends some after the faults.
    let is_late = scenario.workload.as_ref().is_some_and(|workload| workload.requests() == 0);
    if !is_late {
        return Box::new(std::iter::empty());
    }
    Box::new(reseeded(modified(scenario, |scenario| scenario.workload = None), SEEDS))
}

/// A shorter run. Steps keep their times.
pub(super) fn shorter_run(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let duration = scenario.duration;
    let last = last_time(scenario);
    let shorter = [10, 25, 50, 75, 90].map(|percent| round_up(duration.percent(percent)));
    Box::new(
        shorter
            .into_iter()
            .filter(move |shorter| *shorter < duration && *shorter > last)
            .map(move |shorter| modified(scenario, |scenario| scenario.duration = shorter)),
    )
}

/// The latest time of a step.
pub(super) fn last_time(scenario: &Scenario) -> Span {
    let times = scenario.steps.iter().map(|step| match step.gate {
        Gate::At(time) => time.since(Time::ZERO),
        Gate::Start | Gate::After(_) | Gate::Settled(_) => Span::ZERO,
    });
    times.max().unwrap_or_default()
}

/// Rounds up to a millisecond, and from 50 ms on to 10 or 100 ms.
pub(super) fn round_up(span: Span) -> Span {
    let ms = span.as_ns().div_ceil(MILLISECOND);
    let grain = match ms {
        0..50 => 1,
        50..500 => 10,
        _ => 100,
    };
    Span::from_ms(ms.div_ceil(grain) * grain)
}

/// Shorter faults, one step at a time.
pub(super) fn shorter_faults(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        let span = step.lasts.span().unwrap_or_default();
        let shorter = [Span::from_ms(1), span.percent(10), span.percent(50)];
        let grains = [1_000, 100, 10, 1].map(|ms| ms * MILLISECOND);
        let rounded = grains.map(|grain| Span::from_ns(span.as_ns() / grain * grain));
        let spans = shorter.into_iter().chain(rounded);
        let spans = spans.filter(move |shorter| (Span::from_ms(1)..span).contains(shorter));
        spans.map(|shorter| Step { lasts: StepDuration::For(shorter), ..step.clone() })
    })
}

/// Steps that wait for an earlier event of their kind, one step at a time.
pub(super) fn earlier(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        let nth = step.on.as_ref().map_or(1, |on| on.nth);
        let less = [1, 2, nth / 2, nth - nth / 4, nth - 1].into_iter();
        let less = less.filter(move |less| (1..nth).contains(less));
        less.map(|nth| Step { on: step.on.clone().map(|on| Trigger { nth, ..on }), ..step.clone() })
    })
}

/// A single node instead of a selector for many, and fewer nodes on the sides of a partition.
pub(super) fn single_nodes(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_fault(scenario, narrower)
}

/// As [`each_step`], for the faults in steps.
fn each_fault(
    scenario: &Scenario,
    simpler: fn(&Scenario, &Fault) -> Vec<Fault>,
) -> Candidates<'_, Scenario> {
    each_step(scenario, move |step| {
        let faults =
            step.action.fault().into_iter().flat_map(move |fault| simpler(scenario, fault));
        faults.map(|fault| Step { action: Action::Fault(fault), ..step.clone() })
    })
}

fn narrower(scenario: &Scenario, fault: &Fault) -> Vec<Fault> {
    if let Fault::Partition { sides } = fault {
        return narrower_sides(sides);
    }
    let mut narrower = Vec::new();
    for (end, selector) in fault.selectors().into_iter().enumerate() {
        if node_number(selector, 'r').is_some() || node_number(selector, 'c').is_some() {
            continue;
        }
        for node in NodeIndex::first(scenario.cluster.servers()) {
            let mut fault = fault.clone();
            *fault.selectors_mut()[end] = scenario.names().name(node);
            narrower.push(fault);
        }
    }
    narrower
}

/// Names instead of a role, in each partition between one server and all others.
pub(super) fn named_sides(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_fault(scenario, |scenario, fault| {
        let has_role = matches!(fault, Fault::Partition { sides }
            if sides.len() == 2 && sides[1] == [Selector::new("replicas")]);
        if !has_role {
            return Vec::new();
        }

        let servers = || NodeIndex::first(scenario.cluster.servers());
        let name = |node| scenario.names().name(node);
        let alone = |one| {
            let others = servers().filter(|other| *other != one).map(name).collect();
            Fault::Partition { sides: vec![vec![name(one)], others] }
        };
        servers().map(alone).collect()
    })
}

fn narrower_sides(sides: &[Vec<Selector>]) -> Vec<Fault> {
    let mut narrower = Vec::new();
    for (side, selectors) in sides.iter().enumerate() {
        for index in 0..selectors.len() {
            let mut sides = sides.to_vec();
            sides[side].remove(index);
            sides.retain(|side| !side.is_empty());
            if sides.len() > 1 {
                narrower.push(Fault::Partition { sides });
            }
        }
    }
    narrower
}

/// Steps that wait for a time or for an event, but not for both, and round times.
pub(super) fn plain_triggers(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each_step(scenario, |step| {
        let mut steps = single_conditions(step);
        if let Gate::At(time) = step.gate {
            let grains =
                [100 * MILLISECOND, 10 * MILLISECOND, MILLISECOND, 100 * MICROSECOND, MICROSECOND];
            let rounded = grains.map(|grain| Time::from_ns(time.as_ns() / grain * grain));
            let up = grains.map(|grain| Time::from_ns(time.as_ns().div_ceil(grain) * grain));
            let both = rounded.into_iter().zip(up).flat_map(|(down, up)| [down, up]);
            // Only rounder times, so that the search ends.
            let rounder = both.filter(|other| trailing_zeros(*other) > trailing_zeros(time));
            steps.extend(rounder.map(|time| Step { gate: Gate::At(time), ..step.clone() }));
        }
        steps
    })
}

/// A step that waits for a time and then for an event, with only one of the two.
pub(super) fn single_conditions(step: &UntypedStep) -> Vec<UntypedStep> {
    let (Gate::At(time), Some(on)) = (step.gate, &step.on) else { return Vec::new() };
    let events = [1, 2, 3].map(|nth| (Gate::Start, Some(Trigger { nth, ..on.clone() })));
    // A recorded gate opens 1 ns before its event.
    let all = events.into_iter().chain([(Gate::At(Time::from_ns(time.as_ns() + 1)), None)]);
    all.map(|(gate, on)| Step { gate, on, ..step.clone() }).collect()
}

/// The number of zeros at the end of a time in nanoseconds.
fn trailing_zeros(time: Time) -> usize {
    let digits = time.as_ns().to_string();
    if time == Time::ZERO { usize::MAX } else { digits.len() - digits.trim_end_matches('0').len() }
}

/// No random disk delays, or one disk that is slow all the time instead.
pub(super) fn slow_disk_by_name(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let disk = scenario.disk;
    if disk.tail_ppm == 0 {
        return Box::new(std::iter::empty());
    }
    let without = modified(scenario, |scenario| {
        scenario.disk.tail_ppm = 0;
        scenario.disk.tail = Span::ZERO;
    });

    // At this percentage, each write takes as long as the longest random delay.
    let slowest = disk.tail.as_ns().saturating_mul(100) / disk.write_latency.as_ns().max(1);
    let percents = [slowest, slowest / 2, slowest / 4, slowest / 16];
    let percents = percents.into_iter().filter(|percent| *percent > 100);
    let percents = percents.filter_map(|percent| u32::try_from(percent).ok());
    let slow = {
        let without = without.clone();
        percents.flat_map(move |percent| one_slow_disk(&without, percent))
    };
    let slow = slow.flat_map(|slow| reseeded(slow, SEEDS_SLOW));
    Box::new(reseeded(without, SEEDS_WITHOUT_TAIL).chain(slow))
}

/// The scenario with one slow disk: one candidate for each server.
fn one_slow_disk(scenario: &Scenario, percent: u32) -> Vec<Scenario> {
    let names = scenario.names();
    let slow = |node| {
        let fault = Fault::SlowDisk { node: names.name(node), percent, zone: None };
        let mut step = Step::at(Time::ZERO, Action::Fault(fault));
        step.lasts = StepDuration::For(scenario.duration);
        "one disk is slow".clone_into(&mut step.why);
        modified(scenario, |scenario| scenario.steps.insert(0, step))
    };
    NodeIndex::first(scenario.cluster.servers()).map(slow).collect()
}
