//! Transactions that read lists and append to them, as in Elle.
//!
//! In JSON, a transaction is a list of accesses: `["append", KEY, VALUE]` or `["r", KEY, LIST]`.
//!
//! Each appended value is unique, so a read reveals the order of all earlier appends. From that,
//! the checker derives the dependencies between transactions, and looks for those that the
//! isolation level forbids. After the faults, one transaction reads every list that was appended
//! to.

use std::sync::Arc;

use linearizability::transactions::{Access, Level, Names};
use protosim_cluster::history::{Answer, Entry, History, Operation, Output, is_key};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::engine::Time;
use protosim_engine::format;
use protosim_engine::model::HistoryVerdict;
use protosim_harness::testing::transactions::{self, Accesses};
use serde_json::{Value, json};

use super::register::in_order;
use crate::model::reply;
use crate::model::specification::{Model, Turn};

/// Most anomalies need two accesses in each transaction, and long ones mostly abort.
const LENGTHS: [i64; 8] = [1, 1, 2, 2, 2, 2, 3, 4];

#[derive(Debug)]
pub(super) struct ListAppend(Level);

impl Default for ListAppend {
    fn default() -> Self {
        Self(Level::Serializable)
    }
}

/// Each access appends a value to a list, or reads it.
fn transaction<K: AsRef<str>>(accesses: impl IntoIterator<Item = (K, Option<i64>)>) -> Operation {
    let access = |(key, value): (K, Option<i64>)| match (key.as_ref(), value) {
        (key, Some(value)) => (format!("append {key} {value}"), json!(["append", key, value])),
        (key, None) => (format!("read {key}"), json!(["r", key, null])),
    };
    let (texts, values): (Vec<_>, Vec<_>) = accesses.into_iter().map(access).unzip();
    Operation::new(texts.join(", "), [("f", "txn".into()), ("value", values.into())])
}

fn accesses_in(transaction: &Value) -> &[Value] {
    transaction.as_array().map_or(&[], Vec::as_slice)
}

impl Model for ListAppend {
    fn examples(&self) -> &'static [&'static str] {
        &["read k0, append k1 7"]
    }

    fn functions(&self) -> Vec<&'static str> {
        vec!["txn"]
    }

    fn guarantee(&self) -> String {
        format!("history {}", self.0)
    }

    fn with_isolation(&self, level: Level) -> Option<Arc<dyn Model>> {
        Some(Arc::new(Self(level)))
    }

    fn draw(&self, turn: &mut Turn<'_>) -> Operation {
        let values = turn.unique..turn.unique + *turn.stream.pick(&LENGTHS);
        transaction(
            values.map(|value| (turn.next_key(), turn.stream.chance_ppm(500_000).then_some(value))),
        )
    }

    fn parse(&self, text: &str) -> Option<Operation> {
        let access = |text| match str::split_whitespace(text).collect::<Vec<_>>()[..] {
            ["read", key] if is_key(key) => Some((key, None)),
            ["append", key, value] if is_key(key) => Some((key, Some(value.parse().ok()?))),
            _ => None,
        };
        text.split(',').map(access).collect::<Option<Vec<_>>>().map(transaction)
    }

    fn output(&self, operation: &Operation, value: &Value) -> Result<Output, &'static str> {
        const EXPECTED: &str = "the transaction, with a list in each read";
        let mut done = accesses_in(operation.value()).to_vec();
        let mut lists = Vec::new();
        let replied = value.as_array().filter(|list| list.len() == done.len()).ok_or(EXPECTED)?;
        for (access, replied) in done.iter_mut().zip(replied).filter(|(access, _)| access[0] == "r")
        {
            let list = replied.get(2).and_then(reply::numbers).ok_or(EXPECTED)?;
            access[2] = json!(list);
            lists.push(list);
        }
        Ok(Output::new(format!("{lists:?}"), [("value", done.into())]))
    }

    fn final_reads(&self, entries: &[Entry]) -> Vec<Operation> {
        let accesses = entries.iter().flat_map(|entry| accesses_in(entry.input.value()));
        let appends = accesses.filter(|access| access[0] == "append");
        let keys = in_order(appends.filter_map(|append| append[1].as_str()));
        vec![transaction(keys.into_iter().map(|key| (key, None)))]
    }

    fn final_change(&self, _: &str, value: i64) -> Option<Operation> {
        Some(transaction([("k0", Some(value))]))
    }
}

impl Oracle for ListAppend {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(self.0.name(), "Transactions have this isolation level")
    }

    fn judge(&self, history: &History, _: u64) -> Vec<HistoryVerdict> {
        vec![transactions::judge(&history.entries, self.0, self, accesses)]
    }
}

impl Names for ListAppend {
    fn key(&self, key: u64) -> String {
        format!("k{key}")
    }

    fn time(&self, time: i64) -> Option<String> {
        Some(format::time(Time::from_ns(time.unsigned_abs())))
    }
}

/// Converts a transaction for the checker. An error holds the accesses of one that has aborted.
fn accesses(operation: &Operation, answer: Option<&Answer>) -> Accesses {
    let done = answer.and_then(Answer::output).map_or_else(|| operation.value(), Output::value);
    let element = |value: &Value| value.as_i64().map(i64::cast_unsigned);
    let access = |access: &Value| {
        let key = access[1].as_str()?[1..].parse().ok()?;
        Some(match access[2].as_array() {
            Some(list) => (key, Access::List(list.iter().filter_map(element).collect())),
            None => (key, Access::Append(element(&access[2])?)),
        })
    };
    let accesses = accesses_in(done).iter().filter_map(access).collect();
    if let Some(Answer::Failed(_)) = answer { Err(accesses) } else { Ok(accesses) }
}
