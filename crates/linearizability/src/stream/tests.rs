//! Compares the streaming verifier with checks of whole histories.

use super::*;
use crate::witness::{Pending, replay};
use crate::{
    Budget, CasRegister, CasRegisterInput, CasRegisterOutput, History, Recorder, Verdict, check,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use test_effort::quick_or_full;

use CasRegisterInput as Input;
use CasRegisterOutput as Output;

const MODEL: CasRegister<u64> = CasRegister { initial: 0 };

/// The events of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EventKind {
    Called,
    TakesEffect,
    Returned,
    Abandoned,
    /// The operation cannot take effect any more.
    Over,
}

/// One operation and the times of its events.
#[derive(Clone, Debug)]
struct TestOperation {
    input: Input<u64>,
    output: Option<Output<u64>>,
    events: Vec<(i64, EventKind)>,
}

struct Dice(ChaCha8Rng);

impl Dice {
    fn up_to(&mut self, most: u32) -> u32 {
        self.0.next_u32() % (most + 1)
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.up_to(99) < percent
    }
}

/// A history of a correct register. Each process continues after a return, or stops forever.
fn correct_history(dice: &mut Dice) -> Vec<TestOperation> {
    let mut operations = Vec::new();
    for _ in 0..=dice.up_to(3) {
        let mut now = i64::from(dice.up_to(6));
        for _ in 0..=dice.up_to(5) {
            let value = u64::from(dice.up_to(3));
            let input = match dice.up_to(2) {
                0 => Input::Read,
                1 => Input::Write(value),
                _ => Input::Cas { expected: value, new: u64::from(dice.up_to(3)) },
            };
            let called = now;
            let effect = called + i64::from(dice.up_to(5));
            let mut events = vec![(called, EventKind::Called)];
            let is_lost = dice.chance(15);
            if !is_lost || dice.chance(50) {
                events.push((effect, EventKind::TakesEffect));
            }
            now = effect + i64::from(dice.up_to(5));
            if is_lost {
                events.push((called + i64::from(dice.up_to(9)), EventKind::Abandoned));
                events.push((effect + 20, EventKind::Over));
            } else {
                events.push((now, EventKind::Returned));
            }
            operations.push(TestOperation { input, output: None, events });
            if is_lost {
                break;
            }
            now += 1 + i64::from(dice.up_to(2));
        }
        // The next process gets a new number.
        operations.push(TestOperation { input: Input::Read, output: None, events: Vec::new() });
    }
    answer(&mut operations);
    operations
}

/// All events by time, with calls before effects before returns.
fn sorted_events(operations: &[TestOperation]) -> Vec<(i64, EventKind, usize)> {
    let mut all: Vec<(i64, EventKind, usize)> = Vec::new();
    for (number, operation) in operations.iter().enumerate() {
        all.extend(operation.events.iter().map(|(at, kind)| (*at, *kind, number)));
    }
    all.sort_by_key(|(at, kind, number)| (*at, *kind as u8, *number));
    all
}

/// Computes the correct outputs.
fn answer(operations: &mut [TestOperation]) {
    let mut value = 0;
    for (_, kind, number) in sorted_events(operations) {
        if kind != EventKind::TakesEffect {
            continue;
        }
        operations[number].output = Some(match operations[number].input.clone() {
            Input::Read => Output::Value(value),
            Input::Write(new) => {
                value = new;
                Output::Written
            }
            Input::Cas { expected, new } if expected == value => {
                value = new;
                Output::Swapped
            }
            Input::Cas { .. } => Output::NotSwapped,
        });
    }
}

/// Introduces an error: a wrong output or a wrong time.
fn introduce_error(dice: &mut Dice, operations: &mut [TestOperation]) {
    let completed: Vec<usize> =
        (0..operations.len()).filter(|operation| operations[*operation].output.is_some()).collect();
    if completed.is_empty() {
        return;
    }
    let last = u32::try_from(completed.len() - 1).unwrap();
    let operation = &mut operations[completed[dice.up_to(last) as usize]];
    if dice.chance(50) {
        operation.output = Some(match operation.output.take() {
            Some(Output::Value(value)) => Output::Value(value + 1),
            Some(Output::Swapped) => Output::NotSwapped,
            Some(Output::NotSwapped) => Output::Swapped,
            other => other.unwrap_or(Output::Written),
        });
    }
    if dice.chance(50) {
        // The operation takes effect long after its return.
        let later = i64::from(dice.up_to(9));
        for (at, kind) in &mut operation.events {
            if *kind == EventKind::TakesEffect {
                *at += later;
            }
        }
    }
}

/// The verdicts of the two checkers.
struct Verdicts {
    stream: Result<(), Refusal>,
    /// The checker with the whole history.
    whole: Result<(), Refusal>,
    history: History<Input<u64>, Output<u64>>,
}

fn run_both(operations: &[TestOperation]) -> Verdicts {
    let mut processes = Vec::new();
    let mut process = 0;
    for operation in operations {
        processes.push(process);
        process += u64::from(operation.events.is_empty());
    }
    let mut recorder = Recorder::new();
    let mut stream = Stream::new(MODEL);
    let mut order = Vec::new();
    let mut indices = vec![None; operations.len()];
    for (at, kind, number) in sorted_events(operations) {
        let (operation, process) = (&operations[number], processes[number]);
        match kind {
            EventKind::Called => {
                let index = recorder.invoke(process, at, operation.input.clone()).unwrap();
                assert_eq!(stream.invoke(process, at, operation.input.clone()), Ok(index));
                indices[number] = Some(index);
            }
            EventKind::TakesEffect => {
                order.push(indices[number].unwrap());
                stream.take_effect(indices[number].unwrap());
            }
            EventKind::Returned => {
                let output = operation.output.clone().unwrap();
                assert_eq!(
                    recorder.complete(process, at, output.clone()),
                    stream.complete(process, at, output)
                );
            }
            EventKind::Abandoned => stream.abandon(process),
            EventKind::Over => stream.never(indices[number].unwrap()),
        }
    }
    let history = recorder.finish();
    let whole = replay(&MODEL, &history, order, Pending::MayFail, &Budget::default()).map(drop);
    Verdicts { stream: stream.finish(), whole, history }
}

#[test]
fn streaming_check_agrees_with_check_of_whole_history() {
    let mut dice = Dice(ChaCha8Rng::seed_from_u64(1));
    let (mut good, mut wrong, mut impossible) = (0, 0, 0);
    let rounds = quick_or_full(6_000, 30_000);
    for round in 0..rounds {
        let mut operations = correct_history(&mut dice);
        let has_error = round % 3 > 0;
        if has_error {
            introduce_error(&mut dice, &mut operations);
        }
        let Verdicts { stream, whole, history } = run_both(&operations);
        assert_eq!(
            stream.is_ok(),
            whole.is_ok(),
            "round {round}: {stream:?} {whole:?} {operations:?}"
        );
        assert!(has_error || stream.is_ok(), "round {round}: {stream:?} {operations:?}");
        match check(&MODEL, &history, &Budget::default()) {
            Verdict::NotLinearizable(_) => {
                assert!(stream.is_err(), "round {round}: {operations:?}");
                impossible += 1;
            }
            Verdict::Linearizable(_) | Verdict::Unknown(_) => {}
        }
        if stream.is_ok() { good += 1 } else { wrong += 1 }
    }
    // All three cases must be frequent.
    assert!(
        good > rounds / 3 && wrong > rounds / 10 && impossible > rounds / 15,
        "{good} {wrong} {impossible}"
    );
}

#[test]
fn replayed_operations_are_not_held() {
    let mut stream = Stream::new(MODEL);
    for number in 0..100_000 {
        let (process, at) = (number % 7, i64::try_from(number).unwrap());
        let index = stream.invoke(process, at, Input::Write(number)).unwrap();
        stream.take_effect(index);
        stream.complete(process, at, Output::Written).unwrap();
        assert_eq!(stream.held(), 0);
    }
    assert_eq!((stream.len(), stream.finish()), (100_000, Ok(())));
}

#[test]
fn reports_each_kind_of_invalid_order() {
    let write = |stream: &mut Stream<CasRegister<u64>>, process, at| {
        let index = stream.invoke(process, at, Input::Write(1)).unwrap();
        stream.complete(process, at + 1, Output::Written).unwrap();
        index
    };
    let mut stream = Stream::new(MODEL);
    let first = write(&mut stream, 0, 0);
    let second = write(&mut stream, 1, 5);
    stream.take_effect(second);
    stream.take_effect(first);
    let early = Refusal::RealTime { operation: first, before: second };
    assert_eq!(stream.refusal(), Some(&early));
    assert_eq!(stream.finish(), Err(early));

    let mut stream = Stream::new(MODEL);
    let missing = write(&mut stream, 0, 0);
    assert_eq!((stream.held(), stream.finish()), (1, Err(Refusal::Missing(missing))));

    let mut stream = Stream::new(MODEL);
    let open = stream.invoke(0, 0, Input::Read).unwrap();
    stream.take_effect(open);
    stream.take_effect(open);
    assert_eq!(stream.finish(), Err(Refusal::Twice(open)));

    let mut stream = Stream::new(MODEL);
    let replayed = write(&mut stream, 0, 0);
    stream.take_effect(replayed);
    stream.take_effect(replayed);
    assert_eq!(
        stream.finish(),
        Err(Refusal::Stranger(replayed)),
        "a replayed operation is no longer held"
    );

    let mut stream = Stream::new(MODEL);
    let read = stream.invoke(0, 0, Input::Read).unwrap();
    stream.complete(0, 1, Output::Value(3)).unwrap();
    stream.take_effect(read);
    assert_eq!(stream.finish(), Err(Refusal::Answer(read)));

    let mut stream = Stream::new(MODEL);
    let over = stream.invoke(0, 0, Input::Write(1)).unwrap();
    stream.abandon(0);
    stream.never(over);
    assert_eq!(stream.held(), 0);
    stream.take_effect(over);
    assert_eq!(
        stream.finish(),
        Err(Refusal::Stranger(over)),
        "an excluded operation is no longer held"
    );
}

#[test]
fn rejects_the_same_events_as_a_recorder() {
    let mut stream = Stream::new(MODEL);
    assert_eq!(stream.invoke(4, 10, Input::Read), Ok(0));
    let open = HistoryError::StillOpen { process: 4, first: 0, second: 1, call: 11 };
    assert_eq!(stream.invoke(4, 11, Input::Read), Err(open.clone()));
    let early = HistoryError::ReturnBeforeCall { id: 0, call: 10, returned: 9 };
    assert_eq!(stream.complete(4, 9, Output::Value(0)), Err(early));
    stream.take_effect(0);
    assert_eq!(stream.open(4).map(|open| open.id), Some(0));
    assert_eq!(stream.complete(4, 12, Output::Value(0)), Ok(0));
    let twice = HistoryError::NothingOpen { process: 4, at: 13 };
    assert_eq!(stream.complete(4, 13, Output::Value(0)), Err(twice));
    assert_eq!(stream.invoke(4, 11, Input::Read), Err(open));
    assert_eq!(stream.finish(), Ok(()));
}

/// A read that is answered three times has the output of any of the answers, and of no other state.
#[test]
fn an_observation_counts_if_it_explains_the_output() {
    for (output, is_explained) in [(0, true), (1, true), (2, true), (3, false)] {
        let mut stream = Stream::new(MODEL);
        let read = stream.invoke(9, 0, Input::Read).unwrap();
        stream.observe(read);
        for (at, value) in [(10, 1), (20, 2), (30, 3)] {
            let write = stream.invoke(0, at, Input::Write(value)).unwrap();
            stream.take_effect(write);
            stream.complete(0, at + 5, Output::Written).unwrap();
            if value < 3 {
                stream.observe(read);
            }
        }
        stream.complete(9, 50, Output::Value(output)).unwrap();
        let refusal = if is_explained { Ok(()) } else { Err(Refusal::Answer(read)) };
        assert_eq!(stream.finish(), refusal, "{output}");
    }
}
