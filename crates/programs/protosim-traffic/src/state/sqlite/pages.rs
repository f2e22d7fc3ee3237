//! Finds the committed version of each page, as SQLite's recovery would.
//!
//! A rollback journal has the old pages of an unfinished transaction. A write-ahead log (WAL) has
//! new pages, which count up to its last commit. Both take precedence over the main file.

use std::collections::BTreeMap;

use crate::bytes::{Reader, lossy};

const JOURNAL_MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];

// Offsets in the header of the database.
const PAGE_SIZE: usize = 16;
const RESERVED_BYTES: usize = 20;
const TEXT_ENCODING: usize = 59;

pub(super) struct Pages<'a> {
    main: &'a [u8],
    /// The pages that come from the journal or the WAL, by number.
    replaced: BTreeMap<u64, &'a [u8]>,
    size: usize,
    /// The size without the bytes that extensions reserve at the end of each page.
    pub(super) usable_size: usize,
    text_encoding: u8,
}

impl<'a> Pages<'a> {
    pub(super) fn new(main: &'a [u8], journal: &'a [u8], wal: &'a [u8]) -> Option<Self> {
        let size = match u16::from_be_bytes(*main.get(PAGE_SIZE..)?.first_chunk()?) {
            1 => 1 << 16,
            size @ 512.. => usize::from(size),
            _ => return None,
        };
        let usable_size = size - usize::from(*main.get(RESERVED_BYTES)?);
        let mut pages =
            Self { main, replaced: BTreeMap::new(), size, usable_size, text_encoding: 0 };
        // Both logs end at their first incomplete or invalid entry, which is no error.
        pages.roll_back(journal);
        pages.replay(Reader(wal));
        pages.text_encoding = pages.get(1)?[TEXT_ENCODING];
        Some(pages)
    }

    /// Pages are numbered from 1.
    pub(super) fn get(&self, number: u64) -> Option<&'a [u8]> {
        let index = usize::try_from(number.checked_sub(1)?).ok()?;
        let replaced = self.replaced.get(&number).copied();
        replaced.or_else(|| self.main.chunks(self.size).nth(index))?.get(..self.usable_size)
    }

    pub(super) fn text(&self, bytes: &[u8]) -> String {
        let unit = match self.text_encoding {
            2 => u16::from_le_bytes,
            3 => u16::from_be_bytes,
            _ => return lossy(bytes),
        };
        String::from_utf16_lossy(&Vec::from_iter(bytes.as_chunks().0.iter().copied().map(unit)))
    }

    /// A journal has segments, each with a header that fills a sector.
    fn roll_back(&mut self, journal: &'a [u8]) -> Option<()> {
        let mut start = 0;
        loop {
            let mut header = Reader(journal.get(start..)?.strip_prefix(&JOURNAL_MAGIC)?);
            let count = header.big_endian(4)?;
            let nonce = u32::from_be_bytes(header.array()?);
            let _original_size = header.take(4)?;
            let sector = usize::try_from(header.big_endian(4)?).ok()?;

            let mut records = Reader(journal.get(start + sector..)?);
            for _ in 0..count {
                let number = records.big_endian(4)?;
                let page = records.take(self.size)?;
                let samples = page.iter().skip(self.size % 200).step_by(200);
                let checksum = samples.fold(nonce, |sum, byte| sum.wrapping_add((*byte).into()));
                if records.array()? != checksum.to_be_bytes() {
                    return None;
                }
                self.replaced.entry(number).or_insert(page);
            }
            start = (journal.len() - records.0.len()).checked_next_multiple_of(sector)?;
        }
    }

    /// The salt tells current frames from those of before the last checkpoint. Frames are not
    /// verified by their checksums, which only a power loss can break.
    fn replay(&mut self, mut wal: Reader<'a>) -> Option<()> {
        let salt = &wal.take(32)?[16..24];
        let mut uncommitted = Vec::new();
        loop {
            let number = wal.big_endian(4)?;
            let is_commit = wal.big_endian(4)? != 0;
            if wal.take(8)? != salt {
                return None;
            }
            let _checksum = wal.take(8)?;
            uncommitted.push((number, wal.take(self.size)?));
            if is_commit {
                self.replaced.extend(uncommitted.drain(..));
            }
        }
    }
}
