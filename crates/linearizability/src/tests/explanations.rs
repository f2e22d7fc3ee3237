//! Explanations are short, and never claim more than the checker has proved.

use super::histories::{Draw, SloppyCounter};
use crate::read::{Initial, ReadOptions, read};
use crate::{
    Budget, CasRegister, CasRegisterInput as Input, CasRegisterOutput as Output, Completion,
    History, KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, Operation, Options, Symbols,
    Verdict, check, check_others, explain,
};

/// A long history of a register with five values that ends with a stale read.
fn stale_read(clients: usize) -> History<Input<u64>, Output<u64>> {
    let mut state = 0;
    let busy = Draw::new("stale read").busy(
        (clients, 3_000),
        |draw| match draw.below(4) {
            0 | 1 => Input::Read,
            2 => Input::Write(draw.below(5)),
            _ => Input::Cas { expected: draw.below(5), new: draw.below(5) },
        },
        |input| match input {
            Input::Read => Output::Value(state),
            Input::Write(value) => {
                state = *value;
                Output::Written
            }
            Input::Cas { expected, new } if *expected == state => {
                state = *new;
                Output::Swapped
            }
            Input::Cas { .. } => Output::NotSwapped,
        },
    );
    busy.then([
        (Input::Write(1), Output::Written),
        (Input::Write(2), Output::Written),
        (Input::Read, Output::Value(1)),
    ])
}

#[test]
fn stale_read_is_explained_by_the_last_write() {
    for clients in [2, 10, 20] {
        let (model, history) = (CasRegister { initial: 0 }, stale_read(clients));
        let Verdict::NotLinearizable(violation) = check(&model, &history, &Budget::default())
        else {
            panic!("the last read is stale");
        };
        assert_eq!(violation.culprits, [3_002]);
        let evidence = explain(&model, &history, &violation, &Budget::default());
        assert_eq!(evidence.operations, [3_001, 3_002]);
        assert!(evidence.is_sufficient && evidence.is_complete);
        assert_eq!(evidence.reasons(&model, &history, "line"), "can't read 1 from register 2");
    }
}

#[test]
fn exhausted_budget_never_excludes_the_culprit() {
    let mut draw = Draw::new("exhausted budget");
    let mut ranges = 0;
    for _ in 0..2_000 {
        let history = draw.sloppy_counter();
        let Verdict::NotLinearizable(exact) = check(&SloppyCounter, &history, &Budget::default())
        else {
            continue;
        };
        let [culprit] = exact.culprits[..] else { panic!("{exact:?}") };
        for steps in [10, 30, 100] {
            let budget = Budget { steps, ..Budget::default() };
            if let Verdict::NotLinearizable(found) = check(&SloppyCounter, &history, &budget) {
                assert!(found.culprits.contains(&culprit), "{found:?} {exact:?}");
                ranges += usize::from(found.culprits.len() > 1);
            }
        }
    }
    assert!(ranges > 100, "only {ranges} budgets ran out");
}

#[test]
fn every_illegal_key_is_reported() {
    let mut symbols = Symbols::new();
    let [value, other] = [&b"1"[..], b"2"].map(|text| symbols.intern(text));
    let keys = [&b"a"[..], b"b", b"c", b"d"].map(|text| symbols.intern(text));
    let operation = |id: u64, key, call, output| Operation {
        id,
        process: id,
        call: i64::try_from(id).unwrap() * 2,
        input: KeyValueInput { key, call },
        completion: Some(Completion { at: i64::try_from(id).unwrap() * 2 + 1, output }),
    };
    let mut operations = Vec::new();
    for (number, key) in (0..).zip(keys) {
        // The second key is correct.
        let read = if number == 1 { value } else { other };
        operations.push(operation(2 * number, key, KeyValueCall::Put(value), KeyValueOutput::Done));
        let read = KeyValueOutput::Value(read);
        operations.push(operation(2 * number + 1, key, KeyValueCall::Get, read));
    }
    let (model, history) = (KeyValue::new(symbols), History::from_operations(operations).unwrap());
    let Verdict::NotLinearizable(first) = check(&model, &history, &Budget::default()) else {
        panic!("no operation wrote 2");
    };
    let others = check_others(&model, &history, &first, &Options::default());
    assert_eq!((&first.culprits[..], others.undecided), (&[1][..], 0));
    let culprits: Vec<_> = others.violations.iter().map(|other| &other.culprits[..]).collect();
    assert_eq!(culprits, [[5], [7]]);
}

#[test]
fn interrupted_explanation_keeps_the_culprit() {
    let (model, history) = (SloppyCounter, {
        let mut draw = Draw::new("interrupted");
        loop {
            let history = draw.sloppy_counter();
            let verdict = check(&SloppyCounter, &history, &Budget::default());
            if matches!(verdict, Verdict::NotLinearizable(_)) {
                break history;
            }
        }
    });
    let Verdict::NotLinearizable(violation) = check(&model, &history, &Budget::default()) else {
        panic!("just checked");
    };
    let budget = Budget { steps: 0, stop: Some(&|| true), ..Budget::default() };
    let evidence = explain(&model, &history, &violation, &budget);
    assert_eq!(evidence.unplaced, violation.culprits[0]);
    assert!(!evidence.is_sufficient && !evidence.is_complete && !evidence.attempts.is_empty());
}

/// An append is always possible. Orders in which it comes later do not fail because of it.
#[test]
fn possible_operation_is_no_reason() {
    let text = r#"{"process":0,"f":"append","key":"k","value":"c","call":6,"return":12}
{"process":1,"f":"append","key":"k","value":"a","call":3,"return":8}
{"process":2,"f":"get","key":"k","call":10,"return":22,"output":"abc"}
{"process":3,"f":"get","key":"k","call":6,"return":20,"output":"a"}
{"process":4,"f":"get","key":"k","call":7,"return":12,"output":"b"}
{"process":5,"f":"append","key":"k","value":"b","call":8,"return":10}"#;
    let options = ReadOptions { initial: Initial::Absent, ..ReadOptions::default() };
    let (model, history) = read(text.as_bytes(), &options).unwrap().into_store().unwrap();
    let Verdict::NotLinearizable(violation) = check(&model, &history, &Budget::default()) else {
        panic!("the value never was b, because the first append of a returned before that of b");
    };
    let evidence = explain(&model, &history, &violation, &Budget::default());
    assert!(!evidence.attempts.is_empty());
    for attempt in &evidence.attempts {
        let failed = &history.operations()[attempt.failed];
        assert_eq!(failed.input.call, KeyValueCall::Get, "{}", attempt.reason);
    }
}
