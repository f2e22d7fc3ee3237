//! Reads and writes scenario files. Unknown fields are errors, and every error has a line and a
//! column.
//!
//! Reading checks the format version, parses the JSON with the section types of the `System` under
//! test, and then validates the values. So the code that runs a scenario can assume that it is
//! valid.

use std::io;
use std::path::{Path, PathBuf};

use protosim_engine::names::NodeNames;
use protosim_engine::scenario::check::problems;
use protosim_engine::scenario::source_location::{self, Part, Position, locate};
use protosim_engine::scenario::untyped::{HasNodes, HasSelectors, Sections};
use protosim_engine::scenario::{FORMAT, Scenario};
use protosim_engine::system::System;
use serde::{Deserialize, Serialize};

/// The most errors that are reported for one text. Locating each of them reads the whole text.
const ERRORS_MAX: usize = 20;

/// Why a scenario could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file could not be read or written.
    #[error("{path}: {error}")]
    Io {
        /// The file.
        path: PathBuf,
        /// What the operating system reported.
        error: io::Error,
    },
    /// The text is not a valid scenario.
    #[error("{path}:{error}")]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The error and its position.
        error: Invalid,
    },
}

/// An error in the text of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {message}")]
pub struct Invalid {
    /// The line, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// The error.
    pub message: String,
}

impl Invalid {
    fn at(position: Position, message: String) -> Self {
        Self { line: position.line, column: position.column, message }
    }
}

/// Reads a scenario.
///
/// # Errors
///
/// When the file cannot be read or contains no scenario.
pub fn read(path: &Path, system: &System) -> Result<Scenario, FileError> {
    let invalid = |error| FileError::Invalid { path: path.to_owned(), error };
    parse(&read_text(path)?, system).map_err(|mut errors| invalid(errors.swap_remove(0)))
}

/// Reads the JSON of a scenario without checking its fields, for a look at what it tests.
///
/// # Errors
///
/// When the file cannot be read or is not JSON.
pub fn read_json(path: &Path) -> Result<serde_json::Value, FileError> {
    let text = read_text(path)?;
    serde_json::from_str(&text)
        .map_err(|error| FileError::Invalid { path: path.to_owned(), error: syntax(&text, &error) })
}

fn read_text(path: &Path) -> Result<String, FileError> {
    protosim_files::read_text(path).map_err(|error| FileError::Io { path: path.to_owned(), error })
}

/// Parses a scenario.
///
/// # Errors
///
/// The first errors in order. If the text does not parse, only the first one.
pub fn parse(text: &str, system: &System) -> Result<Scenario, Vec<Invalid>> {
    check_format(text).map_err(|error| vec![error])?;
    let mut scenario = deserialize(text, system).map_err(|error| vec![error])?;

    system.complete(&mut scenario);
    // The file has the user's names for nodes, and the simulator works with `r0`, `r1` and so on.
    scenario.translate(NodeNames::canonical);

    let mut errors: Vec<Invalid> = problems(&scenario, system)
        .into_iter()
        .take(ERRORS_MAX)
        .map(|problem| Invalid::at(locate(text, &problem.path, problem.part), problem.message))
        .collect();
    errors.sort_by_key(|error| (error.line, error.column));
    if errors.is_empty() { Ok(scenario) } else { Err(errors) }
}

/// Parses a scenario as it is written, without completing or validating it.
pub(super) fn deserialize(text: &str, system: &System) -> Result<Scenario, Invalid> {
    let mut reader = serde_json::Deserializer::from_str(text);
    let scenario = system
        .section_types
        .during(|| serde_path_to_error::deserialize(&mut reader))
        .map_err(|error| malformed(text, &error))?;
    reader.end().map_err(|error| syntax(text, &error))?;
    Ok(scenario)
}

/// Refuses text that is not JSON, or has another format version. This comes first, because errors
/// about the unknown fields of another version would be misleading.
fn check_format(text: &str) -> Result<(), Invalid> {
    #[derive(Deserialize)]
    struct Head {
        format: u64,
    }
    let format = match serde_json::from_str(text) {
        Ok(Head { format }) => format,
        // The full parse reports a missing or mistyped `format`, with its position.
        Err(error) if error.is_data() => return Ok(()),
        Err(error) => return Err(syntax(text, &error)),
    };
    if format == u64::from(FORMAT) {
        return Ok(());
    }
    let message = if format > u64::from(FORMAT) {
        format!("format {format} is newer than format {FORMAT}: use a newer version")
    } else {
        format!("format {format} is not supported: use format {FORMAT}")
    };
    let path = source_location::Path::default().field("format");
    Err(Invalid::at(locate(text, &path, Part::Value), message))
}

/// An error of the deserializer, located at the value that caused it.
fn malformed(text: &str, error: &serde_path_to_error::Error<serde_json::Error>) -> Invalid {
    let inner = error.inner();
    if !inner.is_data() {
        return syntax(text, inner);
    }
    let message = message_of(inner);
    let path = source_location::Path::from(error.path());
    // Serde tells the kind of an error only in its message.
    let position = match message.split('`').collect::<Vec<_>>()[..] {
        // The deserializer has left a field when it finds the duplicate.
        ["duplicate field ", name, ..] => locate(text, &path.field(name), Part::SecondName),
        ["unknown field ", ..] => locate(text, &path, Part::Name),
        // The deserializer does not enter an unknown variant.
        ["unknown variant ", name, ..] => locate(text, &path.field(name), Part::Name),
        _ => locate(text, &path, Part::Value),
    };
    Invalid::at(position, message)
}

/// An error in the JSON syntax.
fn syntax(text: &str, error: &serde_json::Error) -> Invalid {
    let message = message_of(error);
    if error.is_eof() {
        let message = match text.trim() {
            "" => "the file is empty".to_owned(),
            _ => format!("the file ends too early: {message}"),
        };
        return Invalid::at(Position::of(text, text.len()), message);
    }
    let [line, column] = [error.line().max(1), error.column().max(1)];
    let found = text.split('\n').nth(line - 1).and_then(|line| line.as_bytes().get(column - 1));
    let cause = match found {
        Some(b'/' | b'#') => ". JSON has no comments: use the fields `description` and `why`",
        Some(b'`') => ". Remove the backticks of the Markdown code block",
        Some(_) | None => "",
    };
    Invalid { line, column, message: message + cause }
}

/// The error without its position.
fn message_of(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    message.strip_suffix(&position).unwrap_or(&message).to_owned()
}

/// Whether the scenario can be written to a file and read back unchanged.
#[must_use]
pub fn is_readable(scenario: &Scenario, system: &System) -> bool {
    parse(&text_of(scenario), system).is_ok_and(|read| read == *scenario)
}

/// The text of a scenario.
#[must_use]
pub fn text_of<S>(scenario: &Scenario<S>) -> String
where
    S: Sections<Cluster: HasNodes, Expectation: HasSelectors>,
    Scenario<S>: Clone + Serialize,
{
    let mut text = serde_json::to_string_pretty(&scenario.spelled())
        .expect("a scenario is plain data with string keys");
    text.push('\n');
    text
}

/// Writes a scenario. The file is complete or unchanged.
///
/// # Errors
///
/// When the file cannot be written.
pub fn write(path: &Path, scenario: &Scenario) -> Result<(), FileError> {
    protosim_files::write(path, text_of(scenario).as_bytes())
        .map_err(|error| FileError::Io { path: path.to_owned(), error })
}
