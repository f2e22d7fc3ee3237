//! Node indices and sets of nodes.
//!
//! A *node* is a simulated machine, which keeps its index across crashes. Each boot starts a new
//! *process* on it. The layers above the engine number the servers first, and then the clients.

use core::fmt;

use serde::{Deserialize, Serialize};

/// The index of a node, counted from zero. The engine attaches no meaning to it.
///
/// Invariant: it is less than the number of nodes, and so less than [`NodeIndex::COUNT_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeIndex(u8);

impl NodeIndex {
    /// The maximum number of nodes in a world.
    pub const COUNT_MAX: u8 = 128;

    /// The node with this index.
    ///
    /// # Panics
    /// If `index` isn't less than [`Self::COUNT_MAX`].
    #[inline]
    #[must_use]
    pub const fn new(index: u8) -> Self {
        assert!(index < Self::COUNT_MAX);
        Self(index)
    }

    /// The index.
    #[inline]
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The index, for tables of nodes.
    #[inline]
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// The first `count` nodes, in order.
    pub fn first(count: u8) -> impl DoubleEndedIterator<Item = Self> + ExactSizeIterator + Clone {
        (0..count).map(Self::new)
    }
}

impl fmt::Display for NodeIndex {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "n{}", self.0)
    }
}

/// The number of earlier boots of a node: zero for the first process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(u32);

impl Incarnation {
    /// The first process of a run.
    pub const FIRST: Self = Self(0);

    /// The number of earlier boots.
    #[inline]
    #[must_use]
    pub const fn number(self) -> u32 {
        self.0
    }

    /// The next process.
    #[inline]
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// A bit set of up to 128 nodes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct NodeSet(u128);

impl NodeSet {
    /// The empty set.
    pub const EMPTY: Self = Self(0);

    /// The first `count` nodes.
    #[inline]
    #[must_use]
    pub const fn first(count: u8) -> Self {
        assert!(count <= NodeIndex::COUNT_MAX);
        if count == NodeIndex::COUNT_MAX { Self(u128::MAX) } else { Self((1 << count) - 1) }
    }

    /// The set of one node.
    #[inline]
    #[must_use]
    pub const fn only(node: NodeIndex) -> Self {
        Self(1 << node.0)
    }

    /// Whether `node` belongs to the set.
    #[inline]
    #[must_use]
    pub const fn contains(self, node: NodeIndex) -> bool {
        self.0 >> node.0 & 1 == 1
    }

    /// Adds `node`.
    pub const fn insert(&mut self, node: NodeIndex) {
        self.0 |= 1 << node.0;
    }

    /// Removes `node`.
    pub const fn remove(&mut self, node: NodeIndex) {
        self.0 &= !(1 << node.0);
    }

    /// The nodes in either set.
    #[inline]
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The nodes in both sets.
    #[inline]
    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The nodes of this set that aren't in `other`.
    #[inline]
    #[must_use]
    pub const fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Whether the set is empty.
    #[inline]
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The number of nodes.
    #[inline]
    #[must_use]
    pub const fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// The nodes in ascending order.
    pub fn iter(self) -> impl Iterator<Item = NodeIndex> + Clone {
        // This runs after each step of a machine, and most sets are empty or have low indices.
        let end = u8::try_from(u128::BITS - self.0.leading_zeros()).expect("at most 128 bits");
        NodeIndex::first(end).filter(move |node| self.contains(*node))
    }
}

impl FromIterator<NodeIndex> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeIndex>>(nodes: I) -> Self {
        let mut set = Self::EMPTY;
        for node in nodes {
            set.insert(node);
        }
        set
    }
}

impl fmt::Display for NodeSet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("{")?;
        for (index, node) in self.iter().enumerate() {
            let separator = if index == 0 { "" } else { " " };
            write!(formatter, "{separator}{node}")?;
        }
        formatter.write_str("}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_hold_all_node_indices() {
        let last = NodeIndex::new(127);
        let mut set = NodeSet::first(3);
        set.insert(last);
        assert_eq!(set.to_string(), "{n0 n1 n2 n127}");
        set.remove(NodeIndex::new(1));
        assert_eq!(set.count(), 3);
        assert!(set.contains(last) && !set.contains(NodeIndex::new(1)));
        assert_eq!(NodeSet::first(128).count(), 128);
        assert_eq!(NodeSet::first(128).difference(set).count(), 125);
    }
}
