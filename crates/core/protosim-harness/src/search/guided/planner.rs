//! Decides what a guided search runs next, and learns from each run that has ended.

use std::path::PathBuf;
use std::sync::Arc;

use protosim_engine::engine::{Seed, Stream};
use protosim_engine::run::{Outcome, Verdict, Visits};
use protosim_engine::scenario::Scenario;

use super::branching::CHAINS_MAX;
use super::corpus::{BranchPoint, Corpus};
use super::features::{Effort, Features};
use super::pool::{Chain, FaultPool};

/// How many seeds come before the first branch. They find the easy bugs, and show which features
/// are rare. About half of them are small.
const FIRST_SEEDS: u64 = 100;

/// The share of all events that goes to small seeds. Branches never change the cluster or the links
/// of their parents, so only seeds bring new ones.
const SMALL_SEEDS_PERCENT: u64 = 40;

/// The share of all events that goes to ordinary seeds. Some bugs need their load or their length.
const ORDINARY_SEEDS_PERCENT: u64 = 15;

/// The most seeds from which the one with the rarest features is chosen.
const CANDIDATES_MAX: u64 = 48;

/// What to run.
#[derive(Debug)]
pub(super) enum Job {
    /// A [small seed](Seed::SMALL).
    SmallSeed,
    /// The rarest of this many ordinary seeds.
    Seed { candidates: u64, effort: Arc<Effort> },
    /// A branch, which may add any of these chains of faults.
    Branch { point: BranchPoint, chains: Vec<Chain> },
    /// A run that an earlier search has saved.
    Stored(PathBuf),
}

/// All that a search has learned.
#[derive(Debug)]
pub(super) struct Planner {
    pub(super) corpus: Corpus,
    /// The saved runs that have not been repeated yet.
    stored: Vec<PathBuf>,
    pool: FaultPool,
    /// Jobs share this record of the effort, so that they can compare seeds on their own threads.
    effort: Arc<Effort>,
    stream: Stream,
    /// The number of seeds that have been planned.
    seeds: u64,
    /// The number of events in the runs of small seeds.
    small_events: u64,
    /// The number of events in the runs of ordinary seeds.
    ordinary_events: u64,
    /// The number of events in all runs.
    events: u64,
}

impl Planner {
    pub(super) fn new(seed: Seed, mut stored: Vec<PathBuf>) -> Self {
        let mut stream = seed.stream("guided search");
        // A short search repeats only some of them.
        stream.shuffle(&mut stored);
        Self {
            corpus: Corpus::default(),
            stored,
            pool: FaultPool::default(),
            effort: Arc::default(),
            stream,
            seeds: 0,
            small_events: 0,
            ordinary_events: 0,
            events: 0,
        }
    }

    pub(super) fn next(&mut self) -> Job {
        if self.stream.below(2) == 0
            && let Some(path) = self.stored.pop()
        {
            return Job::Stored(path);
        }
        if self.seeds < FIRST_SEEDS {
            return if self.stream.below(2) == 0 { self.seed(1) } else { self.small_seed() };
        }
        // Chance keeps one long run from being followed by hundreds of another kind.
        if self.is_below_share(self.ordinary_events, ORDINARY_SEEDS_PERCENT)
            && self.stream.below(2) == 0
        {
            let candidates = self.stream.magnitude(2, CANDIDATES_MAX);
            return self.seed(candidates);
        }
        if self.is_below_share(self.small_events, SMALL_SEEDS_PERCENT) && self.stream.below(4) != 0
        {
            return self.small_seed();
        }
        let Some(point) = self.corpus.choose(&mut self.stream) else { return self.small_seed() };
        // Some chains will not fit the cluster.
        let chains = self.pool.draw(2 * CHAINS_MAX, &mut self.stream);
        Job::Branch { point, chains }
    }

    const fn is_below_share(&self, events: u64, percent: u64) -> bool {
        events * 100 <= self.events * percent
    }

    fn seed(&mut self, candidates: u64) -> Job {
        self.seeds += 1;
        Job::Seed { candidates, effort: Arc::clone(&self.effort) }
    }

    const fn small_seed(&mut self) -> Job {
        self.seeds += 1;
        Job::SmallSeed
    }

    /// Notes that a seed with these `features` has run.
    pub(super) fn add_seed(&mut self, scenario: &Scenario, features: &Features, events: u64) {
        if scenario.seed.is_small() {
            self.small_events += events;
        } else {
            self.ordinary_events += events;
        }
        Arc::make_mut(&mut self.effort).add(features, events);
        self.pool.add(&scenario.steps, &mut self.stream);
    }

    /// Notes the result of any run. It comes from `file`, if an earlier search has saved it.
    pub(super) fn add_run(
        &mut self,
        scenario: &Scenario,
        file: Option<PathBuf>,
        outcome: &Outcome,
        visits: &Visits,
    ) {
        self.events += outcome.counters.events;
        // The branches of a run that fails would only repeat its failure.
        if outcome.verdict == Verdict::Pass {
            self.corpus.add(scenario, file, visits, &mut self.stream);
        }
    }
}
