//! Reads events from lines such as `2 :ok :cas [3 4]`, with tabs or spaces.
//!
//! In Jepsen's `history.txt`, each line is an event, unless it continues the text of an error. In a
//! log, an event follows the time and the name of the logger, and there are other lines too. A line
//! that is nearly an event is an error in both, because the verdict may depend on it.

use super::record::Record;
use super::roots::is_comment;
use super::words::Word;
use crate::read::error::{ReadError, ReadErrorKind, shorten};
use crate::read::options::Stop;
use crate::read::values::parser::{Language, Parser};
use crate::read::values::tape::{Full, Tape, Type};

const FORM: &str = "An event has a process, a type, a function and a value: `0 :invoke :write 3`. \
                    The type is :invoke, :ok, :fail or :info.";

/// The events of the files so far, and the lines that are none.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    pub(crate) events: Vec<Record>,
    skipped: usize,
    first_skipped: u64,
}

/// What a line contains.
#[derive(Debug, Clone, Copy)]
enum Line<'a> {
    Event(Event<'a>),
    /// A part of an event.
    Damaged,
    Other,
}

#[derive(Debug, Clone, Copy)]
struct Event<'a> {
    /// Whether other text comes before the event.
    is_logged: bool,
    process: &'a [u8],
    kind: Word,
    function: &'a [u8],
    /// The value and the error.
    rest: &'a [u8],
}

impl Lines {
    /// Reads one file. `offset` lines of other files come before it.
    pub(crate) fn read(
        &mut self,
        text: &[u8],
        (file, offset): (usize, u64),
        tape: &mut Tape,
        stop: Stop<'_>,
    ) -> Result<(), ReadError> {
        let known = self.events.len();
        // The first line that is no event and continues none, and whether the last event has text
        // that may continue.
        let (mut stray, mut may_continue, mut is_log) = (None, false, false);
        let (mut start, mut line) = (0, offset);
        for end in memchr::memchr_iter(b'\n', text).chain([text.len()]) {
            let text = text[std::mem::replace(&mut start, end + 1)..end].trim_ascii();
            line += 1;
            if line % 1024 == 0 && stop() {
                return Err(ReadErrorKind::Stopped.at(line));
            }
            if text.is_empty() || is_comment(text) {
                continue;
            }
            match classify(without_brackets(text)) {
                Line::Event(event) => {
                    let record = record(tape, Record::new(line, file), event);
                    let record = record.map_err(|kind| kind.at(line))?;
                    may_continue = record.error.is_some() || record.is_nemesis(tape);
                    is_log |= event.is_logged;
                    self.events.push(record);
                }
                Line::Damaged => return Err(invalid("the event is damaged", text).at(line)),
                Line::Other => {
                    if !may_continue || text[0].is_ascii_digit() {
                        stray = stray.or(Some((line, text)));
                    }
                    self.first_skipped = if self.skipped == 0 { line } else { self.first_skipped };
                    self.skipped += 1;
                }
            }
        }
        match stray {
            Some((line, text)) if self.events.len() == known => {
                let remedy =
                    "Known are JSON and EDN objects, and lines such as `0 :invoke :write 3`.";
                Err(ReadErrorKind::invalid(quoted("unknown format", text), remedy).at(line))
            }
            Some((line, text)) if !is_log => Err(invalid("the line is no event", text).at(line)),
            Some(_) | None => Ok(()),
        }
    }

    /// The note about the lines that are no events.
    pub(crate) fn note(&self) -> Option<String> {
        let first = self.first_skipped;
        match self.skipped {
            0 => None,
            1 => Some(format!("line {first} is no event, and is ignored")),
            count => {
                Some(format!("{count} lines are no events, and are ignored, such as line {first}"))
            }
        }
    }
}

fn quoted(problem: &str, line: &[u8]) -> String {
    format!("{problem}: {:?}", shorten(&String::from_utf8_lossy(line)))
}

fn invalid(problem: &str, line: &[u8]) -> ReadErrorKind {
    ReadErrorKind::invalid(quoted(problem, line), FORM)
}

fn is_process(word: &[u8]) -> bool {
    !word.is_empty() && word.iter().all(u8::is_ascii_digit)
        || word.eq_ignore_ascii_case(b":nemesis")
}

/// The content of a line such as `[2 :ok :read 3]`.
fn without_brackets(line: &[u8]) -> &[u8] {
    let inner = line.strip_prefix(b"[").and_then(|line| line.strip_suffix(b"]"));
    inner.filter(|inner| is_process(split_word(inner).0)).unwrap_or(line)
}

/// The first word of a text, and the rest without the space before it.
fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let end = text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len());
    (&text[..end], text[end..].trim_ascii_start())
}

fn jepsen_type(word: &[u8]) -> Option<Word> {
    Word::of_jepsen(word.strip_prefix(b":")?)
}

fn classify(line: &[u8]) -> Line<'_> {
    let (mut first, mut rest) = split_word(line);
    // Whether `first` begins the line, and whether it begins the line or the message of a logger.
    let (mut is_start, mut is_message, mut is_damaged) = (true, true, false);
    while !first.is_empty() {
        let (second, after) = split_word(rest);
        if let Some(kind) = jepsen_type(second)
            && let ([b':', function @ ..], rest) = split_word(after)
            && is_process(first)
            && !function.is_empty()
        {
            return Line::Event(Event {
                is_logged: !is_start,
                process: first,
                kind,
                function,
                rest,
            });
        }
        if is_message {
            let has_function = after.starts_with(b":");
            let is_cut = after.is_empty() && second.starts_with(b":");
            let is_type = jepsen_type(second).is_some();
            is_damaged |= is_process(first) && (has_function || is_cut || is_type)
                || is_type && has_function && first[0].is_ascii_alphanumeric()
                || jepsen_type(first).is_some() && second.starts_with(b":");
        }
        let ends_prefix = first == b"-" || first.ends_with(b":") || first.ends_with(b"]");
        (is_start, is_message) = (false, ends_prefix);
        (first, rest) = (second, after);
    }
    if is_damaged { Line::Damaged } else { Line::Other }
}

fn record(tape: &mut Tape, mut record: Record, event: Event<'_>) -> Result<Record, ReadErrorKind> {
    let full = |Full| ReadErrorKind::invalid("the history has too many values", "Split it.");
    let process = event.process.strip_prefix(b":").unwrap_or(event.process);
    record.process = Some(tape.intern(process).map_err(full)?);
    record.function = Some(tape.intern(event.function).map_err(full)?);
    (record.outcome, record.is_stated) = (event.kind.outcome(), true);
    if event.rest.is_empty() {
        return Ok(record);
    }
    let mut parser = Parser::new(event.rest, Language::Edn);
    match parser.value(tape) {
        Ok(node) => record.value = Some(node),
        // Only the nemesis has values that are no data.
        Err(_) if record.is_nemesis(tape) => return Ok(record),
        Err(wrong) => return Err(ReadErrorKind::invalid(wrong.problem, wrong.remedy)),
    }
    let error = event.rest[parser.at..].trim_ascii();
    if !error.is_empty() {
        if matches!(classify(error), Line::Event(_)) {
            return Err(invalid("the line has a second event", error));
        }
        // A call has no error, so the text belongs to its value.
        if event.kind == Word::Call && !record.is_nemesis(tape) {
            let problem = quoted("the call has more than one value", event.rest);
            return Err(ReadErrorKind::invalid(problem, "Put a string in quotes."));
        }
        record.error = Some(tape.push_scalar(Type::String, error).map_err(full)?);
    }
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::super::record::Outcome;
    use super::*;

    fn read(text: &str) -> Result<(Tape, Lines), ReadError> {
        let (mut tape, mut lines) = (Tape::default(), Lines::default());
        lines.read(text.as_bytes(), (0, 0), &mut tape, &|| false)?;
        Ok((tape, lines))
    }

    #[test]
    fn logs_have_events_after_other_text() {
        let log = "INFO  jepsen.util - 0 :invoke :write 3\n\
            2024-12-18 01:04:10,882{GMT}\tINFO\t[jepsen worker 3] jepsen.util: [ 23 ] 3\t:OK\t:cas\t[3 4]\n\
            :gen ({:type :invoke, :f :read}\n\
            :nemesis\t:info\t:start\t#object[x\n\
            1\t:fail\t:cas\t[3 4]\t:connection refused\n\
            [1 :ok :cas [3 4]]\n\
            INFO  jepsen.core - {:type :ok :f :read}";
        let (tape, lines) = read(log).unwrap();
        let numbers: Vec<u64> = lines.events.iter().map(|event| event.line).collect();
        assert_eq!(numbers, [1, 2, 4, 5, 6]);
        assert_eq!(lines.events[1].outcome, Some(Outcome::Ok));
        assert!(lines.events[2].is_nemesis(&tape));
        let error = tape.scalar(lines.events[3].error).unwrap();
        assert_eq!(tape.text(error), ":connection refused");
        assert!(lines.events[4].error.is_none());
        assert_eq!(lines.note().unwrap(), "2 lines are no events, and are ignored, such as line 3");
    }

    #[test]
    fn a_damaged_event_is_an_error() {
        for damaged in [
            "1 :okay :read 2",
            "1 ok :read 2",
            "1 :ok read 2",
            "1 :ok",
            "1 :o",
            ":ok :read 2",
            "1x :ok :read 2",
            "NaN :ok :read 2",
            "2 :invoke :write two words",
            "1 :ok :read 2 2 :invoke :read nil",
        ] {
            for prefix in ["", "INFO  jepsen.util - "] {
                let text = format!("{prefix}1 :invoke :read nil\n{prefix}{damaged}\n");
                assert_eq!(read(&text).map(drop).unwrap_err().line, 2, "{text}");
            }
        }
    }

    #[test]
    fn only_an_error_continues_on_the_next_line_of_a_history() {
        let (_, lines) = read("0 :fail :write 1 ERROR: conflict\n  Detail: key\n").unwrap();
        assert_eq!(lines.note().unwrap(), "line 2 is no event, and is ignored");
        let error = read("0 :fail :write 1\n  Detail: key\n").map(drop).unwrap_err();
        assert!(error.to_string().starts_with("line 2: the line is no event"), "{error}");
    }
}
