//! Takes the texts of files through the first three steps.

use super::call::{Call, Calls};
use super::events::of_events;
use super::operations::of_operations;
use crate::hash::Map;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::{ReadOptions, Stop};
use crate::read::records::functions::{Functions, Verb};
use crate::read::records::lines::Lines;
use crate::read::records::maps::Maps;
use crate::read::records::outcome::Outcomes;
use crate::read::records::roots::{self, Format, Root};
use crate::read::values::parser::Language;
use crate::read::values::spelling::are_equal;
use crate::read::values::tape::{Node, Tape};

/// The number of lines of a text.
pub fn lines(text: &str) -> u64 {
    let is_open = !text.is_empty() && !text.ends_with('\n');
    memchr::memchr_iter(b'\n', text.as_bytes()).count() as u64 + u64::from(is_open)
}

/// A file that is not empty.
#[derive(Debug, Clone, Copy)]
struct File<'a> {
    text: &'a [u8],
    /// The number of lines in the files before this one.
    offset: u64,
    format: Format,
}

/// Reads the texts of files, which have one format. Line numbers count through all of them.
pub(crate) fn load(
    texts: &[&str],
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<(Tape, Calls), ReadError> {
    let (mut files, mut offset) = (Vec::new(), 0);
    for (index, text) in texts.iter().enumerate() {
        offset += index.checked_sub(1).map_or(0, |before| lines(texts[before]));
        let text = text.as_bytes();
        // A client may have written nothing.
        if !text.trim_ascii().is_empty() {
            files.push(File { text, offset, format: roots::recognize(text) });
        }
    }
    let format = files.first().ok_or_else(ReadError::no_operations)?.format;
    let is_foreign = |file: &&File<'_>| (file.format == Format::Lines) != (format == Format::Lines);
    if let Some(file) = files.iter().find(is_foreign) {
        let problem = "this file does not continue the first one";
        let kind = ReadErrorKind::invalid(problem, "Check each history by itself.");
        return Err(kind.at(file.offset + 1));
    }

    let mut tape = Tape::default();
    let (mut lines, mut roots) = (Lines::default(), Vec::new());
    for (number, file) in files.iter().enumerate() {
        match file.format {
            Format::Lines => lines.read(file.text, (number, file.offset), &mut tape, stop)?,
            Format::Values(language) => {
                let found = parse(file, language, &mut tape, options.bytes_max, stop)?;
                let place = |it: Root| Root { line: it.line + file.offset, file: number, ..it };
                roots.extend(found.into_iter().map(place));
            }
        }
    }

    let mut functions = Functions::new(&tape, &options.functions);
    let mut outcomes = Outcomes::new(&tape, &options.outcomes);
    let mut calls = match format {
        Format::Lines => {
            let note = lines.note();
            let mut calls = of_events(&tape, lines.events, &mut functions, options.order)?;
            calls.notes.extend(note);
            Calls { format: "lines of Jepsen's events", ..calls }
        }
        Format::Values(language) => {
            let maps = Maps::new(&tape, &mut outcomes, stop);
            of_roots(&tape, (roots, language), maps, &mut functions, options)?
        }
    };
    if calls.calls.is_empty() {
        return Err(ReadError::no_operations());
    }
    calls.calls.iter_mut().for_each(|call| call.verb = functions.verb(call.function));
    end_by_results(&tape, &mut calls.calls, &mut outcomes);
    calls.open_fields = outcomes.open;
    Ok((tape, calls))
}

fn parse(
    file: &File<'_>,
    language: Language,
    tape: &mut Tape,
    limit: usize,
    stop: Stop<'_>,
) -> Result<Vec<Root>, ReadError> {
    let mut count = 0_u32;
    let check = |tape: &Tape| {
        count += 1;
        if tape.size() > limit {
            return Err(ReadErrorKind::TooLarge { limit });
        }
        if count.is_multiple_of(256) && stop() { Err(ReadErrorKind::Stopped) } else { Ok(()) }
    };
    let found = roots::values(file.text, language, tape, check);
    found.map_err(|error| ReadError { line: error.line + file.offset, ..error })
}

fn of_roots(
    tape: &Tape,
    (mut roots, language): (Vec<Root>, Language),
    mut maps: Maps<'_, '_>,
    functions: &mut Functions<'_>,
    options: &ReadOptions,
) -> Result<Calls, ReadError> {
    let are_numbered = roots::number(&mut roots);
    let mut calls = if maps.are_operations(&roots)? {
        of_operations(tape, &roots, &mut maps, options.order)?
    } else {
        let mut events = Vec::with_capacity(roots.len());
        for root in roots {
            events.push(maps.event(root).map_err(|kind| kind.at(root.line))?);
        }
        of_events(tape, events, functions, options.order)?
    };
    calls.format = match (calls.has_events, language) {
        (true, Language::Json) => "events in JSON",
        (true, Language::Edn) => "events in EDN",
        (false, Language::Json) => "operations in JSON",
        (false, Language::Edn) => "operations in EDN",
    };
    if are_numbered {
        let note = "several records share a line, so line numbers count records instead";
        calls.notes.insert(0, note.to_owned());
    }
    Ok(calls)
}

/// Lets the result of a change give its outcome, as in `"result":"timeout"`, unless a field does.
fn end_by_results(tape: &Tape, calls: &mut [Call], outcomes: &mut Outcomes<'_>) {
    let mut written: Option<Map<_, ()>> = None;
    for index in 0..calls.len() {
        let code = refusal_code(tape, &calls[index]);
        let Some(result) = code.or_else(|| outcome_in_result(tape, &calls[index])) else {
            continue;
        };
        let line = calls[index].end_line;
        // A write may return the value that it replaced, and that may be a word such as `pending`.
        let is_written = || {
            let inputs = calls.iter().filter_map(|call| tape.atom(call.input?));
            let written = written.get_or_insert_with(|| inputs.map(|atom| (atom, ())).collect());
            tape.atom(result).is_some_and(|atom| written.contains_key(&atom))
        };
        calls[index].outcome = outcomes.of_result(result, line, code.is_some(), is_written);
    }
}

/// The result of an operation that can be refused, if it is 0 or negative. Such a number may stand
/// for false, for success as in C, or for the first token of a lock.
fn refusal_code(tape: &Tape, call: &Call) -> Option<Node> {
    let may_be_refused = matches!(call.verb, Verb::Acquire | Verb::Release | Verb::Cas);
    let result = call.output.or(call.answer).filter(|_| may_be_refused && call.is_ok());
    let number = tape.integer(tape.scalar(result)?)?;
    result.filter(|_| number <= 0 && !are_equal(tape, call.input, result))
}

/// The result of a change, if it may say how the change ended.
fn outcome_in_result(tape: &Tape, call: &Call) -> Option<Node> {
    use Verb::{Acquire, Add, Cas, Delete, Release, Remove};
    use Verb::{Append, Broadcast, Decrease, Enqueue, Increase, Push, Send, Transfer, Write};
    let result = tape.present(call.output.or(call.answer));
    let result = result.filter(|_| call.is_ok() && !call.is_stated)?;
    let is_write = matches!(call.verb, Write | Append | Enqueue | Push | Send | Broadcast);
    let is_payment = matches!(call.verb, Increase | Decrease | Transfer);
    // The models define what a boolean means for these functions.
    let has_answer = matches!(call.verb, Cas | Delete | Add | Remove | Acquire | Release);
    let is_change = is_write || is_payment || has_answer && tape.bool(Some(result)).is_none();
    (is_change && !are_equal(tape, call.input, Some(result))).then_some(result)
}
