//! The state of a store as JSON trees, and the differences between two of them.
//!
//! A dump has one tree for each *owner*: each sequence of commands, and the state that all share.
//!
//! The verdict compares a tree with the expected one, and groups failures by the *pattern* of each
//! difference. A *mask* is a regular expression of the user for patterns that may differ.

use std::collections::BTreeMap;
use std::fmt;

use protosim_engine::engine::Time;
use regex::Regex;
use serde_json::{Value, json};

use super::templates::{Owner, SequenceId};

/// For each owner, an object with the results of the commands of the dump, by their names.
pub(crate) type Dump = BTreeMap<Owner, Value>;

/// The only key in the part of a dump whose command has failed.
const ERROR: &str = "error";

/// What has become of a command.
#[derive(Clone, Debug)]
pub(crate) struct Response {
    /// When the client has got the command.
    pub(crate) sent: Time,
    /// When the client has reported the outcome.
    pub(crate) at: Time,
    pub(crate) outcome: Reply,
}

#[derive(Clone, Debug)]
pub(crate) enum Reply {
    Ok(Value),
    /// The store has refused the command.
    Error(String),
    /// The command may still take effect.
    Unknown(String),
}

impl fmt::Display for Reply {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok(value) => value.fmt(formatter),
            Self::Error(error) => write!(formatter, "error: {error}"),
            Self::Unknown(reason) => write!(formatter, "unknown: {reason}"),
        }
    }
}

/// Cuts a text off after `max_chars` characters.
pub(crate) fn shortened(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The part of a dump for a command that has failed.
pub(crate) fn error(text: &str) -> Value {
    json!({ERROR: text})
}

/// Whether `tree` has an error for a part of which `other` has something else.
pub(crate) fn refuses(tree: &Value, other: &Value) -> bool {
    let mut parts = tree.as_object().into_iter().flatten();
    parts.any(|(name, part)| part.get(ERROR).is_some() && *part != other[name])
}

/// A path at which two trees differ.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Difference<'a> {
    pub(crate) path: String,
    /// The path with `*` for each step that is data. Masks match this one.
    pub(crate) pattern: String,
    /// What each tree has there.
    pub(crate) values: [Option<&'a Value>; 2],
}

impl Difference<'_> {
    /// The pattern for a signature. A missing element is named after its collection, which often
    /// vanishes along with its last element.
    pub(crate) fn place(&self) -> &str {
        if self.values.contains(&None) {
            self.pattern.trim_end_matches("/*")
        } else {
            &self.pattern
        }
    }

    /// How many values differ, including those inside of others.
    pub(crate) fn size(&self) -> usize {
        self.values.into_iter().flatten().map(size).max().unwrap_or(0)
    }
}

fn size(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(size).sum::<usize>(),
        Value::Object(fields) => 1 + fields.values().map(size).sum::<usize>(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 1,
    }
}

/// Compares the trees of one owner.
#[derive(Debug)]
pub(crate) struct Differ<'a> {
    pub(crate) masks: &'a [Regex],
    /// The commands of the owner. A key that is one of their words is data.
    pub(crate) commands: &'a [&'a str],
}

impl Differ<'_> {
    /// The differences that no mask covers.
    pub(crate) fn differences<'a>(&self, trees: [&'a Value; 2]) -> Vec<Difference<'a>> {
        let mut found = Vec::new();
        let root =
            Difference { path: String::new(), pattern: String::new(), values: trees.map(Some) };
        if trees[0] != trees[1] {
            self.descend(root, false, &mut found);
        }
        found
    }

    /// Collects the differences at or below `here`. An array in an array is a row: its indices name
    /// columns, so patterns keep them.
    fn descend<'a>(&self, here: Difference<'a>, is_row: bool, found: &mut Vec<Difference<'a>>) {
        if self.masks.iter().any(|mask| mask.is_match(&here.pattern)) {
            return;
        }
        let below = |step: &str, is_data: bool, values| {
            let join = |path: &str, step| format!("{path}/{step}").trim_start_matches('/').into();
            let pattern = join(&here.pattern, if is_data { "*" } else { step });
            Difference { path: join(&here.path, step), pattern, values }
        };
        match here.values {
            [Some(Value::Object(one)), Some(Value::Object(other))] => {
                let keys = one.keys().chain(other.keys().filter(|key| !one.contains_key(*key)));
                for key in keys.filter(|key| one.get(*key) != other.get(*key)) {
                    // The keys of the root are the user's names for the parts of a dump.
                    let is_data = !here.path.is_empty() && self.is_data(key);
                    self.descend(below(key, is_data, [one.get(key), other.get(key)]), false, found);
                }
            }
            [Some(Value::Array(one)), Some(Value::Array(other))] if one.len() == other.len() => {
                for (index, (one, other)) in
                    one.iter().zip(other).enumerate().filter(|(_, (a, b))| a != b)
                {
                    let values = [Some(one), Some(other)];
                    self.descend(below(&index.to_string(), !is_row, values), true, found);
                }
            }
            _ => found.push(here),
        }
    }

    /// Whether a key varies with the seed, unlike the name of a field.
    fn is_data(&self, key: &str) -> bool {
        SequenceId::of(key).is_some()
            || key.starts_with(|first: char| first.is_ascii_digit())
            || self.commands.iter().any(|command| command.split(' ').any(|word| word == key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_keep_the_structure_and_drop_the_data() {
        let tree = |field, cell, idle, list: &[u8]| {
            json!({"keys": {"seq001:K": {"a": field, "rows": [[1, cell]], "idle": {"ms": idle}}},
                   "a": list})
        };
        let one = tree(1, 2, 3, &[1]);
        let other = tree(4, 5, 6, &[1, 2]);
        let masks = [Regex::new("idle$").unwrap()];
        let differ = Differ { masks: &masks, commands: &["HSET seq001:K a 1"] };
        let found = differ.differences([&one, &other]);
        let paths: Vec<_> =
            found.iter().map(|difference| (&*difference.path, &*difference.pattern)).collect();
        assert_eq!(
            paths,
            [
                ("a", "a"),
                ("keys/seq001:K/a", "keys/*/*"),
                ("keys/seq001:K/rows/0/1", "keys/*/rows/*/1")
            ]
        );
        assert_eq!(differ.differences([&one, &tree(1, 2, 9, &[1])]), []);
    }
}
