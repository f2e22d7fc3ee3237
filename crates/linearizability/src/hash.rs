//! The hash function of all tables: fast, and equal on every machine and in every run.

use std::hash::{BuildHasherDefault, Hasher};

/// Adds a word to a hash.
pub(crate) fn mix(hash: u64, word: u64) -> u64 {
    let (low, high) = (hash ^ word).carrying_mul(0x9e37_79b9_7f4a_7c15, 0x2545_f491_4f6c_dd1d);
    low ^ high.rotate_left(32)
}

/// [`mix`] as a standard hasher, for values of other crates.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mixer(u64);

impl Hasher for Mixer {
    fn write(&mut self, bytes: &[u8]) {
        let mut words = bytes.chunks_exact(8);
        for word in words.by_ref() {
            let word = word.try_into().expect("chunks are of eight bytes");
            self.0 = mix(self.0, u64::from_le_bytes(word));
        }
        let mut last = [0; 8];
        last[..words.remainder().len()].copy_from_slice(words.remainder());
        self.0 = mix(self.0, u64::from_le_bytes(last) ^ ((bytes.len() as u64) << 56));
    }

    fn write_u8(&mut self, value: u8) {
        self.0 = mix(self.0, u64::from(value));
    }

    fn write_u32(&mut self, value: u32) {
        self.0 = mix(self.0, u64::from(value));
    }

    fn write_u64(&mut self, value: u64) {
        self.0 = mix(self.0, value);
    }

    fn write_usize(&mut self, value: usize) {
        self.0 = mix(self.0, value as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// The hash of any hashable value.
pub(crate) fn hash_of<T: std::hash::Hash + ?Sized>(value: &T) -> u64 {
    let mut mixer = Mixer::default();
    value.hash(&mut mixer);
    mixer.finish()
}

/// A hash map whose order depends only on its operations.
pub(crate) type Map<K, V> = hashbrown::HashMap<K, V, BuildHasherDefault<Mixer>>;

/// A map from the numbers of values to entries. Models usually count values from zero, and for
/// such numbers it is an array, which is faster in a long history.
#[derive(Debug)]
pub(crate) struct ByValue<T> {
    /// The values below this number are in the array, which grows as they appear.
    count: usize,
    low: Vec<T>,
    high: Map<u32, T>,
}

impl<T: Clone + Default> ByValue<T> {
    /// A map for about `count` values.
    pub(crate) fn new(count: usize) -> Self {
        Self { count, low: Vec::new(), high: Map::default() }
    }

    /// The entry of a value. It has the default at first.
    pub(crate) fn of(&mut self, value: u32) -> &mut T {
        let index = value as usize;
        if index >= self.count {
            return self.high.entry(value).or_default();
        }
        if index >= self.low.len() {
            self.low.resize(index + 1, T::default());
        }
        &mut self.low[index]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_and_orders_are_distinguished() {
        assert_ne!(hash_of(&[0_u8; 3][..]), hash_of(&[0_u8; 4][..]));
        assert_ne!(mix(mix(1, 2), 3), mix(mix(1, 3), 2));
        assert_ne!(hash_of("ab"), hash_of("ba"));
    }
}
