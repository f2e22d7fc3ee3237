//! Compares the checker with brute force, which tries all orders of the transactions.

mod anomalies;
mod brute_force;

use super::{Access, Checker, History, Level, Outcome, Transaction, Verdict};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

/// The number of random histories in each test.
const HISTORIES: u64 = 3_000;

struct Draw(ChaCha8Rng);

impl Draw {
    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.0.next_u64() % bound as u64).unwrap()
    }

    /// Two to four transactions on two keys. They read versions that may exist, at random.
    fn transactions(&mut self, is_list: bool) -> Vec<Transaction> {
        let count = 2 + self.below(3);
        let plan: Vec<Vec<(u64, bool)>> = (0..count)
            .map(|_| {
                let length = 1 + self.below(3);
                (0..length).map(|_| (self.below(2) as u64, self.below(5) < 2)).collect()
            })
            .collect();
        let mut fresh = 0;
        let mut written = [Vec::new(), Vec::new()];
        let mut accesses: Vec<Vec<(u64, Access)>> = vec![Vec::new(); count];
        for (steps, accesses) in plan.iter().zip(&mut accesses) {
            for &(key, is_write) in steps {
                fresh += u64::from(is_write);
                if is_write {
                    written[usize::from(key == 1)].push(fresh);
                }
                accesses
                    .push((key, if is_write { Access::Write(fresh) } else { Access::Read(None) }));
            }
        }
        for values in &mut written {
            for place in (1..values.len()).rev() {
                values.swap(place, self.below(place + 1));
            }
        }
        for accesses in &mut accesses {
            let mut own = [Vec::new(), Vec::new()];
            for (key, access) in accesses {
                let place = usize::from(*key == 1);
                if let Access::Write(value) = *access {
                    own[place].push(value);
                    if is_list {
                        *access = Access::Append(value);
                    }
                    continue;
                }
                let seen = self.below(written[place].len() + 1);
                let is_foreign = |value: &&u64| !own[place].contains(value);
                let others = written[place][..seen].iter().filter(is_foreign).copied();
                let list: Vec<u64> = others.chain(own[place].iter().copied()).collect();
                *access = match is_list {
                    true => Access::List(list),
                    false => Access::Read(list.last().copied()),
                };
            }
        }
        let processes = 1 + self.below(count) as u64;
        let mut times = vec![0_i64; count];
        let ends = accesses.into_iter().zip(0_u64..).map(|(accesses, id)| {
            let process = self.below(usize::try_from(processes).unwrap());
            let call = times[process] + self.below(4).cast_signed() as i64;
            let returned = call + 1 + self.below(6).cast_signed() as i64;
            times[process] = returned + 1;
            let outcome = match self.below(12) {
                0 => Outcome::Unknown,
                1 => Outcome::Aborted,
                _ => Outcome::Committed(returned),
            };
            Transaction { id, process: process as u64, call, outcome, accesses }
        });
        ends.collect()
    }
}

fn history(transactions: &[Transaction]) -> History {
    let mut history = History::new();
    for transaction in transactions {
        history.add(transaction.clone()).unwrap();
    }
    history
}

/// Compares all levels. Both verdicts must be frequent at each one.
fn compare(name: u64, is_list: bool, histories: u64) {
    let mut draw = Draw(ChaCha8Rng::seed_from_u64(name));
    let mut satisfied = [0; Level::ALL.len()];
    for _ in 0..histories {
        let transactions = draw.transactions(is_list);
        let history = history(&transactions);
        let checker = Checker::new(&history);
        let mut holding = Vec::new();
        for (place, level) in Level::ALL.into_iter().enumerate() {
            let verdict = checker.check(level);
            let expected = brute_force::satisfies(&transactions, level);
            assert!(!matches!(verdict, Verdict::Unknown(_)), "{level}: {verdict:?}");
            assert_eq!(verdict.holds(), expected, "{level}: {verdict:?} {transactions:#?}");
            satisfied[place] += u64::from(expected);
            if expected {
                holding.push(level);
            }
        }
        for level in &holding {
            let implied = Level::ALL.into_iter().filter(|other| level.implies(*other));
            assert!(implied.clone().all(|other| holding.contains(&other)), "{holding:?}");
        }
    }
    for (level, satisfied) in Level::ALL.into_iter().zip(satisfied) {
        let share = satisfied * 100 / histories;
        assert!((5..=95).contains(&share), "{share} % of the histories are {level}");
    }
}

#[test]
fn lists_agree_with_brute_force() {
    compare(1, true, HISTORIES);
}

#[test]
fn registers_agree_with_brute_force() {
    compare(2, false, HISTORIES);
}

/// `cargo test -p linearizability --release -- --ignored brute_force`
#[test]
#[ignore = "it takes a minute"]
fn many_histories_agree_with_brute_force() {
    compare(3, true, 50_000);
    compare(4, false, 50_000);
}
