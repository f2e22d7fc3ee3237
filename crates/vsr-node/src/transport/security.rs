//! Decides who may connect to a node, and which addresses may be used without TLS.

use std::io;
use std::net::IpAddr;

use tokio::io::{AsyncRead, AsyncWrite};

use super::Tls;

/// The protection of the connections to the nodes of a cluster.
#[derive(Clone, Debug, Default)]
pub enum Security {
    /// No encryption and no authentication, for a cluster on one machine. Nodes and clients refuse
    /// to start unless all addresses are [on loopback](is_loopback).
    #[default]
    Loopback,
    /// Mutual TLS 1.3. Every node and every client needs a certificate.
    Tls(Tls),
    /// No encryption and no authentication, at any address. Any program that can reach the port of
    /// a node can read and change all data.
    Insecure,
}

/// The role that a caller is allowed to take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    /// The caller may act as a replica or as a client.
    Node,
    /// The caller may only send requests.
    Client,
}

/// A connection, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl Security {
    /// Fails if a cluster at these addresses would be open to other machines by accident.
    pub(super) fn check(&self, addresses: &[String]) -> io::Result<()> {
        let exposed = addresses.iter().find(|address| !is_loopback(address));
        let (Self::Loopback, Some(address)) = (self, exposed) else { return Ok(()) };
        let text = format!(
            "{address} is not a loopback address, so the cluster needs TLS. Pass `Security::Tls` \
             to `Node::open_with` and `TypedClient::connect_with`. To run without encryption and \
             authentication, pass `Security::Insecure`"
        );
        Err(io::Error::new(io::ErrorKind::InvalidInput, text))
    }

    pub(super) const fn tls(&self) -> Option<&Tls> {
        match self {
            Self::Tls(tls) => Some(tls),
            Self::Loopback | Self::Insecure => None,
        }
    }
}

/// Whether a `host:port` has a loopback IP address or the name `localhost`.
///
/// Other names do not count, wherever they lead at the moment: a node resolves the names of its
/// peers again for each connection.
#[must_use]
pub fn is_loopback(address: &str) -> bool {
    let host = host(address);
    let is_loopback_ip = host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback());
    is_loopback_ip || host.eq_ignore_ascii_case("localhost")
}

/// The host in a `host:port`.
pub(super) fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_addresses_are_allowed_by_default() {
        let check = |security: Security, host: &str| {
            security.check(&["127.0.0.1:7100".to_owned(), format!("{host}:7101")]).is_ok()
        };
        for host in ["127.0.0.1", "127.79.0.3", "[::1]", "[::ffff:127.0.0.1]", "LocalHost"] {
            assert!(check(Security::Loopback, host), "{host}");
        }
        for host in ["0.0.0.0", "[::]", "192.0.2.1", "db", "localhost.example", "127.0.0.1.x", ""] {
            assert!(!check(Security::Loopback, host), "{host}");
            assert!(check(Security::Insecure, host), "{host}");
        }
    }
}
