//! Keys and values as numbers, so that each text is stored once.

use crate::hash::hash_of;
use hashbrown::HashTable;
use std::borrow::Cow;

/// A key or a value. Symbols of one table are equal if and only if their bytes are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Symbol(pub(crate) u32);

/// A table of byte strings.
#[derive(Debug, Clone, Default)]
pub struct Symbols {
    bytes: Vec<u8>,
    /// The end of each symbol in `bytes`. It starts at the end of its predecessor.
    ends: Vec<usize>,
    table: HashTable<u32>,
}

impl Symbols {
    /// An empty table.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of symbols.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether the table is empty.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The memory of the table in bytes.
    pub fn size(&self) -> usize {
        // A table entry has a number and a control byte, at a load of at most seven eighths.
        self.bytes.capacity()
            + self.ends.capacity() * size_of::<usize>()
            + self.table.capacity() * 6
    }

    /// The symbol of `text`. It is created if necessary.
    ///
    /// # Panics
    ///
    /// When there are more than 2^32 - 1 symbols.
    pub fn intern(&mut self, text: &[u8]) -> Symbol {
        let hash = hash_of(text);
        if let Some(symbol) = self.find_hashed(text, hash) {
            return symbol;
        }
        let number =
            u32::try_from(self.ends.len()).expect("fewer symbols than operations, twice over");
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len());
        let (bytes, ends) = (&self.bytes, &self.ends);
        self.table.insert_unique(hash, number, |&other| hash_of(slice(bytes, ends, other)));
        Symbol(number)
    }

    /// The symbol of `text`, if it exists.
    pub fn find(&self, text: &[u8]) -> Option<Symbol> {
        self.find_hashed(text, hash_of(text))
    }

    fn find_hashed(&self, text: &[u8], hash: u64) -> Option<Symbol> {
        self.table.find(hash, |&number| self.bytes(Symbol(number)) == text).copied().map(Symbol)
    }

    /// The bytes of `symbol`.
    pub fn bytes(&self, symbol: Symbol) -> &[u8] {
        slice(&self.bytes, &self.ends, symbol.0)
    }

    /// The text of `symbol`. Long texts are quoted and shortened.
    pub fn text(&self, symbol: Symbol) -> String {
        show(self.bytes(symbol))
    }

    /// All symbols in order of creation.
    pub fn iter(&self) -> impl Iterator<Item = Symbol> + use<> {
        (0..u32::try_from(self.ends.len()).expect("symbols are numbered in 32 bits")).map(Symbol)
    }
}

/// The longest text in characters that is shown completely.
const TEXT_MAX: usize = 48;

/// The number of characters before and after the first difference of long texts.
const BEFORE_DIFFERENCE: usize = 8;
const AFTER_DIFFERENCE: usize = 24;

/// A key or a value for a message. Long texts are quoted and shortened.
pub fn show(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    if text.chars().count() <= TEXT_MAX {
        return quote(&text);
    }
    // Values that grow by appends differ at their end.
    let head: String = text.chars().take(TEXT_MAX / 2).collect();
    let tail: String = text.chars().skip(text.chars().count() - TEXT_MAX / 2).collect();
    format!("{head:?}..{tail:?} ({} bytes)", bytes.len())
}

/// A text, in quotes unless it is a plain word, or a collection or a string as a reader spells
/// them.
fn quote(text: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "_-.:/".contains(letter);
    let is_enclosed = matches!(
        text.as_bytes(),
        [b'"', .., b'"'] | [b'[', .., b']'] | [b'{' | b'#', .., b'}'] | [b'#', .., b'"']
    );
    match is_enclosed || !text.is_empty() && text.chars().all(is_plain) {
        true => printable(text).into_owned(),
        false => format!("{text:?}"),
    }
}

/// A text, in quotes and with escapes if it has characters that would control a terminal.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    if text.contains(char::is_control) { format!("{text:?}").into() } else { text.into() }
}

/// Quotes two different values for a message. Long ones are reduced to their first difference.
pub fn contrast(left: &[u8], right: &[u8]) -> [String; 2] {
    let texts = [left, right].map(String::from_utf8_lossy);
    if texts.iter().all(|text| text.chars().count() <= TEXT_MAX) {
        return texts.map(|text| quote(&text));
    }
    let pairs = texts[0].chars().zip(texts[1].chars());
    let equal = pairs.take_while(|(left, right)| left == right).count();
    let skipped = equal.saturating_sub(BEFORE_DIFFERENCE);
    texts.map(|text| {
        let length = text.chars().count();
        let shown = BEFORE_DIFFERENCE + AFTER_DIFFERENCE;
        let middle: String = text.chars().skip(skipped).take(shown).collect();
        let before = if skipped > 0 { ".." } else { "" };
        let after = match length.saturating_sub(skipped + shown) {
            0 if length == equal => " (ends here)",
            0 => "",
            _ => "..",
        };
        format!("{before}{middle:?}{after}")
    })
}

fn slice<'a>(bytes: &'a [u8], ends: &[usize], number: u32) -> &'a [u8] {
    let number = number as usize;
    let start = if number == 0 { 0 } else { ends[number - 1] };
    &bytes[start..ends[number]]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_bytes_are_one_symbol() {
        let mut symbols = Symbols::new();
        let words: Vec<String> = (0..1000).map(|n| format!("word {}", n % 700)).collect();
        let numbered: Vec<Symbol> =
            words.iter().map(|word| symbols.intern(word.as_bytes())).collect();
        assert_eq!(symbols.len(), 700);
        for (word, symbol) in words.iter().zip(&numbered) {
            assert_eq!(symbols.bytes(*symbol), word.as_bytes());
            assert_eq!(symbols.find(word.as_bytes()), Some(*symbol));
        }
        assert_eq!(symbols.find(b"another"), None);
        assert_eq!(symbols.iter().count(), 700);
    }

    #[test]
    fn long_texts_show_their_first_difference() {
        assert_eq!(contrast(b"2", b"a b"), ["2", "\"a b\""]);
        let common = "x".repeat(60);
        let texts = [format!("{common}abc"), format!("{common}b{common}")];
        let shown = contrast(texts[0].as_bytes(), texts[1].as_bytes());
        assert_eq!(shown, ["..\"xxxxxxxxabc\"", "..\"xxxxxxxxbxxxxxxxxxxxxxxxxxxxxxxx\".."]);
        let shown = contrast(common.as_bytes(), texts[0].as_bytes());
        assert_eq!(shown, ["..\"xxxxxxxx\" (ends here)", "..\"xxxxxxxxabc\""]);
    }

    #[test]
    fn long_text_shows_both_ends() {
        let mut symbols = Symbols::new();
        let short = symbols.intern(b"k0");
        assert_eq!(symbols.text(short), "k0");
        let empty = symbols.intern(b"");
        assert_eq!(symbols.text(empty), "\"\"");
        let long = symbols.intern(&[b'a'; 100]);
        assert!(symbols.text(long).ends_with("(100 bytes)"));
    }
}
