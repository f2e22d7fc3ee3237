//! Disk faults: corrupt sectors, and requests that fail, are lost or go to the wrong place.
//!
//! A *zone id* identifies one zone of one node in the tables of [`Disk`]. A *slot* is the key of a
//! pending request.
//!
//! Faults come from the steps of a scenario, or at random with the disk's rates, which are in parts
//! per million. Each leaves an *incident* for traces and checkers. A *silent* fault gives stale or
//! misplaced bytes without an error. A *late* write lands after its process has crashed.

use protosim_engine::engine::disk::{
    Corruption, CorruptionTarget, DiskIncident, DiskIncidentKind, Read, Resolution, Write,
    WriteFault,
};
use protosim_engine::engine::random::Dice;
use protosim_engine::engine::{DiskError, NodeIndex, NodeSet, Zone};

use super::corruption::HealthyZone;
use super::fault_mask::FaultMask;
use super::pages::{
    Pages, ReadBuffer, SECTOR_SIZE, in_sector, sector_number, sector_offset, sectors,
};
use super::{Disk, DiskFaultClass, Late, PendingRead, WriteState, lane};

/// The number of recent writes kept for each zone.
pub(crate) const LAST_WRITES: usize = 8;

impl Disk {
    /// Restricts faults to the sectors that [`Self::permit`] marks from now on.
    pub fn limit(&mut self) {
        self.is_limited = true;
        self.wipeable = NodeSet::EMPTY;
        self.permits.fill(FaultMask::default());
    }

    /// Permits faults in all sectors of these bytes.
    pub fn permit(
        &mut self,
        node: NodeIndex,
        zone: Zone,
        class: DiskFaultClass,
        bytes: std::ops::Range<u64>,
    ) {
        let zone_id = self.zone_id(node, zone);
        let end = sector_number(bytes.end + SECTOR_SIZE as u64 - 1);
        self.permits[zone_id].permit(class, sector_number(bytes.start)..end);
    }

    /// Permits the loss of the whole disk.
    pub fn permit_wiping(&mut self, node: NodeIndex) {
        self.wipeable.insert(node);
    }

    /// Whether the sector of this byte may have such a fault.
    #[must_use]
    pub fn permits(&self, node: NodeIndex, zone: Zone, class: DiskFaultClass, offset: u64) -> bool {
        self.allows(class, self.zone_id(node, zone), offset, 1)
    }

    /// Whether all sectors of these bytes may have such a fault.
    pub(crate) fn allows(
        &self,
        class: DiskFaultClass,
        zone_id: usize,
        offset: u64,
        size: usize,
    ) -> bool {
        !self.is_limited
            || sectors(offset, size).all(|part| {
                self.permits[zone_id].allows(class, sector_number(offset + part.start as u64))
            })
    }

    fn allows_sector(&self, class: DiskFaultClass, zone_id: usize, sector: usize) -> bool {
        !self.is_limited || self.permits[zone_id].allows(class, sector)
    }

    /// Corrupts sectors. Returns false, without an effect, if no such sector may become corrupt.
    pub(crate) fn corrupt(
        &mut self,
        node: NodeIndex,
        zone: Zone,
        target: CorruptionTarget,
        corruption: Corruption,
        dice: Dice,
    ) -> bool {
        let zone_id = self.zone_id(node, zone);
        match target {
            CorruptionTarget::LastWritten => {
                let found = self.recent_writes[zone_id].iter().find_map(|&(offset, size)| {
                    let end = sector_number(offset + size.max(1) as u64 - 1) + 1;
                    Some((
                        self.pick_sector(zone_id, sector_number(offset)..end, dice)?,
                        offset,
                        size,
                    ))
                });
                let Some((sector, offset, size)) = found else { return false };
                // A flipped bit must hit the part of the sector that this write covered.
                let first = offset.max(sector_offset(sector)) - sector_offset(sector);
                let end =
                    (offset + size as u64).min(sector_offset(sector + 1)) - sector_offset(sector);
                let first = in_sector(first);
                let end = usize::try_from(end).expect("in a sector");
                self.corrupt_sector((node, zone), sector, corruption, dice, first..end);
            }
            CorruptionTarget::Anywhere => {
                let Some(sector) = self.pick_sector(zone_id, 0..self.zones[zone_id].end(), dice)
                else {
                    return false;
                };
                let bytes = self.written_bytes(zone_id, sector, dice);
                self.corrupt_sector((node, zone), sector, corruption, dice, bytes);
            }
            CorruptionTarget::At { offset, size } => {
                let size = usize::try_from(size).unwrap_or(usize::MAX).min(ZONE_BYTES_MAX);
                if size == 0 || !self.allows(DiskFaultClass::Detectable, zone_id, offset, size) {
                    return false;
                }
                for part in sectors(offset, size) {
                    let at = offset + part.start as u64;
                    let bytes = in_sector(at)..in_sector(at) + part.len();
                    self.corrupt_sector((node, zone), sector_number(at), corruption, dice, bytes);
                }
            }
        }
        true
    }

    /// A written sector of `among` that may become corrupt.
    fn pick_sector(
        &self,
        zone_id: usize,
        among: std::ops::Range<usize>,
        dice: Dice,
    ) -> Option<usize> {
        let is_eligible = |sector: &usize| {
            self.zones[zone_id].is_written(*sector)
                && self.allows_sector(DiskFaultClass::Detectable, zone_id, *sector)
        };
        pick(among.filter(is_eligible), dice, lane::ROT_SECTOR)
    }

    /// A byte of the sector that isn't zero, so that a change to it matters.
    fn written_bytes(&self, zone_id: usize, sector: usize, dice: Dice) -> std::ops::Range<usize> {
        let mut bytes = [0; SECTOR_SIZE];
        self.read_zone(zone_id, sector_offset(sector), &mut bytes);
        let from = in_sector(dice.lane(lane::ROT_BYTE));
        let byte = (from..SECTOR_SIZE).chain(0..from).find(|byte| bytes[*byte] != 0);
        let byte = byte.unwrap_or(from);
        byte..byte + 1
    }

    /// Corrupts one sector. A flipped bit is within `bytes`.
    fn corrupt_sector(
        &mut self,
        (node, zone): (NodeIndex, Zone),
        sector: usize,
        corruption: Corruption,
        dice: Dice,
        bytes: std::ops::Range<usize>,
    ) {
        let zone_id = self.zone_id(node, zone);
        let target = HealthyZone { zone_id, pages: &self.zones[zone_id] };
        let kind = match corruption {
            Corruption::Bit => {
                let most = (bytes.len() * 8 - 1) as u64;
                let bit =
                    usize::try_from(dice.up_to(lane::ROT_BIT, most)).expect("a bit of a sector");
                self.corrupt_sectors.flip(&target, sector, bytes.start * 8 + bit);
                DiskIncidentKind::BitFlipped
            }
            Corruption::Sector => {
                self.corrupt_sectors.randomize(&target, sector, dice, false);
                DiskIncidentKind::Randomized
            }
            Corruption::Unreadable => {
                self.corrupt_sectors.randomize(&target, sector, dice, true);
                DiskIncidentKind::Unreadable
            }
        };
        let offset = sector_offset(sector);
        let size = SECTOR_SIZE as u64;
        self.incidents.push_back(DiskIncident { node, zone, offset, size, kind });
    }

    /// Sets the fault of the newest write under way in a zone. Returns false if no write there may
    /// have it.
    pub(crate) fn set_newest_fault(
        &mut self,
        node: NodeIndex,
        zone: Zone,
        fault: WriteFault,
    ) -> bool {
        let zone_id = self.zone_id(node, zone);
        let is_eligible = |slot: &&usize| {
            let write = &self.writes[**slot];
            write.request.zone == zone
                && write.fault.is_none()
                && (!fault.is_silent()
                    || self.allows(
                        DiskFaultClass::Silent,
                        zone_id,
                        write.request.offset,
                        write.request.bytes.len(),
                    ))
        };
        let Some(slot) = self.under_way[node.index()].iter().rev().find(is_eligible).copied()
        else {
            return false;
        };
        self.writes[slot].fault = Some(fault);
        true
    }

    /// Makes all writes under way fail. Returns false if there are none.
    pub(crate) fn fail_all_under_way(&mut self, node: NodeIndex) -> bool {
        for slot in &self.under_way[node.index()] {
            self.writes[*slot].fault = Some(WriteFault::Failed);
        }
        !self.under_way[node.index()].is_empty()
    }

    /// Replaces a disk by an empty one. Returns false, without an effect, if it may not be lost.
    pub fn wipe(&mut self, node: NodeIndex) -> bool {
        if self.is_limited && !self.wipeable.contains(node) {
            return false;
        }
        for zone_id in node.index() * self.zone_count..(node.index() + 1) * self.zone_count {
            let size = sector_offset(self.zones[zone_id].end());
            self.zones[zone_id] = Pages::default();
            self.corrupt_sectors.drop_zone(zone_id);
            self.recent_writes[zone_id].clear();
            let number = u8::try_from(zone_id % self.zone_count).expect("zones are few");
            let zone = Zone(number);
            let kind = DiskIncidentKind::Wiped;
            self.incidents.push_back(DiskIncident { node, zone, offset: 0, size, kind });
        }

        // Late writes were meant for the old disk.
        for late in self.late.iter_mut().filter(|late| late.node == node) {
            late.superseded.fill(true);
        }
        true
    }

    /// The fault of a write that is due: its own, that of its disk, or a random one.
    pub(crate) fn fault_of(&self, slot: usize) -> Option<WriteFault> {
        let write = &self.writes[slot];
        if self.needs_unreadable_sector(write) {
            return Some(WriteFault::Failed);
        }
        if write.fault.is_some() {
            return write.fault;
        }
        if let Some(fault) = self.failing[write.request.node.index()].writes {
            return Some(fault);
        }
        if self.healthy.contains(write.request.node) {
            return None;
        }
        let rates = &self.rates;
        let dice = write.dice;
        if rates.error_ppm > 0 && dice.chance_ppm(lane::ERROR, rates.error_ppm) {
            return Some(WriteFault::Failed);
        }
        if rates.is_healthy() {
            return None;
        }
        let zone_id = self.zone_id(write.request.node, write.request.zone);
        let fault = if dice.chance_ppm(lane::LOST, rates.lost_ppm) {
            WriteFault::Lost
        } else if dice.chance_ppm(lane::MISDIRECTED, rates.misdirected_ppm) {
            WriteFault::Misdirected
        } else {
            return None;
        };
        self.allows(
            DiskFaultClass::Silent,
            zone_id,
            write.request.offset,
            write.request.bytes.len(),
        )
        .then_some(fault)
    }

    /// Reports a write as durable that is lost or misdirected.
    #[cold]
    pub(crate) fn complete_silently(&mut self, slot: usize, fault: WriteFault) {
        let write = &mut self.writes[slot];
        let Write { node, zone, offset, .. } = write.request;
        let dice = write.dice;
        let bytes = std::mem::take(&mut write.request.bytes);
        let zone_id = self.zone_id(node, zone);

        // The pages get the new bytes, as on a healthy disk, while overlays keep the old ones.
        self.supersede(zone_id, offset, bytes.len());
        let target = HealthyZone { zone_id, pages: &self.zones[zone_id] };
        self.corrupt_sectors.keep(&target, offset, bytes.len());
        self.zones[zone_id].write(offset, &bytes);
        let target = HealthyZone { zone_id, pages: &self.zones[zone_id] };
        self.corrupt_sectors.drop_if_healthy(&target, offset, bytes.len());

        let misdirected_offset = match fault {
            WriteFault::Misdirected => self.misdirected_offset(zone_id, offset, bytes.len(), dice),
            WriteFault::Lost | WriteFault::Failed | WriteFault::Full => None,
        };
        let mut report = |offset, kind| {
            let size = bytes.len() as u64;
            self.incidents.push_back(DiskIncident { node, zone, offset, size, kind });
        };
        match misdirected_offset {
            None => report(offset, DiskIncidentKind::WriteLost),
            Some(there) => {
                let target = HealthyZone { zone_id, pages: &self.zones[zone_id] };
                self.corrupt_sectors.overwrite(&target, there, &bytes);
                report(offset, DiskIncidentKind::WriteMisdirected);
                report(there, DiskIncidentKind::Overwritten);
            }
        }
        self.writes[slot].request.bytes = bytes;
    }

    /// The address for a misdirected write: in sectors that may become corrupt, at the same offset
    /// within the sector.
    fn misdirected_offset(
        &self,
        zone_id: usize,
        offset: u64,
        size: usize,
        dice: Dice,
    ) -> Option<u64> {
        let count = sectors(offset, size).count();
        let own = sector_number(offset);
        let is_eligible = |first: &usize| {
            first.abs_diff(own) >= count
                && (*first..*first + count)
                    .all(|sector| self.allows_sector(DiskFaultClass::Detectable, zone_id, sector))
        };
        let among = 0..self.zones[zone_id].end().saturating_sub(count - 1);
        let first = pick(among.filter(is_eligible), dice, lane::ELSEWHERE)?;
        Some(sector_offset(first) + in_sector(offset) as u64)
    }

    /// Fails a write. Each of its sectors is old or new. On a full disk all are old.
    #[cold]
    pub(crate) fn fail(&mut self, slot: usize, fault: WriteFault) -> Resolution {
        let write = &mut self.writes[slot];
        let error = if fault == WriteFault::Full { DiskError::Full } else { DiskError::Failed };
        write.state = WriteState::Done(Err(error));
        let dice = write.dice;
        self.incidents.push_back(write.incident(DiskIncidentKind::WriteFailed));
        let is_new =
            |number| fault != WriteFault::Full && dice.lane(lane::FAILED_SECTOR + number) & 1 == 1;
        self.put_sectors(slot, is_new)
    }

    /// Corrupts a durable write at random.
    pub(crate) fn corrupt_written(&mut self, slot: usize) {
        let write = &self.writes[slot];
        if self.rates.rot_ppm == 0
            || self.healthy.contains(write.request.node)
            || !write.dice.chance_ppm(lane::ROT, self.rates.rot_ppm)
        {
            return;
        }
        let corruption = match write.dice.up_to(lane::ROT_HOW, 3) {
            0 | 1 => Corruption::Bit,
            2 => Corruption::Sector,
            _ => Corruption::Unreadable,
        };
        let Write { node, zone, .. } = write.request;
        let dice = write.dice;
        let size = write.request.bytes.len() as u64;
        let zone_id = self.zone_id(node, zone);
        if self.allows(
            DiskFaultClass::Detectable,
            zone_id,
            write.request.offset,
            write.request.bytes.len(),
        ) {
            let target = if corruption == Corruption::Bit {
                CorruptionTarget::LastWritten
            } else {
                CorruptionTarget::At { offset: write.request.offset, size }
            };
            self.corrupt(node, zone, target, corruption, dice);
        }
    }

    /// Carries out a late write, except for sectors that were written in the meantime.
    #[cold]
    pub(crate) fn apply_late_write(&mut self, slot: usize) {
        let index = self.late.iter().position(|late| late.slot == slot);
        let late = self.late.remove(index.expect("a late write is on the list"));
        let write = &mut self.writes[slot];
        write.state = WriteState::Over;
        let is_new = |number: u64| {
            !late.superseded[usize::try_from(number).expect("a write has few sectors")]
        };
        if self.put_sectors(slot, is_new) != Resolution::Lost {
            self.incidents.push_back(self.writes[slot].incident(DiskIncidentKind::WriteLate));
        }
    }

    /// Marks the sectors of these bytes, so that late writes don't overwrite them. This includes
    /// bytes that the disk has lost, because the process relies on them.
    #[cold]
    pub(crate) fn supersede(&mut self, zone_id: usize, offset: u64, size: usize) {
        for Late { zone_id: other, offset: start, size: length, superseded, .. } in &mut self.late {
            if *other != zone_id {
                continue;
            }
            for (part, is_over) in sectors(*start, *length).zip(superseded) {
                let sector = sector_number(*start + part.start as u64);
                let first = sector_number(offset);
                let last = sector_number(offset + size.max(1) as u64 - 1);
                *is_over |= (first..=last).contains(&sector);
            }
        }
    }

    /// Ends a read and puts the result into `buffer`.
    pub(crate) fn finish_read(
        &mut self,
        read: &PendingRead,
        buffer: &mut ReadBuffer,
    ) -> Result<(), DiskError> {
        let zone_id = self.zone_id(read.request.node, read.request.zone);
        let size = read.request.size as usize;
        buffer.begin(size);
        self.zones[zone_id].read_into(read.request.offset, buffer);
        if !self.corrupt_sectors.is_empty() {
            self.corrupt_sectors.read(zone_id, read.request.offset, buffer.bytes_mut());
        }

        let is_healthy = self.healthy.contains(read.request.node);
        // Old bytes in place of newer ones are a silent fault.
        let may_be_silent = self.allows(DiskFaultClass::Silent, zone_id, read.request.offset, size);
        let failing = self.failing[read.request.node.index()];
        let fails =
            failing.reads || !is_healthy && read.dice.chance_ppm(lane::ERROR, self.rates.error_ppm);
        let mut report = |kind| {
            let Read { node, zone, offset, .. } = read.request;
            let size = u64::from(read.request.size);
            self.incidents.push_back(DiskIncident { node, zone, offset, size, kind });
        };

        let error = if self.corrupt_sectors.is_unreadable(zone_id, read.request.offset, size) {
            Some(DiskError::Unreadable)
        } else {
            fails.then_some(DiskError::Failed)
        };
        if let Some(error) = error {
            report(DiskIncidentKind::ReadFailed);
            return Err(error);
        }

        let is_misdirected = may_be_silent
            && (failing.misreads
                || !is_healthy
                    && self.rates.misread_ppm > 0
                    && read.dice.chance_ppm(lane::MISREAD, self.rates.misread_ppm));
        if is_misdirected {
            report(DiskIncidentKind::ReadMisdirected);
            self.misread(zone_id, read, buffer.bytes_mut());
        }
        Ok(())
    }

    /// Replaces one sector of the result by another one of the zone.
    fn misread(&self, zone_id: usize, read: &PendingRead, bytes: &mut [u8]) {
        let parts = sectors(read.request.offset, bytes.len());
        let Some(part) = pick(parts, read.dice, lane::MISREAD_SECTOR) else { return };
        let at = read.request.offset + part.start as u64;
        let end = self.zones[zone_id].end().max(2) as u64 - 1;
        let other = usize::try_from(read.dice.up_to(lane::ELSEWHERE, end)).expect("below a count");
        let from = sector_offset(other) + in_sector(at) as u64;
        self.read_zone(zone_id, from, &mut bytes[part]);
    }
}

/// One of the items, by a lane of the dice.
fn pick<I: Iterator + Clone>(mut items: I, dice: Dice, lane: u64) -> Option<I::Item> {
    let most = items.clone().count().checked_sub(1)?;
    items.nth(usize::try_from(dice.up_to(lane, most as u64)).expect("below a count"))
}

/// The maximum number of bytes that one fault corrupts.
const ZONE_BYTES_MAX: usize = 1 << 30;
