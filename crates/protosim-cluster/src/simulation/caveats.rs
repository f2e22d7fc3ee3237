//! The ways in which a run can pass without testing what its user meant it to.

use protosim_engine::faults::Fault;
use protosim_engine::run::Driver;
use protosim_linux::CodeLocation;

use crate::cluster::Cluster;
use crate::scenario::Programs;

/// Without a fault, this many equal exits of a container are no accident.
const EXITS: u32 = 3;

/// What a run has not checked by the end of its workload.
pub(super) fn of(
    run: &Driver<'_, Programs>,
    cluster: &Cluster,
) -> impl Iterator<Item = &'static str> + use<> {
    let all = || run.world.nodes().map(|node| run.world.view().latest(node).supervisor());
    let containers = || all().filter(|it| it.lifecycle.is_some());
    let faults = || run.scenario.steps.iter().filter_map(|step| step.action.fault());
    let is_idle = containers().next().is_some() && cluster.workloads.is_empty();
    let keeps_failing = faults().next().is_none() && containers().any(|it| it.equal_exits >= EXITS);
    // Seeds draw exact places, and many of those in vain.
    let is_missed = |fault: &Fault| {
        let Fault::Stall { at: Some(place), .. } = fault else { return false };
        matches!(place.parse(), Ok(CodeLocation::Named(_)))
            && !all().any(|it| it.held_at.contains(&**place))
    };
    let caveats = [
        (is_idle, "the services at work: there is no workload"),
        (keeps_failing, "a service that fails again and again without any fault: see `--logs -`"),
        (faults().any(is_missed), "a stall of the scenario: no thread has been held at its place"),
    ];
    caveats.into_iter().filter_map(|(applies, what)| applies.then_some(what))
}
