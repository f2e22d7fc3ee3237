//! UDP, with broadcast and multicast.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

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

const DATAGRAM_MAX: usize = 65_507;

/// Every machine is a member of this group.
const ALL_HOSTS: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);

#[derive(Clone, Debug)]
struct Datagram {
    from: SocketAddr,
    to: IpAddr,
    bytes: Vec<u8>,
    marks: Marks,
}

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) common: Common,
    pub(super) local: SocketAddr,
    /// What the program has asked to bind. Dissolving a connection returns to it.
    bound: SocketAddr,
    pub(super) peer: Option<SocketAddr>,
    groups: BTreeSet<IpAddr>,
    queue: VecDeque<Datagram>,
    charged: usize,
}

impl Socket {
    pub(super) fn new(common: Common) -> Self {
        let local = address::unbound(common.family);
        let (groups, queue) = Default::default();
        Self { common, local, bound: local, peer: None, groups, queue, charged: 0 }
    }

    pub(super) fn next_size(&self) -> usize {
        self.queue.front().map_or(0, |datagram| datagram.bytes.len())
    }

    pub(super) fn readiness(&self) -> Readiness {
        self.common.readiness(when(!self.queue.is_empty(), IN) | OUT)
    }

    /// Joins or leaves a multicast group.
    pub(super) fn set_membership(&mut self, group: IpAddr, joins: bool) -> Result<(), Errno> {
        match joins {
            _ if !group.is_multicast() => Err(Errno::EINVAL),
            true => self.groups.insert(group).then_some(()).ok_or(Errno::EADDRINUSE),
            false => self.groups.remove(&group).then_some(()).ok_or(Errno::EADDRNOTAVAIL),
        }
    }

    fn scope(&self) -> Scope {
        Scope::new(&self.common, self.local.ip())
    }

    fn takes(&self, from: SocketAddr, to: SocketAddr) -> bool {
        self.local.port() == to.port()
            && self.scope().contains(to.ip())
            && self.peer.is_none_or(|peer| peer == from)
    }

    /// A socket of IPv6 also accepts a `sockaddr_in`.
    fn destination(&self, name: &[u8]) -> Result<SocketAddr, Errno> {
        let is_inet = name.starts_with(&(Family::Inet as u16).to_le_bytes());
        address::decode(if is_inet { Family::Inet } else { self.common.family }, name)
    }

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
        let both = |option| [socket, other].iter().all(|each| each.common.options.is_on(option));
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
    port(kernel, key).map(drop)
}

/// The port of a socket. It gets one if it has none.
fn port(kernel: &mut Kernel, key: Key) -> Result<u16, Errno> {
    if kernel.net.udp[key].local.port() == 0 {
        let port = ip::ephemeral_ports(kernel, None)
            .find(|port| kernel.net.udp.iter().all(|(_, other)| other.local.port() != *port));
        kernel.net.udp[key].local.set_port(port.ok_or(Errno::EAGAIN)?);
    }
    Ok(kernel.net.udp[key].local.port())
}

pub(super) fn connect(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    let socket = &kernel.net.udp[key];
    let (local, peer) = if address::is_unspecified(name) {
        (socket.bound, None)
    } else {
        let (source, peer) = socket.route(kernel, socket.destination(name)?)?;
        ((source, port(kernel, key)?).into(), Some(peer))
    };
    let socket = &mut kernel.net.udp[key];
    socket.local = local;
    socket.peer = peer;
    Ok(())
}

pub(super) fn send(kernel: &mut Kernel, key: Key, message: Outgoing<'_>) -> Result<usize, Errno> {
    let port = port(kernel, key)?;
    let socket = &kernel.net.udp[key];
    let to = match message.to {
        [] => socket.peer.ok_or(Errno::EDESTADDRREQ)?,
        name => Some(socket.destination(name)?).filter(|to| to.port() != 0).ok_or(Errno::EINVAL)?,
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
    socket.charged -= if peeks { 0 } else { true_size(bytes.len()) };
    let control = ancillary::describe(&socket.common.options, kernel.config.address, to, marks);
    let from = address::encode(socket.common.family, from);
    Ok(Incoming { bytes, from, files: Vec::new(), control })
}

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
        let is_member = sockets.iter().any(|(_, socket)| has_joined(socket));
        sockets.select(|socket| {
            let hears_all = is_member && socket.common.options.is_on(IP_MULTICAST_ALL);
            socket.takes(from, to) && (hears_all || has_joined(socket))
        })
    } else {
        // With `SO_REUSEADDR` alone, the youngest socket gets everything.
        let ranked =
            sockets.iter().filter(|(_, socket)| socket.takes(from, to)).map(|(key, socket)| {
                let youth = if socket.common.options.is_on(SO_REUSEPORT) { 0 } else { key };
                ((socket.peer.is_some(), socket.scope().rank(), youth), key)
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

/// Tells the socket at `local` that nothing listens at `peer`.
pub(super) fn refuse(kernel: &mut Kernel, peer: SocketAddr, local: SocketAddr) {
    let cares = |socket: &Socket| socket.peer.is_some() || socket.common.options.is_on(IP_RECVERR);
    for key in kernel.net.udp.select(|socket| socket.takes(peer, local) && cares(socket)) {
        let common = &mut kernel.net.udp[key].common;
        common.error = Some(Errno::ECONNREFUSED);
        common.wake();
    }
}

/// The group in the value of an option that joins or leaves one, and whether it joins.
pub(super) fn membership(
    level: u32,
    name: u32,
    value: &[u8],
) -> Option<Result<(IpAddr, bool), Errno>> {
    let group = match (level, name) {
        (SOL_IP, IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP) if value.len() >= 8 => {
            Ok(value.array_at::<4>(0).into())
        }
        (SOL_IPV6, IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP) if value.len() >= 20 => {
            Ok(value.array_at::<16>(0).into())
        }
        (SOL_IP | SOL_IPV6, MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP) if value.len() >= 136 => {
            let family = if level == SOL_IP { Family::Inet } else { Family::Inet6 };
            address::decode(family, &value[8..]).map(|group| group.ip())
        }
        (SOL_IP, IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP)
        | (SOL_IPV6, IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP)
        | (SOL_IP | SOL_IPV6, MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP) => Err(Errno::EINVAL),
        _ => return None,
    };
    Some(group.map(|group| {
        (group, matches!(name, IP_ADD_MEMBERSHIP | IPV6_ADD_MEMBERSHIP | MCAST_JOIN_GROUP))
    }))
}
