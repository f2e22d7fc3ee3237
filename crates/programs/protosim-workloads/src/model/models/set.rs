//! A set that only grows, with `add` and `read`. It must be linearizable.
//!
//! Elements are unique and never overwritten, so one read after the faults reveals every lost
//! `add`. `diagnose` names a violation from its *culprit*, the read that no order explains, and its
//! *witness*, the last earlier operation that contradicts it.

use linearizability::{SetInput, SetOutput};
use protosim_cluster::history::{
    Anomaly, Answer, Diagnosis, Entry, History, Operation, Output, output,
};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use super::LINEARIZABLE;
use crate::model::reply;
use crate::model::specification::{Model, Turn};

#[derive(Debug, Default)]
pub(super) struct Set;

impl Model for Set {
    fn examples(&self) -> &'static [&'static str] {
        &["read", "add 7"]
    }

    fn draw(&self, turn: &mut Turn<'_>) -> Operation {
        self.final_change(turn.function, turn.unique).unwrap_or_else(|| Operation::of("read"))
    }

    fn output(&self, operation: &Operation, value: &Value) -> Result<Output, &'static str> {
        if operation.function() == "add" {
            return Ok(Output::done());
        }
        let mut elements = reply::numbers(value).ok_or("a list of integers")?;
        elements.sort_unstable();
        Ok(Output::new(format!("{elements:?}"), [("output", elements.into())]))
    }

    fn final_reads(&self, _: &[Entry]) -> Vec<Operation> {
        vec![Operation::of("read")]
    }

    fn final_change(&self, function: &str, value: i64) -> Option<Operation> {
        (function == "add").then(|| Operation::of(format!("add {value}")))
    }
}

impl Oracle for Set {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(LINEARIZABLE, "The system behaves like a single set")
    }

    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        let convert = |operation: Option<&Operation>, output: Option<&Output>| {
            let input = operation.and_then(added).map_or(SetInput::Read, SetInput::Add);
            let result = |output| elements(output).map_or(SetOutput::Done(()), SetOutput::Elements);
            (input, output.map(result))
        };
        history.check_linearizable(steps, convert, linearizability::Set::new, diagnose)
    }
}

/// The element of an `add`.
pub(in crate::model) fn added(operation: &Operation) -> Option<i64> {
    if operation.function() == "add" { operation.value().as_i64() } else { None }
}

/// The sorted elements of a `read`.
pub(in crate::model) fn elements(output: &Output) -> Option<Vec<i64>> {
    output.value().as_array()?.iter().map(Value::as_i64).collect()
}

/// An element of `read` that no order explains, and the kind of this anomaly.
pub(in crate::model) fn impossible(entries: &[Entry], read: &Entry) -> Option<(i64, &'static str)> {
    let elements = elements(output(read)?)?;
    if let Some(pair) = elements.windows(2).find(|pair| pair[0] == pair[1]) {
        return Some((pair[0], "a duplicated element"));
    }

    let earlier = entries.iter().filter(|entry| entry.call <= read.returned());
    let adds: Vec<_> = earlier.filter_map(|entry| Some((added(&entry.input)?, entry))).collect();
    elements.into_iter().find_map(|element| {
        let mut adds = adds.iter().filter(|(other, _)| *other == element).peekable();
        if adds.peek().is_none() {
            return Some((element, "an element that was never added"));
        }
        let have_failed = adds.all(|(_, add)| matches!(add.output(), Some(Answer::Failed(_))));
        have_failed.then_some((element, "the element of a failed add"))
    })
}

fn diagnose(anomaly: Anomaly<'_>) -> Diagnosis {
    if let Some((_, kind)) = impossible(anomaly.entries, anomaly.culprit) {
        return Diagnosis::Plain(kind);
    }

    // The culprit has missed an element that the witness has added or read.
    let read = output(anomaly.culprit).and_then(elements).unwrap_or_default();
    let shown = anomaly.witness.and_then(|witness| {
        added(&witness.input).map(|element| vec![element]).or_else(|| elements(output(witness)?))
    });
    let missed = shown.into_iter().flatten().find(|element| !read.contains(element));
    anomaly.outdated(|_, output| {
        elements(output).zip(missed).is_some_and(|(all, missed)| all.contains(&missed))
    })
}
