//! Disk faults: corrupt sectors, and requests that fail, are lost or go to the wrong place.

use protosim_engine::engine::disk::{
    Corruption, CorruptionTarget, DiskIncident, DiskIncidentKind, Read, Resolution, Write,
    WriteFault,
};
use protosim_engine::engine::random::Dice;
use protosim_engine::engine::{DiskError, NodeIndex, NodeSet, Zone};

use super::corruption::Target;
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
        let place = self.place(node, zone);
        let end = sector_number(bytes.end + SECTOR_SIZE as u64 - 1);
        self.permits[place].permit(class, sector_number(bytes.start)..end);
    }

    /// Permits the loss of the whole disk.
    pub fn permit_wiping(&mut self, node: NodeIndex) {
        self.wipeable.insert(node);
    }

    /// Whether the sector of this byte may have such a fault.
    #[must_use]
    pub fn permits(&self, node: NodeIndex, zone: Zone, class: DiskFaultClass, offset: u64) -> bool {
        self.allows(class, self.place(node, zone), offset, 1)
    }

    /// Whether all sectors of these bytes may have such a fault.
    pub(crate) fn allows(
        &self,
        class: DiskFaultClass,
        place: usize,
        offset: u64,
        size: usize,
    ) -> bool {
        !self.is_limited
            || sectors(offset, size).all(|part| {
                self.permits[place].allows(class, sector_number(offset + part.start as u64))
            })
    }

    fn allows_sector(&self, class: DiskFaultClass, place: usize, sector: usize) -> bool {
        !self.is_limited || self.permits[place].allows(class, sector)
    }

    /// Corrupts sectors. Returns false, without an effect, if no such sector may become corrupt.
    pub(crate) fn corrupt(
        &mut self,
        (node, zone): (NodeIndex, Zone),
        target: CorruptionTarget,
        corruption: Corruption,
        dice: Dice,
    ) -> bool {
        let place = self.place(node, zone);
        match target {
            CorruptionTarget::LastWritten => {
                let found = self.last[place].iter().find_map(|&(offset, size)| {
                    let end = sector_number(offset + size.max(1) as u64 - 1) + 1;
                    Some((self.pick_sector(place, sector_number(offset)..end, dice)?, offset, size))
                });
                let Some((sector, offset, size)) = found else { return false };
                let first = offset.max(sector_offset(sector)) - sector_offset(sector);
                let end =
                    (offset + size as u64).min(sector_offset(sector + 1)) - sector_offset(sector);
                let (first, end) = (in_sector(first), usize::try_from(end).expect("in a sector"));
                self.corrupt_sector((node, zone), sector, corruption, dice, first..end);
            }
            CorruptionTarget::Anywhere => {
                let Some(sector) = self.pick_sector(place, 0..self.zones[place].end(), dice) else {
                    return false;
                };
                let bytes = self.written_bytes(place, sector, dice);
                self.corrupt_sector((node, zone), sector, corruption, dice, bytes);
            }
            CorruptionTarget::At { offset, size } => {
                let size = usize::try_from(size).unwrap_or(usize::MAX).min(ZONE_BYTES_MAX);
                if size == 0 || !self.allows(DiskFaultClass::Detectable, place, offset, size) {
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
        place: usize,
        among: std::ops::Range<usize>,
        dice: Dice,
    ) -> Option<usize> {
        let may = |sector: &usize| {
            self.zones[place].is_written(*sector)
                && self.allows_sector(DiskFaultClass::Detectable, place, *sector)
        };
        pick(among.filter(may), dice, lane::ROT_SECTOR)
    }

    /// A byte of the sector that isn't zero, so that a change to it matters.
    fn written_bytes(&self, place: usize, sector: usize, dice: Dice) -> std::ops::Range<usize> {
        let mut bytes = [0; SECTOR_SIZE];
        self.read_place(place, sector_offset(sector), &mut bytes);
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
        let place = self.place(node, zone);
        let target = Target { place, pages: &self.zones[place] };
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
        let (offset, size) = (sector_offset(sector), SECTOR_SIZE as u64);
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
        let place = self.place(node, zone);
        let may = |slot: &&usize| {
            let write = &self.writes[**slot];
            write.request.zone == zone
                && write.fault.is_none()
                && (!fault.is_silent()
                    || self.allows(
                        DiskFaultClass::Silent,
                        place,
                        write.request.offset,
                        write.request.bytes.len(),
                    ))
        };
        let Some(slot) = self.under_way[node.index()].iter().rev().find(may).copied() else {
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
        for place in node.index() * self.zone_count..(node.index() + 1) * self.zone_count {
            let size = sector_offset(self.zones[place].end());
            self.zones[place] = Pages::default();
            self.corrupt_sectors.drop_zone(place);
            self.last[place].clear();
            let number = u8::try_from(place % self.zone_count).expect("zones are few");
            let (zone, kind) = (Zone(number), DiskIncidentKind::Wiped);
            self.incidents.push_back(DiskIncident { node, zone, offset: 0, size, kind });
        }
        for late in self.late.iter_mut().filter(|late| late.node == node) {
            late.superseded.fill(true);
        }
        true
    }

    /// The fault of a write that is due: its own, that of its disk, or a random one.
    pub(crate) fn fault_of(&self, slot: usize) -> Option<WriteFault> {
        let write = &self.writes[slot];
        if self.lacks_rest_of_sector(write) {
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
        let (rates, dice) = (&self.rates, write.dice);
        if rates.error_ppm > 0 && dice.chance_ppm(lane::ERROR, rates.error_ppm) {
            return Some(WriteFault::Failed);
        }
        if rates.is_healthy() {
            return None;
        }
        let place = self.place(write.request.node, write.request.zone);
        let fault = if dice.chance_ppm(lane::LOST, rates.lost_ppm) {
            WriteFault::Lost
        } else if dice.chance_ppm(lane::MISDIRECTED, rates.misdirected_ppm) {
            WriteFault::Misdirected
        } else {
            return None;
        };
        self.allows(DiskFaultClass::Silent, place, write.request.offset, write.request.bytes.len())
            .then_some(fault)
    }

    /// Reports a write as durable that is lost or misdirected.
    #[cold]
    pub(crate) fn complete_silently(&mut self, slot: usize, fault: WriteFault) {
        let write = &mut self.writes[slot];
        let Write { node, zone, offset, .. } = write.request;
        let dice = write.dice;
        let bytes = std::mem::take(&mut write.request.bytes);
        let place = self.place(node, zone);
        self.supersede(place, offset, bytes.len());
        let target = Target { place, pages: &self.zones[place] };
        self.corrupt_sectors.keep(&target, offset, bytes.len());
        self.zones[place].write(offset, &bytes);
        let target = Target { place, pages: &self.zones[place] };
        self.corrupt_sectors.forget_equal(&target, offset, bytes.len());
        let elsewhere = match fault {
            WriteFault::Misdirected => self.elsewhere(place, offset, bytes.len(), dice),
            WriteFault::Lost | WriteFault::Failed | WriteFault::Full => None,
        };
        let mut tell = |offset, kind| {
            let size = bytes.len() as u64;
            self.incidents.push_back(DiskIncident { node, zone, offset, size, kind });
        };
        match elsewhere {
            None => tell(offset, DiskIncidentKind::WriteLost),
            Some(there) => {
                let target = Target { place, pages: &self.zones[place] };
                self.corrupt_sectors.overwrite(&target, there, &bytes);
                tell(offset, DiskIncidentKind::WriteMisdirected);
                tell(there, DiskIncidentKind::Overwritten);
            }
        }
        self.writes[slot].request.bytes = bytes;
    }

    /// The address for a misdirected write: in sectors that may become corrupt, at the same offset
    /// within the sector.
    fn elsewhere(&self, place: usize, offset: u64, size: usize, dice: Dice) -> Option<u64> {
        let count = sectors(offset, size).count();
        let own = sector_number(offset);
        let may = |first: &usize| {
            first.abs_diff(own) >= count
                && (*first..*first + count)
                    .all(|sector| self.allows_sector(DiskFaultClass::Detectable, place, sector))
        };
        let among = 0..self.zones[place].end().saturating_sub(count - 1);
        let first = pick(among.filter(may), dice, lane::ELSEWHERE)?;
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
        let place = self.place(node, zone);
        if self.allows(
            DiskFaultClass::Detectable,
            place,
            write.request.offset,
            write.request.bytes.len(),
        ) {
            let target = if corruption == Corruption::Bit {
                CorruptionTarget::LastWritten
            } else {
                CorruptionTarget::At { offset: write.request.offset, size }
            };
            self.corrupt((node, zone), target, corruption, dice);
        }
    }

    /// Carries out a late write, except for sectors that were written in the meantime.
    #[cold]
    pub(crate) fn land(&mut self, slot: usize) {
        let place = self.late.iter().position(|late| late.slot == slot);
        let late = self.late.remove(place.expect("a late write is on the list"));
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
    pub(crate) fn supersede(&mut self, place: usize, offset: u64, size: usize) {
        for Late { place: other, offset: start, size: length, superseded, .. } in &mut self.late {
            if *other != place {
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
        let (place, size) =
            (self.place(read.request.node, read.request.zone), read.request.size as usize);
        buffer.begin(size);
        self.zones[place].read_into(read.request.offset, buffer);
        if !self.corrupt_sectors.is_empty() {
            self.corrupt_sectors.read(place, read.request.offset, buffer.bytes_mut());
        }
        let is_healthy = self.healthy.contains(read.request.node);
        // Old bytes in place of newer ones are a silent fault.
        let may_be_silent = self.allows(DiskFaultClass::Silent, place, read.request.offset, size);
        let failing = self.failing[read.request.node.index()];
        let fails =
            failing.reads || !is_healthy && read.dice.chance_ppm(lane::ERROR, self.rates.error_ppm);
        let mut tell = |kind| {
            let Read { node, zone, offset, .. } = read.request;
            let size = u64::from(read.request.size);
            self.incidents.push_back(DiskIncident { node, zone, offset, size, kind });
        };
        let error = if self.corrupt_sectors.is_unreadable(place, read.request.offset, size) {
            Some(DiskError::Unreadable)
        } else {
            fails.then_some(DiskError::Failed)
        };
        if let Some(error) = error {
            tell(DiskIncidentKind::ReadFailed);
            return Err(error);
        }
        let is_astray = may_be_silent
            && (failing.misreads
                || !is_healthy
                    && self.rates.misread_ppm > 0
                    && read.dice.chance_ppm(lane::MISREAD, self.rates.misread_ppm));
        if is_astray {
            tell(DiskIncidentKind::ReadMisdirected);
            self.misread(place, read, buffer.bytes_mut());
        }
        Ok(())
    }

    /// Replaces one sector of the result by another one of the zone.
    fn misread(&self, place: usize, read: &PendingRead, bytes: &mut [u8]) {
        let parts = sectors(read.request.offset, bytes.len());
        let Some(part) = pick(parts, read.dice, lane::MISREAD_SECTOR) else { return };
        let at = read.request.offset + part.start as u64;
        let end = self.zones[place].end().max(2) as u64 - 1;
        let other = usize::try_from(read.dice.up_to(lane::ELSEWHERE, end)).expect("below a count");
        let from = sector_offset(other) + in_sector(at) as u64;
        self.read_place(place, from, &mut bytes[part]);
    }
}

/// One of the items, by a lane of the dice.
fn pick<I: Iterator + Clone>(mut items: I, dice: Dice, lane: u64) -> Option<I::Item> {
    let most = items.clone().count().checked_sub(1)?;
    items.nth(usize::try_from(dice.up_to(lane, most as u64)).expect("below a count"))
}

/// The maximum number of bytes that one fault corrupts.
const ZONE_BYTES_MAX: usize = 1 << 30;
