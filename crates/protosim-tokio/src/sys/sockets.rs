//! Sockets.

use std::ffi::{c_int, c_uint, c_void};
use std::net::{IpAddr, SocketAddr};
use std::ptr;

use libc::{mmsghdr, msghdr, sockaddr, sockaddr_in, sockaddr_in6, socklen_t, ssize_t, timespec};

use super::{
    Errno, answer, buffer, buffers, bytes, call_real, done, is_simulated, on_machine, size,
    wait_for,
};
use crate::kernel::names::Family;
use crate::kernel::{Kernel, with};

#[unsafe(no_mangle)]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    let family = match domain {
        libc::AF_INET => Some(Family::V4),
        libc::AF_INET6 => Some(Family::V6),
        _ => None,
    };
    let is_nonblocking = kind & libc::SOCK_NONBLOCK != 0;
    let simulated = family.and_then(|family| {
        with(|kernel| match kind & 0xf {
            libc::SOCK_STREAM => Some(kernel.tcp_socket(family, is_nonblocking)),
            libc::SOCK_DGRAM => Some(kernel.udp_socket(family, is_nonblocking)),
            _ => None,
        })
    });
    simulated.flatten().unwrap_or_else(
        || call_real!(socket: fn(domain => c_int, kind => c_int, protocol => c_int) -> c_int),
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn bind(fd: c_int, address: *const sockaddr, length: socklen_t) -> c_int {
    if !is_simulated(fd) {
        return call_real!(bind: fn(
            fd => c_int, address => *const sockaddr, length => socklen_t
        ) -> c_int);
    }
    // SAFETY: the caller passes an address.
    let address = unsafe { read_address(address) };
    answer(on_machine(|kernel| done(kernel.bind(fd, address?))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn listen(fd: c_int, backlog: c_int) -> c_int {
    if !is_simulated(fd) {
        return call_real!(listen: fn(fd => c_int, backlog => c_int) -> c_int);
    }
    answer(on_machine(|kernel| done(kernel.listen(fd, backlog))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept4(
    fd: c_int,
    address: *mut sockaddr,
    length: *mut socklen_t,
    flags: c_int,
) -> c_int {
    if !is_simulated(fd) {
        return call_real!(accept4: fn(
            fd => c_int, address => *mut sockaddr, length => *mut socklen_t, flags => c_int
        ) -> c_int);
    }
    let is_nonblocking = flags & libc::SOCK_NONBLOCK != 0;
    answer(wait_for(fd, false, |kernel| {
        let (new, peer) = kernel.accept(fd, is_nonblocking)?;
        let peer = kernel.socket_address(new, peer)?;
        // SAFETY: the caller passes room for an address, or nothing.
        unsafe { write_address(peer, address, length) };
        Ok(new)
    }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept(fd: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
    // SAFETY: the arguments are those of the caller.
    unsafe { accept4(fd, address, length, 0) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(fd: c_int, address: *const sockaddr, length: socklen_t) -> c_int {
    if !is_simulated(fd) {
        return call_real!(connect: fn(
            fd => c_int, address => *const sockaddr, length => socklen_t
        ) -> c_int);
    }
    // SAFETY: the caller passes an address.
    let address = unsafe { read_address(address) };
    let mut has_begun = false;
    answer(wait_for(fd, false, |kernel| {
        if !std::mem::replace(&mut has_begun, true) {
            return done(kernel.connect(fd, address?));
        }
        match kernel.take_error(fd) {
            0 if kernel.peer_address(fd).is_err() => Err(Errno(libc::EINPROGRESS)),
            0 => Ok(0),
            error => Err(Errno(error)),
        }
    }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockname(
    fd: c_int,
    address: *mut sockaddr,
    length: *mut socklen_t,
) -> c_int {
    if !is_simulated(fd) {
        return call_real!(getsockname: fn(
            fd => c_int, address => *mut sockaddr, length => *mut socklen_t
        ) -> c_int);
    }
    // SAFETY: the caller passes room for an address.
    unsafe { report_address(Kernel::own_address, fd, address, length) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getpeername(
    fd: c_int,
    address: *mut sockaddr,
    length: *mut socklen_t,
) -> c_int {
    if !is_simulated(fd) {
        return call_real!(getpeername: fn(
            fd => c_int, address => *mut sockaddr, length => *mut socklen_t
        ) -> c_int);
    }
    // SAFETY: the caller passes room for an address.
    unsafe { report_address(Kernel::peer_address, fd, address, length) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockopt(
    fd: c_int,
    level: c_int,
    name: c_int,
    value: *mut c_void,
    length: *mut socklen_t,
) -> c_int {
    if !is_simulated(fd) {
        return call_real!(getsockopt: fn(
            fd => c_int, level => c_int, name => c_int, value => *mut c_void,
            length => *mut socklen_t
        ) -> c_int);
    }
    answer(on_machine(|kernel| {
        let option = match (level, name) {
            (libc::SOL_SOCKET, libc::SO_ERROR) => kernel.take_error(fd),
            (libc::SOL_SOCKET, libc::SO_TYPE) if kernel.is_datagram(fd) => libc::SOCK_DGRAM,
            (libc::SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_ACCEPTCONN) => c_int::from(kernel.is_listener(fd)),
            (libc::SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => 256 * 1024,
            _ => 0,
        };
        // SAFETY: the caller passes room for the value, and its size.
        unsafe {
            let option = option.to_ne_bytes();
            let room = usize::try_from(length.read()).unwrap_or_default();
            ptr::write_bytes(value.cast::<u8>(), 0, room);
            ptr::copy_nonoverlapping(option.as_ptr(), value.cast(), room.min(option.len()));
        }
        Ok(0)
    }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn setsockopt(
    fd: c_int,
    level: c_int,
    name: c_int,
    value: *const c_void,
    length: socklen_t,
) -> c_int {
    if !is_simulated(fd) {
        return call_real!(setsockopt: fn(
            fd => c_int, level => c_int, name => c_int, value => *const c_void, length => socklen_t
        ) -> c_int);
    }
    if level == libc::SOL_UDP {
        // These options join datagrams, and here each one travels alone.
        return answer(Err(Errno(libc::ENOPROTOOPT)));
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recv(fd: c_int, out: *mut c_void, count: usize, flags: c_int) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(recv: fn(
            fd => c_int, out => *mut c_void, count => usize, flags => c_int
        ) -> ssize_t);
    }
    // SAFETY: the caller passes a buffer of this size.
    let out = unsafe { buffer(out, count) };
    let is_peeking = flags & libc::MSG_PEEK != 0;
    let is_nonblocking = flags & libc::MSG_DONTWAIT != 0;
    answer(size(wait_for(fd, is_nonblocking, |kernel| kernel.receive(fd, &mut [out], is_peeking))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn send(fd: c_int, data: *const c_void, count: usize, flags: c_int) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(send: fn(
            fd => c_int, data => *const c_void, count => usize, flags => c_int
        ) -> ssize_t);
    }
    // SAFETY: the caller passes a buffer of this size.
    let data = unsafe { bytes(data, count) };
    let is_nonblocking = flags & libc::MSG_DONTWAIT != 0;
    answer(size(wait_for(fd, is_nonblocking, |kernel| kernel.send(fd, &[data]))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sendto(
    fd: c_int,
    data: *const c_void,
    count: usize,
    flags: c_int,
    address: *const sockaddr,
    length: socklen_t,
) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(sendto: fn(
            fd => c_int, data => *const c_void, count => usize, flags => c_int,
            address => *const sockaddr, length => socklen_t
        ) -> ssize_t);
    }
    if address.is_null() {
        // SAFETY: the arguments are those of the caller.
        return unsafe { send(fd, data, count, flags) };
    }
    // SAFETY: the caller passes a buffer of this size, and an address.
    let (data, address) = unsafe { (bytes(data, count), read_address(address)) };
    answer(size(on_machine(|kernel| {
        let to = kernel.address(address?)?;
        kernel.send_datagram(fd, &[data], Some(to))
    })))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recvfrom(
    fd: c_int,
    out: *mut c_void,
    count: usize,
    flags: c_int,
    address: *mut sockaddr,
    length: *mut socklen_t,
) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(recvfrom: fn(
            fd => c_int, out => *mut c_void, count => usize, flags => c_int,
            address => *mut sockaddr, length => *mut socklen_t
        ) -> ssize_t);
    }
    if with(|kernel| kernel.is_datagram(fd)) != Some(true) {
        // SAFETY: the arguments are those of the caller.
        return unsafe { recv(fd, out, count, flags) };
    }
    // SAFETY: the caller passes a buffer of this size.
    let out = unsafe { buffer(out, count) };
    let is_peeking = flags & libc::MSG_PEEK != 0;
    answer(size(wait_for(fd, flags & libc::MSG_DONTWAIT != 0, |kernel| {
        let (count, from, _) = kernel.receive_datagram(fd, &mut [out], is_peeking)?;
        let from = kernel.socket_address(fd, from)?;
        // SAFETY: the caller passes room for an address, or nothing.
        unsafe { write_address(from, address, length) };
        Ok(count)
    })))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(sendmsg: fn(fd => c_int, message => *const msghdr, flags => c_int) -> ssize_t);
    }
    // SAFETY: the caller passes a message with its buffers.
    let (message, parts) =
        unsafe { (&*message, buffers((*message).msg_iov, (*message).msg_iovlen)) };
    let parts: Vec<&[u8]> = parts.into_iter().map(|part| &*part).collect();
    answer(size(wait_for(fd, flags & libc::MSG_DONTWAIT != 0, |kernel| {
        if !kernel.is_datagram(fd) {
            return kernel.send(fd, &parts);
        }
        let to = if message.msg_name.is_null() {
            None
        } else {
            // SAFETY: it is an address.
            Some(kernel.address(unsafe { read_address(message.msg_name.cast()) }?)?)
        };
        kernel.send_datagram(fd, &parts, to)
    })))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recvmsg(fd: c_int, message: *mut msghdr, flags: c_int) -> ssize_t {
    if !is_simulated(fd) {
        return call_real!(recvmsg: fn(fd => c_int, message => *mut msghdr, flags => c_int) -> ssize_t);
    }
    // SAFETY: the caller passes a message with its buffers.
    let message = unsafe { &mut *message };
    // SAFETY: as above.
    let mut parts = unsafe { buffers(message.msg_iov, message.msg_iovlen) };
    let is_peeking = flags & libc::MSG_PEEK != 0;
    answer(size(wait_for(fd, flags & libc::MSG_DONTWAIT != 0, |kernel| {
        (message.msg_controllen, message.msg_flags) = (0, 0);
        if !kernel.is_datagram(fd) {
            return kernel.receive(fd, &mut parts, is_peeking);
        }
        let (count, from, whole) = kernel.receive_datagram(fd, &mut parts, is_peeking)?;
        if whole > count {
            message.msg_flags = libc::MSG_TRUNC;
        }
        let from = kernel.socket_address(fd, from)?;
        // SAFETY: the caller passes room for an address, or nothing.
        unsafe { write_address(from, message.msg_name.cast(), &raw mut message.msg_namelen) };
        Ok(count)
    })))
}

/// Receives one message, even if more of them wait.
#[unsafe(no_mangle)]
unsafe extern "C" fn recvmmsg(
    fd: c_int,
    messages: *mut mmsghdr,
    count: c_uint,
    flags: c_int,
    timeout: *mut timespec,
) -> c_int {
    if !is_simulated(fd) {
        return call_real!(recvmmsg: fn(
            fd => c_int, messages => *mut mmsghdr, count => c_uint, flags => c_int,
            timeout => *mut timespec
        ) -> c_int);
    }
    // SAFETY: the caller passes at least one message with its buffers.
    unsafe {
        let message = &mut *messages;
        let Ok(size) = c_uint::try_from(recvmsg(fd, &raw mut message.msg_hdr, flags)) else {
            return -1;
        };
        message.msg_len = size;
    }
    1
}

/// # Safety
///
/// As for `getsockname`.
unsafe fn report_address(
    of: impl Fn(&mut Kernel, c_int) -> Result<SocketAddr, Errno>,
    fd: c_int,
    address: *mut sockaddr,
    length: *mut socklen_t,
) -> c_int {
    answer(on_machine(|kernel| {
        let found = of(kernel, fd)?;
        // SAFETY: by contract.
        unsafe { write_address(found, address, length) };
        Ok(0)
    }))
}

/// # Safety
///
/// The address must be one of its family.
unsafe fn read_address(address: *const sockaddr) -> Result<SocketAddr, Errno> {
    // SAFETY: by contract.
    match c_int::from(unsafe { (*address).sa_family }) {
        libc::AF_INET => {
            // SAFETY: the family says so.
            let address = unsafe { address.cast::<sockaddr_in>().read_unaligned() };
            let ip = IpAddr::from(address.sin_addr.s_addr.to_ne_bytes());
            Ok(SocketAddr::new(ip, u16::from_be(address.sin_port)))
        }
        libc::AF_INET6 => {
            // SAFETY: the family says so.
            let address = unsafe { address.cast::<sockaddr_in6>().read_unaligned() };
            let ip = IpAddr::from(address.sin6_addr.s6_addr);
            Ok(SocketAddr::new(ip, u16::from_be(address.sin6_port)))
        }
        _ => Err(Errno(libc::EAFNOSUPPORT)),
    }
}

/// Writes an address and its length, unless the place is null.
///
/// # Safety
///
/// The place must have room for any address.
pub(super) unsafe fn write_address(from: SocketAddr, to: *mut sockaddr, length: *mut socklen_t) {
    if to.is_null() {
        return;
    }
    // SAFETY: by contract, and zero is a valid value of every field.
    let size = unsafe {
        match from {
            SocketAddr::V4(from) => {
                let mut address: sockaddr_in = std::mem::zeroed();
                address.sin_family = libc::AF_INET as u16;
                address.sin_port = from.port().to_be();
                address.sin_addr.s_addr = u32::from_ne_bytes(from.ip().octets());
                to.cast::<sockaddr_in>().write_unaligned(address);
                size_of::<sockaddr_in>()
            }
            SocketAddr::V6(from) => {
                let mut address: sockaddr_in6 = std::mem::zeroed();
                address.sin6_family = libc::AF_INET6 as u16;
                address.sin6_port = from.port().to_be();
                address.sin6_addr.s6_addr = from.ip().octets();
                to.cast::<sockaddr_in6>().write_unaligned(address);
                size_of::<sockaddr_in6>()
            }
        }
    };
    // SAFETY: by contract.
    unsafe { length.write(socklen_t::try_from(size).unwrap_or_default()) };
}
