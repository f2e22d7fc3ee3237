//! Checks that a history of `read`, `write` and `cas` is linearizable, and names its anomalies.
//!
//! The register model and Maelstrom's `lin-kv` share this. Failures are grouped by the name that
//! `diagnose` gives them. The *culprit* is the operation that no order explains, and the *witness*
//! the last earlier one that contradicts it.

use std::cell::RefCell;

use linearizability::{KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, Symbols};
use protosim_cluster::history::{
    Anomaly, Answer, Diagnosis, Entry, History, Operation, Output, output,
};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use super::json;

/// The value that an operation writes if it takes effect.
fn written(operation: &Operation) -> Option<&Value> {
    match operation.function() {
        "write" => Some(operation.value()),
        "cas" => operation.value().get(1),
        _ => None,
    }
}

/// The value of the register when an operation has succeeded, if its result says.
pub(crate) fn value_after<'a>(operation: &'a Operation, output: &'a Output) -> Option<&'a Value> {
    match operation.function() {
        "read" => Some(output.value()),
        // A `cas` that has not swapped.
        _ if output.value() == false => None,
        _ => written(operation),
    }
}

/// Judges a history of `read`, `write` and `cas` with at most `steps` steps for each key.
pub(crate) fn check(history: &History, steps: u64) -> Vec<HistoryVerdict> {
    let symbols = RefCell::new(Symbols::new());
    let symbol = |value: &Value| {
        symbols.borrow_mut().intern(json::text(value).unwrap_or_default().as_bytes())
    };
    let convert = |operation: Option<&Operation>, output: Option<&Output>| {
        let Some(operation) = operation else {
            return (KeyValueInput { key: symbol(&Value::Null), call: KeyValueCall::Get }, None);
        };
        let value = operation.value();
        let result = output.map_or(&Value::Null, Output::value);
        let (call, result) = match operation.function() {
            "read" if result.is_null() => (KeyValueCall::Get, KeyValueOutput::Absent),
            "read" => (KeyValueCall::Get, KeyValueOutput::Value(symbol(result))),
            "write" => (KeyValueCall::Put(symbol(value)), KeyValueOutput::Done),
            _ => (
                KeyValueCall::Cas { expected: Some(symbol(&value[0])), new: symbol(&value[1]) },
                if result == true { KeyValueOutput::Swapped } else { KeyValueOutput::NotSwapped },
            ),
        };
        (KeyValueInput { key: symbol(operation.field("key")), call }, output.map(|_| result))
    };
    let model = || KeyValue::new(symbols.replace(Symbols::new())).of_registers();
    history.check_linearizable(steps, convert, model, diagnose)
}

/// Why no order of the operations lets `culprit` read this value, if that is so.
fn impossible_read(entries: &[Entry], culprit: &Entry, value: &Value) -> Option<&'static str> {
    let is_source =
        |entry: &&Entry| entry.call < culprit.returned() && written(&entry.input) == Some(value);
    let mut writes: Vec<_> = entries.iter().filter(is_source).collect();
    if writes.is_empty() {
        return Some("a value that was never written");
    }

    writes.retain(|write| write.input.field("key") == culprit.input.field("key"));
    if writes.is_empty() {
        return Some("a value of another key");
    }

    let has_failed = |write: &Entry| {
        matches!(write.output(), Some(Answer::Failed(_)))
            || output(write).is_some_and(|output| output.value() == false)
    };
    writes.into_iter().all(has_failed).then_some("the value of a failed write")
}

fn diagnose(anomaly: Anomaly<'_>) -> Diagnosis {
    let Anomaly { entries, culprit, witness } = anomaly;
    if culprit.input.function() == "read"
        && let Some(value) = output(culprit).map(Output::value)
        && !value.is_null()
        && let Some(name) = impossible_read(entries, culprit, value)
    {
        return Diagnosis::Plain(name);
    }

    // The culprit has missed a value. It was stale if another operation still sees that value.
    let has_key = |entry: &Entry| entry.input.field("key") == culprit.input.field("key");
    let missed = witness.and_then(|witness| value_after(&witness.input, output(witness)?));
    anomaly.outdated(|entry, output| {
        has_key(entry) && missed.is_some() && value_after(&entry.input, output) == missed
    })
}
