//! Calls and returns of a file, in the order of its lines.

use super::fields::{Field, Record};
use super::outcome::{Kind, Outcomes};
use super::parser::{Language, Parser};
use super::records::Root;
use super::tape::{Node, Parts, Scalar, Tape, Value};
use super::time::{self, Billionths};
use super::transactions::is_transaction;
use super::{ReadError, ReadErrorKind, Stop};

/// A call, a return, or something that the nemesis did.
#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub(super) line: u64,
    pub(super) file: usize,
    pub(super) process: Option<Scalar>,
    pub(super) kind: Kind,
    pub(super) function: Option<Scalar>,
    pub(super) key: Option<Node>,
    pub(super) value: Option<Node>,
    pub(super) error: Option<Node>,
    pub(super) server: Option<Node>,
    pub(super) id: Option<Scalar>,
    pub(super) time: Option<Billionths>,
    pub(super) revision: Option<Node>,
    pub(super) is_final: bool,
}

/// The scalar at a position, or `None` for other values.
pub(super) fn scalar(tape: &Tape, node: Option<Node>) -> Option<Scalar> {
    match node.map(|node| tape.value(node)) {
        Some(Value::Scalar(scalar)) => Some(scalar),
        _ => None,
    }
}

/// The value of a field with one of these names.
pub(super) fn field(tape: &Tape, object: Option<Node>, names: &[&str]) -> Option<Node> {
    let mut parts = tape.parts(tape.map(object?)?);
    while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
        let is_name = scalar(tape, Some(name))
            .is_some_and(|name| names.iter().any(|it| tape.text(name).eq_ignore_ascii_case(it)));
        if is_name && tape.value(value) != Value::Nil {
            return Some(value);
        }
    }
    None
}

/// Reads an event from a map.
pub(super) fn of_map(
    tape: &Tape,
    Root { line, file, .. }: Root,
    map: Parts,
    outcomes: &mut Outcomes<'_>,
) -> Result<Event, ReadErrorKind> {
    let mut record = Record::new(tape, map)?;
    let process = scalar(tape, record.get(Field::Process));
    let kind = match is_nemesis(tape, process) {
        true => Some(Kind::Info),
        false => outcomes.of(map, record.take_status(tape))?,
    };
    // A transaction may be one record without times.
    let name = scalar(tape, record.get(Field::Kind)).map(|name| tape.text(name));
    let is_whole = || {
        name.as_deref().is_none_or(|name| matches!(name, "txn" | "transaction"))
            && record.get(Field::Value).is_some_and(|value| is_transaction(tape, value))
    };
    let Some(kind) = kind.or_else(|| is_whole().then_some(Kind::Ok)) else {
        let found = name.map_or_else(|| "missing".to_owned(), |name| format!("{name:?}"));
        return Err(ReadErrorKind::invalid(
            format!("the type of the event is {found}"),
            "The type is invoke, ok, fail or info.",
        ));
    };
    let output = (kind != Kind::Invoke).then(|| record.get(Field::Output)).flatten();
    Ok(Event {
        line,
        file,
        process,
        kind,
        function: scalar(tape, record.get(Field::Function)),
        key: record.get(Field::Key),
        value: output.or_else(|| record.get(Field::Value)).or_else(|| record.get(Field::Input)),
        error: record.get(Field::Error),
        server: record.get(Field::Server),
        id: scalar(tape, record.get(Field::Id)),
        time: time_of(tape, record.get(Field::Time))?,
        revision: record.revision(),
        is_final: record.is_final(tape),
    })
}

/// Reads a time.
pub(super) fn time_of(
    tape: &Tape,
    node: Option<Node>,
) -> Result<Option<Billionths>, ReadErrorKind> {
    let Some(node) = node.filter(|node| tape.value(*node) != Value::Nil) else { return Ok(None) };
    let text = scalar(tape, Some(node)).map(|text| tape.text(text));
    let time = text.as_deref().and_then(time::parse);
    let problem = || {
        let remedy = "A time is a number, or a date such as 2026-01-31T10:20:30.5Z.";
        ReadErrorKind::invalid(format!("{} is no time", tape.short(node)), remedy)
    };
    time.map(Some).ok_or_else(problem)
}

/// Reads events from lines such as `2 :ok :cas [3 4]`, with tabs or spaces. Such a line may follow
/// other text or be in brackets, and a log has other lines.
///
/// `offset` lines of other files come before this one.
pub(super) fn of_lines(
    text: &[u8],
    (file, offset): (usize, u64),
    tape: &mut Tape,
    stop: Stop<'_>,
) -> Result<Vec<Event>, ReadError> {
    let mut events = Vec::new();
    for (line, text) in (offset + 1..).zip(text.split(|byte| *byte == b'\n')) {
        if line % 1024 == 0 && stop() {
            return Err(ReadError { line, kind: ReadErrorKind::Stopped });
        }
        if let Some((process, kind, rest)) = find_event(without_brackets(text)) {
            let event = of_line(tape, line, (process, kind), rest);
            events.push(Event { file, ..event.map_err(|kind| ReadError { line, kind })? });
        }
    }
    Ok(events)
}

/// The content of a line such as `[2 :ok :read 3]`.
fn without_brackets(line: &[u8]) -> &[u8] {
    let inner = line.trim_ascii().strip_prefix(b"[").and_then(|line| line.strip_suffix(b"]"));
    let is_event = |inner: &&[u8]| {
        let word = inner.split(u8::is_ascii_whitespace).next().unwrap_or_default();
        word == b":nemesis" || !word.is_empty() && word.iter().all(u8::is_ascii_digit)
    };
    inner.filter(is_event).unwrap_or(line)
}

/// The process, the kind, and the rest of a line after them.
fn find_event(line: &[u8]) -> Option<(&[u8], Kind, &[u8])> {
    for colon in memchr::memchr_iter(b':', line) {
        let after = &line[colon + 1..];
        let end = after.iter().position(|byte| !byte.is_ascii_alphabetic()).unwrap_or(after.len());
        let kind = match &after[..end] {
            b"invoke" => Kind::Invoke,
            b"ok" => Kind::Ok,
            b"fail" => Kind::Fail,
            b"info" => Kind::Info,
            _ => continue,
        };
        let rest = after[end..].trim_ascii_start();
        let before = line[..colon].trim_ascii_end();
        let start = before.iter().rposition(u8::is_ascii_whitespace).map_or(0, |at| at + 1);
        let process = &before[start..];
        let is_process =
            process == b":nemesis" || !process.is_empty() && process.iter().all(u8::is_ascii_digit);
        if is_process && rest.starts_with(b":") && before.len() < colon {
            return Some((process, kind, rest));
        }
    }
    None
}

fn of_line(
    tape: &mut Tape,
    line: u64,
    (process, kind): (&[u8], Kind),
    rest: &[u8],
) -> Result<Event, ReadErrorKind> {
    let full = |_| ReadErrorKind::invalid("there are too many values before this line", "");
    let process = process.strip_prefix(b":").unwrap_or(process);
    let process = tape.scalar(process).map_err(full)?;
    let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
    let function = tape.scalar(&rest[1..end]).map_err(full)?;
    let rest = rest[end..].trim_ascii();
    let (mut value, mut error) = (None, None);
    if !rest.is_empty() {
        let mut parser = Parser::new(rest, Language::Edn);
        match parser.value(tape) {
            Ok(node) => value = Some(node),
            // Only the nemesis has values that are no data.
            Err(_) if is_nemesis(tape, Some(process)) => parser.at = rest.len(),
            Err(wrong) => {
                let remedy = "Remove the operation if its value is not data.";
                return Err(ReadErrorKind::invalid(wrong.problem, remedy));
            }
        }
        let rest = rest.get(parser.at..).unwrap_or_default().trim_ascii();
        if !rest.is_empty() {
            let node = tape.next().map_err(full)?;
            tape.push_text(rest).map_err(full)?;
            error = Some(node);
        }
    }
    Ok(Event {
        line,
        file: 0,
        process: Some(process),
        kind,
        function: Some(function),
        key: None,
        value,
        error,
        server: None,
        id: None,
        time: None,
        revision: None,
        is_final: false,
    })
}

/// Whether a process injects faults.
pub(super) fn is_nemesis(tape: &Tape, process: Option<Scalar>) -> bool {
    let name = process.filter(|process| tape.known(*process).is_some());
    name.is_some_and(|name| tape.text(name).eq_ignore_ascii_case("nemesis"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_have_events_after_other_text() {
        let log = b"INFO  jepsen.util - 0 :invoke :write 3\n\
            2024-12-18 01:04:10,882{GMT}\tINFO\t[jepsen worker 3] jepsen.util: [ 23 ] 3\t:ok\t:cas\t[3 4]\n\
            :gen ({:type :invoke, :f :read}\n\
            :nemesis\t:info\t:start\t#object[x\n\
            1\t:fail\t:cas\t[3 4]\t:connection refused\n\
            [1 :ok :cas [3 4]]\n";
        let mut tape = Tape::default();
        let events = of_lines(log, (0, 0), &mut tape, &|| false).unwrap();
        let lines: Vec<u64> = events.iter().map(|event| event.line).collect();
        assert_eq!(lines, [1, 2, 4, 5, 6]);
        assert_eq!(events[1].kind, Kind::Ok);
        assert!(is_nemesis(&tape, events[2].process));
        let error = scalar(&tape, events[3].error).unwrap();
        assert_eq!(tape.text(error), ":connection refused");
        assert!(events[4].error.is_none());
    }
}
