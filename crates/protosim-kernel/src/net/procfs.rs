//! The tables of sockets and routes in `/proc/net`.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

use super::connection::State;
use super::socket::{Common, Family};
use super::{SocketId, address, ip};
use crate::abi::*;
use crate::descriptors::Object;
use crate::kernel::Kernel;

/// The states of a socket, with the numbers that Linux gives them.
#[derive(Clone, Copy, Debug)]
enum Shown {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait2 = 5,
    TimeWait = 6,
    Closed = 7,
    CloseWait = 8,
    Listen = 10,
}

#[derive(Debug)]
struct Row<'a> {
    id: SocketId,
    common: &'a Common,
    local: SocketAddr,
    peer: Option<SocketAddr>,
    state: Shown,
    /// The unread and the unacknowledged bytes.
    queued: (usize, usize),
}

/// An address as words in the byte order of the CPU.
fn words(octets: &[u8]) -> String {
    octets.chunks(u32::SIZE).map(|word| format!("{:08X}", word.u32_at(0))).collect()
}

fn table<'a>(kernel: &Kernel, is_ipv6: bool, rows: impl Iterator<Item = Row<'a>>) -> String {
    const HEADING: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when \
        retrnsmt   uid  timeout inode\n";
    let family = if is_ipv6 { Family::Inet6 } else { Family::Inet };
    let show = |end: SocketAddr| match end.ip() {
        IpAddr::V4(ip) if !is_ipv6 => format!("{}:{:04X}", words(&ip.octets()), end.port()),
        IpAddr::V4(_) | IpAddr::V6(_) => {
            format!("{}:{:04X}", words(&address::to_ipv6(end.ip()).octets()), end.port())
        }
    };
    let lines = rows.filter(|row| row.common.family == family).enumerate().map(|(slot, row)| {
        let [local, peer] =
            [row.local, row.peer.unwrap_or_else(|| address::unbound(family))].map(show);
        let state = row.state as u8;
        let (unread, unsent) = row.queued;
        let inode = inode(kernel, row.id);
        format!(
            "{slot:4}: {local} {peer} {state:02X} {unsent:08X}:{unread:08X} 00:00000000 00000000 \
             {USER:5}        0 {inode} 1 0000000000000000 0\n"
        )
    });
    std::iter::once(HEADING.to_owned()).chain(lines).collect()
}

pub(crate) fn tcp(kernel: &Kernel, is_ipv6: bool) -> String {
    let rows = kernel.net.tcp.sockets.iter().filter_map(|(key, socket)| {
        let common = &socket.common;
        let connection = socket.connection.as_ref();
        let state = match connection.map(|connection| connection.state) {
            _ if socket.is_listening() => Shown::Listen,
            None | Some(State::Closed) => return None,
            Some(State::SynSent) => Shown::SynSent,
            Some(State::SynReceived) => Shown::SynReceived,
            Some(State::Established) if common.shutdown.write => Shown::FinWait2,
            Some(State::Established) if common.shutdown.read => Shown::CloseWait,
            Some(State::Established) => Shown::Established,
            Some(State::TimeWait) => Shown::TimeWait,
        };
        let peer = connection.map(|it| it.peer);
        let queued = socket.queued().unwrap_or_else(|_| (socket.unaccepted(), 0));
        Some(Row { id: SocketId::Tcp(key), common, local: socket.local, peer, state, queued })
    });
    table(kernel, is_ipv6, rows)
}

pub(crate) fn udp(kernel: &Kernel, is_ipv6: bool) -> String {
    let bound = kernel.net.udp.iter().filter(|(_, socket)| socket.local.port() != 0);
    let rows = bound.map(|(key, socket)| Row {
        id: SocketId::Udp(key),
        common: &socket.common,
        local: socket.local,
        peer: socket.peer,
        state: if socket.peer.is_some() { Shown::Established } else { Shown::Closed },
        queued: (socket.next_size(), 0),
    });
    table(kernel, is_ipv6, rows)
}

pub(crate) fn unix(kernel: &Kernel) -> String {
    const ACCEPTS_CONNECTIONS: u32 = 1 << 16;
    const UNCONNECTED: u8 = 1;
    const CONNECTED: u8 = 3;
    let mut text = "Num       RefCount Protocol Flags    Type St Inode Path\n".to_owned();
    for (key, socket) in kernel.net.unix.sockets.iter() {
        let flags = if socket.is_listening() { ACCEPTS_CONNECTIONS } else { 0 };
        let state = if socket.peer.is_some() { CONNECTED } else { UNCONNECTED };
        let kind = socket.common.kind as u8;
        let inode = inode(kernel, SocketId::Unix(key));
        let name = match &*String::from_utf8_lossy(&socket.name) {
            "" => String::new(),
            name if name.starts_with('\0') => format!(" {}", name.replace('\0', "@")),
            path => format!(" {}", path.trim_end_matches('\0')),
        };
        _ = writeln!(
            text,
            "0000000000000000: 00000002 00000000 {flags:08X} {kind:04X} {state:02X} {inode:5}{name}"
        );
    }
    text
}

/// The number in the links of `/proc/PID/fd`, or zero if the socket has no open file.
fn inode(kernel: &Kernel, socket: SocketId) -> u64 {
    let file = kernel.files.find(|object| matches!(object, Object::Socket(it) if *it == socket));
    file.map_or(0, |file| file.0)
}

pub(crate) fn routes(kernel: &Kernel) -> String {
    let address = kernel.config.address;
    let [gateway, network, mask] =
        [ip::gateway(address), address & ip::NETMASK, ip::NETMASK].map(|it| words(&it.octets()));
    format!(
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
         eth0\t00000000\t{gateway}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
         eth0\t{network}\t00000000\t0001\t0\t0\t0\t{mask}\t0\t0\t0\n"
    )
}
