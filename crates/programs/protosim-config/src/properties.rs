//! The table `[properties]`, which turns off built-in properties one by one.

use std::collections::BTreeSet;

use protosim_cluster::config::{FaultMix, HealthProperty};
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct PropertiesTable {
    /// Whether to report leaked descriptors, connections, threads and processes. Sweeps of suites
    /// and stores do not check this. Defaults to true.
    no_resource_leak: Option<bool>,
    /// Whether to report memory that grows with each repetition of a fault. Sweeps of suites and
    /// stores do not check this. Defaults to true with the `application` mix, or else to false.
    no_memory_leak: Option<bool>,
    /// Whether to report a thread that dies of an uncaught exception. Defaults to true.
    no_dead_thread: Option<bool>,
    /// Whether to report periodic traffic that stays silent after the faults. Sweeps of suites and
    /// stores do not check this. Defaults to true.
    traffic_resumes: Option<bool>,
    /// Whether to report retries without a backoff. Defaults to true.
    no_retry_storm: Option<bool>,
    /// Whether to report a server that polls or spins instead of blocking. Defaults to true.
    no_busy_loop: Option<bool>,
}

impl PropertiesTable {
    pub(crate) fn enabled(&self, mix: FaultMix) -> BTreeSet<HealthProperty> {
        // A database's memory grows for minutes, so clearing it would double the cost of a sweep.
        let no_memory_leak = self.no_memory_leak.unwrap_or(mix == FaultMix::Application);
        let keys = [
            (HealthProperty::NoResourceLeak, self.no_resource_leak),
            (HealthProperty::NoMemoryLeak, Some(no_memory_leak)),
            (HealthProperty::NoDeadThread, self.no_dead_thread),
            (HealthProperty::TrafficResumes, self.traffic_resumes),
            (HealthProperty::NoRetryStorm, self.no_retry_storm),
            (HealthProperty::NoBusyLoop, self.no_busy_loop),
        ];
        let enabled = keys.into_iter().filter(|(_, key)| key.unwrap_or(true));
        enabled.map(|(property, _)| property).collect()
    }
}
