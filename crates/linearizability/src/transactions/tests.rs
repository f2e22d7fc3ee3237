//! Compares the checker with brute force, and lets a verifier check all its evidence.
//!
//! `HISTORIES=50000 cargo test -p linearizability --lib brute_force` takes more histories.

mod anomalies;
mod brute_force;
mod large;
mod unknown_initial;
mod verifier;

use super::{Access, Checker, History, Level, Outcome, Transaction, Verdict};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use test_effort::quick_or_full;
use verifier::{Record, verify};

/// The number of random histories in each test.
fn histories() -> u64 {
    match std::env::var_os("HISTORIES") {
        Some(count) => count.to_str().unwrap().parse().unwrap(),
        None => quick_or_full(100, 500),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keys {
    Lists,
    Registers,
    /// Registers that have only three values, and the first one at first.
    Repeated,
    /// A list and a register.
    Mixed,
}

struct Draw(ChaCha8Rng);

impl Draw {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.0.next_u64() % bound as u64).unwrap()
    }

    fn time(&mut self, bound: usize) -> i64 {
        self.below(bound).try_into().unwrap()
    }

    fn shuffle<T>(&mut self, all: &mut [T]) {
        (1..all.len()).rev().for_each(|place| all.swap(place, self.below(place + 1)));
    }

    /// Two to five transactions on two keys.
    fn record(&mut self, keys: Keys) -> Record {
        let count = 2 + self.below(4);
        let (mut times, mut fresh) = (vec![0_i64; 1 + self.below(count)], 0);
        let mut record =
            Record { initial: (keys == Keys::Repeated).then_some(0), ..Record::default() };
        let has_versions = self.below(5) == 0;
        for id in 0..count as u64 {
            let mut accesses = Vec::new();
            for _ in 0..=self.below(3) {
                let key = self.below(2) as u64;
                fresh += 1;
                let value = if keys == Keys::Repeated { self.below(3) as u64 } else { fresh };
                let is_list = keys == Keys::Lists || keys == Keys::Mixed && key == 0;
                accesses.push(match (self.below(5) < 2, is_list) {
                    (true, true) => (key, Access::Append(value)),
                    (true, false) => (key, Access::Write(value)),
                    (false, true) => (key, Access::List(Vec::new())),
                    (false, false) => (key, Access::Read(None)),
                });
            }
            let process = self.below(times.len());
            let call = times[process] + self.time(4);
            times[process] = call + 1 + self.time(8);
            let outcome = match self.below(14) {
                0 => Outcome::Unknown,
                1 => Outcome::Aborted,
                _ => Outcome::Committed(times[process]),
            };
            record.versions.push((has_versions && self.below(5) > 0).then(|| self.time(4)));
            record.transactions.push(Transaction {
                id,
                process: process as u64,
                call,
                outcome,
                accesses,
            });
        }
        self.answer(&mut record);
        record
    }

    /// Lets reads return what a store may have that is more or less broken.
    fn answer(&mut self, record: &mut Record) {
        let mut order: Vec<usize> = (0..record.transactions.len()).collect();
        self.shuffle(&mut order);
        let mut log: Vec<(usize, u64, u64)> = Vec::new();
        for (place, &index) in order.iter().enumerate() {
            for (key, access) in &record.transactions[index].accesses {
                if let Access::Append(value) | Access::Write(value) = access {
                    log.push((place, *key, *value));
                }
            }
        }
        let chaos = self.below(4);
        for (place, &index) in order.iter().enumerate() {
            let (mut own, mut snapshot) = ([Vec::new(), Vec::new()], self.below(place + 1));
            for (key, access) in &mut record.transactions[index].accesses {
                let own = &mut own[usize::from(*key == 1)];
                if let Access::Append(value) | Access::Write(value) = *access {
                    own.push(value);
                    continue;
                }
                if chaos > 0 && self.below(2) == 0 {
                    snapshot = self.below(if chaos > 1 { order.len() } else { place } + 1);
                }
                let is_seen =
                    |it: &&(usize, u64, u64)| it.1 == *key && it.0 < snapshot && it.0 != place;
                let mut list: Vec<u64> = log.iter().filter(is_seen).map(|it| it.2).collect();
                match self.below(if chaos == 3 { 16 } else { 200 }) {
                    0 | 1 => self.shuffle(&mut list),
                    2 | 3 => drop(list.pop()),
                    4 => list.extend(log.get(self.below(log.len() + 1)).map(|it| it.2)),
                    _ => {}
                }
                list.extend(own.iter().filter(|_| self.below(100) > 0));
                *access = match matches!(access, Access::List(_)) {
                    true => Access::List(list),
                    false => Access::Read(list.last().copied().or(record.initial)),
                };
            }
        }
    }
}

impl Record {
    fn of(transactions: Vec<Transaction>) -> Self {
        Self { versions: vec![None; transactions.len()], transactions, initial: None }
    }

    fn add_to(&self, mut history: History) -> History {
        for (transaction, version) in self.transactions.iter().zip(&self.versions) {
            history.add_with_version(transaction.clone(), *version).unwrap();
        }
        self.initial.inspect(|initial| history.set_initial(*initial));
        history
    }
}

/// Compares all levels. Both verdicts must be frequent at each one.
fn compare(keys: Keys) {
    let mut draw = Draw::new(keys as u64);
    let mut satisfied = [0; Level::ALL.len()];
    for _ in 0..histories() {
        let record = draw.record(keys);
        let history = record.add_to(History::new());
        let expected =
            Level::ALL.map(|level| (level, Some(brute_force::satisfies(&record, level))));
        for ((level, holds), satisfied) in expected.into_iter().zip(&mut satisfied) {
            let verdict = Checker::new(&history).check(level);
            assert_eq!(Some(verdict.holds()), holds, "{level}: {verdict:?} {record:?}");
            match verdict {
                Verdict::Holds => *satisfied += 1,
                Verdict::Violated(anomaly) => verify(&record, &anomaly, level),
                Verdict::Unknown(reason) => panic!("{level}: {reason} {record:?}"),
            }
        }
        let survey = Checker::new(&history).survey(Level::StrictSerializable);
        assert_eq!(survey.levels, expected, "{record:?}");
        for anomaly in &survey.anomalies {
            verify(&record, anomaly, Level::StrictSerializable);
            assert!(expected.contains(&(verifier::forbidding(&anomaly.name()), Some(false))));
            assert!(
                !anomaly.reasons(&history, &()).is_empty() && !anomaly.meaning(&history).is_empty()
            );
        }
    }
    for (level, satisfied) in Level::ALL.into_iter().zip(satisfied) {
        let share = satisfied * 100 / histories();
        assert!((5..100).contains(&share), "{share} % of the histories are {level}");
    }
}

#[test]
fn lists_agree_with_brute_force() {
    compare(Keys::Lists);
}

#[test]
fn registers_agree_with_brute_force() {
    compare(Keys::Registers);
}

#[test]
fn repeated_values_agree_with_brute_force() {
    compare(Keys::Repeated);
}

#[test]
fn lists_beside_registers_agree_with_brute_force() {
    compare(Keys::Mixed);
}
