//! Opens files, compressed or not.

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

/// The content of all files, one after the other.
///
/// # Errors
///
/// The first file that cannot be opened, and the reason.
pub(super) fn open(files: &[PathBuf]) -> Result<Box<dyn Read>, (String, io::Error)> {
    let mut all: Box<dyn Read> = Box::new(io::empty());
    for file in files {
        let opened = open_one(file).map_err(|error| (file.display().to_string(), error))?;
        // The last line of a file may have no end.
        all = Box::new(all.chain(opened).chain(&b"\n"[..]));
    }
    Ok(all)
}

fn open_one(path: &Path) -> io::Result<Box<dyn Read>> {
    if path.as_os_str() == "-" {
        return decompress(io::stdin().lock());
    }
    if path.is_dir() {
        let words = "it is a folder. Name a file in it, such as history.edn";
        return Err(io::Error::new(io::ErrorKind::IsADirectory, words));
    }
    decompress(BufReader::with_capacity(1 << 16, File::open(path)?))
}

/// Decompresses gzip and Zstandard. The first bytes show which one it is.
fn decompress(mut reader: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let mut head = Vec::new();
    reader.by_ref().take(4).read_to_end(&mut head)?;
    let is_gzip = head.starts_with(&[0x1f, 0x8b]);
    let is_zstd = head == [0x28, 0xb5, 0x2f, 0xfd];
    let all = Cursor::new(head).chain(reader);
    if is_gzip {
        return Ok(Box::new(flate2::read::MultiGzDecoder::new(all)));
    }
    if is_zstd {
        let decoder = ruzstd::decoding::StreamingDecoder::new(all);
        return Ok(Box::new(decoder.map_err(io::Error::other)?));
    }
    Ok(Box::new(all))
}
