//! The syscalls that create, bind, connect and close sockets.
//!
//! They decode the arguments, and pass the work to the socket's protocol. Protocols never block:
//! they return an error such as `EAGAIN`, which [`wait`] turns into a wait. As in the man pages, a
//! *name* is a `sockaddr`.
//!
//! A blocked call runs again from the top. Only `call.attempt` lasts from one try to the next: it
//! has the call's start time, and a number `progress` for the handler's own use.

use super::socket::{Common, Family, IPPROTO_TCP, IPPROTO_UDP, Shutdown, Type};
use super::{Network, SocketId, address, netlink, pipe, tcp, udp, unix};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::clock::Nanos;
use crate::descriptors::{self, FileId, Object};
use crate::process::shared_resources::{self, SharedResource};
use crate::wait_queues::Channel;

/// `somaxconn`.
const BACKLOG_MAX: u32 = 4096;
/// The size of `sockaddr_storage`.
pub(super) const NAME_SIZE_MAX: u32 = 128;
/// One more than the highest socket type that Linux knows.
const SOCK_MAX: u32 = 11;
/// ICMP for both IP versions, SCTP and UDP-Lite, which Linux has but this kernel does not.
const UNSUPPORTED_PROTOCOLS: [u32; 4] = [1, 58, 132, 136];

pub(super) fn socket_in(call: &Call<'_>, file: FileId) -> Result<SocketId, Errno> {
    let Object::Socket(socket) = call.kernel.files[file].object else {
        return Err(Errno::ENOTSOCK);
    };
    Ok(socket)
}

pub(super) fn socket_of(call: &mut Call<'_>, descriptor: u64) -> Result<(FileId, SocketId), Errno> {
    let file = crate::fs::usable(call, descriptor)?;
    Ok((file, socket_in(call, file)?))
}

/// Blocks, or fails with `error` if the file is nonblocking or the socket's timeout has passed.
pub(super) fn wait(
    call: &mut Call<'_>,
    file: FileId,
    timeout: Option<Nanos>,
    error: Errno,
) -> Stop {
    let until = timeout.map(|timeout| call.attempt.started + timeout);
    if call.kernel.files[file].is_nonblocking() || until.is_some_and(|at| at <= call.kernel.now()) {
        return error.into();
    }
    call.wait_on_file(file);
    let on_signal = if timeout.is_some() { OnSignal::Fail } else { OnSignal::Restart };
    Stop::Blocked { until, on_signal }
}

/// Reads a `sockaddr`.
pub(super) fn read_name(call: &mut Call<'_>, address: u64, size: u64) -> Result<Vec<u8>, Errno> {
    let size = size as u32;
    if size > NAME_SIZE_MAX {
        return Err(Errno::EINVAL);
    }
    call.read(address, size as usize)
}

/// Writes as much of a `sockaddr` as fits. `size` points to the buffer's size, which is replaced by
/// the full size of the name.
pub(super) fn write_name(
    call: &mut Call<'_>,
    address: u64,
    size: u64,
    name: &[u8],
) -> Result<(), Errno> {
    let room = usize::try_from(call.read_struct::<u32>(size)? as i32).map_err(|_| Errno::EINVAL)?;
    call.write(address, &name[..name.len().min(room)])?;
    call.write(size, &(name.len() as u32).to_le_bytes())
}

/// Decodes the first three arguments of `socket` and `socketpair`, and the flags of the file.
fn decode_socket(
    call: &mut Call<'_>,
    [family, kind, protocol]: [u32; 3],
) -> Outcome<(Common, u32)> {
    let flags = kind & (O_CLOEXEC | O_NONBLOCK);
    let family = match family {
        AF_UNIX => Family::Unix,
        AF_INET => Family::Inet,
        AF_INET6 => Family::Inet6,
        AF_NETLINK => Family::Netlink,
        _ => return Err(call.unsupported(format_args!("family {family}"), Errno::EAFNOSUPPORT)),
    };

    // Protocol 0 selects the default. Unix sockets also accept their own family as the protocol.
    let kind = match (family, kind & !flags, protocol) {
        (_, SOCK_MAX.., _) => return Err(Errno::EINVAL.into()),
        (Family::Inet | Family::Inet6, SOCK_STREAM, 0 | IPPROTO_TCP)
        | (Family::Unix, SOCK_STREAM, 0 | AF_UNIX) => Type::Stream,
        (Family::Inet | Family::Inet6, SOCK_DGRAM, 0 | IPPROTO_UDP)
        | (Family::Unix, SOCK_DGRAM | SOCK_RAW, 0 | AF_UNIX)
        | (Family::Netlink, SOCK_DGRAM, 0) => Type::Datagram,
        (Family::Unix, SOCK_SEQPACKET, 0 | AF_UNIX) => Type::SeqPacket,
        (Family::Netlink, SOCK_RAW, 0) => Type::Raw,
        (Family::Inet | Family::Inet6, SOCK_RAW, 0) => return Err(Errno::EPROTONOSUPPORT.into()),
        (Family::Inet | Family::Inet6, SOCK_RAW, _) if call.credentials().has(CAP_NET_RAW) => {
            return Err(call.unsupported("SOCK_RAW", Errno::EPERM));
        }
        (Family::Inet | Family::Inet6, SOCK_RAW, _) => return Err(Errno::EPERM.into()),
        (Family::Netlink, SOCK_DGRAM | SOCK_RAW, _) => {
            let what = format_args!("netlink protocol {protocol}");
            return Err(call.unsupported(what, Errno::EPROTONOSUPPORT));
        }
        (Family::Inet | Family::Inet6, ..) if UNSUPPORTED_PROTOCOLS.contains(&protocol) => {
            let what = format_args!("protocol {protocol}");
            return Err(call.unsupported(what, Errno::EPROTONOSUPPORT));
        }
        (_, SOCK_STREAM | SOCK_DGRAM, _) => return Err(Errno::EPROTONOSUPPORT.into()),
        _ => return Err(Errno::ESOCKTNOSUPPORT.into()),
    };
    Ok((Common::new(family, kind), flags | O_RDWR))
}

impl Network {
    pub(super) fn create(&mut self, common: Common) -> SocketId {
        match (common.family, common.kind) {
            (Family::Unix, _) => {
                SocketId::Unix(self.unix.sockets.insert(unix::Socket::new(common)))
            }
            (Family::Netlink, _) => {
                SocketId::Netlink(self.netlink.insert(netlink::Socket::new(common)))
            }
            (_, Type::Stream) => SocketId::Tcp(self.tcp.sockets.insert(tcp::Socket::new(common))),
            _ => SocketId::Udp(self.udp.insert(udp::Socket::new(common))),
        }
    }
}

pub(crate) fn socket(call: &mut Call<'_>, arguments: [u32; 3]) -> Outcome {
    let (mut common, flags) = decode_socket(call, arguments)?;
    common.options.set_keepalive(call.kernel.config.tcp_keepalive);
    let socket = call.kernel.net.create(common);
    call.open(Object::Socket(socket), flags)
}

pub(crate) fn socketpair(call: &mut Call<'_>, arguments: [u32; 3], address: u64) -> Outcome {
    let (common, flags) = decode_socket(call, arguments)?;
    if common.family != Family::Unix {
        return Err(Errno::EOPNOTSUPP.into());
    }

    pipe::free_pair(call, address)?;
    let layer = &mut call.kernel.net.unix;
    let keys =
        [common.clone(), common].map(|common| layer.sockets.insert(unix::Socket::new(common)));
    layer.join(keys.map(|key| (key, call.pid)));
    for key in keys {
        call.open(Object::Socket(SocketId::Unix(key)), flags)?;
    }
    Ok(0)
}

pub(crate) fn bind(call: &mut Call<'_>, descriptor: u64, address: u64, size: u64) -> Outcome {
    let (_, socket) = socket_of(call, descriptor)?;
    let name = read_name(call, address, size)?;
    call.kernel.scheduler.totals.binds += 1;
    match socket {
        SocketId::Tcp(key) => tcp::bind(call.kernel, key, &name),
        SocketId::Udp(key) => udp::bind(call.kernel, key, &name),
        SocketId::Unix(key) => unix::bind(call, key, &name),
        SocketId::Netlink(key) => netlink::bind(call, key, &name),
    }?;
    // The port has the same place in the addresses of IPv4 and IPv6.
    if let (SocketId::Tcp(_) | SocketId::Udp(_), [_, _, high, low, ..]) = (socket, &name[..])
        && let port @ 1.. = u16::from_be_bytes([*high, *low])
    {
        shared_resources::note(call, SharedResource::Port(port), true);
    }
    Ok(0)
}

pub(crate) fn listen(call: &mut Call<'_>, descriptor: u64, backlog: u32) -> Outcome {
    let backlog = backlog.min(BACKLOG_MAX) as usize;
    let (_, socket) = socket_of(call, descriptor)?;
    match socket {
        SocketId::Tcp(key) => tcp::listen(call.kernel, key, backlog),
        SocketId::Unix(key) => unix::listen(call, key, backlog),
        SocketId::Udp(_) | SocketId::Netlink(_) => Err(Errno::EOPNOTSUPP),
    }?;
    Ok(0)
}

pub(crate) fn accept(
    call: &mut Call<'_>,
    descriptor: u64,
    address: u64,
    size: u64,
    flags: u32,
) -> Outcome {
    let (file, socket) = socket_of(call, descriptor)?;
    if flags & !(O_CLOEXEC | O_NONBLOCK) != 0 {
        return Err(Errno::EINVAL.into());
    }

    // Without a free descriptor, the connection stays in the queue.
    call.free_descriptor(0)?;
    let accepted = match socket {
        SocketId::Tcp(key) => {
            tcp::accept(call.kernel, key).map(|(key, name)| (SocketId::Tcp(key), name))
        }
        SocketId::Unix(key) => {
            unix::accept(call.kernel, key).map(|(key, name)| (SocketId::Unix(key), name))
        }
        SocketId::Udp(_) | SocketId::Netlink(_) => Err(Errno::EOPNOTSUPP),
    };

    let timeout = call.kernel.net.common(socket).options.receive_timeout;
    let (child, name) = match accepted {
        Err(Errno::EAGAIN) => return Err(wait(call, file, timeout, Errno::EAGAIN)),
        accepted => accepted?,
    };
    if address != 0
        && let Err(error) = write_name(call, address, size, &name)
    {
        // The connection has left the queue, and no descriptor would ever close it.
        super::close(call.kernel, call.platform, child);
        return Err(error.into());
    }
    call.open(Object::Socket(child), flags | O_RDWR)
}

/// A blocking `connect(2)` repeats the nonblocking one until it has a result. `attempt.progress` is
/// 1 if this very call has started the handshake.
pub(crate) fn connect(call: &mut Call<'_>, descriptor: u64, address: u64, size: u64) -> Outcome {
    let (file, socket) = socket_of(call, descriptor)?;
    let name = read_name(call, address, size)?;
    let result = match socket {
        SocketId::Tcp(key) => tcp::connect(call.kernel, key, &name),
        SocketId::Udp(key) => udp::connect(call.kernel, key, &name),
        SocketId::Unix(key) => unix::connect(call, key, &name),
        SocketId::Netlink(_) => Ok(()),
    };

    let timeout = call.kernel.net.common(socket).options.send_timeout;
    match result {
        Ok(()) => Ok(0),
        Err(Errno::EINPROGRESS) if !call.kernel.files[file].is_nonblocking() => {
            // On the same machine, the result is there already.
            call.attempt.progress = 1;
            connect(call, descriptor, address, size)
        }
        // `socket(7)`: a `connect` that times out reports `EINPROGRESS`.
        Err(Errno::EALREADY) if call.attempt.progress > 0 => {
            Err(wait(call, file, timeout, Errno::EINPROGRESS))
        }
        Err(Errno::EALREADY) => Err(wait(call, file, timeout, Errno::EALREADY)),
        Err(Errno::EAGAIN) => {
            // A Unix socket waits for room at the listener, which is another socket.
            call.wait_on(&[Channel::Anything]);
            Err(wait(call, file, timeout, Errno::EAGAIN))
        }
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn shutdown(call: &mut Call<'_>, descriptor: u64, how: u32) -> Outcome {
    let (_, socket) = socket_of(call, descriptor)?;
    let directions = match how {
        SHUT_RD => Shutdown::READ,
        SHUT_WR => Shutdown::WRITE,
        SHUT_RDWR => Shutdown::BOTH,
        _ => return Err(Errno::EINVAL.into()),
    };

    match socket {
        SocketId::Tcp(key) => tcp::shutdown(call.kernel, key, directions)?,
        SocketId::Udp(key) => {
            // Linux fails for an unconnected socket, but wakes its readers all the same.
            call.kernel.net.udp[key].common.shut(directions);
            call.kernel.net.udp[key].peer.ok_or(Errno::ENOTCONN)?;
        }
        SocketId::Unix(key) => unix::shutdown(call.kernel, key, directions),
        SocketId::Netlink(_) => return Err(Errno::EOPNOTSUPP.into()),
    }
    Ok(0)
}

/// Closes any descriptor. For a TCP socket with `SO_LINGER`, it waits for the peer, even if the
/// socket is nonblocking. Meanwhile, `attempt.progress` has the key of the socket.
pub(crate) fn close(call: &mut Call<'_>, descriptor: u64) -> Outcome {
    if call.attempt.progress == 0 {
        if let Ok((_, SocketId::Tcp(key))) = socket_of(call, descriptor) {
            call.attempt.progress = key;
        }
        descriptors::close(call.kernel, call.platform, call.pid, descriptor as u32)?;
    }

    // No socket has the key 0, so other files end here.
    let Some(socket) = call.kernel.net.tcp.sockets.get(call.attempt.progress) else { return Ok(0) };
    let Some(linger) = socket.linger() else { return Ok(0) };
    let until = call.attempt.started + linger;
    if until <= call.kernel.now() {
        return Ok(0);
    }
    Err(Stop::Blocked { until: Some(until), on_signal: OnSignal::Return(0) })
}

pub(crate) fn getsockname(
    call: &mut Call<'_>,
    descriptor: u64,
    address: u64,
    size: u64,
) -> Outcome {
    let (_, socket) = socket_of(call, descriptor)?;
    let net = &call.kernel.net;
    let family = net.common(socket).family;
    let name = match socket {
        SocketId::Tcp(key) => address::encode(family, net.tcp.sockets[key].local),
        SocketId::Udp(key) => address::encode(family, net.udp[key].local),
        SocketId::Unix(key) => unix::encode(&net.unix.sockets[key].name),
        SocketId::Netlink(key) => netlink::encode(net.netlink[key].port),
    };
    write_name(call, address, size, &name)?;
    Ok(0)
}

pub(crate) fn getpeername(
    call: &mut Call<'_>,
    descriptor: u64,
    address: u64,
    size: u64,
) -> Outcome {
    let (_, socket) = socket_of(call, descriptor)?;
    let net = &call.kernel.net;
    let encode = |peer| address::encode(net.common(socket).family, peer);
    let name = match socket {
        SocketId::Tcp(key) => net.tcp.sockets[key].peer().map(encode),
        SocketId::Udp(key) => net.udp[key].peer.map(encode),
        SocketId::Unix(key) => {
            net.unix.sockets[key].peer.as_ref().map(|peer| unix::encode(&peer.name))
        }
        SocketId::Netlink(_) => Some(netlink::encode(0)),
    };
    write_name(call, address, size, &name.ok_or(Errno::ENOTCONN)?)?;
    Ok(0)
}
