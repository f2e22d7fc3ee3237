//! Placeholders such as `{address}` in the strings of the file.
//!
//! Commands, variables, files and patterns in `protosim.toml` pass through `fill` once for each
//! machine, with that machine's values. An unknown name is an error, so that a typo does not reach
//! a program.

use std::collections::BTreeMap;

use protosim_diagnostic::Diagnostic;

/// The value of each placeholder.
pub type Values = BTreeMap<String, String>;

/// Replaces each `{word}` by its value, and `{{word}}` by `{word}`.
///
/// A word starts with a lowercase letter. All other braces stay, and so does `${word}`, so most
/// shell commands, patterns and JSON need no escapes.
pub fn fill(text: &str, values: &Values) -> Result<String, Diagnostic> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        filled += before;
        if let Some((word, tail)) = after.strip_prefix('{').and_then(word)
            && let Some(tail) = tail.strip_prefix('}')
        {
            filled += &format!("{{{word}}}");
            rest = tail;
        } else if let Some((word, tail)) = word(after)
            && !before.ends_with('$')
        {
            filled += values.get(word).ok_or_else(|| unknown(word, values))?;
            rest = tail;
        } else {
            filled.push('{');
            rest = after;
        }
    }
    Ok(filled + rest)
}

/// The text that [`fill`] turns into `text`, whatever the values are.
#[must_use]
pub fn escape(text: &str) -> String {
    let mut escaped = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        escaped += before;
        if !before.ends_with('$')
            && let Some((word, tail)) = word(after)
        {
            escaped += &format!("{{{{{word}}}}}");
            rest = tail;
        } else {
            escaped.push('{');
            rest = after;
        }
    }
    escaped + rest
}

/// Splits `word}rest`.
fn word(text: &str) -> Option<(&str, &str)> {
    let (word, rest) = text.split_once('}')?;
    let is_inner = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    let is_word =
        word.starts_with(|letter: char| letter.is_ascii_lowercase()) && word.chars().all(is_inner);
    is_word.then_some((word, rest))
}

fn unknown(word: &str, values: &Values) -> Diagnostic {
    let known: Vec<&str> = values.keys().map(String::as_str).collect();
    let hint = format!("write `{{{{{word}}}}}` for the text itself, or use: {}", known.join(", "));
    Diagnostic::new(format!("unknown placeholder `{{{word}}}`")).hint(hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_in_braces_are_placeholders() {
        let values = Values::from([("name".to_owned(), "db".to_owned())]);
        for (text, filled) in [
            ("{name}:{name}", "db:db"),
            ("${name} {{name}} {1,2} {} {A}", "${name} {name} {1,2} {} {A}"),
            (r#"{"host":"{name}"} {"#, r#"{"host":"db"} {"#),
        ] {
            assert_eq!(fill(text, &values).as_deref(), Ok(filled));
        }
        assert_eq!(fill("{nmae}", &values).unwrap_err().message, "unknown placeholder `{nmae}`");
    }
}
