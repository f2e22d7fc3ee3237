//! UDP: datagrams as the network delivers them, lost, twice or out of order.

use std::collections::VecDeque;
use std::sync::Arc;

use super::descriptors::{FileId, Kind};
use super::epoll::{IN, OUT};
use super::names::{Address, Family, Scope};
use super::segment::{Segment, SegmentKind};
use super::{Errno, Kernel, Outgoing};

/// The most bytes of a datagram.
const SIZE_MAX: usize = 65_507;

/// The most bytes that wait in a socket. Later datagrams are lost.
const WAITING_MAX: usize = 212_992;

/// A UDP socket.
#[derive(Debug)]
pub(crate) struct Mailbox {
    pub(super) family: Family,
    pub(super) scope: Scope,
    /// The port, or 0 before the first use.
    pub(super) port: u16,
    /// The only peer of a connected socket.
    pub(super) peer: Option<Address>,
    waiting: VecDeque<(Address, Arc<[u8]>)>,
    size: usize,
}

impl Mailbox {
    pub(super) fn readiness(&self) -> u32 {
        OUT | if self.waiting.is_empty() { 0 } else { IN }
    }
}

impl Kernel {
    pub(crate) fn udp_socket(&mut self, family: Family, is_nonblocking: bool) -> i32 {
        let (scope, waiting) = (Scope::Any, VecDeque::new());
        let mailbox = Mailbox { family, scope, port: 0, peer: None, waiting, size: 0 };
        self.open(Kind::Datagrams(mailbox), is_nonblocking).0
    }

    /// The socket with this port.
    fn mailbox(&self, wanted: u16) -> Option<FileId> {
        self.descriptors.files().find_map(|(id, file)| match &file.kind {
            Kind::Datagrams(mailbox) if mailbox.port == wanted => Some(id),
            _ => None,
        })
    }

    pub(super) fn bind_udp(&mut self, id: FileId, to: (Scope, u16)) -> Result<(), Errno> {
        let mut port = to.1;
        while port == 0 || to.1 == 0 && self.mailbox(port).is_some() {
            port = self.free_port();
        }
        if self.mailbox(port).is_some() {
            return Err(Errno(libc::EADDRINUSE));
        }
        if let Kind::Datagrams(mailbox) = &mut self.file_mut(id).kind {
            (mailbox.scope, mailbox.port) = (to.0, port);
        }
        Ok(())
    }

    pub(crate) fn send_datagram(
        &mut self,
        fd: i32,
        buffers: &[&[u8]],
        to: Option<Address>,
    ) -> Result<usize, Errno> {
        let id = self.descriptors.id(fd)?;
        let Kind::Datagrams(mailbox) = &self.file_mut(id).kind else {
            return Err(Errno(libc::ENOTSOCK));
        };
        let to = to.or(mailbox.peer).ok_or(Errno(libc::EDESTADDRREQ))?;
        let mut port = mailbox.port;
        if port == 0 {
            self.bind_udp(id, (Scope::Any, 0))?;
            if let Kind::Datagrams(mailbox) = &self.file_mut(id).kind {
                port = mailbox.port;
            }
        }
        let data: Arc<[u8]> = buffers.concat().into();
        let size = data.len();
        if size > SIZE_MAX {
            return Err(Errno(libc::EMSGSIZE));
        }
        let segment = Segment {
            identity: self.identity(port.min(to.port)),
            kind: SegmentKind::Datagram,
            from_port: port,
            to_port: to.port,
            connection: 0,
            accepted: 0,
            position: 0,
            acknowledged: 0,
            limit: 0,
            data,
        };
        self.outgoing.push(Outgoing { at: self.clock.now, to: to.machine, segment });
        Ok(size)
    }

    /// Copies the next datagram, or its start. Returns the number of copied bytes, the sender, and
    /// the whole size.
    pub(crate) fn receive_datagram(
        &mut self,
        fd: i32,
        buffers: &mut [&mut [u8]],
        is_peeking: bool,
    ) -> Result<(usize, Address, usize), Errno> {
        let Kind::Datagrams(mailbox) = &mut self.file(fd)?.kind else {
            return Err(Errno(libc::ENOTSOCK));
        };
        let (from, data) = mailbox.waiting.front().cloned().ok_or(Errno(libc::EAGAIN))?;
        if !is_peeking {
            mailbox.waiting.pop_front();
            mailbox.size -= data.len();
        }
        let mut rest = &*data;
        for buffer in buffers {
            let (now, later) = rest.split_at(rest.len().min(buffer.len()));
            buffer[..now.len()].copy_from_slice(now);
            rest = later;
        }
        Ok((data.len() - rest.len(), from, data.len()))
    }

    pub(super) fn take_datagram(&mut self, from: u8, segment: Segment) {
        let from = Address { machine: from, port: segment.from_port };
        let is_own = from.machine == self.me;
        let Some(id) = self.mailbox(segment.to_port) else { return };
        let Kind::Datagrams(mailbox) = &mut self.file_mut(id).kind else { return };
        let is_for_it = (mailbox.scope != Scope::Loopback || is_own)
            && mailbox.peer.is_none_or(|peer| peer == from);
        if !is_for_it || mailbox.size + segment.data.len() > WAITING_MAX {
            return;
        }
        mailbox.size += segment.data.len();
        mailbox.waiting.push_back((from, segment.data));
        self.notify(id);
    }
}
