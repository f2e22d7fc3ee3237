//! Parses the files that define variables.
//!
//! `.env` supplies variables for the interpolation of Compose files. A service's `env_file` has the
//! same syntax, unless its format is `raw`, and supplies variables to the service's container.
//!
//! These files hold secrets, so an error names its line, but never shows a value.

use std::path::{Path, PathBuf};

use super::text;
use super::variables::{self, Expander, Scopes, Variables, look_up};
use crate::{Diagnostic, Result};

/// The syntax of an environment file.
#[derive(Clone, Copy, Debug)]
pub(super) enum Format {
    /// Values can have quotes, comments and variables.
    Dotenv,
    /// A value is the rest of its line.
    Raw,
}

/// Adds the variables of `files`, or else of `.env`, to those of the environment. The environment
/// is `outer`, and takes precedence.
pub(super) fn with_files(
    outer: &Variables,
    files: &[PathBuf],
    directory: &Path,
) -> Result<Variables> {
    let mut all = Variables::new();
    let default_file = directory.join(".env");
    // `.env` can be a pipe from a password manager, or the directory of a Python environment.
    if files.is_empty() && default_file.exists() && !default_file.is_dir() {
        read(&default_file, Format::Dotenv, &[outer], &mut all)?;
    }
    for file in files {
        read(file, Format::Dotenv, &[outer], &mut all)?;
    }
    all.extend(outer.clone());
    Ok(all)
}

/// Adds the variables of a file to `own`. Its values can refer to earlier variables, and to those
/// in `outer`, which take precedence.
pub(super) fn read(
    path: &Path,
    format: Format,
    outer: &Scopes<'_>,
    own: &mut Variables,
) -> Result<()> {
    parse(&text::read(path)?, format, outer, own)
        .map_err(|(line, error)| error.within(format!("{}:{line}", path.display())))
}

/// An error comes with the number of its line.
pub(super) fn parse(
    whole: &str,
    format: Format,
    outer: &Scopes<'_>,
    own: &mut Variables,
) -> std::result::Result<(), (usize, Diagnostic)> {
    let mut text = whole.trim_start();
    let mut size = 0;
    while !text.is_empty() {
        let start = whole.len() - text.len();
        let at_this_line = |error| (whole[..start].split('\n').count(), error);
        let definition = match format {
            _ if text.starts_with('#') => take_line(&mut text).map(|_| None),
            Format::Dotenv => take_definition(&mut text, &[outer, &[own]].concat()).map(Some),
            Format::Raw => take_raw_definition(&mut text).map(Some),
        };
        if let Some((name, value)) = definition.map_err(at_this_line)?
            && let Some(value) = value.or_else(|| look_up(outer, name).cloned())
        {
            size += value.len();
            variables::check_total_size(size).map_err(at_this_line)?;
            own.insert(name.to_owned(), value);
        }
        text = text.trim_start();
    }
    Ok(())
}

/// A variable's name and its value. Without a value, the variable is inherited.
type Definition<'a> = (&'a str, Option<String>);

/// Removes the first line from `text`, and returns it without its line break.
fn take_line<'a>(text: &mut &'a str) -> Result<&'a str> {
    let line;
    (line, *text) = text.split_once('\n').unwrap_or((text, ""));
    // Compose would take all lines of such a file for a single value or comment.
    if line.trim_end().contains('\r') {
        return Err(Diagnostic::new("this line ends with a carriage return alone")
            .hint("save the file with LF or CRLF line endings"));
    }
    Ok(line.strip_suffix('\r').unwrap_or(line))
}

fn check_name(name: &str, is_allowed: fn(char) -> bool) -> Result<()> {
    let problem = match name.chars().find(|character| !is_allowed(*character)) {
        Some(character) => format!("the name of a variable cannot contain {character:?}"),
        None if name.is_empty() => "the name of the variable is missing".to_owned(),
        None => return Ok(()),
    };
    Err(Diagnostic::new(problem).hint("write NAME=VALUE, or start a comment with `#`"))
}

fn take_raw_definition<'a>(text: &mut &'a str) -> Result<Definition<'a>> {
    let line = take_line(text)?;
    let (name, value) = match line.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned())),
        None => (line, None),
    };
    // Files that were concatenated can have a byte order mark in the middle.
    check_name(name, |character| !character.is_whitespace() && character != '\u{feff}')?;
    Ok((name, value))
}

/// Whether a character is white space within a line.
const fn is_blank(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\x0b' | '\x0c' | '\u{85}' | '\u{a0}')
}

fn take_definition<'a>(text: &mut &'a str, scopes: &Scopes<'_>) -> Result<Definition<'a>> {
    if let Some(rest) = text.strip_prefix("export").filter(|rest| rest.starts_with(is_blank)) {
        *text = rest.trim_start_matches(is_blank);
    }
    let (name, rest) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
    let name = name.trim_end();
    check_name(name, |character| character.is_alphanumeric() || "_.-[]".contains(character))?;
    let Some(rest) = rest.strip_prefix(['=', ':']) else {
        *text = rest;
        return Ok((name, None));
    };

    *text = rest.trim_start_matches(is_blank);
    let value = if text.starts_with('\'') {
        take_quoted(text, '\'')?.replace("\\'", "'")
    } else if text.starts_with('"') {
        Expander::new(scopes).value(&unescape(take_quoted(text, '"')?))?
    } else {
        let line = take_line(text)?;
        let value = line.split_once(" #").map_or(line, |(value, _)| value);
        Expander::new(scopes).value(value.trim_end())?
    };
    Ok((name, Some(value)))
}

/// Removes a quoted string from the start of `text`, and returns what is between the quotes. That
/// can span several lines.
fn take_quoted<'a>(text: &mut &'a str, quote: char) -> Result<&'a str> {
    let mut characters = text.char_indices().skip(1);
    while let Some((offset, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        } else if character == quote {
            let inner = &text[1..offset];
            *text = &text[offset + 1..];
            return Ok(inner);
        }
    }
    Err(Diagnostic::new("a quote is not closed"))
}

/// Decodes the escapes in double quotes. An unknown one stays as it is.
fn unescape(mut text: &str) -> String {
    let mut value = String::new();
    while let Some((before, after)) = text.split_once('\\') {
        value += before;
        let mut characters = after.chars();
        let escaped = characters.next();
        text = characters.as_str();
        match escaped {
            Some('a') => value.push('\x07'),
            Some('b') => value.push('\x08'),
            Some('f') => value.push('\x0c'),
            Some('n') => value.push('\n'),
            Some('r') => value.push('\r'),
            Some('t') => value.push('\t'),
            Some('v') => value.push('\x0b'),
            Some(character @ ('"' | '\\')) => value.push(character),
            // Interpolation turns this into one literal dollar sign.
            Some('$') => value.push_str("$$"),
            Some('0') => {
                let digits = text.get(..3).filter(|digits| !digits.starts_with('+'));
                if let Some(code) = digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
                    value.push(code.into());
                    text = &text[3..];
                } else {
                    // Compose drops the zero, unless three octal digits follow.
                    value.push('\\');
                }
            }
            other => value.extend(std::iter::once('\\').chain(other)),
        }
    }
    value + text
}
