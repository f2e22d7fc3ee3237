//! Reading from, writing to and polling any kind of open file.

use crate::abi::*;
use crate::call::{Buffers, Call, OnSignal, Outcome, Stop};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::poll::Readiness;
use crate::process::{self, Pid};
use crate::{console, fs, net, poll, terminal};

/// Takes at most `size` bytes from a file: at `offset`, or at its position.
pub(crate) fn take(
    call: &mut Call<'_>,
    id: FileId,
    size: usize,
    offset: Option<u64>,
) -> Outcome<Vec<u8>> {
    let file = &call.kernel.files[id];
    match file.object {
        _ if offset.is_some() && !matches!(file.object, Object::Node(_)) => {
            Err(Errno::ESPIPE.into())
        }
        _ if !file.is_readable() => Err(Errno::EBADF.into()),
        Object::Node(_) => fs::read(call, id, size, offset),
        Object::Socket(_) | Object::Pipe(_) => net::read(call, id, size),
        Object::Notifier(_) => poll::read(call, id, size),
        Object::Inotify => fs::inotify::read(call, id, size),
        Object::Signals(set) => process::read_signals(call, id, set, size),
        Object::Terminal(end) => terminal::read(call, id, end, size),
        Object::Console(console) => console::read(call, id, console, size),
    }
}

/// Gives bytes to a file, at `offset` or at its position. Returns how many it has accepted.
pub(crate) fn give(call: &mut Call<'_>, id: FileId, bytes: &[u8], offset: Option<u64>) -> Outcome {
    let file = &call.kernel.files[id];
    match file.object {
        _ if offset.is_some() && !matches!(file.object, Object::Node(_)) => {
            Err(Errno::ESPIPE.into())
        }
        _ if !file.is_writable() => Err(Errno::EBADF.into()),
        Object::Node(_) => fs::write(call, id, bytes, offset),
        Object::Socket(_) | Object::Pipe(_) => net::write(call, id, bytes),
        Object::Notifier(_) => poll::write(call, id, bytes),
        Object::Inotify | Object::Signals(_) => Err(Errno::EINVAL.into()),
        Object::Terminal(end) => terminal::write(call, id, end, bytes),
        Object::Console(console) => Ok(console::write(call.kernel, console, bytes)),
    }
}

/// As [`give`], but it waits only until the file has accepted some of the bytes.
pub(crate) fn give_some(
    call: &mut Call<'_>,
    id: FileId,
    bytes: &[u8],
    offset: Option<u64>,
) -> Outcome {
    match give(call, id, bytes, offset) {
        Err(Stop::Blocked { on_signal: OnSignal::Return(count @ 1..), .. }) => Ok(count),
        outcome => outcome,
    }
}

/// Reads an offset in a file, unless the address is null.
pub(crate) fn read_offset(call: &mut Call<'_>, address: u64) -> Result<Option<u64>, Errno> {
    let offset = call.read_optional(address)?;
    check_offset(offset).map(|()| offset)
}

fn check_offset(offset: Option<u64>) -> Result<(), Errno> {
    if offset.is_some_and(|offset| (offset as i64) < 0) { Err(Errno::EINVAL) } else { Ok(()) }
}

pub(crate) fn read(call: &mut Call<'_>, fd: u64, to: &Buffers, offset: Option<u64>) -> Outcome {
    check_offset(offset)?;
    let id = call.file_id(fd)?;
    let bytes = take(call, id, to.size(), offset)?;
    Ok(call.scatter(to, &bytes)?)
}

pub(crate) fn write(call: &mut Call<'_>, fd: u64, from: &Buffers, offset: Option<u64>) -> Outcome {
    check_offset(offset)?;
    let id = call.file_id(fd)?;
    let bytes = call.gather(from)?;
    give(call, id, &bytes, offset)
}

/// Applies [`read`] or [`write()`] to an array of `iovec`.
pub(crate) fn vectored(
    call: &mut Call<'_>,
    transfer: fn(&mut Call<'_>, u64, &Buffers, Option<u64>) -> Outcome,
    fd: u64,
    [address, count]: [u64; 2],
    offset: Option<u64>,
) -> Outcome {
    let buffers = call.read_buffers(address, count)?;
    transfer(call, fd, &buffers, offset)
}

/// The offset of `preadv2` and `pwritev2`, if their flags are known.
pub(crate) fn offset_with(offset: u64, flags: u32) -> Result<Option<u64>, Errno> {
    if flags > 0x1f { Err(Errno::EOPNOTSUPP) } else { Ok((offset != u64::MAX).then_some(offset)) }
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
