//! Describes what is behind a file descriptor, for the report of a hang.

use super::{ConnectionStatus, SlowTimer, SocketId};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;

/// An open file that a thread can wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A TCP connection.
    Connection(ConnectionStatus),
    /// A listening socket.
    Listener {
        /// The number of TCP connections that wait for `accept`.
        backlog: usize,
    },
    /// One end of a pipe.
    Pipe {
        /// Whether this end of the pipe is open for writing.
        is_writer: bool,
        /// The processes that have the other end.
        partners: Vec<u32>,
    },
    /// Anything else, as a phrase such as "a UDP socket".
    Other(&'static str),
}

pub(crate) fn describe(kernel: &Kernel, file: FileId) -> Resource {
    match kernel.files[file].object {
        Object::Socket(SocketId::Tcp(key)) => {
            let socket = &kernel.net.tcp.sockets[key];
            match &socket.connection {
                _ if socket.is_listening() => Resource::Listener { backlog: socket.unaccepted() },
                Some(connection) => Resource::Connection(connection.status(&kernel.config)),
                None => Resource::Other("an unconnected socket"),
            }
        }
        Object::Socket(SocketId::Unix(key)) if kernel.net.unix.sockets[key].is_listening() => {
            Resource::Listener { backlog: 0 }
        }
        Object::Socket(SocketId::Unix(_)) => Resource::Other("a Unix socket"),
        Object::Socket(SocketId::Udp(_)) => Resource::Other("a UDP socket"),
        Object::Socket(SocketId::Netlink(_)) => Resource::Other("a netlink socket"),
        Object::Pipe(end) => {
            let is_other_end = |file: FileId| matches!(kernel.files[file].object, Object::Pipe(other) if end.is_opposite(other));
            Resource::Pipe {
                is_writer: end.is_writer(),
                partners: kernel.tasks.users(is_other_end),
            }
        }
        Object::Node(_) => Resource::Other("the disk"),
        Object::Notifier(_) | Object::Inotify => Resource::Other("an event"),
        Object::Signals(_) => Resource::Other("a signal"),
        Object::Console(_) => Resource::Other("standard input"),
        Object::Terminal(_) => Resource::Other("a terminal"),
    }
}

/// All TCP connections that can still carry data, including those that no process has accepted.
pub(crate) fn connections(kernel: &Kernel) -> Vec<ConnectionStatus> {
    let all = kernel.net.tcp.sockets.iter().filter_map(|(_, socket)| socket.connection.as_ref());
    all.filter(|connection| !connection.is_over())
        .map(|connection| connection.status(&kernel.config))
        .collect()
}

pub(crate) fn slow_timers(kernel: &Kernel) -> Vec<SlowTimer> {
    let sockets = kernel.net.tcp.sockets.iter();
    sockets
        .filter_map(|(_, socket)| {
            socket.connection.as_ref()?.slow_timer(&kernel.config, &socket.common.options)
        })
        .collect()
}
