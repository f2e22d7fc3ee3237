//! A system call in progress: its arguments, the memory of its caller, and how it waits.
//!
//! The scheduler passes a [`Call`] to each syscall handler. A blocked call has no stack: its
//! handler returns [`Stop::Blocked`], and later runs again from the top. Each such run is an
//! *attempt*.

use crate::abi::*;
use crate::clock::Nanos;
use crate::descriptors::{self, FileId, OpenFile};
use crate::kernel::Kernel;
use crate::platform::{Platform, Space};
use crate::process::{Pid, Process, Thread};
use crate::wait_queues::Channel;

/// The value that a call returns to the program, or the reason why it does not.
pub(crate) type Outcome<T = u64> = Result<T, Stop>;

/// The reason why a call does not succeed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    Failed(Errno),
    /// The thread sleeps. Its handler runs again from the top, with the same [`Attempt`], at
    /// `until` and after each wakeup: see [`Call::wait_on`]. So a handler must be repeatable up to
    /// the point where it blocks.
    Blocked {
        until: Option<Nanos>,
        on_signal: OnSignal,
    },
}

/// How a blocked call ends when a signal handler interrupts it. See `signal(7)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSignal {
    /// The call starts again under `SA_RESTART`, and fails with `EINTR` otherwise.
    Restart,
    /// The call fails with `EINTR`.
    Fail,
    /// The call returns this value, such as the bytes that it has written so far.
    Return(u64),
    /// The call is uninterruptible, like disk I/O. The signal stays pending until it returns.
    Wait,
}

impl From<Errno> for Stop {
    fn from(error: Errno) -> Self {
        Self::Failed(error)
    }
}

/// Blocks without a timeout, as a `read` of an empty pipe does.
pub(crate) const BLOCKED: Stop = Stop::Blocked { until: None, on_signal: OnSignal::Restart };

/// Bytes that a call has copied from its caller's memory.
#[derive(Clone, Debug)]
pub(crate) struct CachedRead {
    address: u64,
    bytes: Vec<u8>,
}

/// The state that a call keeps from one attempt to the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attempt {
    /// When the program made the call. Timeouts count from here.
    pub(crate) started: Nanos,
    /// Whether the call has blocked before.
    pub(crate) is_retry: bool,
    /// Zero at first. A handler may note here how far it has come.
    pub(crate) progress: u64,
    /// Later attempts reuse these bytes, because Linux reads the arguments of a call only once.
    pub(crate) reads: Vec<CachedRead>,
    /// The open file that the first argument names, once the handler has looked it up.
    pub(crate) file: Option<FileId>,
    /// Whether the call has a reference to `file`. As on Linux, a blocked call goes on with its
    /// file even if another thread closes the descriptor.
    pub(crate) holds_file: bool,
    /// What the current attempt waits for. `None` stands for [`Channel::Anything`].
    pub(crate) channels: Option<Vec<Channel>>,
}

impl Attempt {
    /// The first bytes that the call has read at exactly this address.
    pub(crate) fn bytes_read_at(&self, address: u64) -> Option<&[u8]> {
        let read = self.reads.iter().find(|read| read.address == address)?;
        Some(&read.bytes)
    }

    /// Keeps the call's file open while the call is blocked.
    pub(crate) fn hold_file(&mut self, kernel: &Kernel) {
        if !self.holds_file
            && let Some(file) = self.file
            && kernel.files.get(file).is_some()
        {
            kernel.files.retain(file);
            self.holds_file = true;
        }
    }

    /// Drops the reference that [`Self::hold_file`] has taken, if any.
    pub(crate) fn release_file(&self, kernel: &mut Kernel, platform: &mut dyn Platform) {
        if self.holds_file
            && let Some(file) = self.file
        {
            descriptors::release(kernel, platform, file);
        }
    }
}

/// The context of a syscall handler: the machine, the calling thread, and its arguments.
#[derive(Debug)]
pub(crate) struct Call<'a> {
    pub(crate) kernel: &'a mut Kernel,
    /// Executes the programs, and holds their memory.
    pub(crate) platform: &'a mut dyn Platform,
    pub(crate) pid: Pid,
    pub(crate) tid: Pid,
    /// The caller's address space.
    pub(crate) space: Space,
    pub(crate) number: Sysno,
    pub(crate) args: [u64; 6],
    pub(crate) attempt: Attempt,
}

/// The most bytes that one call transfers. Linux has a higher limit, but programs must handle short
/// transfers anyway.
pub(crate) const TRANSFER_MAX: u64 = 1 << 28;

impl Call<'_> {
    pub(crate) fn process(&mut self) -> &mut Process {
        self.kernel.tasks.process(self.pid)
    }

    pub(crate) fn thread(&mut self) -> &mut Thread {
        self.kernel.tasks.thread(self.tid)
    }

    /// The open file behind a descriptor of the caller.
    pub(crate) fn file_id(&mut self, descriptor: u64) -> Result<FileId, Errno> {
        if descriptor != self.args[0] {
            return self.process().descriptors.get(descriptor);
        }

        // Once the call has blocked, it keeps its file even if the descriptor is closed or reused.
        if !self.attempt.holds_file {
            self.attempt.file = self.process().descriptors.get(descriptor).ok();
        }
        self.attempt.file.ok_or(Errno::EBADF)
    }

    pub(crate) fn file(&mut self, descriptor: u64) -> Result<&mut OpenFile, Errno> {
        let id = self.file_id(descriptor)?;
        Ok(&mut self.kernel.files[id])
    }

    /// Reports a feature that is not simulated, and returns `error`.
    pub(crate) fn unsupported(&mut self, what: impl std::fmt::Display, error: Errno) -> Stop {
        self.kernel.unsupported(format!("{} {what}", self.number.name()));
        error.into()
    }

    /// Copies bytes out of the caller's memory.
    pub(crate) fn read(&mut self, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
        let is_same = |read: &&CachedRead| read.address == address && read.bytes.len() == length;
        if let Some(cached) = self.attempt.reads.iter().rev().find(is_same) {
            return Ok(cached.bytes.clone());
        }

        self.kernel.tasks.memory(self.space).check_readable(address, length as u64)?;
        let mut bytes = vec![0; length];
        if length > 0 {
            self.platform.read(self.space, address, &mut bytes);
            self.attempt.reads.push(CachedRead { address, bytes: bytes.clone() });
        }
        Ok(bytes)
    }

    pub(crate) fn read_struct<T: Layout>(&mut self, address: u64) -> Result<T, Errno> {
        Ok(T::from_bytes(&self.read(address, T::SIZE)?))
    }

    /// Reads a structure, unless the address is null.
    pub(crate) fn read_optional<T: Layout>(&mut self, address: u64) -> Result<Option<T>, Errno> {
        if address == 0 {
            return Ok(None);
        }
        self.read_struct(address).map(Some)
    }

    /// Reads a `timespec`, unless the address is null.
    pub(crate) fn read_timespec(&mut self, address: u64) -> Result<Option<Nanos>, Errno> {
        self.read_optional(address)?.map(Timespec::get).transpose()
    }

    /// Reads a C string of at most `limit` bytes, its terminator included.
    pub(crate) fn read_string(&mut self, address: u64, limit: usize) -> Result<Vec<u8>, Errno> {
        const CHUNK_SIZE: u64 = 256;

        let mut string = Vec::new();
        while string.len() < limit {
            // A chunk never crosses a page boundary, because the next page may be unmapped.
            let next = address.wrapping_add(string.len() as u64);
            let part = self.read(next, (PAGE - next % PAGE).min(CHUNK_SIZE) as usize)?;
            let end = part.iter().position(|byte| *byte == 0);
            string.extend_from_slice(&part[..end.unwrap_or(part.len())]);
            if end.is_some() && string.len() < limit {
                return Ok(string);
            }
        }
        Err(Errno::ENAMETOOLONG)
    }

    pub(crate) fn read_path(&mut self, address: u64) -> Result<Vec<u8>, Errno> {
        self.read_string(address, PATH_MAX)
    }

    /// Copies bytes into the caller's memory.
    pub(crate) fn write(&mut self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        self.kernel.tasks.memory(self.space).check_writable(address, bytes.len() as u64)?;
        if !bytes.is_empty() {
            self.platform.write(self.space, address, bytes);
        }
        Ok(())
    }

    /// As [`Self::write`], for a result that the caller can decline with a null address.
    pub(crate) fn write_optional(&mut self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        if address == 0 { Ok(()) } else { self.write(address, bytes) }
    }

    /// Reads an array of `iovec`.
    pub(crate) fn read_buffers(&mut self, address: u64, count: u64) -> Result<Buffers, Errno> {
        if count > UIO_MAXIOV.into() {
            return Err(Errno::EINVAL);
        }
        let bytes = self.read(address, count as usize * Iovec::SIZE)?;
        Buffers::new(bytes.chunks(Iovec::SIZE).map(Iovec::from_bytes).collect())
    }

    /// Copies the contents of `buffers` out of the caller's memory.
    pub(crate) fn gather(&mut self, buffers: &Buffers) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        for buffer in &buffers.parts {
            bytes.append(&mut self.read(buffer.base, buffer.length as usize)?);
        }
        // The bytes may stay in the queue of a pipe or a socket.
        self.kernel.host_memory.add(bytes.len() as u64);
        Ok(bytes)
    }

    /// Fills `buffers` with as many of `bytes` as fit, and returns their number.
    pub(crate) fn scatter(&mut self, buffers: &Buffers, bytes: &[u8]) -> Result<u64, Errno> {
        let mut rest = bytes;
        for buffer in &buffers.parts {
            let (part, after) = rest.split_at(rest.len().min(buffer.length as usize));
            self.write(buffer.base, part)?;
            rest = after;
        }
        Ok((bytes.len() - rest.len()) as u64)
    }
}

/// A scatter-gather list in the caller's memory, of at most [`TRANSFER_MAX`] bytes in total.
#[derive(Debug)]
pub(crate) struct Buffers {
    parts: Vec<Iovec>,
}

impl Buffers {
    fn new(parts: Vec<Iovec>) -> Result<Self, Errno> {
        // `readv(2)`: lengths must fit into an `ssize_t`.
        if parts.iter().any(|part| (part.length as i64) < 0) {
            return Err(Errno::EINVAL);
        }
        Ok(Self { parts }.first(TRANSFER_MAX))
    }

    /// One contiguous buffer.
    pub(crate) fn single(base: u64, length: u64) -> Result<Self, Errno> {
        Self::new(vec![Iovec { base, length }])
    }

    /// Returns these buffers without their first `count` bytes.
    pub(crate) fn after(&self, mut count: u64) -> Self {
        let rest = self.parts.iter().map(|part| {
            let skipped = count.min(part.length);
            count -= skipped;
            Iovec { base: part.base.wrapping_add(skipped), length: part.length - skipped }
        });
        Self { parts: rest.collect() }
    }

    /// Returns these buffers, truncated to `count` bytes.
    pub(crate) fn first(&self, mut count: u64) -> Self {
        let parts = self.parts.iter().map(|part| {
            let length = count.min(part.length);
            count -= length;
            Iovec { base: part.base, length }
        });
        Self { parts: parts.collect() }
    }

    pub(crate) fn size(&self) -> usize {
        self.parts.iter().map(|part| part.length as usize).sum()
    }
}
