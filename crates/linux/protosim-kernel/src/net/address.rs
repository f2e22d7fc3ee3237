//! Conversions between `sockaddr` structures and Internet addresses, and wildcard matching.
//!
//! An IPv6 socket can also talk IPv4, through addresses such as `::ffff:10.0.0.1` (see `ipv6(7)`).
//! These are converted here, so the rest of the kernel sees them as plain IPv4.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::options::IPV6_V6ONLY;
use super::socket::{Common, Family};
use crate::abi::*;

const SOCKADDR_IN_SIZE: usize = 16;
const SOCKADDR_IN6_SIZE: usize = 28;
/// Linux also accepts the older `sockaddr_in6` without a scope ID.
const SOCKADDR_IN6_SIZE_MIN: usize = 24;

/// Whether a `sockaddr` has the family `AF_UNSPEC`, with which `connect` dissolves a connection.
pub(super) fn is_unspecified(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0, 0])
}

/// Reads a `sockaddr_in` or a `sockaddr_in6`.
pub(super) fn decode(family: Family, bytes: &[u8]) -> Result<SocketAddr, Errno> {
    let size_min = if family == Family::Inet { SOCKADDR_IN_SIZE } else { SOCKADDR_IN6_SIZE_MIN };
    if bytes.len() < size_min {
        return Err(Errno::EINVAL);
    }
    if bytes.u16_at(0) != family as u16 {
        return Err(Errno::EAFNOSUPPORT);
    }

    // Both start with the family and the port. IPv6 has a flow label before its address.
    let ip = if family == Family::Inet {
        IpAddr::from(bytes.array_at::<4>(4))
    } else {
        IpAddr::from(bytes.array_at::<16>(8)).to_canonical()
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes(bytes.array_at(2))))
}

/// The `sockaddr` that a socket of this family reports for an address.
pub(super) fn encode(family: Family, address: SocketAddr) -> Vec<u8> {
    let start = Record::default().u16(family as u16).bytes(&address.port().to_be_bytes());
    match (family, address.ip()) {
        (Family::Inet, IpAddr::V4(ip)) => {
            start.bytes(&ip.octets()).padded(SOCKADDR_IN_SIZE).into_bytes()
        }
        (_, ip) => start.u32(0).bytes(&to_ipv6(ip).octets()).padded(SOCKADDR_IN6_SIZE).into_bytes(),
    }
}

pub(super) const fn to_ipv6(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

/// The address of a socket that is not bound.
pub(super) fn unbound(family: Family) -> SocketAddr {
    match family {
        Family::Inet6 => (Ipv6Addr::UNSPECIFIED, 0).into(),
        Family::Inet | Family::Unix | Family::Netlink => (Ipv4Addr::UNSPECIFIED, 0).into(),
    }
}

/// An address as a number, to key a random decision by it.
pub(super) fn subject(address: SocketAddr) -> u64 {
    (to_ipv6(address.ip()).to_bits() as u64) << 16 | u64::from(address.port())
}

/// How well a socket's address matches a packet. Earlier fields weigh more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_specific: bool,
    is_ipv4: bool,
}

/// The local addresses on which a socket receives: a single one, or all that a wildcard matches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scope {
    ip: IpAddr,
    is_v6_only: bool,
}

impl Scope {
    pub(super) fn new(common: &Common, ip: IpAddr) -> Self {
        Self { ip, is_v6_only: common.options.is_on(IPV6_V6ONLY) }
    }

    pub(super) fn contains(self, ip: IpAddr) -> bool {
        match self.ip {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => ip.is_ipv4(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => ip.is_ipv6() || !self.is_v6_only,
            IpAddr::V4(_) | IpAddr::V6(_) => self.ip == ip,
        }
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.contains(other.ip) || other.contains(self.ip)
    }

    /// The scope's rank. Of two sockets that could take a packet, the one with the higher rank gets
    /// it.
    pub(super) fn rank(self) -> Rank {
        Rank { is_specific: !self.ip.is_unspecified(), is_ipv4: self.ip.is_ipv4() }
    }
}
