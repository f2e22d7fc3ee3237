//! Replicas that an operator removes from the cluster.

use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::number::{OpNumber, REPLICA_COUNT_MAX, ReplicaIndex};

/// Replicas that are removed one after the other. Each can join again with a new disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Removal {
    /// The first replica to remove.
    pub first: u8,
    /// The number of replicas to remove, in their order.
    #[serde(default = "one")]
    pub count: u8,
    /// The operation after which the first one is removed.
    pub after: u64,
    /// The number of operations until the next one is removed.
    #[serde(default)]
    pub every: u64,
    /// The operator gives up after the first request, and asks again only this much later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asks_again_after: Option<Span>,
}

const fn one() -> u8 {
    1
}

impl Removal {
    /// The replicas that will be removed.
    pub fn replicas(self) -> impl Iterator<Item = ReplicaIndex> {
        let end = self.first.saturating_add(self.count).min(REPLICA_COUNT_MAX);
        (self.first..end).map(ReplicaIndex::new)
    }

    /// The replicas that the operator wants to remove once `commit` is executed.
    pub fn due(self, commit: OpNumber) -> impl Iterator<Item = ReplicaIndex> {
        let is_due = move |place: u64| {
            commit.get() >= self.after.saturating_add(self.every.saturating_mul(place))
        };
        (0..).zip(self.replicas()).filter(move |(place, _)| is_due(*place)).map(|(_, it)| it)
    }
}
