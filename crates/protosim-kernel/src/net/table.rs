//! A table of sockets or pipes, addressed by keys.
//!
//! Every mutable access raises the table's version, and epoll skips all sockets and pipes while the
//! versions stay the same. So a call that finds nothing to do should use only shared access.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

/// Identifies an object of a [`Table`]. Keys start at one, and are not used again.
pub(crate) type Key = u64;

#[derive(Clone, Debug)]
pub(super) struct Table<T> {
    objects: BTreeMap<Key, T>,
    /// The number of objects ever inserted, which is also the latest key.
    inserted: Key,
    version: u64,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { objects: BTreeMap::new(), inserted: 0, version: 0 }
    }
}

impl<T> Table<T> {
    /// Counts the accesses that may have changed an object.
    pub(super) const fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn insert(&mut self, object: T) -> Key {
        self.inserted += 1;
        self.objects.insert(self.inserted, object);
        self.inserted
    }

    pub(super) fn remove(&mut self, key: Key) -> T {
        self.version += 1;
        self.objects.remove(&key).expect("an object is removed once")
    }

    pub(super) fn get(&self, key: Key) -> Option<&T> {
        self.objects.get(&key)
    }

    pub(super) fn get_mut(&mut self, key: Key) -> Option<&mut T> {
        self.version += 1;
        self.objects.get_mut(&key)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Key, &T)> {
        self.objects.iter().map(|(key, object)| (*key, object))
    }

    /// The keys of the objects that satisfy a condition.
    pub(super) fn select(&self, condition: impl Fn(&T) -> bool) -> Vec<Key> {
        self.iter().filter(|(_, object)| condition(object)).map(|(key, _)| key).collect()
    }
}

impl<T> Index<Key> for Table<T> {
    type Output = T;

    fn index(&self, key: Key) -> &T {
        &self.objects[&key]
    }
}

impl<T> IndexMut<Key> for Table<T> {
    fn index_mut(&mut self, key: Key) -> &mut T {
        self.get_mut(key).expect("an open file keeps its object")
    }
}
