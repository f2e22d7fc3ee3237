//! Checksums. They protect records, and each record contains the checksum of its predecessor.

use core::fmt;

use xxhash_rust::xxh3::xxh3_128;

/// The 128-bit XXH3 hash of a record. It protects against accidents, such as corrupt sectors, and
/// not against an adversary.
///
/// It has two halves, the higher one first, because a `u128` would enlarge every structure through
/// its alignment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Checksum(u64, u64);

impl Checksum {
    /// The absence of a checksum. For example, a registration has no previous reply.
    pub const ZERO: Self = Self(0, 0);

    /// The checksum of `bytes`.
    #[must_use]
    #[inline]
    pub fn of(bytes: &[u8]) -> Self {
        Self::new(xxh3_128(bytes))
    }

    /// A checksum that was read from a file or a message.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "one half after the other")]
    pub const fn new(number: u128) -> Self {
        Self((number >> 64) as u64, number as u64)
    }

    /// The checksum as an integer.
    #[must_use]
    pub const fn get(self) -> u128 {
        (self.0 as u128) << 64 | self.1 as u128
    }
}

impl fmt::Display for Checksum {
    /// The first and last two bytes. They are enough to distinguish checksums in a trace.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:04x}…{:04x}", self.0 >> 48, self.1 & 0xffff)
    }
}
