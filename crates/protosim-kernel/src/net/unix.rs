//! Unix sockets: streams, datagrams and sequenced packets.

use std::collections::{BTreeMap, VecDeque};

use super::address;
use super::options::{SO_PASSCRED, SO_SNDBUF};
use super::socket::{Common, Family, Incoming, Outgoing, Shutdown, Type, true_size};
use super::table::{Key, Table};
use crate::abi::*;
use crate::call::Call;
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

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Node(u64),
    Abstract(Type, Vec<u8>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Layer {
    pub(super) sockets: Table<Socket>,
    places: BTreeMap<Place, Key>,
}

#[derive(Clone, Debug)]
struct Message {
    bytes: Vec<u8>,
    /// How many of the bytes have been read.
    read: usize,
    files: Vec<FileId>,
    sender: Key,
    pid: Pid,
    name: Vec<u8>,
}

/// The other end. Its name and its process stay known after it is closed.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    key: Key,
    pub(super) name: Vec<u8>,
    pub(super) pid: Pid,
}

#[derive(Clone, Debug)]
struct Listener {
    backlog: usize,
    pid: Pid,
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
    /// The memory of the messages that it has sent, until they are read.
    charged: usize,
}

impl Socket {
    pub(super) fn new(common: Common) -> Self {
        let name = Vec::new();
        let queue = VecDeque::new();
        Self { common, name, peer: None, listener: None, queue, charged: 0 }
    }

    pub(super) const fn is_listening(&self) -> bool {
        self.listener.is_some()
    }

    pub(super) fn unread(&self) -> Result<usize, Errno> {
        let mut sizes = self.queue.iter().map(|message| message.bytes.len() - message.read);
        match self.common.kind {
            _ if self.is_listening() => Err(Errno::EINVAL),
            Type::Datagram | Type::Raw => Ok(sizes.next().unwrap_or(0)),
            Type::Stream | Type::SeqPacket => Ok(sizes.sum()),
        }
    }

    fn is_connectionless(&self) -> bool {
        self.common.kind == Type::Datagram
    }

    fn is_writable(&self) -> bool {
        4 * self.charged <= self.common.options.get(SO_SNDBUF) as usize
    }

    fn is_connected_to(&self, key: Key) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.key == key)
    }

    /// Whether a datagram of `sender` must wait.
    fn is_crowded(&self, sender: Key) -> bool {
        self.queue.len() > DATAGRAMS_MAX && !self.is_connected_to(sender)
    }
}

impl Layer {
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
            self.sockets[own].peer = Some(Peer { key, name, pid });
        }
    }

    /// Gives the memory of a message back to its sender.
    fn discharge(&mut self, message: &Message) {
        if let Some(sender) = self.sockets.get_mut(message.sender) {
            sender.charged -= true_size(message.bytes.len());
            sender.common.write_edges += u64::from(sender.is_writable());
        }
    }
}

/// A `sockaddr_un`.
pub(super) fn encode(name: &[u8]) -> Vec<u8> {
    Record::default().u16(Family::Unix as u16).bytes(name).0
}

/// A `ucred`, with the IDs that the process has now.
pub(super) fn credentials(tasks: &Tasks, pid: Pid) -> Vec<u8> {
    let owner = tasks.credentials(pid).map(|credentials| credentials.owner()).unwrap_or_default();
    Record::default().u32(pid).u32(owner.user).u32(owner.group).0
}

/// The path or the abstract name in a `sockaddr_un`.
fn decode(name: &[u8]) -> Result<&[u8], Errno> {
    if !(2..=110).contains(&name.len()) || name.u16_at(0) != Family::Unix as u16 {
        return Err(Errno::EINVAL);
    }
    Ok(match &name[2..] {
        name @ [0, ..] => name,
        path => path.split(|byte| *byte == 0).next().unwrap_or_default(),
    })
}

pub(super) fn bind(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<(), Errno> {
    let mut name = decode(name)?.to_vec();
    if !call.kernel.net.unix.sockets[key].name.is_empty() {
        return if name.is_empty() { Ok(()) } else { Err(Errno::EINVAL) };
    }
    if name.is_empty() {
        name = format!("\0{:05x}", key & 0xf_ffff).into_bytes();
    }
    let place = if name[0] == 0 {
        Place::Abstract(call.kernel.net.unix.sockets[key].common.kind, name.clone())
    } else {
        let in_use = |error| if error == Errno::EEXIST { Errno::EADDRINUSE } else { error };
        let node = fs::bind_socket(call, &name).map_err(in_use)?;
        name.push(0);
        Place::Node(node)
    };
    let layer = &mut call.kernel.net.unix;
    if name[0] == 0 && layer.places.contains_key(&place) {
        return Err(Errno::EADDRINUSE);
    }
    layer.places.insert(place, key);
    layer.sockets[key].name = name;
    Ok(())
}

/// The socket with a name, which must have the same type as `key`.
fn find(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<Key, Errno> {
    let kind = call.kernel.net.unix.sockets[key].common.kind;
    let place = match decode(name)? {
        [] => return Err(Errno::EINVAL),
        name @ [0, ..] => Place::Abstract(kind, name.to_vec()),
        path => Place::Node(fs::find_socket(call, path)?),
    };
    let Layer { sockets, places } = &call.kernel.net.unix;
    let found = *places.get(&place).ok_or(Errno::ECONNREFUSED)?;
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
        layer.sockets[key].peer = Some(Peer { key: target, name, pid: 0 });
        return Ok(());
    }
    let pid = match &server.listener {
        Some(_) if server.common.shutdown.read => return Err(Errno::ECONNREFUSED),
        Some(listener) if listener.waiting.len() > listener.backlog => return Err(Errno::EAGAIN),
        Some(_) if own.peer.is_some() => return Err(Errno::EISCONN),
        Some(_) if own.is_listening() => return Err(Errno::EINVAL),
        Some(listener) => listener.pid,
        None => return Err(Errno::ECONNREFUSED),
    };
    let child = layer.sockets.insert(Socket { name, ..Socket::new(server.common.inherit()) });
    layer.join([(key, call.pid), (child, pid)]);
    layer.sockets[key].common.wake();
    let server = &mut layer.sockets[target];
    server.listener.as_mut().expect("it listens").waiting.push_back(child);
    server.common.read_edges += 1;
    Ok(())
}

/// Returns the new socket and the address of its peer.
pub(super) fn accept(kernel: &mut Kernel, key: Key) -> Result<(Key, Vec<u8>), Errno> {
    let sockets = &mut kernel.net.unix.sockets;
    let child = match &sockets[key].listener {
        _ if sockets[key].is_connectionless() => return Err(Errno::EOPNOTSUPP),
        Some(Listener { waiting, .. }) if !waiting.is_empty() => waiting[0],
        Some(_) if !sockets[key].common.shutdown.read => return Err(Errno::EAGAIN),
        _ => return Err(Errno::EINVAL),
    };
    sockets[key].listener.as_mut().map(|listener| listener.waiting.pop_front());
    Ok((child, encode(&sockets[child].peer.as_ref().expect("it was connected").name)))
}

fn receiver(call: &mut Call<'_>, key: Key, to: &[u8]) -> Result<Key, Errno> {
    let sockets = &mut call.kernel.net.unix.sockets;
    let socket = &sockets[key];
    let kind = socket.common.kind;
    let peer = socket.peer.as_ref().map(|peer| peer.key);
    match (kind, peer) {
        (Type::Stream, Some(_)) if !to.is_empty() => Err(Errno::EISCONN),
        (Type::Stream, None) if !to.is_empty() => Err(Errno::EOPNOTSUPP),
        _ if socket.common.shutdown.write => Err(Errno::EPIPE),
        (Type::Datagram, _) if !to.is_empty() => find(call, key, to),
        (_, None) => Err(Errno::ENOTCONN),
        (_, Some(peer)) if sockets.get(peer).is_some() => Ok(peer),
        (_, Some(_)) => {
            sockets[key].peer = None;
            Err(Errno::ECONNREFUSED)
        }
    }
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
        Type::Stream => message.bytes.len().min(buffer / 2 - 64).min(CHUNK_MAX),
        _ if message.bytes.len() > buffer - 32 => return Err(Errno::EMSGSIZE),
        Type::Datagram | Type::SeqPacket | Type::Raw => message.bytes.len(),
    };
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
    files.iter().for_each(|file| call.kernel.files.retain(*file));
    let message =
        Message { bytes, read: 0, files, sender: key, pid: call.pid, name: socket.name.clone() };
    sockets[key].charged += true_size(count);
    sockets[target].queue.push_back(message);
    sockets[target].common.read_edges += 1;
    Ok(count)
}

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
    let Some(first) = socket.queue.front().filter(|_| is_stream || socket.common.error.is_none())
    else {
        if !socket.common.shutdown.read || socket.is_connectionless() {
            return Err(Errno::EAGAIN);
        }
        return layer.sockets[key].common.take_error().map(|()| Incoming::default());
    };
    let mut incoming = Incoming::default();
    let pid = first.pid;
    let passes_credentials = socket.common.options.is_on(SO_PASSCRED);
    if passes_credentials {
        incoming.control.push((SOL_SOCKET, SCM_CREDENTIALS, credentials(&kernel.tasks, pid)));
    }
    if !first.name.is_empty() {
        incoming.from = encode(&first.name);
    }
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
            incoming.files.iter().for_each(|file| kernel.files.retain(*file));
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
    let peer = socket.peer.as_ref().filter(|_| !socket.is_connectionless()).map(|peer| peer.key);
    if let Some(peer) = peer.and_then(|peer| sockets.get_mut(peer)) {
        peer.common.shut(Shutdown { read: directions.write, write: directions.read });
    }
}

pub(super) fn close(kernel: &mut Kernel, platform: &mut dyn Platform, key: Key) {
    release(kernel, platform, key, true);
}

fn release(kernel: &mut Kernel, platform: &mut dyn Platform, key: Key, was_accepted: bool) {
    shutdown(kernel, key, Shutdown::BOTH);
    let layer = &mut kernel.net.unix;
    let socket = layer.sockets.remove(key);
    layer.places.retain(|_, bound| *bound != key);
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
