//! The states of a queue, in constant memory for each.
//!
//! A state is the end of a path in a tree of all enqueued values. So states share their values, and
//! no operation copies a queue.

use super::space::{Space, classify};
use crate::hash::{Map, mix};
use crate::{QueueStep, RegisterStep};
use hashbrown::HashTable;

/// The last value of a path.
#[derive(Debug, Clone, Copy, Default)]
struct Node {
    parent: u32,
    /// An ancestor, so that a path of `n` nodes takes `log n` steps (Myers 1983).
    jump: u32,
    depth: u32,
    value: u32,
}

/// The last `length` values of the path to `node`.
#[derive(Debug, Clone, Copy, Default)]
struct State {
    node: u32,
    length: u32,
    /// The sum of the values, each multiplied by [`BASE`] for each later value.
    hash: u64,
}

/// An odd factor, so that every value affects the hash.
const BASE: u64 = 0x9e37_79b9_7f4a_7c15;

/// The states of a queue.
#[derive(Debug)]
pub(crate) struct QueueSpace {
    classes: Vec<u32>,
    steps: Vec<QueueStep>,
    nodes: Vec<Node>,
    /// The child of a node for each value.
    children: Map<(u32, u32), u32>,
    states: Vec<State>,
    numbers: HashTable<u32>,
    /// The powers of [`BASE`].
    powers: Vec<u64>,
}

impl QueueSpace {
    pub(crate) fn new(steps: &[QueueStep]) -> Self {
        let (classes, steps) = classify(steps);
        let mut space = Self {
            classes,
            steps,
            nodes: vec![Node::default()],
            children: Map::default(),
            states: Vec::new(),
            numbers: HashTable::new(),
            powers: vec![1],
        };
        space.number(State::default());
        space
    }

    fn number(&mut self, state: State) -> u32 {
        let (states, nodes) = (&self.states, &self.nodes);
        let hash = |state: &State| mix(state.hash, u64::from(state.length));
        let is_same = |&number: &u32| is_same(nodes, &states[number as usize], &state);
        if let Some(&number) = self.numbers.find(hash(&state), is_same) {
            return number;
        }
        let number = u32::try_from(states.len()).expect("memory for 2^32 states");
        self.numbers.insert_unique(hash(&state), number, |&other| hash(&states[other as usize]));
        self.states.push(state);
        number
    }

    fn enqueue(&mut self, state: State, value: u32) -> State {
        let fresh = u32::try_from(self.nodes.len()).expect("memory for 2^32 nodes");
        let node = *self.children.entry((state.node, value)).or_insert(fresh);
        if node == fresh {
            let depth = |node: u32| self.nodes[node as usize].depth;
            let jump = self.nodes[state.node as usize].jump;
            let next = self.nodes[jump as usize].jump;
            let is_even = depth(state.node) - depth(jump) == depth(jump) - depth(next);
            let jump = if is_even { next } else { state.node };
            let depth = depth(state.node) + 1;
            self.nodes.push(Node { parent: state.node, jump, depth, value });
        }
        let hash = state.hash.wrapping_mul(BASE).wrapping_add(mix(0, u64::from(value)));
        State { node, length: state.length + 1, hash }
    }

    /// The first value and the state without it. `None` if the queue is empty.
    fn dequeue(&mut self, state: State) -> Option<(u32, State)> {
        let length = state.length.checked_sub(1)?;
        let depth = self.nodes[state.node as usize].depth - length;
        let mut node = self.nodes[state.node as usize];
        while node.depth > depth {
            let jump = self.nodes[node.jump as usize];
            node = if jump.depth < depth { self.nodes[node.parent as usize] } else { jump };
        }
        while self.powers.len() <= length as usize {
            self.powers.push(self.powers[self.powers.len() - 1].wrapping_mul(BASE));
        }
        let first = mix(0, u64::from(node.value)).wrapping_mul(self.powers[length as usize]);
        Some((node.value, State { length, hash: state.hash.wrapping_sub(first), ..state }))
    }
}

/// Whether two states have the same values.
fn is_same(nodes: &[Node], first: &State, second: &State) -> bool {
    if (first.length, first.hash) != (second.length, second.hash) {
        return false;
    }
    let (mut node, mut other) = (first.node, second.node);
    for _ in 0..first.length {
        // The paths are equal from here on.
        if node == other {
            return true;
        }
        let pair = (nodes[node as usize], nodes[other as usize]);
        if pair.0.value != pair.1.value {
            return false;
        }
        (node, other) = (pair.0.parent, pair.1.parent);
    }
    true
}

impl Space for QueueSpace {
    fn class(&self, operation: usize) -> u32 {
        self.classes[operation]
    }

    fn is_read(&self, class: u32) -> bool {
        self.steps[class as usize] == QueueStep::Empty
    }

    fn step(&mut self, number: u32, class: u32, next: &mut Vec<u32>) {
        let state = self.states[number as usize];
        let after = match self.steps[class as usize] {
            QueueStep::Enqueue(value) => Some(self.enqueue(state, value)),
            QueueStep::Dequeue(value) => {
                self.dequeue(state).filter(|(first, _)| *first == value).map(|(_, after)| after)
            }
            QueueStep::Empty => (state.length == 0).then_some(state),
            QueueStep::Unknown => Some(self.dequeue(state).map_or(state, |(_, after)| after)),
        };
        next.extend(after.map(|after| self.number(after)));
    }

    fn register(&self, _: u32) -> Option<RegisterStep> {
        None
    }

    fn size(&self) -> usize {
        self.states.len() * (size_of::<State>() + 8)
            + self.nodes.len() * (size_of::<Node>() + 16)
            + self.powers.len() * 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The state after these operations.
    fn run(space: &mut QueueSpace, operations: &[usize]) -> u32 {
        let mut state = space.initial().to_vec();
        for &operation in operations {
            let (last, class) = (state[0], space.class(operation));
            state.clear();
            space.step(last, class, &mut state);
        }
        state[0]
    }

    #[test]
    fn equal_queues_are_one_state() {
        use QueueStep::{Dequeue, Enqueue, Unknown};
        let steps = [Enqueue(0), Enqueue(1), Enqueue(2), Dequeue(0), Dequeue(1), Unknown];
        let mut space = QueueSpace::new(&steps);
        let first = run(&mut space, &[0, 1, 2, 3, 4]);
        assert_eq!(first, run(&mut space, &[1, 0, 4, 3, 2]));
        assert_eq!(first, run(&mut space, &[0, 5, 2]));
        assert_ne!(first, run(&mut space, &[0, 2, 3, 2]));
        assert_eq!(run(&mut space, &[1, 5, 5]), space.initial()[0]);
    }

    #[test]
    fn long_queue_takes_constant_memory_for_each_state() {
        let steps: Vec<QueueStep> = (0..10_000).map(QueueStep::Enqueue).collect();
        let mut space = QueueSpace::new(&[&steps[..], &[QueueStep::Unknown]].concat());
        let all: Vec<usize> = (0..steps.len()).chain([steps.len(); 5_000]).collect();
        run(&mut space, &all);
        assert_eq!(space.states.len(), 15_001);
        assert!(space.size() < 100 * space.states.len(), "{} bytes", space.size());
    }
}
