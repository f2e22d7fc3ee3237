//! Wall time, for reports and time limits. No run depends on it.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "outside of all runs")]

use std::time::Instant;

use protosim_engine::engine::Span;

/// How often a long search reports its progress.
pub const PROGRESS: Span = Span::from_secs(10);

/// Measures wall time.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts at zero.
    #[must_use]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// The time since the start, in nanoseconds.
    #[must_use]
    pub fn ns(&self) -> u64 {
        u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX)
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
