//! What one run has shown about the tests of a suite.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::Span;
use protosim_engine::run::Outcome;
use protosim_kernel::ResourceUses;

use super::{Overlap, TestCounts, UnattachedPlugin};

/// The name of the order of the tests in [`TestResults::varied`].
pub const TEST_ORDER: &str = "test order";

/// The name for a second test at the same time in [`TestResults::varied`].
pub const NEIGHBOR: &str = "parallel test";

/// The name for delays of single connections in [`TestResults::varied`].
pub const LATE_MESSAGES: &str = "late messages";

/// The name of the search whose schedules are directed, rather than random.
pub const DIRECTED: &str = "directed";

/// The results of the tests in one run, and the conditions that the run gave them.
#[derive(Clone, Debug, Default)]
pub struct TestResults {
    /// The result of each test that ran. It is empty if faults other than delays can fail a test.
    pub tests: BTreeMap<String, TestCounts>,
    /// The names of the tests that their runner has skipped.
    pub skipped: BTreeSet<String>,
    /// The plugins that have failed to attach during the run or its boot.
    pub unattached_plugins: Vec<UnattachedPlugin>,
    /// The test that the scenario has selected, if it runs only one.
    pub selected: Option<String>,
    /// Whether the run was a batch.
    pub is_batch: bool,
    /// What the selected test, or each test of a batch or an inventory, has cost and has yielded.
    pub efforts: BTreeMap<String, TestEffort>,
    /// The tests that the user's runner would start at the same time.
    pub overlap: Overlap,
    /// What the run has varied besides its schedule and its random numbers, such as `time zone`.
    pub varied: BTreeSet<String>,
    /// How long stalls have held threads while no other thread of their machine had work.
    pub pause: Span,
    /// How the run has spent the rest of its time.
    pub timeline: Timeline,
}

/// What one run of a test has cost and has yielded. It guides the search.
#[derive(Clone, Debug, Default)]
pub struct TestEffort {
    /// The test's real time within a batch.
    pub wall: Span,
    /// A hash for each distinct pair of places between which the test's threads have switched.
    pub switch_sites: BTreeSet<u32>,
    /// The test's share of the [pause](TestResults::pause) of a batch.
    pub pause: Span,
    /// What the test has used in an inventory that other tests could use too.
    pub resources: ResourceUses,
}

/// How a run of a test command has spent its time. It shows whether a test has failed as soon as a
/// thread was late, or has gone on waiting for something that never came.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// When the tests have ended.
    pub duration: Span,
    /// How long threads have worked, as opposed to waiting or polling.
    pub work: Span,
    /// The longest time for which all threads have waited, although none was held.
    pub silence: Span,
    /// How long a schedule has delayed threads to make Python switch between them.
    pub preempted: Span,
    /// Whether a message has passed while one of another connection or direction was late.
    pub has_overtaken_message: bool,
    /// For each failed test, the time from the end of the last stall until it has reported its
    /// failure.
    pub failed_after: BTreeMap<String, Span>,
}

impl TestResults {
    /// The results in the outcome of a cluster. `None` if the run was cancelled or discarded.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Option<&Self> {
        outcome.programs.as_ref()?.extension.downcast_ref()
    }
}
