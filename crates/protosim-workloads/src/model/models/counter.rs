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
        Property::of_history("linearizable", "The answers are those of one counter")
    }

    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        let convert = |operation: Option<&Operation>, output: Option<&Output>| {
            let input = operation.and_then(added).map_or(CounterInput::Read, CounterInput::Add);
            (input, output.map(|output| output.value().as_i64()))
        };
        let model = || linearizability::Counter { initial: Some(0) };
        history.check_linearizable(steps, convert, model, diagnose)
    }
}

/// Amounts are not unique, so only the total says whether too much or too little was counted.
fn diagnose(Anomaly { entries, culprit, .. }: Anomaly<'_>) -> Diagnosis {
    let total = |entry: &Entry| output(entry)?.value().as_i64();
    let is_over = |entry: &&Entry| output(entry).is_some() && entry.returned() < culprit.call;
    let acknowledged: i64 =
        entries.iter().filter(is_over).filter_map(|entry| added(&entry.input)).sum();
    let last_read = entries.iter().filter(is_over).rfind(|entry| total(entry).is_some());
    let least = last_read.and_then(total).unwrap_or(0).max(acknowledged);
    if total(culprit) < Some(least) {
        return Diagnosis::Outdated(last_read.map_or(0, |read| read.call));
    }

    let may_count = |entry: &&Entry| {
        entry.call < culprit.returned() && !matches!(entry.output(), Some(Answer::Failed(_)))
    };
    let most: i64 = entries.iter().filter(may_count).filter_map(|entry| added(&entry.input)).sum();
    if total(culprit) > Some(most) {
        return Diagnosis::Plain(Diagnosis::TOO_HIGH);
    }
    Diagnosis::Plain("a total that no order gives")
}
