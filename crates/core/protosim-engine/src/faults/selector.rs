//! Selectors: the words with which a step names its target nodes, such as `n0`, `all` or `primary`.
//!
//! A selector is resolved only when its step is due, so a role such as `primary` means the node
//! that has it at that moment. Each system defines its roles with a [`Resolver`].

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::engine::random::Dice;
use crate::engine::{NodeIndex, NodeSet, Observation, Observer, Process, Time, World};

/// A word that stands for a set of nodes.
///
/// Built-in words are `all`, `n3` for a node by its index, `subject` and `peer`. `subject` is the
/// node at which the trigger of the step occurred, and `peer` the one at the other end of the link.
/// A [`Resolver`] defines all others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Selector(String);

impl Selector {
    /// The selector `word`.
    #[must_use]
    pub fn new(word: impl Into<String>) -> Self {
        Self(word.into())
    }

    /// The selector of one node.
    #[must_use]
    pub fn node(node: NodeIndex) -> Self {
        Self(node.to_string())
    }

    /// The node at which the trigger of the step occurred.
    #[must_use]
    pub fn subject() -> Self {
        Self::new("subject")
    }

    /// Every node.
    #[must_use]
    pub fn all() -> Self {
        Self::new("all")
    }

    /// The selector as a scenario spells it, such as `r0` or `primary`.
    #[must_use]
    pub fn word(&self) -> &str {
        &self.0
    }

    /// The nodes of a selector that never changes its meaning, in a world of `node_count` nodes.
    #[must_use]
    pub fn fixed(&self, node_count: u8) -> Option<NodeSet> {
        if self.word() == "all" {
            return Some(NodeSet::first(node_count));
        }
        let number: u8 = self.word().strip_prefix('n')?.parse().ok()?;
        (number < node_count).then(|| NodeSet::only(NodeIndex::new(number)))
    }

    /// Whether the word is built in.
    #[must_use]
    pub fn is_built_in(&self, node_count: u8) -> bool {
        self.word() == "subject" || self.word() == "peer" || self.fixed(node_count).is_some()
    }

    /// The nodes that the word stands for now.
    pub fn resolve<P: Process, O: Observer<P>, R: Resolver<P, O>>(
        &self,
        world: &World<P, O>,
        context: &TriggerContext,
        resolver: &mut R,
    ) -> NodeSet {
        let observation = context.observation;
        match self.word() {
            "subject" => {
                observation.map_or(NodeSet::EMPTY, |observation| NodeSet::only(observation.node))
            }
            "peer" => observation
                .and_then(|observation| observation.peer)
                .map_or(NodeSet::EMPTY, NodeSet::only),
            word => self
                .fixed(world.setup().nodes)
                .or_else(|| resolver.resolve(world, word, context))
                .unwrap_or(NodeSet::EMPTY),
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The circumstances in which a step is due.
#[derive(Clone, Copy, Debug)]
pub struct TriggerContext {
    /// The observation that the step waited for.
    pub observation: Option<Observation>,
    /// Randomness of this step, for selectors such as "any backup".
    pub dice: Dice,
}

impl TriggerContext {
    /// The context of a fault that starts at `time` without a trigger.
    #[must_use]
    pub const fn at(time: Time) -> Self {
        Self { observation: None, dice: Dice::of(time.as_ns(), 0) }
    }
}

/// Defines the selectors of a protocol, such as `primary`.
pub trait Resolver<P: Process, O: Observer<P>> {
    /// Whether the word is defined.
    fn knows(&self, word: &str) -> bool;

    /// The nodes that `word` stands for now, possibly none. `None` if the word isn't defined.
    fn resolve(
        &mut self,
        world: &World<P, O>,
        word: &str,
        context: &TriggerContext,
    ) -> Option<NodeSet>;
}

/// Defines no words.
impl<P: Process, O: Observer<P>> Resolver<P, O> for () {
    fn knows(&self, _: &str) -> bool {
        false
    }

    fn resolve(&mut self, _: &World<P, O>, _: &str, _: &TriggerContext) -> Option<NodeSet> {
        None
    }
}

/// A random node of `set`, for selectors such as "any backup". Choices with the same `dice` are
/// independent if their `lane` differs.
#[must_use]
pub fn any_of(set: NodeSet, dice: Dice, lane: u64) -> NodeSet {
    let Some(last) = set.count().checked_sub(1) else { return NodeSet::EMPTY };
    let index = dice.up_to(lane, last.into());
    let index = usize::try_from(index).expect("a set of nodes is small");
    set.iter().nth(index).map_or(NodeSet::EMPTY, NodeSet::only)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_selectors_need_no_resolver() {
        let fixed = |word: &str| Selector::new(word).fixed(5);
        assert_eq!(fixed("all"), Some(NodeSet::first(5)));
        assert_eq!(fixed("n4"), Some(NodeSet::only(NodeIndex::new(4))));
        for word in ["n5", "n", "n-1", "primary", "subject", "n300", ""] {
            assert_eq!(fixed(word), None, "{word}");
        }
    }

    #[test]
    fn any_of_a_set_reaches_each_node() {
        let set: NodeSet = [1, 4, 9].map(NodeIndex::new).into_iter().collect();
        let mut seen = NodeSet::EMPTY;
        for name in 0..100 {
            let one = any_of(set, Dice::of(name, 0), 0);
            assert_eq!(one.count(), 1);
            seen = seen.union(one);
        }
        assert_eq!(seen, set);
        assert!(any_of(NodeSet::EMPTY, Dice::of(0, 0), 0).is_empty());
    }
}
