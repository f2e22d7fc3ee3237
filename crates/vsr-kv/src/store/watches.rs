//! The keys that clients watch. They are replicated, so a watch survives a change of the primary.
//!
//! `WATCH` adds its keys and returns a ticket, and a change of a key removes it. So a key is
//! unchanged if it has been here since the ticket. Clients never remove a watch. The oldest ones
//! are dropped instead, and their transactions fail as after a change. Keys with equal hashes have
//! the same effect.

use std::collections::BTreeMap;

use vsr_core::checksum::Checksum;

/// A watch lasts until clients have watched at least this many keys after it.
pub(super) const WATCHES_KEPT: u16 = 4096;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Watches {
    /// The last ticket. Each watched key gets the next one.
    ticket: i64,
    by_hash: BTreeMap<[u8; 8], Watch>,
}

/// The first and the last ticket of a key since its last change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Watch {
    first: i64,
    last: i64,
}

impl Watches {
    /// Returns a ticket for all `keys`.
    pub(super) fn add(&mut self, keys: &[&[u8]]) -> i64 {
        for key in keys {
            self.ticket += 1;
            let new = Watch { first: self.ticket, last: self.ticket };
            self.by_hash.entry(hash(key)).or_insert(new).last = self.ticket;
            if self.by_hash.len() > 2 * usize::from(WATCHES_KEPT) {
                let oldest = self.ticket - i64::from(WATCHES_KEPT);
                self.by_hash.retain(|_, watch| watch.last >= oldest);
            }
        }
        self.ticket
    }

    pub(super) fn note_change(&mut self, key: &[u8]) {
        if !self.by_hash.is_empty() {
            self.by_hash.remove(&hash(key));
        }
    }

    pub(super) fn is_unchanged(&self, key: &[u8], ticket: i64) -> bool {
        self.by_hash.get(&hash(key)).is_some_and(|watch| watch.first <= ticket)
    }

    /// Appends the last ticket, and then hash, first and last ticket of each key: 8 bytes each.
    pub(super) fn encode(&self, to: &mut Vec<u8>) {
        to.extend_from_slice(&self.ticket.to_le_bytes());
        for (hash, Watch { first, last }) in &self.by_hash {
            to.extend_from_slice([*hash, first.to_le_bytes(), last.to_le_bytes()].as_flattened());
        }
    }

    pub(super) fn decode(words: &[[u8; 8]]) -> Self {
        let Some((ticket, watches)) = words.split_first() else { return Self::default() };
        let number = |bytes: &[u8; 8]| i64::from_le_bytes(*bytes);
        let watch = |[hash, first, last]: &[[u8; 8]; 3]| {
            (*hash, Watch { first: number(first), last: number(last) })
        };
        Self { ticket: number(ticket), by_hash: watches.as_chunks().0.iter().map(watch).collect() }
    }
}

fn hash(key: &[u8]) -> [u8; 8] {
    *Checksum::of(key).get().to_le_bytes().first_chunk().expect("a checksum has 16 bytes")
}
