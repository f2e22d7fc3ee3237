//! The trace hash: one number for the ordered record of a run.
//!
//! The event loop appends a few words for everything that happens. Determinism checks compare the
//! hashes of two runs.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::node::NodeIndex;

/// The number of words in a block. The first two are the hash of all earlier blocks.
const BLOCK_WORDS: usize = 512;
const STATE_WORDS: usize = 2;

/// A 128-bit hash over a sequence of words. It is the same on every machine.
///
/// Words are collected into blocks. Each block is hashed together with the hash before it.
#[derive(Clone, Debug)]
pub struct Trace {
    block: Box<[[u8; 8]; BLOCK_WORDS]>,
    filled: usize,
    /// The number of words in completed blocks.
    words: u64,
}

impl Default for Trace {
    fn default() -> Self {
        Self { block: Box::new([[0; 8]; BLOCK_WORDS]), filled: STATE_WORDS, words: 0 }
    }
}

impl Trace {
    /// Appends words.
    #[inline]
    pub fn add<const N: usize>(&mut self, words: [u64; N]) {
        if self.filled + N > BLOCK_WORDS {
            self.close_block();
        }
        let filled = self.filled + N;
        for (slot, word) in self.block[self.filled..filled].iter_mut().zip(words) {
            *slot = word.to_le_bytes();
        }
        self.filled = filled;
    }

    #[cold]
    #[inline(never)]
    fn close_block(&mut self) {
        self.words += (self.filled - STATE_WORDS) as u64;
        let state = self.state();
        self.block[..STATE_WORDS].copy_from_slice(&state);
        self.filled = STATE_WORDS;
    }

    fn state(&self) -> [[u8; 8]; STATE_WORDS] {
        let hash = xxh3_128(self.block[..self.filled].as_flattened()).to_le_bytes();
        let (halves, _) = hash.as_chunks();
        [halves[0], halves[1]]
    }

    /// The hash of all words.
    #[must_use]
    pub fn hash(&self) -> u128 {
        let [low, high] = self.state();
        let words = self.words + (self.filled - STATE_WORDS) as u64;
        xxh3_128([low, high, words.to_le_bytes()].as_flattened())
    }
}

/// The first byte of each record. Changing a value changes all trace hashes.
pub(super) mod tag {
    pub(crate) const CARRIED: u8 = 1;
    pub(crate) const HELD: u8 = 2;
    pub(crate) const DROPPED: u8 = 3;
    pub(crate) const RELEASED: u8 = 4;
    pub(crate) const DELIVERED: u8 = 5;
    pub(crate) const WRITE_STARTED: u8 = 6;
    pub(crate) const WRITE_ENDED: u8 = 7;
    pub(crate) const READ_STARTED: u8 = 8;
    pub(crate) const READ_ENDED: u8 = 9;
    pub(crate) const EVENT: u8 = 10;
    pub(crate) const BOOTED: u8 = 11;
    pub(crate) const DEADLINE: u8 = 12;
    pub(crate) const COMMAND: u8 = 13;
    pub(crate) const WRITE_FAILED: u8 = 14;
    pub(crate) const INCIDENT: u8 = 15;
    pub(crate) const DRAINED: u8 = 16;
    pub(crate) const DIGEST: u8 = 17;
    pub(crate) const CRASHED: u8 = 20;
    pub(crate) const RESOLVED: u8 = 21;
}

/// The first word of a trace record about a node.
#[inline]
pub(super) const fn node_word(tag: u8, node: NodeIndex, kind: u8) -> u64 {
    u64::from_le_bytes([tag, node.number(), kind, 0, 0, 0, 0, 0])
}

/// A trace record about a node.
#[inline]
pub(super) const fn node_words(tag: u8, node: NodeIndex, kind: u8, more: [u64; 2]) -> [u64; 3] {
    [node_word(tag, node, kind), more[0], more[1]]
}

/// The number of bytes at both ends of a buffer that [`digest`] covers.
const HEAD: usize = 40;
const TAIL: usize = 16;

/// A hash of a buffer in constant time: it covers the length and the bytes at both ends.
///
/// Records start with a checksum of their content, so the ends distinguish two runs.
#[must_use]
#[inline]
pub fn digest(bytes: &[u8]) -> u64 {
    let (Some(head), Some(tail)) = (bytes.first_chunk::<HEAD>(), bytes.last_chunk::<TAIL>()) else {
        return xxh3_64(bytes);
    };
    let mut ends = [0; HEAD + TAIL + 8];
    ends[..HEAD].copy_from_slice(head);
    ends[HEAD..HEAD + TAIL].copy_from_slice(tail);
    ends[HEAD + TAIL..].copy_from_slice(&(bytes.len() as u64).to_le_bytes());
    xxh3_64(&ends)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash_of(words: &[u64]) -> u128 {
        let mut trace = Trace::default();
        for word in words {
            trace.add([*word]);
        }
        trace.hash()
    }

    #[test]
    fn hash_depends_on_order_and_number_of_words() {
        assert_ne!(hash_of(&[1, 2]), hash_of(&[2, 1]));
        assert_ne!(hash_of(&[0]), hash_of(&[0, 0]));
        assert_ne!(hash_of(&[]), hash_of(&[0]));
    }

    #[test]
    fn hash_depends_on_old_words() {
        let long: Vec<u64> = (0..5_000).collect();
        let mut other = long.clone();
        other[3] += 1;
        assert_ne!(hash_of(&long), hash_of(&other));
    }

    /// Recorded trace hashes depend on this value.
    #[test]
    fn hash_of_a_known_trace_is_stable() {
        let words: Vec<u64> = (0..1_000).collect();
        assert_eq!(hash_of(&words), 103647203108099013482646210710034738055);
    }

    #[test]
    fn digest_depends_on_both_ends_and_the_length() {
        let zeros = vec![0; 4096];
        let mut head = zeros.clone();
        let mut tail = zeros.clone();
        head[0] = 1;
        tail[4095] = 1;
        let digests = [digest(&zeros), digest(&head), digest(&tail), digest(&zeros[1..])];
        for (index, one) in digests.iter().enumerate() {
            assert!(digests[..index].iter().all(|other| other != one));
        }
    }
}
