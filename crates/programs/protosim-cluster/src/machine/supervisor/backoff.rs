//! Delays the restart of services that keep exiting. Times are readings of the machine's monotonic
//! clock.
//!
//! Restarts are the costliest part of most runs. A service that cannot run without its database
//! would make hundreds during a long outage, and all but the first few show nothing new. So while
//! any machine has an outage, a service that fails to start gets the long backoff of Kubernetes.

use protosim_engine::engine::Span;

use super::{CRASH_LOOP, Stage};
use crate::config::{Config, FaultMix};
use crate::machine::lifecycle::Lifecycle;

/// The longest backoff of a service in a crash loop, as in Docker.
const DELAY_MAX: Span = Span::from_secs(60);

/// After this many quick exits, the delay of each restart doubles.
const PROMPT_RESTARTS: u32 = 5;

/// Keeps the doubling from overflowing.
const MAX_DOUBLINGS: u32 = 16;

/// The long backoff begins with the first start that fails in an outage, and then doubles.
const LONG_DELAY_MIN: Span = Span::from_secs(10);
const LONG_DELAY_MAX: Span = Span::from_secs(5 * 60);

#[derive(Clone, Debug)]
pub(super) struct RestartBackoff {
    pub(super) last_start: u64,
    consecutive_quick_exits: u32,
    /// The cluster's timeout, which is the shortest delay outside of containers.
    timeout: Span,
    max_delay: Span,
    is_container: bool,
    /// Set while some machine has an outage.
    outage: Option<LongBackoff>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LongBackoff {
    /// Whether the service has failed in this outage.
    has_failed: bool,
    doublings: u32,
    until: u64,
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
            outage: None,
        }
    }

    pub(super) const fn reset(&mut self) {
        self.consecutive_quick_exits = 0;
        self.outage = None;
    }

    pub(super) fn set_outage(&mut self, has_outage: bool) {
        if has_outage != self.outage.is_some() {
            self.outage = has_outage.then(LongBackoff::default);
        }
    }

    /// Counts an exit. Returns the time until the service starts again, unless it is then
    /// [postponed](Self::postponement).
    pub(super) fn on_exit(&mut self, now: u64) -> Span {
        if now.saturating_sub(self.last_start) < CRASH_LOOP.as_ns() {
            self.consecutive_quick_exits += 1;
        } else {
            self.consecutive_quick_exits = 0;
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

    /// Counts an exit with an error, at this `stage` of the service, toward the long backoff.
    pub(super) fn on_failure(&mut self, now: u64, stage: Stage) {
        let Some(outage) = &mut self.outage else { return };
        // One prompt restart shows how a running service starts without its dependency.
        if outage.has_failed || stage != Stage::Ready {
            let delay = LONG_DELAY_MIN.times(1 << outage.doublings.min(MAX_DOUBLINGS));
            outage.until = now + delay.min(LONG_DELAY_MAX).as_ns();
            outage.doublings += 1;
        }
        outage.has_failed = true;
    }

    /// How long a start that is due must wait, before it asks again. The outage may end meanwhile.
    pub(super) fn postponement(&self, now: u64) -> Option<Span> {
        let outage = self.outage?;
        (now < outage.until).then_some(self.timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn backoff() -> RestartBackoff {
        RestartBackoff {
            last_start: 0,
            consecutive_quick_exits: 0,
            timeout: Span::from_secs(1),
            max_delay: Span::from_secs(9),
            is_container: false,
            outage: None,
        }
    }

    /// Counts a failure at time zero. Returns the seconds for which the next start is postponed.
    fn fail(backoff: &mut RestartBackoff) -> u64 {
        backoff.on_failure(0, Stage::Ready);
        (0..).find(|seconds| backoff.postponement(seconds * SECOND).is_none()).unwrap()
    }

    #[test]
    fn quick_exits_double_the_delay_after_a_few_prompt_restarts() {
        let mut backoff = backoff();
        let delays = [(); 9].map(|()| backoff.on_exit(SECOND).as_ns() / SECOND);
        assert_eq!(delays, [1, 1, 1, 1, 1, 2, 4, 8, 9]);
    }

    #[test]
    fn start_that_fails_in_an_outage_is_not_repeated_at_once() {
        let mut backoff = backoff();
        backoff.set_outage(true);
        backoff.on_failure(0, Stage::Probed);
        assert!(backoff.postponement(0).is_some());
    }

    #[test]
    fn long_backoff_lasts_only_as_long_as_an_outage() {
        let mut backoff = backoff();
        assert_eq!([(); 3].map(|()| fail(&mut backoff)), [0; 3]);
        backoff.set_outage(true);
        assert_eq!([(); 8].map(|()| fail(&mut backoff)), [0, 10, 20, 40, 80, 160, 300, 300]);
        backoff.set_outage(false);
        assert_eq!(backoff.postponement(0), None);
    }
}
