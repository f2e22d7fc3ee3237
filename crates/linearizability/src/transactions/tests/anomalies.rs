//! Each anomaly is found, with its name and the fewest transactions.

use super::history;
use crate::transactions::{Access, Checker, Level, Outcome, Transaction, Verdict};

/// Transactions of different processes, one after the other. Times overlap unless `times` has them.
fn transactions(all: &[&[(u64, Access)]]) -> Vec<Transaction> {
    let transaction = |(accesses, id): (&&[(u64, Access)], u64)| Transaction {
        id,
        process: id,
        call: 0,
        outcome: Outcome::Committed(1),
        accesses: accesses.to_vec(),
    };
    all.iter().zip(0..).map(transaction).collect()
}

/// The name of the anomaly, what it means, and the strongest level below it.
fn anomaly(transactions: &[Transaction], level: Level) -> (String, &'static str, usize) {
    let history = history(transactions);
    match Checker::new(&history).check(level) {
        Verdict::Violated(anomaly) => {
            let reasons = anomaly.reasons(&history, &());
            assert!(reasons.iter().all(|reason| !reason.is_empty()));
            (anomaly.name(), anomaly.meaning(&history), anomaly.transactions().len())
        }
        other @ (Verdict::Holds | Verdict::Unknown(_)) => panic!("{other:?}"),
    }
}

fn append(key: u64, value: u64) -> (u64, Access) {
    (key, Access::Append(value))
}

fn list(key: u64, values: &[u64]) -> (u64, Access) {
    (key, Access::List(values.to_vec()))
}

/// The accesses of each transaction.
type Accesses<'a> = &'a [&'a [(u64, Access)]];

#[test]
fn cycles_have_the_names_of_the_papers() {
    let cases: [(Accesses<'_>, Level, &str, &str, usize); 7] = [
        (
            &[
                &[append(1, 1), append(2, 1)],
                &[append(1, 2), append(2, 2)],
                &[list(1, &[1, 2]), list(2, &[2, 1])],
            ],
            Level::ReadCommitted,
            "G0",
            "dirty write",
            2,
        ),
        (
            &[&[append(1, 1), list(2, &[1])], &[append(2, 1), list(1, &[1])]],
            Level::ReadCommitted,
            "G1c",
            "circular information flow",
            2,
        ),
        (
            &[&[append(1, 1), append(2, 1)], &[list(1, &[1]), list(2, &[])]],
            Level::SnapshotIsolation,
            "G-single",
            "read skew",
            2,
        ),
        (
            &[&[list(1, &[]), append(1, 1)], &[list(1, &[]), append(1, 2)], &[list(1, &[1, 2])]],
            Level::SnapshotIsolation,
            "G-single",
            "lost update",
            2,
        ),
        (
            &[&[list(1, &[]), append(2, 1)], &[list(2, &[]), append(1, 1)]],
            Level::Serializable,
            "G2-item",
            "write skew",
            2,
        ),
        (
            &[
                &[append(1, 1)],
                &[append(2, 1)],
                &[list(1, &[1]), list(2, &[])],
                &[list(1, &[]), list(2, &[1])],
            ],
            Level::SnapshotIsolation,
            "G-nonadjacent",
            "long fork",
            4,
        ),
        (
            &[
                &[(1, Access::Read(None)), (1, Access::Write(1))],
                &[(1, Access::Read(None)), (1, Access::Write(2))],
            ],
            Level::Serializable,
            "G2-item",
            "lost update",
            2,
        ),
    ];
    for (accesses, level, name, meaning, count) in cases {
        let found = anomaly(&transactions(accesses), level);
        assert_eq!(found, (name.to_owned(), meaning, count));
    }
}

#[test]
fn wrong_reads_violate_every_level() {
    let mut aborted = transactions(&[&[append(1, 1)], &[list(1, &[1])]]);
    aborted[0].outcome = Outcome::Aborted;
    let cases = [
        (aborted, "G1a"),
        (transactions(&[&[append(1, 1), append(1, 2)], &[list(1, &[1])]]), "G1b"),
        (transactions(&[&[append(1, 1)], &[list(1, &[1, 7])]]), "unwritten-read"),
        (transactions(&[&[append(1, 1)], &[list(1, &[1, 1])]]), "duplicate-elements"),
        (transactions(&[&[list(1, &[1]), append(1, 1)]]), "future-read"),
        (transactions(&[&[append(1, 1), list(1, &[])]]), "internal"),
        (
            transactions(&[&[append(1, 1)], &[append(1, 2)], &[list(1, &[1])], &[list(1, &[2])]]),
            "incompatible-order",
        ),
    ];
    for (transactions, name) in cases {
        for level in Level::ALL {
            assert_eq!(anomaly(&transactions, level).0, name, "{level}");
        }
    }
}

#[test]
fn stale_reads_are_serializable() {
    let mut stale = transactions(&[&[append(9, 1)], &[list(9, &[])]]);
    (stale[1].call, stale[1].outcome) = (2, Outcome::Committed(3));
    let found = anomaly(&stale, Level::StrictSerializable);
    assert_eq!(found, ("G-single-realtime".to_owned(), "stale read", 2));
    assert!(Checker::new(&history(&stale)).check(Level::Sequential).holds());
    stale[1].process = 0;
    let found = anomaly(&stale, Level::Sequential);
    assert_eq!(found, ("G-single-process".to_owned(), "stale read", 2));
    assert!(Checker::new(&history(&stale)).check(Level::Serializable).holds());
}

#[test]
fn repeated_values_need_a_search() {
    let write = |value| (1, Access::Write(value));
    let read = |value| (1, Access::Read(Some(value)));
    let mut repeated = transactions(&[&[write(1)], &[write(1)], &[read(1)]]);
    assert!(Checker::new(&history(&repeated)).check(Level::Serializable).holds());
    repeated[2].accesses = vec![read(1), read(2)];
    assert_eq!(anomaly(&repeated, Level::StrictSerializable).0, "no-order");
    let history = history(&repeated);
    let Verdict::Unknown(reason) = Checker::new(&history).check(Level::Serializable) else {
        panic!("only an order that agrees with time was searched");
    };
    assert!(reason.contains("transactions 0 and 1"), "{reason}");
}

/// The transaction that appended 1 is unknown to its client. A read proves that it committed.
#[test]
fn a_read_proves_that_a_transaction_committed() {
    let mut skew = transactions(&[&[append(1, 1), append(2, 1)], &[list(1, &[1]), list(2, &[])]]);
    skew[0].outcome = Outcome::Unknown;
    assert_eq!(anomaly(&skew, Level::Serializable).0, "G-single");
    skew[1].accesses.remove(0);
    assert!(Checker::new(&history(&skew)).check(Level::StrictSerializable).holds());
}
