//! A table of sockets or pipes, addressed by keys.
//!
//! Every mutable access wakes the waiters of that object. So a call that finds nothing to do should
//! use only shared access.

use std::ops::{Index, IndexMut};
use std::rc::Rc;

use crate::tracked::Tracked;

/// Identifies an object of a [`Table`]. Keys start at one, and are not used again.
pub(crate) type Key = u64;

#[derive(Clone, Debug)]
pub(super) struct Table<T> {
    /// A fork of the machine shares each object until one of the two changes it.
    objects: Tracked<Key, Rc<T>>,
    /// The number of objects ever inserted, which is also the latest key.
    inserted: Key,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { objects: Tracked::default(), inserted: 0 }
    }
}

impl<T: Clone> Table<T> {
    /// Takes one of the objects that may have changed.
    pub(super) fn pop_dirty(&mut self) -> Option<Key> {
        self.objects.pop_dirty()
    }

    pub(super) fn insert(&mut self, object: T) -> Key {
        self.inserted += 1;
        self.objects.insert(self.inserted, Rc::new(object));
        self.inserted
    }

    pub(super) fn remove(&mut self, key: Key) -> T {
        Rc::unwrap_or_clone(self.objects.remove(&key).expect("an object is removed once"))
    }

    pub(super) fn get(&self, key: Key) -> Option<&T> {
        self.objects.get(&key).map(Rc::as_ref)
    }

    pub(super) fn get_mut(&mut self, key: Key) -> Option<&mut T> {
        self.objects.get_mut(&key).map(Rc::make_mut)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Key, &T)> {
        self.objects.iter().map(|(key, object)| (*key, &**object))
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

impl<T: Clone> IndexMut<Key> for Table<T> {
    fn index_mut(&mut self, key: Key) -> &mut T {
        self.get_mut(key).expect("an open file keeps its object")
    }
}
