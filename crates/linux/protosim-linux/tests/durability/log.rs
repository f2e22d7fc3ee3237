//! The program under test: a durable list of entries, kept as a snapshot and a log.
//!
//! At its start it prints each entry after a `=`, and then `ok`. Each line of its input is a new
//! entry, or `compact`, and gets an `ok` when that is durable. It ends at the first error.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use xxhash_rust::xxh3::xxh3_64;

/// Each is a line that is missing, or in the wrong place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    NoSyncOfDirectory,
    RetryAfterFailedSync,
    TrustInLength,
    ReplyFromUnsyncedData,
    RenameBeforeSync,
    NoChecksum,
}

pub(crate) const MISTAKES: [Mistake; 6] = [
    Mistake::NoSyncOfDirectory,
    Mistake::RetryAfterFailedSync,
    Mistake::TrustInLength,
    Mistake::ReplyFromUnsyncedData,
    Mistake::RenameBeforeSync,
    Mistake::NoChecksum,
];

/// A checksum of the rest, the index of the entry, its length, and its bytes.
fn record(index: usize, entry: &[u8]) -> Vec<u8> {
    let rest = [&index.to_le_bytes(), &entry.len().to_le_bytes(), entry].concat();
    [&xxh3_64(&rest).to_le_bytes(), &rest[..]].concat()
}

struct Store {
    mistake: Option<Mistake>,
    entries: Vec<Vec<u8>>,
    log: File,
}

impl Store {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn open(mistake: Option<Mistake>) -> io::Result<Self> {
        let open = |name| OpenOptions::new().read(true).append(true).create(true).open(name);
        let (mut store, mut snapshot) =
            (Self { mistake, entries: Vec::new(), log: open("log")? }, open("snapshot")?);
        File::open(".")?.sync_all()?;
        // The last process may have been killed before its sync, or its sync may have failed. In
        // both cases the cache has bytes that the disk lacks.
        if !store.makes(Mistake::ReplyFromUnsyncedData) {
            store.log.sync_data()?;
        }
        posix_fadvise(&store.log, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
        let (mut old, mut new) = (Vec::new(), Vec::new());
        snapshot.read_to_end(&mut old)?;
        store.log.read_to_end(&mut new)?;
        store.replay(&old);
        let valid = store.replay(&new);
        if valid < new.len() && !store.makes(Mistake::TrustInLength) {
            store.log.set_len(valid as u64)?;
            store.log.sync_data()?;
        }
        Ok(store)
    }

    /// Returns the number of bytes before the first invalid record.
    fn replay(&mut self, bytes: &[u8]) -> usize {
        let mut rest = bytes;
        while let ([checksum, index, length, ..], _) = rest.as_chunks::<8>() {
            let [index, length] = [*index, *length].map(usize::from_le_bytes);
            let Some(entry) = rest[24..].get(..length).filter(|entry| !entry.is_empty()) else {
                break;
            };
            let is_intact =
                self.makes(Mistake::NoChecksum) || record(index, entry).starts_with(checksum);
            if !is_intact || index > self.entries.len() {
                break;
            }
            if index == self.entries.len() {
                self.entries.push(entry.to_vec());
            }
            rest = &rest[24 + length..];
        }
        bytes.len() - rest.len()
    }

    fn append(&mut self, entry: Vec<u8>) -> io::Result<()> {
        self.log.write_all(&record(self.entries.len(), &entry))?;
        match self.log.sync_data() {
            Err(_) if self.makes(Mistake::RetryAfterFailedSync) => self.log.sync_data()?,
            result => result?,
        }
        self.entries.push(entry);
        Ok(())
    }

    fn compact(&mut self) -> io::Result<()> {
        let records = self.entries.iter().enumerate().map(|(index, entry)| record(index, entry));
        let mut snapshot = File::create("snapshot.new")?;
        snapshot.write_all(&records.collect::<Vec<_>>().concat())?;
        if self.makes(Mistake::RenameBeforeSync) {
            fs::rename("snapshot.new", "snapshot")?;
            snapshot.sync_all()?;
        } else {
            snapshot.sync_all()?;
            fs::rename("snapshot.new", "snapshot")?;
        }
        if !self.makes(Mistake::NoSyncOfDirectory) {
            File::open(".")?.sync_all()?;
        }
        self.log.set_len(0)?;
        self.log.sync_data()
    }
}

pub(crate) fn serve(mistake: Option<Mistake>) -> io::Result<()> {
    let (mut store, mut output) = (Store::open(mistake)?, io::stdout());
    let lines = store.entries.iter().map(|entry| format!("={}\n", entry.escape_ascii()));
    output.write_all((lines.collect::<String>() + "ok\n").as_bytes())?;
    for line in io::stdin().lines() {
        match line? {
            line if line == "compact" => store.compact()?,
            line => store.append(line.into_bytes())?,
        }
        output.write_all(b"ok\n")?;
    }
    Ok(())
}
