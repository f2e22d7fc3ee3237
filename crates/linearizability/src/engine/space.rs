//! States and operations as numbers, so that searches compare and hash only integers.

use super::{Meter, ModelCost};
use crate::hash::{Map, hash_of, mix};
use crate::witness::deduplicate;
use crate::{Model, Operation, RegisterStep, RegisterView};
use hashbrown::HashTable;
use std::hash::Hash;

/// The interface between searches and models.
pub(crate) trait Space {
    /// The possible initial states, the most likely one first.
    fn initial(&self) -> &[u32] {
        &[0]
    }
    /// The class of an operation. Operations of one class behave alike.
    fn class(&self, operation: usize) -> u32;
    /// Whether the class never changes a known state.
    fn is_read(&self, class: u32) -> bool;
    /// Whether a read may have narrowed down this state in an earlier [`Space::step`].
    fn may_be_unknown(&self, _state: u32) -> bool {
        false
    }
    /// Appends the successor states of `state` after an operation of `class`.
    fn step(&mut self, state: u32, class: u32, next: &mut Vec<u32>);
    /// The effect of the class on a register, if the model is one.
    fn register(&self, class: u32) -> Option<RegisterStep>;
    /// The memory in bytes.
    fn size(&self) -> usize;
    /// Adds the steps that the model has cost since the last call, beyond one for each attempt.
    fn charge(&mut self, _meter: &mut Meter<'_>) {}
}

/// Numbers equal steps alike. Returns the number of each step, and the step of each number.
pub(crate) fn classify<T: Copy + Eq + Hash>(steps: &[T]) -> (Vec<u32>, Vec<T>) {
    let (mut numbers, mut distinct) = (Map::default(), Vec::new());
    let class = |step: &T| {
        *numbers.entry(*step).or_insert_with(|| {
            distinct.push(*step);
            u32::try_from(distinct.len() - 1).expect("classes are operations")
        })
    };
    (steps.iter().map(class).collect(), distinct)
}

/// The states and operations of any model, with memoized transitions.
#[derive(Debug)]
pub(crate) struct ModelSpace<'a, M: Model> {
    model: &'a M,
    states: Vec<M::State>,
    /// The memory of all states in bytes.
    states_size: usize,
    /// The number of each state, beside its hash. So growing the table does not read the states.
    numbers: HashTable<(u32, u64)>,
    classes: Vec<u32>,
    members: Vec<&'a Operation<M::Input, M::Output>>,
    reads: Vec<bool>,
    /// No read has narrowed down a state with this number or a higher one.
    known_from: u32,
    /// For each state and class, the range of its successors, or the only one and [`SINGLE`]. States
    /// have a row of classes while that is short.
    rows: Vec<(u32, u32)>,
    transitions: Map<(u32, u32), (u32, u32)>,
    successors: Vec<u32>,
    scratch: Vec<M::State>,
    cost: ModelCost,
}

/// A transition that is not computed yet.
const NOT_COMPUTED: (u32, u32) = (u32::MAX, u32::MAX);

/// The number of transitions in rows. Further ones are in a hash map.
const ROWS_MAX: usize = 1 << 20;

/// The number of transitions at which that map is emptied. A search rarely goes back far.
const TRANSITIONS_MAX: usize = 200_000;

/// Marks a transition to exactly one state.
const SINGLE: u32 = u32::MAX;

impl<'a, M: Model> ModelSpace<'a, M> {
    pub(crate) fn new(
        model: &'a M,
        initial: M::State,
        operations: &[&'a Operation<M::Input, M::Output>],
    ) -> Self {
        let mut space = Self {
            model,
            states: Vec::new(),
            states_size: 0,
            numbers: HashTable::new(),
            classes: Vec::with_capacity(operations.len()),
            members: Vec::new(),
            reads: Vec::new(),
            known_from: 0,
            rows: Vec::new(),
            transitions: Map::default(),
            successors: Vec::new(),
            scratch: Vec::new(),
            cost: ModelCost::default(),
        };
        space.number(initial);
        let mut classes: Map<(&M::Input, Option<&M::Output>), u32> = Map::default();
        for operation in operations {
            let fresh = u32::try_from(space.members.len()).expect("classes are operations");
            let class = *classes.entry((&operation.input, operation.output())).or_insert(fresh);
            if class == fresh {
                space.members.push(operation);
                space.reads.push(model.is_read(&operation.input, operation.output()));
            }
            space.classes.push(class);
        }
        space
    }

    /// The state with this number.
    pub(crate) fn state(&self, number: u32) -> &M::State {
        &self.states[number as usize]
    }

    fn number(&mut self, state: M::State) -> u32 {
        let hash = hash_of(&state);
        let states = &self.states;
        let is_equal = |&(number, _): &(u32, u64)| states[number as usize] == state;
        if let Some(&(number, _)) = self.numbers.find(hash, is_equal) {
            return number;
        }
        let number = u32::try_from(self.states.len()).expect("memory for 2^32 states");
        self.states_size += size_of::<M::State>() + self.model.state_size(&state);
        self.states.push(state);
        self.numbers.insert_unique(hash, (number, hash), |&(_, hash)| hash);
        number
    }
}

impl<M: Model> Space for ModelSpace<'_, M> {
    fn class(&self, operation: usize) -> u32 {
        self.classes[operation]
    }

    fn is_read(&self, class: u32) -> bool {
        self.reads[class as usize]
    }

    fn may_be_unknown(&self, state: u32) -> bool {
        state < self.known_from
    }

    fn step(&mut self, state: u32, class: u32, next: &mut Vec<u32>) {
        let known = match self.rows.get(self.place(state, class)) {
            Some(&known) if known != NOT_COMPUTED => Some(known),
            Some(_) | None => self.transitions.get(&(state, class)).copied(),
        };
        let (start, end) = match known {
            Some(known) => known,
            None => self.compute(state, class),
        };
        if end == SINGLE {
            next.push(start);
        } else if start < end {
            next.extend_from_slice(&self.successors[start as usize..end as usize]);
            self.cost.reuse((end - start) as usize);
        }
    }

    fn register(&self, _: u32) -> Option<RegisterStep> {
        None
    }

    fn size(&self) -> usize {
        self.states_size
            + self.successors.len() * 4
            + self.rows.len() * 8
            + self.transitions.len() * 20
    }

    fn charge(&mut self, meter: &mut Meter<'_>) {
        self.cost.charge(meter);
    }
}

impl<M: Model> ModelSpace<'_, M> {
    fn place(&self, state: u32, class: u32) -> usize {
        state as usize * self.members.len() + class as usize
    }

    /// Asks the model for the successors of a state, and remembers them.
    fn compute(&mut self, state: u32, class: u32) -> (u32, u32) {
        let operation = self.members[class as usize];
        let mut scratch = std::mem::take(&mut self.scratch);
        let from = &self.states[state as usize];
        self.model.step(from, &operation.input, operation.output(), &mut scratch);
        self.cost.record(scratch.len());
        deduplicate(&mut scratch);
        let position = |count: usize| u32::try_from(count).expect("memory for 2^32 transitions");
        let start = self.successors.len();
        for after in scratch.drain(..) {
            self.cost.copy(self.model.state_size(&after));
            let after = self.number(after);
            if after != state && self.reads[class as usize] {
                self.known_from = self.known_from.max(state + 1);
            }
            self.successors.push(after);
        }
        self.scratch = scratch;
        let transition = match self.successors[start..] {
            [after] => {
                self.successors.pop();
                (after, SINGLE)
            }
            _ => (position(start), position(self.successors.len())),
        };
        let place = self.place(state, class);
        if place < ROWS_MAX {
            if self.rows.len() <= place {
                self.rows.resize((state as usize + 1) * self.members.len(), NOT_COMPUTED);
            }
            self.rows[place] = transition;
        } else {
            if self.transitions.len() == TRANSITIONS_MAX {
                self.transitions.clear();
            }
            self.transitions.insert((state, class), transition);
        }
        transition
    }
}

/// A register: the state is the value.
#[derive(Debug)]
pub(crate) struct RegisterSpace {
    initial: Vec<u32>,
    classes: Vec<u32>,
    steps: Vec<RegisterStep>,
}

impl RegisterSpace {
    /// A space in which each operation has its own class. It is quick to create.
    pub(crate) fn without_classes(view: &RegisterView, initial: &[u32]) -> Self {
        let count = u32::try_from(view.steps.len()).expect("a history is indexed in 31 bits");
        Self { initial: initial.to_vec(), classes: (0..count).collect(), steps: view.steps.clone() }
    }

    pub(crate) fn new(view: &RegisterView, initial: &[u32]) -> Self {
        let (classes, steps) = classify(&view.steps);
        Self { initial: initial.to_vec(), classes, steps }
    }
}

impl Space for RegisterSpace {
    fn initial(&self) -> &[u32] {
        &self.initial
    }

    fn class(&self, operation: usize) -> u32 {
        self.classes[operation]
    }

    fn is_read(&self, class: u32) -> bool {
        match self.steps[class as usize] {
            RegisterStep::Nothing | RegisterStep::Read(_) | RegisterStep::ReadNot(_) => true,
            RegisterStep::Write(_) => false,
            RegisterStep::Swap { from, to } => from == to,
        }
    }

    fn step(&mut self, state: u32, class: u32, next: &mut Vec<u32>) {
        match self.steps[class as usize] {
            RegisterStep::Nothing => next.push(state),
            RegisterStep::Read(value) if value == state => next.push(state),
            RegisterStep::ReadNot(value) if value != state => next.push(state),
            RegisterStep::Write(value) => next.push(value),
            RegisterStep::Swap { from, to } if from == state => next.push(to),
            RegisterStep::Read(_) | RegisterStep::ReadNot(_) | RegisterStep::Swap { .. } => {}
        }
    }

    fn register(&self, class: u32) -> Option<RegisterStep> {
        Some(self.steps[class as usize])
    }

    fn size(&self) -> usize {
        0
    }
}

/// The hash of a state and a set of operations. [`toggle`] updates the hash of the set.
pub(crate) fn hash_configuration(state: u32, set: u64) -> u64 {
    mix(set, u64::from(state))
}

/// The hash of a set after `member` was added or removed.
pub(crate) fn toggle(set: u64, member: usize) -> u64 {
    set ^ mix(0x5bd1_e995_9e37_79b9, member as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Queue, QueueInput};

    #[test]
    fn size_counts_the_contents_of_states() {
        let operation = |id| Operation {
            id,
            process: id,
            call: 0,
            input: QueueInput::Enqueue(id),
            completion: None,
        };
        let operations: Vec<_> = (0..1_000).map(operation).collect();
        let operations: Vec<_> = operations.iter().collect();
        let (model, mut next) = (Queue::default(), vec![0]);
        let mut space = ModelSpace::new(&model, model.initial(&()), &operations);
        for class in 0..1_000 {
            let state = next[0];
            next.clear();
            space.step(state, class, &mut next);
        }
        let values: usize = (0..=1_000).sum();
        assert!(space.size() > values * size_of::<u64>());
    }
}
