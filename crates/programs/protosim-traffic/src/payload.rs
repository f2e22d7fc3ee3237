//! Reads a single payload, without the state of its connection.
//!
//! It can be anything, so these functions guess. They recognize plain text, HTTP, and the streams
//! that Redis sends to subscribers and replicas. In other data they look for readable words.

use crate::http::Head;

/// How many bytes of a payload are searched for text.
pub const MAX_SEARCHED: usize = 1024;

/// Shorter runs of printable bytes occur by chance in binary data.
const MIN_WORD: usize = 6;

/// A payload counts as text if this many of its first bytes are.
const TEXT_PREFIX: usize = 72;

/// The errors with which Redis asks a client to come back later.
const REDIS_UNAVAILABLE: [&[u8]; 4] =
    [b"-LOADING ", b"-READONLY ", b"-CLUSTERDOWN ", b"-MASTERDOWN "];

/// Describes the reply that begins with `data`, if it says that the server is unavailable.
#[must_use]
pub fn unavailability(data: &[u8]) -> Option<String> {
    match data {
        [b'H', ..] => {
            let head = Head::of(data)?;
            matches!(head.status()?, 429 | 500..600).then(|| format!("`{}`", head.line))
        }
        [b'-', ..] if REDIS_UNAVAILABLE.iter().any(|start| data.starts_with(start)) => {
            let line = data.split(u8::is_ascii_control).next()?;
            Some(format!("`{}`", String::from_utf8_lossy(line)))
        }
        [b'E', _, _, _, _, fields @ ..] if fields.starts_with(b"SFATAL\0") => {
            Some("a fatal error from PostgreSQL".to_owned())
        }
        _ => None,
    }
}

/// The start of data that is text, without the framing of RESP and the headers of HTTP.
#[must_use]
pub fn text(data: &[u8]) -> Option<String> {
    if !data.iter().take(TEXT_PREFIX).all(|byte| is_printable(*byte) || byte.is_ascii_whitespace())
    {
        return None;
    }
    let text = String::from_utf8_lossy(&data[..data.len().min(MAX_SEARCHED)]);
    Some(resp(&text).or_else(|| http(&text)).unwrap_or_else(|| text.into_owned()))
}

/// The words in binary data, as `strings` would find them.
#[must_use]
pub fn words(data: &[u8]) -> String {
    let is_word = |run: &&[u8]| {
        let letters = run.iter().filter(|byte| byte.is_ascii_alphanumeric()).count();
        run.len() >= MIN_WORD && 3 * letters > 2 * run.len()
    };
    let runs = data[..data.len().min(MAX_SEARCHED)].split(|byte| !is_printable(*byte));
    String::from_utf8_lossy(&runs.filter(is_word).collect::<Vec<_>>().join(&b' ')).into_owned()
}

const fn is_printable(byte: u8) -> bool {
    matches!(byte, b' '..=b'~')
}

/// The words of commands or replies in the protocol of Redis.
fn resp(text: &str) -> Option<String> {
    let is_length = |line: &str| {
        line.strip_prefix(['*', '$']).is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let (first, _) = text.split_once("\r\n")?;
    if !is_length(first) && !first.starts_with(['+', '-', ':', '$']) {
        return None;
    }
    let words = text.lines().filter(|line| !is_length(line)).collect::<Vec<_>>().join(" ");
    (!words.is_empty()).then_some(words)
}

/// The first line of a request or a response, and its body.
fn http(text: &str) -> Option<String> {
    let head = Head::of(text.as_bytes())?;
    Some(format!("{} {}", head.title, head.body().unwrap_or_default()).trim_end().to_owned())
}
