//! The names of fields in files, and records with known fields.

use super::ReadErrorKind;
use super::tape::{Node, Parts, Scalar, Tape, Value};
use super::transactions::is_transaction;

/// The meaning of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    Process,
    /// Whether the record is a call or a return.
    Kind,
    Function,
    Key,
    Value,
    Input,
    Output,
    Call,
    Return,
    Time,
    Id,
    Error,
    Server,
    Version,
    /// The place of a write in the order of the store.
    Revision,
    /// Whether the system has had time to converge.
    Final,
}

const FIELD_COUNT: usize = 16;

/// All known names. If a record has several names of a field, the first one counts.
pub(super) const NAMES: [(&str, Field); 89] = [
    ("process", Field::Process),
    ("client", Field::Process),
    ("client_id", Field::Process),
    ("client-id", Field::Process),
    ("clientId", Field::Process),
    ("ClientId", Field::Process),
    ("ClientID", Field::Process),
    ("thread", Field::Process),
    ("worker", Field::Process),
    ("session", Field::Process),
    ("type", Field::Kind),
    ("Type", Field::Kind),
    ("kind", Field::Kind),
    ("event", Field::Kind),
    ("phase", Field::Kind),
    ("status", Field::Kind),
    ("f", Field::Function),
    ("function", Field::Function),
    ("op", Field::Function),
    ("operation", Field::Function),
    ("action", Field::Function),
    ("key", Field::Key),
    ("Key", Field::Key),
    ("value", Field::Value),
    ("Value", Field::Value),
    ("val", Field::Value),
    ("arg", Field::Value),
    ("args", Field::Value),
    ("txn", Field::Value),
    ("ops", Field::Value),
    ("mops", Field::Value),
    ("input", Field::Input),
    ("Input", Field::Input),
    ("output", Field::Output),
    ("Output", Field::Output),
    ("result", Field::Output),
    ("response", Field::Output),
    ("call", Field::Call),
    ("Call", Field::Call),
    ("call_time", Field::Call),
    ("call_ns", Field::Call),
    ("start", Field::Call),
    ("start_time", Field::Call),
    ("start_ns", Field::Call),
    ("started_at", Field::Call),
    ("invoke", Field::Call),
    ("invoke_time", Field::Call),
    ("invoked_at", Field::Call),
    ("return", Field::Return),
    ("Return", Field::Return),
    ("return_time", Field::Return),
    ("return_ns", Field::Return),
    ("returned", Field::Return),
    ("returned_at", Field::Return),
    ("end", Field::Return),
    ("end_time", Field::Return),
    ("end_ns", Field::Return),
    ("ended_at", Field::Return),
    ("completed_at", Field::Return),
    ("complete_time", Field::Return),
    ("time", Field::Time),
    ("t_ns", Field::Time),
    ("time_ns", Field::Time),
    ("timestamp", Field::Time),
    ("ts", Field::Time),
    ("at", Field::Time),
    ("op_id", Field::Id),
    ("op-id", Field::Id),
    ("opId", Field::Id),
    ("request_id", Field::Id),
    ("requestId", Field::Id),
    ("id", Field::Id),
    ("error", Field::Error),
    ("Error", Field::Error),
    ("node", Field::Server),
    ("server", Field::Server),
    ("replica", Field::Server),
    ("primary-node", Field::Server),
    ("host", Field::Server),
    ("version", Field::Version),
    ("Version", Field::Version),
    ("revision", Field::Revision),
    ("commit_version", Field::Revision),
    ("commit-version", Field::Revision),
    ("commitVersion", Field::Revision),
    ("commit_ts", Field::Revision),
    ("offset", Field::Revision),
    ("final?", Field::Final),
    ("final", Field::Final),
];

/// The names whose near misses are errors: a misspelt `return` would make an operation pending.
const WATCHED: [&str; 8] = ["process", "type", "key", "value", "output", "call", "return", "time"];

/// The known fields of a record.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Record {
    /// The number of the name, and the value.
    fields: [Option<(usize, Node)>; FIELD_COUNT],
}

impl Record {
    /// The fields of a map.
    ///
    /// # Errors
    ///
    /// When an unknown name is a near miss of a known one that the map lacks.
    pub(super) fn new(tape: &Tape, map: Parts) -> Result<Self, ReadErrorKind> {
        let mut record = Self::default();
        let mut unknown: Option<Vec<Scalar>> = None;
        let mut parts = tape.parts(map);
        while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
            let Value::Scalar(name) = tape.value(name) else { continue };
            let Some(number) = tape.known(name).filter(|number| *number < NAMES.len()) else {
                unknown.get_or_insert_default().push(name);
                continue;
            };
            let field = &mut record.fields[NAMES[number].1 as usize];
            if field.is_none_or(|(other, _)| number < other) {
                *field = Some((number, value));
            }
        }
        record.name_times();
        for name in unknown.into_iter().flatten() {
            let text = tape.text(name);
            let is_missed = |known: &&&str| {
                let field = NAMES.iter().find(|it| it.0 == **known).expect("it is known").1;
                record.get(field).is_none() && is_near_miss(&text, known)
            };
            if let Some(known) = WATCHED.iter().find(is_missed) {
                return Err(ReadErrorKind::invalid(
                    format!("unknown field `{text}`"),
                    format!("Rename it to `{known}` if it means that, or remove it."),
                ));
            }
        }
        Ok(record)
    }

    /// Beside a time `invoke`, a `response` is a time and no output.
    fn name_times(&mut self) {
        let name = |field: Field| self.fields[field as usize].map(|(number, _)| NAMES[number].0);
        let are_times =
            (name(Field::Call), name(Field::Output)) == (Some("invoke"), Some("response"));
        if are_times && name(Field::Return).is_none() {
            self.fields[Field::Return as usize] = self.fields[Field::Output as usize].take();
        }
    }

    /// The field that says how a transaction ended in the place of its results, such as
    /// `"result": "aborted"`. It is no output then.
    pub(super) fn take_status(&mut self, tape: &Tape) -> Option<Node> {
        let output = self.get(Field::Output)?;
        let value = self.get(Field::Value).or_else(|| self.get(Field::Input))?;
        let is_word = matches!(tape.value(output), Value::Scalar(_) | Value::Bool(_));
        let is_status = is_word && is_transaction(tape, value);
        is_status.then(|| self.fields[Field::Output as usize].take())?.map(|field| field.1)
    }

    /// The version that the store reported.
    pub(super) fn revision(&self) -> Option<Node> {
        self.get(Field::Revision).or_else(|| self.get(Field::Version))
    }

    pub(super) fn is_final(&self, tape: &Tape) -> bool {
        self.get(Field::Final).is_some_and(|it| tape.value(it) == Value::Bool(true))
    }

    /// The value of a field.
    pub(super) fn get(&self, field: Field) -> Option<Node> {
        self.fields[field as usize].map(|(_, node)| node)
    }
}

/// Whether one letter is missing, added, wrong, or two neighbours are swapped. The first letter is
/// usually right, and `wall` is not `call`.
fn is_near_miss(text: &str, known: &str) -> bool {
    let (text, known) = (text.as_bytes(), known.as_bytes());
    if known.len() < 4 || text.first() != known.first() || text.len().abs_diff(known.len()) > 1 {
        return false;
    }
    let start = text.iter().zip(known).take_while(|(a, b)| a == b).count();
    let ends = text[start..].iter().rev().zip(known[start..].iter().rev());
    let end = ends.take_while(|(a, b)| a == b).count();
    let (text, known) = (&text[start..text.len() - end], &known[start..known.len() - end]);
    match (text, known) {
        ([_], [_]) | ([_], []) | ([], [_]) => true,
        ([a, b], [c, d]) => (a, b) == (d, c),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_misses_have_one_mistake() {
        for text in ["retrun", "retun", "returnn", "rettrn"] {
            assert!(is_near_miss(text, "return"), "{text}");
        }
        for text in ["return", "node", "returned_at", "rtrn", "eturn"] {
            assert!(!is_near_miss(text, "return"), "{text}");
        }
        // Short words are often other words.
        assert!(!is_near_miss("keys", "key"));
    }
}
