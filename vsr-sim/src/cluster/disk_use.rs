//! How a replica may use its disk. The sizes are those of `FORMAT.md`, and not taken from the code:
//! a replica that moves its records agrees with itself, but cannot read the disk of a release.

use protosim_disk::SECTOR_SIZE;
use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::header::Header;
use vsr_core::io::Zone;

const SECTOR: u64 = SECTOR_SIZE as u64;
const HEADER: usize = 256;

/// The reads and writes of one replica.
#[derive(Debug, Default)]
pub(super) struct DiskUse {
    /// The number of reads since the last timeout or start.
    reads: u64,
    /// The corrupt headers that the replica has read. It may write them back with their sector.
    corrupt_headers: Vec<Checksum>,
    /// The ring of headers as it was written. A write changes few of its sector's headers.
    headers: Vec<[u8; HEADER]>,
}

impl DiskUse {
    /// A timeout or a start is a reason to read the disk again.
    pub(super) const fn may_read_again(&mut self) {
        self.reads = 0;
    }

    /// Counts a read. A replica that reads for ever would use up all events without a verdict.
    pub(super) fn read(&mut self, configuration: &Configuration) -> Result<(), String> {
        self.reads += 1;
        let log = u64::from(configuration.slots) * slot_size(configuration);
        let sectors = (log + 2 * u64::from(configuration.snapshot_size_max)) / SECTOR;
        if self.reads <= 3 * sectors + 100 {
            return Ok(());
        }
        Err(format!("it has read {} times without a pause, from {sectors} sectors", self.reads))
    }

    /// Notes the bytes that a read of the ring of headers has returned. They must be whole headers.
    pub(super) fn headers_read(&mut self, bytes: &[u8]) -> Result<(), String> {
        if !bytes.len().is_multiple_of(HEADER) {
            return Err(format!("it reads {} bytes of headers", bytes.len()));
        }
        for corrupt in corrupt_headers(bytes) {
            if !self.corrupt_headers.contains(&corrupt) {
                self.corrupt_headers.push(corrupt);
            }
        }
        Ok(())
    }

    /// Checks the place of a write, and that it damages no header.
    pub(super) fn write(
        &mut self,
        configuration: &Configuration,
        (zone, offset): (Zone, u64),
        bytes: &[u8],
    ) -> Result<(), String> {
        let (slots, size) = (u64::from(configuration.slots), bytes.len() as u64);
        let copy_size = 1_032 + 256 * u64::from(configuration.pipeline_max);
        let (record, count) = match zone {
            Zone::Superblock => (copy_size.next_multiple_of(SECTOR), 4),
            Zone::Headers => (SECTOR, (slots * HEADER as u64).div_ceil(SECTOR)),
            Zone::Prepares => (slot_size(configuration), slots),
            Zone::Snapshots => (SECTOR, u64::MAX),
        };
        let fits = zone == Zone::Snapshots || size <= record;
        let is_aligned = offset.is_multiple_of(record) && size.is_multiple_of(SECTOR);
        if !fits || !is_aligned || offset / record >= count {
            return Err(format!(
                "it writes {size} bytes at {offset} of {zone:?}, where a record has {record}"
            ));
        }
        if zone == Zone::Headers { self.write_headers(offset, bytes) } else { Ok(()) }
    }

    fn write_headers(&mut self, offset: u64, bytes: &[u8]) -> Result<(), String> {
        let first = usize::try_from(offset).expect("a ring fits in memory") / HEADER;
        let (headers, _) = bytes.as_chunks();
        self.headers.resize(self.headers.len().max(first + headers.len()), [0; HEADER]);
        for (old, new) in self.headers[first..].iter_mut().zip(headers) {
            if old == new {
                continue;
            }
            if corrupt_headers(new).any(|corrupt| !self.corrupt_headers.contains(&corrupt)) {
                return Err(format!("it writes a corrupt header of its own making at {offset}"));
            }
            *old = *new;
        }
        Ok(())
    }
}

fn slot_size(configuration: &Configuration) -> u64 {
    (HEADER as u64 + u64::from(configuration.body_size_max)).next_multiple_of(SECTOR)
}

/// The slots that have no header, and are neither blank nor marked as unreadable.
fn corrupt_headers(bytes: &[u8]) -> impl Iterator<Item = Checksum> {
    let is_corrupt = |slot: &&[u8]| {
        **slot != [0; HEADER] && **slot != [u8::MAX; HEADER] && Header::decode(slot).is_none()
    };
    bytes.chunks(HEADER).filter(is_corrupt).map(Checksum::of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_writes_back_only_the_damage_that_it_has_read() {
        let (configuration, mut disk) = (Configuration::of(3), DiskUse::default());
        let mut sector = [0; SECTOR_SIZE];
        assert!(disk.write(&configuration, (Zone::Headers, 0), &sector).is_ok());
        assert!(disk.write(&configuration, (Zone::Superblock, 4 * SECTOR), &sector).is_err());
        sector[300] = 1;
        assert!(disk.write(&configuration, (Zone::Headers, 0), &sector).is_err());
        disk.headers_read(&sector).unwrap();
        assert!(disk.write(&configuration, (Zone::Headers, 0), &sector).is_ok());
    }

    #[test]
    fn endless_reads_are_noticed() {
        let (configuration, mut disk) = (Configuration::of(3), DiskUse::default());
        assert!((0..10_000_000).any(|_| disk.read(&configuration).is_err()));
        disk.may_read_again();
        assert!(disk.read(&configuration).is_ok());
    }
}
