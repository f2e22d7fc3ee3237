//! `setsockopt` and `getsockopt`.
//!
//! Most options are plain integers. [`SETTINGS`] declares those with their defaults and ranges, and
//! the protocols read them from a socket's [`Options`]. The constants here shadow the bare numbers
//! of the same names. See `socket(7)`, `ip(7)`, `ipv6(7)` and `tcp(7)`.

use std::collections::BTreeMap;

use super::calls::socket_of;
use super::connection::{INITIAL_RECEIVE_BUFFER, State};
use super::socket::{Family, IPPROTO_TCP, IPPROTO_UDP, LinuxState};
use super::{Network, SocketId, tcp, udp, unix};
use crate::abi::{self, *};
use crate::call::{Call, Outcome};
use crate::clock::{MICROSECOND, Nanos, SECOND};
use crate::kernel::Kernel;

/// `rmem_max` and `wmem_max`.
const BUFFER_MAX: u32 = 4 << 20;
/// `rmem_default` and `wmem_default`.
const BUFFER_DEFAULT: u32 = 212_992;
/// The send buffer of an unconnected TCP socket, from `tcp_wmem`.
const TCP_SEND_BUFFER_DEFAULT: usize = 16_384;
/// No simulated option has a longer value.
const VALUE_SIZE_MAX: usize = 256;

const NETLINK_EXT_ACK: u32 = 11;
const NETLINK_GET_STRICT_CHK: u32 = 12;

/// An option whose value is an `int`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setting {
    level: u32,
    pub(super) name: u32,
    default: u32,
    values: Values,
}

/// How a new value is validated.
#[derive(Clone, Copy, Debug)]
enum Values {
    Flag,
    /// Others are rejected. If the range starts at -1, that value restores the default.
    Between(i32, i32),
    /// Smaller values are raised to this one.
    AtLeast(u32),
    /// A buffer size, which Linux doubles and then raises to this minimum.
    Buffer(u32),
}

const fn flag(level: u32, name: u32, default: u32) -> Setting {
    Setting { level, name, default, values: Values::Flag }
}

const fn number(level: u32, name: u32, default: u32, least: i32, most: i32) -> Setting {
    Setting { level, name, default, values: Values::Between(least, most) }
}

const fn buffer(name: u32, least: u32) -> Setting {
    Setting { level: SOL_SOCKET, name, default: BUFFER_DEFAULT, values: Values::Buffer(least) }
}

pub(super) const SO_REUSEADDR: Setting = flag(SOL_SOCKET, abi::SO_REUSEADDR, 0);
pub(super) const SO_BROADCAST: Setting = flag(SOL_SOCKET, abi::SO_BROADCAST, 0);
pub(super) const SO_SNDBUF: Setting = buffer(abi::SO_SNDBUF, 4608);
pub(super) const SO_RCVBUF: Setting = buffer(abi::SO_RCVBUF, 2304);
pub(super) const SO_KEEPALIVE: Setting = flag(SOL_SOCKET, abi::SO_KEEPALIVE, 0);
pub(super) const SO_OOBINLINE: Setting = flag(SOL_SOCKET, abi::SO_OOBINLINE, 0);
pub(super) const SO_REUSEPORT: Setting = flag(SOL_SOCKET, abi::SO_REUSEPORT, 0);
pub(super) const SO_PASSCRED: Setting = flag(SOL_SOCKET, abi::SO_PASSCRED, 0);
pub(super) const SO_RCVLOWAT: Setting =
    Setting { level: SOL_SOCKET, name: abi::SO_RCVLOWAT, default: 1, values: Values::AtLeast(1) };
pub(super) const TCP_NODELAY: Setting = flag(SOL_TCP, abi::TCP_NODELAY, 0);
pub(super) const TCP_KEEPIDLE: Setting = number(SOL_TCP, abi::TCP_KEEPIDLE, 7200, 1, 32_767);
pub(super) const TCP_KEEPINTVL: Setting = number(SOL_TCP, abi::TCP_KEEPINTVL, 75, 1, 32_767);
pub(super) const TCP_KEEPCNT: Setting = number(SOL_TCP, abi::TCP_KEEPCNT, 9, 1, 127);
pub(super) const TCP_SYNCNT: Setting = number(SOL_TCP, abi::TCP_SYNCNT, 6, 1, 127);
const TCP_QUICKACK: Setting = flag(SOL_TCP, abi::TCP_QUICKACK, 1);
pub(super) const TCP_USER_TIMEOUT: Setting = number(SOL_TCP, abi::TCP_USER_TIMEOUT, 0, 0, i32::MAX);
pub(super) const IP_PKTINFO: Setting = flag(SOL_IP, abi::IP_PKTINFO, 0);
pub(super) const IP_RECVERR: Setting = flag(SOL_IP, abi::IP_RECVERR, 0);
pub(super) const IP_FREEBIND: Setting = flag(SOL_IP, abi::IP_FREEBIND, 0);
pub(super) const IP_MULTICAST_LOOP: Setting = flag(SOL_IP, abi::IP_MULTICAST_LOOP, 1);
pub(super) const IP_MULTICAST_ALL: Setting = flag(SOL_IP, abi::IP_MULTICAST_ALL, 1);
pub(super) const IPV6_V6ONLY: Setting = flag(SOL_IPV6, abi::IPV6_V6ONLY, 0);
pub(super) const IPV6_RECVPKTINFO: Setting = flag(SOL_IPV6, abi::IPV6_RECVPKTINFO, 0);
pub(super) const IP_TOS: Setting = number(SOL_IP, abi::IP_TOS, 0, i32::MIN, i32::MAX);
pub(super) const IP_TTL: Setting = number(SOL_IP, abi::IP_TTL, 64, -1, 255);
pub(super) const IP_MULTICAST_TTL: Setting = number(SOL_IP, abi::IP_MULTICAST_TTL, 1, -1, 255);
pub(super) const IP_RECVTOS: Setting = flag(SOL_IP, abi::IP_RECVTOS, 0);
pub(super) const IP_RECVTTL: Setting = flag(SOL_IP, abi::IP_RECVTTL, 0);
pub(super) const IPV6_UNICAST_HOPS: Setting = number(SOL_IPV6, abi::IPV6_UNICAST_HOPS, 64, -1, 255);
pub(super) const IPV6_TCLASS: Setting = number(SOL_IPV6, abi::IPV6_TCLASS, 0, -1, 255);
pub(super) const IPV6_RECVTCLASS: Setting = flag(SOL_IPV6, abi::IPV6_RECVTCLASS, 0);
pub(super) const IPV6_RECVHOPLIMIT: Setting = flag(SOL_IPV6, abi::IPV6_RECVHOPLIMIT, 0);

const SETTINGS: &[Setting] = &[
    SO_REUSEADDR,
    SO_BROADCAST,
    SO_SNDBUF,
    SO_RCVBUF,
    SO_KEEPALIVE,
    SO_OOBINLINE,
    SO_REUSEPORT,
    SO_PASSCRED,
    SO_RCVLOWAT,
    TCP_NODELAY,
    TCP_KEEPIDLE,
    TCP_KEEPINTVL,
    TCP_KEEPCNT,
    TCP_SYNCNT,
    TCP_QUICKACK,
    TCP_USER_TIMEOUT,
    IP_PKTINFO,
    IP_RECVERR,
    IP_FREEBIND,
    IP_MULTICAST_LOOP,
    IP_MULTICAST_ALL,
    IPV6_V6ONLY,
    IPV6_RECVPKTINFO,
    IP_TOS,
    IP_TTL,
    IP_MULTICAST_TTL,
    IP_RECVTOS,
    IP_RECVTTL,
    IPV6_UNICAST_HOPS,
    IPV6_TCLASS,
    IPV6_RECVTCLASS,
    IPV6_RECVHOPLIMIT,
    // The others are kept and have no effect. They are hints, or concern routers.
    flag(SOL_SOCKET, SO_DONTROUTE, 0),
    number(SOL_SOCKET, SO_PRIORITY, 0, 0, 6),
    number(SOL_TCP, TCP_MAXSEG, 536, 0, 32_767),
    flag(SOL_TCP, TCP_CORK, 0),
    number(SOL_TCP, TCP_DEFER_ACCEPT, 0, 0, i32::MAX),
    number(SOL_TCP, TCP_FASTOPEN, 0, 0, i32::MAX),
    number(SOL_TCP, TCP_NOTSENT_LOWAT, 0, i32::MIN, i32::MAX),
    flag(SOL_TCP, TCP_FASTOPEN_CONNECT, 0),
    number(SOL_IP, IP_MTU_DISCOVER, 1, 0, 5),
    flag(SOL_IP, IP_BIND_ADDRESS_NO_PORT, 0),
    number(SOL_IP, IP_MULTICAST_IF, 0, i32::MIN, i32::MAX),
    number(SOL_IPV6, IPV6_MULTICAST_IF, 0, 0, 2),
    number(SOL_IPV6, IPV6_MULTICAST_HOPS, 1, -1, 255),
    flag(SOL_IPV6, IPV6_MULTICAST_LOOP, 1),
    number(SOL_IPV6, IPV6_MTU_DISCOVER, 1, 0, 5),
    flag(SOL_IPV6, IPV6_RECVERR, 0),
    flag(SOL_IPV6, IPV6_MULTICAST_ALL, 1),
    flag(SOL_IPV6, IPV6_DONTFRAG, 0),
    flag(SOL_NETLINK, NETLINK_EXT_ACK, 0),
    flag(SOL_NETLINK, NETLINK_GET_STRICT_CHK, 0),
];

#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    /// The values that the program has set, by level and name.
    chosen: BTreeMap<(u32, u32), u32>,
    pub(super) receive_timeout: Option<Nanos>,
    pub(super) send_timeout: Option<Nanos>,
    pub(super) linger: Option<Nanos>,
}

impl Options {
    /// The value, if the program has set one.
    pub(super) fn chosen(&self, setting: Setting) -> Option<u32> {
        self.chosen.get(&(setting.level, setting.name)).copied()
    }

    pub(super) fn get(&self, setting: Setting) -> u32 {
        self.chosen(setting).unwrap_or(setting.default)
    }

    pub(super) fn is_on(&self, setting: Setting) -> bool {
        self.get(setting) != 0
    }

    /// Applies the machine's sysctls to a new socket.
    pub(super) fn set_keepalive(&mut self, sysctls: [Option<u32>; 3]) {
        for (setting, value) in [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT].iter().zip(sysctls) {
            if let Some(value) = value {
                self.chosen.insert((setting.level, setting.name), value);
            }
        }
    }

    fn set(&mut self, setting: Setting, bytes: &[u8]) -> Result<(), Errno> {
        let value = match bytes {
            [_, _, _, _, ..] => bytes.u32_at(0),
            // IP options may also be passed as a single byte.
            [byte, ..] if setting.level == SOL_IP => (*byte).into(),
            _ => return Err(Errno::EINVAL),
        };
        let value = match setting.values {
            Values::Flag => (value != 0).into(),
            Values::Between(-1, _) if value as i32 == -1 => setting.default,
            Values::Between(least, most) if (least..=most).contains(&(value as i32)) => value,
            Values::Between(..) => return Err(Errno::EINVAL),
            Values::AtLeast(least) => value.max(least),
            Values::Buffer(least) => (2 * value.min(BUFFER_MAX)).max(least),
        };
        self.chosen.insert((setting.level, setting.name), value);
        Ok(())
    }
}

fn setting(level: u32, name: u32) -> Option<Setting> {
    SETTINGS.iter().find(|setting| setting.level == level && setting.name == name).copied()
}

/// Fails if the protocol of a socket has no options of this level.
fn check_level(net: &Network, socket: SocketId, level: u32) -> Result<(), Errno> {
    match (socket, level) {
        (_, SOL_SOCKET)
        | (SocketId::Tcp(_), SOL_TCP)
        | (SocketId::Tcp(_) | SocketId::Udp(_), SOL_IP)
        | (SocketId::Udp(_), SOL_UDP)
        | (SocketId::Netlink(_), SOL_NETLINK) => Ok(()),
        (_, SOL_IPV6) if net.common(socket).family == Family::Inet6 => Ok(()),
        (SocketId::Unix(_), _) => Err(Errno::EOPNOTSUPP),
        _ => Err(Errno::ENOPROTOOPT),
    }
}

/// Decodes `SO_RCVTIMEO` or `SO_SNDTIMEO`. `None` means no timeout.
fn timeout(value: &[u8]) -> Result<Option<Nanos>, Errno> {
    if value.len() < Timeval::SIZE {
        return Err(Errno::EINVAL);
    }
    if Timeval::from_bytes(value).micros >= SECOND / MICROSECOND {
        return Err(Errno::EDOM);
    }

    match Timeval::from_bytes(value).get() {
        Ok(0) => Ok(None),
        Ok(span) => Ok(Some(span)),
        // With a negative timeout, calls never wait.
        Err(_) => Ok(Some(0)),
    }
}

pub(crate) fn set(
    call: &mut Call<'_>,
    descriptor: u64,
    level: u32,
    name: u32,
    address: u64,
    size: i32,
) -> Outcome {
    let (_, socket) = socket_of(call, descriptor)?;
    let size = usize::try_from(size).map_err(|_| Errno::EINVAL)?;
    let value = call.read(address, size.min(VALUE_SIZE_MAX))?;
    let net = &mut call.kernel.net;
    check_level(net, socket, level)?;
    if let SocketId::Udp(key) = socket
        && let Some(change) = udp::membership(level, name, &value)?
    {
        net.udp[key].set_membership(change)?;
        return Ok(0);
    }

    let options = &mut net.common_mut(socket).options;
    match (level, name, setting(level, name)) {
        (.., Some(setting)) => options.set(setting, &value)?,
        (SOL_SOCKET, SO_RCVTIMEO, _) => options.receive_timeout = timeout(&value)?,
        (SOL_SOCKET, SO_SNDTIMEO, _) => options.send_timeout = timeout(&value)?,
        (SOL_SOCKET, SO_LINGER, _) if size < <[u32; 2]>::SIZE => return Err(Errno::EINVAL.into()),
        (SOL_SOCKET, SO_LINGER, _) => {
            let [is_on, seconds] = <[u32; 2]>::from_bytes(&value);
            options.linger = if is_on == 0 { None } else { Some(u64::from(seconds) * SECOND) };
        }
        // These require `CAP_NET_ADMIN`.
        (SOL_SOCKET, SO_SNDBUFFORCE | SO_RCVBUFFORCE | SO_MARK, _) => {
            return Err(Errno::EPERM.into());
        }
        // Congestion control is not simulated, so any algorithm will do.
        (SOL_TCP, TCP_CONGESTION, _) => {}
        _ => return Err(call.unsupported(option_name(level, name), Errno::ENOPROTOOPT)),
    }

    if let SocketId::Tcp(key) = socket {
        if level == SOL_TCP && name == TCP_QUICKACK.name && value.u32_at(0) != 0 {
            tcp::acknowledge_quickly(call.kernel, key);
        }
        // A new value may release held-back data, or move a timer.
        tcp::refresh(call.kernel, key);
    }
    Ok(0)
}

pub(crate) fn get(
    call: &mut Call<'_>,
    descriptor: u64,
    level: u32,
    name: u32,
    address: u64,
    size_address: u64,
) -> Outcome {
    let (_, socket) = socket_of(call, descriptor)?;
    let size = usize::try_from(call.read_struct::<u32>(size_address)? as i32)
        .map_err(|_| Errno::EINVAL)?;
    check_level(&call.kernel.net, socket, level).map_err(|_| Errno::EOPNOTSUPP)?;
    let Some(value) = value(call.kernel, socket, level, name) else {
        return Err(call.unsupported(option_name(level, name), Errno::ENOPROTOOPT));
    };

    let mut bytes = value.into_bytes();
    bytes.truncate(size);
    call.write(address, &bytes)?;
    call.write(size_address, &(bytes.len() as u32).to_le_bytes())?;
    Ok(0)
}

/// The value of an option, or `None` if it is not simulated. Reading `SO_ERROR` clears the error.
fn value(kernel: &mut Kernel, socket: SocketId, level: u32, name: u32) -> Option<Record> {
    let net = &mut kernel.net;
    let common = net.common(socket);
    let record = Record::default();
    let options = &common.options;
    Some(match (level, name, socket) {
        (SOL_SOCKET, SO_TYPE, _) => record.u32(common.kind as u32),
        (SOL_SOCKET, SO_ERROR, _) => {
            record.u32(net.common_mut(socket).error.take().map_or(0, Errno::into_raw) as u32)
        }
        (SOL_SOCKET, abi::SO_SNDBUF, SocketId::Tcp(key)) => {
            let connection = net.tcp.sockets[key].connection.as_ref();
            let tuned = connection
                .map_or(TCP_SEND_BUFFER_DEFAULT, |connection| connection.send_buffer(options));
            record.u32(options.chosen(SO_SNDBUF).unwrap_or(tuned as u32))
        }
        (SOL_SOCKET, abi::SO_RCVBUF, SocketId::Tcp(_)) => {
            record.u32(options.chosen(SO_RCVBUF).unwrap_or(INITIAL_RECEIVE_BUFFER as u32))
        }
        (SOL_SOCKET, SO_LINGER, _) => {
            let seconds = options.linger.unwrap_or(0) / SECOND;
            record.u32(options.linger.is_some().into()).u32(seconds as u32)
        }
        (SOL_SOCKET, SO_PEERCRED, _) => {
            let peer = if let SocketId::Unix(key) = socket {
                net.unix.sockets[key].peer.as_ref()
            } else {
                None
            };
            match peer.filter(|peer| peer.pid != 0 || peer.remote_owner.is_some()) {
                Some(unix::Peer { remote_owner: Some(owner), .. }) => {
                    record.u32(0).u32(owner.user).u32(owner.group)
                }
                Some(peer) => Record::new(unix::credentials(&kernel.tasks, peer.pid)),
                // Without a peer, the process is 0, and the user and the group are -1.
                None => record.u32(0).u64(u64::MAX),
            }
        }
        (SOL_SOCKET, SO_SNDLOWAT, _) => record.u32(1),
        (SOL_SOCKET, SO_RCVTIMEO, _) => {
            Record::new(Timeval::new(options.receive_timeout.unwrap_or(0)).to_bytes())
        }
        (SOL_SOCKET, SO_SNDTIMEO, _) => {
            Record::new(Timeval::new(options.send_timeout.unwrap_or(0)).to_bytes())
        }
        (SOL_SOCKET, SO_ACCEPTCONN, _) => record.u32(match socket {
            SocketId::Tcp(key) => net.tcp.sockets[key].is_listening().into(),
            SocketId::Unix(key) => net.unix.sockets[key].is_listening().into(),
            SocketId::Udp(_) | SocketId::Netlink(_) => 0,
        }),
        (SOL_SOCKET, SO_PROTOCOL, _) => record.u32(match socket {
            SocketId::Tcp(_) => IPPROTO_TCP,
            SocketId::Udp(_) => IPPROTO_UDP,
            SocketId::Unix(_) | SocketId::Netlink(_) => 0,
        }),
        (SOL_SOCKET, SO_DOMAIN, _) => record.u32(common.family as u32),
        (SOL_SOCKET, SO_INCOMING_NAPI_ID, _) => record.u32(0),
        (SOL_IP, IP_OPTIONS, _) => record,
        (SOL_TCP, TCP_INFO, SocketId::Tcp(key)) => tcp_info(&net.tcp.sockets[key]),
        (SOL_TCP, TCP_CONGESTION, _) => record.bytes(b"cubic").padded(16),
        _ => record.u32(options.get(setting(level, name)?)),
    })
}

/// A `tcp_info` with the state, the sizes of segments and the round trip. The rest is zero.
fn tcp_info(socket: &tcp::Socket) -> Record {
    const SIZE: usize = 232;
    // The offsets of `tcpi_snd_mss`, which `tcpi_rcv_mss` follows, and of `tcpi_rtt`.
    const MSS_OFFSET: usize = 16;
    const RTT_OFFSET: usize = 68;

    let Some(connection) = &socket.connection else {
        let state = if socket.is_listening() { LinuxState::Listen } else { LinuxState::Closed };
        return Record::new(vec![state as u8]).padded(SIZE);
    };
    let is_closing = socket.common.shutdown.write;
    let state = match connection.state {
        State::SynSent | State::SynReceived => LinuxState::SynSent,
        State::TimeWait | State::Closed => LinuxState::Closed,
        State::Established if is_closing && connection.has_peer_ended() => LinuxState::LastAck,
        State::Established if is_closing && connection.has_ended() => LinuxState::FinWait2,
        State::Established if is_closing => LinuxState::FinWait1,
        State::Established if connection.has_peer_ended() => LinuxState::CloseWait,
        State::Established => LinuxState::Established,
    };

    let size = connection.segment_size() as u32;
    let round_trip = (connection.round_trip() / MICROSECOND) as u32;
    Record::new(vec![state as u8])
        .padded(MSS_OFFSET)
        .u32(size)
        .u32(size)
        .padded(RTT_OFFSET)
        .u32(round_trip)
        .padded(SIZE)
}

/// Names an option that is not simulated, so that users can look it up.
fn option_name(level: u32, name: u32) -> String {
    let known = match (level, name) {
        (SOL_SOCKET, SO_TIMESTAMP_OLD) => "SO_TIMESTAMP",
        (SOL_SOCKET, SO_TIMESTAMPNS_OLD) => "SO_TIMESTAMPNS",
        (SOL_SOCKET, SO_TIMESTAMPING_OLD) => "SO_TIMESTAMPING",
        (SOL_SOCKET, _) => return format!("SOL_SOCKET, {name}"),
        (SOL_IP, _) => return format!("SOL_IP, {name}"),
        (SOL_IPV6, _) => return format!("SOL_IPV6, {name}"),
        (SOL_TCP, _) => return format!("SOL_TCP, {name}"),
        (SOL_UDP, _) => return format!("SOL_UDP, {name}"),
        _ => return format!("{level}, {name}"),
    };
    known.to_owned()
}
