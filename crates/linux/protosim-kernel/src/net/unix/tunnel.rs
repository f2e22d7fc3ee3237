//! Unix sockets between machines that share a volume.
//!
//! A *proxy* is a local socket without a process, which stands for a socket of another machine.
//! Programs connect and send to it as usual. After each step, [`take`] turns what the proxies have
//! received into [`SocketChange`]s, and the other machine replays those from a proxy of its own.
//!
//! The simulator delivers the changes reliably and in order. They never enter its network.

use std::collections::{BTreeMap, VecDeque};

use super::{Address, DATAGRAMS_MAX, Layer, Listener, Message, Socket, release, shutdown};
use crate::abi::Errno;
use crate::config::Owner;
use crate::kernel::Kernel;
use crate::net::socket::{Common, Family, Shutdown, Type, true_size};
use crate::net::table::Key;
use crate::platform::Platform;
use crate::process::Pid;
use crate::wait_queues::Channel;
use crate::{descriptors, fs};

/// A socket anywhere in the cluster. A connection is named after the proxy on its client's side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct GlobalKey {
    machine: u8,
    key: Key,
}

/// What one machine tells others about its sockets on shared volumes.
#[derive(Clone, Debug)]
pub struct SocketChange {
    from: u8,
    /// The number of the receiving machine, or `None` for all.
    pub to: Option<u8>,
    action: Action,
}

#[derive(Clone, Debug)]
enum Action {
    /// The machine has started, and has no sockets.
    Booted,
    Bound(Key, Binding),
    Unbound(Key),
    Datagram {
        to: Key,
        bytes: Vec<u8>,
        name: Vec<u8>,
    },
    Connect {
        id: GlobalKey,
        listener: Key,
        owner: Owner,
    },
    Data(GlobalKey, Vec<u8>),
    Status(GlobalKey, Status),
    Close {
        id: GlobalKey,
        is_abrupt: bool,
    },
}

/// A socket that takes connections or datagrams at a shared path.
#[derive(Clone, Debug)]
struct Binding {
    path: Vec<u8>,
    name: Vec<u8>,
    kind: Type,
    backlog: Option<usize>,
    owner: Owner,
}

/// The state of a program's end of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Status {
    shutdown: Shutdown,
    /// Whether this end has so much unread data that the other end must keep the rest.
    is_full: bool,
}

#[derive(Clone, Copy, Debug)]
struct Connection {
    proxy: Key,
    remote_machine: u8,
    /// The last status that was sent, and the last one that has arrived.
    local: Status,
    remote: Status,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Tunnels {
    has_booted: bool,
    /// The local sockets that the other machines know.
    announced: BTreeMap<Key, Binding>,
    /// The proxy of each remote binding, and the user behind it.
    bindings: BTreeMap<GlobalKey, (Key, Owner)>,
    connections: BTreeMap<GlobalKey, Connection>,
    outbox: Vec<(Option<u8>, Action)>,
}

impl Tunnels {
    /// The remote user behind a bound socket. `None` if it is no proxy.
    pub(super) fn owner_of(&self, key: Key) -> Option<Owner> {
        self.bindings.values().find(|(proxy, _)| *proxy == key).map(|(_, owner)| *owner)
    }

    fn send(&mut self, to: u8, action: Action) {
        self.outbox.push((Some(to), action));
    }

    fn add_connection(&mut self, id: GlobalKey, proxy: Key, remote_machine: u8) {
        let status = Status::default();
        self.connections
            .insert(id, Connection { proxy, remote_machine, local: status, remote: status });
    }
}

impl Layer {
    pub(super) fn set_remote_owner(&mut self, key: Key, owner: Option<Owner>) {
        self.sockets[key].peer.as_mut().expect("it is connected").remote_owner = owner;
    }

    /// The program's socket at the other end of a proxy, unless it is closed.
    fn partner(&self, proxy: Key) -> Option<Key> {
        let key = self.sockets[proxy].peer.as_ref()?.key;
        self.sockets.get(key).map(|_| key)
    }

    fn deliver(&mut self, sender: Key, to: Key, bytes: &[u8], name: &[u8]) {
        if let Some(sender) = self.sockets.get_mut(sender) {
            sender.charged += true_size(bytes.len());
        }
        let receiver = &mut self.sockets[to];
        receiver.queue.push_back(Message {
            bytes: bytes.to_vec(),
            read: 0,
            files: Vec::new(),
            sender,
            pid: 0,
            name: name.to_vec(),
        });
        receiver.common.read_edges += 1;
    }

    /// Queues a connection at a listener. Returns the proxy of the client, unless it is refused.
    fn accept_remote(&mut self, listener: Key, owner: Owner) -> Option<Key> {
        let server = self.sockets.get(listener)?;
        let pid = server.listener.as_ref()?.pid;
        let client = Socket::new(Common::new(Family::Unix, server.common.kind));
        let child = Socket { name: server.name.clone(), ..Socket::new(server.common.inherit()) };
        let proxy = self.sockets.insert(client);
        let child = self.sockets.insert(child);
        self.join([(proxy, 0), (child, pid)]);
        self.set_remote_owner(child, Some(owner));

        let server = &mut self.sockets[listener];
        server.listener.as_mut()?.waiting.push_back(child);
        server.common.read_edges += 1;
        Some(proxy)
    }
}

fn owner_of_process(kernel: &Kernel, pid: Pid) -> Owner {
    kernel.tasks.credentials(pid).map(|credentials| credentials.owner()).unwrap_or_default()
}

/// The changes since the last call, on the machine with the number `own`.
pub(crate) fn take(kernel: &mut Kernel, platform: &mut dyn Platform, own: u8) -> Vec<SocketChange> {
    let tunnels = &mut kernel.net.unix.tunnels;
    if !std::mem::replace(&mut tunnels.has_booted, true) {
        tunnels.outbox.push((None, Action::Booted));
    }
    announce_bindings(kernel, platform);

    for (remote, (proxy, _)) in kernel.net.unix.tunnels.bindings.clone() {
        for Message { bytes, name, .. } in drain(kernel, platform, proxy) {
            let action = Action::Datagram { to: remote.key, bytes, name };
            kernel.net.unix.tunnels.send(remote.machine, action);
        }
        while let Ok((child, _)) = super::accept(kernel, proxy) {
            let client = kernel.net.unix.sockets[child].peer.as_ref().expect("it is connected");
            let owner = owner_of_process(kernel, client.pid);
            let id = GlobalKey { machine: own, key: child };
            let tunnels = &mut kernel.net.unix.tunnels;
            tunnels.add_connection(id, child, remote.machine);
            tunnels.send(remote.machine, Action::Connect { id, listener: remote.key, owner });
        }
    }
    for (id, connection) in kernel.net.unix.tunnels.connections.clone() {
        forward(kernel, platform, id, connection);
    }

    let outbox = kernel.net.unix.tunnels.outbox.drain(..);
    outbox.map(|(to, action)| SocketChange { from: own, to, action }).collect()
}

fn announce_bindings(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let Layer { sockets, by_address, tunnels } = &mut kernel.net.unix;
    for (key, _) in tunnels.announced.extract_if(.., |key, _| sockets.get(*key).is_none()) {
        tunnels.outbox.push((None, Action::Unbound(key)));
    }

    for (address, key) in by_address.clone() {
        let Layer { sockets, tunnels, .. } = &kernel.net.unix;
        let Address::Node(ino) = address else { continue };
        if tunnels.announced.contains_key(&key) || tunnels.owner_of(key).is_some() {
            continue;
        }
        let socket = &sockets[key];
        if !socket.is_listening() && !socket.is_connectionless() {
            continue;
        }
        let Some(path) = kernel.fs.shared_path(ino) else { continue };

        let listener = socket.listener.as_ref();
        let binding = Binding {
            path,
            name: socket.name.clone(),
            kind: socket.common.kind,
            backlog: listener.map(|listener| listener.backlog),
            owner: owner_of_process(kernel, listener.map_or(0, |listener| listener.pid)),
        };
        // This machine may have the same volume at a second path.
        bind_all_mounts(kernel, platform, &binding.path, key);
        let tunnels = &mut kernel.net.unix.tunnels;
        tunnels.announced.insert(key, binding.clone());
        tunnels.outbox.push((None, Action::Bound(key, binding)));
    }
}

fn bind_all_mounts(kernel: &mut Kernel, platform: &mut dyn Platform, path: &[u8], key: Key) {
    for ino in fs::shared_nodes(kernel, platform, path) {
        kernel.net.unix.by_address.insert(Address::Node(ino), key);
    }
}

/// Takes the messages of a proxy, which makes room for their senders.
fn drain(kernel: &mut Kernel, platform: &mut dyn Platform, proxy: Key) -> VecDeque<Message> {
    if kernel.net.unix.sockets[proxy].queue.is_empty() {
        return VecDeque::new();
    }
    let messages = std::mem::take(&mut kernel.net.unix.sockets[proxy].queue);
    kernel.wait_queues.notify(Channel::Anything);
    for message in &messages {
        kernel.net.unix.discharge(message);
        for file in &message.files {
            kernel.unsupported("passing a file descriptor to another container".into());
            descriptors::release(kernel, platform, *file);
        }
    }
    messages
}

/// Passes on what the program has done with its end of a connection.
fn forward(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    id: GlobalKey,
    connection: Connection,
) {
    let Connection { proxy, remote_machine, .. } = connection;
    let proxy_shutdown = kernel.net.unix.sockets[proxy].common.shutdown;
    // The end of a stream must follow all of its data.
    if !connection.remote.is_full || proxy_shutdown.read {
        for message in drain(kernel, platform, proxy) {
            kernel.net.unix.tunnels.send(remote_machine, Action::Data(id, message.bytes));
        }
    }

    let layer = &mut kernel.net.unix;
    if layer.partner(proxy).is_none() {
        let is_abrupt = layer.sockets[proxy].common.error.is_some();
        layer.tunnels.send(remote_machine, Action::Close { id, is_abrupt });
        return close(kernel, platform, id, false);
    }
    let local = Status {
        shutdown: Shutdown { read: proxy_shutdown.write, write: proxy_shutdown.read },
        is_full: !layer.sockets[proxy].is_writable(),
    };
    if local != connection.local {
        layer.tunnels.connections.insert(id, Connection { local, ..connection });
        layer.tunnels.send(remote_machine, Action::Status(id, local));
    }
}

fn close(kernel: &mut Kernel, platform: &mut dyn Platform, id: GlobalKey, is_abrupt: bool) {
    let layer = &mut kernel.net.unix;
    let Some(Connection { proxy, .. }) = layer.tunnels.connections.remove(&id) else { return };
    if is_abrupt && let Some(partner) = layer.partner(proxy) {
        layer.sockets[partner].common.error = Some(Errno::ECONNRESET);
    }
    release(kernel, platform, proxy, true);
}

fn bind(kernel: &mut Kernel, platform: &mut dyn Platform, remote: GlobalKey, binding: &Binding) {
    let layer = &mut kernel.net.unix;
    if layer.tunnels.bindings.contains_key(&remote) {
        return;
    }
    let proxy = layer.sockets.insert(Socket {
        name: binding.name.clone(),
        listener: binding.backlog.map(|backlog| Listener {
            backlog,
            pid: 0,
            waiting: VecDeque::new(),
        }),
        ..Socket::new(Common::new(Family::Unix, binding.kind))
    });
    layer.tunnels.bindings.insert(remote, (proxy, binding.owner));
    bind_all_mounts(kernel, platform, &binding.path, proxy);
}

fn unbind(kernel: &mut Kernel, platform: &mut dyn Platform, remote: GlobalKey) {
    if let Some((proxy, _)) = kernel.net.unix.tunnels.bindings.remove(&remote) {
        release(kernel, platform, proxy, true);
    }
}

/// Drops what is left from before a machine's power loss, and repeats what that has forgotten.
fn greet(kernel: &mut Kernel, platform: &mut dyn Platform, machine: u8) {
    let Tunnels { announced, bindings, connections, .. } = kernel.net.unix.tunnels.clone();
    for remote in bindings.into_keys().filter(|remote| remote.machine == machine) {
        unbind(kernel, platform, remote);
    }
    for (id, connection) in connections {
        if connection.remote_machine == machine {
            close(kernel, platform, id, true);
        }
    }
    for (key, binding) in announced {
        kernel.net.unix.tunnels.send(machine, Action::Bound(key, binding));
    }
}

/// Applies the change of another machine.
pub(crate) fn apply(kernel: &mut Kernel, platform: &mut dyn Platform, change: &SocketChange) {
    kernel.wait_queues.notify(Channel::Anything);
    let machine = change.from;
    let layer = &mut kernel.net.unix;
    match change.action {
        Action::Booted => greet(kernel, platform, machine),
        Action::Bound(key, ref binding) => {
            bind(kernel, platform, GlobalKey { machine, key }, binding);
        }
        Action::Unbound(key) => unbind(kernel, platform, GlobalKey { machine, key }),
        Action::Datagram { to, ref bytes, ref name } => {
            let Some(receiver) = layer.sockets.get(to) else { return };
            if receiver.queue.len() > DATAGRAMS_MAX {
                return kernel
                    .unsupported("waiting for a full datagram socket of another container".into());
            }
            // No socket has the key zero, so nothing is charged.
            layer.deliver(0, to, bytes, name);
        }
        Action::Connect { id, listener, owner } => match layer.accept_remote(listener, owner) {
            Some(proxy) => layer.tunnels.add_connection(id, proxy, machine),
            None => layer.tunnels.send(machine, Action::Close { id, is_abrupt: true }),
        },
        Action::Data(id, ref bytes) => {
            if let Some(&Connection { proxy, .. }) = layer.tunnels.connections.get(&id)
                && let Some(partner) = layer.partner(proxy)
            {
                layer.deliver(proxy, partner, bytes, &[]);
            }
        }
        Action::Status(id, status) => {
            let Some(connection) = layer.tunnels.connections.get_mut(&id) else { return };
            let proxy = connection.proxy;
            if std::mem::replace(&mut connection.remote, status).shutdown != status.shutdown {
                shutdown(kernel, proxy, status.shutdown);
            }
        }
        Action::Close { id, is_abrupt } => close(kernel, platform, id, is_abrupt),
    }
}
