//! A last-in-first-out stack.

use super::queue::{Move, number_steps};
use super::symptoms;
use crate::{Model, Operation, QueueStep};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A last-in-first-out stack that is empty at first.
///
/// The output of a pop is the removed value, or `None` if the stack was empty. The output of a push
/// does not matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stack<V>(PhantomData<V>);

/// The input of a [`Stack`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub enum StackInput<V> {
    /// Puts the value on top.
    Push(V),
    /// Removes the value on top.
    Pop,
}

impl<V> Default for Stack<V> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

fn move_of<V>(operation: &Operation<StackInput<V>, Option<V>>) -> Move<'_, V> {
    match &operation.input {
        StackInput::Push(value) => Move::new(Some(value), operation),
        StackInput::Pop => Move::new(None, operation),
    }
}

impl<V: Clone + Ord + Hash + Debug> Model for Stack<V> {
    type State = Vec<V>;
    type Input = StackInput<V>;
    type Output = Option<V>;
    type Key = ();

    fn key(&self, _: &StackInput<V>) {}

    fn initial(&self, (): &()) -> Vec<V> {
        Vec::new()
    }

    fn step(
        &self,
        state: &Vec<V>,
        input: &StackInput<V>,
        output: Option<&Option<V>>,
        next: &mut Vec<Vec<V>>,
    ) {
        match input {
            StackInput::Push(value) => next.push([state, std::slice::from_ref(value)].concat()),
            StackInput::Pop if output.is_none_or(|output| output.as_ref() == state.last()) => {
                next.push(state[..state.len().saturating_sub(1)].to_vec());
            }
            StackInput::Pop => {}
        }
    }

    fn advance(
        &self,
        state: &mut Vec<V>,
        input: &StackInput<V>,
        output: Option<&Option<V>>,
    ) -> Option<bool> {
        Some(match input {
            StackInput::Push(value) => {
                state.push(value.clone());
                true
            }
            StackInput::Pop => {
                let top = state.pop();
                output.is_none_or(|output| *output == top)
            }
        })
    }

    fn as_stack(
        &self,
        (): &(),
        operations: &[&Operation<StackInput<V>, Option<V>>],
    ) -> Option<Vec<QueueStep>> {
        Some(number_steps(operations.iter().map(|operation| move_of(operation))))
    }

    fn symptoms(
        &self,
        (): &(),
        operations: &[&Operation<StackInput<V>, Option<V>>],
        _: &str,
    ) -> Vec<String> {
        symptoms::of_stack(&operations.iter().map(|it| move_of(it)).collect::<Vec<_>>())
    }

    fn is_read(&self, input: &StackInput<V>, output: Option<&Option<V>>) -> bool {
        matches!((input, output), (StackInput::Pop, Some(None)))
    }

    fn state_size(&self, state: &Vec<V>) -> usize {
        size_of_val(&state[..])
    }

    fn describe(&self, input: &StackInput<V>, output: Option<&Option<V>>) -> String {
        match (input, output) {
            (StackInput::Push(value), _) => format!("push {value:?}"),
            (StackInput::Pop, None) => "pop".to_owned(),
            (StackInput::Pop, Some(None)) => "pop -> empty".to_owned(),
            (StackInput::Pop, Some(Some(value))) => format!("pop -> {value:?}"),
        }
    }

    fn describe_key(&self, (): &()) -> String {
        "stack".to_owned()
    }

    fn mismatch(&self, state: &Vec<V>, _: &StackInput<V>, output: &Option<V>) -> String {
        match (output, state.last()) {
            (Some(value), Some(top)) => format!("can't pop {value:?}, because {top:?} is on top"),
            (Some(value), None) => format!("can't pop {value:?} from an empty stack"),
            (None, Some(top)) => format!("the stack can't be empty, because it has {top:?}"),
            (None, None) => "the result is impossible".to_owned(),
        }
    }
}
