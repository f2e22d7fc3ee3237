//! What TCP and UDP sockets have in common: addresses.

use std::net::{IpAddr, SocketAddr};

use super::descriptors::Kind;
use super::entropy::stable_hash;
use super::names::{Address, Family, Scope};
use super::{Errno, Kernel};

impl Kernel {
    pub(crate) fn bind(&mut self, fd: i32, to: SocketAddr) -> Result<(), Errno> {
        let located = self.locate(to.ip()).filter(|(machine, _)| *machine == self.me);
        let (_, scope) = located.ok_or(Errno(libc::EADDRNOTAVAIL))?;
        let id = self.descriptors.id(fd)?;
        match self.file_mut(id).kind {
            Kind::Datagrams(_) => self.bind_udp(id, (scope, to.port())),
            _ => self.bind_tcp(id, (scope, to.port())),
        }
    }

    pub(crate) fn connect(&mut self, fd: i32, to: SocketAddr) -> Result<(), Errno> {
        self.note("connect", || stable_hash(&to));
        let peer = self.address(to)?;
        let id = self.descriptors.id(fd)?;
        let Kind::Datagrams(mailbox) = &mut self.file_mut(id).kind else {
            return self.connect_tcp(id, peer);
        };
        mailbox.peer = Some(peer);
        if mailbox.port == 0 {
            self.bind_udp(id, (Scope::Any, 0))?;
        }
        Ok(())
    }

    /// The machine and port of an address.
    pub(crate) fn address(&self, to: SocketAddr) -> Result<Address, Errno> {
        let (machine, _) = self.locate(to.ip()).ok_or(Errno(libc::ENETUNREACH))?;
        Ok(Address { machine, port: to.port() })
    }

    /// The address of another machine's socket, as this machine sees it.
    pub(crate) fn socket_address(&mut self, fd: i32, of: Address) -> Result<SocketAddr, Errno> {
        let family = self.family(fd)?;
        let ip = if of.machine == self.me {
            self.scoped(Scope::Loopback, family)
        } else {
            self.ip_of(of.machine, family)
        };
        Ok(SocketAddr::new(ip, of.port))
    }

    /// The own address of a socket.
    pub(crate) fn own_address(&mut self, fd: i32) -> Result<SocketAddr, Errno> {
        let (family, scope, port) = match &self.file(fd)?.kind {
            Kind::Socket { family, scope, port } | Kind::Listener { family, scope, port, .. } => {
                (*family, *scope, *port)
            }
            Kind::Datagrams(mailbox) => (mailbox.family, mailbox.scope, mailbox.port),
            Kind::Stream { family, connection } => {
                let (family, connection) = (*family, *connection);
                let (key, _) = self.connection_key(connection);
                let is_own = key.peer.machine == self.me;
                let scope = if is_own { Scope::Loopback } else { Scope::Network };
                (family, scope, key.port)
            }
            Kind::Epoll(_) | Kind::Event(_) | Kind::File(_) => return Err(Errno(libc::ENOTSOCK)),
        };
        Ok(SocketAddr::new(self.scoped(scope, family), port))
    }

    /// The address of the other end of a socket.
    pub(crate) fn peer_address(&mut self, fd: i32) -> Result<SocketAddr, Errno> {
        let peer = match &self.file(fd)?.kind {
            Kind::Stream { connection, .. } => {
                let connection = *connection;
                let (key, is_open) = self.connection_key(connection);
                is_open.then_some(key.peer)
            }
            Kind::Datagrams(mailbox) => mailbox.peer,
            _ => None,
        };
        self.socket_address(fd, peer.ok_or(Errno(libc::ENOTCONN))?)
    }

    fn scoped(&self, scope: Scope, family: Family) -> IpAddr {
        match (scope, family) {
            (Scope::Any, Family::V4) => IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED),
            (Scope::Any, Family::V6) => IpAddr::V6(std::net::Ipv6Addr::UNSPECIFIED),
            (Scope::Loopback, Family::V4) => IpAddr::V4(std::net::Ipv4Addr::LOCALHOST),
            (Scope::Loopback, Family::V6) => IpAddr::V6(std::net::Ipv6Addr::LOCALHOST),
            (Scope::Network, _) => self.ip_of(self.me, family),
        }
    }

    fn family(&mut self, fd: i32) -> Result<Family, Errno> {
        match &self.file(fd)?.kind {
            Kind::Socket { family, .. } | Kind::Listener { family, .. } => Ok(*family),
            Kind::Stream { family, .. } => Ok(*family),
            Kind::Datagrams(mailbox) => Ok(mailbox.family),
            Kind::Epoll(_) | Kind::Event(_) | Kind::File(_) => Err(Errno(libc::ENOTSOCK)),
        }
    }

    pub(crate) fn is_datagram(&mut self, fd: i32) -> bool {
        self.file(fd).is_ok_and(|file| matches!(file.kind, Kind::Datagrams(_)))
    }

    pub(crate) fn is_listener(&mut self, fd: i32) -> bool {
        self.file(fd).is_ok_and(|file| matches!(file.kind, Kind::Listener { .. }))
    }

    pub(crate) fn receive(
        &mut self,
        fd: i32,
        buffers: &mut [&mut [u8]],
        is_peeking: bool,
    ) -> Result<usize, Errno> {
        match self.file(fd)?.kind {
            Kind::File(_) => self.read_file(fd, None, buffers),
            Kind::Datagrams(_) => Ok(self.receive_datagram(fd, buffers, is_peeking)?.0),
            _ => {
                let connection = self.connection(fd)?;
                let wanted = buffers.iter().map(|buffer| buffer.len()).sum::<usize>();
                let possible = wanted.min(self.count_unread(fd)?);
                let most = if is_peeking { possible } else { self.part_of(fd, possible)? };
                self.receive_tcp(connection, buffers, most, is_peeking)
            }
        }
    }

    pub(crate) fn send(&mut self, fd: i32, buffers: &[&[u8]]) -> Result<usize, Errno> {
        if self.is_dead {
            return Ok(buffers.iter().map(|buffer| buffer.len()).sum());
        }
        self.note("write", || stable_hash(&buffers));
        match self.file(fd)?.kind {
            Kind::File(_) => self.write_file(fd, None, buffers),
            Kind::Datagrams(_) => self.send_datagram(fd, buffers, None),
            _ => {
                let connection = self.connection(fd)?;
                let most = self.part_of(fd, buffers.iter().map(|buffer| buffer.len()).sum())?;
                self.send_tcp(connection, buffers, most)
            }
        }
    }

    /// How many of `count` bytes a stream moves now. A new event announces the rest.
    fn part_of(&mut self, fd: i32, count: usize) -> Result<usize, Errno> {
        let part = self.schedule.part_of(count);
        if part == count {
            return Ok(count);
        }
        let (true, file) = self.mode(fd)? else { return Ok(count) };
        self.notify(file);
        Ok(part)
    }
}
