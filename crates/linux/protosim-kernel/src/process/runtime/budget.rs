//! A token bucket that limits how often the threads of an interpreter are stopped.
//!
//! A stop costs real time, and a hold delays the program. Without a limit, a hot loop would make a
//! run slow, and its holds would add up until a correct test times out.

use crate::clock::{MILLISECOND, Nanos};

/// The unit is one stop at a bytecode.
const CAPACITY: u64 = 4_000;

/// A full bucket pays for eight holds.
pub(super) const HOLD_COST: u64 = 500;

/// Each test of a suite starts threads of its own, and deserves a search of its own.
const NEW_THREAD_BONUS: u64 = 500;

const REFILL_INTERVAL: Nanos = MILLISECOND;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Budget {
    spent: u64,
    /// The index of the interval of the last refill.
    interval: u64,
}

impl Budget {
    pub(super) const fn refill(&mut self, now: Nanos) {
        let interval = now / REFILL_INTERVAL;
        self.spent = self.spent.saturating_sub(interval.saturating_sub(self.interval));
        self.interval = interval;
    }

    pub(super) const fn add_thread(&mut self) {
        self.spent = self.spent.saturating_sub(NEW_THREAD_BONUS);
    }

    /// The last expense may leave a debt.
    pub(super) const fn spend(&mut self, cost: u64) {
        self.spent += cost;
    }

    pub(super) const fn left(&self) -> u64 {
        CAPACITY.saturating_sub(self.spent)
    }
}
