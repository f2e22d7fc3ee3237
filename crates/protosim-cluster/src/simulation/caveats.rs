//! The ways in which a run can pass without testing what its user meant it to.
//!
//! When the last phase ends, each text from here is added to the outcome as something that was not
//! checked. The run still passes.

use protosim_engine::faults::Fault;
use protosim_engine::run::Driver;
use protosim_linux::CodeLocation;

use crate::cluster::Cluster;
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
