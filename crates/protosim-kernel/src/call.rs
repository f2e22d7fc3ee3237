//! A system call in progress: its arguments, the memory of its caller, and how it waits.

use crate::abi::*;
use crate::clock::Nanos;
use crate::descriptors::{self, FileId, OpenFile};
use crate::kernel::Kernel;
use crate::platform::{Platform, Space};
use crate::process::{Pid, Process, Thread};

/// The value that a call returns to the program, or the reason why it does not.
pub(crate) type Outcome<T = u64> = Result<T, Stop>;

/// The reason why a call does not succeed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    Failed(Errno),
    /// The thread sleeps. Its handler runs again from the top, with the same [`Attempt`], at
    /// `until` and whenever something has changed: another call has finished or advanced, a packet
    /// has arrived, or a timer has fired. So a handler must be repeatable up to the point where it
    /// blocks.
    Blocked {
        until: Option<Nanos>,
        on_signal: OnSignal,
    },
}

/// What the handler of a signal does to a blocked call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSignal {
    /// The call starts again under `SA_RESTART`, and fails with `EINTR` otherwise.
    Restart,
    /// The call fails with `EINTR`.
    Fail,
    /// The call returns this value, such as the bytes that it has written so far.
    Return(u64),
    /// The signal waits for the call, as it does for a disk.
    Wait,
}

impl From<Errno> for Stop {
    fn from(error: Errno) -> Self {
        Self::Failed(error)
    }
}

/// Blocks without a timeout, as a `read` of an empty pipe does.
pub(crate) const BLOCKED: Stop = Stop::Blocked { until: None, on_signal: OnSignal::Restart };

/// What a call keeps while it is blocked.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attempt {
    /// When the program made the call. Timeouts count from here.
    pub(crate) started: Nanos,
    /// Whether the call has blocked before.
    pub(crate) is_retry: bool,
    /// Zero at first. A handler may note here how far it has come.
    pub(crate) progress: u64,
    /// What the call has read from the caller's memory. Linux reads arguments once, too.
    pub(crate) reads: Vec<(u64, Vec<u8>)>,
    /// The open file that the first argument names, once the handler has looked it up.
    pub(crate) file: Option<FileId>,
    /// Whether the call has a reference to `file`. As on Linux, a blocked call goes on with its
    /// file even if another thread closes the descriptor.
    pub(crate) holds_file: bool,
}

impl Attempt {
    pub(crate) fn hold_file(&mut self, kernel: &mut Kernel) {
        let is_open = |file: &FileId| kernel.files.get(*file).is_some();
        if let Some(file) = self.file.filter(|file| !self.holds_file && is_open(file)) {
            kernel.files.retain(file);
            self.holds_file = true;
        }
    }

    pub(crate) fn release_file(&self, kernel: &mut Kernel, platform: &mut dyn Platform) {
        if let Some(file) = self.file.filter(|_| self.holds_file) {
            descriptors::release(kernel, platform, file);
        }
    }
}

/// The context of a handler.
#[derive(Debug)]
pub(crate) struct Call<'a> {
    pub(crate) kernel: &'a mut Kernel,
    pub(crate) platform: &'a mut dyn Platform,
    pub(crate) pid: Pid,
    pub(crate) tid: Pid,
    pub(crate) space: Space,
    pub(crate) number: Sysno,
    pub(crate) args: [u64; 6],
    pub(crate) attempt: Attempt,
}

/// The most bytes that one call transfers. Linux has a higher limit, so callers expect less.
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
        let is_same = |read: &&(u64, Vec<u8>)| read.0 == address && read.1.len() == length;
        if let Some((_, bytes)) = self.attempt.reads.iter().rev().find(is_same) {
            return Ok(bytes.clone());
        }
        self.kernel.tasks.memory(self.space).check(address, length as u64, false)?;
        let mut bytes = vec![0; length];
        if length > 0 {
            self.platform.read(self.space, address, &mut bytes);
            self.attempt.reads.push((address, bytes.clone()));
        }
        Ok(bytes)
    }

    pub(crate) fn read_struct<T: Layout>(&mut self, address: u64) -> Result<T, Errno> {
        Ok(T::from_bytes(&self.read(address, T::SIZE)?))
    }

    /// Reads a structure, unless the address is null.
    pub(crate) fn read_optional<T: Layout>(&mut self, address: u64) -> Result<Option<T>, Errno> {
        (address != 0).then(|| self.read_struct(address)).transpose()
    }

    /// Reads a `timespec`, unless the address is null.
    pub(crate) fn read_timespec(&mut self, address: u64) -> Result<Option<Nanos>, Errno> {
        self.read_optional(address)?.map(Timespec::get).transpose()
    }

    /// Reads a C string of at most `limit` bytes, its terminator included.
    pub(crate) fn read_string(&mut self, address: u64, limit: usize) -> Result<Vec<u8>, Errno> {
        let mut string = Vec::new();
        while string.len() < limit {
            let next = address.wrapping_add(string.len() as u64);
            let part = self.read(next, (PAGE - next % PAGE).min(256) as usize)?;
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
        self.kernel.tasks.memory(self.space).check(address, bytes.len() as u64, true)?;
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
        Buffers::new(
            bytes.chunks(Iovec::SIZE).map(Iovec::from_bytes).map(|it| (it.base, it.length)),
        )
    }

    /// Copies the contents of `buffers` out of the caller's memory.
    pub(crate) fn gather(&mut self, buffers: &Buffers) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        for (address, length) in &buffers.0 {
            bytes.append(&mut self.read(*address, *length as usize)?);
        }
        Ok(bytes)
    }

    /// Fills `buffers` with as many of `bytes` as fit, and returns their number.
    pub(crate) fn scatter(&mut self, buffers: &Buffers, bytes: &[u8]) -> Result<u64, Errno> {
        let mut rest = bytes;
        for (address, length) in &buffers.0 {
            let (part, after) = rest.split_at(rest.len().min(*length as usize));
            self.write(*address, part)?;
            rest = after;
        }
        Ok((bytes.len() - rest.len()) as u64)
    }
}

/// Addresses and lengths in the caller's memory, together at most [`TRANSFER_MAX`] bytes.
#[derive(Debug)]
pub(crate) struct Buffers(Vec<(u64, u64)>);

impl Buffers {
    pub(crate) fn new(parts: impl IntoIterator<Item = (u64, u64)>) -> Result<Self, Errno> {
        let all = Self(parts.into_iter().collect());
        let is_valid = all.0.iter().all(|(_, length)| *length as i64 >= 0);
        if is_valid { Ok(all.first(TRANSFER_MAX)) } else { Err(Errno::EINVAL) }
    }

    /// What is left after the first `count` bytes.
    pub(crate) fn after(&self, mut count: u64) -> Self {
        let rest = self.0.iter().map(|(address, length)| {
            let skipped = count.min(*length);
            count -= skipped;
            (address.wrapping_add(skipped), length - skipped)
        });
        Self(rest.collect())
    }

    /// The first `count` bytes.
    pub(crate) fn first(&self, mut count: u64) -> Self {
        let parts = self.0.iter().map(|(address, length)| {
            let kept = count.min(*length);
            count -= kept;
            (*address, kept)
        });
        Self(parts.collect())
    }

    pub(crate) fn size(&self) -> usize {
        self.0.iter().map(|(_, length)| *length as usize).sum()
    }
}
