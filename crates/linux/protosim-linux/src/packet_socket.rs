//! A real `packet(7)` socket, through which `replay --docker` forwards the frames of containers.
//! No simulation uses it. It is here because only this crate may have `unsafe` code.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _};

use nix::errno::Errno;
use nix::libc::{self, c_int};

/// The size of the `virtio_net_hdr` before each frame. Virtual interfaces neither split segments
/// nor complete checksums, and this header says what is left to do. All zeros mean nothing.
pub const OFFLOAD_HEADER: usize = 10;

/// The bytes of frames that may wait for the reader. Linux limits it to `net.core.rmem_max`.
const BUFFER: c_int = 16 << 20;

/// Opens a network interface. Each read returns one frame that has arrived there, for any receiver,
/// and each write sends one.
///
/// # Errors
///
/// If there is no such interface, or the process lacks `CAP_NET_RAW`.
pub fn open(interface: &str) -> io::Result<File> {
    let name = CString::new(interface)?;
    // SAFETY: `name` ends with a null byte.
    let index = unsafe { libc::if_nametoindex(name.as_ptr()) }.cast_signed();
    if index == 0 {
        return Err(io::Error::last_os_error());
    }

    // Without a protocol, it receives nothing until it is bound to the interface.
    let kind = libc::SOCK_RAW | libc::SOCK_CLOEXEC;
    // SAFETY: the call takes no pointer, and nothing else owns the new descriptor.
    let socket =
        unsafe { File::from_raw_fd(Errno::result(libc::socket(libc::AF_PACKET, kind, 0))?) };
    let promiscuous = libc::packet_mreq {
        mr_ifindex: index,
        mr_type: libc::PACKET_MR_PROMISC as u16,
        mr_alen: 0,
        mr_address: [0; _],
    };
    set_option(&socket, libc::SOL_PACKET, libc::PACKET_ADD_MEMBERSHIP, promiscuous)?;
    set_option::<c_int>(&socket, libc::SOL_PACKET, libc::PACKET_VNET_HDR, 1)?;
    set_option(&socket, libc::SOL_SOCKET, libc::SO_RCVBUF, BUFFER)?;

    let address = libc::sockaddr_ll {
        sll_family: libc::AF_PACKET as u16,
        sll_protocol: (libc::ETH_P_IP as u16).to_be(),
        sll_ifindex: index,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; _],
    };
    let size = size_of_val(&address) as libc::socklen_t;
    // SAFETY: the pointer and the size describe `address`, which outlives the call.
    Errno::result(unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), size) })?;
    Ok(socket)
}

fn set_option<T>(socket: &File, level: c_int, name: c_int, value: T) -> nix::Result<()> {
    let pointer = (&raw const value).cast();
    let size = size_of::<T>() as libc::socklen_t;
    // SAFETY: the pointer and the size describe `value`, which outlives the call.
    Errno::result(unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, pointer, size) })
        .map(drop)
}
