//! The operations of Go programs that use Porcupine: the inputs and outputs of their own models.
//!
//! etcd's robustness tests and the key-value store of Porcupine's examples are known.

use super::ReadErrorKind;
use super::calls::{Call, End};
use super::events::field;
use super::store_reader::{Read, Reader};
use super::tape::{Node, Tape, Value};
use super::verb::Verb;
use crate::{KeyValueCall, KeyValueInput, KeyValueOutput};

fn text(tape: &Tape, node: Option<Node>) -> String {
    node.map_or_else(String::new, |node| tape.show(node))
}

fn first(tape: &Tape, list: Option<Node>) -> Option<Node> {
    tape.parts(tape.list(list?)?).next()
}

/// The type of an input, if it is an object of a Go program.
fn kind(tape: &Tape, input: Option<Node>) -> Option<String> {
    field(tape, input, &["Type", "Op"]).map(|kind| tape.show(kind).to_ascii_lowercase())
}

/// The function of such an input.
pub(super) fn verb(tape: &Tape, input: Option<Node>) -> Option<Verb> {
    Some(match &*kind(tape, input)? {
        "0" | "get" | "range" => Verb::Read,
        "2" | "append" => Verb::Append,
        _ => Verb::Write,
    })
}

/// Reads an operation. `None` if it has another form.
pub(super) fn of_call(reader: &mut Reader<'_>, call: &Call) -> Option<Read> {
    let (name, input) = (kind(reader.tape, call.input)?, call.input?);
    let has_error = |output| {
        field(reader.tape, Some(output), &["Error", "Err"])
            .is_some_and(|error| !text(reader.tape, Some(error)).is_empty())
    };
    let output = match call.end {
        End::Ok(output) => output.filter(|output| !has_error(*output)),
        End::Failed | End::Unknown => None,
    };
    Some(match &*name {
        "txn" => etcd_transaction(reader, input, output),
        "range" => {
            let range = field(reader.tape, Some(input), &["Range"]).or(Some(input));
            let found = field(reader.tape, output, &["Range"]);
            etcd_read(reader, range, found)
        }
        // These don't change values. A revoked lease deletes keys, but its tests don't use them.
        "leasegrant" | "leaserevoke" | "defragment" | "compact" => Ok(None),
        "0" | "get" => simple(reader, input, output, |_| KeyValueCall::Get),
        "1" | "put" => simple(reader, input, output, KeyValueCall::Put),
        "2" | "append" => simple(reader, input, output, KeyValueCall::Append),
        _ => Err(ReadErrorKind::invalid(
            format!("the input has the unknown type {name:?}"),
            "Known are the inputs of etcd's robustness tests, and get, put and append.",
        )),
    })
}

/// An operation such as `{"Op":1,"Key":"x","Value":"y"}`.
fn simple(
    reader: &mut Reader<'_>,
    input: Node,
    output: Option<Node>,
    call: impl Fn(crate::Symbol) -> KeyValueCall,
) -> Read {
    let key = text(reader.tape, field(reader.tape, Some(input), &["Key"]));
    let value = text(reader.tape, field(reader.tape, Some(input), &["Value"]));
    let (key, value) = (reader.intern(&key), reader.intern(&value));
    let input = KeyValueInput { key, call: call(value) };
    let Some(output) = output else {
        return Ok((input.call != KeyValueCall::Get).then_some((input, None)));
    };
    let found = field(reader.tape, Some(output), &["Value"])
        .or_else(|| matches!(reader.tape.value(output), Value::Scalar(_)).then_some(output));
    let output = if input.call == KeyValueCall::Get {
        reader.maybe(found).map_or(KeyValueOutput::Absent, KeyValueOutput::Value)
    } else {
        KeyValueOutput::Done
    };
    Ok(Some((input, Some(output))))
}

/// A transaction of etcd: a single operation on a key, possibly if the key has a certain revision.
fn etcd_transaction(reader: &mut Reader<'_>, input: Node, output: Option<Node>) -> Read {
    let tape = reader.tape;
    let input = field(tape, Some(input), &["Txn"]).or(Some(input));
    let output = field(tape, output, &["Txn"]).map(|found| (found, output));
    let failed = output.is_some_and(|(found, _)| {
        field(tape, Some(found), &["Failure"]).is_some_and(|it| tape.value(it) == Value::Bool(true))
    });
    let branch = if failed { "OperationsOnFailure" } else { "OperationsOnSuccess" };
    let operations = field(tape, input, &[branch]);
    let Some(operation) = first(tape, operations) else { return Ok(None) };
    let result = output.and_then(|(found, _)| first(tape, field(tape, Some(found), &["Results"])));
    let kind = text(tape, field(tape, Some(operation), &["Type"])).to_ascii_lowercase();
    let part = field(tape, Some(operation), &["Put", "Range", "Delete"]).or(Some(operation));
    if kind.starts_with("range") {
        return etcd_read(reader, part, result);
    }
    let key = text(tape, field(tape, part, &["Key"]));
    let value = etcd_value(tape, field(tape, part, &["Value"]));
    let (key, value) = (reader.intern(&key), reader.intern(&value));
    let call =
        if kind.starts_with("put") { KeyValueCall::Put(value) } else { KeyValueCall::Delete };
    let input = KeyValueInput { key, call };
    Ok(Some((input, output.map(|_| KeyValueOutput::Done))))
}

fn etcd_read(reader: &mut Reader<'_>, range: Option<Node>, found: Option<Node>) -> Read {
    let tape = reader.tape;
    // A read of several keys, or of an old revision, is no read of a register.
    let is_set = |names: &[&str]| {
        let value = text(tape, field(tape, range, names));
        !matches!(&*value, "" | "0" | "false")
    };
    let Some(found) = found else { return Ok(None) };
    if is_set(&["End", "WithPrefix"]) || is_set(&["Revision"]) {
        return Ok(None);
    }
    let key = text(tape, field(tape, range, &["Start", "Key"]));
    let value = first(tape, field(tape, Some(found), &["KVs"]));
    let value = value.map(|it| etcd_value(tape, field(tape, Some(it), &["Value"])));
    let input = KeyValueInput { key: reader.intern(&key), call: KeyValueCall::Get };
    let output = match value {
        Some(value) => KeyValueOutput::Value(reader.intern(&value)),
        None => KeyValueOutput::Absent,
    };
    Ok(Some((input, Some(output))))
}

/// A value or the hash of a long one.
fn etcd_value(tape: &Tape, value: Option<Node>) -> String {
    let plain = text(tape, field(tape, value, &["Value"]));
    if plain.is_empty() { text(tape, field(tape, value, &["Hash"])) } else { plain }
}
