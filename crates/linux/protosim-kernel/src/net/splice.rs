//! `splice`, `tee` and `vmsplice`. They copy bytes, where Linux shares pages.
//!
//! No byte may be lost if the target takes less than was read. So a transfer into a pipe reads only
//! what fits, and one out of a pipe peeks first and then consumes what was written.

use super::pipe::{PipeEnd, end_of};
use crate::abi::*;
use crate::call::{BLOCKED, Call, Outcome, Stop};
use crate::descriptors::{FileId, Object};
use crate::{fs, io};

/// The source or the target of a transfer.
#[derive(Clone, Copy, Debug)]
struct End {
    file: FileId,
    /// `None` for any other kind of file.
    pipe: Option<PipeEnd>,
    /// `None` for the file position.
    offset: Option<u64>,
}

impl End {
    /// `offset` is the address of an offset, or null.
    fn new(call: &mut Call<'_>, descriptor: u64, offset: u64) -> Result<Self, Errno> {
        let file = fs::usable(call, descriptor)?;
        let pipe = end_of(call.kernel, file).ok();
        if pipe.is_some() && offset != 0 {
            return Err(Errno::ESPIPE);
        }
        Ok(Self { file, pipe, offset: io::read_offset(call, offset)? })
    }
}

/// What a call with these flags does if a pipe is empty or full.
fn stop_for(flags: u32) -> Result<Stop, Errno> {
    if flags & !SPLICE_F_ALL != 0 {
        return Err(Errno::EINVAL);
    }
    Ok(if flags & SPLICE_F_NONBLOCK == 0 { BLOCKED } else { Errno::EAGAIN.into() })
}

/// `tee(2)` needs two different pipes. For `splice(2)`, one end may be another kind of file.
fn check_ends(call: &mut Call<'_>, ends @ [from, to]: [End; 2]) -> Outcome<()> {
    let can_splice = ends.iter().all(|end| fs::is_spliceable(call, end.file));
    let files = &call.kernel.files;
    if !files[from.file].is_readable() || !files[to.file].is_writable() {
        return Err(Errno::EBADF.into());
    }

    let can_seek =
        |end: &End| end.offset.is_none() || matches!(files[end.file].object, Object::Node(_));
    let is_console = |end: &End| matches!(files[end.file].object, Object::Console(_));
    let pipe_count = ends.iter().filter(|end| end.pipe.is_some()).count();
    let is_valid = match (from.pipe, to.pipe) {
        (Some(from), Some(to)) => !from.shares_pipe(to),
        _ if pipe_count == 1 && call.number == Sysno::splice => {
            can_splice && (to.pipe.is_some() || files[to.file].flags & O_APPEND == 0)
        }
        // The standard streams claim to be pipes, so this would work on Linux.
        _ if ends.iter().any(is_console) => {
            return Err(call.unsupported("with a standard stream as its pipe", Errno::EINVAL));
        }
        _ => false,
    };
    if is_valid && ends.iter().all(can_seek) { Ok(()) } else { Err(Errno::EINVAL.into()) }
}

/// Copies what both ends are ready for. A pipe as the source keeps its bytes.
fn copy(call: &mut Call<'_>, ends @ [from, to]: [End; 2], size: u64, flags: u32) -> Outcome {
    if size == 0 {
        return Ok(0);
    }

    // `O_NONBLOCK` on either pipe acts like the flag.
    let is_nonblocking =
        |end: &End| end.pipe.is_some() && call.kernel.files[end.file].is_nonblocking();
    let wait =
        stop_for(flags | if ends.iter().any(is_nonblocking) { SPLICE_F_NONBLOCK } else { 0 })?;
    check_ends(call, ends)?;
    let size = match to.pipe {
        Some(pipe) => pipe.room(call)?.ok_or(wait)?.min(size as usize),
        None => size as usize,
    };

    let bytes = match from.pipe {
        Some(pipe) => pipe.peek(&call.kernel.net, size).ok_or(wait)?,
        None => io::read_bytes(call, from.file, size, from.offset)?,
    };
    if bytes.is_empty() { Ok(0) } else { io::write_some(call, to.file, &bytes, to.offset) }
}

/// `from` and `to` are descriptors. `source` and `target` point to their offsets, or are null.
pub(crate) fn splice(
    call: &mut Call<'_>,
    [from, source, to, target]: [u64; 4],
    size: u64,
    flags: u32,
) -> Outcome {
    let from = End::new(call, from, source)?;
    let to = End::new(call, to, target)?;
    let count = copy(call, [from, to], size, flags)?;
    if let Some(pipe) = from.pipe {
        pipe.skip(&mut call.kernel.net, count);
    }
    for (address, end) in [(source, from), (target, to)] {
        call.write_optional(address, &(end.offset.unwrap_or(0) + count).to_bytes())?;
    }
    Ok(count)
}

pub(crate) fn tee(call: &mut Call<'_>, from: u64, to: u64, size: u64, flags: u32) -> Outcome {
    let ends = [End::new(call, from, 0)?, End::new(call, to, 0)?];
    copy(call, ends, size, flags)
}

/// Writes to a pipe or reads from it, depending on which end the descriptor is.
pub(crate) fn vmsplice(
    call: &mut Call<'_>,
    descriptor: u64,
    address: u64,
    count: u64,
    flags: u32,
) -> Outcome {
    let wait = stop_for(flags)?;
    let file = fs::usable(call, descriptor)?;
    let buffers = call.read_buffers(address, count)?;
    if buffers.size() == 0 {
        return Ok(0);
    }

    let pipe = end_of(call.kernel, file)?;
    if call.kernel.files[file].is_writable() {
        let room = pipe.room(call)?.ok_or(wait)?;
        io::write(call, descriptor, &buffers.first(room as u64), None)
    } else {
        pipe.peek(&call.kernel.net, 0).ok_or(wait)?;
        io::read(call, descriptor, &buffers, None)
    }
}
