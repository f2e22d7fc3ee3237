//! Prints results to stdout, as text or as JSON, and diagnostics to stderr.
//!
//! A command builds each result in both forms, and `--format` picks one. Progress and warnings go
//! to stderr, so that they do not get between the JSON records that a script reads.

use std::io::{self, Write as _};

use clap::{ArgMatches, Args, ValueEnum};

use super::CliError;

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Human,
    Json,
}

/// The option `--format`.
#[derive(Clone, Copy, Debug, Args)]
pub struct Output {
    /// Print text, or one JSON object per line.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
}

impl Output {
    /// Writes a result to stdout, as a record or as text.
    ///
    /// # Errors
    ///
    /// If that fails.
    pub fn print(self, record: &impl serde::Serialize, text: &str) -> Result<(), CliError> {
        match self.format {
            Format::Human => print(text),
            Format::Json => {
                print(&(serde_json::to_string(record).map_err(io::Error::from)? + "\n"))
            }
        }
    }

    /// Writes text that is only for people. With `--format json`, it is omitted.
    ///
    /// # Errors
    ///
    /// If that fails.
    pub fn print_text(self, text: &str) -> Result<(), CliError> {
        if self.is_for_people() { print(text) } else { Ok(()) }
    }

    /// Whether a subcommand has this option, with the value `json`.
    pub(super) fn is_json_in(matches: &ArgMatches) -> bool {
        matches!(matches.try_get_one("format"), Ok(Some(Format::Json)))
    }

    pub(super) fn is_for_people(self) -> bool {
        self.format == Format::Human
    }
}

/// Writes text to stdout. Its colors are kept only on a terminal, unless `NO_COLOR` or
/// `CLICOLOR_FORCE` is set.
///
/// # Errors
///
/// If that fails, unless the reader has closed the pipe, as `head` does.
pub fn print(text: &str) -> Result<(), CliError> {
    let mut out = anstream::stdout();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => Ok(result?),
    }
}

/// Writes a line to stderr.
pub fn print_diagnostic(text: &str) {
    // If stderr is closed, the result still counts.
    writeln!(io::stderr(), "{text}").ok();
}
