//! The two clocks of a node: a monotonic one with its own rate, and a wall clock.
//!
//! Neither clock ticks. Both are computed from `Time`, the true time of the simulation, which
//! processes never see. The event loop converts it with `local` before a step, and converts the
//! process's next deadline back with `world`. Clock faults change the rate (*skew*) or set the wall
//! clock.

use super::time::{LocalTime, Span, Time, WallTime};

/// The wall time at which a run begins: 1 January 2026.
pub const EPOCH: WallTime = WallTime::from_ns(1_767_225_600_000_000_000);

/// The usual start of monotonic clocks. It isn't zero, so that a process that uses zero for "never"
/// fails.
pub const ORIGIN: LocalTime = LocalTime::from_ns(1_000_000_000);

/// The greatest skew of a clock in either direction, in parts per million.
pub const SKEW_PPM_MAX: i32 = 500_000;

/// The skew of a clock that stands still, as the monotonic clock of a machine that sleeps.
pub const STOPPED: i32 = -1_000_000;

/// A node's two clocks.
///
/// The monotonic clock never runs backwards. The wall clock runs at the same rate and can be set to
/// any value.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The last change of rate, and what the monotonic clock showed then.
    since: Time,
    local: LocalTime,
    skew_ppm: i32,
    /// When the wall clock was last set, by the monotonic clock, and to which value.
    wall_since: LocalTime,
    wall: WallTime,
}

impl Default for Clock {
    fn default() -> Self {
        Self::starting_at(ORIGIN)
    }
}

const MILLION: u64 = 1_000_000;

impl Clock {
    /// A clock that shows `local` at the start of the run.
    #[must_use]
    pub const fn starting_at(local: LocalTime) -> Self {
        Self { since: Time::ZERO, local, skew_ppm: 0, wall_since: local, wall: EPOCH }
    }

    /// The monotonic clock at `time`, which must not precede the last change of rate.
    #[must_use]
    #[inline]
    pub fn local(&self, time: Time) -> LocalTime {
        let passed = time.since(self.since);
        if self.skew_ppm == 0 {
            return self.local.plus(passed);
        }
        // passed * rate / MILLION, without overflow.
        let millions = passed.as_ns() / MILLION;
        let rest = passed.as_ns() % MILLION;
        let shown =
            millions.saturating_mul(self.rate()).saturating_add(rest * self.rate() / MILLION);
        self.local.plus(Span::from_ns(shown))
    }

    /// The first moment at which the monotonic clock shows at least `local`. [`Time::MAX`] if the
    /// clock stands still.
    #[must_use]
    #[inline]
    pub fn world(&self, local: LocalTime) -> Time {
        let shown = local.since(self.local);
        if self.skew_ppm == STOPPED {
            return if shown == Span::ZERO { self.since } else { Time::MAX };
        }
        if self.skew_ppm == 0 {
            return self.since.plus(shown);
        }
        // shown * MILLION / rate, without overflow. Rounding up keeps a timer from firing early.
        let turns = shown.as_ns() / self.rate();
        let rest = shown.as_ns() % self.rate();
        let passed =
            turns.saturating_mul(MILLION).saturating_add((rest * MILLION).div_ceil(self.rate()));
        self.since.plus(Span::from_ns(passed))
    }

    /// The wall clock at `time`.
    #[must_use]
    #[inline]
    pub fn wall(&self, time: Time) -> WallTime {
        self.wall.plus(self.local(time).since(self.wall_since))
    }

    /// How much too fast the clock runs, in parts per million.
    #[must_use]
    pub const fn skew_ppm(&self) -> i32 {
        self.skew_ppm
    }

    /// Makes the clock run too fast by `skew_ppm` from `time` on, or too slow if it is negative.
    ///
    /// # Panics
    /// If the skew exceeds [`SKEW_PPM_MAX`] in either direction, and is not [`STOPPED`].
    pub fn set_skew(&mut self, time: Time, skew_ppm: i32) {
        assert!(skew_ppm.abs() <= SKEW_PPM_MAX || skew_ppm == STOPPED);
        if self.skew_ppm == STOPPED {
            // The wall clock has not stood still.
            self.set_wall(time, self.wall(time).plus(time.since(self.since)));
        }
        self.local = self.local(time);
        self.since = time;
        self.skew_ppm = skew_ppm;
    }

    /// Sets the wall clock at `time`. It runs on from there.
    pub fn set_wall(&mut self, time: Time, wall: WallTime) {
        self.wall_since = self.local(time);
        self.wall = wall;
    }

    /// The progress of the clock during a million nanoseconds.
    fn rate(&self) -> u64 {
        let rate = i64::from(self.skew_ppm) + 1_000_000;
        u64::try_from(rate).expect("a clock runs forwards")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn change_of_skew_keeps_the_clock_monotonic() {
        let mut clock = Clock::default();
        clock.set_skew(Time::ZERO, 100);
        let at = |clock: &Clock, s| clock.local(Time::from_ns(s * SECOND)).since(ORIGIN).as_ns();
        assert_eq!(at(&clock, 10), 10 * SECOND + 1_000_000);
        clock.set_skew(Time::from_ns(10 * SECOND), -200);
        assert_eq!(at(&clock, 10), 10 * SECOND + 1_000_000);
        assert_eq!(at(&clock, 20), 20 * SECOND + 1_000_000 - 2_000_000);
    }

    /// The process gets a deadline as soon as its own clock shows it, and never earlier.
    #[test]
    fn deadline_is_the_first_moment_that_shows_it() {
        for skew_ppm in [-SKEW_PPM_MAX, -37, 0, 37, 1_001, SKEW_PPM_MAX] {
            let mut clock = Clock::default();
            clock.set_skew(Time::from_ns(17), skew_ppm);
            for ns in [0, 1, 2, 999, 12_345_678_901] {
                let deadline = ORIGIN.plus(Span::from_ns(ns));
                let time = clock.world(deadline);
                assert!(clock.local(time) >= deadline);
                let before = Time::from_ns(time.as_ns().saturating_sub(1));
                assert!(time <= Time::from_ns(17) || clock.local(before) < deadline);
            }
        }
    }

    #[test]
    fn clock_of_a_sleeping_machine_stands_still() {
        let mut clock = Clock::default();
        let at = |s| Time::from_ns(s * SECOND);
        clock.set_skew(at(1), STOPPED);
        assert_eq!(clock.local(at(5)), clock.local(at(1)));
        assert_eq!(clock.world(clock.local(at(1)).plus(Span::from_ns(1))), Time::MAX);
        clock.set_skew(at(5), 0);
        assert_eq!(clock.local(at(6)), ORIGIN.plus(Span::from_secs(2)));
        assert_eq!(clock.wall(at(6)), EPOCH.plus(Span::from_secs(6)));
    }

    #[test]
    fn wall_clock_takes_any_value() {
        let mut clock = Clock::default();
        let noon = Time::from_ns(12 * SECOND);
        let later = Time::from_ns(13 * SECOND);
        let local = clock.local(noon);
        assert_eq!(clock.wall(noon), EPOCH.plus(Span::from_secs(12)));
        for (set, shown) in [
            (WallTime::ZERO, WallTime::from_ns(SECOND)),
            (WallTime::from_ns(u64::MAX - 1), WallTime::MAX),
            (WallTime::MAX, WallTime::MAX),
        ] {
            clock.set_wall(noon, set);
            assert_eq!((clock.wall(noon), clock.wall(later)), (set, shown));
            assert_eq!(clock.local(noon), local);
        }
    }
}
