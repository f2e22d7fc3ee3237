//! Keyed draws. A value depends on the seed, its purpose and its subject, and on no earlier draw.
//!
//! The *purpose* names the kind of decision, such as `"schedule"`, and the *subject* identifies the
//! occasion, such as a file and a page. There is no generator state, so when the shrinker removes
//! one event, unrelated decisions stay the same.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The source of all randomness of a machine.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(crate) struct Seed(pub(crate) u64);

impl Seed {
    /// A uniform value. Renaming a `purpose` changes the runs of all seeds.
    pub(crate) fn draw(self, purpose: &str, subject: &[u64]) -> u64 {
        let first = xxh3_64_with_seed(purpose.as_bytes(), self.0);
        subject.iter().fold(first, |hash, word| xxh3_64_with_seed(&word.to_le_bytes(), hash))
    }

    /// A uniform value in `0..bound`.
    pub(crate) fn below(self, bound: u64, purpose: &str, subject: &[u64]) -> u64 {
        // Scale the draw, read as a fraction of 2^64, to the bound.
        ((u128::from(self.draw(purpose, subject)) * u128::from(bound)) >> 64) as u64
    }

    /// One of `choices`, which must not be empty.
    pub(crate) fn pick<T: Copy>(self, choices: &[T], purpose: &str, subject: &[u64]) -> T {
        choices[self.below(choices.len() as u64, purpose, subject) as usize]
    }

    pub(crate) fn bytes(self, count: usize, purpose: &str, subject: &[u64]) -> Vec<u8> {
        let key = self.draw(purpose, subject);
        let word = |index: u64| xxh3_64_with_seed(&index.to_le_bytes(), key).to_le_bytes();
        (0..).flat_map(word).take(count).collect()
    }
}
