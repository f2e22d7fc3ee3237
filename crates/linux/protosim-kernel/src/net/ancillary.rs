//! The control messages of UDP (RFC 3542, and `ip(7)`).
//!
//! With `sendmsg`, a program can set a datagram's [`Marks`]: its hop limit (TTL) and its traffic
//! class (TOS). With `recvmsg`, it can learn these and the destination address.

use std::net::IpAddr;

use super::address;
use super::interfaces::Interface;
use super::options::{self, Options};
use super::packet::Marks;
use super::socket::ControlMessage;
use crate::abi::*;

/// The marks of an outgoing datagram: those of its socket, unless a control message overrides them.
/// Other messages, such as the choice of an interface, are ignored.
pub(super) fn marks(
    socket: &Options,
    to: IpAddr,
    control: &[ControlMessage],
) -> Result<Marks, Errno> {
    let (own_level, settings) = match to {
        IpAddr::V4(_) if to.is_multicast() => {
            (SOL_IP, [options::IP_MULTICAST_TTL, options::IP_TOS])
        }
        IpAddr::V4(_) => (SOL_IP, [options::IP_TTL, options::IP_TOS]),
        IpAddr::V6(_) => (SOL_IPV6, [options::IPV6_UNICAST_HOPS, options::IPV6_TCLASS]),
    };

    let [mut hop_limit, mut class] = settings.map(|setting| socket.get(setting) as u8);
    for ControlMessage { level, kind, contents } in control {
        if *level != own_level {
            continue;
        }

        let field = match (*level, *kind) {
            (SOL_IP, IP_TTL) | (SOL_IPV6, IPV6_HOPLIMIT) => &mut hop_limit,
            (SOL_IP, IP_TOS) | (SOL_IPV6, IPV6_TCLASS) => &mut class,
            _ => continue,
        };
        *field = match contents.len() {
            u8::SIZE if *kind == IP_TOS => contents[0],
            // RFC 3542: -1 asks for the default.
            i32::SIZE if to.is_ipv6() && i32::from_bytes(contents) == -1 => continue,
            i32::SIZE => i32::from_bytes(contents).try_into().map_err(|_| Errno::EINVAL)?,
            _ => return Err(Errno::EINVAL),
        };
    }
    Ok(Marks { hop_limit, class })
}

/// The control messages that a socket has enabled, for a datagram that it has received.
pub(super) fn describe(
    socket: &Options,
    interface: Interface,
    to: IpAddr,
    marks: Marks,
) -> Vec<ControlMessage> {
    let mut control = Vec::new();
    let mut offer = |setting, level, kind, contents: &[&[u8]]| {
        if socket.is_on(setting) {
            control.push(ControlMessage { level, kind, contents: contents.concat() });
        }
    };
    let [index, hop_limit, class] =
        [interface.index, marks.hop_limit.into(), marks.class.into()].map(u32::to_le_bytes);

    // A dual-stack socket gets this one for IPv4 datagrams too.
    offer(
        options::IPV6_RECVPKTINFO,
        SOL_IPV6,
        IPV6_PKTINFO,
        &[&address::to_ipv6(to).octets(), &index],
    );
    if let IpAddr::V4(to) = to {
        let own = if to.is_loopback() { to } else { interface.address };
        offer(options::IP_PKTINFO, SOL_IP, IP_PKTINFO, &[&index, &own.octets(), &to.octets()]);
        offer(options::IP_RECVTTL, SOL_IP, IP_TTL, &[&hop_limit]);
        offer(options::IP_RECVTOS, SOL_IP, IP_TOS, &[&[marks.class]]);
    } else {
        offer(options::IPV6_RECVHOPLIMIT, SOL_IPV6, IPV6_HOPLIMIT, &[&hop_limit]);
        offer(options::IPV6_RECVTCLASS, SOL_IPV6, IPV6_TCLASS, &[&class]);
    }
    control
}
