use super::*;
use crate::Completion;
use crate::tests::histories::{Draw, count};

/// Operations one after the other. An output of `None` is an unknown outcome.
fn in_turn(all: &[(Request<u64>, Option<&[u64]>)]) -> Vec<Call<u64>> {
    let operation = |(id, (input, output)): (u64, &(Request<u64>, Option<&[u64]>))| {
        let call = id.cast_signed() * 2;
        let completion = output.map(|output| Completion { at: call + 1, output: output.to_vec() });
        Operation { id, process: id, call, input: input.clone(), completion }
    };
    (1..).zip(all).map(operation).collect()
}

fn texts(operations: &[Call<u64>], promise: Promise) -> Vec<String> {
    let text =
        |problem: &Problem<u64>| format!("{problem}; {}", problem.reason(operations, "line"));
    check(operations, promise).iter().map(text).collect()
}

#[test]
fn an_unknown_dequeue_takes_one_element_and_an_unknown_drain_takes_all() {
    let enqueue = |element| (Request::Enqueue(element), Some(&[][..]));
    let drain = (Request::Drain, Some(&[][..]));
    for promise in [Promise::ExactlyOnce, Promise::AtLeastOnce] {
        let one = in_turn(&[enqueue(1), (Request::Dequeue, None), drain.clone()]);
        assert_eq!(check(&one, promise), []);
        let all = in_turn(&[enqueue(1), enqueue(2), (Request::Drain, None), drain.clone()]);
        assert_eq!(check(&all, promise), []);
        let two = in_turn(&[enqueue(1), enqueue(2), (Request::Dequeue, None), drain.clone()]);
        assert_eq!(
            texts(&two, promise),
            ["lost: 1, 2 (dequeues with unknown outcomes may have taken only 1 of them); line 1 \
              enqueued 1, but the drain in line 4 emptied the queue without returning it"]
        );
    }
}

#[test]
fn only_exactly_once_forbids_repeated_and_late_deliveries() {
    let operations = in_turn(&[
        (Request::Enqueue(1), Some(&[])),
        (Request::Enqueue(2), Some(&[])),
        (Request::Dequeue, Some(&[1])),
        (Request::Drain, Some(&[1, 9])),
        (Request::Dequeue, Some(&[2])),
    ]);
    let unexpected =
        "dequeued, but not enqueued before: 9; line 4 dequeued 9, but no enqueue of it had begun";
    assert_eq!(texts(&operations, Promise::AtLeastOnce), [unexpected]);
    assert_eq!(
        texts(&operations, Promise::ExactlyOnce),
        [
            unexpected,
            "dequeued more often than enqueued: 1; line 3 and line 4 both dequeued 1",
            "missing in a drain, and dequeued later: 2; line 2 enqueued 2 and the drain in line 4 \
             emptied the queue, but line 5 dequeued it later",
        ]
    );
}

/// Tries every way to tell which enqueue each delivery comes from.
///
/// `takers` are the remaining operations, each with the value that it returned if that is known.
/// `taken` has the pairs of an enqueue and its taker.
fn brute_force(
    operations: &[Call<u64>],
    promise: Promise,
    takers: &[(usize, Option<u64>)],
    taken: &mut Vec<(usize, usize)>,
) -> bool {
    let is_enqueue = |index: &usize| matches!(operations[*index].input, Request::Enqueue(_));
    let mut enqueues = (0..operations.len()).filter(is_enqueue);
    let Some((&(taker, value), rest)) = takers.split_first() else {
        let drains = || operations.iter().filter(|it| it.input == Request::Drain);
        return enqueues.all(|enqueue| {
            let known = taken.iter().filter(|it| it.0 == enqueue).map(|it| &operations[it.1]);
            let takers = known.chain(drains().filter(|it| it.is_pending()));
            let is_gone = |drain| {
                takers
                    .clone()
                    .any(|it| promise == Promise::AtLeastOnce || !Call::precedes(drain, it))
            };
            drains().filter(|it| !it.is_pending() && operations[enqueue].precedes(it)).all(is_gone)
        });
    };
    value.is_none() && brute_force(operations, promise, rest, taken)
        || enqueues.any(|enqueue| {
            let is_free = promise == Promise::AtLeastOnce || taken.iter().all(|it| it.0 != enqueue);
            let fits = value.is_none_or(|it| operations[enqueue].input == Request::Enqueue(it))
                && !operations[taker].precedes(&operations[enqueue]);
            // An unknown drain cannot excuse an element that another operation returned too late.
            let is_late = |drain: &Call<u64>| {
                drain.input == Request::Drain
                    && operations[enqueue].precedes(drain)
                    && drain.precedes(&operations[taker])
            };
            if !is_free
                || !fits
                || promise == Promise::ExactlyOnce && operations.iter().any(is_late)
            {
                return false;
            }
            taken.push((enqueue, taker));
            let holds = brute_force(operations, promise, rest, taken);
            taken.pop();
            holds
        })
}

#[test]
fn both_promises_agree_with_brute_force() {
    let mut draw = Draw::new("delivery");
    let mut kept = [0; 2];
    for _ in 0..5 * count() {
        let history = draw.unordered_queue();
        let operations = history.operations();
        let mut takers = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            takers.extend(operation.output().into_iter().flatten().map(|it| (index, Some(*it))));
            let is_unknown = operation.input == Request::Dequeue && operation.is_pending();
            takers.extend(is_unknown.then_some((index, None)));
        }
        for (promise, kept) in
            [Promise::ExactlyOnce, Promise::AtLeastOnce].into_iter().zip(&mut kept)
        {
            let holds = brute_force(operations, promise, &takers, &mut Vec::new());
            let problems = check(operations, promise);
            assert_eq!(problems.is_empty(), holds, "{promise} {problems:?} {operations:#?}");
            assert!(problems.iter().all(|it| it.reason(operations, "line").contains("line")));
            *kept += usize::from(holds);
        }
    }
    assert!(count() < kept[0] && kept[0] < kept[1] && kept[1] * 10 < count() * 46, "{kept:?}");
}
