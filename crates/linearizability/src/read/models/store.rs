//! Registers and key-value stores.

use super::context::{Context, foreign, missing_output, missing_value};
use super::first_values::{Sightings, is_absent_at_first};
use super::porcupine::{self, Request};
use crate::hash::Map;
use crate::read::calls::call::{Call, NEVER};
use crate::read::content::{Content, FailedWrite, Versions};
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::{Assumption, Initial};
use crate::read::questions::Topic;
use crate::read::records::functions::Verb;
use crate::read::records::record::Outcome;
use crate::read::records::words::is_not_found;
use crate::read::values::spelling::{are_equal, short, show};
use crate::read::values::tape::{Node, Tape, Value};
use crate::{
    Completion, History, KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, Operation, Symbol,
    Symbols,
};

/// An operation with its output, if it has one. `None` if it says nothing.
type Converted = Result<Option<(KeyValueInput, Option<KeyValueOutput>)>, ReadErrorKind>;

/// Whether the values of a store are texts that grow.
pub(crate) fn has_appends(tape: &Tape, calls: &[Call]) -> bool {
    let appends = |call: &Call| call.verb == Verb::Request && porcupine::appends(tape, call);
    calls.iter().any(|call| call.verb == Verb::Append || appends(call))
}

pub(crate) fn read(
    context: &mut Context<'_>,
) -> Result<(Content, Vec<FailedWrite>, Versions), ReadError> {
    let (tape, calls) = (context.tape, &context.file.calls);
    let is_text = has_appends(tape, calls);
    let mut reader =
        Reader { context, is_text, nothing: None, has_empty: false, failed: Vec::new() };
    reader.nothing = calls.iter().find_map(|call| reader.written_nothing(call));
    let (mut operations, mut versions) = (Vec::with_capacity(calls.len()), Versions::new());
    let mut unchecked = 0;
    for call in calls {
        let converted = if call.verb == Verb::Request {
            let request = porcupine::request(tape, call).map_err(|kind| kind.at(call.line))?;
            unchecked += usize::from(request.is_none());
            request.map_or(Ok(None), |request| reader.request(call, request))
        } else {
            reader.operation(call)
        };
        let Some((input, output)) = converted.map_err(|kind| kind.at(call.line))? else { continue };
        if !matches!(input.call, KeyValueCall::Get | KeyValueCall::Delete) {
            let version = reader.context.place_of_write(call).map_err(|kind| kind.at(call.line))?;
            versions.extend(version.map(|version| (call.line, version)));
        }
        let completion = output.map(|output| Completion { at: call.returned, output });
        let (id, process, call) = (call.line, call.process, call.call);
        operations.push(Operation { id, process, call, input, completion });
    }
    let history = History::from_operations(operations).map_err(ReadError::of_history)?;

    let Reader { nothing, has_empty, failed, .. } = reader;
    if has_empty {
        context.note("an empty value counts as a missing one, because values are appended");
    }
    if unchecked > 0 {
        let note = format!("{unchecked} requests are not checked, such as reads of several keys");
        context.notes.push(note);
    }
    let stated = context.initial.map(|value| context.names.given(value));
    let symbols = std::mem::take(&mut context.names.symbols);
    let is_assumed = context.options.assumptions.contains(&Assumption::AnyFirstValue);
    let is_open = context.options.initial == Initial::Unknown
        && (is_assumed
            || is_text
            || !late_read(&history).is_some_and(|line| is_absent_at_first(context, line)));
    let model = match stated.or(nothing) {
        _ if is_open => open_store(context, symbols, &history, &failed),
        Some(value) => KeyValue::with_initial(symbols, value),
        None => KeyValue::new(symbols),
    };
    Ok((Content::Store(model, history), failed, versions))
}

/// The result of [`Sightings::late_read`] for a store without appends.
fn late_read(history: &History<KeyValueInput, KeyValueOutput>) -> Option<u64> {
    let mut sightings = Sightings::default();
    for operation in history.operations() {
        let KeyValueInput { key, call } = operation.input;
        let returned = operation.completion.as_ref().map(|completion| completion.at);
        let seen = match (call, operation.output()) {
            (_, Some(KeyValueOutput::Value(value) | KeyValueOutput::Was(Some(value)))) => {
                Some(*value)
            }
            (KeyValueCall::Put(value), _) => {
                sightings.write(key, value, returned);
                None
            }
            (KeyValueCall::Cas { expected, new }, Some(KeyValueOutput::Swapped) | None) => {
                sightings.write(key, new, returned);
                expected.filter(|_| returned.is_some())
            }
            _ => None,
        };
        if let Some(value) = seen {
            sightings.read(key, value, operation.call, operation.id);
        }
    }
    sightings.late_read()
}

/// Refuses a read that is called with a collection other than its result, such as a map of the keys
/// to read. A register would return its last write instead.
fn refuse_query(tape: &Tape, read: &Call) -> Result<(), ReadErrorKind> {
    let parts = read.input.and_then(|input| tape.elements(input).or_else(|| tape.map(input)));
    let is_query = parts.is_some_and(|parts| tape.parts(parts).next().is_some());
    if !is_query || read.output.is_none() || are_equal(tape, read.input, read.output) {
        return Ok(());
    }
    Err(ReadErrorKind::invalid(
        "the read is called with a collection, as in a read of several keys, which is not supported",
        "Record it as a transaction, such as [[:r key value]]. For a register, use --model kv.",
    ))
}

/// A store whose first values are unknown.
///
/// A value that only a failed write has is no first value, because reading it shows that the write
/// took effect. A cas, however, fails whenever the key has another value than the expected one, and
/// that may be the new value of the cas. Then the verdict must hold with and without that value.
fn open_store(
    context: &mut Context<'_>,
    symbols: Symbols,
    history: &History<KeyValueInput, KeyValueOutput>,
    failed: &[FailedWrite],
) -> KeyValue {
    let mut model = KeyValue::with_unknown_initial(symbols);
    if context.options.assumptions.contains(&Assumption::AnyFirstValue) {
        return model;
    }
    let swapped = |write: &FailedWrite| {
        let KeyValueCall::Cas { new, .. } = write.input.call else { return None };
        Some((write.input.key, new))
    };
    // For the new value of each failed cas, whether the history reads it and whether it writes it.
    let mut uses: Map<_, [bool; 2]> =
        failed.iter().filter_map(swapped).map(|it| (it, [false; 2])).collect();
    for operation in history.operations() {
        let mut mark = |value: Symbol, index: usize| {
            uses.get_mut(&(operation.input.key, value)).map(|uses| uses[index] = true)
        };
        match (operation.input.call, operation.output()) {
            (_, Some(KeyValueOutput::Value(value) | KeyValueOutput::Was(Some(value)))) => {
                mark(*value, 0)
            }
            (KeyValueCall::Put(value), _) => mark(value, 1),
            (KeyValueCall::Cas { expected, new }, Some(KeyValueOutput::Swapped) | None) => {
                expected.and_then(|value| mark(value, 0));
                mark(new, 1)
            }
            _ => None,
        };
    }
    let is_only_read = |it: &&FailedWrite| swapped(it).is_some_and(|it| uses[&it] == [true, false]);
    let includes_swaps = failed.iter().find(is_only_read).is_some_and(|cas| {
        let subject = || {
            format!("whether the key already had the value of the failed cas in line {}", cas.line)
        };
        let answers = ["--assume any-first-value", "--initial absent"];
        context.reading.is_strict(Topic::FirstValue, subject, answers)
    });
    let writes = failed.iter().filter(|write| includes_swaps || swapped(write).is_none());
    model.rule_out_failed_writes(history, writes.map(|write| (write.input, write.call)));
    model
}

struct Reader<'a, 'b> {
    context: &'a mut Context<'b>,
    /// Appends start from nothing, so that a missing value and an empty one are equal.
    is_text: bool,
    /// The value that stands for a missing one, if a cas or an append can leave a key without a
    /// value. The model has no other way to express that.
    nothing: Option<Symbol>,
    has_empty: bool,
    failed: Vec<FailedWrite>,
}

impl Reader<'_, '_> {
    fn is_absent(&self, node: Node) -> bool {
        match self.context.tape.value(node) {
            Value::Nil | Value::Missing => true,
            Value::Scalar(text) => self.is_text && self.context.tape.is_any(text, &[""]),
            Value::Bool(_) | Value::List(_) | Value::Set(_) | Value::Map(_) => false,
        }
    }

    /// The name for a missing value, if this call is a cas or an append that writes one.
    fn written_nothing(&mut self, call: &Call) -> Option<Symbol> {
        let tape = self.context.tape;
        let written = if call.verb == Verb::Cas {
            tape.parts(tape.list(call.input?)?).last()
        } else {
            call.input.filter(|_| call.verb == Verb::Append)
        };
        let written = written.filter(|written| self.is_absent(*written))?;
        let names = &mut self.context.names;
        Some(if self.is_text { names.symbols.intern(b"") } else { names.value(written) })
    }

    /// A value, or `None` for a missing one.
    fn maybe(&mut self, node: Option<Node>) -> Result<Option<Symbol>, ReadErrorKind> {
        let tape = self.context.tape;
        let Some(node) = node else { return Ok(self.nothing) };
        if self.is_absent(node) {
            self.has_empty |= tape.scalar(Some(node)).is_some();
            return Ok(self.nothing);
        }
        if self.is_text && tape.scalar(Some(node)).is_none() {
            return Err(ReadErrorKind::invalid(
                format!("the store appends to strings, but {} is no string", short(tape, node)),
                "Record appends to lists as transactions, such as [[:append key 1]].",
            ));
        }
        Ok(Some(self.context.names.value(node)))
    }

    /// A value that a cas or an append writes.
    fn written(&mut self, node: Option<Node>) -> Result<Symbol, ReadErrorKind> {
        let value = self.maybe(node)?;
        Ok(value.unwrap_or_else(|| self.context.names.symbols.intern(b"")))
    }

    fn asked(
        &mut self,
        verb: Verb,
        key: Option<Node>,
        value: Option<Node>,
    ) -> Result<KeyValueCall, ReadErrorKind> {
        let tape = self.context.tape;
        #[expect(clippy::wildcard_enum_match_arm, reason = "a store has few of all functions")]
        Ok(match verb {
            Verb::Read => KeyValueCall::Get,
            Verb::Delete => self.nothing.map_or(KeyValueCall::Delete, KeyValueCall::Put),
            Verb::Write => self.maybe(value)?.map_or(KeyValueCall::Delete, KeyValueCall::Put),
            Verb::Append => KeyValueCall::Append(self.written(value)?),
            Verb::Cas => {
                let value = value.ok_or_else(missing_value)?;
                let mut parts = tape.list(value).into_iter().flat_map(|list| tape.parts(list));
                let (expected, new) = match [(); 4].map(|()| parts.next()) {
                    [expected, new @ Some(_), None, _] => (expected, new),
                    // A flat cas has its key first.
                    [first, expected, new @ Some(_), None]
                        if key.is_some() && are_equal(tape, first, key) =>
                    {
                        (expected, new)
                    }
                    _ => {
                        let problem = format!("the value of a cas is {}", short(tape, value));
                        return Err(ReadErrorKind::invalid(problem, "It is [expected, new]."));
                    }
                };
                KeyValueCall::Cas { expected: self.maybe(expected)?, new: self.written(new)? }
            }
            verb => return Err(foreign(verb, "a store has read, write, cas, append and delete")),
        })
    }

    fn request(&mut self, call: &Call, request: Request) -> Converted {
        let key = self.context.names.key(request.key);
        let input =
            KeyValueInput { key, call: self.asked(request.verb, request.key, request.value)? };
        Ok(match (request.verb == Verb::Read, request.found) {
            _ if call.outcome == Outcome::Failed => None,
            (true, None) => None,
            (true, Some(found)) => {
                let found = self.maybe(found)?;
                Some((input, Some(found.map_or(KeyValueOutput::Absent, KeyValueOutput::Value))))
            }
            (false, found) => Some((input, found.map(|_| KeyValueOutput::Done))),
        })
    }

    fn operation(&mut self, call: &Call) -> Converted {
        let needs_value = matches!(call.verb, Verb::Write | Verb::Append | Verb::Cas);
        if needs_value && call.outcome == Outcome::Failed && self.context.tape.is_nil(call.input) {
            return Ok(None);
        }
        if needs_value && call.input.is_none() {
            return Err(missing_value());
        }
        if call.verb == Verb::Read && call.is_ok() && self.context.options.model.is_none() {
            refuse_query(self.context.tape, call)?;
        }
        let key = self.context.names.key(call.key);
        let input = KeyValueInput { key, call: self.asked(call.verb, call.key, call.input)? };
        let output = match call.outcome {
            Outcome::Ok => self.output(call, input.call)?,
            Outcome::Failed => self.fail(call, input),
            Outcome::Unknown | Outcome::Open(_) => {
                return Ok((input.call != KeyValueCall::Get).then_some((input, None)));
            }
        };
        Ok(output.map(|output| (input, Some(output))))
    }

    /// Keeps a failed write for explanations. Returns an output if the operation failed because the
    /// key had no value, which is a read of nil. Any other cas may have been refused.
    fn fail(&mut self, call: &Call, input: KeyValueInput) -> Option<KeyValueOutput> {
        let tape = self.context.tape;
        if input.call != KeyValueCall::Get {
            let error = call.error.map(|error| short(tape, error));
            self.failed.push(FailedWrite { line: call.end_line, input, error, call: call.call });
        }
        let output = match input.call {
            KeyValueCall::Get => self.nothing.map_or(KeyValueOutput::Absent, KeyValueOutput::Value),
            KeyValueCall::Cas { expected, .. } if expected != self.nothing => {
                KeyValueOutput::Was(self.nothing)
            }
            KeyValueCall::Cas { .. }
            | KeyValueCall::Put(_)
            | KeyValueCall::Append(_)
            | KeyValueCall::Delete => return None,
        };
        call.error.filter(|error| call.returned < NEVER && is_not_found(&show(tape, *error)))?;
        self.context.is_nil_absent(call).then_some(output)
    }

    /// The output of an operation that succeeded. `None` if it says nothing.
    fn output(
        &mut self,
        call: &Call,
        asked: KeyValueCall,
    ) -> Result<Option<KeyValueOutput>, ReadErrorKind> {
        let tape = self.context.tape;
        let version = || {
            let version = tape.scalar(call.version).map(|it| tape.text(it).parse::<u64>());
            version.transpose().map_err(|_| {
                let remedy = "Versions of absences count from 1.";
                ReadErrorKind::invalid("the version is no number", remedy)
            })
        };
        Ok(Some(match asked {
            KeyValueCall::Get => {
                let Some(mut found) = self.context.seen(call) else { return Ok(None) };
                if !self.context.file.has_events {
                    // Some operations have what they read as their value.
                    found = Some(
                        found.or_else(|| tape.present(call.input)).ok_or_else(missing_output)?,
                    );
                }
                match self.maybe(found)? {
                    Some(value) => KeyValueOutput::Value(value),
                    None => version()?.map_or(KeyValueOutput::Absent, KeyValueOutput::AbsentSince),
                }
            }
            KeyValueCall::Put(_) | KeyValueCall::Append(_) => KeyValueOutput::Done,
            KeyValueCall::Delete => {
                version()?.map_or(KeyValueOutput::Done, KeyValueOutput::Deleted)
            }
            KeyValueCall::Cas { .. } => self.swapped(call.output)?,
        }))
    }

    /// The output of a cas: whether it replaced the value, or an object that says so.
    fn swapped(&mut self, output: Option<Node>) -> Result<KeyValueOutput, ReadErrorKind> {
        let tape = self.context.tape;
        match output.map(|output| tape.value(output)) {
            Some(Value::Bool(false)) => Ok(KeyValueOutput::NotSwapped),
            Some(Value::Bool(true)) => Ok(KeyValueOutput::Swapped),
            Some(Value::Map(fields)) => {
                let was = tape.pairs(fields).find(|(name, _)| show(tape, *name) == "was");
                let names = ["ok", "swapped", "success", "succeeded", "applied"];
                let is_swapped = names.iter().find_map(|it| tape.bool(tape.field(output, &[it])));
                Ok(match (is_swapped, was) {
                    (Some(true) | None, _) => KeyValueOutput::Swapped,
                    (Some(false), None) => KeyValueOutput::NotSwapped,
                    (Some(false), Some((_, was))) => KeyValueOutput::Was(self.maybe(Some(was))?),
                })
            }
            // An event repeats the values of the call.
            _ if self.context.file.has_events => Ok(KeyValueOutput::Swapped),
            Some(_) | None => Err(ReadErrorKind::invalid(
                "the output of a cas does not say whether it replaced the value",
                "It is true, false, or {\"ok\":false,\"was\":value}.",
            )),
        }
    }
}
