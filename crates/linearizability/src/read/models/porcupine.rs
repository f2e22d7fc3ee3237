//! The operations of Go programs that use Porcupine: the inputs and outputs of their own models.
//!
//! etcd's robustness tests and the key-value store of Porcupine's examples are known.

use crate::read::calls::call::Call;
use crate::read::error::{ReadErrorKind, shorten};
use crate::read::records::functions::Verb;
use crate::read::records::shapes::porcupine_type;
use crate::read::values::spelling::show;
use crate::read::values::tape::{Node, Tape};

/// An operation on one key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    pub(crate) verb: Verb,
    pub(crate) key: Option<Node>,
    pub(crate) value: Option<Node>,
    /// What a read found. `None` if the outcome is unknown.
    pub(crate) found: Option<Option<Node>>,
}

/// `None` for a request that changes no value, and that is no read of one key.
type Parsed = Result<Option<Request>, ReadErrorKind>;

fn text(tape: &Tape, node: Option<Node>) -> String {
    node.map_or_else(String::new, |node| show(tape, node))
}

fn items(tape: &Tape, list: Option<Node>) -> impl Iterator<Item = Node> {
    list.and_then(|list| tape.list(list)).into_iter().flat_map(|list| tape.parts(list))
}

fn unsupported(what: &str) -> ReadErrorKind {
    let remedy = "Only requests that read or write one key can be checked.";
    ReadErrorKind::invalid(format!("{what} is not supported"), remedy)
}

pub(crate) fn appends(tape: &Tape, call: &Call) -> bool {
    matches!(porcupine_type(tape, call.input).as_deref(), Some("2" | "append"))
}

pub(crate) fn request(tape: &Tape, call: &Call) -> Parsed {
    let has_error = |output| !text(tape, tape.field(Some(output), &["Error", "Err"])).is_empty();
    let (input, output) = (call.input, call.result().flatten().filter(|it| !has_error(*it)));
    // An operation such as `{"Op":1,"Key":"x","Value":"y"}`.
    let simple = |verb| {
        let (value, found) = if verb == Verb::Read {
            (None, output.map(|output| value_in(tape, output)).transpose()?)
        } else {
            (input.map(|input| value_in(tape, input)).transpose()?.flatten(), output.map(|_| None))
        };
        Ok(Some(Request { verb, key: tape.field(input, &["Key"]), value, found }))
    };
    match &*porcupine_type(tape, input).unwrap_or_default() {
        "txn" => etcd_transaction(tape, input, output),
        "range" => {
            let range = tape.field(input, &["Range"]).or(input);
            Ok(etcd_read(tape, range, tape.field(output, &["Range"])))
        }
        "leasegrant" | "defragment" | "compact" => Ok(None),
        "leaserevoke" => Err(unsupported("a request that deletes the keys of a lease")),
        "0" | "get" => simple(Verb::Read),
        "1" | "put" => simple(Verb::Write),
        "2" | "append" => simple(Verb::Append),
        name => Err(ReadErrorKind::invalid(
            format!("the input has the unknown type {:?}", shorten(name)),
            "Known are the inputs of etcd's robustness tests, and get, put and append.",
        )),
    }
}

/// The value in the input of a write or in the output of a read. Go may leave out an empty `Value`,
/// but if there is an unknown field instead, that one may have the value.
fn value_in(tape: &Tape, node: Node) -> Result<Option<Node>, ReadErrorKind> {
    let Some(map) = tape.map(node) else { return Ok(Some(node)) };
    let names = || tape.pairs(map).filter_map(|(name, _)| tape.scalar(Some(name)));
    let other = names().find(|name| !tape.is_any(*name, &["Op", "Type", "Key", "Error", "Err"]));
    match other {
        Some(other) if !names().any(|name| tape.is_any(name, &["Value"])) => {
            Err(ReadErrorKind::invalid(
                format!(
                    "the operation has a field `{}`, but no `Value`",
                    shorten(&tape.text(other))
                ),
                "Record the value that was written or read in `Value`, even if it is empty.",
            ))
        }
        Some(_) | None => Ok(tape.field(Some(node), &["Value"])),
    }
}

/// A transaction of etcd: a single operation on a key, possibly if the key has a certain revision.
fn etcd_transaction(tape: &Tape, input: Option<Node>, output: Option<Node>) -> Parsed {
    let input = tape.field(input, &["Txn"]).or(input);
    let output = tape.field(output, &["Txn"]);
    let has_failed = tape.bool(tape.field(output, &["Failure"])) == Some(true);
    let branch = if has_failed { "OperationsOnFailure" } else { "OperationsOnSuccess" };
    let mut operations = items(tape, tape.field(input, &[branch]));
    let Some(operation) = operations.next() else { return Ok(None) };
    if operations.next().is_some() {
        return Err(unsupported("a transaction of etcd with several operations"));
    }
    let kind = text(tape, tape.field(Some(operation), &["Type"])).to_ascii_lowercase();
    let part = tape.field(Some(operation), &[kind.split('-').next().unwrap_or_default()]);
    let part = part.or(Some(operation));
    if kind.starts_with("range") {
        return Ok(etcd_read(tape, part, items(tape, tape.field(output, &["Results"])).next()));
    }
    Ok(Some(Request {
        verb: if kind.starts_with("put") { Verb::Write } else { Verb::Delete },
        key: tape.field(part, &["Key"]),
        value: etcd_value(tape, tape.field(part, &["Value"])),
        found: output.map(|_| None),
    }))
}

fn etcd_read(tape: &Tape, range: Option<Node>, found: Option<Node>) -> Option<Request> {
    // A read of several keys, or of an old revision, is no read of a register.
    let is_set =
        |name: &str| !matches!(&*text(tape, tape.field(range, &[name])), "" | "0" | "false");
    if ["End", "WithPrefix", "Revision"].into_iter().any(is_set) {
        return None;
    }
    let value = |found| {
        let pair = items(tape, tape.field(Some(found), &["KVs"])).next();
        etcd_value(tape, tape.field(pair, &["Value"]))
    };
    let key = tape.field(range, &["Start", "Key"]);
    Some(Request { verb: Verb::Read, key, value: None, found: found.map(value) })
}

/// A value, or the hash of a long one.
fn etcd_value(tape: &Tape, value: Option<Node>) -> Option<Node> {
    let plain = tape.field(value, &["Value"]).filter(|plain| !show(tape, *plain).is_empty());
    plain.or_else(|| tape.field(value, &["Hash"])).or(value)
}
