//! A disk in memory, for tests and examples. It outlives its replica, but not its process.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use vsr_core::io::Zone;

use super::{Part, Storage};

/// A disk in memory. Clones share their content, so that a replica can start again with it.
#[derive(Clone, Debug, Default)]
pub struct Memory(Arc<Mutex<[Vec<u8>; 4]>>);

impl Memory {
    /// An empty disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn zones(&self) -> MutexGuard<'_, [Vec<u8>; 4]> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const fn place(zone: Zone) -> usize {
    match zone {
        Zone::Superblock => 0,
        Zone::Headers => 1,
        Zone::Prepares => 2,
        Zone::Snapshots => 3,
    }
}

impl Storage for Memory {
    fn read(&self, zone: Zone, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let zones = self.zones();
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let found = zones[place(zone)].get(start..).unwrap_or_default();
        let size = found.len().min(bytes.len());
        bytes[..size].copy_from_slice(&found[..size]);
        bytes[size..].fill(0);
        Ok(())
    }

    fn write(&self, zone: Zone, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let end = start + bytes.len();
        let zone = &mut self.zones()[place(zone)];
        zone.resize(zone.len().max(end), 0);
        zone[start..end].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&self, _: Part) -> io::Result<()> {
        Ok(())
    }
}
