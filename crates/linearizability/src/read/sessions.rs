//! The formats of other checkers for transactions. They have no times, only the order of each
//! session.

use super::tape::{Node, Tape, Value};
use super::{ReadError, ReadErrorKind, events};
use crate::hash::Map;
use crate::transactions::{Access, Outcome, Transaction};

/// The end of a transaction without times. All transactions are concurrent.
pub(super) const NO_TIME: Outcome = Outcome::Committed(i64::MAX - 1);

/// Transactions in the order of each session.
#[derive(Debug)]
pub(super) struct Sessions {
    pub(super) transactions: Vec<Transaction>,
    /// Whether the format says that each key is 0 at first.
    pub(super) starts_at_zero: bool,
    pub(super) notes: Vec<String>,
}

/// The texts of files, each with the number of lines before it.
type Files<'a> = &'a [(&'a [u8], u64)];

/// The lines of a file that are not empty, with their numbers.
fn lines<'a>(&(text, offset): &(&'a [u8], u64)) -> impl Iterator<Item = (u64, &'a [u8])> + use<'a> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    (offset + 1..).zip(lines).filter(|it| !it.1.is_empty())
}

/// The number of the scalar for an integer.
pub(super) fn scalar(tape: &mut Tape, integer: i128) -> Result<u64, ReadErrorKind> {
    let full = |_| ReadErrorKind::invalid("there are too many values before this line", "");
    tape.integer(integer).map(super::tape::Scalar::number).map_err(full)
}

/// Reads Plume's lines, such as `w(1,2,0,5)`: the key, the value, the session and the transaction.
/// The initial value is 0, and the transaction -1 aborted.
pub(super) fn of_plume(files: Files<'_>, tape: &mut Tape) -> Result<Sessions, ReadError> {
    let mut transactions: Vec<Transaction> = Vec::new();
    let mut places: Map<(i64, i64), usize> = Map::default();
    for (line, text) in files.iter().flat_map(lines) {
        let Some((is_write, [key, value, session, transaction])) = plume_event(text) else {
            let problem = "expected `r(key,value,session,transaction)` or `w(..)`";
            return Err(ReadError {
                line,
                kind: ReadErrorKind::malformed(problem.to_owned(), false),
            });
        };
        let mut scalar = |it: i64| scalar(tape, it.into()).map_err(|kind| ReadError { line, kind });
        let (key, value) = (scalar(key)?, scalar(value)?);
        let access = if is_write { Access::Write(value) } else { Access::Read(Some(value)) };
        let place = *places.entry((session, transaction)).or_insert(transactions.len());
        if place == transactions.len() {
            let outcome = if transaction < 0 { Outcome::Aborted } else { NO_TIME };
            let process = session.unsigned_abs();
            let accesses = Vec::new();
            transactions.push(Transaction { id: line, process, call: 0, outcome, accesses });
        }
        transactions[place].accesses.push((key, access));
    }
    Ok(Sessions { transactions, starts_at_zero: true, notes: Vec::new() })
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
pub(super) fn of_lines(files: Files<'_>, tape: &mut Tape) -> Result<Sessions, ReadError> {
    let mut transactions: Vec<Transaction> = Vec::new();
    let (mut process, mut is_new) = (0, true);
    for (line, text) in files.iter().flat_map(|file| lines(file).chain([(0, &b"="[..])])) {
        if text.iter().all(|byte| b"-=".contains(byte)) {
            process += u64::from(text[0] == b'=');
            is_new = true;
            continue;
        }
        let mut words = text.split(u8::is_ascii_whitespace);
        let (Some(name @ (b"r" | b"w")), Some(key), Some(value), None) =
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
    Ok(Sessions { transactions, starts_at_zero: false, notes: Vec::new() })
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
pub(super) fn of_dbcop(tape: &Tape, sessions: &[Node]) -> Result<Sessions, ReadError> {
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
    let notes = vec!["line numbers count the transactions of the file".to_owned()];
    Ok(Sessions { transactions, starts_at_zero: false, notes })
}
