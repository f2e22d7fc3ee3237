//! Turns the bytes of a user's file into text.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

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
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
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
    read_text_from(File::open(path)?)
}

/// As [`read_text`], for a stream such as standard input.
///
/// # Errors
///
/// As [`read_text`].
pub fn read_text_from(reader: impl Read) -> io::Result<String> {
    Ok(decode(&read_bytes(reader)?)?.into_owned())
}

fn read_bytes(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if reader.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > TEXT_BYTES_MAX {
        let message = format!("the file exceeds the limit of {} MiB", TEXT_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Adds whole `lines` to a text file, with the encoding and the line ends that the file has. Creates
/// the file if it is missing.
///
/// # Errors
///
/// When the file cannot be written, or is not text. It is unchanged then.
pub fn append_text(path: &Path, lines: &str) -> io::Result<()> {
    // Appending keeps the lines that another process adds at the same time.
    let mut file = File::options().read(true).append(true).create(true).open(path)?;
    let bytes = read_bytes(&file)?;
    let old = decode(&bytes)?;
    if lines.is_empty() {
        return Ok(());
    }

    let is_line_open = !old.is_empty() && !old.ends_with(['\n', '\r']);
    let mut new = if is_line_open { format!("\n{lines}") } else { lines.to_owned() };
    if old.contains("\r\n") {
        new = new.replace('\n', "\r\n");
    }
    let encoding = Encoding::for_bom(&bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let encoded = if encoding == UTF_16LE {
        new.encode_utf16().flat_map(u16::to_le_bytes).collect()
    } else if encoding == UTF_16BE {
        new.encode_utf16().flat_map(u16::to_be_bytes).collect()
    } else {
        new.into_bytes()
    };
    file.write_all(&encoded)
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
    fn appended_lines_get_the_encoding_and_the_line_ends_of_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("list");
        let encodings: [fn(&str) -> Vec<u8>; 3] = [
            |text| text.into(),
            |text| utf16(text, u16::to_le_bytes),
            |text| utf16(text, u16::to_be_bytes),
        ];
        for encode in encodings {
            std::fs::write(&path, encode("\u{feff}a\r\nb")).unwrap();
            append_text(&path, "É\nd\n").unwrap();
            assert_eq!(std::fs::read(&path).unwrap(), encode("\u{feff}a\r\nb\r\nÉ\r\nd\r\n"));
        }

        std::fs::write(&path, b"\xc9mile").unwrap();
        append_text(&path, "a\n").unwrap_err();
        assert_eq!(std::fs::read(&path).unwrap(), b"\xc9mile");
    }

    #[test]
    #[cfg(unix)]
    fn an_endless_file_is_refused() {
        let error = read_text("/dev/zero").unwrap_err();
        assert_eq!(error.to_string(), "the file exceeds the limit of 256 MiB");
    }
}
