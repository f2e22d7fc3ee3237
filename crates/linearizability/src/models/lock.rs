//! A lock with holders.

use crate::hash::Map;
use crate::{Model, Operation, RegisterStep, RegisterView};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A lock that is free at first. Only its holder can release it.
///
/// The output is whether the operation succeeded. `None` means that it did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lock<V>(PhantomData<V>);

/// The input of a [`Lock`] operation, with the name of the client. If any client
/// may release the lock, all of them use the same name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub enum LockInput<V> {
    /// Takes the lock if it is free.
    Acquire(V),
    /// Frees the lock.
    Release(V),
}

impl<V> Default for Lock<V> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

/// The holder that the operation requires, and the one that it leaves. `None` is a free lock.
fn change<V>(input: &LockInput<V>) -> (Option<&V>, Option<&V>) {
    match input {
        LockInput::Acquire(holder) => (None, Some(holder)),
        LockInput::Release(holder) => (Some(holder), None),
    }
}

fn fails(output: Option<&Option<bool>>) -> bool {
    matches!(output, Some(Some(false)))
}

impl<V: Clone + Eq + Hash + Debug> Model for Lock<V> {
    /// The holder.
    type State = Option<V>;
    type Input = LockInput<V>;
    type Output = Option<bool>;
    type Key = ();

    fn key(&self, _: &LockInput<V>) {}

    fn initial(&self, (): &()) -> Option<V> {
        None
    }

    fn step(
        &self,
        state: &Option<V>,
        input: &LockInput<V>,
        output: Option<&Option<bool>>,
        next: &mut Vec<Option<V>>,
    ) {
        let (from, to) = change(input);
        match (state.as_ref() == from, fails(output)) {
            (true, false) => next.push(to.cloned()),
            (false, true) => next.push(state.clone()),
            (true, true) | (false, false) => {}
        }
    }

    fn is_read(&self, _: &LockInput<V>, output: Option<&Option<bool>>) -> bool {
        fails(output)
    }

    fn as_register(
        &self,
        (): &(),
        operations: &[&Operation<LockInput<V>, Option<bool>>],
    ) -> Option<RegisterView> {
        let mut numbers: Map<Option<&V>, u32> = Map::default();
        numbers.insert(None, 0);
        let mut number = |holder| {
            let next = u32::try_from(numbers.len()).expect("a history is indexed in 31 bits");
            *numbers.entry(holder).or_insert(next)
        };
        let mut steps = Vec::with_capacity(operations.len());
        for operation in operations {
            let (from, to) = change(&operation.input);
            steps.push(match fails(operation.output()) {
                true => RegisterStep::ReadNot(number(from)),
                false => RegisterStep::Swap { from: number(from), to: number(to) },
            });
        }
        let values = u32::try_from(numbers.len()).expect("a history is indexed in 31 bits");
        Some(RegisterView { initial: 0, values, steps, is_local: true })
    }

    /// Two holders at the same time.
    fn symptoms(
        &self,
        (): &(),
        operations: &[&Operation<LockInput<V>, Option<bool>>],
        unit: &str,
    ) -> Vec<String> {
        let is_acquired = |it: &&&Operation<LockInput<V>, Option<bool>>| {
            matches!(it.input, LockInput::Acquire(_)) && !it.is_pending() && !fails(it.output())
        };
        let mut acquired: Vec<_> = operations.iter().filter(is_acquired).collect();
        acquired.sort_by_key(|it| it.returned());
        // The last known holder, and when it began to release the lock.
        let mut last: Option<(&V, u64, i64)> = None;
        for acquire in acquired {
            let LockInput::Acquire(holder) = &acquire.input else { continue };
            let releases = operations.iter().filter(|it| {
                it.input == LockInput::Release(holder.clone()) && it.call >= acquire.returned()
            });
            let until = releases.map(|it| it.call).min().unwrap_or(i64::MAX);
            if let Some((other, id, end)) = last
                && acquire.returned() < end
            {
                return vec![format!(
                    "{other:?} and {holder:?} hold it at the same time: they acquired it in {unit} \
                     {id} and {unit} {}, and neither released it in between",
                    acquire.id
                )];
            }
            if last.is_none_or(|last| last.2 < until) {
                last = Some((holder, acquire.id, until));
            }
        }
        Vec::new()
    }

    fn describe(&self, input: &LockInput<V>, output: Option<&Option<bool>>) -> String {
        let words = match input {
            LockInput::Acquire(holder) => format!("acquire {holder:?}"),
            LockInput::Release(holder) => format!("release {holder:?}"),
        };
        if fails(output) { words + " -> failed" } else { words }
    }

    fn describe_key(&self, (): &()) -> String {
        "lock".to_owned()
    }

    fn describe_state(&self, state: &Option<V>) -> String {
        state.as_ref().map_or_else(|| "free".to_owned(), |holder| format!("held by {holder:?}"))
    }

    fn mismatch(&self, state: &Option<V>, input: &LockInput<V>, output: &Option<bool>) -> String {
        let verb = if matches!(input, LockInput::Acquire(_)) { "acquire" } else { "release" };
        let state = self.describe_state(state);
        match fails(Some(output)) {
            true => format!("the {verb} can't fail, because the lock is {state}"),
            false => format!("can't {verb} the lock, because it is {state}"),
        }
    }
}
