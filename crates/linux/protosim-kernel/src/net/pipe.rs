//! Pipes and FIFOs, as `pipe(7)` and `fifo(7)` describe them.
//!
//! As on Linux, the buffer is a queue of pages, and its capacity counts pages and not bytes. That
//! decides when a write blocks, and where it can be split.

use std::collections::VecDeque;

use super::Network;
use super::table::Key;
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::poll::{ERR, HUP, IN, OUT, Readiness, when, would_block};
use crate::process::Signal;
use crate::wait_queues::Channel;

const PAGE_SIZE: usize = PAGE as usize;
const DEFAULT_PAGES: usize = 16;
/// `pipe-max-size`.
pub(crate) const CAPACITY_MAX: u64 = 1 << 20;

/// The readers or the writers of a pipe.
#[derive(Clone, Copy, Debug, Default)]
struct Side {
    /// The number of this side's ends that are open now.
    open: u32,
    /// Includes the closed ones, so that a blocked `open` notices a partner that has come and gone.
    ever_opened: u32,
    /// Counts the wakeups of this side, for edge-triggered epoll.
    edges: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Pipe {
    /// The inode number of a FIFO.
    node: Option<u64>,
    pages: VecDeque<Vec<u8>>,
    /// How many bytes of the first page have been read.
    read: usize,
    /// The most pages.
    capacity: usize,
    readers: Side,
    writers: Side,
}

/// An open end of a pipe. A FIFO can be open for both directions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PipeEnd {
    pipe: Key,
    reads: bool,
    writes: bool,
    /// How often the other side had been opened and closed before this end was opened.
    earlier_partners: u32,
}

impl PipeEnd {
    pub(crate) const fn channel(self) -> Channel {
        Channel::Pipe(self.pipe)
    }

    pub(super) const fn is_writer(self) -> bool {
        self.writes
    }

    /// Whether data flows between this end and `other`.
    pub(super) const fn is_opposite(self, other: Self) -> bool {
        self.pipe == other.pipe && (self.reads && other.writes || self.writes && other.reads)
    }
}

impl Pipe {
    pub(super) fn queued_bytes(&self) -> usize {
        self.pages.len() * PAGE_SIZE
    }

    fn new(node: Option<u64>) -> Self {
        Self {
            node,
            pages: VecDeque::new(),
            read: 0,
            capacity: DEFAULT_PAGES,
            readers: Side::default(),
            writers: Side::default(),
        }
    }

    fn is_full(&self) -> bool {
        self.pages.len() >= self.capacity
    }

    fn take(&mut self, size: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while bytes.len() < size
            && let Some(page) = self.pages.front()
        {
            let end = page.len().min(self.read + size - bytes.len());
            bytes.extend_from_slice(&page[self.read..end]);
            self.read = end;
            if end == page.len() {
                // Linux wakes writers only if the pipe was full.
                if self.is_full() {
                    self.writers.edges += 1;
                }
                self.pages.pop_front();
                self.read = 0;
            }
        }
        bytes
    }

    fn peek(&self, size: usize) -> Vec<u8> {
        self.pages.iter().flatten().skip(self.read).take(size).copied().collect()
    }

    /// How many bytes of a write join the last page: all beyond whole pages, or none. So a write
    /// of up to `PIPE_BUF` bytes is never split.
    fn mergeable(&self, size: usize) -> usize {
        let remainder = size % PAGE_SIZE;
        if self.pages.back().is_some_and(|page| page.len() + remainder <= PAGE_SIZE) {
            remainder
        } else {
            0
        }
    }

    /// Appends as many bytes as fit, and returns their number.
    fn append(&mut self, bytes: &[u8]) -> usize {
        let mut count = self.mergeable(bytes.len());
        if let Some(last) = self.pages.back_mut() {
            last.extend_from_slice(&bytes[..count]);
        }
        for page in bytes[count..].chunks(PAGE_SIZE).take(self.capacity - self.pages.len()) {
            self.pages.push_back(page.to_vec());
            count += page.len();
        }
        self.readers.edges += 1;
        count
    }

    /// The sides that an end counts towards.
    fn sides(&mut self, end: PipeEnd) -> impl Iterator<Item = &mut Side> {
        let sides = [(&mut self.readers, end.reads), (&mut self.writers, end.writes)];
        sides.into_iter().filter_map(|(side, is_used)| is_used.then_some(side))
    }

    /// Whether the other side has been open at some time since `end` was opened.
    const fn has_met_partner(&self, end: PipeEnd) -> bool {
        let partners = if end.reads { self.writers } else { self.readers };
        partners.ever_opened > end.earlier_partners
    }
}

fn open_end(call: &mut Call<'_>, key: Key, flags: u32) -> Outcome {
    let reads = flags & O_ACCMODE != O_WRONLY;
    let writes = flags & O_ACCMODE != O_RDONLY;
    let pipe = &mut call.kernel.net.pipes[key];
    let partners = if reads { pipe.writers } else { pipe.readers };
    let earlier_partners = partners.ever_opened - partners.open;
    let end = PipeEnd { pipe: key, reads, writes, earlier_partners };
    for side in pipe.sides(end) {
        side.open += 1;
        side.ever_opened += 1;
    }
    call.open(Object::Pipe(end), flags)
}

pub(super) fn end_of(kernel: &Kernel, file: FileId) -> Result<PipeEnd, Errno> {
    if let Object::Pipe(end) = kernel.files[file].object { Ok(end) } else { Err(Errno::EBADF) }
}

pub(crate) fn create(call: &mut Call<'_>, address: u64, flags: u32) -> Outcome {
    if flags & !(O_CLOEXEC | O_NONBLOCK) != 0 {
        return Err(call.unsupported(format_args!("with flags {flags:#o}"), Errno::EINVAL));
    }
    let descriptors = free_pair(call, address)?;
    let key = call.kernel.net.pipes.insert(Pipe::new(None));
    assert_eq!(open_end(call, key, flags | O_RDONLY)?, descriptors[0].into());
    assert_eq!(open_end(call, key, flags | O_WRONLY)?, descriptors[1].into());
    Ok(0)
}

/// Writes the numbers of the next two descriptors to `address`, so that opening them cannot fail.
pub(super) fn free_pair(call: &mut Call<'_>, address: u64) -> Result<[u32; 2], Errno> {
    let first = call.free_descriptor(0)?;
    let pair = [first, call.free_descriptor(first + 1)?];
    call.write(address, pair.map(u32::to_le_bytes).as_flattened())?;
    Ok(pair)
}

/// Opens the named pipe whose node has this number, with the flags of `open`.
///
/// An end counts while it waits for the other side, so it gets its descriptor at once, and
/// `attempt.progress` keeps that number plus one. Therefore a signal handler cannot end the wait.
pub(crate) fn open_fifo(call: &mut Call<'_>, node: u64, flags: u32) -> Outcome {
    if call.attempt.progress == 0 {
        let pipes = &mut call.kernel.net.pipes;
        let known = pipes.iter().find(|(_, pipe)| pipe.node == Some(node));
        let has_readers = known.is_some_and(|(_, pipe)| pipe.readers.open > 0);

        // `fifo(7)`: a nonblocking writer needs a reader, but not the other way around.
        if flags & (O_ACCMODE | O_NONBLOCK) == O_WRONLY | O_NONBLOCK && !has_readers {
            return Err(Errno::ENXIO.into());
        }

        let known = known.map(|(key, _)| key);
        let key = known.unwrap_or_else(|| pipes.insert(Pipe::new(Some(node))));
        call.attempt.progress =
            1 + open_end(call, key, flags & (O_ACCMODE | O_NONBLOCK | O_CLOEXEC))?;
    }

    let descriptor = call.attempt.progress - 1;
    let file = call.file_id(descriptor)?;
    let end = end_of(call.kernel, file)?;
    if flags & O_NONBLOCK != 0 || call.kernel.net.pipes[end.pipe].has_met_partner(end) {
        return Ok(descriptor);
    }
    Err(Stop::Blocked { until: None, on_signal: OnSignal::Wait })
}

pub(super) fn read(
    call: &mut Call<'_>,
    file: FileId,
    end: PipeEnd,
    size: usize,
) -> Outcome<Vec<u8>> {
    let pipe = &call.kernel.net.pipes[end.pipe];
    if pipe.pages.is_empty() && pipe.writers.open > 0 {
        return Err(would_block(call, file));
    }
    Ok(call.kernel.net.pipes[end.pipe].take(size))
}

/// While it blocks, `attempt.progress` counts the accepted bytes.
pub(super) fn write(call: &mut Call<'_>, file: FileId, end: PipeEnd, bytes: &[u8]) -> Outcome {
    let pipe = &call.kernel.net.pipes[end.pipe];
    let rest = &bytes[call.attempt.progress as usize..];
    if pipe.readers.open == 0 && !bytes.is_empty() {
        call.raise(Signal::PIPE);
        let done = call.attempt.progress;
        return if done > 0 { Ok(done) } else { Err(Errno::EPIPE.into()) };
    }
    if !rest.is_empty() && (!pipe.is_full() || pipe.mergeable(rest.len()) > 0) {
        call.attempt.progress += call.kernel.net.pipes[end.pipe].append(rest) as u64;
    }

    match call.attempt.progress {
        done if done == bytes.len() as u64 => Ok(done),
        0 => Err(would_block(call, file)),
        done if call.kernel.files[file].is_nonblocking() => Ok(done),
        done => {
            call.wait_on_file(file);
            Err(Stop::Blocked { until: None, on_signal: OnSignal::Return(done) })
        }
    }
}

impl PipeEnd {
    pub(super) const fn shares_pipe(self, other: Self) -> bool {
        self.pipe == other.pipe
    }

    /// Copies bytes and leaves them in the pipe. Returns `None` if a reader must wait.
    pub(super) fn peek(self, net: &Network, size: usize) -> Option<Vec<u8>> {
        let pipe = &net.pipes[self.pipe];
        if pipe.pages.is_empty() && pipe.writers.open > 0 {
            return None;
        }
        Some(pipe.peek(size))
    }

    pub(super) fn skip(self, net: &mut Network, count: u64) {
        net.pipes[self.pipe].take(count as usize);
    }

    /// How many bytes fit into the free pages. Returns `None` if a writer must wait.
    pub(super) fn room(self, call: &mut Call<'_>) -> Result<Option<usize>, Errno> {
        let pipe = &call.kernel.net.pipes[self.pipe];
        if pipe.readers.open == 0 {
            call.raise(Signal::PIPE);
            return Err(Errno::EPIPE);
        }
        if pipe.is_full() {
            return Ok(None);
        }
        Ok(Some((pipe.capacity - pipe.pages.len()) * PAGE_SIZE))
    }
}

pub(super) fn unread(net: &Network, end: PipeEnd) -> usize {
    let pipe = &net.pipes[end.pipe];
    pipe.pages.iter().map(Vec::len).sum::<usize>() - pipe.read
}

/// `F_SETPIPE_SZ` and `F_GETPIPE_SZ`.
pub(crate) fn size(call: &mut Call<'_>, file: FileId, command: u32, argument: u64) -> Outcome {
    let end = end_of(call.kernel, file)?;
    let pipe = &mut call.kernel.net.pipes[end.pipe];
    if command == F_SETPIPE_SZ {
        // `fcntl(2)`: the capacity is rounded up to a power of two, and must hold the current
        // contents.
        pipe.capacity = match u64::from(argument as u32).max(PAGE).next_power_of_two() {
            size if size > u32::MAX.into() => return Err(Errno::EINVAL.into()),
            size if size > CAPACITY_MAX => return Err(Errno::EPERM.into()),
            size if size < pipe.pages.len() as u64 * PAGE => return Err(Errno::EBUSY.into()),
            size => (size / PAGE) as usize,
        };
        pipe.writers.edges += 1;
    }
    Ok(pipe.capacity as u64 * PAGE)
}

pub(crate) fn close(kernel: &mut Kernel, end: PipeEnd) {
    let pipe = &mut kernel.net.pipes[end.pipe];
    for side in pipe.sides(end) {
        side.open -= 1;
    }
    if pipe.readers.open == 0 && pipe.writers.open == 0 {
        kernel.net.pipes.remove(end.pipe);
    } else if pipe.readers.open == 0 || pipe.writers.open == 0 {
        // The remaining side now sees end-of-file or `EPIPE`.
        pipe.readers.edges += 1;
        pipe.writers.edges += 1;
    }
}

pub(crate) fn readiness(kernel: &Kernel, end: PipeEnd) -> Readiness {
    let pipe = &kernel.net.pipes[end.pipe];
    // A FIFO that is still waiting for its first writer has not hung up.
    let has_ended = pipe.writers.open == 0 && pipe.has_met_partner(end);
    let reading = when(!pipe.pages.is_empty(), IN) | when(has_ended, HUP);
    let writing = when(!pipe.is_full(), OUT) | when(pipe.readers.open == 0, ERR);
    let events = when(end.reads, reading) | when(end.writes, writing);

    // An end hears only the wakeups of its own side.
    let read_edges = if end.reads { pipe.readers.edges } else { pipe.writers.edges };
    let write_edges = if end.writes { pipe.writers.edges } else { pipe.readers.edges };
    Readiness { events, read_edges, write_edges }
}
