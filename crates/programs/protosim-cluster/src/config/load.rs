//! What the workloads tell the simulation and the searches about their load.
//!
//! Neither the simulation nor the searches know any workload by name. So workloads fill in a `Load`
//! while the configuration is built. The searches, which turn seeds into scenarios, draw requests
//! and time their faults from it, and the phases of a run take their timeouts from it.

use std::collections::BTreeSet;

use protosim_engine::engine::{NodeSet, Span};

/// The amount and the timing of the clients' work. Each workload fills in its part.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the load")]
pub struct Load {
    /// The servers to which clients are sent. Empty if they find one themselves.
    pub servers: Vec<u8>,
    /// How many clients get their requests from the scenario. They are the first ones.
    pub requesting_clients: u8,
    /// The maximum number of requests in a drawn run.
    pub requests: u32,
    /// Whether some requests are administrative commands.
    pub has_admin: bool,
    /// The sizes of values in bytes, of which each seed draws one.
    pub sizes: Vec<u32>,
    /// Set if requests cause work that goes on after their reply.
    pub background: Option<Background>,
    /// A request that has only one effect, however often clients send it. Seeds repeat it.
    pub idempotent_request: Option<String>,
    /// Set if seeds may let hours or days pass between requests.
    pub idle_requests: Option<IdleRequests>,
    /// Whether a client runs a program that sets its own pace, and whose length is unknown.
    pub is_self_paced: bool,
    /// Whether a workload moves the drawn faults into its traffic.
    pub is_targeted: bool,
    /// Set if the first seeds race the HTTP requests of a suite.
    pub races: Option<RaceSettings>,
    /// Whether clients get their agents before the boot, so that all runs share their first work.
    pub boots_clients: bool,
    /// Whether a suite waits at [gates](crate::workload::Gate), so that a run can have a single test.
    pub lists_tests: bool,
    /// Whether the runner of that suite starts during the boot, and so before most runs.
    pub boots_runner: bool,
    /// Whether the test runner is known to be a Python program.
    pub has_python_runner: bool,
    /// Whether the test runner is a known runner for Node.js.
    pub has_node_runner: bool,
    /// The names of the variables that the suite's command inherits from the user.
    pub inherited_variables: BTreeSet<String>,
    /// Whether the suite's tests read the clock without the C library, and so out of libfaketime's
    /// reach.
    pub bypasses_libc: bool,
    /// The last day on which the suite's certificates are valid, if it has any.
    pub last_day: Option<super::Date>,
    /// How long after midnight the machines boot.
    pub time_of_day: Span,
    /// How a run can choose the order of the suite's tests.
    pub reordering: Reordering,
    /// Whether machines report each reply that leaves before a change is durable.
    pub reports_unsynced_replies: bool,
    /// The latency of links between clients and servers, in percent of that of other links.
    pub latency_percent: Option<u32>,
    /// The longest fault phase of a drawn run.
    pub duration: Span,
    /// How long the ready cluster runs before the snapshot from which all runs start.
    pub warmup: Span,
    /// How long the cluster is left idle before it is verified.
    pub settle: Span,
    /// How long a client may take to report the outcome of a request.
    pub request_timeout: Span,
    /// How long clients may go on after the faults, if that differs from the recovery timeout.
    pub drain_timeout: Option<Span>,
}

/// The orders in which a test runner can run its tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reordering {
    /// The runner can only use its own order.
    #[default]
    Fixed,
    /// The runner follows the order of any list of tests.
    Listed,
    /// The runner roughly follows the order of a list. Groups stay together, and files may keep
    /// their own order.
    Grouped,
    /// The runner draws an order from a seed. Leaving out tests does not change the order of the
    /// others.
    Shuffled,
    /// The runner draws an order from a seed, and draws a new order for each selection of tests.
    Reshuffled,
}

impl Reordering {
    /// Whether an order has a seed, rather than following its list.
    pub const fn is_seeded(self) -> bool {
        matches!(self, Self::Shuffled | Self::Reshuffled)
    }

    /// Whether a test can run twice in one process.
    pub const fn can_repeat(self) -> bool {
        matches!(self, Self::Listed | Self::Shuffled)
    }
}

/// Work that servers do after they have replied. They report its arrival as an event.
#[derive(Clone, Copy, Debug)]
pub struct Background {
    /// The servers that do the background work.
    pub workers: NodeSet,
    /// How long the background work may take without faults.
    pub within: Span,
}

/// The operations that the first client requests around an idle period.
#[derive(Clone, Debug)]
pub struct IdleRequests {
    /// The operations before the period, which read the results so far. Those may expire during the
    /// period.
    pub before: Vec<String>,
    /// The operations after the period, which show whether the system still works.
    pub after: Vec<String>,
}

/// The user's settings for the races of requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaceSettings {
    /// A shell command that prints the data that is in no known database.
    pub dump: Option<String>,
    /// Whether further seeds run the suite under the usual faults.
    pub mixes_with_faults: bool,
}

impl Load {
    /// The defaults for a cluster with this many servers. Durations scale with its `timeout`.
    #[must_use]
    pub fn new(servers: u8, timeout: Span) -> Self {
        Self {
            servers: (0..servers).collect(),
            requests: 100,
            duration: timeout.times(10),
            warmup: timeout,
            request_timeout: timeout.times(10),
            ..Self::default()
        }
    }

    /// The servers that do work in the background.
    #[must_use]
    pub fn workers(&self) -> NodeSet {
        self.background.map_or(NodeSet::EMPTY, |background| background.workers)
    }

    /// Whether any client gets its requests from the scenario.
    #[must_use]
    pub const fn has_requests(&self) -> bool {
        self.requesting_clients > 0
    }
}
