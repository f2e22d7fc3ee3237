//! Log entries that have lost their slots, and stay in memory for another replica.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::Journal;
use crate::header::{Entry, HEADER_SIZE};
use crate::number::OpNumber;

/// Consecutive entries up to the base of the log.
#[derive(Debug, Default)]
pub(super) struct RetainedEntries {
    entries: VecDeque<Arc<Entry>>,
    /// The total size of the entries in bytes.
    size: usize,
    /// The maximum total size. 0 while no replica needs the entries.
    size_max: usize,
}

impl RetainedEntries {
    /// Adds the entry that has just lost its slot. Drops the oldest entries above the maximum size.
    pub(super) fn push(&mut self, entry: Arc<Entry>) {
        if self.size_max == 0 {
            return;
        }
        self.size += size_of(&entry);
        self.entries.push_back(entry);
        while self.size > self.size_max {
            self.size -= self.entries.pop_front().map_or(self.size, |oldest| size_of(&oldest));
        }
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
        self.size = 0;
    }

    /// The entry at `op`, which is at most `base`.
    pub(super) fn entry(&self, op: OpNumber, base: OpNumber) -> Option<&Arc<Entry>> {
        let place = (self.entries.len() as u64 + op.get()).checked_sub(base.get() + 1)?;
        self.entries.get(usize::try_from(place).ok()?)
    }
}

impl Journal {
    /// From now on, retains entries that lose their slots, up to `size_max` bytes. 0 retains none.
    pub fn retain_entries(&mut self, size_max: usize) {
        self.retained.size_max = size_max;
        if size_max == 0 {
            self.retained.clear();
        }
    }

    /// The last operation before the entries that other replicas can fetch.
    #[must_use]
    pub fn floor(&self) -> OpNumber {
        self.base.op.minus(self.retained.entries.len() as u64)
    }
}

fn size_of(entry: &Entry) -> usize {
    HEADER_SIZE + entry.body().len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::header::Header;
    use crate::number::ClusterId;

    #[test]
    fn retained_entries_stay_within_their_size() {
        let entry = Arc::new(Entry::new(Header::root(ClusterId::new(1)), &[]).unwrap());
        let mut retained = RetainedEntries { size_max: 3 * HEADER_SIZE, ..Default::default() };
        for _transfer in 0..2 {
            for count in 1..10 {
                retained.push(Arc::clone(&entry));
                assert_eq!(retained.entries.len(), count.min(3));
            }
            retained.clear();
        }
    }
}
