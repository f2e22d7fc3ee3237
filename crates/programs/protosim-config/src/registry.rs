//! The parts of a cluster that this crate does not know by name.

use protosim_cluster::observer::HealthChecks;
use protosim_cluster::search::Searches;

use crate::workload::Registration;

/// What the caller of [`load`](crate::load()) provides.
#[derive(Debug)]
pub struct Registry {
    /// The tables that `[workload]` may contain.
    pub workloads: &'static [Registration],
    /// Creates the table of searches. A workload may put its own before them.
    pub searches: fn() -> Searches,
    /// Creates the observers that judge the programs in each run.
    pub health_checks: HealthChecks,
}
