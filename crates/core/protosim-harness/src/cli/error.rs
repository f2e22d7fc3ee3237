//! The errors that end a command without a verdict, each with its exit code and an optional hint.
//!
//! A failing run is not an error: its command succeeds, and returns the exit code of the verdict.

use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use protosim_engine::run::{FindingKind, Verdict};
use schemars::JsonSchema;
use serde::Serialize;

use super::{print, print_diagnostic};
use crate::report::json::FORMAT;
use crate::report::text::HOST_CHANGED_HINT;
use crate::scenario::file::FileError;
use crate::search::shards::ResultsError;

const INTERNAL_EXIT_CODE: u8 = 1;
const USAGE_EXIT_CODE: u8 = 2;

/// Whether the command line has `--format json`. Errors arise long before and after its parsing.
static PRINTS_RECORDS: AtomicBool = AtomicBool::new(false);

/// Makes each later error a record on stdout too.
pub(super) fn print_as_records() {
    PRINTS_RECORDS.store(true, Ordering::Relaxed);
}

/// An error that has ended a command before its verdict.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ErrorRecord<'a> {
    format: u32,
    #[schemars(extend("const" = "error"))]
    kind: &'static str,
    exit_code: u8,
    /// The problem. One in a file begins with `PATH:LINE:COLUMN: `.
    message: &'a str,
    /// The remedy, if one is known.
    hint: Option<&'a str>,
}

/// An error with its exit code, and perhaps a remedy.
#[derive(Debug)]
pub struct CliError {
    exit_code: u8,
    message: String,
    hint: Option<String>,
}

impl CliError {
    /// The arguments or files are invalid.
    pub fn usage(message: impl fmt::Display) -> Self {
        Self { exit_code: USAGE_EXIT_CODE, message: message.to_string(), hint: None }
    }

    /// The simulator or its host has failed.
    pub(super) fn internal(message: impl fmt::Display) -> Self {
        Self { exit_code: INTERNAL_EXIT_CODE, ..Self::usage(message) }
    }

    /// Two runs that must be equal have differed.
    pub(super) fn nondeterminism(message: impl fmt::Display) -> Self {
        Self { exit_code: FindingKind::Nondeterminism.exit_code(), ..Self::usage(message) }
    }

    /// Files that the runs depend on have changed, as `reason` says.
    pub(super) fn host_changed(reason: String) -> Self {
        Self { exit_code: Verdict::UNKNOWN, ..Self::usage(reason) }.hint(HOST_CHANGED_HINT)
    }

    /// Adds a hint that tells the user how to fix the error.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Prints the error. Returns its exit code.
    pub fn report(&self) -> u8 {
        print_diagnostic(&format!("error: {self}"));
        if PRINTS_RECORDS.load(Ordering::Relaxed) {
            let text = self.to_string();
            let (message, hint) = match text.split_once("\nhint: ") {
                Some((message, hint)) => (message, Some(hint)),
                None => (text.as_str(), None),
            };
            let record = ErrorRecord {
                format: FORMAT,
                kind: "error",
                exit_code: self.exit_code,
                message,
                hint,
            };
            print(&(serde_json::to_string(&record).expect("it is plain data") + "\n")).ok();
        }
        self.exit_code
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)?;
        if let Some(hint) = &self.hint {
            write!(formatter, "\nhint: {hint}")?;
        }
        Ok(())
    }
}

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> Self {
        Self::internal(error)
    }
}

impl From<FileError> for CliError {
    fn from(error: FileError) -> Self {
        let bad_input =
            [io::ErrorKind::NotFound, io::ErrorKind::InvalidData, io::ErrorKind::FileTooLarge];
        match &error {
            FileError::Io { error: cause, .. } if !bad_input.contains(&cause.kind()) => {
                Self::internal(error)
            }
            FileError::Io { .. } | FileError::Invalid { .. } => Self::usage(error),
        }
    }
}

impl From<ResultsError> for CliError {
    fn from(error: ResultsError) -> Self {
        match error {
            ResultsError::Invalid(..) => Self::usage(error),
            ResultsError::Overlap(..) => {
                Self::usage(error).hint("merge the slices of one partition")
            }
            ResultsError::Differ(_) => Self::nondeterminism(error)
                .hint("use the same build for all slices, and a deterministic system"),
        }
    }
}
