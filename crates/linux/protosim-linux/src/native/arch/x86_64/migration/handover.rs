//! Decides who runs a worker: one of its stubs, or its owner thread. Never two of them at once.
//!
//! The worker *parks* when it has a request for a stub, and continues inside that process, which
//! saves a context switch.
//!
//! After a worker has parked, its resumer *releases* it by publishing a resume token. The first to
//! *claim* that token resumes it. Usually that is the stub that replies to the worker's request. If
//! the reply is late, the owner thread competes for the token, so that the worker's watchdog runs.
//!
//! The package in `model/` compiles this file with the atomics of `loom`, and checks its
//! interleavings. So it imports only from its parent, and reaches Linux only through [`Owner`].

use super::Semaphore;
use super::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use super::atomic::{AtomicI32, AtomicU64};

/// The values of [`Handover::state`] that are not the token of a stub.
const RUNNING: u64 = 0;
const PARKED_FOR_OWNER: u64 = 1;

/// All zeros stand for a worker that runs on its owner thread.
#[derive(Default)]
#[repr(C)]
pub(super) struct Handover {
    /// [`RUNNING`], or the token that resumes the worker.
    state: AtomicU64,
    /// The owner thread sleeps on this while the worker is away.
    owner_wakeup: Semaphore,
    /// The stub that got the last token.
    hosting_pid: AtomicI32,
}

/// The stub to which a worker goes next.
#[derive(Clone, Copy)]
pub(super) struct Destination {
    /// Greater than 1, and different from the worker's earlier tokens.
    pub(super) token: u64,
    pub(super) pid: i32,
    /// The number of the request.
    pub(super) ticket: u32,
}

/// The system calls of an owner thread.
pub(super) trait Owner {
    /// Sleeps until the semaphore is posted. Returns false after a timeout.
    fn sleep(&self, semaphore: &Semaphore) -> bool;

    fn has_died(&self, pid: i32) -> bool;
}

/// The hosting process has died while it ran the worker, which can never be resumed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Lost;

impl Handover {
    /// Offers the parked worker to a stub, and posts its request. Returns the futex to wake, if
    /// any.
    pub(super) fn release_to_stub<'a>(
        &self,
        destination: Destination,
        to_stub: &'a Semaphore,
    ) -> Option<&'a Semaphore> {
        // The post comes last: the stub tries to claim the token only once, right after its reply.
        self.state.store(destination.token, Release);
        self.hosting_pid.store(destination.pid, Relaxed);
        to_stub.post(destination.ticket).then_some(to_stub)
    }

    /// Offers the parked worker to its owner thread. Returns the futex to wake, if any.
    pub(super) fn release_to_owner(&self) -> Option<&Semaphore> {
        // The owner may claim the worker and send it to another stub before the post below. So this
        // must leave `hosting_pid` alone.
        self.state.store(PARKED_FOR_OWNER, Release);
        self.owner_wakeup.post(0).then_some(&self.owner_wakeup)
    }

    /// Returns true if the caller has won the token, and must now resume the worker.
    pub(super) fn claim(&self, token: u64) -> bool {
        token != RUNNING && self.state.compare_exchange(token, RUNNING, AcqRel, Relaxed).is_ok()
    }

    /// Blocks the owner thread until it has claimed the worker: either the worker has asked for
    /// that, or it has waited for one reply during a whole timeout.
    pub(super) fn reclaim(&self, owner: &impl Owner) -> Result<(), Lost> {
        let mut seemed_lost = false;
        loop {
            let state_before = self.state.load(Relaxed);
            let was_woken =
                self.owner_wakeup.try_wait().is_some() || owner.sleep(&self.owner_wakeup);
            let state = self.state.load(Acquire);

            let is_reply_late = !was_woken && state == state_before;
            if (state == PARKED_FOR_OWNER || is_reply_late) && self.claim(state) {
                self.owner_wakeup.reset();
                return Ok(());
            }

            // One look is not enough: since `state` was read, the worker may have left that stub
            // and killed it.
            let seems_lost =
                !was_woken && state == RUNNING && owner.has_died(self.hosting_pid.load(Relaxed));
            if seems_lost && seemed_lost {
                return Err(Lost);
            }
            seemed_lost = seems_lost;
        }
    }
}
