//! Checks that a queue loses and invents nothing, in whatever order it delivers its elements.
//!
//! A drain dequeues until the queue is empty, so it shows which elements are lost. A dequeue that
//! finds nothing shows nothing. A dequeue with an unknown outcome may have taken one element, and
//! a drain with an unknown outcome may have taken any number of them.
//!
//! ```
//! use linearizability::Recorder;
//! use linearizability::delivery::{Promise, Request, check};
//!
//! let mut recorder = Recorder::new();
//! for (time, request, elements) in [
//!     (10, Request::Enqueue(7), vec![]),
//!     (20, Request::Dequeue, vec![7]),
//!     (30, Request::Drain, vec![7]),
//! ] {
//!     recorder.invoke(0, time, request)?;
//!     recorder.complete(0, time + 5, elements)?;
//! }
//! let history = recorder.finish();
//! assert!(check(history.operations(), Promise::AtLeastOnce).is_empty());
//! let problems = check(history.operations(), Promise::ExactlyOnce);
//! assert_eq!(problems[0].to_string(), "dequeued more often than enqueued: 7");
//! # Ok::<(), linearizability::HistoryError>(())
//! ```

mod matching;
#[cfg(test)]
mod tests;
mod text;

pub use text::describe;

use crate::Operation;
use crate::hash::Map;
use matching::{Interval, pair};
use std::hash::Hash;

/// What a queue promises about each element that it has acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Promise {
    /// The element is delivered once, and before any later drain finds the queue empty.
    #[default]
    ExactlyOnce,
    /// If a drain follows, the element is delivered at some time, and perhaps several times. This
    /// is the promise that Jepsen's `total-queue` checks.
    AtLeastOnce,
}

/// The input of an operation. The output is the list of the elements that the operation returned.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Request<V> {
    /// Adds the element.
    Enqueue(V),
    /// Removes at most one element.
    Dequeue,
    /// Removes elements until the queue is empty.
    Drain,
}

/// A way to break a [`Promise`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// An element was enqueued before a drain, and never delivered.
    Lost,
    /// An element was delivered before any enqueue of it began.
    Unexpected,
    /// An element was delivered more often than it was enqueued.
    Duplicated,
    /// An element was delivered only after a drain that should have returned it.
    Missed,
}

/// All elements with one kind of problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem<V> {
    /// What is wrong with the elements.
    pub kind: ProblemKind,
    /// The elements, in the order in which the history shows their problems.
    pub elements: Vec<V>,
    /// How many of the lost elements the dequeues with unknown outcomes may have taken. The history
    /// does not show which ones.
    pub excused: usize,
    /// The indices of the operations that show the problem of the first element.
    pub operations: Vec<usize>,
}

/// An operation of a queue.
type Call<V> = Operation<Request<V>, Vec<V>>;

/// The deadline of an element that must be delivered at some time, and of one that need not be.
const LATE: i64 = i64::MAX - 1;
const NEVER: i64 = i64::MAX;

/// The problems of one queue, at most one of each kind. There are none if it keeps its promise.
pub fn check<V: Clone + Eq + Hash>(
    operations: &[Operation<Request<V>, Vec<V>>],
    promise: Promise,
) -> Vec<Problem<V>> {
    let drains = Drains::new(operations);
    let mut numbers: Map<&V, usize> = Map::default();
    numbers.reserve(operations.len() / 2);
    let mut number = |value| {
        let fresh = numbers.len();
        *numbers.entry(value).or_insert(fresh)
    };
    // For each value, when its copies can be in the queue, and when they were delivered.
    let mut mentions: Vec<(usize, bool, Interval, &V)> = Vec::with_capacity(operations.len());
    for (index, operation) in operations.iter().enumerate() {
        let (start, returned) = (operation.call, operation.returned());
        if let Request::Enqueue(value) = &operation.input {
            let end = drains.after(returned).map_or(NEVER, |drain| match promise {
                Promise::ExactlyOnce => operations[drain].returned(),
                Promise::AtLeastOnce => LATE,
            });
            mentions.push((number(value), false, Interval { start, end, index }, value));
            continue;
        }
        for value in operation.output().into_iter().flatten() {
            mentions.push((number(value), true, Interval { start, end: returned, index }, value));
        }
    }
    mentions.sort_unstable_by_key(|&(number, is_delivery, at, _)| (number, is_delivery, at));
    let mut audit = Audit { operations, promise, drains, found: Vec::new() };
    for of_value in mentions.chunk_by(|left, right| left.0 == right.0) {
        let intervals: Vec<Interval> = of_value.iter().map(|mention| mention.2).collect();
        let (copies, deliveries) = intervals.split_at(of_value.partition_point(|it| !it.1));
        audit.follow(of_value[0].3, copies, deliveries);
    }
    audit.problems()
}

/// The completed drains by call, each with the drain from there on that returns first.
struct Drains(Vec<(i64, usize)>);

impl Drains {
    fn new<V>(operations: &[Call<V>]) -> Self {
        let is_drain = |it: &(usize, &Call<V>)| matches!(it.1.input, Request::Drain);
        let drains = operations.iter().enumerate().filter(is_drain).filter(|it| !it.1.is_pending());
        let mut drains: Vec<(i64, usize)> = drains.map(|(index, it)| (it.call, index)).collect();
        drains.sort_unstable();
        for place in (1..drains.len()).rev() {
            let (earlier, later) = (drains[place - 1].1, drains[place].1);
            if operations[later].returned() < operations[earlier].returned() {
                drains[place - 1].1 = later;
            }
        }
        Self(drains)
    }

    /// The first drain to return among those that were called after `time`.
    fn after(&self, time: i64) -> Option<usize> {
        self.0.get(self.0.partition_point(|(call, _)| *call <= time)).map(|(_, drain)| *drain)
    }
}

/// The problem of one element.
struct Finding<'a, V> {
    kind: ProblemKind,
    /// When the history shows the problem. For a lost element, this is its deadline.
    at: i64,
    element: &'a V,
    operations: Vec<usize>,
}

struct Audit<'a, V> {
    operations: &'a [Call<V>],
    promise: Promise,
    drains: Drains,
    found: Vec<Finding<'a, V>>,
}

impl<'a, V: Clone> Audit<'a, V> {
    /// Finds the problems of one value. Both lists are sorted by their starts.
    fn follow(&mut self, element: &'a V, copies: &[Interval], deliveries: &[Interval]) {
        let [mut left, surplus] = pair(copies, deliveries);
        left.retain(|copy| copy.end != NEVER);
        let mut left = left.into_iter().peekable();
        let drain = |copy: Interval| self.drains.after(self.operations[copy.index].returned());
        let evidence = |copy: Interval| std::iter::once(copy.index).chain(drain(copy));
        for delivery in surplus {
            let (kind, mut operations) = match copies.first().filter(|it| it.start <= delivery.end)
            {
                None => (ProblemKind::Unexpected, Vec::new()),
                Some(_) if self.promise == Promise::AtLeastOnce => continue,
                Some(first) => match left.next_if(|copy| copy.end < delivery.start) {
                    Some(copy) => (ProblemKind::Missed, evidence(copy).collect()),
                    None => {
                        let other = deliveries.iter().take(2).find(|it| it.index != delivery.index);
                        let operations = [first].into_iter().chain(other).map(|it| it.index);
                        (ProblemKind::Duplicated, operations.collect())
                    }
                },
            };
            operations.push(delivery.index);
            self.found.push(Finding { kind, at: delivery.end, element, operations });
        }
        for copy in left {
            let operations = evidence(copy).collect();
            self.found.push(Finding { kind: ProblemKind::Lost, at: copy.end, element, operations });
        }
    }

    /// Groups the findings by kind.
    fn problems(mut self) -> Vec<Problem<V>> {
        let mut found = std::mem::take(&mut self.found);
        found.sort_by_key(|it| (it.kind, it.at, self.operations[it.operations[0]].call));
        let problem = |all: &[Finding<'_, V>]| {
            let kind = all[0].kind;
            let (count, excused) =
                if kind == ProblemKind::Lost { self.excuse(all) } else { (all.len(), 0) };
            let elements = all[..count].iter().map(|it| it.element.clone()).collect();
            let operations = all[0].operations.clone();
            (count > 0).then_some(Problem { kind, elements, excused, operations })
        };
        found.chunk_by(|left, right| left.kind == right.kind).filter_map(problem).collect()
    }

    /// Lets operations with unknown outcomes take the `lost` elements, which are sorted by their
    /// deadlines. Returns how many of the first elements they cannot all take, and how many of
    /// those they can take.
    fn excuse(&self, lost: &[Finding<'_, V>]) -> (usize, usize) {
        let (mut dequeues, mut drained) = (Vec::new(), NEVER);
        for operation in self.operations.iter().filter(|operation| operation.is_pending()) {
            match operation.input {
                Request::Enqueue(_) => {}
                Request::Dequeue => dequeues.push(operation.call),
                Request::Drain => drained = drained.min(operation.call),
            }
        }
        dequeues.sort_unstable();
        let (mut used, mut shortage) = (0, (0, 0));
        for (place, element) in lost.iter().take_while(|it| it.at < drained).enumerate() {
            match dequeues.get(used).is_some_and(|call| *call <= element.at) {
                true => used += 1,
                false => shortage = (place + 1, used),
            }
        }
        shortage
    }
}
