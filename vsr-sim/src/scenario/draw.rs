//! Draws a whole scenario from a seed.
//!
//! Each part has its own generator, so a flag that overrides one part changes no other part.

use super::draw_disks::{self, Size};
use super::draw_size::Large;
use super::{Action, Clocks, Cluster, Overrides, Profile, Scenario, TimeoutSpans};
use super::{draw_around, draw_bootstrap, draw_degraded, draw_load, draw_newcomers};
use super::{draw_foreign, draw_slow_return, draw_small, fork, upgrade, wrong_disk};
use crate::cluster::workload::{Mix, Workload};
use protosim_engine::engine::node::NodeIndex;
use protosim_engine::engine::random::{Seed, Stream};
use protosim_engine::engine::time::{Span, Time};
use protosim_engine::faults::{
    Fault, Gate, Selector, Step, StepDuration, Swarm, SwarmConfig, Trigger, TriggerTemplate,
    WorldEventName, draw,
};
use protosim_engine::names::{BUSY, NodeNames};
use protosim_engine::scenario::validate::DURATION_MAX;
use protosim_engine::sut::Cluster as _;

/// Draws the scenario of `seed`.
#[must_use]
pub fn scenario(seed: Seed, overrides: &Overrides) -> Scenario {
    match overrides.profile {
        Profile::Around => draw_around::scenario(seed, overrides),
        Profile::Degraded => draw_degraded::scenario(seed, overrides),
        Profile::Swarm if is_degraded(seed) => draw_degraded::scenario(seed, overrides),
        Profile::Swarm | Profile::HarshDisk | Profile::HarshDiskBeyond => {
            let scenario = draw_foreign::apply(draw_bootstrap::apply(ordinary(seed, overrides)));
            draw_small::add_distrust(wrong_disk::draw(fork::draw(scenario)))
        }
        Profile::Calm => ordinary(seed, overrides),
    }
}

/// Whether this default seed is almost calm. Only such runs show needless view changes and retries.
/// Their faults depend on the size of the cluster and of the load.
pub fn is_degraded(seed: Seed) -> bool {
    seed.stream("almost calm").chance_ppm(50_000)
}

/// Draws a scenario whose faults depend on nothing but the seed and the profile.
pub(super) fn ordinary(seed: Seed, overrides: &Overrides) -> Scenario {
    let mut cluster = draw_cluster(&mut seed.stream("cluster"));
    cluster.timeouts = draw_timeouts(&mut seed.stream("timeouts"));
    let mut workload = draw_workload(&mut seed.stream("workload"));
    let is_focused = seed.stream("focus").chance_ppm(FOCUSED_PPM);
    if is_focused {
        focus(&mut seed.stream("focused"), &mut cluster, &mut workload);
    }
    workload.load = draw_load::draw(&mut seed.stream("load"));
    cluster.queue = draw_queue(&mut seed.stream("queue"));
    draw_habits(seed, &mut workload);
    let mut duration = draw_duration(&mut seed.stream("duration"), &cluster.timeouts);
    let mut large = None;
    if seed.is_small() {
        duration = draw_small::shrink(&mut seed.stream("size"), &mut cluster, &mut workload);
    } else {
        large = Large::draw(&mut seed.stream("size"));
    }
    if let Some(large) = &large {
        large.apply(&mut cluster, &mut workload);
    }
    let patterns = match &large {
        Some(_) => Large::PATTERNS,
        None if seed.is_small() => draw_small::PATTERNS,
        None if is_focused => (16, 44),
        None => (3, 40),
    };
    // Faults are drawn for the drawn cluster, whatever flags change later.
    let mut swarm = draw_swarm(seed, &cluster, &workload, duration, patterns);
    draw_disks::slow_down(&mut seed.stream("slow disks"), &mut swarm.disks, &cluster.timeouts);
    let mut steps: Vec<Step<Action>> = targeted(seed, swarm.plan.steps, cluster.replicas)
        .chain(draw_more_steps(&mut seed.stream("more steps"), workload.requests))
        .chain(draw_sleepers(&mut seed.stream("sleepers"), workload.requests, duration))
        .map(|step| step.map(Action::Fault))
        .chain(large.as_ref().map(Large::absence))
        .collect();
    steps.extend(upgrade::draw(&mut seed.stream("upgrade"), &mut cluster, &mut workload));
    steps.extend(draw_newcomers::apply(&mut seed.stream("newcomers"), &mut cluster, &mut workload));
    let has_minority = cluster.replicas.min(overrides.replicas.unwrap_or(u8::MAX)) >= 3;
    let has_usual_size = large.is_none() && !seed.is_small();
    let stream = (has_usual_size && has_minority).then(|| seed.stream("slow return"));
    let slow_return = stream.and_then(|mut stream| {
        let plan = (&mut steps, &mut duration);
        draw_slow_return::apply(&mut stream, &mut cluster, &mut workload, &swarm.links, plan)
    });
    steps.extend(draw_interruption(&mut seed.stream("interruption"), &cluster.timeouts));
    steps.extend(draw_overload(&mut seed.stream("overload"), &cluster));
    let size = Size { requests: workload.requests, replicas: cluster.replicas };
    resize(&mut cluster, &mut workload, overrides, &mut steps);
    draw_log(seed, &mut cluster);
    slow_return.into_iter().for_each(|interval| cluster.fit_log(interval));
    if let Some(large) = &large {
        large.apply_to_log(&mut cluster);
        large.apply_to_links(&cluster, &mut swarm.links);
    } else {
        steps.extend(draw_late_checkpoints(&mut seed.stream("late checkpoints"), &mut cluster));
    }
    let mut scenario = Scenario {
        duration,
        cluster,
        network: swarm.links,
        disk: swarm.disks,
        clock: draw_clocks(&mut seed.stream("clock"), swarm.uptime),
        workload: Some(workload),
        steps,
        ..Scenario::empty(seed)
    };
    draw_disks::apply(&mut scenario, overrides.profile, size);
    stretch(&mut scenario, workload.requests.div_ceil(size.requests).into());
    scenario
}

/// Gives the cluster and its load the sizes that the user has asked for.
fn resize(
    cluster: &mut Cluster,
    workload: &mut Workload,
    overrides: &Overrides,
    steps: &mut [Step<Action>],
) {
    cluster.replicas = overrides.replicas.unwrap_or(cluster.replicas);
    cluster.clients = overrides.clients.unwrap_or(cluster.clients);
    workload.requests = overrides.requests.unwrap_or(workload.requests);
    // There is room for all clients at least. Otherwise two clients could evict each other for
    // ever.
    cluster.sessions = cluster.sessions.max(u32::from(cluster.clients) + 1);
    if overrides.replicas.is_some() || overrides.clients.is_some() {
        let (servers, clients) = (cluster.replicas, cluster.clients);
        let words = NodeNames { roles: Cluster::ROLES, ..NodeNames::of(servers, clients) };
        steps.iter_mut().for_each(|step| forget_missing(step, words));
    }
}

/// Makes the scenario `longer` times as long, so that the additional operations can be answered.
/// Faults at fixed times are spread over the whole run.
pub fn stretch(scenario: &mut Scenario, longer: u64) {
    let longer = longer.min(DURATION_MAX.as_ns() / scenario.duration.as_ns());
    scenario.duration = scenario.duration.times(longer);
    for step in &mut scenario.steps {
        if let Gate::At(time) = &mut step.gate {
            *time = Time::from_ns(time.as_ns().saturating_mul(longer));
        }
    }
}

fn small(number: u64) -> u8 {
    u8::try_from(number).expect("a small number")
}

fn word(number: u64) -> u32 {
    u32::try_from(number).expect("a number of four bytes")
}

fn draw_cluster(stream: &mut Stream) -> Cluster {
    let replicas =
        *stream.pick_weighted(&[(4, 1_u8), (6, 2), (38, 3), (12, 4), (26, 5), (6, 6), (8, 7)]);
    let clients = small(stream.within(1, 8));
    let pipeline = *stream.pick_weighted(&[(4, 8_u32), (1, 1), (3, 2), (2, 4), (1, 16)]);
    // Sometimes the table is so small that returning clients evict others.
    let sessions = if stream.chance_ppm(250_000) {
        u32::from(clients) + word(stream.within(1, 3))
    } else {
        64
    };
    Cluster { replicas, clients, pipeline, sessions, ..Cluster::default() }
}

/// The share of focused runs, in parts per million. The other runs have broad ranges, because a
/// range that suits known bugs may miss others.
const FOCUSED_PPM: u32 = 820_000;

/// Narrows the cluster and the workload to the ranges that find most planted bugs per event: three
/// replicas, several clients, short pauses, and few requests with many faults.
fn focus(stream: &mut Stream, cluster: &mut Cluster, workload: &mut Workload) {
    if stream.chance_ppm(700_000) {
        cluster.replicas = 3;
    }
    let clients = small(stream.within(4, 8));
    // Keeps the room for further sessions.
    cluster.sessions = cluster.sessions + u32::from(clients) - u32::from(cluster.clients);
    cluster.clients = clients;
    workload.requests = word(stream.within(24, 52));
    workload.think_max = workload.think_max.min(Span::from_us(stream.magnitude(100, 5_000)));
}

/// One replica is down or cut off while the others reuse their logs several times.
fn draw_sleepers(stream: &mut Stream, requests: u32, span: Span) -> Vec<Step> {
    let mut steps = Vec::new();
    if !stream.chance_ppm(150_000) {
        return steps;
    }
    for _ in 0..stream.within(1, 2) {
        let mut on = Trigger::first(WorldEventName::Event, "Prepared");
        on.nth = word(stream.within(1, u64::from(requests) / 2));
        let node =
            Selector::new(*stream.pick_weighted(&[(3, "replica"), (2, "backup"), (1, "primary")]));
        let (fault, why) = if stream.chance_ppm(600_000) {
            (Fault::Crash { node }, "one sleeps for long")
        } else {
            (Fault::Isolate { node }, "one is alone for long")
        };
        let mut step = Step::on(on, fault);
        step.lasts = if stream.chance_ppm(300_000) {
            StepDuration::Permanent
        } else {
            StepDuration::For(span.percent(stream.within(10, 90)))
        };
        steps.push(because(step, why));
    }
    steps
}

/// The primary restarts while a replica fetches a checkpoint, so the transfer spans a view change.
fn draw_interruption(stream: &mut Stream, timeouts: &TimeoutSpans) -> Option<Step<Action>> {
    if !stream.chance_ppm(300_000) {
        return None;
    }
    let nth = word(stream.magnitude(1, 8));
    let on = Trigger { nth, ..Trigger::first(WorldEventName::Sent, "GetCheckpoint") };
    let mut step = Step::on(on, Fault::Crash { node: Selector::new("primary") });
    step.lasts = StepDuration::For(timeouts.suspect_primary.percent(stream.magnitude(1, 400)));
    Some(because(step, "the view changes during a state transfer").map(Action::Fault))
}

/// A primary that has refused a request fails for good, so the client must turn to another replica.
fn draw_overload(stream: &mut Stream, cluster: &Cluster) -> Option<Step<Action>> {
    if cluster.never_refuses() || !stream.chance_ppm(300_000) {
        return None;
    }
    let nth = word(stream.magnitude(1, 8));
    let on = Trigger { nth, ..Trigger::first(WorldEventName::Sent, "Refusal") };
    let step = Step::on(on, Fault::Crash { node: Selector::subject() });
    Some(because(step, "an overloaded primary fails").map(Action::Fault))
}

/// Backups write their logs but no checkpoints, so the primary runs out of slots that it may reuse.
fn draw_late_checkpoints(stream: &mut Stream, cluster: &mut Cluster) -> Vec<Step<Action>> {
    if !stream.chance_ppm(30_000) {
        return Vec::new();
    }
    cluster.pipeline = 2;
    cluster.fit_log(2);
    let lasts = cluster.timeouts.suspect_primary.times(stream.within(2, 16));
    let hang = |role| {
        let fault =
            Fault::HangDisk { node: Selector::new(role), zone: Some("Snapshots".to_owned()) };
        let step = Step::on(Trigger::first(WorldEventName::Event, "Prepared"), fault);
        because(Step { lasts: StepDuration::For(lasts), ..step }, "a checkpoint takes very long")
            .map(Action::Fault)
    };
    vec![hang("backup1"), hang("backup")]
}

/// Most runs reuse the log several times, and take even more checkpoints.
fn draw_log(seed: Seed, cluster: &mut Cluster) {
    let stream = &mut seed.stream("checkpoints");
    if seed.is_small() {
        return draw_small::draw_log(stream, cluster);
    }
    let intervals = [(1, 4_u32), (4, 8), (3, 12), (3, 16), (1, 32), (1, 64)];
    cluster.fit_log(*stream.pick_weighted(&intervals));
    if stream.chance_ppm(250_000) {
        cluster.slots *= 2;
    }
}

/// Timeouts are scaled together. Sometimes they are too short for the links.
fn draw_timeouts(stream: &mut Stream) -> TimeoutSpans {
    let percent = *stream.pick_weighted(&[(1, 40_u64), (4, 100), (2, 200), (1, 400)]);
    let mut spans = TimeoutSpans::default().scaled(percent);
    if stream.chance_ppm(150_000) {
        // Just above three heartbeats, which is the least valid value.
        spans.suspect_primary = spans.suspect_primary.percent(61);
        spans.check_quorum = spans.check_quorum.percent(50);
    }
    spans
}

/// The targets of faults, with their weights.
const SERVERS: [(u32, &str); 5] =
    [(9, "busy"), (5, "primary"), (2, "backup"), (2, "backup1"), (1, "replica")];

const CLIENTS: [(u32, &str); 1] = [(1, "client")];

/// The messages that are worth holding back until after a restart or a view change.
const HOLDS: [(u32, &str); 9] = [
    (4, "Prepare"),
    (4, "PrepareOk"),
    (2, "Commit"),
    (4, "StartViewChange"),
    (5, "DoViewChange"),
    (5, "StartView"),
    (1, "NewState"),
    (1, "Repaired"),
    (2, "Reply"),
];

const ZONES: [(u32, &str); 3] = [(3, "Superblock"), (1, "Headers"), (4, "Prepares")];

pub(super) const fn cue(
    weight: u32,
    moment: WorldEventName,
    kind: &str,
    times: u32,
) -> TriggerTemplate<'_> {
    TriggerTemplate { weight, moment, kind, times }
}

/// The triggers of steps: mostly work, and the moments of a view change.
const fn cues(requests: u32, replicas: u8) -> [TriggerTemplate<'static>; 14] {
    let entries = requests * replicas as u32;
    // Only backups acknowledge, and one message may cover several entries.
    let acks = entries / 2;
    [
        cue(10, WorldEventName::Event, "Prepared", requests),
        cue(10, WorldEventName::Event, "Committed", entries),
        cue(8, WorldEventName::Sent, "PrepareOk", acks),
        cue(6, WorldEventName::Sent, "Prepare", entries),
        cue(6, WorldEventName::Delivered, "PrepareOk", acks),
        cue(4, WorldEventName::Sent, "Reply", requests),
        cue(8, WorldEventName::WriteStarted, "Prepares", entries),
        cue(3, WorldEventName::WriteStarted, "Superblock", 12),
        cue(3, WorldEventName::Event, "ViewChange", 6),
        cue(3, WorldEventName::Event, "LogChosen", 2),
        cue(3, WorldEventName::Sent, "DoViewChange", 12),
        cue(3, WorldEventName::Sent, "StartView", 6),
        cue(2, WorldEventName::Delivered, "StartView", 4),
        cue(2, WorldEventName::Event, "GapFilled", 6),
    ]
}

/// The events at the start of a new primary: from its choice of a log to its first commits.
const TURNS: [TriggerTemplate<'static>; 6] = [
    cue(2, WorldEventName::Event, "LogChosen", 1),
    cue(2, WorldEventName::Sent, "StartView", 6),
    cue(2, WorldEventName::Delivered, "StartView", 4),
    cue(4, WorldEventName::Event, "Prepared", 10),
    cue(4, WorldEventName::Sent, "Reply", 4),
    cue(2, WorldEventName::Event, "Committed", 10),
];

fn draw_swarm(
    seed: Seed,
    cluster: &Cluster,
    workload: &Workload,
    duration: Span,
    patterns: (u64, u64),
) -> Swarm {
    let (cues, holds) = if seed.is_small() {
        (draw_small::cues(workload.requests), draw_small::holds())
    } else {
        (cues(workload.requests, cluster.replicas).to_vec(), HOLDS.to_vec())
    };
    draw(
        seed,
        &SwarmConfig {
            nodes: cluster.replicas + cluster.clients,
            servers: &SERVERS,
            clients: &CLIENTS,
            all_servers: "replicas",
            patterns,
            span: duration,
            timeout: cluster.timeouts.suspect_primary,
            triggers: &cues,
            handovers: &TURNS,
            leader: "primary",
            new_leader: "LogChosen",
            server_count: cluster.replicas,
            has_leases: false,
            holds: &holds,
            zones: &ZONES,
        },
    )
}

/// Packets that are lost by kind and link, and faults that all end early.
fn draw_more_steps(stream: &mut Stream, requests: u32) -> Vec<Step> {
    let mut steps = Vec::new();
    if stream.chance_ppm(250_000) {
        for _ in 0..stream.within(1, 4) {
            let kind = *stream.pick_weighted(&HOLDS[..6]);
            let (from, to) = (Selector::new("replicas"), Selector::new("replicas"));
            let identity = if kind.contains("View") {
                stream.within(0, 3)
            } else {
                stream.within(1, requests.into())
            };
            let fault = Fault::Lose { from, to, kind: kind.to_owned(), identity, nth: 0 };
            steps.push(because(Step::at(Time::ZERO, fault), "all first copies get lost"));
        }
    }
    let committed = |stream: &mut Stream| {
        let mut on = Trigger::first(WorldEventName::Event, "Committed");
        on.nth = word(stream.within(1, 2 * u64::from(requests)));
        on
    };
    if stream.chance_ppm(150_000) {
        let step = Step::on(committed(stream), Fault::Heal {});
        steps.push(because(step, "the network is mended, all at once"));
    }
    if stream.chance_ppm(200_000) {
        let node = Selector::new("replicas");
        let step = Step::on(committed(stream), Fault::Restart { node });
        steps.push(because(step, "whoever is down starts at once"));
    }
    steps
}

/// Adapts the steps of a generic plan to the names and the roles of replicas.
fn targeted(seed: Seed, steps: Vec<Step>, replicas: u8) -> impl Iterator<Item = Step> {
    let mut aim = seed.stream("aim");
    let mut waits = seed.stream("waits");
    steps.into_iter().map(move |step| {
        let step = named(step, replicas);
        // The faults of a small run wait for rare events, at which a replica is seldom busy.
        if seed.is_small() {
            return step;
        }
        awaiting_target(&mut waits, aimed(&mut aim, step))
    })
}

/// Most crashes wait for a replica that has work. Some happen anyway.
const AIMED_PPM: u32 = 700_000;

/// The step. A crash that needs work strikes only busy replicas.
fn aimed(stream: &mut Stream, mut step: Step) -> Step {
    // A crash right after a restart meets a replica that reads its disk. That is its work.
    let is_again = matches!(step.gate, Gate::After(_)) && step.on.is_some();
    if let Fault::Crash { node } | Fault::PowerLoss { nodes: node } = &mut step.action
        && !is_again
        && !node.word().starts_with('c')
        && !step.on.as_ref().is_some_and(is_between_views)
        && stream.chance_ppm(AIMED_PPM)
    {
        let word = if node.word() == "busy" { "replica" } else { node.word() };
        *node = Selector::new(format!("{BUSY}{word}"));
    }
    step
}

/// Whether the trigger mostly fires in a view change, when no replica is busy with requests.
fn is_between_views(on: &Trigger) -> bool {
    matches!(
        on.kind.as_deref(),
        Some("Superblock" | "ViewChange" | "DoViewChange" | "LogChosen" | "StartView")
    )
}

/// Lets a step that has only a time wait for a message which shows that its target exists. Under
/// faults, there is often no primary and no work.
fn awaiting_target(stream: &mut Stream, mut step: Step) -> Step {
    // A step without a gap belongs to the one before it.
    if step.on.is_some() || step.gate == Gate::After(Span::ZERO) {
        return step;
    }
    let awaited = step.action.selectors().iter().find_map(|node| match node.word() {
        "primary" | "backup1" => Some(("Commit", 4)),
        role => role.starts_with(BUSY).then_some(("PrepareOk", 12)),
    });
    // If all steps waited for the same message, the first would take the target of the others.
    step.on = awaited.map(|(kind, most)| Trigger {
        nth: word(stream.within(1, most)),
        ..Trigger::first(WorldEventName::Sent, kind)
    });
    step
}

fn because(mut step: Step, why: &str) -> Step {
    why.clone_into(&mut step.why);
    step
}

/// The step, with the names of its nodes.
fn named(mut step: Step, replicas: u8) -> Step {
    if let Fault::Partition { sides } = &mut step.action {
        for selector in sides.iter_mut().flatten() {
            let number = selector.word().strip_prefix('n').and_then(|digits| digits.parse().ok());
            if let Some(number) = number {
                *selector =
                    Selector::new(protosim_engine::format::node(NodeIndex::new(number), replicas));
            }
        }
    }
    step
}

/// Removes nodes from the sides of a partition that a smaller cluster does not have. The scenario
/// then names only existing nodes.
pub fn forget_missing(step: &mut Step<Action>, words: NodeNames) {
    if let Some(Fault::Partition { sides }) = step.action.fault_mut() {
        for side in sides {
            side.retain(|node| !NodeNames::is_numbered(node) || words.node(node).is_some());
        }
    }
}

fn draw_workload(stream: &mut Stream) -> Workload {
    let mut weight = |usual: u32| {
        if stream.chance_ppm(150_000) { 0 } else { word(stream.within(1, 2 * u64::from(usual))) }
    };
    let mix = Mix {
        // The workload needs writes and reads, or the history shows nothing.
        get: 1 + weight(5),
        put: 1 + weight(4),
        append: weight(2),
        delete: weight(1),
        swap: weight(4),
    };
    let think_max = Span::from_us(stream.magnitude(10, 300_000));
    Workload {
        requests: word(stream.within(76, 124)),
        keys: small(stream.within(1, 8)),
        hot_ppm: word(stream.within(0, 700_000)),
        mix,
        large_ppm: if stream.chance_ppm(600_000) {
            word(stream.within(20_000, 500_000))
        } else {
            0
        },
        think_max,
        ..Workload::default()
    }
}

/// In some runs, the primary refuses requests.
fn draw_queue(stream: &mut Stream) -> u32 {
    if stream.chance_ppm(250_000) { word(stream.within(1, 4)) } else { Cluster::default().queue }
}

/// Half of the runs have reads without the log, with any share of all reads. In every fifth run,
/// some clients have worked with another cluster before. Every fourth run has values that expire.
fn draw_habits(seed: Seed, workload: &mut Workload) {
    let share = |name, runs_ppm| {
        let stream = &mut seed.stream(name);
        if stream.chance_ppm(runs_ppm) { word(stream.within(100_000, 1_000_000)) } else { 0 }
    };
    workload.direct_reads_ppm = share("direct reads", 500_000);
    workload.strangers_ppm = share("strangers", 200_000);
    workload.leases_ppm = share("leases", 250_000);
}

fn draw_clocks(stream: &mut Stream, uptime: Span) -> Clocks {
    Clocks {
        uptime,
        skew_ppm: if stream.chance_ppm(500_000) { word(stream.magnitude(10, 50_000)) } else { 0 },
        wall_offset: if stream.chance_ppm(500_000) {
            Span::from_ms(stream.magnitude(1, 60_000))
        } else {
            Span::ZERO
        },
    }
}

fn draw_duration(stream: &mut Stream, timeouts: &TimeoutSpans) -> Span {
    timeouts.abandon_view_change.times(stream.within(20, 60))
}
