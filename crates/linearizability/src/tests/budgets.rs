//! The cost of a check fits the size of its history, and every search ends with its budget.

use super::histories::{Busy, Draw};
use crate::{
    Budget, Counter, CounterInput, History, Model, Recorder, Resource, Stack, StackInput, Stream,
    Verdict, check, check_order, explain,
};
use std::cell::Cell;

/// A correct counter with this number of clients and of operations.
fn busy_counter(size: (usize, usize)) -> Busy<CounterInput, Option<i64>> {
    let mut total = 0;
    let input =
        |draw: &mut Draw| if draw.chance(50) { CounterInput::Add(1) } else { CounterInput::Read };
    let apply = |input: &CounterInput| {
        total += i64::from(*input != CounterInput::Read);
        (*input == CounterInput::Read).then_some(total)
    };
    Draw::new("long counter").busy(size, input, apply)
}

#[test]
fn a_long_counter_takes_little_memory() {
    let history = busy_counter((10, 5_000)).then([]);
    let budget = Budget { steps: 100_000, bytes: 12 << 20, stop: None };
    let verdict = check(&Counter::default(), &history, &budget);
    assert!(matches!(verdict, Verdict::Linearizable(_)), "{verdict:?}");
}

#[test]
fn a_long_counter_blames_its_stale_read() {
    let history = busy_counter((5, 2_000)).then([(CounterInput::Read, Some(7))]);
    let verdict = check(&Counter::default(), &history, &Budget::default());
    assert!(matches!(verdict, Verdict::NotLinearizable(found) if found.culprits == [2_000]));
}

#[test]
fn a_busy_stack_needs_no_search() {
    for is_correct in [true, false] {
        let (mut fresh, mut stack) = (0, Vec::new());
        let input = |draw: &mut Draw| {
            fresh += 1;
            if draw.chance(55) { StackInput::Push(fresh) } else { StackInput::Pop }
        };
        let apply = |input: &StackInput<u64>| match *input {
            StackInput::Push(value) => {
                stack.push(value);
                None
            }
            StackInput::Pop => stack.pop(),
        };
        let history = Draw::new("busy stack").busy((30, 3_000), input, apply).then([
            (StackInput::Push(5_000), None),
            (StackInput::Push(5_001), None),
            (StackInput::Pop, Some(5_000 + u64::from(is_correct))),
        ]);
        match check(&Stack::default(), &history, &Budget { steps: 0, ..Budget::default() }) {
            Verdict::Linearizable(_) => assert!(is_correct),
            Verdict::NotLinearizable(found) => assert!(!is_correct && found.culprits == [3_002]),
            Verdict::Unknown(exhausted) => panic!("{exhausted}"),
        }
    }
}

/// Each operation takes a lease and returns how many are held. Any of them may have ended before.
#[derive(Default)]
struct Leases {
    /// The number of states that the model has built.
    built: Cell<u64>,
}

impl Model for &Leases {
    type State = u64;
    type Input = u32;
    type Output = u32;
    type Key = ();

    fn key(&self, _: &u32) {}

    fn initial(&self, (): &()) -> u64 {
        0
    }

    fn step(&self, held: &u64, lease: &u32, count: Option<&u32>, next: &mut Vec<u64>) {
        let subsets = std::iter::successors(Some(*held), |left| Some(left.checked_sub(1)? & held));
        for state in subsets.map(|left| left | 1 << lease) {
            self.built.set(self.built.get() + 1);
            next.extend(count.is_none_or(|count| *count == state.count_ones()).then_some(state));
        }
    }
}

/// Ten leases are taken, and then half of all leases end before each further one.
fn counts(last: u32) -> impl Iterator<Item = (u32, u32)> {
    (0..).zip((1..=10).chain([6, 7, 8, 9, 10].repeat(8)).chain([last]))
}

fn lease_history(last: u32) -> History<u32, u32> {
    let mut recorder = Recorder::new();
    for (lease, count) in counts(last) {
        recorder.invoke(0, i64::from(lease) * 2, lease).unwrap();
        recorder.complete(0, i64::from(lease) * 2 + 1, count).unwrap();
    }
    recorder.finish()
}

#[test]
fn a_model_with_many_next_states_passes_by_one_sequence_of_them() {
    let (model, history) = (&Leases::default(), lease_history(11));
    let budget = Budget { steps: 100_000, ..Budget::default() };
    assert!(matches!(check(&model, &history, &budget), Verdict::Linearizable(_)));
    assert!(matches!(check_order(&model, &history, 0..51, &budget), Verdict::Linearizable(_)));
    let mut stream = Stream::new(model);
    for (lease, count) in counts(11) {
        let index = stream.invoke(0, i64::from(lease) * 2, lease).unwrap();
        stream.take_effect(index);
        stream.complete(0, i64::from(lease) * 2 + 1, count).unwrap();
    }
    assert_eq!(stream.finish(), Ok(()));
    assert!(model.built.get() < 500_000, "{} states", model.built.get());
}

#[test]
fn a_model_with_many_next_states_ends_with_its_budget_and_advice() {
    let (model, history) = (&Leases::default(), lease_history(12));
    let budget = Budget { steps: 100_000, ..Budget::default() };
    for verdict in [check(&model, &history, &budget), check_order(&model, &history, 0..51, &budget)]
    {
        let Verdict::Unknown(exhausted) = verdict else { panic!("{verdict:?}") };
        assert_eq!((exhausted.resource, exhausted.fan_out), (Resource::Steps, 252));
        assert!(
            exhausted.to_string().contains("led to 252 states. Let `Model::step` return fewer")
        );
    }
    assert!(model.built.get() < 2_000_000, "{} states", model.built.get());
}

#[test]
fn the_explanation_of_a_model_with_many_next_states_ends_with_its_budget() {
    let operations = lease_history(12).into_operations();
    let mut operations: Vec<_> = operations.into_iter().take(12).collect();
    operations[11].completion.as_mut().unwrap().output = 8;
    let (model, history) = (&Leases::default(), History::from_operations(operations).unwrap());
    let Verdict::NotLinearizable(violation) = check(&model, &history, &Budget::default()) else {
        panic!("six leases and one more are not eight");
    };
    model.built.set(0);
    let evidence =
        explain(&model, &history, &violation, &Budget { steps: 10_000, ..Budget::default() });
    assert_eq!(evidence.unplaced, 11);
    assert!(model.built.get() < 500_000, "{} states", model.built.get());
}
