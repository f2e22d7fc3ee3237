//! The formats of other checkers for transactions. They have no times, only the order of each
//! session.

use super::tape::{Node, Tape, Value};
use super::{ReadError, ReadErrorKind, events};
use crate::hash::Map;
use crate::transactions::{Access, History, Outcome, Transaction};

/// The end of a transaction without times. All transactions are concurrent.
const NO_TIME: Outcome = Outcome::Committed(i64::MAX - 1);

/// Reads Plume's lines, such as `w(1,2,0,5)`: the key, the value, the session and the transaction.
/// The initial value is 0, and the transaction -1 aborted.
pub(super) fn of_plume(text: &[u8], tape: &mut Tape) -> Result<History, ReadError> {
    let mut transactions: Vec<Transaction> = Vec::new();
    let mut places: Map<i64, usize> = Map::default();
    for (line, text) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        let text = text.trim_ascii();
        if text.is_empty() {
            continue;
        }
        let Some((is_write, [key, value, session, transaction])) = plume_event(text) else {
            let problem = "expected `r(key,value,session,transaction)` or `w(..)`";
            return Err(ReadError {
                line,
                kind: ReadErrorKind::malformed(problem.to_owned(), false),
            });
        };
        let mut scalar = |number: i64| {
            let full = |_| ReadErrorKind::invalid("there are too many values before this line", "");
            let scalar = tape.scalar(number.to_string().as_bytes()).map_err(full);
            scalar.map(super::tape::Scalar::number).map_err(|kind| ReadError { line, kind })
        };
        let (key, number) = (scalar(key)?, scalar(value)?);
        let access = match (is_write, value) {
            (true, _) => Access::Write(number),
            (false, 0) => Access::Read(None),
            (false, _) => Access::Read(Some(number)),
        };
        let place = *places.entry(transaction).or_insert(transactions.len());
        if place == transactions.len() {
            let outcome = if transaction < 0 { Outcome::Aborted } else { NO_TIME };
            let process = session.unsigned_abs();
            let accesses = Vec::new();
            transactions.push(Transaction { id: line, process, call: 0, outcome, accesses });
        }
        transactions[place].accesses.push((key, access));
    }
    history(transactions)
}

fn plume_event(text: &[u8]) -> Option<(bool, [i64; 4])> {
    let is_write = text.starts_with(b"w(");
    let numbers = std::str::from_utf8(text.strip_prefix(if is_write { b"w(" } else { b"r(" })?);
    let mut numbers = numbers.ok()?.strip_suffix(')')?.split(',').map(|it| it.trim().parse().ok());
    let mut next = || numbers.next().flatten();
    Some((is_write, [next()?, next()?, next()?, next()?]))
}

/// Reads AWDIT's lines, such as `w 1 2`. A line of `-` ends a transaction, and a line of `=` ends a
/// session.
pub(super) fn of_lines(text: &[u8], tape: &mut Tape) -> Result<History, ReadError> {
    let mut transactions: Vec<Transaction> = Vec::new();
    let (mut process, mut is_new) = (0, true);
    for (line, text) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        let text = text.trim_ascii();
        if text.is_empty() {
            continue;
        }
        if text.iter().all(|byte| b"-=".contains(byte)) {
            process += u64::from(text[0] == b'=');
            is_new = true;
            continue;
        }
        let mut words = text.split(u8::is_ascii_whitespace);
        let (Some(name), Some(key), Some(value), None) =
            (words.next(), words.next(), words.next(), words.next())
        else {
            let problem = "expected `r KEY VALUE`, `w KEY VALUE`, `-----` or `=====`";
            return Err(ReadError {
                line,
                kind: ReadErrorKind::malformed(problem.to_owned(), false),
            });
        };
        let mut number = |text: &[u8]| {
            let full = |_| ReadErrorKind::invalid("there are too many values before this line", "");
            let scalar = tape.scalar(text).map_err(full).map_err(|kind| ReadError { line, kind });
            scalar.map(super::tape::Scalar::number)
        };
        let (key, value) = (number(key)?, number(value)?);
        if std::mem::take(&mut is_new) {
            let (outcome, accesses) = (NO_TIME, Vec::new());
            transactions.push(Transaction { id: line, process, call: 0, outcome, accesses });
        }
        let access = if name == b"w" { Access::Write(value) } else { Access::Read(Some(value)) };
        transactions.last_mut().expect("the first line begins one").accesses.push((key, access));
    }
    history(transactions)
}

fn history(transactions: Vec<Transaction>) -> Result<History, ReadError> {
    let mut history = History::new();
    for transaction in transactions {
        let line = transaction.id;
        history.add(transaction).map_err(|error| ReadError {
            line,
            kind: ReadErrorKind::invalid(error.to_string(), ""),
        })?;
    }
    Ok(history)
}

/// Whether a value is one of the sessions of `dbcop`.
pub(super) fn is_session(tape: &Tape, node: Node) -> bool {
    let Value::List(parts) = tape.value(node) else { return false };
    tape.parts(parts).all(|transaction| field(tape, transaction, "events").is_some())
}

fn field(tape: &Tape, object: Node, name: &str) -> Option<Node> {
    let mut parts = tape.parts(tape.map(object)?);
    while let (Some(key), Some(value)) = (parts.next(), parts.next()) {
        if events::scalar(tape, Some(key)).is_some_and(|key| tape.text(key) == name) {
            return Some(value);
        }
    }
    None
}

/// Reads the sessions of `dbcop`: lists of transactions with `events` and `committed`.
pub(super) fn of_dbcop(tape: &Tape, sessions: &[Node]) -> Result<History, ReadError> {
    let mut transactions = Vec::new();
    for (process, session) in (0..).zip(sessions) {
        let Value::List(parts) = tape.value(*session) else { continue };
        for transaction in tape.parts(parts) {
            let is_committed = field(tape, transaction, "committed")
                .map(|it| tape.value(it) != Value::Bool(false));
            let outcome = if is_committed == Some(false) { Outcome::Aborted } else { NO_TIME };
            let id = transactions.len() as u64 + 1;
            let events = field(tape, transaction, "events").map(|events| tape.value(events));
            let Some(Value::List(events)) = events else { continue };
            let access = |event: Node| {
                let (write, read) = (field(tape, event, "Write"), field(tape, event, "Read"));
                let part = |name| events::scalar(tape, field(tape, write.or(read)?, name));
                let key = part("variable")?.number();
                let version = part("version").map(super::tape::Scalar::number);
                Some((
                    key,
                    match write {
                        Some(_) => Access::Write(version?),
                        None => Access::Read(version),
                    },
                ))
            };
            let accesses: Option<Vec<_>> = tape.parts(events).map(access).collect();
            let Some(accesses) = accesses else {
                let problem = format!("transaction {id} has an event without variable and version");
                let kind = ReadErrorKind::invalid(
                    problem,
                    "Events are {\"Write\": {..}} or {\"Read\": {..}}.",
                );
                return Err(ReadError { line: 1, kind });
            };
            transactions.push(Transaction { id, process, call: 0, outcome, accesses });
        }
    }
    history(transactions)
}
