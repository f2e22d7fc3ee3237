//! The message of a finding, as JSON records and web pages contain it.

use protosim_engine::run::{Description, Finding};
use protosim_engine::system::System;
use serde::Serialize;

/// What a finding says, both as text and as data.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
pub struct MessageRecord {
    /// The headline and the parts, as a terminal shows them.
    #[serde(rename = "message")]
    pub text: String,
    /// The headline and the parts.
    #[serde(flatten)]
    pub description: Description,
}

impl MessageRecord {
    /// The message of a finding in a cluster with this number of servers.
    #[must_use]
    pub fn of(system: &System, finding: &Finding, servers: u8) -> Self {
        let description = system.readable(&finding.message, servers);
        Self { text: description.to_string(), description }
    }
}
