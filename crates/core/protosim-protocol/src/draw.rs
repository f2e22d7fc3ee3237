//! Draws the scenario of a seed: the size of the cluster, its workload and its faults.
//!
//! Values are drawn even if an override replaces them, so that the later draws stay the same.
//! Tables of pairs hold a weight and a choice.
//!
//! The engine's `draw_swarm` picks the faults. This file tells it which nodes to target and which
//! events to wait for.

use protosim_engine::engine::{DiskRates, NodeIndex, Seed, Span, Stream};
use protosim_engine::faults::{
    Fault, Selector, Step, SwarmConfig, TriggerTemplate, WorldEventName, draw as draw_swarm,
};
use protosim_engine::format;
use protosim_engine::scenario::around::{few, situation};
use protosim_engine::scenario::{Action, Clocks, Overrides, Profile, Scenario};
use protosim_engine::sut::ScenarioRules as _;

use crate::{Cluster, Protocol, Simple, Spec, Workload};

const LEADER: &str = "leader";
const SERVERS: [(u32, &str); 3] = [(5, LEADER), (3, "replica"), (2, "follower")];
/// The targets of faults in a protocol without a leader. `replica` is any one server.
const EQUAL_SERVERS: [(u32, &str); 1] = [(1, "replica")];
/// The event that shows that a new leader has taken over.
const HANDOVERS: [TriggerTemplate<'_>; 1] = [trigger(1, WorldEventName::Event, "Leads", 2)];
const CLIENTS: [(u32, &str); 1] = [(1, "client")];
/// Roughly how often a rare kind of message occurs in a small run.
const RARE_OCCURRENCES: u32 = 6;

/// Draws a run around a regression: its faults, under the load and a few faults of a drawn run.
pub(crate) fn around<P: Protocol>(
    seed: Seed,
    overrides: &Overrides,
    spec: &Spec<P>,
) -> Scenario<Simple<P>> {
    let fits = |regression: &&Scenario<Simple<P>>| {
        let Cluster { replicas, clients } = regression.cluster;
        overrides.replicas.is_none_or(|count| count == replicas)
            && overrides.clients.is_none_or(|count| count >= clients)
    };
    let candidates: Vec<_> = spec.regressions().iter().filter(fits).collect();
    if candidates.is_empty() {
        return scenario(seed, overrides, spec);
    }

    let stream = &mut seed.stream("around");
    let regression = *stream.pick(&candidates);
    let usual = scenario(seed, overrides, spec).cluster;
    let clients = Some(usual.clients.max(regression.cluster.clients));
    let replicas = Some(regression.cluster.replicas);
    let drawn = scenario(seed, &Overrides { replicas, clients, ..*overrides }, spec);

    let mut steps = situation(stream, &regression.steps, false, P::TIMEOUT);
    steps.extend(few(stream, drawn.steps, 1));
    let duration = drawn.duration.max(regression.duration);
    Scenario { duration, steps, packet_faults: regression.packet_faults.clone(), ..drawn }
}

/// The size of a run.
struct Size {
    replicas: u8,
    clients: u8,
    /// The number of requests of all clients together.
    requests: u32,
    /// The longest pause of a client.
    think_max: Span,
    /// The longest time before the faults stop.
    duration: Span,
    /// The smallest and the largest number of fault patterns.
    patterns: (u64, u64),
}

impl Size {
    fn draw(stream: &mut Stream, timeout: Span) -> Self {
        Self {
            replicas: *stream.pick_weighted(&[(66, 3), (4, 4), (26, 5), (4, 7)]),
            clients: u8::try_from(stream.within(2, 8)).expect("a small number"),
            requests: u32::try_from(stream.within(30, 70)).expect("a small number"),
            think_max: Span::from_us(stream.magnitude(100, 50_000)),
            duration: timeout.times(stream.within(20, 60)),
            patterns: (3, 40),
        }
    }

    /// The size for a [small seed](Seed::SMALL).
    fn draw_small(stream: &mut Stream, timeout: Span) -> Self {
        let clients = stream.within(1, 4);
        let requests = stream.magnitude(4, 32);
        // A step may wait for up to six timeouts after another one, and must fit into the run.
        let duration = timeout.times(stream.within(6, 16));
        // With the longest pauses, the requests last for the whole run.
        let even_pause = Span::from_ns(duration.as_ns() * clients / requests);
        Self {
            replicas: *stream.pick_weighted(&[(80, 3), (4, 4), (16, 5)]),
            clients: u8::try_from(clients).expect("a small number"),
            requests: u32::try_from(requests).expect("a small number"),
            think_max: even_pause.percent(stream.magnitude(10, 200)),
            duration,
            patterns: (16, 63),
        }
    }
}

/// Draws the scenario of `seed`.
pub(crate) fn scenario<P: Protocol>(
    seed: Seed,
    overrides: &Overrides,
    spec: &Spec<P>,
) -> Scenario<Simple<P>> {
    let stream = &mut seed.stream("cluster");
    let size = if seed.is_small() {
        Size::draw_small(stream, P::TIMEOUT)
    } else {
        Size::draw(stream, P::TIMEOUT)
    };
    let Size { replicas, clients, requests, think_max, duration, patterns } = size;

    let has_leader = P::IS_LEADER.is_some();
    let has_clients = overrides.clients != Some(0);
    let mut triggers = triggers::<P>(if has_clients { requests } else { 0 }, replicas);
    if seed.is_small() {
        add_early_triggers(&mut triggers);
    }
    let swarm = draw_swarm(
        seed,
        &SwarmConfig {
            nodes: replicas + clients,
            servers: if has_leader { &SERVERS } else { &EQUAL_SERVERS },
            clients: if has_clients { &CLIENTS } else { &[] },
            all_servers: "replicas",
            patterns,
            span: duration,
            timeout: P::TIMEOUT,
            triggers: &triggers,
            handovers: if has_leader { &HANDOVERS } else { &[] },
            leader: if has_leader { LEADER } else { "replica" },
            new_leader: if has_leader { "Leads" } else { "" },
            server_count: replicas,
            has_leases: true,
            holds: &P::MESSAGES.iter().map(|kind| (1, *kind)).collect::<Vec<_>>(),
            zones: &[(1, "disk")],
        },
    );

    let mut workload = Workload { requests, think_max };
    if swarm.has_late_leader {
        workload = stretch_workload(&workload, duration, clients);
    }
    let steps = swarm.plan.steps.into_iter().map(|step| rename_nodes(step, replicas));
    let mut scenario = Scenario {
        cluster: Cluster {
            replicas: overrides.replicas.unwrap_or(replicas),
            clients: overrides.clients.unwrap_or(clients),
        },
        network: swarm.links,
        disk: swarm.disks,
        clock: Clocks { uptime: swarm.uptime, ..Clocks::default() },
        workload: has_clients.then(|| Workload {
            requests: overrides.requests.unwrap_or(workload.requests),
            ..workload
        }),
        duration,
        steps: steps.map(|step| step.map(Action::Fault)).collect(),
        ..Scenario::empty(seed)
    };
    restrict(&mut scenario, overrides, spec);
    scenario
}

/// Removes what the test or the command line rules out.
fn restrict<P: Protocol>(
    scenario: &mut Scenario<Simple<P>>,
    overrides: &Overrides,
    spec: &Spec<P>,
) {
    if overrides.profile == Profile::Calm {
        remove_faults(scenario);
    }
    let is_allowed = |fault: &Fault| Simple::allows(spec, fault);
    scenario.steps.retain(|step| step.action.fault().is_none_or(is_allowed));
    if let Some(latency_max) = spec.rules().latency_max {
        limit_latency(scenario, latency_max);
    }

    // The faults were drawn for the drawn cluster, which may have had more nodes.
    let names = scenario.names();
    for step in &mut scenario.steps {
        if let Some(Fault::Partition { sides }) = step.action.fault_mut() {
            for side in sides {
                side.retain(|node| names.possible(node).is_some_and(|nodes| !nodes.is_empty()));
            }
        }
    }
}

fn remove_faults<P: Protocol>(scenario: &mut Scenario<Simple<P>>) {
    scenario.steps.clear();
    scenario.network = scenario.network.without_faults();
    scenario.disk = DiskRates { tail_ppm: 0, ..scenario.disk };
    scenario.clock = Clocks::default();
}

/// More requests, which keep clients at work for about half of the time.
fn stretch_workload(workload: &Workload, duration: Span, clients: u8) -> Workload {
    let requests = workload.requests * 2;
    let pause = duration.as_ns() / u64::from((requests / u32::from(clients)).max(1));
    Workload { requests, think_max: Span::from_ns(pause) }
}

/// Shortens all delays, and removes the faults that only delay packets.
pub(crate) fn limit_latency<P: Protocol>(scenario: &mut Scenario<Simple<P>>, latency_max: Span) {
    let links = &mut scenario.network;
    links.latency = links.latency.min(latency_max.percent(50));
    links.jitter = links.jitter.min(latency_max.percent(50));
    links.tail_ppm = 0;
    scenario.steps.retain(|step| {
        !matches!(step.action.fault(), Some(Fault::Hold { .. } | Fault::DelayPacket { .. }))
    });
    for step in &mut scenario.steps {
        if let Some(Fault::Rates { change, .. }) = step.action.fault_mut() {
            change.tail_ppm = None;
            change.latency_percent = None;
        }
    }
}

/// An event that faults can wait for. `times` is roughly how often it occurs in a run.
const fn trigger(
    weight: u32,
    moment: WorldEventName,
    kind: &'static str,
    times: u32,
) -> TriggerTemplate<'static> {
    TriggerTemplate { weight, moment, kind, times }
}

/// The events that faults wait for: messages of each kind, writes, replies to clients and
/// elections.
fn triggers<P: Protocol>(requests: u32, servers: u8) -> Vec<TriggerTemplate<'static>> {
    let messages = requests * u32::from(servers);
    let mut triggers = vec![trigger(4, WorldEventName::WriteStarted, "disk", messages)];
    if P::IS_LEADER.is_some() {
        triggers.push(trigger(4, WorldEventName::Event, "Leads", 3));
    }
    if requests > 0 {
        triggers.push(trigger(3, WorldEventName::Sent, "Answer", requests));
    }
    for kind in P::MESSAGES {
        triggers.push(trigger(2, WorldEventName::Sent, kind, messages));
        triggers.push(trigger(1, WorldEventName::Delivered, kind, messages));
    }
    triggers
}

/// Adds a copy of each trigger that waits for one of the first occurrences of its event.
///
/// A protocol does not say which of its messages are rare, such as votes. A fault that waits for a
/// later occurrence of such a message never happens.
fn add_early_triggers(triggers: &mut Vec<TriggerTemplate<'static>>) {
    for index in 0..triggers.len() {
        let times = triggers[index].times.min(RARE_OCCURRENCES);
        triggers.push(TriggerTemplate { times, ..triggers[index] });
    }
}

/// Replaces names such as `n3` by `r3` or `c0`.
fn rename_nodes(mut step: Step, servers: u8) -> Step {
    for selector in step.action.selectors_mut() {
        let number = selector.word().strip_prefix('n').and_then(|digits| digits.parse().ok());
        if let Some(number) = number {
            *selector = Selector::new(format::node(NodeIndex::new(number), servers));
        }
    }
    step
}
