//! The types that the sockets of all protocols share.
//!
//! Each protocol's socket embeds a [`Common`]. The syscalls and the protocols exchange data as
//! [`Outgoing`] and [`Incoming`] messages.

use std::collections::VecDeque;

use super::options::Options;
use crate::abi::*;
use crate::descriptors::FileId;
use crate::poll::{ERR, HUP, IN, RDHUP, Readiness, when};

pub(super) const IPPROTO_TCP: u32 = 6;
pub(super) const IPPROTO_UDP: u32 = 17;

/// The values are Linux's `AF_` constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    Unix = 1,
    Inet = 2,
    Inet6 = 10,
    Netlink = 16,
}

/// The values are Linux's `SOCK_` constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Type {
    Stream = 1,
    Datagram = 2,
    Raw = 3,
    SeqPacket = 5,
}

/// The state of a socket as `TCP_INFO` and `/proc/net` report it, with Linux's numbers.
#[derive(Clone, Copy, Debug)]
pub(super) enum LinuxState {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait1 = 4,
    FinWait2 = 5,
    TimeWait = 6,
    Closed = 7,
    CloseWait = 8,
    LastAck = 9,
    Listen = 10,
}

/// The directions of a socket that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shutdown {
    pub(super) read: bool,
    pub(super) write: bool,
}

impl Shutdown {
    pub(super) const READ: Self = Self { read: true, write: false };
    pub(super) const WRITE: Self = Self { read: false, write: true };
    pub(super) const BOTH: Self = Self { read: true, write: true };
}

#[derive(Clone, Debug)]
pub(super) struct Common {
    pub(super) family: Family,
    pub(super) kind: Type,
    pub(super) options: Options,
    /// The pending error (`SO_ERROR`). The next call reports it, once.
    pub(super) error: Option<Errno>,
    pub(super) shutdown: Shutdown,
    /// Counts the wakeups of readers, as `write_edges` does for writers, for edge-triggered epoll.
    pub(super) read_edges: u64,
    pub(super) write_edges: u64,
}

impl Common {
    pub(super) fn new(family: Family, kind: Type) -> Self {
        Self {
            family,
            kind,
            options: Options::default(),
            error: None,
            shutdown: Shutdown::default(),
            read_edges: 0,
            write_edges: 0,
        }
    }

    /// A socket with the same options, for an accepted connection.
    pub(super) fn inherit(&self) -> Self {
        Self { options: self.options.clone(), ..Self::new(self.family, self.kind) }
    }

    /// Wakes readers and writers.
    pub(super) const fn wake(&mut self) {
        self.read_edges += 1;
        self.write_edges += 1;
    }

    pub(super) const fn shut(&mut self, directions: Shutdown) {
        self.shutdown.read |= directions.read;
        self.shutdown.write |= directions.write;
        self.wake();
    }

    pub(super) fn take_error(&mut self) -> Result<(), Errno> {
        self.error.take().map_or(Ok(()), Err)
    }

    /// Adds the events of errors and shutdowns to those of a protocol.
    pub(super) fn readiness(&self, events: u32) -> Readiness {
        let events = events
            | when(self.error.is_some(), ERR)
            | when(self.shutdown.read, IN | RDHUP)
            | when(self.shutdown == Shutdown::BOTH, HUP);
        Readiness { events, read_edges: self.read_edges, write_edges: self.write_edges }
    }
}

/// Ancillary data. See `cmsg(3)`.
#[derive(Debug)]
pub(super) struct ControlMessage {
    pub(super) level: u32,
    pub(super) kind: u32,
    pub(super) contents: Vec<u8>,
}

/// What a program sends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outgoing<'a> {
    pub(super) bytes: &'a [u8],
    /// A `sockaddr`, or nothing.
    pub(super) to: &'a [u8],
    /// The files of `SCM_RIGHTS`.
    pub(super) files: &'a [FileId],
    pub(super) control: &'a [ControlMessage],
}

/// What a program receives.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    /// A datagram is whole, even if it is longer than requested.
    pub(super) bytes: Vec<u8>,
    /// A `sockaddr`, or nothing.
    pub(super) from: Vec<u8>,
    /// The files of `SCM_RIGHTS`, each with a reference.
    pub(super) files: Vec<FileId>,
    /// The other control messages.
    pub(super) control: Vec<ControlMessage>,
}

/// The memory that Linux charges to a socket's buffer for a message of this length: its `truesize`.
/// The overhead decides how many small messages fit.
pub(super) const fn true_size(length: usize) -> usize {
    // Linux allocates a descriptor, and a block for the data with its headers and a trailer.
    const DESCRIPTOR: usize = 256;
    const BLOCK_OVERHEAD: usize = 384;
    const BLOCK_MIN: usize = 576;
    const BLOCK_MAX: usize = 16_384;

    match length + BLOCK_OVERHEAD {
        ..=BLOCK_MIN => BLOCK_MIN + DESCRIPTOR,
        size @ ..=BLOCK_MAX => size.next_power_of_two() + DESCRIPTOR,
        _ => length + BLOCK_MIN + DESCRIPTOR,
    }
}

/// Copies at most `count` bytes of a queue, from `start` on.
pub(super) fn copy_out(queue: &VecDeque<u8>, start: usize, count: usize) -> Vec<u8> {
    // A ring buffer consists of two slices, and the range may span both.
    let (front, back) = queue.as_slices();
    let end = queue.len().min(start + count);
    let split = front.len();
    let in_back = start.saturating_sub(split)..end.saturating_sub(split);
    [&front[start.min(split)..end.min(split)], &back[in_back]].concat()
}
