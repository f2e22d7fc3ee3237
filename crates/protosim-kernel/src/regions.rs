//! The division of a machine's shared memory. Each mapped file and each anonymous shared mapping
//! has a region of its own, of which only the used pages cost anything.

use std::collections::BTreeSet;

use crate::abi::*;
use crate::platform::{Platform, SHARED_SIZE};

/// The size of a region, and so the largest offset in a mapped file.
pub(crate) const REGION_SIZE: u64 = 1 << 44;

#[derive(Clone, Debug, Default)]
pub(crate) struct Regions {
    used: BTreeSet<u64>,
    next: u64,
}

impl Regions {
    /// Reserves a region, which is zero, and returns its offset.
    pub(crate) fn allocate(&mut self) -> Result<u64, Errno> {
        let mut offsets =
            (0..SHARED_SIZE).step_by(REGION_SIZE as usize).map(|it| (self.next + it) % SHARED_SIZE);
        let region = offsets.find(|it| self.used.insert(*it)).ok_or(Errno::ENOMEM)?;
        self.next = region + REGION_SIZE;
        Ok(region)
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
