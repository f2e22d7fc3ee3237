//! What the faults of one or many runs have hit.
//!
//! A partition of a link that carries no packet tests nothing. So runs of real programs report the
//! faults that *hit* work, and a search without any hit has no verdict.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// For each kind of fault, the number of runs in which it hit work. Zero means that the test allows
/// this kind, but that it never hit.
pub type Hits = BTreeMap<String, u64>;

/// The faults that programs could observe. Each number counts runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Effects {
    /// Runs that were meant to have faults other than stalls and delays.
    pub fault_runs: u64,
    /// Runs that were only meant to vary the schedule, with stalls and delays.
    pub schedule_runs: u64,
    /// Runs in which a fault hit work. For `schedule_runs`, any preempted thread counts too.
    pub effective_runs: u64,
    /// Runs in which threads took turns on a machine, or machines exchanged packets.
    pub concurrent_runs: u64,
    /// Runs with clients, none of which contacted a server.
    pub disconnected_runs: u64,
    /// The hits on each machine. All clients share one entry.
    pub machines: BTreeMap<String, Hits>,
    /// The hits between each pair of machines that exchanged packets.
    pub connections: BTreeMap<String, Hits>,
}

impl Effects {
    /// Adds other runs. Their order does not matter.
    pub fn merge(&mut self, other: &Self) {
        self.fault_runs += other.fault_runs;
        self.schedule_runs += other.schedule_runs;
        self.effective_runs += other.effective_runs;
        self.concurrent_runs += other.concurrent_runs;
        self.disconnected_runs += other.disconnected_runs;
        add_hits(&mut self.machines, &other.machines);
        add_hits(&mut self.connections, &other.connections);
    }

    /// Whether there is nothing to report, as for fault-free runs and for state machines.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a search of schedules has found nothing that it could reorder.
    #[must_use]
    pub const fn has_one_schedule(&self) -> bool {
        self.schedule_runs > 0 && self.fault_runs == 0 && self.concurrent_runs == 0
    }

    /// Whether faults were asked for and none had an effect, so that a pass would prove nothing.
    #[must_use]
    pub const fn is_vacuous(&self) -> bool {
        let wants_faults = self.fault_runs + self.schedule_runs > 0;
        wants_faults && self.effective_runs == 0 && !self.has_one_schedule()
    }
}

fn add_hits(totals: &mut BTreeMap<String, Hits>, more: &BTreeMap<String, Hits>) {
    for (target, hits) in more {
        let total = totals.entry(target.clone()).or_default();
        for (kind, runs) in hits {
            *total.entry(kind.clone()).or_default() += runs;
        }
    }
}
