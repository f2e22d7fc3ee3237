//! Keeps the values of inherited environment variables out of everything that a run stores.
//!
//! A program may print a token, and a test runner may print half of one. So a value is replaced by
//! `${NAME}` wherever it appears, and so is any long fragment of a word in it.
//!
//! The name of a test is more than output: it identifies the test in scenarios, signatures and the
//! history, and the test runner must get it back. Two rules keep such names usable:
//!
//! - Text that the project itself uses as a name is [no secret](Secrets::exempt). So a branch that
//!   is named after a test changes nothing.
//! - A real secret in a name, such as a parameter of the test, gets a placeholder that
//!   [can be expanded again](Secrets::redact_name).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

/// Shorter values, such as `1` or `true`, occur in any output by chance.
const MIN_VALUE: usize = 6;

/// The shortest fragment that is hidden. pytest abridges a long string to this many characters.
const FRAGMENT: usize = 12;

#[derive(Clone)]
struct Pattern {
    text: String,
    variable: String,
}

/// The strings that must not be stored.
#[derive(Clone, Default)]
pub struct Secrets {
    /// The patterns by their first two bytes.
    patterns: BTreeMap<u16, Vec<Pattern>>,
    /// For each pair of bytes, whether it has patterns. Every byte of output is looked up here.
    /// Empty if there are none.
    has_patterns: Vec<bool>,
    /// The value of each variable.
    values: BTreeMap<String, String>,
}

impl Secrets {
    /// Hides the `value` of a variable, except for the parts that `public` contains too.
    pub fn add(&mut self, variable: &str, value: &str, public: &str) {
        self.values.insert(variable.to_owned(), value.to_owned());
        // Output is redacted line by line.
        let mut texts: Vec<&str> = value.lines().map(str::trim).collect();
        // Test runners quote strings, and their plugins report in JSON.
        let quoted = serde_json::Value::from(value).to_string();
        texts.push(&quoted[1..quoted.len() - 1]);
        texts.extend(password_of_url(value));
        let is_separator =
            |letter: char| !letter.is_ascii_alphanumeric() && !"+-_".contains(letter);
        for word in value.split(is_separator) {
            texts.extend((FRAGMENT..=word.len()).map(|end| &word[end - FRAGMENT..end]));
        }
        for text in texts {
            if text.len() >= MIN_VALUE && !public.contains(text) {
                let pattern = Pattern { text: text.to_owned(), variable: variable.to_owned() };
                let key = key(text.as_bytes());
                self.patterns.entry(key).or_default().push(pattern);
                self.has_patterns.resize(1 << u16::BITS, false);
                self.has_patterns[usize::from(key)] = true;
            }
        }
    }

    /// Stops hiding the values and fragments that occur in `public`.
    pub fn exempt(&mut self, public: &str) {
        let found = self.matches(public).into_iter().map(|(_, pattern)| pattern.text.clone());
        let found = BTreeSet::from_iter(found);
        for patterns in self.patterns.values_mut() {
            patterns.retain(|pattern| !found.contains(&pattern.text));
        }
    }

    /// Whether there is nothing to hide.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Replaces each secret by the name of its variable.
    pub fn redact(&self, text: &mut String) {
        self.replace(text, |_, variable| format!("${{{variable}}}"));
    }

    /// Replaces each secret in the name of a test by the part of the variable that it is, in Bash's
    /// notation: `${TOKEN:0}` is the whole value, and `${TOKEN:4:12}` is 12 bytes from offset 4.
    ///
    /// [`Self::expand_name`] reverses this, unless the test runner has escaped the secret. Such a
    /// secret is no part of any value, and becomes a plain `${TOKEN}`.
    #[must_use]
    pub fn redact_name(&self, name: &str) -> String {
        let mut name = name.to_owned();
        self.replace(&mut name, |secret, variable| {
            self.placeholder(secret).unwrap_or_else(|| format!("${{{variable}}}"))
        });
        name
    }

    /// The name that the test runner knows, for a result of [`Self::redact_name`].
    #[must_use]
    pub fn expand_name(&self, name: &str) -> String {
        let mut expanded = String::new();
        let mut rest = name;
        while let Some((before, after)) = rest.split_once("${") {
            expanded += before;
            if let Some((placeholder, tail)) = after.split_once('}')
                && let Some(secret) = self.expand(placeholder)
            {
                expanded += secret;
                rest = tail;
            } else {
                expanded += "${";
                rest = after;
            }
        }
        expanded + rest
    }

    /// Refers to the shortest value that contains the secret, such as a password rather than a URL.
    fn placeholder(&self, secret: &str) -> Option<String> {
        let containing = self.values.iter().filter(|(_, value)| value.contains(secret));
        let (variable, value) = containing.min_by_key(|(_, value)| value.len())?;
        let offset = value.find(secret)?;
        if offset + secret.len() == value.len() {
            return Some(format!("${{{variable}:{offset}}}"));
        }
        Some(format!("${{{variable}:{offset}:{}}}", secret.len()))
    }

    /// The secret for the text between the braces of a placeholder. An offset is required, because
    /// the title of a test may well contain a literal `${NAME}`.
    fn expand(&self, placeholder: &str) -> Option<&str> {
        let (variable, range) = placeholder.split_once(':')?;
        let value = self.values.get(variable)?;
        match range.split_once(':') {
            Some((offset, length)) => {
                value.get(offset.parse().ok()?..)?.get(..length.parse().ok()?)
            }
            None => value.get(range.parse().ok()?..),
        }
    }

    /// Replaces each secret by the `placeholder` for its text and its variable.
    fn replace(&self, text: &mut String, placeholder: impl Fn(&str, &str) -> String) {
        let mut secrets: Vec<(Range<usize>, &str)> = Vec::new();
        for (start, pattern) in self.matches(text) {
            let end = start + pattern.text.len();
            match secrets.last_mut() {
                // Overlapping matches share one placeholder.
                Some((last, _)) if start < last.end => last.end = last.end.max(end),
                _ => secrets.push((start..end, &pattern.variable)),
            }
        }
        let mut redacted = String::new();
        // All bytes before this offset are either in `redacted`, or hidden.
        let mut done = 0;
        for (range, variable) in secrets {
            redacted += &text[done..range.start];
            done = range.end;
            redacted += &placeholder(&text[range], variable);
        }
        text.replace_range(..done, &redacted);
    }

    /// The patterns that occur in a text, in the order of their offsets.
    fn matches(&self, text: &str) -> Vec<(usize, &Pattern)> {
        let mut matches = Vec::new();
        if self.is_empty() {
            return matches;
        }
        for start in 0..text.len().saturating_sub(MIN_VALUE - 1) {
            let rest = &text.as_bytes()[start..];
            if !self.has_patterns[usize::from(key(rest))] {
                continue;
            }
            for pattern in &self.patterns[&key(rest)] {
                if rest.starts_with(pattern.text.as_bytes()) {
                    matches.push((start, pattern));
                }
            }
        }
        matches
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Secrets").finish_non_exhaustive()
    }
}

const fn key(bytes: &[u8]) -> u16 {
    u16::from_le_bytes([bytes[0], bytes[1]])
}

fn password_of_url(value: &str) -> Option<&str> {
    let (_, after_scheme) = value.split_once("://")?;
    let (credentials, _) = after_scheme.rsplit_once('@')?;
    Some(credentials.split_once(':')?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets(variables: &[(&str, &str)]) -> Secrets {
        let mut secrets = Secrets::default();
        for (variable, value) in variables {
            secrets.add(variable, value, "");
        }
        secrets
    }

    #[test]
    fn redacted_names_are_distinct_and_expand_to_the_original() {
        let secrets = secrets(&[("TOKEN", "kqzvwxjhgfdsplmnbtr"), ("URL", "db://me:swordfish@db")]);
        for (name, redacted) in [
            ("login[kqzvwxjhgfdsplmnbtr]", "login[${TOKEN:0}]"),
            ("login[kqzvwxjhgfdsp]", "login[${TOKEN:0:13}]"),
            ("login[wxjhgfdsplmnbtr-swordfish]", "login[${TOKEN:4}-${URL:8:9}]"),
            ("expands ${TOKEN} and ${URL:-none} in ${", "expands ${TOKEN} and ${URL:-none} in ${"),
        ] {
            assert_eq!(secrets.redact_name(name), redacted);
            assert_eq!(secrets.expand_name(redacted), name);
        }
    }

    #[test]
    fn escaped_secret_in_a_name_is_still_hidden() {
        let secrets = secrets(&[("KEY", r"back\slash")]);
        assert_eq!(secrets.redact_name(r"login[back\\slash]"), "login[${KEY}]");
    }

    #[test]
    fn exempt_fragment_is_shown_but_the_rest_of_its_value_is_not() {
        let mut secrets = secrets(&[("TOKEN", "connection_pool_kqzvwx")]);
        secrets.exempt("test_connection_pool.py");
        let mut text = "test_connection_pool has connection_pool_kqzvwx".to_owned();
        secrets.redact(&mut text);
        assert_eq!(text, "test_connection_pool has ${TOKEN}");
    }
}
