//! `eventfd(2)`: a 64-bit counter that writes add to and reads take from.
//!
//! Event loops use it to wake each other, and asynchronous I/O signals its completions with it.

use super::{ERR, IN, Notifier, OUT, Readiness, when};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;

#[derive(Clone, Debug)]
pub(crate) struct Counter {
    value: u64,
    /// Whether a read takes 1 instead of the whole value.
    is_semaphore: bool,
    /// Counts successful reads, as `writes` does for writes, for edge-triggered epoll.
    reads: u64,
    writes: u64,
}

impl Counter {
    /// The result of a read, or `None` if the read would block.
    pub(super) fn take(&mut self) -> Option<u64> {
        if self.value == 0 {
            return None;
        }
        let taken = if self.is_semaphore { 1 } else { self.value };
        self.value -= taken;
        self.reads += 1;
        Some(taken)
    }

    /// Adds `amount` if the value stays below `u64::MAX`, and returns whether it did.
    pub(super) const fn add(&mut self, amount: u64) -> bool {
        let fits = amount < u64::MAX - self.value;
        if fits {
            self.value += amount;
            self.writes += 1;
        }
        fits
    }

    /// Adds one for the kernel, which cannot wait for room.
    pub(crate) const fn signal(&mut self) {
        self.value = self.value.saturating_add(1);
        self.writes += 1;
    }

    pub(super) const fn readiness(&self) -> Readiness {
        // Only `signal` can reach the maximum, which counts as an overflow.
        let events = when(self.value > 0, IN)
            | when(self.value < u64::MAX - 1, OUT)
            | when(self.value == u64::MAX, ERR);
        Readiness { events, read_edges: self.writes, write_edges: self.reads }
    }
}

pub(crate) fn counter(kernel: &mut Kernel, id: FileId) -> Result<&mut Counter, Errno> {
    let Notifier::Counter(counter) = super::notifier(kernel, id)? else {
        return Err(Errno::EINVAL);
    };
    Ok(counter)
}

pub(crate) fn create(call: &mut Call<'_>, value: u32, flags: u32) -> Outcome {
    if flags & !(EFD_SEMAPHORE | O_CLOEXEC | O_NONBLOCK) != 0 {
        return Err(Errno::EINVAL.into());
    }
    let is_semaphore = flags & EFD_SEMAPHORE != 0;
    let counter = Counter { value: value.into(), is_semaphore, reads: 0, writes: 0 };
    call.open(Object::Notifier(Notifier::Counter(counter)), flags & !EFD_SEMAPHORE | O_RDWR)
}
