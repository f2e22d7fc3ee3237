//! Delays the restart of services that keep exiting. Times are readings of the machine's monotonic
//! clock.
//!
//! Restarts are the costliest part of most runs. A service that cannot start without its database
//! would make hundreds during a long outage, and all but the first few show nothing new. So a run
//! with such a fault has the long backoff of Kubernetes, until its faults stop.

use protosim_engine::engine::Span;

use super::{CRASH_LOOP, Stage, Supervisor};
use crate::config::{Config, FaultMix};
use crate::machine::lifecycle::Lifecycle;

/// The longest backoff of a service in a crash loop, as in Docker.
const DELAY_MAX: Span = Span::from_secs(60);

/// After this many quick exits, the delay of each restart doubles.
const PROMPT_RESTARTS: u32 = 5;

/// Keeps the doubling from overflowing.
const MAX_DOUBLINGS: u32 = 16;

/// A fault of this length gives its run the long backoff.
pub(crate) const LONG_FAULT: Span = Span::from_secs(3 * 60);

/// The long backoff begins with the second exit. It doubles up to its maximum, and starts over
/// after a long life.
const LONG_DELAY_MIN: Span = Span::from_secs(10);
const LONG_DELAY_MAX: Span = Span::from_secs(5 * 60);
const LONG_LIFE: Span = Span::from_secs(10 * 60);

#[derive(Clone, Debug)]
pub(super) struct RestartBackoff {
    pub(super) last_start: u64,
    consecutive_quick_exits: u32,
    /// The cluster's timeout, which is the shortest delay outside of containers.
    timeout: Span,
    max_delay: Span,
    is_container: bool,
    is_long: bool,
}

impl RestartBackoff {
    pub(super) fn new(cluster: &Config, is_container: bool) -> Self {
        // Outside of containers, only the outages of the application mix need a backoff. It must
        // leave room for a few restarts within the recovery timeout.
        let max_delay = if is_container || cluster.faults.mix == FaultMix::Application {
            DELAY_MAX.min(cluster.recovery_timeout().percent(30)).max(cluster.timeout)
        } else {
            cluster.timeout
        };
        Self {
            last_start: 0,
            consecutive_quick_exits: 0,
            timeout: cluster.timeout,
            max_delay,
            is_container,
            is_long: false,
        }
    }

    pub(super) const fn reset(&mut self) {
        self.consecutive_quick_exits = 0;
    }

    /// Counts an exit. Returns the time until the service starts again.
    pub(super) fn on_exit(&mut self, now: u64) -> Span {
        let quick = if self.is_long { LONG_LIFE } else { CRASH_LOOP };
        if now.saturating_sub(self.last_start) < quick.as_ns() {
            self.consecutive_quick_exits += 1;
        } else {
            self.consecutive_quick_exits = 0;
        }

        if self.is_long && self.consecutive_quick_exits >= 2 {
            let doublings = (self.consecutive_quick_exits - 2).min(MAX_DOUBLINGS);
            return LONG_DELAY_MIN.times(1 << doublings).min(LONG_DELAY_MAX);
        }
        if self.is_container {
            // Docker also counts the exit that ends a long life.
            self.consecutive_quick_exits = self.consecutive_quick_exits.max(1);
            let doublings = (self.consecutive_quick_exits - 1).min(MAX_DOUBLINGS);
            return Lifecycle::restart_delay(doublings).min(self.max_delay);
        }
        let doublings = self.consecutive_quick_exits.saturating_sub(PROMPT_RESTARTS);
        self.timeout.times(1 << doublings.min(MAX_DOUBLINGS)).min(self.max_delay)
    }
}

impl Supervisor {
    /// Turns the long backoff on or off. When it ends, a service that is waiting starts soon.
    pub(crate) fn set_long_backoff(&mut self, is_long: bool, now: u64) {
        let was_long = std::mem::replace(&mut self.backoff.is_long, is_long);
        if !was_long || is_long {
            return;
        }
        self.backoff.reset();
        if self.stage == Stage::Stopped
            && let Some(start) = &mut self.wait_until
        {
            *start = (now + self.timeout.as_ns()).min(*start);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The delays in seconds, for a service that exits this long after each start.
    fn delays(is_long: bool, life: Span) -> Vec<u64> {
        let mut backoff = RestartBackoff {
            last_start: 0,
            consecutive_quick_exits: 0,
            timeout: Span::from_secs(1),
            max_delay: Span::from_secs(9),
            is_container: false,
            is_long,
        };
        (0..9).map(|_| backoff.on_exit(life.as_ns()).as_ns() / 1_000_000_000).collect()
    }

    #[test]
    fn only_the_long_backoff_slows_down_a_service_that_retries_before_it_exits() {
        assert_eq!(delays(false, Span::from_secs(1)), [1, 1, 1, 1, 1, 2, 4, 8, 9]);
        assert_eq!(delays(false, Span::from_secs(30)), [1; 9]);
        assert_eq!(delays(true, Span::from_secs(30)), [1, 10, 20, 40, 80, 160, 300, 300, 300]);
        assert_eq!(delays(true, LONG_LIFE), [1; 9]);
    }
}
