//! Keeps credentials out of the command lines that scenarios and reports repeat.
//!
//! The shell has already expanded `--token $TOKEN` when protosim sees the command. The saved command
//! has `--token {secret:TOKEN}`, and gets the value back from the environment when it is replayed.

use std::path::Path;

use protosim_diagnostic::Diagnostic;

use super::credentials;
use crate::HostEnvironment;
use crate::lookup::Environment;

const START: &str = "{secret:";

/// Replaces the credentials of this process's environment in a word by placeholders.
#[must_use]
pub fn conceal(word: &str) -> String {
    // With the password `integration`, `tests/integration` is still the name of a directory.
    if Path::new(word).exists() {
        return word.to_owned();
    }
    conceal_with(word, &HostEnvironment::inherited_variables())
}

/// The value of `--set` that a report may repeat. If the parameter is a credential that no variable
/// holds, the placeholder asks for a variable with the name of the parameter.
#[must_use]
pub fn conceal_parameter(name: &str, value: &str) -> String {
    let concealed = conceal(value);
    let found = credentials::in_setting(name, value);
    let Some(credential) = found.first().filter(|_| concealed == value) else { return concealed };
    let variable = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    value.replace(credential.value, &format!("{START}{}}}", variable.to_uppercase()))
}

/// Reverses [`conceal`].
///
/// # Errors
///
/// If the word has a placeholder whose variable is not set.
pub fn reveal(word: &str) -> Result<String, Diagnostic> {
    reveal_with(word, &HostEnvironment::inherited_variables())
}

pub(super) fn conceal_with(word: &str, environment: &Environment) -> String {
    let mut credentials = Vec::from_iter(credentials::of_environment(environment));
    // One credential may contain another.
    credentials.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
    let mut concealed = String::new();
    let mut rest = word;
    while let Some(first) = rest.chars().next() {
        let length = if let Some((name, _)) = split_placeholder(rest) {
            concealed += &format!("{START}{name}}}");
            START.len() + name.len() + 1
        } else if let Some((name, value)) =
            credentials.iter().find(|(_, value)| rest.starts_with(value))
        {
            concealed += &format!("{START}{name}}}");
            value.len()
        } else {
            concealed.push(first);
            first.len_utf8()
        };
        rest = &rest[length..];
    }
    concealed
}

pub(super) fn reveal_with(word: &str, environment: &Environment) -> Result<String, Diagnostic> {
    let mut revealed = String::new();
    let mut rest = word;
    while let Some(start) = rest.find(START) {
        revealed += &rest[..start];
        let Some((name, after)) = split_placeholder(&rest[start..]) else {
            revealed += START;
            rest = &rest[start + START.len()..];
            continue;
        };
        let value = environment.get(name).ok_or_else(|| {
            Diagnostic::new(format!("the command needs a secret from the variable {name}"))
                .hint(format!("export {name}, because its value was not saved"))
        })?;
        let found = credentials::in_variable(name, value).first().map(|first| first.value);
        // On this computer, the URL may have a password that is too short or too common to hide.
        let in_url = || credentials::password_of_url(value.split_once("://")?.1);
        revealed += found.or_else(in_url).unwrap_or(value);
        rest = after;
    }
    Ok(revealed + rest)
}

/// The variable of the placeholder at the start of a text, and what follows the placeholder.
fn split_placeholder(text: &str) -> Option<(&str, &str)> {
    let (name, after) = text.strip_prefix(START)?.split_once('}')?;
    let is_in_name = |each: char| each.is_ascii_alphanumeric() || "_-.".contains(each);
    (!name.is_empty() && name.chars().all(is_in_name)).then_some((name, after))
}
