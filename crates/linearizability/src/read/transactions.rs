//! Transactions: lists of reads and writes.

use super::calls::{Call, Calls, End};
use super::events::{field, scalar};
use super::tape::{Node, Scalar, Tape, Value};
use super::{ReadError, ReadErrorKind};
use crate::transactions::{Access, History, Names, Outcome, Transaction, TransactionError};

/// The names of keys and values in a file.
#[derive(Debug, Default)]
pub struct FileNames {
    pub(super) tape: Tape,
    /// The time of each event, if transactions count events.
    pub(super) clock: Vec<i64>,
}

impl Names for FileNames {
    fn key(&self, key: u64) -> String {
        self.tape.text(Scalar::of_number(key)).into_owned()
    }

    fn value(&self, value: u64) -> String {
        self.tape.text(Scalar::of_number(value)).into_owned()
    }

    fn time(&self, time: i64) -> i64 {
        super::real_time(&self.clock, time)
    }
}

/// Converts transactions.
pub(super) fn convert(tape: &Tape, calls: &Calls) -> Result<History, ReadError> {
    let has_lists = calls.calls.iter().any(|call| has_lists(tape, call));
    let mut order: Vec<&Call> = calls.calls.iter().collect();
    order.sort_by_key(|call| (call.call, call.returned));
    let mut history = History::new();
    for call in order {
        let fail = |kind| ReadError { line: call.line, kind };
        let (outcome, value) = match call.end {
            End::Ok(output) => (Outcome::Committed(call.returned), output.or(call.input)),
            End::Failed => (Outcome::Aborted, call.input),
            End::Unknown => (Outcome::Unknown, call.input),
        };
        let accesses = accesses(tape, value, has_lists).map_err(fail)?;
        let (id, process, call) = (call.line, call.process, call.call);
        let transaction = Transaction { id, process, call, outcome, accesses };
        history.add(transaction).map_err(|error: TransactionError| {
            fail(ReadErrorKind::invalid(error.to_string(), ""))
        })?;
    }
    Ok(history)
}

/// The name, the key and the value of an access: a list of them, or a map with these fields.
fn access(tape: &Tape, node: Node) -> [Option<Node>; 3] {
    if tape.map(node).is_some() {
        return [&["f"][..], &["key"], &["value", "values"]].map(|it| field(tape, Some(node), it));
    }
    let mut parts = tape.list(node).map(|list| tape.parts(list));
    let mut next = || parts.as_mut().and_then(Iterator::next);
    [next(), next(), next()]
}

/// Whether a value is a list of accesses.
pub(super) fn is_transaction(tape: &Tape, value: Node) -> bool {
    let is_access = |node: Node| {
        let has_length = tape.list(node).is_none_or(|list| tape.parts(list).count() <= 3);
        let [name, key, _] = access(tape, node);
        let is_known = |name: Scalar| {
            matches!(&*tape.text(name), "r" | "w" | "append" | "read" | "write" | "get" | "put")
        };
        has_length && key.is_some() && scalar(tape, name).is_some_and(is_known)
    };
    let Some(accesses) = tape.list(value) else { return false };
    let mut accesses = tape.parts(accesses).peekable();
    accesses.peek().is_some() && accesses.all(is_access)
}

/// The accesses of a transaction with their parts.
fn parts(tape: &Tape, value: Option<Node>) -> impl Iterator<Item = (Node, [Option<Node>; 3])> {
    let accesses = value.and_then(|value| tape.list(value)).map(|list| tape.parts(list));
    accesses.into_iter().flatten().map(|node| (node, access(tape, node)))
}

/// Whether a transaction appends, or reads a list.
fn has_lists(tape: &Tape, call: &Call) -> bool {
    let output = if let End::Ok(output) = call.end { output } else { None };
    parts(tape, output.or(call.input)).any(|(_, [name, _, value])| {
        let is_append = scalar(tape, name).is_some_and(|name| tape.text(name) == "append");
        is_append || value.is_some_and(|value| matches!(tape.value(value), Value::List(_)))
    })
}

fn accesses(
    tape: &Tape,
    value: Option<Node>,
    has_lists: bool,
) -> Result<Vec<(u64, Access)>, ReadErrorKind> {
    let mut found = Vec::new();
    for (node, [name, key, value]) in parts(tape, value) {
        let wrong = || {
            let remedy = "It is [:r key value], [:w key value] or [:append key value].";
            ReadErrorKind::invalid(format!("{} is no access", tape.short(node)), remedy)
        };
        let name = tape.text(scalar(tape, name).ok_or_else(wrong)?);
        let key = scalar(tape, key).ok_or_else(wrong)?.number();
        let number = || scalar(tape, value).map(Scalar::number);
        let access = match &*name {
            "append" => Access::Append(number().ok_or_else(wrong)?),
            "w" | "write" | "put" => Access::Write(number().ok_or_else(wrong)?),
            _ => match value.map(|value| tape.value(value)) {
                None | Some(Value::Nil | Value::Missing) if has_lists => Access::List(Vec::new()),
                None | Some(Value::Nil | Value::Missing) => Access::Read(None),
                Some(Value::List(parts)) => {
                    let list = tape.scalars(parts).ok_or_else(wrong)?;
                    Access::List(list.map(Scalar::number).collect())
                }
                Some(Value::Scalar(value)) => Access::Read(Some(value.number())),
                Some(Value::Bool(_) | Value::Set(_) | Value::Map(_)) => return Err(wrong()),
            },
        };
        found.push((key, access));
    }
    Ok(found)
}
