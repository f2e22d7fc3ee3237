//! VSR clusters with everything that a run has: disks, checkers, the linearizability check and the
//! trace hash.

use std::ops::Range;

use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::sut::Runner as _;
use vsr_sim::cluster::workload::Workload;
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Cluster, Scenario};
use vsr_sim::scenario::{Overrides, Profile, draw};

use crate::simulator::processor::thread_ns;

/// The size of a cluster without faults, and its workload.
#[derive(Clone, Copy, Debug)]
pub struct SwarmConfig {
    /// The number of replicas.
    pub replicas: u8,
    /// The number of clients. Each sends its next request as soon as it has an answer.
    pub clients: u8,
    /// The number of requests of all clients together.
    pub requests: u32,
    /// The largest number of uncommitted operations.
    pub pipeline: u32,
}

impl Default for SwarmConfig {
    /// The standard size: 5 replicas, 10 clients, 100,000 requests.
    fn default() -> Self {
        Self { replicas: 5, clients: 10, requests: 100_000, pipeline: 8 }
    }
}

impl SwarmConfig {
    /// A scenario without faults: a log of 1024 slots, a checkpoint every 256 operations, small
    /// values.
    #[must_use]
    pub fn scenario(self) -> Scenario {
        let overrides = Overrides { profile: Profile::Calm, ..Overrides::default() };
        let cluster = Cluster {
            replicas: self.replicas,
            clients: self.clients,
            pipeline: self.pipeline,
            slots: 1024,
            checkpoint_interval: Some(256),
            sessions: 128,
            ..Cluster::default()
        };
        let workload = Workload {
            requests: self.requests,
            large_ppm: 0,
            think_max: Span::ZERO,
            ..Workload::default()
        };
        Scenario {
            cluster,
            workload: Some(workload),
            duration: Span::from_secs(1_000_000),
            ..draw::scenario(Seed::new(1), &overrides)
        }
    }
}

/// The sums over some runs, and their CPU time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ran {
    /// The number of runs.
    pub seeds: u64,
    /// The number of runs with at least three replicas.
    pub of_three: u64,
    /// Answered requests.
    pub requests: u64,
    /// Packets that nodes sent.
    pub messages: u64,
    /// Events of the engine.
    pub events: u64,
    /// CPU time in nanoseconds.
    pub cpu_ns: u128,
}

impl Ran {
    fn add(&mut self, outcome: &Outcome) {
        assert_eq!(outcome.verdict, Verdict::Pass, "seed {}", outcome.seed.number());
        self.seeds += 1;
        self.of_three += u64::from(outcome.replicas >= 3);
        self.requests += outcome.requests;
        self.messages += outcome.counters.sent;
        self.events += outcome.counters.events;
    }

    /// The rate per second of CPU time.
    #[must_use]
    pub fn per_second(&self, count: u64) -> u128 {
        u128::from(count) * 1_000_000_000 / self.cpu_ns.max(1)
    }
}

/// Runs one scenario.
///
/// # Panics
///
/// When the run does not pass.
#[must_use]
pub fn run(scenario: &Scenario) -> Ran {
    let mut ran = Ran::default();
    let start = thread_ns();
    ran.add(&Runner::default().run(scenario));
    ran.cpu_ns = thread_ns() - start;
    ran
}

/// Runs drawn seeds in the memory of one runner, as a thread of a sweep does.
///
/// # Panics
///
/// When a run does not pass.
#[must_use]
pub fn sweep(seeds: Range<u64>, overrides: &Overrides) -> Ran {
    let (mut ran, mut runner) = (Ran::default(), Runner::default());
    let start = thread_ns();
    for number in seeds {
        ran.add(&runner.run(&draw::scenario(Seed::new(number), overrides)));
    }
    ran.cpu_ns = thread_ns() - start;
    ran
}
