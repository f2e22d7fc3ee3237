//! Keeps secrets, such as the values of environment variables, out of everything that a run stores.
//!
//! A program may print a token, and a test runner may escape it, or print half of it. So a value is
//! replaced by `${NAME}` wherever it appears, and so is any long fragment of it. Texts are searched
//! both as they are and [without their escapes](mod@unescape).
//!
//! The name of a test is more than output: it identifies the test in scenarios, signatures and the
//! history, and the test runner must get it back. Two rules keep such names usable:
//!
//! - Text that the project itself uses as a name is [no secret](Secrets::exempt). So a branch that
//!   is named after a test changes nothing.
//! - A real secret in a name, such as a parameter of the test, gets a placeholder that
//!   [can be expanded again](Secrets::redact_name).

mod patterns;
mod shortened;
#[cfg(test)]
mod tests;
mod unescape;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;

use self::patterns::{Pattern, Patterns};
use self::unescape::{Unescaped, unescape};
use crate::pool::lock;

/// Shorter values, such as `1` or `true`, occur in any output by chance.
const MIN_VALUE: usize = 6;

/// A value may be this short without its quotes and backslashes.
const MIN_UNESCAPED: usize = 3;

/// The shortest fragment that is hidden wherever it appears.
const FRAGMENT: usize = 12;

/// Where a secret is in a text, and the name of its variable.
type Match<'a> = (Range<usize>, &'a str);

/// The strings that must not be stored.
#[derive(Clone, Default)]
pub struct Secrets {
    patterns: Patterns,
    /// The credentials without their escapes.
    credentials: Vec<Pattern>,
    /// The value of each variable.
    values: BTreeMap<String, String>,
    /// The files of the host that hold secrets, without symbolic links in their paths.
    files: BTreeSet<PathBuf>,
    /// The number of each text that has got an [alias](Self::alias).
    #[expect(clippy::disallowed_types, reason = "reports share the numbers, and no run sees them")]
    aliases: Arc<std::sync::Mutex<BTreeMap<String, usize>>>,
}

impl Secrets {
    /// Hides a `value` that may be secret or may contain a secret, such as a URL: the whole value,
    /// each of its lines, and the long fragments of its words.
    pub fn add(&mut self, variable: &str, value: &str) {
        self.values.entry(variable.to_owned()).or_insert_with(|| value.to_owned());
        // Output is redacted line by line.
        for line in value.lines().chain([value]) {
            self.add_text(variable, line.trim());
        }
        let is_separator =
            |letter: char| !letter.is_ascii_alphanumeric() && !"+-_".contains(letter);
        for fragment in value.split(is_separator).flat_map(fragments) {
            self.add_text(variable, fragment);
        }
    }

    /// Hides a `value` that is secret throughout, such as a password. Unlike [`Self::add`], this
    /// covers fragments with punctuation, and the ends that remain of a shortened value.
    pub fn add_credential(&mut self, variable: &str, value: &str) {
        self.add(variable, value);
        let text = unescape(value.trim());
        for fragment in fragments(&text) {
            self.add_pattern(variable, fragment);
        }
        if text.len() > MIN_VALUE && self.credentials.iter().all(|known| known.text != text) {
            self.credentials.push(Pattern { text, variable: variable.to_owned() });
        }
    }

    /// Notes that a file of the host holds secrets.
    pub fn add_file(&mut self, path: &Path) {
        self.files.extend(path.canonicalize());
    }

    /// Whether this file holds secrets. Its hash would then let anyone guess a weak password.
    #[must_use]
    pub fn has_file(&self, path: &Path) -> bool {
        self.files.contains(path)
    }

    /// Also hides all that `other` hides.
    pub fn extend(&mut self, other: &Self) {
        for Pattern { text, variable } in other.patterns.iter() {
            self.add_pattern(variable, text);
        }
        self.files.extend(other.files.iter().cloned());
        self.credentials.extend(other.credentials.iter().cloned());
        for (variable, value) in &other.values {
            self.values.entry(variable.clone()).or_insert_with(|| value.clone());
        }
    }

    fn add_text(&mut self, variable: &str, text: &str) {
        if text.len() >= MIN_VALUE {
            self.add_pattern(variable, text);
            self.add_pattern(variable, &unescape(text));
        }
    }

    fn add_pattern(&mut self, variable: &str, text: &str) {
        if text.len() >= MIN_UNESCAPED {
            self.patterns.add(variable, text);
        }
    }

    /// Stops hiding the values and fragments that occur in `public`.
    pub fn exempt(&mut self, public: &str) {
        let mut found = BTreeSet::new();
        for text in [public, &unescape(public)] {
            let matches = self.patterns.find(text).into_iter();
            found.extend(matches.map(|(range, _)| text[range].to_owned()));
        }
        self.credentials.retain(|pattern| !found.contains(&pattern.text));
        self.patterns.retain(|pattern| !found.contains(&pattern.text));
    }

    /// Whether there is nothing to hide.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Replaces each secret by the name of its variable.
    pub fn redact(&self, text: &mut String) {
        if let Cow::Owned(redacted) = self.redacted(text) {
            *text = redacted;
        }
    }

    /// The text with the name of its variable in place of each secret.
    #[must_use]
    pub fn redacted<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.replace(text, |_, variable| format!("${{{variable}}}"))
    }

    /// Redacts all strings in a value of a history, including its keys. Strings that differ still
    /// differ afterwards, so that a checker gives the saved history the verdict of the real one.
    pub fn redact_json(&self, value: &mut Value) {
        let distinct = |text: &str| {
            self.replace(text, |secret, variable| self.alias(secret, variable)).into_owned()
        };
        match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
            Value::String(text) => *text = distinct(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.redact_json(item)),
            Value::Object(fields) => {
                for (name, mut field) in std::mem::take(fields) {
                    self.redact_json(&mut field);
                    fields.insert(distinct(&name), field);
                }
            }
        }
    }

    /// A placeholder that no other text gets: `${NAME}` for the value of the variable, and a
    /// numbered one such as `${NAME#1}` for a part or another spelling. A hash instead of the
    /// number would give a weak password away.
    fn alias(&self, secret: &str, variable: &str) -> String {
        if self.values.get(variable).is_some_and(|value| value == secret) {
            return format!("${{{variable}}}");
        }
        let mut aliases = lock(&self.aliases);
        let next = aliases.len() + 1;
        format!("${{{variable}#{}}}", aliases.entry(secret.to_owned()).or_insert(next))
    }

    /// Like [`Self::redacted`], for the data of a packet. It need not be text, and a secret may
    /// begin in the previous packet or end in the next one.
    #[must_use]
    pub fn redacted_payload(&self, data: &[u8]) -> Vec<u8> {
        let mut redacted = data.to_vec();
        for (range, variable) in self.find_in_payload(data).into_iter().rev() {
            redacted.splice(range, format!("${{{variable}}}").into_bytes());
        }
        redacted
    }

    /// The data of a packet with an asterisk for each byte of a secret, so that its length stays.
    #[must_use]
    pub fn masked_payload(&self, data: &[u8]) -> Vec<u8> {
        let mut masked = data.to_vec();
        for (range, _) in self.find_in_payload(data) {
            masked[range].fill(b'*');
        }
        masked
    }

    /// Replaces each secret in the name of a test by the part of the variable that it is, in Bash's
    /// notation: `${TOKEN:0}` is the whole value, and `${TOKEN:4:12}` is 12 bytes from offset 4.
    ///
    /// [`Self::expand_name`] reverses this, unless the test runner has escaped the secret. Such a
    /// secret is no part of any value, and becomes a plain `${TOKEN}`.
    #[must_use]
    pub fn redact_name(&self, name: &str) -> String {
        let placeholder = |secret: &str, variable: &str| {
            self.placeholder(secret).unwrap_or_else(|| format!("${{{variable}}}"))
        };
        self.replace(name, placeholder).into_owned()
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
    fn replace<'a>(
        &self,
        text: &'a str,
        placeholder: impl Fn(&str, &str) -> String,
    ) -> Cow<'a, str> {
        let secrets = self.find(text);
        if secrets.is_empty() {
            return text.into();
        }
        let mut redacted = String::new();
        // All bytes before this offset are either in `redacted`, or hidden.
        let mut done = 0;
        for (range, variable) in secrets {
            redacted += &text[done..range.start];
            done = range.end;
            redacted += &placeholder(&text[range], variable);
        }
        (redacted + &text[done..]).into()
    }

    fn find_in_payload(&self, data: &[u8]) -> Vec<Match<'_>> {
        const CUT: &str = shortened::ELLIPSIS;
        let mut secrets = Vec::new();
        if self.is_empty() {
            return secrets;
        }
        let mut offset = 0;
        for chunk in data.utf8_chunks() {
            let text = chunk.valid();
            if text.len() >= MIN_VALUE {
                let place = |index: usize| offset + index.saturating_sub(CUT.len()).min(text.len());
                for (range, variable) in self.find(&format!("{CUT}{text}{CUT}")) {
                    secrets.push((place(range.start)..place(range.end), variable));
                }
            }
            offset += text.len() + chunk.invalid().len();
        }
        secrets
    }

    /// The secrets in a text, in order. Those that overlap are joined.
    fn find(&self, text: &str) -> Vec<Match<'_>> {
        if self.is_empty() {
            return Vec::new();
        }
        let mut matches = self.patterns.find(text);
        if let Some(reduced) = Unescaped::of(text) {
            let ends = shortened::ends(&reduced.text, &self.credentials);
            let found = self.patterns.find(&reduced.text).into_iter().chain(ends);
            matches.extend(found.map(|(range, variable)| (reduced.origin(&range), variable)));
        } else {
            matches.extend(shortened::ends(text, &self.credentials));
        }
        matches.retain(|(range, _)| range.len() >= MIN_VALUE);
        // Of the matches that start together, the longest names the variable.
        matches.sort_by_key(|(range, _)| (range.start, std::cmp::Reverse(range.end)));

        let mut secrets: Vec<Match<'_>> = Vec::new();
        for (range, variable) in matches {
            match secrets.last_mut() {
                Some((last, _)) if range.start < last.end => last.end = last.end.max(range.end),
                _ => secrets.push((range, variable)),
            }
        }
        secrets
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Secrets").finish_non_exhaustive()
    }
}

/// All substrings of [`FRAGMENT`] bytes, extended to whole characters.
fn fragments(text: &str) -> impl Iterator<Item = &str> {
    let rests = text.char_indices().map(|(start, _)| &text[start..]);
    let long = rests.take_while(|rest| rest.len() >= FRAGMENT);
    long.map(|rest| &rest[..rest.ceil_char_boundary(FRAGMENT)])
}
