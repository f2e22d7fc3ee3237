//! Forwarded ports. Programs see a local address, and the network sees that of another machine.
//!
//! This simulates the published ports of containers, by network address translation on the client.
//! The IP layer passes every packet through [`Flows`], which remembers each translation to reverse
//! it for the replies.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::ip::is_own;
use crate::config::Config;

/// The local and the remote end of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ends {
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Flows {
    /// The ends that programs see, by those that the network sees.
    originals: BTreeMap<Ends, Ends>,
}

impl Flows {
    /// The ends of an outgoing packet in the network.
    pub(super) fn outward(&mut self, config: &Config, ends: Ends, is_udp: bool) -> Ends {
        let Ends { local, remote } = ends;
        let Some(target) = target(config, remote, is_udp) else {
            // A direct flow may reuse the ends of an old translated one.
            self.originals.remove(&ends);
            return ends;
        };
        let outer = Ends { local: (config.interfaces[0], local.port()).into(), remote: target };
        self.originals.insert(outer, ends);
        outer
    }

    /// The ends of an incoming packet as programs see them.
    pub(super) fn inward(&self, ends: Ends) -> Ends {
        self.originals.get(&ends).copied().unwrap_or(ends)
    }
}

/// The real receiver of the packets that a program sends to `address`, if that port is forwarded.
pub(super) fn target(config: &Config, address: SocketAddr, is_udp: bool) -> Option<SocketAddr> {
    let rule = config.forwards.iter().find(|rule| {
        let ip = *rule.from.ip();
        let has_address = address.ip() == ip || ip.is_unspecified() && is_own(config, address.ip());
        has_address && rule.from.port() == address.port() && rule.is_udp == is_udp
    })?;
    Some(rule.to.into())
}
