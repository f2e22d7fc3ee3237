//! A parser for JSON and for the part of EDN that histories use.

use super::tape::{Brackets, Full, Node, Tape};

/// Where a text is invalid, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Malformed {
    /// The offset in bytes.
    pub(super) at: usize,
    pub(super) problem: String,
}

/// The largest nesting depth. Histories need five.
const DEPTH_MAX: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Language {
    Json,
    Edn,
}

/// Parses the values of a text.
#[derive(Debug)]
pub(super) struct Parser<'a> {
    text: &'a [u8],
    pub(super) at: usize,
    language: Language,
    /// The current string without its escapes.
    plain: Vec<u8>,
}

type Parsed<T> = Result<T, Malformed>;

impl<'a> Parser<'a> {
    pub(super) const fn new(text: &'a [u8], language: Language) -> Self {
        Self { text, at: 0, language, plain: Vec::new() }
    }

    fn fail<T>(&self, problem: impl Into<String>) -> Parsed<T> {
        Err(Malformed { at: self.at.min(self.text.len()), problem: problem.into() })
    }

    fn fit<T>(&self, added: Result<T, Full>) -> Parsed<T> {
        added.or_else(|Full| self.fail("there are too many values before this one"))
    }

    /// Skips white space, commas and comments. Returns the next byte.
    pub(super) fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.get(self.at)? {
                b',' | b' ' | b'\t' | b'\r' | b'\n' | 0x0c => self.at += 1,
                b';' if self.language == Language::Edn => {
                    let rest = &self.text[self.at..];
                    self.at += memchr::memchr(b'\n', rest).unwrap_or(rest.len());
                }
                byte => return Some(byte),
            }
        }
    }

    /// Parses one value.
    pub(super) fn value(&mut self, tape: &mut Tape) -> Parsed<Node> {
        let node = self.fit(tape.next())?;
        self.form(tape, 0)?;
        Ok(node)
    }

    fn form(&mut self, tape: &mut Tape, depth: usize) -> Parsed<()> {
        if depth > DEPTH_MAX {
            return self.fail("values are nested too deeply");
        }
        let Some(byte) = self.peek() else { return self.fail("the text ends inside a value") };
        match byte {
            b'"' => {
                self.string()?;
                let added = tape.push_string(&self.plain);
                self.fit(added)
            }
            b'[' => self.list(tape, b']', Brackets::List, depth),
            b'(' if self.language == Language::Edn => self.list(tape, b')', Brackets::List, depth),
            b'{' => self.list(tape, b'}', Brackets::Map, depth),
            b'#' if self.language == Language::Edn => self.dispatch(tape, depth),
            b']' | b')' | b'}' => self.fail("unexpected closing bracket"),
            _ => self.token(tape),
        }
    }

    /// Parses the form after a `#`: a set, a discarded form, or a tagged one.
    fn dispatch(&mut self, tape: &mut Tape, depth: usize) -> Parsed<()> {
        self.at += 1;
        match self.text.get(self.at) {
            Some(b'{') => self.list(tape, b'}', Brackets::Set, depth),
            Some(b'"') => self.form(tape, depth + 1),
            Some(b'#') => {
                self.at += 1;
                self.token(tape)
            }
            Some(b'_') => {
                self.at += 1;
                self.form(&mut Tape::default(), depth + 1)?;
                self.form(tape, depth + 1)
            }
            _ => {
                // Jepsen writes its operations as tagged records. The tag does not matter.
                self.word();
                self.form(tape, depth + 1)
            }
        }
    }

    fn list(&mut self, tape: &mut Tape, close: u8, brackets: Brackets, depth: usize) -> Parsed<()> {
        let open = self.fit(tape.open())?;
        let begin = self.at;
        self.at += 1;
        let mut count = 0;
        loop {
            match self.peek() {
                Some(byte) if byte == close => break,
                Some(_) => self.form(tape, depth + 1)?,
                None => {
                    self.at = begin;
                    return self.fail("the bracket is never closed");
                }
            }
            count += 1;
            let is_key = matches!(brackets, Brackets::Map) && count % 2 == 1;
            if is_key && self.language == Language::Json {
                if self.peek() != Some(b':') {
                    return self.fail("expected a colon after the name of a field");
                }
                self.at += 1;
            }
        }
        if matches!(brackets, Brackets::Map) && count % 2 == 1 {
            return self.fail("a map has a key without a value");
        }
        self.at += 1;
        tape.close(open, brackets);
        Ok(())
    }

    /// Reads a string into `plain`.
    fn string(&mut self) -> Parsed<()> {
        self.plain.clear();
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            let Some(length) = memchr::memchr2(b'"', b'\\', rest) else {
                self.at -= 1;
                return self.fail("the string is never closed");
            };
            self.plain.extend_from_slice(&rest[..length]);
            self.at += length + 1;
            if rest[length] == b'"' {
                return Ok(());
            }
            let escape = self.text.get(self.at).copied();
            self.at += 1;
            self.plain.push(match escape {
                Some(b'n') => b'\n',
                Some(b't') => b'\t',
                Some(b'r') => b'\r',
                Some(b'b') => 8,
                Some(b'f') => 12,
                Some(byte @ (b'"' | b'\\' | b'/')) => byte,
                Some(b'u') => {
                    let letter = self.unicode()?;
                    self.plain.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                    continue;
                }
                Some(_) | None => return self.fail("unknown escape in a string"),
            });
        }
    }

    /// Parses a letter after `\u`. A pair of surrogates is one letter.
    fn unicode(&mut self) -> Parsed<char> {
        let Some(first) = self.unit() else {
            return self.fail("expected four hexadecimal digits after \\u");
        };
        let mut second = None;
        let rest = self.text.get(self.at..).unwrap_or_default();
        if (0xd800..0xdc00).contains(&first) && rest.starts_with(b"\\u") {
            self.at += 2;
            second = self.unit();
        }
        // Half of a pair stands for no letter.
        let letter = char::decode_utf16([first].into_iter().chain(second)).next();
        Ok(letter.and_then(Result::ok).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    fn unit(&mut self) -> Option<u16> {
        let digits = self.text.get(self.at..self.at + 4)?;
        let unit = u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
        self.at += 4;
        Some(unit)
    }

    /// The next word: everything up to a space, a bracket or a quote.
    fn word(&mut self) -> &'a [u8] {
        let rest = &self.text[self.at..];
        let is_end = |byte: &u8| b" \t\r\n\x0c,;\"[](){}".contains(byte);
        let length = rest.iter().position(is_end).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn token(&mut self, tape: &mut Tape) -> Parsed<()> {
        let begin = self.at;
        let word = self.word();
        match word {
            b"nil" | b"null" => tape.push_nil(),
            b":nil" => tape.push_missing(),
            b"true" => tape.push_bool(true),
            b"false" => tape.push_bool(false),
            [b':', name @ ..] if self.language == Language::Edn => {
                let added = tape.push_text(name);
                return self.fit(added);
            }
            _ => {
                let is_number = word.first().is_some_and(|byte| b"+-0123456789".contains(byte));
                if !is_number && self.language == Language::Json {
                    self.at = begin;
                    let word: String = String::from_utf8_lossy(word).chars().take(20).collect();
                    return self.fail(format!("expected a value, found {word:?}"));
                }
                let word = if is_number { canonical(word) } else { word };
                let added = tape.push_text(word);
                return self.fit(added);
            }
        }
        Ok(())
    }
}

/// A number without a plus, leading zeros, and an empty fraction. Different texts of one integer
/// become equal.
fn canonical(word: &[u8]) -> &[u8] {
    let word = word.strip_prefix(b"+").unwrap_or(word);
    let word = word.strip_suffix(b"N").or_else(|| word.strip_suffix(b"M")).unwrap_or(word);
    let end = word.iter().position(|byte| *byte == b'.');
    let is_whole = |end: &usize| word[end + 1..].iter().all(|byte| *byte == b'0');
    let word = end.filter(is_whole).map_or(word, |end| &word[..end]);
    let zeros = word.iter().take_while(|byte| **byte == b'0').count();
    match word {
        b"-0" => b"0",
        _ if word.iter().all(u8::is_ascii_digit) => &word[zeros.min(word.len().max(1) - 1)..],
        _ => word,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tape::Value;
    use super::*;

    /// A value in a plain notation.
    fn show(tape: &Tape, node: Node) -> String {
        let parts = |parts| {
            let parts: Vec<String> = tape.parts(parts).map(|node| show(tape, node)).collect();
            parts.join(" ")
        };
        match tape.value(node) {
            Value::Nil => "nil".to_owned(),
            Value::Missing => "missing".to_owned(),
            Value::Bool(value) => value.to_string(),
            Value::Scalar(scalar) => tape.text(scalar).into_owned(),
            Value::List(list) => format!("[{}]", parts(list)),
            Value::Set(set) => format!("#{{{}}}", parts(set)),
            Value::Map(map) => format!("{{{}}}", parts(map)),
        }
    }

    fn parse(text: &str, language: Language) -> Result<String, (usize, String)> {
        let mut tape = Tape::default();
        let node = Parser::new(text.as_bytes(), language).value(&mut tape);
        node.map(|node| show(&tape, node)).map_err(|error| (error.at, error.problem))
    }

    #[test]
    fn both_languages_have_the_same_values() {
        for (json, edn, expected) in [
            (r#"{"a": [1, null], "b":true}"#, "{:a [1 nil], :b true}", "{a [1 nil] b true}"),
            (r#"["x y", -3, 2.0, 1.5]"#, r#"("x y" -3N 2.0 1.50)"#, "[x y -3 2 1.5]"),
            ("\"\\u00e9\\ud83d\\ude00\\n\"", "\"\\u00e9\\ud83d\\ude00\\n\"", "é😀\n"),
        ] {
            assert_eq!(parse(json, Language::Json).as_deref(), Ok(expected));
            let edn = parse(edn, Language::Edn).map(|text| text.replace("1.50", "1.5"));
            assert_eq!(edn.as_deref(), Ok(expected));
        }
        let edn = "; comment\n #jepsen.Op{:value #{1 :nil} #_ 5 :f #inst \"2026\" :g ##Inf}";
        assert_eq!(parse(edn, Language::Edn).as_deref(), Ok("{value #{1 missing} f 2026 g Inf}"));
        for number in ["007", "+7", "7.00", "7N"] {
            assert_eq!(parse(number, Language::Edn).as_deref(), Ok("7"));
        }
    }

    #[test]
    fn errors_have_their_place() {
        for (text, at, words) in [
            ("{\"a\" 1}", 5, "colon"),
            ("[1, 2", 0, "never closed"),
            ("  \"abc", 2, "never closed"),
            ("[1, oops]", 4, "found \"oops\""),
            ("[1)", 2, "closing bracket"),
            ("\"\\q\"", 3, "escape"),
            ("", 0, "ends"),
        ] {
            let (found, problem) = parse(text, Language::Json).unwrap_err();
            assert!(problem.contains(words), "{text}: {problem}");
            assert_eq!(found, at, "{text}");
        }
        let deep = "[".repeat(100_000);
        assert!(parse(&deep, Language::Edn).unwrap_err().1.contains("deeply"));
    }
}
