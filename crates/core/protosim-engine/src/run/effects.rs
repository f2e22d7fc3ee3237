//! What the faults of one or many runs have hit.
//!
//! A partition of a link that carries no packet tests nothing. So runs of real programs report the
//! faults that *hit* work, and a search without any hit has no verdict.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::pairs::{PairResult, RequestPair, RouteProgress};

/// For each kind of fault, the number of runs in which it hit work. Zero means that the test allows
/// this kind, but that it never hit.
pub type Hits = BTreeMap<String, u64>;

/// The faults that programs could observe. Each number counts runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Effects {
    /// Runs that were meant to have faults other than stalls and delays.
    pub fault_runs: u64,
    /// Runs that were only meant to vary the schedule, with stalls and delays.
    pub schedule_runs: u64,
    /// Runs in which a fault hit work. For `schedule_runs`, any preempted thread counts too.
    pub effective_runs: u64,
    /// Runs in which threads took turns on a machine, or machines exchanged packets.
    pub concurrent_runs: u64,
    /// Runs with clients, none of which contacted a server.
    pub disconnected_runs: u64,
    /// The hits on each machine. All clients share one entry.
    pub machines: BTreeMap<String, Hits>,
    /// The hits between each pair of machines that exchanged packets.
    pub connections: BTreeMap<String, Hits>,
    /// For each distinct request of an application, the runs that disrupted it in each way.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub round_trips: BTreeMap<String, Hits>,
    /// How much of the systematic searches has been tried.
    #[serde(default, skip_serializing_if = "LapProgress::is_empty")]
    pub lap: LapProgress,
    /// The kinds of faults that the test has asked for by name.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub requested_kinds: BTreeSet<String>,
    /// The runs that carried out a planned experiment instead.
    #[serde(default, skip_serializing_if = "ExperimentCounts::is_empty")]
    pub experiments: ExperimentCounts,
}

/// The entries of a *lap* that have run. A lap tries each fault of the systematic searches once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LapProgress {
    /// The number of the lap's entries. Each takes one run.
    pub length: u64,
    /// The positions of the lap's entries that have run, from 0.
    pub done: BTreeSet<u64>,
}

impl LapProgress {
    const fn is_empty(&self) -> bool {
        self.length == 0
    }
}

/// What planned experiments have tried, such as racing two requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ExperimentCounts {
    /// Runs with an experiment.
    pub runs: u64,
    /// Runs that were meant to make two requests overlap.
    pub race_runs: u64,
    /// Runs in which two requests did overlap.
    pub overlapping_runs: u64,
    /// For each subject, the number of runs with each result.
    pub results: BTreeMap<String, Hits>,
    /// Facts that hold for all runs, such as the size of the plan.
    pub notes: BTreeSet<String>,
    /// For each route that writes, the furthest that any run has got with it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub routes: BTreeMap<String, RouteProgress>,
    /// The pairs of requests, in the order of their plan.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pairs: Vec<RequestPair>,
}

impl ExperimentCounts {
    /// Adds other runs.
    pub fn merge(&mut self, other: &Self) {
        self.runs += other.runs;
        self.race_runs += other.race_runs;
        self.overlapping_runs += other.overlapping_runs;
        add_hits(&mut self.results, &other.results);
        self.notes.extend(other.notes.iter().cloned());
        self.add_pairs(other.routes.keys(), &other.pairs);
    }

    /// Adds writing routes, and pairs with their results. A known pair keeps the further result.
    pub fn add_pairs<'a>(
        &mut self,
        routes: impl IntoIterator<Item = &'a String>,
        pairs: &[RequestPair],
    ) {
        let mut changed = BTreeSet::new();
        let old = self.pairs.len();
        for (index, pair) in pairs.iter().enumerate() {
            let is_same =
                |own: &RequestPair| own.requests == pair.requests && own.reason == pair.reason;
            // All runs of a sweep have the same plan.
            let in_place = self.pairs.get(index).is_some_and(is_same).then_some(index);
            match in_place.or_else(|| self.pairs[..old].iter().position(is_same)) {
                Some(known) if self.pairs[known].result >= pair.result => continue,
                Some(known) => self.pairs[known].result = pair.result,
                None => self.pairs.push(pair.clone()),
            }
            if pair.result != PairResult::Untried {
                changed.extend(pair.routes());
            }
        }
        for route in routes {
            self.routes.entry(route.clone()).or_insert(RouteProgress::Untried);
        }
        for (route, progress) in &mut self.routes {
            if changed.contains(route.as_str()) {
                *progress = RouteProgress::of(route, &self.pairs);
            }
        }
    }

    const fn is_empty(&self) -> bool {
        self.runs == 0
    }

    /// The number of routes whose double click and best pair were judged.
    #[must_use]
    pub fn raced_routes(&self) -> u64 {
        self.routes.values().filter(|progress| **progress == RouteProgress::Raced).count() as u64
    }

    /// Whether requests were meant to race, and no race could be judged.
    #[must_use]
    pub fn is_vacuous(&self) -> bool {
        let has_raced =
            self.routes.values().any(|progress| *progress >= RouteProgress::PartlyRaced);
        let has_race = if self.routes.is_empty() { self.overlapping_runs > 0 } else { has_raced };
        self.race_runs > 0 && !has_race
    }

    /// One line for each subject.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let mut all = self.results.clone();
        for pair in self.pairs.iter().filter(|pair| pair.result != PairResult::Untried) {
            let by_result = all.entry("pairs".to_owned()).or_default();
            *by_result.entry(pair.result.text().to_owned()).or_default() += 1;
        }
        all.into_iter().map(|(subject, results)| {
            let each: Vec<_> =
                results.iter().map(|(text, runs)| format!("{runs} {text}")).collect();
            format!("{subject}: {}", each.join(" · "))
        })
    }
}

impl Effects {
    /// Adds other runs. Their order does not matter.
    pub fn merge(&mut self, other: &Self) {
        self.fault_runs += other.fault_runs;
        self.schedule_runs += other.schedule_runs;
        self.effective_runs += other.effective_runs;
        self.concurrent_runs += other.concurrent_runs;
        self.disconnected_runs += other.disconnected_runs;
        add_hits(&mut self.machines, &other.machines);
        add_hits(&mut self.connections, &other.connections);
        add_hits(&mut self.round_trips, &other.round_trips);
        self.lap.length = self.lap.length.max(other.lap.length);
        self.lap.done.extend(&other.lap.done);
        self.requested_kinds.extend(other.requested_kinds.iter().cloned());
        self.experiments.merge(&other.experiments);
    }

    /// Each kind of fault that the test allows, and whether it has hit anything.
    #[must_use]
    pub fn kinds(&self) -> BTreeMap<&str, bool> {
        let mut kinds = BTreeMap::new();
        for (kind, runs) in self.machines.values().chain(self.connections.values()).flatten() {
            *kinds.entry(kind.as_str()).or_default() |= *runs > 0;
        }
        kinds
    }

    /// The requested kinds of faults that have never hit anything.
    #[must_use]
    pub fn missing_kinds(&self) -> Vec<&str> {
        let kinds = self.kinds();
        let has_hit = |kind: &str| kinds.get(kind) == Some(&true);
        self.requested_kinds.iter().map(String::as_str).filter(|kind| !has_hit(kind)).collect()
    }

    /// Whether there is nothing to report, as for fault-free runs and for state machines.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether there is more to report than experiments.
    #[must_use]
    pub fn has_faults(&self) -> bool {
        *self != Self { experiments: self.experiments.clone(), ..Self::default() }
    }

    /// Whether a search of schedules has found nothing that it could reorder.
    #[must_use]
    pub const fn has_one_schedule(&self) -> bool {
        self.schedule_runs > 0 && self.fault_runs == 0 && self.concurrent_runs == 0
    }

    /// Whether faults were asked for and none had an effect, so that a pass would prove nothing.
    #[must_use]
    pub fn is_vacuous(&self) -> bool {
        let wants_faults = self.fault_runs + self.schedule_runs > 0;
        wants_faults && self.effective_runs == 0 && !self.has_one_schedule()
            || self.experiments.is_vacuous()
    }
}

fn add_hits(totals: &mut BTreeMap<String, Hits>, more: &BTreeMap<String, Hits>) {
    for (target, hits) in more {
        let total = totals.entry(target.clone()).or_default();
        for (kind, runs) in hits {
            *total.entry(kind.clone()).or_default() += runs;
        }
    }
}
