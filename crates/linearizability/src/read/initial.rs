//! Finds the first value of each key. Few files state it, and a store may hold data of an earlier
//! run.

use super::Stop;
use super::store::Access;
use super::store_reader::FailedWrite;
use crate::engine::{Meter, Outcome};
use crate::part::{Engine, Part};
use crate::{
    Budget, History, KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, KeyValueState, Symbol,
    Symbols,
};
use std::collections::{BTreeMap, BTreeSet};

/// The step limit for comparing the possible values of a key.
const STEPS_MAX: u64 = 1_000_000;

/// The number of possible values before appends.
const CANDIDATES_MAX: usize = 16;

/// The number of keys that a note names.
const KEYS_NAMED: usize = 5;

/// The note about the keys that are assumed to have had a value, if there are any.
pub(super) fn note(found: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let more = match found.len() {
        0 => return None,
        1..=KEYS_NAMED => String::new(),
        count => format!(" and {} more", count - KEYS_NAMED),
    };
    let shown = found.take(KEYS_NAMED).collect::<Vec<_>>().join(", ");
    Some(format!("the first reads show what was there before: {shown}{more}"))
}

/// Sets the initial state of each key to one that explains the first reads, if there is one.
/// Returns the keys that had a value.
///
/// A value that only a failed write before the read has was not there at first: the write did not
/// fail.
pub(super) fn assume(
    model: &mut KeyValue,
    history: &History<KeyValueInput, KeyValueOutput>,
    failed: &[FailedWrite],
    stop: Stop<'_>,
) -> Vec<(Symbol, Symbol)> {
    let mut keys: BTreeMap<Symbol, Vec<&Access>> = BTreeMap::new();
    for operation in history.operations() {
        keys.entry(operation.input.key).or_default().push(operation);
    }
    let mut found = Vec::new();
    for (key, operations) in keys {
        let mut states = candidates(model.symbols(), &operations);
        states.retain(|state| {
            let writes = |call: KeyValueCall| writes(model.symbols(), call, state);
            let reads = operations.iter().filter(|it| observed(it).as_ref() == Some(state));
            let read = reads.map(|it| it.returned()).min().unwrap_or(i64::MAX);
            let is_failed = |write: &FailedWrite| {
                write.input.key == key && write.call <= read && writes(write.input.call)
            };
            let is_written = || operations.iter().any(|it| is_write(it) && writes(it.input.call));
            !failed.iter().any(is_failed) || is_written()
        });
        for state in &mut states {
            if let KeyValueState::Prefix(bytes) = state {
                *state = KeyValueState::Value(model.intern(bytes));
            }
        }
        let appends = |it: &&Access| matches!(it.input.call, KeyValueCall::Append(_));
        let state = match &states[..] {
            // Appends to an unknown value would have unknown results.
            [] if operations.iter().any(appends) => KeyValueState::Absent(Some(0)),
            [] => KeyValueState::Unseen,
            [only] => only.clone(),
            [first, ..] if stop() => first.clone(),
            [first, ..] => {
                let budget = Budget { steps: STEPS_MAX, stop: Some(stop), ..Budget::default() };
                let mut meter = Meter::new(&budget);
                let mut explains = |state: &&KeyValueState| {
                    model.set_initial(key, (*state).clone());
                    let part = Part::of(&*model, history, &key);
                    matches!(part.decide(Engine::Auto, &mut meter), Outcome::Order(_))
                };
                states.iter().find(&mut explains).unwrap_or(first).clone()
            }
        };
        if let KeyValueState::Value(value) = state {
            found.push((key, value));
        }
        model.set_initial(key, state);
    }
    found
}

/// What the key may have been when operations read it before any write was certainly done. A
/// [`KeyValueState::Prefix`] is any text that no operation has.
fn candidates(symbols: &Symbols, operations: &[&Access]) -> Vec<KeyValueState> {
    let writes = operations.iter().filter(|operation| is_write(operation));
    let first_call = writes.clone().map(|operation| operation.call).min().unwrap_or(i64::MAX);
    let first_done = writes.map(|operation| operation.returned()).min().unwrap_or(i64::MAX);
    let mut reads: Vec<(&&Access, KeyValueState)> =
        operations.iter().filter_map(|operation| Some((operation, observed(operation)?))).collect();
    reads.sort_by_key(|(operation, _)| operation.returned());
    if let Some((first, state)) = reads.first()
        && first.returned() < first_call
    {
        return vec![state.clone()];
    }
    let mut written = BTreeSet::new();
    let mut appended = Appended::default();
    let end = reads.first().map_or(i64::MAX, |(first, _)| first.returned());
    for operation in operations {
        match operation.input.call {
            KeyValueCall::Put(value) | KeyValueCall::Cas { new: value, .. } => {
                written.insert(value);
            }
            KeyValueCall::Append(value) if operation.call <= end => {
                appended.add(symbols.bytes(value));
            }
            KeyValueCall::Append(_) | KeyValueCall::Get | KeyValueCall::Delete => {}
        }
    }
    if !appended.texts.is_empty() {
        let first = reads.into_iter().next().map(|(_, state)| state);
        return match first {
            Some(KeyValueState::Value(value)) => appended.before(symbols, value, &written),
            other => other.into_iter().collect(),
        };
    }
    let early = reads.into_iter().filter(|(operation, _)| operation.call <= first_done);
    let mut states: Vec<KeyValueState> = early.map(|(_, state)| state).collect();
    crate::witness::deduplicate(&mut states);
    // Only the first state can have a value that no operation writes.
    let is_foreign = |state: &KeyValueState| match state {
        KeyValueState::Value(value) => !written.contains(value),
        KeyValueState::Absent(_)
        | KeyValueState::Prefix(_)
        | KeyValueState::Unseen
        | KeyValueState::Unknown(_) => false,
    };
    states.sort_by_key(|state| !is_foreign(state));
    states
}

/// The texts that may be at the end of the first value that was read.
#[derive(Debug, Default)]
struct Appended<'a> {
    texts: BTreeSet<&'a [u8]>,
    lengths: BTreeSet<usize>,
    count: usize,
}

impl<'a> Appended<'a> {
    fn add(&mut self, text: &'a [u8]) {
        self.texts.insert(text);
        self.lengths.insert(text.len());
        self.count += 1;
    }

    /// What was there before some of these texts were appended, the shortest first.
    fn before(
        &self,
        symbols: &Symbols,
        value: Symbol,
        written: &BTreeSet<Symbol>,
    ) -> Vec<KeyValueState> {
        let mut rest = symbols.bytes(value);
        let mut found = vec![rest];
        for _ in 0..self.count {
            let start = |length: &usize| rest.len().checked_sub(*length);
            let is_text = |start: &usize| self.texts.contains(&rest[*start..]);
            let Some(start) = self.lengths.iter().rev().filter_map(start).find(is_text) else {
                break;
            };
            rest = &rest[..start];
            found.push(rest);
        }
        let is_written =
            |text: &&[u8]| symbols.find(text).is_some_and(|value| written.contains(&value));
        if found.iter().any(is_written) {
            // The read shows what a write left, and not what was there at first.
            return Vec::new();
        }
        let state = |text: &[u8]| match symbols.find(text) {
            _ if text.is_empty() => KeyValueState::Absent(Some(0)),
            Some(value) => KeyValueState::Value(value),
            None => KeyValueState::Prefix(text.into()),
        };
        found.into_iter().rev().map(state).take(CANDIDATES_MAX).collect()
    }
}

/// Whether the call leaves this state.
fn writes(symbols: &Symbols, call: KeyValueCall, state: &KeyValueState) -> bool {
    let text = match state {
        KeyValueState::Value(value) => symbols.bytes(*value),
        KeyValueState::Prefix(text) => text,
        KeyValueState::Absent(_) | KeyValueState::Unseen | KeyValueState::Unknown(_) => {
            return false;
        }
    };
    match call {
        KeyValueCall::Put(value) | KeyValueCall::Cas { new: value, .. } => {
            text == symbols.bytes(value)
        }
        KeyValueCall::Append(value) => text.ends_with(symbols.bytes(value)),
        KeyValueCall::Delete | KeyValueCall::Get => false,
    }
}

fn is_write(operation: &Access) -> bool {
    match (operation.input.call, operation.output()) {
        (KeyValueCall::Get, _) | (_, Some(KeyValueOutput::NotSwapped | KeyValueOutput::Was(_))) => {
            false
        }
        (
            KeyValueCall::Put(_)
            | KeyValueCall::Append(_)
            | KeyValueCall::Delete
            | KeyValueCall::Cas { .. },
            _,
        ) => true,
    }
}

/// The state that an operation requires.
fn observed(operation: &Access) -> Option<KeyValueState> {
    let state =
        |value: Option<Symbol>| value.map_or(KeyValueState::Absent(Some(0)), KeyValueState::Value);
    match (operation.input.call, operation.output()?) {
        (_, KeyValueOutput::Value(value)) => Some(state(Some(*value))),
        (_, KeyValueOutput::Absent | KeyValueOutput::AbsentSince(_)) => Some(state(None)),
        (_, KeyValueOutput::Was(value)) => Some(state(*value)),
        (KeyValueCall::Cas { expected, .. }, KeyValueOutput::Swapped) => Some(state(expected)),
        (
            _,
            KeyValueOutput::Done
            | KeyValueOutput::Deleted(_)
            | KeyValueOutput::Swapped
            | KeyValueOutput::NotSwapped,
        ) => None,
    }
}
