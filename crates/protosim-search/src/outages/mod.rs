//! The seeds in which one dependency of an application is gone for longer than any retry budget.
//!
//! Many clients give up after 5 to 15 minutes, and their program may then neither work nor exit.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, FaultKind, FaultMix};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::faults::{Fault, Step};

use crate::nemesis::{Conditions, Plan, batch};

/// This also outlasts TCP's own retransmissions, which take about 15 minutes.
const LENGTH: Span = Span::from_secs(20 * 60);

/// The requests only have to open the connections, and to leave some work unfinished.
const REQUESTS_MAX: u32 = 4;

#[derive(Debug)]
pub(crate) struct Outages;

impl Search for Outages {
    fn name(&self) -> &'static str {
        "outages"
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        // The retries of a job are cheaper to exhaust with HTTP errors, so mocks wait for later laps.
        let all = dependencies(draw);
        let own = all.iter().filter(|group| !is_mock(draw.config, **group)).count();
        own.max(all.len().min(1)) as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let group = batch::nth(dependencies(draw), index)?;

        let mut plan = Plan::new(draw.config, &scenario, "outages");
        plan.requests = plan.requests.min(REQUESTS_MAX);
        let at = Time::ZERO.plus(plan.duration.percent(plan.stream.within(30, 60)));
        for node in group.iter() {
            let outage = Fault::Outage { node: plan.names.name(node), silent: false };
            plan.add(Step::at(at, outage), LENGTH, "a dependency is gone for a long time");
        }
        plan.spread_requests(&mut scenario, &draw.overrides);
        plan.add_to(&mut scenario);
        Some(scenario)
    }
}

/// The groups to which other servers send requests. The busiest come first, and mocks last.
fn dependencies(draw: &Draw<'_>) -> Vec<NodeSet> {
    let config = draw.config;
    // No test of a suite waits for minutes, and none runs afterwards.
    if config.faults.mix != FaultMix::Application || config.load.is_self_paced {
        return Vec::new();
    }
    let Some(calm) = draw.study.calm_run() else { return Vec::new() };
    let servers = NodeSet::first(config.names.servers);
    let mut groups = BTreeMap::<&str, (NodeSet, usize)>::new();
    for round_trip in calm.round_trips.at_startup.iter().chain(&calm.round_trips.under_load) {
        if round_trip.callers.intersection(servers).is_empty() {
            continue;
        }
        for node in round_trip.servers.iter() {
            if config.allows_on(FaultKind::Outage, node) {
                let (nodes, uses) = groups.entry(&config.machines[node.index()].group).or_default();
                nodes.insert(node);
                *uses += 1;
            }
        }
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_key(|(nodes, uses)| (is_mock(config, *nodes), std::cmp::Reverse(*uses)));
    groups.into_iter().map(|(nodes, _)| nodes).collect()
}

fn is_mock(config: &Config, group: NodeSet) -> bool {
    group.iter().any(|node| config.machines[node.index()].is_mock)
}

#[cfg(test)]
mod tests {
    use protosim_engine::engine::NodeIndex;

    use super::*;
    use crate::testing::{Fixture, faults};

    #[test]
    fn only_a_server_that_another_one_calls_is_a_dependency() {
        let test = Fixture::new(FaultMix::Application);
        assert_eq!(Outages.lap_length(&test.seed(0)), 1);
        let scenario = &test.scenarios(&Outages, 1)[0];
        let node = test.config.names.name(NodeIndex::new(1));
        assert!(faults(scenario).eq([&Fault::Outage { node, silent: false }]));
        assert!(scenario.duration > LENGTH);
    }
}
