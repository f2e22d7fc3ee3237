//! What is known about each test of a suite.

use std::collections::BTreeSet;

use protosim_engine::engine::Seed;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Leftovers;

/// The results of one test, in any number of runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TestCounts {
    /// The runs in which the test's runner has reported it as passed.
    pub passed: u64,
    /// The runs in which the test has failed, crashed or hung.
    pub failed: u64,
    /// The runs in which the test has had a schedule of its own, alone or in a batch.
    #[serde(default)]
    pub schedules: u64,
    /// How many of the test's own schedules were directed.
    #[serde(default)]
    pub directed: u64,
    /// A limitation of the simulator that would explain the test's error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limitation: Option<String>,
    /// What the first run has shown, if the test can run on its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<TestProfile>,
    /// Why the search has left out some or all of the test's schedules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omission: Option<Omission>,
}

impl TestCounts {
    /// Adds other runs. Their order does not matter.
    pub fn merge(&mut self, other: &Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.schedules += other.schedules;
        self.directed += other.directed;
        self.limitation = self.limitation.take().max(other.limitation.clone());
        self.profile = self.profile.take().max(other.profile.clone());
        self.omission = self.omission.take().max(other.omission.clone());
    }
}

/// How a test behaves without any delays.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct TestProfile {
    /// The result of the test's calm run.
    pub result: CalmResult,
    /// What could make another run differ.
    pub uses: BTreeSet<Variation>,
    /// Whether the test reads the wall clock at all, and so may depend on the date.
    #[serde(default)]
    pub reads_date: bool,
    /// The threads that the test has started, or in Go the goroutines.
    #[serde(default)]
    pub threads: u64,
    /// The datagrams and the TCP segments that the test has sent.
    #[serde(default)]
    pub messages: u64,
    /// How often the test has waited for the disk.
    #[serde(default)]
    pub syncs: u64,
    /// What the test has left behind. `None` if other runs are not compared with that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leftovers: Option<Leftovers>,
    /// The real time that the test has taken, in milliseconds.
    pub wall_ms: u64,
    /// The source file or the executable that contains the test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The number of tests before this one in the suite's own order.
    #[serde(default)]
    pub position: u64,
    /// Whether the test has shared its process with the tests before it, and so may depend on them.
    #[serde(default)]
    pub follows_others: bool,
    /// Whether the test asks to run beside other such tests of its executable, as with Go's
    /// `t.Parallel`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_parallel: bool,
    /// The first of the million seeds that run only this test. It follows from the test's name.
    pub first_seed: u64,
}

impl TestProfile {
    /// The number of seeds that belong to each test.
    pub const SEEDS: u64 = 1_000_000;

    /// One in this many seeds has no delays, beginning with the first.
    pub const CALM_PERIOD: u64 = 1_000;

    /// The number of initial seeds of a sequential test that have no delays, apart from the
    /// directed schedules. These seeds let the wall clock tick before each reading.
    pub const UNDELAYED_SEEDS: u64 = 63 + Self::DIRECTED_SCHEDULES;

    /// The schedules from 1 up to this number are directed. They need nothing from a survey.
    pub const DIRECTED_SCHEDULES: u64 = 5;

    /// Shared schedules and those with a survey take turns in stretches of this length.
    const STRETCH: u64 = 14;

    /// Whether the schedule with this number is the same for all concurrent tests of a runner with a
    /// plugin, so that they can have it in one batch.
    #[must_use]
    pub const fn is_shared(schedule: u64) -> bool {
        let schedule = schedule % Self::SEEDS;
        (schedule / Self::STRETCH).is_multiple_of(2) && !schedule.is_multiple_of(Self::CALM_PERIOD)
    }

    /// Whether this seed of the test stands for such a schedule. A sequential test has only the directed
    /// ones, for the sake of its clock and its random numbers.
    pub(crate) fn has_shared_schedule(&self, seed: Seed) -> bool {
        let is_directed = seed.number() % Self::SEEDS <= Self::DIRECTED_SCHEDULES;
        // Another inventory may have given a stopped test enough time, and so seen its threads.
        let may_be_concurrent = self.is_concurrent() || self.result == CalmResult::Stopped;
        Self::is_shared(seed.number()) && (may_be_concurrent || is_directed)
    }

    /// The seed of the schedule with this number.
    #[must_use]
    pub const fn seed(&self, schedule: u64) -> Seed {
        Seed::new(self.first_seed + schedule % Self::SEEDS)
    }

    /// Whether further runs could tell more.
    #[must_use]
    pub fn needs_search(&self) -> bool {
        !self.uses.is_empty() || self.result != CalmResult::Passed
    }

    /// Whether the test has a second thread, a process or a connection, with which it could race.
    #[must_use]
    pub fn has_rivals(&self) -> bool {
        let rivals = [Variation::Threads, Variation::Processes, Variation::Sockets];
        rivals.iter().any(|rival| self.uses.contains(rival))
    }

    /// Whether the test has nodes that send messages to each other.
    #[must_use]
    pub fn has_peers(&self) -> bool {
        self.uses.contains(&Variation::Peers)
    }

    /// Whether the test seems to run several nodes of a distributed system. Without sockets, those
    /// still have many threads and their timers.
    #[must_use]
    pub fn has_nodes(&self) -> bool {
        const NODE_THREADS_MIN: u64 = 10;
        self.has_peers()
            || self.threads >= NODE_THREADS_MIN && self.uses.contains(&Variation::Timers)
    }

    /// Whether the test's result may depend on timing.
    #[must_use]
    pub fn is_concurrent(&self) -> bool {
        self.uses.iter().any(|used| !matches!(used, Variation::Clock | Variation::Randomness))
    }
}

/// The result of a test without any delays.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum CalmResult {
    /// The test has passed.
    #[default]
    Passed,
    /// The test has failed, crashed or hung.
    Failed,
    /// The test was stopped, because it was too costly to simulate.
    Stopped,
}

/// Something that a test uses, and that differs between its runs.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Variation {
    /// Threads or goroutines.
    Threads,
    /// Child processes.
    Processes,
    /// Sleeps and timeouts.
    Timers,
    /// Sockets that have an address, or a connection to a service.
    Sockets,
    /// Sockets that send messages to each other, as the nodes of a cluster do.
    Peers,
    /// Several readings of the wall clock, between which it may tick.
    Clock,
    /// Random numbers, including the keys of hash tables.
    Randomness,
}

impl Variation {
    /// The variation's name in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Threads => "threads",
            Self::Processes => "processes",
            Self::Timers => "timers",
            Self::Sockets => "sockets",
            Self::Peers => "peers",
            Self::Clock => "clock",
            Self::Randomness => "randomness",
        }
    }
}

/// Why a search has left out schedules of a test. Later variants say more.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Omission {
    /// The test belongs to another slice of `--partition`.
    OtherSlice,
    /// The search ended before the test's turn.
    NoTime,
    /// The test's runs would have taken the time of the other tests.
    TooCostly,
    /// The run with this seed was stopped. It is slow, or it hangs.
    Unfinished(u64),
    /// The test passes only along with other tests.
    NeedsOthers,
}
