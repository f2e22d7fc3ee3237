//! Registers with `read`, `write` and `cas`, which must be linearizable.
//!
//! Each write has a unique value, so a read shows which write it has seen. A `cas` (compare and
//! swap) expects `known`, the last value that its client has seen, which `learn` supplies. After
//! the faults, every changed key is read back, and one more write must succeed.

use std::collections::BTreeSet;

use protosim_cluster::history::{Entry, History, Operation, Output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use super::LINEARIZABLE;
use crate::model::reply;
use crate::model::specification::{Model, Turn};
use crate::shared::json;
use crate::shared::registers::{check, value_after};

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
                let text = json::text(value).unwrap_or_else(|| "null".to_owned());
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
        Property::of_history(LINEARIZABLE, "Each key behaves like a single register")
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
