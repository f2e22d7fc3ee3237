//! Keeps the values of inherited environment variables out of everything that a run stores.
//!
//! A program may print a token, and a test runner may print half of one. So a value is replaced by
//! `${NAME}` wherever it appears, and so is any long fragment of a word in it.

use std::collections::BTreeMap;
use std::fmt;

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
}

impl Secrets {
    /// Hides the `value` of a variable, except for the parts that `public` contains too.
    pub fn add(&mut self, variable: &str, value: &str, public: &str) {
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

    /// Whether there is nothing to hide.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Replaces each secret by the name of its variable.
    pub fn redact(&self, text: &mut String) {
        if self.is_empty() {
            return;
        }
        let mut redacted = String::new();
        // All bytes before this offset are either in `redacted`, or hidden.
        let mut done = 0;
        for start in 0..text.len().saturating_sub(MIN_VALUE - 1) {
            let rest = &text.as_bytes()[start..];
            if !self.has_patterns[usize::from(key(rest))] {
                continue;
            }
            for pattern in &self.patterns[&key(rest)] {
                if !rest.starts_with(pattern.text.as_bytes()) {
                    continue;
                }
                // Overlapping matches share one placeholder.
                if start >= done {
                    redacted += &format!("{}${{{}}}", &text[done..start], pattern.variable);
                }
                done = done.max(start + pattern.text.len());
            }
        }
        text.replace_range(..done, &redacted);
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
