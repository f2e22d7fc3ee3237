//! When systemd and supervisord restart a program, and when they give up on it.
//!
//! Times are readings of the machine's monotonic clock. The constants are their default settings.

use protosim_engine::engine::Span;

use crate::config::InitSystem;

/// `RestartSec`, `StartLimitBurst` and `StartLimitIntervalSec` of systemd.
const SYSTEMD_DELAY: Span = Span::from_ms(100);
const SYSTEMD_STARTS_MAX: u32 = 5;
const SYSTEMD_INTERVAL: Span = Span::from_secs(10);

/// `startsecs` and `startretries` of supervisord.
const SUPERVISORD_START_TIME: Span = Span::from_secs(1);
const SUPERVISORD_RETRIES_MAX: u32 = 3;

#[derive(Clone, Debug)]
pub(super) struct StartLimit {
    system: InitSystem,
    /// The starts that count towards the limit.
    starts: u32,
    /// When the first start that counts towards the limit has happened.
    first_start: u64,
}

impl StartLimit {
    pub(super) const fn new(system: InitSystem) -> Self {
        Self { system, starts: 0, first_start: 0 }
    }

    /// Whether a program that has `started` at this time is restarted even after exit code 0.
    pub(super) fn retries_any_exit(&self, started: u64, now: u64) -> bool {
        self.system == InitSystem::Supervisord && is_quick(started, now)
    }

    /// Counts the exit of a program that has `started` at this time. Returns the delay of its next
    /// start, or why there is none.
    pub(super) fn on_exit(&mut self, started: u64, now: u64) -> Result<Span, &'static str> {
        let result = match self.system {
            InitSystem::Systemd => self.systemd(started, now),
            InitSystem::Supervisord => self.supervisord(started, now),
        };
        if result.is_err() {
            self.starts = 0;
        }
        result
    }

    fn systemd(&mut self, started: u64, now: u64) -> Result<Span, &'static str> {
        if self.starts == 0 || started > self.first_start + SYSTEMD_INTERVAL.as_ns() {
            self.starts = 0;
            self.first_start = started;
        }
        self.starts += 1;
        let is_in_interval =
            now + SYSTEMD_DELAY.as_ns() <= self.first_start + SYSTEMD_INTERVAL.as_ns();
        if self.starts >= SYSTEMD_STARTS_MAX && is_in_interval {
            return Err("systemd gives up after five starts within 10 s, so it stays down.");
        }
        Ok(SYSTEMD_DELAY)
    }

    fn supervisord(&mut self, started: u64, now: u64) -> Result<Span, &'static str> {
        self.starts = if is_quick(started, now) { self.starts + 1 } else { 0 };
        if self.starts > SUPERVISORD_RETRIES_MAX {
            return Err("supervisord gives up after four starts of under 1 s, so it stays down.");
        }
        // It looks at its programs once in each second.
        Ok(Span::from_secs(self.starts.max(1).into()))
    }
}

const fn is_quick(started: u64, now: u64) -> bool {
    now.saturating_sub(started) < SUPERVISORD_START_TIME.as_ns()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The start times, in milliseconds, of a program that fails after each `life`.
    fn starts(system: InitSystem, life: Span) -> Vec<u64> {
        let mut limit = StartLimit::new(system);
        let next = |started: &u64| {
            let end = started + life.as_ns();
            limit.on_exit(*started, end).ok().map(|delay| end + delay.as_ns())
        };
        std::iter::successors(Some(0), next).take(20).map(|ns| ns / 1_000_000).collect()
    }

    #[test]
    fn program_that_fails_at_once_is_given_up() {
        assert_eq!(starts(InitSystem::Systemd, Span::ZERO), [0, 100, 200, 300, 400]);
        assert_eq!(starts(InitSystem::Supervisord, Span::ZERO), [0, 1_000, 3_000, 6_000]);
    }

    #[test]
    fn program_that_fails_slowly_is_restarted_forever() {
        assert_eq!(starts(InitSystem::Systemd, Span::from_secs(2)).len(), 20);
        assert_eq!(starts(InitSystem::Supervisord, Span::from_secs(1)).len(), 20);
    }
}
