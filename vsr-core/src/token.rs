//! Tokens identify active reads and writes, so that a late completion cannot be confused with a
//! newer one.

use crate::checkpoint::PAGES_MOST;
use crate::configuration::SLOTS_LIMIT;
use crate::io::Token;

/// The purpose of a read or write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The copy of the superblock with this index.
    SuperblockCopy(u32),
    /// The entry of a slot in the ring of prepares.
    Prepare(u32),
    /// A sector of the ring of redundant headers.
    HeaderSector(u32),
    /// The whole ring of redundant headers.
    HeaderRing,
    /// A piece of the index of a checkpoint.
    CheckpointIndex,
    /// A page of a checkpoint, or several pages that are next to each other on disk.
    CheckpointPage(u32),
}

/// Creates tokens. Active reads and writes never share one.
///
/// A token has 3 bits for the kind, 21 bits for the slot or page, and a 40-bit counter. The
/// counter wraps after 2^40 tokens. That takes months, and the first read or write with the same
/// token ended long ago.
#[derive(Debug, Default)]
pub struct Tokens {
    count: u64,
    active: u32,
}

const COUNT_BITS: u32 = 40;
const PLACE_BITS: u32 = 21;

const _: () = assert!(SLOTS_LIMIT <= 1 << PLACE_BITS);
const _: () = assert!(PAGES_MOST <= 1 << PLACE_BITS);

impl Tokens {
    /// A new token for `subject`.
    pub fn next(&mut self, subject: Subject) -> Token {
        self.count = (self.count + 1) % (1 << COUNT_BITS);
        self.active += 1;
        let (kind, place) = match subject {
            Subject::SuperblockCopy(copy) => (0, copy),
            Subject::Prepare(slot) => (1, slot),
            Subject::HeaderSector(sector) => (2, sector),
            Subject::HeaderRing => (3, 0),
            Subject::CheckpointIndex => (4, 0),
            Subject::CheckpointPage(page) => (5, page),
        };
        assert!(place < 1 << PLACE_BITS);
        Token(kind << (COUNT_BITS + PLACE_BITS) | u64::from(place) << COUNT_BITS | self.count)
    }

    /// Counts a read or write that has ended.
    pub const fn end(&mut self) {
        self.active -= 1;
    }

    /// Whether all reads and writes have ended.
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        self.active == 0
    }
}

impl Subject {
    /// The purpose of `token`. `None` if no replica created it.
    #[must_use]
    pub fn of(token: Token) -> Option<Self> {
        let place = (token.0 >> COUNT_BITS) & ((1 << PLACE_BITS) - 1);
        let place = u32::try_from(place).ok()?;
        match token.0 >> (COUNT_BITS + PLACE_BITS) {
            0 => Some(Self::SuperblockCopy(place)),
            1 => Some(Self::Prepare(place)),
            2 => Some(Self::HeaderSector(place)),
            3 => Some(Self::HeaderRing),
            4 => Some(Self::CheckpointIndex),
            5 => Some(Self::CheckpointPage(place)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_keep_their_subject_when_the_counter_wraps() {
        let mut tokens = Tokens { count: (1 << COUNT_BITS) - 2, active: 0 };
        let subjects = [
            Subject::Prepare(SLOTS_LIMIT - 1),
            Subject::HeaderSector(SLOTS_LIMIT - 1),
            Subject::CheckpointPage(PAGES_MOST - 1),
            Subject::CheckpointIndex,
            Subject::HeaderRing,
        ];
        let mut seen = alloc::vec::Vec::new();
        for subject in subjects {
            let token = tokens.next(subject);
            assert_eq!(Subject::of(token), Some(subject));
            assert!(!seen.contains(&token));
            seen.push(token);
        }
        // At 27,000 operations per second, the counter wraps after 234 days, on all replicas at
        // about the same time.
    }
}
