//! Verifies an order. That takes linear time, unless a step of the model leads to several states.

mod branches;

use crate::engine::Meter;
use crate::hash::hash_of;
use crate::{Budget, Exhausted, History, Model, Operation, Witness};
use branches::{Branches, Stuck};
use hashbrown::HashTable;
use std::collections::BTreeMap;
use std::hash::Hash;

/// The reason why an order does not explain a history. Operations are indices in the history.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// There is no such operation.
    #[error("there is no operation {0}")]
    Stranger(usize),
    /// The order has the operation twice.
    #[error("operation {0} occurs twice")]
    Twice(usize),
    /// The operation completed, but the order lacks it.
    #[error("operation {0} completed, but is not part of the order")]
    Missing(usize),
    /// The order violates real time.
    #[error(
        "operation {operation} returned before {before} was called, but follows it in the order"
    )]
    RealTime {
        /// The operation that comes too late.
        operation: usize,
        /// The operation that comes too early.
        before: usize,
    },
    /// The operation would have another output.
    #[error("operation {0} cannot return its output at its place in the order")]
    Answer(usize),
    /// The model allows so many states that the budget ran out. The order may be valid.
    #[error("{0}")]
    Exhausted(Exhausted),
}

/// Replays `order` and checks real time. The order may omit pending operations. If the model allows
/// several states, the default [`Budget`] limits the search among them.
///
/// # Errors
///
/// A problem of this order. It proves nothing about the history, because another order may be
/// valid.
pub fn verify<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    order: impl IntoIterator<Item = usize>,
) -> Result<Witness, Refusal> {
    replay(model, history, order, Pending::TakesEffect, &Budget::default())
}

/// What it means that an order has a pending operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pending {
    TakesEffect,
    /// The operation is left out where it is impossible. It may have been a swap that failed.
    MayFail,
}

/// The replay of one key.
struct Track<S> {
    state: S,
    /// The number of operations that have led to the state.
    replayed: usize,
    /// All operations from the first one with several next states on. They are replayed last.
    deferred: Vec<usize>,
}

/// Like [`verify`], with a budget for each key.
pub(crate) fn replay<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    order: impl IntoIterator<Item = usize>,
    pending: Pending,
    budget: &Budget<'_>,
) -> Result<Witness, Refusal> {
    let operations = history.operations();
    let mut seen = vec![false; operations.len()];
    let mut tracks: BTreeMap<M::Key, Track<M::State>> = BTreeMap::new();
    let mut next = Vec::new();
    let mut latest: Option<(i64, usize)> = None;
    let mut verified = Vec::with_capacity(operations.len());
    for index in order {
        let operation = operations.get(index).ok_or(Refusal::Stranger(index))?;
        if std::mem::replace(&mut seen[index], true) {
            return Err(Refusal::Twice(index));
        }
        if let Some((call, before)) = latest
            && operation.returned() < call
        {
            return Err(Refusal::RealTime { operation: index, before });
        }
        let track = tracks.entry(model.key(&operation.input)).or_insert_with_key(|key| Track {
            state: model.initial(key),
            replayed: 0,
            deferred: Vec::new(),
        });
        let may_fail = pending == Pending::MayFail && operation.is_pending();
        match track
            .deferred
            .is_empty()
            .then(|| apply(model, &mut track.state, operation, may_fail, &mut next))
        {
            Some(0) if may_fail => continue,
            Some(0) => return Err(Refusal::Answer(index)),
            Some(1) => track.replayed += 1,
            Some(_) | None => track.deferred.push(index),
        }
        if latest.is_none_or(|(call, _)| call < operation.call) {
            latest = Some((operation.call, index));
        }
        verified.push(u32::try_from(index).expect("a history is indexed in 31 bits"));
    }
    let is_missing = |&index: &usize| !seen[index] && !operations[index].is_pending();
    if let Some(missing) = (0..operations.len()).find(is_missing) {
        return Err(Refusal::Missing(missing));
    }
    let failed = replay_deferred(model, history, tracks.into_values(), pending, budget)?;
    verified.retain(|&index| failed.binary_search(&(index as usize)).is_err());
    Ok(Witness { order: verified })
}

/// Replays the deferred operations of all keys. Returns the pending ones that failed, sorted.
fn replay_deferred<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    tracks: impl ExactSizeIterator<Item = Track<M::State>>,
    pending: Pending,
    budget: &Budget<'_>,
) -> Result<Vec<usize>, Refusal> {
    let (partitions, mut steps, mut failed) = (tracks.len(), 0, Vec::new());
    let open = tracks.enumerate().filter(|(_, track)| !track.deferred.is_empty());
    for (partitions_decided, Track { state, replayed, deferred }) in open {
        let mut meter = Meter::new(budget);
        let operations = deferred.iter().map(|&index| &history.operations()[index]).collect();
        let outcome = Branches::new(model, operations, pending).run(state, &mut meter);
        steps += meter.steps;
        match outcome {
            Ok(places) => failed.extend(places.into_iter().map(|place| deferred[place])),
            Err(Stuck { place, resource: None }) => return Err(Refusal::Answer(deferred[place])),
            Err(Stuck { place, resource: Some(resource) }) => {
                return Err(Refusal::Exhausted(Exhausted {
                    resource,
                    steps,
                    partitions_decided,
                    partitions,
                    placed: (replayed + place, replayed + deferred.len()),
                    fan_out: meter.fan_out,
                }));
            }
        }
    }
    failed.sort_unstable();
    Ok(failed)
}

/// Returns the number of states that an operation leads to. One such state replaces `state`, and
/// several are left in `next`. If there is none, `state` is intact only with `keeps_state`.
pub(crate) fn apply<M: Model>(
    model: &M,
    state: &mut M::State,
    operation: &Operation<M::Input, M::Output>,
    keeps_state: bool,
    next: &mut Vec<M::State>,
) -> usize {
    if !keeps_state
        && let Some(is_possible) = model.advance(state, &operation.input, operation.output())
    {
        return usize::from(is_possible);
    }
    next.clear();
    model.step(state, &operation.input, operation.output(), next);
    let count = next.len();
    if let [after] = &mut next[..] {
        std::mem::swap(state, after);
    }
    count
}

/// Moves to the first state that an operation leads to. Returns whether there is one.
pub(crate) fn follow<M: Model>(
    model: &M,
    state: &mut M::State,
    operation: &Operation<M::Input, M::Output>,
) -> bool {
    let mut next = Vec::new();
    let count = apply(model, state, operation, false, &mut next);
    if count > 1 {
        *state = next.swap_remove(0);
    }
    count > 0
}

/// Removes duplicate states, and keeps the order of the others.
pub(crate) fn deduplicate<S: Eq + Hash>(states: &mut Vec<S>) {
    if states.len() < 2 {
        return;
    }
    let mut known: HashTable<(u64, usize)> = HashTable::with_capacity(states.len());
    for index in 0..states.len() {
        let (hash, kept) = (hash_of(&states[index]), known.len());
        if known.find(hash, |&(_, other)| states[other] == states[index]).is_none() {
            states.swap(kept, index);
            known.insert_unique(hash, (hash, kept), |&(hash, _)| hash);
        }
    }
    states.truncate(known.len());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Recorder, Register, RegisterInput as Input, RegisterOutput as Output};

    #[test]
    fn reports_each_kind_of_invalid_order() {
        let mut recorder = Recorder::new();
        recorder.invoke(0, 0, Input::Write(1)).unwrap();
        recorder.complete(0, 1, Output::Written).unwrap();
        recorder.invoke(0, 2, Input::Write(2)).unwrap();
        recorder.invoke(1, 2, Input::Read).unwrap();
        recorder.complete(1, 3, Output::Value(1)).unwrap();
        let (model, history) = (Register { initial: 0 }, recorder.finish());
        let verify = |order: &[usize]| verify(&model, &history, order.iter().copied());

        assert_eq!(verify(&[0, 2]).unwrap().order().collect::<Vec<_>>(), [0, 2]);
        assert!(verify(&[0, 2, 1]).is_ok());
        assert_eq!(verify(&[0, 1, 2]), Err(Refusal::Answer(2)));
        assert_eq!(verify(&[1, 0, 2]), Err(Refusal::RealTime { operation: 0, before: 1 }));
        assert_eq!(verify(&[0]), Err(Refusal::Missing(2)));
        assert_eq!(verify(&[0, 0]), Err(Refusal::Twice(0)));
        assert_eq!(verify(&[3]), Err(Refusal::Stranger(3)));
    }
}
