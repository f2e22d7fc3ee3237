//! The interface of models.

use crate::Operation;
use std::fmt::Debug;
use std::hash::Hash;

/// A sequential specification: states, and the effects of operations.
///
/// The engines need only [`key`](Model::key), [`initial`](Model::initial) and
/// [`step`](Model::step). The other methods make searches faster or evidence more readable.
///
/// This example checks a counter:
///
/// ```
/// use linearizability::{Model, Recorder, Verdict, check, Budget};
///
/// #[derive(Debug, Clone, PartialEq, Eq, Hash)]
/// enum Question { Add(u64), Read }
///
/// struct Counter;
///
/// impl Model for Counter {
///     type State = u64;
///     type Input = Question;
///     type Output = u64;
///     type Key = ();
///
///     fn key(&self, _: &Question) {}
///
///     fn initial(&self, (): &()) -> u64 {
///         0
///     }
///
///     fn step(&self, state: &u64, input: &Question, output: Option<&u64>, next: &mut Vec<u64>) {
///         let sum = match input {
///             Question::Add(more) => state + more,
///             Question::Read => *state,
///         };
///         if output.is_none_or(|output| *output == sum) {
///             next.push(sum);
///         }
///     }
/// }
///
/// let mut recorder = Recorder::new();
/// recorder.invoke(0, 0, Question::Add(5)).unwrap();
/// recorder.invoke(1, 1, Question::Read).unwrap();
/// recorder.complete(1, 2, 5).unwrap();
/// let history = recorder.finish();
/// assert!(matches!(check(&Counter, &history, &Budget::default()), Verdict::Linearizable(_)));
/// ```
pub trait Model {
    /// The state of the object for one key.
    type State: Clone + Eq + Hash + Debug;
    /// The input of an operation.
    type Input: Clone + Eq + Hash + Debug;
    /// The output of an operation.
    type Output: Clone + Eq + Hash + Debug;
    /// The key of an independent part of the object. `()` if there is only one part.
    type Key: Clone + Ord + Debug;

    /// The part that `input` belongs to. Operations of different keys must not affect each other,
    /// because each key is checked alone.
    fn key(&self, input: &Self::Input) -> Self::Key;

    /// The initial state of the part `key`.
    ///
    /// If that state is unknown, return one that stands for all possibilities, and let
    /// [`step`](Model::step) narrow it down.
    fn initial(&self, key: &Self::Key) -> Self::State;

    /// Appends every state that `input` may lead to from `state` with `output`. There is none if
    /// the output is impossible. Without an output, the operation is pending, and every output is
    /// possible.
    ///
    /// Each state beyond the first counts against the [`Budget`](crate::Budget). The first state is
    /// tried first, so begin with the most likely one.
    fn step(
        &self,
        state: &Self::State,
        input: &Self::Input,
        output: Option<&Self::Output>,
        next: &mut Vec<Self::State>,
    );

    /// Whether the operation never changes the state. Such operations are placed as soon as they
    /// fit, and ignored if they are pending. A read may still narrow down an unknown state.
    fn is_read(&self, input: &Self::Input, output: Option<&Self::Output>) -> bool {
        let _ = (input, output);
        false
    }

    /// Describes the part `key` as a register, if possible: the required and the written value of
    /// each operation. This enables the fast engines.
    ///
    /// The description must be exact: an order is valid for the register if and only if it is valid
    /// for the model.
    fn as_register(
        &self,
        key: &Self::Key,
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<RegisterView> {
        let _ = (key, operations);
        None
    }

    /// Whether the initial state of the key stands for all states at once, so that whatever is
    /// possible after some operations is also possible without them. This shortens the search for
    /// evidence. The default is `false`.
    fn starts_in_any_state(&self, key: &Self::Key) -> bool {
        let _ = key;
        false
    }

    /// Splits an unknown initial state into known ones, for a part that
    /// [`as_register`](Model::as_register) cannot describe as a whole. The default is no split.
    ///
    /// The operations must have an order if and only if they have one from some of these states.
    fn initial_cases(
        &self,
        key: &Self::Key,
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Vec<Self::State> {
        let _ = (key, operations);
        Vec::new()
    }

    /// Like [`as_register`](Model::as_register), for one of the
    /// [`initial_cases`](Model::initial_cases).
    fn as_register_from(
        &self,
        initial: &Self::State,
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<RegisterView> {
        let _ = (initial, operations);
        None
    }

    /// Describes the part `key` as a first-in-first-out queue, if possible. This enables a fast
    /// engine.
    ///
    /// The description must be exact, as for [`as_register`](Model::as_register).
    fn as_queue(
        &self,
        key: &Self::Key,
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<Vec<QueueStep>> {
        let _ = (key, operations);
        None
    }

    /// Describes the part `key` as a stack, which is a last-in-first-out queue, if possible. This
    /// enables a fast engine.
    ///
    /// The description must be exact, as for [`as_register`](Model::as_register).
    fn as_stack(
        &self,
        key: &Self::Key,
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<Vec<QueueStep>> {
        let _ = (key, operations);
        None
    }

    /// Describes the part `key` as a set that only grows, if possible. This enables a fast engine.
    ///
    /// The description must be exact, as for [`as_register`](Model::as_register).
    fn as_set(
        &self,
        key: &Self::Key,
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<Vec<SetStep>> {
        let _ = (key, operations);
        None
    }

    /// Like [`step`](Model::step) for a model with at most one next state, in place. Returns
    /// whether the output is possible. The default is `None`, which means to use `step`.
    ///
    /// This makes the verification of long orders faster if states are large.
    fn advance(
        &self,
        state: &mut Self::State,
        input: &Self::Input,
        output: Option<&Self::Output>,
    ) -> Option<bool> {
        let _ = (state, input, output);
        None
    }

    /// What is wrong with the part `key` as a whole, such as `lost: 3, 7`. It is called only for
    /// parts that are not linearizable. The operations are sorted by their calls, and `unit` is the
    /// meaning of their ids, such as `line`.
    fn symptoms(
        &self,
        key: &Self::Key,
        operations: &[&Operation<Self::Input, Self::Output>],
        unit: &str,
    ) -> Vec<String> {
        let _ = (key, operations, unit);
        Vec::new()
    }

    /// The heap memory of a state in bytes, for the [`Budget`](crate::Budget). The default is 48.
    fn state_size(&self, state: &Self::State) -> usize {
        let _ = state;
        48
    }

    /// The text of an operation, such as `put k1 7` or `get k1 -> 7`.
    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> String {
        match output {
            Some(output) => format!("{input:?} -> {output:?}"),
            None => format!("{input:?}"),
        }
    }

    /// The text of a key.
    fn describe_key(&self, key: &Self::Key) -> String {
        format!("key {key:?}")
    }

    /// The text of a state.
    fn describe_state(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }

    /// Why `input` cannot return `output` in `state`, such as `can't read 1 from register 2`.
    fn mismatch(&self, state: &Self::State, input: &Self::Input, output: &Self::Output) -> String {
        let operation = self.describe(input, Some(output));
        format!("{operation} is impossible in state {}", self.describe_state(state))
    }
}

/// The effect of an operation on a register. Values are numbers that only this description uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RegisterStep {
    /// The operation requires and writes nothing: a read with an unknown output.
    Nothing,
    /// The operation reads this value.
    Read(u32),
    /// The operation reads any other value: a failed swap that does not return the current one.
    ReadNot(u32),
    /// The operation writes this value unconditionally.
    Write(u32),
    /// The operation replaces the first value by the second. A pending swap may have had no effect.
    Swap {
        /// The required value.
        from: u32,
        /// The written value.
        to: u32,
    },
}

/// A part of an object as a register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterView {
    /// The initial value, or [`RegisterView::UNKNOWN`].
    pub initial: u32,
    /// The number of values.
    pub values: u32,
    /// The step of each operation in the given order.
    pub steps: Vec<RegisterStep>,
    /// Whether each step follows from its operation alone. This makes explanations faster.
    pub is_local: bool,
}

impl RegisterView {
    /// The initial value of a register that may start with any value, even one that no step has.
    pub const UNKNOWN: u32 = u32::MAX;
}

/// The effect of an operation on a queue. Values are numbers that only this description uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QueueStep {
    /// The operation appends this value.
    Enqueue(u32),
    /// The operation removes this value.
    Dequeue(u32),
    /// The operation finds the queue empty.
    Empty,
    /// The operation is pending. It removes the next value, if there is one.
    Unknown,
}

/// The effect of an operation on a set that only grows. Elements are numbers that only this
/// description uses, starting at 0.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SetStep {
    /// The operation adds this element.
    Add(u32),
    /// The operation reads these elements, each of them once.
    Read(Vec<u32>),
    /// The operation requires and changes nothing: a read with an unknown output.
    Nothing,
}
