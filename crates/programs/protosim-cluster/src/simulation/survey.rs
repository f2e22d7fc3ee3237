//! The survey: a few runs that find code locations for faults to aim at.
//!
//! These are where the threads of servers and suites share memory, or the code of the user's focus.
//! The runs have fixed seeds, so a scenario stays a function of its own seed.
//!
//! It runs at most once for a cluster, when its result is first needed, and later commands find it
//! in the cache. Each test that runs on its own has a smaller one. Counting turns limits the work without a real clock.

use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{NodeIndex, Seed, Span, Time};
use protosim_engine::run::Controls;
use protosim_engine::scenario::Profile;
use protosim_engine::sut::Cluster as _;
use protosim_harness::search::clock::Stopwatch;
use protosim_kernel::platform::Activation;
use protosim_kernel::{Census, Strategy};
use protosim_linux::{Host, Site, Survey};

use super::boot::Booted;
use super::monitor::World;
use super::run::{Observers, Simulation};
use crate::cache::{self, Scope};
use crate::cluster::Cluster;
use crate::config::{Config, FaultKind, Faults};
use crate::suite::Selection;

/// Seeds differ in their operations, so one run misses some.
const RUNS_MAX: u64 = 6;

/// No further run begins after this many turns of threads, which take about half a second.
const TURNS: u64 = 20_000;

/// A user with a focus wants all its code found, also that of a recovery.
const FOCUS_FACTOR: u64 = 4;

/// The most turns in a run of a whole suite whose tests can also run on their own.
const SUITE_TURNS: u64 = 5 * TURNS;

/// How often the survey of a test or a suite counts its turns.
const TEST_SLICE: Span = Span::from_ms(10);

/// Checking the files of a cached survey takes about as long as a quicker one of a single test.
const CACHED_TEST_MIN: Span = Span::from_ms(200);

/// `booted` has all machines running, with the first settings. With a `test`, it is just before that.
pub(crate) fn survey(
    cluster: &Arc<Cluster>,
    host: &Rc<Host>,
    booted: Booted,
    test: Option<&Selection>,
) -> Survey {
    let runs_max = match test {
        Some(_) => runs_per_test(cluster),
        None => effort(&cluster.config) * RUNS_MAX,
    };
    let scope = Scope { test, runs_max };
    if let Some(survey) = cache::survey(cluster, scope) {
        return survey;
    }
    let stopwatch = Stopwatch::start();
    let (survey, is_complete) = run(cluster, host, booted, scope);
    if is_complete && (test.is_none() || stopwatch.ns() >= CACHED_TEST_MIN.as_ns()) {
        cache::save_survey(cluster, scope, &survey);
    }
    survey
}

const fn effort(config: &Config) -> u64 {
    if config.faults.focus.is_empty() { 1 } else { FOCUS_FACTOR }
}

/// Runs the survey. Returns it, and whether another attempt would have the same result.
fn run(
    cluster: &Arc<Cluster>,
    host: &Rc<Host>,
    mut booted: Booted,
    Scope { test, runs_max }: Scope<'_>,
) -> (Survey, bool) {
    let config = &cluster.config;
    let has_focus = !config.faults.focus.is_empty();
    enroll(config, &mut booted);

    let mut activations = Vec::new();
    let mut has_python = false;
    let mut has_long_sleeps = false;
    let mut clock_readings = Vec::new();
    let mut timeouts = Vec::new();
    let mut runs_made = 0;
    let before: u64 = booted.nodes.iter().map(|node| node.machine.kernel.turns()).sum();
    let mut turns = 0;
    let mut is_complete = booted.failure.is_none();
    host.begin_survey(&config.faults.focus);
    for seed in 0..runs_max {
        if turns >= effort(config) * TURNS || booted.failure.is_some() {
            break;
        }
        let profile = if has_focus && seed > 0 { Profile::Swarm } else { Profile::Calm };
        let mut scenario = cluster.draw_for_study(Seed::new(seed), profile);
        scenario.cluster.boot = false;
        scenario.cluster.test = test.map(|selection| selection.test.clone());
        let fork = booted.fork(scenario.cluster.servers() + scenario.cluster.clients());
        let controls = Controls { defers_evidence: true, ..Controls::default() };
        let observers = Observers::default();
        let mut run = Simulation::start(cluster, host, fork, &scenario, &controls, observers);
        if config.load.lists_tests {
            // A stress test shows nothing new after its first rounds.
            let limit = if test.is_some() { TURNS } else { SUITE_TURNS };
            let length = run_for_turns(&mut run, before + limit);
            // Computing takes next to no simulated time.
            has_long_sleeps |= test.is_some() && run.has_ended() && length > Faults::ORDINARY_DELAY;
        } else {
            run.run_until(Time::MAX);
        }
        is_complete &= run.world.monitor().record.aborted.is_none() && run.is_reproducible();
        runs_made += 1;
        if seed == 0 {
            activations = activations_in(&run.world, config);
            clock_readings = clock_readings_in(&run.world);
            timeouts.extend(censuses(&run.world).flat_map(|census| census.timeouts.lengths()));
            // A run that was cut short might have started it later.
            has_python = !run.has_ended() || censuses(&run.world).any(|census| census.has_python);
            // Other requests could start threads.
            if !has_focus && !config.load.has_requests() && !may_race(&run.world) {
                break;
            }
        }
        // The sites of an interpreter are much the same, whatever its script does.
        let is_all_python = censuses(&run.world).all(|census| census.has_python);
        if !has_focus && is_all_python && host.survey_is_interpreted() {
            break;
        }
        turns += turns_of(&run.world).saturating_sub(before);
    }

    timeouts.sort_unstable();
    let mut survey =
        Survey { has_python, has_long_sleeps, clock_readings, timeouts, ..host.end_survey() };
    if test.is_some() {
        // A hold waits for a visit that its one run must reach.
        for site in &mut survey.sites {
            site.visits = site.visits.div_ceil(runs_made.max(1));
        }
    }
    survey.sites.extend(activations);
    for Site { location, sharing, is_own, visits, crowd, variables, .. } in &survey.sites {
        tracing::trace!(%location, ?sharing, is_own, visits, crowd, ?variables, "a preemption point");
    }
    // The runs of the sweep will say why nothing has started.
    if booted.failure.is_some() {
        tracing::debug!("the boot fails, so the survey finds no code locations");
        survey.unmatched.clear();
    }
    (survey, is_complete)
}

/// Runs until the machines have had about this many turns. Returns the time until the last one.
fn run_for_turns(run: &mut Simulation, turns: u64) -> Span {
    let mut length = Span::ZERO;
    run.run_until(Time::ZERO);
    while !run.has_ended() && turns_of(&run.world) < turns {
        let before = turns_of(&run.world);
        run.run_until(run.now().plus(TEST_SLICE));
        if turns_of(&run.world) > before {
            length = run.now().since(Time::ZERO);
        }
    }
    length
}

/// Lets the machines whose code may get faults take part in the survey.
fn enroll(config: &Config, booted: &mut Booted) {
    for ((number, node), server) in (0..).zip(&mut booted.nodes).zip(config.servers()) {
        if !config.faults.focus.is_empty() || server.faults.contains(&FaultKind::Stall) {
            node.machine.kernel.join_survey(number);
        }
    }
    for client in config.scheduled_clients() {
        if let Some(node) = booted.nodes.get_mut(client.index()) {
            node.machine.kernel.join_survey(client.number());
            // Priorities vary the order of threads more than time slices, so more branches are taken.
            node.machine.kernel.schedule(&[], Strategy::Priorities);
        }
    }
}

/// A run of a survey costs several schedules, and one of many tests may get only twenty of those.
fn runs_per_test(cluster: &Cluster) -> u64 {
    match cluster.inventory.get().map_or(0, |inventory| inventory.tests.len()) {
        ..4 => RUNS_MAX,
        4..60 => 2,
        60.. => 1,
    }
}

fn turns_of(world: &World) -> u64 {
    world.nodes().map(|node| world.view().latest(node).machine.kernel.turns()).sum()
}

fn census(world: &World, node: NodeIndex) -> Option<&Census> {
    world.view().latest(node).machine.kernel.census()
}

fn censuses(world: &World) -> impl Iterator<Item = &Census> {
    world.nodes().filter_map(|node| census(world, node))
}

fn clock_readings_in(world: &World) -> Vec<u64> {
    let start = world.monitor().run_context.wall_clock(EPOCH).as_ns();
    let readings = censuses(world).flat_map(|census| &census.clock_readings);
    readings.map(|reading| reading.saturating_sub(start)).collect()
}

/// Whether two threads could use the same memory.
fn may_race(world: &World) -> bool {
    censuses(world).any(|census| !census.multithreaded.is_empty() || census.has_shared_memory)
}

/// The activations of the machines that get schedules even without other sites.
fn activations_in(world: &World, config: &Config) -> Vec<Site> {
    let mut sites = Vec::new();
    for node in world.nodes().take(config.servers().len()) {
        if let Some(census) = census(world, node).filter(|census| census.has_hidden_points) {
            sites.extend(activation_sites(node.number(), census));
        }
    }
    for client in config.scheduled_clients() {
        let Some(census) = census(world, client) else { continue };
        // A sequential client races only with its servers, and late packets cover that.
        if !census.multithreaded.is_empty() || !config.tests_servers() {
            sites.extend(activation_sites(client.number(), census));
        }
    }
    sites
}

/// The starts, wakeups and system calls of a machine's threads, which exist in any language.
fn activation_sites(machine: u8, census: &Census) -> [Site; 3] {
    let counts = [
        (Activation::Start, census.starts),
        (Activation::Wakeup, census.wakeups),
        (Activation::SyscallExit, census.syscall_exits),
    ];
    counts.map(|(activation, visits)| Site::of_activation(machine, activation, visits))
}
