//! Reduces a text to a form that is the same however often the text was escaped, and by whom.
//!
//! Languages and formats write a special character in one of three ways: after a backslash, after a
//! percent sign, or as an XML entity. Shells also insert quotes, and terminals insert colors. So
//! each escape becomes its character, and then all backslashes, quotes and colors are dropped.
//!
//! A text is not parsed as any one language. A secret that happens to contain `%41` or `\n` is
//! reduced like the text in which it is searched, so the two still match.

use std::ops::Range;

/// The length of the longest escape, `&#x10FFFF;` or `\U0010FFFF`.
const ESCAPE_MAX: usize = 10;

/// The length of the longest color code that is recognized.
const COLOR_MAX: usize = 24;

const ESCAPE: u8 = 0x1b;

/// A reduced text, and where its bytes come from.
pub(super) struct Unescaped {
    pub(super) text: String,
    /// For each byte of `text`, the bytes of the original that its character was made of.
    origins: Vec<Range<usize>>,
}

/// A character, a byte of UTF-8, or half of a UTF-16 pair.
struct Unit {
    code: u32,
    origin: Range<usize>,
}

impl Unit {
    /// Units that no escape can contain become zero.
    fn ascii(&self) -> u8 {
        u8::try_from(self.code).ok().filter(u8::is_ascii).unwrap_or(0)
    }
}

impl Unescaped {
    /// Returns `None` if the text is in the reduced form already, as most lines of a log are.
    pub(super) fn of(original: &str) -> Option<Self> {
        if !original.bytes().any(|byte| may_escape(byte) || matches!(byte, b'\'' | b'"' | b'+')) {
            return None;
        }

        let mut units = Vec::with_capacity(original.len());
        // How many more characters may still end an escape. Most are far from the start of any.
        let mut reach = 0;
        for (start, character) in original.char_indices() {
            let origin = start..start + character.len_utf8();
            units.push(Unit { code: character.into(), origin });
            if reach > 0 || may_escape(original.as_bytes()[start]) {
                let count = units.len();
                // The result of one escape may complete another: `%26quot%3B` is `&quot;`, so `"`.
                while reduce_end(&mut units) {}
                let is_renewed = units.len() < count || may_escape(original.as_bytes()[start]);
                reach = if is_renewed { COLOR_MAX + 2 } else { reach - 1 };
            }
        }

        let text = String::with_capacity(original.len());
        let mut reduced = Self { text, origins: Vec::with_capacity(original.len()) };
        for Unit { code, origin } in units {
            match char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER) {
                '\\' | '\'' | '"' => {}
                // The query of a URL has a plus sign for a space.
                '+' => reduced.text.push(' '),
                character => reduced.text.push(character),
            }
            reduced.origins.resize(reduced.text.len(), origin);
        }
        Some(reduced)
    }

    /// The bytes of the original that a non-empty range of the reduced text was made of.
    pub(super) fn origin(&self, range: &Range<usize>) -> Range<usize> {
        self.origins[range.start].start..self.origins[range.end - 1].end
    }
}

/// The reduced form of a text.
pub(super) fn unescape(text: &str) -> String {
    Unescaped::of(text).map_or_else(|| text.to_owned(), |reduced| reduced.text)
}

/// Whether a byte may begin an escape or a color, or belongs to a character beyond ASCII.
const fn may_escape(byte: u8) -> bool {
    matches!(byte, b'\\' | b'%' | b'&' | ESCAPE | 0x80..)
}

/// Replaces the last units by the one that they stand for. Returns whether there were such units.
fn reduce_end(units: &mut Vec<Unit>) -> bool {
    if let Some(start) = color_at_end(units) {
        units.truncate(start);
        return false;
    }
    let Some((mut start, code)) = encoding_at_end(units).or_else(|| escape_at_end(units)) else {
        return false;
    };
    // Each further level of escaping doubles the backslashes.
    while start > 0 && units[start].ascii() == b'\\' && units[start - 1].ascii() == b'\\' {
        start -= 1;
    }
    let origin = units[start].origin.start..units[units.len() - 1].origin.end;
    units.truncate(start);
    units.push(Unit { code, origin });
    true
}

/// Where a color code such as `ESC [ 31 m` starts, if the units end with one.
fn color_at_end(units: &[Unit]) -> Option<usize> {
    let (_, before) = units.split_last().filter(|(last, _)| last.ascii() == b'm')?;
    let is_parameter = |unit: &&Unit| unit.ascii().is_ascii_digit() || unit.ascii() == b';';
    let parameters = before.iter().rev().take(COLOR_MAX).take_while(is_parameter).count();
    let start = before.len().checked_sub(parameters + 2)?;
    ([units[start].ascii(), units[start + 1].ascii()] == [ESCAPE, b'[']).then_some(start)
}

/// The start and the character of a pair in UTF-16 or a sequence in UTF-8 at the end of the units.
fn encoding_at_end(units: &[Unit]) -> Option<(usize, u32)> {
    match units {
        [.., Unit { code: high @ 0xd800..0xdc00, .. }, Unit { code: low @ 0xdc00..0xe000, .. }] => {
            Some((units.len() - 2, 0x1_0000 + ((high - 0xd800) << 10) + (low - 0xdc00)))
        }
        [.., Unit { code: 0x80..0xc0, .. }] => (2..=4).find_map(|length| {
            let start = units.len().checked_sub(length)?;
            let bytes = units[start..].iter().map(|unit| u8::try_from(unit.code).ok());
            let text = String::from_utf8(bytes.collect::<Option<_>>()?).ok()?;
            Some((start, text.parse::<char>().ok()?.into()))
        }),
        _ => None,
    }
}

/// The start and the value of an escape at the end of the units.
fn escape_at_end(units: &[Unit]) -> Option<(usize, u32)> {
    let is_start = |unit: &Unit| matches!(unit.ascii(), b'\\' | b'%' | b'&');
    let length = units.iter().rev().take(ESCAPE_MAX).position(is_start)? + 1;
    let start = units.len() - length;
    let mut escape = [0; ESCAPE_MAX];
    for (byte, unit) in escape.iter_mut().zip(&units[start..]) {
        *byte = unit.ascii();
    }

    let code = match &escape[..length] {
        [b'%', digits @ ..] | [b'\\', b'x', digits @ ..] if digits.len() == 2 => {
            number(digits, 16)?
        }
        [b'\\', b'u', b'{', digits @ .., b'}'] | [b'&', b'#', b'x' | b'X', digits @ .., b';'] => {
            number(digits, 16)?
        }
        [b'\\', b'u', digits @ ..] if digits.len() == 4 => number(digits, 16)?,
        [b'\\', b'U', digits @ ..] if digits.len() == 8 => number(digits, 16)?,
        [b'\\', digits @ ..] if digits.len() == 3 => number(digits, 8)?,
        [b'&', b'#', digits @ .., b';'] => number(digits, 10)?,
        name => named(name)?.into(),
    };
    Some((start, code))
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    // `from_str_radix` would accept a sign.
    let digits = str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    u32::from_str_radix(digits, radix).ok()
}

const fn named(escape: &[u8]) -> Option<u8> {
    Some(match escape {
        br"\a" => 0x07,
        br"\b" => 0x08,
        br"\t" => b'\t',
        br"\n" => b'\n',
        br"\v" => 0x0b,
        br"\f" => 0x0c,
        br"\r" => b'\r',
        b"&amp;" => b'&',
        b"&apos;" => b'\'',
        b"&gt;" => b'>',
        b"&lt;" => b'<',
        b"&quot;" => b'"',
        _ => return None,
    })
}
