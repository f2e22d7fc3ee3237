//! The results of sweeps on disk, which `merge` joins and `--resume` continues.
//!
//! A sweep can be split over several machines. Each runs one range of seeds, a [`Shard`], and
//! writes it to `results.json`. [`Results::join`] combines shards so that no seed counts twice.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use protosim_engine::engine::Seed;
use protosim_engine::run::{Costs, Outcome, Purpose, Suspicion};
use protosim_engine::scenario::Overrides;
use protosim_engine::system::System;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::guided::Growth;
use super::settings::Settings;
use crate::report::summary::{Regressions, Summary};

/// The file with the results, in the directory of a sweep.
pub const RESULTS: &str = "results.json";

/// The version of the file.
const FORMAT: u32 = 2;

/// How many seeds identify a build.
const BUILD_SEEDS: u64 = 8;

/// How many events of each of these seeds count.
const BUILD_EVENTS: u64 = 10_000;

/// The results of consecutive seeds. Apart from times and costs, they are a function of the build,
/// the settings and the seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// Identifies the build of the program: see [`build_of`] and [`build_of_run`].
    pub build: String,
    /// The settings of the seeds.
    pub settings: Settings,
    /// The seeds of this shard.
    pub seeds: Range<u64>,
    /// The seeds of all shards of the sweep.
    pub whole: Range<u64>,
    /// Set if the shard's command has shared out the work by itself. Its seeds are then not
    /// consecutive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Slice>,
    /// Whether the shard ended by itself: after its last seed, by its time, or by its failures.
    pub is_finished: bool,
    /// The wall time, in nanoseconds.
    pub wall_ns: u64,
    /// The CPU time, in nanoseconds. Zero if the system does not report it.
    pub cpu_ns: u64,
    /// What the shard's runs have cost, if the system measures that.
    #[serde(default, skip_serializing_if = "Costs::is_empty")]
    pub costs: Costs,
    /// The result of the regressions. Only the first shard replays them.
    pub regressions: Option<Regressions>,
    /// The summary of the first seeds, without a gap.
    pub summary: Summary,
    /// The abstract states over time, if the search was guided. Its seeds then only number its runs,
    /// and two such searches make different ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub growth: Option<Growth>,
    /// What looked wrong in the runs that the end of the search has cancelled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspicions: Vec<Suspicion>,
    /// What the command has counted besides the summary, in a format of its own.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub extension: Value,
}

/// One machine's share of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Slice {
    /// The slice's number, starting at 1.
    pub index: u64,
    /// The number of slices.
    pub total: u64,
}

impl Shard {
    /// The seeds that are done.
    #[must_use]
    pub const fn done(&self) -> Range<u64> {
        self.seeds.start..self.seeds.start + self.summary.seeds
    }

    /// The seeds that need no further run.
    const fn settled(&self) -> Range<u64> {
        if self.is_finished { self.seeds.start..self.seeds.end } else { self.done() }
    }

    /// The summary with the overrides of each failure, which the file does not store.
    fn labelled_summary(&self) -> Summary {
        let mut summary = self.summary.clone();
        for failure in summary.failures.values_mut().flatten() {
            failure.overrides = self.settings.of(failure.seed);
        }
        summary
    }
}

/// The results of any number of shards, ordered by build, settings and seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Results {
    format: u32,
    /// Shards of which no two have a seed in common, unless builds or settings differ.
    pub shards: Vec<Shard>,
}

/// Why results cannot be read or joined.
#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    /// The file cannot be read, or has different contents.
    #[error("{0}: {1}")]
    Invalid(PathBuf, String),
    /// Two shards have some seeds in common, and each has seeds that the other one lacks.
    #[error("the seeds {0:?} and {1:?} overlap")]
    Overlap(Range<u64>, Range<u64>),
    /// The same seeds gave different runs.
    #[error("two sweeps ran the seeds {0:?} differently")]
    Differ(Range<u64>),
}

impl Results {
    /// Joins shards in any order. Of two shards with the same seeds, one counts.
    ///
    /// # Errors
    ///
    /// When shards overlap in a part, or contradict each other.
    pub fn join(mut shards: Vec<Shard>) -> Result<Self, ResultsError> {
        // In this order, a shard that repeats seeds comes after the longest one that contains them.
        shards.sort_by(|one, other| {
            let rank = |shard: &Shard| (shard.settings, shard.done().start);
            let longer_first = other.done().end.cmp(&one.done().end);
            let finished_first = other.is_finished.cmp(&one.is_finished);
            let order = one.build.cmp(&other.build).then(rank(one).cmp(&rank(other)));
            // Times decide last, so that the result does not depend on the order of the input.
            let times = (one.wall_ns, one.cpu_ns).cmp(&(other.wall_ns, other.cpu_ns));
            order.then(longer_first).then(finished_first).then(times)
        });

        // Guided searches and shares of other work are repetitions only if all their runs are equal.
        let has_own_runs = |shard: &mut Shard| shard.share.is_some() || shard.growth.is_some();
        let mut shares: Vec<_> = shards.extract_if(.., has_own_runs).collect();
        let identity = |shard: &Shard| (shard.share, shard.summary.trace_hash);
        shares.sort_by_key(identity);
        shares.dedup_by_key(|shard| identity(shard));

        let mut joined: Vec<Shard> = Vec::new();
        for shard in shards {
            let overlaps = |last: &&mut Shard| {
                (&last.build, last.settings) == (&shard.build, shard.settings)
                    && shard.done().start < last.done().end
            };
            let Some(last) = joined.last_mut().filter(overlaps) else {
                joined.push(shard);
                continue;
            };

            let kept = last.done();
            let repeated = shard.done();
            if repeated.end > kept.end {
                return Err(ResultsError::Overlap(kept, repeated));
            }
            if kept == repeated && last.summary.trace_hash != shard.summary.trace_hash {
                return Err(ResultsError::Differ(kept));
            }
            if last.regressions.is_none() {
                last.regressions = shard.regressions;
            }
        }
        joined.extend(shares);
        Ok(Self { format: FORMAT, shards: joined })
    }

    /// Reads the results in `directory`.
    ///
    /// # Errors
    ///
    /// When the file cannot be read.
    pub fn read(directory: &Path) -> Result<Self, ResultsError> {
        let path = directory.join(RESULTS);
        let invalid = |message: String| ResultsError::Invalid(path.clone(), message);
        let text = fs::read_to_string(&path).map_err(|error| invalid(error.to_string()))?;
        let results: Self =
            serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        if results.format != FORMAT {
            return Err(invalid(format!("format {} is not supported", results.format)));
        }
        Ok(results)
    }

    /// The summary of all shards.
    #[must_use]
    pub fn summary(&self) -> Summary {
        let mut whole = Summary::default();
        for shard in &self.shards {
            whole.merge(shard.labelled_summary());
        }
        whole
    }

    /// The result of the regressions, if any shard replayed them.
    #[must_use]
    pub fn regressions(&self) -> Option<Regressions> {
        let mut all = self.shards.iter().filter_map(|shard| shard.regressions.as_ref());
        let mut joined = all.next()?.clone();
        for other in all {
            joined.replayed = joined.replayed.max(other.replayed);
            joined.stale.extend_from_slice(&other.stale);
            joined.stale.sort();
            joined.stale.dedup();
            joined.unmet.extend(other.unmet.iter().cloned());
        }
        joined.unmet.sort_by(|one, other| one.path.cmp(&other.path));
        joined.unmet.dedup_by(|one, other| one.path == other.path);
        Some(joined)
    }

    /// The flags with which `run --seed` repeats a seed, each after a space.
    #[must_use]
    pub fn flags_of(&self, seed: Seed) -> String {
        let sweep = self.shards.iter().find(|shard| shard.done().contains(&seed.number()));
        // A guided search also draws seeds far beyond its range.
        let shard = sweep.or_else(|| self.shards.iter().find(|shard| shard.growth.is_some()));
        shard.map_or_else(String::new, |shard| shard.settings.of(seed).flags())
    }

    /// The planned seeds that no shard has run, such as `100..200 --profile calm`. A shard is
    /// absent, or was killed.
    #[must_use]
    pub fn missing(&self) -> Vec<String> {
        let mut sweeps: BTreeMap<_, Vec<Range<u64>>> = BTreeMap::new();
        for shard in self.shards.iter().filter(|shard| shard.share.is_none()) {
            let whole = (shard.whole.start, shard.whole.end);
            sweeps.entry((shard.settings, whole)).or_default().push(shard.settled());
        }

        let mut missing = self.missing_shares();
        for ((settings, (start, end)), mut settled) in sweeps {
            settled.sort_by_key(|range| range.start);
            // This empty range reveals a gap after the last shard.
            settled.push(end..end);
            let mut next = start;
            for range in settled {
                if next < range.start {
                    // A sweep without an end has no last seed.
                    let end = if range.start == u64::MAX {
                        String::new()
                    } else {
                        range.start.to_string()
                    };
                    missing.push(format!("{next}..{end}{}", settings.flags()));
                }
                next = next.max(range.end);
            }
        }
        missing
    }

    fn missing_shares(&self) -> Vec<String> {
        let totals = self.shards.iter().filter_map(|shard| Some(shard.share?.total));
        let mut missing = Vec::new();
        for total in BTreeSet::from_iter(totals) {
            for index in 1..=total {
                let slice = Some(Slice { index, total });
                if !self.shards.iter().any(|shard| shard.share == slice && shard.is_finished) {
                    missing.push(format!("of slice:{index}/{total}"));
                }
            }
        }
        missing
    }
}

/// Identifies a build by how it runs a few seeds. It is equal on all machines.
#[must_use]
pub fn build_of(system: &System) -> String {
    let mut runner = system.for_purpose(Purpose::Repeat).runner();
    runner.controls().events_max = Some(BUILD_EVENTS);
    let hashes = (0..BUILD_SEEDS.div_ceil(system.run_cost))
        .map(|seed| runner.run(&system.draw(Seed::new(seed), &Overrides::default())).trace_hash);
    format!("{:032x}", hashes.fold(0, u128::wrapping_add))
}

/// Identifies a build with costly runs by seed 0 alone, which most sweeps run anyway. It is empty if
/// that run need not repeat.
#[must_use]
pub fn build_of_run(zero: &Outcome) -> String {
    if zero.is_cut_short { String::new() } else { format!("{:032x}", zero.trace_hash) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A shard of 0..100 that has run `done` seeds from `start` on.
    fn shard(start: u64, end: u64, done: u64) -> Shard {
        let summary =
            Summary { seeds: done, trace_hash: u128::from(start + done), ..Summary::default() };
        Shard {
            build: "a".to_owned(),
            settings: Settings::default(),
            seeds: start..end,
            whole: 0..100,
            share: None,
            growth: None,
            is_finished: start + done == end,
            wall_ns: 7,
            cpu_ns: 7,
            costs: Costs::default(),
            regressions: (start == 0).then(Regressions::default),
            summary,
            suspicions: Vec::new(),
            extension: Value::Null,
        }
    }

    #[test]
    fn shards_join_in_any_order_and_count_once() {
        let parts = [shard(0, 30, 30), shard(30, 60, 30), shard(60, 100, 40)];
        let whole = Results::join(parts.to_vec()).unwrap();
        assert_eq!((whole.summary().seeds, whole.missing()), (100, vec![]));
        for order in [[2, 0, 1, 0], [1, 1, 2, 0], [0, 2, 1, 2]] {
            let again = Results::join(order.map(|part| parts[part].clone()).to_vec()).unwrap();
            assert_eq!(again, whole);
            let twice = [again.shards, whole.shards.clone()].concat();
            assert_eq!(Results::join(twice).unwrap(), whole, "joining is idempotent");
        }
    }

    #[test]
    fn missing_seeds_are_named() {
        let joined = Results::join(vec![shard(60, 100, 40), shard(0, 30, 10)]).unwrap();
        assert_eq!(joined.summary().seeds, 50);
        assert_eq!(joined.missing(), ["10..60"]);
        let resumed = [joined.shards, vec![shard(0, 30, 30), shard(30, 60, 30)]].concat();
        assert_eq!(Results::join(resumed).unwrap().missing(), [""; 0]);
    }

    #[test]
    fn shards_of_two_partitions_and_contradictions_are_errors() {
        let overlap = Results::join(vec![shard(0, 30, 30), shard(20, 60, 40)]);
        assert!(matches!(overlap, Err(ResultsError::Overlap(..))), "{overlap:?}");
        let mut other = shard(0, 30, 30);
        other.summary.trace_hash += 1;
        let differ = Results::join(vec![shard(0, 30, 30), other.clone()]);
        assert!(matches!(differ, Err(ResultsError::Differ(..))), "{differ:?}");
        other.build.push('b');
        assert_eq!(Results::join(vec![shard(0, 30, 30), other]).unwrap().shards.len(), 2);
    }
}
