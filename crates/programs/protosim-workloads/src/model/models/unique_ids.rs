//! A source of IDs with `generate`. No two requests may get the same one.
//!
//! IDs are compared as text, and need not increase. So the check is a search for duplicates in the
//! history, and not for an order. After the faults, one more request must succeed.

use linearizability::read::ModelName;
use protosim_cluster::history::{History, Operation, Output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use crate::model::specification::{Model, Turn};
use crate::shared::json;

/// Violated when two requests get the same ID.
const UNIQUE: &str = "unique";

#[derive(Debug, Default)]
pub(super) struct UniqueIds;

impl Model for UniqueIds {
    fn examples(&self) -> &'static [&'static str] {
        &["generate"]
    }

    fn guarantee(&self) -> String {
        "all IDs unique".to_owned()
    }

    fn draw(&self, _: &mut Turn<'_>) -> Operation {
        Operation::of("generate")
    }

    fn output(&self, _: &Operation, value: &Value) -> Result<Output, &'static str> {
        let id = json::text(value).ok_or("an ID")?;
        Ok(Output::new(&id, [("output", id.as_str().into())]))
    }

    fn final_change(&self, _: &str, _: i64) -> Option<Operation> {
        Some(Operation::of("generate"))
    }
}

impl Oracle for UniqueIds {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(UNIQUE, "No ID is issued twice")
    }

    fn judge(&self, history: &History, _: u64) -> Vec<HistoryVerdict> {
        history.check_guarantee(ModelName::UniqueIds, |_, line| vec![line], "", Some)
    }
}
