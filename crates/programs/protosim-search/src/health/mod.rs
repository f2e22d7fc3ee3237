//! Finds the defects that lose no request at first, but cause an outage later.
//!
//! | module | finds | in which runs |
//! |---|---|---|
//! | `retry_storms` | retries without a backoff | all |
//! | `busy_loops` | a server that polls or spins instead of blocking | all |
//! | `dead_threads` | a thread that dies of an uncaught exception, and is not replaced | all |
//! | `traffic` | heartbeats, polls and subscriptions that never resume | those with `idle_traffic` |
//!
//! Each module is an [`Observer`]. They use only packets, log lines and the simulated kernel's
//! tables, so programs need no instrumentation. Watching a run is cheap. A suspicion is then tested
//! in a [`Branch`](protosim_cluster::Branch), which may take much longer than the run itself.

mod busy_loops;
pub(crate) mod call_sites;
mod dead_threads;
mod packets;
mod retry_storms;
pub(crate) mod servers;
#[cfg(test)]
mod test_network;
mod traffic;

use protosim_cluster::config::{Config, HealthProperty};
use protosim_cluster::observer::Observer;
use protosim_cluster::scenario::Scenario;

/// The auditors of one run.
#[must_use]
pub fn health_checks(config: &Config, scenario: &Scenario) -> Vec<Box<dyn Observer>> {
    // The run of an experiment only repeats a trial whose verdict is known.
    if scenario.cluster.experiment.is_some() {
        return Vec::new();
    }

    // These two watch even if they are turned off, to tell the user what was slowed down.
    let mut all: Vec<Box<dyn Observer>> = vec![
        Box::new(retry_storms::RetryStorms::new(config)),
        Box::new(busy_loops::BusyLoops::new(config)),
    ];
    // A dead thread comes before the silence that it causes.
    if config.health.contains(&HealthProperty::NoDeadThread) {
        all.push(Box::new(dead_threads::DeadThreads::new(config)));
    }
    if config.health.contains(&HealthProperty::TrafficResumes) && scenario.cluster.idle_traffic {
        all.push(Box::new(traffic::IdleTraffic::new(scenario.cluster.idle_period)));
    }
    all
}
