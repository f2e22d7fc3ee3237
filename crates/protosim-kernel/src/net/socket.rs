//! What the sockets of all protocols share.

use std::collections::VecDeque;

use super::options::Options;
use crate::abi::*;
use crate::descriptors::FileId;
use crate::poll::{ERR, HUP, IN, RDHUP, Readiness, when};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    Unix = 1,
    Inet = 2,
    Inet6 = 10,
    Netlink = 16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Type {
    Stream = 1,
    Datagram = 2,
    Raw = 3,
    SeqPacket = 5,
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
    /// The next call reports it, once.
    pub(super) error: Option<Errno>,
    pub(super) shutdown: Shutdown,
    pub(super) read_edges: u64,
    pub(super) write_edges: u64,
}

impl Common {
    pub(super) fn new(family: Family, kind: Type) -> Self {
        let (options, shutdown) = Default::default();
        Self { family, kind, options, error: None, shutdown, read_edges: 0, write_edges: 0 }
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

/// Ancillary data: level, type and contents.
pub(super) type ControlMessage = (u32, u32, Vec<u8>);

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

/// The memory that Linux charges to a socket's buffer for a message of this length.
pub(super) const fn true_size(length: usize) -> usize {
    match length + 384 {
        ..=576 => 832,
        size @ ..=16_384 => size.next_power_of_two() + 256,
        _ => length + 832,
    }
}

/// Copies at most `count` bytes of a queue, from `start` on.
pub(super) fn copy_out(queue: &VecDeque<u8>, start: usize, count: usize) -> Vec<u8> {
    let (front, back) = queue.as_slices();
    let end = queue.len().min(start + count);
    let split = front.len();
    let in_back = start.saturating_sub(split)..end.saturating_sub(split);
    [&front[start.min(split)..end.min(split)], &back[in_back]].concat()
}
