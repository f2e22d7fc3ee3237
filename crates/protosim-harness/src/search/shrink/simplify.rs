//! Simplifies values: rates become zero, sizes become defaults, spans and counts become smaller.

use protosim_engine::engine::random::MILLION;
use protosim_engine::engine::{DiskRates, LinkRates, NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger};
use protosim_engine::scenario::{Action, Clocks, Scenario};

use super::remove::numbered;
use super::remove::reseeded;
use super::search::Candidates;

/// How many other seeds to try where a change moves all randomness.
const SEEDS: u64 = 12;

/// How many seeds to try without random disk delays, and with one slow disk in their place.
const SEEDS_WITHOUT_TAIL: u64 = 24;
const SEEDS_SLOW: u64 = 4;

fn with(scenario: &Scenario, change: impl FnOnce(&mut Scenario)) -> Scenario {
    let mut scenario = scenario.clone();
    change(&mut scenario);
    scenario
}

/// One candidate for each change.
fn each<'a, const N: usize>(
    scenario: &'a Scenario,
    changes: [fn(&mut Scenario); N],
) -> Candidates<'a, Scenario> {
    Box::new(changes.into_iter().map(move |change| with(scenario, change)))
}

/// No random loss, duplication, delay or failure, and exact clocks.
pub(super) fn calm(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each(
        scenario,
        [
            |scenario| {
                let links = &mut scenario.network;
                (links.loss_ppm, links.duplicate_ppm, links.tail_ppm) = (0, 0, 0);
            },
            |scenario| scenario.network.loss_ppm = 0,
            |scenario| scenario.network.duplicate_ppm = 0,
            |scenario| (scenario.network.tail_ppm, scenario.network.tail) = (0, Span::ZERO),
            |scenario| scenario.clock = Clocks::default(),
            |scenario| (scenario.disk.tail_ppm, scenario.disk.tail) = (0, Span::ZERO),
            |scenario| {
                let disk = &mut scenario.disk;
                (disk.error_ppm, disk.rot_ppm, disk.lost_ppm) = (0, 0, 0);
                (disk.misdirected_ppm, disk.misread_ppm) = (0, 0);
            },
            |scenario| scenario.disk.error_ppm = 0,
            |scenario| scenario.disk.rot_ppm = 0,
            |scenario| scenario.disk.lost_ppm = 0,
            |scenario| scenario.disk.misdirected_ppm = 0,
            |scenario| scenario.disk.misread_ppm = 0,
            |scenario| {
                (scenario.disk.crash_late_ppm, scenario.disk.crash_late) = (0, Span::ZERO);
            },
        ],
    )
}

/// Default sizes and latencies, under other seeds too.
pub(super) fn defaults(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let latencies = [
        with(scenario, |scenario| {
            let base = LinkRates::default();
            (scenario.network.latency, scenario.network.jitter) = (base.latency, base.jitter);
        }),
        with(scenario, |scenario| {
            let base = DiskRates::default();
            let disk = &mut scenario.disk;
            (disk.write_latency, disk.read_latency) = (base.write_latency, base.read_latency);
            (disk.jitter, disk.sector_latency) = (base.jitter, base.sector_latency);
        }),
    ];
    let clusters = scenario.cluster.plainer().into_iter();
    let clusters = clusters.map(|cluster| with(scenario, |scenario| scenario.cluster = cluster));
    let changed = clusters.chain(latencies).filter(move |changed| changed != scenario);
    Box::new(changed.flat_map(|changed| reseeded(changed, SEEDS)))
}

/// Clusters in which rare events need fewer requests.
pub(super) fn smaller_cluster(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let clusters = scenario.cluster.smaller().into_iter();
    Box::new(clusters.map(|cluster| with(scenario, |scenario| scenario.cluster = cluster)))
}

/// Equal latencies for all packets and writes, and crashes that keep all writes or none.
pub(super) fn even(scenario: &Scenario) -> Candidates<'_, Scenario> {
    each(
        scenario,
        [
            |scenario| scenario.network.jitter = Span::ZERO,
            |scenario| scenario.disk.jitter = Span::ZERO,
            |scenario| scenario.disk.sector_latency = Span::ZERO,
            |scenario| (scenario.disk.crash_kept_ppm, scenario.disk.crash_lost_ppm) = (MILLION, 0),
            |scenario| {
                if scenario.disk.crash_kept_ppm != MILLION {
                    (scenario.disk.crash_kept_ppm, scenario.disk.crash_lost_ppm) = (0, MILLION);
                }
            },
        ],
    )
}

/// Fewer requests, under other seeds too.
pub(super) fn fewer_requests(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let Some(workload) = &scenario.workload else { return Box::new(std::iter::empty()) };
    let requests = workload.requests();
    let fewer = [
        0,
        1,
        2,
        3,
        requests / 4,
        requests / 2,
        requests - requests / 4,
        requests.saturating_sub(1),
    ];
    Box::new(fewer.into_iter().filter(move |fewer| *fewer < requests).flat_map(move |fewer| {
        let workload = Some(workload.with_requests(fewer));
        reseeded(with(scenario, |scenario| scenario.workload = workload), SEEDS)
    }))
}

/// Simpler workloads.
pub(super) fn plain_workload(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let plainer = scenario.workload.iter().flat_map(|workload| workload.plainer());
    Box::new(plainer.map(|workload| with(scenario, |scenario| scenario.workload = Some(workload))))
}

/// No requests after the faults have stopped.
pub(super) fn without_late_requests(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let is_late = scenario.workload.as_ref().is_some_and(|workload| workload.requests() == 0);
    let without = is_late.then(|| with(scenario, |scenario| scenario.workload = None));
    Box::new(without.into_iter().flat_map(|without| reseeded(without, SEEDS)))
}

/// A shorter run. Steps keep their times.
pub(super) fn shorter_run(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let (duration, last) = (scenario.duration, last_time(scenario));
    let shorter = [10, 25, 50, 75, 90].map(|percent| round_up(duration.percent(percent)));
    Box::new(
        shorter
            .into_iter()
            .filter(move |shorter| *shorter < duration && *shorter > last)
            .map(move |shorter| with(scenario, |scenario| scenario.duration = shorter)),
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
    let ms = span.as_ns().div_ceil(1_000_000);
    let grain = match ms {
        0..50 => 1,
        50..500 => 10,
        _ => 100,
    };
    Span::from_ms(ms.div_ceil(grain) * grain)
}

/// Shorter faults, one step at a time.
pub(super) fn shorter_faults(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new((0..scenario.steps.len()).flat_map(move |place| {
        scenario.steps[place].lasts.span().into_iter().flat_map(move |span| {
            let shorter = [Span::from_ms(1), span.percent(10), span.percent(50)];
            let rounded = [1_000_000_000, 100_000_000, 10_000_000, 1_000_000]
                .map(|grain| Span::from_ns(span.as_ns() / grain * grain));
            shorter
                .into_iter()
                .chain(rounded)
                .filter(move |shorter| *shorter < span && *shorter >= Span::from_ms(1))
                .map(move |shorter| {
                    with(scenario, |scenario| {
                        scenario.steps[place].lasts = StepDuration::For(shorter);
                    })
                })
        })
    }))
}

/// Steps that wait for an earlier event of their kind, one step at a time.
pub(super) fn earlier(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new((0..scenario.steps.len()).flat_map(move |place| {
        let nth = scenario.steps[place].on.as_ref().map_or(1, |on| on.nth);
        let less = [1, 2, nth / 2, nth - nth / 4, nth - 1];
        less.into_iter().filter(move |less| *less > 0 && *less < nth).map(move |less| {
            with(scenario, |scenario| {
                if let Some(on) = &mut scenario.steps[place].on {
                    on.nth = less;
                }
            })
        })
    }))
}

/// A single node in the place of a selector for many, and fewer nodes on the sides of a partition.
pub(super) fn single_nodes(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new((0..scenario.steps.len()).flat_map(move |place| narrower_step(scenario, place)))
}

fn narrower_step(scenario: &Scenario, place: usize) -> Vec<Scenario> {
    let Some(fault) = scenario.steps[place].action.fault() else { return Vec::new() };
    if let Fault::Partition { sides } = fault {
        return narrower_sides(scenario, place, sides);
    }
    let names = scenario.names();
    let mut narrower = Vec::new();
    for (end, word) in fault.selectors().into_iter().enumerate() {
        if numbered(word, 'r').is_some() || numbered(word, 'c').is_some() {
            continue;
        }
        for node in NodeIndex::first(scenario.cluster.servers()) {
            let mut fault = fault.clone();
            *fault.selectors_mut()[end] = names.name(node);
            let action = Action::Fault(fault);
            narrower.push(with(scenario, |scenario| scenario.steps[place].action = action));
        }
    }
    narrower
}

/// Names in the place of a role, in each partition between one server and all others.
pub(super) fn named_sides(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let has_role = |place: &usize| {
        matches!(scenario.steps[*place].action.fault(), Some(Fault::Partition { sides })
            if sides.len() == 2 && sides[1] == [Selector::new("replicas")])
    };
    let servers = || NodeIndex::first(scenario.cluster.servers());
    Box::new((0..scenario.steps.len()).filter(has_role).flat_map(move |place| {
        servers().map(move |one| {
            let name = |node| scenario.names().name(node);
            let others = servers().filter(|other| *other != one).map(name).collect();
            let action = Action::Fault(Fault::Partition { sides: vec![vec![name(one)], others] });
            with(scenario, |scenario| scenario.steps[place].action = action)
        })
    }))
}

fn narrower_sides(scenario: &Scenario, place: usize, sides: &[Vec<Selector>]) -> Vec<Scenario> {
    let mut narrower = Vec::new();
    for (side, words) in sides.iter().enumerate() {
        for word in 0..words.len() {
            let mut sides = sides.to_vec();
            sides[side].remove(word);
            sides.retain(|side| !side.is_empty());
            if sides.len() > 1 {
                let action = Action::Fault(Fault::Partition { sides });
                narrower.push(with(scenario, |scenario| scenario.steps[place].action = action));
            }
        }
    }
    narrower
}

/// Steps that wait for a time or for an event, but not for both, and round times.
pub(super) fn plain_triggers(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new((0..scenario.steps.len()).flat_map(move |place| {
        let step = &scenario.steps[place];
        let mut gates: Vec<(Gate, Option<Trigger>)> = Vec::new();
        if let (Gate::At(time), Some(on)) = (step.gate, &step.on) {
            let waits = [1, 2, 3].map(|nth| Some(Trigger { nth, ..on.clone() }));
            gates.extend(waits.map(|on| (Gate::Start, on)));
            gates.push((Gate::At(Time::from_ns(time.as_ns() + 1)), None));
        }
        if let Gate::At(time) = step.gate {
            let grains = [100_000_000, 10_000_000, 1_000_000, 100_000, 1_000];
            let rounded = grains.map(|grain| Time::from_ns(time.as_ns() / grain * grain));
            let up = grains.map(|grain| Time::from_ns(time.as_ns().div_ceil(grain) * grain));
            let both = rounded.into_iter().zip(up).flat_map(|(down, up)| [down, up]);
            // Only rounder times, so that the search ends.
            let rounder = both.filter(|other| zeros(*other) > zeros(time));
            gates.extend(rounder.map(|time| (Gate::At(time), step.on.clone())));
        }
        gates.into_iter().map(move |(gate, on)| {
            with(scenario, |scenario| {
                let step = &mut scenario.steps[place];
                (step.gate, step.on) = (gate, on);
            })
        })
    }))
}

/// The number of zeros at the end of a time in nanoseconds.
fn zeros(time: Time) -> u32 {
    let mut rest = time.as_ns();
    let mut zeros = 0;
    while rest > 0 && rest.is_multiple_of(10) {
        rest /= 10;
        zeros += 1;
    }
    if rest == 0 { u32::MAX } else { zeros }
}

/// No random disk delays, or one disk that is slow all the time in their place.
pub(super) fn slow_disk_by_name(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let disk = scenario.disk;
    if disk.tail_ppm == 0 {
        return Box::new(std::iter::empty());
    }
    let without =
        with(scenario, |scenario| (scenario.disk.tail_ppm, scenario.disk.tail) = (0, Span::ZERO));
    let all = disk.tail.as_ns().saturating_mul(100) / disk.write_latency.as_ns().max(1);
    let percents = [all, all / 2, all / 4, all / 16];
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
        with(scenario, |scenario| scenario.steps.insert(0, step))
    };
    NodeIndex::first(scenario.cluster.servers()).map(slow).collect()
}
