//! Checks that a history of `read`, `write` and `cas` is linearizable, and names its anomalies.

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
        _ => written(operation).filter(|_| output.value() != false),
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
        let (value, result) = (operation.value(), output.map_or(&Value::Null, Output::value));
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

type Condition<'a> = dyn Fn(&Entry) -> bool + 'a;

fn diagnose(anomaly: Anomaly<'_>) -> Diagnosis {
    let Anomaly { entries, culprit, witness } = anomaly;
    let has_key = |entry: &Entry| entry.input.field("key") == culprit.input.field("key");
    let read = output(culprit).filter(|_| culprit.input.function() == "read").map(Output::value);
    if let Some(read) = read.filter(|read| !read.is_null()) {
        let has_failed = |entry: &Entry| {
            matches!(entry.output(), Some(Answer::Failed(_)))
                || output(entry).is_some_and(|output| output.value() == false)
        };
        let is_early = |entry: &Entry| entry.call < culprit.returned();
        let mut writes: Vec<_> = entries.iter().collect();
        let conditions: [(&Condition<'_>, _); 3] = [
            (
                &|it| is_early(it) && written(&it.input) == Some(read),
                "a value that was never written",
            ),
            (&has_key, "a value of another key"),
            (&|it| !has_failed(it), "the value of a failed write"),
        ];
        for (condition, anomaly) in conditions {
            writes.retain(|entry| condition(entry));
            if writes.is_empty() {
                return Diagnosis::Plain(anomaly);
            }
        }
    }
    let missed = witness.and_then(|witness| value_after(&witness.input, output(witness)?));
    anomaly.outdated(|entry, output| {
        has_key(entry) && missed.is_some() && value_after(&entry.input, output) == missed
    })
}
