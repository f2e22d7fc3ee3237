//! States and operations as numbers, so that searches compare and hash only integers.

use crate::hash::{Map, hash_of, mix};
use crate::{Model, Operation, RegisterStep, RegisterView};
use hashbrown::HashTable;

/// The interface between searches and models.
pub(crate) trait Space {
    /// The initial state.
    fn initial(&self) -> u32;
    /// The class of an operation. Operations of one class behave alike.
    fn class(&self, operation: usize) -> u32;
    /// Whether the class never changes a state.
    fn is_read(&self, class: u32) -> bool;
    /// Appends the successor states of `state` after an operation of `class`.
    fn step(&mut self, state: u32, class: u32, next: &mut Vec<u32>);
    /// The effect of the class on a register, if the model is one.
    fn register(&self, class: u32) -> Option<RegisterStep>;
    /// The memory in bytes.
    fn size(&self) -> usize;
}

/// The states and operations of any model, with memoized transitions.
#[derive(Debug)]
pub(crate) struct ModelSpace<'a, M: Model> {
    model: &'a M,
    states: Vec<M::State>,
    /// The memory of all states in bytes.
    states_size: usize,
    numbers: HashTable<u32>,
    classes: Vec<u32>,
    members: Vec<&'a Operation<M::Input, M::Output>>,
    reads: Vec<bool>,
    /// The range of successors for each state and class. States have a row of classes while that is
    /// short.
    rows: Vec<(u32, u32)>,
    transitions: Map<(u32, u32), (u32, u32)>,
    successors: Vec<u32>,
    scratch: Vec<M::State>,
}

/// A transition that is not computed yet.
const NOT_COMPUTED: (u32, u32) = (u32::MAX, u32::MAX);

/// The number of transitions in rows. Further ones are in a hash map.
const ROWS_MAX: usize = 1 << 20;

impl<'a, M: Model> ModelSpace<'a, M> {
    pub(crate) fn new(
        model: &'a M,
        key: &M::Key,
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
            rows: Vec::new(),
            transitions: Map::default(),
            successors: Vec::new(),
            scratch: Vec::new(),
        };
        space.number(model.initial(key));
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
        if let Some(&number) = self.numbers.find(hash, |&number| states[number as usize] == state) {
            return number;
        }
        let number = u32::try_from(self.states.len()).expect("memory for 2^32 states");
        self.states_size += size_of::<M::State>() + self.model.state_size(&state);
        self.states.push(state);
        let states = &self.states;
        self.numbers.insert_unique(hash, number, |&other| hash_of(&states[other as usize]));
        number
    }
}

impl<M: Model> Space for ModelSpace<'_, M> {
    fn initial(&self) -> u32 {
        0
    }

    fn class(&self, operation: usize) -> u32 {
        self.classes[operation]
    }

    fn is_read(&self, class: u32) -> bool {
        self.reads[class as usize]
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
        next.extend_from_slice(&self.successors[start as usize..end as usize]);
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
}

impl<M: Model> ModelSpace<'_, M> {
    fn place(&self, state: u32, class: u32) -> usize {
        state as usize * self.members.len() + class as usize
    }

    fn compute(&mut self, state: u32, class: u32) -> (u32, u32) {
        let start = u32::try_from(self.successors.len()).expect("memory for 2^32 transitions");
        let operation = self.members[class as usize];
        let mut scratch = std::mem::take(&mut self.scratch);
        let from = &self.states[state as usize];
        self.model.step(from, &operation.input, operation.output(), &mut scratch);
        for after in scratch.drain(..) {
            let after = self.number(after);
            if !self.successors[start as usize..].contains(&after) {
                self.successors.push(after);
            }
        }
        self.scratch = scratch;
        let end = start + u32::try_from(self.successors.len() - start as usize).expect("few");
        let place = self.place(state, class);
        if place < ROWS_MAX {
            if self.rows.len() <= place {
                self.rows.resize((state as usize + 1) * self.members.len(), NOT_COMPUTED);
            }
            self.rows[place] = (start, end);
        } else {
            self.transitions.insert((state, class), (start, end));
        }
        (start, end)
    }
}

/// A register: the state is the value.
#[derive(Debug)]
pub(crate) struct RegisterSpace {
    initial: u32,
    classes: Vec<u32>,
    steps: Vec<RegisterStep>,
}

impl RegisterSpace {
    /// A space in which each operation has its own class. It is quick to create.
    pub(crate) fn without_classes(view: &RegisterView) -> Self {
        let count = u32::try_from(view.steps.len()).expect("a history is indexed in 31 bits");
        Self { initial: view.initial, classes: (0..count).collect(), steps: view.steps.clone() }
    }

    pub(crate) fn new(view: &RegisterView) -> Self {
        let mut numbers: Map<RegisterStep, u32> = Map::default();
        let mut space = Self {
            initial: view.initial,
            classes: Vec::with_capacity(view.steps.len()),
            steps: Vec::new(),
        };
        for step in &view.steps {
            let fresh = u32::try_from(space.steps.len()).expect("classes are operations");
            let class = *numbers.entry(*step).or_insert(fresh);
            if class == fresh {
                space.steps.push(*step);
            }
            space.classes.push(class);
        }
        space
    }
}

impl Space for RegisterSpace {
    fn initial(&self) -> u32 {
        self.initial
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
        let mut space = ModelSpace::new(&model, &(), &operations);
        for class in 0..1_000 {
            let state = next[0];
            next.clear();
            space.step(state, class, &mut next);
        }
        let values: usize = (0..=1_000).sum();
        assert!(space.size() > values * size_of::<u64>());
    }
}
