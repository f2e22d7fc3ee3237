//! The seeds that kill one process of a machine, as the OOM killer does.
//!
//! The others go on without it: a pool must replace its worker, and a server must cope while its
//! sidecar restarts.

use protosim_cluster::calm_run::Process;
use protosim_cluster::config::FaultKind;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Step, Trigger, WorldEventName};

use crate::nemesis::{Conditions, Plan, batch, index_beside_random, small};

/// A lap has at most this many victims. The next lap goes on with the others.
const LAP_MAX: usize = 4;

/// The range of the times in which a shell must replace its process, in milliseconds.
const LENGTHS: (u64, u64) = (2_000, 10_000);

#[derive(Debug)]
pub(crate) struct Processes;

impl Search for Processes {
    fn name(&self) -> &'static str {
        "processes"
    }

    fn fault_kind(&self) -> Option<FaultKind> {
        Some(FaultKind::Kill)
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        victims(draw).len().min(LAP_MAX) as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let index = index_beside_random(draw, index)?;
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let victim = batch::nth(victims(draw), index)?;

        let mut plan = Plan::new(draw.config, &scenario, "processes");
        let node = plan.names.name(victim.node);
        let kill = Fault::KillProcess { node: node.clone(), nth: victim.nth };
        let step = if draw.study.calm_run()?.servers.sends_data(victim.node) {
            // It may exist only while the machine has work.
            let nth = small(victim.packets_before + plan.stream.magnitude(1, 7));
            let sent = Trigger::first(WorldEventName::Sent, "Data");
            Step::on(Trigger { nth, node: Some(node), ..sent }, kill)
        } else {
            Step::at(Time::ZERO.plus(plan.duration.percent(plan.stream.within(10, 60))), kill)
        };
        let span = Span::from_ms(plan.stream.magnitude(LENGTHS.0, LENGTHS.1));
        plan.add(step, span, "the OOM killer chooses one process");
        plan.spread_requests(&mut scenario, &draw.overrides);
        plan.add_to(&mut scenario);
        Some(scenario)
    }
}

/// One for each group and rank. The young come first, since they do the work of the old.
fn victims(draw: &Draw<'_>) -> Vec<Process> {
    let config = draw.config;
    let Some(calm) = draw.study.calm_run() else { return Vec::new() };
    let role = |process: &Process| {
        (std::cmp::Reverse(process.nth), &config.machines[process.node.index()].group)
    };
    let mut victims = calm.servers.processes.clone();
    victims.retain(|process| config.allows_on(FaultKind::Kill, process.node));
    victims.sort_by_key(role);
    victims.dedup_by_key(|process| role(process));
    victims
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::FaultMix;
    use protosim_engine::engine::NodeIndex;

    use super::*;
    use crate::testing::{Fixture, faults};

    #[test]
    fn each_process_has_its_turn_and_the_youngest_is_first() {
        let mut test = Fixture::new(FaultMix::Application);
        assert_eq!(Processes.lap_length(&test.seed(0)), 0);
        let process = |nth| Process { node: NodeIndex::new(0), nth, packets_before: 0 };
        test.study.calm_run.as_mut().unwrap().servers.processes = [2, 3].map(process).into();

        let node = test.config.names.name(NodeIndex::new(0));
        let expected = [3, 2, 3].map(|nth| Fault::KillProcess { node: node.clone(), nth });
        assert!(test.scenarios(&Processes, 3).iter().flat_map(faults).eq(&expected));
    }
}
