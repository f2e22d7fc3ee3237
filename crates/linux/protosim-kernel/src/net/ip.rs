//! The IP layer below TCP and UDP: routing, ephemeral ports, and packet delivery.
//!
//! A packet for another machine becomes an [`Event::Packet`], which the simulator may delay or
//! lose. A packet for the machine itself is delivered within the same syscall, unless a fault in
//! [`transit`] interferes.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;

use super::address::{self, Scope};
use super::forward::{Ends, Flows};
use super::options::{IP_FREEBIND, IPV6_V6ONLY};
use super::packet::{Body, Packet};
use super::socket::Common;
use super::transit::{self, Flow};
use super::{tcp, udp};
use crate::abi::*;
use crate::clock::SECOND;
use crate::config::Config;
use crate::event::Event;
use crate::kernel::Kernel;
use crate::wait_queues::Channel;

pub(super) const NETMASK: Ipv4Addr = Ipv4Addr::new(255, 255, 255, 0);

/// The default of `ip_local_port_range`.
const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;

/// A packet that the machine has sent to itself.
#[derive(Clone, Debug)]
struct Looped {
    from: SocketAddr,
    to: SocketAddr,
    body: Body,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Layer {
    /// The packets that the machine has sent to itself. The queue is empty between syscalls.
    looped: VecDeque<Looped>,
    /// Whether [`deliver_looped`] is running.
    is_delivering: bool,
    /// The address translations of forwarded ports.
    flows: Flows,
    /// The number of ports that were drawn for each destination. `None` counts those without one,
    /// as for `bind`.
    ports_drawn: BTreeMap<Option<SocketAddr>, u64>,
    /// The second of the first draw. It gives each boot other ports.
    epoch: Option<u64>,
}

pub(super) fn is_own(config: &Config, ip: IpAddr) -> bool {
    ip.is_loopback() || config.interfaces.iter().any(|own| ip == *own)
}

pub(super) fn is_broadcast(config: &Config, ip: IpAddr) -> bool {
    ip == Ipv4Addr::BROADCAST || config.interfaces.iter().any(|own| ip == *own | !NETMASK)
}

/// Whether the address stands for any number of machines.
pub(super) fn is_group(config: &Config, ip: IpAddr) -> bool {
    ip.is_multicast() || is_broadcast(config, ip)
}

/// Decodes the argument of `bind`.
pub(super) fn bindable(config: &Config, common: &Common, name: &[u8]) -> Result<SocketAddr, Errno> {
    let address = address::decode(common.family, name)?;
    let ip = address.ip();
    if ip.is_ipv4() && common.options.is_on(IPV6_V6ONLY) {
        return Err(Errno::EINVAL);
    }

    let is_available = ip.is_unspecified() || is_own(config, ip) || is_group(config, ip);
    if is_available || common.options.is_on(IP_FREEBIND) {
        Ok(address)
    } else {
        Err(Errno::EADDRNOTAVAIL)
    }
}

/// The source and the destination of packets that a socket at `local` sends to `to`. The only
/// IPv6 address is `::1`.
pub(super) fn route(
    config: &Config,
    common: &Common,
    local: IpAddr,
    mut to: SocketAddr,
) -> Result<(IpAddr, SocketAddr), Errno> {
    let loopback =
        if to.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
    let is_bound = is_own(config, local);

    // On Linux, a wildcard destination means this machine.
    if to.ip().is_unspecified() {
        to.set_ip(if is_bound { local } else { loopback });
    }

    let source = match to.ip() {
        ip if ip.is_loopback() => loopback,
        IpAddr::V4(ip) => source_for(config, ip).ok_or(Errno::ENETUNREACH)?.into(),
        IpAddr::V6(_) => return Err(Errno::ENETUNREACH),
    };

    // A socket that is bound to one address sends from it.
    if is_bound && local.is_ipv4() == source.is_ipv4() {
        let leaves_loopback = local.is_loopback() && !is_own(config, to.ip());
        return if leaves_loopback { Err(Errno::EINVAL) } else { Ok((local, to)) };
    }
    let is_reachable = is_group(config, local) || Scope::new(common, local).contains(source);
    if is_reachable { Ok((source, to)) } else { Err(Errno::ENETUNREACH) }
}

/// The position of the interface whose network has this address.
pub(super) fn interface_for(config: &Config, ip: Ipv4Addr) -> Option<usize> {
    config.interfaces.iter().position(|own| *own & NETMASK == ip & NETMASK)
}

/// The address of the interface through which packets for `to` leave. There is no internet.
fn source_for(config: &Config, to: Ipv4Addr) -> Option<Ipv4Addr> {
    if let Some(position) = interface_for(config, to) {
        return Some(config.interfaces[position]);
    }
    let is_routed = config.routed.iter().any(|network| *network & NETMASK == to & NETMASK)
        || is_group(config, to.into())
        || config.hosts.iter().any(|(_, host)| *host == to);
    is_routed.then_some(config.interfaces[0])
}

/// All ephemeral ports, in the order in which to try them. It depends only on the earlier draws for
/// the same destination. Like Linux, it prefers even ports for `connect` and odd ones for `bind`.
pub(super) fn ephemeral_ports(
    kernel: &mut Kernel,
    to: Option<SocketAddr>,
) -> impl Iterator<Item = u16> + use<> {
    let pairs = EPHEMERAL_PORTS.len() as u64 / 2;
    let layer = &mut kernel.net.ip;
    let epoch = *layer.epoch.get_or_insert(kernel.clocks.realtime / SECOND);
    let drawn = layer.ports_drawn.entry(to).or_default();
    if to.is_some() || !kernel.config.reuses_ports {
        *drawn += 1;
    }
    let first = kernel.seed.below(pairs, "port", &[epoch, to.map_or(0, address::subject)]) + *drawn;
    let config = std::sync::Arc::clone(&kernel.config);

    // The first half of the steps visits the ports of the preferred parity, and the second half the
    // others.
    (0..2 * pairs)
        .map(move |step| {
            let parity = u64::from(to.is_none()) ^ (step / pairs);
            EPHEMERAL_PORTS.start + ((first + step) % pairs * 2 + parity) as u16
        })
        .filter(move |port| config.forwards.iter().all(|rule| rule.from.port() != *port))
}

/// Picks the socket with the highest rank. Ties, as with `SO_REUSEPORT`, are broken by a hash of
/// the sender's address.
pub(super) fn pick<R: Ord, T: Copy>(
    kernel: &Kernel,
    ranked: &[(R, T)],
    from: SocketAddr,
) -> Option<T> {
    let highest = ranked.iter().map(|(rank, _)| rank).max()?;
    let mut best = ranked.iter().filter(|(rank, _)| rank == highest);
    let index =
        kernel.seed.below(best.clone().count() as u64, "listener", &[address::subject(from)]);
    best.nth(index as usize).map(|(_, socket)| *socket)
}

/// Sends a packet. One for the machine itself waits for [`deliver_looped`].
pub(super) fn send(kernel: &mut Kernel, from: SocketAddr, to: SocketAddr, body: Body) {
    if let Some(body) = transit::admit(kernel, Flow { from, to }, body) {
        transmit(kernel, from, to, body);
    }
}

/// Sends a packet that no fault holds back any longer.
pub(super) fn transmit(kernel: &mut Kernel, from: SocketAddr, to: SocketAddr, body: Body) {
    let is_udp = !matches!(body, Body::Segment(_));
    let ends = Ends { local: from, remote: to };
    let Ends { local: from, remote: to } =
        kernel.net.ip.flows.outward(&kernel.config, ends, is_udp);
    match (from, to) {
        (SocketAddr::V4(from), SocketAddr::V4(to))
            if !is_own(&kernel.config, (*to.ip()).into()) =>
        {
            let ports = (from.port(), to.port());
            let packet = Packet { from: *from.ip(), to: *to.ip(), ports, body };
            // An acknowledgement that has not left yet rides on the next segment.
            kernel
                .events
                .retain(|event| !matches!(event, Event::Packet(old) if packet.supersedes(old)));
            kernel.events.push(Event::Packet(packet));
        }
        _ => loop_back(kernel, from, to, body),
    }
}

pub(super) fn loop_back(kernel: &mut Kernel, from: SocketAddr, to: SocketAddr, body: Body) {
    kernel.net.ip.looped.push_back(Looped { from, to, body });
}

/// Delivers the packets that the machine has sent to itself, and all that they provoke.
pub(super) fn deliver_looped(kernel: &mut Kernel) {
    // A delivery may send replies, and so get here again. The outer loop takes those, which bounds
    // the recursion.
    if kernel.net.ip.is_delivering {
        return;
    }

    kernel.net.ip.is_delivering = true;
    while let Some(Looped { from, to, body }) = kernel.net.ip.looped.pop_front() {
        kernel.wait_queues.notify(Channel::Anything);
        deliver(kernel, from, to, body);
    }
    kernel.net.ip.is_delivering = false;
}

/// Delivers a packet from another machine.
pub(crate) fn receive(kernel: &mut Kernel, packet: Packet) {
    let (from_port, to_port) = packet.ports();
    let ends = Ends { local: (packet.to, to_port).into(), remote: (packet.from, from_port).into() };
    let Ends { local, remote } = kernel.net.ip.flows.inward(ends);
    transit::note_arrival(kernel, Flow { from: remote, to: local }, &packet.body);
    deliver(kernel, remote, local, packet.body);
}

fn deliver(kernel: &mut Kernel, from: SocketAddr, to: SocketAddr, body: Body) {
    match body {
        Body::Segment(segment) => tcp::arrive(kernel, from, to, segment),
        Body::Datagram(bytes, marks) => udp::arrive(kernel, from, to, &bytes, marks),
        Body::PortUnreachable => udp::refuse(kernel, from, to),
        Body::HostUnreachable { tag } => tcp::report_unreachable(kernel, from, to, tag),
    }
}
