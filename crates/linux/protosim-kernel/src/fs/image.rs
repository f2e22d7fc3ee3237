//! The bytes of a file, as sparse pages that clones share.
//!
//! Each file has one [`Image`] for its cache and one for the disk. Pages are copied on write, so
//! these two, and all snapshots of a machine, cost only their differences. The type is unrelated to
//! container images.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::abi::*;

/// The unit that a disk writes atomically.
pub(super) const SECTOR: u64 = 512;

const ZEROS: &[u8] = &[0; PAGE as usize];

/// The contents of a regular file. Holes take no memory.
#[derive(Clone, Debug, Default)]
pub struct Image {
    pub(super) size: u64,
    /// The pages by their numbers. Missing pages read as zeros, as do the bytes beyond `size`.
    pub(super) pages: BTreeMap<u64, Arc<[u8; PAGE as usize]>>,
}

/// The numbers of the pages that a range of bytes touches.
pub(super) fn pages(range: &Range<u64>) -> Range<u64> {
    if range.is_empty() { 0..0 } else { range.start / PAGE..range.end.div_ceil(PAGE) }
}

/// Splits a range at the multiples of `unit`.
pub(super) fn pieces(range: Range<u64>, unit: u64) -> impl Iterator<Item = Range<u64>> {
    let units = if range.is_empty() { 0..0 } else { range.start / unit..range.end.div_ceil(unit) };
    units.map(move |index| range.start.max(index * unit)..range.end.min((index + 1) * unit))
}

/// The indices of `range` in a slice that begins at the offset `start`.
pub(super) const fn within(range: &Range<u64>, start: u64) -> Range<usize> {
    (range.start - start) as usize..(range.end - start) as usize
}

/// A hole equals a page of zeros.
impl PartialEq for Image {
    fn eq(&self, other: &Self) -> bool {
        let is_equal = |number: &u64| {
            let own = self.page(*number);
            std::ptr::eq(own, other.page(*number)) || own == other.page(*number)
        };
        self.size == other.size && self.pages.keys().chain(other.pages.keys()).all(is_equal)
    }
}

impl Eq for Image {}

impl From<&[u8]> for Image {
    fn from(bytes: &[u8]) -> Self {
        let mut image = Self { size: bytes.len() as u64, pages: BTreeMap::new() };
        image.write(0, bytes);
        image
    }
}

impl Image {
    pub(super) fn page(&self, number: u64) -> &[u8] {
        self.pages.get(&number).map_or(ZEROS, |page| &page[..])
    }

    pub(super) fn nonzero_pages(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let all = self.pages.iter().map(|(number, page)| (*number, &page[..]));
        all.filter(|(_, page)| *page != ZEROS)
    }

    /// The number of bytes that are not zero.
    #[must_use]
    pub fn nonzero_bytes(&self) -> u64 {
        self.parts().map(|(_, part)| part.iter().filter(|byte| **byte != 0).count() as u64).sum()
    }

    /// The size in bytes, holes included.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// All bytes, with zeros for the holes.
    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        self.read(0..self.size)
    }

    /// The parts that are not holes, each with its offset.
    pub fn parts(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.pages.range(pages(&(0..self.size))).map(|(number, page)| {
            let start = number * PAGE;
            (start, &page[within(&self.clip(start, PAGE), start)])
        })
    }

    /// The part of `length` bytes from `offset` on that lies in the file.
    pub(super) fn clip(&self, offset: u64, length: u64) -> Range<u64> {
        offset.min(self.size)..offset.saturating_add(length).min(self.size)
    }

    pub(super) fn read(&self, range: Range<u64>) -> Vec<u8> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        for (number, page) in self.pages.range(pages(&range)) {
            let piece = range.start.max(number * PAGE)..range.end.min((number + 1) * PAGE);
            bytes[within(&piece, range.start)]
                .copy_from_slice(&page[within(&piece, number * PAGE)]);
        }
        bytes
    }

    /// Stores bytes, without changing the size.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        for piece in pieces(offset..offset + bytes.len() as u64, PAGE) {
            let number = piece.start / PAGE;
            let page = self.pages.entry(number).or_insert_with(|| Arc::new([0; _]));
            Arc::make_mut(page)[within(&piece, number * PAGE)]
                .copy_from_slice(&bytes[within(&piece, offset)]);
        }
    }

    /// The parts of a range that are not holes, page by page.
    pub(super) fn present(&self, range: &Range<u64>) -> Vec<Range<u64>> {
        let part = |number: u64| range.start.max(number * PAGE)..range.end.min((number + 1) * PAGE);
        self.pages.range(pages(range)).map(|(number, _)| part(*number)).collect()
    }

    /// Zeroes a range. Whole pages become holes.
    pub(super) fn zero(&mut self, range: &Range<u64>) {
        for piece in self.present(range) {
            let length = piece.end - piece.start;
            if length == PAGE {
                self.pages.remove(&(piece.start / PAGE));
            } else {
                self.write(piece.start, &vec![0; length as usize]);
            }
        }
    }

    /// Makes a page equal to that of another image.
    pub(super) fn share(&mut self, other: &Self, number: u64) {
        match other.pages.get(&number) {
            Some(page) => self.pages.insert(number, Arc::clone(page)),
            None => self.pages.remove(&number),
        };
    }
}
