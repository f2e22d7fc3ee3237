//! Keys with their values, deadlines and watches.
//!
//! Until the first command of level 2, the map has keys and values as they are, and the snapshot is
//! empty. So the checkpoints equal those of level 1, byte for byte. From then on, the first
//! byte `ff` is reserved in the map:
//!
//! | key in the map | value |
//! |---|---|
//! | a key that does not begin with `ff` | its value |
//! | `ff 00`, a key | its deadline |
//! | `ff 01`, a deadline, its key | none. This sorts the keys by their deadlines |
//! | `ff`, a key that begins with `ff` | its value |
//!
//! A deadline is the last millisecond since 1970 in which its key exists: 8 bytes, big-endian. The
//! snapshot has the number of deadlines, 8 bytes, and the watches.

use std::borrow::Cow;

use vsr_core::paged_map::PagedMap;

use super::watches::Watches;

const RESERVED: u8 = 0xff;
const DEADLINE_OF: &[u8] = &[RESERVED, 0];
const BY_DEADLINE: &[u8] = &[RESERVED, 1];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Keyspace {
    pub(super) map: PagedMap,
    pub(super) watches: Watches,
    is_upgraded: bool,
    deadline_count: u64,
}

impl Keyspace {
    /// Changes to the layout with deadlines, once.
    pub(super) fn upgrade(&mut self) {
        if std::mem::replace(&mut self.is_upgraded, true) {
            return;
        }
        let owned = |(key, value): (&[u8], &[u8])| (key.to_vec(), value.to_vec());
        let moved: Vec<_> = self.map.iter_from(&[RESERVED]).map(owned).collect();
        for (key, _) in &moved {
            self.map.remove(key);
        }
        for (key, value) in &moved {
            self.set(key, value);
        }
    }

    /// The number of keys, even if they are due.
    pub(super) fn len(&self) -> usize {
        self.map
            .len()
            .saturating_sub(usize::try_from(2 * self.deadline_count).unwrap_or(usize::MAX))
    }

    /// The key in the map that has the value.
    fn place<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]> {
        if self.is_upgraded && key.first() == Some(&RESERVED) {
            return [&[RESERVED], key].concat().into();
        }
        key.into()
    }

    /// The value of a key, even if it is due.
    pub(super) fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.map.get(&self.place(key))
    }

    /// Sets the value of a key, and keeps its deadline.
    pub(super) fn set(&mut self, key: &[u8], value: &[u8]) {
        self.map.insert(&self.place(key), value);
        self.watches.note_change(key);
    }

    /// Returns whether the key had a value.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        let had_value = self.map.remove(&self.place(key));
        if had_value {
            self.set_deadline(key, None);
            self.watches.note_change(key);
        }
        had_value
    }

    pub(super) fn deadline(&self, key: &[u8]) -> Option<i64> {
        if self.deadline_count == 0 {
            return None;
        }
        let bytes = self.map.get(&[DEADLINE_OF, key].concat())?;
        bytes.try_into().ok().map(i64::from_be_bytes)
    }

    /// Sets a positive deadline of a key with a value, or removes its deadline.
    pub(super) fn set_deadline(&mut self, key: &[u8], new: Option<i64>) {
        let old = self.deadline(key);
        if old.is_none() && new.is_none() {
            return;
        }
        if let Some(old) = old {
            self.map.remove(&[BY_DEADLINE, &old.to_be_bytes(), key].concat());
            self.deadline_count -= 1;
        }
        if let Some(new) = new {
            self.map.insert(&[DEADLINE_OF, key].concat(), &new.to_be_bytes());
            self.map.insert(&[BY_DEADLINE, &new.to_be_bytes(), key].concat(), &[]);
            self.deadline_count += 1;
        } else {
            self.map.remove(&[DEADLINE_OF, key].concat());
        }
        self.watches.note_change(key);
    }

    /// Whether the deadline of a key has passed.
    pub(super) fn is_due(&self, key: &[u8], now: i64) -> bool {
        self.deadline(key).is_some_and(|deadline| deadline < now)
    }

    pub(super) fn remove_if_due(&mut self, key: &[u8], now: i64) {
        if self.is_due(key, now) {
            self.remove(key);
        }
    }

    /// Removes up to `count` keys that are due, the earliest first.
    pub(super) fn remove_due(&mut self, now: i64, count: usize) {
        if self.deadline_count == 0 {
            return;
        }
        let due = self.map.iter_from(BY_DEADLINE).map_while(|(entry, _)| {
            let (deadline, key) = entry.strip_prefix(BY_DEADLINE)?.split_first_chunk()?;
            (i64::from_be_bytes(*deadline) < now).then(|| key.to_vec())
        });
        let due: Vec<_> = due.take(count).collect();
        for key in &due {
            self.remove(key);
        }
    }

    pub(super) fn snapshot(&self, to: &mut Vec<u8>) {
        if self.is_upgraded {
            to.extend_from_slice(&self.deadline_count.to_le_bytes());
            self.watches.encode(to);
        }
    }

    /// Replaces everything but the map.
    pub(super) fn restore(&mut self, snapshot: &[u8]) {
        let parts = snapshot.as_chunks().0.split_first();
        self.is_upgraded = parts.is_some();
        self.deadline_count = parts.map_or(0, |(count, _)| u64::from_le_bytes(*count));
        self.watches = parts.map(|(_, watches)| Watches::decode(watches)).unwrap_or_default();
    }
}
