//! Names and values in files.

use crate::symbols::printable;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// The name of a key or a value in a file. Different values have different names. Copies share the
/// text. Integers are sorted by size and come first.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Text {
    /// The integer that the text spells. With it, sorting a large set rarely reads a text.
    number: Option<i64>,
    text: Arc<str>,
}

impl Text {
    /// Whether this is the empty text.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self { number: text.parse().ok(), text: text.into() }
    }
}

impl Ord for Text {
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.text, &other.text) {
            return Ordering::Equal;
        }
        match (self.number, other.number) {
            (Some(one), Some(two)) => one.cmp(&two).then_with(|| self.text.cmp(&other.text)),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => self.text.cmp(&other.text),
        }
    }
}

impl PartialOrd for Text {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&printable(&self.text))
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(text) => Ok(Self::from(&*text)),
            Value::Number(number) if !number.is_f64() => Ok(Self::from(&*number.to_string())),
            Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::Array(_)
            | Value::Object(_) => Err(D::Error::custom("expected a string or an integer")),
        }
    }
}
