//! Internet addresses as programs write them. Inside the kernel, no address is a mapped one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::options::IPV6_V6ONLY;
use super::socket::{Common, Family};
use crate::abi::*;

/// Whether a `sockaddr` has the family `AF_UNSPEC`, with which `connect` dissolves a connection.
pub(super) fn is_unspecified(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0, 0])
}

/// Reads a `sockaddr_in` or a `sockaddr_in6`.
pub(super) fn decode(family: Family, bytes: &[u8]) -> Result<SocketAddr, Errno> {
    if bytes.len() < if family == Family::Inet { 16 } else { 24 } {
        return Err(Errno::EINVAL);
    }
    if bytes.u16_at(0) != family as u16 {
        return Err(Errno::EAFNOSUPPORT);
    }
    let ip = if family == Family::Inet {
        IpAddr::from(bytes.array_at::<4>(4))
    } else {
        IpAddr::from(bytes.array_at::<16>(8)).to_canonical()
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes(bytes.array_at(2))))
}

pub(super) fn encode(family: Family, address: SocketAddr) -> Vec<u8> {
    let start = Record::default().u16(family as u16).bytes(&address.port().to_be_bytes());
    match (family, address.ip()) {
        (Family::Inet, IpAddr::V4(ip)) => start.bytes(&ip.octets()).padded(16).0,
        (_, ip) => start.u32(0).bytes(&to_ipv6(ip).octets()).padded(28).0,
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

/// The subject of a draw that depends on an address.
pub(super) fn subject(address: SocketAddr) -> u64 {
    (to_ipv6(address.ip()).to_bits() as u64) << 16 | u64::from(address.port())
}

/// The addresses of a machine on which a socket receives.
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

    /// Of two sockets that could take a packet, the one with the higher rank gets it.
    pub(super) fn rank(self) -> (bool, bool) {
        (!self.ip.is_unspecified(), self.ip.is_ipv4())
    }
}
