//! Recognizes passwords, tokens and keys by their names, their place in a URL, or their form.
//!
//! The rules err towards hiding, because a setting that is hidden by mistake only makes a report
//! less readable.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use crate::lookup::Environment;

/// A name that has a word with one of these endings names a credential, as `PGPASSWORD` does.
const ENDINGS: &str = "apikey credential credentials masterauth passphrase passwd password pwd \
    requirepass secret token";

/// So does a name that ends with one of these words.
const LAST_WORDS: &str = "pass pw salt";

/// In a variable, so do these last words. In code and in options, they mostly mean something else.
const LAST_WORDS_OF_VARIABLES: &str = "auth cookie key";

/// The words that make a `key` a credential anywhere.
const KINDS_OF_KEYS: &str = "access api encryption license master private signing";

/// A name that ends with one of these words only describes a credential, as `PASSWORD_FILE` does.
const DESCRIPTIONS: &str = "algorithm dir directory enabled encryption endpoint expiry file header \
    issuer length lifetime method mode name path policy prefix timeout ttl type uri url user \
    username";

/// A name that ends with one of these words names an ordinary setting, as `LOG_LEVEL` does.
const SETTINGS: &str = "backend bucket bytes concurrency count database db delay driver engine env \
    environment exchange format host hostname interval level limit log max min mode ms name \
    namespace profile queue role schema seconds service size stage table timeout topic ttl type \
    user username";

/// The defaults of images and tutorials. They are ordinary words in logs and commands, and hiding
/// those words would only show which of them is the password.
const WELL_KNOWN: &str = "changeme example mariadb minioadmin password postgres rabbitmq secret";

/// Shorter values occur in any text by chance.
const LENGTH_MIN: usize = 6;

/// A word of letters and digits that is this long is taken for a generated key.
const RANDOM_LENGTH_MIN: usize = 20;

static NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("(--?)?[A-Za-z][A-Za-z0-9_.-]*").expect("it is valid"));

/// What follows a name: an optional operator, and a value with or without quotes.
static VALUE: LazyLock<Regex> = LazyLock::new(|| {
    let operator = r#"(?<operator>["']?[ \t]*[=:][ \t]*)"#;
    let value = r#""(?<double>(?:[^"\\\n]|\\.)*)"|'(?<single>[^'\n]*)'|(?<bare>[^\s"']+)"#;
    Regex::new(&format!(r"^(?:{operator}|[ \t]+)(?:{value})")).expect("it is valid")
});

/// Where a value without quotes ends in `password=x;user=y`, or in `connect(password=x)`.
static END_OF_VALUE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[;&,][A-Za-z_]+=|[;,)}]+$").expect("it is valid"));

/// A secret value, and the name that reports show in its place.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Credential<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
}

/// The main credential of each variable that has one: its value, or the password in its URL.
pub(super) fn of_environment(environment: &Environment) -> BTreeMap<String, String> {
    let first = |(name, value): (&String, &String)| {
        Some((name.clone(), in_variable(name, value).first()?.value.to_owned()))
    };
    environment.iter().filter_map(first).collect()
}

/// The credentials in the value of an environment variable.
pub(super) fn in_variable<'a>(name: &'a str, value: &'a str) -> Vec<Credential<'a>> {
    let is_named = words(name).last().is_some_and(|last| has(LAST_WORDS_OF_VARIABLES, last));
    let whole = is_named.then(|| credential(name, value)).flatten();
    whole.into_iter().chain(in_setting(name, value)).collect()
}

/// The credentials in the value of a setting. All of them get the name of the setting.
pub(super) fn in_setting<'a>(name: &'a str, value: &'a str) -> Vec<Credential<'a>> {
    let mut values = Vec::from_iter(is_credential_name(name).then_some(value));
    values.extend(in_text(value).iter().map(|found| found.value));
    // A directory may be named after a hash.
    if !is_public(value) {
        let words = value.split(|letter: char| !letter.is_ascii_alphanumeric());
        values.extend(words.filter(|word| is_random(word)));
    }
    values.into_iter().filter_map(|value| credential(name, value)).collect()
}

/// The credentials in the words of a command, such as `--password VALUE` and `--token=VALUE`.
pub(super) fn in_arguments(words: &[String]) -> Vec<Credential<'_>> {
    let mut found = Vec::new();
    for (index, word) in words.iter().enumerate() {
        let next = words.get(index + 1).map(|next| (&**word, &**next));
        let option = word.split_once('=').or(next).filter(|(name, value)| {
            name.starts_with('-') && !value.starts_with("--") && is_credential_name(name)
        });
        found.extend(option.and_then(|(name, value)| written(name, value)));
        found.extend(in_text(word));
    }
    found
}

/// The passwords of the URLs in a text, and the values that it assigns to credentials.
pub(super) fn in_text(text: &str) -> Vec<Credential<'_>> {
    let passwords = text.split("://").skip(1).filter_map(password_of_url);
    let mut found = Vec::from_iter(passwords.filter_map(|value| written("PASSWORD", value)));
    for name in NAME.find_iter(text).filter(|name| is_credential_name(name.as_str())) {
        let Some(parts) = VALUE.captures(&text[name.end()..]) else { continue };
        let name = name.as_str();
        let value = if let Some(quoted) = parts.name("double").or_else(|| parts.name("single")) {
            quoted.as_str()
        } else {
            let bare = parts.name("bare").map_or("", |bare| bare.as_str());
            // Without an operator, this may be a sentence about a password.
            let takes_word = name.starts_with('-') || has("masterauth requirepass", name);
            let is_code = bare.starts_with("--") || bare.contains(['(', '[']);
            if is_code || parts.name("operator").is_none() && !takes_word {
                continue;
            }
            END_OF_VALUE.find(bare).map_or(bare, |end| &bare[..end.start()])
        };
        found.extend(written(name, value));
    }
    found
}

/// The password in what follows the `://` of a URL.
pub(super) fn password_of_url(rest: &str) -> Option<&str> {
    let (account, _) = rest.split_whitespace().next()?.rsplit_once('@')?;
    let (user, password) = account.split_once(':')?;
    // In `host:80/users/a@b`, the colon precedes a port.
    let is_port = password.split_once('/').is_some_and(|(port, _)| port.parse::<u16>().is_ok());
    (!user.contains('/') && !is_port).then_some(password)
}

/// A credential in a script, unless the value only refers to a variable.
fn written<'a>(name: &'a str, value: &'a str) -> Option<Credential<'a>> {
    let is_reference = value.strip_prefix('$').is_some_and(|rest| {
        rest.starts_with(['{', '(']) || rest.chars().all(|each| each.is_uppercase() || each == '_')
    });
    credential(name.trim_start_matches('-'), value).filter(|_| !is_reference)
}

/// `None` for a value that cannot be hidden.
fn credential<'a>(name: &'a str, value: &'a str) -> Option<Credential<'a>> {
    (value.len() >= LENGTH_MIN && !has(WELL_KNOWN, value) && !is_public(value))
        .then_some(Credential { name, value })
}

fn is_credential_name(name: &str) -> bool {
    let words = words(name);
    let Some(last) = words.last() else { return false };
    let has_ending = |word: &String| ENDINGS.split(' ').any(|ending| word.ends_with(ending));
    let is_key = |pair: &[String]| has(KINDS_OF_KEYS, &pair[0]) && pair[1] == "key";
    !has(DESCRIPTIONS, last)
        && (words.iter().any(has_ending) || has(LAST_WORDS, last) || words.windows(2).any(is_key))
}

/// The words of `DB_PASSWORD_2`, `--db-password` or `dbPassword`, in lowercase and without digits.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for letter in name.chars() {
        if follows_lowercase && letter.is_ascii_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_ascii_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        follows_lowercase = letter.is_ascii_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

fn is_random(word: &str) -> bool {
    let pairs = word.as_bytes().windows(2);
    let changes = pairs.filter(|pair| pair[0].is_ascii_digit() != pair[1].is_ascii_digit()).count();
    word.len() >= RANDOM_LENGTH_MIN && changes >= 3
}

/// Whether a variable is no secret, wherever it comes from: it has a well-known password, or both
/// its name and its value are those of a setting, as in `APP_ENV=production` or `TIMEOUT=300000`.
pub(super) fn is_setting(name: &str, value: &str) -> bool {
    let is_word = value.chars().all(|each| each.is_ascii_lowercase() || each == '_')
        || value.chars().all(|each| each.is_ascii_uppercase() || each == '_');
    let is_plain = is_word && value.len() < RANDOM_LENGTH_MIN || value.parse::<u32>().is_ok();
    let is_named = words(name).last().is_some_and(|last| has(SETTINGS, last));
    has(WELL_KNOWN, value) || is_plain && is_named && !is_credential_name(name)
}

/// Whether a value has symbols that are usual in a password, but not in a name, a list or a URL.
pub(super) fn is_opaque(value: &str) -> bool {
    let is_unusual = |each: char| each.is_ascii_punctuation() && !"+,-./:=@_".contains(each);
    value.contains(is_unusual) && !value.contains(' ') && !value.contains("://")
}

/// Whether a value has only paths and version numbers. Reports are full of those.
pub(super) fn is_public(value: &str) -> bool {
    value.split(':').all(|part| is_path(part) || is_version(part))
}

/// A key in Base64 may begin with a slash, but neither with a directory of this computer, nor with
/// the lowercase words of a path in a container.
fn is_path(text: &str) -> bool {
    let top: PathBuf = Path::new(text).components().take(2).collect();
    let is_plain = |each: char| each.is_ascii_lowercase() || "/._-".contains(each);
    let has_start = ["/", "./", "../"].iter().any(|start| text.starts_with(start));
    text.is_empty()
        || text == "."
        || top.is_absolute() && top.exists()
        || has_start && text.chars().all(is_plain)
}

/// Such as `3.11.7` or `v20.11.0`, but neither a PIN nor an IP address.
fn is_version(text: &str) -> bool {
    let parts: Vec<_> = text.strip_prefix('v').unwrap_or(text).split('.').collect();
    parts.len() == 3 && parts.iter().all(|part| part.parse::<u16>().is_ok())
}
