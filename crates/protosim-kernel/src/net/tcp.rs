//! TCP sockets: ports, listeners, and the way of segments to their [`Connection`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use super::address::{self, Scope};
use super::connection::{Connection, LINGERING, State};
use super::ip;
use super::options::{SO_RCVLOWAT, SO_REUSEADDR, SO_REUSEPORT};
use super::packet::{Body, Control, Segment};
use super::socket::{Common, Incoming, Shutdown};
use super::table::{Key, Table};
use crate::abi::*;
use crate::clock::Nanos;
use crate::kernel::Kernel;
use crate::poll::{HUP, IN, OUT, Readiness, when};

#[derive(Clone, Debug, Default)]
pub(super) struct Layer {
    pub(super) sockets: Table<Socket>,
    /// The sockets on each port.
    ports: BTreeSet<(u16, Key)>,
    listeners: BTreeSet<(u16, Key)>,
    /// The sockets of connections, by their local and remote address.
    connections: BTreeMap<(SocketAddr, SocketAddr), Key>,
    timers: BTreeSet<(Nanos, Key)>,
    /// When each `TIME_WAIT` ends. Nobody waits for that, so it takes no timer.
    lingering: VecDeque<(Nanos, Key)>,
}

/// Who keeps a socket alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    File,
    /// It has not been accepted yet.
    Listener(Key),
    /// It has been closed, and lasts as long as its connection.
    Nobody,
}

#[derive(Clone, Debug, Default)]
struct Listener {
    backlog: usize,
    established: VecDeque<Key>,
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
    timer: Option<Nanos>,
}

impl Socket {
    pub(super) fn new(common: Common) -> Self {
        let local = address::unbound(common.family);
        let owner = Owner::File;
        let listener = None;
        let connection = None;
        let bound = local;
        let is_connecting = false;
        let timer = None;
        Self { common, local, bound, owner, listener, connection, is_connecting, timer }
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

    /// The numbers of unread and of unacknowledged bytes.
    pub(super) fn queued(&self) -> Result<(usize, usize), Errno> {
        match &self.connection {
            _ if self.is_listening() => Err(Errno::EINVAL),
            Some(connection) => Ok((connection.unread(), connection.unacknowledged())),
            None => Ok((0, 0)),
        }
    }

    pub(super) fn readiness(&self) -> Readiness {
        let options = &self.common.options;
        self.common.readiness(match (&self.listener, &self.connection) {
            (Some(listener), _) => when(!listener.established.is_empty(), IN),
            (None, None) => OUT | HUP,
            (None, Some(connection)) if connection.is_opening() => 0,
            (None, Some(connection)) => {
                when(connection.unread() >= options.get(SO_RCVLOWAT) as usize, IN)
                    | when(self.common.shutdown.write || connection.is_writable(options), OUT)
            }
        })
    }

    /// How long `close` may wait under `SO_LINGER`, unless the peer has everything.
    pub(super) fn linger(&self) -> Option<Nanos> {
        let connection = self.connection.as_ref().filter(|_| self.owner == Owner::Nobody)?;
        self.common.options.linger.filter(|_| !connection.has_ended())
    }

    fn scope(&self) -> Scope {
        Scope::new(&self.common, self.local.ip())
    }

    /// Whether this socket keeps `new` from using its port on the addresses of `scope`.
    fn excludes(&self, new: &Common, scope: Scope) -> bool {
        let both = |option| self.common.options.is_on(option) && new.options.is_on(option);
        let shares = both(SO_REUSEPORT) || both(SO_REUSEADDR) && !self.is_listening();
        !shares && self.scope().overlaps(scope)
    }
}

fn on_port(set: &BTreeSet<(u16, Key)>, port: u16) -> impl Iterator<Item = Key> {
    set.range((port, 0)..=(port, Key::MAX)).map(|(_, key)| *key)
}

impl Layer {
    fn is_free(&self, key: Key, address: SocketAddr) -> bool {
        let common = &self.sockets[key].common;
        let scope = Scope::new(common, address.ip());
        on_port(&self.ports, address.port())
            .all(|other| other == key || !self.sockets[other].excludes(common, scope))
    }

    fn place(&mut self, key: Key, local: SocketAddr) {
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

/// When [`expire`] has work.
pub(crate) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    kernel.net.tcp.timers.first().map(|(at, _)| *at)
}

pub(crate) fn expire(kernel: &mut Kernel) {
    let now = kernel.now();
    while let Some(&(at, key)) = kernel.net.tcp.timers.first()
        && at <= now
    {
        drive(kernel, key, |connection, common| connection.expire(common, now));
    }
}

fn end_time_waits(kernel: &mut Kernel) {
    let now = kernel.now();
    while let Some((_, key)) = kernel.net.tcp.lingering.pop_front_if(|(at, _)| *at <= now) {
        drive(kernel, key, |connection, _| {
            if connection.state == State::TimeWait {
                connection.state = State::Closed;
            }
        });
    }
}

/// Changes the connection of a socket, if it has one. Then sends its segments, sets its timer, and
/// frees what it no longer needs.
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
        socket.timer.map(|at| layer.timers.remove(&(at, key)));
        layer.timers.extend(timer.map(|at| (at, key)));
        socket.timer = timer;
    }
    let owner = socket.owner;
    let bound = socket.bound;
    if state == State::Closed && before != State::Closed {
        layer.connections.remove(&(local, peer));
        if bound.port() == 0 {
            layer.ports.remove(&(local.port(), key));
        }
    }
    match (before, state, owner) {
        (State::Established, State::TimeWait, _) => {
            layer.lingering.push_back((now + LINGERING, key));
        }
        (State::SynReceived, State::Established, Owner::Listener(parent)) => {
            let parent = &mut layer.sockets[parent];
            parent.listener.as_mut().expect("it has a child").established.push_back(key);
            parent.common.read_edges += 1;
        }
        (State::SynReceived, State::Closed, _) | (_, State::Closed, Owner::Nobody) => {
            layer.remove(key);
        }
        _ => {}
    }
    for segment in segments {
        ip::send(kernel, local, peer, Body::Segment(segment));
    }
    ip::deliver_looped(kernel);
}

/// Ends all connections to other machines, as if something in between had reset both of their ends.
pub(crate) fn reset_connections(kernel: &mut Kernel) {
    let all = kernel.net.tcp.connections.iter();
    let remote = all.filter(|((_, peer), _)| !ip::is_own(&kernel.config, peer.ip()));
    let keys: Vec<_> = remote.map(|(_, key)| *key).collect();
    for key in keys {
        drive(kernel, key, |connection, common| connection.abort(common, Errno::ECONNRESET));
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

fn open(kernel: &mut Kernel, key: Key, peer: SocketAddr, syn: Option<&Segment>) {
    // The real time tells connections from those before a power loss.
    let subject = [key, address::subject(peer), kernel.clocks.realtime];
    let tag = kernel.seed.draw("initial sequence number", &subject) as u32;
    let now = kernel.now();
    let is_local = ip::is_own(&kernel.config, peer.ip());
    let socket = &mut kernel.net.tcp.sockets[key];
    let options = &socket.common.options;
    socket.connection = Some(Connection::open((peer, is_local), tag, syn, options, now));
    kernel.net.tcp.connections.insert((socket.local, peer), key);
    refresh(kernel, key);
}

pub(super) fn arrive(kernel: &mut Kernel, from: SocketAddr, to: SocketAddr, segment: Segment) {
    let now = kernel.now();
    let layer = &kernel.net.tcp;
    let is_full = |key: Key| {
        let listener = layer.sockets[key].listener.as_ref();
        listener.is_some_and(|listener| listener.established.len() > listener.backlog)
    };
    if let Some(&key) = layer.connections.get(&(to, from)) {
        let socket = &layer.sockets[key];
        let connection = socket.connection.as_ref().expect("the index has only connections");
        if connection.owns(&segment) {
            let must_wait = connection.state == State::SynReceived
                && segment.control != Control::Reset
                && matches!(socket.owner, Owner::Listener(parent) if is_full(parent));
            if !must_wait {
                drive(kernel, key, |connection, common| connection.arrive(segment, common, now));
            }
            return;
        }
        if segment.control == Control::Syn && connection.state == State::TimeWait {
            drive(kernel, key, |connection, _| connection.state = State::Closed);
            return arrive(kernel, from, to, segment);
        }
        if segment.control == Control::Syn {
            // A peer that has forgotten the old connection answers with a reset (RFC 5961).
            return drive(kernel, key, |old, common| old.signal(Control::Ack, &common.options));
        }
    }
    let listeners = on_port(&layer.listeners, to.port())
        .map(|key| (layer.sockets[key].scope(), key))
        .filter(|(scope, _)| segment.control == Control::Syn && scope.contains(to.ip()))
        .map(|(scope, key)| (scope.rank(), key));
    match ip::pick(kernel, &listeners.collect::<Vec<_>>(), from) {
        Some(parent) if is_full(parent) => {}
        Some(parent) => {
            let layer = &mut kernel.net.tcp;
            let child = Socket::new(layer.sockets[parent].common.inherit());
            let key = layer.sockets.insert(Socket { owner: Owner::Listener(parent), ..child });
            layer.place(key, to);
            open(kernel, key, from, Some(&segment));
        }
        None if segment.control == Control::Reset => {}
        None => ip::send(kernel, to, from, Body::Segment(segment.reset())),
    }
}

pub(super) fn report_unreachable(kernel: &mut Kernel, peer: SocketAddr, to: SocketAddr, tag: u32) {
    let Some(&key) = kernel.net.tcp.connections.get(&(to, peer)) else { return };
    drive(kernel, key, |connection, common| {
        if connection.state == State::SynSent && connection.tags.0 == tag {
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
    kernel.net.tcp.place(key, address);
    Ok(address)
}

pub(super) fn listen(kernel: &mut Kernel, key: Key, backlog: usize) -> Result<(), Errno> {
    let socket = &kernel.net.tcp.sockets[key];
    if socket.connection.is_some() {
        return Err(Errno::EINVAL);
    }
    let port = claim(kernel, key, socket.local)?.port();
    kernel.net.tcp.listeners.insert((port, key));
    kernel.net.tcp.sockets[key].listener.get_or_insert_default().backlog = backlog;
    Ok(())
}

/// Returns the new socket and the address of its peer.
pub(super) fn accept(kernel: &mut Kernel, key: Key) -> Result<(Key, Vec<u8>), Errno> {
    let sockets = &mut kernel.net.tcp.sockets;
    let listener = sockets[key].listener.as_ref().ok_or(Errno::EINVAL)?;
    let child = *listener.established.front().ok_or(Errno::EAGAIN)?;
    sockets[key].listener.as_mut().map(|listener| listener.established.pop_front());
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
        None if !socket.is_listening() => start(kernel, key, name).and(Err(Errno::EINPROGRESS)),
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

fn start(kernel: &mut Kernel, key: Key, name: &[u8]) -> Result<(), Errno> {
    end_time_waits(kernel);
    let Socket { common, local, .. } = &kernel.net.tcp.sockets[key];
    let to = address::decode(common.family, name)?;
    let port = local.port();
    let (source, peer) = ip::route(&kernel.config, common, local.ip(), to)?;
    if ip::is_group(&kernel.config, peer.ip()) {
        return Err(Errno::ENETUNREACH);
    }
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
    kernel.net.tcp.place(key, (source, port.ok_or(Errno::EADDRNOTAVAIL)?).into());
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
            kernel.net.tcp.sockets[child].owner = Owner::Nobody;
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
    kernel.net.tcp.place(key, bound);
}

pub(super) fn send(kernel: &mut Kernel, key: Key, bytes: &[u8]) -> Result<usize, Errno> {
    let Socket { common, connection, .. } = &kernel.net.tcp.sockets[key];
    match connection {
        _ if common.error.is_some() => {
            return kernel.net.tcp.sockets[key].common.take_error().map(|()| 0);
        }
        Some(connection) if connection.is_opening() => return Err(Errno::EAGAIN),
        Some(_) if !common.shutdown.write && bytes.is_empty() => return Ok(0),
        Some(connection) if !common.shutdown.write => {
            if connection.unacknowledged() >= connection.send_buffer(&common.options) {
                return Err(Errno::EAGAIN);
            }
        }
        _ => return Err(Errno::EPIPE),
    }
    let now = kernel.now();
    let mut count = 0;
    drive(kernel, key, |connection, common| {
        count = connection.write(bytes, &common.options, now);
        // A short write asks for a wakeup, even if the peer makes room at once.
        common.write_edges += u64::from(count < bytes.len());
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
    let bytes = connection.peek(size);
    if connection.unread() == 0 && !connection.has_peer_ended() {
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

pub(super) fn close(kernel: &mut Kernel, key: Key) {
    let now = kernel.now();
    if kernel.net.tcp.sockets[key].connection.is_none() {
        disconnect(kernel, key);
        return kernel.net.tcp.remove(key);
    }
    kernel.net.tcp.sockets[key].owner = Owner::Nobody;
    drive(kernel, key, |connection, common| {
        let is_abrupt = connection.unread() > 0 || common.options.linger == Some(0);
        if connection.is_opening() || is_abrupt && !connection.is_over() {
            return connection.abort(common, Errno::ECONNRESET);
        }
        connection.orphaned_at = Some(now);
        connection.finish();
        common.shut(Shutdown::BOTH);
    });
}
