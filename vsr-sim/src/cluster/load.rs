//! The load after the faults have stopped, and the one failure that may last.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use protosim_engine::faults::{Fault, Selector};

/// Requests after the faults have stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Load {
    /// Clients continue until each has this many replies.
    pub requests: u32,
    /// The failure that lasts until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<LastingFailure>,
}

/// A partial failure that can last for days in real clusters. The cluster must serve its clients in
/// spite of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum LastingFailure {
    /// Packets pass in neither direction.
    Link {
        /// One end.
        one: Role,
        /// The other end.
        other: Role,
    },
    /// Packets do not pass in this direction.
    Cut {
        /// The sender.
        from: Role,
        /// The receiver.
        to: Role,
    },
    /// A disk is slow.
    SlowDisk {
        /// The owner of the disk.
        node: Role,
        /// The disk's latency in percent of the usual one.
        percent: u32,
    },
    /// A disk completes no write.
    HungDisk {
        /// The owner of the disk.
        node: Role,
    },
}

/// A node by its role when the failure begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The primary of the newest view.
    Primary,
    /// A random other replica.
    Backup,
    /// A random client.
    Client,
}

impl Load {
    /// Simpler loads for the shrinker: none, one without a failure, and one request for each
    /// client.
    pub(super) fn lighter(&self) -> Vec<Option<Self>> {
        let mut lighter = vec![None];
        if self.failure.is_some() {
            lighter.push(Some(Self { failure: None, ..*self }));
        }
        if self.requests > 1 {
            lighter.push(Some(Self { requests: 1, ..*self }));
        }
        lighter
    }
}

impl LastingFailure {
    /// The fault that causes it.
    #[must_use]
    pub fn fault(self) -> Fault {
        match self {
            Self::Link { one, other } => {
                Fault::Partition { sides: vec![vec![one.selector()], vec![other.selector()]] }
            }
            Self::Cut { from, to } => Fault::Cut { from: from.selector(), to: to.selector() },
            Self::SlowDisk { node, percent } => {
                Fault::SlowDisk { node: node.selector(), percent, zone: None }
            }
            Self::HungDisk { node } => Fault::HangDisk { node: node.selector(), zone: None },
        }
    }

    /// Whether only replicas are affected. Then the healthy part of the cluster needs one replica
    /// more.
    #[must_use]
    pub fn costs_a_replica(self) -> bool {
        match self {
            Self::Link { one, other } | Self::Cut { from: one, to: other } => {
                one != Role::Client && other != Role::Client
            }
            Self::SlowDisk { .. } | Self::HungDisk { .. } => true,
        }
    }
}

impl Role {
    fn selector(self) -> Selector {
        Selector::new(match self {
            Self::Primary => "primary",
            Self::Backup => "backup",
            Self::Client => "client",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinker_removes_one_part_at_a_time() {
        let failure = Some(LastingFailure::HungDisk { node: Role::Primary });
        let load = Load { requests: 3, failure };
        let lighter =
            [None, Some(Load { failure: None, ..load }), Some(Load { requests: 1, ..load })];
        assert_eq!(load.lighter(), lighter);
        assert_eq!(Load { requests: 1, failure: None }.lighter(), [None]);
    }

    #[test]
    fn failures_are_written_by_role() {
        let text = r#"{"requests":2,"failure":{"cut":{"from":"primary","to":"client"}}}"#;
        let load: Load = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&load).unwrap(), text);
        let expected = r#"{"cut":{"from":"primary","to":"client"}}"#;
        assert_eq!(serde_json::to_string(&load.failure.unwrap().fault()).unwrap(), expected);
    }
}
