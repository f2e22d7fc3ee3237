//! A failure names the elements that are missing or extra.

use crate::{
    Budget, Completion, History, Lock, LockInput, Model, Operation, Queue, QueueInput, Set,
    SetInput, SetOutput, Stack, StackInput, Verdict, check, explain, symptoms,
};

/// The symptoms and then the reason. Each operation has its call time, and returns 5 later.
fn texts<M: Model>(
    model: &M,
    all: impl IntoIterator<Item = (i64, M::Input, M::Output)>,
) -> Vec<String> {
    let operation = |(id, (call, input, output))| Operation {
        id,
        process: id,
        call,
        input,
        completion: Some(Completion { at: call + 5, output }),
    };
    let history = History::from_operations((1..).zip(all).map(operation).collect()).unwrap();
    let Verdict::NotLinearizable(violation) = check(model, &history, &Budget::default()) else {
        panic!("the history has no violation");
    };
    let mut texts = symptoms(model, &history, &violation, "line");
    let budget = Budget { steps: 10_000, ..Budget::default() };
    texts.push(explain(model, &history, &violation, &budget).reason);
    texts
}

type SetCall = (i64, SetInput<i64>, SetOutput<i64>);

fn adds(count: i64) -> impl Iterator<Item = SetCall> {
    (0..count).map(|element| (element * 10, SetInput::Add(element), SetOutput::Done(())))
}

fn read(call: i64, elements: impl IntoIterator<Item = i64>) -> SetCall {
    (call, SetInput::Read, SetOutput::Elements(elements.into_iter().collect()))
}

#[test]
fn a_set_with_removals_names_lost_and_foreign_elements() {
    let remove = (200, SetInput::Remove(0), SetOutput::Done(()));
    let found = texts(&Set::new(), adds(20).chain([remove, read(210, (15..20).chain([99]))]));
    let lost = "lost: 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12 and 2 more";
    assert_eq!(found[..2], [lost, "read, but never added: 99"]);
}

#[test]
fn reads_of_a_set_that_disagree_name_their_difference() {
    let late = [100, 101].map(|element| (700, SetInput::Add(element), SetOutput::Done(())));
    let reads = [100, 101].map(|element| read(700, (0..60).chain([element])));
    let found = texts(&Set::new(), adds(60).chain(late).chain(reads));
    assert_eq!(found[0], "two reads disagree: only line 63 has 100, and only line 64 has 101");
    assert!(!found[1].contains("can't read 0"), "{found:?}");
}

#[test]
fn queues_and_stacks_name_lost_elements() {
    let enqueues = (1..=3).map(|value| (value * 10, QueueInput::Enqueue(value), None));
    let found = texts(&Queue::default(), enqueues.chain([(40, QueueInput::Dequeue, Some(3))]));
    assert_eq!(found[0], "lost: 1, 2");
    let pushes = (1..=3).map(|value| (value * 10, StackInput::Push(value), None));
    let pops = [(40, Some(3)), (50, Some(9)), (60, None)].map(|it| (it.0, StackInput::Pop, it.1));
    let found = texts(&Stack::default(), pushes.chain(pops));
    assert_eq!(found[..2], ["lost: 1, 2", "popped, but never pushed: 9"]);
    let early = [(0, StackInput::Pop, Some(1)), (10, StackInput::Push(1), None)];
    assert_eq!(texts(&Stack::default(), early)[0], "popped before it was pushed: 1");
}

#[test]
fn a_lock_without_holders_can_be_released_by_anyone_but_not_taken_twice() {
    use LockInput::{Acquire, Release};
    let calls = [(0, Acquire(0)), (10, Release(2)), (20, Acquire(1)), (30, Acquire(3))];
    let calls = calls.map(|(call, input)| (call, input, None));
    let found = texts(&Lock::without_holders(), calls.clone());
    assert!(found[0].starts_with("1 and 3 hold it at the same time"), "{found:?}");
    assert_eq!(found[1], "can't acquire the lock, because it is held");
    assert!(texts(&Lock::default(), calls)[0].starts_with("0 and 1 hold it at the same time"));
}
