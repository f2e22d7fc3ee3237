//! The default service: a key-value store.
//!
//! An operation consists of a byte for its kind, the key with a length of one byte, and its values
//! with lengths of four bytes. Results have the same format. Numbers are little-endian. Missing and
//! surplus bytes are both errors. The result of a malformed operation is [`Answer::Refused`].
//!
//! A leased value expires by the time of the log. The models know no time, so they take each
//! operation with the result [`Answer::Expired`] for a delete: the value must never return.

pub mod bytes_model;
pub mod grammar;
pub mod script;
pub mod service;

use std::collections::BTreeMap;

use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// The maximum size of a key in bytes.
pub const KEY_SIZE_MAX: usize = u8::MAX as usize;

/// An operation of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operation<'a> {
    /// Returns the value of a key.
    Get {
        /// The name of the register.
        key: &'a [u8],
    },
    /// Sets the value of a key.
    Put {
        /// The name of the register.
        key: &'a [u8],
        /// The new value.
        value: &'a [u8],
    },
    /// Sets the value of a key for a limited time. A put, a delete or another lease ends the limit.
    Lease {
        /// The name of the register.
        key: &'a [u8],
        /// The new value.
        value: &'a [u8],
        /// The time until the key expires.
        duration_ms: u32,
    },
    /// Appends to the value of a key. A missing value counts as empty.
    Append {
        /// The name of the register.
        key: &'a [u8],
        /// The bytes to append.
        suffix: &'a [u8],
    },
    /// Removes the value of a key.
    Delete {
        /// The name of the register.
        key: &'a [u8],
    },
    /// Replaces the value of a key if it is `expected`, and otherwise returns it.
    Swap {
        /// The name of the register.
        key: &'a [u8],
        /// The value to replace.
        expected: &'a [u8],
        /// The new value.
        new: &'a [u8],
    },
}

/// A result of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Answer<'a> {
    /// The result of a put, a lease, an append or a delete.
    Done,
    /// The result of a get: the value, or `None` if there is none.
    Value(Option<&'a [u8]>),
    /// The value was the expected one and is replaced.
    Swapped,
    /// The value was not the expected one. It is unchanged and returned here.
    NotSwapped(Option<&'a [u8]>),
    /// A get, an append or a swap had no effect, because the lease of its key has ended.
    Expired,
    /// The operation is malformed.
    Refused(Malformed),
}

/// Why bytes are not an operation or a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Malformed {
    /// The first byte names no kind.
    UnknownKind,
    /// Bytes are missing.
    TooShort,
    /// Bytes are left over.
    TooLong,
}

const GET: u8 = 1;
const PUT: u8 = 2;
const APPEND: u8 = 3;
const DELETE: u8 = 4;
const SWAP: u8 = 5;
const LEASE: u8 = 6;

const DONE: u8 = 1;
const VALUE: u8 = 2;
const ABSENT: u8 = 3;
const SWAPPED: u8 = 4;
const NOT_SWAPPED: u8 = 5;
const NOT_SWAPPED_ABSENT: u8 = 6;
const REFUSED_KIND: u8 = 7;
const REFUSED_SHORT: u8 = 8;
const REFUSED_LONG: u8 = 9;
const EXPIRED: u8 = 10;

impl<'a> Operation<'a> {
    /// The key of the operation.
    #[must_use]
    pub const fn key(&self) -> &'a [u8] {
        match self {
            Self::Get { key }
            | Self::Put { key, .. }
            | Self::Lease { key, .. }
            | Self::Append { key, .. }
            | Self::Delete { key }
            | Self::Swap { key, .. } => key,
        }
    }

    /// Whether the result or the effect depends on the value of the key.
    const fn needs_value(&self) -> bool {
        matches!(self, Self::Get { .. } | Self::Append { .. } | Self::Swap { .. })
    }

    /// Appends the bytes of the operation.
    ///
    /// # Panics
    ///
    /// Panics if the key is longer than [`KEY_SIZE_MAX`] or a value longer than `u32::MAX` bytes.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let kind = match self {
            Self::Get { .. } => GET,
            Self::Put { .. } => PUT,
            Self::Lease { .. } => LEASE,
            Self::Append { .. } => APPEND,
            Self::Delete { .. } => DELETE,
            Self::Swap { .. } => SWAP,
        };
        let key = self.key();
        bytes.push(kind);
        bytes.push(u8::try_from(key.len()).expect("a key has at most 255 bytes"));
        bytes.extend_from_slice(key);
        match self {
            Self::Get { .. } | Self::Delete { .. } => {}
            Self::Put { value, .. } => put_value(bytes, value),
            Self::Lease { value, duration_ms, .. } => {
                bytes.extend_from_slice(&duration_ms.to_le_bytes());
                put_value(bytes, value);
            }
            Self::Append { suffix, .. } => put_value(bytes, suffix),
            Self::Swap { expected, new, .. } => {
                put_value(bytes, expected);
                put_value(bytes, new);
            }
        }
    }

    /// Decodes an operation.
    ///
    /// # Errors
    ///
    /// Returns what is wrong with malformed bytes.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (kind, rest) = bytes.split_first().ok_or(Malformed::TooShort)?;
        if !(GET..=LEASE).contains(kind) {
            return Err(Malformed::UnknownKind);
        }
        let (length, rest) = rest.split_first().ok_or(Malformed::TooShort)?;
        let (key, mut rest) =
            rest.split_at_checked(usize::from(*length)).ok_or(Malformed::TooShort)?;
        let operation = match *kind {
            GET => Self::Get { key },
            DELETE => Self::Delete { key },
            PUT => Self::Put { key, value: take_value(&mut rest)? },
            LEASE => {
                let duration_ms = take_number(&mut rest)?;
                Self::Lease { key, value: take_value(&mut rest)?, duration_ms }
            }
            APPEND => Self::Append { key, suffix: take_value(&mut rest)? },
            _ => Self::Swap { key, expected: take_value(&mut rest)?, new: take_value(&mut rest)? },
        };
        if rest.is_empty() { Ok(operation) } else { Err(Malformed::TooLong) }
    }
}

impl<'a> Answer<'a> {
    /// Appends the bytes of the result.
    ///
    /// # Panics
    ///
    /// Panics if a value is longer than `u32::MAX` bytes.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Done => bytes.push(DONE),
            Self::Expired => bytes.push(EXPIRED),
            Self::Value(None) => bytes.push(ABSENT),
            Self::Value(Some(value)) => {
                bytes.push(VALUE);
                put_value(bytes, value);
            }
            Self::Swapped => bytes.push(SWAPPED),
            Self::NotSwapped(None) => bytes.push(NOT_SWAPPED_ABSENT),
            Self::NotSwapped(Some(value)) => {
                bytes.push(NOT_SWAPPED);
                put_value(bytes, value);
            }
            Self::Refused(Malformed::UnknownKind) => bytes.push(REFUSED_KIND),
            Self::Refused(Malformed::TooShort) => bytes.push(REFUSED_SHORT),
            Self::Refused(Malformed::TooLong) => bytes.push(REFUSED_LONG),
        }
    }

    /// Decodes a result.
    ///
    /// # Errors
    ///
    /// Returns what is wrong with malformed bytes.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (kind, mut rest) = bytes.split_first().ok_or(Malformed::TooShort)?;
        let answer = match *kind {
            DONE => Self::Done,
            EXPIRED => Self::Expired,
            ABSENT => Self::Value(None),
            VALUE => Self::Value(Some(take_value(&mut rest)?)),
            SWAPPED => Self::Swapped,
            NOT_SWAPPED_ABSENT => Self::NotSwapped(None),
            NOT_SWAPPED => Self::NotSwapped(Some(take_value(&mut rest)?)),
            REFUSED_KIND => Self::Refused(Malformed::UnknownKind),
            REFUSED_SHORT => Self::Refused(Malformed::TooShort),
            REFUSED_LONG => Self::Refused(Malformed::TooLong),
            _ => return Err(Malformed::UnknownKind),
        };
        if rest.is_empty() { Ok(answer) } else { Err(Malformed::TooLong) }
    }
}

fn put_value(bytes: &mut Vec<u8>, value: &[u8]) {
    let length = u32::try_from(value.len()).expect("a value's length fits four bytes");
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(value);
}

fn take_number(rest: &mut &[u8]) -> Result<u32, Malformed> {
    let (number, after) = rest.split_first_chunk().ok_or(Malformed::TooShort)?;
    *rest = after;
    Ok(u32::from_le_bytes(*number))
}

fn take_value<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let length = take_number(rest)? as usize;
    rest.split_off(..length).ok_or(Malformed::TooShort)
}

/// The state of the store.
///
/// Half of the keys are in the snapshot and half in pages, so that runs cover both. The digest is
/// the sum of the hashes of all pairs. An operation updates it without a pass over the store. It
/// depends on the state, not on the operations that led to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    pairs: BTreeMap<Box<[u8]>, Vec<u8>>,
    paged: PagedMap,
    /// The times at which leased keys expire, in nanoseconds.
    deadlines: BTreeMap<Box<[u8]>, u64>,
    digest: u128,
}

/// The size of the pages. Even small states have several of them.
const PAGE_SIZE: usize = 256;

/// The largest value that a read without the log returns, in bytes.
const DIRECT_READ_MAX: usize = 6_000;

impl Default for KeyValue {
    fn default() -> Self {
        let paged = PagedMap::with_page_size(PAGE_SIZE);
        Self { pairs: BTreeMap::new(), paged, deadlines: BTreeMap::new(), digest: 0 }
    }
}

/// Whether the key is in pages.
fn is_paged(key: &[u8]) -> bool {
    key.last().is_some_and(|last| last % 2 == 1)
}

/// A real service relies on the size and the order of its map, also after a restore.
fn assert_consistent(map: &PagedMap) {
    let (mut size, mut len, mut last) = (0, 0, None);
    for (key, value) in map.iter_from(&[]) {
        assert!(last.replace(key) < Some(key), "a map is ordered");
        assert_eq!(map.iter_from(key).next(), Some((key, value)), "a range begins at its key");
        (size, len) = (size + key.len() + value.len() + 8, len + 1);
    }
    assert_eq!((map.size(), map.len(), map.is_empty()), (size, len, len == 0), "a map has a size");
}

fn digest_of(key: &[u8], value: &[u8]) -> u128 {
    let [low, high] = {
        let bytes = xxh3_128_with_seed(key, key.len() as u64).to_le_bytes();
        let (low, high) = bytes.split_at(8);
        [low, high].map(|half| u64::from_le_bytes(half.try_into().expect("half of sixteen bytes")))
    };
    xxh3_128_with_seed(value, low ^ high.rotate_left(32))
}

impl KeyValue {
    /// An empty store.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The value of `key`, if there is one.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        if is_paged(key) { self.paged.get(key) } else { self.pairs.get(key).map(Vec::as_slice) }
    }

    /// Whether no key has a value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty() && self.paged.is_empty()
    }

    /// Sets or removes the value of `key`.
    fn set(&mut self, key: &[u8], value: Option<Vec<u8>>) {
        let digest = |value: Option<&[u8]>| value.map_or(0, |value| digest_of(key, value));
        let (before, after) = (digest(self.get(key)), digest(value.as_deref()));
        self.digest = self.digest.wrapping_sub(before).wrapping_add(after);
        match (is_paged(key), value) {
            (true, Some(value)) => self.paged.insert(key, &value),
            (true, None) => {
                let had_value = self.paged.get(key).is_some();
                assert_eq!(self.paged.remove(key), had_value, "a map says what it removes");
            }
            (false, Some(value)) => {
                self.pairs.insert(key.into(), value);
            }
            (false, None) => {
                self.pairs.remove(key);
            }
        }
    }

    fn is_expired(&self, key: &[u8], time: u64) -> bool {
        self.deadlines.get(key).is_some_and(|deadline| *deadline <= time)
    }

    fn execute(&mut self, time: u64, operation: &Operation<'_>) -> Answer<'_> {
        if !operation.needs_value() {
            self.deadlines.remove(operation.key());
        } else if self.is_expired(operation.key(), time) {
            return Answer::Expired;
        }
        match *operation {
            Operation::Get { key } => Answer::Value(self.get(key)),
            Operation::Put { key, value } => {
                self.set(key, Some(value.to_vec()));
                Answer::Done
            }
            Operation::Lease { key, value, duration_ms } => {
                self.set(key, Some(value.to_vec()));
                let deadline = time.saturating_add(u64::from(duration_ms) * 1_000_000);
                self.deadlines.insert(key.into(), deadline);
                Answer::Done
            }
            Operation::Append { key, suffix } => {
                let value = [self.get(key).unwrap_or_default(), suffix].concat();
                self.set(key, Some(value));
                Answer::Done
            }
            Operation::Delete { key } => {
                self.set(key, None);
                Answer::Done
            }
            Operation::Swap { key, expected, new } => {
                if self.get(key) != Some(expected) {
                    return Answer::NotSwapped(self.get(key));
                }
                self.set(key, Some(new.to_vec()));
                Answer::Swapped
            }
        }
    }
}

impl StateMachine for KeyValue {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.apply_at(0, operation, reply);
    }

    /// The digest includes the time of each operation, so all replicas must get that of the log.
    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        self.digest = self.digest.wrapping_add(time.into());
        match Operation::decode(operation) {
            Ok(operation) => self.execute(time, &operation).encode(reply),
            Err(malformed) => Answer::Refused(malformed).encode(reply),
        }
    }

    fn read_at(&self, time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        let Ok(Operation::Get { key }) = Operation::decode(operation) else { return false };
        // A service may refuse any read. The client must then send it through the log.
        if self.get(key).is_some_and(|value| value.len() > DIRECT_READ_MAX) {
            return false;
        }
        // The next operation may get an earlier time, so only the log can say that a lease is over.
        if self.is_expired(key, time) {
            return false;
        }
        Answer::Value(self.get(key)).encode(reply);
        true
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        assert_consistent(&self.paged);
        // A snapshot is the digest of the whole state, and the puts that build the part without
        // pages, in the order of the keys. The deadlines follow in the same form.
        snapshot.extend_from_slice(&self.digest.to_le_bytes());
        for (key, value) in &self.pairs {
            Operation::Put { key, value }.encode(snapshot);
        }
        for (key, deadline) in &self.deadlines {
            snapshot.extend_from_slice(&[LEASE, u8::try_from(key.len()).expect("a short key")]);
            snapshot.extend_from_slice(key);
            put_value(snapshot, &deadline.to_le_bytes());
        }
    }

    fn restore(&mut self, snapshot: &[u8]) {
        // The replica replaces the map, so a service need not empty it.
        self.pairs.clear();
        self.deadlines.clear();
        self.digest = 0;
        let Some((digest, mut rest)) = snapshot.split_first_chunk() else { return };
        while let Some((head, after)) = rest.split_first_chunk::<2>() {
            let (key, mut after) = after.split_at(usize::from(head[1]));
            let value = take_value(&mut after).expect("a snapshot ends where a pair ends");
            if head[0] == PUT {
                self.set(key, Some(value.to_vec()));
            } else {
                assert!(head[0] == LEASE, "a snapshot contains only puts and deadlines");
                let deadline = value.try_into().expect("a deadline has eight bytes");
                self.deadlines.insert(key.into(), u64::from_le_bytes(deadline));
            }
            rest = after;
        }
        self.digest = u128::from_le_bytes(*digest);
        assert!(rest.is_empty(), "a snapshot ends where a pair ends");
    }

    fn digest(&self) -> Option<u128> {
        Some(self.digest)
    }

    fn paged(&self) -> Option<&PagedMap> {
        Some(&self.paged)
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        Some(&mut self.paged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use vsr_core::checkpoint::Checkpoint;
    use vsr_core::client_table::ClientTable;
    use vsr_core::header::Header;
    use vsr_core::number::ClusterId;

    fn ask(store: &mut KeyValue, operation: &Operation<'_>) -> Vec<u8> {
        let (mut bytes, mut reply) = (Vec::new(), Vec::new());
        operation.encode(&mut bytes);
        assert_eq!(Operation::decode(&bytes), Ok(*operation));
        store.apply(&bytes, &mut reply);
        reply
    }

    const K: &[u8] = b"k";

    #[test]
    fn operations_change_a_key() {
        let mut store = KeyValue::new();
        let mut expect = |operation: Operation<'_>, answer: Answer<'_>| {
            let reply = ask(&mut store, &operation);
            assert_eq!(Answer::decode(&reply), Ok(answer), "{operation:?}");
        };
        expect(Operation::Get { key: K }, Answer::Value(None));
        expect(Operation::Swap { key: K, expected: b"", new: b"1" }, Answer::NotSwapped(None));
        expect(Operation::Append { key: K, suffix: b"a" }, Answer::Done);
        expect(Operation::Append { key: K, suffix: b"b" }, Answer::Done);
        expect(Operation::Get { key: K }, Answer::Value(Some(b"ab")));
        expect(
            Operation::Swap { key: K, expected: b"a", new: b"1" },
            Answer::NotSwapped(Some(b"ab")),
        );
        expect(Operation::Swap { key: K, expected: b"ab", new: b"1" }, Answer::Swapped);
        expect(Operation::Put { key: K, value: b"" }, Answer::Done);
        expect(Operation::Get { key: K }, Answer::Value(Some(b"")));
        expect(Operation::Delete { key: K }, Answer::Done);
        expect(Operation::Delete { key: K }, Answer::Done);
        expect(Operation::Get { key: K }, Answer::Value(None));
        // An empty value differs from a missing one: the swap of a missing key fails.
    }

    #[test]
    fn only_the_log_reports_that_a_lease_has_ended() {
        let mut store = KeyValue::new();
        ask(&mut store, &Operation::Lease { key: K, value: b"1", duration_ms: 2 });
        let get = grammar::parse("get k").unwrap();
        assert!(store.read_at(1_999_999, &get, &mut Vec::new()));
        assert!(!store.read_at(2_000_000, &get, &mut Vec::new()));
        assert_eq!(store.execute(2_000_000, &Operation::Get { key: K }), Answer::Expired);
        store.execute(2_000_000, &Operation::Put { key: K, value: b"2" });
        assert!(store.read_at(u64::MAX, &get, &mut Vec::new()), "a put has no deadline");
    }

    #[test]
    fn malformed_operations_are_refused_without_a_change() {
        let mut good = Vec::new();
        Operation::Swap { key: K, expected: b"old", new: b"new" }.encode(&mut good);
        let mut store = KeyValue::new();
        ask(&mut store, &Operation::Put { key: K, value: b"old" });
        let before = store.clone();

        let mut refuse = |bytes: &[u8], malformed| {
            let mut reply = Vec::new();
            store.apply(bytes, &mut reply);
            assert_eq!(Answer::decode(&reply), Ok(Answer::Refused(malformed)), "{bytes:?}");
            assert_eq!(store, before);
        };
        for length in 0..good.len() {
            refuse(&good[..length], Malformed::TooShort);
        }
        refuse(&[&good[..], &[0]].concat(), Malformed::TooLong);
        refuse(&[0, 0], Malformed::UnknownKind);
        refuse(&[PUT, 0, 255, 255, 255, 255], Malformed::TooShort);
        assert_eq!(Answer::decode(&[77]), Err(Malformed::UnknownKind));
        assert_eq!(Answer::decode(&[DONE, 0]), Err(Malformed::TooLong));
    }

    #[test]
    fn digest_depends_on_the_state_only() {
        let (mut one, mut other) = (KeyValue::new(), KeyValue::new());
        assert_eq!(one.digest(), other.digest());
        ask(&mut one, &Operation::Put { key: b"a", value: b"1" });
        ask(&mut one, &Operation::Put { key: b"b", value: b"2" });
        ask(&mut other, &Operation::Put { key: b"b", value: b"" });
        ask(&mut other, &Operation::Append { key: b"b", suffix: b"2" });
        assert_ne!(one.digest(), other.digest());
        ask(&mut other, &Operation::Put { key: b"c", value: b"3" });
        ask(&mut other, &Operation::Put { key: b"a", value: b"1" });
        ask(&mut other, &Operation::Delete { key: b"c" });
        assert_eq!(one.digest(), other.digest());
        assert_eq!(one, other);

        // Exchanged values must change the digest, so each hash has to include the key.
        ask(&mut other, &Operation::Put { key: b"a", value: b"2" });
        ask(&mut other, &Operation::Put { key: b"b", value: b"1" });
        assert_ne!(one.digest(), other.digest());
    }

    #[test]
    fn snapshot_restores_the_store() {
        let mut store = KeyValue::new();
        ask(&mut store, &Operation::Put { key: b"", value: b"of the empty key" });
        ask(&mut store, &Operation::Put { key: &[7; KEY_SIZE_MAX], value: &[9; 70_000] });
        ask(&mut store, &Operation::Put { key: &[8; KEY_SIZE_MAX], value: &[9; 70_000] });
        ask(&mut store, &Operation::Lease { key: K, value: b"1", duration_ms: 7 });
        let (root, clients) = (Header::root(ClusterId::new(1)), ClientTable::default());
        let checkpoint = Checkpoint::take(&root, &[], &clients, &mut store);
        assert!(!checkpoint.pages().is_empty() && checkpoint.index().len() > 70_000);

        let mut other = KeyValue::new();
        ask(&mut other, &Operation::Lease { key: b"gone", value: b"x", duration_ms: 1 });
        checkpoint.restore(&mut ClientTable::default(), &mut other);
        assert_eq!(other, store);
        assert_eq!(other.get(b"gone"), None);
        // A restored store keeps nothing of its earlier state.
    }
}
