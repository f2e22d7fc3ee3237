//! Forwarded ports. Programs see a local address, and the network sees that of another machine.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::ip::is_own;
use crate::config::Config;

/// The local and the remote end of a flow.
type Ends = (SocketAddr, SocketAddr);

/// The ends that programs see, by those that the network sees.
#[derive(Clone, Debug, Default)]
pub(super) struct Flows(BTreeMap<Ends, Ends>);

impl Flows {
    /// The ends of an outgoing packet in the network.
    pub(super) fn outward(&mut self, config: &Config, ends: Ends, is_udp: bool) -> Ends {
        let (local, remote) = ends;
        let rule = config.forwards.iter().find(|rule| {
            let ip = *rule.from.ip();
            let has_address =
                remote.ip() == ip || ip.is_unspecified() && is_own(config, remote.ip());
            has_address && rule.from.port() == remote.port() && rule.is_udp == is_udp
        });
        let Some(rule) = rule else {
            self.0.remove(&ends);
            return ends;
        };
        let outer = ((config.address, local.port()).into(), rule.to.into());
        self.0.insert(outer, ends);
        outer
    }

    /// The ends of an incoming packet as programs see them.
    pub(super) fn inward(&self, ends: Ends) -> Ends {
        self.0.get(&ends).copied().unwrap_or(ends)
    }
}
