//! A store with revisions and watches. Each revision has one change, later changes have higher
//! ones, and a watch gets all of them from its start on, in order.
//!
//! This is the model of etcd. A write answers with its revision, and `watch last 3` asks for the
//! recent changes. The history goes to the checker for logs, with revisions as offsets, whose
//! findings are then reworded.

use linearizability::read::ModelName;
use protosim_cluster::history::{Breach, History, Operation, Output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::model::HistoryVerdict;
use serde_json::{Value, json};

use crate::model::reply::{number, stored};
use crate::model::specification::{Model, Turn};
use crate::shared::json::text;

/// Violated when a revision repeats or decreases, or a watch skips or reorders a change.
const ORDERED_CHANGES: &str = "ordered-changes";

#[derive(Debug, Default)]
pub(super) struct Watch;

impl Model for Watch {
    fn examples(&self) -> &'static [&'static str] {
        &["write k0 7", "delete k0", "watch last 3"]
    }

    fn guarantee(&self) -> String {
        "changes in order".to_owned()
    }

    fn draw(&self, turn: &mut Turn<'_>) -> Operation {
        Operation::of(match turn.function {
            "write" => format!("write {} {}", turn.key, turn.unique),
            "delete" => format!("delete {}", turn.key),
            _ => format!("watch last {}", turn.stream.magnitude(1, 15)),
        })
    }

    fn output(&self, operation: &Operation, value: &Value) -> Result<Output, &'static str> {
        match operation.function() {
            "watch" => changes(value).ok_or("an object with `from` and `events`"),
            "delete" if value.is_null() => Ok(Output::new("absent", [("output", false.into())])),
            _ => {
                let revision = number(value).ok_or("its revision")?;
                Ok(Output::new(format!("revision {revision}"), [("revision", revision.into())]))
            }
        }
    }

    fn final_change(&self, function: &str, value: i64) -> Option<Operation> {
        (function == "write").then(|| Operation::of(format!("write k0 {value}")))
    }
}

/// The first revision of a watch, and the revision, the key and the value of each event.
fn changes(value: &Value) -> Option<Output> {
    let event = |event: &Value| {
        let revision = number(&event[0])?;
        let key = text(&event[1])?;
        let value = text(&event[2]).unwrap_or_else(|| "null".to_owned());
        Some((format!("{revision}: {key} = {value}"), json!([revision, key, stored(&event[2])])))
    };
    let events = value["events"].as_array()?.iter().map(event);
    let (texts, events): (Vec<_>, Vec<_>) = events.collect::<Option<_>>()?;
    let from = number(&value["from"])?;
    let text = format!("[{}] from revision {from}", texts.join(", "));
    Some(Output::new(text, [("value", from.into()), ("output", events.into())]))
}

impl Oracle for Watch {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(ORDERED_CHANGES, "Watchers see every change, in order")
    }

    fn judge(&self, history: &History, _: u64) -> Vec<HistoryVerdict> {
        // Only a log that has a watcher is checked.
        let watcher = r#"{"process": "none", "f": "watch", "call": 0, "return": 1, "output": []}"#;
        let word = |breach: Breach| {
            let name = if breach.name == "skipped" { "a watch" } else { "revisions" };
            let reason = breach.reason.replace("offset", "revision");
            Some(Breach { guarantee: ORDERED_CHANGES, name, reason, ..breach })
        };
        history.check_guarantee(ModelName::Watches, |_, line| vec![line], watcher, word)
    }
}
