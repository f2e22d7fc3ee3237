//! Wall time, for reports and time limits. No run depends on it.
//!
//! The time during which the process is suspended, as by Ctrl-Z, does not count. A heartbeat thread
//! notices it as a gap. Unlike a signal handler, that also works for `docker pause`.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "outside of all runs")]

use std::sync::{LazyLock, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use protosim_engine::engine::Span;

/// How often a long search reports its progress.
pub const PROGRESS: Span = Span::from_secs(10);

/// A shorter gap between heartbeats is put down to a busy computer.
pub const SUSPENSION_MIN: Duration = Duration::from_millis(500);

const HEARTBEAT: Duration = Duration::from_millis(100);

static CLOCK: LazyLock<Mutex<Clock>> = LazyLock::new(|| {
    thread::spawn(|| {
        loop {
            thread::sleep(HEARTBEAT);
            Clock::read();
        }
    });
    Mutex::new(Clock { read_at: Instant::now(), awake: Duration::ZERO, suspended: Duration::ZERO })
});

#[derive(Clone, Copy, Debug)]
struct Clock {
    read_at: Instant,
    awake: Duration,
    suspended: Duration,
}

impl Clock {
    /// Each reading is a heartbeat too, so it does not matter which thread wakes up first.
    fn read() -> Self {
        let mut clock = CLOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let gap = clock.read_at.elapsed();
        clock.read_at += gap;
        if gap < SUSPENSION_MIN {
            clock.awake += gap;
        } else {
            clock.suspended += gap;
        }
        *clock
    }
}

/// How long this process has been suspended since it first used this module.
#[must_use]
pub fn suspended() -> Duration {
    Clock::read().suspended
}

/// Measures wall time.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Duration);

impl Stopwatch {
    /// Starts at zero.
    #[must_use]
    pub fn start() -> Self {
        Self(Clock::read().awake)
    }

    /// The time since the start, in nanoseconds.
    #[must_use]
    pub fn ns(&self) -> u64 {
        u64::try_from((Clock::read().awake - self.0).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Whether `period` is over. If so, the stopwatch starts again.
    pub fn lap(&mut self, period: Span) -> bool {
        let is_over = self.ns() >= period.as_ns();
        if is_over {
            *self = Self::start();
        }
        is_over
    }
}
