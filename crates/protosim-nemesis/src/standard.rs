//! The nemesis of all workloads that have none of their own.
//!
//! It draws the size of the run first, then the faults, and last the settings of the machines.
//!
//! The faults begin as those of the engine's swarm. A *theme* then keeps them or replaces them by
//! timed patterns, and each later stage may add or replace again. The *mix* is the family of faults
//! that the user has selected, and a *calm* run has none. Shares are in parts per million (ppm).

use protosim_cluster::Nemesis;
use protosim_cluster::config::{Config, FaultKind, FaultMix};
use protosim_cluster::round_trips::RoundTrips;
use protosim_cluster::scenario::{Drawn, Scenario, Section};
use protosim_engine::engine::{LinkRates, NodeIndex, Seed, Span, Stream};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::{Action, Overrides, Profile};
use protosim_harness::scenario::Workload;
use protosim_linux::Site;

use crate::named::featured_kind;
use crate::pacing::{Duty, round};
use crate::patterns::Theme;
use crate::plan::{EVEN_PPM, FRESH_PPM, Plan, small};
use crate::repetition::{self, Repetition};
use crate::rotation::{RunKind, Turn};
use crate::wall_clocks::offset_wall_clocks;
use crate::{catch_up, recovery, round_trips};

/// The share of runs that split TCP segments, if the test allows that.
const SPLIT_PPM: u32 = 100_000;

/// The share of an application's runs with operational faults. The others have those of databases.
const OPERATIONS_PPM: u32 = 850_000;

/// The share of further runs with lossy links, for [basic faults](Plan::basic_faults).
const PROTOCOL_LOSSY_PPM: u32 = 600_000;

/// A failover and the requests after it take about this many timeouts.
const FAILOVER_TIMEOUTS: u64 = 5;

/// Draws the requests of a run, and faults from the cluster's [`FaultMix`].
#[derive(Clone, Copy, Debug)]
pub struct StandardNemesis;

impl Nemesis for StandardNemesis {
    fn draw(&self, config: &Config, seed: Seed, overrides: &Overrides) -> Scenario {
        if config.names.servers == 0 {
            return crate::serverless::scenario(config, seed, overrides);
        }
        let mut scenario = scenario(config, seed, overrides);
        if scenario.cluster.drawn() == Drawn::Delays {
            return scenario;
        }
        if overrides.profile != Profile::Calm && config.faults.mix != FaultMix::Protocol {
            offset_wall_clocks(config, &mut scenario);
        }
        let Turn { kind, index } = Turn::of(config, seed, overrides.profile);
        match kind {
            RunKind::HttpFaults => crate::http::replace_faults(config, &mut scenario, index),
            RunKind::TimePasses => crate::idle::replace_faults(config, &mut scenario, index),
            RunKind::Recovery if config.faults.mix == FaultMix::Database => {
                catch_up::aim(config, &mut scenario);
            }
            // A repetition needs its own number of requests.
            RunKind::Repetition if overrides.requests.is_some() => {}
            RunKind::Repetition => repetition::replace_faults(config, &mut scenario, index),
            // The other kinds of an application need a survey: see `aim_at_round_trips`.
            RunKind::Random | RunKind::RoundTrips | RunKind::Recovery => {
                repetition::draw_idle_traffic(config, &mut scenario);
            }
        }
        scenario
    }

    fn aim_at_round_trips<'a>(
        &self,
        config: &Config,
        scenario: &mut Scenario,
        overrides: &Overrides,
        survey: &dyn Fn() -> &'a RoundTrips,
    ) {
        // The user has chosen the shares of these seeds.
        if scenario.cluster.boot || scenario.cluster.drawn() == Drawn::Delays {
            return;
        }
        let Turn { kind, index } = Turn::of(config, scenario.seed, overrides.profile);
        match (config.faults.mix, kind) {
            (FaultMix::Application, RunKind::RoundTrips) => {
                round_trips::aim(config, scenario, overrides, &survey().under_load, index);
            }
            (FaultMix::Application, RunKind::Recovery) => {
                recovery::aim(config, scenario, overrides, survey(), index);
            }
            _ => {}
        }
    }

    fn aim_at_code<'a>(
        &self,
        config: &Config,
        scenario: &mut Scenario,
        sites: &dyn Fn() -> &'a [Site],
    ) {
        if Repetition::of(scenario).is_none() {
            crate::code::add(config, scenario, sites);
        }
    }
}

fn scenario(config: &Config, seed: Seed, overrides: &Overrides) -> Scenario {
    let stream = &mut seed.stream("cluster");
    let most = config.load.requests;
    let requests = small(stream.within(most.div_ceil(3).into(), most.into()));
    let requests = overrides.requests.unwrap_or(requests);
    let duration = fault_phase(config, stream);
    let clients = overrides.clients.unwrap_or(u8::MAX).min(config.names.clients);

    let is_calm = overrides.profile == Profile::Calm;
    // Disks also fail and decay, and a power loss may do all that POSIX allows.
    let strict = overrides.profile == Profile::HarshDisk;
    let is_operational = config.faults.mix == FaultMix::Application
        && !strict
        && seed.stream("operations").chance_ppm(OPERATIONS_PPM);
    // Whether the run begins before the servers' first start, instead of with a ready cluster.
    let boot = stream.chance_ppm(config.faults.boot_ppm)
        && has_boot(config)
        && !is_calm
        && !is_operational;
    let names = NodeNames { clients, ..config.names };
    let think_max = round(config, seed, clients, requests, duration);

    let mut plan = Plan {
        config,
        stream: seed.stream("programs"),
        names,
        requests,
        duration,
        steps: Vec::new(),
    };
    let mut network = plan.swarm(seed);
    let theme = Theme::draw(config, stream, Duty::draw(seed));
    plan.patterns(theme, boot);
    if strict {
        plan.disk_errors();
        plan.bit_rot();
    }
    plan.clock_jump();

    let is_new_protocol = config.faults.mix == FaultMix::Protocol && config.names.servers > 1;
    let is_lossy = theme == Theme::Storm && stream.chance_ppm(EVEN_PPM)
        || is_new_protocol && stream.chance_ppm(PROTOCOL_LOSSY_PPM);
    if is_new_protocol {
        plan.basic_faults(think_max);
    }
    if theme == Theme::Focus {
        plan.interrupted_compactions();
    }

    let mut duration = if is_operational { plan.operations() } else { duration };
    if is_calm || !config.faults.kinds.contains(&FaultKind::Packets) || !is_lossy || is_operational
    {
        network = network.without_faults();
    }
    network = plan.usual_links(network);

    let mut section = Section::of(config);
    section.clients = Some(clients);
    section.boot = boot;
    section.strict = strict;
    draw_settings(&mut section, config, stream, is_calm);
    if !is_calm {
        (network, duration) = add_last_faults(&mut plan, &mut section, seed, network, duration);
    }

    let requests = if config.load.has_requests() { requests } else { 0 };
    let steps = if is_calm { Vec::new() } else { plan.steps };
    Scenario {
        cluster: section,
        network,
        workload: (clients > 0).then_some(Workload { requests, think_max }),
        duration,
        steps: steps.into_iter().map(|step| step.map(Action::Fault)).collect(),
        ..Scenario::empty(seed)
    }
}

/// Adds the faults that no mix has: the featured kind, those of DNS and of containers, and delays.
/// Returns the new links and the new length of the run.
fn add_last_faults(
    plan: &mut Plan<'_>,
    section: &mut Section,
    seed: Seed,
    links: LinkRates,
    duration: Span,
) -> (LinkRates, Span) {
    let featured = featured_kind(plan.config, seed);
    if let Some(kind) = featured {
        plan.feature(kind, NodeIndex::first(plan.names.servers));
    }
    let duration = duration.max(plan.dns(featured));
    plan.containers(seed);
    let Some(delayed) = plan.delays(seed, duration) else { return (links, duration) };
    section.set_drawn(Drawn::Delays);
    delayed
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
