//! A queue without an order.

use crate::Model;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A queue that may return its values in any order. Each value is checked alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bag<V>(PhantomData<V>);

impl<V> Default for Bag<V> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

/// The input of a [`Bag`] operation. The value of a dequeue is known from its output. A dequeue
/// with an unknown output is left out.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum BagInput<V> {
    /// Adds the value.
    Enqueue(V),
    /// Removes the value.
    Dequeue(V),
    /// Removes everything else, and ends without this value.
    Drain(V),
}

impl<V: Clone + Ord + Hash + Debug> Model for Bag<V> {
    /// The number of copies.
    type State = u32;
    type Input = BagInput<V>;
    type Output = ();
    type Key = V;

    fn key(&self, input: &BagInput<V>) -> V {
        let (BagInput::Enqueue(value) | BagInput::Dequeue(value) | BagInput::Drain(value)) = input;
        value.clone()
    }

    fn initial(&self, _: &V) -> u32 {
        0
    }

    fn step(&self, state: &u32, input: &BagInput<V>, _: Option<&()>, next: &mut Vec<u32>) {
        match input {
            BagInput::Enqueue(_) => next.push(state + 1),
            BagInput::Dequeue(_) => next.extend(state.checked_sub(1)),
            BagInput::Drain(_) => next.extend((*state == 0).then_some(0)),
        }
    }

    fn is_read(&self, input: &BagInput<V>, _: Option<&()>) -> bool {
        matches!(input, BagInput::Drain(_))
    }

    fn describe(&self, input: &BagInput<V>, _: Option<&()>) -> String {
        match input {
            BagInput::Enqueue(value) => format!("enqueue {value:?}"),
            BagInput::Dequeue(value) => format!("dequeue -> {value:?}"),
            BagInput::Drain(value) => format!("drain -> no {value:?}"),
        }
    }

    fn describe_key(&self, key: &V) -> String {
        format!("value {key:?}")
    }

    fn mismatch(&self, _: &u32, input: &BagInput<V>, (): &()) -> String {
        match input {
            BagInput::Enqueue(value) => format!("can't enqueue {value:?}"),
            BagInput::Dequeue(value) => {
                format!("can't dequeue {value:?}, because the queue does not have it")
            }
            BagInput::Drain(value) => {
                format!("the queue can't be empty, because {value:?} is still in it")
            }
        }
    }
}
