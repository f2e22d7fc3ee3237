//! A map that records which of its entries may have changed.
//!
//! Wait queues and the run queue learn of changes from these records. Code that changes a socket or
//! a thread therefore cannot forget a wakeup: it has no other way to get mutable access.

use std::collections::BTreeMap;
use std::ops::Deref;

/// Reads go straight to the `BTreeMap`. An entry is *dirty* after any mutable access.
#[derive(Clone, Debug)]
pub(crate) struct Tracked<K, V> {
    entries: BTreeMap<K, V>,
    /// The keys of dirty entries. The list may contain duplicates, and the keys of removed entries.
    dirty: Vec<K>,
}

impl<K, V> Default for Tracked<K, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), dirty: Vec::new() }
    }
}

impl<K, V> Deref for Tracked<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &BTreeMap<K, V> {
        &self.entries
    }
}

impl<K: Copy + Ord, V> Tracked<K, V> {
    pub(crate) fn insert(&mut self, key: K, value: V) {
        self.mark_dirty(key);
        self.entries.insert(key, value);
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.mark_dirty(*key);
        self.entries.remove(key)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.mark_dirty(*key);
        self.entries.get_mut(key)
    }

    pub(crate) fn mark_dirty(&mut self, key: K) {
        // Most accesses repeat the previous one.
        if self.dirty.last() != Some(&key) {
            self.dirty.push(key);
        }
    }

    pub(crate) const fn is_clean(&self) -> bool {
        self.dirty.is_empty()
    }

    pub(crate) fn pop_dirty(&mut self) -> Option<K> {
        self.dirty.pop()
    }
}
