//! The summary of many runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::confidence::{self, Situations};
use crate::engine::Seed;
use crate::faults::Fault;
use crate::run::{Coverage, FaultCounts, Finding, Outcome, Verdict};

/// How many seeds of each signature are kept. The shortest runs are kept.
pub const SEEDS_PER_SIGNATURE: usize = 4;

/// How many unknown seeds are kept.
const UNKNOWNS_KEPT: usize = 8;

/// How many of the slowest seeds are kept.
const SLOWEST_KEPT: usize = 5;

/// A failing seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Repeats the run, together with the flags.
    pub seed: Seed,
    /// The number of events of its run.
    pub events: u64,
    /// The violation.
    pub finding: Finding,
    /// The number of servers.
    pub replicas: u8,
    /// The flags with which `run --seed` repeats it, each after a space.
    #[serde(skip)]
    pub flags: String,
}

/// The result of replaying the regressions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regressions {
    /// The number of scenarios.
    pub replayed: u64,
    /// The scenarios with another result than expected.
    pub unmet: Vec<Unmet>,
    /// Regressions of programs that passed although a fault did not strike. They may test nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale: Vec<String>,
}

/// A scenario with another result than expected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unmet {
    /// Its file.
    pub path: String,
    /// The seed of the run, if it is not that of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<Seed>,
    /// Its title: the rule that it shows.
    #[serde(default)]
    pub title: String,
    /// The expected verdict.
    pub expected: String,
    /// The actual verdict.
    pub found: String,
    /// What the violated property says about the run.
    #[serde(default)]
    pub message: String,
    /// The lines that explain the violation.
    #[serde(default)]
    pub causes: Vec<String>,
    /// The exit code of the actual verdict.
    pub exit_code: u8,
}

impl Regressions {
    /// A short text of the result.
    #[must_use]
    pub fn text(&self) -> String {
        match self.unmet.len() {
            0 if self.stale.is_empty() => format!("{} replayed, all as expected", self.replayed),
            0 => {
                let stale = self.stale.join(", ");
                format!("{} replayed, but faults did not strike in {stale}", self.replayed)
            }
            unmet => format!("{} replayed, {unmet} not as expected", self.replayed),
        }
    }
}

/// The summary of a sweep, or of a part of it. Apart from wall times, it is a function of the
/// seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The number of seeds.
    pub seeds: u64,
    /// Seeds that passed.
    pub passed: u64,
    /// Those of them that passed with a caveat: see [`Outcome::caveats`].
    #[serde(default)]
    pub with_caveats: u64,
    /// How many seeds passed with each caveat.
    #[serde(default)]
    pub caveats: BTreeMap<String, u64>,
    /// How many steps of passed seeds did nothing, for each reason.
    #[serde(default)]
    pub skipped: BTreeMap<String, u64>,
    /// Seeds that failed.
    pub failed: u64,
    /// Seeds without a verdict.
    pub unknown: u64,
    /// Events of all runs.
    pub events: u64,
    /// Packets handed to the network in all runs.
    pub messages: u64,
    /// Requests answered in all runs.
    pub requests: u64,
    /// Views entered in all runs, after the first of each.
    pub view_changes: u64,
    /// Virtual time of all runs, in nanoseconds.
    #[serde(with = "hexadecimal")]
    pub virtual_ns: u128,
    /// The sum of all trace hashes. Two sweeps that have it in common ran the same runs.
    #[serde(with = "hexadecimal")]
    pub trace_hash: u128,
    /// Seeds whose cluster had three replicas or more.
    pub seeds_of_three: u64,
    /// How often each fault was injected.
    #[serde(with = "by_name")]
    pub faults: FaultCounts,
    /// The coverage marks that were reached.
    pub coverage: Coverage,
    /// How rare the situations were that runs reached.
    #[serde(default)]
    pub situations: Situations,
    /// The wall times of the slowest seeds in nanoseconds, in ascending order.
    pub slowest: BTreeSet<(u64, Seed)>,
    /// How many seeds took at least 2^n µs, and less than twice that.
    pub durations: [u64; 32],
    /// The shortest failures of each signature.
    pub failures: BTreeMap<u64, Vec<Failure>>,
    /// How many seeds failed with each signature.
    pub failures_by_signature: BTreeMap<u64, u64>,
    /// The smallest seeds without a verdict, and the budget that ran out.
    pub unknowns: BTreeMap<Seed, String>,
}

fn add_counts(counts: &mut BTreeMap<String, u64>, more: impl IntoIterator<Item = (String, u64)>) {
    for (name, count) in more {
        *counts.entry(name).or_default() += count;
    }
}

impl Summary {
    /// Adds a run that took `wall_ns`.
    pub fn add(&mut self, outcome: &Outcome, wall_ns: u64) {
        self.seeds += 1;
        self.events += outcome.counters.events;
        self.messages += outcome.counters.sent;
        self.requests += outcome.requests;
        self.view_changes += outcome.view_changes;
        self.virtual_ns += u128::from(outcome.virtual_time.as_ns());
        self.trace_hash = self.trace_hash.wrapping_add(outcome.trace_hash);
        self.seeds_of_three += u64::from(outcome.replicas >= 3);
        self.add_faults(&outcome.faults);
        self.coverage.merge(&outcome.coverage);
        self.situations.add(&outcome.coverage);
        let doublings = (wall_ns / 1_000).max(1).ilog2().min(31);
        self.durations[doublings as usize] += 1;
        self.slowest.insert((wall_ns, outcome.seed));
        self.trim_slowest();
        match &outcome.verdict {
            Verdict::Pass => {
                self.passed += 1;
                self.with_caveats += u64::from(!outcome.waived.is_empty());
                add_counts(&mut self.caveats, outcome.caveats().map(|what| (what, 1)));
                add_counts(&mut self.skipped, outcome.skipped());
            }
            Verdict::Unknown(what) => {
                self.unknown += 1;
                self.unknowns.insert(outcome.seed, what.clone());
                self.trim_unknowns();
            }
            Verdict::Fail(finding) => {
                self.failed += 1;
                let signature = finding.signature();
                *self.failures_by_signature.entry(signature).or_default() += 1;
                self.keep(Failure {
                    seed: outcome.seed,
                    events: outcome.counters.events,
                    finding: (**finding).clone(),
                    replicas: outcome.replicas,
                    flags: String::new(),
                });
            }
        }
    }

    fn add_faults(&mut self, more: &FaultCounts) {
        for (mine, more) in self.faults.iter_mut().zip(&more.0) {
            *mine += more;
        }
    }

    fn trim_slowest(&mut self) {
        while self.slowest.len() > SLOWEST_KEPT {
            self.slowest.pop_first();
        }
    }

    fn trim_unknowns(&mut self) {
        while self.unknowns.len() > UNKNOWNS_KEPT {
            self.unknowns.pop_last();
        }
    }

    fn keep(&mut self, failure: Failure) {
        let kept = self.failures.entry(failure.finding.signature()).or_default();
        let rank = |one: &Failure, other: &Failure| {
            let order = (one.events, one.seed).cmp(&(other.events, other.seed));
            order.then_with(|| one.flags.cmp(&other.flags))
        };
        let place = kept.partition_point(|other| rank(other, &failure).is_lt());
        if kept.get(place).is_some_and(|other| rank(other, &failure).is_eq()) {
            // Another build ran the same seed.
            return;
        }
        kept.insert(place, failure);
        kept.truncate(SEEDS_PER_SIGNATURE);
    }

    /// What the sweep is worth, if no seed failed.
    #[must_use]
    pub fn confidence(&self) -> Option<String> {
        let is_quiet = self.passed == self.seeds;
        is_quiet.then(|| confidence::of_quiet_sweep(self.seeds, &self.situations)).flatten()
    }

    /// Adds another part of the sweep. The order of the parts does not matter.
    pub fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.passed += other.passed;
        self.with_caveats += other.with_caveats;
        add_counts(&mut self.caveats, other.caveats);
        add_counts(&mut self.skipped, other.skipped);
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.events += other.events;
        self.messages += other.messages;
        self.requests += other.requests;
        self.view_changes += other.view_changes;
        self.virtual_ns += other.virtual_ns;
        self.trace_hash = self.trace_hash.wrapping_add(other.trace_hash);
        self.seeds_of_three += other.seeds_of_three;
        self.add_faults(&other.faults);
        self.coverage.merge(&other.coverage);
        self.situations.merge(other.situations);
        self.slowest.extend(other.slowest);
        self.trim_slowest();
        for (mine, more) in self.durations.iter_mut().zip(other.durations) {
            *mine += more;
        }
        for failure in other.failures.into_values().flatten() {
            self.keep(failure);
        }
        for (signature, count) in other.failures_by_signature {
            *self.failures_by_signature.entry(signature).or_default() += count;
        }
        self.unknowns.extend(other.unknowns);
        self.trim_unknowns();
    }

    /// The most severe finding whose signature is not in `known`. It decides the exit code.
    #[must_use]
    pub fn worst(&self, known: &BTreeSet<u64>) -> Option<&Finding> {
        let new = self.failures.iter().filter(|(signature, _)| !known.contains(signature));
        new.filter_map(|(_, kept)| kept.first())
            .map(|failure| &failure.finding)
            .min_by_key(|finding| finding.kind)
    }
}

/// Large numbers as text, because many readers of JSON round them.
mod hexadecimal {
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub(super) fn serialize<S: Serializer>(
        number: &u128,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{number:032x}"))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u128, D::Error> {
        u128::from_str_radix(&String::deserialize(from)?, 16).map_err(D::Error::custom)
    }
}

/// Counters of faults by name, because a later version may have other faults.
mod by_name {
    use super::{BTreeMap, Deserialize as _, Fault, FaultCounts};
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(
        counts: &FaultCounts,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_map(Fault::NAMES.iter().zip(&**counts))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<FaultCounts, D::Error> {
        let counts = BTreeMap::<String, u64>::deserialize(from)?;
        Ok(FaultCounts(Fault::NAMES.map(|name| counts.get(name).copied().unwrap_or_default())))
    }
}
