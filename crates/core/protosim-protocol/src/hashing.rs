//! Hashes that are the same on every machine and in every build.

use std::fmt::{self, Write as _};
use std::hash::{Hash, Hasher};

use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

/// Feeds a text to `hasher` piece by piece, which saves an allocation for each message.
pub(crate) fn hash_text(text: fmt::Arguments<'_>, hasher: &mut dyn Hasher) {
    struct Feed<'a>(&'a mut dyn Hasher);
    impl fmt::Write for Feed<'_> {
        fn write_str(&mut self, piece: &str) -> fmt::Result {
            self.0.write(piece.as_bytes());
            Ok(())
        }
    }
    Feed(hasher).write_fmt(text).expect("a `Debug` implementation has returned an error");
}

/// The hash of a value.
pub(crate) fn stable_hash<T: Hash + ?Sized>(value: &T) -> u64 {
    let mut hasher = StableHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Values up to this number of bytes are hashed without an allocation.
const INLINE_BYTES: usize = 256;

/// Feeds integers in one byte order and one size to the hash.
#[derive(Default)]
pub(crate) struct StableHasher(SmallVec<[u8; INLINE_BYTES]>);

impl Hasher for StableHasher {
    fn finish(&self) -> u64 {
        xxh3_64(&self.0)
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn write_u16(&mut self, number: u16) {
        self.write(&number.to_le_bytes());
    }

    fn write_u32(&mut self, number: u32) {
        self.write(&number.to_le_bytes());
    }

    fn write_u64(&mut self, number: u64) {
        self.write(&number.to_le_bytes());
    }

    fn write_u128(&mut self, number: u128) {
        self.write(&number.to_le_bytes());
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Trace hashes depend on it, and so do the outcomes of packets.
    #[test]
    fn hash_does_not_depend_on_how_a_value_is_buffered() {
        let bytes: Vec<u8> = (0..=255).cycle().take(1_000).collect();
        for size in [0, 1, INLINE_BYTES - 1, INLINE_BYTES, INLINE_BYTES + 1, 999] {
            let words = (1_u64, &bytes[..size], 2_u16);
            let mut expected = [1_u64.to_le_bytes(), (size as u64).to_le_bytes()].concat();
            expected.extend(&bytes[..size]);
            expected.extend(2_u16.to_le_bytes());
            assert_eq!(stable_hash(&words), xxh3_64(&expected));
        }
    }

    #[test]
    fn text_in_pieces_has_the_hash_of_the_whole_text() {
        let message = (Some("vote"), vec![7_u8; INLINE_BYTES]);
        let mut hasher = StableHasher::default();
        hash_text(format_args!("{message:?}"), &mut hasher);
        assert_eq!(hasher.finish(), xxh3_64(format!("{message:?}").as_bytes()));
    }
}
