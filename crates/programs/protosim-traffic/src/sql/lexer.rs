//! Splits SQL into tokens, so that a keyword is never mistaken for one in a string or a comment.

/// The dialects differ in their quotes, comments and placeholders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgres,
    MySql,
    Sqlite,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// A keyword, or a name without quotes.
    Word,
    QuotedName,
    /// A string or a number.
    Literal,
    /// `$1` or `?`.
    Placeholder,
    /// One character of punctuation.
    Symbol,
    /// Whitespace or a comment.
    Blank,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub(crate) class: Class,
    pub(crate) text: &'a str,
    /// Whether whitespace or a comment precedes the token.
    pub(crate) follows_blank: bool,
    /// The number of parentheses around the token.
    pub(crate) depth: usize,
}

impl Token<'_> {
    /// Whether the token is this keyword or symbol.
    pub(crate) fn is(&self, keyword: &str) -> bool {
        self.text.eq_ignore_ascii_case(keyword)
    }

    pub(crate) fn is_any(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is(keyword))
    }

    pub(crate) const fn is_name(&self) -> bool {
        matches!(self.class, Class::Word | Class::QuotedName)
    }

    pub(crate) fn unquoted(&self) -> String {
        let Some(rest) = self.text.strip_prefix(['"', '\'', '`', '[']) else {
            return self.text.to_owned();
        };
        let quote = if self.text.starts_with('[') { "]" } else { &self.text[..1] };
        rest.strip_suffix(quote).unwrap_or(rest).replace(&quote.repeat(2), quote)
    }
}

/// All tokens but the blank ones. An unterminated string or comment extends to the end.
pub(crate) fn tokens(mut sql: &str, dialect: Dialect) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut follows_blank = false;
    let mut depth = 0_usize;
    while !sql.is_empty() {
        let (class, length) = next(sql, dialect);
        let text;
        (text, sql) = sql.split_at(length);
        if text == ")" {
            depth = depth.saturating_sub(1);
        }
        if class != Class::Blank {
            tokens.push(Token { class, text, follows_blank, depth });
        }
        if text == "(" {
            depth += 1;
        }
        follows_blank = class == Class::Blank;
    }
    tokens
}

/// The class and the length of the first token.
fn next(sql: &str, dialect: Dialect) -> (Class, usize) {
    let bytes = sql.as_bytes();
    let run = |belongs: fn(&u8) -> bool| 1 + bytes[1..].iter().take_while(|b| belongs(b)).count();
    let through = |start: usize, end: &str| {
        sql[start..].find(end).map_or(sql.len(), |offset| start + offset + end.len())
    };
    match (bytes, dialect) {
        ([first, ..], _) if first.is_ascii_whitespace() => {
            (Class::Blank, run(u8::is_ascii_whitespace))
        }
        // In MySQL, `1--1` is a subtraction.
        ([b'-', b'-', b'!'..=b'~', ..], Dialect::MySql) => (Class::Symbol, 1),
        ([b'-', b'-', ..], _) | ([b'#', ..], Dialect::MySql) => (Class::Blank, through(1, "\n")),
        ([b'/', b'*', ..], _) => (Class::Blank, through(2, "*/")),
        ([b'\'' | b'"', ..], Dialect::MySql) => (Class::Literal, quoted(bytes, true)),
        ([b'e' | b'E', b'\'', ..], Dialect::Postgres) => {
            (Class::Literal, 1 + quoted(&bytes[1..], true))
        }
        ([b'\'', ..], _) => (Class::Literal, quoted(bytes, false)),
        ([b'"' | b'`', ..], _) => (Class::QuotedName, quoted(bytes, false)),
        ([b'[', ..], Dialect::Sqlite) => (Class::QuotedName, through(1, "]")),
        ([b'?', ..], Dialect::MySql) => (Class::Placeholder, 1),
        ([b'$', b'0'..=b'9', ..], Dialect::Postgres) => {
            (Class::Placeholder, run(u8::is_ascii_digit))
        }
        ([b'$', ..], Dialect::Postgres) => {
            let delimiter = &sql[..through(1, "$")];
            (Class::Literal, through(delimiter.len(), delimiter))
        }
        ([b'0'..=b'9', ..], _) => (Class::Literal, run(|byte| is_in_word(byte) || *byte == b'.')),
        ([first, ..], _) if is_in_word(first) => (Class::Word, run(is_in_word)),
        _ => (Class::Symbol, 1),
    }
}

const fn is_in_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

/// The length of the quoted text at the start of `bytes`. A doubled quote does not end it.
fn quoted(bytes: &[u8], has_backslash_escapes: bool) -> usize {
    let quote = bytes[0];
    let mut offset = 1;
    while let Some(&byte) = bytes.get(offset) {
        if byte == quote && bytes.get(offset + 1) != Some(&quote) {
            return offset + 1;
        }
        let escapes_next = byte == quote || has_backslash_escapes && byte == b'\\';
        offset += if escapes_next { 2 } else { 1 };
    }
    bytes.len()
}
