//! The places of a checkpoint on disk.
//!
//! The index and each page start at a sector. A page that the checkpoint before had stays where it
//! is. Everything else goes to sectors that the checkpoint before does not use, so that one intact
//! checkpoint survives a crash.

use alloc::vec::Vec;

use super::{Checkpoint, page_count};
use crate::checksum::Checksum;
use crate::configuration::SECTOR_SIZE;
use crate::superblock::CheckpointRecord;

/// The first sector of each page and of the index. On disk, the places of the pages follow the
/// index, 4 bytes each.
#[derive(Clone, Debug, Default)]
pub(crate) struct Places {
    pub(crate) pages: Vec<u32>,
    pub(crate) index: u32,
    /// The sector after the last one.
    pub(crate) end: u32,
}

/// The size of a place on disk.
const PLACE_SIZE: usize = 4;

impl Places {
    /// Chooses the places of a checkpoint, all of them from sector `first` on. Returns them with
    /// the numbers of the pages that must be written, in the order of their places.
    ///
    /// `before` is the newest checkpoint on disk.
    pub(crate) fn choose(
        checkpoint: &Checkpoint,
        before: Option<(&Checkpoint, &Self)>,
        first: u32,
    ) -> (Self, Vec<u32>) {
        let mut sectors = Sectors { is_used: Vec::new(), next: first as usize };
        if let Some((before, places)) = before {
            sectors.use_all(places.index, places.index_size(before));
            for (page, place) in before.pages().iter().zip(&places.pages) {
                sectors.use_all(*place, page.size());
            }
        }
        let mut known = before.iter().flat_map(|(it, places)| it.pages().iter().zip(&places.pages));
        let (mut pages, mut new) = (Vec::with_capacity(checkpoint.pages().len()), Vec::new());
        for (number, page) in (0..).zip(checkpoint.pages()) {
            // Both checkpoints have their pages in the order of the keys.
            let same = page.is_saved().then(|| known.find(|(known, _)| known.is(page)));
            pages.push(same.flatten().map_or_else(
                || {
                    new.push(number);
                    sectors.allocate(page.size())
                },
                |(_, place)| *place,
            ));
        }
        let mut places = Self { pages, index: 0, end: 0 };
        places.index = sectors.allocate(places.index_size(checkpoint));
        let ends = places.pages.iter().zip(checkpoint.pages());
        let ends = ends.map(|(place, page)| place + sectors_of(page.size()));
        let index_end = places.index + sectors_of(places.index_size(checkpoint));
        places.end = ends.max().map_or(index_end, |end| end.max(index_end));
        (places, new)
    }

    /// The size of the index on disk.
    pub(crate) fn index_size(&self, checkpoint: &Checkpoint) -> usize {
        checkpoint.index().len() + self.pages.len() * PLACE_SIZE
    }

    /// The index as it is on disk.
    pub(crate) fn encode(&self, checkpoint: &Checkpoint) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.index_size(checkpoint));
        bytes.extend_from_slice(checkpoint.index());
        bytes.extend(self.page_bytes());
        bytes
    }

    /// The places of the pages as they are on disk.
    fn page_bytes(&self) -> impl Iterator<Item = u8> {
        self.pages.iter().flat_map(|place| place.to_le_bytes())
    }

    /// The description of the checkpoint for the superblock.
    pub(crate) fn record(&self, checkpoint: &Checkpoint) -> CheckpointRecord {
        CheckpointRecord {
            header: *checkpoint.header(),
            checksum: checkpoint.checksum(),
            size: checkpoint.size(),
            index_size: u32::try_from(self.index_size(checkpoint)).unwrap_or(u32::MAX),
            index: self.index,
            end: self.end,
            places: Checksum::of(&Vec::from_iter(self.page_bytes())),
        }
    }
}

/// Splits the bytes of an index on disk into the index and the places of its pages.
///
/// `None` if those are not the places of `record`. A disk can have two copies of one checkpoint,
/// and a misdirected read can return the index of the other one. With its places, the next
/// checkpoint would overwrite the pages that a start needs.
pub(crate) fn split<'a>(
    bytes: &'a [u8],
    record: &CheckpointRecord,
) -> Option<(&'a [u8], Vec<u32>)> {
    let size = bytes.len().checked_sub(page_count(bytes)? as usize * PLACE_SIZE)?;
    let (index, places) = bytes.split_at(size);
    if record.places != Checksum::ZERO && record.places != Checksum::of(places) {
        return None;
    }
    let places = places.chunks_exact(PLACE_SIZE);
    let number = |place: &[u8]| u32::from_le_bytes(place.try_into().expect("4 bytes"));
    Some((index, places.map(number).collect()))
}

/// The offset of a sector in its zone.
pub(crate) fn offset_of(sector: u32) -> u64 {
    u64::from(sector) * SECTOR_SIZE
}

/// The number of sectors that `size` bytes need.
pub(crate) fn sectors_of(size: usize) -> u32 {
    u32::try_from((size as u64).div_ceil(SECTOR_SIZE)).expect("a checkpoint is below 4 GiB")
}

/// The number of bytes between `size` bytes and the end of their last sector.
pub(crate) fn padding_of(size: usize) -> usize {
    let rest = (size as u64).next_multiple_of(SECTOR_SIZE) - size as u64;
    usize::try_from(rest).expect("less than a sector")
}

/// Finds free sectors, in ascending order.
struct Sectors {
    is_used: Vec<bool>,
    next: usize,
}

impl Sectors {
    fn use_all(&mut self, place: u32, size: usize) {
        let range = place as usize..(place + sectors_of(size)) as usize;
        if self.is_used.len() < range.end {
            self.is_used.resize(range.end, false);
        }
        self.is_used[range].fill(true);
    }

    fn allocate(&mut self, size: usize) -> u32 {
        let count = sectors_of(size) as usize;
        loop {
            // All sectors after the last known one are free.
            let end = self.is_used.len().min(self.next + count);
            let wanted = self.is_used.get(self.next..end).unwrap_or_default();
            let Some(last_used) = wanted.iter().rposition(|is_used| *is_used) else { break };
            self.next += last_used + 1;
        }
        let place = u32::try_from(self.next).expect("the disk is below 16 TiB");
        self.next += count;
        place
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::tests::example;

    #[test]
    fn index_of_another_copy_is_refused_unless_the_record_is_unchecked() {
        let checkpoint = example();
        let [own, other] = [0, 100].map(|first| Places::choose(&checkpoint, None, first).0);
        let read = |copy: &Places, record| {
            split(&copy.encode(&checkpoint), &record).map(|(_, pages)| pages)
        };
        let record = own.record(&checkpoint);
        assert_eq!(read(&own, record), Some(own.pages.clone()));
        assert_eq!(read(&other, record), None);

        let unchecked = CheckpointRecord { places: Checksum::ZERO, ..record };
        assert_eq!(read(&own, unchecked), Some(own.pages.clone()));
    }
}
