//! The semaphore with which the simulator and its stubs wake each other.
//!
//! A stub shares two of these with the simulator: one announces requests, and the other replies.
//!
//! The package in `model/` compiles this file with the atomics of `loom`, so it takes them from its
//! parent. The callers make the `futex` calls.

use super::atomic::{AtomicU32, Ordering};

/// A binary semaphore for one waiter, which needs no syscall unless that waiter sleeps. Each post
/// carries a *ticket*: a number of 31 bits that matches a reply with its request.
#[derive(Debug, Default)]
#[repr(transparent)]
pub(crate) struct Semaphore {
    /// `IDLE`, `WAITING`, or `POSTED` together with a ticket.
    pub(crate) futex: AtomicU32,
}

impl Semaphore {
    const IDLE: u32 = 0;
    pub(crate) const WAITING: u32 = 1;
    pub(crate) const POSTED: u32 = 1 << 31;

    /// Returns whether the caller must wake the other side.
    pub(crate) fn post(&self, ticket: u32) -> bool {
        self.futex.swap(Self::POSTED | ticket, Ordering::AcqRel) == Self::WAITING
    }

    /// Takes the ticket of a post. Without one, the caller may sleep while the value is `WAITING`.
    pub(crate) fn try_wait(&self) -> Option<u32> {
        let value = self.futex.swap(Self::WAITING, Ordering::AcqRel);
        if value & Self::POSTED == 0 {
            return None;
        }
        self.reset();
        Some(value & !Self::POSTED)
    }

    /// Discards any post. Only the waiting side may call this.
    pub(crate) fn reset(&self) {
        // A swap, so that the caller sees what was written before a post that it discards. With a
        // plain store, it could miss both the post and its news, and go back to sleep.
        self.futex.swap(Self::IDLE, Ordering::AcqRel);
    }
}
