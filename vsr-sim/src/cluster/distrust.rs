//! Replicas whose disks may go back to old copies.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::quorum::ReplicaSet;

/// The replicas that do not trust their disks when they restart, and use the recovery protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Distrust {
    /// All replicas.
    All,
    /// The replica with this number.
    Replica(u8),
}

impl Distrust {
    /// The replicas in a cluster of `count`.
    #[must_use]
    pub fn replicas(self, count: u8) -> ReplicaSet {
        let is_meant = |number| self == Self::All || self == Self::Replica(number);
        ReplicaSet::of(|replica| replica.get() < count && is_meant(replica.get()))
    }
}
