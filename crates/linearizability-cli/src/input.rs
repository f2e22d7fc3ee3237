//! Reads files, compressed or not.

use linearizability::read::{ReadErrorKind, Stop};
use protosim_decompress::decompress;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// The bytes that are read between two looks at the budget.
const CHUNK: u64 = 1 << 20;

/// The time between two looks at the budget while a pipe is silent.
const PATIENCE: Duration = Duration::from_millis(20);

/// The content of a file, or of stdin for `-`, if it has at most `limit` bytes.
pub(super) fn read(path: &Path, limit: usize, stop: Stop<'_>) -> Result<Vec<u8>, ReadErrorKind> {
    if path.is_dir() {
        let words = "it is a directory. Name a file in it, such as history.edn";
        return Err(io::Error::new(io::ErrorKind::IsADirectory, words).into());
    }
    let is_stdin = path.as_os_str() == "-";
    if !is_stdin && path.is_file() {
        return read_all(File::open(path)?, limit, stop);
    }
    // A pipe may block for ever, so another thread waits for it.
    let (path, (sender, receiver)) = (path.to_owned(), mpsc::channel());
    std::thread::Builder::new().spawn(move || {
        let open = || read_all(File::open(path)?, limit, &|| false);
        sender.send(if is_stdin { read_all(io::stdin(), limit, &|| false) } else { open() }).ok();
    })?;
    loop {
        match receiver.recv_timeout(PATIENCE) {
            Ok(read) => return read,
            Err(RecvTimeoutError::Timeout) if !stop() => {}
            Err(_) => return Err(ReadErrorKind::Stopped),
        }
    }
}

fn read_all(
    file: impl Read + 'static,
    limit: usize,
    stop: Stop<'_>,
) -> Result<Vec<u8>, ReadErrorKind> {
    let (mut reader, mut text) = (decompress(BufReader::with_capacity(1 << 16, file))?, Vec::new());
    while reader.by_ref().take(CHUNK).read_to_end(&mut text)? > 0 {
        if text.len() > limit {
            return Err(ReadErrorKind::TooLarge { limit });
        }
        if stop() {
            return Err(ReadErrorKind::Stopped);
        }
    }
    Ok(text)
}
