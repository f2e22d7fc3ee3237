//! Hashes that stand for long values in caches. They never influence a run.
//!
//! A key may name a path, a version of a file, or the whole history of requests to a machine's
//! processes. The caches of host files, of executions and of boots store only the key, and never
//! compare the values.

#![expect(clippy::disallowed_types, reason = "the order of a table never matters")]

use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, Hash, Hasher, RandomState};
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;

use serde::{Deserialize, Serialize};
use tracing::debug;
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_128};

/// A map from keys, which does not hash them again.
pub(super) type Table<T> = HashMap<Key, T, BuildHasherDefault<LowBits>>;

/// With 128 bits, equal keys are taken to mean equal values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Key(pub(super) u128);

impl Key {
    /// A random key, which matches no other one.
    pub(super) fn unique() -> Self {
        Self::of(&[random(), random()])
    }

    /// Equal values have equal keys in all processes of one executable.
    pub(super) fn of(value: &impl Hash) -> Self {
        let mut bytes = Bytes(Vec::with_capacity(512));
        value.hash(&mut bytes);
        Self::of_bytes(&bytes.0)
    }

    pub(super) fn of_bytes(bytes: &[u8]) -> Self {
        Self(xxh3_128(bytes))
    }

    /// Reads the whole file, because a write through a mapping may change none of its times.
    pub(super) fn of_file(path: &str) -> Self {
        let read = |file| {
            let mut file = BufReader::with_capacity(1 << 17, file);
            let mut hash = Xxh3::new();
            while let bytes @ [_, ..] = file.fill_buf()? {
                let count = bytes.len();
                hash.update(bytes);
                file.consume(count);
            }
            Ok(Self::of(&(Self::of_status(path), hash.digest128())))
        };
        File::open(path).and_then(read).unwrap_or_else(|error| {
            debug!(path, %error, "cannot hash a mapped file: no cached boot will match");
            Self::unique()
        })
    }

    /// Hashes only the metadata. That is enough for a running executable, which cannot be written.
    pub(super) fn of_status(path: &str) -> Self {
        let status = std::fs::metadata(path).ok();
        Self::of(
            &status
                .map(|file| (file.dev(), file.ino(), file.size(), file.ctime(), file.ctime_nsec())),
        )
    }
}

fn random() -> u64 {
    RandomState::new().hash_one(())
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

/// A key is a hash already.
#[derive(Default)]
pub(super) struct LowBits(u64);

impl Hasher for LowBits {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.first_chunk().copied().map_or(0, u64::from_ne_bytes);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
