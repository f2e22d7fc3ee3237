//! UDP sockets, with broadcast and multicast. See `udp(7)` and `ip(7)`.
//!
//! The socket syscalls call [`send`] and [`receive`], and the IP layer calls [`arrive`]. Sending
//! never blocks, and a datagram that does not fit into the receive buffer is dropped. A *name* is a
//! `sockaddr`.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;

use super::address::{self, Scope};
use super::options::{
    IP_MULTICAST_ALL, IP_MULTICAST_LOOP, IP_RECVERR, SO_BROADCAST, SO_RCVBUF, SO_REUSEADDR,
    SO_REUSEPORT,
};
use super::packet::{Body, Marks};
use super::socket::{Common, Family, Incoming, Outgoing, true_size};
use super::table::Key;
use super::{ancillary, ip};
use crate::abi::*;
use crate::kernel::Kernel;
use crate::poll::{IN, OUT, Readiness, when};

/// The largest UDP payload of an IPv4 packet.
const DATAGRAM_MAX: usize = 65_507;

/// Every machine is a member of this group.
const ALL_HOSTS: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);

/// A change of a socket's multicast groups.
#[derive(Clone, Copy, Debug)]
pub(super) struct Membership {
    group: IpAddr,
    joins: bool,
}

#[derive(Clone, Debug)]
struct Datagram {
    from: SocketAddr,
    to: IpAddr,
    bytes: Vec<u8>,
    /// The TTL and the TOS of the datagram's IP header.
    marks: Marks,
}

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) common: Common,
    pub(super) local: SocketAddr,
    /// What the program has asked to bind. Dissolving a connection returns to it.
    bound: SocketAddr,
    pub(super) peer: Option<SocketAddr>,
    /// The multicast groups that the socket has joined.
    groups: BTreeSet<IpAddr>,
    queue: VecDeque<Datagram>,
    /// The bytes that the queue counts against `SO_RCVBUF`, overhead included.
    charged: usize,
}

impl Socket {
    pub(super) const fn queued_bytes(&self) -> usize {
        self.charged
    }

    pub(super) fn new(common: Common) -> Self {
        let local = address::unbound(common.family);
        Self {
            common,
            local,
            bound: local,
            peer: None,
            groups: BTreeSet::new(),
            queue: VecDeque::new(),
            charged: 0,
        }
    }

    /// The bytes of the next datagram, as `FIONREAD` reports them. Zero if there is none.
    pub(super) fn next_size(&self) -> usize {
        self.queue.front().map_or(0, |datagram| datagram.bytes.len())
    }

    pub(super) fn readiness(&self) -> Readiness {
        self.common.readiness(when(!self.queue.is_empty(), IN) | OUT)
    }

    /// Joins or leaves a multicast group.
    pub(super) fn set_membership(&mut self, change: Membership) -> Result<(), Errno> {
        if !change.group.is_multicast() {
            return Err(Errno::EINVAL);
        }
        if change.joins {
            if !self.groups.insert(change.group) {
                return Err(Errno::EADDRINUSE);
            }
        } else if !self.groups.remove(&change.group) {
            return Err(Errno::EADDRNOTAVAIL);
        }
        Ok(())
    }

    /// The local addresses on which it receives.
    fn scope(&self) -> Scope {
        Scope::new(&self.common, self.local.ip())
    }

    /// Whether a datagram matches the socket's address, and its peer if it is connected.
    fn takes(&self, from: SocketAddr, to: SocketAddr) -> bool {
        self.local.port() == to.port()
            && self.scope().contains(to.ip())
            && self.peer.is_none_or(|peer| peer == from)
    }

    /// Decodes a destination. An IPv6 socket also accepts a `sockaddr_in`.
    fn destination(&self, name: &[u8]) -> Result<SocketAddr, Errno> {
        let is_inet = name.starts_with(&(Family::Inet as u16).to_le_bytes());
        address::decode(if is_inet { Family::Inet } else { self.common.family }, name)
    }

    /// The source and the destination of a datagram for `to`.
    fn route(&self, kernel: &Kernel, to: SocketAddr) -> Result<(IpAddr, SocketAddr), Errno> {
        if ip::is_broadcast(&kernel.config, to.ip()) && !self.common.options.is_on(SO_BROADCAST) {
            return Err(Errno::EACCES);
        }
        ip::route(&kernel.config, &self.common, self.bound.ip(), to)
    }
}

pub(super) fn bind(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    let socket = &kernel.net.udp[key];
    let address = ip::bindable(&kernel.config, &socket.common, name)?;
    if socket.local.port() != 0 {
        return Err(Errno::EINVAL);
    }

    let scope = Scope::new(&socket.common, address.ip());
    let excludes = |other: &Socket| {
        let both =
            |option| socket.common.options.is_on(option) && other.common.options.is_on(option);
        other.local.port() == address.port()
            && other.scope().overlaps(scope)
            && !(both(SO_REUSEADDR) || both(SO_REUSEPORT))
    };
    if address.port() != 0 && kernel.net.udp.iter().any(|(_, other)| excludes(other)) {
        return Err(Errno::EADDRINUSE);
    }

    let socket = &mut kernel.net.udp[key];
    socket.local = address;
    socket.bound = address;
    ensure_port(kernel, key)?;
    Ok(())
}

/// The port of a socket. It gets one if it has none.
fn ensure_port(kernel: &mut Kernel, key: Key) -> Result<u16, Errno> {
    if kernel.net.udp[key].local.port() == 0 {
        let port = ip::ephemeral_ports(kernel, None)
            .find(|port| kernel.net.udp.iter().all(|(_, other)| other.local.port() != *port));
        kernel.net.udp[key].local.set_port(port.ok_or(Errno::EAGAIN)?);
    }
    Ok(kernel.net.udp[key].local.port())
}

/// Sets the default destination, or removes it for `AF_UNSPEC`. No packet is sent.
pub(super) fn connect(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    let socket = &kernel.net.udp[key];
    let (local, peer) = if address::is_unspecified(name) {
        (socket.bound, None)
    } else {
        let to = socket.destination(name)?;
        let (source, peer) = match socket.route(kernel, to) {
            // Programs learn their own address by connecting to a public one. Only sending fails.
            Err(Errno::ENETUNREACH) if to.is_ipv4() && socket.bound.ip().is_unspecified() => {
                (kernel.config.interfaces[0].into(), to)
            }
            route => route?,
        };
        ((source, ensure_port(kernel, key)?).into(), Some(peer))
    };

    let socket = &mut kernel.net.udp[key];
    socket.local = local;
    socket.peer = peer;
    Ok(())
}

pub(super) fn send(kernel: &mut Kernel, key: Key, message: Outgoing<'_>) -> Result<usize, Errno> {
    let port = ensure_port(kernel, key)?;
    let socket = &kernel.net.udp[key];
    let to = match message.to {
        [] => socket.peer.ok_or(Errno::EDESTADDRREQ)?,
        name => {
            let to = socket.destination(name)?;
            if to.port() == 0 {
                return Err(Errno::EINVAL);
            }
            to
        }
    };

    let (source, to) = socket.route(kernel, to)?;
    if message.bytes.len() > DATAGRAM_MAX {
        return Err(Errno::EMSGSIZE);
    }

    let common = &mut kernel.net.udp[key].common;
    common.take_error()?;
    if common.shutdown.write {
        return Err(Errno::EPIPE);
    }

    let marks = ancillary::marks(&common.options, to.ip(), message.control)?;
    let from = (source, port).into();
    let body = Body::Datagram(message.bytes.to_vec(), marks);

    // The network carries a group's datagram only to the other machines.
    let loops = to.ip().is_multicast() && common.options.is_on(IP_MULTICAST_LOOP);
    if loops || ip::is_broadcast(&kernel.config, to.ip()) {
        ip::loop_back(kernel, from, to, body.clone());
    }

    ip::send(kernel, from, to, body);
    ip::deliver_looped(kernel);
    Ok(message.bytes.len())
}

pub(super) fn receive(kernel: &mut Kernel, key: Key, peeks: bool) -> Result<Incoming, Errno> {
    let socket = &kernel.net.udp[key];
    if socket.queue.is_empty() && socket.common.error.is_none() {
        return Err(Errno::EAGAIN);
    }

    let socket = &mut kernel.net.udp[key];
    socket.common.take_error()?;
    let next = if peeks { socket.queue.front().cloned() } else { socket.queue.pop_front() };
    let Datagram { from, to, bytes, marks } = next.ok_or(Errno::EAGAIN)?;
    if !peeks {
        socket.charged -= true_size(bytes.len());
    }

    let control = ancillary::describe(
        &socket.common.options,
        super::interfaces::receiving(&kernel.config, to),
        to,
        marks,
    );
    let from = address::encode(socket.common.family, from);
    Ok(Incoming { bytes, from, files: Vec::new(), control })
}

/// Queues a datagram: at all matching sockets for a group address, and otherwise at the best match.
pub(super) fn arrive(
    kernel: &mut Kernel,
    from: SocketAddr,
    to: SocketAddr,
    bytes: &[u8],
    marks: Marks,
) {
    let sockets = &kernel.net.udp;
    let receivers = if ip::is_group(&kernel.config, to.ip()) {
        let is_for_all = !to.ip().is_multicast() || to.ip() == ALL_HOSTS;
        let has_joined = |socket: &Socket| is_for_all || socket.groups.contains(&to.ip());

        // `ip(7)`: by default, a socket also hears the groups that other sockets have joined.
        let is_member = sockets.iter().any(|(_, socket)| has_joined(socket));
        sockets.select(|socket| {
            let hears_all = is_member && socket.common.options.is_on(IP_MULTICAST_ALL);
            socket.takes(from, to) && (hears_all || has_joined(socket))
        })
    } else {
        // A connected socket wins, and then a specific address. Among equals, `SO_REUSEPORT`
        // spreads the senders, whereas with `SO_REUSEADDR` the newest socket gets everything.
        let ranked =
            sockets.iter().filter(|(_, socket)| socket.takes(from, to)).map(|(key, socket)| {
                let recency = if socket.common.options.is_on(SO_REUSEPORT) { 0 } else { key };
                ((socket.peer.is_some(), socket.scope().rank(), recency), key)
            });
        let Some(key) = ip::pick(kernel, &ranked.collect::<Vec<_>>(), from) else {
            return ip::send(kernel, to, from, Body::PortUnreachable);
        };
        vec![key]
    };

    for key in receivers {
        let socket = &mut kernel.net.udp[key];
        let charged = socket.charged + true_size(bytes.len());
        if socket.queue.is_empty() || charged <= socket.common.options.get(SO_RCVBUF) as usize {
            socket.queue.push_back(Datagram { from, to: to.ip(), bytes: bytes.to_vec(), marks });
            socket.charged = charged;
            socket.common.read_edges += 1;
        }
    }
}

/// Handles an ICMP "port unreachable": tells the socket at `local` that nothing listens at `peer`.
pub(super) fn refuse(kernel: &mut Kernel, peer: SocketAddr, local: SocketAddr) {
    let cares = |socket: &Socket| socket.peer.is_some() || socket.common.options.is_on(IP_RECVERR);
    for key in kernel.net.udp.select(|socket| socket.takes(peer, local) && cares(socket)) {
        let common = &mut kernel.net.udp[key].common;
        common.error = Some(Errno::ECONNREFUSED);
        common.wake();
    }
}

/// Decodes a socket option that joins or leaves a multicast group. Returns `None` for any other
/// option.
pub(super) fn membership(level: u32, name: u32, value: &[u8]) -> Result<Option<Membership>, Errno> {
    const IP_MREQ_SIZE: usize = 8;
    const IPV6_MREQ_SIZE: usize = 20;

    // A `group_req` has a padded interface index, and then a `sockaddr_storage`.
    const GROUP_REQ_ADDRESS: Range<usize> = 8..136;

    let field = |range: Range<usize>| value.get(range).ok_or(Errno::EINVAL);
    let group = match (level, name) {
        (SOL_IP, IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP) => {
            field(0..IP_MREQ_SIZE)?.array_at::<4>(0).into()
        }
        (SOL_IPV6, IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP) => {
            field(0..IPV6_MREQ_SIZE)?.array_at::<16>(0).into()
        }
        (SOL_IP | SOL_IPV6, MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP) => {
            let family = if level == SOL_IP { Family::Inet } else { Family::Inet6 };
            address::decode(family, field(GROUP_REQ_ADDRESS)?)?.ip()
        }
        _ => return Ok(None),
    };
    let joins = matches!(name, IP_ADD_MEMBERSHIP | IPV6_ADD_MEMBERSHIP | MCAST_JOIN_GROUP);
    Ok(Some(Membership { group, joins }))
}
