//! Reads the log after a start. [`crate::slot_recovery`] classifies each slot.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Replica;
use crate::checksum::Checksum;
use crate::configuration::SECTOR_SIZE;
use crate::header::{Entry, HEADER_SIZE, Header};
use crate::io::{Effects, Event, Halt};
use crate::journal::{HEADERS_PER_SECTOR, Missing};
use crate::number::OpNumber;
use crate::slot_recovery::{
    Expected, NextEntry, SlotContent, SlotDecision, classify_durable, classify_next,
    may_be_acknowledged,
};
use crate::state_machine::StateMachine;
use crate::superblock::Superblock;
use crate::token::Subject;

/// The number of entries that are read in parallel.
const READ_AHEAD: u64 = 16;

/// How often the ring of headers is read again if all readings differ.
const REREADS_MAX: usize = 8;

/// The progress of reading the log.
#[derive(Debug, Default)]
pub(super) struct LogRecovery {
    /// The number of unread sectors in the ring of headers, if they are read separately.
    sectors_left: u32,
    /// The checksums of the readings of the ring of headers that had a corrupt header.
    doubtful_rings: Vec<Checksum>,
    /// The slots of the ring of prepares, starting after the head of the journal. `None` while a
    /// read is active.
    slots: VecDeque<Option<Slot>>,
    /// The number of formerly durable slots that are still unread. `None` before they are counted
    /// and after they are classified.
    durable_left: Option<u64>,
    /// The number of slots after the log that may have contained acknowledged entries. `None` while
    /// no slot is uncertain.
    uncertain_slots: Option<usize>,
    /// The slots with an unreadable sector, and the size of the part that is being read.
    parts: BTreeMap<u32, u32>,
    /// Whether the end of the log has been found.
    is_done: bool,
}

/// The content of a slot in the ring of prepares.
#[derive(Clone, Debug)]
enum Slot {
    Intact(Arc<Entry>),
    Blank,
    Corrupt,
}

impl LogRecovery {
    pub(super) const fn is_done(&self) -> bool {
        self.is_done
    }
}

impl Slot {
    /// Classifies the bytes of a slot. `None` means that the disk has lost some of them.
    fn of(bytes: Option<&[u8]>) -> Self {
        let Some(bytes) = bytes else { return Self::Corrupt };
        match decode_entry(bytes) {
            Some(entry) => Self::Intact(Arc::new(entry)),
            None if is_blank(bytes) => Self::Blank,
            None => Self::Corrupt,
        }
    }
}

/// Whether all bytes are zero. It compares whole blocks, because most slots were never written.
fn is_blank(bytes: &[u8]) -> bool {
    const ZEROS: [u8; 256] = [0; 256];
    bytes.chunks(ZEROS.len()).all(|block| *block == ZEROS[..block.len()])
}

/// The size of an entry in whole sectors.
fn size_on_disk(header: &Header) -> Option<u32> {
    u32::try_from((HEADER_SIZE as u64 + u64::from(header.size)).next_multiple_of(SECTOR_SIZE)).ok()
}

/// Decodes an entry. `None` unless header and body are intact and belong together.
pub(super) fn decode_entry(bytes: &[u8]) -> Option<Entry> {
    let header = Header::decode(bytes)?;
    let end = HEADER_SIZE.checked_add(usize::try_from(header.size).ok()?)?;
    Entry::new(header, bytes.get(HEADER_SIZE..end)?)
}

impl<S: StateMachine> Replica<S> {
    /// Handles the ring of headers. If the disk has lost a part of it, the replica reads each
    /// sector separately.
    pub(super) fn on_header_ring_read(&mut self, bytes: Option<&[u8]>, effects: &mut Effects) {
        let slots = self.configuration.slots;
        if let Some(bytes) = bytes {
            self.journal.load_headers(0, bytes);
            self.on_ring_loaded(effects);
            return;
        }
        // Unreadable sectors keep these invalid headers.
        self.journal.load_headers(0, &alloc::vec![u8::MAX; slots as usize * HEADER_SIZE]);
        let sectors = slots.div_ceil(HEADERS_PER_SECTOR);
        let recovery = self.recovery.as_mut().expect("recovery is in progress");
        recovery.log.sectors_left = sectors;
        for sector in 0..sectors {
            self.read(Subject::HeaderSector(sector), effects);
        }
    }

    /// Handles a sector of the ring of headers.
    pub(super) fn on_headers_read(
        &mut self,
        sector: u32,
        bytes: Option<&[u8]>,
        effects: &mut Effects,
    ) {
        if let Some(bytes) = bytes {
            self.journal.load_headers(sector * HEADERS_PER_SECTOR, bytes);
        }
        let log = &mut self.recovery.as_mut().expect("recovery is in progress").log;
        log.sectors_left -= 1;
        if log.sectors_left == 0 {
            self.on_ring_loaded(effects);
        }
    }

    /// Continues when the ring of headers looks intact, or two readings agree. The replica writes
    /// the ring back, so a misread header would become corrupt on the disk.
    fn on_ring_loaded(&mut self, effects: &mut Effects) {
        let ops = || (0..self.configuration.slots).map(|slot| OpNumber::new(slot.into()));
        if ops().any(|op| self.redundant_header_at(op) == SlotContent::Corrupt) {
            let headers = ops().flat_map(|op| self.journal.redundant_header(self.slot_of(op)));
            let reading = Checksum::of(&headers.copied().collect::<Vec<u8>>());
            let log = &mut self.recovery.as_mut().expect("recovery is in progress").log;
            if !log.doubtful_rings.contains(&reading) && log.doubtful_rings.len() < REREADS_MAX {
                log.doubtful_rings.push(reading);
                self.read(Subject::HeaderRing, effects);
                return;
            }
        }
        self.read_entries(effects);
    }

    /// Reads the entries after the checkpoint, oldest first.
    fn read_entries(&mut self, effects: &mut Effects) {
        let recovery = self.recovery.as_mut().expect("recovery is in progress");
        let found = recovery.found.as_ref().expect("the superblock is read before the log");
        recovery.log.durable_left = Some(found.op.get().saturating_sub(self.journal.op().get()));
        for _ in 0..READ_AHEAD {
            self.read_next_entry(effects);
        }
        self.restore_log(effects);
    }

    fn read_next_entry(&mut self, effects: &mut Effects) {
        let log = &mut self.recovery.as_mut().expect("recovery is in progress").log;
        let op = self.journal.op().plus(log.slots.len() as u64 + 1);
        if op > self.journal.room() {
            return;
        }
        let slot = op.get() % u64::from(self.configuration.slots);
        log.slots.push_back(None);
        self.read(Subject::Prepare(u32::try_from(slot).expect("a slot")), effects);
    }

    /// The size of a slot in the ring of prepares.
    fn slot_size(&self) -> u32 {
        u32::try_from(self.configuration.prepare_slot_size()).expect("a few sectors")
    }

    /// The number of bytes to read of a slot in the ring of prepares.
    pub(super) fn size_to_read(&self, slot: u32) -> u32 {
        let part = match &self.recovery {
            Some(recovery) => recovery.log.parts.get(&slot).copied(),
            None => {
                let op = self.journal.wanted().find(|(op, _)| self.slot_of(*op) == slot as usize);
                op.and_then(|(op, _)| self.journal.header(op)).and_then(size_on_disk)
            }
        };
        part.unwrap_or_else(|| self.slot_size())
    }

    /// The size to read next after this result. An entry may not use all sectors of its slot, and
    /// an unused one may be unreadable. So the first sector is read alone, and then the rest of the
    /// entry. `None` if the result is final.
    fn next_part(&self, slot: u32, bytes: Option<&[u8]>) -> Option<u32> {
        let sector = u32::try_from(SECTOR_SIZE).expect("small");
        let log = &self.recovery.as_ref()?.log;
        let size = match (log.parts.get(&slot), bytes) {
            (None, None) => sector,
            (Some(part), Some(bytes)) if *part == sector => size_on_disk(&Header::decode(bytes)?)?,
            (None | Some(_), _) => return None,
        };
        let is_new = log.parts.get(&slot) != Some(&size);
        (is_new && size < self.slot_size()).then_some(size)
    }

    /// Handles a slot of the ring of prepares. Reads complete in any order, and some slots may no
    /// longer be needed.
    pub(super) fn on_prepare_read(
        &mut self,
        slot: u32,
        bytes: Option<&[u8]>,
        effects: &mut Effects,
    ) {
        let part = self.next_part(slot, bytes);
        let Some(recovery) = self.recovery.as_mut().filter(|recovery| !recovery.log.is_done) else {
            return;
        };
        let log = &mut recovery.log;
        if let Some(size) = part {
            log.parts.insert(slot, size);
            self.read(Subject::Prepare(slot), effects);
            return;
        }
        let slots = u64::from(self.configuration.slots);
        let first = self.journal.op().next().get();
        let place = (u64::from(slot) + slots - first % slots) % slots;
        log.slots[usize::try_from(place).expect("a slot")] = Some(Slot::of(bytes));
        if let Some(left) = &mut log.durable_left {
            let found = recovery.found.as_ref().expect("the superblock is read before the log");
            if first + place <= found.op.get() {
                *left -= 1;
            }
            self.read_next_entry(effects);
        }
        self.restore_log(effects);
    }

    /// Adds entries to the log: first all formerly durable ones, then the following ones in order.
    fn restore_log(&mut self, effects: &mut Effects) {
        let log = &mut self.recovery.as_mut().expect("recovery is in progress").log;
        match log.durable_left {
            Some(0) => log.durable_left = None,
            Some(_) => return,
            None => {}
        }
        if !self.restore_durable(effects) {
            self.halt(Halt::LogDamaged, effects);
            return;
        }
        while self.recovery.as_ref().is_some_and(|recovery| !recovery.log.is_done) {
            if !self.restore_next(effects) {
                return;
            }
        }
        let needs_peer = self.is_incomplete() || self.uncertain_head.is_some();
        let is_for_salvage = self.recovery.as_ref().is_some_and(|it| it.is_for_salvage);
        if needs_peer && !self.has_peer() && !is_for_salvage {
            let is_log_intact = !self.checkpoints.is_corrupt();
            let halt = if is_log_intact { Halt::LogDamaged } else { Halt::CheckpointDamaged };
            self.halt(halt, effects);
            return;
        }
        self.finish_recovery(effects);
    }

    /// Classifies the entries that were durable when the superblock was written, from the last one
    /// down. Returns false if they are not a valid log.
    fn restore_durable(&mut self, effects: &mut Effects) -> bool {
        let found = self.recovery.as_ref().and_then(|recovery| recovery.found.as_ref());
        let found = found.expect("the superblock is read before the log");
        if found.op <= self.journal.op() {
            return true;
        }
        let mut decisions = Vec::new();
        let mut expected = Expected::Unknown;
        for op in (self.journal.op().next().get()..=found.op.get()).rev().map(OpNumber::new) {
            if let Some(header) = header_in(found, op) {
                expected = Expected::Header(*header);
            }
            let (prepare, redundant) = self.found_at(op);
            let decision = classify_durable(expected, &prepare, &redundant);
            expected = match (decision, prepare) {
                (SlotDecision::Repair(known), _) => known.before(),
                (_, SlotContent::Intact(header)) => Expected::Header(header).before(),
                (_, SlotContent::Blank | SlotContent::Corrupt) => Expected::Unknown,
            };
            decisions.push(decision);
        }
        let base = self.journal.head().checksum;
        let leads_to_base = expected.checksum().is_none_or(|checksum| checksum == base);
        if found.headers.is_empty() || !leads_to_base {
            return false;
        }
        while let Some(decision) = decisions.pop() {
            self.restore(decision, effects);
        }
        true
    }

    /// Classifies the slot after the log. Returns false while it is unread.
    fn restore_next(&mut self, effects: &mut Effects) -> bool {
        let recovery = self.recovery.as_mut().expect("recovery is in progress");
        if let Some(uncertain_slots) = recovery.log.uncertain_slots {
            return self.find_uncertain_end(uncertain_slots, effects);
        }
        let found = recovery.found.as_ref().expect("the superblock is read before the log");
        let (view, log_view, is_new) = (found.view, found.log_view, found.is_new);
        if matches!(recovery.log.slots.front(), Some(None)) {
            return false;
        }
        let next = NextEntry {
            op: self.journal.op().next(),
            parent: self.journal.head().checksum,
            log_view,
        };
        // During a view change, the log ends at the operation in the superblock. It also ends when
        // no slot is left.
        let is_end = view > log_view || is_new || recovery.log.slots.is_empty();
        let decision = if is_end {
            SlotDecision::End
        } else {
            let (prepare, redundant) = self.found_at(next.op);
            classify_next(&next, &prepare, &redundant)
        };
        match decision {
            SlotDecision::Clean | SlotDecision::FixHeader | SlotDecision::Repair(_) => {
                self.restore(decision, effects);
                self.read_next_entry(effects);
                return true;
            }
            SlotDecision::End | SlotDecision::Torn => {}
            SlotDecision::Uncertain => {
                self.recovery.as_mut().expect("recovery is in progress").log.uncertain_slots =
                    Some(1);
                return true;
            }
        }
        self.recovery.as_mut().expect("recovery is in progress").log.is_done = true;
        true
    }

    /// Searches for the last entry that may have been acknowledged. It is before the first slot
    /// without a trace of this view. Returns false while the next slot is unread.
    fn find_uncertain_end(&mut self, uncertain_slots: usize, effects: &mut Effects) -> bool {
        self.read_next_entry(effects);
        let recovery = self.recovery.as_mut().expect("recovery is in progress");
        let log_view =
            recovery.found.as_ref().expect("the superblock is read before the log").log_view;
        let op = self.journal.op().plus(uncertain_slots as u64 + 1);
        match recovery.log.slots.get(uncertain_slots) {
            Some(None) => return false,
            Some(Some(_)) => {
                let (prepare, redundant) = self.found_at(op);
                if may_be_acknowledged(op, log_view, &prepare, &redundant) {
                    let log = &mut self.recovery.as_mut().expect("recovery is in progress").log;
                    log.uncertain_slots = Some(uncertain_slots + 1);
                    return true;
                }
            }
            None => {}
        }
        self.mark_head_uncertain(op.minus(1), effects);
        self.recovery.as_mut().expect("recovery is in progress").log.is_done = true;
        true
    }

    /// The content of both rings in the slot of `op`, which must have been read.
    fn found_at(&self, op: OpNumber) -> (SlotContent, SlotContent) {
        let log = &self.recovery.as_ref().expect("recovery is in progress").log;
        let place = op.get() - self.journal.op().next().get();
        let place = usize::try_from(place).expect("a slot");
        let prepare = match &log.slots[place] {
            Some(Slot::Intact(entry)) => self.classify_header(Some(*entry.header()), op),
            Some(Slot::Blank) => SlotContent::Blank,
            Some(Slot::Corrupt) | None => SlotContent::Corrupt,
        };
        (prepare, self.redundant_header_at(op))
    }

    /// The content of the ring of headers in the slot of `op`.
    fn redundant_header_at(&self, op: OpNumber) -> SlotContent {
        let bytes = self.journal.redundant_header(self.slot_of(op));
        if is_blank(bytes) {
            return SlotContent::Blank;
        }
        self.classify_header(Header::decode(bytes), op)
    }

    fn classify_header(&self, decoded: Option<Header>, op: OpNumber) -> SlotContent {
        let slots = u64::from(self.configuration.slots);
        let ours = decoded.filter(|header| header.cluster == self.cluster());
        SlotContent::from_header(ours, op.get() % slots, slots)
    }

    pub(super) fn slot_of(&self, op: OpNumber) -> usize {
        let slot = op.get() % u64::from(self.configuration.slots);
        usize::try_from(slot).expect("a slot")
    }

    /// Clears the corrupt headers after the end of the log, which is known. Otherwise a torn entry
    /// in such a slot would look like an acknowledged one after the next restart.
    pub(super) fn clear_corrupt_headers(&mut self, effects: &mut Effects) {
        let unused = self.journal.op().next().get()..=self.journal.room().get();
        let is_corrupt = |op: &OpNumber| self.redundant_header_at(*op) == SlotContent::Corrupt;
        let corrupt = unused.map(OpNumber::new).filter(is_corrupt).map(|op| self.slot_of(op));
        let corrupt: Vec<usize> = corrupt.collect();
        self.journal.clear_headers(&corrupt, &mut self.tokens, effects);
    }

    /// Adds the next slot to the log according to the decision.
    fn restore(&mut self, decision: SlotDecision, effects: &mut Effects) {
        let log = &mut self.recovery.as_mut().expect("recovery is in progress").log;
        let slot = log.slots.pop_front().flatten().expect("the slot was classified");
        let op = self.journal.op().next();
        let entry = match slot {
            Slot::Intact(entry) if entry.header().op == op => Some(entry),
            Slot::Intact(_) | Slot::Blank | Slot::Corrupt => None,
        };
        match (decision, entry) {
            (SlotDecision::Clean | SlotDecision::FixHeader, Some(entry)) => {
                let header_matches = decision == SlotDecision::Clean;
                self.journal.restore(entry, header_matches, &mut self.tokens, effects);
            }
            (SlotDecision::Repair(expected), entry) => {
                let found = entry.filter(|_| expected == Expected::Unknown);
                self.journal.restore_missing(Missing::new(expected, found));
                effects.event(Event::CorruptionFound { op });
            }
            (
                SlotDecision::Clean
                | SlotDecision::FixHeader
                | SlotDecision::End
                | SlotDecision::Torn,
                _,
            )
            | (SlotDecision::Uncertain, _) => unreachable!("only entries of the log are restored"),
        }
    }
}

/// The header at `op` in the superblock.
fn header_in(found: &Superblock, op: OpNumber) -> Option<&Header> {
    let first = found.headers.first()?.op;
    let place = op.get().checked_sub(first.get())?;
    found.headers.get(usize::try_from(place).ok()?)
}
