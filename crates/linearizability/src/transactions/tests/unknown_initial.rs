//! Histories whose first values are unknown.

use super::verifier::Record;
use super::{Draw, Keys, brute_force, histories};
use crate::transactions::{Access, Checker, History, Level, Outcome, Transaction};

/// Transactions one after the other, each with one access to key 0, and whether it commits.
fn in_turn(all: &[(bool, Access)]) -> History {
    let transaction = |(id, (commits, access)): (u64, &(bool, Access))| {
        let call = id.cast_signed() * 2;
        let outcome = if *commits { Outcome::Committed(call + 1) } else { Outcome::Aborted };
        Transaction { id, process: id, call, outcome, accesses: vec![(0, access.clone())] }
    };
    Record::of((0..).zip(all).map(transaction).collect()).add_to(History::new())
}

#[test]
fn the_level_decides_whether_a_first_value_is_read_too_late() {
    let mut history = in_turn(&[(true, Access::Write(1)), (true, Access::Read(Some(42)))]);
    assert_eq!(history.set_initial_unknown(), [(0, vec![42])]);
    assert_eq!(Checker::new(&history).holds(Level::Serializable), Some(true));
    assert_eq!(Checker::new(&history).holds(Level::StrictSerializable), Some(false));
}

#[test]
fn a_unique_value_is_a_first_value_only_if_it_is_read_before_its_write() {
    let mut history = in_turn(&[(true, Access::Read(Some(1))), (true, Access::Write(1))]);
    assert_eq!(history.set_initial_unknown(), [(0, vec![1])]);
    assert_eq!(Checker::new(&history).holds(Level::StrictSerializable), Some(true));
    let mut history = in_turn(&[(false, Access::Write(1)), (true, Access::Read(Some(1)))]);
    assert_eq!(history.set_initial_unknown(), []);
    assert_eq!(Checker::new(&history).holds(Level::ReadCommitted), Some(false));
}

/// Brute force tries each pair of the first values that the checker considers.
#[test]
fn open_keys_agree_with_brute_force_on_all_their_values() {
    let mut draw = Draw::new(7);
    let (mut open, mut held) = (0, 0);
    while open < histories() {
        let record = Record { initial: None, ..draw.record(Keys::Repeated) };
        let mut history = record.add_to(History::new());
        history.set_initial_unknown();
        if !history.has_open_keys() {
            continue;
        }
        open += 1;
        let values = |name| {
            let key = history.keys.iter().find(|key| key.name == name);
            let values = key.map_or(Vec::new(), |key| [&key.initial[..], &key.open].concat());
            values.into_iter().map(Some).chain([None]).collect::<Vec<_>>()
        };
        let pairs = values(0).into_iter().flat_map(|a| values(1).into_iter().map(move |b| [a, b]));
        let records: Vec<Record> = pairs.map(|pair| starting_with(&record, pair)).collect();
        let expected = Level::ALL.map(|level| {
            (level, Some(records.iter().any(|record| brute_force::satisfies(record, level))))
        });
        let survey = Checker::new(&history).exhaustive().survey(Level::StrictSerializable);
        assert_eq!(survey.levels, expected, "{record:?}");
        assert!(survey.anomalies.iter().all(|it| !it.reasons(&history, &()).is_empty()));
        held += u64::from(survey.verdict.holds());
    }
    assert!(open / 20 < held && held < open, "{held} of {open} hold");
}

/// With real-time order, a key whose values repeat may start with any of them. Brute force tries
/// all values, so it notices a value that the checker leaves out.
#[test]
fn strict_serializability_agrees_with_brute_force_on_all_repeating_values() {
    let (mut draw, level) = (Draw::new(8), Level::StrictSerializable);
    let (mut count, mut held) = (0, 0);
    while count < histories() {
        let record = Record { initial: None, ..draw.record(Keys::Repeated) };
        // The value of an aborted write is a first value only if it is read before that write.
        let has_aborts = record.transactions.iter().any(|it| it.outcome == Outcome::Aborted);
        if has_aborts || !(repeats(&record, 0) && repeats(&record, 1)) {
            continue;
        }
        count += 1;
        let mut pairs = (0..3).flat_map(|a| (0..3).map(move |b| [Some(a), Some(b)]));
        let holds = pairs.any(|pair| brute_force::satisfies(&starting_with(&record, pair), level));
        let mut history = record.add_to(History::new());
        history.set_initial_unknown();
        assert_eq!(Checker::new(&history).holds(level), Some(holds), "{record:?}");
        held += u64::from(holds);
    }
    assert!(count / 20 < held && held < count, "{held} of {count} hold");
}

/// Whether one of the three values of the record is written twice to a key.
fn repeats(record: &Record, key: u64) -> bool {
    let accesses = record.transactions.iter().flat_map(|it| &it.accesses);
    (0..3)
        .any(|value| accesses.clone().filter(|it| **it == (key, Access::Write(value))).count() > 1)
}

/// Renames the values of each key so that its first value is 9, the first value of the record.
fn starting_with(record: &Record, first: [Option<u64>; 2]) -> Record {
    let mut transactions = record.transactions.clone();
    for (key, access) in transactions.iter_mut().flat_map(|it| &mut it.accesses) {
        if let Access::Write(value) | Access::Read(Some(value)) = access
            && Some(*value) == first[usize::from(*key == 1)]
        {
            *value = 9;
        }
    }
    Record { transactions, versions: record.versions.clone(), initial: Some(9) }
}
