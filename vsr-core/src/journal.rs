//! The write-ahead log: a chain of entries in memory, and two rings on disk.
//!
//! The ring of prepares contains whole entries. The ring of headers contains a redundant copy of
//! each header, written after its prepare is durable. An entry is durable when both writes are
//! complete. Each slot has at most one active write, so two versions never race. An acknowledgement
//! covers the whole log up to its entry. So after a crash, entries can be missing only after the
//! last acknowledged one.
//!
//! A disk can corrupt durable entries. A corrupt entry keeps its position in the log, so the
//! replica sends no nack for it. It is missing until a peer sends it: see [`Missing`].

mod header_ring;
mod missing;
mod retained;

pub use header_ring::HEADERS_PER_SECTOR;
pub use missing::Missing;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checksum::Checksum;
use crate::configuration::Configuration;
use crate::header::{Entry, Header};
use crate::io::{Effects, Token, Zone};
use crate::number::{ClusterId, OpNumber};
use crate::token::{Subject, Tokens};
use retained::RetainedEntries;

use header_ring::HeaderRing;

/// The log of one replica: all operations after its base, up to its head. Only corrupt entries may
/// be missing.
///
/// A slot is reused after a full lap of the ring, when a checkpoint covers the old entry.
#[derive(Debug)]
pub struct Journal {
    /// The header before the first operation.
    root: Header,
    /// The header of the last operation before the log, or the root. A checkpoint contains that
    /// operation.
    base: Header,
    /// Entries up to the base that another replica needs.
    retained: RetainedEntries,
    slots: Vec<Slot>,
    headers: HeaderRing,
    prepare_slot_size: u64,
    /// The op-number of the head (n).
    op: OpNumber,
    /// All entries up to this one are durable, or were durable and are corrupt now. At most `op`.
    durable_once: OpNumber,
    /// Corrupt entries of the log. Usually there are none.
    missing: BTreeMap<OpNumber, Missing>,
    /// Whether the checkpoint at the base is durable. Until then, no later entry counts as durable.
    is_base_durable: bool,
    /// Entries up to this one may be overwritten.
    reusable: OpNumber,
}

/// One slot of both rings.
#[derive(Clone, Debug, Default)]
struct Slot {
    /// The entry in the log.
    entry: Option<Arc<Entry>>,
    /// The entry on disk, if both rings agree.
    on_disk: Checksum,
    write: Option<SlotWrite>,
}

/// The active write of a slot. The log may have replaced the entry since it started.
#[derive(Clone, Debug)]
enum SlotWrite {
    /// The entry, into the ring of prepares.
    Prepare(Token, Arc<Entry>),
    /// The header with this checksum, into the ring of headers.
    Header(Checksum),
}

/// The effect of a completed write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// The durable prefix has grown.
    PrefixGrew,
    /// The durable prefix is the same as before.
    Unchanged,
}

impl Journal {
    /// An empty log.
    #[must_use]
    pub fn new(configuration: &Configuration) -> Self {
        let slot_count = usize::try_from(configuration.slots).expect("slots fit in memory");
        let mut slots = Vec::new();
        slots.resize(slot_count, Slot::default());
        Self {
            root: Header::root(ClusterId::NONE),
            base: Header::root(ClusterId::NONE),
            retained: RetainedEntries::default(),
            slots,
            headers: HeaderRing::new(configuration.slots),
            prepare_slot_size: configuration.prepare_slot_size(),
            op: OpNumber::ZERO,
            durable_once: OpNumber::ZERO,
            missing: BTreeMap::new(),
            is_base_durable: true,
            reusable: OpNumber::ZERO,
        }
    }

    /// The header before the first operation. It names the cluster.
    #[must_use]
    pub const fn root(&self) -> &Header {
        &self.root
    }

    /// Gives another root to an empty log.
    pub fn set_root(&mut self, root: &Header) {
        assert_eq!(self.op, OpNumber::ZERO);
        self.root = *root;
        self.base = *root;
    }

    /// The last operation before the log, or 0.
    #[must_use]
    pub const fn base(&self) -> OpNumber {
        self.base.op
    }

    /// The header of the base, or the root.
    #[must_use]
    pub const fn base_header(&self) -> &Header {
        &self.base
    }

    /// The op-number of the head (n).
    #[must_use]
    #[inline]
    pub const fn op(&self) -> OpNumber {
        self.op
    }

    /// All entries up to this one are durable.
    #[must_use]
    #[inline]
    pub fn durable(&self) -> OpNumber {
        match self.missing.first_key_value() {
            None => self.durable_once,
            Some((first, _)) => self.durable_once.min(first.minus(1)),
        }
    }

    /// All entries up to this one are or were durable. The replica may have acknowledged them.
    #[must_use]
    pub const fn durable_once(&self) -> OpNumber {
        self.durable_once
    }

    /// The last operation with a free slot.
    #[must_use]
    pub fn room(&self) -> OpNumber {
        self.reusable.plus(self.slots.len() as u64)
    }

    /// Whether the log is full until the next checkpoint is durable.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.op >= self.room()
    }

    /// Allows the log to overwrite entries up to `op`, because a checkpoint of `op` is durable.
    pub fn release(&mut self, op: OpNumber) {
        assert!(op >= self.reusable);
        self.reusable = op;
        if !self.is_base_durable && op >= self.base.op {
            self.is_base_durable = true;
            self.durable_once = self.base.op;
            self.advance();
        }
    }

    /// Restarts the log after the operation of `header`, which the current log does not contain.
    /// All entries are dropped. The log counts as durable up to `executed`, and further only when
    /// the checkpoint of the new base is durable.
    pub fn begin_at(&mut self, header: &Header, executed: OpNumber) {
        assert!(header.op > self.base.op);
        assert!(header.op >= executed);
        for slot in &mut self.slots {
            slot.entry = None;
        }
        self.missing.clear();
        self.retained.clear();
        self.base = *header;
        self.op = header.op;
        self.durable_once = executed;
        self.is_base_durable = false;
    }

    /// The header at `op`, which may be the base. `None` if `op` is after the head, if the entry is
    /// no longer in memory, or if the entry is corrupt and its header unknown.
    #[must_use]
    #[inline]
    pub fn header(&self, op: OpNumber) -> Option<&Header> {
        if op == self.base.op {
            return Some(&self.base);
        }
        match self.entry(op) {
            Some(entry) => Some(entry.header()),
            None => self.missing_header(op),
        }
    }

    /// The checksum of the header at `op`. It may be known although the header is not.
    #[must_use]
    pub fn checksum(&self, op: OpNumber) -> Option<Checksum> {
        match self.header(op) {
            Some(header) => Some(header.checksum),
            None => self.missing.get(&op).and_then(|missing| missing.expected.checksum()),
        }
    }

    /// The header of the head.
    #[must_use]
    #[inline]
    pub fn head(&self) -> &Header {
        self.header(self.op).expect("the header of the head is always known")
    }

    /// The entry at `op`. `None` outside the log, and for missing entries.
    #[must_use]
    #[inline]
    pub fn entry(&self, op: OpNumber) -> Option<&Arc<Entry>> {
        if op > self.op {
            return None;
        }
        if op <= self.base.op {
            return self.retained.entry(op, self.base.op);
        }
        let entry = self.slots[self.slot_of(op)].entry.as_ref();
        assert!(
            entry.map_or_else(|| self.missing.contains_key(&op), |entry| entry.header().op == op)
        );
        entry
    }

    /// The headers of the last `count` entries up to `op`, oldest first. The list starts after the
    /// base and after the last unknown header.
    #[must_use]
    pub fn headers_up_to(&self, op: OpNumber, count: u32) -> Vec<Header> {
        let first = op.minus(u64::from(count)).next().max(self.base.op);
        // The root has no entry.
        let first = first.max(OpNumber::ZERO.next());
        self.headers_between(first, op)
    }

    /// The headers from `first` to `last`, oldest first. The list starts after the last unknown
    /// header.
    #[must_use]
    pub fn headers_between(&self, first: OpNumber, last: OpNumber) -> Vec<Header> {
        let known = |op: u64| self.header(OpNumber::new(op)).copied();
        let mut headers: Vec<Header> = (first.get()..=last.get()).rev().map_while(known).collect();
        headers.reverse();
        headers
    }

    /// Appends `entry` and starts to write it, unless the disk has it.
    ///
    /// Returns whether the durable prefix has grown, because the disk already had the entry.
    pub fn append(
        &mut self,
        entry: Arc<Entry>,
        tokens: &mut Tokens,
        effects: &mut Effects,
    ) -> Written {
        let header = entry.header();
        assert_eq!(header.op, self.op.next());
        assert_eq!(header.parent, self.head().checksum);
        assert!(!self.is_full());
        let index = self.slot_of(header.op);
        self.op = header.op;
        let before = self.slots[index].entry.replace(entry);
        if let Some(before) = before {
            assert!(before.header().op <= self.reusable);
            self.base = *before.header();
            self.retained.push(before);
        }
        self.write_if_needed(index, tokens, effects);
        self.advance()
    }

    /// Adds an entry that was read from disk. `header_matches` states whether the ring of headers
    /// has it too.
    pub fn restore(
        &mut self,
        entry: Arc<Entry>,
        header_matches: bool,
        tokens: &mut Tokens,
        effects: &mut Effects,
    ) {
        let header = entry.header();
        assert_eq!(header.op, self.op.next());
        assert!(self.checksum(self.op).is_none_or(|before| before == header.parent));
        let index = self.slot_of(header.op);
        self.op = header.op;
        self.slots[index].entry = Some(Arc::clone(&entry));
        if header_matches {
            self.slots[index].on_disk = entry.header().checksum;
        } else {
            // The replica may have acknowledged the entry before the restart. It acknowledges it
            // again only when both rings have it.
            self.missing.insert(header.op, Missing::without_header(*header));
            self.write_header(index, entry.header(), tokens, effects);
        }
        self.advance();
    }

    /// Loads a part of the ring of headers from disk, starting at `slot`.
    pub fn load_headers(&mut self, slot: u32, bytes: &[u8]) {
        self.headers.load(slot, bytes);
    }

    /// The bytes in a slot of the ring of headers.
    #[must_use]
    pub fn redundant_header(&self, slot: usize) -> &[u8] {
        self.headers.header(slot)
    }

    /// Clears slots of the ring of headers that are not in the log.
    pub fn clear_headers(&mut self, slots: &[usize], tokens: &mut Tokens, effects: &mut Effects) {
        self.headers.clear(slots, tokens, effects);
    }

    /// Truncates the log after `op`, which must not be below the base.
    pub fn truncate(&mut self, op: OpNumber) {
        assert!(op <= self.op);
        assert!(op >= self.base.op);
        assert!(self.header(op).is_some(), "the header of the head is always known");
        while self.op > op {
            let index = self.slot_of(self.op);
            self.slots[index].entry = None;
            self.op = self.op.minus(1);
        }
        self.missing.split_off(&op.next());
        self.durable_once = self.durable_once.min(op);
    }

    /// Handles a completed write to the ring of prepares. Then writes the header, unless the log
    /// has replaced the entry.
    pub fn on_prepare_written(
        &mut self,
        slot: u32,
        token: Token,
        tokens: &mut Tokens,
        effects: &mut Effects,
    ) {
        let index = slot as usize;
        let Some(SlotWrite::Prepare(written, entry)) = self.slots[index].write.take() else {
            unreachable!("the slot has an active write of its prepare")
        };
        assert_eq!(written, token);
        if self.slots[index].wants(entry.header().checksum) {
            self.write_header(index, entry.header(), tokens, effects);
        } else {
            self.write_if_needed(index, tokens, effects);
        }
    }

    /// Handles a completed write to the ring of headers. The entries of these headers are durable
    /// now.
    pub fn on_headers_written(
        &mut self,
        sector: u32,
        token: Token,
        tokens: &mut Tokens,
        effects: &mut Effects,
    ) -> Written {
        let before = self.durable();
        for index in self.headers.on_written(sector, token, tokens, effects) {
            let Some(SlotWrite::Header(checksum)) = self.slots[index].write.take() else {
                unreachable!("the slot has an active write of its header")
            };
            self.slots[index].on_disk = checksum;
            self.finish_repair(index);
            self.write_if_needed(index, tokens, effects);
        }
        self.advance();
        if self.durable() > before { Written::PrefixGrew } else { Written::Unchanged }
    }

    /// Starts to write the entry of a slot, unless the disk has it or the slot has an active write.
    fn write_if_needed(&mut self, index: usize, tokens: &mut Tokens, effects: &mut Effects) {
        let slot = &mut self.slots[index];
        if slot.write.is_some() {
            return;
        }
        let Some(entry) = &slot.entry else { return };
        if slot.on_disk == entry.header().checksum {
            return;
        }
        slot.on_disk = Checksum::ZERO;
        let token = tokens.next(Subject::Prepare(place_of(index)));
        let offset = index as u64 * self.prepare_slot_size;
        effects.write(token, Zone::Prepares, offset, |bytes| {
            bytes.extend_from_slice(&entry.header().encode());
            bytes.extend_from_slice(entry.body());
        });
        slot.write = Some(SlotWrite::Prepare(token, Arc::clone(entry)));
    }

    fn write_header(
        &mut self,
        index: usize,
        header: &Header,
        tokens: &mut Tokens,
        effects: &mut Effects,
    ) {
        let before = self.slots[index].write.replace(SlotWrite::Header(header.checksum));
        assert!(before.is_none());
        self.headers.put(index, header, tokens, effects);
    }

    /// Advances the durable prefix as far as possible.
    fn advance(&mut self) -> Written {
        let before = self.durable_once;
        while self.is_base_durable && self.durable_once < self.op {
            let next = self.durable_once.next();
            let slot = &self.slots[self.slot_of(next)];
            if !slot.wants(slot.on_disk) && !self.missing.contains_key(&next) {
                break;
            }
            self.durable_once = next;
        }
        if self.durable_once > before { Written::PrefixGrew } else { Written::Unchanged }
    }

    #[inline]
    fn slot_of(&self, op: OpNumber) -> usize {
        // The remainder, because the number of slots is a power of two.
        let mask = self.slots.len() as u64 - 1;
        usize::try_from(op.get() & mask).expect("below the number of slots")
    }
}

impl Slot {
    /// Whether the log has the entry with this checksum here.
    fn wants(&self, checksum: Checksum) -> bool {
        self.entry.as_ref().is_some_and(|entry| entry.header().checksum == checksum)
    }
}

fn place_of(index: usize) -> u32 {
    u32::try_from(index).expect("slots are counted in 32 bits")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::header::Operation;
    use crate::io::Effect;
    use crate::number::ViewNumber;

    /// A journal on a disk that completes writes on demand.
    struct Bench {
        journal: Journal,
        tokens: Tokens,
        effects: Effects,
        in_flight: Vec<(Token, Subject)>,
    }

    impl Bench {
        fn new() -> Self {
            Self {
                journal: Journal::new(&Configuration::of(3)),
                tokens: Tokens::default(),
                effects: Effects::new(),
                in_flight: Vec::new(),
            }
        }

        /// Appends an entry of `view` and returns its checksum.
        fn append(&mut self, view: u64) -> Checksum {
            let head = self.journal.head();
            let mut header = Header {
                parent: head.checksum,
                op: head.op.next(),
                view: ViewNumber::new(view),
                operation: Operation::Apply,
                ..*head
            };
            header.seal();
            let entry = Arc::new(Entry::new(header, &[]).unwrap());
            self.journal.append(entry, &mut self.tokens, &mut self.effects);
            self.collect();
            header.checksum
        }

        fn collect(&mut self) {
            for effect in self.effects.drain().0 {
                if let Effect::Write { token, .. } = effect {
                    self.in_flight.push((token, Subject::of(token).unwrap()));
                }
            }
        }

        /// Completes the oldest active write that matches `wanted`.
        fn complete(&mut self, wanted: Subject) -> Written {
            let place = self.in_flight.iter().position(|(_, subject)| *subject == wanted);
            let (token, subject) = self.in_flight.remove(place.expect("the write is active"));
            let (tokens, effects) = (&mut self.tokens, &mut self.effects);
            let written = match subject {
                Subject::Prepare(slot) => {
                    self.journal.on_prepare_written(slot, token, tokens, effects);
                    Written::Unchanged
                }
                Subject::HeaderSector(sector) => {
                    self.journal.on_headers_written(sector, token, tokens, effects)
                }
                Subject::SuperblockCopy(_)
                | Subject::HeaderRing
                | Subject::CheckpointIndex
                | Subject::CheckpointPage(_) => {
                    panic!("the journal has no such write")
                }
            };
            self.collect();
            written
        }
    }

    #[test]
    fn entry_is_durable_when_its_header_is_written() {
        let mut bench = Bench::new();
        bench.append(0);
        assert_eq!(bench.in_flight.len(), 1, "the header is not written yet");
        bench.complete(Subject::Prepare(1));
        assert_eq!(bench.journal.durable(), OpNumber::ZERO);
        assert_eq!(bench.complete(Subject::HeaderSector(0)), Written::PrefixGrew);
        assert_eq!(bench.journal.durable(), OpNumber::new(1));
        // A header on disk would prove an entry that a crash may still tear.
    }

    #[test]
    fn entry_after_a_gap_is_not_durable() {
        let mut bench = Bench::new();
        bench.append(0);
        bench.append(0);
        bench.complete(Subject::Prepare(2));
        assert_eq!(bench.complete(Subject::HeaderSector(0)), Written::Unchanged);
        assert_eq!(bench.journal.durable(), OpNumber::ZERO);
        bench.complete(Subject::Prepare(1));
        bench.complete(Subject::HeaderSector(0));
        assert_eq!(bench.journal.durable(), OpNumber::new(2));
        // After a crash, the log would end at the gap and lose the acknowledged entry.
    }

    #[test]
    fn sector_of_headers_has_one_active_write() {
        let mut bench = Bench::new();
        for _ in 0..3 {
            bench.append(0);
        }
        for slot in 1..=3 {
            bench.complete(Subject::Prepare(slot));
        }
        assert_eq!(bench.in_flight.len(), 1);
        bench.complete(Subject::HeaderSector(0));
        assert_eq!(bench.journal.durable(), OpNumber::new(1));
        assert_eq!(bench.in_flight.len(), 1, "the other two share a write");
        bench.complete(Subject::HeaderSector(0));
        assert_eq!(bench.journal.durable(), OpNumber::new(3));
        // With two active writes of one sector, the older one could finish last and remove the
        // newer header.
    }

    #[test]
    fn slot_has_one_active_write() {
        let mut bench = Bench::new();
        let old = bench.append(0);
        bench.journal.truncate(OpNumber::ZERO);
        let new = bench.append(1);
        assert_ne!(old, new);
        assert_eq!(bench.in_flight.len(), 1, "the old write must end first");
        bench.complete(Subject::Prepare(1));
        // The next write is the new prepare, not the header of the old one.
        assert_eq!(bench.in_flight[0].1, Subject::Prepare(1));
        bench.complete(Subject::Prepare(1));
        bench.complete(Subject::HeaderSector(0));
        assert_eq!(bench.journal.durable(), OpNumber::new(1));
        // Two writes to one slot may finish in any order, so the older one could remain.
    }

    #[test]
    fn reappended_entry_is_durable_unless_its_slot_was_overwritten() {
        let mut bench = Bench::new();
        bench.append(0);
        bench.complete(Subject::Prepare(1));
        bench.complete(Subject::HeaderSector(0));
        bench.journal.truncate(OpNumber::ZERO);
        bench.append(0);
        assert_eq!(bench.journal.durable(), OpNumber::new(1), "the disk still has the entry");
        bench.journal.truncate(OpNumber::ZERO);
        bench.append(1);
        bench.journal.truncate(OpNumber::ZERO);
        bench.append(0);
        assert_eq!(bench.journal.durable(), OpNumber::ZERO, "another entry is being written there");
        // The older completion must not acknowledge the newer entry.
    }
}
