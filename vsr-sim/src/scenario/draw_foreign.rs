//! Draws runs in which the address of one replica belongs to another cluster. It sends heartbeats
//! to the others, and serves every client that believes it.

use super::Scenario;
use super::draw_small::Share;
use crate::cluster::budget::Budget;

/// The share of runs with a foreign cluster among those whose disks lose nothing.
const FOREIGN: Share = Share { usual_ppm: 50_000, small_ppm: 250_000 };

/// The share of clients that remember a wrong cluster, or none, in runs with a foreign cluster.
const STRANGERS_PPM: u32 = 700_000;

/// Changes a drawn run, if the seed has such a run.
pub(super) fn apply(mut scenario: Scenario) -> Scenario {
    let stream = &mut scenario.seed.stream("foreign");
    let is_possible = matches!(scenario.budget, Budget::ByHand | Budget::Nothing)
        && scenario.cluster.has_room_for_foreign()
        && !scenario.steps.is_empty();
    if is_possible && stream.chance_ppm(FOREIGN.ppm(scenario.seed)) {
        scenario.cluster.foreign =
            u8::try_from(stream.below(scenario.cluster.replicas.into())).ok();
        scenario.workload.iter_mut().for_each(|workload| workload.strangers_ppm = STRANGERS_PPM);
    }
    scenario
}
