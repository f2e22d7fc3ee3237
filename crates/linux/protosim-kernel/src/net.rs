//! Sockets and pipes.
//!
//! [`calls`] and [`transfer`] decode the calls and do all blocking. Below them, each protocol has a
//! module whose functions return `EAGAIN` where a call would wait.
//!
//! This file has the state of all protocols, and routes the generic file operations to the right
//! one. Packets for other machines leave as events, and the simulator's network carries them.
//!
//! The other submodules, by purpose:
//!
//! - Protocols: `tcp` with its state machine `connection`, `udp`, `unix`, `netlink`, and `pipe`
//!   with `splice`.
//! - Below them: `ip` routes and delivers, `forward` translates published ports, `packet` is what
//!   travels, and `header` shows it as on a real network. In `transit`, faults make messages late or
//!   lose them, and `message_log` keeps some for reports.
//! - Shared parts: `socket` has the common state, `table` stores sockets, and `address`, `options`
//!   and `ancillary` decode addresses, socket options and control messages.
//! - Queries: `interfaces` describes `lo` and `eth0`, and `procfs` generates `/proc/net`.

mod address;
mod ancillary;
pub(crate) mod calls;
mod client;
mod connection;
mod forward;
mod header;
mod interfaces;
mod ip;
pub(crate) mod listening;
mod message_log;
mod netlink;
pub(crate) mod options;
mod packet;
pub(crate) mod pipe;
pub(crate) mod procfs;
pub(crate) mod resource;
mod socket;
pub(crate) mod splice;
mod table;
mod tcp;
#[cfg(test)]
mod tests;
pub(crate) mod transfer;
mod transit;
mod udp;
mod unix;

use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::poll::Readiness;
use crate::wait_queues::Channel;
use socket::{Common, Type};
use table::{Key, Table};

pub use client::TcpClient;
pub use connection::{ConnectionStatus, SlowTimer, SlowTimerKind};
pub use header::{Header, Transport};
pub(crate) use ip::receive;
pub use message_log::{Fate, LoggedMessage};
pub use packet::{Control, Packet};
pub(crate) use pipe::{
    PipeEnd, close as close_pipe, open_fifo, readiness as pipe_readiness, size as pipe_size,
};
pub(crate) use tcp::{
    acknowledge_connections, drop_orphans, idle_connections, listeners, refusing_ports,
    reset_connections,
};
pub use transit::{NetworkFault, NetworkFaultKind};
pub(crate) use unix::tunnel;
pub use unix::tunnel::SocketChange;

// The `ioctl` requests of `netdevice(7)` lie between these.
const FIRST_INTERFACE_REQUEST: u32 = 0x8910;
const LAST_INTERFACE_REQUEST: u32 = 0x89ff;

/// The sockets and pipes of a machine. A power loss replaces it by a new one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Network {
    ip: ip::Layer,
    pub(crate) transit: transit::Transit,
    tcp: tcp::Layer,
    udp: Table<udp::Socket>,
    unix: unix::Layer,
    netlink: Table<netlink::Socket>,
    pipes: Table<pipe::Pipe>,
}

/// A socket's protocol, and its key in the table of that protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SocketId {
    Tcp(Key),
    Udp(Key),
    Unix(Key),
    Netlink(Key),
}

impl Network {
    /// The bytes in the queues of all pipes and sockets.
    pub(crate) fn queued_bytes(&self) -> u64 {
        let connections = self.tcp.sockets.iter().filter_map(|(_, it)| it.connection.as_ref());
        let tcp = connections.map(connection::Connection::queued_bytes);
        let udp = self.udp.iter().map(|(_, socket)| socket.queued_bytes());
        let unix = self.unix.sockets.iter().map(|(_, socket)| socket.queued_bytes());
        let pipes = self.pipes.iter().map(|(_, pipe)| pipe.queued_bytes());
        tcp.chain(udp).chain(unix).chain(pipes).sum::<usize>() as u64
    }

    /// Takes the channel of one of the sockets and pipes that may have changed.
    pub(crate) fn pop_dirty(&mut self) -> Option<Channel> {
        if let Some(key) = self.pipes.pop_dirty() {
            return Some(Channel::Pipe(key));
        }
        let tcp = self.tcp.sockets.pop_dirty().map(SocketId::Tcp);
        tcp.or_else(|| self.udp.pop_dirty().map(SocketId::Udp))
            .or_else(|| self.unix.sockets.pop_dirty().map(SocketId::Unix))
            .or_else(|| self.netlink.pop_dirty().map(SocketId::Netlink))
            .map(Channel::Socket)
    }

    pub(crate) fn channel(&self, socket: SocketId) -> Channel {
        // Whether a Unix datagram socket can send depends on the queue of another socket.
        if matches!(socket, SocketId::Unix(_)) && self.common(socket).kind == Type::Datagram {
            return Channel::Anything;
        }
        Channel::Socket(socket)
    }

    /// The part of a socket that all protocols share.
    fn common(&self, socket: SocketId) -> &Common {
        match socket {
            SocketId::Tcp(key) => &self.tcp.sockets[key].common,
            SocketId::Udp(key) => &self.udp[key].common,
            SocketId::Unix(key) => &self.unix.sockets[key].common,
            SocketId::Netlink(key) => &self.netlink[key].common,
        }
    }

    fn common_mut(&mut self, socket: SocketId) -> &mut Common {
        match socket {
            SocketId::Tcp(key) => &mut self.tcp.sockets[key].common,
            SocketId::Udp(key) => &mut self.udp[key].common,
            SocketId::Unix(key) => &mut self.unix.sockets[key].common,
            SocketId::Netlink(key) => &mut self.netlink[key].common,
        }
    }
}

/// When [`expire`] has work.
pub(crate) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    tcp::deadline(kernel).into_iter().chain(kernel.net.transit.deadline()).min()
}

/// Acts on the timers that are due.
pub(crate) fn expire(kernel: &mut Kernel) {
    transit::expire(kernel);
    tcp::expire(kernel);
}

/// Reads from a socket or a pipe.
pub(crate) fn read(call: &mut Call<'_>, file: FileId, size: usize) -> Outcome<Vec<u8>> {
    if size == 0 {
        return Ok(Vec::new());
    }
    if let Object::Pipe(end) = call.kernel.files[file].object {
        return pipe::read(call, file, end, size);
    }
    transfer::read(call, file, size)
}

/// Writes to a socket or a pipe. While it blocks, `attempt.progress` counts the accepted bytes.
pub(crate) fn write(call: &mut Call<'_>, file: FileId, bytes: &[u8]) -> Outcome {
    if let Object::Pipe(end) = call.kernel.files[file].object {
        return pipe::write(call, file, end, bytes);
    }
    transfer::write(call, file, bytes)
}

/// The requests for sockets and pipes. Most ask for the number of bytes in a queue.
pub(crate) fn ioctl(call: &mut Call<'_>, file: FileId, request: u32, argument: u64) -> Outcome {
    let net = &call.kernel.net;
    let count = match (&call.kernel.files[file].object, request) {
        (Object::Pipe(end), FIONREAD) => pipe::unread(net, *end),
        (Object::Socket(SocketId::Tcp(key)), FIONREAD) => net.tcp.sockets[*key].readable()?,
        (Object::Socket(SocketId::Tcp(key)), SIOCATMARK) => {
            usize::from(net.tcp.sockets[*key].bytes_before_mark() == Some(0))
        }
        (Object::Socket(SocketId::Tcp(key)), TIOCOUTQ) => {
            net.tcp.sockets[*key].queued()?.unacknowledged
        }
        (Object::Socket(SocketId::Udp(key)), FIONREAD) => net.udp[*key].next_size(),
        (Object::Socket(SocketId::Unix(key)), FIONREAD) => net.unix.sockets[*key].unread()?,
        (Object::Socket(SocketId::Unix(key)), TIOCOUTQ) => net.unix.in_flight(*key),
        (Object::Socket(_), TIOCOUTQ | SIOCATMARK) => 0,
        (Object::Socket(_), FIRST_INTERFACE_REQUEST..=LAST_INTERFACE_REQUEST) => {
            return interfaces::ioctl(call, request, argument);
        }
        (_, FIOASYNC) => {
            // nginx needs the request to succeed, and does without the signal.
            call.kernel.unsupported("SIGIO".to_owned());
            return Ok(0);
        }
        _ => return Err(Errno::ENOTTY.into()),
    };
    call.write(argument, &(count as u32).to_le_bytes())?;
    Ok(0)
}

pub(crate) fn close(kernel: &mut Kernel, platform: &mut dyn Platform, socket: SocketId) {
    match socket {
        SocketId::Tcp(key) => tcp::close(kernel, key),
        SocketId::Udp(key) => drop(kernel.net.udp.remove(key)),
        SocketId::Unix(key) => unix::close(kernel, platform, key),
        SocketId::Netlink(key) => drop(kernel.net.netlink.remove(key)),
    }
}

pub(crate) fn readiness(kernel: &Kernel, socket: SocketId) -> Readiness {
    let net = &kernel.net;
    match socket {
        SocketId::Tcp(key) => net.tcp.sockets[key].readiness(),
        SocketId::Udp(key) => net.udp[key].readiness(),
        SocketId::Unix(key) => net.unix.readiness(key),
        SocketId::Netlink(key) => net.netlink[key].readiness(),
    }
}
