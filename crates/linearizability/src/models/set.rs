//! A set.

use super::symptoms;
use crate::hash::Map;
use crate::{Model, Operation, RegisterStep, RegisterView, SetStep};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A set that is empty at first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Set<V> {
    /// Whether each element is checked alone.
    is_split: bool,
    elements: PhantomData<V>,
}

impl<V> Set<V> {
    /// A set for any history.
    pub const fn new() -> Self {
        Self { is_split: false, elements: PhantomData }
    }

    /// A set for histories without [`SetInput::Read`]. Each element is checked alone, which is much
    /// faster.
    pub const fn without_reads() -> Self {
        Self { is_split: true, elements: PhantomData }
    }
}

impl<V> Default for Set<V> {
    fn default() -> Self {
        Self::new()
    }
}

/// The largest number of elements in the text of a read.
const ELEMENTS_SHOWN: usize = 5;

/// The input of a [`Set`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub enum SetInput<V> {
    /// Adds the element.
    Add(V),
    /// Removes the element.
    Remove(V),
    /// Whether the set has the element.
    Contains(V),
    /// Reads all elements.
    Read,
}

/// The output of a [`Set`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged, bound(deserialize = "V: Ord + Deserialize<'de>"))]
pub enum SetOutput<V: Ord> {
    /// An element is added or removed.
    Done(()),
    /// Whether the set has the element, or whether it changed.
    Is(bool),
    /// All elements in order. An element that was read twice is here twice, which is impossible.
    #[serde(deserialize_with = "sorted")]
    Elements(Vec<V>),
}

/// Reads elements in any order.
fn sorted<'de, V, D>(deserializer: D) -> Result<Vec<V>, D::Error>
where
    V: Ord + Deserialize<'de>,
    D: Deserializer<'de>,
{
    let mut elements = Vec::deserialize(deserializer)?;
    elements.sort_unstable();
    Ok(elements)
}

impl<V> SetInput<V> {
    const fn element(&self) -> Option<&V> {
        match self {
            Self::Add(element) | Self::Remove(element) | Self::Contains(element) => Some(element),
            Self::Read => None,
        }
    }
}

impl<V: Clone + Ord> SetInput<V> {
    fn apply(&self, state: &mut BTreeSet<V>) {
        match self {
            Self::Add(element) => drop(state.replace(element.clone())),
            Self::Remove(element) => drop(state.take(element)),
            Self::Contains(_) | Self::Read => {}
        }
    }
}

/// Whether the operation can return `output` in `state`.
fn allows<V: Ord>(state: &BTreeSet<V>, input: &SetInput<V>, output: Option<&SetOutput<V>>) -> bool {
    use {SetInput as Input, SetOutput as Output};
    match (input, output) {
        (_, None) | (Input::Add(_) | Input::Remove(_), Some(Output::Done(()))) => true,
        (Input::Add(element), Some(Output::Is(is_new))) => *is_new != state.contains(element),
        (Input::Remove(element) | Input::Contains(element), Some(Output::Is(is_there))) => {
            *is_there == state.contains(element)
        }
        (Input::Read, Some(Output::Elements(read))) => {
            state.len() == read.len() && state.iter().eq(read)
        }
        (_, Some(_)) => false,
    }
}

/// Pairs the sorted elements of a read with their numbers. Most of them were in the read before, and
/// finding them there is faster than asking `number`, which looks into a large hash table.
fn renumber<'a, V: Ord>(
    read: &'a [V],
    before: &[(&V, u32)],
    mut number: impl FnMut(&'a V) -> u32,
) -> Vec<(&'a V, u32)> {
    let mut before = before.iter().peekable();
    let numbered = |element| {
        while before.next_if(|(other, _)| *other < element).is_some() {}
        let known = before.next_if(|(other, _)| other.cmp(&element).is_eq());
        (element, known.map_or_else(|| number(element), |&(_, known)| known))
    };
    read.iter().map(numbered).collect()
}

impl<V: Clone + Ord + Hash + Debug> Model for Set<V> {
    type State = BTreeSet<V>;
    type Input = SetInput<V>;
    type Output = SetOutput<V>;
    /// The element, if each one is checked alone.
    type Key = Option<V>;

    fn key(&self, input: &SetInput<V>) -> Option<V> {
        input.element().filter(|_| self.is_split).cloned()
    }

    fn initial(&self, _: &Option<V>) -> BTreeSet<V> {
        BTreeSet::new()
    }

    fn step(
        &self,
        state: &BTreeSet<V>,
        input: &SetInput<V>,
        output: Option<&SetOutput<V>>,
        next: &mut Vec<BTreeSet<V>>,
    ) {
        if allows(state, input, output) {
            let mut after = state.clone();
            input.apply(&mut after);
            next.push(after);
        }
    }

    fn advance(
        &self,
        state: &mut BTreeSet<V>,
        input: &SetInput<V>,
        output: Option<&SetOutput<V>>,
    ) -> Option<bool> {
        let is_possible = allows(state, input, output);
        input.apply(state);
        Some(is_possible)
    }

    fn as_set(
        &self,
        _: &Option<V>,
        operations: &[&Operation<SetInput<V>, SetOutput<V>>],
    ) -> Option<Vec<SetStep>> {
        let mut numbers: Map<&V, u32> = Map::default();
        numbers.reserve(operations.len());
        let mut number = |element| {
            let next = u32::try_from(numbers.len()).expect("memory for 2^32 elements");
            *numbers.entry(element).or_insert(next)
        };
        let mut steps = Vec::with_capacity(operations.len());
        let mut last_read = Vec::new();
        for operation in operations {
            steps.push(match (&operation.input, operation.output()) {
                (SetInput::Add(element), None | Some(SetOutput::Done(()))) => {
                    SetStep::Add(number(element))
                }
                (SetInput::Read, None) => SetStep::Nothing,
                // An element that is there twice needs the search.
                (SetInput::Read, Some(SetOutput::Elements(read)))
                    if read.windows(2).all(|pair| pair[0] < pair[1]) =>
                {
                    last_read = renumber(read, &last_read, &mut number);
                    SetStep::Read(last_read.iter().map(|&(_, number)| number).collect())
                }
                _ => return None,
            });
        }
        Some(steps)
    }

    fn symptoms(
        &self,
        _: &Option<V>,
        operations: &[&Operation<SetInput<V>, SetOutput<V>>],
        unit: &str,
    ) -> Vec<String> {
        symptoms::of_set(operations, unit)
    }

    fn is_read(&self, input: &SetInput<V>, output: Option<&SetOutput<V>>) -> bool {
        match input {
            SetInput::Contains(_) | SetInput::Read => true,
            SetInput::Add(_) | SetInput::Remove(_) => matches!(output, Some(SetOutput::Is(false))),
        }
    }

    fn as_register(
        &self,
        _: &Option<V>,
        operations: &[&Operation<SetInput<V>, SetOutput<V>>],
    ) -> Option<RegisterView> {
        const MISSING: u32 = 0;
        const PRESENT: u32 = 1;
        // No operation writes this value.
        const IMPOSSIBLE: u32 = 2;
        let step = |operation: &&Operation<SetInput<V>, SetOutput<V>>| {
            let (from, to) = match &operation.input {
                SetInput::Add(_) => (MISSING, PRESENT),
                SetInput::Remove(_) => (PRESENT, MISSING),
                SetInput::Contains(_) | SetInput::Read => (PRESENT, PRESENT),
            };
            match operation.output() {
                None if from == to => RegisterStep::Nothing,
                Some(SetOutput::Done(())) | None if from != to => RegisterStep::Write(to),
                Some(SetOutput::Is(true)) if from == to => RegisterStep::Read(PRESENT),
                Some(SetOutput::Is(true)) => RegisterStep::Swap { from, to },
                Some(SetOutput::Is(false)) if from == to => RegisterStep::Read(MISSING),
                Some(SetOutput::Is(false)) => RegisterStep::Read(to),
                Some(_) | None => RegisterStep::Read(IMPOSSIBLE),
            }
        };
        self.is_split.then(|| RegisterView {
            initial: MISSING,
            values: IMPOSSIBLE + 1,
            steps: operations.iter().map(step).collect(),
            is_local: true,
        })
    }

    fn state_size(&self, state: &BTreeSet<V>) -> usize {
        // The nodes of the tree are half full at least.
        state.len() * (2 * size_of::<V>() + 8)
    }

    fn describe(&self, input: &SetInput<V>, output: Option<&SetOutput<V>>) -> String {
        let words = match input {
            SetInput::Add(element) => format!("add {element:?}"),
            SetInput::Remove(element) => format!("remove {element:?}"),
            SetInput::Contains(element) => format!("contains {element:?}"),
            SetInput::Read => "read".to_owned(),
        };
        match output {
            None | Some(SetOutput::Done(())) => words,
            Some(SetOutput::Is(result)) => format!("{words} -> {result}"),
            Some(SetOutput::Elements(elements)) if elements.len() <= ELEMENTS_SHOWN => {
                format!("{words} -> {elements:?}")
            }
            Some(SetOutput::Elements(elements)) => {
                format!("{words} -> {} elements", elements.len())
            }
        }
    }

    fn describe_key(&self, key: &Option<V>) -> String {
        key.as_ref().map_or_else(|| "set".to_owned(), |element| format!("element {element:?}"))
    }

    fn mismatch(&self, state: &BTreeSet<V>, input: &SetInput<V>, output: &SetOutput<V>) -> String {
        match (input.element(), output) {
            (Some(element), _) => {
                let verb = if state.contains(element) { "has" } else { "does not have" };
                format!(
                    "{} is impossible, because the set {verb} it",
                    self.describe(input, Some(output))
                )
            }
            (None, SetOutput::Elements(read)) => {
                let twice = read.windows(2).find(|pair| pair[0] == pair[1]);
                let missing = state.iter().filter(|element| read.binary_search(element).is_err());
                let foreign = read.iter().filter(|element| !state.contains(element));
                match (twice, missing.clone().count(), foreign.clone().count()) {
                    (Some(pair), _, _) => format!("the read has {:?} twice", pair[0]),
                    (None, 1.., _) => format!("the read misses {}", symptoms::names(missing)),
                    (None, 0, 0) => "the result is impossible".to_owned(),
                    (None, 0, count) => format!(
                        "can't read {}, because the set does not have {}",
                        symptoms::names(foreign),
                        if count == 1 { "it" } else { "them" }
                    ),
                }
            }
            (None, SetOutput::Done(()) | SetOutput::Is(_)) => {
                "a read returns all elements".to_owned()
            }
        }
    }
}
