//! Reading from, writing to and polling any kind of open file.
//!
//! This module dispatches on the kind of file. [`read`] and [`write()`] are the syscalls, which use
//! the caller's memory. [`read_bytes`] and [`write_bytes`] use kernel buffers, so `sendfile` and
//! `splice` can share them.

use crate::abi::*;
use crate::call::{Buffers, Call, OnSignal, Outcome, Stop};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::poll::Readiness;
use crate::process::{self, Pid};
use crate::{console, fs, net, poll, terminal};

/// Reads at most `size` bytes: at `offset` if there is one, and otherwise at the file position.
pub(crate) fn read_bytes(
    call: &mut Call<'_>,
    id: FileId,
    size: usize,
    offset: Option<u64>,
) -> Outcome<Vec<u8>> {
    let file = &call.kernel.files[id];
    check_seekable(&file.object, offset)?;
    if !file.is_readable() {
        return Err(Errno::EBADF.into());
    }

    match file.object {
        Object::Node(_) => fs::read(call, id, size, offset),
        Object::Socket(_) | Object::Pipe(_) => net::read(call, id, size),
        Object::Notifier(_) => poll::read(call, id, size),
        Object::Inotify => fs::inotify::read(call, id, size),
        Object::Signals(set) => process::read_signals(call, id, set, size),
        Object::Terminal(end) => terminal::read(call, id, end, size),
        Object::Console(console) => console::read(call, id, console, size),
    }
}

/// Writes at `offset` or at the file position. Returns the number of bytes written.
pub(crate) fn write_bytes(
    call: &mut Call<'_>,
    id: FileId,
    bytes: &[u8],
    offset: Option<u64>,
) -> Outcome {
    let file = &call.kernel.files[id];
    check_seekable(&file.object, offset)?;
    if !file.is_writable() {
        return Err(Errno::EBADF.into());
    }

    match file.object {
        Object::Node(_) => fs::write(call, id, bytes, offset),
        Object::Socket(_) | Object::Pipe(_) => net::write(call, id, bytes),
        Object::Notifier(_) => poll::write(call, id, bytes),
        Object::Inotify | Object::Signals(_) => Err(Errno::EINVAL.into()),
        Object::Terminal(end) => terminal::write(call, id, end, bytes),
        Object::Console(console) => {
            if !bytes.is_empty() && console::is_full(call, id, console) {
                return Err(Errno::EAGAIN.into());
            }
            Ok(console::write(call.kernel, call.tid, console, bytes))
        }
    }
}

/// As [`write_bytes`], but it waits only until the file has accepted some of the bytes.
pub(crate) fn write_some(
    call: &mut Call<'_>,
    id: FileId,
    bytes: &[u8],
    offset: Option<u64>,
) -> Outcome {
    match write_bytes(call, id, bytes, offset) {
        Err(Stop::Blocked { on_signal: OnSignal::Return(count @ 1..), .. }) => Ok(count),
        outcome => outcome,
    }
}

/// Reads an offset in a file, unless the address is null.
pub(crate) fn read_offset(call: &mut Call<'_>, address: u64) -> Result<Option<u64>, Errno> {
    let offset = call.read_optional(address)?;
    check_offset(offset)?;
    Ok(offset)
}

/// `pread(2)` and `pwrite(2)` require a file that can seek.
const fn check_seekable(object: &Object, offset: Option<u64>) -> Result<(), Errno> {
    if offset.is_some() && !matches!(object, Object::Node(_)) {
        return Err(Errno::ESPIPE);
    }
    Ok(())
}

fn check_offset(offset: Option<u64>) -> Result<(), Errno> {
    if offset.is_some_and(|offset| (offset as i64) < 0) { Err(Errno::EINVAL) } else { Ok(()) }
}

pub(crate) fn read(call: &mut Call<'_>, fd: u64, to: &Buffers, offset: Option<u64>) -> Outcome {
    check_offset(offset)?;
    let id = call.file_id(fd)?;
    let bytes = read_bytes(call, id, to.size(), offset)?;
    Ok(call.scatter(to, &bytes)?)
}

pub(crate) fn write(call: &mut Call<'_>, fd: u64, from: &Buffers, offset: Option<u64>) -> Outcome {
    check_offset(offset)?;
    let id = call.file_id(fd)?;
    let bytes = call.gather(from)?;
    write_bytes(call, id, &bytes, offset)
}

/// Applies [`read`] or [`write()`] to an array of `iovec`.
pub(crate) fn vectored(
    call: &mut Call<'_>,
    transfer: fn(&mut Call<'_>, u64, &Buffers, Option<u64>) -> Outcome,
    fd: u64,
    address: u64,
    count: u64,
    offset: Option<u64>,
) -> Outcome {
    let buffers = call.read_buffers(address, count)?;
    transfer(call, fd, &buffers, offset)
}

/// The offset of `preadv2` and `pwritev2`, if their flags are known.
pub(crate) fn offset_with(offset: u64, flags: u32) -> Result<Option<u64>, Errno> {
    const KNOWN_FLAGS: u32 = RWF_HIPRI | RWF_DSYNC | RWF_SYNC | RWF_NOWAIT | RWF_APPEND;
    if flags & !KNOWN_FLAGS != 0 {
        return Err(Errno::EOPNOTSUPP);
    }
    // `preadv2(2)`: an offset of -1 selects the file position.
    if offset as i64 == -1 { Ok(None) } else { Ok(Some(offset)) }
}

/// What the thread `tid` could do with a file without blocking.
pub(crate) fn readiness(kernel: &Kernel, tid: Pid, id: FileId) -> Readiness {
    match &kernel.files[id].object {
        Object::Node(_) => Readiness { events: poll::IN | poll::OUT, ..Readiness::default() },
        Object::Socket(socket) => net::readiness(kernel, *socket),
        Object::Pipe(end) => net::pipe_readiness(kernel, *end),
        Object::Notifier(notifier) => poll::readiness(kernel, tid, notifier),
        Object::Inotify => fs::inotify::readiness(kernel, id),
        Object::Signals(set) => process::signal_readiness(kernel, tid, *set),
        Object::Terminal(end) => terminal::readiness(kernel, tid, *end),
        Object::Console(console) => console::readiness(kernel, *console),
    }
}
