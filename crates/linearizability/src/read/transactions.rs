//! Transactions: lists of reads and writes.

use super::calls::{Call, Calls, End};
use super::events::{field, scalar};
use super::tape::{Node, Scalar, Tape, Value};
use super::{Content, Initial, ReadError, ReadErrorKind, Stop, time};
use crate::hash::Map;
use crate::transactions::{Access, History, Names, Outcome, Transaction, TransactionError};
use std::collections::BTreeMap;

/// The names of keys and values in a file.
#[derive(Debug, Default)]
pub struct FileNames {
    tape: Tape,
    processes: BTreeMap<u64, String>,
    /// How many time units are one unit of the file. `None` if times count events.
    scale: Option<i64>,
}

impl Names for FileNames {
    fn key(&self, key: u64) -> String {
        self.value(key)
    }

    fn value(&self, value: u64) -> String {
        self.tape.text(Scalar::of_number(value)).into_owned()
    }

    fn process(&self, process: u64) -> String {
        self.processes.get(&process).cloned().unwrap_or_else(|| process.to_string())
    }

    fn time(&self, time: i64) -> Option<String> {
        self.scale.map(|scale| time::show(time, scale))
    }
}

/// The transactions of a file with calls.
pub(super) fn of_calls(
    tape: Tape,
    calls: &Calls,
    initial: &Initial,
    notes: &mut Vec<String>,
    stop: Stop<'_>,
) -> Result<Content, ReadError> {
    let mut order: Vec<&Call> = calls.calls.iter().collect();
    // Of two with the same call, the one that took no time is first. Otherwise the lines decide.
    order.sort_by_key(|call| (call.call, call.returned > call.call && call.returned < i64::MAX));
    let registers = registers(&tape, &calls.calls);
    let mut history = if calls.gap.is_some() { History::without_times() } else { History::new() };
    let mut has_versions = false;
    for call in order {
        let fail = |kind| ReadError { line: call.line, kind };
        let outcome = match call.end {
            End::Ok(_) => Outcome::Committed(call.returned),
            End::Failed => Outcome::Aborted,
            End::Unknown => Outcome::Unknown,
        };
        let accesses = accesses(&tape, value(&tape, call), registers.as_ref()).map_err(fail)?;
        let is_read = |it: &(u64, Access)| matches!(it.1, Access::Read(_) | Access::List(_));
        let lacks_results = matches!(call.end, End::Ok(output) if tape.is_nil(output));
        if calls.has_events && lacks_results && accesses.iter().any(is_read) {
            let remedy = "Add its accesses with what they read.";
            let kind = ReadErrorKind::invalid("the return of the transaction has no value", remedy);
            return Err(ReadError { line: call.end_line, kind });
        }
        let version = revision(&tape, call).map_err(fail)?;
        has_versions |= version.is_some();
        let (id, process, call) = (call.line, call.session, call.call);
        let transaction = Transaction { id, process, call, outcome, accesses };
        add(&tape, &mut history, (transaction, version), stop)?;
    }
    if has_versions {
        notes.push("of two writes to a key, the one with the lower version is first".to_owned());
    }
    let (processes, scale) = (calls.processes.clone(), calls.has_times.then_some(calls.scale));
    finish(history, FileNames { tape, processes, scale }, initial, notes)
}

/// The version that the store reported for an operation that succeeded.
pub(super) fn revision(tape: &Tape, call: &Call) -> Result<Option<i64>, ReadErrorKind> {
    let version =
        call.revision.filter(|it| matches!(call.end, End::Ok(_)) && !tape.is_nil(Some(*it)));
    let parse = |version: Node| {
        tape.show(version).parse().map_err(|_| {
            let problem = format!("the version {} is no integer", tape.short(version));
            ReadErrorKind::invalid(problem, "Rename the field if it is not the order of commits.")
        })
    };
    version.map(parse).transpose()
}

fn add(
    tape: &Tape,
    history: &mut History,
    (transaction, version): (Transaction, Option<i64>),
    stop: Stop<'_>,
) -> Result<(), ReadError> {
    let line = transaction.id;
    if history.len() % 256 == 255 && stop() {
        return Err(ReadError { line, kind: ReadErrorKind::Stopped });
    }
    history.add_with_version(transaction, version).map_err(|error| {
        let kind = match error {
            TransactionError::MixedKey { key, .. } => ReadErrorKind::invalid(
                format!("{} is a list and a register", tape.text(Scalar::of_number(key))),
                "A key has either appends or writes.",
            ),
            TransactionError::ReturnBeforeCall { .. } | TransactionError::TooLong => {
                ReadErrorKind::invalid(error.to_string(), "")
            }
        };
        ReadError { line, kind }
    })
}

/// Sets the first values.
fn finish(
    mut history: History,
    mut names: FileNames,
    initial: &Initial,
    notes: &mut Vec<String>,
) -> Result<Content, ReadError> {
    if !history.has_times() {
        let note = "the file has no times, so only the order of each session counts";
        notes.insert(0, note.to_owned());
    }
    match initial {
        Initial::Absent => {}
        Initial::Value(value) => {
            let full = |_| ReadErrorKind::invalid("there are too many values", "");
            let value = names.tape.scalar(value.as_bytes()).map_err(full);
            history.set_initial(value.map_err(|kind| ReadError { line: 1, kind })?.number());
        }
        Initial::Unknown => {
            let found = history.set_initial_unknown().into_iter().map(|(key, values)| {
                let values: Vec<String> = values.into_iter().map(|it| names.value(it)).collect();
                format!("{} = {}", names.key(key), super::shorten(&values.join(" ")))
            });
            notes.push(super::initial::note(found).unwrap_or_else(|| {
                "no key has a value at first. If registers have one, use --initial".to_owned()
            }));
        }
    }
    Ok(Content::Transactions(history, names))
}

/// The accesses of a call, with the results if it has them.
fn value(tape: &Tape, call: &Call) -> Option<Node> {
    let output = if let End::Ok(output) = call.end { output } else { None };
    output.filter(|it| !tape.is_nil(Some(*it))).or(call.input)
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
pub(super) fn parts(
    tape: &Tape,
    value: Option<Node>,
) -> impl Iterator<Item = (Node, [Option<Node>; 3])> {
    let accesses = value.and_then(|value| tape.list(value)).map(|list| tape.parts(list));
    accesses.into_iter().flatten().map(|node| (node, access(tape, node)))
}

/// If a transaction appends or reads a list, the keys that are registers nevertheless.
fn registers(tape: &Tape, calls: &[Call]) -> Option<Map<Scalar, ()>> {
    let all = || calls.iter().flat_map(|call| parts(tape, value(tape, call)).map(|it| it.1));
    let is = |name: Option<Node>, names: &[&str]| {
        scalar(tape, name).is_some_and(|name| names.iter().any(|it| tape.is(name, it)))
    };
    let is_list = |value: Option<Node>| value.is_some_and(|value| tape.list(value).is_some());
    all().find(|[name, _, value]| is(*name, &["append"]) || is_list(*value))?;
    let writes = all().filter(|[name, ..]| is(*name, &["w", "write", "put"]));
    Some(writes.filter_map(|[_, key, _]| Some((scalar(tape, key)?, ()))).collect())
}

fn accesses(
    tape: &Tape,
    value: Option<Node>,
    registers: Option<&Map<Scalar, ()>>,
) -> Result<Vec<(u64, Access)>, ReadErrorKind> {
    if value.is_none_or(|value| tape.list(value).is_none()) {
        let found = value.map_or_else(|| "nothing".to_owned(), |value| tape.short(value));
        let remedy = "A transaction is a list such as [[:r key value], [:w key value]].";
        return Err(ReadErrorKind::invalid(format!("{found} is no list of accesses"), remedy));
    }
    let mut found = Vec::new();
    for (node, [name, key, value]) in parts(tape, value) {
        let wrong = || {
            let remedy = "It is [:r key value], [:w key value] or [:append key value].";
            ReadErrorKind::invalid(format!("{} is no access", tape.short(node)), remedy)
        };
        let name = tape.text(scalar(tape, name).ok_or_else(wrong)?);
        let key = scalar(tape, key).ok_or_else(wrong)?;
        let is_list = || registers.is_some_and(|registers| !registers.contains_key(&key));
        let number = || scalar(tape, value).map(Scalar::number);
        let access = match &*name {
            "append" => Access::Append(number().ok_or_else(wrong)?),
            "w" | "write" | "put" => Access::Write(number().ok_or_else(wrong)?),
            "r" | "read" | "get" => match value.map(|value| tape.value(value)) {
                None | Some(Value::Nil | Value::Missing) if is_list() => Access::List(Vec::new()),
                None | Some(Value::Nil | Value::Missing) => Access::Read(None),
                Some(Value::List(parts)) => {
                    let list = tape.scalars(parts).ok_or_else(wrong)?;
                    Access::List(list.map(Scalar::number).collect())
                }
                Some(Value::Scalar(value)) => Access::Read(Some(value.number())),
                Some(Value::Bool(_) | Value::Set(_) | Value::Map(_)) => return Err(wrong()),
            },
            _ => return Err(wrong()),
        };
        found.push((key.number(), access));
    }
    Ok(found)
}
