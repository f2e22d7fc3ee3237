//! The ways in which a run can pass without testing what its user meant it to.
//!
//! When the last phase ends, each text from here is added to the outcome as something that was not
//! checked. The run still passes. Its *reservations* name what did not vary, and what was excused.

use protosim_engine::faults::Fault;
use protosim_engine::run::{Driver, Excuse, Reservations, Unvaried};
use protosim_linux::CodeLocation;

use super::monitor::World;
use crate::cluster::Cluster;
use crate::config::FaultKind;
use crate::scenario::Programs;

/// Without a fault, this many equal exits of a container are no accident.
const CRASH_LOOP_EXITS: u32 = 3;

/// What a run has not checked by the end of its workload.
pub(super) fn of(run: &Driver<'_, Programs>, cluster: &Cluster) -> Vec<&'static str> {
    let machines = || run.world.nodes().map(|node| run.world.view().latest(node).supervisor());
    let containers = || machines().filter(|machine| machine.lifecycle.is_some());
    let faults = || run.scenario.steps.iter().filter_map(|step| step.action.fault());

    let mut caveats = Vec::new();
    if containers().next().is_some() && cluster.workloads.is_empty() {
        caveats.push("the services under load: there is no workload");
    }
    if faults().next().is_none()
        && containers().any(|container| container.equal_exits >= CRASH_LOOP_EXITS)
    {
        caveats.push("a service that keeps crashing without any fault: see `--logs -`");
    }
    if machines().any(|machine| machine.was_excused) {
        caveats.push("an exit, an abort or a forbidden line in the minute after `skip-time`");
    }

    // Only a location that the user has named counts. Seeds draw many that no thread reaches.
    let is_missed_stall = |fault: &Fault| {
        let Fault::Stall { at: Some(location), .. } = fault else { return false };
        matches!(location.parse(), Ok(CodeLocation::Named(_)))
            && !machines().any(|machine| machine.held_at.contains(&**location))
    };
    if faults().any(is_missed_stall) {
        caveats.push("one of the scenario's stalls: no thread reached its code location");
    }
    caveats
}

/// The restarts and the runtimes of all machines.
pub(super) fn reservations(world: &World) -> Reservations {
    let config = &world.monitor().cluster.config;
    let mut reservations = Reservations::default();
    for index in world.nodes() {
        let node = world.view().latest(index);
        for (how, times) in &node.supervisor().excused_exits {
            reservations.excuse(Excuse {
                kind: "restart".to_owned(),
                event: format!("{} exited by itself", node.supervisor().config.group),
                detail: how.clone(),
                times: *times,
            });
        }

        // The search for web races holds requests, and does not rely on the order of threads.
        let is_scheduled = config.allows_on(FaultKind::Stall, index)
            || config.scheduled_clients().any(|client| client == index);
        if !is_scheduled || config.load.races.as_ref().is_some_and(|races| !races.mixes_with_faults)
        {
            continue;
        }
        for runtime in node.kernel().unpreempted_runtimes() {
            reservations.not_varied.insert(Unvaried {
                name: format!("{runtime} threads"),
                reason: format!(
                    "{runtime} threads switch only at system calls, so races in memory may be missed"
                ),
            });
        }
    }
    reservations
}
