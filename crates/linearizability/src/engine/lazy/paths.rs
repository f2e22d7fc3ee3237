//! The paths to all configurations, as a tree.

use super::NONE;

/// A tree of placed operations.
#[derive(Debug, Default)]
pub(super) struct Paths {
    /// The parent, and the placed operation.
    nodes: Vec<(u32, u32)>,
    /// The number of nodes after the last collection.
    live: usize,
}

impl Paths {
    pub(super) fn append(&mut self, mut node: u32, operations: &[u32]) -> u32 {
        for &operation in operations {
            let parent = node;
            node = u32::try_from(self.nodes.len()).expect("memory for 2^32 nodes");
            self.nodes.push((parent, operation));
        }
        node
    }

    pub(super) fn trace(&self, mut node: u32) -> Vec<u32> {
        let mut path = Vec::new();
        while node != NONE {
            let (parent, operation) = self.nodes[node as usize];
            path.push(operation);
            node = parent;
        }
        path.reverse();
        path
    }

    /// Removes nodes that lead to no configuration, once they may be half of all nodes.
    pub(super) fn collect(&mut self, tails: &mut [(u32, u32)]) {
        if self.nodes.len() < 2 * self.live + (1 << 12) {
            return;
        }
        let mut moved = vec![NONE; self.nodes.len()];
        for &(tail, _) in &*tails {
            let mut node = tail;
            while node != NONE && moved[node as usize] == NONE {
                moved[node as usize] = 0;
                node = self.nodes[node as usize].0;
            }
        }
        // Parents come before their children.
        let mut kept = 0;
        for node in 0..self.nodes.len() {
            if moved[node] == NONE {
                continue;
            }
            let (parent, operation) = self.nodes[node];
            let parent = if parent == NONE { NONE } else { moved[parent as usize] };
            self.nodes[kept as usize] = (parent, operation);
            moved[node] = kept;
            kept += 1;
        }
        self.nodes.truncate(kept as usize);
        self.live = kept as usize;
        for (tail, _) in tails {
            if *tail != NONE {
                *tail = moved[*tail as usize];
            }
        }
    }

    pub(super) fn size(&self) -> usize {
        self.nodes.capacity() * 8
    }
}
