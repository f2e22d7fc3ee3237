//! Registers and key-value stores.

use super::calls::{Call, Calls, End};
use super::store_reader::{FailedWrite, Reader};
use super::tape::{Tape, Value};
use super::verb::Verb;
use super::{Nil, ReadError, ReadErrorKind, porcupine};
use crate::hash::Map;
use crate::{Completion, History, HistoryError, KeyValueInput, KeyValueOutput, Operation, Symbols};

/// An operation of a store.
pub(super) type Access = Operation<KeyValueInput, KeyValueOutput>;

/// The operations of a store.
#[derive(Debug)]
pub(super) struct Store {
    pub(super) symbols: Symbols,
    pub(super) history: History<KeyValueInput, KeyValueOutput>,
    pub(super) failed: Vec<FailedWrite>,
    /// The number of reads that returned nil in a file where this may mean anything.
    pub(super) nil_reads: usize,
    /// Whether the empty string stands for a missing key.
    pub(super) empty_is_absent: bool,
}

/// Converts operations. `nil` is the meaning of nil in returns.
pub(super) fn convert(
    tape: &Tape,
    calls: &Calls,
    verbs: &[Verb],
    nil: Nil,
) -> Result<Store, ReadError> {
    let has_keys = calls.has_events && are_keyed(tape, &calls.calls, verbs);
    let mut reader = Reader {
        tape,
        has_events: calls.has_events,
        has_keys,
        nil,
        empty_is_absent: verbs.contains(&Verb::Append),
        symbols: Symbols::new(),
        known: Map::default(),
        failed: Vec::new(),
        nil_reads: 0,
        has_empty: false,
    };
    let mut operations = Vec::with_capacity(calls.calls.len());
    for (call, verb) in calls.calls.iter().zip(verbs) {
        let read = match porcupine::of_call(&mut reader, call) {
            Some(read) => read,
            None => reader.read(call, *verb),
        };
        let fail = |kind| ReadError { line: call.line, kind };
        let Some((input, output)) = read.map_err(fail)? else { continue };
        let completion = output.map(|output| Completion { at: call.returned, output });
        let (id, process, call) = (call.line, call.process, call.call);
        operations.push(Operation { id, process, call, input, completion });
    }
    let history = History::from_operations(operations).map_err(|error: HistoryError| {
        let line = error.operation().unwrap_or(0);
        ReadError { line, kind: ReadErrorKind::History(error) }
    })?;
    let Reader { symbols, failed, nil_reads, has_empty, .. } = reader;
    Ok(Store { symbols, history, failed, nil_reads, empty_is_absent: has_empty })
}

/// Whether all values are `[key value]`. Only reads show this, because `[4 1]` may be both values
/// of a cas.
pub(super) fn are_keyed(tape: &Tape, calls: &[Call], verbs: &[Verb]) -> bool {
    let mut has_read = false;
    let is_keyed = |(call, verb): (&Call, &Verb)| {
        let Some(Value::List(parts)) = call.input.map(|input| tape.value(input)) else {
            return false;
        };
        let parts: Vec<Value> = tape.parts(parts).map(|part| tape.value(part)).collect();
        let is_read =
            matches!(verb, Verb::Read | Verb::Dequeue | Verb::Pop | Verb::Poll | Verb::Drain);
        has_read |= is_read;
        // A return repeats the key.
        if let (true, End::Ok(Some(output))) = (is_read, call.end)
            && !matches!(tape.value(output), Value::List(parts) if tape.parts(parts).count() == 2)
        {
            return false;
        }
        match parts[..] {
            [Value::Scalar(_), value] if is_read => value == Value::Nil,
            [Value::Scalar(_), value] if *verb == Verb::Cas => matches!(value, Value::List(_)),
            [Value::Scalar(_), _, _] => *verb == Verb::Cas,
            [Value::Scalar(_), _] => true,
            _ => false,
        }
    };
    !calls.is_empty()
        && calls.iter().all(|call| call.key.is_none())
        && calls.iter().zip(verbs).all(is_keyed)
        && (has_read || verbs.iter().all(|verb| *verb != Verb::Cas))
}
