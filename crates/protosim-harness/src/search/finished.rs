//! The finished seeds of a sweep that is still running.

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share their results")]

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use protosim_engine::report::summary::Summary;
use protosim_engine::run::Outcome;

/// Summaries of disjoint ranges of seeds. Threads finish seeds in any order, and adjacent ranges
/// are joined. So there are at most as many ranges as threads, and one more.
#[derive(Debug)]
pub struct Finished(Mutex<Ranges>);

/// By its first seed, the end of each range and its summary.
type Ranges = BTreeMap<u64, (u64, Summary)>;

impl Finished {
    /// The seeds from `start` on that `summary` contains.
    #[must_use]
    pub fn after(start: u64, summary: Summary) -> Self {
        Self(Mutex::new(BTreeMap::from([(start, (start + summary.seeds, summary))])))
    }

    fn ranges(&self) -> MutexGuard<'_, Ranges> {
        // A thread that panics ends the sweep.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a seed that took `wall_ns`.
    pub fn add(&self, outcome: &Outcome, wall_ns: u64) {
        let seed = outcome.seed.number();
        let mut ranges = self.ranges();
        let following = ranges.remove(&(seed + 1));
        let before = ranges.range_mut(..=seed).next_back().map(|(_, range)| range);
        let (end, summary) = match before {
            Some(range) if range.0 == seed => range,
            Some(_) | None => ranges.entry(seed).or_default(),
        };
        summary.add(outcome, wall_ns);
        *end = seed + 1;
        if let Some((last, others)) = following {
            summary.merge(others);
            *end = last;
        }
    }

    /// The summary of all seeds before the first one that is missing. It does not depend on the
    /// speed of threads.
    #[must_use]
    pub fn without_gap(&self) -> Summary {
        let ranges = self.ranges();
        ranges.first_key_value().map(|(_, (_, summary))| summary.clone()).unwrap_or_default()
    }

    /// The summary of all seeds.
    #[must_use]
    pub fn whole(&self) -> Summary {
        let mut whole = Summary::default();
        for (_, summary) in self.ranges().values() {
            whole.merge(summary.clone());
        }
        whole
    }
}
