//! The reasons why a file is no history.

use crate::HistoryError;
use std::io;

/// The reason why a file is invalid.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {kind}")]
pub struct ReadError {
    /// The line, starting at 1.
    pub line: u64,
    /// The error.
    pub kind: ReadErrorKind,
}

/// An error in a line.
#[derive(Debug, thiserror::Error)]
pub enum ReadErrorKind {
    /// The file system reported an error, or the file is not text.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The file or its history needs too much memory.
    #[error("the history so far takes more than {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The caller stopped the reader.
    #[error("reading was stopped")]
    Stopped,
    /// The file does not have the form of a history.
    #[error("{problem}. {remedy}")]
    Invalid {
        /// What is wrong.
        problem: String,
        /// What to do.
        remedy: String,
    },
    /// No model has such a function.
    #[error("unknown function {name:?}. {remedy}")]
    UnknownFunction {
        /// The function's name, as it is written in the file.
        name: String,
        /// What to do.
        remedy: String,
    },
    /// The operations are not a valid history.
    #[error("{0}")]
    History(HistoryError),
}

impl ReadErrorKind {
    pub(crate) fn invalid(problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::Invalid { problem: problem.into(), remedy: remedy.into() }
    }

    pub(crate) const fn at(self, line: u64) -> ReadError {
        ReadError { line, kind: self }
    }
}

impl ReadError {
    pub(crate) fn no_operations() -> Self {
        ReadErrorKind::invalid("the file has no operations", "Record at least one.").at(1)
    }

    pub(crate) fn of_history(error: HistoryError) -> Self {
        Self { line: error.operation().unwrap_or(0), kind: ReadErrorKind::History(error) }
    }
}

/// Text for a message. Long lines are shortened.
pub(crate) fn shorten(text: &str) -> String {
    let mut short: String = text.chars().take(60).collect();
    if short.len() < text.len() {
        short.push_str("..");
    }
    short
}
