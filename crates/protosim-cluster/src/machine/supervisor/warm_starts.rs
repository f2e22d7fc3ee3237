//! Decides which starts are *warm*: equal in many runs, so that they resume a saved process.
//!
//! A warm program sees a fixed, earlier time until it first uses the network or waits. Not every
//! program tolerates that, so it takes the key `warm_start`.

use protosim_engine::engine::{Seed, Span};
use protosim_kernel::{Clocks, WarmStart};

use super::{Purpose, Supervisor};

/// A machine starts cold in one of this many runs, with the seed's random bytes and schedule.
const COLD_ONE_IN: u64 = 8;

/// Later starts of a run are too rare to be worth a saved process each.
const STARTS_MAX: u8 = 4;

/// The monotonic clock of a warm restart. No reading is lower, even after a power loss.
const RESTART_UPTIME: Span = Span::from_secs(1);

impl Supervisor {
    /// Call this when a run begins, with the machine's clocks at that time.
    pub(crate) fn plan_warm_starts(&mut self, seed: Seed, clocks: Clocks) {
        let is_cold = seed.derive("cold starts", 0).number().is_multiple_of(COLD_ONE_IN);
        // The purpose of a run that begins before the first start is to test starts.
        let is_warm = self.config.starts_warm && self.was_ready && !is_cold;
        self.next_warm_start = is_warm.then_some(WarmStart { number: 0, clocks });
    }

    /// Counts a start. Returns `None` if it is cold.
    pub(super) fn take_warm_start(&mut self, purpose: Purpose, now: Clocks) -> Option<WarmStart> {
        let next = self.next_warm_start.as_mut()?;
        if next.number == STARTS_MAX {
            return None;
        }
        if let Purpose::Service(_) = purpose {
            next.clocks.monotonic = RESTART_UPTIME.as_ns();
            // Programs derive IDs and seeds from their start time, so each life gets a later second.
            next.clocks.realtime += Span::from_secs(1).as_ns();
        } else if purpose != Purpose::Main {
            return None;
        }
        next.number += 1;

        // A program's clocks must not go backwards when its start ends.
        let Clocks { monotonic, realtime } = next.clocks;
        (monotonic <= now.monotonic && realtime <= now.realtime).then_some(*next)
    }
}
