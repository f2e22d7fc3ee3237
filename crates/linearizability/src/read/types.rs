//! Keeps values of different types apart, such as `7` and `"7"`.
//!
//! The models compare texts, which is exact unless a string and another value have the same text.
//! Such a string gets its quotes back here. Keys and amounts are converted instead, with a note.

use super::calls::{Call, Calls, End};
use super::events::{field, scalar};
use super::tape::{Node, Scalar, Tape, Value};
use super::verb::Verb;
use super::{Compare, ModelName, ReadError, ReadErrorKind, store, transactions};
use crate::hash::Map;

/// Makes strings differ from other values with their text. Returns what is assumed about types.
pub(super) fn distinguish(
    tape: &mut Tape,
    (calls, verbs): (&Calls, &[Verb]),
    model: ModelName,
    compare: Compare,
) -> Result<Vec<String>, ReadError> {
    let mut found = Found { tape, keys: Vec::new(), values: Vec::new() };
    let has_keys = calls.has_events && store::are_keyed(tape, &calls.calls, verbs);
    for (call, verb) in calls.calls.iter().zip(verbs) {
        found.call(call, *verb, model, has_keys);
    }
    let Found { keys, values, .. } = found;
    let example = |twins: &Map<Scalar, Node>| {
        let first = twins.values().min()?;
        Some(format!("{0} and {0:?}", tape.short(*first)))
    };
    let mut notes = Vec::new();
    notes.extend(example(&twins(tape, &keys)).map(|both| format!("{both} are the same key")));
    let mut strings = values.iter().filter(|node| tape.is_string(**node));
    let is_number = |node: &&Node| tape.show(**node).parse::<i64>().is_ok();
    if matches!(model, ModelName::Counter | ModelName::EventualCounter | ModelName::Bank) {
        let number = strings.find(is_number).map(|node| tape.short(*node));
        notes.extend(number.map(|text| format!("strings such as {text:?} count as numbers")));
        return Ok(notes);
    }
    if model == ModelName::Store && verbs.contains(&Verb::Append) {
        let number = values.iter().filter(|node| !tape.is_string(**node)).find(is_number);
        let number = number.map(|node| tape.short(*node));
        let note =
            |text| format!("numbers such as {text} count as strings, as values are appended");
        notes.extend(number.map(note));
        return Ok(notes);
    }
    let twins = twins(tape, &values);
    let Some(both) = example(&twins) else { return Ok(notes) };
    if compare == Compare::Text {
        notes.push(format!("{both} are the same value"));
        return Ok(notes);
    }
    notes.push(format!(
        "{both} are different values. If the store converts them, use --compare text"
    ));
    for node in values {
        let string = scalar(tape, Some(node)).filter(|_| tape.is_string(node));
        // A string that has quotes of its own must not become equal to one that gets them.
        let is_ambiguous = |it: &Scalar| twins.contains_key(it) || tape.text(*it).starts_with('"');
        if let Some(string) = string.filter(is_ambiguous) {
            let quoted = format!("{:?}", tape.text(string));
            let full = |_| ReadErrorKind::invalid("there are too many values", "");
            let replaced = tape.replace(node, quoted.as_bytes()).map_err(full);
            replaced.map_err(|kind| ReadError { line: 1, kind })?;
        }
    }
    Ok(notes)
}

/// The strings whose text a value of another type has, too, each with its first place.
fn twins(tape: &Tape, nodes: &[Node]) -> Map<Scalar, Node> {
    let mut strings: Map<Scalar, Node> = Map::default();
    let mut has_brackets = false;
    for &node in nodes.iter().filter(|node| tape.is_string(**node)) {
        let string = scalar(tape, Some(node)).expect("a string is a scalar");
        strings.entry(string).or_insert_with(|| {
            has_brackets |= tape.text(string).ends_with([']', '}']);
            node
        });
    }
    if strings.is_empty() {
        return strings;
    }
    let twin = |&node: &Node| {
        let text = match tape.value(node) {
            Value::Scalar(text) => text,
            Value::List(_) | Value::Set(_) | Value::Map(_) if !has_brackets => return None,
            Value::Nil
            | Value::Missing
            | Value::Bool(_)
            | Value::List(_)
            | Value::Set(_)
            | Value::Map(_) => tape.find(&tape.show(node))?,
        };
        Some((text, *strings.get(&text)?))
    };
    nodes.iter().filter(|node| !tape.is_string(**node)).filter_map(twin).collect()
}

/// The places of the keys and values of operations.
struct Found<'a> {
    tape: &'a Tape,
    keys: Vec<Node>,
    values: Vec<Node>,
}

impl Found<'_> {
    fn call(&mut self, call: &Call, verb: Verb, model: ModelName, has_keys: bool) {
        let tape = self.tape;
        let output = if let End::Ok(output) = call.end { output } else { None };
        self.keys.extend(call.key);
        if matches!(model, ModelName::Log | ModelName::Watches) {
            // The other inputs and outputs are offsets.
            let is_write = !matches!(verb, Verb::Read | Verb::Poll | Verb::Watch | Verb::Assign);
            let output = output.filter(|it| tape.list(*it).is_some() && verb != Verb::Assign);
            call.input.filter(|_| is_write).into_iter().chain(output).for_each(|it| self.entry(it));
            return;
        }
        for node in call.input.into_iter().chain(output) {
            match tape.list(node) {
                Some(_) if model == ModelName::Transactions => {
                    for (_, [_, key, value]) in transactions::parts(tape, Some(node)) {
                        self.keys.extend(key);
                        value.into_iter().for_each(|value| self.value(value));
                    }
                }
                Some(pair) if has_keys => {
                    let mut parts = tape.parts(pair);
                    self.keys.extend(parts.next());
                    parts.for_each(|value| self.value(value));
                }
                Some(_) | None => self.value(node),
            }
        }
    }

    /// Adds a value with all that it contains, except for the names of fields.
    fn value(&mut self, node: Node) {
        let tape = self.tape;
        self.values.push(node);
        match tape.value(node) {
            Value::List(parts) | Value::Set(parts) => {
                tape.parts(parts).for_each(|part| self.value(part));
            }
            Value::Map(parts) => tape.parts(parts).skip(1).step_by(2).for_each(|it| self.value(it)),
            Value::Nil | Value::Missing | Value::Bool(_) | Value::Scalar(_) => {}
        }
    }

    /// Adds the values in entries of a log. Each one comes after its offset and its key.
    fn entry(&mut self, node: Node) {
        let tape = self.tape;
        match tape.value(node) {
            Value::List(parts) => {
                let is_entry = scalar(tape, tape.parts(parts).next()).is_some();
                let skipped = if is_entry { tape.parts(parts).count() - 1 } else { 0 };
                tape.parts(parts).skip(skipped).for_each(|part| self.entry(part));
            }
            Value::Map(parts) => match field(tape, Some(node), &["value"]) {
                Some(value) => self.entry(value),
                None => tape.parts(parts).skip(1).step_by(2).for_each(|part| self.entry(part)),
            },
            Value::Nil | Value::Missing | Value::Bool(_) | Value::Scalar(_) | Value::Set(_) => {
                self.value(node);
            }
        }
    }
}
