//! Values that show by their shape what kind of operation they are.

use crate::read::values::tape::{Node, Tape};

/// The names of the accesses of a transaction.
pub(crate) const READS: [&str; 3] = ["r", "read", "get"];
pub(crate) const WRITES: [&str; 3] = ["w", "write", "put"];
pub(crate) const APPENDS: [&str; 1] = ["append"];

/// The name, the key and the value of an access: a list of them, or a map with these fields.
pub(crate) fn access(tape: &Tape, node: Node) -> [Option<Node>; 3] {
    if tape.map(node).is_some() {
        return [&["f"][..], &["key"], &["value", "values"]].map(|it| tape.field(Some(node), it));
    }
    let mut parts = tape.list(node).map(|list| tape.parts(list));
    let mut next = || parts.as_mut().and_then(Iterator::next);
    [next(), next(), next()]
}

/// Whether a value is a list of accesses.
pub(crate) fn is_transaction(tape: &Tape, value: Option<Node>) -> bool {
    let is_access = |node: Node| {
        let has_length = tape.list(node).is_none_or(|list| tape.parts(list).nth(3).is_none());
        let [name, key, _] = access(tape, node);
        let is_known =
            |name| [&READS[..], &WRITES, &APPENDS].iter().any(|it| tape.is_any(name, it));
        has_length && key.is_some() && tape.scalar(name).is_some_and(is_known)
    };
    let Some(accesses) = value.and_then(|value| tape.list(value)) else { return false };
    let mut accesses = tape.parts(accesses).peekable();
    accesses.peek().is_some() && accesses.all(is_access)
}

/// The type of an input such as `{"Op":1,"Key":"x"}`, which Go programs give to Porcupine.
pub(crate) fn porcupine_type(tape: &Tape, input: Option<Node>) -> Option<String> {
    let name = tape.scalar(tape.field(input, &["Type", "Op"]))?;
    Some(tape.text(name).to_ascii_lowercase())
}
