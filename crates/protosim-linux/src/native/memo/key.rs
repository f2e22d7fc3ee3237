//! Hashes that stand for histories. They never influence a run.

#![expect(clippy::disallowed_types, reason = "the order of a table never matters")]

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash, Hasher, RandomState};
use std::os::unix::fs::MetadataExt as _;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

pub(super) type Table<T> = HashMap<Key, T>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::native) struct Key(pub(super) u128);

impl Key {
    pub(super) fn unique() -> Self {
        Self::of(&[0, 1].map(|half| RandomState::new().hash_one(half)))
    }

    /// Equal values have equal keys in all processes of one executable.
    pub(in crate::native) fn of(value: &impl Hash) -> Self {
        let mut bytes = Bytes(Vec::with_capacity(512));
        value.hash(&mut bytes);
        Self(xxh3_128(&bytes.0))
    }

    /// Changes whenever the file does. No program can set the time of a change.
    pub(super) fn of_file(path: &str) -> Self {
        let status = std::fs::metadata(path).ok();
        Self::of(&status.map(|it| (it.dev(), it.ino(), it.size(), it.ctime(), it.ctime_nsec())))
    }
}

/// Collects a value, because hashing it at once is faster.
struct Bytes(Vec<u8>);

impl Hasher for Bytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxh3_64(&self.0)
    }
}
