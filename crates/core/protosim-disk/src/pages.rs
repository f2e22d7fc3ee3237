//! Sparse storage for the healthy content of one zone, and arithmetic on sectors. A *page* holds
//! the bytes of one sector.
//!
//! *Healthy* means what was written: the disk keeps corruption elsewhere, and lays it over these
//! bytes after a read. Offsets and sizes are in bytes.

/// The size of a sector, which a crash never tears.
pub const SECTOR_SIZE: usize = 4096;

/// The maximum number of sectors of a zone: 4 GiB. A greater address is a bug.
const ZONE_SECTORS_MAX: usize = 1 << 20;

/// Splits a buffer for `offset` into the parts of each sector.
pub(crate) fn sectors(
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
pub(crate) const fn sector_count(offset: u64, length: usize) -> u64 {
    if length == 0 { 0 } else { (in_sector(offset) + length).div_ceil(SECTOR_SIZE) as u64 }
}

/// The distance of a byte from the start of its sector.
#[expect(clippy::cast_possible_truncation, reason = "a remainder of the sector size is small")]
pub(crate) const fn in_sector(offset: u64) -> usize {
    (offset % SECTOR_SIZE as u64) as usize
}

pub(crate) fn sector_number(offset: u64) -> usize {
    usize::try_from(offset / SECTOR_SIZE as u64).expect("a zone's sectors can be counted")
}

/// The address of the first byte of a sector.
pub(crate) const fn sector_offset(sector: usize) -> u64 {
    (sector * SECTOR_SIZE) as u64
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

/// A reusable buffer for reads. It is zero outside the bytes read, and only used parts are cleared.
#[derive(Debug, Default)]
pub struct ReadBuffer {
    bytes: Vec<u8>,
    size: usize,
    /// All bytes from here on are zero.
    dirty: usize,
}

impl ReadBuffer {
    /// Prepares `size` zero bytes.
    pub(crate) fn begin(&mut self, size: usize) {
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
    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        self.dirty = self.size;
        &mut self.bytes[..self.size]
    }
}

/// The pages of a zone, without those that were never written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pages {
    pages: Vec<Option<Page>>,
}

impl Pages {
    pub(crate) fn read(&self, offset: u64, bytes: &mut [u8]) {
        for part in sectors(offset, bytes.len()) {
            let written = self.written(offset + part.start as u64, part.len());
            let (target, rest) = bytes[part].split_at_mut(written.len());
            target.copy_from_slice(written);
            rest.fill(0);
        }
    }

    /// As [`Self::read`] into an empty buffer. It copies only written bytes.
    pub(crate) fn read_into(&self, offset: u64, buffer: &mut ReadBuffer) {
        for part in sectors(offset, buffer.size) {
            let written = self.written(offset + part.start as u64, part.len());
            if !written.is_empty() {
                let end = part.start + written.len();
                buffer.bytes[part.start..end].copy_from_slice(written);
                buffer.dirty = end;
            }
        }
    }

    /// The written bytes of a part of one sector. Zeros follow.
    fn written(&self, at: u64, size: usize) -> &[u8] {
        let page = self.pages.get(sector_number(at)).and_then(Option::as_ref);
        page.map_or(&[], |page| page.written(in_sector(at), size))
    }

    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8]) {
        for part in sectors(offset, bytes.len()) {
            let at = offset + part.start as u64;
            let sector = sector_number(at);
            assert!(sector < ZONE_SECTORS_MAX);
            if sector >= self.pages.len() {
                self.pages.resize(sector + 1, None);
            }
            self.pages[sector].get_or_insert_default().write(in_sector(at), &bytes[part]);
        }
    }

    /// The number of the last written sector, plus one.
    pub(crate) const fn end(&self) -> usize {
        self.pages.len()
    }

    /// Whether the sector was ever written.
    pub(crate) fn is_written(&self, sector: usize) -> bool {
        self.pages.get(sector).is_some_and(Option::is_some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_were_never_written_are_zero() {
        let mut pages = Pages::default();
        pages.write(100, &[1, 2]);
        let mut expected = [0; 2 * SECTOR_SIZE];
        expected[100..102].copy_from_slice(&[1, 2]);
        let mut read = [9; 2 * SECTOR_SIZE];
        pages.read(0, &mut read);
        assert_eq!(read, expected);
        // A write beyond the end of a page leaves zeros in between.
        pages.write(4_000, &[3]);
        expected[4_000] = 3;
        pages.read(0, &mut read);
        assert_eq!(read, expected);
        assert_eq!(pages.end(), 1);
    }

    #[test]
    fn reused_read_buffer_is_clean() {
        let mut pages = Pages::default();
        pages.write(5_000, &[7; 10]);
        let mut buffer = ReadBuffer::default();
        for (offset, size) in [(4_096, 4_096), (0, 8_192), (5_005, 3), (0, 100), (904, 8_192)] {
            let mut plain = vec![9; size];
            pages.read(offset, &mut plain);
            buffer.begin(size);
            pages.read_into(offset, &mut buffer);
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
