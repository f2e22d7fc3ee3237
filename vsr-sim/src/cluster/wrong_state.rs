//! Faulty memory: one value differs in the service of one replica.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A value that changes in the memory of a replica, outside the log. No client reads it, so only
/// the comparison of checkpoints can find it. That replica must halt, and no other one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WrongState {
    /// The index of the replica whose state goes wrong.
    pub replica: u8,
    /// The value changes after the replica's first process has applied this many operations.
    #[schemars(range(min = 1))]
    pub after: u32,
}
