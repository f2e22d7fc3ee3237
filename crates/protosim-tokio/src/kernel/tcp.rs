//! TCP: ordered streams on a network that loses and reorders packets.
//!
//! Timeouts and their limits are those of Linux. Each connection has two ends, one in the kernel of
//! each machine.

mod segments;
mod sockets;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::clock::MS;
use super::descriptors::FileId;
use super::epoll::{ERROR, HALF_CLOSED, HANG_UP, IN, OUT};
use super::names::Address;
use super::segment::Segment;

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
