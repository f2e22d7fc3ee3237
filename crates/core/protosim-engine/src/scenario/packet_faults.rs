//! Faults of single packets in a scenario. They replace or complement the random rates.
//!
//! The shrinker turns random packet loss into such a list, and then shortens it. The network
//! identifies a packet by numbers ([`PacketName`]), and a scenario by the names of its nodes and
//! kind.

use serde::{Deserialize, Serialize};

use crate::engine::{Kinds, PacketFault, PacketName};
use crate::faults::Selector;
use crate::faults::plan::number_of;
use crate::names::NodeNames;

/// The fault of one packet. It overrides the rates, and has no effect if the packet is never sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NamedPacketFault {
    /// The sender: `r0`, `c1`.
    pub from: Selector,
    /// The receiver.
    pub to: Selector,
    /// The kind of message.
    pub kind: String,
    /// The identity of the message, such as the number of its operation.
    pub identity: u64,
    /// The number of earlier packets with the same link, kind and identity.
    #[serde(default)]
    pub nth: u32,
    /// What happens to the packet.
    pub fault: PacketFault,
}

impl NamedPacketFault {
    /// The fault of the packet `name`.
    #[must_use]
    pub fn of(names: NodeNames, kinds: Kinds, name: &PacketName, fault: PacketFault) -> Self {
        Self {
            from: names.name(name.from),
            to: names.name(name.to),
            kind: kinds.messages[usize::from(name.kind)].to_owned(),
            identity: name.identity,
            nth: name.nth,
            fault,
        }
    }

    /// The packet. `None` if the cluster lacks one of the nodes.
    #[must_use]
    pub fn packet(&self, names: NodeNames, kinds: Kinds) -> Option<PacketName> {
        Some(PacketName {
            from: names.node(&self.from)?,
            to: names.node(&self.to)?,
            kind: number_of(kinds.messages, &self.kind)?,
            identity: self.identity,
            nth: self.nth,
        })
    }
}
