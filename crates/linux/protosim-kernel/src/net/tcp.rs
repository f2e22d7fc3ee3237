//! TCP sockets: ports, listeners, and the dispatch of segments to their [`Connection`].
//!
//! A connection is a state machine without I/O. Every change of one goes through [`drive`], which
//! sends its segments and keeps the indexes of [`Layer`] up to date. Nothing here blocks: functions
//! return `EAGAIN` or `EALREADY`, and the syscall layer decides whether to wait.
//!
//! A *name* is the bytes of a `sockaddr`. A socket's *scope* is the set of local addresses on which
//! it receives. Its *edges* count the wakeups of readers and writers, for edge-triggered epoll.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use super::address::{self, Scope};
use super::connection::{Connection, State, TIME_WAIT_LENGTH};
use super::options::{SO_OOBINLINE, SO_RCVLOWAT, SO_REUSEADDR, SO_REUSEPORT};
use super::packet::{Body, Control, Segment};
use super::socket::{Common, Incoming, Shutdown};
use super::table::{Key, Table};
use super::{SocketId, ip};
use crate::abi::*;
use crate::clock::Nanos;
use crate::kernel::Kernel;
use crate::poll::{HUP, IN, OUT, PRI, Readiness, when};
use crate::wait_queues::Channel;

/// The TCP sockets of a machine, with indexes into them.
#[derive(Clone, Debug, Default)]
pub(super) struct Layer {
    pub(super) sockets: Table<Socket>,
    /// The sockets on each port.
    ports: BTreeSet<(u16, Key)>,
    /// The listening sockets on each port.
    listeners: BTreeSet<(u16, Key)>,
    /// The sockets of connections, by their local and remote address.
    connections: BTreeMap<(SocketAddr, SocketAddr), Key>,
    /// The next deadline of each connection.
    timers: BTreeSet<(Nanos, Key)>,
    /// When each `TIME_WAIT` ends. That matters only when a port is needed, so it takes no timer.
    time_waits: VecDeque<(Nanos, Key)>,
    /// The ports that have refused a connection, and have had no listener since.
    refusing_ports: BTreeSet<u16>,
}

/// The reason why a socket exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    File,
    /// The socket has not been accepted yet.
    Listener(Key),
    /// The socket has been closed, and lasts as long as its connection.
    Orphan,
}

#[derive(Clone, Debug, Default)]
struct Listener {
    backlog: usize,
    /// The accept queue.
    established: VecDeque<Key>,
}

/// The bytes in a socket's two buffers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Queued {
    pub(super) unread: usize,
    pub(super) unacknowledged: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) common: Common,
    pub(super) local: SocketAddr,
    /// What the program has bound. A failed `connect` returns to it.
    bound: SocketAddr,
    owner: Owner,
    listener: Option<Listener>,
    pub(super) connection: Option<Connection>,
    /// Whether `connect` has yet to report its result.
    is_connecting: bool,
    /// The socket's entry in [`Layer::timers`].
    timer: Option<Nanos>,
}

impl Socket {
    pub(super) fn new(common: Common) -> Self {
        let local = address::unbound(common.family);
        Self {
            common,
            local,
            bound: local,
            owner: Owner::File,
            listener: None,
            connection: None,
            is_connecting: false,
            timer: None,
        }
    }

    pub(super) const fn is_listening(&self) -> bool {
        self.listener.is_some()
    }

    /// The number of connections that wait for `accept`.
    pub(super) fn unaccepted(&self) -> usize {
        self.listener.as_ref().map_or(0, |listener| listener.established.len())
    }

    pub(super) fn peer(&self) -> Option<SocketAddr> {
        let connection = self.connection.as_ref()?;
        (connection.state == State::Established).then_some(connection.peer)
    }

    /// Fails for a listener, which has no buffers.
    pub(super) fn queued(&self) -> Result<Queued, Errno> {
        if self.is_listening() {
            return Err(Errno::EINVAL);
        }
        let connection = self.connection.as_ref();
        Ok(Queued {
            unread: connection.map_or(0, Connection::unread),
            unacknowledged: connection.map_or(0, Connection::unacknowledged),
        })
    }

    /// The distance from the reader to the mark of urgent data, if there is one.
    pub(super) fn bytes_before_mark(&self) -> Option<usize> {
        self.connection.as_ref()?.bytes_before_mark()
    }

    /// `FIONREAD`. It counts only up to the mark, unless urgent data is inline.
    pub(super) fn readable(&self) -> Result<usize, Errno> {
        let unread = self.queued()?.unread;
        if let Some(distance) = self.bytes_before_mark()
            && !self.common.options.is_on(SO_OOBINLINE)
        {
            return Ok(unread.min(distance));
        }
        Ok(unread)
    }

    pub(super) fn readiness(&self) -> Readiness {
        let options = &self.common.options;
        self.common.readiness(match (&self.listener, &self.connection) {
            (Some(listener), _) => when(!listener.established.is_empty(), IN),
            // Linux reports an unconnected socket as hung up.
            (None, None) => OUT | HUP,
            (None, Some(connection)) if connection.is_opening() => 0,
            (None, Some(connection)) => {
                let available = connection.unread() - connection.bytes_to_skip(options);
                when(available >= options.get(SO_RCVLOWAT) as usize, IN)
                    | when(connection.has_urgent_byte(), PRI)
                    | when(self.common.shutdown.write || connection.is_writable(options), OUT)
            }
        })
    }

    /// How long `close` may wait under `SO_LINGER`, unless the peer has everything.
    pub(super) fn linger(&self) -> Option<Nanos> {
        let connection = self.connection.as_ref()?;
        if self.owner != Owner::Orphan || connection.has_ended() {
            return None;
        }
        self.common.options.linger
    }

    fn scope(&self) -> Scope {
        Scope::new(&self.common, self.local.ip())
    }

    /// Whether this socket keeps `new` from using its port on the addresses of `scope`.
    fn excludes(&self, new: &Common, scope: Scope) -> bool {
        let both = |option| self.common.options.is_on(option) && new.options.is_on(option);
        // `socket(7)`: `SO_REUSEADDR` does not allow sharing a port with a listener.
        let shares = both(SO_REUSEPORT) || both(SO_REUSEADDR) && !self.is_listening();
        !shares && self.scope().overlaps(scope)
    }
}

fn on_port(set: &BTreeSet<(u16, Key)>, port: u16) -> impl Iterator<Item = Key> {
    set.range((port, 0)..=(port, Key::MAX)).map(|(_, key)| *key)
}

impl Layer {
    /// Whether the socket `key` may take this address.
    fn is_free(&self, key: Key, address: SocketAddr) -> bool {
        let common = &self.sockets[key].common;
        let scope = Scope::new(common, address.ip());
        on_port(&self.ports, address.port())
            .all(|other| other == key || !self.sockets[other].excludes(common, scope))
    }

    fn set_local(&mut self, key: Key, local: SocketAddr) {
        let old = std::mem::replace(&mut self.sockets[key].local, local);
        self.ports.remove(&(old.port(), key));
        if local.port() != 0 {
            self.ports.insert((local.port(), key));
        }
    }

    fn remove(&mut self, key: Key) {
        let socket = self.sockets.remove(key);
        self.ports.remove(&(socket.local.port(), key));
    }
}

/// The addresses at which TCP sockets listen on this port.
pub(crate) fn listeners(kernel: &Kernel, port: u16) -> impl Iterator<Item = SocketAddr> {
    on_port(&kernel.net.tcp.listeners, port).map(|key| kernel.net.tcp.sockets[key].local)
}

/// Whether the socket at `local` has opened its connection to `peer`.
pub(super) fn is_outgoing(kernel: &Kernel, local: SocketAddr, peer: SocketAddr) -> bool {
    let layer = &kernel.net.tcp;
    let socket = layer.connections.get(&(local, peer)).map(|key| &layer.sockets[*key]);
    match socket.and_then(|socket| socket.connection.as_ref()) {
        Some(connection) => connection.is_outgoing,
        None => listeners(kernel, local.port()).next().is_none(),
    }
}

/// The ports that have refused a connection, and have had no listener since.
pub(crate) const fn refusing_ports(kernel: &Kernel) -> &BTreeSet<u16> {
    &kernel.net.tcp.refusing_ports
}

/// When [`expire`] has work.
pub(super) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    kernel.net.tcp.timers.first().map(|(at, _)| *at)
}

pub(super) fn expire(kernel: &mut Kernel) {
    let now = kernel.now();
    while let Some(&(at, key)) = kernel.net.tcp.timers.first()
        && at <= now
    {
        drive(kernel, key, |connection, common| connection.expire(common, now));
    }
}

fn end_time_waits(kernel: &mut Kernel) {
    let now = kernel.now();
    while let Some((_, key)) = kernel.net.tcp.time_waits.pop_front_if(|(at, _)| *at <= now) {
        drive(kernel, key, |connection, _| {
            if connection.state == State::TimeWait {
                connection.state = State::Closed;
            }
        });
    }
}

/// Applies `change` to the connection of a socket, if it has one. Then sends its segments, sets its
/// timer, and frees what it no longer needs. This may remove a socket that has no open file.
fn drive(kernel: &mut Kernel, key: Key, change: impl FnOnce(&mut Connection, &mut Common)) {
    let now = kernel.now();
    let layer = &mut kernel.net.tcp;
    let Some(socket) = layer.sockets.get_mut(key) else { return };
    let Some(connection) = &mut socket.connection else { return };
    let before = connection.state;
    change(connection, &mut socket.common);
    connection.transmit(&socket.common.options, now);
    let local = socket.local;
    let peer = connection.peer;
    let state = connection.state;
    let segments = std::mem::take(&mut connection.outbox);

    let timer = connection.deadline(&socket.common.options);
    if timer != socket.timer {
        if let Some(at) = socket.timer {
            layer.timers.remove(&(at, key));
        }
        if let Some(at) = timer {
            layer.timers.insert((at, key));
        }
        socket.timer = timer;
    }

    let owner = socket.owner;
    let bound = socket.bound;
    if state == State::Closed && before != State::Closed {
        layer.connections.remove(&(local, peer));
        // A port that the program has bound stays taken until the socket is closed.
        if bound.port() == 0 {
            layer.ports.remove(&(local.port(), key));
        }
    }

    match (before, state, owner) {
        (State::Established, State::TimeWait, _) => {
            layer.time_waits.push_back((now + TIME_WAIT_LENGTH, key));
        }
        (State::SynReceived, State::Established, Owner::Listener(parent)) => {
            let parent = &mut layer.sockets[parent];
            parent.listener.as_mut().expect("it has a child").established.push_back(key);
            parent.common.read_edges += 1;
        }
        (State::SynReceived, State::Closed, _) | (_, State::Closed, Owner::Orphan) => {
            layer.remove(key);
        }
        _ => {}
    }

    // This comes last, because a peer on the same machine answers at once, and drives this socket
    // again.
    for segment in segments {
        ip::send(kernel, local, peer, Body::Segment(segment));
    }
    ip::deliver_looped(kernel);
}

/// Ends all connections to other machines, as if something in between had reset both of their ends.
pub(crate) fn reset_connections(kernel: &mut Kernel) {
    for key in remote_connections(kernel) {
        drive(kernel, key, |connection, common| connection.abort(common, Errno::ECONNRESET));
    }
}

/// Ends the connections that `is_chosen` selects by their local and their remote address.
pub(super) fn reset_where(kernel: &mut Kernel, is_chosen: impl Fn(SocketAddr, SocketAddr) -> bool) {
    let all = kernel.net.tcp.connections.iter();
    let chosen = all.filter(|((local, peer), _)| is_chosen(*local, *peer));
    for key in Vec::from_iter(chosen.map(|(_, key)| *key)) {
        drive(kernel, key, |connection, common| {
            // The reset of its peer may have ended it already.
            if connection.state == State::Established {
                connection.abort(common, Errno::ECONNRESET);
            }
        });
    }
}

/// Acknowledges all that has arrived from other machines, even if that was done before.
pub(crate) fn acknowledge_connections(kernel: &mut Kernel) {
    for key in remote_connections(kernel) {
        drive(kernel, key, |connection, common| {
            if connection.state == State::Established {
                connection.send_control(Control::Ack, &common.options);
            }
        });
    }
}

fn remote_connections(kernel: &Kernel) -> Vec<Key> {
    let all = kernel.net.tcp.connections.iter();
    let remote = all.filter(|((_, peer), _)| !ip::is_own(&kernel.config, peer.ip()));
    remote.map(|(_, key)| *key).collect()
}

/// The tags of the connections from other machines on which nothing has arrived for `timeout`.
pub(crate) fn idle_connections(kernel: &Kernel, timeout: Nanos) -> Vec<(u32, u32)> {
    let tcp = &kernel.net.tcp;
    let remote =
        tcp.connections.iter().filter(|((_, peer), _)| !ip::is_own(&kernel.config, peer.ip()));
    let connections = remote.filter_map(|(_, key)| tcp.sockets[*key].connection.as_ref());
    connections.filter_map(|connection| connection.tags_if_idle(kernel.now(), timeout)).collect()
}

/// Silently forgets the connections of closed sockets, including those in `TIME_WAIT`.
pub(crate) fn drop_orphans(kernel: &mut Kernel) {
    for key in kernel.net.tcp.sockets.select(|socket| socket.owner == Owner::Orphan) {
        drive(kernel, key, |connection, _| connection.state = State::Closed);
    }
}

/// Lets the connection of a socket act on changed options.
pub(super) fn refresh(kernel: &mut Kernel, key: Key) {
    drive(kernel, key, |_, _| {});
}

pub(super) fn acknowledge_quickly(kernel: &mut Kernel, key: Key) {
    let now = kernel.now();
    drive(kernel, key, |connection, _| connection.acknowledge_quickly(now));
}

/// Gives a socket a connection: an active one, or a passive one in response to `syn`.
fn open(kernel: &mut Kernel, key: Key, peer: SocketAddr, syn: Option<&Segment>) {
    // Keys start over after a power loss. The wall clock keeps new connections distinct from old
    // ones.
    let subject = [key, address::subject(peer), kernel.clocks.realtime];
    let tag = kernel.seed.draw("initial sequence number", &subject) as u32;
    let now = kernel.now();
    let is_local = ip::is_own(&kernel.config, peer.ip());
    let socket = &mut kernel.net.tcp.sockets[key];
    let options = &socket.common.options;
    socket.connection = Some(Connection::open(peer, is_local, tag, syn, options, now));
    kernel.net.tcp.connections.insert((socket.local, peer), key);
    refresh(kernel, key);
}

/// Passes an incoming segment to its connection or to a listener, or answers it with a reset.
pub(super) fn arrive(kernel: &mut Kernel, from: SocketAddr, to: SocketAddr, segment: Segment) {
    let now = kernel.now();
    let layer = &kernel.net.tcp;

    // As on Linux, the accept queue holds one connection more than the backlog.
    let is_full = |key: Key| {
        let listener = layer.sockets[key].listener.as_ref();
        listener.is_some_and(|listener| listener.established.len() > listener.backlog)
    };
    if let Some(&key) = layer.connections.get(&(to, from)) {
        let socket = &layer.sockets[key];
        let connection = socket.connection.as_ref().expect("the index has only connections");
        if connection.owns(&segment) {
            // A full queue drops the end of a handshake, which retransmissions complete later.
            let must_wait = connection.state == State::SynReceived
                && segment.control != Control::Reset
                && matches!(socket.owner, Owner::Listener(parent) if is_full(parent));
            if !must_wait {
                drive(kernel, key, |connection, common| connection.arrive(segment, common, now));
            }
            return;
        }

        // A new connection may replace one in `TIME_WAIT`.
        if segment.control == Control::Syn && connection.state == State::TimeWait {
            drive(kernel, key, |connection, _| connection.state = State::Closed);
            return arrive(kernel, from, to, segment);
        }
        if segment.control == Control::Syn {
            // A peer that has forgotten the old connection answers with a reset (RFC 5961).
            return drive(kernel, key, |old, common| {
                old.send_control(Control::Ack, &common.options);
            });
        }
    }

    let listeners = on_port(&layer.listeners, to.port())
        .map(|key| (layer.sockets[key].scope(), key))
        .filter(|(scope, _)| segment.control == Control::Syn && scope.contains(to.ip()))
        .map(|(scope, key)| (scope.rank(), key));
    match ip::pick(kernel, &listeners.collect::<Vec<_>>(), from) {
        // The SYN is dropped, so that the client tries again.
        Some(parent) if is_full(parent) => {}
        Some(parent) => {
            let layer = &mut kernel.net.tcp;
            let child = Socket::new(layer.sockets[parent].common.inherit());
            let key = layer.sockets.insert(Socket { owner: Owner::Listener(parent), ..child });
            layer.set_local(key, to);
            open(kernel, key, from, Some(&segment));
        }
        None if segment.control == Control::Reset => {}
        None => {
            if segment.control == Control::Syn {
                kernel.net.tcp.refusing_ports.insert(to.port());
            }
            ip::send(kernel, to, from, Body::Segment(segment.reset()));
        }
    }
}

/// Fails the connection attempt with the initial sequence number `tag`, because its peer does not
/// exist.
pub(super) fn report_unreachable(kernel: &mut Kernel, peer: SocketAddr, to: SocketAddr, tag: u32) {
    let Some(&key) = kernel.net.tcp.connections.get(&(to, peer)) else { return };
    drive(kernel, key, |connection, common| {
        if connection.state == State::SynSent && connection.own_tag == tag {
            connection.fail(common, Errno::EHOSTUNREACH);
        }
    });
}

pub(super) fn bind(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    let socket = &kernel.net.tcp.sockets[key];
    let address = ip::bindable(&kernel.config, &socket.common, name)?;
    if socket.local.port() != 0 {
        return Err(Errno::EINVAL);
    }
    let address = claim(kernel, key, address)?;
    kernel.net.tcp.sockets[key].bound = address;
    Ok(())
}

/// Gives a socket an address. For port zero, it picks one that no socket uses.
fn claim(kernel: &mut Kernel, key: Key, mut address: SocketAddr) -> Result<SocketAddr, Errno> {
    end_time_waits(kernel);
    if address.port() == 0 {
        let is_unused =
            |kernel: &Kernel, port| on_port(&kernel.net.tcp.ports, port).next().is_none();
        let port = ip::ephemeral_ports(kernel, None).find(|port| is_unused(kernel, *port));
        address.set_port(port.ok_or(Errno::EADDRINUSE)?);
    }
    if !kernel.net.tcp.is_free(key, address) {
        return Err(Errno::EADDRINUSE);
    }
    kernel.net.tcp.set_local(key, address);
    Ok(address)
}

pub(super) fn listen(kernel: &mut Kernel, key: Key, backlog: usize) -> Result<(), Errno> {
    let socket = &kernel.net.tcp.sockets[key];
    if socket.connection.is_some() {
        return Err(Errno::EINVAL);
    }

    // Check the address again: `SO_REUSEADDR` lets two sockets bind it, but only one listen.
    let port = claim(kernel, key, socket.local)?.port();
    kernel.net.tcp.listeners.insert((port, key));
    kernel.net.tcp.refusing_ports.remove(&port);
    kernel.net.tcp.sockets[key].listener.get_or_insert_default().backlog = backlog;
    Ok(())
}

/// Returns the new socket and the address of its peer.
pub(super) fn accept(kernel: &mut Kernel, key: Key) -> Result<(Key, Vec<u8>), Errno> {
    let sockets = &mut kernel.net.tcp.sockets;
    let listener = sockets[key].listener.as_ref().ok_or(Errno::EINVAL)?;
    let child = *listener.established.front().ok_or(Errno::EAGAIN)?;
    sockets[key].listener.as_mut().expect("it listens").established.pop_front();
    let socket = &mut sockets[child];
    socket.owner = Owner::File;
    let peer = socket.connection.as_ref().expect("it was established").peer;
    Ok((child, address::encode(socket.common.family, peer)))
}

/// Starts a connection and fails with `EINPROGRESS`. Later calls fail with `EALREADY` until one
/// can report the result.
pub(super) fn connect(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    if address::is_unspecified(name) {
        disconnect(kernel, key);
        return Ok(());
    }

    let socket = &kernel.net.tcp.sockets[key];
    match socket.connection.as_ref().map(|connection| connection.state) {
        None if !socket.is_listening() => {
            start(kernel, key, name)?;
            Err(Errno::EINPROGRESS)
        }
        _ if !socket.is_connecting => Err(Errno::EISCONN),
        Some(State::SynSent) => Err(Errno::EALREADY),
        Some(State::Closed) => {
            let error = socket.common.error.unwrap_or(Errno::ECONNABORTED);
            disconnect(kernel, key);
            Err(error)
        }
        _ => {
            kernel.net.tcp.sockets[key].is_connecting = false;
            Ok(())
        }
    }
}

/// Chooses the local address of an outgoing connection, and sends its SYN.
fn start(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    end_time_waits(kernel);
    let Socket { common, local, .. } = &kernel.net.tcp.sockets[key];
    let to = address::decode(common.family, name)?;
    let port = local.port();
    let route = ip::route(&kernel.config, common, local.ip(), to);
    if route == Err(Errno::ENETUNREACH) {
        kernel.scheduler.totals.unroutable_connects += 1;
    }
    let (source, peer) = route?;
    if ip::is_group(&kernel.config, peer.ip()) {
        return Err(Errno::ENETUNREACH);
    }

    // Connections to different peers can share an ephemeral port, unless a program has bound it.
    let is_new =
        |layer: &Layer, port| !layer.connections.contains_key(&((source, port).into(), peer));
    let port = match port {
        0 => ip::ephemeral_ports(kernel, Some(peer)).find(|port| {
            let layer = &kernel.net.tcp;
            let is_bound = |key| layer.sockets[key].bound.port() != 0;
            is_new(layer, *port)
                && !on_port(&layer.ports, *port).any(is_bound)
                && listeners(kernel, *port).next().is_none()
        }),
        _ => is_new(&kernel.net.tcp, port).then_some(port),
    };

    kernel.net.tcp.set_local(key, (source, port.ok_or(Errno::EADDRNOTAVAIL)?).into());
    let socket = &mut kernel.net.tcp.sockets[key];
    socket.is_connecting = true;
    socket.common.shutdown = Shutdown::default();
    open(kernel, key, peer, None);
    Ok(())
}

/// Resets the connection of a socket, or all that wait at a listener. It can be used again.
fn disconnect(kernel: &mut Kernel, key: Key) {
    let layer = &mut kernel.net.tcp;
    let port = layer.sockets[key].local.port();
    if layer.listeners.remove(&(port, key)) {
        for child in layer.sockets.select(|socket| socket.owner == Owner::Listener(key)) {
            kernel.net.tcp.sockets[child].owner = Owner::Orphan;
            drive(kernel, child, |connection, common| connection.abort(common, Errno::ECONNRESET));
        }
    }

    drive(kernel, key, |connection, common| connection.abort(common, Errno::ECONNRESET));
    let socket = &mut kernel.net.tcp.sockets[key];
    socket.listener = None;
    socket.connection = None;
    socket.is_connecting = false;
    socket.common.error = None;
    socket.common.shutdown = Shutdown::default();
    socket.common.wake();
    let bound = socket.bound;
    kernel.net.tcp.set_local(key, bound);
}

/// Queues as many bytes as the send buffer takes, and returns their number.
///
/// With `MSG_OOB` in `flags`, the last queued byte is urgent, even after a short write.
pub(super) fn send(
    kernel: &mut Kernel,
    key: Key,
    bytes: &[u8],
    flags: u32,
) -> Result<usize, Errno> {
    let Socket { common, connection, .. } = &kernel.net.tcp.sockets[key];
    if let Some(error) = common.error {
        kernel.net.tcp.sockets[key].common.error = None;
        return Err(error);
    }

    let connection = connection.as_ref().ok_or(Errno::EPIPE)?;
    if connection.is_opening() {
        return Err(Errno::EAGAIN);
    }
    if common.shutdown.write {
        return Err(Errno::EPIPE);
    }
    if bytes.is_empty() {
        return Ok(0);
    }
    if connection.unacknowledged() >= connection.send_buffer(&common.options) {
        return Err(Errno::EAGAIN);
    }

    let now = kernel.now();
    let mut count = 0;
    drive(kernel, key, |connection, common| {
        count = connection.write(bytes, &common.options, now);
        if flags & MSG_OOB != 0 {
            connection.mark_urgent();
        }
        // A short write asks for a wakeup, even if the peer makes room at once.
        if count < bytes.len() {
            common.write_edges += 1;
        }
    });
    Ok(count)
}

pub(super) fn receive(
    kernel: &mut Kernel,
    key: Key,
    size: usize,
    peeks: bool,
) -> Result<Incoming, Errno> {
    let Socket { common, connection, .. } = &kernel.net.tcp.sockets[key];
    let connection = connection.as_ref().ok_or(Errno::ENOTCONN)?;
    let skipped = if size == 0 { 0 } else { connection.bytes_to_skip(&common.options) };
    if skipped > 0 && !peeks {
        discard_urgent_byte(kernel, key);
        return receive(kernel, key, size, peeks);
    }
    let bytes = connection.peek(skipped, size);

    // Buffered data and an orderly end take precedence over a pending error.
    if connection.unread() == skipped && !connection.has_peer_ended() {
        if !common.shutdown.read {
            return Err(Errno::EAGAIN);
        }
        kernel.net.tcp.sockets[key].common.take_error()?;
    } else if !peeks {
        let now = kernel.now();
        drive(kernel, key, |connection, common| {
            connection.consume(bytes.len(), &common.options, now);
        });
    }
    Ok(Incoming { bytes, ..Incoming::default() })
}

/// A normal read at the mark discards the urgent byte, even if it then finds nothing to return.
fn discard_urgent_byte(kernel: &mut Kernel, key: Key) {
    let now = kernel.now();
    drive(kernel, key, |connection, common| connection.consume(1, &common.options, now));
    // The read may block again, and would then count as a retry that has changed nothing.
    kernel.wait_queues.notify(Channel::Socket(SocketId::Tcp(key)));
}

/// Returns the urgent byte, or `None` if the stream has ended before it.
pub(super) fn receive_urgent(
    kernel: &mut Kernel,
    key: Key,
    peeks: bool,
) -> Result<Option<u8>, Errno> {
    let socket = &mut kernel.net.tcp.sockets[key];
    if socket.is_listening() {
        return Err(Errno::ENOTCONN);
    }
    let connection = socket.connection.as_mut().ok_or(Errno::EINVAL)?;
    connection.receive_urgent(&socket.common, peeks)
}

pub(super) fn shutdown(kernel: &mut Kernel, key: Key, directions: Shutdown) -> Result<(), Errno> {
    let socket = &kernel.net.tcp.sockets[key];
    match socket.connection.as_ref().map(|connection| connection.state) {
        None if socket.is_listening() && directions.read => disconnect(kernel, key),
        None if socket.is_listening() => {}
        None | Some(State::TimeWait | State::Closed) => return Err(Errno::ENOTCONN),
        Some(State::SynSent | State::SynReceived) => {
            drive(kernel, key, |connection, common| connection.fail(common, Errno::ECONNRESET));
        }
        Some(State::Established) => drive(kernel, key, |connection, common| {
            common.shut(directions);
            if directions.write {
                connection.finish();
            }
        }),
    }
    Ok(())
}

/// Closes a socket. Its connection lives on until the remaining data and the FIN are delivered.
pub(super) fn close(kernel: &mut Kernel, key: Key) {
    let now = kernel.now();
    if kernel.net.tcp.sockets[key].connection.is_none() {
        disconnect(kernel, key);
        return kernel.net.tcp.remove(key);
    }

    kernel.net.tcp.sockets[key].owner = Owner::Orphan;
    drive(kernel, key, |connection, common| {
        // Unread data (RFC 2525, section 2.17) or a linger time of zero causes a reset instead of a
        // FIN.
        let is_abrupt = connection.unread() > 0 || common.options.linger == Some(0);
        if connection.is_opening() || is_abrupt && !connection.is_over() {
            return connection.abort(common, Errno::ECONNRESET);
        }
        connection.orphaned_at = Some(now);
        connection.finish();
        common.shut(Shutdown::BOTH);
    });
}
