//! The operations of files before their model is known.

use super::calls::{self, Calls};
use super::fields::{self, Field, Record};
use super::outcome::Outcomes;
use super::parser::Language;
use super::records::{self, Format, Root};
use super::tape::{Parts, Tape};
use super::{ReadError, ReadErrorKind, ReadOptions, Stop, events, shorten};

pub(super) fn no_operations() -> ReadError {
    let kind = ReadErrorKind::invalid("the file has no operations", "Record at least one.");
    ReadError { line: 1, kind }
}

/// The number of lines of a text.
pub fn lines(text: &[u8]) -> u64 {
    let is_open = text.last().is_some_and(|byte| *byte != b'\n');
    memchr::memchr_iter(b'\n', text).count() as u64 + u64::from(is_open)
}

/// Reads the texts of files, which have one format. Line numbers count through all of them.
/// Also returns the name of the format.
pub(super) fn load(
    texts: &[&[u8]],
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<(Tape, Calls, &'static str), ReadError> {
    let mut offsets = vec![0];
    for text in &texts[..texts.len().saturating_sub(1)] {
        offsets.push(offsets[offsets.len() - 1] + lines(text));
    }
    // A client may have written nothing.
    let files = texts.iter().copied().zip(offsets).filter(|it| !it.0.trim_ascii().is_empty());
    let files: Vec<(&[u8], u64)> = files.collect();
    let &(first, _) = files.first().ok_or_else(no_operations)?;
    if first.starts_with(b"JEPSEN") {
        let remedy = "Use history.edn or history.txt from the same directory.";
        let kind = ReadErrorKind::invalid("this is Jepsen's binary format", remedy);
        return Err(ReadError { line: 1, kind });
    }
    let format = records::recognize(first);
    let is_foreign = |text: &[u8]| match (format, records::recognize(text)) {
        (Format::Values(_), Format::Values(_)) => false,
        (first, other) => first != other,
    };
    if let Some((_, offset)) = files.iter().skip(1).find(|it| is_foreign(it.0)) {
        let problem = "this file does not continue the first one";
        let kind = ReadErrorKind::invalid(problem, "Check each history by itself.");
        return Err(ReadError { line: offset + 1, kind });
    }
    let mut tape = Tape::new(fields::NAMES.iter().map(|(name, _)| *name));
    let (calls, name) = match format {
        Format::Lines => {
            let mut all = Vec::new();
            for (file, &(text, offset)) in files.iter().enumerate() {
                let events = events::of_lines(text, (file, offset), &mut tape, stop)?;
                if events.is_empty() {
                    return Err(ReadError { line: offset + 1, kind: unknown_format(text) });
                }
                all.extend(events);
            }
            (calls::of_events(&tape, all, options)?, "lines of Jepsen's events")
        }
        Format::Values(language) => of_values(&files, language, &mut tape, options, stop)?,
    };
    Ok((tape, calls, name))
}

fn unknown_format(text: &[u8]) -> ReadErrorKind {
    let line = text.trim_ascii().split(|byte| *byte == b'\n').next().unwrap_or_default();
    ReadErrorKind::invalid(
        format!("unknown format: {:?}", shorten(&String::from_utf8_lossy(line))),
        "Known are JSON and EDN objects, and lines such as `0 :invoke :write 3`.",
    )
}

fn of_values(
    files: &[(&[u8], u64)],
    language: Language,
    tape: &mut Tape,
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<(Calls, &'static str), ReadError> {
    let (limit, mut count) = (options.bytes_max, 0_u32);
    let mut check = |tape: &Tape| {
        count += 1;
        if tape.size() > limit {
            return Err(ReadErrorKind::TooLarge { limit });
        }
        if count % 256 == 0 && stop() { Err(ReadErrorKind::Stopped) } else { Ok(()) }
    };
    let mut roots = Vec::new();
    for (file, &(text, offset)) in files.iter().enumerate() {
        let Format::Values(language) = records::recognize(text) else { continue };
        let found = records::values(text, language, tape, &mut check);
        let found = found.map_err(|error| ReadError { line: error.line + offset, ..error })?;
        roots.extend(found.into_iter().map(|it| Root { line: it.line + offset, file, ..it }));
    }
    let are_numbered = records::number(&mut roots);
    let (mut calls, name) = of_roots(tape, &roots, language, options, stop)?;
    if are_numbered {
        let note = "several records share a line, so line numbers count records instead";
        calls.notes.insert(0, note.to_owned());
    }
    Ok((calls, name))
}

fn of_roots(
    tape: &Tape,
    roots: &[Root],
    language: Language,
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<(Calls, &'static str), ReadError> {
    let name = match language {
        Language::Json => ["events in JSON", "operations in JSON"],
        Language::Edn => ["events in EDN", "operations in EDN"],
    };
    let first = roots.first().ok_or_else(no_operations)?;
    let map = |(count, root): (usize, &Root)| {
        let fail = |kind| ReadError { line: root.line, kind };
        if count % 256 == 255 && stop() {
            return Err(fail(ReadErrorKind::Stopped));
        }
        let no_map = || {
            let found = tape.short(root.node);
            let remedy = "A history has an object for each operation, or for each call and return.";
            fail(ReadErrorKind::invalid(format!("{found} is not an operation"), remedy))
        };
        Ok((*root, tape.map(root.node).ok_or_else(no_map)?))
    };
    let record = Record::new(tape, map((0, first))?.1);
    let record = record.map_err(|kind| ReadError { line: first.line, kind })?;
    let (maps, mut outcomes) =
        (roots.iter().enumerate().map(map), Outcomes::new(tape, &options.outcomes));
    let (mut calls, name) = if record.get(Field::Call).is_some() {
        (calls::of_operations(tape, maps, &mut outcomes, options)?, name[1])
    } else {
        let event = |map: Result<(Root, Parts), ReadError>| {
            let (root, map) = map?;
            let event = events::of_map(tape, root, map, &mut outcomes);
            event.map_err(|kind| ReadError { line: root.line, kind })
        };
        (calls::of_events(tape, maps.map(event).collect::<Result<_, _>>()?, options)?, name[0])
    };
    calls.notes.extend(outcomes.notes);
    Ok((calls, name))
}
