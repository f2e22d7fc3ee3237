//! The line of JSON with which a client program ends an operation.

use protosim_cluster::history::{Answer, Operation, Output};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::specification::Model;
use crate::shared::json::text;

/// Names that clients give to a result by mistake.
const WRONG_NAMES: [&str; 6] = ["val", "values", "result", "data", "output", "elements"];

/// Go capitalizes the names of untagged fields.
#[derive(Debug, Deserialize)]
pub(super) struct Reply {
    #[serde(alias = "Outcome")]
    outcome: String,
    /// `None` if the field is missing, rather than `null`.
    #[serde(default, alias = "Value", deserialize_with = "present")]
    value: Option<Value>,
    #[serde(default, alias = "Error")]
    error: Value,
    #[serde(default, alias = "Commands")]
    commands: Value,
    #[serde(flatten)]
    others: Map<String, Value>,
}

fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

impl Reply {
    /// What the client has sent, in the language of the system, and how many microseconds ago.
    pub(super) fn commands(&self) -> Vec<(u32, String)> {
        let untimed = || text(&self.commands).into_iter().map(|text| (0, text)).collect();
        Vec::deserialize(&self.commands).unwrap_or_else(|_| untimed())
    }

    /// The answer, or the reason why the outcome is unknown. The outer error says what a valid
    /// reply looks like.
    pub(super) fn read(
        &self,
        model: &dyn Model,
        operation: &Operation,
    ) -> Result<Result<Answer, String>, String> {
        let error = text(&self.error).unwrap_or_default();
        match &*self.outcome {
            "ok" if operation.is_admin() => Ok(Ok(Output::done().into())),
            "ok" => match model.output(operation, self.value(operation)?) {
                Ok(output) => Ok(Ok(output.into())),
                Err(expected) => Err(format!("the `value` of `{operation}` must be {expected}")),
            },
            "fail" => Ok(Ok(Answer::Failed(error))),
            "unknown" => Ok(Err(error)),
            _ => Err("`outcome` must be `ok`, `fail` or `unknown`".to_owned()),
        }
    }

    /// Many encoders omit an empty value. But if the result has a wrong name, an empty read would
    /// look like a loss of data.
    fn value(&self, operation: &Operation) -> Result<&Value, String> {
        let wrong = self.others.keys().find(|name| WRONG_NAMES.contains(&&*name.to_lowercase()));
        match (&self.value, wrong) {
            (None, Some(name)) if operation.function() == "read" => {
                Err(format!("the result of `{operation}` belongs in `value`, not in `{name}`"))
            }
            (value, _) => Ok(value.as_ref().unwrap_or(&Value::Null)),
        }
    }
}

/// An integer. Many stores return them as strings.
pub(super) fn number(value: &Value) -> Option<i64> {
    text(value)?.parse().ok()
}

/// A list of integers. Null is an empty one.
pub(super) fn numbers(value: &Value) -> Option<Vec<i64>> {
    if value.is_null() { Some(Vec::new()) } else { value.as_array()?.iter().map(number).collect() }
}

/// A stored value as an integer if it is one, so that it equals the value that was written.
pub(super) fn stored(value: &Value) -> Value {
    let integer = number(value).filter(|number| text(value) == Some(number.to_string()));
    integer.map_or_else(|| text(value).into(), Value::from)
}
