//! The operations of clients and their answers. They are data, so a workload can bring its own.
//!
//! A client reports both as events, which form the history of a run. Each has a text for people,
//! and JSON fields for client programs, checkers and history files. An operation with an unknown
//! outcome has no `Answer`.

use std::fmt;
use std::sync::Arc;

use serde_json::{Map, Value};

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The operation's text in reports, such as `write k0 7`.
    pub text: String,
    /// The operation's text in scenarios, if that differs from `text`.
    pub source: Option<String>,
    /// The operation's fields for client programs and in history files: `f`, `key` and `value`, as
    /// in Jepsen.
    pub fields: Map<String, Value>,
    /// The server that the client should ask. `None` until one is chosen.
    pub server: Option<u8>,
}

impl Operation {
    /// An operation with this text and these fields. Fields that are null are left out.
    pub fn new<const N: usize>(text: String, fields: [(&str, Value); N]) -> Self {
        let fields = fields.into_iter().filter(|(_, value)| !value.is_null());
        let fields = fields.map(|(name, value)| (name.to_owned(), value)).collect();
        Self { text, source: None, fields, server: None }
    }

    /// The operation that `text` spells out. Its first word is the function, a word such as `k0` is
    /// the key, and the integers are the value: `cas k0 7 to 8` has the value `[7, 8]`.
    pub fn of(text: impl Into<String>) -> Self {
        let text = text.into();
        let words = || text.split_whitespace();
        let numbers: Vec<i64> = words().filter_map(|word| word.parse().ok()).collect();
        let value =
            if numbers.len() > 1 { numbers.into() } else { numbers.first().copied().into() };
        let key = words().find(|word| is_key(word));
        let fields = [("f", words().next().into()), ("key", key.into()), ("value", value)];
        Self::new(text, fields)
    }

    /// An administrative `command`, which the client passes on, or a `script` of its machine.
    pub fn admin(function: &str, text: &str) -> Self {
        Self::new(format!("{function} {text}"), [("f", function.into()), ("value", text.into())])
    }

    /// Whether the operation is administrative. No model knows it then.
    pub fn is_admin(&self) -> bool {
        matches!(self.function(), "command" | "script")
    }

    /// The field `f`.
    #[must_use]
    pub fn function(&self) -> &str {
        self.field("f").as_str().unwrap_or_default()
    }

    /// The field `key`, if it is a string.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        self.field("key").as_str()
    }

    /// The field `value`, or null.
    #[must_use]
    pub fn value(&self) -> &Value {
        self.field("value")
    }

    /// The field with this name, or null.
    #[must_use]
    pub fn field(&self, name: &str) -> &Value {
        self.fields.get(name).unwrap_or(&Value::Null)
    }

    /// The operation's fields in a history file, with those of its answer.
    pub fn line(&self, answer: Option<&Answer>) -> Map<String, Value> {
        let mut line = self.fields.clone();
        match answer {
            // Checkers of Jepsen's histories skip this process.
            _ if self.is_admin() => line.extend([("process".to_owned(), "nemesis".into())]),
            Some(Answer::Ok(output)) => line.extend(output.fields.clone()),
            Some(Answer::Failed(_)) => line.extend([("type".to_owned(), "fail".into())]),
            None => {}
        }
        line
    }
}

/// Whether a word names a register or a list, as `k0` does.
pub fn is_key(word: &str) -> bool {
    word.strip_prefix('k').is_some_and(|number| number.parse::<u8>().is_ok())
}

/// An outcome that a client is sure of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The operation took effect.
    Ok(Arc<Output>),
    /// The operation had no effect, for this reason.
    Failed(String),
}

impl Answer {
    /// The result, unless the operation has failed.
    #[must_use]
    pub fn output(&self) -> Option<&Output> {
        if let Self::Ok(output) = self { Some(output) } else { None }
    }
}

impl From<Output> for Answer {
    fn from(output: Output) -> Self {
        Self::Ok(Arc::new(output))
    }
}

/// The result of an operation that took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// The result's text in reports.
    pub text: String,
    /// What the result adds to the fields of its operation in a history file.
    pub fields: Map<String, Value>,
}

impl Output {
    /// A result with this text and these fields.
    pub fn new<const N: usize>(text: impl ToString, fields: [(&str, Value); N]) -> Self {
        let fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        Self { text: text.to_string(), fields }
    }

    /// A result that is shown as its JSON.
    pub fn of(value: impl Into<Value>) -> Self {
        let value = value.into();
        Self::new(value.to_string(), [("output", value)])
    }

    /// The result of an operation that returns nothing.
    #[must_use]
    pub fn done() -> Self {
        Self::new("ok", [])
    }

    /// The field `output`, or the completed `value` of a transaction, or null.
    #[must_use]
    pub fn value(&self) -> &Value {
        ["output", "value"].iter().find_map(|name| self.fields.get(*name)).unwrap_or(&Value::Null)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok(output) => formatter.write_str(&output.text),
            Self::Failed(error) if error.is_empty() => formatter.write_str("failed"),
            Self::Failed(error) => write!(formatter, "failed ({error})"),
        }
    }
}
