//! `--known`: a list of failures that must not fail a search, such as bugs that are still open.
//!
//! Each is identified by its signature.

use std::path::PathBuf;

use clap::Args;
use protosim_engine::format::signature;

use super::{ADVANCED, CliError};
use crate::report::summary::Known;

const SIGNATURE_DIGITS: usize = 16;

/// The file of known failures.
#[derive(Debug, Args)]
pub struct KnownArgs {
    /// A file of known failures, with a signature and a reason on each line. A run is excused if
    /// all its findings are known.
    #[arg(long, value_name = "FILE", help_heading = ADVANCED)]
    known: Option<PathBuf>,
}

impl KnownArgs {
    /// The value for a command that defines the option in its own words.
    #[must_use]
    pub const fn new(known: Option<PathBuf>) -> Self {
        Self { known }
    }

    /// Reads the list. Lines that begin with `#` are comments.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or has an invalid line.
    pub fn read(&self) -> Result<Known, CliError> {
        let Some(path) = &self.known else { return Ok(Known::new()) };
        let refuse = |message: String| CliError::usage(format!("{}:{message}", path.display()));
        let list = protosim_files::read_text(path).map_err(|error| refuse(format!(" {error}")))?;
        parse(&list).map_err(|line| {
            refuse(format!("{line}: expected a signature of 16 hexadecimal digits and a reason"))
                .hint("a sweep prints each signature after the name of its property")
        })
    }

    /// Appends entries to the list, which may not exist yet.
    pub(super) fn add(&self, entries: &Known) -> Result<(), CliError> {
        let Some(path) = &self.known else { return Ok(()) };
        protosim_files::append_text(path, &lines_of(entries))
            .map_err(|error| CliError::usage(format!("{}: {error}", path.display())))
    }
}

/// The lines of a list with these entries.
fn lines_of(entries: &Known) -> String {
    let mut entries = Vec::from_iter(entries);
    entries.sort_by_key(|(_, reason)| *reason);
    let mut text = String::new();
    for (number, reason) in entries {
        let reason = Vec::from_iter(reason.split_whitespace()).join(" ");
        text += &format!("{}  {reason}\n", signature(*number));
    }
    text
}

/// Returns the number of the first invalid line if there is one.
fn parse(list: &str) -> Result<Known, usize> {
    let mut known = Known::new();
    // A lone carriage return ends a line too, or one comment could hide the whole list.
    for (line, number) in list.lines().flat_map(|line| line.split('\r')).zip(1_usize..) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (digits, reason) = line.split_once(char::is_whitespace).ok_or(number)?;
        // `from_str_radix` alone would also accept a sign, or a truncated signature.
        if digits.len() != SIGNATURE_DIGITS
            || !digits.bytes().all(|digit| digit.is_ascii_hexdigit())
        {
            return Err(number);
        }
        let signature = u64::from_str_radix(digits, 16).map_err(|_| number)?;
        known.insert(signature, reason.trim().to_owned());
    }
    Ok(known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_entries_get_lines_of_their_own() {
        let list = "# open bugs\r00000000000000ff  old\r\n";
        let entries = Known::from([(1, "two\nlines".to_owned())]);
        let known = parse(&format!("{list}{}", lines_of(&entries))).unwrap();
        assert_eq!(Vec::from_iter(known.values()), ["two lines", "old"]);
    }

    #[test]
    fn each_line_has_a_signature_and_a_reason() {
        let list = "# open bugs\n\n00000000000000ff  the leader waits too long\n";
        assert_eq!(parse(list), Ok(Known::from([(255, "the leader waits too long".to_owned())])));
        for (list, line) in
            [("00000000000000ff", 1), ("\n+0000000000000ff x", 2), ("00000000000000ff x\nff x", 2)]
        {
            assert_eq!(parse(list), Err(line), "{list}");
        }
    }
}
