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

/// How many ordinary seeds come first. They find the easy bugs, and show which features are rare.
const FIRST_SEEDS: u64 = 50;

/// The share of all events that goes to new seeds. Branches never change the cluster or the links of
/// their parents, so only seeds bring new ones.
const SEEDS_PERCENT: u64 = 50;

/// The most seeds from which the one with the rarest features is chosen.
const CANDIDATES_MAX: u64 = 48;

/// What to run.
#[derive(Debug)]
pub(super) enum Job {
    /// The rarest of this many seeds.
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
    pub(super) stored: Vec<PathBuf>,
    pool: FaultPool,
    /// Jobs share it, so that they can compare seeds on their own threads.
    effort: Arc<Effort>,
    stream: Stream,
    /// The number of seeds that have been planned.
    seeds: u64,
    /// The events of the seeds, and of all runs.
    seed_events: u64,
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
            seed_events: 0,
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
            return self.seed(1);
        }
        // Chance keeps one long run from being followed by hundreds of the other kind.
        let has_too_few_seeds = self.seed_events * 100 <= self.events * SEEDS_PERCENT;
        if (!has_too_few_seeds || self.stream.below(2) == 0)
            && let Some(point) = self.corpus.choose(&mut self.stream)
        {
            // Some chains will not fit the cluster.
            let chains = self.pool.draw(2 * CHAINS_MAX, &mut self.stream);
            return Job::Branch { point, chains };
        }
        let candidates = self.stream.magnitude(2, CANDIDATES_MAX);
        self.seed(candidates)
    }

    fn seed(&mut self, candidates: u64) -> Job {
        self.seeds += 1;
        Job::Seed { candidates, effort: Arc::clone(&self.effort) }
    }

    /// Notes that a seed with these `features` has run.
    pub(super) fn add_seed(&mut self, scenario: &Scenario, features: &Features, events: u64) {
        self.seed_events += events;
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
