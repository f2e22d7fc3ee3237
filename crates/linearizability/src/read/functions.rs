//! The names of functions in files, and the models that have them.

use super::calls::Call;
use super::tape::{Scalar, Tape};
use super::transactions::is_transaction;
use super::verb::Verb;
use super::{ReadError, ReadErrorKind, porcupine, shorten};
use std::collections::BTreeMap;

/// The usual name of each function comes first.
const NAMES: [(Verb, &[&str]); 25] = [
    (Verb::Read, &["read", "get", "r", "load", "read-balance", "balance"]),
    (Verb::Write, &["write", "put", "set", "w", "store", "update"]),
    (
        Verb::Cas,
        &["cas", "compare-and-set", "compare_and_set", "compare-and-swap", "compare_and_swap"],
    ),
    (Verb::Append, &["append"]),
    (Verb::Delete, &["delete", "del"]),
    (Verb::Increase, &["increment", "incr", "inc", "credit", "deposit"]),
    (Verb::Decrease, &["decrement", "decr", "dec", "debit", "withdraw"]),
    (Verb::Enqueue, &["enqueue", "offer"]),
    (Verb::Dequeue, &["dequeue", "receive"]),
    (Verb::Drain, &["drain"]),
    (Verb::Push, &["push"]),
    (Verb::Pop, &["pop"]),
    (Verb::Send, &["send", "produce"]),
    (Verb::Poll, &["poll", "consume"]),
    (Verb::Assign, &["assign", "subscribe", "seek", "crash"]),
    (Verb::Watch, &["watch"]),
    (Verb::Broadcast, &["broadcast"]),
    (Verb::Generate, &["generate"]),
    (Verb::Acquire, &["acquire", "lock"]),
    (Verb::Release, &["release", "unlock"]),
    (Verb::Add, &["add", "insert"]),
    (Verb::Remove, &["remove"]),
    (Verb::Contains, &["contains", "member"]),
    (Verb::Transfer, &["transfer"]),
    (Verb::Transaction, &["txn", "transaction"]),
];

/// The function with this name, which may be one of the caller's own names.
fn verb(name: &str, renamed: &[(String, String)]) -> Option<Verb> {
    let renamed = renamed.iter().find(|(own, _)| own == name).map(|(_, known)| known);
    let name = renamed.map_or(name, |known| known).to_ascii_lowercase();
    NAMES.iter().find(|(_, names)| names.contains(&&*name)).map(|(verb, _)| *verb)
}

/// The function of each call.
pub(super) fn verbs(
    tape: &Tape,
    calls: &[Call],
    renamed: &[(String, String)],
) -> Result<Vec<Verb>, ReadError> {
    let mut known: BTreeMap<Scalar, Verb> = BTreeMap::new();
    let mut verbs = Vec::with_capacity(calls.len());
    for call in calls {
        // The value shows whether it is a transaction. Its name may be that of a single access.
        if call.input.is_some_and(|input| is_transaction(tape, input)) {
            verbs.push(Verb::Transaction);
            continue;
        }
        if let Some(verb) = porcupine::verb(tape, call.input) {
            verbs.push(verb);
            continue;
        }
        let fail = |kind| ReadError { line: call.line, kind };
        let Some(function) = call.function else {
            let remedy = "Add the name of the function, such as read or write.";
            return Err(fail(ReadErrorKind::invalid("missing field `f`", remedy)));
        };
        let found = match known.get(&function) {
            Some(&verb) => verb,
            None => {
                let name = tape.text(function);
                let found = verb(&name, renamed);
                let found = found.ok_or_else(|| fail(unknown(&name)))?;
                known.insert(function, found);
                found
            }
        };
        verbs.push(found);
    }
    Ok(verbs)
}

fn unknown(name: &str) -> ReadErrorKind {
    let name = shorten(name);
    ReadErrorKind::UnknownFunction {
        remedy: format!(
            "If it means a known one, such as read, write, cas, add or enqueue, say so: \
             --function {name}=write."
        ),
        name,
    }
}
