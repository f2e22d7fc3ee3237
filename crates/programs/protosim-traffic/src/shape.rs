//! Reduces a request to its *shape*: the words that are equal whenever one line of code sends it.
//!
//! A wrong guess costs only efficiency. If two requests share a shape, each gets fewer faults. If a
//! value remains in a shape, its faults never trigger, and the summary of the sweep says so.

use protosim_engine::engine::process::identity_of_text;

use crate::http::Head;
use crate::wire::{Engine, Event, Kind, Statement};
use crate::{Redact, payload};

/// Later words of a command tend to be its payload.
const MAX_WORDS: usize = 4;

/// A longer shape is cut off, and ends with a hash of the whole.
const MAX_BYTES: usize = 48;

/// An SQL identifier with more digits is probably generated, like the partition `events_2024_06`.
const MAX_IDENTIFIER_DIGITS: usize = 3;

/// The shape of the request that begins with `data`, in which a database decoder has found `events`.
pub(crate) fn of_request(data: &[u8], events: &[Event], redact: &Redact<'_>) -> String {
    let mut parts: Vec<_> = events
        .iter()
        .filter(|event| !matches!(event, Event::Prepare(_)))
        .map(|event| of_event(event, redact))
        .collect();
    // The size of a batch is a value too.
    parts.dedup();
    if !parts.is_empty() {
        return abridged(parts.join("; "));
    }
    match payload::text(data).map(redact) {
        Some(text) if Head::of(data).is_some_and(|head| head.is_request) => {
            let mut words = text.split([' ', '?']);
            let method = words.next().unwrap_or_default();
            abridged(format!("{method} {}", without_numbers(words.next().unwrap_or_default())))
        }
        Some(text) => abridged(first_words(&text)),
        // Only their sizes tell encrypted and binary requests apart.
        None => format!("up to {} bytes", data.len().next_power_of_two()),
    }
}

fn of_event(event: &Event, redact: &Redact<'_>) -> String {
    match event {
        Event::Statement(command) if command.engine == Engine::Redis => of_redis(command, redact),
        Event::Statement(statement) => of_sql(statement, redact),
        Event::Prepare(_) | Event::Login { .. } | Event::Encrypted(_) | Event::Reply(_) => {
            without_numbers(&redact(event.to_string()))
        }
    }
}

fn of_redis(command: &Statement, redact: &Redact<'_>) -> String {
    let first = command.parameters.first().map_or("", String::as_str);
    if !command.text.starts_with("EVAL") {
        return first_words(&redact(format!("{} {first}", command.text)));
    }
    // Some libraries have a script for each operation, and others pass it as an argument.
    let arguments = command.parameters.get(1..).unwrap_or_default().join(" ");
    format!("{} {} {}", command.text, short_hash(first), first_words(&redact(arguments)))
}

/// The lexer has replaced the values already, so an identifier such as `charge_v1` stays.
fn of_sql(statement: &Statement, redact: &Redact<'_>) -> String {
    let shape = redact(statement.shape());
    // Drivers number their savepoints, cursors and prepared statements.
    let verb = shape.split(' ').next().unwrap_or_default().to_ascii_uppercase();
    if statement.kind == Kind::Other || matches!(verb.as_str(), "FETCH" | "EXECUTE") {
        return without_numbers(&shape);
    }
    mask_tokens(&shape, MAX_IDENTIFIER_DIGITS)
}

fn first_words(text: &str) -> String {
    let text = without_numbers(text);
    let words = text.split(|letter| " \"'{}[],".contains(letter));
    let words = words.filter(|word| word.contains(char::is_alphabetic));
    words.take(MAX_WORDS).collect::<Vec<_>>().join(" ")
}

/// Replaces each token that has a digit, such as a counter or a UUID, by `*`.
fn without_numbers(text: &str) -> String {
    mask_tokens(text, 0)
}

fn mask_tokens(text: &str, max_digits: usize) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_".contains(letter);
    let mut masked = String::new();
    for piece in text.split_inclusive(is_separator) {
        let token = piece.trim_end_matches(is_separator);
        masked += if token.matches(char::is_numeric).count() > max_digits { "*" } else { token };
        masked += &piece[token.len()..];
    }
    masked.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn abridged(shape: String) -> String {
    if shape.len() <= MAX_BYTES {
        return shape;
    }
    format!("{}... {}", &shape[..shape.floor_char_boundary(MAX_BYTES)], short_hash(&shape))
}

fn short_hash(text: &str) -> String {
    format!("#{:04x}", identity_of_text(text) >> 48)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shapes_have_no_values() {
        let shape = |data: &[u8]| of_request(data, &[], &|text| text.replace("horse.9", "SECRET"));
        assert_eq!(shape(b"login horse.9"), "login SECRET");
        assert_eq!(shape(b"PUT /orders/6f1c-ab/pay?by=ann HTTP/1.1\r\n\r\nx"), "PUT /orders/*/pay");
        assert_eq!(shape(br#"{"f": "add", "value": 17}"#), "f add value");
        assert_eq!(shape(b"finish job:7\n"), "finish job:*");
        assert_eq!(shape(&[0x17; 100]), "up to 128 bytes");
    }
}
