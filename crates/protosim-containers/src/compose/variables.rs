//! Interpolation such as `${NAME:-default}`, and the files that define variables.

use std::collections::BTreeMap;
use std::path::Path;

use super::yaml::{Node, Value};
use crate::{Diagnostic, Result};

/// Environment variables by name.
pub type Variables = BTreeMap<String, String>;

/// Replaces the variables in all values.
pub(super) fn interpolate(node: &mut Node, variables: &Variables) -> Result<()> {
    match &mut node.value {
        Value::Null => {}
        Value::Text(text) => {
            *text = expand(text, variables).map_err(|error| node.place.locate(error))?;
        }
        Value::List(items) => items.iter_mut().try_for_each(|item| interpolate(item, variables))?,
        Value::Map(map) => map.values_mut().try_for_each(|item| interpolate(item, variables))?,
    }
    Ok(())
}

/// Splits off the name at the start of a string. It may be empty.
fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|it: char| !it.is_ascii_alphanumeric() && it != '_').unwrap_or(text.len());
    text.split_at(if text.starts_with(|it: char| it.is_ascii_digit()) { 0 } else { end })
}

fn invalid() -> Diagnostic {
    Diagnostic::new("invalid interpolation").hint("write `$$` for a dollar sign")
}

fn expand(mut text: &str, variables: &Variables) -> Result<String> {
    let mut expanded = String::new();
    while let Some((before, after)) = text.split_once('$') {
        expanded += before;
        let (name, rest) = split_name(after);
        text = if after.starts_with('{') {
            let mut depth = 0;
            let end = after.find(|letter| {
                depth += i32::from(letter == '{') - i32::from(letter == '}');
                depth == 0
            });
            let end = end.ok_or_else(invalid)?;
            expanded += &substitute(&after[1..end], variables)?;
            &after[end + 1..]
        } else if name.is_empty() {
            expanded.push('$');
            after.strip_prefix('$').unwrap_or(after)
        } else {
            expanded.extend(variables.get(name).cloned());
            rest
        };
    }
    Ok(expanded + text)
}

/// The value of what stands between `${` and `}`.
fn substitute(expression: &str, variables: &Variables) -> Result<String> {
    let (name, rest) = split_name(expression);
    let value = variables.get(name).filter(|value| !value.is_empty() || !rest.starts_with(':'));
    match (rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1), value) {
        _ if name.is_empty() => Err(invalid()),
        _ if rest.is_empty() => Ok(value.cloned().unwrap_or_default()),
        (Some(("-" | "?", _)), Some(value)) => Ok(value.clone()),
        (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => expand(other, variables),
        (Some(("+", _)), None) => Ok(String::new()),
        (Some(("?", reason)), None) => {
            let message = format!("the variable {name} needs a value: {reason}");
            Err(Diagnostic::new(message.trim_end_matches([':', ' ']))
                .hint("export it, or add it to `.env`"))
        }
        _ => Err(invalid()),
    }
}

/// Adds the variables of a file such as `.env`. Its values can use `outer`, and else earlier ones.
pub(super) fn read_file(path: &Path, outer: &Variables, own: &mut Variables) -> Result<()> {
    let whole = read_text(path)?;
    let mut known: Variables = own.clone().into_iter().chain(outer.clone()).collect();
    let mut text = whole.trim_start();
    while !text.is_empty() {
        let (line, mut rest) = text.split_once('\n').unwrap_or((text, ""));
        let end = line.find(['=', ':']);
        let name = line[..end.unwrap_or(line.len())].trim_start_matches("export ").trim();
        match end {
            _ if name.starts_with('#') => {}
            None => own.extend(outer.get(name).map(|value| (name.to_owned(), value.clone()))),
            Some(end) => {
                let value;
                (value, rest) = read_value(text[end + 1..].trim_start_matches([' ', '\t']), &known)
                    .map_err(|error| {
                        let number = whole[..whole.len() - text.len()].split('\n').count();
                        error.within(format!("{}:{number}", path.display()))
                    })?;
                known.insert(name.to_owned(), outer.get(name).unwrap_or(&value).clone());
                own.insert(name.to_owned(), value);
            }
        }
        text = rest.trim_start();
    }
    Ok(())
}

/// Adds the variables of a file without quotes and interpolation.
pub(super) fn read_raw_file(path: &Path, own: &mut Variables) -> Result<()> {
    let text = read_text(path)?;
    let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with('#'));
    own.extend(
        lines
            .filter_map(|line| line.split_once('='))
            .map(|(name, value)| (name.into(), value.into())),
    );
    Ok(())
}

fn read_text(path: &Path) -> Result<String> {
    let bytes = std::fs::read(path).map_err(|error| {
        Diagnostic::new(format!("cannot read {}: {error}", path.display())).hint("create it")
    })?;
    Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned())
}

/// The value at the start of `text`, and what follows it.
fn read_value<'a>(text: &'a str, variables: &Variables) -> Result<(String, &'a str)> {
    let mut letters = text.chars();
    let Some(quote @ ('"' | '\'')) = letters.next() else {
        let (line, rest) = text.split_once('\n').unwrap_or((text, ""));
        let value = line.split_once(" #").map_or(line, |(value, _)| value);
        return Ok((expand(value.trim_end(), variables)?, rest));
    };
    let mut value = String::new();
    loop {
        let mut next = || letters.next().ok_or_else(|| Diagnostic::new("a quote is not closed"));
        match next()? {
            '"' if quote == '"' => return Ok((expand(&value, variables)?, letters.as_str())),
            '\'' if quote == '\'' => return Ok((value, letters.as_str())),
            '\\' => match (quote, next()?) {
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                ('"', '$') => value.push_str("$$"),
                ('"', letter @ ('"' | '\\')) | ('\'', letter @ '\'') => value.push(letter),
                (_, letter) => value.extend(['\\', letter]),
            },
            letter => value.push(letter),
        }
    }
}
