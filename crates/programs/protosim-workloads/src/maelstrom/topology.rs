//! The neighbors that the workload `broadcast` suggests.
//!
//! `--topology` selects the shape. After `init`, each Maelstrom node gets the result in a
//! `topology` message. It is only advice: the network still connects all nodes.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Topology {
    Grid,
    Line,
    #[value(alias = "tree")]
    Tree2,
    Tree3,
    Tree4,
    Total,
}

impl Topology {
    /// The neighbors of one of `count` nodes, in Maelstrom's order.
    pub(super) fn neighbors(self, node: usize, count: usize) -> Vec<usize> {
        let tree = |width: usize| {
            let parent = node.checked_sub(1).map(|index| index / width);
            parent.into_iter().chain(node * width + 1..=node * width + width).collect()
        };
        let mut neighbors: Vec<usize> = match self {
            Self::Grid => {
                let side = (count - 1).isqrt() + 1;
                let right = (node % side + 1 < side).then_some(node + 1);
                let left = (!node.is_multiple_of(side)).then(|| node - 1);
                let all = [Some(node + side), node.checked_sub(side), right, left];
                all.into_iter().flatten().collect()
            }
            Self::Line => tree(1),
            Self::Tree2 => tree(2),
            Self::Tree3 => tree(3),
            Self::Tree4 => tree(4),
            Self::Total => (0..count).collect(),
        };
        neighbors.retain(|other| *other != node && *other < count);
        neighbors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_nodes_have_the_neighbors_of_each_shape() {
        let all = |topology: Topology| {
            format!("{:?}", [0, 1, 2, 3, 4].map(|node| topology.neighbors(node, 5)))
        };
        assert_eq!(all(Topology::Grid), "[[3, 1], [4, 2, 0], [1], [0, 4], [1, 3]]");
        assert_eq!(all(Topology::Line), "[[1], [0, 2], [1, 3], [2, 4], [3]]");
        assert_eq!(all(Topology::Tree3), "[[1, 2, 3], [0, 4], [0], [0], [1]]");
    }
}
