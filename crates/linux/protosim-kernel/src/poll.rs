//! `poll`, `select` and epoll, and the files that exist to be waited for.
//!
//! Every kind of file computes its [`Readiness`] on demand, and a blocked call asks again when the
//! file's wait queue wakes it.
//!
//! `select` and `epoll` have the waiting syscalls, and `eventfd` and `timerfd` the two kinds of
//! files. This file has what they share, and routes reads and writes to the right `Notifier`.

pub(crate) mod epoll;
pub(crate) mod eventfd;
pub(crate) mod select;
pub(crate) mod timerfd;

use crate::abi::*;
use crate::call::{BLOCKED, Call, OnSignal, Outcome, Stop};
use crate::clock::{MILLISECOND, Nanos};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::process::{Pid, pidfd};

pub(crate) use timerfd::{deadline, expire};

// Event bits, which are the same for `poll(2)` and epoll. `IN` and `OUT` include their synonyms.
pub(crate) const IN: u32 = POLLIN | POLLRDNORM;
pub(crate) const PRI: u32 = POLLPRI;
pub(crate) const OUT: u32 = POLLOUT | POLLWRNORM;
pub(crate) const ERR: u32 = POLLERR;
pub(crate) const HUP: u32 = POLLHUP;
pub(crate) const RDHUP: u32 = POLLRDHUP;

/// `events` if the condition holds, and none otherwise.
pub(crate) const fn when(condition: bool, events: u32) -> u32 {
    if condition { events } else { 0 }
}

/// What a file can do without blocking.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Readiness {
    /// The bits of `poll`.
    pub(crate) events: u32,
    /// Counts the occasions on which Linux wakes readers. Edge-triggered epoll reports each once.
    pub(crate) read_edges: u64,
    /// Counts the occasions on which Linux wakes writers. Edge-triggered epoll reports each once.
    pub(crate) write_edges: u64,
}

/// An open file whose only purpose is to signal events.
#[derive(Clone, Debug)]
pub(crate) enum Notifier {
    Epoll(epoll::Epoll),
    /// An eventfd.
    Counter(eventfd::Counter),
    Timer(timerfd::Timer),
    /// A pidfd.
    Process(Pid),
}

fn notifier(kernel: &mut Kernel, id: FileId) -> Result<&mut Notifier, Errno> {
    let Object::Notifier(notifier) = &mut kernel.files[id].object else {
        return Err(Errno::EINVAL);
    };
    Ok(notifier)
}

/// Blocks, unless the file is nonblocking.
pub(crate) fn would_block(call: &mut Call<'_>, id: FileId) -> Stop {
    if call.kernel.files[id].is_nonblocking() {
        return Errno::EAGAIN.into();
    }
    call.wait_on_file(id);
    BLOCKED
}

/// Reads the 64-bit count of an eventfd or a timerfd. The other notifiers cannot be read.
pub(crate) fn read(call: &mut Call<'_>, id: FileId, size: usize) -> Outcome<Vec<u8>> {
    let value = match notifier(call.kernel, id)? {
        Notifier::Counter(counter) if size >= u64::SIZE => counter.take(),
        Notifier::Timer(_) if size >= u64::SIZE => timerfd::take(call.kernel, id)?,
        Notifier::Epoll(_) | Notifier::Counter(_) | Notifier::Timer(_) | Notifier::Process(_) => {
            return Err(Errno::EINVAL.into());
        }
    };
    let Some(value) = value else { return Err(would_block(call, id)) };
    Ok(value.to_bytes())
}

/// Adds to an eventfd. The other notifiers cannot be written.
pub(crate) fn write(call: &mut Call<'_>, id: FileId, bytes: &[u8]) -> Outcome {
    let counter = eventfd::counter(call.kernel, id)?;
    // `eventfd(2)` takes a 64-bit integer, other than the largest one.
    if bytes.len() != u64::SIZE || bytes.u64_at(0) == u64::MAX {
        return Err(Errno::EINVAL.into());
    }
    if !counter.add(bytes.u64_at(0)) {
        return Err(would_block(call, id));
    }
    Ok(u64::SIZE as u64)
}

pub(crate) fn readiness(kernel: &Kernel, tid: Pid, notifier: &Notifier) -> Readiness {
    match notifier {
        Notifier::Epoll(epoll) => epoll.readiness(kernel, tid),
        Notifier::Counter(counter) => counter.readiness(),
        Notifier::Process(pid) => pidfd::readiness(kernel, *pid),
        Notifier::Timer(timer) => timer.readiness(kernel.now()),
    }
}

/// A timeout in milliseconds. A negative one never ends.
pub(crate) fn milliseconds(argument: u64) -> Option<Nanos> {
    u64::try_from(argument as i32).ok().map(|count| count * MILLISECOND)
}

/// Blocks a call that has found nothing, until its timeout has passed. `Ok` means that it has
/// passed. Without a timeout, the call always blocks.
pub(crate) fn wait(call: &Call<'_>, timeout: Option<Nanos>) -> Outcome<()> {
    let until = timeout.map(|timeout| call.attempt.started + timeout);
    if until.is_some_and(|until| until <= call.kernel.now()) {
        return Ok(());
    }
    Err(Stop::Blocked { until, on_signal: OnSignal::Fail })
}
