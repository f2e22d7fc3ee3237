//! Unix sockets: streams, datagrams and sequenced packets.
//!
//! See `unix(7)`. A sender appends a [`Message`] directly to its receiver's queue. As on Linux, the
//! message is *charged* to the sender's buffer until it is read, which provides the flow control.
//! Nothing here blocks: functions return `EAGAIN`, and the syscall layer decides whether to wait.

pub(crate) mod tunnel;

use std::collections::{BTreeMap, VecDeque};

use super::address;
use super::options::{SO_PASSCRED, SO_SNDBUF};
use super::socket::{
    Common, ControlMessage, Family, Incoming, Outgoing, Shutdown, Type, true_size,
};
use super::table::{Key, Table};
use crate::abi::*;
use crate::call::Call;
use crate::config::Owner;
use crate::descriptors::{self, FileId};
use crate::fs;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::poll::{HUP, IN, OUT, Readiness, when};
use crate::process::{Pid, Tasks};

/// `max_dgram_qlen`, as systemd sets it.
const DATAGRAMS_MAX: usize = 512;
/// A stream is cut into messages of at most this size.
const CHUNK_MAX: usize = 36_544;
// The bytes of a send buffer that Linux reserves for the overhead of a message.
const STREAM_OVERHEAD: usize = 64;
const DATAGRAM_OVERHEAD: usize = 32;
const SOCKADDR_UN_SIZE: usize = 110;

/// The address that a socket is bound to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Address {
    /// The inode of a socket file, which stays the same if the file is renamed.
    Node(u64),
    /// A name that starts with a null byte. Each socket type has its own namespace.
    Abstract(Type, Vec<u8>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Layer {
    pub(super) sockets: Table<Socket>,
    by_address: BTreeMap<Address, Key>,
    tunnels: tunnel::Tunnels,
}

#[derive(Clone, Debug)]
struct Message {
    bytes: Vec<u8>,
    /// How many of the bytes have been read.
    read: usize,
    /// The files of `SCM_RIGHTS`, each with a reference.
    files: Vec<FileId>,
    /// The sending socket, and then its process and its name.
    sender: Key,
    pid: Pid,
    name: Vec<u8>,
}

/// The other end. Its name and its process stay known after it is closed.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    key: Key,
    pub(super) name: Vec<u8>,
    /// For `SO_PEERCRED`. It is zero after `connect` of a datagram socket.
    pub(super) pid: Pid,
    /// The user of a peer in another container, whose process has no number here.
    pub(super) remote_owner: Option<Owner>,
}

#[derive(Clone, Debug)]
struct Listener {
    backlog: usize,
    /// The process that has called `listen`, which clients see in `SO_PEERCRED`.
    pid: Pid,
    /// The accept queue.
    waiting: VecDeque<Key>,
}

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) common: Common,
    /// The `sun_path`, with the terminator of a path.
    pub(super) name: Vec<u8>,
    pub(super) peer: Option<Peer>,
    listener: Option<Listener>,
    queue: VecDeque<Message>,
    /// The memory of the messages that the socket has sent, until they are read.
    charged: usize,
}

impl Socket {
    pub(super) fn queued_bytes(&self) -> usize {
        self.queue.iter().map(|message| message.bytes.len()).sum()
    }

    pub(super) fn new(common: Common) -> Self {
        Self {
            common,
            name: Vec::new(),
            peer: None,
            listener: None,
            queue: VecDeque::new(),
            charged: 0,
        }
    }

    pub(super) const fn is_listening(&self) -> bool {
        self.listener.is_some()
    }

    /// The answer to `FIONREAD`.
    pub(super) fn unread(&self) -> Result<usize, Errno> {
        if self.is_listening() {
            return Err(Errno::EINVAL);
        }
        let mut sizes = self.queue.iter().map(|message| message.bytes.len() - message.read);
        match self.common.kind {
            Type::Datagram | Type::Raw => Ok(sizes.next().unwrap_or(0)),
            Type::Stream | Type::SeqPacket => Ok(sizes.sum()),
        }
    }

    fn is_connectionless(&self) -> bool {
        self.common.kind == Type::Datagram
    }

    /// Linux reports a socket as writable while at most a quarter of its buffer is used.
    fn is_writable(&self) -> bool {
        4 * self.charged <= self.common.options.get(SO_SNDBUF) as usize
    }

    fn is_connected_to(&self, key: Key) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.key == key)
    }

    /// Whether a datagram of `sender` must wait. The queue's limit does not apply to the socket's
    /// own peer.
    fn is_crowded(&self, sender: Key) -> bool {
        self.queue.len() > DATAGRAMS_MAX && !self.is_connected_to(sender)
    }
}

impl Layer {
    /// The bytes that are charged to a socket, overhead included, as `TIOCOUTQ` reports them.
    pub(super) fn in_flight(&self, key: Key) -> usize {
        self.sockets[key].charged
    }

    pub(super) fn readiness(&self, key: Key) -> Readiness {
        let socket = &self.sockets[key];
        let peer = socket.peer.as_ref().and_then(|peer| self.sockets.get(peer.key));
        let has_room = socket.is_writable() && !peer.is_some_and(|peer| peer.is_crowded(key));
        socket.common.readiness(match &socket.listener {
            Some(listener) => when(!listener.waiting.is_empty(), IN),
            None => {
                when(!socket.queue.is_empty(), IN)
                    | when(has_room, OUT)
                    | when(socket.peer.is_none() && !socket.is_connectionless(), HUP)
            }
        })
    }

    /// Connects two sockets, each of which belongs to a process.
    pub(super) fn join(&mut self, ends: [(Key, Pid); 2]) {
        for [(own, _), (key, pid)] in [ends, [ends[1], ends[0]]] {
            let name = self.sockets[key].name.clone();
            self.sockets[own].peer = Some(Peer { key, name, pid, remote_owner: None });
        }
    }

    /// Gives the memory of a message back to its sender.
    fn discharge(&mut self, message: &Message) {
        if let Some(sender) = self.sockets.get_mut(message.sender) {
            sender.charged -= true_size(message.bytes.len());
            if sender.is_writable() {
                sender.common.write_edges += 1;
            }
        }
    }
}

/// A `sockaddr_un`.
pub(super) fn encode(name: &[u8]) -> Vec<u8> {
    Record::default().u16(Family::Unix as u16).bytes(name).into_bytes()
}

/// A `ucred`, with the IDs that the process has now.
pub(super) fn credentials(tasks: &Tasks, pid: Pid) -> Vec<u8> {
    let owner = tasks.credentials(pid).map(|credentials| credentials.owner()).unwrap_or_default();
    Record::default().u32(pid).u32(owner.user).u32(owner.group).into_bytes()
}

/// The path or the abstract name in a `sockaddr_un`.
fn decode(name: &[u8]) -> Result<&[u8], Errno> {
    if !(u16::SIZE..=SOCKADDR_UN_SIZE).contains(&name.len())
        || name.u16_at(0) != Family::Unix as u16
    {
        return Err(Errno::EINVAL);
    }
    Ok(match &name[u16::SIZE..] {
        name @ [0, ..] => name,
        path => path.split(|byte| *byte == 0).next().unwrap_or_default(),
    })
}

pub(super) fn bind(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<(), Errno> {
    let mut name = decode(name)?.to_vec();
    if !call.kernel.net.unix.sockets[key].name.is_empty() {
        return if name.is_empty() { Ok(()) } else { Err(Errno::EINVAL) };
    }

    // `unix(7)`: an empty name "autobinds" to an abstract one of five hexadecimal digits.
    if name.is_empty() {
        name = format!("\0{:05x}", key & 0xf_ffff).into_bytes();
    }

    let address = if name[0] == 0 {
        Address::Abstract(call.kernel.net.unix.sockets[key].common.kind, name.clone())
    } else {
        let node = fs::bind_socket(call, &name)?;
        name.push(0);
        Address::Node(node)
    };

    let layer = &mut call.kernel.net.unix;
    if name[0] == 0 && layer.by_address.contains_key(&address) {
        return Err(Errno::EADDRINUSE);
    }

    layer.by_address.insert(address, key);
    layer.sockets[key].name = name;
    Ok(())
}

/// The socket with a name, which must have the same type as `key`.
fn find(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<Key, Errno> {
    let kind = call.kernel.net.unix.sockets[key].common.kind;
    let address = match decode(name)? {
        [] => return Err(Errno::EINVAL),
        name @ [0, ..] => Address::Abstract(kind, name.to_vec()),
        path => Address::Node(fs::find_socket(call, path)?),
    };
    let Layer { sockets, by_address, .. } = &call.kernel.net.unix;
    let found = *by_address.get(&address).ok_or(Errno::ECONNREFUSED)?;
    if sockets[found].common.kind == kind { Ok(found) } else { Err(Errno::EPROTOTYPE) }
}

pub(super) fn listen(call: &mut Call<'_>, key: Key, backlog: usize) -> Result<(), Errno> {
    let socket = &mut call.kernel.net.unix.sockets[key];
    if socket.is_connectionless() {
        return Err(Errno::EOPNOTSUPP);
    }
    if socket.name.is_empty() || socket.peer.is_some() {
        return Err(Errno::EINVAL);
    }
    let waiting = socket.listener.take().map(|listener| listener.waiting).unwrap_or_default();
    socket.listener = Some(Listener { backlog, pid: call.pid, waiting });
    Ok(())
}

pub(super) fn connect(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<(), Errno> {
    let is_connectionless = call.kernel.net.unix.sockets[key].is_connectionless();
    if is_connectionless && address::is_unspecified(name) {
        call.kernel.net.unix.sockets[key].peer = None;
        return Ok(());
    }

    let target = find(call, key, name)?;
    let layer = &mut call.kernel.net.unix;
    let own = &layer.sockets[key];
    let server = &layer.sockets[target];
    let name = server.name.clone();
    if is_connectionless {
        if server.peer.is_some() && !server.is_connected_to(key) {
            return Err(Errno::EPERM);
        }
        layer.sockets[key].peer = Some(Peer { key: target, name, pid: 0, remote_owner: None });
        return Ok(());
    }

    let listener = server.listener.as_ref().ok_or(Errno::ECONNREFUSED)?;
    if server.common.shutdown.read {
        return Err(Errno::ECONNREFUSED);
    }
    if listener.waiting.len() > listener.backlog {
        return Err(Errno::EAGAIN);
    }
    if own.peer.is_some() {
        return Err(Errno::EISCONN);
    }
    if own.is_listening() {
        return Err(Errno::EINVAL);
    }

    // The server's end exists from now on, so the client can send before it is accepted.
    let pid = listener.pid;
    let child = layer.sockets.insert(Socket { name, ..Socket::new(server.common.inherit()) });
    layer.join([(key, call.pid), (child, pid)]);
    layer.set_remote_owner(key, layer.tunnels.owner_of(target));
    layer.sockets[key].common.wake();
    let server = &mut layer.sockets[target];
    server.listener.as_mut().expect("it listens").waiting.push_back(child);
    server.common.read_edges += 1;
    Ok(())
}

/// Returns the new socket and the address of its peer.
pub(super) fn accept(kernel: &mut Kernel, key: Key) -> Result<(Key, Vec<u8>), Errno> {
    let sockets = &mut kernel.net.unix.sockets;
    let socket = &sockets[key];
    if socket.is_connectionless() {
        return Err(Errno::EOPNOTSUPP);
    }

    let listener = socket.listener.as_ref().ok_or(Errno::EINVAL)?;
    let Some(&child) = listener.waiting.front() else {
        return Err(if socket.common.shutdown.read { Errno::EINVAL } else { Errno::EAGAIN });
    };
    sockets[key].listener.as_mut().expect("it listens").waiting.pop_front();
    Ok((child, encode(&sockets[child].peer.as_ref().expect("it was connected").name)))
}

/// The socket that a message goes to. `to` is an explicit destination, or empty.
fn receiver(call: &mut Call<'_>, key: Key, to: &[u8]) -> Result<Key, Errno> {
    let sockets = &mut call.kernel.net.unix.sockets;
    let socket = &sockets[key];
    let kind = socket.common.kind;
    let peer = socket.peer.as_ref().map(|peer| peer.key);
    if kind == Type::Stream && !to.is_empty() {
        return Err(if peer.is_some() { Errno::EISCONN } else { Errno::EOPNOTSUPP });
    }
    if socket.common.shutdown.write {
        return Err(Errno::EPIPE);
    }
    if kind == Type::Datagram && !to.is_empty() {
        return find(call, key, to);
    }

    let peer = peer.ok_or(Errno::ENOTCONN)?;
    if sockets.get(peer).is_none() {
        // A datagram socket learns only now that its peer is closed, and is then unconnected.
        sockets[key].peer = None;
        return Err(Errno::ECONNREFUSED);
    }
    Ok(peer)
}

/// Sends one message, or the first chunk of a stream.
pub(super) fn send(call: &mut Call<'_>, key: Key, message: Outgoing<'_>) -> Result<usize, Errno> {
    let target = receiver(call, key, message.to)?;
    let sockets = &mut call.kernel.net.unix.sockets;
    let socket = &sockets[key];
    let peer = &sockets[target];
    let buffer = socket.common.options.get(SO_SNDBUF) as usize;
    let count = match socket.common.kind {
        Type::Stream if message.bytes.is_empty() => return Ok(0),
        Type::Stream => message.bytes.len().min(buffer / 2 - STREAM_OVERHEAD).min(CHUNK_MAX),
        _ if message.bytes.len() > buffer - DATAGRAM_OVERHEAD => return Err(Errno::EMSGSIZE),
        Type::Datagram | Type::SeqPacket | Type::Raw => message.bytes.len(),
    };

    // A connected socket accepts messages only from its peer.
    if peer.peer.is_some() && !peer.is_connected_to(key) {
        return Err(Errno::EPERM);
    }
    if peer.common.shutdown.read {
        return Err(Errno::EPIPE);
    }
    if socket.charged >= buffer || peer.is_crowded(key) {
        return Err(Errno::EAGAIN);
    }

    let bytes = message.bytes[..count].to_vec();
    let files = message.files.to_vec();
    for file in &files {
        call.kernel.files.retain(*file);
    }

    let message =
        Message { bytes, read: 0, files, sender: key, pid: call.pid, name: socket.name.clone() };
    sockets[key].charged += true_size(count);
    sockets[target].queue.push_back(message);
    sockets[target].common.read_edges += 1;
    Ok(count)
}

/// Takes one whole message, or up to `size` bytes of a stream.
pub(super) fn receive(
    kernel: &mut Kernel,
    key: Key,
    size: usize,
    peeks: bool,
) -> Result<Incoming, Errno> {
    let layer = &mut kernel.net.unix;
    let socket = &layer.sockets[key];
    let is_stream = socket.common.kind == Type::Stream;
    if socket.peer.is_none() && !socket.is_connectionless() {
        return Err(if is_stream { Errno::EINVAL } else { Errno::ENOTCONN });
    }

    // Only a stream delivers its queued data before a pending error.
    let error_comes_first = !is_stream && socket.common.error.is_some();
    if socket.queue.is_empty() || error_comes_first {
        if !socket.common.shutdown.read || socket.is_connectionless() {
            return Err(Errno::EAGAIN);
        }
        layer.sockets[key].common.take_error()?;
        return Ok(Incoming::default());
    }

    let first = &socket.queue[0];
    let mut incoming = Incoming::default();
    let pid = first.pid;
    let passes_credentials = socket.common.options.is_on(SO_PASSCRED);
    if passes_credentials {
        let contents = credentials(&kernel.tasks, pid);
        incoming.control.push(ControlMessage {
            level: SOL_SOCKET,
            kind: SCM_CREDENTIALS,
            contents,
        });
    }

    if !first.name.is_empty() {
        incoming.from = encode(&first.name);
    }

    // A stream joins messages, but not across a change of the reported sender, and not past passed
    // files.
    let mut next = 0;
    while let Some(message) = layer.sockets[key].queue.get_mut(next)
        && (message.pid == pid || !passes_credentials)
    {
        let rest = &message.bytes[message.read..];
        let count =
            if is_stream { rest.len().min(size - incoming.bytes.len()) } else { rest.len() };
        incoming.bytes.extend_from_slice(&rest[..count]);
        if peeks {
            incoming.files.clone_from(&message.files);
            for file in &incoming.files {
                kernel.files.retain(*file);
            }
            next += 1;
        } else {
            incoming.files = std::mem::take(&mut message.files);
            message.read += count;
            let is_read = |message: &mut Message| message.read == message.bytes.len();
            if let Some(message) = layer.sockets[key].queue.pop_front_if(is_read) {
                layer.discharge(&message);
            }
        }

        if !is_stream || incoming.bytes.len() == size || !incoming.files.is_empty() {
            break;
        }
    }
    Ok(incoming)
}

pub(super) fn shutdown(kernel: &mut Kernel, key: Key, directions: Shutdown) {
    let sockets = &mut kernel.net.unix.sockets;
    let socket = &mut sockets[key];
    socket.common.shut(directions);
    if socket.is_connectionless() {
        return;
    }
    let peer = socket.peer.as_ref().map(|peer| peer.key);
    if let Some(peer) = peer.and_then(|peer| sockets.get_mut(peer)) {
        peer.common.shut(Shutdown { read: directions.write, write: directions.read });
    }
}

pub(super) fn close(kernel: &mut Kernel, platform: &mut dyn Platform, key: Key) {
    release(kernel, platform, key, true);
}

/// Removes a socket, with its unread messages and the connections that it has not accepted.
fn release(kernel: &mut Kernel, platform: &mut dyn Platform, key: Key, was_accepted: bool) {
    shutdown(kernel, key, Shutdown::BOTH);
    let layer = &mut kernel.net.unix;
    let socket = layer.sockets.remove(key);
    layer.by_address.retain(|_, bound| *bound != key);
    let is_abrupt = !socket.is_connectionless() && (!socket.queue.is_empty() || !was_accepted);
    if let Some(peer) = socket.peer.and_then(|peer| layer.sockets.get_mut(peer.key))
        && is_abrupt
    {
        peer.common.error = Some(Errno::ECONNRESET);
    }

    for message in socket.queue {
        kernel.net.unix.discharge(&message);
        for file in message.files {
            descriptors::release(kernel, platform, file);
        }
    }

    for child in socket.listener.into_iter().flat_map(|listener| listener.waiting) {
        release(kernel, platform, child, false);
    }
}
