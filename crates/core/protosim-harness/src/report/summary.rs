//! The summary of many runs.
//!
//! A sweep adds each outcome to a [`Summary`], from which all its reports are made. Failures are
//! grouped by signature. Only a few examples of each are kept, chosen so that summaries can be
//! merged in any order.
//!
//! A fault is *withheld* if it was due but not permitted.

use std::collections::{BTreeMap, BTreeSet};
use std::num::Wrapping;

use protosim_engine::engine::Seed;
use protosim_engine::faults::Fault;
use protosim_engine::run::{
    Coverage, Effects, FaultCounts, Finding, FindingKind, Outcome, ProgramDetails, Purpose,
    RequestCounts, Reservations, Symptoms, Verdict,
};
use protosim_engine::scenario::Overrides;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// How many seeds of each signature are kept. The shortest runs are kept.
pub const SEEDS_PER_SIGNATURE: usize = 4;

/// How many unknown seeds are kept.
const UNKNOWNS_KEPT: usize = 8;

/// How many of the slowest seeds are kept.
const SLOWEST_KEPT: usize = 5;

/// The signatures of known failures, and why each is still open.
pub type Known = BTreeMap<u64, String>;

/// A finding of a failing seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Repeats the run, together with the overrides.
    pub seed: Seed,
    /// Whether the run is a branch of that seed, which only its scenario repeats.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_branch: bool,
    /// The number of events of the failing run.
    pub events: u64,
    /// The violation.
    pub finding: Finding,
    /// The signatures of the run's findings that come before this one.
    pub earlier: Vec<u64>,
    /// The number of servers.
    pub replicas: u8,
    /// The settings with which the seed was drawn.
    #[serde(skip)]
    pub overrides: Overrides,
    /// Lets a command prefer some failures to others with the same signature. A lower rank comes
    /// first, even if its run is longer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rank: Vec<u64>,
}

impl Failure {
    /// One finding of a run.
    #[must_use]
    pub fn of(outcome: &Outcome, finding: &Finding) -> Self {
        Self {
            seed: outcome.seed,
            is_branch: outcome.is_branch,
            events: outcome.counters.events,
            finding: finding.clone(),
            earlier: Vec::new(),
            replicas: outcome.replicas,
            overrides: Overrides::default(),
            rank: Vec::new(),
        }
    }
}

/// The lowest seed that has some signature, and what has found it there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FirstFinding {
    /// The seed.
    pub seed: Seed,
    /// The search that has drawn the seed's scenario.
    pub search: String,
    /// The purpose of the runs that have revealed the finding.
    pub purpose: Purpose,
}

/// The result of replaying the regressions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regressions {
    /// The number of scenarios.
    pub replayed: u64,
    /// The scenarios with another result than expected.
    pub unmet: Vec<Unmet>,
    /// Regressions that passed although a fault did not strike. They may test nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale: Vec<String>,
}

/// A scenario with another result than expected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unmet {
    /// The scenario's file.
    pub path: String,
    /// The seed of the run, if it is not that of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<Seed>,
    /// The scenario's title: the rule that it shows.
    pub title: String,
    /// The first violated property.
    pub property: Option<String>,
    /// The expected verdict.
    pub expected: String,
    /// The actual verdict.
    pub found: String,
    /// What the violated property says about the run.
    pub message: String,
    /// The lines that explain the violation.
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
                format!("{} replayed, but faults did not trigger in {stale}", self.replayed)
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
    /// The number of seeds that are branches of a guided search.
    #[serde(default)]
    pub branches: u64,
    /// Seeds that passed.
    pub passed: u64,
    /// The number of seeds that passed with a caveat: see [`Outcome::caveats`].
    pub with_caveats: u64,
    /// How many seeds passed with each caveat.
    pub caveats: BTreeMap<String, u64>,
    /// How many faults of passed seeds were withheld.
    pub withheld: u64,
    /// How many other steps of passed seeds did nothing, for each reason.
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
    /// How often each fault was injected.
    #[serde(with = "by_name")]
    pub faults: FaultCounts,
    /// What the injected faults have hit, if real programs have run.
    #[serde(default)]
    pub effects: Effects,
    /// What did not vary and what was excused, if real programs have run.
    #[serde(default)]
    pub reservations: Reservations,
    /// The drawn requests of the passed seeds, if real programs have run.
    #[serde(default)]
    pub drawn_requests: RequestCounts,
    /// The coverage marks that were reached.
    pub coverage: Coverage,
    /// How many seeds reached each mark.
    pub seeds_by_mark: Coverage,
    /// The wall times of the slowest seeds in nanoseconds, in ascending order.
    pub slowest: BTreeSet<(u64, Seed)>,
    /// How many seeds took at least 2^n µs, and less than twice that.
    pub durations: [u64; 32],
    /// The shortest failures of each signature. A run counts for each of its findings, so that no
    /// list of known failures can hide one behind another.
    pub failures: BTreeMap<u64, Vec<Failure>>,
    /// How many seeds failed with each signature.
    pub failures_by_signature: BTreeMap<u64, u64>,
    /// For each signature, the sum of the hashes of its runs. Equal sums mean the same runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub runs_by_signature: BTreeMap<u64, Wrapping<u64>>,
    /// The number of seeds of each search, if real programs have run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seeds_by_search: BTreeMap<String, u64>,
    /// The first finding with each signature, if real programs have run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub first_findings: BTreeMap<u64, FirstFinding>,
    /// The places that were wrong whenever a signature occurred.
    #[serde(default)]
    pub symptoms: Symptoms,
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
        self.add_ranked(outcome, wall_ns, &[]);
    }

    /// Adds a run that took `wall_ns`, and whose failures have this [rank](Failure::rank).
    pub fn add_ranked(&mut self, outcome: &Outcome, wall_ns: u64, rank: &[u64]) {
        self.seeds += 1;
        self.branches += u64::from(outcome.is_branch);
        self.events += outcome.counters.events;
        self.messages += outcome.counters.sent;
        self.requests += outcome.requests;
        self.view_changes += outcome.view_changes;
        self.virtual_ns += u128::from(outcome.virtual_time.as_ns());
        self.trace_hash = self.trace_hash.wrapping_add(outcome.trace_hash);
        self.add_faults(&outcome.faults);
        self.coverage.merge(&outcome.coverage);
        self.seeds_by_mark.merge(&outcome.coverage.at_most_once());

        if let Some(details) = &outcome.programs {
            self.effects.merge(&details.effects);
            self.reservations.merge(&details.reservations);
            self.symptoms.merge(&details.symptoms);
            self.credit_search(outcome, details);
            // Any other run has ended early for a reason that it reports itself.
            if outcome.verdict == Verdict::Pass {
                self.drawn_requests += details.requests;
            }
        }

        let microseconds = (wall_ns / 1_000).max(1);
        let bucket = (microseconds.ilog2() as usize).min(self.durations.len() - 1);
        self.durations[bucket] += 1;
        if !outcome.is_branch {
            self.slowest.insert((wall_ns, outcome.seed));
        }

        match &outcome.verdict {
            Verdict::Pass => {
                self.passed += 1;
                self.with_caveats += u64::from(!outcome.waived.is_empty());
                add_counts(&mut self.caveats, outcome.caveats().map(|what| (what, 1)));
                self.withheld += outcome.withheld();
                add_counts(&mut self.skipped, outcome.skipped());
            }
            Verdict::Unknown(what) => {
                self.unknown += 1;
                self.unknowns.insert(outcome.seed, what.clone());
            }
            Verdict::Fail(_) => self.failed += 1,
        }

        let mut earlier = Vec::new();
        for finding in outcome.findings() {
            if earlier.contains(&finding.signature()) {
                continue;
            }
            *self.failures_by_signature.entry(finding.signature()).or_default() += 1;
            let run = xxh3_64(&outcome.trace_hash.to_le_bytes());
            *self.runs_by_signature.entry(finding.signature()).or_default() += run;
            let failure = Failure::of(outcome, finding);
            self.keep(Failure { earlier: earlier.clone(), rank: rank.to_vec(), ..failure });
            earlier.push(finding.signature());
        }
        self.trim();
    }

    fn credit_search(&mut self, outcome: &Outcome, details: &ProgramDetails) {
        add_counts(&mut self.seeds_by_search, [(details.search.clone(), 1)]);
        for finding in outcome.findings() {
            let purpose = if finding.kind == FindingKind::Nondeterminism {
                Purpose::Repeat
            } else {
                details.found_by.get(&finding.signature()).copied().unwrap_or_default()
            };
            let first =
                FirstFinding { seed: outcome.seed, search: details.search.clone(), purpose };
            self.keep_if_first(finding.signature(), first);
        }
    }

    fn keep_if_first(&mut self, signature: u64, finding: FirstFinding) {
        if self.first_findings.get(&signature).is_none_or(|first| finding < *first) {
            self.first_findings.insert(signature, finding);
        }
    }

    fn add_faults(&mut self, more: &FaultCounts) {
        for (mine, more) in self.faults.0.iter_mut().zip(&more.0) {
            *mine += more;
        }
    }

    fn trim(&mut self) {
        while self.slowest.len() > SLOWEST_KEPT {
            self.slowest.pop_first();
        }
        while self.unknowns.len() > UNKNOWNS_KEPT {
            self.unknowns.pop_last();
        }
    }

    /// Gives a failure that has been added another [rank](Failure::rank).
    pub fn rerank(&mut self, failure: Failure) {
        if let Some(kept) = self.failures.get_mut(&failure.finding.signature()) {
            kept.retain(|other| other.seed != failure.seed);
        }
        self.keep(failure);
    }

    /// Keeps a failure if it is among the first ones with its signature: by rank, and then the
    /// shortest.
    fn keep(&mut self, failure: Failure) {
        let kept = self.failures.entry(failure.finding.signature()).or_default();
        let rank = |failure: &Failure| {
            (failure.rank.clone(), failure.events, failure.seed, failure.overrides)
        };
        // Another build may have run the same seed.
        if let Err(index) = kept.binary_search_by_key(&rank(&failure), rank) {
            kept.insert(index, failure);
            kept.truncate(SEEDS_PER_SIGNATURE);
        }
    }

    /// What reports call the things that it counts: `seed`, or `run` if some are branches.
    #[must_use]
    pub const fn unit(&self) -> &'static str {
        if self.branches > 0 { "run" } else { "seed" }
    }

    /// Whether seeds have passed, but prove nothing because no fault had an effect.
    #[must_use]
    pub fn is_vacuous(&self) -> bool {
        self.passed > 0 && self.effects.is_vacuous()
    }

    /// Names those of the `required` marks that no run has reached, if seeds have passed.
    pub(crate) fn unreached(&self, required: &[&str]) -> Option<String> {
        let mut missed = required.to_vec();
        missed.retain(|name| self.coverage.of(name) == 0);
        (self.passed > 0 && !missed.is_empty())
            .then(|| format!("never reached `{}`", missed.join("`, `")))
    }

    /// Whether the summary has no seed, or only one without any fault.
    #[must_use]
    pub fn has_tested_nothing(&self) -> bool {
        self.seeds <= 1 && self.faults.iter().all(|count| *count == 0)
    }

    /// Whether a seed that has not ended after `seed_ns` may hang, in a sweep of `sweep_ns`.
    #[must_use]
    pub fn looks_stuck(&self, seed_ns: u64, sweep_ns: u64) -> bool {
        let is_outlier = self.slowest.last().is_some_and(|(slowest, _)| seed_ns / 10 > *slowest);
        is_outlier && seed_ns > sweep_ns / 4
    }

    /// The marks that the fewest seeds have reached, and the number of these seeds.
    #[must_use]
    pub fn rarest(&self, count: usize) -> Vec<(&'static str, u64)> {
        let mut marks: Vec<_> = self.seeds_by_mark.iter().collect();
        marks.retain(|(mark, seeds)| *seeds > 0 && !mark.starts_with(protosim_engine::run::ERROR));
        marks.sort_by_key(|(mark, seeds)| (*seeds, *mark));
        marks.truncate(count);
        marks
    }

    /// Adds another part of the sweep. The order of the parts does not matter.
    pub fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.branches += other.branches;
        self.passed += other.passed;
        self.with_caveats += other.with_caveats;
        add_counts(&mut self.caveats, other.caveats);
        self.withheld += other.withheld;
        add_counts(&mut self.skipped, other.skipped);
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.events += other.events;
        self.messages += other.messages;
        self.requests += other.requests;
        self.view_changes += other.view_changes;
        self.virtual_ns += other.virtual_ns;
        self.trace_hash = self.trace_hash.wrapping_add(other.trace_hash);
        self.add_faults(&other.faults);
        self.effects.merge(&other.effects);
        self.reservations.merge(&other.reservations);
        self.drawn_requests += other.drawn_requests;
        self.coverage.merge(&other.coverage);
        self.seeds_by_mark.merge(&other.seeds_by_mark);
        self.slowest.extend(other.slowest);
        for (mine, more) in self.durations.iter_mut().zip(other.durations) {
            *mine += more;
        }
        for failure in other.failures.into_values().flatten() {
            self.keep(failure);
        }
        for (signature, count) in other.failures_by_signature {
            *self.failures_by_signature.entry(signature).or_default() += count;
        }
        for (signature, runs) in other.runs_by_signature {
            *self.runs_by_signature.entry(signature).or_default() += runs;
        }
        add_counts(&mut self.seeds_by_search, other.seeds_by_search);
        for (signature, finding) in other.first_findings {
            self.keep_if_first(signature, finding);
        }
        self.symptoms.merge(&other.symptoms);
        self.unknowns.extend(other.unknowns);
        self.trim();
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
