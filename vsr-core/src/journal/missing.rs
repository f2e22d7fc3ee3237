//! Corrupt log entries and their repair.

use alloc::sync::Arc;

use super::Journal;
use crate::checksum::Checksum;
use crate::header::{Entry, Header};
use crate::io::Effects;
use crate::number::OpNumber;
use crate::slot_recovery::Expected;
use crate::token::Tokens;

/// An entry of the log that is not intact in both rings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The known identity of the entry.
    pub expected: Expected,
    /// An intact entry in the same slot. It may be the missing one, but its checksum is not
    /// confirmed.
    pub found: Option<Arc<Entry>>,
    place: Place,
}

/// The place where the replica has an intact copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// Nowhere. A peer must send the entry.
    Elsewhere,
    /// In memory, after a peer sent the entry. It is being written.
    Memory,
    /// On disk. Only its redundant header is being written.
    Disk,
}

impl Missing {
    /// A missing entry that a peer must send.
    #[must_use]
    pub const fn new(expected: Expected, found: Option<Arc<Entry>>) -> Self {
        Self { expected, found, place: Place::Elsewhere }
    }

    /// An entry that lacks only its redundant header.
    pub(super) const fn without_header(header: Header) -> Self {
        Self { expected: Expected::Header(header), found: None, place: Place::Disk }
    }
}

impl Journal {
    /// Adds the next missing entry after a start.
    pub fn restore_missing(&mut self, missing: Missing) {
        self.op = self.op.next();
        self.missing.insert(self.op, missing);
        self.advance();
    }

    /// Whether any entry is missing or not yet durable again.
    #[must_use]
    pub fn has_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Whether the entry at `op` is missing or not yet durable again.
    #[must_use]
    pub fn is_missing(&self, op: OpNumber) -> bool {
        self.missing.contains_key(&op)
    }

    /// Whether the entry at `op` is corrupt on disk.
    #[must_use]
    pub fn is_corrupt(&self, op: OpNumber) -> bool {
        self.missing.get(&op).is_some_and(|missing| missing.place != Place::Disk)
    }

    /// The first missing entry.
    #[must_use]
    pub fn first_missing(&self) -> Option<OpNumber> {
        self.missing.first_key_value().map(|(op, _)| *op)
    }

    /// The missing entries that can be requested by checksum, oldest first.
    pub fn wanted(&self) -> impl Iterator<Item = (OpNumber, Checksum)> + '_ {
        let wanted = |(op, missing): (&OpNumber, &Missing)| {
            let checksum = missing.expected.checksum()?;
            (missing.place == Place::Elsewhere).then_some((*op, checksum))
        };
        self.missing.iter().filter_map(wanted)
    }

    /// Whether `entry` is missing here.
    #[must_use]
    pub fn wants(&self, entry: &Entry) -> bool {
        self.missing.get(&entry.header().op).is_some_and(|missing| {
            missing.place == Place::Elsewhere
                && missing.expected.checksum() == Some(entry.header().checksum)
        })
    }

    /// Stores the header of a missing entry if only its checksum was known.
    pub fn learn_header(&mut self, header: &Header) {
        if let Some(missing) = self.missing.get_mut(&header.op)
            && missing.expected == Expected::Checksum(header.checksum)
        {
            missing.expected = Expected::Header(*header);
        }
    }

    /// Accepts a missing entry and starts to write it.
    ///
    /// The entry contains the checksum of its predecessor. If that checksum confirms an entry that
    /// was found on disk, the replica accepts the predecessor too.
    pub fn repair(&mut self, entry: Arc<Entry>, tokens: &mut Tokens, effects: &mut Effects) {
        assert!(self.wants(&entry));
        let mut next = Some(entry);
        while let Some(entry) = next {
            let header = *entry.header();
            let missing = self.missing.get_mut(&header.op).expect("the entry is missing");
            let expected = Expected::Header(header);
            *missing = Missing { expected, found: None, place: Place::Memory };
            let index = self.slot_of(header.op);
            self.slots[index].entry = Some(entry);
            self.write_if_needed(index, tokens, effects);
            next = self.learn_checksum(header.op.minus(1), header.parent);
        }
    }

    /// As [`Journal::repair`], for an entry that was read from its own slot. Only its redundant
    /// header is written: a crash could tear what may be the last intact copy.
    pub fn repair_in_place(
        &mut self,
        entry: Arc<Entry>,
        tokens: &mut Tokens,
        effects: &mut Effects,
    ) {
        assert!(self.wants(&entry));
        let mut next = Some(entry);
        while let Some(entry) = next {
            let header = *entry.header();
            self.missing.insert(header.op, Missing::without_header(header));
            let index = self.slot_of(header.op);
            self.slots[index].entry = Some(entry);
            self.write_header(index, &header, tokens, effects);
            next = self.learn_checksum(header.op.minus(1), header.parent);
        }
    }

    /// Stores the checksum of the missing entry at `op`. Returns the entry found on disk if it
    /// matches.
    fn learn_checksum(&mut self, op: OpNumber, checksum: Checksum) -> Option<Arc<Entry>> {
        let missing = self.missing.get_mut(&op)?;
        if missing.expected != Expected::Unknown {
            return None;
        }
        missing.expected = Expected::Checksum(checksum);
        missing.found.take().filter(|found| found.header().checksum == checksum)
    }

    /// Removes the entry of a slot from the missing ones if the disk has it.
    pub(super) fn finish_repair(&mut self, index: usize) {
        let slot = &self.slots[index];
        let Some(entry) = slot.entry.as_ref().filter(|_| slot.wants(slot.on_disk)) else { return };
        self.missing.remove(&entry.header().op);
    }

    pub(super) fn missing_header(&self, op: OpNumber) -> Option<&Header> {
        match &self.missing.get(&op)?.expected {
            Expected::Header(header) => Some(header),
            Expected::Checksum(_) | Expected::Unknown => None,
        }
    }

    /// Whether the log may contain the operation of `header`. This is also true if the checksum of
    /// its own entry is unknown.
    #[must_use]
    pub fn may_contain(&self, header: &Header) -> bool {
        header.op <= self.op
            && header.op >= self.base.op
            && self.checksum(header.op).is_none_or(|checksum| checksum == header.checksum)
    }

    /// Drops all entries up to `header`, missing or not, because a durable checkpoint covers them.
    pub fn drop_covered(&mut self, header: &Header) {
        assert!(self.may_contain(header));
        for op in self.base.op.next().get()..=header.op.get() {
            let index = self.slot_of(OpNumber::new(op));
            self.slots[index].entry = None;
        }
        self.missing = self.missing.split_off(&header.op.next());
        self.retained.clear();
        self.base = *header;
        self.durable_once = self.durable_once.max(header.op);
        self.advance();
    }
}
