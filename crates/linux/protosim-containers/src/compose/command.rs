//! Splits a command that is written as one string into its words.
//!
//! Compose does not use a shell for this, and its rules differ from a shell's:
//!
//! - Outside single quotes, each backslash is an escape, and `\n` and `\t` are control characters.
//! - A substitution, in `$(...)` or in backticks, is kept as it is written.
//! - There are no comments, and everything from the first operator on is dropped.

use std::str::Chars;

use crate::{Diagnostic, Result};

/// The words of a `command` or an `entrypoint`.
pub(super) fn split(text: &str) -> Result<Vec<String>> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            ' ' | '\t' | '\r' | '\n' => words.extend(word.take()),
            ';' | '&' | '|' | '<' | '>' => {
                // In `2>file`, the number belongs to the operator.
                word.take_if(|word| character == '>' && is_number(word));
                break;
            }
            // An empty pair of quotes is a word too.
            _ => append_part(character, &mut characters, word.get_or_insert_default())?,
        }
    }
    words.extend(word);
    Ok(words)
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Appends the character `first` to a word, or the whole escape, quotation or substitution that
/// it begins.
fn append_part(first: char, rest: &mut Chars<'_>, word: &mut String) -> Result<()> {
    match first {
        '\\' => word.push(escaped(rest)?),
        '"' | '\'' => loop {
            match rest.next().ok_or("this command has an unclosed quote")? {
                character if character == first => break,
                '\\' if first == '"' => word.push(escaped(rest)?),
                character => word.push(character),
            }
        },
        '`' => append_substitution(first, '`', rest, word)?,
        '(' if word.ends_with('$') && !word.ends_with("\\$") => {
            append_substitution(first, ')', rest, word)?;
        }
        '(' | ')' => return Err(stray_parenthesis()),
        _ => word.push(first),
    }
    Ok(())
}

fn escaped(rest: &mut Chars<'_>) -> Result<char> {
    Ok(match rest.next().ok_or("this command ends with a backslash")? {
        'n' => '\n',
        't' => '\t',
        character => character,
    })
}

fn append_substitution(
    open: char,
    close: char,
    rest: &mut Chars<'_>,
    word: &mut String,
) -> Result<()> {
    word.push(open);
    loop {
        let character =
            rest.next().ok_or_else(|| format!("this command has an unclosed {open}"))?;
        word.push(character);
        match character {
            '\\' => word.extend(rest.next()),
            '(' if open == '(' => return Err(stray_parenthesis()),
            _ if character == close => return Ok(()),
            _ => {}
        }
    }
}

fn stray_parenthesis() -> Diagnostic {
    Diagnostic::new("this command has a parenthesis outside quotes")
        .hint("quote it, or write the command as a list")
}
