//! Removes what programs write to control a terminal, such as the colors of their logs.

const ESCAPE: char = '\x1b';
const BELL: char = '\x07';

/// The string without its escape sequences, as ECMA-48 defines them.
#[must_use]
pub fn without_escapes(text: &str) -> String {
    let mut pieces = text.split(ESCAPE);
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    plain.extend(pieces.map(after_sequence));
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

/// Skips the rest of a sequence in the text that follows an escape character. Reports cut long
/// lines, so the sequence may be incomplete. It never extends beyond its line.
fn after_sequence(text: &str) -> &str {
    // A window title or the target of a link ends with a bell, or with another sequence.
    if text.starts_with(']') {
        let end = text.find([BELL, '\n']).unwrap_or(text.len());
        return text[end..].trim_start_matches(BELL);
    }
    let rest = match text.strip_prefix('[') {
        Some(parameters) => parameters.trim_start_matches(|letter| matches!(letter, ' '..='?')),
        None => text.trim_start_matches(|letter| matches!(letter, ' '..='/')),
    };
    rest.strip_prefix(|letter| matches!(letter, '0'..='~')).unwrap_or(rest)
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
