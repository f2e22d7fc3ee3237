//! Ports for the nodes of a cluster.
//!
//! A node must get its ports again when it restarts. So they are outside of the range for outgoing
//! connections, and other clusters on this machine leave them alone.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

use crate::cluster::NODES;

/// The ports that clusters share.
const ALL: Range<u16> = 10_000..32_000;

/// The number of ports of a cluster: each node has one for clients, one for metrics, and one for
/// other nodes.
const COUNT: usize = 3 * NODES;

/// Ports that belong to one cluster until this value is dropped.
#[derive(Debug)]
pub(crate) struct Ports {
    first: u16,
    /// Occupies the port before `first`. Unlike a lock file, this works between users.
    _lock: TcpListener,
}

impl Ports {
    pub(crate) fn reserve() -> io::Result<Self> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        for port in ALL.step_by(COUNT + 1) {
            let Ok(lock) = bind(port) else { continue };
            let ports = Self { first: port + 1, _lock: lock };
            if ports.numbers().all(|port| bind(port).is_ok()) {
                return Ok(ports);
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }

    pub(crate) fn numbers(&self) -> impl Iterator<Item = u16> {
        (self.first..).take(COUNT)
    }
}
