//! Reduces a request to its *shape*: the words that are equal whenever one line of code sends it.
//!
//! A wrong guess costs only efficiency. If two requests share a shape, each gets fewer faults. If a
//! value remains in a shape, its faults never trigger, and the summary of the sweep says so.

use protosim_databases::wire::{Engine, Event, Kind, Statement};
use protosim_engine::engine::process::identity_of_text;

use crate::packet_text;

/// Later words of a command tend to be its payload.
const MAX_WORDS: usize = 4;

/// A longer shape is cut off, and ends with a hash of the whole.
const MAX_BYTES: usize = 48;

type Redact<'a> = dyn Fn(String) -> String + 'a;

/// The shape of the request that begins with `data`, in which a database decoder has found `events`.
/// `redact` hides secrets, which it could no longer recognize once they are masked or cut off.
pub(super) fn of_request(data: &[u8], events: &[Event], redact: &Redact<'_>) -> String {
    let mut parts: Vec<_> = events
        .iter()
        .filter(|event| !is_prepare(event))
        .map(|event| of_event(event, redact))
        .collect();
    // The size of a batch is a value too.
    parts.dedup();
    if !parts.is_empty() {
        return abridged(parts.join("; "));
    }
    match packet_text::text(data).map(redact) {
        Some(text) if is_http(data) => {
            let mut words = text.split([' ', '?']);
            let method = words.next().unwrap_or_default();
            abridged(format!("{method} {}", without_numbers(words.next().unwrap_or_default())))
        }
        Some(text) => abridged(first_words(&text)),
        // Only their sizes tell encrypted and binary requests apart.
        None => format!("up to {} bytes", data.len().next_power_of_two()),
    }
}

/// Whether a request only prepares statements. Drivers do that on some executions and not on
/// others, and a fault at the execution has the same effect.
pub(super) fn only_prepares(events: &[Event]) -> bool {
    !events.is_empty() && events.iter().all(is_prepare)
}

const fn is_prepare(event: &Event) -> bool {
    matches!(event, Event::Prepare(_))
}

/// Whether a request may have an effect that outlasts its connection.
pub(super) fn may_have_effect(events: &[Event]) -> bool {
    let may_commit = |event: &Event| {
        let Event::Statement(statement) = event else { return false };
        match statement.kind {
            Kind::Commit => true,
            Kind::Begin | Kind::Rollback => false,
            Kind::Read if statement.engine == Engine::Redis => false,
            // Even a `SELECT` may call a function that writes.
            Kind::Read | Kind::LockingRead | Kind::Write | Kind::Other => !statement.in_transaction,
        }
    };
    events.is_empty() || events.iter().any(may_commit)
}

/// Whether a request only commits. All transactions share that shape.
pub(super) const fn is_commit(events: &[Event]) -> bool {
    matches!(events, [Event::Statement(Statement { kind: Kind::Commit, .. })])
}

/// Whether the reply that begins with `data` has no rows, no value or no body.
pub(super) fn is_empty_reply(data: &[u8], events: &[Event]) -> bool {
    let is_nothing =
        |text: &str| ["", "0", "[]", "{}", "null", "(nil)", "(empty)"].contains(&text.trim());
    if let Some(Event::Reply(reply)) = events.last() {
        let Ok(done) = &reply.result else { return false };
        return done.rows == Some(0) || done.text.split(' ').all(is_nothing);
    }
    let Ok(text) = str::from_utf8(data) else { return false };
    match text.split_once("\r\n\r\n") {
        // The body may follow in another packet.
        Some((head, "")) => {
            head.contains(" 204 ") || head.to_ascii_lowercase().contains("content-length: 0")
        }
        Some((_, body)) => is_nothing(body),
        None => is_nothing(text),
    }
}

fn of_event(event: &Event, redact: &Redact<'_>) -> String {
    match event {
        Event::Statement(command) if command.engine == Engine::Redis => of_redis(command, redact),
        Event::Statement(statement) => without_numbers(&redact(statement.shape())),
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

fn is_http(data: &[u8]) -> bool {
    let line = data.split(|byte| *byte == b'\r').next().unwrap_or_default();
    line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0")
}

fn first_words(text: &str) -> String {
    let text = without_numbers(text);
    let words = text.split(|letter| " \"'{}[],".contains(letter));
    let words = words.filter(|word| word.contains(char::is_alphabetic));
    words.take(MAX_WORDS).collect::<Vec<_>>().join(" ")
}

/// Replaces each token that has a digit, such as a counter or a UUID, by `*`.
fn without_numbers(text: &str) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_".contains(letter);
    let mut masked = String::new();
    for piece in text.split_inclusive(is_separator) {
        let token = piece.trim_end_matches(is_separator);
        masked += if token.contains(char::is_numeric) { "*" } else { token };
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

    #[test]
    fn body_in_a_later_packet_is_not_empty() {
        assert!(is_empty_reply(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", &[]));
        assert!(is_empty_reply(b"HTTP/1.1 200 OK\r\n\r\n[]\n", &[]));
        assert!(!is_empty_reply(b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n", &[]));
    }
}
