//! Counts the transactions of SQLite, and keeps a thread from beginning a chosen one.
//!
//! SQLite has no connection on which a statement could be held. But each of its transactions begins
//! with an `fcntl` lock on one byte, which its file format fixes.

use std::ops::Range;

use crate::abi::Errno;
use crate::call::{OnSignal, Stop};
use crate::process::Pid;

/// `RESERVED_BYTE` of a database with a rollback journal, and `WAL_WRITE_LOCK` of a `-shm` file.
const WRITE_LOCKS: [Range<u64>; 2] = [0x4000_0001..0x4000_0002, 120..121];

/// `PENDING_BYTE` of a database with a rollback journal, and each `WAL_READ_LOCK` of a `-shm` file.
const READ_LOCKS: [Range<u64>; 6] =
    [0x4000_0000..0x4000_0001, 123..124, 124..125, 125..126, 126..127, 127..128];

/// A thread that has asked this often is in a busy handler, and has not just gone on.
const RETRIES_MIN: u32 = 4;

/// What a transaction locks the database for. One that writes takes both locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockKind {
    /// A shared lock.
    Read,
    /// An exclusive lock.
    Write,
}

/// How a thread is kept from its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockHold {
    /// The thread's call does not return. SQLite holds a mutex meanwhile, so only other processes
    /// can use the database.
    Block,
    /// The thread's calls fail, as if another process had the lock. With a busy timeout, it sleeps
    /// without the mutex and tries again, so its fellow threads can overtake it too.
    Refuse,
}

/// The gate of one machine. By default, it only counts.
#[derive(Clone, Debug, Default)]
pub struct LockGate {
    /// The requests that have passed, whether the lock was free or not. Indexed by [`LockKind`].
    pub passed: [u32; 2],
    /// Closes the gate for the thread that comes when this many of its kind have passed.
    pub closes_at: Option<(LockKind, u32, LockHold)>,
    thread: Option<Pid>,
    refusals: u32,
}

impl LockGate {
    /// Whether a thread waits at the gate.
    #[must_use]
    pub const fn is_holding(&self) -> bool {
        match self.closes_at {
            None => false,
            Some((_, _, LockHold::Block)) => self.thread.is_some(),
            Some((_, _, LockHold::Refuse)) => self.refusals >= RETRIES_MIN,
        }
    }

    /// Decides on a thread's request for a lock.
    pub(super) fn admit(
        &mut self,
        thread: Pid,
        kind: LockKind,
        range: &Range<u64>,
    ) -> Result<(), Stop> {
        let begins_transaction = match kind {
            LockKind::Read => READ_LOCKS.contains(range),
            LockKind::Write => WRITE_LOCKS.contains(range),
        };
        if !begins_transaction {
            return Ok(());
        }
        let passed = &mut self.passed[kind as usize];
        if let Some((closed_kind, count, hold)) = self.closes_at
            && closed_kind == kind
            && *passed >= count
            && *self.thread.get_or_insert(thread) == thread
        {
            self.refusals += 1;
            return Err(match hold {
                LockHold::Block => Stop::Blocked { until: None, on_signal: OnSignal::Wait },
                LockHold::Refuse => Errno::EAGAIN.into(),
            });
        }
        *passed = passed.wrapping_add(1);
        Ok(())
    }
}
