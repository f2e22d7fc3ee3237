//! Lists the listening sockets with their processes, as `ss --listening --processes` does.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use super::SocketId;
use crate::config::Owner;
use crate::descriptors::Object;
use crate::kernel::Kernel;

/// A socket that accepts connections.
#[derive(Clone, Debug)]
pub struct Listener {
    /// The oldest process that has the socket open.
    pub pid: u32,
    /// The path of that process's executable.
    pub program: String,
    /// The effective user and group of the process `pid`.
    pub owner: Owner,
    /// Where a program on the same machine can connect to the socket.
    pub address: ListenAddress,
}

/// The address of a [`Listener`].
#[derive(Clone, Debug)]
pub enum ListenAddress {
    /// An IP address and a port.
    Tcp(SocketAddr),
    /// The absolute path of a Unix socket.
    Unix(String),
}

pub(crate) fn all(kernel: &Kernel) -> Vec<Listener> {
    let mut seen = BTreeSet::new();
    let mut listeners = Vec::new();
    for (pid, process) in kernel.tasks.live() {
        let credentials = &process.credentials;
        let owner = Owner { user: credentials.user.effective, group: credentials.group.effective };
        for descriptor in process.descriptors.by_number.values() {
            if let Object::Socket(socket) = kernel.files[descriptor.file].object
                && let Some(address) = address(kernel, socket, pid)
                && seen.insert(descriptor.file)
            {
                listeners.push(Listener { pid, program: process.program.clone(), owner, address });
            }
        }
    }
    listeners
}

fn address(kernel: &Kernel, socket: SocketId, pid: u32) -> Option<ListenAddress> {
    match socket {
        SocketId::Tcp(key) if kernel.net.tcp.sockets[key].is_listening() => {
            let mut address = kernel.net.tcp.sockets[key].local;
            if address.ip().is_unspecified() {
                address.set_ip(Ipv4Addr::LOCALHOST.into());
            }
            Some(ListenAddress::Tcp(address))
        }
        SocketId::Unix(key) if kernel.net.unix.sockets[key].is_listening() => {
            let name = String::from_utf8_lossy(&kernel.net.unix.sockets[key].name);
            match name.split('\0').next()? {
                // An abstract name has no path.
                "" => None,
                path if path.starts_with('/') => Some(ListenAddress::Unix(path.to_owned())),
                path => Some(ListenAddress::Unix(format!("/proc/{pid}/cwd/{path}"))),
            }
        }
        SocketId::Tcp(_) | SocketId::Unix(_) | SocketId::Udp(_) | SocketId::Netlink(_) => None,
    }
}
