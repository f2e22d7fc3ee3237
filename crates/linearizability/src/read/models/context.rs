//! What the reader of each model works with.

use super::names::Names;
use crate::read::calls::call::{Call, Calls};
use crate::read::error::ReadErrorKind;
use crate::read::options::{Assumption, Nil, ReadOptions};
use crate::read::questions::{Reading, Topic};
use crate::read::records::functions::Verb;
use crate::read::values::spelling::{are_equal, short};
use crate::read::values::tape::{Node, Tape, Type, Value};
use crate::workloads::Text;

/// The number of keys that a note names.
const KEYS_NAMED: usize = 5;

pub(crate) struct Context<'a> {
    pub(crate) tape: &'a Tape,
    pub(crate) file: &'a Calls,
    pub(crate) options: &'a ReadOptions,
    /// The first value that the caller states.
    pub(crate) initial: Option<Node>,
    pub(crate) reading: &'a mut Reading,
    pub(crate) names: Names<'a>,
    /// What was assumed, in sentences.
    pub(crate) notes: Vec<String>,
    /// The first string that was read as a number.
    pub(crate) quoted_number: Option<Node>,
    /// The number of reads that are left out, because the caller says that nil is no result.
    pub(crate) ignored_reads: usize,
}

impl Context<'_> {
    pub(crate) fn note(&mut self, note: &str) {
        self.notes.push(note.to_owned());
    }

    /// The value that a call or a return must have.
    pub(crate) fn value(&mut self, node: Option<Node>) -> Result<Text, ReadErrorKind> {
        Ok(self.names.value_text(node.ok_or_else(missing_value)?))
    }

    /// An element of a queue or a stack, where nil stands for no element.
    pub(crate) fn element(&mut self, node: Option<Node>) -> Result<Text, ReadErrorKind> {
        if node.is_some() && self.tape.is_nil(node) {
            let problem = "the element is nil, which a read can't tell from no element";
            return Err(ReadErrorKind::invalid(problem, "Record another value, such as [nil]."));
        }
        self.value(node)
    }

    pub(crate) fn number(&mut self, node: Option<Node>) -> Result<i64, ReadErrorKind> {
        let node = self.tape.present(node).ok_or_else(missing_value)?;
        if self.tape.atom(node).is_some_and(|atom| atom.type_of() == Type::String) {
            self.quoted_number.get_or_insert(node);
        }
        let problem = || {
            let problem = format!("{} is no integer", short(self.tape, node));
            ReadErrorKind::invalid(problem, "Counters and accounts have 64-bit integers.")
        };
        self.tape.scalar(Some(node)).and_then(|text| self.tape.integer(text)).ok_or_else(problem)
    }

    /// The parts of a list or a set. Nil has none.
    pub(crate) fn elements(&mut self, node: Option<Node>) -> Result<Vec<Text>, ReadErrorKind> {
        let tape = self.tape;
        let Some(node) = node else { return Ok(Vec::new()) };
        match tape.value(node) {
            Value::List(parts) | Value::Set(parts) => {
                Ok(tape.parts(parts).map(|node| self.names.value_text(node)).collect())
            }
            Value::Nil | Value::Missing => Ok(Vec::new()),
            Value::Bool(_) | Value::Scalar(_) | Value::Map(_) => {
                let problem = format!("{} is no list", short(tape, node));
                Err(ReadErrorKind::invalid(problem, "The result is a list or a set."))
            }
        }
    }

    /// What an operation returned, unless its return event only repeats the call.
    pub(crate) fn news(&self, call: &Call) -> Option<Node> {
        let is_echo = self.file.has_events && are_equal(self.tape, call.input, call.output);
        self.tape.present(call.output).filter(|_| !is_echo)
    }

    /// Whether the nil that a read returned stands for a missing value. In Jepsen's histories, it
    /// may also mean that the client does not know the value.
    pub(crate) fn is_nil_absent(&mut self, read: &Call) -> bool {
        let subject = || format!("what the read of nil in line {} means", read.line);
        match self.options.nil {
            Nil::Absent => true,
            Nil::Unknown => {
                self.ignored_reads += 1;
                false
            }
            Nil::Open => {
                self.reading.is_strict(Topic::Nil, subject, ["--nil unknown", "--nil absent"])
            }
        }
    }

    /// What a read returned. `None` if it did not return, or if its nil says nothing.
    pub(crate) fn seen(&mut self, read: &Call) -> Option<Option<Node>> {
        let output = read.result()?;
        let is_open = self.file.has_events && self.tape.is_nil(output);
        (!is_open || self.is_nil_absent(read)).then_some(output)
    }

    /// The version that the store reported for an operation that succeeded.
    pub(crate) fn revision(&self, call: &Call) -> Result<Option<i64>, ReadErrorKind> {
        let parse = |version: Node| {
            self.tape.scalar(Some(version)).and_then(|it| self.tape.integer(it)).ok_or_else(|| {
                let problem = format!("the version {} is no integer", short(self.tape, version));
                let remedy = "If it is not the order of commits, use --assume unordered-versions.";
                ReadErrorKind::invalid(problem, remedy)
            })
        };
        self.tape.present(call.revision).filter(|_| call.is_ok()).map(parse).transpose()
    }

    /// The version of a write, if versions show the order of writes. The format of operations
    /// defines that they do. In Jepsen's format, `version` is a field like any other.
    pub(crate) fn place_of_write(&mut self, call: &Call) -> Result<Option<i64>, ReadErrorKind> {
        let assumed = &self.options.assumptions;
        if self.tape.is_nil(call.revision) || assumed.contains(&Assumption::UnorderedVersions) {
            return Ok(None);
        }
        let subject = || format!("whether the version in line {} orders writes", call.end_line);
        let answers = ["--assume unordered-versions", "--assume ordered-versions"];
        let is_ordered = !self.file.has_events
            || assumed.contains(&Assumption::OrderedVersions)
            || self.reading.is_strict(Topic::Versions, subject, answers);
        if is_ordered { self.revision(call) } else { Ok(None) }
    }
}

pub(crate) fn missing_value() -> ReadErrorKind {
    ReadErrorKind::invalid("missing field `value`", "Add the value of the operation.")
}

pub(crate) fn missing_output() -> ReadErrorKind {
    let remedy = "Add the value that was read. If there was none, it is null.";
    ReadErrorKind::invalid("missing field `output`", remedy)
}

/// The error for a function that the model lacks. `known` says which ones it has.
pub(crate) fn foreign(verb: Verb, known: &str) -> ReadErrorKind {
    let remedy = format!("Here, {known}. Use --model to select another model.");
    let name = format!("{verb:?}").to_lowercase();
    ReadErrorKind::invalid(format!("`{name}` does not belong to the model"), remedy)
}

/// The note about the values that keys had before the history, each of which is given as `key =
/// value`. `None` if there are none.
pub fn first_values_note(found: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let more = match found.len() {
        0 => return None,
        1..=KEYS_NAMED => String::new(),
        count => format!(" and {} more", count - KEYS_NAMED),
    };
    let shown = found.take(KEYS_NAMED).collect::<Vec<_>>().join(", ");
    Some(format!("the first reads show what was there before: {shown}{more}"))
}
