//! Recognizes the format of a file, and splits it into records.

use super::parser::{Language, Malformed, Parser};
use super::tape::{Node, Tape, Value};
use super::{ReadError, ReadErrorKind};

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// JSON or EDN values.
    Values(Language),
    /// Lines such as `0 :invoke :write 3`, possibly among other lines of a log.
    Lines,
}

/// A value of the file, or a part of the list that is the file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Root {
    pub(super) line: u64,
    pub(super) node: Node,
    /// The number of the value's file.
    pub(super) file: usize,
}

/// Recognizes the format from the beginning of a text.
pub(super) fn recognize(text: &[u8]) -> Format {
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text).trim_ascii_start();
    let mut rest = text;
    while rest.first() == Some(&b';') {
        let end = memchr::memchr(b'\n', rest).unwrap_or(rest.len());
        rest = rest[end..].trim_ascii_start();
    }
    // Old versions of Knossos write each event as a list.
    if rest.starts_with(b"[:nemesis") {
        return Format::Lines;
    }
    // A log may begin with the date in brackets.
    let inner = after_brackets(rest);
    match (rest.first(), inner.first()) {
        (Some(b'{' | b'[' | b'('), Some(b'"')) => Format::Values(Language::Json),
        (Some(b'{'), _) | (Some(b'[' | b'('), Some(b':' | b'#' | b';' | b']' | b')') | None) => {
            Format::Values(Language::Edn)
        }
        (Some(b'#'), _) => Format::Values(Language::Edn),
        _ => Format::Lines,
    }
}

/// The text after its opening brackets and the space between them.
fn after_brackets(text: &[u8]) -> &[u8] {
    let is_skipped = |byte: &u8| b"[({ \t\r\n,".contains(byte);
    &text[text.iter().position(|byte| !is_skipped(byte)).unwrap_or(text.len())..]
}

/// Counts lines.
#[derive(Debug, Default)]
struct Lines {
    counted: usize,
    breaks: u64,
}

impl Lines {
    /// The line of an offset, starting at 1. Offsets must not decrease.
    fn at(&mut self, text: &[u8], offset: usize) -> u64 {
        let offset = offset.min(text.len()).max(self.counted);
        self.breaks += memchr::memchr_iter(b'\n', &text[self.counted..offset]).count() as u64;
        self.counted = offset;
        self.breaks + 1
    }
}

/// Parses all values of a text. `check` sees the memory after each one.
pub(super) fn values(
    text: &[u8],
    language: Language,
    tape: &mut Tape,
    mut check: impl FnMut(&Tape) -> Result<(), ReadErrorKind>,
) -> Result<Vec<Root>, ReadError> {
    let skipped = if text.starts_with(b"\xef\xbb\xbf") { 3 } else { 0 };
    let mut parser = Parser::new(text, language);
    parser.at = skipped;
    let mut lines = Lines::default();
    let fail = |error: Malformed| {
        let line = Lines::default().at(text, error.at);
        let start = memchr::memrchr(b'\n', &text[..error.at]).map_or(0, |end| end + 1);
        let problem = format!("column {}: {}", error.at - start + 1, error.problem);
        let is_cut = error.problem.contains("never closed") || error.problem.contains("ends");
        ReadError { line, kind: ReadErrorKind::malformed(problem, is_cut) }
    };
    // A list around all records is left out, so that each record has its own line.
    let mut closing = None;
    if let Some(open @ (b'[' | b'(')) = parser.peek() {
        let begin = parser.at;
        parser.at += 1;
        if matches!(parser.peek(), Some(b'{' | b'#' | b']' | b')')) {
            closing = Some(if open == b'[' { b']' } else { b')' });
        } else {
            parser.at = begin;
        }
    }
    let mut roots = Vec::new();
    while let Some(byte) = parser.peek() {
        if Some(byte) == closing {
            parser.at += 1;
            if parser.peek().is_some() {
                let problem = "unexpected content after the list of operations".to_owned();
                return Err(fail(Malformed { at: parser.at, problem }));
            }
            return Ok(roots);
        }
        let line = lines.at(text, parser.at);
        let node = parser.value(tape).map_err(fail)?;
        check(tape).map_err(|kind| ReadError { line, kind })?;
        roots.push(Root { line, node, file: 0 });
    }
    if closing.is_some() {
        let problem = "the file ends inside the list of operations".to_owned();
        return Err(fail(Malformed { at: text.len(), problem }));
    }
    Ok(unwrap(tape, roots))
}

/// If several records share a line, numbers them instead. Returns whether it did.
pub(super) fn number(roots: &mut [Root]) -> bool {
    let shares_line = roots.windows(2).any(|pair| pair[0].line == pair[1].line);
    if shares_line {
        for (number, root) in (1..).zip(roots) {
            root.line = number;
        }
    }
    shares_line
}

/// The names of a field that has all records, in a file with a single object.
const WRAPPERS: [&str; 5] = ["history", "operations", "events", "ops", "data"];

/// If the only value is an object with a list of records, its parts.
fn unwrap(tape: &Tape, roots: Vec<Root>) -> Vec<Root> {
    let [root @ Root { node, .. }] = roots[..] else { return roots };
    let Value::Map(map) = tape.value(node) else { return roots };
    let mut parts = tape.parts(map);
    while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
        if let (Value::Scalar(name), Value::List(list)) = (tape.value(name), tape.value(value))
            && WRAPPERS.contains(&&*tape.text(name))
            && !super::transactions::is_transaction(tape, value)
        {
            return tape.parts(list).map(|node| Root { node, ..root }).collect();
        }
    }
    roots
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_bytes_show_the_format() {
        let json = Format::Values(Language::Json);
        let edn = Format::Values(Language::Edn);
        for (text, expected) in [
            ("{\"process\":0}", json),
            ("[ {\n \"type\" : 1 } ]", json),
            ("\u{feff}[[{\"events\":[]}]]", json),
            ("; comment\n[{:process 0}]", edn),
            ("#jepsen.history.Op{:index 0}", edn),
            ("[]", edn),
            ("0\t:invoke\t:write\t3", Format::Lines),
            ("[2026-01-01] INFO 0 :invoke :read nil", Format::Lines),
        ] {
            assert_eq!(recognize(text.as_bytes()), expected, "{text}");
        }
    }
}
