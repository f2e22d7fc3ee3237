//! The sectors that may become corrupt. They are decided before a run.
//!
//! The engine doesn't know the content of a sector. The builder of a world marks the sectors whose
//! loss the other nodes can repair. Unmarked sectors stay healthy.
//!
//! These marks are the *fault budget*: the damage that a correct cluster must survive. A disk with
//! a budget asks `allows` before it corrupts a sector, and otherwise withholds the fault.

use std::ops::Range;

/// A group of disk faults that a fault budget permits or forbids together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFaultClass {
    /// Bytes change or can't be read. A checksum detects it.
    Detectable,
    /// Old bytes appear in place of newer ones. A checksum of the sector alone doesn't detect it.
    Silent,
}

/// The permitted faults in one zone of one disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct FaultMask {
    /// By fault class: a bit mask of sectors.
    sectors: [Vec<u64>; 2],
}

impl FaultMask {
    pub(crate) fn permit(&mut self, class: DiskFaultClass, sectors: Range<usize>) {
        let bits = &mut self.sectors[class as usize];
        for sector in sectors {
            let word = sector / 64;
            if word >= bits.len() {
                bits.resize(word + 1, 0);
            }
            bits[word] |= 1 << (sector % 64);
        }
    }

    pub(crate) fn allows(&self, class: DiskFaultClass, sector: usize) -> bool {
        let bits = &self.sectors[class as usize];
        bits.get(sector / 64).is_some_and(|word| word >> (sector % 64) & 1 == 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mask_permits_each_fault_class_separately() {
        let mut permits = FaultMask::default();
        assert!(!permits.allows(DiskFaultClass::Detectable, 0));
        permits.permit(DiskFaultClass::Detectable, 62..67);
        permits.permit(DiskFaultClass::Silent, 3..4);
        let allowed = |permits: &FaultMask, class| {
            (0..200).filter(|sector| permits.allows(class, *sector)).collect::<Vec<_>>()
        };
        assert_eq!(allowed(&permits, DiskFaultClass::Detectable), [62, 63, 64, 65, 66]);
        assert_eq!(allowed(&permits, DiskFaultClass::Silent), [3]);
    }
}
