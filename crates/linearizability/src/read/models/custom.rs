//! Reads the operations of any model through serde.

use super::prepare::settle_outputs;
use crate::read::calls::call::{Calls, NEVER};
use crate::read::error::{ReadError, ReadErrorKind, shorten};
use crate::read::options::Assumption;
use crate::read::questions::Reading;
use crate::read::records::record::Outcome;
use crate::read::values::spelling::{Spelling, are_equal, show, spell};
use crate::read::values::tape::{Node, Tape, Type, Value};
use crate::{Completion, History, Operation};
use serde::de::DeserializeOwned;
use serde_json::{Map, Number, Value as Json};

pub(crate) fn convert<I, O>(tape: &Tape, mut file: Calls) -> Result<History<I, O>, ReadError>
where
    I: DeserializeOwned,
    O: DeserializeOwned,
{
    // A model of the caller has only one reading.
    settle_outputs(
        tape,
        &mut file.calls,
        &[Assumption::ResultBesideValue],
        &mut Reading::default(),
    );
    for call in &mut file.calls {
        if call.outcome == Outcome::Unknown {
            call.returned = NEVER;
        }
    }
    file.separate();
    let mut operations = Vec::with_capacity(file.calls.len());
    for call in &file.calls {
        let fail = |error: serde_json::Error| {
            let remedy = "The model needs another input or output.";
            ReadErrorKind::invalid(shorten(&error.to_string()), remedy).at(call.line)
        };
        let mut fields = Map::new();
        if let Some(function) = call.function {
            fields.insert("f".to_owned(), tape.text(function).into_owned().into());
        }
        for (name, node) in [("key", call.key), ("value", call.input)] {
            let value = node.map(|node| json(tape, node)).filter(|value| !value.is_null());
            fields.extend(value.map(|value| (name.to_owned(), value)));
        }
        let output = match call.outcome {
            Outcome::Failed => continue,
            Outcome::Unknown => None,
            Outcome::Open(index) => {
                let name = shorten(&file.open_fields[index as usize].name);
                let problem = format!("`{name}` does not say whether the operation took effect");
                let remedy = "Give its meaning in the option `outcomes`.";
                return Err(ReadErrorKind::invalid(problem, remedy).at(call.end_line));
            }
            Outcome::Ok => {
                let repeats = file.has_events && are_equal(tape, call.input, call.output);
                let output = call.output.filter(|_| !repeats);
                let output = output.map_or(Json::Null, |output| json(tape, output));
                Some(serde_json::from_value(output).map_err(fail)?)
            }
        };
        let input = serde_json::from_value(Json::Object(fields)).map_err(fail)?;
        let completion = output.map(|output| Completion { at: call.returned, output });
        let (id, process, call) = (call.line, call.process, call.call);
        operations.push(Operation { id, process, call, input, completion });
    }
    History::from_operations(operations).map_err(ReadError::of_history)
}

/// A value as JSON. A set is a sorted list, and a number that would be rounded is a string.
fn json(tape: &Tape, node: Node) -> Json {
    match tape.value(node) {
        Value::Nil | Value::Missing => Json::Null,
        Value::Bool(value) => value.into(),
        Value::Scalar(scalar) => {
            let text = tape.text(scalar);
            let is_number = tape.atom(node).is_some_and(|atom| atom.type_of() == Type::Number);
            let number =
                text.parse::<Number>().ok().filter(|it| is_number && it.to_string() == text);
            number.map_or_else(|| text.into(), Json::Number)
        }
        Value::List(parts) => tape.parts(parts).map(|part| json(tape, part)).collect(),
        Value::Set(parts) => {
            let mut parts: Vec<Node> = tape.parts(parts).collect();
            parts.sort_by_cached_key(|part| spell(tape, *part, Spelling::Exact));
            parts.into_iter().map(|part| json(tape, part)).collect()
        }
        Value::Map(parts) => {
            let field = |(name, value)| (show(tape, name), json(tape, value));
            Json::Object(tape.pairs(parts).map(field).collect())
        }
    }
}
