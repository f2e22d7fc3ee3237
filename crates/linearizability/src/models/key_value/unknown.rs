//! Keys whose initial value is unknown, because the store may hold the data of an earlier run.
//!
//! Such a key starts in a state that stands for all values. Operations narrow that state down,
//! until one of them shows or replaces the value.

use super::{KeyValue, KeyValueCall as Call, KeyValueOutput as Output, KeyValueState as State};
use crate::hash::Map;
use crate::{History, KeyValueInput, Model as _, Operation, Symbol};
use std::collections::{BTreeMap, BTreeSet};

type Access = Operation<KeyValueInput, Output>;

/// What is known about a key before any operation has shown or replaced its value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct UnknownValue {
    /// The text that was appended to the initial value. `None` before the first append.
    appended: Option<Vec<u8>>,
    /// The initial values that failed swaps have excluded. `None` is an absent key.
    excluded: BTreeSet<Option<Vec<u8>>>,
}

impl UnknownValue {
    /// The text that the value ends with.
    pub(super) fn suffix(&self) -> &[u8] {
        self.appended.as_deref().unwrap_or_default()
    }

    /// The initial values with which the key has `value` in this state.
    fn origins<'a>(&self, value: Option<&'a [u8]>) -> Vec<Option<&'a [u8]>> {
        let Some(appended) = &self.appended else { return vec![value] };
        match value.and_then(|value| value.strip_suffix(&appended[..])) {
            // An append creates an absent key.
            Some([]) => vec![None, Some(&[])],
            Some(origin) => vec![Some(origin)],
            None => Vec::new(),
        }
    }
}

/// The value that an operation needs in order to have its effect. `Some(None)` is an absent key.
fn required(call: Call, output: Option<&Output>) -> Option<Option<Symbol>> {
    match (call, output) {
        (_, Some(Output::Value(value))) => Some(Some(*value)),
        (_, Some(Output::Absent | Output::AbsentSince(_))) => Some(None),
        (_, Some(Output::Was(value))) => Some(*value),
        (Call::Cas { expected, .. }, Some(Output::Swapped) | None) => Some(expected),
        (
            _,
            Some(Output::Done | Output::Deleted(_) | Output::Swapped | Output::NotSwapped) | None,
        ) => None,
    }
}

/// The text that an operation writes or appends if it has an effect.
fn written(call: Call, output: Option<&Output>) -> Option<Symbol> {
    match (call, output) {
        (Call::Get | Call::Delete, _) | (_, Some(Output::NotSwapped | Output::Was(_))) => None,
        (Call::Put(text) | Call::Append(text) | Call::Cas { new: text, .. }, _) => Some(text),
    }
}

/// The time by which some operation has shown or replaced the initial value.
fn settled_at(operations: &[&Access]) -> i64 {
    let settles = |operation: &&&Access| {
        matches!(operation.input.call, Call::Put(_) | Call::Delete)
            || required(operation.input.call, operation.output()).is_some()
    };
    operations.iter().filter(settles).map(|it| it.returned()).min().unwrap_or(i64::MAX)
}

impl KeyValue {
    /// States that no key started with a value that only a failed write explains: a read of such
    /// a value shows that the write took effect. `failed` has each write with the time of its call.
    ///
    /// A value stays possible if `history` writes it too, or if it was read before that call.
    pub fn rule_out_failed_writes(
        &mut self,
        history: &History<KeyValueInput, Output>,
        failed: impl IntoIterator<Item = (KeyValueInput, i64)>,
    ) {
        let mut calls: Map<(Symbol, Symbol), (i64, Call)> = Map::default();
        for (KeyValueInput { key, call }, time) in failed {
            if let Some(text) = written(call, None) {
                let earliest = &mut calls.entry((key, text)).or_insert((time, call)).0;
                *earliest = time.min(*earliest);
            }
        }
        if calls.is_empty() {
            return;
        }
        let mut keys: BTreeMap<Symbol, Vec<&Access>> = BTreeMap::new();
        for operation in history.operations() {
            let KeyValueInput { key, call } = operation.input;
            keys.entry(key).or_default().push(operation);
            if let Some(text) = written(call, operation.output()) {
                calls.remove(&(key, text));
            }
        }
        // Only the first reads of a key can show its initial value.
        for operations in keys.values_mut() {
            let settled = settled_at(operations);
            operations.retain(|it| it.call <= settled);
            operations.retain(|it| required(it.input.call, it.output()).is_some());
        }
        let mut calls: Vec<_> = calls.into_iter().collect();
        calls.sort_unstable_by_key(|(text, _)| *text);
        for ((key, text), (time, call)) in calls {
            let has_text = |read: &&&Access| {
                let Some(Some(value)) = required(read.input.call, read.output()) else {
                    return false;
                };
                memchr::memmem::find(self.symbols.bytes(value), self.symbols.bytes(text)).is_some()
            };
            let reads = keys.get(&key).into_iter().flatten().filter(has_text);
            if reads.map(|read| read.returned()).min().is_some_and(|returned| time <= returned) {
                self.failed_writes.entry(key).or_default().push(call);
            }
        }
    }

    /// The values that keys had before `order`, which is a witness or the longest order of a
    /// violation. It leaves out absent keys, and values that a write of the history may explain.
    pub fn initial_values(
        &self,
        history: &History<KeyValueInput, Output>,
        order: impl IntoIterator<Item = usize>,
    ) -> Vec<(Symbol, Vec<u8>)> {
        let mut states: Map<Symbol, State> = Map::default();
        // The initial value of each key, and the return of the operation that showed it.
        let mut found: BTreeMap<Symbol, (&[u8], i64)> = BTreeMap::new();
        let mut next = Vec::new();
        for operation in order.into_iter().map(|index| &history.operations()[index]) {
            let KeyValueInput { key, call } = operation.input;
            let state = states.entry(key).or_insert_with(|| self.initial(&key));
            let State::Unknown(unknown) = &*state else { continue };
            if let Some(Some(value)) = required(call, operation.output())
                && let Some(Some(origin)) = unknown.origins(Some(self.symbols.bytes(value))).first()
            {
                found.insert(key, (origin, operation.returned()));
            }
            self.step(state, &operation.input, operation.output(), &mut next);
            *state = next.pop().unwrap_or(State::Unseen);
        }
        for operation in history.operations() {
            let KeyValueInput { key, call } = operation.input;
            if let Some(text) = written(call, operation.output())
                && let Some(&(value, returned)) = found.get(&key)
                && operation.call <= returned
                && self.symbols.bytes(text) == value
            {
                found.remove(&key);
            }
        }
        found.into_iter().map(|(key, (value, _))| (key, value.to_vec())).collect()
    }

    fn is_unknown(&self, key: Symbol) -> bool {
        matches!(self.initial_of.get(&key).unwrap_or(&self.initial), State::Unknown(_))
    }

    /// The failed writes whose values the key did not start with.
    fn failed_writes(&self, key: Symbol) -> &[Call] {
        self.failed_writes.get(&key).map_or(&[], Vec::as_slice)
    }

    /// Whether the initial value of the key is unknown, and no value is ruled out.
    pub(super) fn may_start_with_anything(&self, key: Symbol) -> bool {
        self.initial(&key) == State::Unknown(Box::default()) && self.failed_writes(key).is_empty()
    }

    /// Whether the initial value of the key is unknown, and may be `value`.
    pub(crate) fn may_start_with(&self, key: Symbol, value: &[u8]) -> bool {
        self.is_unknown(key)
            && !self.failed_writes(key).iter().any(|call| match *call {
                Call::Append(text) => value.ends_with(self.symbols.bytes(text)),
                Call::Put(text) | Call::Cas { new: text, .. } => value == self.symbols.bytes(text),
                Call::Get | Call::Delete => false,
            })
    }

    /// The state after an operation on a key whose value is unknown, if the output is possible.
    pub(super) fn step_unknown(
        &self,
        unknown: &UnknownValue,
        input: &KeyValueInput,
        output: Option<&Output>,
    ) -> Option<State> {
        let origins =
            |value: Option<Symbol>| unknown.origins(value.map(|it| self.symbols.bytes(it)));
        if let Some(value) = required(input.call, output) {
            let is_possible = |origin: Option<&[u8]>| {
                !unknown.excluded.contains(&origin.map(<[u8]>::to_vec))
                    && origin.is_none_or(|origin| self.may_start_with(input.key, origin))
            };
            let known = value.map_or(State::Absent(None), State::Value);
            let after = self.step_known(&known, input.call, output)?;
            return origins(value).into_iter().any(is_possible).then_some(after);
        }
        // The operation needs no value, so it treats all values like one that nothing reads.
        let after = self.step_known(&State::Unseen, input.call, output)?;
        let mut unknown = unknown.clone();
        match input.call {
            Call::Put(_) | Call::Delete => return Some(after),
            Call::Get => {}
            Call::Append(text) => {
                unknown.appended.get_or_insert_default().extend(self.symbols.bytes(text));
                if unknown.suffix().len() > self.length_max() {
                    return Some(State::Unseen);
                }
            }
            Call::Cas { expected, .. } => {
                let excluded = origins(expected).into_iter();
                unknown.excluded.extend(excluded.map(|origin| origin.map(<[u8]>::to_vec)));
            }
        }
        Some(State::Unknown(Box::new(unknown)))
    }

    /// The length of the longest symbol. No operation reads a longer value.
    fn length_max(&self) -> usize {
        let lengths = || self.symbols.iter().map(|symbol| self.symbols.bytes(symbol).len());
        *self.length_max.get_or_init(|| lengths().max().unwrap_or(0))
    }

    /// Whether a register with an unknown initial value cannot describe the operations of a key.
    pub(super) fn needs_cases(&self, key: Symbol, operations: &[&Access]) -> bool {
        let appends = |operation: &&Access| matches!(operation.input.call, Call::Append(_));
        self.is_unknown(key)
            && (!self.failed_writes(key).is_empty() || operations.iter().any(appends))
    }

    /// The initial states that the operations of a key can tell apart, shortest value first.
    pub(super) fn cases(&self, key: Symbol, operations: &[&Access]) -> Vec<State> {
        let settled = settled_at(operations);
        let early = &operations[..operations.partition_point(|it| it.call <= settled)];
        let appends = Appends::new(self, early);
        let has_refusals = early.iter().any(|it| it.output() == Some(&Output::NotSwapped));
        let mut versions = BTreeSet::new();
        let mut values = BTreeSet::new();
        for operation in early {
            match (required(operation.input.call, operation.output()), operation.output()) {
                (None, _) => {}
                (Some(None), Some(Output::AbsentSince(version))) => {
                    versions.insert(Some(*version));
                }
                (Some(None), _) => {
                    versions.insert(None);
                }
                (Some(Some(value)), _) => {
                    let value = self.symbols.bytes(value);
                    for length in appends.origins(value, operation.call) {
                        let is_created = length == 0 && !appends.texts.is_empty();
                        versions.extend(is_created.then_some(None));
                        // Only a failed swap can tell an empty value from an absent key here.
                        if !is_created || has_refusals || value.is_empty() {
                            values.insert((length, &value[..length]));
                        }
                    }
                }
            }
        }
        values.retain(|(_, value)| self.may_start_with(key, value));
        let state = |(_, value): (usize, &[u8])| {
            self.symbols.find(value).map_or_else(|| State::Prefix(value.into()), State::Value)
        };
        let mut cases: Vec<State> =
            versions.into_iter().map(State::Absent).chain(values.into_iter().map(state)).collect();
        // Without a failed swap, any value can stand in for one that nothing reads.
        if cases.is_empty() || has_refusals {
            cases.push(State::Unseen);
        }
        cases
    }
}

/// The appends that may lie between the initial value and the first read.
struct Appends<'a> {
    texts: BTreeSet<&'a [u8]>,
    lengths: BTreeSet<usize>,
    /// The return of each append in order, and the length of all texts up to that append.
    totals: Vec<(i64, usize)>,
}

impl<'a> Appends<'a> {
    fn new(model: &'a KeyValue, operations: &[&Access]) -> Self {
        let (mut texts, mut totals) = (BTreeSet::new(), Vec::new());
        for operation in operations {
            if let Call::Append(text) = operation.input.call {
                let text = model.symbols.bytes(text);
                texts.insert(text);
                totals.push((operation.returned(), text.len()));
            }
        }
        totals.sort_unstable();
        for place in 1..totals.len() {
            totals[place].1 += totals[place - 1].1;
        }
        Self { lengths: texts.iter().map(|text| text.len()).collect(), texts, totals }
    }

    /// The possible lengths of the initial value, if a read that was called at `call` is the first
    /// one and finds `value`.
    fn origins(&self, value: &[u8], call: i64) -> Vec<usize> {
        let total = |count: usize| count.checked_sub(1).map_or(0, |last| self.totals[last].1);
        let certain = total(self.totals.partition_point(|(returned, _)| *returned < call));
        let shortest = value.len().saturating_sub(total(self.totals.len()));
        let mut waiting = BTreeSet::from([value.len()]);
        let mut found = Vec::new();
        while let Some(end) = waiting.pop_last() {
            found.extend((value.len() - end >= certain).then_some(end));
            let starts = self.lengths.iter().filter_map(|length| end.checked_sub(*length));
            waiting.extend(starts.filter(|&start| {
                (shortest..end).contains(&start) && self.texts.contains(&value[start..end])
            }));
        }
        found
    }
}
