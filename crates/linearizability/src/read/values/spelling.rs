//! The text of a value. The parts of maps and sets are sorted, so equal values have equal texts.

use super::tape::{Atom, Node, Tape, Type, Value};
use super::{number, time};
use crate::read::error::shorten;
use std::borrow::Cow;

/// How much of the type of a value its text shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Spelling {
    /// The notation of EDN. Different values have different texts.
    Exact,
    /// Without tags, colons and needless quotes. `7` and `"7"` have the same text.
    Plain,
    /// Like [`Spelling::Plain`], and a string that holds a number is spelled as that number.
    Numeric,
}

/// The text of a value.
pub(crate) fn spell(tape: &Tape, node: Node, spelling: Spelling) -> Cow<'_, str> {
    match tape.scalar(Some(node)) {
        Some(scalar) if spelling == Spelling::Plain => tape.text(scalar),
        Some(scalar) if spelling == Spelling::Numeric => numeric(&tape.text(scalar)).into(),
        Some(_) | None => part(tape, node, spelling).into(),
    }
}

/// The plain text of a value.
pub(crate) fn show(tape: &Tape, node: Node) -> String {
    spell(tape, node, Spelling::Plain).into_owned()
}

/// The beginning of the plain text of a value, for messages.
pub(crate) fn short(tape: &Tape, node: Node) -> String {
    shorten(&show(tape, node))
}

/// Whether two values are equal. A missing one is nil.
pub(crate) fn are_equal(tape: &Tape, one: Option<Node>, two: Option<Node>) -> bool {
    match (tape.present(one), tape.present(two)) {
        (Some(one), Some(two)) if tape.is_copy(one, two) => true,
        (Some(one), Some(two)) if tape.atom(one).is_none() && tape.atom(two).is_none() => {
            part(tape, one, Spelling::Exact) == part(tape, two, Spelling::Exact)
        }
        (one, two) => one.is_none() && two.is_none(),
    }
}

/// The text of a value in a collection, where spaces separate the parts.
fn part(tape: &Tape, node: Node, spelling: Spelling) -> String {
    let spell = |node| part(tape, node, spelling);
    if let Some(atom) = tape.atom(node) {
        return word(tape, atom, spelling);
    }
    if let Some((tag, inner)) = tape.tag(node) {
        let is_exact = spelling == Spelling::Exact;
        return if is_exact { tagged(tape, &tape.text(tag), inner) } else { spell(inner) };
    }
    let (open, parts, close) = match tape.value(node) {
        Value::Missing if spelling == Spelling::Exact => return ":nil".to_owned(),
        Value::Nil | Value::Missing => return "nil".to_owned(),
        Value::Bool(value) => return value.to_string(),
        Value::Scalar(_) => unreachable!("a scalar is an atom, or has a tag"),
        Value::List(parts) => {
            ("[", tape.parts(parts).map(spell).collect::<Vec<_>>().join(" "), "]")
        }
        Value::Set(parts) => {
            let mut parts: Vec<String> = tape.parts(parts).map(spell).collect();
            // Shorter texts come first, which sorts natural numbers by size.
            parts.sort_unstable_by(|one, two| one.len().cmp(&two.len()).then_with(|| one.cmp(two)));
            parts.dedup();
            ("#{", parts.join(" "), "}")
        }
        Value::Map(parts) => {
            let pair = |(key, value)| spell(key) + " " + &spell(value);
            let mut pairs: Vec<String> = tape.pairs(parts).map(pair).collect();
            pairs.sort_unstable();
            ("{", pairs.join(", "), "}")
        }
    };
    [open, &parts, close].concat()
}

fn word(tape: &Tape, atom: Atom, spelling: Spelling) -> String {
    let text = tape.text(atom.scalar());
    let is_plain = |letter: char| letter.is_alphanumeric() || "_-+.:/?!*".contains(letter);
    let is_word = !text.is_empty() && text.chars().all(is_plain);
    match (spelling, atom.type_of()) {
        (Spelling::Exact, Type::Number | Type::Symbol) => text.into_owned(),
        (Spelling::Exact, Type::Keyword) => format!(":{text}"),
        (Spelling::Exact, Type::Character) => format!("\\{text:?}"),
        (Spelling::Plain, _) if is_word => text.into_owned(),
        (Spelling::Numeric, _) if is_word => numeric(&text),
        (Spelling::Exact, Type::String) | (Spelling::Plain | Spelling::Numeric, _) => {
            format!("{text:?}")
        }
    }
}

/// EDN defines two tags. Instants are equal if they are the same time, and UUIDs have no case.
fn tagged(tape: &Tape, tag: &str, inner: Node) -> String {
    let text = part(tape, inner, Spelling::Exact);
    let time = || time::parse(&tape.text(tape.scalar(Some(inner))?));
    match tag {
        "uuid" => format!("#uuid {}", text.to_ascii_lowercase()),
        "inst" => format!("#inst {}", time().map_or(text, |time| time.to_string())),
        _ => format!("#{tag} {text}"),
    }
}

/// The text of the number that a store would print as `text`, or else `text`.
fn numeric(text: &str) -> String {
    let is_padded = matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]);
    let is_printed = !is_padded && !text.starts_with('+') && !text.ends_with(['N', 'M', '.']);
    let mut buffer = Vec::new();
    let number = number::canonical(text.as_bytes(), &mut buffer).filter(|_| is_printed);
    number.map_or_else(|| text.to_owned(), |number| String::from_utf8_lossy(number).into_owned())
}
