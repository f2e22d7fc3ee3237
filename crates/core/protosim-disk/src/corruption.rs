//! Corrupt sectors: overlays on the bytes that a healthy disk would hold.
//!
//! Keeping both versions lets checkers compare what a disk holds with what it should hold. A *zone
//! id* identifies one zone of one node.
//!
//! A read takes the healthy bytes, and then applies the overlays. A write updates both, and an
//! overlay goes away once they agree. Offsets and sizes are in bytes.

use std::collections::BTreeMap;

use protosim_engine::engine::random::Dice;

use super::pages::{Pages, SECTOR_SIZE, in_sector, sector_number, sector_offset, sectors};

/// The actual content of a sector.
#[derive(Clone, Debug)]
struct CorruptSector {
    bytes: Box<[u8; SECTOR_SIZE]>,
    /// Reads fail until the whole sector is written.
    is_unreadable: bool,
}

/// All corrupt sectors, by the index of the zone and the number of the sector.
#[derive(Clone, Debug, Default)]
pub(crate) struct CorruptSectors {
    sectors: BTreeMap<(usize, usize), CorruptSector>,
}

/// A zone with its healthy pages.
pub(crate) struct HealthyZone<'a> {
    pub(crate) zone_id: usize,
    pub(crate) pages: &'a Pages,
}

impl HealthyZone<'_> {
    fn sector(&self, sector: usize) -> Box<[u8; SECTOR_SIZE]> {
        let mut bytes = Box::new([0; SECTOR_SIZE]);
        self.pages.read(sector_offset(sector), &mut bytes[..]);
        bytes
    }
}

impl CorruptSectors {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.sectors.is_empty()
    }

    /// Whether a read of these bytes fails.
    pub(crate) fn is_unreadable(&self, zone_id: usize, offset: u64, size: usize) -> bool {
        self.within(zone_id, offset, size).any(|overlay| overlay.is_unreadable)
    }

    /// Whether any of these bytes is in a corrupt sector.
    pub(crate) fn touches(&self, zone_id: usize, offset: u64, size: usize) -> bool {
        self.within(zone_id, offset, size).next().is_some()
    }

    fn within(
        &self,
        zone_id: usize,
        offset: u64,
        size: usize,
    ) -> impl Iterator<Item = &CorruptSector> {
        let first = sector_number(offset);
        let last = sector_number(offset + size.max(1) as u64 - 1);
        self.sectors.range((zone_id, first)..=(zone_id, last)).map(|(_, overlay)| overlay)
    }

    /// Replaces healthy `bytes` by the actual content.
    pub(crate) fn read(&self, zone_id: usize, offset: u64, bytes: &mut [u8]) {
        for part in sectors(offset, bytes.len()) {
            let at = offset + part.start as u64;
            if let Some(overlay) = self.sectors.get(&(zone_id, sector_number(at))) {
                let length = part.len();
                bytes[part].copy_from_slice(&overlay.bytes[in_sector(at)..][..length]);
            }
        }
    }

    /// Updates overlays after a write, which is in the pages already. The rest of a corrupt sector
    /// stays as it was.
    pub(crate) fn written(&mut self, target: &HealthyZone<'_>, offset: u64, bytes: &[u8]) {
        for part in sectors(offset, bytes.len()) {
            let at = offset + part.start as u64;
            if self.touches(target.zone_id, at, 1) {
                self.overwrite(target, at, &bytes[part]);
                self.drop_if_healthy(target, at, 1);
            }
        }
    }

    /// Preserves the actual content of sectors before a lost write changes the pages.
    /// [`Self::drop_if_healthy`] must follow.
    pub(crate) fn keep(&mut self, target: &HealthyZone<'_>, offset: u64, size: usize) {
        for part in sectors(offset, size) {
            self.overlay(target, sector_number(offset + part.start as u64));
        }
    }

    /// Removes overlays that are equal to the pages.
    pub(crate) fn drop_if_healthy(&mut self, target: &HealthyZone<'_>, offset: u64, size: usize) {
        for part in sectors(offset, size) {
            let sector = sector_number(offset + part.start as u64);
            let is_equal = self.sectors.get(&(target.zone_id, sector)).is_some_and(|overlay| {
                !overlay.is_unreadable && overlay.bytes == target.sector(sector)
            });
            if is_equal {
                self.sectors.remove(&(target.zone_id, sector));
            }
        }
    }

    /// Puts bytes over the actual content, as a misdirected write does.
    pub(crate) fn overwrite(&mut self, target: &HealthyZone<'_>, offset: u64, bytes: &[u8]) {
        for part in sectors(offset, bytes.len()) {
            let at = offset + part.start as u64;
            let overlay = self.overlay(target, sector_number(at));
            overlay.is_unreadable = false;
            overlay.bytes[in_sector(at)..][..part.len()].copy_from_slice(&bytes[part]);
        }
    }

    /// Flips one bit of a sector, counted from its start.
    pub(crate) fn flip(&mut self, target: &HealthyZone<'_>, sector: usize, bit: usize) {
        let overlay = self.overlay(target, sector);
        overlay.bytes[bit / 8] ^= 1 << (bit % 8);
    }

    /// Fills a sector with random bytes.
    pub(crate) fn randomize(
        &mut self,
        target: &HealthyZone<'_>,
        sector: usize,
        dice: Dice,
        is_unreadable: bool,
    ) {
        let overlay = self.overlay(target, sector);
        for (lane, word) in (0..).zip(overlay.bytes.chunks_exact_mut(8)) {
            word.copy_from_slice(&dice.lane(lane).to_le_bytes());
        }
        overlay.is_unreadable = is_unreadable;
    }

    /// Removes the overlays of a zone whose pages are gone.
    pub(crate) fn drop_zone(&mut self, zone_id: usize) {
        self.sectors.retain(|(other, _), _| *other != zone_id);
    }

    fn overlay(&mut self, target: &HealthyZone<'_>, sector: usize) -> &mut CorruptSector {
        self.sectors
            .entry((target.zone_id, sector))
            .or_insert_with(|| CorruptSector { bytes: target.sector(sector), is_unreadable: false })
    }
}
