//! The names of functions in files.

use super::words::plain;
use crate::hash::Map;
use crate::read::values::tape::{Scalar, Tape};

/// What an operation does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verb {
    Read,
    Write,
    Cas,
    Append,
    Delete,
    Increase,
    Decrease,
    Enqueue,
    Dequeue,
    Drain,
    Push,
    Pop,
    Send,
    Poll,
    /// A consumer of a log begins at another place.
    Assign,
    Watch,
    Broadcast,
    Generate,
    Acquire,
    Release,
    Add,
    Remove,
    Contains,
    Transfer,
    Transaction,
    /// A request of a Go program, whose input says what it does.
    Request,
    /// No model has the function, or the record names none.
    Unknown,
}

/// The names of each function, in small letters and without separators.
const NAMES: [(Verb, &[&str]); 25] = [
    (Verb::Read, &["read", "get", "r", "load", "readbalance", "balance"]),
    (Verb::Write, &["write", "put", "set", "w", "store", "update"]),
    (Verb::Cas, &["cas", "compareandset", "compareandswap"]),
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

/// Finds the meaning of the names in a file. Case and separators never matter.
#[derive(Debug)]
pub(crate) struct Functions<'a> {
    tape: &'a Tape,
    /// The caller's own names, each with a known one.
    renamed: &'a [(String, String)],
    known: Map<Scalar, Verb>,
}

impl<'a> Functions<'a> {
    pub(crate) fn new(tape: &'a Tape, renamed: &'a [(String, String)]) -> Self {
        Self { tape, renamed, known: Map::default() }
    }

    pub(crate) fn verb(&mut self, function: Option<Scalar>) -> Verb {
        let Some(function) = function else { return Verb::Unknown };
        *self.known.entry(function).or_insert_with(|| {
            let name = self.tape.text(function);
            let renamed = self.renamed.iter().find(|(own, _)| *own == name);
            let renamed =
                renamed.or_else(|| self.renamed.iter().find(|it| plain(&it.0) == plain(&name)));
            let name = plain(renamed.map_or(&*name, |(_, known)| known));
            let known = NAMES.iter().find(|(_, names)| names.contains(&&*name));
            known.map_or(Verb::Unknown, |(verb, _)| *verb)
        })
    }

    /// Whether two events may name the same function.
    pub(crate) fn agree(&mut self, one: Option<Scalar>, two: Option<Scalar>) -> bool {
        let (Some(first), Some(second)) = (one, two) else { return true };
        first == second
            || match (self.verb(one), self.verb(two)) {
                (Verb::Unknown, Verb::Unknown) => {
                    plain(&self.tape.text(first)) == plain(&self.tape.text(second))
                }
                (one, two) => one == two,
            }
    }
}
