//! Finds the faults of a run that a program could observe. Such a fault *hits*.
//!
//! The `tracker` matches faults against the work of machines while the run goes on. At its end,
//! this file drops the hits that nothing could have noticed, and adds the kinds that never hit.

mod tracker;

use std::collections::BTreeMap;

use protosim_engine::engine::NodeIndex;
use protosim_engine::run::{Effects, Hits, Unfired};

use self::tracker::Target;
pub(super) use self::tracker::Tracker;
use super::Monitor;
use crate::cluster::Cluster;
use crate::config::{Config, FaultKind};
use crate::round_trips::awaited_by;
use crate::scenario::{Drawn, Scenario, fault_kinds};

/// The effects of a run that has ended.
pub(super) fn of(monitor: &Monitor, scenario: &Scenario, unfired: &[Unfired]) -> Effects {
    let tracker = monitor.observer::<Tracker>();
    let cluster = &monitor.cluster;
    let config = &*cluster.config;
    let possible = possible_kinds(cluster, scenario);
    let is_asked = asks_for_faults(config, scenario, &possible);
    if !is_asked && fault_kinds(scenario).next().is_none() {
        return Effects::default();
    }
    let only_reorders = |kind: &FaultKind| matches!(kind, FaultKind::Stall | FaultKind::Delay);
    let searches_schedules = !possible.is_empty() && possible.iter().all(only_reorders);

    let mut effects = Effects {
        fault_runs: (is_asked && !searches_schedules).into(),
        schedule_runs: (is_asked && searches_schedules).into(),
        effective_runs: (searches_schedules && tracker.has_preempted()).into(),
        concurrent_runs: tracker.is_concurrent().into(),
        disconnected_runs: tracker.is_disconnected().into(),
        round_trips: round_trips(scenario, unfired),
        lap: scenario.cluster.fixed.lap.clone(),
        ..Effects::default()
    };
    if scenario.cluster.drawn() != Drawn::Nothing && !searches_schedules {
        effects.requested_kinds = config.requested_kinds().map(|kind| kind.to_string()).collect();
    }
    for target in tracker.targets() {
        for kind in possible.iter().filter(|kind| can_strike(config, **kind, target)) {
            entry(&mut effects, config, target).insert(kind.to_string(), 0);
        }
    }
    for (target, kind, at) in tracker.hits() {
        // A test whose own threads are reordered needs no server to notice that.
        if searches_schedules || tracker.is_observed_after(at) {
            entry(&mut effects, config, target).insert(kind.to_string(), 1);
            effects.effective_runs = 1;
        }
    }
    effects
}

/// Which of the sweep's faults at round trips this run has injected. Their comments name them.
fn round_trips(scenario: &Scenario, unfired: &[Unfired]) -> BTreeMap<String, Hits> {
    let mut table = scenario.cluster.fixed.round_trip_plan.clone();
    for (index, step) in scenario.steps.iter().enumerate() {
        if unfired.iter().all(|unfired| unfired.step != index)
            && let Some(hits) = awaited_by(step).and_then(|name| table.get_mut(name))
            && let Some(runs) = hits.get_mut(&step.why)
        {
            *runs = 1;
        }
    }
    table
}

/// The kinds that seeds like this one can draw, or else those that the scenario lists.
fn possible_kinds(cluster: &Cluster, scenario: &Scenario) -> Vec<FaultKind> {
    if scenario.cluster.fixed.drawn == Drawn::Nothing {
        return fault_kinds(scenario).collect();
    }
    let config = &cluster.config;
    let is_enabled = |kind: FaultKind| {
        if config.flags.faults.contains(&kind) {
            true
        } else if kind == FaultKind::Delay {
            config.faults.delay_ppm > 0 || config.faults.kinds == [kind]
        } else {
            kind != FaultKind::BitRot || scenario.cluster.strict
        }
    };
    let mut kinds = FaultKind::ALL.to_vec();
    kinds.retain(|kind| is_enabled(*kind) && cluster.check_kind(*kind).is_ok());
    kinds
}

/// Whether the user expects faults in this run, even if its seed could not draw any.
fn asks_for_faults(config: &Config, scenario: &Scenario, possible: &[FaultKind]) -> bool {
    let lists_faults = config.servers().iter().any(|server| !server.faults.is_empty());
    if scenario.cluster.fixed.drawn == Drawn::Nothing {
        return !possible.is_empty() && (lists_faults || !config.faults.kinds.is_empty());
    }
    lists_faults || !possible.is_empty()
}

fn can_strike(config: &Config, kind: FaultKind, target: Target) -> bool {
    match target {
        // If it fails its test of a restart, the summary must show that it never had one.
        Target::Machine(node)
            if kind == FaultKind::Terminate && config.restart_candidates().contains(node) =>
        {
            true
        }
        Target::Machine(node) => !kind.is_network() && config.allows_on(kind, node),
        Target::Connection(..) => kind.is_network() || kind == FaultKind::Delay,
    }
}

/// The hits on a target. Clients are interchangeable, so they share one name.
fn entry<'a>(effects: &'a mut Effects, config: &Config, target: Target) -> &'a mut Hits {
    let name = |node: NodeIndex| {
        let machine = &config.machines[node.index()];
        if machine.is_client() { "clients" } else { machine.name.as_str() }
    };
    match target {
        Target::Machine(node) => effects.machines.entry(name(node).to_owned()).or_default(),
        Target::Connection(one, other) => {
            effects.connections.entry(format!("{} <-> {}", name(one), name(other))).or_default()
        }
    }
}
