//! Draws the disk faults of a run, by its profile.

use vsr_core::header::HEADER_SIZE;

use super::draw::cue;
use super::{Action, Clocks, Cluster, Profile, Scenario, TimeoutSpans, draw_replacement};
use crate::cluster::budget::Budget;
use protosim_disk::swarm::{DiskSwarmConfig, draw_disk_plan, draw_failing_reads, draw_rates};
use protosim_engine::engine::DiskRates;
use protosim_engine::engine::random::Stream;
use protosim_engine::engine::time::Span;
use protosim_engine::engine::{Corruption, CorruptionTarget};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

/// The targets of disk faults, with their weights.
const SERVERS: [(u32, &str); 4] = [(4, "replica"), (3, "primary"), (2, "backup"), (2, "busy")];

/// The size of the run, before command-line flags change it. It scales the triggers of disk faults.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) requests: u32,
    pub(super) replicas: u8,
}

/// Applies `profile` to a drawn scenario.
pub(super) fn apply(scenario: &mut Scenario, profile: Profile, size: Size) {
    let seed = scenario.seed;
    match profile {
        Profile::Swarm if seed.stream("calm").chance_ppm(CALM_PPM) => calm(scenario),
        Profile::Swarm => {
            // Some routine runs also have disk errors and lossy crashes, but no corruption.
            if seed.stream("disk trouble").chance_ppm(ERRORS_ONLY_PPM) {
                add_disk_faults(scenario, Budget::Nothing, size);
            } else {
                draw_replacement::apply(scenario, size.requests);
            }
        }
        Profile::Calm => calm(scenario),
        Profile::HarshDisk => {
            let budget = draw_budget(&mut seed.stream("disk budget"));
            add_disk_faults(scenario, budget, size);
            lose_only_copy(&mut seed.stream("only copy"), scenario, size);
        }
        Profile::HarshDiskBeyond => {
            add_disk_faults(scenario, Budget::Beyond, size);
            lose_end_of_log(&mut seed.stream("lost end"), scenario, size);
            scratch(&mut seed.stream("scratch"), scenario);
            lose_only_copy(&mut seed.stream("only copy"), scenario, size);
        }
        Profile::Around | Profile::Degraded => unreachable!("they start from another profile"),
    }
    let has_faults = !scenario.steps.is_empty();
    if has_faults && seed.stream("read errors").chance_ppm(READ_ERRORS_PPM) {
        add_steps(scenario, size, |config| draw_failing_reads(seed, config));
    }
}

/// The share of runs in which replicas restart while reads fail, in parts per million.
const READ_ERRORS_PPM: u32 = 100_000;

/// The share of runs whose disks are about as slow as the timeouts of replicas, in parts per
/// million.
const SLOW_PPM: u32 = 20_000;

/// Makes all disks slow in some runs.
pub(super) fn slow_down(stream: &mut Stream, disk: &mut DiskRates, timeouts: &TimeoutSpans) {
    if stream.chance_ppm(SLOW_PPM) {
        let timeout = timeouts.check_quorum.as_ns();
        disk.write_latency = Span::from_ns(stream.magnitude(timeout / 20, timeout * 3));
    }
}

/// The share of routine runs without faults, in parts per million. They reveal unnecessary work in
/// a healthy cluster.
pub const CALM_PPM: u32 = 20_000;

/// Removes all faults. Links and disks keep their normal latency.
pub(super) fn calm(scenario: &mut Scenario) {
    scenario.steps.clear();
    scenario.network = scenario.network.without_faults();
    scenario.disk = scenario.disk.without_faults();
    scenario.clock = Clocks { uptime: scenario.clock.uptime, ..Clocks::default() };
    let Cluster { upgrade, snapshot_size, .. } = Cluster::default();
    (scenario.cluster.upgrade, scenario.cluster.snapshot_size) = (upgrade, snapshot_size);
    if let Some(load) = scenario.workload.as_mut().and_then(|workload| workload.load.as_mut()) {
        load.failure = None;
    }
}

pub(super) fn draw_budget(stream: &mut Stream) -> Budget {
    *stream.pick_weighted(&[(4, Budget::Minority), (4, Budget::Scattered), (2, Budget::Wiped)])
}

/// The share of routine runs with failed reads and writes and with lossy crashes, in parts per
/// million. Their disks corrupt nothing.
const ERRORS_ONLY_PPM: u32 = 250_000;

/// The share of runs in which disk faults are the only faults, in parts per million.
const ALONE_PPM: u32 = 300_000;

/// The share of runs in which most operations take several sectors, in parts per million.
const LARGE_PPM: u32 = 250_000;

fn add_disk_faults(scenario: &mut Scenario, budget: Budget, size: Size) {
    let seed = scenario.seed;
    let timeout = scenario.cluster.timeouts.suspect_primary;
    if budget != Budget::Nothing && seed.stream("disks alone").chance_ppm(ALONE_PPM) {
        scenario.steps.clear();
    }
    enlarge(scenario);
    scenario.budget = budget;
    let is_uncorrupted = budget == Budget::Nothing;
    scenario.disk = draw_rates(seed, scenario.disk, timeout, is_uncorrupted);
    add_steps(scenario, size, |config| draw_disk_plan(seed, config, is_uncorrupted).steps);
}

/// The share of runs beyond the budget in which a replica loses the end of its log, in parts per
/// million.
const LOST_END_PPM: u32 = 300_000;

/// Corrupts both copies of an entry that a replica has just acknowledged, or the last entries of
/// all replicas.
///
/// They must not forget that the entry may exist, however often they restart before a peer can say
/// so.
fn lose_end_of_log(stream: &mut Stream, scenario: &mut Scenario, size: Size) {
    if !stream.chance_ppm(LOST_END_PPM) {
        return;
    }
    let nth = u32::try_from(stream.magnitude(1, size.requests.into())).expect("a request");
    let on = Trigger { nth, ..Trigger::first(WorldEventName::Sent, "PrepareOk") };
    let timeout = scenario.cluster.timeouts.suspect_primary;
    let mut push = |mut step: Step, lasts: Option<Span>, why: &str| {
        step.lasts = lasts.map_or(StepDuration::Permanent, StepDuration::For);
        why.clone_into(&mut step.why);
        scenario.steps.push(step.map(Action::Fault));
    };
    let losers =
        if stream.chance_ppm(300_000) { Selector::new("replicas") } else { Selector::subject() };
    for zone in ["Prepares", "Headers"].map(str::to_owned) {
        let (node, target) = (losers.clone(), CorruptionTarget::LastWritten);
        let rot = Fault::Rot { node, zone, target, how: Corruption::Sector };
        push(Step::on(on.clone(), rot), None, "a copy of the acknowledged entry becomes corrupt");
    }
    let primary = Fault::Isolate { node: Selector::new("primary") };
    let alone = timeout.times(stream.within(2, 8));
    push(Step::on(on.clone(), primary), Some(alone), "the primary can't say where the log ends");
    let crash = || Fault::PowerLoss { nodes: losers.clone() };
    push(Step::on(on, crash()), Some(Span::from_us(1)), "the replica restarts");
    if stream.chance_ppm(500_000) {
        let mut again = Step::after(Span::ZERO, crash());
        let nth = u32::try_from(stream.within(1, 4)).expect("a few");
        let (moment, kind) = (WorldEventName::WriteEnded, "Headers");
        again.on = Some(Trigger { nth, ..Trigger::first(moment, kind) });
        push(again, Some(Span::from_us(1)), "it restarts again after a repair");
    }
}

/// The share of runs with corruption in which a primary loses an entry that no backup has, in parts
/// per million.
const ONLY_COPY_PPM: u32 = 300_000;

/// Cuts off the primary, corrupts an entry that it writes then, and restarts it. Its promise has
/// the longest log, and the next primary needs nacks to truncate that entry.
fn lose_only_copy(stream: &mut Stream, scenario: &mut Scenario, size: Size) {
    if !stream.chance_ppm(ONLY_COPY_PPM) {
        return;
    }
    let primary = || Selector::new("primary");
    let mut event = |kind, most: u32| {
        let nth = u32::try_from(stream.magnitude(1, most.into())).expect("a request");
        Trigger { nth, ..Trigger::first(WorldEventName::Event, kind) }
    };
    let (from, to) = (primary(), Selector::new("replicas"));
    let mut cut = Step::on(event("Prepared", size.requests / 2), Fault::Cut { from, to });
    cut.lasts = StepDuration::Until(Trigger::first(WorldEventName::Booted, ""));
    let (zone, target) = ("Prepares".to_owned(), CorruptionTarget::LastWritten);
    let how = Corruption::Sector;
    let mut rot = Step::after(Span::ZERO, Fault::Rot { node: primary(), zone, target, how });
    rot.on = Some(Trigger { node: Some(primary()), ..event("Durable", 3) });
    let mut restart = Step::after(Span::ZERO, Fault::PowerLoss { nodes: primary() });
    restart.lasts = StepDuration::For(Span::from_us(1));
    for (mut step, why) in [
        (cut, "the backups get no more entries"),
        (rot, "the only copy of an entry becomes corrupt"),
        (restart, "the primary restarts"),
    ] {
        why.clone_into(&mut step.why);
        scenario.steps.push(step.map(Action::Fault));
    }
}

/// The share of runs beyond the budget in which a replica loses a row of entries, in parts per
/// million.
const SCRATCH_PPM: u32 = 400_000;

/// Corrupts neighboring entries that a promise covers, and often their headers. Then only the chain
/// of checksums says what they were.
fn scratch(stream: &mut Stream, scenario: &mut Scenario) {
    if !stream.chance_ppm(SCRATCH_PPM) {
        return;
    }
    let nth = u32::try_from(stream.magnitude(1, 12)).expect("a few");
    let on = Trigger { nth, ..Trigger::first(WorldEventName::Sent, "DoViewChange") };
    let configuration = scenario.cluster.configuration();
    let slots = u64::from(configuration.slots);
    let first = stream.below(slots.min(32));
    let count = stream.within(1, (slots - first).min(12));
    let rings = [("Prepares", configuration.prepare_slot_size()), ("Headers", HEADER_SIZE as u64)];
    let damaged = if stream.chance_ppm(700_000) { 2 } else { 1 };
    for (zone, slot) in &rings[..damaged] {
        let (node, zone) = (Selector::subject(), (*zone).to_owned());
        let target = CorruptionTarget::At { offset: first * slot, size: count * slot };
        let mut rot =
            Step::on(on.clone(), Fault::Rot { node, zone, target, how: Corruption::Sector });
        "a row of entries becomes corrupt".clone_into(&mut rot.why);
        scenario.steps.push(rot.map(Action::Fault));
    }
    let mut restart = Step::on(on, Fault::PowerLoss { nodes: Selector::subject() });
    restart.lasts = StepDuration::For(Span::from_us(1));
    "the replica restarts".clone_into(&mut restart.why);
    scenario.steps.push(restart.map(Action::Fault));
}

/// Only a write of several sectors can be torn, so most operations of some runs are that large.
fn enlarge(scenario: &mut Scenario) {
    let stream = &mut scenario.seed.stream("disk sizes");
    let Some(workload) = &mut scenario.workload else { return };
    if stream.chance_ppm(LARGE_PPM) {
        let ppm = u32::try_from(stream.within(400_000, 900_000)).expect("parts of a million");
        workload.large_ppm = workload.large_ppm.max(ppm);
    }
}

/// Adds the steps that `draw` returns for disks of this size.
fn add_steps(
    scenario: &mut Scenario,
    size: Size,
    draw: impl FnOnce(&DiskSwarmConfig<'_>) -> Vec<Step>,
) {
    let entries = size.requests * u32::from(size.replicas);
    let acknowledgements = [
        cue(6, WorldEventName::Sent, "PrepareOk", entries),
        cue(3, WorldEventName::Sent, "Reply", size.requests),
        cue(3, WorldEventName::Event, "Durable", entries),
        cue(2, WorldEventName::Sent, "DoViewChange", 6),
        cue(3, WorldEventName::Event, "Truncated", 2),
    ];
    let config = DiskSwarmConfig {
        servers: &SERVERS,
        all_servers: "replicas",
        timeout: scenario.cluster.timeouts.suspect_primary,
        acknowledgements: &acknowledgements,
        // A start writes the superblock as soon as it has read it.
        starting: cue(1, WorldEventName::WriteStarted, "Superblock", 1),
        zones: &[
            (2, ("Superblock", 24)),
            (4, ("Headers", entries)),
            (6, ("Prepares", entries)),
            (2, ("Snapshots", 12)),
        ],
    };
    scenario.steps.extend(draw(&config).into_iter().map(|step| step.map(Action::Fault)));
}
