//! Interpolation such as `${NAME:-default}`, and the files that define variables.
//!
//! Each Compose file is interpolated before it is merged with others. `.env` supplies variables for
//! that, and a service's `env_file`, which has the same syntax, supplies them to its container.

use std::collections::BTreeMap;
use std::path::Path;

use super::yaml::{Node, Value};
use crate::{Diagnostic, Result};

/// Environment variables by name.
pub type Variables = BTreeMap<String, String>;

/// The most bytes in one value, and in all values of a file. A variable can repeat earlier ones, so
/// a few lines could otherwise fill the memory.
const VALUE_BYTES_MAX: usize = 1 << 20;
const FILE_BYTES_MAX: usize = 16 << 20;

/// Replaces the variables in all values. Returns the size of the results.
pub(super) fn interpolate(node: &mut Node, variables: &Variables) -> Result<usize> {
    let children: Vec<_> = match &mut node.value {
        Value::Null => Vec::new(),
        Value::Text(text) => {
            let expanded = expand(text, variables).map_err(|error| node.location.locate(error))?;
            node.location.unset = first_unset(text, variables).map(Into::into);
            node.location.inputs = super::inputs::in_text(text, &expanded, variables);
            *text = expanded;
            return Ok(text.len());
        }
        Value::List(items) => items.iter_mut().collect(),
        Value::Map(map) => map.values_mut().collect(),
    };
    let mut size = 0;
    for child in children {
        size += interpolate(child, variables)?;
        if size > FILE_BYTES_MAX {
            return Err(child.location.locate(too_large()));
        }
    }
    Ok(size)
}

/// The first variable in `text` that has neither a value nor a default.
fn first_unset<'a>(text: &'a str, variables: &Variables) -> Option<&'a str> {
    for reference in text.split("$$").flat_map(|part| part.split('$').skip(1)) {
        let (name, rest) = split_name(reference.trim_start_matches('{'));
        let has_default = reference.starts_with('{') && !rest.starts_with('}');
        if !name.is_empty() && !has_default && !variables.contains_key(name) {
            return Some(name);
        }
    }
    None
}

fn too_large() -> Diagnostic {
    Diagnostic::new("the variables expand to too much text").hint("move large values to files")
}

/// Splits off the name at the start of a string. It may be empty.
fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|first: char| first.is_ascii_digit()) {
        return ("", text);
    }
    let end = text.find(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    text.split_at(end.unwrap_or(text.len()))
}

fn invalid() -> Diagnostic {
    Diagnostic::new("invalid interpolation").hint("write `$$` for a dollar sign")
}

/// The offset of the brace that closes the one at the start of `text`. Defaults can be nested.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;
    for (offset, character) in text.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 1 => return Some(offset),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Replaces `$NAME`, `${...}` and `$$`. An unset variable is empty.
///
/// # Errors
///
/// If the syntax is invalid, or a required variable is not set.
pub fn expand(mut text: &str, variables: &Variables) -> Result<String> {
    let mut expanded = String::new();
    while let Some((before, after)) = text.split_once('$') {
        expanded += before;
        let (name, rest) = split_name(after);
        text = if after.starts_with('{') {
            let end = closing_brace(after).ok_or_else(invalid)?;
            expanded += &substitute(&after[1..end], variables)?;
            &after[end + 1..]
        } else if name.is_empty() {
            expanded.push('$');
            after.strip_prefix('$').unwrap_or(after)
        } else {
            expanded.extend(variables.get(name).cloned());
            rest
        };
        if expanded.len() > VALUE_BYTES_MAX {
            return Err(too_large());
        }
    }
    Ok(expanded + text)
}

/// The value of what stands between `${` and `}`.
fn substitute(expression: &str, variables: &Variables) -> Result<String> {
    let (name, rest) = split_name(expression);
    if name.is_empty() {
        return Err(invalid());
    }
    let mut value = variables.get(name);
    if rest.is_empty() {
        return Ok(value.cloned().unwrap_or_default());
    }

    // With a colon before the operator, an empty variable counts as unset.
    if rest.starts_with(':') && value.is_some_and(String::is_empty) {
        value = None;
    }
    let rest = rest.strip_prefix(':').unwrap_or(rest);
    let (operator, argument) = rest.split_at_checked(1).ok_or_else(invalid)?;
    match (operator, value) {
        ("-" | "?", Some(value)) => Ok(value.clone()),
        ("-", None) | ("+", Some(_)) => expand(argument, variables),
        ("+", None) => Ok(String::new()),
        ("?", None) => {
            let message = format!("the variable {name} needs a value: {argument}");
            Err(Diagnostic::new(message.trim_end_matches([':', ' ']))
                .hint("export it, or add it to `.env`"))
        }
        _ => Err(invalid()),
    }
}

/// Adds the variables of a file such as `.env` to `own`. Its values can refer to earlier
/// variables, and to those in `outer`, which take precedence.
pub(super) fn read_file(path: &Path, outer: &Variables, own: &mut Variables) -> Result<()> {
    let whole = read_text(path)?;
    let mut known: Variables = own.clone().into_iter().chain(outer.clone()).collect();
    let mut text = whole.trim_start();
    let mut size = 0;
    while !text.is_empty() {
        let (line, mut rest) = text.split_once('\n').unwrap_or((text, ""));
        let end = line.find(['=', ':']);
        let name = line[..end.unwrap_or(line.len())].trim_start_matches("export ").trim();
        if name.starts_with('#') {
            text = rest.trim_start();
            continue;
        }

        if let Some(end) = end {
            let at_this_line = |error: Diagnostic| {
                let line_number = whole[..whole.len() - text.len()].split('\n').count();
                error.within(format!("{}:{line_number}", path.display()))
            };
            // A quoted value can span several lines.
            let after_name = text[end + 1..].trim_start_matches([' ', '\t']);
            let (value, after_value) = read_value(after_name, &known).map_err(at_this_line)?;
            size += value.len();
            if size > FILE_BYTES_MAX {
                return Err(at_this_line(too_large()));
            }
            rest = after_value;
            known.insert(name.to_owned(), outer.get(name).unwrap_or(&value).clone());
            own.insert(name.to_owned(), value);
        } else if let Some(inherited) = outer.get(name) {
            own.insert(name.to_owned(), inherited.clone());
        }
        text = rest.trim_start();
    }
    Ok(())
}

/// Adds the variables of a file without quotes and interpolation.
pub(super) fn read_raw_file(path: &Path, own: &mut Variables) -> Result<()> {
    for line in read_text(path)?.lines().map(str::trim_start) {
        if !line.starts_with('#')
            && let Some((name, value)) = line.split_once('=')
        {
            own.insert(name.to_owned(), value.to_owned());
        }
    }
    Ok(())
}

fn read_text(path: &Path) -> Result<String> {
    let bytes = std::fs::read(path).map_err(|error| {
        let name = path.file_name().unwrap_or_default().display();
        let copies = ["example", "sample", "dist", "template"].map(|end| format!("{name}.{end}"));
        let hint = match copies.iter().find(|copy| path.with_file_name(copy).is_file()) {
            Some(copy) => format!("create it, as a copy of {copy}"),
            None => "create it".to_owned(),
        };
        Diagnostic::new(format!("cannot read {}: {error}", path.display())).hint(hint)
    })?;
    Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned())
}

/// The value at the start of `text`, and what follows it.
fn read_value<'a>(text: &'a str, variables: &Variables) -> Result<(String, &'a str)> {
    let mut characters = text.chars();
    let Some(quote @ ('"' | '\'')) = characters.next() else {
        let (line, rest) = text.split_once('\n').unwrap_or((text, ""));
        let value = line.split_once(" #").map_or(line, |(value, _)| value);
        return Ok((expand(value.trim_end(), variables)?, rest));
    };

    let mut value = String::new();
    loop {
        let mut next = || characters.next().ok_or_else(|| Diagnostic::new("a quote is not closed"));
        match next()? {
            '"' if quote == '"' => return Ok((expand(&value, variables)?, characters.as_str())),
            '\'' if quote == '\'' => return Ok((value, characters.as_str())),
            '\\' => match (quote, next()?) {
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                // `expand` turns this into one literal dollar sign.
                ('"', '$') => value.push_str("$$"),
                ('"', character @ ('"' | '\\')) | ('\'', character @ '\'') => value.push(character),
                (_, character) => value.extend(['\\', character]),
            },
            character => value.push(character),
        }
    }
}
