//! Registers with `read`, `write` and `cas`, which must be linearizable.

use std::cell::RefCell;
use std::collections::BTreeSet;

use linearizability::{KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, Symbols};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use crate::history::{Anomaly, Answer, Diagnosis, Entry, History, Operation, Output, output};
use crate::oracle::{Oracle, Property};
use crate::workload::model::{Model, Turn};
use crate::workload::reply;

#[derive(Debug, Default)]
pub(super) struct Registers;

impl Model for Registers {
    fn examples(&self) -> &'static [&'static str] {
        &["read k0", "write k0 7", "cas k0 7 to 8"]
    }

    fn default_functions(&self) -> Vec<&'static str> {
        vec!["read", "write"]
    }

    fn draw(&self, turn: &mut Turn<'_>) -> Operation {
        let Turn { function, functions, key, known, unique, stream, .. } = turn;
        Operation::of(match *function {
            "read" => format!("read {key}"),
            // A blind one would hardly ever swap. Some remain, since a missing key is a case too.
            "cas" if known.is_some() || !functions.contains(&"write") || stream.below(4) == 0 => {
                format!("cas {key} {} to {unique}", known.unwrap_or(0))
            }
            _ => format!("write {key} {unique}"),
        })
    }

    fn output(&self, operation: &Operation, value: &Value) -> Result<Output, &'static str> {
        match operation.function() {
            "read" => {
                let text = reply::text(value).unwrap_or_else(|| "null".to_owned());
                Ok(Output::new(text, [("output", reply::stored(value))]))
            }
            "cas" => value.as_bool().map(Output::of).ok_or("`true` or `false`"),
            _ => Ok(Output::done()),
        }
    }

    fn final_reads(&self, entries: &[Entry]) -> Vec<Operation> {
        let changes = entries.iter().filter(|entry| entry.input.function() != "read");
        let keys = in_order(changes.filter_map(|entry| entry.input.key()));
        keys.iter().map(|key| Operation::of(format!("read {key}"))).collect()
    }

    fn final_change(&self, function: &str, value: i64) -> Option<Operation> {
        (function == "write").then(|| Operation::of(format!("write k0 {value}")))
    }

    fn learn(&self, operation: &Operation, output: &Output) -> Option<i64> {
        reply::number(value_after(operation, output)?)
    }
}

impl Oracle for Registers {
    fn properties(&self) -> Vec<Property> {
        Property::of_history("linearizable", "The answers are those of one register for each key")
    }

    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        check(history, steps)
    }
}

/// Each of these keys once, by its number. Without any, `k0`.
pub(super) fn in_order<'a>(keys: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let keys: BTreeSet<_> = keys.map(|key| (key.len(), key)).collect();
    if keys.is_empty() { vec!["k0"] } else { keys.into_iter().map(|(_, key)| key).collect() }
}

/// The value that an operation writes if it takes effect.
fn written(operation: &Operation) -> Option<&Value> {
    match operation.function() {
        "write" => Some(operation.value()),
        "cas" => operation.value().get(1),
        _ => None,
    }
}

/// The value of the register when an operation has succeeded, if its result says.
fn value_after<'a>(operation: &'a Operation, output: &'a Output) -> Option<&'a Value> {
    match operation.function() {
        "read" => Some(output.value()),
        _ => written(operation).filter(|_| output.value() != false),
    }
}

/// Judges a history of `read`, `write` and `cas` with at most `steps` steps for each key.
pub(crate) fn check(history: &History, steps: u64) -> Vec<HistoryVerdict> {
    let symbols = RefCell::new(Symbols::new());
    let symbol = |value: &Value| {
        symbols.borrow_mut().intern(reply::text(value).unwrap_or_default().as_bytes())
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
