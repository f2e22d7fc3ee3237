//! Parses the text of key-value operations, which
//! [`format::operation`](crate::cluster::format::operation) prints.
//!
//! ```text
//! get KEY
//! put KEY VALUE
//! lease KEY VALUE for NUMBER ms
//! append KEY VALUE
//! delete KEY
//! swap KEY VALUE for VALUE
//! ```
//!
//! A key or value is a word without spaces, or a JSON string.
//!
//! Long values are shortened to their beginning and size: `c0.1;xxxxxxxxxxx…(5000 bytes)`. The
//! parser repeats the last letter up to this size, so a scenario can request a large value.

use super::{KEY_SIZE_MAX, Operation};

/// The maximum size of a value that is given by its beginning and its size.
const FILLED_SIZE_MAX: usize = 1 << 20;

/// Parses an operation.
///
/// # Errors
///
/// Returns the first problem in `text`.
pub fn parse(text: &str) -> Result<Vec<u8>, String> {
    let mut reader = Reader { rest: text };
    let name = reader.word();
    if !["get", "put", "lease", "append", "delete", "swap"].contains(&name) {
        return Err(format!(
            "unknown operation `{name}`: allowed are get, put, lease, append, delete and swap"
        ));
    }
    let key = reader.value("a key")?;
    if key.len() > KEY_SIZE_MAX {
        return Err(format!("a key of {} bytes exceeds the maximum of {KEY_SIZE_MAX}", key.len()));
    }
    let key = key.as_slice();
    let mut bytes = Vec::new();
    match name {
        "get" => Operation::Get { key }.encode(&mut bytes),
        "delete" => Operation::Delete { key }.encode(&mut bytes),
        "put" => {
            let value = &reader.value("a value")?;
            Operation::Put { key, value }.encode(&mut bytes);
        }
        "lease" => {
            let value = &reader.value("a value")?;
            reader.exactly("for")?;
            let number = reader.word();
            let duration_ms = number.parse().map_err(|_| expected("a number", number))?;
            reader.exactly("ms")?;
            Operation::Lease { key, value, duration_ms }.encode(&mut bytes);
        }
        "append" => {
            let suffix = &reader.value("a value")?;
            Operation::Append { key, suffix }.encode(&mut bytes);
        }
        _ => {
            let expected = &reader.value("the expected value")?;
            reader.exactly("for")?;
            let new = &reader.value("the new value")?;
            Operation::Swap { key, expected, new }.encode(&mut bytes);
        }
    }
    match reader.rest.trim_start_matches(' ') {
        "" => Ok(bytes),
        more => Err(format!("unexpected text after the operation: `{more}`")),
    }
}

fn expected(what: &str, found: &str) -> String {
    match found {
        "" => format!("the operation ends too early: expected {what}"),
        _ => format!("expected {what}, found `{found}`"),
    }
}

/// The rest of the text.
struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    /// Takes the next word, which is empty at the end.
    fn word(&mut self) -> &'a str {
        let rest = self.rest.trim_start_matches(' ');
        let end = rest.find(' ').unwrap_or(rest.len());
        let (word, rest) = rest.split_at(end);
        self.rest = rest;
        word
    }

    fn exactly(&mut self, word: &'static str) -> Result<(), String> {
        let found = self.word();
        if found == word { Ok(()) } else { Err(expected(word, found)) }
    }

    fn value(&mut self, what: &'static str) -> Result<Vec<u8>, String> {
        self.rest = self.rest.trim_start_matches(' ');
        if self.rest.is_empty() {
            return Err(expected(what, ""));
        }
        let mut text = String::new();
        if self.rest.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
            text = match strings.next() {
                Some(Ok(text)) => text,
                Some(Err(error)) => return Err(format!("invalid JSON string: {error}")),
                None => return Err(expected(what, "")),
            };
            self.rest = &self.rest[strings.byte_offset()..];
            if !self.rest.is_empty() && !self.rest.starts_with([' ', '…']) {
                return Err(expected("a space", self.word()));
            }
        } else {
            let end = self.rest.find([' ', '…']).unwrap_or(self.rest.len());
            let (word, rest) = self.rest.split_at(end);
            text.push_str(word);
            self.rest = rest;
        }
        let mut bytes = text.into_bytes();
        if self.rest.starts_with('…') {
            self.fill(&mut bytes)?;
        }
        Ok(bytes)
    }

    /// Expands a shortened value such as `x…(5000 bytes)` by repeating its last byte.
    fn fill(&mut self, bytes: &mut Vec<u8>) -> Result<(), String> {
        let end = self.rest.find(')').map_or(self.rest.len(), |place| place + 1);
        let (suffix, rest) = self.rest.split_at(end);
        self.rest = rest;
        let size = suffix.strip_prefix("…(").and_then(|suffix| suffix.strip_suffix(" bytes)"));
        let size = size.and_then(|size| size.parse::<usize>().ok());
        let is_apart = rest.is_empty() || rest.starts_with(' ');
        match (size, bytes.last()) {
            (Some(size), Some(last))
                if last.is_ascii()
                    && is_apart
                    && (bytes.len()..=FILLED_SIZE_MAX).contains(&size) =>
            {
                bytes.resize(size, *last);
                Ok(())
            }
            _ => Err(format!("invalid size `{suffix}`: expected a value such as `x…(5000 bytes)`")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::format;
    use crate::cluster::key_value::Answer;
    use crate::cluster::key_value::script::KeyValueScript;
    use crate::cluster::service::{Assignment, Script as _};
    use crate::cluster::workload::Workload;
    use protosim_engine::engine::random::Seed;

    #[test]
    fn formatted_operations_parse_to_the_same_bytes() {
        for text in [
            "get k0",
            "put k0 7",
            "append k0 a-b,c",
            "delete k12",
            "lease k0 7 for 20 ms",
            "swap k0 old for new",
            "swap for for for for",
            r#"put k0 """#,
            r#"put "a b" "say \"no\"""#,
            "put k0 xxxxxxxxxxxxxxxx…(5000 bytes)",
            r#"append k0 "a bbbbbbbbbbbbbb"…(40 bytes)"#,
        ] {
            let bytes = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(format::operation(&bytes), text);
        }
        assert_eq!(parse("  put   k0  7 "), parse("put k0 7"));
        assert_eq!(parse("put k0 ab…(5 bytes)"), parse("put k0 abbbb"));
    }

    #[test]
    fn formatted_workload_operations_parse_to_the_same_bytes() {
        let workload = Workload { large_ppm: 300_000, ..Workload::default() };
        let (seed, body_size_max) = (Seed::new(3), 7_936);
        let assignment = Assignment { workload, seed, client: 1, body_size_max };
        let mut script = KeyValueScript::new(&assignment);
        for number in 0..500 {
            let (mut asked, mut answer) = (Vec::new(), Vec::new());
            Operation::Get { key: b"k1" }.encode(&mut asked);
            Answer::Value(Some(b"c0.7;")).encode(&mut answer);
            script.completed(&asked, &answer);
            let mut bytes = Vec::new();
            script.operation(number, &mut bytes);
            assert_eq!(parse(&format::operation(&bytes)), Ok(bytes), "operation {number}");
        }
    }

    #[test]
    fn errors_name_the_problem() {
        for (text, words) in [
            ("", "unknown operation ``"),
            ("fetch k0", "unknown operation `fetch`"),
            ("get", "expected a key"),
            ("put k0", "expected a value"),
            ("get k0 k1", "after the operation: `k1`"),
            ("swap k0 1 2", "expected for, found `2`"),
            ("swap k0 1", "expected for"),
            ("put k0 \"x", "invalid JSON string"),
            ("put k0 \"x\"y", "expected a space, found `y`"),
            ("put k0 x…(many bytes)", "invalid size"),
            ("put k0 xxx…(2 bytes)", "invalid size"),
            ("put k0 …(2 bytes)", "invalid size"),
            ("put k0 x…(99999999999 bytes)", "invalid size"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
        let long = "k".repeat(256);
        assert!(parse(&format!("get {long}")).unwrap_err().contains("a key of 256 bytes"));
    }
}
