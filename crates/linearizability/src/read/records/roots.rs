//! Recognizes the format of a file, and splits it into records.

use super::shapes::is_transaction;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::values::parser::{CUT_OFF, Language, Malformed, Parser};
use crate::read::values::tape::{Node, Tape};

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// JSON or EDN values.
    Values(Language),
    /// Lines such as `0 :invoke :write 3`, possibly among other lines of a log.
    Lines,
}

/// A value of the file, or a part of the list that is the file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Root {
    pub(crate) line: u64,
    pub(crate) node: Node,
    /// The number of the value's file.
    pub(crate) file: usize,
}

/// Recognizes the format from the beginning of a text.
pub(crate) fn recognize(text: &[u8]) -> Format {
    let mut rest = text.trim_ascii_start();
    while is_comment(rest) {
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
        (Some(b'{' | b'[' | b'('), Some(b'"')) if !is_edn_key(&inner[1..]) => {
            Format::Values(Language::Json)
        }
        (Some(b'{' | b'#'), _)
        | (Some(b'[' | b'('), Some(b'"' | b':' | b'#' | b';' | b']' | b')') | None) => {
            Format::Values(Language::Edn)
        }
        _ => Format::Lines,
    }
}

/// Whether a line is a comment of EDN or of a script.
pub(crate) fn is_comment(line: &[u8]) -> bool {
    line.starts_with(b";") || line.starts_with(b"# ")
}

/// Whether the rest of a string is followed by a value, where JSON would have a colon.
fn is_edn_key(rest: &[u8]) -> bool {
    let after = memchr::memchr(b'"', rest).map_or(&[][..], |end| &rest[end + 1..]);
    let is_literal = [&b" :null"[..], b" :true", b" :false"].iter().any(|it| after.starts_with(it));
    !is_literal && matches!(after, [b' ', b':', b'a'..=b'z', ..] | [b' ', b'"' | b'0'..=b'9', ..])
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
pub(crate) fn values(
    text: &[u8],
    language: Language,
    tape: &mut Tape,
    mut check: impl FnMut(&Tape) -> Result<(), ReadErrorKind>,
) -> Result<Vec<Root>, ReadError> {
    let mut parser = Parser::new(text, language);
    let mut lines = Lines::default();
    let fail = |error: Box<Malformed>| {
        let start = memchr::memrchr(b'\n', &text[..error.at]).map_or(0, |end| end + 1);
        let problem = format!("column {}: {}", error.at - start + 1, error.problem);
        ReadErrorKind::invalid(problem, error.remedy).at(Lines::default().at(text, error.at))
    };
    // A list around all records is left out, so that each record has its own line.
    let mut closing = None;
    if let Some(open @ (b'[' | b'(')) = parser.peek(tape).map_err(fail)? {
        let begin = parser.at;
        parser.at += 1;
        if matches!(parser.peek(tape).map_err(fail)?, Some(b'{' | b'#' | b']' | b')')) {
            closing = Some(if open == b'[' { b']' } else { b')' });
        } else {
            parser.at = begin;
        }
    }
    let mut roots = Vec::new();
    while let Some(byte) = parser.peek(tape).map_err(fail)? {
        if Some(byte) == closing {
            parser.at += 1;
            if parser.peek(tape).map_err(fail)?.is_some() {
                let problem = "unexpected content after the list of operations";
                return parser.fail(problem, "Move it into the list, or remove it.").map_err(fail);
            }
            return Ok(roots);
        }
        let line = lines.at(text, parser.at);
        let node = parser.value(tape).map_err(fail)?;
        check(tape).map_err(|kind| kind.at(line))?;
        roots.push(Root { line, node, file: 0 });
    }
    if closing.is_some() {
        return parser.fail("the file ends inside the list of operations", CUT_OFF).map_err(fail);
    }
    Ok(unwrap(tape, roots))
}

/// If several records share a line, numbers them instead. Returns whether it did.
pub(crate) fn number(roots: &mut [Root]) -> bool {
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
    let Some(map) = tape.map(node) else { return roots };
    for (name, value) in tape.pairs(map) {
        if let (Some(name), Some(list)) = (tape.scalar(Some(name)), tape.list(value))
            && tape.is_any(name, &WRAPPERS)
            && !is_transaction(tape, Some(value))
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
            ("[[{\"events\":[]}]]", json),
            ("{\"type\" :invoke}", edn),
            ("# run 7\n0 :invoke :write 3", Format::Lines),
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
