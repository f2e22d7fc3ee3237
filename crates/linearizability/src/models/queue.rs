//! A first-in-first-out queue.

use super::symptoms;
use crate::hash::Map;
use crate::{Model, Operation, QueueStep};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A first-in-first-out queue that is empty at first.
///
/// The output of a dequeue is the removed value, or `None` if the queue was empty. The output of an
/// enqueue does not matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Queue<V>(PhantomData<V>);

/// The input of a [`Queue`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub enum QueueInput<V> {
    /// Appends the value.
    Enqueue(V),
    /// Removes the first value.
    Dequeue,
}

impl<V> Default for Queue<V> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

/// An operation of a queue or a stack.
#[derive(Debug)]
pub(super) struct Move<'a, V> {
    /// The value that the operation adds. `None` if it removes one.
    pub(super) added: Option<&'a V>,
    pub(super) output: Option<&'a Option<V>>,
    pub(super) call: i64,
    pub(super) returned: i64,
}

impl<'a, V> Move<'a, V> {
    pub(super) fn new<I>(added: Option<&'a V>, operation: &'a Operation<I, Option<V>>) -> Self {
        let (call, returned) = (operation.call, operation.returned());
        Self { added, output: operation.output(), call, returned }
    }

    fn of(operation: &'a Operation<QueueInput<V>, Option<V>>) -> Self {
        match &operation.input {
            QueueInput::Enqueue(value) => Self::new(Some(value), operation),
            QueueInput::Dequeue => Self::new(None, operation),
        }
    }
}

/// Numbers the values of a queue or a stack in order of appearance.
pub(super) fn number_steps<'a, V: Eq + Hash + 'a>(
    moves: impl Iterator<Item = Move<'a, V>>,
) -> Vec<QueueStep> {
    let mut numbers: Map<&V, u32> = Map::default();
    numbers.reserve(moves.size_hint().0 / 2);
    let mut number = |value| {
        let next = u32::try_from(numbers.len()).expect("a history is indexed in 31 bits");
        *numbers.entry(value).or_insert(next)
    };
    let step = |it: Move<'a, V>| match (it.added, it.output) {
        (Some(value), _) => QueueStep::Enqueue(number(value)),
        (None, None) => QueueStep::Unknown,
        (None, Some(None)) => QueueStep::Empty,
        (None, Some(Some(value))) => QueueStep::Dequeue(number(value)),
    };
    moves.map(step).collect()
}

impl<V: Clone + Ord + Hash + Debug> Model for Queue<V> {
    type State = VecDeque<V>;
    type Input = QueueInput<V>;
    type Output = Option<V>;
    type Key = ();

    fn key(&self, _: &QueueInput<V>) {}

    fn initial(&self, (): &()) -> VecDeque<V> {
        VecDeque::new()
    }

    fn step(
        &self,
        state: &VecDeque<V>,
        input: &QueueInput<V>,
        output: Option<&Option<V>>,
        next: &mut Vec<VecDeque<V>>,
    ) {
        match input {
            QueueInput::Enqueue(value) => {
                let mut after = VecDeque::with_capacity(state.len() + 1);
                after.extend(state.iter().chain([value]).cloned());
                next.push(after);
            }
            QueueInput::Dequeue if output.is_none_or(|output| output.as_ref() == state.front()) => {
                next.push(state.iter().skip(1).cloned().collect());
            }
            QueueInput::Dequeue => {}
        }
    }

    fn advance(
        &self,
        state: &mut VecDeque<V>,
        input: &QueueInput<V>,
        output: Option<&Option<V>>,
    ) -> Option<bool> {
        Some(match input {
            QueueInput::Enqueue(value) => {
                state.push_back(value.clone());
                true
            }
            QueueInput::Dequeue => {
                let first = state.pop_front();
                output.is_none_or(|output| *output == first)
            }
        })
    }

    fn is_read(&self, input: &QueueInput<V>, output: Option<&Option<V>>) -> bool {
        matches!((input, output), (QueueInput::Dequeue, Some(None)))
    }

    fn as_queue(
        &self,
        (): &(),
        operations: &[&Operation<QueueInput<V>, Option<V>>],
    ) -> Option<Vec<QueueStep>> {
        Some(number_steps(operations.iter().map(|operation| Move::of(operation))))
    }

    fn symptoms(
        &self,
        (): &(),
        operations: &[&Operation<QueueInput<V>, Option<V>>],
        _: &str,
    ) -> Vec<String> {
        symptoms::of_queue(&operations.iter().map(|it| Move::of(it)).collect::<Vec<_>>())
    }

    fn state_size(&self, state: &VecDeque<V>) -> usize {
        state.len() * size_of::<V>()
    }

    fn describe(&self, input: &QueueInput<V>, output: Option<&Option<V>>) -> String {
        match (input, output) {
            (QueueInput::Enqueue(value), _) => format!("enqueue {value:?}"),
            (QueueInput::Dequeue, None) => "dequeue".to_owned(),
            (QueueInput::Dequeue, Some(None)) => "dequeue -> empty".to_owned(),
            (QueueInput::Dequeue, Some(Some(value))) => format!("dequeue -> {value:?}"),
        }
    }

    fn describe_key(&self, (): &()) -> String {
        "queue".to_owned()
    }

    fn mismatch(&self, state: &VecDeque<V>, _: &QueueInput<V>, output: &Option<V>) -> String {
        match (output, state.front()) {
            (Some(value), Some(first)) => {
                format!(
                    "can't dequeue {value:?}, because {first:?} is the first of {}",
                    state.len()
                )
            }
            (Some(value), None) => format!("can't dequeue {value:?} from an empty queue"),
            (None, Some(first)) => format!("the queue can't be empty, because it has {first:?}"),
            (None, None) => "the result is impossible".to_owned(),
        }
    }
}
