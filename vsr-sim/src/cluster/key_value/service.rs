//! The key-value store as a replicated service.

use linearizability::{KeyValue as Model, KeyValueCall, KeyValueInput, KeyValueOutput, Symbols};

use protosim_engine::engine::Seed;
use serde_json::{Map, Value, json};

use super::bytes_model::BytesModel;
use super::script::KeyValueScript;
use super::{Answer, KeyValue, Operation, grammar};
use crate::cluster::format;
use crate::cluster::history::{Codec, KeptHistory, StreamedHistory};
use crate::cluster::service::{
    AnyService, Assignment, HistoryRecorder, Machine, Script, Service, StreamingChecker,
};

/// The default service.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyValueService;

impl Default for AnyService {
    fn default() -> Self {
        Self::new(KeyValueService)
    }
}

impl Service for KeyValueService {
    fn machine(&self) -> Machine {
        Box::new(KeyValue::new())
    }

    fn script(&self, assignment: &Assignment) -> Box<dyn Script> {
        Box::new(KeyValueScript::new(assignment))
    }

    fn is_read(&self, operation: &[u8]) -> bool {
        matches!(Operation::decode(operation), Ok(Operation::Get { .. }))
    }

    fn corruption(&self, seed: Seed) -> Option<Vec<u8>> {
        // One of these keys is in the snapshot, and one in a page.
        let key = *seed.stream("corruption").pick(&[b"\xff\x00", b"\xff\x01"]);
        let mut bytes = Vec::new();
        Operation::Put { key, value: b"corrupt" }.encode(&mut bytes);
        Some(bytes)
    }

    fn recorder(&self) -> Box<dyn HistoryRecorder> {
        Box::new(KeptHistory::of(KeyValueCodec::default()))
    }

    fn streaming_checker(&self) -> Option<Box<dyn StreamingChecker>> {
        Some(Box::new(StreamedHistory::of(BytesModel)))
    }

    fn parse_operation(&self, text: &str) -> Result<Vec<u8>, String> {
        grammar::parse(text)
    }

    fn format_operation(&self, operation: &[u8]) -> String {
        format::operation(operation)
    }

    fn format_operation_in_full(&self, operation: &[u8]) -> String {
        // The short text suffices if it parses to the same bytes, which is common because large
        // values repeat one letter.
        let text = self.format_operation(operation);
        let is_all = self.parse_operation(&text).is_ok_and(|read| read == operation);
        if is_all { text } else { format::operation_in_full(operation) }
    }

    fn format_result(&self, answer: &[u8]) -> String {
        format::answer(answer)
    }

    fn format_result_in_full(&self, answer: &[u8]) -> String {
        format::answer_in_full(answer)
    }

    /// The format of the `linearizability` tool.
    fn exported_fields(&self, operation: &[u8], answer: Option<&[u8]>) -> Map<String, Value> {
        let mut fields = Map::new();
        let mut field = |name: &str, value: Value| drop(fields.insert(name.to_owned(), value));
        let Ok(operation) = Operation::decode(operation) else { return fields };
        let is_expired = answer.is_some_and(|it| Answer::decode(it) == Ok(Answer::Expired));
        let (name, value) = match operation {
            _ if is_expired => ("delete", None),
            Operation::Get { .. } => ("get", None),
            Operation::Put { value, .. } | Operation::Lease { value, .. } => {
                ("put", Some(scalar(value)))
            }
            Operation::Append { suffix, .. } => ("append", Some(scalar(suffix))),
            Operation::Delete { .. } => ("delete", None),
            Operation::Swap { expected, new, .. } => {
                ("cas", Some(Value::from(vec![scalar(expected), scalar(new)])))
            }
        };
        field("f", name.into());
        field("key", scalar(operation.key()));
        if let Some(value) = value {
            field("value", value);
        }
        match answer.map(Answer::decode) {
            None | Some(Err(_)) => {}
            Some(Ok(Answer::Done | Answer::Expired | Answer::Value(None))) => {
                field("output", Value::Null);
            }
            Some(Ok(Answer::Value(Some(value)))) => field("output", scalar(value)),
            Some(Ok(Answer::Swapped)) => field("output", true.into()),
            Some(Ok(Answer::NotSwapped(was))) => {
                field("output", json!({ "ok": false, "was": was.map(scalar) }));
            }
            Some(Ok(Answer::Refused(why))) => field("output", format!("{why:?}").into()),
        }
        fields
    }
}

/// Bytes as a JSON string. Bytes that are not UTF-8 are written in hexadecimal after U+FFFD.
fn scalar(bytes: &[u8]) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => {
            let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
            std::iter::once("\u{fffd}".to_owned()).chain(digits).collect::<String>().into()
        }
    }
}

/// Converts operations and results for the linearizability checker, which numbers keys and values.
#[derive(Debug, Default)]
pub struct KeyValueCodec {
    symbols: Symbols,
}

impl Codec for KeyValueCodec {
    type Model = Model;

    fn input(&mut self, operation: &[u8]) -> Option<KeyValueInput> {
        let operation = Operation::decode(operation).ok()?;
        let key = self.symbols.intern(operation.key());
        let call = match operation {
            Operation::Get { .. } => KeyValueCall::Get,
            Operation::Put { value, .. } | Operation::Lease { value, .. } => {
                KeyValueCall::Put(self.symbols.intern(value))
            }
            Operation::Append { suffix, .. } => KeyValueCall::Append(self.symbols.intern(suffix)),
            Operation::Delete { .. } => KeyValueCall::Delete,
            Operation::Swap { expected, new, .. } => KeyValueCall::Cas {
                expected: Some(self.symbols.intern(expected)),
                new: self.symbols.intern(new),
            },
        };
        Some(KeyValueInput { key, call })
    }

    fn output(&mut self, _: &KeyValueInput, answer: &[u8]) -> Option<KeyValueOutput> {
        Some(match Answer::decode(answer).ok()? {
            Answer::Done | Answer::Expired => KeyValueOutput::Done,
            Answer::Value(None) => KeyValueOutput::Absent,
            Answer::Value(Some(value)) => KeyValueOutput::Value(self.symbols.intern(value)),
            Answer::Swapped => KeyValueOutput::Swapped,
            Answer::NotSwapped(was) => {
                KeyValueOutput::Was(was.map(|value| self.symbols.intern(value)))
            }
            Answer::Refused(_) => return None,
        })
    }

    fn revised(&self, input: &KeyValueInput, answer: &[u8]) -> Option<KeyValueInput> {
        let delete = KeyValueInput { key: input.key, call: KeyValueCall::Delete };
        (Answer::decode(answer) == Ok(Answer::Expired)).then_some(delete)
    }

    fn model(self) -> Model {
        Model::new(self.symbols)
    }
}
