//! A lock, with or without holders.

use crate::hash::Map;
use crate::{Model, Operation, RegisterStep, RegisterView};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A lock that is free at first. By default, only its holder can release it.
///
/// The output is whether the operation succeeded. `None` means that it did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lock<V> {
    has_holders: bool,
    names: PhantomData<V>,
}

/// The state of a [`Lock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Holder<V> {
    /// The lock is free.
    Free,
    /// This client holds the lock.
    Client(V),
    /// A lock without holders is taken.
    Anyone,
}

/// The input of a [`Lock`] operation, with the name of the client.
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
        Self { has_holders: true, names: PhantomData }
    }
}

impl<V> Lock<V> {
    /// A lock that any client can release, like the mutex of Knossos. The names of clients appear
    /// only in texts.
    pub const fn without_holders() -> Self {
        Self { has_holders: false, names: PhantomData }
    }

    /// The state that the operation requires, and the one that it leaves.
    fn change<'a>(&self, input: &'a LockInput<V>) -> (Holder<&'a V>, Holder<&'a V>) {
        let held = |name| if self.has_holders { Holder::Client(name) } else { Holder::Anyone };
        match input {
            LockInput::Acquire(name) => (Holder::Free, held(name)),
            LockInput::Release(name) => (held(name), Holder::Free),
        }
    }
}

impl<V: Clone> Holder<&V> {
    fn cloned(self) -> Holder<V> {
        match self {
            Self::Free => Holder::Free,
            Self::Client(name) => Holder::Client(name.clone()),
            Self::Anyone => Holder::Anyone,
        }
    }
}

fn fails(output: Option<&Option<bool>>) -> bool {
    matches!(output, Some(Some(false)))
}

impl<V: Clone + Eq + Hash + Debug> Model for Lock<V> {
    type State = Holder<V>;
    type Input = LockInput<V>;
    type Output = Option<bool>;
    type Key = ();

    fn key(&self, _: &LockInput<V>) {}

    fn initial(&self, (): &()) -> Holder<V> {
        Holder::Free
    }

    fn step(
        &self,
        state: &Holder<V>,
        input: &LockInput<V>,
        output: Option<&Option<bool>>,
        next: &mut Vec<Holder<V>>,
    ) {
        let (from, to) = self.change(input);
        match (*state == from.cloned(), fails(output)) {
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
        let mut numbers: Map<Holder<&V>, u32> = Map::default();
        numbers.insert(Holder::Free, 0);
        let mut number = |holder| {
            let next = u32::try_from(numbers.len()).expect("a history is indexed in 31 bits");
            *numbers.entry(holder).or_insert(next)
        };
        let mut steps = Vec::with_capacity(operations.len());
        for operation in operations {
            let (from, to) = self.change(&operation.input);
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
        // The releases of each holder by return, each with the earliest call from there on.
        let mut releases: Map<Holder<&V>, Vec<(i64, i64)>> = Map::default();
        let mut all: Vec<_> = operations.iter().filter(|it| !fails(it.output())).collect();
        all.sort_by_key(|it| std::cmp::Reverse(it.returned()));
        for release in all.iter().filter(|it| matches!(it.input, LockInput::Release(_))) {
            let later = releases.entry(self.change(&release.input).0).or_default();
            let call = later.last().map_or(release.call, |next| next.1.min(release.call));
            later.push((release.returned(), call));
        }
        // The last known holder, and when it began to release the lock.
        let mut last: Option<(&V, u64, i64)> = None;
        for acquire in acquired {
            let LockInput::Acquire(holder) = &acquire.input else { continue };
            let releases =
                releases.get(&self.change(&acquire.input).1).map_or(&[][..], Vec::as_slice);
            let possible = &releases[..releases.partition_point(|it| it.0 >= acquire.call)];
            let until = possible.last().map_or(i64::MAX, |release| release.1);
            if let Some((other, id, end)) = last
                && acquire.returned() < end.min(until)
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

    fn describe_state(&self, state: &Holder<V>) -> String {
        match state {
            Holder::Free => "free".to_owned(),
            Holder::Client(name) => format!("held by {name:?}"),
            Holder::Anyone => "held".to_owned(),
        }
    }

    fn mismatch(&self, state: &Holder<V>, input: &LockInput<V>, output: &Option<bool>) -> String {
        let verb = if matches!(input, LockInput::Acquire(_)) { "acquire" } else { "release" };
        let state = self.describe_state(state);
        match fails(Some(output)) {
            true => format!("the {verb} can't fail, because the lock is {state}"),
            false => format!("can't {verb} the lock, because it is {state}"),
        }
    }
}
