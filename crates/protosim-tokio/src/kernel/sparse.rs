//! The bytes of a file. Parts that were never written take no memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

const PAGE_SIZE: usize = 4096;

/// Copies share their pages until one of them changes.
#[derive(Clone, Debug, Default)]
pub(super) struct Sparse {
    size: usize,
    /// The pages that were written, by their number. All bytes after `size` are zero.
    pages: BTreeMap<usize, Rc<[u8; PAGE_SIZE]>>,
    /// The pages that have space on the disk even if they were not written.
    reserved: Vec<Range<usize>>,
}

/// The numbers of the pages with these bytes.
const fn pages_of(bytes: Range<usize>) -> Range<usize> {
    bytes.start / PAGE_SIZE..bytes.end.div_ceil(PAGE_SIZE)
}

/// The pages of a range: their numbers, the place in the page, and the place in the range.
fn parts(offset: usize, size: usize) -> impl Iterator<Item = (usize, usize, usize, usize)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let (page, start) = ((offset + done) / PAGE_SIZE, (offset + done) % PAGE_SIZE);
        let count = (size - done).min(PAGE_SIZE - start);
        let part = (count > 0).then_some((page, start, done, count));
        done += count;
        part
    })
}

impl Sparse {
    pub(super) const fn size(&self) -> usize {
        self.size
    }

    /// Reads at most as much as the file has. Returns the number of bytes.
    pub(super) fn read(&self, offset: usize, out: &mut [u8]) -> usize {
        let size = out.len().min(self.size.saturating_sub(offset));
        for (page, start, done, count) in parts(offset, size) {
            let out = &mut out[done..done + count];
            match self.pages.get(&page) {
                Some(page) => out.copy_from_slice(&page[start..start + count]),
                None => out.fill(0),
            }
        }
        size
    }

    pub(super) fn write(&mut self, offset: usize, data: &[u8]) {
        self.size = self.size.max(offset + data.len());
        for (page, start, done, count) in parts(offset, data.len()) {
            let page = self.pages.entry(page).or_insert_with(|| Rc::new([0; PAGE_SIZE]));
            Rc::make_mut(page)[start..start + count].copy_from_slice(&data[done..done + count]);
        }
    }

    /// Whether these bytes have space on the disk.
    pub(super) fn has_space(&self, bytes: Range<usize>) -> bool {
        let is_reserved = |page| self.reserved.iter().any(|pages| pages.contains(&page));
        pages_of(bytes).all(|page| is_reserved(page) || self.pages.contains_key(&page))
    }

    pub(super) fn reserve(&mut self, bytes: Range<usize>) {
        let new = pages_of(bytes);
        self.reserved.retain(|old| old.start < new.start || old.end > new.end);
        self.reserved.push(new);
    }

    pub(super) fn resize(&mut self, size: usize) {
        if size < self.size {
            for pages in &mut self.reserved {
                pages.end = pages.end.min(size.div_ceil(PAGE_SIZE));
            }
            self.pages.split_off(&size.div_ceil(PAGE_SIZE));
            if let Some(last) = self.pages.get_mut(&(size / PAGE_SIZE)) {
                Rc::make_mut(last)[size % PAGE_SIZE..].fill(0);
            }
        }
        self.size = size;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparse_bytes_are_those_of_a_vector() {
        let (mut sparse, mut bytes) = (Sparse::default(), Vec::new());
        let places = [(5, 10_000), (9_000, 3), (20_000, 4_096), (4_095, 2), (40_000, 0)];
        for ((offset, size), byte) in places.into_iter().zip(1..) {
            sparse.write(offset, &vec![byte; size]);
            bytes.resize(bytes.len().max(offset + size), 0);
            bytes[offset..offset + size].fill(byte);
            for size in [bytes.len() + 1, bytes.len() - 100, 8_192.max(bytes.len() - 5_000)] {
                sparse.resize(size);
                bytes.resize(size, 0);
                let mut read = vec![9; size + 7];
                assert_eq!(sparse.read(0, &mut read), size);
                assert!(read[..size] == bytes && read[size..] == [9; 7]);
            }
        }
        assert_eq!(sparse.read(usize::MAX, &mut [0]), 0);
    }
}
