//! A counter with `add` and `read`, which must be linearizable.
//!
//! As a `Model` it draws the clients' requests, including the final ones after the faults. As an
//! `Oracle` it judges their history. `diagnose` then names what is wrong with the *culprit*, the
//! read that no order explains, so that lost and repeated additions are reported as different
//! failures.

use linearizability::CounterInput;
use protosim_cluster::history::{
    Anomaly, Answer, Diagnosis, Entry, History, Operation, Output, output,
};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use super::LINEARIZABLE;
use super::set::added;
use crate::model::reply;
use crate::model::specification::{Model, Turn};

#[derive(Debug, Default)]
pub(super) struct Counter;

impl Model for Counter {
    fn examples(&self) -> &'static [&'static str] {
        &["read", "add 7"]
    }

    fn draw(&self, turn: &mut Turn<'_>) -> Operation {
        match turn.function {
            "add" => Operation::of(format!("add {}", turn.stream.within(1, 9))),
            _ => Operation::of("read"),
        }
    }

    fn output(&self, operation: &Operation, value: &Value) -> Result<Output, &'static str> {
        match operation.function() {
            "add" => Ok(Output::done()),
            _ => reply::number(value).map(Output::of).ok_or("an integer"),
        }
    }

    fn final_reads(&self, _: &[Entry]) -> Vec<Operation> {
        vec![Operation::of("read")]
    }

    /// The amounts of a real counter may be limited.
    fn final_change(&self, function: &str, _: i64) -> Option<Operation> {
        (function == "add").then(|| Operation::of("add 1"))
    }
}

impl Oracle for Counter {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(LINEARIZABLE, "The system behaves like a single counter")
    }

    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        let convert = |operation: Option<&Operation>, output: Option<&Output>| {
            let input = operation.and_then(added).map_or(CounterInput::Read, CounterInput::Add);
            (input, output.map(|output| output.value().as_i64()))
        };
        let model = || linearizability::Counter { initial: Some(0), initial_min: None };
        history.check_linearizable(steps, convert, model, diagnose)
    }
}

/// Amounts are not unique, so only a total says whether too much or too little was counted.
///
/// Additions in progress can leave that open for the culprit. But a lost or repeated addition stays
/// in the total, so a later read usually shows it.
fn diagnose(Anomaly { entries, culprit, .. }: Anomaly<'_>) -> Diagnosis {
    let reads = || entries.iter().filter(|entry| total(entry).is_some());
    let previous = reads().rfind(|read| read.returned() < culprit.call);
    for read in std::iter::once(culprit).chain(reads().filter(|read| read.call > culprit.call)) {
        if total(read) < Some(lowest_total(entries, read, previous)) {
            return Diagnosis::Outdated(previous.map_or(0, |previous| previous.call));
        }
        if total(read) > Some(highest_total(entries, read)) {
            return Diagnosis::Plain(Diagnosis::TOO_HIGH);
        }
    }
    Diagnosis::Plain("an impossible total")
}

/// The result of a read. `None` for other operations.
fn total(entry: &Entry) -> Option<i64> {
    output(entry)?.value().as_i64()
}

/// A read includes all additions that were acknowledged before it, and all that a `previous` read
/// has seen.
fn lowest_total(entries: &[Entry], read: &Entry, previous: Option<&Entry>) -> i64 {
    let acknowledged_since = |start: i64| -> i64 {
        let is_between = |entry: &&Entry| start < entry.call && entry.returned() < read.call;
        let acknowledged = entries.iter().filter(|entry| output(entry).is_some());
        acknowledged.filter(is_between).filter_map(|entry| added(&entry.input)).sum()
    };
    let all = acknowledged_since(i64::MIN);
    let Some(previous) = previous else { return all };
    all.max(total(previous).unwrap_or(0).saturating_add(acknowledged_since(previous.returned())))
}

/// A read includes at most the additions that began before its end, and were not refused.
fn highest_total(entries: &[Entry], read: &Entry) -> i64 {
    let may_count = |entry: &&Entry| {
        entry.call < read.returned() && !matches!(entry.output(), Some(Answer::Failed(_)))
    };
    entries.iter().filter(may_count).filter_map(|entry| added(&entry.input)).sum()
}
