//! A replica whose disk hangs must not keep a view in place.
//!
//! The primary replies after it has executed an operation, and it executes only operations that are
//! durable on its own disk. If that disk hangs, a quorum still commits, but no client gets a reply.
//! So the primary measures the time from commit to execution, for one operation at a time. The
//! limit is the duration of the commit plus
//! [`Timeouts::check_quorum`](crate::configuration::Timeouts::check_quorum). If all disks are
//! equally slow, the commit is slow too, and the primary does not step down. The duration of a
//! commit says nothing about checkpoints, so while execution waits for one, the disk must only make
//! progress.
//!
//! A backup with a hung disk acknowledges nothing. If it still replied to heartbeats, a primary
//! that can commit nothing would lead on, although other replicas have a quorum. So it does not
//! reply, and a primary with a hung disk does not count itself.

use super::Replica;
use crate::number::OpNumber;
use crate::state_machine::StateMachine;
use crate::time::{Duration, Instant};
use crate::timeout::BACKOFF_DOUBLINGS_MAX;

/// The operation that a primary measures.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timed {
    op: OpNumber,
    /// The time when the measurement began. After the commit of the operation: the time of the
    /// commit, or of the last progress of a checkpoint that it waits for.
    since: Instant,
    /// The limit for the time from commit to execution. `None` before the commit.
    limit: Option<Duration>,
}

impl<S: StateMachine> Replica<S> {
    /// Whether reads or writes are active, and none of them has ended for a long time. The limit is
    /// long, because all disks may be equally slow.
    pub(super) fn is_disk_hung(&self) -> bool {
        let limit = self.configuration.timeouts.check_quorum.times(1 << BACKOFF_DOUBLINGS_MAX);
        self.now.since(self.disk_answered) > limit
    }

    /// Starts to measure the newest operation, unless another one is being measured.
    pub(super) fn time_newest(&mut self) {
        let op = self.journal.op();
        if self.primary.timed.is_none() && op > self.commit_min {
            self.primary.timed = Some(Timed { op, since: self.now, limit: None });
            self.time_committed();
        }
    }

    /// Handles a new `commit_max`.
    pub(super) fn time_committed(&mut self) {
        let Some(timed) = &mut self.primary.timed else { return };
        if timed.limit.is_none() && timed.op <= self.commit_max {
            let base = self.configuration.timeouts.check_quorum;
            // The commit may have waited for a lost quorum, which says nothing about disks.
            let commit = self.now.since(timed.since).min(base.times(1 << BACKOFF_DOUBLINGS_MAX));
            timed.limit = Some(Duration::from_ns(base.as_ns() + commit.as_ns()));
            timed.since = self.now;
        }
    }

    /// Handles a new `commit_min`. The newest operation is measured next, because no further one
    /// may follow: a full log waits for the disk too.
    pub(super) fn time_executed(&mut self) {
        let Some(timed) = &mut self.primary.timed else { return };
        if timed.op > self.commit_min {
            return;
        }
        timed.op = self.journal.op();
        timed.since = self.now;
        if timed.op == self.commit_min {
            self.primary.timed = None;
        } else if timed.op > self.commit_max {
            timed.limit = None;
        }
    }

    /// Restarts the time limit when a piece of a checkpoint is durable. The next operations may
    /// wait for the whole checkpoint, and a large one takes long.
    pub(super) const fn time_checkpoint_progress(&mut self) {
        if let Some(timed) = &mut self.primary.timed
            && timed.limit.is_some()
        {
            timed.since = self.now;
        }
    }

    /// Whether the disk of this primary delays committed operations.
    pub(super) fn is_stalled(&self) -> bool {
        if self.must_await_checkpoint(self.commit_min.next()) {
            return self.is_disk_hung();
        }
        let waits = |timed: Timed| Some(self.now.since(timed.since) > timed.limit?);
        self.primary.timed.and_then(waits).unwrap_or(false)
    }
}
