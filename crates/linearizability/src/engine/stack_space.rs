//! The states of a stack, in constant memory for each. A state is a node in the tree of all stacks.

use super::space::{Space, classify};
use crate::hash::Map;
use crate::{QueueStep, RegisterStep};

/// The empty stack.
const EMPTY: u32 = 0;

/// The states of a stack.
#[derive(Debug)]
pub(crate) struct StackSpace {
    classes: Vec<u32>,
    steps: Vec<QueueStep>,
    /// For each state, the state without its top value, and that value.
    nodes: Vec<(u32, u32)>,
    /// The inverse of `nodes`.
    states: Map<(u32, u32), u32>,
}

impl StackSpace {
    pub(crate) fn new(steps: &[QueueStep]) -> Self {
        let (classes, steps) = classify(steps);
        Self { classes, steps, nodes: vec![(EMPTY, 0)], states: Map::default() }
    }
}

impl Space for StackSpace {
    fn class(&self, operation: usize) -> u32 {
        self.classes[operation]
    }

    fn is_read(&self, class: u32) -> bool {
        self.steps[class as usize] == QueueStep::Empty
    }

    fn step(&mut self, state: u32, class: u32, next: &mut Vec<u32>) {
        let (below, top) = self.nodes[state as usize];
        next.extend(match self.steps[class as usize] {
            QueueStep::Enqueue(value) => {
                Some(*self.states.entry((state, value)).or_insert_with(|| {
                    self.nodes.push((state, value));
                    u32::try_from(self.nodes.len() - 1).expect("memory for 2^32 states")
                }))
            }
            QueueStep::Dequeue(value) => (state != EMPTY && top == value).then_some(below),
            QueueStep::Empty => (state == EMPTY).then_some(state),
            QueueStep::Unknown => Some(below),
        });
    }

    fn register(&self, _: u32) -> Option<RegisterStep> {
        None
    }

    fn size(&self) -> usize {
        self.nodes.len() * 24
    }
}
