//! Turns the bytes of a user's file into text.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The largest file that [`read_text`] accepts.
pub const TEXT_BYTES_MAX: u64 = 256 << 20;

/// The bytes of a file are not text. The message omits the file's name, which the caller adds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line} is not {encoding} text. Save the file as UTF-8, or as UTF-16 with a byte order mark"
)]
pub struct NotText {
    /// The first line that is not text, counted from 1.
    pub line: usize,
    /// The encoding that the byte order mark names, or else UTF-8.
    pub encoding: &'static str,
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or the encoding that a byte order mark names. The mark is removed.
///
/// # Errors
///
/// When the bytes are invalid in that encoding, or contain the character NUL. No text has that
/// character, but UTF-32 and UTF-16 without a mark are full of it.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    let offset =
        if is_malformed { text.find(['\0', char::REPLACEMENT_CHARACTER]) } else { text.find('\0') };
    match offset {
        Some(offset) => {
            let line = text[..offset].matches('\n').count() + 1;
            Err(NotText { line, encoding: encoding.name() })
        }
        None => Ok(text),
    }
}

/// Reads a file or a pipe, and decodes it with [`decode`].
///
/// # Errors
///
/// When the file cannot be read, is not text, or has more than [`TEXT_BYTES_MAX`] bytes.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let mut bytes = Vec::new();
    let length = File::open(path)?.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if length as u64 > TEXT_BYTES_MAX {
        let message = format!("the file exceeds the limit of {} MiB", TEXT_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(decode(&bytes)?.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "mode=strict\r\nname=Émile 🦀\n";

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_is_removed() {
        let marked = format!("\u{feff}{TEXT}");
        assert_eq!(decode(TEXT.as_bytes()).unwrap(), TEXT);
        assert_eq!(decode(marked.as_bytes()).unwrap(), TEXT);
        assert_eq!(decode(&utf16(&marked, u16::to_le_bytes)).unwrap(), TEXT);
        assert_eq!(decode(&utf16(&marked, u16::to_be_bytes)).unwrap(), TEXT);
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        let latin1 = b"mode=strict\nname=\xc9mile\n";
        assert_eq!(decode(latin1), Err(NotText { line: 2, encoding: "UTF-8" }));

        let unmarked = utf16("mode=strict", u16::to_le_bytes);
        assert_eq!(decode(&unmarked), Err(NotText { line: 1, encoding: "UTF-8" }));

        let truncated = b"\xff\xfea\0\n\0b";
        assert_eq!(decode(truncated), Err(NotText { line: 2, encoding: "UTF-16LE" }));
    }

    #[test]
    fn a_replacement_character_that_the_user_wrote_is_text() {
        assert_eq!(decode("a\u{fffd}".as_bytes()).unwrap(), "a\u{fffd}");
    }

    #[test]
    #[cfg(unix)]
    fn an_endless_file_is_refused() {
        let error = read_text("/dev/zero").unwrap_err();
        assert_eq!(error.to_string(), "the file exceeds the limit of 256 MiB");
    }
}
