//! The timeouts of a replica: a table of deadlines with jitter and backoff.

use crate::configuration::Timeouts;
use crate::jitter::Jitter;
use crate::time::{Duration, Instant};

/// The purpose of a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    /// The primary sends a heartbeat.
    SendCommit,
    /// The primary sends unacknowledged prepares again.
    ResendPrepare,
    /// The primary checks that it still has a quorum.
    CheckQuorum,
    /// A backup without a primary votes to leave the view.
    SuspectPrimary,
    /// A vote is sent again.
    ResendStartViewChange,
    /// The votes of other replicas expire.
    ForgetVotes,
    /// A promise is sent again.
    ResendDoViewChange,
    /// An unfinished view change is abandoned for the next view.
    AbandonViewChange,
    /// The log of a view is requested.
    GetView,
    /// Missing log entries are requested. During a start, failed reads are repeated.
    Repair,
}

const TIMEOUT_COUNT: usize = 10;

/// The maximum number of doublings of most timeouts. The longest wait is eight times the base
/// value, plus half of that as jitter.
pub const BACKOFF_DOUBLINGS_MAX: u32 = 3;

/// The maximum number of doublings of [`Timeout::AbandonViewChange`].
///
/// A view can only start if all replicas wait for several writes in sequence, and their disks may
/// be much slower than the timeouts expect.
pub const VIEW_DOUBLINGS_MAX: u32 = 5;

impl Timeout {
    const ALL: [Self; TIMEOUT_COUNT] = [
        Self::SendCommit,
        Self::ResendPrepare,
        Self::CheckQuorum,
        Self::SuspectPrimary,
        Self::ResendStartViewChange,
        Self::ForgetVotes,
        Self::ResendDoViewChange,
        Self::AbandonViewChange,
        Self::GetView,
        Self::Repair,
    ];

    const fn doublings_max(self) -> u32 {
        if matches!(self, Self::AbandonViewChange) {
            VIEW_DOUBLINGS_MAX
        } else {
            BACKOFF_DOUBLINGS_MAX
        }
    }

    const fn base(self, timeouts: &Timeouts) -> Duration {
        match self {
            Self::SendCommit => timeouts.send_commit,
            Self::ResendPrepare => timeouts.resend_prepare,
            Self::CheckQuorum => timeouts.check_quorum,
            Self::SuspectPrimary => timeouts.suspect_primary,
            Self::ResendStartViewChange => timeouts.resend_start_view_change,
            Self::ForgetVotes => timeouts.forget_votes,
            Self::ResendDoViewChange => timeouts.resend_do_view_change,
            Self::AbandonViewChange => timeouts.abandon_view_change,
            Self::GetView => timeouts.get_view,
            Self::Repair => timeouts.repair,
        }
    }
}

/// The deadline of a stopped timeout. It is centuries away.
const NEVER: Instant = Instant::from_ns(u64::MAX);

/// The running timeouts and their deadlines.
#[derive(Debug)]
pub struct Timers {
    base: Timeouts,
    jitter: Jitter,
    /// `NEVER` for a stopped timeout.
    deadlines: [Instant; TIMEOUT_COUNT],
    /// The earliest deadline. The caller needs it after each step, and it changes less often.
    first: Instant,
    /// The number of times that each timeout fired without progress. It saturates.
    attempts: [u32; TIMEOUT_COUNT],
}

impl Timers {
    /// A table without running timeouts.
    #[must_use]
    pub const fn new(base: Timeouts, jitter: Jitter) -> Self {
        Self {
            base,
            jitter,
            deadlines: [NEVER; TIMEOUT_COUNT],
            first: NEVER,
            attempts: [0; TIMEOUT_COUNT],
        }
    }

    /// Starts `timeout` with its base.
    pub fn start(&mut self, timeout: Timeout, now: Instant) {
        self.attempts[timeout as usize] = 0;
        self.restart(timeout, now);
    }

    /// Starts `timeout` unless it is running.
    pub fn ensure(&mut self, timeout: Timeout, now: Instant) {
        if !self.is_running(timeout) {
            self.start(timeout, now);
        }
    }

    /// Restarts `timeout` after it fired without progress. The wait doubles, up to a limit.
    pub fn back_off(&mut self, timeout: Timeout, now: Instant) {
        let attempts = &mut self.attempts[timeout as usize];
        *attempts = attempts.saturating_add(1);
        self.restart(timeout, now);
    }

    /// Starts `timeout` with the wait for its number of attempts.
    #[inline]
    pub fn restart(&mut self, timeout: Timeout, now: Instant) {
        let doublings = self.attempts[timeout as usize].min(timeout.doublings_max());
        let wait = self.jitter.around(timeout.base(&self.base).times(1 << doublings));
        // At least a nanosecond, so that no timeout fires in the step that started it.
        let wait = Duration::from_ns(wait.as_ns().max(1));
        self.set(timeout, now.plus(wait));
    }

    fn set(&mut self, timeout: Timeout, at: Instant) {
        let before = core::mem::replace(&mut self.deadlines[timeout as usize], at);
        if at <= self.first {
            self.first = at;
        } else if before == self.first {
            self.first = self.deadlines.iter().fold(NEVER, |first, at| first.min(*at));
        }
    }

    /// Resets the backoff of `timeout` after progress.
    pub const fn forget_attempts(&mut self, timeout: Timeout) {
        self.attempts[timeout as usize] = 0;
    }

    /// Stops `timeout`.
    pub fn stop(&mut self, timeout: Timeout) {
        self.set(timeout, NEVER);
    }

    /// Stops all timeouts and keeps their backoff.
    pub const fn stop_all(&mut self) {
        self.deadlines = [NEVER; TIMEOUT_COUNT];
        self.first = NEVER;
    }

    /// Whether `timeout` is running.
    #[must_use]
    pub const fn is_running(&self, timeout: Timeout) -> bool {
        self.deadlines[timeout as usize].as_ns() < NEVER.as_ns()
    }

    /// All running timeouts.
    pub fn running(&self) -> impl Iterator<Item = Timeout> + '_ {
        Timeout::ALL.into_iter().filter(|timeout| self.is_running(*timeout))
    }

    /// The earliest deadline.
    #[must_use]
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        (self.first < NEVER).then_some(self.first)
    }

    /// Removes and returns a timeout that is due at `now`.
    #[inline]
    pub fn take_due(&mut self, now: Instant) -> Option<Timeout> {
        let due = |at: &Instant| *at <= now && *at < NEVER;
        let index = self.deadlines.iter().position(due)?;
        let timeout = Timeout::ALL[index];
        self.stop(timeout);
        Some(timeout)
    }

    /// The random generator, for other choices that need jitter.
    pub const fn jitter(&mut self) -> &mut Jitter {
        &mut self.jitter
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_is_bounded_and_resets() {
        let mut timers = Timers::new(Timeouts::default(), Jitter::new(3));
        let base = Timeouts::default().repair.as_ns();
        for attempt in 0..100_u32 {
            timers.back_off(Timeout::Repair, Instant::ZERO);
            let wait = timers.deadline().unwrap().as_ns();
            let longest = base << attempt.saturating_add(1).min(BACKOFF_DOUBLINGS_MAX);
            assert!(wait >= longest / 2 && wait < longest + longest / 2, "{wait}");
        }
        timers.start(Timeout::Repair, Instant::ZERO);
        assert!(timers.deadline().unwrap().as_ns() < base + base / 2);
        // If the number of attempts wrapped, a long partition would end the backoff.
    }

    #[test]
    fn deadline_is_the_earliest_running_timeout() {
        let mut timers = Timers::new(Timeouts::default(), Jitter::new(3));
        let mut choice = Jitter::new(5);
        for ms in 0..2_000 {
            let now = Instant::ZERO.plus(Duration::from_ms(ms));
            let which = usize::try_from(choice.below(TIMEOUT_COUNT as u64)).unwrap();
            match choice.below(3) {
                0 => timers.start(Timeout::ALL[which], now),
                1 => timers.stop(Timeout::ALL[which]),
                _ => drop(timers.take_due(now)),
            }
            let first = timers.deadlines.iter().min().copied().filter(|first| *first < NEVER);
            assert_eq!(timers.deadline(), first);
        }
        // A wrong earliest deadline would delay a timeout forever.
    }

    #[test]
    fn due_timeouts_fire_once_in_table_order() {
        let mut timers = Timers::new(Timeouts::default(), Jitter::new(3));
        timers.start(Timeout::Repair, Instant::ZERO);
        timers.start(Timeout::SendCommit, Instant::ZERO);
        let late = Instant::ZERO.plus(Duration::from_ms(1_000));
        assert_eq!(timers.take_due(Instant::ZERO), None);
        assert_eq!(timers.take_due(late), Some(Timeout::SendCommit));
        assert_eq!(timers.take_due(late), Some(Timeout::Repair));
        assert_eq!(timers.take_due(late), None);
        assert_eq!(timers.deadline(), None);
        for (index, timeout) in Timeout::ALL.into_iter().enumerate() {
            assert_eq!(timeout as usize, index, "the table is in the order of the enum");
        }
    }
}
