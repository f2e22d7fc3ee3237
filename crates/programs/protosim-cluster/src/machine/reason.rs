//! Reduces the text of an error to the words that are the same whenever its bug strikes.
//!
//! These words go into a signature. Numbers and quoted values vary between runs, and are dropped.
//! An HTTP status stays: the 503 of an outage must not excuse the 404 of lost data.

/// Later words often quote data, or the lower-level error that a fault has caused.
const MAX_WORDS: usize = 8;

/// A number after one of these words is a status, as in `HTTP/1.1 503` or `status_code=404`.
const BEFORE_STATUS: [&str; 11] = [
    "assertionerror",
    "code",
    "error",
    "http",
    "httperror",
    "responded",
    "response",
    "returned",
    "status",
    "statuscode",
    "returns",
];

/// A number before one of these phrases is an HTTP status, as in `404 Not Found` or
/// `503 Server Error`.
const AFTER_STATUS: [&str; 13] = [
    "bad gateway",
    "bad request",
    "client error",
    "conflict",
    "forbidden",
    "gateway time",
    "internal server",
    "method not",
    "not found",
    "server error",
    "service unavailable",
    "too many",
    "unauthorized",
];

/// How runtimes describe a broken connection, in lower case and without spaces.
const NETWORK_ERRORS: [&str; 20] = [
    "brokenpipe",
    "connectionaborted",
    "connectionclosed",
    "connectionerror",
    "connectionrefused",
    "connectionreset",
    "dialtcp",
    "disconnected",
    "econnre",
    "getaddrinfo",
    "fetchfailed",
    "i/otimeout",
    "nameresolution",
    "noroutetohost",
    "readtimeout",
    "servicenotknown",
    "sockethangup",
    "timeouterror:timedout",
    "isunreachable",
    "urlopenerror",
];

/// The capitalized words of dates.
const DATE_WORDS: &str =
    "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun GMT UTC";

/// The first words of a text that have no digits, and are no part of a date or a path.
pub fn words(text: &str) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"_-./".contains(letter);
    let is_constant = |word: &&str| {
        word.contains(char::is_alphabetic)
            && !word.contains(|letter: char| letter.is_numeric() || letter == '/')
            && DATE_WORDS.split(' ').all(|date| date != *word)
    };
    let words = text.split(is_separator).map(|word| word.trim_matches(['.', '-']));
    words.filter(is_constant).take(MAX_WORDS).collect::<Vec<_>>().join(" ")
}

/// The [`words`] of an error without the values that it quotes, and its HTTP status.
pub fn of(error: &str) -> String {
    with_status(words(&without_values(error)), error)
}

/// Appends the HTTP status that `error` reports, if any.
pub fn with_status(text: String, error: &str) -> String {
    match http_status(error) {
        Some(status) if text.is_empty() => format!("HTTP {status}"),
        Some(status) => format!("{}, HTTP {status}", text.trim_end_matches(':')),
        None => text,
    }
}

/// Whether an error is about a connection. Its wording then depends on the fault, not on the bug.
pub fn is_of_network(error: &str) -> bool {
    let error = error.to_ascii_lowercase().replace(' ', "");
    NETWORK_ERRORS.iter().any(|words| error.contains(words))
}

/// Removes what is in quotes, square brackets or braces.
fn without_values(text: &str) -> String {
    let mut kept = String::new();
    let mut closers = Vec::new();
    let mut previous = ' ';
    for letter in text.chars() {
        match letter {
            _ if closers.last() == Some(&letter) => _ = closers.pop(),
            '[' => closers.push(']'),
            '{' => closers.push('}'),
            '"' => closers.push(letter),
            // After a letter it is an apostrophe, except in Python's `b'bytes'`.
            '\'' if previous == 'b' || !previous.is_alphabetic() => closers.push(letter),
            _ if closers.is_empty() => kept.push(letter),
            _ => {}
        }
        previous = letter;
    }
    kept
}

/// The first status of a failed request. Its neighbors tell it from a port, a line or a count.
fn http_status(text: &str) -> Option<u16> {
    let text = text.to_ascii_lowercase();
    let tokens = text.split(|letter: char| !letter.is_alphanumeric() && !"./".contains(letter));
    let mut tokens: Vec<_> = tokens.map(|token| token.trim_end_matches('.')).collect();
    tokens.retain(|token| !token.is_empty());

    for (index, token) in tokens.iter().enumerate() {
        let Ok(status @ (400..=431 | 500..=511)) = token.parse() else { continue };
        let before = &tokens[index.saturating_sub(3)..index];
        let after = &tokens[index + 1..tokens.len().min(index + 4)];
        let is_announced = before
            .last()
            .is_some_and(|word| BEFORE_STATUS.contains(word) || word.starts_with("http/"));
        let has_phrase = AFTER_STATUS.iter().any(|phrase| after.join(" ").starts_with(phrase));
        // A failed assertion, such as `assert 404 == 200` or `got 404, want 200`.
        let is_compared =
            before.iter().chain(after).any(|word| ["200", "201", "202", "204"].contains(word));
        if is_announced || has_phrase || is_compared {
            return Some(status);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_told_from_other_numbers() {
        for error in [
            "curl: (22) The requested URL returned error: 503",
            "urllib.error.HTTPError: HTTP Error 503: Service Unavailable",
            "AxiosError: Request failed with status code 503",
            "GET /orders/404: 503 Service Unavailable",
            "< HTTP/1.1 503",
            "E   assert 503 == 200",
            "api_test.go:404: wrong reply: got 503, want 200",
        ] {
            assert_eq!(http_status(error), Some(503), "{error}");
        }
        for error in ["no page 404", "00:00:01.503 ERROR in db.c:500", "failed after 500 ms"] {
            assert_eq!(http_status(error), None, "{error}");
        }
    }

    #[test]
    fn values_are_dropped() {
        assert_eq!(
            of("KeyError: 'bob' not in {'a': [x]} of /tmp/xyz, try 3"),
            "KeyError not in of try"
        );
    }
}
