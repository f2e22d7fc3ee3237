//! Maelstrom's statistics for the summary of a sweep: messages per operation, and latencies.

#![expect(clippy::disallowed_types, reason = "all workers add to one total")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use protosim_cluster::history::{Entry, output};
use protosim_cluster::machine::Counters;
use protosim_engine::format::count;
use protosim_engine::run::Outcome;

use super::call::{self, Body, result};
use super::message::{BETWEEN_SERVERS, WITH_CLIENTS};

/// The total of all runs that have passed.
#[derive(Debug, Default)]
pub(super) struct Statistics(Mutex<Total>);

#[derive(Debug, Default)]
struct Total {
    /// The hashes of the runs. A sweep runs some seeds twice.
    runs: BTreeSet<u128>,
    requests: u64,
    with_clients: u64,
    between_servers: u64,
    /// The latencies of the requests that have succeeded.
    latencies: Histogram,
    /// For each element of a set: from its acknowledgement to the last read that lacks it.
    stable_latencies: Histogram,
}

/// The number of durations, by their length in tenths of a millisecond.
#[derive(Debug, Default)]
struct Histogram(BTreeMap<u64, u64>);

impl Histogram {
    fn add(&mut self, ns: i64) {
        *self.0.entry(ns.max(0).unsigned_abs() / 100_000).or_default() += 1;
    }

    fn count(&self) -> u64 {
        self.0.values().sum()
    }

    fn text(&self) -> Option<String> {
        let quantile = |percent: u64| {
            let rank = (self.count() * percent).div_ceil(100);
            let mut below = 0;
            let (tenths, _) = self.0.iter().find(|(_, count)| {
                below += **count;
                below >= rank
            })?;
            Some(format!("{}.{} ms", count(tenths / 10), tenths % 10))
        };
        let [median, most, nearly_all, all] = [50, 95, 99, 100].map(quantile);
        Some(format!("median {}, 95% {}, 99% {}, maximum {}", median?, most?, nearly_all?, all?))
    }
}

impl Statistics {
    pub(super) fn record(&self, outcome: &Outcome, entries: &[Entry], counters: &Counters) {
        let stable_latencies = stable_latencies(entries);
        let mut total = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if !total.runs.insert(outcome.trace_hash) {
            return;
        }
        total.with_clients += counters.get(WITH_CLIENTS).unwrap_or(&0);
        total.between_servers += counters.get(BETWEEN_SERVERS).unwrap_or(&0);
        total.requests += entries.len() as u64;
        for entry in entries.iter().filter(|entry| output(entry).is_some()) {
            total.latencies.add(entry.returned() - entry.call);
        }
        for ns in stable_latencies {
            total.stable_latencies.add(ns);
        }
    }

    /// The total so far, as labels and values.
    pub(super) fn lines(&self) -> Vec<(&'static str, String)> {
        let total = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if total.requests == 0 {
            return Vec::new();
        }
        let ratio = |number: u64| {
            let hundredths = number * 100 / total.requests;
            format!("{}.{:02}", count(hundredths / 100), hundredths % 100)
        };
        let ok = total.latencies.count();
        let servers = total.between_servers;
        let success =
            format!("{} of {} ok ({}%)", count(ok), count(total.requests), ratio(100 * ok));
        let all = ratio(servers + total.with_clients);
        let lines = [
            ("requests", Some(success)),
            ("msgs/op", Some(format!("{} between servers, {all} in all", ratio(servers)))),
            ("latency", total.latencies.text()),
            ("stable", total.stable_latencies.text()),
        ];
        lines.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
    }
}

/// For each element, the nanoseconds from its acknowledgement to the last read that lacks it.
fn stable_latencies(entries: &[Entry]) -> Vec<i64> {
    let mut unstable = BTreeMap::new();
    for entry in
        entries.iter().filter(|entry| output(entry).is_some() && !call::is_final(&entry.input))
    {
        if let Body::Broadcast { message: element } | Body::Add { element: Some(element), .. } =
            Body::of(&entry.input)
        {
            unstable.insert(element, entry.returned());
        }
    }

    // Going backwards, the first read that lacks an element is the last one in time.
    let mut latencies = Vec::new();
    for entry in entries
        .iter()
        .rev()
        .filter(|entry| entry.input.function() == "read" && entry.input.field("key").is_null())
    {
        let Some(elements) = result::<Option<BTreeSet<u64>>>(entry.output()) else { continue };
        let is_missing =
            |element: &u64| elements.as_ref().is_none_or(|read| !read.contains(element));
        let missing = unstable.extract_if(.., |element, _| is_missing(element));
        latencies.extend(missing.map(|(_, known)| entry.call - known));
    }
    latencies.extend(unstable.values().map(|_| 0));
    latencies
}
