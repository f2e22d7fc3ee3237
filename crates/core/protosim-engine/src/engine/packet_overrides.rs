//! Faults of single packets, which replace random ones.
//!
//! A run records its random losses, copies and delays. With these as decided faults and all rates
//! at zero, the run repeats event by event.
//!
//! The shrinker can then remove them one by one, which it could not do with a rate. The network
//! looks up each packet that it routes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::network::PacketName;
use super::random::Stream;
use super::time::Span;

/// A fault of one packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum PacketFault {
    /// The packet is lost.
    Lost,
    /// The packet is late.
    Late {
        /// The additional delay.
        by: Span,
    },
    /// The packet is duplicated.
    Twice {
        /// The additional delay of the duplicate.
        #[serde(default, skip_serializing_if = "Span::is_zero")]
        late: Span,
    },
}

/// The decided faults in order of packets. A packet may be both late and duplicated.
#[derive(Clone, Debug, Default)]
pub(super) struct PacketOverrides {
    faults: BTreeSet<(PacketName, PacketFault)>,
}

/// The sum of the decided faults of one packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PacketOverride {
    pub(super) is_lost: bool,
    pub(super) late: Span,
    /// The additional delay of the duplicate. `None` if there is no duplicate.
    pub(super) copy_late: Option<Span>,
}

impl PacketOverrides {
    /// Drops each fault with a probability of one half.
    pub(super) fn halve(&mut self, stream: &mut Stream) {
        self.faults.retain(|_| stream.below(2) == 0);
    }

    pub(super) fn add(&mut self, name: PacketName, fault: PacketFault) {
        self.faults.insert((name, fault));
    }

    /// The decided faults of the packet called `name`.
    pub(super) fn of(&self, name: &PacketName) -> PacketOverride {
        let mut decision = PacketOverride::default();
        // `Lost` sorts first, so the range begins with this packet's first fault.
        let later = self.faults.range((*name, PacketFault::Lost)..);
        for (_, fault) in later.take_while(|(other, _)| other == name) {
            match *fault {
                PacketFault::Lost => decision.is_lost = true,
                PacketFault::Late { by } => decision.late = decision.late.plus(by),
                PacketFault::Twice { late } => {
                    decision.copy_late = Some(decision.copy_late.unwrap_or_default().plus(late));
                }
            }
        }
        decision
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::node::NodeIndex;

    #[test]
    fn overrides_of_one_packet_add_up() {
        let name = |nth| PacketName {
            from: NodeIndex::new(0),
            to: NodeIndex::new(1),
            kind: 2,
            identity: 9,
            nth,
        };
        let mut decided = PacketOverrides::default();
        assert_eq!(decided.of(&name(0)), PacketOverride::default());
        decided.add(name(3), PacketFault::Lost);
        decided.add(name(1), PacketFault::Twice { late: Span::from_ms(2) });
        decided.add(name(1), PacketFault::Late { by: Span::from_ms(1) });
        decided.add(name(1), PacketFault::Late { by: Span::from_ms(1) });
        let both = PacketOverride {
            is_lost: false,
            late: Span::from_ms(1),
            copy_late: Some(Span::from_ms(2)),
        };
        assert_eq!(decided.of(&name(1)), both);
        assert_eq!(decided.of(&name(2)), PacketOverride::default());
        assert!(decided.of(&name(3)).is_lost);
    }
}
