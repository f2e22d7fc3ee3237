//! The conditions of a run: its size, its links, and the settings of its machines.
//!
//! They depend on the seed, but not on its search, which then adds the faults. The *mix* is the
//! family of faults that the user has selected. The *swarm* is the engine's generic generator, which
//! enables a random subset of all faults. Shares are in parts per million (ppm).

use protosim_cluster::config::{Config, FaultKind, FaultMix, HealthProperty};
use protosim_cluster::scenario::{Scenario, Section};
use protosim_cluster::search::Draw;
use protosim_engine::engine::{LinkRates, NodeIndex, Seed, Span, Stream};
use protosim_engine::faults::{self, Step, Swarm, SwarmConfig, TriggerTemplate, WorldEventName};
use protosim_engine::scenario::Profile;
use protosim_harness::scenario::Workload;

use super::pacing::{Duty, round};
use super::plan::{EVEN_PPM, FRESH_PPM, small};

/// The share of runs that split TCP segments, if the test allows that.
const SPLIT_PPM: u32 = 100_000;

/// The share of an application's runs with operational faults. The others have those of databases.
const OPERATIONS_PPM: u32 = 850_000;

/// The share of further runs with lossy links, in the `protocol` mix.
const PROTOCOL_LOSSY_PPM: u32 = 600_000;

/// A failover and the requests after it take about this many timeouts.
const FAILOVER_TIMEOUTS: u64 = 5;

/// The share of an application's runs that end with a look at its idle traffic.
const IDLE_TRAFFIC_PPM: u32 = 150_000;

/// Half of a request to a container on the same computer. It includes the time for computing, which
/// is free in a simulation.
pub(crate) const BRIDGE_US: u64 = 250;

/// Half of a request to a service on `localhost`.
const SERVICE_LATENCY: Span = Span::from_us(50);

/// Without servers, the seeds with special roles repeat with this period.
const SERVERLESS_PERIOD: u64 = 1_000;

/// How much goes wrong in a run. Many faults at once find unforeseen combinations. But they cost
/// restarts, keep clients from working, and hide what one fault has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Theme {
    /// No server stops, so the load is dense.
    Races,
    /// One or two patterns.
    Focus,
    /// Servers stop repeatedly, each time after an administrative command.
    Operators,
    /// The swarm, and two patterns.
    Storm,
}

impl Theme {
    /// One of those that the faults of the file and the operators of the run allow.
    fn draw(config: &Config, stream: &mut Stream, duty: Duty) -> Self {
        let has = |kind| config.servers().iter().any(|server| server.faults.contains(&kind));
        let has_stops = FaultKind::STOPS.into_iter().any(has);
        let has_operators = config.load.has_admin && duty.is_frequent();
        // A single server has no other interleavings than those of its threads.
        let races = if config.names.servers == 1 { 7 } else { 3 };
        *stream.pick_weighted(&[
            (races * u32::from(has(FaultKind::Stall)), Self::Races),
            (10, Self::Focus),
            (14 * u32::from(has_stops && has_operators), Self::Operators),
            (4, Self::Storm),
        ])
    }
}

/// What a seed has drawn before any fault.
#[derive(Debug)]
pub(crate) struct Conditions {
    /// The drawn scenario. It has no steps, and its links lose nothing.
    pub(crate) scenario: Scenario,
    /// The scenario's link rates with packet faults included, for a search that wants them. Most
    /// seeds have no packet faults.
    pub(crate) lossy_links: LinkRates,
    /// The size of the load, even if no client takes its requests from the scenario.
    pub(crate) requests: u32,
    /// The time between two bursts of requests.
    pub(crate) round: Span,
    pub(crate) theme: Theme,
    /// Whether an application gets deploys and outages, instead of the faults of its theme.
    pub(crate) is_operational: bool,
    /// The faults that the swarm has drawn along with the links.
    pub(crate) swarm: Vec<Step>,
}

impl Conditions {
    pub(crate) fn of(draw: &Draw<'_>) -> Self {
        let Draw { config, seed, overrides, .. } = *draw;
        if !config.tests_servers() {
            return Self::serverless(draw);
        }
        let stream = &mut seed.stream("cluster");
        let most = config.load.requests;
        let requests = small(stream.within(most.div_ceil(3).into(), most.into()));
        let requests = overrides.requests.unwrap_or(requests);
        let duration = fault_phase(config, stream);
        let clients = overrides.clients.unwrap_or(u8::MAX).min(config.names.clients);
        let round = round(config, seed, clients, requests, duration);

        let mut section = Section::of(config);
        section.clients = Some(clients);
        section.strict = overrides.profile == Profile::HarshDisk;
        let is_operational = config.faults.mix == FaultMix::Application
            && !section.strict
            && seed.stream("operations").chance_ppm(OPERATIONS_PPM);
        section.boot = stream.chance_ppm(config.faults.boot_ppm)
            && has_boot(config)
            && !draw.is_calm()
            && !is_operational;

        let theme = Theme::draw(config, stream, Duty::draw(seed));
        let is_new_protocol = config.faults.mix == FaultMix::Protocol && config.names.servers > 1;
        let is_lossy = theme == Theme::Storm && stream.chance_ppm(EVEN_PPM)
            || is_new_protocol && stream.chance_ppm(PROTOCOL_LOSSY_PPM);
        let swarm = swarm(config, seed, clients, requests, duration);
        let mut lossy_links = local_links(config, swarm.links);
        if !is_lossy || is_operational || !config.faults.kinds.contains(&FaultKind::Packets) {
            lossy_links = lossy_links.without_faults();
        }
        draw_settings(&mut section, config, stream, draw.is_calm());

        let drawn_requests = if config.load.has_requests() { requests } else { 0 };
        let workload = Workload { requests: drawn_requests, think_max: round };
        let scenario = Scenario {
            cluster: section,
            network: lossy_links.without_faults(),
            workload: (clients > 0).then_some(workload),
            duration,
            ..Scenario::empty(seed)
        };
        let swarm = swarm.plan.steps;
        Self { scenario, lossy_links, requests, round, theme, is_operational, swarm }
    }

    /// `None` for the seeds with faults in the boot, whose share the user has chosen.
    pub(crate) fn after_boot(draw: &Draw<'_>) -> Option<Self> {
        Some(Self::of(draw)).filter(|conditions| !conditions.scenario.cluster.boot)
    }

    /// A suite of unit tests has no server to break, so its seeds differ only in their timing.
    fn serverless(draw: &Draw<'_>) -> Self {
        let config = draw.config;
        let mut scenario = Scenario {
            cluster: Section::of(config),
            workload: Some(Workload { requests: 0, think_max: config.timeout }),
            duration: config.load.duration,
            ..Scenario::empty(draw.seed)
        };
        if config.names.servers > 0 {
            // Only steps may delay its messages, because the search for a cause removes those.
            scenario.network =
                LinkRates { latency: SERVICE_LATENCY, jitter: Span::ZERO, ..scenario.network };
        }
        // A snapshot fixes what a program draws at its start, such as the seed of its hash tables.
        // So the seeds 3, 7, 15 and so on start from scratch. They thin out, because they are slow.
        let position = draw.seed.number() % SERVERLESS_PERIOD;
        let starts_from_scratch = position > 1 && (position + 1).is_power_of_two();
        // A test command does that more often, for its circumstances.
        let has_snapshot = config.load.boots_clients && config.command.is_none();
        scenario.cluster.boot = starts_from_scratch && has_snapshot && !draw.is_calm();
        Self {
            lossy_links: scenario.network,
            scenario,
            requests: 0,
            round: config.timeout,
            theme: Theme::Races,
            is_operational: false,
            swarm: Vec::new(),
        }
    }
}

/// Lets some runs check that periodic traffic resumes. An idle application costs little.
pub(crate) fn draw_idle_traffic(config: &Config, scenario: &mut Scenario) {
    scenario.cluster.idle_traffic = can_check_idle_traffic(config, scenario)
        && scenario.seed.stream("idle traffic").chance_ppm(IDLE_TRAFFIC_PPM);
}

pub(crate) fn can_check_idle_traffic(config: &Config, scenario: &Scenario) -> bool {
    config.faults.mix == FaultMix::Application
        && config.health.contains(&HealthProperty::TrafficResumes)
        // A suite may change what the servers do when they are idle.
        && !config.load.is_self_paced
        && !scenario.steps.is_empty()
        && !scenario.cluster.boot
}

fn swarm(config: &Config, seed: Seed, clients: u8, requests: u32, duration: Span) -> Swarm {
    let servers = config.names.servers;
    let data = |weight, moment| TriggerTemplate { weight, moment, kind: "Data", times: requests };
    let triggers = [data(1, WorldEventName::Sent), data(1, WorldEventName::Delivered)];
    faults::draw(
        seed,
        &SwarmConfig {
            nodes: servers + clients,
            servers: &[(2, "leader"), (3, "replica")],
            clients: &[],
            all_servers: "replicas",
            patterns: (1, 5),
            span: duration,
            timeout: config.timeout,
            triggers: if clients > 0 { &triggers } else { &[] },
            handovers: &[],
            leader: "leader",
            new_leader: "",
            server_count: servers,
            has_leases: servers > 1,
            holds: &[],
            zones: &[],
        },
    )
}

/// Each round trip costs steps of real programs, and their timeouts assume a local network.
fn local_links(config: &Config, links: LinkRates) -> LinkRates {
    if config.load.is_self_paced {
        return LinkRates { latency: Span::from_us(BRIDGE_US), jitter: Span::ZERO, ..links };
    }
    let most = config.timeout.percent(1);
    LinkRates { latency: links.latency.min(most), jitter: links.jitter.min(most), ..links }
}

/// Draws the length of the fault phase. With several servers, it leaves time for a failover.
fn fault_phase(config: &Config, stream: &mut Stream) -> Span {
    let longest = config.load.duration;
    let least = config.timeout.times(if config.names.servers > 1 { FAILOVER_TIMEOUTS } else { 0 });
    longest.percent(stream.within(50, 100)).max(least.min(longest))
}

/// Draws whether the boot's files are unsynced, the size of values, and whether segments are split.
fn draw_settings(section: &mut Section, config: &Config, stream: &mut Stream, is_calm: bool) {
    section.fresh =
        stream.chance_ppm(FRESH_PPM) && !is_calm && !section.boot && !spares_entrypoints(config);
    section.size = if config.load.sizes.is_empty() { 0 } else { *stream.pick(&config.load.sizes) };
    let may_split = config.faults.split_segments
        && config.faults.kinds.contains(&FaultKind::Packets)
        && !is_calm;
    section.split = may_split && stream.chance_ppm(SPLIT_PPM);
}

/// Entrypoints do not sync what they set up, so only a test of the boot may lose it.
fn spares_entrypoints(config: &Config) -> bool {
    config.faults.boot_ppm == 0 && config.machines.iter().any(|machine| machine.container.is_some())
}

/// Whether a server may stop during its first start.
fn has_boot(config: &Config) -> bool {
    let may_stop = |node: NodeIndex| {
        FaultKind::STOPS.iter().any(|kind| config.machines[node.index()].faults.contains(kind))
    };
    NodeIndex::first(config.names.servers).any(|node| may_stop(node) && !config.serves_setup(node))
}
