//! Removes what programs write to control a terminal, such as the colors of their logs.

use anstream::adapter::strip_str;

/// The string without its escape sequences and ASCII control characters, apart from white space.
#[must_use]
pub fn without_escapes(text: &str) -> String {
    // Reports cut long lines with an ellipsis, perhaps inside a sequence. Such a sequence must not
    // swallow the text after the cut, or the next line.
    const ENDS: [char; 2] = ['…', '\n'];
    let mut plain = String::with_capacity(text.len());
    let mut ends = text.matches(ENDS);
    for piece in text.split(ENDS) {
        plain.extend(strip_str(piece));
        plain.extend(ends.next());
    }
    plain
}

/// The string without escape sequences, and without the characters that XML forbids or that a page
/// shows as boxes. Line feeds and tabs remain.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut text = without_escapes(text);
    text.retain(|letter| match letter {
        '\n' | '\t' => true,
        '\u{fffe}' | '\u{ffff}' => false,
        _ => !letter.is_control(),
    });
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_vanish_and_their_text_remains() {
        for (text, expected) in [
            ("\x1b[1;31mERROR\x1b[0m: a[31m", "ERROR: a[31m"),
            ("\x1b[?25l\x1b[2Kdone\x1b(B\x1b[m", "done"),
            ("\x1b]8;;file:a\x1b\\link\x1b]8;;\x1b\\ \x1b]0;title\x07é", "link é"),
            ("a\x1b[3…b\x1b]0;cut\nc\x1b", "a…b\nc"),
            ("a\0\x08\u{9b}\u{ffff}\tb\r\n", "a\tb\n"),
        ] {
            assert_eq!(printable(text), expected, "{text:?}");
        }
    }
}
