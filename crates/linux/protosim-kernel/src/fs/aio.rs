//! Linux's native asynchronous I/O: `io_setup(2)`, `io_submit(2)` and `io_getevents(2)`.
//!
//! A request reads or writes the cache when it is submitted. One that promises durability completes
//! only after its sync, which has the same latency and faults as that of a blocking call.
//!
//! Requests that must wait stay in a pending list. The scheduler calls `expire` at the `deadline`,
//! which turns the finished ones into events for the program to collect.

use std::collections::{BTreeMap, VecDeque};

use super::sync::{self, Flush, Scope};
use super::{Vfs, data, handle, usable};
use crate::abi::*;
use crate::call::{Buffers, Call, OnSignal, Outcome, Stop};
use crate::clock::Nanos;
use crate::descriptors::{FileId, release};
use crate::io;
use crate::kernel::Kernel;
use crate::platform::{Platform, Space};
use crate::poll::{self, eventfd};
use crate::process::{Pid, memory};

/// `fs.aio-max-nr`: the sum of the capacities that programs may ask for.
pub(super) const CAPACITY_MAX: u64 = 1 << 20;

/// Linux refuses a larger context outright.
const CONTEXT_MAX: u32 = 1 << 22;

/// Programs identify a context by the address of its ring buffer, which stays empty here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ContextId {
    space: Space,
    ring: u64,
}

#[derive(Clone, Debug)]
struct Context {
    capacity: u32,
    /// The number of further requests that fit. A request counts until its event is collected.
    room: usize,
    /// The completions that the program has not collected yet.
    events: VecDeque<IoEvent>,
}

/// The reason why a request has not completed yet.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    Disk(Flush),
    /// The bits of `poll`, as a process sees them.
    Readiness(Pid, u32),
}

/// A submitted request. It holds references to its files until it completes.
#[derive(Clone, Copy, Debug)]
struct Request {
    context: ContextId,
    file: FileId,
    /// The eventfd to signal on completion.
    eventfd: Option<FileId>,
    event: IoEvent,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Aio {
    contexts: BTreeMap<ContextId, Context>,
    pending: Vec<(Request, Awaited)>,
}

impl Aio {
    /// `fs.aio-nr`.
    pub(super) fn capacity(&self) -> u64 {
        self.contexts.values().map(|context| u64::from(context.capacity)).sum()
    }
}

impl Request {
    fn files(self) -> impl Iterator<Item = FileId> {
        self.eventfd.into_iter().chain([self.file])
    }

    /// The result of a poll request, or `None` while its file is not ready.
    fn readiness(&self, kernel: &Kernel, pid: Pid, wanted: u32) -> Option<i64> {
        let tid = *kernel.tasks.tids(pid).first()?;
        let events =
            io::readiness(kernel, tid, self.file).events & (wanted | poll::ERR | poll::HUP);
        if events == 0 { None } else { Some(events.into()) }
    }

    fn complete(self, vfs: &mut Vfs<'_>, result: Result<i64, Errno>) {
        let result = result.unwrap_or_else(|error| -i64::from(error.into_raw()));
        if let Some(context) = vfs.kernel.fs.aio.contexts.get_mut(&self.context) {
            context.events.push_back(IoEvent { result, ..self.event });
        }
        if let Some(id) = self.eventfd {
            eventfd::counter(vfs.kernel, id).expect("the submission has checked the kind").signal();
        }
        for id in self.files() {
            release(vfs.kernel, vfs.platform, id);
        }
    }
}

fn context<'a>(call: &'a mut Call<'_>, ring: u64) -> Result<&'a mut Context, Errno> {
    call.kernel.fs.aio.contexts.get_mut(&ContextId { space: call.space, ring }).ok_or(Errno::EINVAL)
}

pub(crate) fn setup(call: &mut Call<'_>, capacity: u32, address: u64) -> Outcome {
    // `io_setup(2)` requires the variable for the result to be zero.
    if call.read_struct::<u64>(address)? != 0 || !(1..=CONTEXT_MAX).contains(&capacity) {
        return Err(Errno::EINVAL.into());
    }
    if call.kernel.fs.aio.capacity() + u64::from(capacity) > CAPACITY_MAX {
        return Err(Errno::EAGAIN.into());
    }

    // Libraries look at the ring. Without its magic number, they ask the kernel for events.
    let flags = MAP_ANONYMOUS | u64::from(MAP_PRIVATE);
    let ring = memory::mmap(call, (0, PAGE), PROT_READ | PROT_WRITE, flags, (0, 0))?;
    call.write(address, &ring.to_bytes())?;

    // Linux doubles the capacity, and fills whole pages except for a header and a spare slot.
    let room = (2 * capacity as usize + 2).next_multiple_of(PAGE as usize / IoEvent::SIZE) - 2;
    let context = Context { capacity, room, events: VecDeque::new() };
    call.kernel.fs.aio.contexts.insert(ContextId { space: call.space, ring }, context);
    Ok(0)
}

pub(crate) fn submit(call: &mut Call<'_>, ring: u64, count: i64, list: u64) -> Outcome {
    let count = u64::try_from(count).map_err(|_| Errno::EINVAL)?;
    context(call, ring)?;
    for index in 0..count {
        if let Err(stop) = submit_one(call, ring, list + index * u64::SIZE as u64) {
            // An error is reported only if no request was accepted.
            return if index == 0 { Err(stop) } else { Ok(index) };
        }
    }
    Ok(count)
}

fn submit_one(call: &mut Call<'_>, ring: u64, pointer: u64) -> Outcome<()> {
    let address = call.read_struct(pointer)?;
    let iocb: Iocb = call.read_struct(address)?;
    if iocb.reserved != 0 || (iocb.size as i64) < 0 {
        return Err(Errno::EINVAL.into());
    }
    if context(call, ring)?.room == 0 {
        return Err(Errno::EAGAIN.into());
    }

    let file = usable(call, iocb.fd.into())?;
    let mut eventfd = None;
    if iocb.flags & IOCB_FLAG_RESFD != 0 {
        let id = call.file_id(iocb.eventfd.into())?;
        // Reject other kinds of files now, because the completion cannot fail.
        eventfd::counter(call.kernel, id)?;
        eventfd = Some(id);
    }

    let Started { result, awaited } = start(call, file, &iocb)?;
    context(call, ring)?.room -= 1;
    let event = IoEvent { data: iocb.data, iocb: address, result: result.unwrap_or(0), unused: 0 };
    let request = Request { context: ContextId { space: call.space, ring }, file, eventfd, event };
    for id in request.files() {
        call.kernel.files.retain(id);
    }

    match awaited {
        Some(awaited) => call.kernel.fs.aio.pending.push((request, awaited)),
        None => request.complete(&mut Vfs::of(call), result),
    }
    Ok(())
}

/// The result of an accepted request so far, and what it still waits for.
#[derive(Debug)]
struct Started {
    result: Result<i64, Errno>,
    awaited: Option<Awaited>,
}

/// Starts a request. An `Err` fails `io_submit`, whereas an error in [`Started`] goes into the
/// event.
fn start(call: &mut Call<'_>, id: FileId, iocb: &Iocb) -> Outcome<Started> {
    // Syncs and polls must leave the fields of a transfer zero.
    let is_bare = iocb.size == 0 && iocb.offset == 0 && iocb.rw_flags == 0;
    match iocb.command {
        IOCB_CMD_PREAD | IOCB_CMD_PWRITE => {
            transfer(call, id, iocb, &Buffers::single(iocb.buffer, iocb.size)?)
        }
        IOCB_CMD_PREADV | IOCB_CMD_PWRITEV => {
            let buffers = call.read_buffers(iocb.buffer, iocb.size)?;
            transfer(call, id, iocb, &buffers)
        }
        IOCB_CMD_FSYNC | IOCB_CMD_FDSYNC if is_bare && iocb.buffer == 0 => {
            sync::syncable(call, iocb.fd.into())?;
            let scope =
                if iocb.command == IOCB_CMD_FSYNC { Scope::Node(id) } else { Scope::Data(id) };
            Ok(Started { result: Ok(0), awaited: Flush::begin(call, scope).map(Awaited::Disk) })
        }
        IOCB_CMD_POLL if is_bare && iocb.buffer <= u16::MAX.into() => {
            // A poll passes its events in the field for the buffer.
            let awaited = Some(Awaited::Readiness(call.pid, iocb.buffer as u32));
            Ok(Started { result: Ok(0), awaited })
        }
        _ => Err(Errno::EINVAL.into()),
    }
}

fn transfer(call: &mut Call<'_>, id: FileId, iocb: &Iocb, buffers: &Buffers) -> Outcome<Started> {
    let writes = matches!(iocb.command, IOCB_CMD_PWRITE | IOCB_CMD_PWRITEV);
    let file = &call.kernel.files[id];
    let offset = io::offset_with(iocb.offset, iocb.rw_flags)?;
    let is_allowed = if writes { file.is_writable() } else { file.is_readable() };
    if !is_allowed {
        return Err(Errno::EBADF.into());
    }
    if (iocb.offset as i64) < 0 {
        return Err(Errno::EINVAL.into());
    }
    if handle(call.kernel, id).is_none() {
        return Err(call.unsupported("of a read or write that may block", Errno::EINVAL));
    }

    let flags = data::write_flags(call.kernel, id, iocb.rw_flags);
    let outcome = if writes {
        let bytes = call.gather(buffers).map_err(Stop::from);
        bytes.and_then(|bytes| data::store(call, id, &bytes, offset, flags))
    } else {
        io::read(call, iocb.fd.into(), buffers, offset)
    };

    let count = match outcome {
        Err(Stop::Failed(error)) => return Ok(Started { result: Err(error), awaited: None }),
        outcome => outcome?,
    };
    let mut awaited = None;
    if writes && let Some(scope) = Scope::of_write(id, flags, count) {
        awaited = Flush::begin(call, scope).map(Awaited::Disk);
    }
    Ok(Started { result: Ok(count as i64), awaited })
}

/// When [`expire`] has work.
pub(super) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    let deadlines = kernel.fs.aio.pending.iter().filter_map(|(request, awaited)| match *awaited {
        Awaited::Disk(flush) => flush.deadline(kernel),
        Awaited::Readiness(pid, wanted) => request.readiness(kernel, pid, wanted).map(|_| 0),
    });
    deadlines.min()
}

/// Completes the requests that need not wait any longer.
pub(super) fn expire(vfs: &mut Vfs<'_>) {
    for (request, mut awaited) in std::mem::take(&mut vfs.kernel.fs.aio.pending) {
        let result = match &mut awaited {
            Awaited::Disk(flush) => {
                flush.advance(vfs).map(|synced| synced.and(Ok(request.event.result)))
            }
            Awaited::Readiness(pid, wanted) => request.readiness(vfs.kernel, *pid, *wanted).map(Ok),
        };
        match result {
            Some(result) => request.complete(vfs, result),
            None => vfs.kernel.fs.aio.pending.push((request, awaited)),
        }
    }
}

/// `io_getevents` and `io_pgetevents`.
pub(crate) fn collect(
    call: &mut Call<'_>,
    ring: u64,
    [least, most]: [u64; 2],
    address: u64,
    timeout: u64,
    mask: u64,
) -> Outcome {
    let timeout = call.read_timespec(timeout)?;
    // The argument points to a pair: the mask's address and its size.
    let mask = call.read_optional::<u64>(mask)?.unwrap_or(0);
    call.mask_during_call(mask)?;
    if least > most || (most as i64) < 0 {
        return Err(Errno::EINVAL.into());
    }
    if context(call, ring)?.events.len() < least as usize {
        poll::wait(call, timeout)?;
    }

    let events = context(call, ring)?.events.iter().take(most as usize);
    let count = events.len();
    let bytes = events.flat_map(|event| event.to_bytes()).collect::<Vec<_>>();
    call.write(address, &bytes)?;

    // Events are consumed only after the copy has succeeded.
    let context = context(call, ring)?;
    context.events.drain(..count);
    context.room += count;
    Ok(count as u64)
}

/// Completes some requests at once, and returns their number. A sync takes effect unless the disk
/// hangs, because Linux would wait for it.
fn end_early(vfs: &mut Vfs<'_>, is_chosen: impl Fn(&Request, &Awaited) -> bool) -> usize {
    let pending = &mut vfs.kernel.fs.aio.pending;
    let chosen: Vec<_> =
        pending.extract_if(.., |(request, awaited)| is_chosen(request, awaited)).collect();
    for (request, awaited) in &chosen {
        let result = match awaited {
            Awaited::Disk(flush) if flush.deadline(vfs.kernel).is_some() => flush.finish(vfs),
            Awaited::Disk(_) | Awaited::Readiness(..) => Ok(()),
        };
        request.complete(vfs, result.and(Ok(request.event.result)));
    }
    chosen.len()
}

/// As on Linux, only a poll can be canceled, and it still yields an event.
pub(crate) fn cancel(call: &mut Call<'_>, ring: u64, address: u64) -> Outcome {
    call.read_struct::<Iocb>(address)?;
    let context = ContextId { space: call.space, ring };
    let count = end_early(&mut Vfs::of(call), |request, awaited| {
        request.context == context
            && request.event.iocb == address
            && matches!(awaited, Awaited::Readiness(..))
    });
    Err(if count == 0 { Errno::EINVAL } else { Errno::EINPROGRESS }.into())
}

/// `io_destroy(2)` cancels the polls of a context, and waits for its syncs.
pub(crate) fn destroy(call: &mut Call<'_>, ring: u64) -> Outcome {
    context(call, ring)?;
    let key = ContextId { space: call.space, ring };
    let aio = &mut call.kernel.fs.aio;
    let is_syncing = aio
        .pending
        .iter()
        .any(|(request, awaited)| request.context == key && matches!(awaited, Awaited::Disk(_)));
    if is_syncing {
        return Err(Stop::Blocked { until: None, on_signal: OnSignal::Wait });
    }

    aio.contexts.remove(&key);
    end_early(&mut Vfs::of(call), |request, _| request.context == key);
    memory::munmap(call, ring, PAGE)
}

/// Removes the contexts of an address space that no longer exists.
pub(crate) fn release_space(kernel: &mut Kernel, platform: &mut dyn Platform, space: Space) {
    kernel.fs.aio.contexts.retain(|key, _| key.space != space);
    end_early(&mut Vfs::new(kernel, platform), |request, _| request.context.space == space);
}
