//! The division of a machine's shared memory. Each mapped file and each anonymous shared mapping
//! has a region of its own, of which only the used pages cost anything.
//!
//! The platform provides that memory as one huge sparse array. A region is identified by its
//! offset.

use std::collections::BTreeSet;

use crate::abi::*;
use crate::platform::{Platform, SHARED_SIZE};

/// The size of a region, and so the largest offset in a mapped file.
pub(crate) const REGION_SIZE: u64 = 1 << 44;

#[derive(Clone, Debug, Default)]
pub(crate) struct Regions {
    used: BTreeSet<u64>,
    /// The offset at which the search for a free region starts.
    next: u64,
}

impl Regions {
    /// Reserves a region, which is zero, and returns its offset.
    pub(crate) fn allocate(&mut self) -> Result<u64, Errno> {
        for distance in (0..SHARED_SIZE).step_by(REGION_SIZE as usize) {
            let region = (self.next + distance) % SHARED_SIZE;
            let was_free = self.used.insert(region);
            if was_free {
                self.next = region + REGION_SIZE;
                return Ok(region);
            }
        }
        Err(Errno::ENOMEM)
    }

    pub(crate) fn free(&mut self, platform: &mut dyn Platform, region: u64) {
        self.used.remove(&region);
        platform.clear_shared(region..region + REGION_SIZE);
    }

    pub(crate) fn free_all(&mut self, platform: &mut dyn Platform) {
        self.used.clear();
        platform.clear_shared(0..SHARED_SIZE);
    }
}
