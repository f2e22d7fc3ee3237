//! The tables of sockets and routes in `/proc/net`.
//!
//! Tools such as `netstat` and health checks parse them. The file system calls one function here
//! for each file. The formats are those of `proc(5)`, with constants in the columns that are not
//! simulated.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

use super::connection::State;
use super::socket::{Common, Family, LinuxState};
use super::tcp::Queued;
use super::{SocketId, address, interfaces};
use crate::abi::*;
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;

/// A line of the TCP or the UDP table.
#[derive(Debug)]
struct Row<'a> {
    id: SocketId,
    common: &'a Common,
    local: SocketAddr,
    peer: Option<SocketAddr>,
    state: LinuxState,
    queued: Queued,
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
        let Queued { unread, unacknowledged: unsent } = row.queued;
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
            _ if socket.is_listening() => LinuxState::Listen,
            None | Some(State::Closed) => return None,
            Some(State::SynSent) => LinuxState::SynSent,
            Some(State::SynReceived) => LinuxState::SynReceived,
            Some(State::Established) if common.shutdown.write => LinuxState::FinWait2,
            Some(State::Established) if common.shutdown.read => LinuxState::CloseWait,
            Some(State::Established) => LinuxState::Established,
            Some(State::TimeWait) => LinuxState::TimeWait,
        };

        let peer = connection.map(|connection| connection.peer);
        // A listener shows the length of its accept queue instead.
        let backlog = Queued { unread: socket.unaccepted(), unacknowledged: 0 };
        let queued = socket.queued().unwrap_or(backlog);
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
        state: if socket.peer.is_some() { LinuxState::Established } else { LinuxState::Closed },
        queued: Queued { unread: socket.next_size(), unacknowledged: 0 },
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
            // An abstract name is shown with `@` for each null byte.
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
    let file = kernel.files.find(|object| matches!(object, Object::Socket(id) if *id == socket));
    file.map_or(0, FileId::inode_number)
}

pub(crate) fn routes(kernel: &Kernel) -> String {
    let mut text = String::from(
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n",
    );
    if let Some(gateway) = kernel.config.gateway {
        let gateway = words(&gateway.octets());
        _ = writeln!(text, "eth0\t00000000\t{gateway}\t0003\t0\t0\t0\t00000000\t0\t0\t0");
    }
    for interface in interfaces::ethernets(&kernel.config) {
        let name = interface.name();
        let network = words(&(interface.address & interface.netmask).octets());
        let mask = words(&interface.netmask.octets());
        _ = writeln!(text, "{name}\t{network}\t00000000\t0001\t0\t0\t0\t{mask}\t0\t0\t0");
    }
    text
}

/// The interfaces, whose traffic is not counted.
pub(crate) fn devices(kernel: &Kernel) -> String {
    const WIDTHS: [usize; 16] = [7, 7, 4, 4, 4, 5, 10, 9, 8, 7, 4, 4, 4, 5, 7, 10];

    let mut text = String::from(
        "Inter-|   Receive                                                |  Transmit\n \
         face |bytes    packets errs drop fifo frame compressed multicast|\
         bytes    packets errs drop fifo colls carrier compressed\n",
    );
    for interface in interfaces::all(&kernel.config) {
        _ = write!(text, "{:>6}:", interface.name());
        for width in WIDTHS {
            _ = write!(text, " {:width$}", 0);
        }
        text.push('\n');
    }
    text
}
