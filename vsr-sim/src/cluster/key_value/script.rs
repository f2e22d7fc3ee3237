//! The operations that clients request from the key-value store. Each one is a function of the
//! run's seed, the client, the operation's number and earlier results.
//!
//! No value is written twice, which keeps the linearizability check fast. A value begins with the
//! number of its client and the number of its operation.

use std::collections::BTreeMap;
use std::io::Write as _;

use super::{Answer, Operation};
use crate::cluster::service::{Assignment, Script};
use crate::cluster::workload::Workload;
use protosim_engine::engine::random::{Dice, Keyed, MILLION};

/// More than the size of an operation without its value.
const OPERATION_SIZE: usize = 32;

/// The random draws of an operation. Draw 5 is the pause before it.
mod lane {
    pub(super) const KIND: u64 = 0;
    pub(super) const HOT: u64 = 1;
    pub(super) const KEY: u64 = 2;
    pub(super) const LARGE: u64 = 3;
    pub(super) const SIZE: u64 = 4;
    pub(super) const GUESS: u64 = 6;
    pub(super) const ROOM: u64 = 7;
    pub(super) const LEASE: u64 = 8;
    pub(super) const DURATION: u64 = 9;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Get,
    Put,
    Append,
    Delete,
    Swap,
}

/// The operations of one client.
#[derive(Debug)]
pub struct KeyValueScript {
    workload: Workload,
    keyed: Keyed,
    client: u8,
    body_size_max: usize,
    /// The last value that this client has seen for each key. Swaps expect it.
    seen: BTreeMap<Vec<u8>, Vec<u8>>,
    value: Vec<u8>,
}

impl KeyValueScript {
    /// The script of one client.
    #[must_use]
    pub fn new(assignment: &Assignment) -> Self {
        let Assignment { workload, seed, client, body_size_max } = *assignment;
        Self {
            workload,
            keyed: Keyed::new(seed, "workload"),
            client,
            body_size_max,
            seen: BTreeMap::new(),
            value: Vec::new(),
        }
    }

    fn dice(&self, number: u32) -> Dice {
        self.keyed.dice(u64::from(self.client), u64::from(number))
    }

    fn kind(&self, dice: Dice) -> Kind {
        let mix = &self.workload.mix;
        let mut rest = dice.up_to(lane::KIND, mix.sum() - 1);
        for (kind, weight) in [
            (Kind::Get, mix.get),
            (Kind::Put, mix.put),
            (Kind::Append, mix.append),
            (Kind::Delete, mix.delete),
        ] {
            match rest.checked_sub(u64::from(weight)) {
                Some(less) => rest = less,
                None => return kind,
            }
        }
        Kind::Swap
    }

    fn key(&self, dice: Dice) -> u64 {
        if dice.chance_ppm(lane::HOT, self.workload.hot_ppm.min(MILLION)) {
            return 0;
        }
        dice.up_to(lane::KEY, u64::from(self.workload.keys) - 1)
    }

    /// Remembers the value of a key.
    fn remember(&mut self, key: &[u8], value: Option<&[u8]>) {
        match value {
            Some(value) => self.seen.insert(key.to_vec(), value.to_vec()),
            None => self.seen.remove(key),
        };
    }

    /// Fills the buffer with a unique value. A large value always spans two sectors, and every
    /// eighth one leaves room for a few small requests at most in its entry.
    fn fill_value(&mut self, dice: Dice, number: u32) {
        self.value.clear();
        write!(self.value, "c{}.{number};", self.client).expect("writing to a buffer never fails");
        if dice.chance_ppm(lane::LARGE, self.workload.large_ppm.min(MILLION)) {
            let most = self.body_size_max.saturating_sub(OPERATION_SIZE);
            let size = if dice.lane(lane::SIZE).is_multiple_of(8) {
                let room = dice.up_to(lane::ROOM, 400).saturating_sub(100);
                most.saturating_sub(usize::try_from(room).expect("some hundreds fit an index"))
            } else {
                let size = 4_200 + dice.up_to(lane::SIZE, 2_800);
                usize::try_from(size).expect("some thousands fit an index")
            };
            let filler = b'a' + u8::try_from(number % 26).expect("below 26");
            self.value.resize(size.max(self.value.len()), filler);
        }
    }
}

impl Script for KeyValueScript {
    fn operation(&mut self, number: u32, bytes: &mut Vec<u8>) {
        let dice = self.dice(number);
        let name = format!("k{}", self.key(dice));
        let key = name.as_bytes();
        let kind = self.kind(dice);
        if !matches!(kind, Kind::Get | Kind::Delete) {
            self.fill_value(dice, number);
        }
        let value = self.value.as_slice();
        let operation = match kind {
            Kind::Get => Operation::Get { key },
            Kind::Put if dice.chance_ppm(lane::LEASE, self.workload.leases_ppm.min(MILLION)) => {
                // From less than a round trip to longer than a view change.
                Operation::Lease { key, value, duration_ms: 1 << dice.up_to(lane::DURATION, 11) }
            }
            Kind::Put => Operation::Put { key, value },
            Kind::Append => Operation::Append { key, suffix: value },
            Kind::Delete => Operation::Delete { key },
            Kind::Swap => match self.seen.get(key) {
                // Every eighth swap expects a wrong value.
                Some(seen) if !dice.lane(lane::GUESS).is_multiple_of(8) => {
                    Operation::Swap { key, expected: seen, new: value }
                }
                Some(_) | None => Operation::Swap { key, expected: b"?", new: value },
            },
        };
        let start = bytes.len();
        operation.encode(bytes);
        if bytes.len() - start > self.body_size_max {
            // Two large values exceed the size of an operation. A get replaces the swap.
            bytes.truncate(start);
            Operation::Get { key }.encode(bytes);
        }
    }

    fn completed(&mut self, operation: &[u8], answer: &[u8]) {
        let (Ok(operation), Ok(answer)) = (Operation::decode(operation), Answer::decode(answer))
        else {
            return;
        };
        match (operation, answer) {
            (
                Operation::Get { key } | Operation::Swap { key, .. },
                Answer::Value(value) | Answer::NotSwapped(value),
            ) => self.remember(key, value),
            (Operation::Put { key, value } | Operation::Lease { key, value, .. }, Answer::Done) => {
                self.remember(key, Some(value));
            }
            (Operation::Swap { key, new, .. }, Answer::Swapped) => self.remember(key, Some(new)),
            (Operation::Delete { key }, Answer::Done) => self.remember(key, None),
            (_, _) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::workload::Mix;
    use protosim_engine::engine::random::Seed;
    use std::collections::BTreeSet;

    fn script_of(workload: Workload, seed: u64, client: u8) -> KeyValueScript {
        let seed = Seed::new(seed);
        KeyValueScript::new(&Assignment { workload, seed, client, body_size_max: 7_936 })
    }

    fn script(client: u8) -> KeyValueScript {
        script_of(Workload::default(), 7, client)
    }

    fn operation(script: &mut KeyValueScript, number: u32) -> Vec<u8> {
        let mut bytes = Vec::new();
        script.operation(number, &mut bytes);
        bytes
    }

    #[test]
    fn operation_depends_on_client_and_number_only() {
        let mut once = script(3);
        let late = operation(&mut once, 20);
        for number in 0..20 {
            operation(&mut once, number);
        }
        assert_eq!(operation(&mut once, 20), late);
        assert_ne!(operation(&mut script(2), 20), late);
        // A client that restarts therefore continues with the same operations.
    }

    #[test]
    fn script_uses_all_kinds_and_writes_unique_values() {
        let (mut values, mut kinds, mut large) = (BTreeSet::new(), [0; 5], 0);
        for client in 0..4 {
            let mut script = script(client);
            for number in 0..200 {
                script.remember(b"k0", Some(b"seen"));
                let bytes = operation(&mut script, number);
                assert!(bytes.len() <= 7_936);
                let (kind, value) = match Operation::decode(&bytes).unwrap() {
                    Operation::Get { .. } => (0, None),
                    Operation::Put { value, .. } | Operation::Lease { value, .. } => {
                        (1, Some(value.to_vec()))
                    }
                    Operation::Append { suffix, .. } => (2, Some(suffix.to_vec())),
                    Operation::Delete { .. } => (3, None),
                    Operation::Swap { new, .. } => (4, Some(new.to_vec())),
                };
                kinds[kind] += 1;
                large += u32::from(value.as_ref().is_some_and(|value| value.len() > 4_096));
                if let Some(value) = value {
                    assert!(values.insert(value), "client {client} operation {number}");
                }
            }
        }
        assert!(kinds.iter().all(|count| *count > 20), "{kinds:?}");
        assert!(large > 5, "{large}");
    }

    #[test]
    fn swaps_expect_the_last_seen_value() {
        let workload = Workload {
            keys: 1,
            mix: Mix { get: 0, put: 0, append: 0, delete: 0, swap: 1 },
            ..Workload::default()
        };
        let mut script = script_of(workload, 1, 0);
        script.remember(b"k0", Some(b"old"));
        script.remember(b"k0", Some(b"new"));
        let hits = (0..100)
            .filter(|number| {
                let bytes = operation(&mut script, *number);
                matches!(Operation::decode(&bytes), Ok(Operation::Swap { expected: b"new", .. }))
            })
            .count();
        assert!((50..100).contains(&hits), "{hits}");
        script.remember(b"k0", None);
        let bytes = operation(&mut script, 3);
        assert!(matches!(Operation::decode(&bytes), Ok(Operation::Swap { expected: b"?", .. })));
    }

    #[test]
    fn oversized_swaps_become_gets() {
        let workload = Workload { keys: 1, large_ppm: MILLION, ..Workload::default() };
        let mut script = script_of(workload, 1, 0);
        script.remember(b"k0", Some(&[b'x'; 7_000]));
        for number in 0..100 {
            let bytes = operation(&mut script, number);
            assert!(bytes.len() <= 7_936);
            assert!(
                !matches!(Operation::decode(&bytes), Ok(Operation::Swap { expected, .. }) if expected.len() == 7_000)
            );
        }
    }
}
