//! A first-in-first-out queue.

use crate::hash::Map;
use crate::{Model, Operation, QueueStep};
use serde::{Deserialize, Serialize};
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

impl<V: Clone + Ord + Hash + Debug> Model for Queue<V> {
    type State = Vec<V>;
    type Input = QueueInput<V>;
    type Output = Option<V>;
    type Key = ();

    fn key(&self, _: &QueueInput<V>) {}

    fn initial(&self, (): &()) -> Vec<V> {
        Vec::new()
    }

    fn step(
        &self,
        state: &Vec<V>,
        input: &QueueInput<V>,
        output: Option<&Option<V>>,
        next: &mut Vec<Vec<V>>,
    ) {
        match input {
            QueueInput::Enqueue(value) => {
                next.push([&state[..], std::slice::from_ref(value)].concat());
            }
            QueueInput::Dequeue if output.is_none_or(|output| output.as_ref() == state.first()) => {
                next.push(state.get(1..).unwrap_or_default().to_vec());
            }
            QueueInput::Dequeue => {}
        }
    }

    fn is_read(&self, input: &QueueInput<V>, output: Option<&Option<V>>) -> bool {
        matches!((input, output), (QueueInput::Dequeue, Some(None)))
    }

    fn as_queue(
        &self,
        (): &(),
        operations: &[&Operation<QueueInput<V>, Option<V>>],
    ) -> Option<Vec<QueueStep>> {
        let mut numbers: Map<&V, u32> = Map::default();
        let mut number = |value| {
            let next = u32::try_from(numbers.len()).expect("a history is indexed in 31 bits");
            *numbers.entry(value).or_insert(next)
        };
        Some(
            operations
                .iter()
                .map(|operation| match (&operation.input, operation.output()) {
                    (QueueInput::Enqueue(value), _) => QueueStep::Enqueue(number(value)),
                    (QueueInput::Dequeue, None) => QueueStep::Unknown,
                    (QueueInput::Dequeue, Some(None)) => QueueStep::Empty,
                    (QueueInput::Dequeue, Some(Some(value))) => QueueStep::Dequeue(number(value)),
                })
                .collect(),
        )
    }

    fn symptoms(
        &self,
        (): &(),
        operations: &[&Operation<QueueInput<V>, Option<V>>],
        _: &str,
    ) -> Vec<String> {
        super::symptoms::of_queue(operations)
    }

    fn state_size(&self, state: &Vec<V>) -> usize {
        size_of_val(&state[..])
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

    fn mismatch(&self, state: &Vec<V>, _: &QueueInput<V>, output: &Option<V>) -> String {
        match (output, state.first()) {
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
