//! Interpolation such as `${NAME:-default}`.
//!
//! Each Compose file is interpolated before it is merged with others, and so are the values in
//! environment files.

use std::collections::BTreeMap;

use super::limits::{self, DEPTH_MAX, EXPANDED_BYTES_MAX, TEXT_BYTES_MAX};
use super::yaml::{Node, Value};
use crate::{Diagnostic, Result};

/// Environment variables by name.
pub type Variables = BTreeMap<String, String>;

/// Sets of variables. The first one that has a name supplies its value.
pub(super) type Scopes<'a> = [&'a Variables];

pub(super) fn look_up<'a>(scopes: &Scopes<'a>, name: &str) -> Option<&'a String> {
    scopes.iter().find_map(|variables| variables.get(name))
}

/// Replaces `$NAME`, `${...}` and `$$`. An unset variable is empty.
///
/// # Errors
///
/// If the syntax is invalid, or a required variable is not set.
pub fn expand(text: &str, variables: &Variables) -> Result<String> {
    Expander::new(&[variables]).value(text)
}

/// Replaces the variables in all values of a document.
pub(super) fn interpolate(document: &mut Node, variables: &Variables) -> Result<()> {
    Expander::new(&[variables]).tree(document)
}

/// Refuses a file whose values have reached this total `size`, if that is too much.
pub(super) fn check_total_size(size: usize) -> Result<()> {
    if size > EXPANDED_BYTES_MAX {
        return Err(limits::exceeded_bytes("with its variables, the file", EXPANDED_BYTES_MAX)
            .hint("move large values to files of their own, and mount those"));
    }
    Ok(())
}

/// Interpolates values with one set of variables.
pub(super) struct Expander<'a> {
    scopes: &'a Scopes<'a>,
    /// The first variable in the current value that has neither a value nor a default.
    unset: Option<String>,
    /// The variables whose values are a part of the current value.
    used: Variables,
    /// The size of all values so far.
    size: usize,
}

impl<'a> Expander<'a> {
    pub(super) const fn new(scopes: &'a Scopes<'a>) -> Self {
        Self { scopes, unset: None, used: Variables::new(), size: 0 }
    }

    pub(super) fn value(&mut self, text: &str) -> Result<String> {
        let mut expanded = String::new();
        self.append(text, &mut expanded, 0)?;
        self.size += expanded.len();
        check_total_size(self.size)?;
        Ok(expanded)
    }

    fn tree(&mut self, node: &mut Node) -> Result<()> {
        match &mut node.value {
            Value::Null => Ok(()),
            Value::Text(text) => {
                *text = self.value(text).map_err(|error| node.location.locate(error))?;
                node.location.unset = self.unset.take().map(Into::into);
                node.location.inputs = std::mem::take(&mut self.used).into_iter().collect();
                Ok(())
            }
            Value::List(items) => items.iter_mut().try_for_each(|item| self.tree(item)),
            Value::Map(map) => map.values_mut().try_for_each(|value| self.tree(value)),
        }
    }

    /// Appends the expansion of `text`, which is within `depth` pairs of braces.
    fn append(&mut self, mut text: &str, expanded: &mut String, depth: usize) -> Result<()> {
        if depth > DEPTH_MAX {
            return Err(limits::exceeded("the nesting of `${...}`", DEPTH_MAX));
        }
        while let Some((before, after)) = text.split_once('$') {
            expanded.push_str(before);
            let (name, rest) = split_name(after);
            text = if after.starts_with('{') {
                let end = closing_brace(after).ok_or_else(invalid)?;
                self.append_braced(&after[1..end], expanded, depth)?;
                &after[end + 1..]
            } else if name.is_empty() {
                expanded.push('$');
                after.strip_prefix('$').unwrap_or(after)
            } else {
                self.append_variable(name, expanded);
                rest
            };
            if expanded.len() > TEXT_BYTES_MAX {
                return Err(limits::exceeded_bytes(
                    "with its variables, the value",
                    TEXT_BYTES_MAX,
                )
                .hint("move it to a file, and mount that"));
            }
        }
        expanded.push_str(text);
        Ok(())
    }

    fn append_variable(&mut self, name: &str, expanded: &mut String) {
        if let Some(value) = look_up(self.scopes, name) {
            expanded.push_str(value);
            self.used.insert(name.to_owned(), value.clone());
        } else {
            self.unset.get_or_insert_with(|| name.to_owned());
        }
    }

    /// Appends the value of the `expression` between `${` and `}`.
    fn append_braced(
        &mut self,
        expression: &str,
        expanded: &mut String,
        depth: usize,
    ) -> Result<()> {
        let (name, rest) = split_name(expression);
        if name.is_empty() {
            return Err(invalid());
        }
        if rest.is_empty() {
            self.append_variable(name, expanded);
            return Ok(());
        }

        // With a colon before the operator, an empty variable counts as unset.
        let value =
            look_up(self.scopes, name).filter(|value| !(rest.starts_with(':') && value.is_empty()));
        let rest = rest.strip_prefix(':').unwrap_or(rest);
        let (operator, argument) = rest.split_at_checked(1).ok_or_else(invalid)?;
        match (operator, value) {
            ("-" | "?", Some(_)) => self.append_variable(name, expanded),
            ("-", None) | ("+", Some(_)) => self.append(argument, expanded, depth + 1)?,
            ("+", None) => {}
            ("?", None) => {
                // The reason is not interpolated, so that an error cannot show a secret.
                let message = format!("the variable {name} needs a value: {argument}");
                return Err(Diagnostic::new(message.trim_end_matches([':', ' ']))
                    .hint("export it, or add it to `.env`"));
            }
            _ => return Err(invalid()),
        }
        Ok(())
    }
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

/// The offset of the brace that closes the one at the start of `text`, which must be on the same
/// line. Defaults can be nested. If the braces are unbalanced, the last one of the line counts.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;
    let mut last = None;
    // Compose does not count a brace that directly follows a counted `{`.
    let mut is_counted = true;
    for (offset, byte) in text.bytes().enumerate().take_while(|(_, byte)| *byte != b'\n') {
        if byte == b'}' {
            last = Some(offset);
        }
        match byte {
            b'{' if is_counted => {
                depth += 1;
                is_counted = false;
            }
            b'}' if is_counted && depth == 1 => break,
            b'}' if is_counted => depth -= 1,
            _ => is_counted = true,
        }
    }
    last
}
