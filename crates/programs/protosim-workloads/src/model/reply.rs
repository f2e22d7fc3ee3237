//! The line of JSON with which a client program ends an operation.
//!
//! An example is `{"outcome": "ok", "value": 7}`. `fail` promises that the operation had no effect,
//! and `unknown` promises nothing. Each line of the program's standard output is tried here. Users
//! write clients in any language, so the parser is lenient where that cannot hide a bug.

use protosim_cluster::history::{Answer, Operation, Output};
use serde::Deserialize as _;
use serde_json::Value;

use super::specification::Model;
use crate::shared::json::{take_field, text};

/// Names that clients give to a result by mistake.
const WRONG_NAMES: [&str; 6] = ["val", "values", "result", "data", "output", "elements"];

#[derive(Debug)]
pub(super) struct Reply {
    outcome: String,
    /// `None` if the field is missing, rather than `null`.
    value: Option<Value>,
    error: Value,
    commands: Value,
    /// A field that probably should be `value`.
    wrong_name: Option<String>,
}

impl Reply {
    /// `None` if the line is ordinary output.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let mut object: Value = line.parse().ok()?;
        let is_wrong =
            |name: &&String| WRONG_NAMES.iter().any(|wrong| name.eq_ignore_ascii_case(wrong));
        Some(Self {
            outcome: take_field(&mut object, "outcome", "Outcome")?.as_str()?.to_owned(),
            value: take_field(&mut object, "value", "Value"),
            error: take_field(&mut object, "error", "Error").unwrap_or_default(),
            commands: take_field(&mut object, "commands", "Commands").unwrap_or_default(),
            wrong_name: object.as_object()?.keys().find(is_wrong).cloned(),
        })
    }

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
        match (&self.value, &self.wrong_name) {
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::models::named;

    /// The value that a line gives a counter's `read`, or the reason why the line is invalid.
    fn value_of_read(line: &str) -> Result<Value, String> {
        let model = named("counter").unwrap();
        let answer = Reply::parse(line).unwrap().read(&*model, &model.parse("read").unwrap())?;
        Ok(answer.unwrap().output().unwrap().value().clone())
    }

    #[test]
    fn fields_may_be_capitalized() {
        assert_eq!(value_of_read(r#"{"outcome": "ok", "value": 7}"#), Ok(json!(7)));
        assert_eq!(value_of_read(r#"{"Outcome": "ok", "Value": 7}"#), Ok(json!(7)));
    }

    #[test]
    fn result_under_a_wrong_name_is_refused() {
        assert_eq!(
            value_of_read(r#"{"outcome": "ok", "val": 7}"#).unwrap_err(),
            "the result of `read` belongs in `value`, not in `val`"
        );
    }
}
