//! A parser for JSON and EDN. It also reads what Clojure prints beyond EDN, such as `##Inf`.

use super::number;
use super::tape::{Brackets, Full, Node, Tape, Type};

/// Where a text is invalid, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Malformed {
    /// The offset in bytes.
    pub(crate) at: usize,
    pub(crate) problem: String,
    pub(crate) remedy: &'static str,
}

/// The largest number of brackets and tags around a value, including those of its record.
const DEPTH_MAX: usize = 128;

const FIX_SYNTAX: &str = "Correct the syntax. All records of a file are either JSON or EDN.";
pub(crate) const CUT_OFF: &str =
    "The file may be cut off: remove the last line, or write it again.";

/// The bytes that end a word.
const ENDS_WORD: [bool; 256] = {
    let (mut table, bytes, mut index) = ([false; 256], b" \t\r\n\x0c,;\"[](){}\\", 0);
    while index < bytes.len() {
        table[bytes[index] as usize] = true;
        index += 1;
    }
    table
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Language {
    Json,
    Edn,
}

/// Parses the values of a text.
#[derive(Debug)]
pub(crate) struct Parser<'a> {
    text: &'a [u8],
    pub(crate) at: usize,
    language: Language,
    /// The current string without its escapes, or the current number.
    plain: Vec<u8>,
}

type Parsed<T> = Result<T, Box<Malformed>>;

impl<'a> Parser<'a> {
    pub(crate) const fn new(text: &'a [u8], language: Language) -> Self {
        Self { text, at: 0, language, plain: Vec::new() }
    }

    #[cold]
    pub(crate) fn fail<T>(&self, problem: impl Into<String>, remedy: &'static str) -> Parsed<T> {
        let at = self.at.min(self.text.len());
        Err(Box::new(Malformed { at, problem: problem.into(), remedy }))
    }

    fn fit<T>(&self, added: Result<T, Full>) -> Parsed<T> {
        let problem = "a history has at most 268 million values, and this one has more";
        added.or_else(|Full| self.fail(problem, "Check each key or each run by itself."))
    }

    /// Skips white space, commas and comments. Returns the next byte.
    fn skip_space(&mut self) -> Option<u8> {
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

    /// Skips everything that is no value. Returns the next byte.
    pub(crate) fn peek(&mut self, tape: &mut Tape) -> Parsed<Option<u8>> {
        self.skip(tape, 0)
    }

    #[inline]
    fn skip(&mut self, tape: &mut Tape, depth: usize) -> Parsed<Option<u8>> {
        match self.skip_space() {
            Some(b'#') if self.language == Language::Edn => self.discard(tape, depth),
            byte => Ok(byte),
        }
    }

    /// Skips one value for each `#_`. Returns the next byte.
    fn discard(&mut self, tape: &mut Tape, depth: usize) -> Parsed<Option<u8>> {
        let mut count = 0_usize;
        loop {
            let byte = self.skip_space();
            if self.text[self.at..].starts_with(b"#_") {
                self.at += 2;
                count += 1;
            } else if count > 0 {
                let node = self.fit(tape.next())?;
                self.form(tape, byte, depth)?;
                tape.truncate(node);
                count -= 1;
            } else {
                return Ok(byte);
            }
        }
    }

    /// Parses one value.
    pub(crate) fn value(&mut self, tape: &mut Tape) -> Parsed<Node> {
        let byte = self.peek(tape)?;
        let node = self.fit(tape.next())?;
        self.form(tape, byte, 0)?;
        Ok(node)
    }

    /// Parses the value that begins here, with `byte`.
    fn form(&mut self, tape: &mut Tape, byte: Option<u8>, depth: usize) -> Parsed<()> {
        let Some(byte) = byte else { return self.fail("the text ends inside a value", CUT_OFF) };
        let is_edn = self.language == Language::Edn;
        match byte {
            b'"' => self.string(tape),
            b'[' => self.list(tape, b']', Brackets::List, depth),
            b'(' if is_edn => self.list(tape, b')', Brackets::List, depth),
            b'{' => self.list(tape, b'}', Brackets::Map, depth),
            b'#' if is_edn => self.dispatch(tape, depth),
            b'\\' if is_edn => self.character(tape),
            b']' | b')' | b'}' => self.fail("unexpected closing bracket", FIX_SYNTAX),
            _ => self.token(tape),
        }
    }

    fn push(&self, tape: &mut Tape, of: Type, text: &[u8]) -> Parsed<()> {
        self.fit(tape.push_scalar(of, text).map(drop))
    }

    /// Begins a value with parts.
    fn open(&self, tape: &mut Tape, depth: usize) -> Parsed<Node> {
        if depth >= DEPTH_MAX {
            let problem = format!("values are nested more than {DEPTH_MAX} levels deep");
            return self.fail(problem, "Record such a value as a string, or as its hash.");
        }
        self.fit(tape.open())
    }

    /// Parses a value that begins with `#`.
    fn dispatch(&mut self, tape: &mut Tape, depth: usize) -> Parsed<()> {
        let begin = self.at;
        self.at += 1;
        match self.text.get(self.at) {
            Some(b'{') => self.list(tape, b'}', Brackets::Set, depth),
            Some(b'"') => self.pattern(tape),
            // `##Inf` and `#'variable`.
            Some(b'#' | b'\'') => {
                self.word();
                self.push(tape, Type::Symbol, &self.text[begin..self.at])
            }
            _ => {
                let open = self.open(tape, depth)?;
                let tag = self.word();
                if tag.is_empty() {
                    return self.fail("expected a tag after #", FIX_SYNTAX);
                }
                self.push(tape, Type::Symbol, tag)?;
                let byte = self.skip(tape, depth + 1)?;
                self.form(tape, byte, depth + 1)?;
                self.fit(tape.close(open, Brackets::Tagged))
            }
        }
    }

    fn list(&mut self, tape: &mut Tape, close: u8, brackets: Brackets, depth: usize) -> Parsed<()> {
        let open = self.open(tape, depth)?;
        let begin = self.at;
        self.at += 1;
        let mut lacks_value = false;
        loop {
            match self.skip(tape, depth + 1)? {
                Some(byte) if byte == close => break,
                byte @ Some(_) => self.form(tape, byte, depth + 1)?,
                None => {
                    self.at = begin;
                    return self.fail("the bracket is never closed", CUT_OFF);
                }
            }
            lacks_value = brackets == Brackets::Map && !lacks_value;
            if lacks_value && self.language == Language::Json {
                if self.skip_space() != Some(b':') {
                    return self.fail("expected a colon after the name of a field", FIX_SYNTAX);
                }
                self.at += 1;
            }
        }
        if lacks_value {
            return self.fail("a map has a key without a value", FIX_SYNTAX);
        }
        self.at += 1;
        self.fit(tape.close(open, brackets))
    }

    fn string(&mut self, tape: &mut Tape) -> Parsed<()> {
        let begin = self.at;
        self.plain.clear();
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            let Some(length) = memchr::memchr2(b'"', b'\\', rest) else {
                self.at = begin;
                return self.fail("the string is never closed", CUT_OFF);
            };
            self.at += length + 1;
            if rest[length] == b'"' && self.plain.is_empty() {
                return self.push(tape, Type::String, &rest[..length]);
            }
            self.plain.extend_from_slice(&rest[..length]);
            if rest[length] == b'"' {
                return self.push(tape, Type::String, &self.plain);
            }
            self.escape()?;
        }
    }

    /// Adds the letter after a backslash to the current string.
    fn escape(&mut self) -> Parsed<()> {
        let escape = self.text.get(self.at).copied();
        self.at += 1;
        let byte = match escape {
            Some(b'n') => b'\n',
            Some(b't') => b'\t',
            Some(b'r') => b'\r',
            Some(b'b') => 8,
            Some(b'f') => 12,
            Some(byte @ (b'"' | b'\\' | b'/')) => byte,
            Some(b'u') => return self.unicode(),
            Some(_) => return self.fail("unknown escape in a string", FIX_SYNTAX),
            None => return self.fail("the string is never closed", CUT_OFF),
        };
        self.plain.push(byte);
        Ok(())
    }

    /// Adds the letter after `\u` to the current string. A pair of surrogates is one letter.
    fn unicode(&mut self) -> Parsed<()> {
        let Some(first) = self.text.get(self.at..self.at + 4).and_then(hexadecimal) else {
            return self.fail("expected four hexadecimal digits after \\u", FIX_SYNTAX);
        };
        self.at += 4;
        let next = self.text.get(self.at..self.at + 6).and_then(|next| next.strip_prefix(b"\\u"));
        let is_pair = |second: &u16| first & 0xfc00 == 0xd800 && second & 0xfc00 == 0xdc00;
        let second = next.and_then(hexadecimal).filter(is_pair);
        self.at += if second.is_some() { 6 } else { 0 };
        push_units(&mut self.plain, first, second);
        Ok(())
    }

    /// Parses a regular expression of Clojure, whose backslashes are part of it.
    fn pattern(&mut self, tape: &mut Tape) -> Parsed<()> {
        let mut end = self.at + 1;
        loop {
            match self.text.get(end) {
                Some(b'"') => break,
                Some(b'\\') => end += 2,
                Some(_) => end += 1,
                None => return self.fail("the string is never closed", CUT_OFF),
            }
        }
        let pattern = &self.text[self.at - 1..=end];
        self.at = end + 1;
        self.push(tape, Type::Symbol, pattern)
    }

    /// Parses a character, such as `\a`, `\"` or `\newline`.
    fn character(&mut self, tape: &mut Tape) -> Parsed<()> {
        let begin = self.at + 1;
        if begin == self.text.len() {
            return self.fail("the text ends inside a value", CUT_OFF);
        }
        self.at = begin + 1;
        self.word();
        let name = &self.text[begin..self.at];
        let letter: &[u8] = match name {
            b"newline" => b"\n",
            b"return" => b"\r",
            b"space" => b" ",
            b"tab" => b"\t",
            b"formfeed" => b"\x0c",
            b"backspace" => b"\x08",
            _ if String::from_utf8_lossy(name).chars().count() == 1 => name,
            _ => {
                let Some(unit) = name.strip_prefix(b"u").and_then(hexadecimal) else {
                    self.at = begin - 1;
                    return self.fail("unknown name of a character", FIX_SYNTAX);
                };
                self.plain.clear();
                push_units(&mut self.plain, unit, None);
                &self.plain
            }
        };
        self.push(tape, Type::Character, letter)
    }

    /// The next word: everything up to a space, a bracket or a quote.
    fn word(&mut self) -> &'a [u8] {
        let rest = &self.text[self.at..];
        let length = rest.iter().position(|byte| ENDS_WORD[usize::from(*byte)]);
        let length = length.unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn token(&mut self, tape: &mut Tape) -> Parsed<()> {
        let (begin, is_edn) = (self.at, self.language == Language::Edn);
        let word = self.word();
        match word {
            b"nil" | b"null" => tape.push_nil(),
            b":nil" => tape.push_missing(),
            b"true" => tape.push_bool(true),
            b"false" => tape.push_bool(false),
            [b':', name @ ..] if is_edn => return self.push(tape, Type::Keyword, name),
            _ => {
                if let Some(number) = number::canonical(word, &mut self.plain) {
                    let added = tape.push_scalar(Type::Number, number);
                    return self.fit(added.map(drop));
                }
                // Python writes these three into JSON.
                if is_edn || matches!(word, b"NaN" | b"Infinity" | b"-Infinity") {
                    return self.push(tape, Type::Symbol, word);
                }
                self.at = begin;
                let found = &self.text[begin..begin + word.len().max(1)];
                let found: String = String::from_utf8_lossy(found).chars().take(20).collect();
                return self.fail(format!("expected a value, found {found:?}"), FIX_SYNTAX);
            }
        }
        Ok(())
    }
}

/// Adds a value from the command line. It is a string unless it is a number, a boolean, a keyword,
/// a collection, or in quotes.
pub(crate) fn parse_argument(text: &str, tape: &mut Tape) -> Result<Node, Full> {
    let bytes = text.as_bytes();
    // A string of the file may look like a number, as `007` does.
    let is_number = number::canonical(bytes, &mut Vec::new())
        .is_some_and(|number| number == bytes || !tape.has_text(text));
    let is_data = text.starts_with(['[', '(', '{', '#', '"', ':']) && !tape.has_text(text);
    if is_number || is_data || matches!(text, "true" | "false") {
        for language in [Language::Json, Language::Edn] {
            let (mut parser, begin) = (Parser::new(bytes, language), tape.next()?);
            match parser.value(tape) {
                Ok(node) if parser.skip_space().is_none() => return Ok(node),
                Ok(_) | Err(_) => tape.truncate(begin),
            }
        }
    }
    tape.push_scalar(Type::String, bytes)
}

/// The value of exactly four hexadecimal digits.
fn hexadecimal(digits: &[u8]) -> Option<u16> {
    let is_valid = digits.len() == 4 && digits.iter().all(u8::is_ascii_hexdigit);
    u16::from_str_radix(std::str::from_utf8(digits).ok().filter(|_| is_valid)?, 16).ok()
}

/// Adds a letter of UTF-16 to UTF-8. Half of a pair keeps its number, so that it equals no other.
fn push_units(text: &mut Vec<u8>, first: u16, second: Option<u16>) {
    match char::decode_utf16([first].into_iter().chain(second)).next() {
        Some(Ok(letter)) => text.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
        Some(Err(_)) | None => text.extend_from_slice(format!("\u{fffd}{first:x}").as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::spelling::{Spelling, spell};
    use super::*;

    fn parse(text: &str, language: Language) -> Result<String, (usize, String)> {
        let mut tape = Tape::default();
        let node = Parser::new(text.as_bytes(), language).value(&mut tape);
        let node = node.map_err(|error| (error.at, error.problem))?;
        Ok(spell(&tape, node, Spelling::Exact).into_owned())
    }

    fn edn(text: &str) -> String {
        parse(text, Language::Edn).unwrap_or_else(|error| panic!("{text}: {error:?}"))
    }

    #[test]
    fn both_languages_have_the_same_values() {
        for (json, same) in [
            (r#"{"a": [1, null], "b":true}"#, r#"{"b" true, "a" [1 nil]}"#),
            (r#"["x y", -3, 2.0, 1.5]"#, r#"("x y" -3N 2 1.50M)"#),
            (r#""\u00e9\ud83d\ude00\n""#, "\"é😀\n\""),
        ] {
            assert_eq!(parse(json, Language::Json), Ok(edn(same)));
        }
    }

    #[test]
    fn equal_values_have_one_spelling() {
        for (one, two) in [
            ("#{1 #{:b :a} [2]}", "#{(2) #{:a :b} 1.0}"),
            ("{{:a 1 :b 2} x, 3 y}", "{3 y {:b 2 :a 1} x}"),
            ("[1 #_ 2]", "; comment\n #_ [3] [1]"),
            ("[#_ #_ 1 2 3 #_#_ 4 5]", "[3]"),
            ("{:a #_ :b #tag #_ 0 1 #_ {}}", "{:a #tag 1}"),
            (r"[\u0041 \space \]\é]", r"[\A \u0020 \u005d \u00e9]"),
            (r#"#inst "2026-01-01T01:00:00+01:00""#, r#"#inst "2026-01-01T00:00:00.000Z""#),
            (r#"#uuid "AB-1""#, r#"#uuid "ab-1""#),
        ] {
            assert_eq!(edn(one), edn(two));
        }
    }

    #[test]
    fn different_values_have_different_spellings() {
        let values = r#"a :a "a" \a ":a" :b/a #t a #u a 1 "1" :1 \1 nil :nil "nil" true "true"
            [] #{} {} [[]] ["a b"] ["a" "b"] [a b] [b a] #{a b} {a b} {b a} "[a b]" [\" \"]
            [" "] "\ud800" "\ud801" "\ud800\u0041" ##Inf ##-Inf #"\d" #'a 1/2
            9007199254740992 9007199254740993 0.1 0.10000000000000001"#;
        let (mut tape, mut texts) = (Tape::default(), Vec::new());
        let mut parser = Parser::new(values.as_bytes(), Language::Edn);
        while parser.peek(&mut tape).unwrap().is_some() {
            let node = parser.value(&mut tape).unwrap();
            let text = spell(&tape, node, Spelling::Exact).into_owned();
            assert!(!texts.contains(&text), "{text}");
            texts.push(text);
        }
        assert_eq!(texts.len(), 43);
    }

    #[test]
    fn errors_have_their_place() {
        for (text, at, words) in [
            ("{\"a\" 1}", 5, "colon"),
            ("[1, 2", 0, "never closed"),
            ("  \"a\\nbc", 2, "never closed"),
            ("[1, oops]", 4, "found \"oops\""),
            ("[1x]", 1, "found \"1x\""),
            ("[(]", 1, "found \"(\""),
            ("[1)", 2, "closing bracket"),
            ("\"\\q\"", 3, "escape"),
            ("", 0, "ends"),
        ] {
            let (found, problem) = parse(text, Language::Json).unwrap_err();
            assert!(problem.contains(words), "{text}: {problem}");
            assert_eq!(found, at, "{text}");
        }
    }

    #[test]
    fn nesting_has_a_limit() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert_eq!(edn(&nested(DEPTH_MAX)), nested(DEPTH_MAX));
        let opened = ["[", "#a ", "#_[", "#a #_"].map(|open| open.repeat(100_000));
        for text in opened.into_iter().chain([nested(DEPTH_MAX + 1)]) {
            assert!(parse(&text, Language::Edn).unwrap_err().1.contains("more than 128 levels"));
        }
        assert_eq!(edn(&("#_".repeat(100_000) + &"1 ".repeat(100_000) + "2")), "2");
    }
}
