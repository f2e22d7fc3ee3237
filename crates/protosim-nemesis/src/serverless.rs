//! The scenarios of a cluster that has only clients, such as a suite of unit tests.
//!
//! There is no server to break, so seeds differ only in their timing.

use protosim_cluster::config::Config;
use protosim_cluster::scenario::{Drawn, Scenario, Section};
use protosim_engine::engine::Seed;
use protosim_engine::scenario::{Action, Overrides, Profile};
use protosim_harness::scenario::Workload;

use crate::plan::Plan;

/// The seeds with special roles repeat with this period.
const PERIOD: u64 = 1_000;

pub(crate) fn scenario(config: &Config, seed: Seed, overrides: &Overrides) -> Scenario {
    let mut scenario = Scenario {
        cluster: Section::of(config),
        workload: Some(Workload { requests: 0, think_max: config.timeout }),
        duration: config.load.duration,
        ..Scenario::empty(seed)
    };
    // One early seed has no delays, so that a very fragile test is seen to pass too.
    let position = seed.number() % PERIOD;
    if overrides.profile == Profile::Calm || position == 1 {
        return scenario;
    }
    // A snapshot fixes what a program draws at its start, such as the seed of its hash tables. So
    // the seeds 3, 7, 15 and so on start from scratch. They thin out, because they are slow.
    scenario.cluster.boot =
        config.load.boots_clients && position > 1 && (position + 1).is_power_of_two();

    let mut plan = Plan {
        config,
        stream: seed.stream("programs"),
        names: config.names,
        requests: 0,
        duration: scenario.duration,
        steps: Vec::new(),
    };
    if let Some(delayed) = plan.delays(seed, scenario.duration) {
        (scenario.network, scenario.duration) = delayed;
        scenario.cluster.set_drawn(Drawn::Delays);
    }
    scenario.steps = plan.steps.into_iter().map(|step| step.map(Action::Fault)).collect();
    scenario
}
