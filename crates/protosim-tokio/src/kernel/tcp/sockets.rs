//! The program's side of TCP: sockets.

use std::collections::VecDeque;

use super::{BUFFER_MAX, Connection, ConnectionId, EPHEMERAL, Key, Owner, Phase};
use super::{copy_range, halves, remove};
use crate::kernel::descriptors::{FileId, Kind};
use crate::kernel::names::{Address, Family, Scope};
use crate::kernel::{Errno, Kernel};

impl Kernel {
    pub(crate) fn tcp_socket(&mut self, family: Family, is_nonblocking: bool) -> i32 {
        self.open(Kind::Socket { family, scope: Scope::Any, port: 0 }, is_nonblocking).0
    }

    /// A port that no socket of this machine uses.
    pub(in crate::kernel) fn free_port(&mut self) -> u16 {
        loop {
            let last = self.connections.last_port;
            self.connections.last_port =
                if last < EPHEMERAL { EPHEMERAL } else { last.wrapping_add(1) };
            let port = self.connections.last_port;
            if port >= EPHEMERAL && !self.is_port_used(port) {
                return port;
            }
        }
    }

    fn is_port_used(&self, wanted: u16) -> bool {
        self.descriptors.files().any(|(_, file)| {
            matches!(file.kind, Kind::Listener { port, .. } | Kind::Socket { port, .. } if port == wanted)
        })
    }

    /// The bytes of a stream that have arrived, and that the program has not read.
    pub(crate) fn count_unread(&mut self, fd: i32) -> Result<usize, Errno> {
        let connection = self.connection(fd)?;
        Ok(self.connections.get(connection).inbox.len())
    }

    pub(in crate::kernel) fn bind_tcp(
        &mut self,
        id: FileId,
        to: (Scope, u16),
    ) -> Result<(), Errno> {
        if to.1 != 0 && self.is_port_used(to.1) {
            return Err(Errno(libc::EADDRINUSE));
        }
        let to_port = if to.1 == 0 { self.free_port() } else { to.1 };
        match &mut self.file_mut(id).kind {
            Kind::Socket { scope, port, .. } if *port == 0 => {
                (*scope, *port) = (to.0, to_port);
                Ok(())
            }
            _ => Err(Errno(libc::EINVAL)),
        }
    }

    pub(crate) fn listen(&mut self, fd: i32, backlog: i32) -> Result<(), Errno> {
        let free_port = self.free_port();
        let file = self.file(fd)?;
        let Kind::Socket { family, scope, port } = file.kind else {
            return Err(Errno(libc::EINVAL));
        };
        let port = if port == 0 { free_port } else { port };
        let most = usize::try_from(backlog).unwrap_or(0).max(1);
        file.kind = Kind::Listener { family, scope, port, waiting: VecDeque::new(), most };
        Ok(())
    }

    /// Returns the descriptor of the next connection and its other end.
    pub(crate) fn accept(
        &mut self,
        fd: i32,
        is_nonblocking: bool,
    ) -> Result<(i32, Address), Errno> {
        let Kind::Listener { family, waiting, .. } = &mut self.file(fd)?.kind else {
            return Err(Errno(libc::EINVAL));
        };
        let (family, next) = (*family, waiting.pop_front());
        let connection = next.ok_or(Errno(libc::EAGAIN))?;
        let (fd, id) = self.open(Kind::Stream { family, connection }, is_nonblocking);
        let accepted = self.connections.get(connection);
        accepted.owner = Owner::File(id);
        Ok((fd, accepted.key.peer))
    }

    pub(in crate::kernel) fn connect_tcp(
        &mut self,
        id: FileId,
        peer: Address,
    ) -> Result<(), Errno> {
        let (family, port) = match &self.file_mut(id).kind {
            Kind::Socket { family, port, .. } => (*family, *port),
            Kind::Stream { connection, .. } => {
                let connection = *connection;
                return Err(Errno(match self.connections.get(connection).phase {
                    Phase::Connecting => libc::EALREADY,
                    Phase::Open | Phase::Broken(_) => libc::EISCONN,
                }));
            }
            _ => return Err(Errno(libc::EINVAL)),
        };
        let port = if port == 0 { self.free_port() } else { port };
        let [number, _] = halves(self.schedule.chance.next());
        let key = Key { peer, port, number };
        let connection = Connection::new(key, Phase::Connecting, Owner::File(id));
        let connection = self.connections.add(connection);
        self.file_mut(id).kind = Kind::Stream { family, connection };
        Err(Errno(libc::EINPROGRESS))
    }

    /// The connection of a socket.
    pub(in crate::kernel) fn connection(&mut self, fd: i32) -> Result<ConnectionId, Errno> {
        match self.file(fd)?.kind {
            Kind::Stream { connection, .. } => Ok(connection),
            Kind::Socket { .. } | Kind::Listener { .. } => Err(Errno(libc::ENOTCONN)),
            Kind::Epoll(_) | Kind::Event(_) | Kind::Datagrams(_) | Kind::File(_) => {
                Err(Errno(libc::ENOTSOCK))
            }
        }
    }

    pub(in crate::kernel) fn connection_key(&mut self, id: ConnectionId) -> (Key, bool) {
        let connection = self.connections.get(id);
        (connection.key, connection.phase == Phase::Open)
    }

    /// Reads `most` bytes, which have arrived, or reports why there are none.
    pub(in crate::kernel) fn receive_tcp(
        &mut self,
        id: ConnectionId,
        buffers: &mut [&mut [u8]],
        most: usize,
        is_peeking: bool,
    ) -> Result<usize, Errno> {
        let connection = self.connections.get(id);
        match &mut connection.phase {
            Phase::Connecting => return Err(Errno(libc::EAGAIN)),
            Phase::Broken(error) => {
                let error = std::mem::take(error);
                return if error == 0 { Ok(0) } else { Err(Errno(error)) };
            }
            Phase::Open => {}
        }
        if connection.inbox.is_empty() {
            return if connection.is_at_end() { Ok(0) } else { Err(Errno(libc::EAGAIN)) };
        }
        let mut count = 0;
        for buffer in buffers {
            let size = buffer.len().min(most - count);
            copy_range(&connection.inbox, count, &mut buffer[..size]);
            count += size;
        }
        if !is_peeking {
            remove(&mut connection.inbox, count);
            let is_window_open = connection.room() - connection.advertised >= BUFFER_MAX as u64 / 2;
            if is_window_open && connection.length.is_none() {
                connection.owes_ack = true;
                self.connections.touch(id);
            }
        }
        Ok(count)
    }

    /// Writes `most` bytes at most.
    pub(in crate::kernel) fn send_tcp(
        &mut self,
        id: ConnectionId,
        buffers: &[&[u8]],
        most: usize,
    ) -> Result<usize, Errno> {
        let connection = self.connections.get(id);
        match &mut connection.phase {
            Phase::Connecting => return Err(Errno(libc::EAGAIN)),
            Phase::Broken(error) => {
                let error = std::mem::take(error);
                return Err(Errno(if error == 0 { libc::EPIPE } else { error }));
            }
            Phase::Open if connection.is_ended => return Err(Errno(libc::EPIPE)),
            Phase::Open => {}
        }
        let mut count = 0;
        for buffer in buffers {
            let room = BUFFER_MAX.saturating_sub(connection.outbox.len());
            let size = buffer.len().min(room).min(most - count);
            connection.outbox.extend(&buffer[..size]);
            count += size;
        }
        if count == 0 && buffers.iter().any(|buffer| !buffer.is_empty()) {
            return Err(Errno(libc::EAGAIN));
        }
        self.connections.touch(id);
        Ok(count)
    }

    pub(crate) fn shutdown(&mut self, fd: i32, how: i32) -> Result<(), Errno> {
        let id = self.connection(fd)?;
        let connection = self.connections.get(id);
        if connection.phase != Phase::Open {
            return Err(Errno(libc::ENOTCONN));
        }
        if how != libc::SHUT_RD && !self.is_ending {
            connection.is_ended = true;
            self.connections.touch(id);
        }
        Ok(())
    }

    /// Takes the error of a socket, which is 0 without one.
    pub(crate) fn take_error(&mut self, fd: i32) -> i32 {
        let Ok(id) = self.connection(fd) else { return 0 };
        match &mut self.connections.get(id).phase {
            Phase::Broken(error) => std::mem::take(error),
            Phase::Connecting | Phase::Open => 0,
        }
    }

    /// Ends a connection whose socket is closed. Unread bytes make it a reset.
    pub(in crate::kernel) fn close_connection(&mut self, id: ConnectionId) {
        let connection = self.connections.get(id);
        connection.owner = Owner::Nobody;
        if connection.phase != Phase::Open || !connection.inbox.is_empty() {
            return self.abort(id);
        }
        connection.is_ended = true;
        self.connections.touch(id);
    }

    /// Closes the connections of an ended process.
    pub(in crate::kernel) fn close_connections(&mut self) {
        for id in (0..self.connections.list.len()).map(ConnectionId) {
            match self.connections.list[id.0].as_ref().map(|connection| connection.owner) {
                Some(Owner::File(_)) => self.close_connection(id),
                Some(Owner::Listener) => self.abort(id),
                Some(Owner::Nobody) | None => {}
            }
        }
    }

    pub(in crate::kernel) fn abort(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.remove(id)
            && !matches!(connection.phase, Phase::Broken(_))
        {
            self.send_reset(connection.key, connection.accepted);
        }
    }

    pub(super) fn notify_connection(&mut self, id: ConnectionId) {
        if let Owner::File(file) = self.connections.get(id).owner {
            self.notify(file);
        }
    }
}
