//! Reads one operation of a register or a key-value store.

use super::calls::{Call, End};
use super::events::scalar;
use super::outcome::is_not_found;
use super::tape::{Node, Scalar, Tape, Value};
use super::verb::Verb;
use super::{Nil, ReadErrorKind};
use crate::hash::Map;
use crate::{KeyValueCall, KeyValueInput, KeyValueOutput, Symbol, Symbols};

/// A write that had no effect, as the file says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedWrite {
    /// The line of the return.
    pub line: u64,
    /// The operation.
    pub input: KeyValueInput,
    /// The error in the file.
    pub error: Option<String>,
    /// The time of the call.
    pub call: i64,
}

/// Converts the values of a file.
#[expect(clippy::struct_excessive_bools, reason = "these are properties of the file")]
pub(super) struct Reader<'a> {
    pub(super) tape: &'a Tape,
    pub(super) has_events: bool,
    pub(super) has_keys: bool,
    pub(super) nil: Nil,
    /// Appends start from nothing, so that a missing value and an empty one are equal.
    pub(super) empty_is_absent: bool,
    pub(super) symbols: Symbols,
    pub(super) known: Map<Scalar, Symbol>,
    pub(super) failed: Vec<FailedWrite>,
    pub(super) nil_reads: usize,
    pub(super) has_empty: bool,
}

/// An operation with its output, if it has one. `None` if it says nothing.
pub(super) type Read = Result<Option<(KeyValueInput, Option<KeyValueOutput>)>, ReadErrorKind>;

impl Reader<'_> {
    /// The symbol of a text.
    pub(super) fn intern(&mut self, text: &str) -> Symbol {
        self.symbols.intern(text.as_bytes())
    }

    /// The symbol of any value.
    pub(super) fn symbol(&mut self, node: Node) -> Symbol {
        let Some(scalar) = scalar(self.tape, Some(node)) else {
            return self.intern(&self.tape.show(node));
        };
        if let Some(&symbol) = self.known.get(&scalar) {
            return symbol;
        }
        let symbol = self.symbols.intern(self.tape.text(scalar).as_bytes());
        self.known.insert(scalar, symbol);
        symbol
    }

    /// A value, or `None` for nil and for an empty text that means the same.
    pub(super) fn maybe(&mut self, node: Option<Node>) -> Option<Symbol> {
        let node = node?;
        let value = self.tape.value(node);
        let is_empty = matches!(value, Value::Scalar(text) if self.tape.text(text).is_empty());
        self.has_empty |= is_empty && self.empty_is_absent;
        let is_absent =
            matches!(value, Value::Nil | Value::Missing) || is_empty && self.empty_is_absent;
        (!is_absent).then(|| self.symbol(node))
    }

    pub(super) fn read(&mut self, call: &Call, verb: Verb) -> Read {
        let (key, value) = self.split(call.key, call.input);
        let key = match key {
            Some(key) => self.symbol(key),
            None => self.intern(""),
        };
        let asked = self.call(verb, value)?;
        let input = KeyValueInput { key, call: asked };
        let output = match call.end {
            End::Ok(output) => output,
            End::Unknown if asked == KeyValueCall::Get => return Ok(None),
            End::Unknown => return Ok(Some((input, None))),
            End::Failed => {
                self.fail(call, input);
                return Ok(self.not_found(call, asked).map(|output| (input, Some(output))));
            }
        };
        let output = self.output(call, asked, output)?;
        Ok(output.map(|output| (input, Some(output))))
    }

    /// The output of an operation that failed because the key had no value. That is a read of nil.
    fn not_found(&mut self, call: &Call, asked: KeyValueCall) -> Option<KeyValueOutput> {
        let output = match asked {
            KeyValueCall::Get => KeyValueOutput::Absent,
            KeyValueCall::Cas { expected: Some(_), .. } => KeyValueOutput::Was(None),
            KeyValueCall::Cas { .. }
            | KeyValueCall::Put(_)
            | KeyValueCall::Append(_)
            | KeyValueCall::Delete => return None,
        };
        call.error.filter(|it| call.returned < i64::MAX && is_not_found(&self.tape.show(*it)))?;
        self.nil_reads += 1;
        (self.nil == Nil::Absent).then_some(output)
    }

    /// Keeps a failed write for explanations. A swap that failed may have found another value, but
    /// it may also have been refused.
    fn fail(&mut self, call: &Call, input: KeyValueInput) {
        if input.call != KeyValueCall::Get {
            let error = call.error.map(|error| self.tape.short(error));
            let (line, call) = (call.end_line, call.call);
            self.failed.push(FailedWrite { line, input, error, call });
        }
    }

    /// The key and the value.
    fn split(&self, key: Option<Node>, value: Option<Node>) -> (Option<Node>, Option<Node>) {
        if !self.has_keys {
            return (key, value);
        }
        let Some(Value::List(parts)) = value.map(|value| self.tape.value(value)) else {
            return (None, value);
        };
        let mut parts = self.tape.parts(parts);
        let key = parts.next();
        // A flat cas has both values after the key.
        let rest = parts.clone().count();
        (key, if rest == 1 { parts.next() } else { value })
    }

    fn call(&mut self, verb: Verb, value: Option<Node>) -> Result<KeyValueCall, ReadErrorKind> {
        let missing = || {
            let remedy = "Add the written value to the call.";
            ReadErrorKind::invalid("missing field `value`", remedy)
        };
        Ok(match verb {
            Verb::Read => KeyValueCall::Get,
            Verb::Delete => KeyValueCall::Delete,
            Verb::Write => {
                let value = value.ok_or_else(missing)?;
                self.maybe(Some(value)).map_or(KeyValueCall::Delete, KeyValueCall::Put)
            }
            Verb::Append => KeyValueCall::Append(self.symbol(value.ok_or_else(missing)?)),
            Verb::Cas => {
                let value = value.ok_or_else(missing)?;
                let wrong = || {
                    let problem = format!("the value of a cas is {}", self.tape.short(value));
                    ReadErrorKind::invalid(problem, "It is [expected, new].")
                };
                let Value::List(parts) = self.tape.value(value) else { return Err(wrong()) };
                let parts: Vec<Node> = self.tape.parts(parts).collect();
                let [.., expected, new] = parts[..] else { return Err(wrong()) };
                if parts.len() > 2 + usize::from(self.has_keys) {
                    return Err(wrong());
                }
                KeyValueCall::Cas { expected: self.maybe(Some(expected)), new: self.symbol(new) }
            }
            Verb::Increase
            | Verb::Decrease
            | Verb::Enqueue
            | Verb::Dequeue
            | Verb::Drain
            | Verb::Push
            | Verb::Pop
            | Verb::Send
            | Verb::Poll
            | Verb::Assign
            | Verb::Watch
            | Verb::Broadcast
            | Verb::Generate
            | Verb::Acquire
            | Verb::Release
            | Verb::Add
            | Verb::Remove
            | Verb::Contains
            | Verb::Transfer
            | Verb::Transaction => {
                let problem = "a register has no such function";
                let remedy =
                    "Registers have read, write and cas. Stores have append and delete, too.";
                return Err(ReadErrorKind::invalid(problem, remedy));
            }
        })
    }

    /// The output. `None` if it says nothing.
    fn output(
        &mut self,
        call: &Call,
        asked: KeyValueCall,
        output: Option<Node>,
    ) -> Result<Option<KeyValueOutput>, ReadErrorKind> {
        let version = scalar(self.tape, call.version).map(|it| self.tape.text(it).parse::<u64>());
        let version = version.transpose().map_err(|_| {
            ReadErrorKind::invalid("the version is no number", "Versions of absences count from 1.")
        })?;
        Ok(Some(match asked {
            KeyValueCall::Get => {
                // Some operations have what they read as their value.
                let value =
                    call.input.filter(|it| !self.has_events && !self.tape.is_nil(Some(*it)));
                return self.got(output.or(value), version);
            }
            KeyValueCall::Put(_) | KeyValueCall::Append(_) => KeyValueOutput::Done,
            KeyValueCall::Delete => version.map_or(KeyValueOutput::Done, KeyValueOutput::Deleted),
            KeyValueCall::Cas { .. } => self.swapped(output)?,
        }))
    }

    fn got(
        &mut self,
        output: Option<Node>,
        version: Option<u64>,
    ) -> Result<Option<KeyValueOutput>, ReadErrorKind> {
        if output.is_none() && !self.has_events {
            let remedy = "Add the value that was read. If there was none, it is null.";
            return Err(ReadErrorKind::invalid("missing field `output`", remedy));
        }
        let found = if self.has_events { self.split(None, output).1 } else { output };
        if self.tape.is_nil(found) && self.has_events {
            self.nil_reads += 1;
            if self.nil == Nil::Unknown {
                return Ok(None);
            }
        }
        let absent = version.map_or(KeyValueOutput::Absent, KeyValueOutput::AbsentSince);
        Ok(Some(self.maybe(found).map_or(absent, KeyValueOutput::Value)))
    }

    /// The output of a cas: whether it replaced the value, or an object that says so.
    fn swapped(&mut self, output: Option<Node>) -> Result<KeyValueOutput, ReadErrorKind> {
        match output.map(|output| self.tape.value(output)) {
            Some(Value::Bool(false)) => Ok(KeyValueOutput::NotSwapped),
            Some(Value::Bool(true)) => Ok(KeyValueOutput::Swapped),
            // An event repeats the values of the call.
            _ if self.has_events => Ok(KeyValueOutput::Swapped),
            Some(Value::Map(fields)) => {
                let (mut is_ok, mut was) = (true, None);
                let mut parts = self.tape.parts(fields);
                while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
                    match &*self.tape.show(name) {
                        "ok" => is_ok = self.tape.value(value) != Value::Bool(false),
                        "was" => was = Some(value),
                        _ => {}
                    }
                }
                Ok(match (is_ok, was) {
                    (true, _) => KeyValueOutput::Swapped,
                    (false, None) => KeyValueOutput::NotSwapped,
                    (false, Some(was)) => KeyValueOutput::Was(self.maybe(Some(was))),
                })
            }
            Some(_) | None => Err(ReadErrorKind::invalid(
                "the output of a cas does not say whether it replaced the value",
                "It is true, false, or {\"ok\":false,\"was\":value}.",
            )),
        }
    }
}
