//! Each anomaly is found, with its name and the fewest transactions.

use super::verifier::{Record, verify};
use crate::transactions::{Access, Checker, History, Level, Outcome, Transaction, Verdict};

fn history(transactions: &[Transaction]) -> History {
    Record::of(transactions.to_vec()).add_to(History::new())
}

/// Concurrent transactions of different processes.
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

/// The name of the anomaly, what it means, and the number of its transactions.
fn anomaly(transactions: &[Transaction], level: Level) -> (String, &'static str, usize) {
    let history = history(transactions);
    match Checker::new(&history).check(level) {
        Verdict::Violated(anomaly) => {
            verify(&Record::of(transactions.to_vec()), &anomaly, level);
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
            3,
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
            3,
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
fn wrong_reads_violate_read_committed() {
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
        for level in Level::ALL.into_iter().skip(1) {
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
fn a_proof_has_a_case_for_each_writer_of_a_value() {
    let write = |key, value| (key, Access::Write(value));
    let read = |key, value| (key, Access::Read(value));
    let repeated = transactions(&[
        &[write(1, 5), write(2, 1)],
        &[write(1, 5), write(3, 1)],
        &[read(1, Some(5)), read(2, None), read(3, None)],
    ]);
    assert_eq!(anomaly(&repeated, Level::Serializable), ("G-single".to_owned(), "read skew", 3));
    let history = history(&repeated);
    let Verdict::Violated(found) = Checker::new(&history).check(Level::Serializable) else {
        panic!()
    };
    let lines = found.reasons(&history, &());
    assert_eq!(
        (&*lines[0], &*lines[4]),
        ("Either T1 read 1 = 5 from T3:", "Or T1 read 1 = 5 from T2:")
    );
}

/// With few values, the search for linearizability is faster.
#[test]
fn many_writers_of_one_value_are_decided_by_time() {
    let access = |time: u64| match time % 2 {
        0 => (1, Access::Write(time / 2 % 2)),
        _ => (1, Access::Read(Some(time / 2 % 2))),
    };
    let transaction = |id: u64| {
        let (call, accesses) = (2 * id.cast_signed(), vec![access(id)]);
        Transaction { id, process: id % 3, call, outcome: Outcome::Committed(call + 1), accesses }
    };
    let mut all: Vec<Transaction> = (0..100).map(transaction).collect();
    assert!(Checker::new(&history(&all)).check(Level::StrictSerializable).holds());
    all[51].accesses = vec![access(53)];
    assert_eq!(anomaly(&all, Level::StrictSerializable).0, "G-single-realtime");
}

#[test]
fn appends_around_those_of_others_are_a_dirty_write() {
    let around = transactions(&[
        &[append(1, 1), append(1, 4)],
        &[append(1, 2)],
        &[append(1, 3)],
        &[list(1, &[1, 2, 3, 4])],
    ]);
    for first in 0..3 {
        let mut around = around.clone();
        around.swap(0, first);
        assert_eq!(anomaly(&around, Level::ReadUncommitted).0, "G0");
    }
}

/// Without the second transaction, two anti-dependencies would be neighbours.
#[test]
fn a_proof_keeps_the_writer_between_two_anti_dependencies() {
    let fork = transactions(&[
        &[list(1, &[]), append(2, 1)],
        &[append(1, 1)],
        &[append(1, 2), list(3, &[])],
        &[append(3, 1), append(2, 2)],
        &[list(1, &[1, 2]), list(2, &[2, 1]), list(3, &[1])],
    ]);
    assert_eq!(anomaly(&fork, Level::SnapshotIsolation).0, "G-nonadjacent");
}

#[test]
fn anomalies_are_counted() {
    let skew = |key| [[list(key, &[]), append(key + 1, 1)], [list(key + 1, &[]), append(key, 1)]];
    let all = [skew(0), skew(2), skew(4)].concat();
    let history = history(&transactions(&all.iter().map(|it| &it[..]).collect::<Vec<_>>()));
    let survey = Checker::new(&history).survey(Level::Serializable);
    assert_eq!((survey.anomalies.len(), survey.is_complete), (3, true));
}

#[test]
#[should_panic = "not snapshot isolation?"]
fn the_verifier_rejects_evidence_for_another_level() {
    let skew = transactions(&[&[list(1, &[]), append(2, 1)], &[list(2, &[]), append(1, 1)]]);
    let Verdict::Violated(found) = Checker::new(&history(&skew)).check(Level::Serializable) else {
        return;
    };
    verify(&Record::of(skew), &found, Level::SnapshotIsolation);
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
