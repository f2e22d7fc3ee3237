//! Histories that are too large for brute force, and whose level is known by construction.

use super::Draw;
use super::verifier::{Record, verify};
use crate::Budget;
use crate::transactions::{Access, Checker, History, Level, Outcome, Transaction, Verdict};

/// A store with snapshots and its clients.
#[derive(Debug, Clone, Copy)]
struct Store {
    transactions: usize,
    sessions: usize,
    keys: usize,
    /// The number of different values. If it is large, they are unique.
    values: usize,
    /// The most commits that a snapshot lacks.
    lag: usize,
}

impl Store {
    fn run(self, draw: &mut Draw) -> Record {
        let mut versions: Vec<Vec<(usize, u64)>> = vec![Vec::new(); self.keys];
        let (mut transactions, mut commits) = (Vec::new(), vec![0; self.sessions]);
        for time in 0..self.transactions {
            let process = draw.below(self.sessions);
            let snapshot = time.saturating_sub(draw.below(self.lag + 1)).max(commits[process]);
            let mut keys: Vec<usize> = (0..4).map(|_| draw.below(self.keys)).collect();
            keys.sort_unstable();
            keys.dedup();
            let access = |key: usize| {
                let versions = &mut versions[key];
                let is_free = versions.last().is_none_or(|last| last.0 < snapshot);
                if is_free && draw.below(2) == 0 {
                    versions.push((time, draw.below(self.values) as u64));
                    return (key as u64, Access::Write(versions[versions.len() - 1].1));
                }
                (
                    key as u64,
                    Access::Read(versions.iter().rfind(|it| it.0 < snapshot).map(|it| it.1)),
                )
            };
            let accesses = keys.into_iter().map(access).collect();
            commits[process] = time + 1;
            let (id, process, outcome) = (time as u64, process as u64, Outcome::Committed(0));
            transactions.push(Transaction { id, process, call: 0, outcome, accesses });
        }
        // The order of the record must not give away that of the store.
        transactions.sort_by_key(|it| it.process);
        Record::of(transactions)
    }
}

const SERIAL: Store =
    Store { transactions: 2_000, sessions: 20, keys: 2_000, values: usize::MAX, lag: 0 };

#[test]
fn thousands_of_transactions_without_times_take_few_steps() {
    let budget = Budget { steps: 1_000_000, ..Budget::default() };
    for (store, level) in [
        (SERIAL, Level::Sequential),
        (Store { values: 10, ..SERIAL }, Level::Serializable),
        (Store { lag: 20, ..SERIAL }, Level::StrongSessionSnapshotIsolation),
    ] {
        let history = store.run(&mut Draw::new(1)).add_to(History::without_times());
        assert_eq!(
            Checker::with_budget(&history, budget).check(level),
            Verdict::Holds,
            "{store:?}"
        );
    }
}

#[test]
fn each_budget_ends_a_search() {
    let history = SERIAL.run(&mut Draw::new(2)).add_to(History::without_times());
    let calls = std::sync::atomic::AtomicU32::new(0);
    let stop = || calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed) > 0;
    for (budget, words) in [
        (Budget { steps: 100, ..Budget::default() }, "steps"),
        (Budget { bytes: 100, ..Budget::default() }, "memory"),
        (Budget { stop: Some(&stop), ..Budget::default() }, "time"),
    ] {
        let verdict = Checker::with_budget(&history, budget).check(Level::Sequential);
        assert!(
            matches!(&verdict, Verdict::Unknown(it) if it.contains(words)),
            "{words}: {verdict:?}"
        );
    }
}

/// Such histories need decisions, and learn from their conflicts. So do the proofs.
#[test]
fn searches_find_the_order_that_exists_and_prove_that_none_does() {
    let (mut draw, mut violations) = (Draw::new(3), 0);
    for round in 0..super::histories() / 5 {
        let values = if round % 2 == 0 { 6 } else { usize::MAX };
        let store = Store { transactions: 24, sessions: 8, keys: 9, values, lag: draw.below(5) };
        let record = store.run(&mut draw);
        let history = record.add_to(History::without_times());
        for level in [Level::SnapshotIsolation, Level::StrongSessionSnapshotIsolation] {
            assert_eq!(Checker::new(&history).check(level), Verdict::Holds, "{record:?}");
        }
        let survey = Checker::new(&history).survey(Level::Sequential);
        assert!(survey.verdict.holds() || store.lag > 0, "{record:?}");
        violations += u64::from(!survey.verdict.holds());
        for anomaly in survey.anomalies.iter().filter(|it| it.name() != "no-order") {
            verify(&record, anomaly, Level::Sequential);
        }
        assert!(values == 6 || survey.anomalies.iter().all(|it| it.name() != "no-order"));
    }
    assert!(violations > super::histories() / 50, "only {violations} violations");
}
