//! The content of zones in sectors.

/// The size of a sector, which a crash never tears.
pub const SECTOR_SIZE: usize = 4096;

/// The maximum number of sectors of a zone: 4 GiB. A greater address is a bug.
const ZONE_SECTORS_MAX: usize = 1 << 20;

/// Splits a buffer for `offset` into the parts of each sector.
pub(super) fn sectors(
    offset: u64,
    length: usize,
) -> impl Iterator<Item = std::ops::Range<usize>> + Clone {
    let first = SECTOR_SIZE - in_sector(offset);
    let mut start = 0;
    std::iter::from_fn(move || {
        let end = if start == 0 { first } else { start + SECTOR_SIZE }.min(length);
        let part = start..end;
        start = end;
        (!part.is_empty()).then_some(part)
    })
}

/// The number of sectors that a buffer for `offset` covers.
pub(super) const fn sector_count(offset: u64, length: usize) -> u64 {
    if length == 0 { 0 } else { (in_sector(offset) + length).div_ceil(SECTOR_SIZE) as u64 }
}

#[expect(clippy::cast_possible_truncation, reason = "a remainder of the sector size is small")]
pub(super) const fn in_sector(offset: u64) -> usize {
    (offset % SECTOR_SIZE as u64) as usize
}

pub(super) fn sector_number(offset: u64) -> usize {
    usize::try_from(offset / SECTOR_SIZE as u64).expect("a zone's sectors can be counted")
}

/// The address of the first byte of a sector.
pub(super) const fn sector_offset(sector: usize) -> u64 {
    (sector * SECTOR_SIZE) as u64
}

/// A pool of pages for all disks, reused in later runs.
#[derive(Clone, Debug, Default)]
pub(super) struct Pool {
    pages: Vec<Page>,
    free: Vec<u32>,
}

/// The beginning of a page, which zeros follow. Most records are much shorter than a sector, so
/// this saves memory and copying.
#[derive(Clone, Debug, Default)]
struct Page(Vec<u8>);

impl Page {
    /// The bytes from `start` on, up to the last written one.
    fn written(&self, start: usize, size: usize) -> &[u8] {
        let end = (start + size).min(self.0.len());
        self.0.get(start..end).unwrap_or_default()
    }

    fn write(&mut self, start: usize, bytes: &[u8]) {
        let end = start + bytes.len();
        assert!(end <= SECTOR_SIZE);
        if end < self.0.len() {
            self.0[start..end].copy_from_slice(bytes);
        } else {
            self.0.resize(start, 0);
            self.0.extend_from_slice(without_padding(bytes));
        }
    }
}

/// `bytes` without most of the zeros at their end.
fn without_padding(mut bytes: &[u8]) -> &[u8] {
    const ZEROS: [u8; 256] = [0; 256];
    while let Some(rest) = bytes.strip_suffix(&ZEROS) {
        bytes = rest;
    }
    bytes
}

/// The memory of pages that the next run keeps, in bytes.
const POOL_KEPT: usize = 32 << 20;

impl Pool {
    /// Frees memory that most runs don't need. No page may be in use.
    pub(super) fn trim(&mut self) {
        assert_eq!(self.free.len(), self.pages.len());
        let mut kept = 0;
        for page in &mut self.pages {
            kept += page.0.capacity();
            if kept > POOL_KEPT {
                page.0 = Vec::new();
            }
        }
    }

    fn page(&mut self) -> u32 {
        if let Some(page) = self.free.pop() {
            self.pages[page as usize].0.clear();
            page
        } else {
            self.pages.push(Page::default());
            u32::try_from(self.pages.len() - 1).expect("simulated disks are small")
        }
    }
}

/// A reusable buffer for reads. It is zero outside the bytes read, and only used parts are cleared.
#[derive(Debug, Default)]
pub(crate) struct ReadBuffer {
    bytes: Vec<u8>,
    size: usize,
    /// All bytes from here on are zero.
    dirty: usize,
}

impl ReadBuffer {
    /// Prepares `size` zero bytes.
    pub(super) fn begin(&mut self, size: usize) {
        self.bytes[..self.dirty].fill(0);
        self.dirty = 0;
        self.size = size;
        if self.bytes.len() < size {
            self.bytes.resize(size, 0);
        }
    }

    /// The bytes read.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.size]
    }

    /// All bytes, for changes anywhere.
    pub(super) fn bytes_mut(&mut self) -> &mut [u8] {
        self.dirty = self.size;
        &mut self.bytes[..self.size]
    }
}

/// The pages of a zone, without those that were never written.
#[derive(Clone, Debug, Default)]
pub(super) struct Pages {
    pages: Vec<Option<std::num::NonZeroU32>>,
}

impl Pages {
    pub(super) fn read(&self, pool: &Pool, offset: u64, bytes: &mut [u8]) {
        for part in sectors(offset, bytes.len()) {
            let written = self.written(pool, offset + part.start as u64, part.len());
            let (target, rest) = bytes[part].split_at_mut(written.len());
            target.copy_from_slice(written);
            rest.fill(0);
        }
    }

    /// As [`Self::read`] into an empty buffer. It copies only written bytes.
    pub(super) fn read_into(&self, pool: &Pool, offset: u64, buffer: &mut ReadBuffer) {
        for part in sectors(offset, buffer.size) {
            let written = self.written(pool, offset + part.start as u64, part.len());
            if !written.is_empty() {
                let end = part.start + written.len();
                buffer.bytes[part.start..end].copy_from_slice(written);
                buffer.dirty = end;
            }
        }
    }

    /// The written bytes of a part of one sector. Zeros follow.
    fn written<'a>(&self, pool: &'a Pool, at: u64, size: usize) -> &'a [u8] {
        let page = self.pages.get(sector_number(at)).copied().flatten();
        page.map_or(&[], |page| pool.pages[page.get() as usize - 1].written(in_sector(at), size))
    }

    pub(super) fn write(&mut self, pool: &mut Pool, offset: u64, bytes: &[u8]) {
        for part in sectors(offset, bytes.len()) {
            let at = offset + part.start as u64;
            let source = &bytes[part];
            let sector = sector_number(at);
            assert!(sector < ZONE_SECTORS_MAX);
            if sector >= self.pages.len() {
                self.pages.resize(sector + 1, None);
            }
            let page = *self.pages[sector].get_or_insert_with(|| {
                std::num::NonZeroU32::new(pool.page() + 1).expect("a number plus one is not zero")
            });
            pool.pages[page.get() as usize - 1].write(in_sector(at), source);
        }
    }

    /// The number of the last written sector, plus one.
    pub(super) const fn end(&self) -> usize {
        self.pages.len()
    }

    /// Whether the sector was ever written.
    pub(super) fn is_written(&self, sector: usize) -> bool {
        self.pages.get(sector).copied().flatten().is_some()
    }

    pub(super) fn give_back(&mut self, pool: &mut Pool) {
        pool.free.extend(self.pages.drain(..).flatten().map(|page| page.get() - 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_page_is_clean() {
        let (mut pool, mut pages) = (Pool::default(), Pages::default());
        pages.write(&mut pool, 0, &[7; SECTOR_SIZE]);
        pages.give_back(&mut pool);
        pages.write(&mut pool, 100, &[1, 2]);
        let mut expected = [0; 2 * SECTOR_SIZE];
        expected[100..102].copy_from_slice(&[1, 2]);
        let mut read = [9; 2 * SECTOR_SIZE];
        pages.read(&pool, 0, &mut read);
        assert_eq!(read, expected);
        // A write beyond the end of a page leaves zeros in between.
        pages.write(&mut pool, 4_000, &[3]);
        expected[4_000] = 3;
        pages.read(&pool, 0, &mut read);
        assert_eq!(read, expected);
        assert_eq!(pool.pages.len(), 1);
    }

    #[test]
    fn reused_read_buffer_is_clean() {
        let (mut pool, mut pages) = (Pool::default(), Pages::default());
        pages.write(&mut pool, 5_000, &[7; 10]);
        let mut buffer = ReadBuffer::default();
        for (offset, size) in [(4_096, 4_096), (0, 8_192), (5_005, 3), (0, 100), (904, 8_192)] {
            let mut plain = vec![9; size];
            pages.read(&pool, offset, &mut plain);
            buffer.begin(size);
            pages.read_into(&pool, offset, &mut buffer);
            assert_eq!(buffer.bytes(), plain);
            if size == 100 {
                buffer.bytes_mut().fill(9);
            }
        }
    }

    #[test]
    fn buffers_are_split_at_sector_boundaries() {
        let parts = |offset, length| sectors(offset, length).collect::<Vec<_>>();
        assert_eq!(parts(0, 8192), [0..4096, 4096..8192]);
        assert_eq!(parts(4095, 2), [0..1, 1..2]);
        assert_eq!(parts(8191, 4098), [0..1, 1..4097, 4097..4098]);
        assert!(parts(5, 0).is_empty());
    }
}
