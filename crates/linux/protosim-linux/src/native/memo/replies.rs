//! A bounded table of the replies that processes have given, by the hash of their history.

use crate::native::key::{Key, Table};

/// What a table needs for an entry, apart from its reply.
const OVERHEAD: usize = 64;

/// Two generations approximate a least-recently-used cache. An old reply that is used becomes a
/// recent one again.
#[derive(Debug)]
pub(in crate::native) struct Replies {
    recent: Table<Vec<u8>>,
    old: Table<Vec<u8>>,
    /// The bytes of `recent`, including their overhead.
    recent_size: usize,
    /// The size of one generation, in bytes.
    generation: usize,
}

impl Replies {
    pub(in crate::native) fn new(generation: usize) -> Self {
        Self { recent: Table::default(), old: Table::default(), recent_size: 0, generation }
    }

    pub(in crate::native) fn clear(&mut self) {
        *self = Self::new(self.generation);
    }

    pub(in crate::native) fn get(&mut self, key: Key) -> Option<Vec<u8>> {
        if let Some(reply) = self.recent.get(&key) {
            return Some(reply.clone());
        }
        let reply = self.old.remove(&key)?;
        self.insert(key, &reply);
        Some(reply)
    }

    pub(in crate::native) fn insert(&mut self, key: Key, reply: &[u8]) {
        if self.recent_size > self.generation {
            self.old = std::mem::take(&mut self.recent);
            self.recent_size = 0;
        }
        self.recent_size += reply.len() + OVERHEAD;
        self.recent.insert(key, reply.into());
    }
}
