//! The seeds in which one dependency of an application goes away: for a restart, or for longer than
//! any retry budget.
//!
//! A restart closes connections in good order, and clears all that the server only caches. In a
//! long outage, many clients give up after 5 to 15 minutes, and their program may then neither work
//! nor exit.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, FaultKind, FaultMix};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, Step};

use crate::nemesis::{Conditions, Plan, batch};

/// This also outlasts TCP's own retransmissions, which take about 15 minutes.
const LENGTH: Span = Span::from_secs(20 * 60);

/// The requests only have to open the connections, and to leave some work unfinished.
const REQUESTS_MAX: u32 = 4;

/// The range of the times for which a restarting server stays down, in milliseconds.
const RESTART_LENGTHS: (u64, u64) = (100, 2_000);

#[derive(Clone, Copy, Debug)]
enum Absence {
    Restart,
    LongOutage,
}

#[derive(Debug)]
pub(crate) struct Outages;

impl Search for Outages {
    fn name(&self) -> &'static str {
        "outages"
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        // The retries of a job are cheaper to exhaust with HTTP errors, so mocks wait for later laps.
        let all = absences(draw);
        let own = all.iter().filter(|(_, group)| !is_mock(draw.config, *group)).count();
        own.max(all.len().min(1)) as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let (absence, group) = batch::nth(absences(draw), index)?;

        let mut plan = Plan::new(draw.config, &scenario, "outages");
        let at = Time::ZERO.plus(plan.duration.percent(plan.stream.within(30, 60)));
        match absence {
            Absence::Restart => {
                if group.iter().any(|node| !draw.config.allows_on(FaultKind::Terminate, node)) {
                    scenario.cluster.keep_first_settings();
                }
                plan.restart_dependency(group, at);
            }
            Absence::LongOutage => plan.remove_dependency(group, at),
        }
        plan.spread_requests(&mut scenario, &draw.overrides);
        plan.add_to(&mut scenario);
        Some(scenario)
    }
}

impl Plan<'_> {
    fn restart_dependency(&mut self, group: NodeSet, at: Time) {
        let span = Span::from_ms(self.stream.magnitude(RESTART_LENGTHS.0, RESTART_LENGTHS.1));
        for node in group.iter() {
            let stop = Fault::terminate(self.names.name(node));
            self.add(Step::at(at, stop), span, "a dependency restarts");
        }
    }

    fn remove_dependency(&mut self, group: NodeSet, at: Time) {
        self.requests = self.requests.min(REQUESTS_MAX);
        for node in group.iter() {
            let outage = Fault::Outage { node: self.names.name(node), silent: false };
            self.add(Step::at(at, outage), LENGTH, "a dependency is gone for a long time");
        }
    }
}

/// All that the test allows. Restarts cost far less, and come first.
fn absences(draw: &Draw<'_>) -> Vec<(Absence, NodeSet)> {
    let config = draw.config;
    let may_restart = |node| {
        let is_restartable =
            draw.study.calm_run().is_some_and(|calm| calm.restartable.contains(node));
        !config.machines[node.index()].is_mock
            && (is_restartable || config.allows_on(FaultKind::Terminate, node))
    };
    let restarts = dependencies(draw, may_restart).into_iter();
    let outages = dependencies(draw, |node| config.allows_on(FaultKind::Outage, node)).into_iter();
    let restarts = restarts.map(|group| (Absence::Restart, group));
    restarts.chain(outages.map(|group| (Absence::LongOutage, group))).collect()
}

/// The groups to which other servers send requests, with those of their machines for which a fault
/// `is_allowed`. The busiest come first, and mocks last.
fn dependencies(draw: &Draw<'_>, is_allowed: impl Fn(NodeIndex) -> bool) -> Vec<NodeSet> {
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
            if is_allowed(node) {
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
    use super::*;
    use crate::testing::{Fixture, faults};

    #[test]
    fn only_a_server_that_another_one_calls_is_a_dependency() {
        let test = Fixture::new(FaultMix::Application);
        assert_eq!(Outages.lap_length(&test.seed(0)), 2);
        let [restart, scenario] = &test.scenarios(&Outages, 2)[..] else { panic!("two seeds") };
        let node = test.config.names.name(NodeIndex::new(1));
        assert!(faults(restart).eq([&Fault::terminate(node.clone())]));
        assert!(faults(scenario).eq([&Fault::Outage { node, silent: false }]));
        assert!(scenario.duration > LENGTH);
    }

    #[test]
    fn server_without_that_fault_restarts_only_if_it_has_saved_its_data() {
        let mut test = Fixture::new(FaultMix::Application);
        test.allow_only(&[FaultKind::Pause]);
        assert_eq!(Outages.lap_length(&test.seed(0)), 0);
        test.study.calm_run.as_mut().unwrap().restartable = NodeSet::only(NodeIndex::new(1));
        assert_eq!(Outages.lap_length(&test.seed(0)), 1);
    }
}
