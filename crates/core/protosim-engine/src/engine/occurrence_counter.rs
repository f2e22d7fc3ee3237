//! Counts earlier packets or disk requests with the same identity.
//!
//! They belong to streams, such as the packets of one kind on one link. A stream keeps the counts
//! of its last thousand identities or so. Other streams don't affect it, and memory stays bounded.
//!
//! The count is an input of the random draws, so that a retransmission gets a new outcome.

/// Counts occurrences by stream and identity.
#[derive(Clone, Debug)]
pub struct OccurrenceCounter {
    streams: Vec<Stream>,
}

/// The counts of one stream: a hash table of small sets, up to [`SETS_MAX`].
///
/// Identities mostly increase. Neighbours share a set, so accesses are mostly sequential.
#[derive(Clone, Debug, Default)]
struct Stream {
    sets: Vec<Set>,
    /// The greatest identity that was evicted.
    evicted_max: Option<u64>,
    /// The number of identities that may have been evicted and occurred again.
    revived: u32,
}

/// The number of cells in a set, as in a set-associative cache.
const WAYS: usize = 4;
const SETS_MIN: usize = 4;
const SETS_MAX: usize = 256;

/// An identity that may have been evicted starts again at a new multiple of this.
///
/// With an old count it would get an old outcome. A packet whose first copy is lost could then be
/// lost every time.
const REVIVED_SHIFT: u32 = 16;

/// One cache line.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Set([Cell; WAYS]);

#[derive(Clone, Copy, Debug, Default)]
struct Cell {
    identity: u64,
    /// Zero in an empty cell.
    count: u32,
}

impl OccurrenceCounter {
    /// A counter for this many streams.
    #[must_use]
    pub fn new(streams: usize) -> Self {
        Self { streams: vec![Stream::default(); streams] }
    }

    /// Counts an occurrence and returns the number of earlier ones.
    #[inline]
    pub fn count(&mut self, stream: usize, identity: u64) -> u32 {
        let stream = &mut self.streams[stream];
        if stream.sets.is_empty() {
            stream.sets = vec![Set::default(); SETS_MIN];
        }
        let index = stream.set(identity);
        let mut cells = stream.sets[index].0.iter_mut();
        if let Some(cell) = cells.find(|cell| cell.count > 0 && cell.identity == identity) {
            cell.count += 1;
            return cell.count - 1;
        }
        let before = stream.initial_count(identity);
        stream.insert(Cell { identity, count: before + 1 });
        before
    }
}

impl Stream {
    #[expect(clippy::cast_possible_truncation, reason = "masked to the number of sets")]
    #[inline]
    const fn set(&self, identity: u64) -> usize {
        // The higher bits are folded in, because addresses of sectors differ only there.
        let folded = (identity >> 2) ^ (identity >> 11) ^ (identity >> 20) ^ (identity >> 32);
        folded as usize & (self.sets.len() - 1)
    }

    /// The first count for an identity that isn't in the table.
    #[inline]
    fn initial_count(&mut self, identity: u64) -> u32 {
        if self.evicted_max.is_none_or(|evicted| identity > evicted) {
            return 0;
        }
        self.revived += 1;
        self.revived << REVIVED_SHIFT
    }

    fn insert(&mut self, new: Cell) {
        loop {
            let index = self.set(new.identity);
            let is_at_max_size = self.sets.len() == SETS_MAX;
            let set = &mut self.sets[index].0;
            if let Some(cell) = set.iter_mut().find(|cell| cell.count == 0) {
                *cell = new;
                return;
            }
            if is_at_max_size {
                let oldest = set.iter_mut().min_by_key(|cell| cell.identity);
                let oldest = oldest.expect("a set has cells");
                self.evicted_max = self.evicted_max.max(Some(oldest.identity));
                *oldest = new;
                return;
            }
            self.grow();
        }
    }

    /// Doubles the table. Each set splits into two, so all cells have room.
    #[cold]
    fn grow(&mut self) {
        let sets = vec![Set::default(); self.sets.len() * 2];
        for cell in std::mem::replace(&mut self.sets, sets).into_iter().flat_map(|set| set.0) {
            if cell.count > 0 {
                self.insert(cell);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::engine::random::Seed;

    #[test]
    fn recent_counts_are_exact_and_independent_of_other_streams() {
        for round in 0..3 {
            let mut recent = OccurrenceCounter::new(3);
            let mut model = BTreeMap::new();
            let mut stream = Seed::new(round).stream("recent");
            for turn in 0..20_000 {
                let which = stream.place(3);
                // The first stream has increasing identities, the second has sector addresses.
                let identity = match which {
                    0 => turn / 30 + stream.below(8),
                    1 => stream.below(64) * 4096,
                    _ => stream.below(20) << 32,
                };
                let count: &mut u32 = model.entry((which, identity)).or_default();
                assert_eq!(recent.count(which, identity), *count);
                *count += 1;
            }
        }
    }

    /// With an old count, a packet whose first copy is always lost would be lost every time.
    #[test]
    fn evicted_identity_never_gets_an_old_count() {
        let mut recent = OccurrenceCounter::new(1);
        let mut seen = BTreeSet::new();
        for round in 1..5 {
            assert!(seen.insert(recent.count(0, 7)));
            assert!(seen.insert(recent.count(0, 7)));
            for identity in 0..100_000 {
                assert_eq!(
                    recent.count(0, round * 1_000_000 + identity),
                    0,
                    "it counts up: nothing was forgotten"
                );
            }
        }
        assert_eq!(recent.streams[0].sets.len(), SETS_MAX, "memory is bounded");
    }
}
