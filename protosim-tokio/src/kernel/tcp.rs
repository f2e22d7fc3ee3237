//! TCP: ordered streams on a network that loses and reorders packets.
//!
//! Timeouts and their limits are those of Linux. Each connection has two ends, one in the kernel of
//! each machine.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::clock::MS;
use super::descriptors::{FileId, Kind};
use super::entropy::mix2;
use super::epoll::{ERROR, HALF_CLOSED, HANG_UP, IN, OUT};
use super::names::{Address, Family, Scope};
use super::segment::{Segment, SegmentKind};
use super::{Errno, Kernel, Outgoing};

/// The most bytes in one segment.
const SEGMENT_MAX: usize = 64 * 1024;

/// The most bytes that a socket keeps, in either direction.
const BUFFER_MAX: usize = 256 * 1024;

/// How long the sender waits for the first acknowledgement, and at most for later ones.
const RETRY_MIN: u64 = 200 * MS;
const RETRY_MAX: u64 = 120_000 * MS;

/// As [`RETRY_MIN`], for the first packet of a connection.
const RETRY_SYN: u64 = 1_000 * MS;

/// After this many retries in a row, the connection breaks: `tcp_retries2`, `tcp_syn_retries`.
const RETRIES_MAX: u32 = 15;
const SYN_RETRIES_MAX: u32 = 6;

/// Ports of clients are assigned from here on.
const EPHEMERAL: u16 = 32_768;

/// Identifies one end of a connection within its machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId(usize);

/// Names a connection: the other end, the own port, and a number that distinguishes connections
/// with the same ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) peer: Address,
    pub(crate) port: u16,
    number: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Connecting,
    Open,
    /// The error is reported once, and is 0 afterwards.
    Broken(i32),
}

/// Who uses a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    /// It waits in the queue of a listener.
    Listener,
    File(FileId),
    /// The program has closed it.
    Nobody,
}

#[derive(Debug)]
struct Connection {
    key: Key,
    /// See [`Segment::accepted`].
    accepted: u32,
    phase: Phase,
    owner: Owner,
    is_dirty: bool,
    /// The bytes from position `acknowledged` on.
    outbox: VecDeque<u8>,
    acknowledged: u64,
    sent: u64,
    /// The other end has room for bytes before this position.
    limit: u64,
    /// The program sends no more. The end of the stream counts as one byte.
    is_ended: bool,
    inbox: VecDeque<u8>,
    /// The position of the next byte to receive.
    received: u64,
    /// Bytes that arrived too early, by position.
    early: BTreeMap<u64, Arc<[u8]>>,
    /// The length of the other direction, when it is known.
    length: Option<u64>,
    /// The limit that the other end knows.
    advertised: u64,
    owes_syn: bool,
    owes_syn_ack: bool,
    owes_ack: bool,
    retry_at: Option<u64>,
    retry_after: u64,
    retries: u32,
}

impl Connection {
    fn new(key: Key, phase: Phase, owner: Owner) -> Self {
        let is_client = phase == Phase::Connecting;
        Self {
            key,
            accepted: 0,
            phase,
            owner,
            is_dirty: false,
            outbox: VecDeque::new(),
            acknowledged: 0,
            sent: 0,
            limit: BUFFER_MAX as u64,
            is_ended: false,
            inbox: VecDeque::new(),
            received: 0,
            early: BTreeMap::new(),
            length: None,
            advertised: BUFFER_MAX as u64,
            owes_syn: is_client,
            owes_syn_ack: false,
            owes_ack: false,
            retry_at: None,
            retry_after: if is_client { RETRY_SYN } else { RETRY_MIN },
            retries: 0,
        }
    }

    /// Whether a segment with the same ports belongs to this connection.
    const fn may_take(&self, segment: &Segment) -> bool {
        self.accepted == segment.accepted || self.accepted == 0 || segment.accepted == 0
    }

    /// The position after the last byte to send, and after the end of the stream.
    fn ends(&self) -> (u64, u64) {
        let end = self.acknowledged + self.outbox.len() as u64;
        (end, end + u64::from(self.is_ended))
    }

    /// Whether the other end has sent everything, and it has arrived.
    fn is_at_end(&self) -> bool {
        self.length.is_some_and(|length| self.received > length)
    }

    /// Whether both directions are at their end, except for acknowledgements.
    fn has_finished(&self) -> bool {
        self.is_at_end() && self.is_ended && self.outbox.is_empty() && self.sent > self.acknowledged
    }

    fn room(&self) -> u64 {
        self.received + (BUFFER_MAX.saturating_sub(self.inbox.len())) as u64
    }

    fn is_over(&self) -> bool {
        let is_silent = !self.owes_ack && !self.owes_syn_ack && self.retry_at.is_none();
        self.owner == Owner::Nobody
            && (matches!(self.phase, Phase::Broken(_)) || is_silent && self.has_finished())
    }

    fn breaks(&mut self, error: i32) {
        self.phase = Phase::Broken(error);
        self.retry_at = None;
        self.inbox.clear();
        self.outbox.clear();
    }

    /// Takes the bytes of a segment. Returns whether the program can read more than before.
    fn take_data(&mut self, position: u64, data: Arc<[u8]>) -> bool {
        let before = self.received;
        if position > self.received {
            if self.early.len() < BUFFER_MAX / 1024 {
                self.early.insert(position, data);
            }
        } else {
            self.append(position, &data);
            while let Some((&position, _)) = self.early.first_key_value()
                && position <= self.received
            {
                let (position, data) = self.early.pop_first().expect("it is there");
                self.append(position, &data);
            }
        }
        if self.length == Some(self.received) {
            self.received += 1;
        }
        self.received > before
    }

    fn append(&mut self, position: u64, data: &[u8]) {
        let known = usize::try_from(self.received - position).unwrap_or(usize::MAX);
        let new = data.get(known..).unwrap_or_default();
        let new = &new[..new.len().min(BUFFER_MAX.saturating_sub(self.inbox.len()))];
        self.inbox.extend(new);
        self.received += new.len() as u64;
    }

    /// Takes an acknowledgement. Returns whether the program can write again.
    fn take_acknowledgement(&mut self, now: u64, position: u64, limit: u64) -> bool {
        let was_full = self.outbox.len() >= BUFFER_MAX;
        self.limit = self.limit.max(limit);
        let (end, end_of_stream) = self.ends();
        if position > self.acknowledged && position <= end_of_stream {
            let bytes = position.min(end) - self.acknowledged;
            remove(&mut self.outbox, usize::try_from(bytes).expect("the buffer fits into memory"));
            self.acknowledged += bytes;
            self.sent = self.sent.max(position);
            (self.retries, self.retry_after) = (0, RETRY_MIN);
            let is_waiting = self.sent > position;
            self.retry_at = is_waiting.then(|| now + self.retry_after);
        } else if self.sent == self.acknowledged {
            // The receiver is alive, but has no room.
            self.retries = 0;
        }
        was_full && self.outbox.len() < BUFFER_MAX
    }
}

/// The ends of connections on one machine.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    list: Vec<Option<Connection>>,
    free: Vec<usize>,
    by_key: BTreeMap<Key, ConnectionId>,
    /// Those that may have something to send.
    dirty: Vec<ConnectionId>,
    /// No retry is due before this time.
    retry_at: Option<u64>,
    last_port: u16,
    /// The number of connections that this machine has accepted.
    accepted: u64,
}

impl Connections {
    fn add(&mut self, connection: Connection) -> ConnectionId {
        let key = connection.key;
        let id = match self.free.pop() {
            Some(place) => {
                self.list[place] = Some(connection);
                ConnectionId(place)
            }
            None => {
                self.list.push(Some(connection));
                ConnectionId(self.list.len() - 1)
            }
        };
        self.by_key.insert(key, id);
        self.touch(id);
        id
    }

    fn get(&mut self, id: ConnectionId) -> &mut Connection {
        self.list[id.0].as_mut().expect("a socket refers to its connection")
    }

    fn remove(&mut self, id: ConnectionId) -> Option<Connection> {
        let connection = self.list[id.0].take()?;
        self.free.push(id.0);
        self.by_key.remove(&connection.key);
        Some(connection)
    }

    /// Looks at the connection again at the end of the step.
    fn touch(&mut self, id: ConnectionId) {
        if let Some(connection) = &mut self.list[id.0]
            && !std::mem::replace(&mut connection.is_dirty, true)
        {
            self.dirty.push(id);
        }
    }

    fn retry(&mut self, id: ConnectionId, at: u64) {
        if let Some(connection) = &mut self.list[id.0] {
            connection.retry_at.get_or_insert(at);
        }
        self.retry_at = Some(self.retry_at.map_or(at, |known| known.min(at)));
    }

    pub(crate) const fn retry_at(&self) -> Option<u64> {
        self.retry_at
    }

    pub(crate) fn count(&self) -> usize {
        self.by_key.len()
    }

    pub(crate) fn readiness(&self, id: ConnectionId) -> u32 {
        let Some(connection) = &self.list[id.0] else { return 0 };
        match connection.phase {
            Phase::Connecting => 0,
            Phase::Broken(0) => IN | OUT | HANG_UP | HALF_CLOSED,
            Phase::Broken(_) => IN | OUT | HANG_UP | HALF_CLOSED | ERROR,
            Phase::Open => {
                let is_at_end = connection.is_at_end();
                let mut ready = 0;
                if !connection.inbox.is_empty() || is_at_end {
                    ready |= IN;
                }
                if is_at_end {
                    ready |= HALF_CLOSED;
                }
                if is_at_end && connection.is_ended {
                    ready |= HANG_UP;
                }
                if connection.is_ended || connection.outbox.len() < BUFFER_MAX {
                    ready |= OUT;
                }
                ready
            }
        }
    }
}

/// The program's side: sockets.
impl Kernel {
    pub(crate) fn tcp_socket(&mut self, family: Family, is_nonblocking: bool) -> i32 {
        self.open(Kind::Socket { family, scope: Scope::Any, port: 0 }, is_nonblocking).0
    }

    /// A port that no socket of this machine uses.
    pub(super) fn free_port(&mut self) -> u16 {
        loop {
            let last = self.connections.last_port;
            self.connections.last_port = if last < EPHEMERAL { EPHEMERAL } else { last.wrapping_add(1) };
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

    pub(super) fn bind_tcp(&mut self, id: FileId, to: (Scope, u16)) -> Result<(), Errno> {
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
    pub(crate) fn accept(&mut self, fd: i32, is_nonblocking: bool) -> Result<(i32, Address), Errno> {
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

    pub(super) fn connect_tcp(&mut self, id: FileId, peer: Address) -> Result<(), Errno> {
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
    pub(super) fn connection(&mut self, fd: i32) -> Result<ConnectionId, Errno> {
        match self.file(fd)?.kind {
            Kind::Stream { connection, .. } => Ok(connection),
            Kind::Socket { .. } | Kind::Listener { .. } => Err(Errno(libc::ENOTCONN)),
            Kind::Epoll(_) | Kind::Event(_) | Kind::Datagrams(_) | Kind::File(_) => {
                Err(Errno(libc::ENOTSOCK))
            }
        }
    }

    pub(super) fn connection_key(&mut self, id: ConnectionId) -> (Key, bool) {
        let connection = self.connections.get(id);
        (connection.key, connection.phase == Phase::Open)
    }

    /// Reads `most` bytes, which have arrived, or reports why there are none.
    pub(super) fn receive_tcp(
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
    pub(super) fn send_tcp(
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
    pub(super) fn close_connection(&mut self, id: ConnectionId) {
        let connection = self.connections.get(id);
        connection.owner = Owner::Nobody;
        if connection.phase != Phase::Open || !connection.inbox.is_empty() {
            return self.abort(id);
        }
        connection.is_ended = true;
        self.connections.touch(id);
    }

    /// Closes the connections of an ended process.
    pub(super) fn close_connections(&mut self) {
        for id in (0..self.connections.list.len()).map(ConnectionId) {
            match self.connections.list[id.0].as_ref().map(|connection| connection.owner) {
                Some(Owner::File(_)) => self.close_connection(id),
                Some(Owner::Listener) => self.abort(id),
                Some(Owner::Nobody) | None => {}
            }
        }
    }

    pub(super) fn abort(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.remove(id)
            && !matches!(connection.phase, Phase::Broken(_))
        {
            self.send_reset(connection.key, connection.accepted);
        }
    }

    fn notify_connection(&mut self, id: ConnectionId) {
        if let Owner::File(file) = self.connections.get(id).owner {
            self.notify(file);
        }
    }
}

impl Segment {
    fn new(identity: u64, kind: SegmentKind, key: Key, data: Arc<[u8]>) -> Self {
        let Key { peer, port, number } = key;
        Self {
            identity,
            kind,
            from_port: port,
            to_port: peer.port,
            connection: number,
            accepted: 0,
            position: 0,
            acknowledged: 0,
            limit: 0,
            data,
        }
    }
}

/// The network's side: segments.
impl Kernel {
    fn send_reset(&mut self, key: Key, accepted: u32) {
        let name = self.identity(key.port.min(key.peer.port));
        let segment = Segment::new(name, SegmentKind::Reset, key, Arc::default());
        let segment = Segment { accepted, ..segment };
        self.outgoing.push(Outgoing { at: self.clock.now, to: key.peer.machine, segment });
    }

    pub(super) fn take_tcp(&mut self, from: u8, segment: Segment) {
        let peer = Address { machine: from, port: segment.from_port };
        let key = Key { peer, port: segment.to_port, number: segment.connection };
        let known = self.connections.by_key.get(&key).copied();
        let known = known.filter(|id| self.connections.get(*id).may_take(&segment));
        let Some(id) = known else {
            return match segment.kind {
                SegmentKind::Syn => self.take_syn(key),
                SegmentKind::Reset => {}
                _ => self.send_reset(key, segment.accepted),
            };
        };
        let now = self.clock.now;
        let connection = self.connections.get(id);
        if let Phase::Broken(_) = connection.phase {
            return;
        }
        let mut has_changed = false;
        match segment.kind {
            SegmentKind::Reset if connection.has_finished() => {
                // The other end has closed, and its last acknowledgement is lost.
                connection.retry_at = None;
            }
            SegmentKind::Reset => {
                let is_refused = connection.phase == Phase::Connecting;
                connection.breaks(if is_refused { libc::ECONNREFUSED } else { libc::ECONNRESET });
                has_changed = true;
            }
            SegmentKind::Syn => connection.owes_syn_ack = true,
            SegmentKind::SynAck if connection.phase == Phase::Connecting => {
                (connection.phase, connection.accepted) = (Phase::Open, segment.accepted);
                connection.retry_at = None;
                (connection.retries, connection.retry_after) = (0, RETRY_MIN);
                has_changed = true;
            }
            SegmentKind::SynAck => {}
            // It has overtaken the `SynAck`, and will be sent again.
            _ if connection.phase == Phase::Connecting => {}
            SegmentKind::Data | SegmentKind::Fin | SegmentKind::Ack | SegmentKind::Datagram => {
                has_changed = connection.take_acknowledgement(now, segment.acknowledged, segment.limit);
                if segment.kind != SegmentKind::Ack {
                    connection.owes_ack = true;
                    if segment.kind == SegmentKind::Fin {
                        connection.length = Some(segment.position);
                    }
                    has_changed |= connection.take_data(segment.position, segment.data);
                }
            }
        }
        if connection.owner == Owner::Nobody && !connection.inbox.is_empty() {
            // Data for a closed socket.
            return self.abort(id);
        }
        self.connections.touch(id);
        if has_changed {
            self.notify_connection(id);
        }
    }

    fn take_syn(&mut self, key: Key) {
        let is_own = key.peer.machine == self.me;
        let listener = self.descriptors.files().find_map(|(id, file)| match &file.kind {
            Kind::Listener { port, scope, .. } if *port == key.port => Some((id, *scope)),
            _ => None,
        });
        let Some((listener, scope)) = listener else { return self.send_reset(key, 0) };
        if scope == Scope::Loopback && !is_own {
            self.hidden_port = Some(key.port);
            return self.send_reset(key, 0);
        }
        if let Kind::Listener { waiting, most, .. } = &self.file_mut(listener).kind
            && waiting.len() > *most
        {
            // The client tries again.
            return;
        }
        let mut connection = Connection::new(key, Phase::Open, Owner::Listener);
        connection.owes_syn_ack = true;
        self.connections.accepted += 1;
        connection.accepted = halves(mix2(self.seed, self.connections.accepted))[0] | 1;
        let id = self.connections.add(connection);
        if let Kind::Listener { waiting, .. } = &mut self.file_mut(listener).kind {
            waiting.push_back(id);
        }
        self.notify(listener);
    }

    /// Prepares to send again what was not acknowledged in time.
    pub(super) fn retry_tcp(&mut self) {
        let now = self.clock.now;
        if self.connections.retry_at.is_none_or(|at| at > now) {
            return;
        }
        self.connections.retry_at = None;
        for place in 0..self.connections.list.len() {
            let id = ConnectionId(place);
            let Some(connection) = &mut self.connections.list[place] else { continue };
            let Some(at) = connection.retry_at else { continue };
            if at > now {
                self.connections.retry(id, at);
                continue;
            }
            connection.retries += 1;
            connection.retry_at = None;
            connection.retry_after = (connection.retry_after * 2).min(RETRY_MAX);
            let is_connecting = connection.phase == Phase::Connecting;
            let most = if is_connecting { SYN_RETRIES_MAX } else { RETRIES_MAX };
            if connection.retries > most {
                connection.breaks(libc::ETIMEDOUT);
                self.notify_connection(id);
            } else if is_connecting {
                connection.owes_syn = true;
            } else {
                connection.sent = connection.acknowledged;
            }
            self.connections.touch(id);
        }
    }

    /// Sends what connections have to send.
    pub(super) fn flush_tcp(&mut self) {
        let mut dirty = std::mem::take(&mut self.connections.dirty);
        for id in dirty.drain(..) {
            let Some(connection) = &mut self.connections.list[id.0] else { continue };
            if !std::mem::take(&mut connection.is_dirty) {
                continue;
            }
            self.flush_connection(id);
            if self.connections.get(id).is_over() {
                self.connections.remove(id);
            }
        }
        self.connections.dirty = dirty;
    }

    fn flush_connection(&mut self, id: ConnectionId) {
        let now = self.clock.now;
        let key = self.connections.get(id).key;
        let name = self.identity(key.port.min(key.peer.port));
        let connection = self.connections.get(id);
        let outgoing = &mut self.outgoing;
        let mut send = |kind, position, data, connection: &mut Connection| {
            connection.owes_ack = false;
            connection.advertised = connection.room();
            let (acknowledged, limit) = (connection.received, connection.advertised);
            let segment = Segment::new(name, kind, key, data);
            let accepted = connection.accepted;
            let segment = Segment { accepted, position, acknowledged, limit, ..segment };
            outgoing.push(Outgoing { at: now, to: key.peer.machine, segment });
        };
        let mut must_retry = false;
        match connection.phase {
            Phase::Connecting => {
                if std::mem::take(&mut connection.owes_syn) {
                    send(SegmentKind::Syn, 0, Arc::default(), connection);
                    must_retry = true;
                }
            }
            Phase::Broken(_) => return,
            Phase::Open => {
                if std::mem::take(&mut connection.owes_syn_ack) {
                    send(SegmentKind::SynAck, 0, Arc::default(), connection);
                }
                let (end, end_of_stream) = connection.ends();
                while connection.sent < end.min(connection.limit) {
                    let from = connection.sent - connection.acknowledged;
                    let most = (connection.limit - connection.sent).min(SEGMENT_MAX as u64);
                    let size = most.min(end - connection.sent);
                    let data = copy(&connection.outbox, from, size);
                    send(SegmentKind::Data, connection.sent, data, connection);
                    connection.sent += size;
                    must_retry = true;
                }
                if connection.sent == end && end < end_of_stream {
                    send(SegmentKind::Fin, end, Arc::default(), connection);
                    connection.sent = end_of_stream;
                    must_retry = true;
                }
                if connection.sent < end && connection.retry_at.is_none() && !must_retry {
                    // Asks for the room of the receiver, which answers all data.
                    if connection.retries > 0 {
                        send(SegmentKind::Data, connection.sent, Arc::default(), connection);
                    }
                    must_retry = true;
                }
                if connection.owes_ack {
                    send(SegmentKind::Ack, connection.sent, Arc::default(), connection);
                }
            }
        }
        if must_retry {
            let after = connection.retry_after;
            self.connections.retry(id, now + after);
        }
    }
}

/// Removes the first bytes. Most of the time these are all.
fn remove(buffer: &mut VecDeque<u8>, count: usize) {
    if count == buffer.len() {
        buffer.clear();
    } else {
        buffer.drain(..count);
    }
}

/// Copies the bytes from position `from` on.
fn copy_range(buffer: &VecDeque<u8>, from: usize, to: &mut [u8]) {
    let (first, second) = buffer.as_slices();
    let in_first = first.get(from..).unwrap_or_default();
    let size = in_first.len().min(to.len());
    to[..size].copy_from_slice(&in_first[..size]);
    let rest = &mut to[size..];
    let start = from.saturating_sub(first.len());
    rest.copy_from_slice(&second[start..start + rest.len()]);
}

fn copy(buffer: &VecDeque<u8>, from: u64, size: u64) -> Arc<[u8]> {
    let place = |number| usize::try_from(number).expect("the buffer fits into memory");
    let (from, size) = (place(from), place(size));
    if let Some(bytes) = buffer.as_slices().0.get(from..from + size) {
        return bytes.into();
    }
    let mut bytes = vec![0; size];
    copy_range(buffer, from, &mut bytes);
    bytes.into()
}

/// The upper and the lower half.
const fn halves(number: u64) -> [u32; 2] {
    let [a, b, c, d, e, f, g, h] = number.to_be_bytes();
    [u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h])]
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    /// Delivers all packets between two machines, until there are none.
    fn exchange(machines: &mut [Kernel; 2]) {
        loop {
            let mut packets = Vec::new();
            for kernel in &mut *machines {
                kernel.flush();
                packets.extend(kernel.leaving());
            }
            if packets.is_empty() {
                return;
            }
            for packet in packets {
                machines[usize::from(packet.to)].take(1 - packet.to, packet.segment);
            }
        }
    }

    /// Returns the listener of machine 0, and the socket with which machine 1 connects to it.
    fn start_to_connect(machines: &mut [Kernel; 2]) -> (i32, i32) {
        let listener = machines[0].tcp_socket(Family::V4, true);
        let address: SocketAddr = "10.0.0.10:80".parse().unwrap();
        machines[0].bind(listener, address).unwrap();
        machines[0].listen(listener, 9).unwrap();
        let client = machines[1].tcp_socket(Family::V4, true);
        assert_eq!(machines[1].connect(client, address), Err(Errno(libc::EINPROGRESS)));
        (listener, client)
    }

    /// A connection from machine 1 to machine 0, with the descriptors of both ends.
    fn connected() -> ([Kernel; 2], i32, i32) {
        let mut machines = [0, 1].map(|me| Kernel::new((me, 2), me.into()));
        let (listener, client) = start_to_connect(&mut machines);
        exchange(&mut machines);
        let (server, _) = machines[0].accept(listener, true).unwrap();
        (machines, server, client)
    }

    #[test]
    fn close_with_unread_bytes_resets_the_connection() {
        let (mut machines, server, client) = connected();
        assert_eq!(machines[1].send(client, &[b"unread"]), Ok(6));
        exchange(&mut machines);
        machines[0].close(server).unwrap();
        exchange(&mut machines);
        let read = machines[1].receive(client, &mut [&mut [0; 9]], false);
        assert_eq!(read, Err(Errno(libc::ECONNRESET)));
    }

    /// The service would execute a request twice, and would not be to blame.
    #[test]
    fn old_copies_of_packets_deliver_no_bytes_again() {
        let mut machines = [0, 1].map(|me| Kernel::new((me, 2), me.into()));
        let (listener, client) = start_to_connect(&mut machines);
        machines[1].flush();
        let syn = machines[1].outgoing[0].segment.clone();
        exchange(&mut machines);
        machines[1].send(client, &[b"once"]).unwrap();
        machines[1].flush();
        let data = machines[1].outgoing[0].segment.clone();
        exchange(&mut machines);
        let (server, _) = machines[0].accept(listener, true).unwrap();
        machines[0].close(server).unwrap();
        machines[0].take(1, syn);
        machines[0].take(1, data);
        let (again, _) = machines[0].accept(listener, true).unwrap();
        assert_eq!(machines[0].count_unread(again), Ok(0));
    }

    #[test]
    fn close_ends_the_stream_after_its_last_byte() {
        let (mut machines, server, client) = connected();
        machines[0].send(server, &[b"last"]).unwrap();
        machines[0].close(server).unwrap();
        exchange(&mut machines);
        let mut bytes = [0; 9];
        assert_eq!(machines[1].receive(client, &mut [&mut bytes], false), Ok(4));
        assert_eq!(machines[1].receive(client, &mut [&mut bytes], false), Ok(0));
        machines[1].close(client).unwrap();
        exchange(&mut machines);
        assert_eq!(machines.map(|kernel| kernel.connections.count()), [0, 0]);
    }
}
