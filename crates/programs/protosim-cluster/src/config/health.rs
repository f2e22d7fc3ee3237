//! The properties that every long-running program should have, whatever its purpose.

/// Violated when descriptors, connections, threads, goroutines, child processes or zombies pile up
/// while one fault repeats.
const NO_RESOURCE_LEAK: &str = "no-resource-leak";
/// Violated when a server's memory keeps growing while one fault repeats, but not without the fault.
const NO_MEMORY_LEAK: &str = "no-memory-leak";
/// Violated when a thread dies of an uncaught exception, and its server runs on without replacing it.
const NO_DEAD_THREAD: &str = "no-dead-thread";
/// Violated when a heartbeat, a poll or a subscription stays silent after the faults have stopped.
const TRAFFIC_RESUMES: &str = "traffic-resumes";
/// Violated when a server retries a failed connection or request hundreds of times without a backoff.
const NO_RETRY_STORM: &str = "no-retry-storm";
/// Violated when a server polls or spins for seconds instead of blocking.
const NO_BUSY_LOOP: &str = "no-busy-loop";

/// A property that an [auditor](crate::observer) checks, and that a test can turn off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "`meaning` describes each one")]
pub enum HealthProperty {
    NoResourceLeak,
    NoMemoryLeak,
    NoDeadThread,
    TrafficResumes,
    NoRetryStorm,
    NoBusyLoop,
}

impl HealthProperty {
    /// All health properties.
    pub const ALL: [Self; 6] = [
        Self::NoResourceLeak,
        Self::NoMemoryLeak,
        Self::NoDeadThread,
        Self::TrafficResumes,
        Self::NoRetryStorm,
        Self::NoBusyLoop,
    ];

    /// The leak properties, which need a run in which one fault repeats.
    pub const LEAKS: [Self; 2] = [Self::NoResourceLeak, Self::NoMemoryLeak];

    /// The property's name in findings, and in the table `[properties]`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoResourceLeak => NO_RESOURCE_LEAK,
            Self::NoMemoryLeak => NO_MEMORY_LEAK,
            Self::NoDeadThread => NO_DEAD_THREAD,
            Self::TrafficResumes => TRAFFIC_RESUMES,
            Self::NoRetryStorm => NO_RETRY_STORM,
            Self::NoBusyLoop => NO_BUSY_LOOP,
        }
    }

    /// One sentence for reports, which says what holds.
    pub(crate) const fn meaning(self) -> &'static str {
        match self {
            Self::NoResourceLeak => "A repeated fault leaks no descriptors, threads or processes",
            Self::NoMemoryLeak => "A repeated fault leaks no memory",
            Self::NoDeadThread => "No server loses a thread to an uncaught exception",
            Self::TrafficResumes => "Periodic traffic resumes after the faults stop",
            Self::NoRetryStorm => "Servers back off when they retry",
            Self::NoBusyLoop => "Servers block while they wait",
        }
    }
}
