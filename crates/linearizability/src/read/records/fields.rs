//! The names of fields in files, and records with known fields.

use crate::hash::Map;
use crate::read::error::{ReadErrorKind, shorten};
use crate::read::values::tape::{Node, Parts, Scalar, Tape};

/// The meaning of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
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
const NAMES: [(&str, Field); 89] = [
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

/// What the name of a field is.
#[derive(Debug, Clone, Copy)]
enum Name {
    /// The name with this index in [`NAMES`].
    Known(usize),
    /// Perhaps a misspelling of the name with this index.
    NearMiss(usize),
    Other,
}

impl Name {
    fn of(text: &str) -> Self {
        let index = |name: &str| NAMES.iter().position(|it| it.0 == name);
        let missed = || WATCHED.into_iter().find(|it| is_near_miss(text, it)).and_then(index);
        index(text).map(Self::Known).or_else(|| missed().map(Self::NearMiss)).unwrap_or(Self::Other)
    }
}

/// Finds the known fields in the maps of a file.
#[derive(Debug, Default)]
pub(crate) struct FieldNames(Map<Scalar, Name>);

impl FieldNames {
    /// The fields of a map.
    ///
    /// # Errors
    ///
    /// When the map has a known name twice.
    pub(crate) fn fields(&mut self, tape: &Tape, map: Parts) -> Result<Fields, ReadErrorKind> {
        let mut found = Fields::default();
        for (name, value) in tape.pairs(map) {
            let Some(name) = tape.scalar(Some(name)) else { continue };
            match *self.0.entry(name).or_insert_with(|| Name::of(&tape.text(name))) {
                Name::Known(index) => {
                    let field = &mut found.known[NAMES[index].1 as usize];
                    if field.is_some_and(|(other, _)| index == other) {
                        let problem =
                            format!("the record has the field `{}` twice", NAMES[index].0);
                        return Err(ReadErrorKind::invalid(problem, "Remove one of them."));
                    }
                    if field.is_none_or(|(other, _)| index < other) {
                        *field = Some((index, value));
                    }
                }
                Name::NearMiss(index) => found.near_misses.push((name, index)),
                Name::Other => {}
            }
        }
        found.name_times();
        Ok(found)
    }
}

/// The known fields of a record.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fields {
    /// The index of the name, and the value.
    known: [Option<(usize, Node)>; FIELD_COUNT],
    /// Unknown names, each with the index of a similar one.
    near_misses: Vec<(Scalar, usize)>,
}

impl Fields {
    /// Beside a time `invoke`, a `response` is a time and no output.
    fn name_times(&mut self) {
        let name = |field| self.name(field);
        let are_times =
            (name(Field::Call), name(Field::Output)) == (Some("invoke"), Some("response"));
        if are_times && name(Field::Return).is_none() {
            self.known[Field::Return as usize] = self.known[Field::Output as usize].take();
        }
    }

    /// Checks that the record does not lack one of the fields `needed` because of a typo.
    pub(crate) fn check_typos(&self, tape: &Tape, needed: &[Field]) -> Result<(), ReadErrorKind> {
        let is_missed = |(_, index): &&(Scalar, usize)| {
            needed.contains(&NAMES[*index].1) && self.get(NAMES[*index].1).is_none()
        };
        let Some(&(name, index)) = self.near_misses.iter().find(is_missed) else { return Ok(()) };
        Err(ReadErrorKind::invalid(
            format!("unknown field `{}`", shorten(&tape.text(name))),
            format!("Rename it to `{}` if it means that, or remove it.", NAMES[index].0),
        ))
    }

    /// The name that a field has in the record.
    pub(crate) fn name(&self, field: Field) -> Option<&'static str> {
        self.known[field as usize].map(|(index, _)| NAMES[index].0)
    }

    /// The value of a field.
    pub(crate) fn get(&self, field: Field) -> Option<Node> {
        self.known[field as usize].map(|(_, node)| node)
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
