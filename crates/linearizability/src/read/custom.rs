//! Reads the operations of any model.

use super::calls::{Calls, End};
use super::source::load;
use super::tape::{Node, Tape, Value};
use super::{ReadError, ReadErrorKind, ReadOptions, read_bytes, shorten};
use crate::{Completion, History, Operation};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Json};
use std::io::Read;

/// Reads operations or events of a model of your own.
///
/// The function and the value of a call are the input: `{"f": "enqueue", "value": 7}`. For an enum,
/// serde reads them with `#[serde(tag = "f", content = "value", rename_all = "lowercase")]`. A
/// `key` is a field of the input, too. The output is that of the operation, or the value of the
/// return if it does not repeat the call. A missing output is null.
///
/// # Errors
///
/// The first invalid line.
pub fn read_as<I, O>(reader: impl Read, options: &ReadOptions) -> Result<History<I, O>, ReadError>
where
    I: DeserializeOwned,
    O: DeserializeOwned,
{
    let (tape, calls, _) = load(&[&read_bytes(reader, options)?], options, &|| false)?;
    convert(&tape, &calls)
}

fn convert<I, O>(tape: &Tape, calls: &Calls) -> Result<History<I, O>, ReadError>
where
    I: DeserializeOwned,
    O: DeserializeOwned,
{
    let mut operations = Vec::with_capacity(calls.calls.len());
    for call in &calls.calls {
        let fail = |error: serde_json::Error| {
            let problem = shorten(&error.to_string());
            let kind = ReadErrorKind::invalid(problem, "The model needs another input or output.");
            ReadError { line: call.line, kind }
        };
        let mut fields = Map::new();
        if let Some(function) = call.function {
            fields.insert("f".to_owned(), tape.text(function).into_owned().into());
        }
        for (name, node) in [("key", call.key), ("value", call.input)] {
            let value = node.map(|node| json(tape, node)).filter(|value| !value.is_null());
            fields.extend(value.map(|value| (name.to_owned(), value)));
        }
        let output = match call.end {
            End::Failed => continue,
            End::Unknown => None,
            End::Ok(output) => {
                let value = |node: Option<Node>| node.map(|node| json(tape, node));
                let repeats = calls.has_events && value(output) == value(call.input);
                let output = output.filter(|_| !repeats);
                let output = output.map_or(Json::Null, |output| json(tape, output));
                Some(serde_json::from_value(output).map_err(fail)?)
            }
        };
        let input = serde_json::from_value(Json::Object(fields)).map_err(fail)?;
        let completion = output.map(|output| Completion { at: call.returned, output });
        let (id, process, call) = (call.line, call.process, call.call);
        operations.push(Operation { id, process, call, input, completion });
    }
    History::from_operations(operations).map_err(|error| {
        let line = error.operation().unwrap_or(0);
        ReadError { line, kind: ReadErrorKind::History(error) }
    })
}

/// A value as JSON. Integers that fit and have no quotes are numbers.
fn json(tape: &Tape, node: Node) -> Json {
    match tape.value(node) {
        Value::Nil | Value::Missing => Json::Null,
        Value::Bool(value) => value.into(),
        Value::Scalar(scalar) if tape.is_string(node) => tape.text(scalar).into(),
        Value::Scalar(scalar) => {
            let text = tape.text(scalar);
            text.parse::<i64>().map_or_else(|_| text.as_ref().into(), Json::from)
        }
        Value::List(parts) | Value::Set(parts) => {
            tape.parts(parts).map(|part| json(tape, part)).collect()
        }
        Value::Map(parts) => {
            let parts: Vec<Node> = tape.parts(parts).collect();
            let pairs = parts.chunks_exact(2);
            Json::Object(pairs.map(|it| (tape.show(it[0]), json(tape, it[1]))).collect())
        }
    }
}
