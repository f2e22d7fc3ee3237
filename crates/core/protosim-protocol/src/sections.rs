//! The `cluster` section of a protocol's scenario file.
//!
//! It has only the numbers of nodes, because all other settings are in the code of the test. A seed
//! draws them, and the shrinker lowers them through the setters. `ROLES` are the further words with
//! which a step may name its target.

use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use serde::{Deserialize, Serialize};

/// The section `cluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Cluster {
    /// The number of servers: 1 to 7.
    pub replicas: u8,
    /// The number of clients: 1 to 100, or 0 if the test has none.
    pub clients: u8,
}

impl Default for Cluster {
    fn default() -> Self {
        Self { replicas: 3, clients: 3 }
    }
}

impl sut::Cluster for Cluster {
    const ROLES: &'static [&'static str] = &["leader", "follower"];

    fn servers(&self) -> u8 {
        self.replicas
    }

    fn clients(&self) -> u8 {
        self.clients
    }

    fn set_servers(&mut self, count: u8) {
        self.replicas = count;
    }

    fn set_clients(&mut self, count: u8) {
        self.clients = count;
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        validation.counts(path, self.replicas, self.clients);
    }
}
