//! CONTRACT, to be replaced: sockets and pipes. The rest of the kernel uses exactly these items.

use std::net::Ipv4Addr;

use syscalls::Errno;

use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::config::Config;
use crate::descriptors::FileId;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::poll::Readiness;

/// A packet between two machines. `Display` is one readable line with ports and the start of the data.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Packet {
    /// The sender.
    pub from: Ipv4Addr,
    /// The receiver. A multicast or broadcast address stands for all other machines.
    pub to: Ipv4Addr,
}

impl Packet {
    /// The names of the kinds.
    pub const KINDS: &'static [&'static str] =
        &["Syn", "SynAck", "Data", "Ack", "Fin", "Reset", "Datagram", "Unreachable"];
    /// An index into [`Self::KINDS`].
    #[must_use]
    pub fn kind(&self) -> u8 {
        0
    }
    /// The payload.
    #[must_use]
    pub fn data(&self) -> &[u8] {
        &[]
    }
    /// A hash of the whole packet.
    #[must_use]
    pub fn digest(&self) -> u64 {
        0
    }
    /// The packet as IPv4 has it on the wire, for a capture.
    #[must_use]
    pub fn to_ipv4(&self) -> Vec<u8> {
        Vec::new()
    }
}

impl std::fmt::Display for Packet {
    fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        Ok(())
    }
}

/// A power loss replaces it by a new one.
#[derive(Clone, Debug)]
pub(crate) struct Network;

impl Network {
    pub(crate) fn new(_config: &Config) -> Self {
        Self
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketId;

#[derive(Clone, Copy, Debug)]
pub(crate) struct PipeEnd;

/// Packets leave as `Event::Packet` in `kernel.events`.
pub(crate) fn receive(_: &mut Kernel, _: Packet) {}
/// When `expire` has work. The scheduler asks often, so this must be cheap.
pub(crate) fn deadline(_: &Kernel) -> Option<Nanos> {
    None
}
pub(crate) fn expire(_: &mut Kernel) {}
/// Whether a TCP socket listens on this port.
pub(crate) fn is_listening(_: &Kernel, _port: u16) -> bool {
    false
}

/// These serve sockets and pipes.
pub(crate) fn read(_: &mut Call<'_>, _: FileId, _size: usize) -> Outcome<Vec<u8>> {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn write(_: &mut Call<'_>, _: FileId, _: &[u8]) -> Outcome {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn ioctl(_: &mut Call<'_>, _: FileId, _request: u32, _argument: u64) -> Outcome {
    Err(Errno::ENOSYS.into())
}
/// `F_SETPIPE_SZ` and `F_GETPIPE_SZ`.
pub(crate) fn pipe_size(_: &mut Call<'_>, _: FileId, _command: u32, _argument: u64) -> Outcome {
    Err(Errno::ENOSYS.into())
}
/// Opens the named pipe whose node has this number, with the flags of `open`. Returns the descriptor.
pub(crate) fn open_fifo(_: &mut Call<'_>, _node: u64, _flags: u32) -> Outcome {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn close(_: &mut Kernel, _: &mut dyn Platform, _: SocketId) {}
pub(crate) fn close_pipe(_: &mut Kernel, _: PipeEnd) {}
pub(crate) fn readiness(_: &Kernel, _: SocketId) -> Readiness {
    Readiness::default()
}
pub(crate) fn pipe_readiness(_: &Kernel, _: PipeEnd) -> Readiness {
    Readiness::default()
}
