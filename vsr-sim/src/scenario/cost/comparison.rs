//! Compares a cluster that has recovered from its faults with the same cluster without faults.
//!
//! Some mistakes leave a cluster that answers correctly, but needs many more messages or much more
//! time for each request than before the faults. Fixed bounds cannot detect this, because the cost
//! depends on the configuration and on the links. So some runs are preceded by a short run of the
//! same cluster without faults. Both measure the cost of the same number of requests at their end.

use crate::cluster::budget::Budget;
use crate::scenario::{Scenario, draw_disks};
use protosim_engine::engine::Span;
use protosim_engine::engine::random::Keyed;

/// The share of runs whose cost is compared, in parts per million.
const COMPARED_PPM: u32 = 60_000;

/// The cost of a few requests of every client.
#[derive(Clone, Copy, Debug)]
pub(in crate::scenario) struct Cost {
    /// The packets that the replicas of the core sent.
    pub(in crate::scenario) packets: u64,
    pub(in crate::scenario) time: Span,
}

/// The use of a run for the comparison.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::scenario) enum Comparison {
    #[default]
    None,
    /// This is the run without faults.
    Measure,
    /// The cost may not be much larger than this.
    With(Cost),
}

/// Whether the cost of a run with this scenario is compared. A refused client waits for a random
/// time, so clusters that may refuse one cannot be compared.
pub(in crate::scenario) fn is_compared(scenario: &Scenario) -> bool {
    scenario.workload.is_some()
        && scenario.budget.is_within()
        && !scenario.steps.is_empty()
        && scenario.cluster.never_refuses()
        && scenario.cluster.removal.is_none()
        // A replica without room for a checkpoint restarts during the measurement.
        && scenario.cluster.upgrade.is_none_or(|upgrade| upgrade.snapshot_size.is_none())
        && Keyed::new(scenario.seed, "cost").dice(0, 0).chance_ppm(0, COMPARED_PPM)
}

/// A short run of the same cluster without faults.
pub(in crate::scenario) fn without_faults(scenario: &Scenario) -> Scenario {
    let mut calm = scenario.clone();
    draw_disks::calm(&mut calm);
    calm.packet_faults.clear();
    calm.budget = Budget::Nothing;
    if let Some(workload) = &mut calm.workload {
        (workload.requests, workload.load) = (calm.cluster.clients.into(), None);
    }
    calm
}
