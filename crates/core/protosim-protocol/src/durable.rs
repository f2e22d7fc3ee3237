//! The durable value of a server, which [`Output::save`](crate::Output::save) replaces atomically.
//!
//! The disk begins with two areas. Each save has the next version number, and goes to the area that
//! does not hold the previous one. A crash can therefore tear only the version that is not durable
//! yet, and the checksum reveals that.
//!
//! A record has a checksum of all its other bytes, the version, the size of the value, and the
//! value.

use protosim_disk::SECTOR_SIZE;
use xxhash_rust::xxh3::xxh3_64;

/// The bytes of a record before its value: three numbers of 64 bits.
const HEADER_SIZE: u32 = 24;

/// The two areas, and the newest value in them.
#[derive(Debug)]
pub(crate) struct Areas {
    /// The largest value, in bytes.
    value_size_max: u32,
    /// The version of `value`. The first save has version 1.
    version: u64,
    value: Option<Vec<u8>>,
}

impl Areas {
    /// Areas for a value of up to `value_size_max` bytes. With 0, they take no space.
    pub(crate) const fn new(value_size_max: u32) -> Self {
        Self { value_size_max, version: 0, value: None }
    }

    /// The size of both areas in bytes.
    pub(crate) fn size(&self) -> u32 {
        if self.value_size_max == 0 {
            return 0;
        }
        let sector_size = u32::try_from(SECTOR_SIZE).expect("a sector is small");
        2 * (HEADER_SIZE + self.value_size_max).next_multiple_of(sector_size)
    }

    /// The newest value, which may not be durable yet.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.value.as_deref()
    }

    /// Takes the newest intact record from the bytes of both areas.
    pub(crate) fn recover(&mut self, bytes: &[u8]) {
        let records = bytes.chunks(bytes.len() / 2).filter_map(decode);
        if let Some((version, value)) = records.max_by_key(|(version, _)| *version) {
            self.version = version;
            self.value = Some(value.to_vec());
        }
    }

    /// Replaces the value, and returns the offset and the bytes to write. The write must not start
    /// before the previous one is durable.
    #[track_caller]
    pub(crate) fn replace(&mut self, value: Vec<u8>) -> (u64, Vec<u8>) {
        let size = value.len() as u64;
        assert!(
            size <= self.value_size_max.into(),
            "the value has {size} bytes, but `Protocol::DURABLE_BYTES` allows only {}",
            self.value_size_max
        );
        self.version += 1;
        let content = [&self.version.to_le_bytes()[..], &size.to_le_bytes(), &value].concat();
        let record = [&xxh3_64(&content).to_le_bytes()[..], &content].concat();
        self.value = Some(value);
        (self.version % 2 * u64::from(self.size() / 2), record)
    }
}

/// The version and the value in an area, unless the area is blank or torn.
fn decode(area: &[u8]) -> Option<(u64, &[u8])> {
    let (checksum, content) = area.split_first_chunk()?;
    let (version, rest) = content.split_first_chunk()?;
    let (size, rest) = rest.split_first_chunk()?;
    let (value, unused) =
        rest.split_at_checked(usize::try_from(u64::from_le_bytes(*size)).ok()?)?;
    if xxh3_64(&content[..content.len() - unused.len()]) != u64::from_le_bytes(*checksum) {
        return None;
    }
    Some((u64::from_le_bytes(*version), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value fills three sectors to their last byte.
    const VALUE_SIZE: u32 = 3 * 4096 - HEADER_SIZE;

    fn value(byte: u8) -> Vec<u8> {
        vec![byte; VALUE_SIZE as usize]
    }

    fn restart(disk: &[u8]) -> Areas {
        let mut areas = Areas::new(VALUE_SIZE);
        areas.recover(disk);
        areas
    }

    /// Saves a value. Only the sectors whose bit is set in `sectors` reach the disk.
    fn save(areas: &mut Areas, disk: &mut [u8], byte: u8, sectors: u8) {
        let (offset, record) = areas.replace(value(byte));
        let area = disk[usize::try_from(offset).unwrap()..].chunks_mut(4096);
        for (index, (old, new)) in area.zip(record.chunks(4096)).enumerate() {
            if sectors & (1 << index) != 0 {
                old.copy_from_slice(new);
            }
        }
    }

    #[test]
    fn two_torn_saves_in_a_row_spare_the_last_complete_one() {
        for complete in 0..4 {
            for torn in 0..0b111 {
                let mut areas = Areas::new(VALUE_SIZE);
                let mut disk = vec![0; areas.size() as usize];
                for byte in 1..=complete {
                    save(&mut areas, &mut disk, byte, 0b111);
                }
                for (byte, sectors) in [(10, torn), (11, 0b111 - torn.max(1))] {
                    save(&mut areas, &mut disk, byte, sectors);
                    areas = restart(&disk);
                    assert_eq!(areas.value, (complete > 0).then(|| value(complete)));
                }
                save(&mut areas, &mut disk, 12, 0b111);
                assert_eq!(restart(&disk).value, Some(value(12)));
            }
        }
    }

    #[test]
    #[should_panic(expected = "the value has 9 bytes, but `Protocol::DURABLE_BYTES` allows only 8")]
    fn value_above_the_limit_is_refused() {
        Areas::new(8).replace(vec![0; 9]);
    }
}
