//! A search that is guided by novelty: it spends its time in the states that runs rarely reach.
//!
//! Seeds are independent, so a sweep reaches a rare state by luck, and then tries one continuation.
//! This search reduces each run to its [abstract states](AbstractStates), and remembers a run for
//! each. It returns to the rarest states again and again, and *branches* there: it repeats the run up
//! to that moment, and then adds other faults, or stops the faults and demands a recovery. A branch
//! is an ordinary scenario, so it replays and shrinks like any other.
//!
//! Guidance can only return to what some run has reached, so the search also runs many
//! [small seeds](Seed::SMALL). They are cheap, and often combine rare settings.
//!
//! - `planner` chooses between a small seed, an ordinary seed, a branch and a saved run.
//! - `features` finds seeds with rare features.
//! - `corpus` and `parent` keep a way to each state, and `store` keeps those on disk.
//! - `branching` draws a branch, with faults from `pool`.
//! - `growth` shows whether the search still finds new states.
//!
//! On one thread, the runs are a function of the seeds and of the saved corpus. On several, they also
//! depend on which runs end first.

#![expect(clippy::disallowed_types, reason = "all threads learn from each other's runs")]

mod branching;
mod corpus;
mod features;
mod growth;
mod parent;
mod planner;
mod pool;
pub mod store;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{AbstractStates, Outcome, Purpose, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::{Runner, System};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::corpus::PARENTS_MAX;
use self::features::{Effort, Features};
pub use self::growth::Growth;
use self::planner::{Job, Planner};
use super::clock::Stopwatch;
use super::parallel::unordered;
use super::sweep::{CHECK_EVERY, SweepPlan, run_again};
use super::thread_meter::ThreadMeter;

/// The distance between the seeds from which one run chooses. They all have the same profile.
const SEED_STRIDE: u64 = 1_000_000_000_000;

/// A search that continues a corpus skips up to this many seeds. Its ordinary seeds then stay below
/// the small ones.
const SEED_OFFSET_MAX: u64 = 4_000 * SEED_STRIDE;

/// The shortest time between two saves of the corpus during a search.
const SAVE_INTERVAL_MIN: Span = Span::from_secs(1);

/// The time until the next save is at least this multiple of the time that the last one has taken.
const SAVE_COST_FACTOR: u64 = 50;

/// A run of a guided search.
#[derive(Debug)]
pub struct GuidedRun {
    /// What was run. Its seed alone does not repeat a branch.
    pub scenario: Scenario,
    /// The result.
    pub outcome: Outcome,
    /// The wall time of the run.
    pub wall_ns: u64,
    /// The number of abstract states that the search has seen, including this run.
    pub states: u64,
}

/// A guided search over the runs of a [`SweepPlan`]. The seeds of the plan number the runs.
#[expect(missing_debug_implementations, reason = "its plan has functions")]
pub struct GuidedSearch<'a> {
    system: &'a System,
    plan: &'a SweepPlan<'a>,
    /// Makes a search that continues a corpus draw other seeds than the one that has saved it.
    seed_offset: u64,
    shared: Mutex<Shared>,
}

struct Shared {
    planner: Planner,
    numbers: Range<u64>,
    /// The files that the corpus has had since the start, and that a save may delete.
    files: Vec<PathBuf>,
    /// The saved runs that this search has yet to repeat, or is repeating.
    pending: BTreeSet<PathBuf>,
    /// The saved runs that must stay although they are no parents: they fail, or could not be read.
    unusable: Vec<PathBuf>,
    /// How many of the `unusable` runs could not be read.
    skipped: u64,
}

impl<'a> GuidedSearch<'a> {
    /// Continues the corpus in `directory`, which need not exist.
    #[must_use]
    pub fn new(system: &'a System, plan: &'a SweepPlan<'a>, directory: &Path) -> Self {
        let files = store::files(directory);
        let names = files.iter().filter_map(|path| path.file_name());
        let hash = names.fold(0, |hash, name| xxh3_64_with_seed(name.as_encoded_bytes(), hash));
        let seed_offset = hash % SEED_OFFSET_MAX;
        let first = Seed::new(plan.seeds.start.wrapping_add(seed_offset));
        let shared = Shared {
            planner: Planner::new(first, files.clone()),
            numbers: plan.seeds.clone(),
            pending: files.iter().cloned().collect(),
            files,
            unusable: Vec::new(),
            skipped: 0,
        };
        Self { system, plan, seed_offset, shared: Mutex::new(shared) }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs until the plan is over, and passes each run to `done`. Returns the number of runs with a
    /// new failure.
    ///
    /// Meanwhile, the corpus is written to `directory`, so that a search that is killed loses little.
    pub fn run(&self, directory: &Path, done: &mut dyn FnMut(GuidedRun)) -> u64 {
        let plan = self.plan;
        let failures = AtomicU64::new(0);
        let work = |runner: &mut Runner| {
            if failures.load(Ordering::Relaxed) >= plan.failures_max {
                return None;
            }
            let run = self.run_next(runner)?;
            if run.outcome.findings().any(|found| !plan.known.contains_key(&found.signature())) {
                failures.fetch_add(1, Ordering::Relaxed);
            }
            Some(run)
        };
        let mut interval = SAVE_INTERVAL_MIN;
        let mut since_save = Stopwatch::start();
        let consume = |run| {
            done(run);
            if since_save.lap(interval) {
                // The caller hears of the error from the final save.
                if let Err(error) = self.write(directory, usize::MAX) {
                    tracing::debug!(%error, "cannot save the corpus so far");
                }
                interval = Span::from_ns(since_save.ns() * SAVE_COST_FACTOR).max(SAVE_INTERVAL_MIN);
            }
        };
        unordered(plan.jobs, || self.system.runner(), work, consume);
        failures.into_inner()
    }

    fn run_next(&self, runner: &mut Runner) -> Option<GuidedRun> {
        let _meter = ThreadMeter::start(self.system, Purpose::Search);
        let number = self.shared().numbers.start;
        if number != self.plan.seeds.start && (self.plan.is_over)() {
            return None;
        }
        let number = self.shared().numbers.next()?;
        let stopwatch = Stopwatch::start();
        let (scenario, file) = self.draw(Seed::new(number.wrapping_add(self.seed_offset)));

        let has_random_faults = scenario.network != scenario.network.without_faults()
            || scenario.disk != scenario.disk.without_faults();
        let listener = || AbstractStates::new(scenario.cluster.servers(), has_random_faults);
        let (mut outcome, states) = runner.run_watched(&scenario, listener);
        if number.is_multiple_of(CHECK_EVERY) {
            outcome = run_again(self.system, &scenario, outcome);
        }
        let outcome = (self.plan.judge)(outcome);
        let features = (!outcome.is_branch).then(|| Features::of(&scenario));

        let mut shared = self.shared();
        if let Some(features) = &features {
            shared.planner.add_seed(&scenario, features, outcome.counters.events);
        }
        if let Some(file) = &file {
            shared.pending.remove(file);
        }
        if outcome.verdict != Verdict::Pass {
            shared.unusable.extend(file.clone());
        }
        shared.planner.add_run(&scenario, file, &outcome, &states.into_visits());
        let states = shared.planner.corpus.states();
        drop(shared);
        Some(GuidedRun { scenario, outcome, wall_ns: stopwatch.ns(), states })
    }

    /// The next scenario, and its file if an earlier search has saved it.
    fn draw(&self, seed: Seed) -> (Scenario, Option<PathBuf>) {
        loop {
            let job = self.shared().planner.next();
            match job {
                Job::SmallSeed => {
                    let Range { start, end } = Seed::SMALL;
                    return (self.drawn(Seed::new(start + seed.number() % (end - start))), None);
                }
                Job::Seed { candidates, effort } => {
                    // The plan may number its runs with small seeds.
                    let seed = Seed::new(seed.number() % Seed::SMALL.start);
                    return (self.rarest(seed, candidates, &effort), None);
                }
                Job::Branch { point, chains } => {
                    return (branching::draw(self.system, &point, &chains, seed), None);
                }
                Job::Stored(path) => {
                    let settings = self.plan.settings;
                    if let Some(scenario) = store::read(self.system, settings, &path, seed) {
                        return (scenario, Some(path));
                    }
                    let mut shared = self.shared();
                    shared.pending.remove(&path);
                    shared.unusable.push(path);
                    shared.skipped += 1;
                }
            }
        }
    }

    fn drawn(&self, seed: Seed) -> Scenario {
        self.system.draw(seed, &self.plan.settings.of(seed))
    }

    /// The scenario with the rarest features among those of several seeds, from `first` on.
    fn rarest(&self, first: Seed, candidates: u64, effort: &Effort) -> Scenario {
        let draw =
            |index: u64| self.drawn(Seed::new(first.number().wrapping_add(index * SEED_STRIDE)));
        if candidates == 1 {
            return draw(0);
        }
        let rarity = |scenario: &Scenario| effort.rarity(&Features::of(scenario));
        (0..candidates).map(draw).max_by_key(rarity).expect("there are candidates")
    }

    /// The number of saved runs that were invalid, or that the test no longer allows.
    #[must_use]
    pub fn skipped(&self) -> u64 {
        self.shared().skipped
    }

    /// Writes the corpus to `directory`, and deletes the earlier runs there that it no longer needs.
    /// Returns the number of files.
    ///
    /// # Errors
    ///
    /// When a file cannot be written. Nothing is deleted then.
    pub fn save(&self, directory: &Path) -> io::Result<u64> {
        // Short searches add more files than they repeat.
        self.write(directory, PARENTS_MAX)
    }

    /// As [`Self::save`]. Saved runs that are still to be repeated are kept up to `files_max` in all.
    fn write(&self, directory: &Path, files_max: usize) -> io::Result<u64> {
        let shared = self.shared();
        let parents = shared.planner.corpus.parents();
        let pending = shared.pending.iter().take(files_max.saturating_sub(parents.len()));
        let mut needed: Vec<PathBuf> = pending.chain(&shared.unusable).cloned().collect();
        let mut old = shared.files.clone();
        drop(shared);

        fs::create_dir_all(directory)?;
        let mut kept = BTreeSet::new();
        for parent in parents {
            // Another search in the same directory may have deleted the file.
            if let Some(path) = parent.file.as_ref().filter(|path| path.exists()) {
                needed.push(path.clone());
            } else {
                kept.insert(store::write(directory, &parent.text())?);
            }
        }
        for path in needed {
            if path.parent() == Some(directory) {
                kept.insert(path);
            } else if let Ok(text) = fs::read(&path) {
                kept.insert(store::write(directory, &text)?);
            }
        }

        old.retain(|path| path.parent() == Some(directory));
        store::remove(&old, &kept);
        self.shared().files = kept.iter().cloned().collect();
        Ok(kept.len() as u64)
    }
}
